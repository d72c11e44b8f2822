"""Measures what the lab costs and prints a table. See `make bench-lab`."""

import json
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from confluent_kafka import Consumer, Producer

from klamm import Broker, Kafka
from klamm.binary import binary

ROUNDS = 10
CLUSTERS = 200
TOPICS = 1_000
# A node keeps up to 1 GiB, and refuses records before it is full.
MEGABYTES = 900
SEEDED = 1_000_000


@contextmanager
def lab() -> Iterator[tuple[str, int]]:
    """A process of its own for each measurement: its HTTP address and its process id."""
    with Broker(lab=True) as broker:
        yield broker.admin_url, broker.pid


def memory(pid: int) -> float:
    """Private memory of a process in megabytes."""
    text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    return sum(int(size) for size in re.findall(r"Private_\w+:\s+(\d+)", text)) / 1024


def answers(kafka: Kafka) -> None:
    """Asks for Metadata, as a client does first."""
    host, port = kafka.bootstrap_servers.split(",")[0].rsplit(":", 1)
    request = bytes([0, 3, 0, 1, 0, 0, 0, 1, 0, 1]) + b"b" + bytes(4)
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(len(request).to_bytes(4, "big") + request)
        assert connection.recv(4)


def timed(work: Callable[[], object]) -> float:
    """Duration in milliseconds."""
    began = time.perf_counter()
    work()
    return (time.perf_counter() - began) * 1000


def show(what: str, times: list[float], goal: str) -> None:
    print(f"| {what} | {median(times):.1f} ms | {max(times):.1f} ms | {goal} |", flush=True)


def use(kafka: Kafka) -> None:
    """Uses a cluster as a small test does: a topic, 100 records, and a group that reads them and commits."""
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "linger.ms": 0})
    for number in range(100):
        producer.produce("orders", str(number))
    producer.flush()
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
    consumer = Consumer({**settings, "enable.auto.commit": False})
    consumer.subscribe(["orders"])
    assert len(consumer.consume(100, timeout=30)) == 100
    consumer.commit(asynchronous=False)
    consumer.close()


def clusters(url: str, pid: int) -> None:
    made: list[Kafka] = []

    def make() -> None:
        made.append(Kafka(url, {}))
        answers(made[-1])

    make()
    show("a cluster that answers", [timed(make) for _ in range(ROUNDS)], "5 ms")
    before = memory(pid)
    show(f"{CLUSTERS} clusters, one after the other", [timed(lambda: [make() for _ in range(CLUSTERS)])], "2 s")
    print(f"| memory of each | {(memory(pid) - before) / CLUSTERS:.2f} MB | | 1 MB |")
    used = made[-ROUNDS:]
    before = memory(pid)
    for kafka in used:
        use(kafka)
    print(f"| memory of each that was used, beyond that | {(memory(pid) - before) / len(used):.2f} MB | | 3 MB |")
    for kafka in made:
        kafka.close()


def states(url: str, what: str, fill: Callable[[Kafka], None], wishes: dict[str, object]) -> None:
    kafka = Kafka(url, wishes)
    fill(kafka)
    show(f"snapshot of {what}", [timed(lambda: kafka.snapshot("base")) for _ in range(ROUNDS)], "10 ms")
    forks: list[Kafka] = []

    def fork() -> None:
        forks.append(Kafka(url, {"from": "base"}))
        answers(forks[-1])

    show(f"fork of {what}", [timed(fork) for _ in range(ROUNDS)], "10 ms")
    for fork_ in forks:
        fork_.close()

    def reset() -> None:
        kafka.reset("base")
        answers(kafka)

    show(f"reset of {what}", [timed(reset) for _ in range(ROUNDS)], "10 ms")
    kafka.close()


def gigabyte(kafka: Kafka) -> None:
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "message.max.bytes": 1_048_000})
    for _ in range(MEGABYTES):
        producer.produce("orders", bytes(1_000_000))
        producer.flush()


def week(url: str) -> None:
    def pass_week() -> float:
        kafka = Kafka(url, {"topics": ["orders:3:retention.ms=86400000"]})
        use(kafka)
        took = timed(lambda: happened.extend(kafka.clock.forward("7d")))
        kafka.close()
        return took

    happened: list[str] = []
    times = [pass_week() for _ in range(ROUNDS)]
    assert happened == ["100 records removed from topic orders", "group g removed with its offsets"] * ROUNDS, happened
    show("a week of retention", times, "50 ms")


def seed(url: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        records = Path(folder, "orders.jsonl")
        with records.open("w") as file:
            for number in range(SEEDED):
                file.write(json.dumps({"key": f"o-{number}", "value": {"id": number, "total": 9.5}}) + "\n")
        contents = Path(folder, "seed.yaml")
        contents.write_text("topics:\n  orders: { partitions: 3, records: orders.jsonl }\n")

        def fill() -> float:
            kafka = Kafka(url, {})
            took = timed(lambda: kafka.seed(contents))
            kafka.close()
            return took

        show("a million seeded records", [fill() for _ in range(ROUNDS)], "5 s")


def main() -> None:
    version = subprocess.run([binary(), "--version"], capture_output=True, text=True, check=True).stdout.strip()
    print(f"{version}, {ROUNDS} times each\n\n| | median | worst | goal |\n|---|---:|---:|---:|")
    with lab() as (url, pid):
        clusters(url, pid)
    with lab() as (url, _):
        topics: list[str] = [f"t{number}" for number in range(TOPICS)]
        states(url, f"{TOPICS} topics", lambda _: None, {"topics": topics})
    with lab() as (url, _):
        states(url, f"{MEGABYTES} MB", gigabyte, {"topics": ["orders:4"]})
    with lab() as (url, _):
        week(url)
        seed(url)


if __name__ == "__main__":
    sys.exit(main())
