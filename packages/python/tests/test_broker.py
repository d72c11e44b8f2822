"""Tests of the installed package with a real client."""

import socket
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer

import klamm


def test_produces_and_consumes_a_record() -> None:
    with klamm.Broker(topics=["orders:3"], config={"log.retention.ms": 60_000}) as kafka:
        producer = Producer({"bootstrap.servers": kafka.bootstrap_servers})
        producer.produce("orders", value="hello")
        assert producer.flush(60) == 0
        consumer = Consumer(
            {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
        )
        consumer.subscribe(["orders"])
        message = consumer.poll(60)
        consumer.close()
        assert message is not None and message.value() == b"hello"
        with urllib.request.urlopen(f"{kafka.admin_url}/readyz") as answer:
            assert answer.status == 200
        with urllib.request.urlopen(f"{kafka.schema_registry_url}/subjects") as answer:
            assert answer.read() == b"[]"


def test_keeps_data_in_a_directory(tmp_path: Path) -> None:
    broker = klamm.Broker(topics=["kept"], data_dir=tmp_path / "data")
    with broker:
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
        producer.produce("kept", value="hello")
        assert producer.flush(60) == 0
    with broker:
        consumer = Consumer(
            {"bootstrap.servers": broker.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
        )
        consumer.subscribe(["kept"])
        message = consumer.poll(60)
        consumer.close()
        assert message is not None and message.value() == b"hello"


def test_error_shows_the_log() -> None:
    with pytest.raises(klamm.BrokerError, match=r"exited with code 1:\n.*num.partitions"):
        klamm.Broker(config={"num.partitions": "many"}).start()


def test_error_when_the_broker_has_died() -> None:
    with klamm.Broker() as kafka:
        assert kafka._process is not None
        kafka._process.kill()
        kafka._process.wait()
        with pytest.raises(klamm.BrokerError, match="exited with code -9"):
            _ = kafka.bootstrap_servers


def test_broker_exits_with_a_killed_parent() -> None:
    program = "import klamm, time; print(klamm.Broker().start().bootstrap_servers, flush=True); time.sleep(600)"
    parent = subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, text=True)
    assert parent.stdout is not None
    host, port = parent.stdout.readline().strip().split(":")
    socket.create_connection((host, int(port)), timeout=10).close()
    parent.kill()
    parent.communicate()
    deadline = time.monotonic() + 30
    with pytest.raises(ConnectionRefusedError):
        while time.monotonic() < deadline:
            socket.create_connection((host, int(port)), timeout=10).close()
            time.sleep(0.05)
