"""A Kafka-compatible broker, started and stopped from Python."""

from klamm.binary import binary
from klamm.broker import Broker, BrokerError
from klamm.lab import Kafka, Lab, LabError
from klamm.records import Record

__all__ = ["Broker", "BrokerError", "Kafka", "Lab", "LabError", "Record", "binary"]
