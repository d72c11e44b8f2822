"""topic_clients.py ACTION BOOTSTRAP [TOPIC…]: the independent clients of test_restore_topics.py."""

import hashlib
import itertools
import json
import random
import sys
import time
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource

ACTION, BOOTSTRAP, *ARGUMENTS = sys.argv[1:]
PATIENCE = 90
PARTITIONS = 2
GROUPS = ("behind", "finished")
LOGIN = {
    "bootstrap.servers": BOOTSTRAP,
    "security.protocol": "SASL_SSL",
    "ssl.ca.location": "/etc/klamm/ca.pem",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "admin",
    "sasl.password": "secret",
}
CHANCE = random.Random(1)
NUMBERS = itertools.count()


def producer(**settings: object) -> Producer:
    named = {key.replace("_", "."): value for key, value in settings.items()}
    return Producer({**LOGIN, "enable.idempotence": True, "linger.ms": 50, "allow.auto.create.topics": False, **named})


def consumer(group: str) -> Consumer:
    settings = {"enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 20, "check.crcs": True}
    return Consumer({**LOGIN, "group.id": group, "isolation.level": "read_committed", **settings})


def check_delivery(error: KafkaError | None, _: Message) -> None:
    assert error is None, error


def send(writer: Producer, topic: str, records: list[tuple[str | None, bytes | None]]) -> None:
    """Writes each key and value to every partition, with headers and a time of its own."""
    for (key, value), partition in itertools.product(records, range(PARTITIONS)):
        number = next(NUMBERS)
        headers = [("number", str(number)), ("twice", None), ("twice", b"\xff")]
        time_ms = int(time.time() * 1000) - number % 500
        writer.produce(topic, value, key, partition, timestamp=time_ms, headers=headers, on_delivery=check_delivery)
    assert writer.flush(PATIENCE) == 0


def fill_tiered(count: int) -> None:
    writer = producer(batch_size=20_000)
    send(writer, "tiered", [(None, CHANCE.randbytes(2_000)) for _ in range(count)])


def fill_compressed() -> None:
    for codec in ("gzip", "snappy", "lz4", "zstd"):
        values = [f"{codec} {number} ".encode() * 200 for number in range(200)]
        send(producer(compression_type=codec), "compressed", [(codec, value) for value in [*values, b"", None]])


def fill_compacted() -> None:
    """Leaves batches in which compaction removes the first, the last and inner records."""
    writer = producer(compression_type="zstd")
    send(writer, "compacted", [(f"key-{number}", b"old") for number in range(100)])
    send(writer, "compacted", [(f"key-{number}", b"new" if number % 2 else None) for number in range(0, 100, 3)])


def await_compaction() -> None:
    """Adds new keys until the old values are gone, after which compaction has nothing left to change."""
    writer = producer()
    for number in itertools.count():
        send(writer, "compacted", [(f"later-{number}", b"only")])
        keys = [[message.key() for message in messages] for messages in read("compacted")]
        if all(len(set(of_partition)) == len(of_partition) for of_partition in keys):
            return
        time.sleep(0.5)


def fill_transactional() -> Producer:
    """Returns a producer whose open transaction precedes committed records."""
    first = producer(transactional_id="first", transaction_timeout_ms=600_000, compression_type="lz4")
    second = producer(transactional_id="second")
    first.init_transactions(PATIENCE)
    second.init_transactions(PATIENCE)

    for first_fate, second_fate in [(b"committed", b"aborted"), (b"aborted", b"committed"), (b"open", b"committed")]:
        fates = [(first, first_fate), (second, second_fate)]
        first.begin_transaction()
        second.begin_transaction()
        for writer, fate in fates * 2:
            send(writer, "transactional", [("key", fate)] * 5)
        for writer, fate in fates:
            if fate == b"committed":
                writer.commit_transaction(PATIENCE)
            elif fate == b"aborted":
                writer.abort_transaction(PATIENCE)
    return first


def commit_positions(topics: list[str]) -> None:
    """Puts one group behind the middle record of each partition, and one behind the last that it can read."""
    positions: dict[str, list[TopicPartition]] = {group: [] for group in GROUPS}
    for topic in topics:
        for partition, messages in enumerate(read(topic)):
            for group, last in zip(GROUPS, (messages[len(messages) // 2], messages[-1]), strict=True):
                positions[group].append(TopicPartition(topic, partition, last.offset() + 1))
    for group, offsets in positions.items():
        committer = consumer(group)
        committer.commit(offsets=offsets, asynchronous=False)
        committer.close()


def await_file(name: str) -> None:
    while not Path(name).exists():
        time.sleep(0.05)


def fill(topics: list[str]) -> None:
    """Keeps a transaction open from the line `filled` until the file `backed-up` exists."""
    fill_tiered(500)
    fill_compacted()
    fill_compressed()
    unfinished = fill_transactional()
    await_compaction()
    print("written", flush=True)

    await_file("tiered")
    fill_tiered(20)
    commit_positions(topics)
    print("filled", flush=True)

    await_file("backed-up")
    unfinished.abort_transaction(PATIENCE)
    # The markers follow the response.
    while any(len(messages) < 30 for messages in read("transactional")):
        time.sleep(0.1)


def load() -> None:
    """Writes numbers to `busy` until the file `done` exists, and prints the acknowledged ones."""

    def acknowledge(error: KafkaError | None, message: Message) -> None:
        check_delivery(error, message)
        print("acknowledged", message.value().decode(), flush=True)

    writer = producer()
    for number in itertools.takewhile(lambda _: not Path("done").exists(), itertools.count()):
        writer.produce("busy", str(number), partition=number % PARTITIONS, on_delivery=acknowledge)
        writer.poll(0)
        time.sleep(0.01)
    assert writer.flush(PATIENCE) == 0


def read(topic: str) -> list[list[Message]]:
    """The committed records of each partition."""
    reader = consumer("reader")
    reader.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    found: list[list[Message]] = [[] for _ in range(PARTITIONS)]
    ended = set()
    while len(ended) < PARTITIONS:
        message = reader.poll(PATIENCE)
        assert message is not None, f"{topic} delivers nothing"
        error = message.error()
        if error:
            assert error.code() == KafkaError._PARTITION_EOF, error
            ended.add(message.partition())
        else:
            found[message.partition()].append(message)
    reader.close()
    return found


def text(message: Message) -> str:
    value = message.value()
    shown = value if value is None or len(value) < 20 else hashlib.sha256(value).hexdigest()
    return f"{shown!r} {message.key()!r} {message.timestamp()} {message.headers()}"


def describe(admin: AdminClient, topic: str) -> dict[str, Any]:
    """All that must survive a restore. Offsets change, so a position is the number of records before it."""
    partitions = read(topic)
    positions = {}
    for group in GROUPS:
        member = consumer(group)
        committed = member.committed([TopicPartition(topic, partition) for partition in range(PARTITIONS)], PATIENCE)
        member.close()
        positions[group] = [
            sum(message.offset() < one.offset for message in partitions[one.partition]) if one.offset >= 0 else None
            for one in committed
        ]

    [described] = admin.describe_configs([ConfigResource("topic", topic)]).values()
    entries = described.result(PATIENCE).values()
    metadata = admin.list_topics(timeout=PATIENCE).topics[topic]
    return {
        "records": [[text(message) for message in messages] for messages in partitions],
        "positions": positions,
        "settings": {one.name: one.value for one in entries if one.source == ConfigSource.DYNAMIC_TOPIC_CONFIG.value},
        "replicas": [len(partition.replicas) for partition in metadata.partitions.values()],
    }


def main() -> None:
    if ACTION == "fill":
        fill(ARGUMENTS)
    elif ACTION == "load":
        load()
    elif ACTION == "numbers":
        print(json.dumps([[int(message.value()) for message in messages] for messages in read(ARGUMENTS[0])]))
    else:
        assert ACTION == "describe"
        admin = AdminClient(LOGIN)
        print(json.dumps({topic: describe(admin, topic) for topic in ARGUMENTS}))


main()
