"""Workloads with the settings of tuning guides. Each prints "result NAME RECORDS CHECKSUM REQUESTS"."""

import json
import os
import random
import sys
import time
import zlib

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

BACKLOG, WIDE = "rdkafka-backlog", "rdkafka-wide.v1"
BACKLOG_RECORDS, WIDE_RECORDS = 10_000, 12_000
# A fetch that waits although there are enough records outlasts the deadline.
NEVER = {"fetch.wait.max.ms": 200_000, "socket.timeout.ms": 210_000}
DEADLINE = time.monotonic() + 150
COMMON = {"bootstrap.servers": sys.argv[1], "log_level": 3}


def check_deadline(what):
    if time.monotonic() > DEADLINE:
        print(f"timed out: {what}", file=sys.stderr, flush=True)
        os._exit(1)


class Requests:
    """Counts the requests of one API from librdkafka's statistics."""

    def __init__(self, api):
        self.api, self.count, self.at = api, 0, 0
        self.config = {"statistics.interval.ms": 100, "stats_cb": self.update}

    def update(self, text):
        statistics = json.loads(text)
        self.count = sum(broker["req"].get(self.api, 0) for broker in statistics["brokers"].values())
        self.at = statistics["time"]

    def final(self, client):
        """Waits for statistics that were taken after the call."""
        now = int(time.time())
        while self.at <= now:
            check_deadline("statistics")
            client.poll(0.05)
        return self.count


def produce(name, topic, partitions, count, settings):
    requests, offsets, values = Requests("Produce"), {}, random.Random(1)
    producer = Producer({**COMMON, **requests.config, "linger.ms": 1000, **settings})
    for number in range(count):

        def delivered(error, record, number=number):
            assert error is None, error
            offsets[number] = record.offset()

        producer.produce(topic, values.randbytes(1000), partition=number % partitions, on_delivery=delivered)
        # A first record for each partition waits until the broker leads it, so that no retry changes the order.
        if number == partitions - 1:
            assert producer.flush(60) == 0
    assert producer.flush(60) == 0
    checksum = sum(number * offset for number, offset in offsets.items())
    print("result", name, len(offsets), checksum, requests.final(producer), flush=True)


def consume(name, topic, count, settings):
    requests, left, checksum = Requests("Fetch"), count, 0
    group = {"group.id": f"rdkafka-{name}", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({**COMMON, **requests.config, **group, **settings})
    consumer.subscribe([topic])
    while left > 0:
        check_deadline(f"{name}, {left} records left")
        for record in consumer.consume(min(left, 1000), 0.2):
            assert record.error() is None, record.error()
            checksum += zlib.crc32(f"{record.partition()}@{record.offset()}".encode() + record.value())
            left -= 1
    print("result", name, count, checksum, requests.final(consumer), flush=True)
    return consumer


admin = AdminClient(COMMON)
for created in admin.create_topics([NewTopic(BACKLOG, 1, 1), NewTopic(WIDE, 12, 1)]).values():
    created.result()
produce("small-batches", BACKLOG, 1, BACKLOG_RECORDS, {"batch.size": 16_384, "acks": 1})
produce(
    "large-batches",
    WIDE,
    12,
    WIDE_RECORDS,
    {"batch.size": 200_000, "compression.type": "zstd", "enable.idempotence": True},
)
LARGE = {
    "fetch.max.bytes": 104_857_600,
    "max.partition.fetch.bytes": 4_194_304,
    "receive.message.max.bytes": 200_000_000,
}
STATIC = {
    "partition.assignment.strategy": "cooperative-sticky",
    "group.instance.id": "one",
    "session.timeout.ms": 60_000,
}
SMALL = {"fetch.max.bytes": 262_144, "message.max.bytes": 262_144, "max.partition.fetch.bytes": 65_536}
PATTERN = {"group.protocol": "consumer", "group.remote.assignor": "range", "fetch.min.bytes": 100_000}
# Closing a consumer would wait for its last fetch, so all stay open until the exit.
consumers = [
    consume("min-bytes", BACKLOG, 7_000, {"fetch.min.bytes": 1_048_576, **NEVER}),
    consume("large-fetches", WIDE, WIDE_RECORDS, {**LARGE, **STATIC}),
    consume("fetches-below-batch-size", WIDE, WIDE_RECORDS, SMALL),
    consume("pattern", r"^rdkafka-wide\.\w{1,240}", WIDE_RECORDS, PATTERN),
]
os._exit(0)
