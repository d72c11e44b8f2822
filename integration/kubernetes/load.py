"""Clients that bootstrap from the chart's Service."""

import os
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cluster import PATIENCE, eventually
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

CONFIG: dict[str, Any] = {"bootstrap.servers": "kafka:9092", "log_level": 0}
# Without a shorter timeout, a request to a pod that vanished waits for a minute.
TIMEOUTS = {"socket.timeout.ms": 10_000, "reconnect.backoff.max.ms": 1000, "message.timeout.ms": PATIENCE * 1000}
PARTITIONS = 6
RECORDS_PER_SECOND = 50


def create_topic(name: str) -> None:
    admin = AdminClient(CONFIG)
    admin.create_topics([NewTopic(name, PARTITIONS)])[name].result()


def partitions() -> list[Any]:
    topics = AdminClient(CONFIG).list_topics(timeout=60).topics.values()
    return [partition for topic in topics for partition in topic.partitions.values()]


def await_in_sync() -> None:
    eventually(lambda: all(set(one.isrs) == set(one.replicas) for one in partitions()), "full ISRs")


def fill(topic: str) -> None:
    """Produces until a whole round of records is rejected."""
    create_topic(topic)
    # At first, a full node regains some space within seconds.
    producer = Producer(CONFIG | {"message.timeout.ms": 20_000})
    errors: list[KafkaError | None] = [None]
    while any(error is None for error in errors):
        errors.clear()
        for partition in range(PARTITIONS):
            producer.produce(topic, os.urandom(500_000), partition=partition, callback=lambda e, _: errors.append(e))
        producer.flush()


class Load:
    """An idempotent producer with acks=all, which writes 0, 1, 2, … to the partitions in turn."""

    def __init__(self, topic: str = "orders") -> None:
        create_topic(topic)
        self.topic = topic
        self.sent = 0
        # The seconds that each acknowledged record took.
        self.delays: dict[int, float] = {}
        self.errors: list[KafkaError] = []
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.produce, daemon=True)
        self.thread.start()

    def produce(self) -> None:
        producer = Producer(CONFIG | TIMEOUTS | {"enable.idempotence": True})
        while not self.stopping.wait(1 / RECORDS_PER_SECOND):
            producer.produce(self.topic, str(self.sent), partition=self.sent % PARTITIONS, callback=self.delivered)
            self.sent += 1
            producer.poll(0)

    def delivered(self, error: KafkaError | None, record: Message) -> None:
        if error:
            self.errors.append(error)
        else:
            self.delays[int(record.value())] = record.latency()

    def stop(self) -> None:
        self.stopping.set()
        self.thread.join()

    def await_acknowledgements(self) -> int:
        """Waits for all records so far and a new one in each partition. Returns their number."""
        end = self.sent + PARTITIONS
        eventually(lambda: self.errors or all(one in self.delays for one in range(end)), "acknowledgements")
        assert not self.errors
        return end

    def read_back(self, in_group: bool = True) -> int:
        """Checks with a new consumer that every acknowledged record is there, once and in order."""
        missing = set(self.delays.copy())
        count, expected = len(missing), list(range(PARTITIONS))
        group = {"group.id": str(uuid.uuid4()), "auto.offset.reset": "earliest", "enable.auto.commit": in_group}
        consumer = Consumer(CONFIG | group)
        if in_group:
            consumer.subscribe([self.topic])
        else:
            consumer.assign([TopicPartition(self.topic, partition, 0) for partition in range(PARTITIONS)])
        deadline = time.monotonic() + 90
        try:
            while missing:
                assert time.monotonic() < deadline, f"{len(missing)} of {count} acknowledged records were not read"
                for record in consumer.consume(10_000, 0.5):
                    if record.error():
                        raise KafkaException(record.error())
                    number, partition = int(record.value()), record.partition()
                    assert number == expected[partition], f"partition {partition} has {number}, expected {expected}"
                    expected[partition] += PARTITIONS
                    missing.discard(number)
        finally:
            consumer.close()
        return count

    @contextmanager
    def checked(self, stall: float) -> Iterator[None]:
        """Afterwards all replicas are in sync, nothing is lost, and no write has taken more than `stall` seconds."""
        first, began = self.await_acknowledgements(), time.monotonic()
        yield
        await_in_sync()
        slowest = max(self.delays[one] for one in range(first, self.await_acknowledgements()))
        count = self.read_back()
        print(f"[{time.monotonic() - began:.0f} s, slowest write {slowest:.1f} s, {count} records read] ", end="")
        assert slowest <= stall, f"a write took {slowest:.1f} s, and {stall} s are allowed"
