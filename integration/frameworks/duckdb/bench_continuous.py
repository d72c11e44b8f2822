"""Measures a windowed count over JSON in `klamm sql` and in Kafka Streams. See `make bench-continuous`.

Both process in one thread, exactly once, and write one update for each record. The input is keyed by the group, so
Kafka Streams needs no repartition topic. Times of processing leave out the start of the program.
"""

import json
import math
import os
import random
import re
import struct
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from statistics import quantiles

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from klamm import Broker, binary

ENGINES = ["klamm", "streams"]
PARTITIONS = 3
CUSTOMERS = 10_000
WINDOW_MS = 60_000
# The backlog for the throughput spans so many windows.
WINDOWS = 10
PROBES_PER_SECOND = 500
PROBES_MAX = 5_000
PATIENCE = 300
SCRIPT = """
CREATE STREAM orders (customer STRING KEY, id BIGINT, country STRING, cents BIGINT)
  WITH (KAFKA_TOPIC='{input}', VALUE_FORMAT='JSON');
CREATE TABLE counts WITH (KAFKA_TOPIC='{output}') AS
  SELECT customer, COUNT(*) AS n FROM orders WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 1 HOUR)
  WHERE cents > 0 GROUP BY customer EMIT CHANGES;
"""


@dataclass
class Figures:
    records_per_second: float = 0
    peak_megabytes: float = 0
    latency_p99_ms: float = 0
    few_keys_seconds: float = 0
    many_keys_seconds: float = 0
    many_keys_megabytes: float = 0
    restart_seconds: float = 0

    @property
    def growth(self) -> float:
        return self.many_keys_seconds / self.few_keys_seconds


@dataclass
class Input:
    """A topic, and how many records each key and window has."""

    topic: str
    producer: Producer
    counts: Counter[bytes] = field(default_factory=Counter)
    chance: random.Random = field(default_factory=lambda: random.Random(1))

    def send(self, customer: str, timestamp_ms: int) -> bytes:
        """Writes an order of about 130 bytes, and returns the key of its result."""
        number = self.chance.getrandbits(40)
        order = f'{{"id": {number}, "country": "FR", "cents": {number % 9_999 + 1}, "note": "{number:064x}"}}'
        while True:
            try:
                self.producer.produce(self.topic, order, customer, timestamp=timestamp_ms)
                break
            except BufferError:
                self.producer.poll(0.05)

        key = customer.encode() + struct.pack(">q", timestamp_ms - timestamp_ms % WINDOW_MS)
        self.counts[key] += 1
        return key

    def flush(self) -> None:
        assert self.producer.flush(PATIENCE) == 0, "the input was not written"


class Job:
    """One engine on one input."""

    def __init__(self, engine: str, bootstrap: str, source: Input, directory: Path) -> None:
        self.bootstrap = bootstrap
        self.source = source
        self.directory = directory
        self.output = f"{source.topic}-{engine}"
        self.log = directory / f"{self.output}.log"
        create_topic(bootstrap, self.output, {"cleanup.policy": "compact"})

        if engine == "klamm":
            script = directory / f"{self.output}.sql"
            script.write_text(SCRIPT.format(input=source.topic, output=self.output))
            self.command = [str(binary()), "sql", "-b", bootstrap, "--file", str(script), "--name", self.output]
        else:
            run = Path(__file__).resolve().parents[1] / "streams" / "run"
            self.command = [str(run), "WindowedCount", bootstrap, str(directory / "state"), source.topic, self.output]

    @contextmanager
    def running(self) -> Iterator[None]:
        """Ends with kill -9."""
        # The tests start Java without its optimizing compiler.
        environment = {**os.environ, "JAVA_MORE": "-XX:TieredStopAtLevel=4"}
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(self.command, cwd=self.directory, env=environment, stdout=log, stderr=log)
        try:
            self.wait_until(lambda: f"Running {self.output}" in self.log.read_text())
            yield
        finally:
            self.process.kill()
            self.process.wait()

    def wait_until(self, condition: Callable[[], bool], pause: float = 0.01) -> None:
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert self.process.poll() is None, f"{self.output} has ended:\n{self.log.read_text()}"
            assert time.monotonic() < deadline, f"{self.output} is stuck:\n{self.log.read_text()}"
            time.sleep(pause)

    def peak_megabytes(self) -> float:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024 / 1e6

    def consumer(self) -> Consumer:
        settings = {"group.id": "bench", "enable.auto.commit": False, "fetch.queue.backoff.ms": 10}
        return Consumer({"bootstrap.servers": self.bootstrap, "isolation.level": "read_committed", **settings})

    def committed_ends(self, consumer: Consumer) -> list[int]:
        partitions = [TopicPartition(self.output, partition) for partition in range(PARTITIONS)]
        return [consumer.get_watermark_offsets(partition, PATIENCE)[1] for partition in partitions]

    def catch_up(self) -> float:
        """Returns the seconds for the backlog. A reader would take CPU from the engine, so this watches the offsets.

        Those include a few transaction markers for each 100 ms, which end the measurement early by as many records.
        """
        began = time.perf_counter()
        records = self.source.counts.total()
        with closing(self.consumer()) as consumer:
            self.wait_until(lambda: sum(self.committed_ends(consumer)) >= records, pause=0.02)
        return time.perf_counter() - began

    @contextmanager
    def output_reader(self) -> Iterator[OutputReader]:
        with closing(self.consumer()) as consumer:
            yield OutputReader(consumer, self.output)

    def read_all(self, reader: OutputReader) -> None:
        records = self.source.counts.total()

        def is_complete() -> bool:
            reader.read(10_000, 0.1)
            return reader.updates >= records

        self.wait_until(is_complete, pause=0)
        assert reader.counts == self.source.counts, f"{self.output} has wrong counts"


class OutputReader:
    """Checks that the count of each key and window grows by one with each update."""

    def __init__(self, consumer: Consumer, topic: str) -> None:
        self.consumer = consumer
        self.topic = topic
        self.counts: Counter[bytes] = Counter()
        self.updates = 0
        self.is_assigned = False

    def read(self, limit: int, timeout: float) -> list[bytes]:
        """Returns the keys."""
        # Not earlier, because the consumer would fetch while the engine is measured.
        if not self.is_assigned:
            self.consumer.assign([TopicPartition(self.topic, partition, 0) for partition in range(PARTITIONS)])
            self.is_assigned = True

        keys = []
        for message in self.consumer.consume(limit, timeout):
            assert not message.error(), message.error()
            key = message.key()
            self.counts[key] += 1
            assert json.loads(message.value()) == {"N": self.counts[key]}, f"{key!r} is {message.value()!r}"
            keys.append(key)
        self.updates += len(keys)
        return keys


def create_topic(bootstrap: str, topic: str, config: dict[str, str]) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 4})
    admin.create_topics([NewTopic(topic, PARTITIONS, config=config)])[topic].result(PATIENCE)


def new_input(bootstrap: str, topic: str) -> Input:
    create_topic(bootstrap, topic, {})
    settings = {"enable.idempotence": True, "partitioner": "murmur2", "linger.ms": 1}
    return Input(topic, Producer({"bootstrap.servers": bootstrap, **settings}))


def latency_p99_ms(job: Job, reader: OutputReader, probes: int, timestamp_ms: int) -> float:
    """From when a record is due to be sent until a read_committed consumer has its result."""
    began = time.perf_counter()
    due: dict[bytes, float] = {}
    latencies: list[float] = []

    def step() -> bool:
        while len(due) < probes and (next_due := began + len(due) / PROBES_PER_SECOND) <= time.perf_counter():
            due[job.source.send(f"probe-{job.output}-{len(due)}", timestamp_ms + len(due))] = next_due
        latencies.extend(time.perf_counter() - due[key] for key in reader.read(1_000, 0.001))
        return len(latencies) == probes

    job.wait_until(step, pause=0)
    job.source.flush()
    return quantiles(latencies, n=100)[98] * 1000


def measure(bootstrap: str, records: int, directory: Path) -> dict[str, Figures]:
    figures = {engine: Figures() for engine in ENGINES}
    start_ms = (int(time.time() * 1000) // WINDOW_MS - WINDOWS) * WINDOW_MS

    orders = new_input(bootstrap, "orders")
    for number in range(records):
        orders.send(
            f"customer-{orders.chance.randrange(CUSTOMERS)}", start_ms + number * WINDOWS * WINDOW_MS // records
        )
    for engine, own in figures.items():
        orders.flush()
        job = Job(engine, bootstrap, orders, directory)
        with job.output_reader() as reader, job.running():
            own.records_per_second = orders.counts.total() / job.catch_up()
            job.read_all(reader)
            probes = min(PROBES_MAX, records // 10)
            own.latency_p99_ms = latency_p99_ms(job, reader, probes, start_ms + WINDOWS * WINDOW_MS)
            job.read_all(reader)
            own.peak_megabytes = job.peak_megabytes()

    few = new_input(bootstrap, "few-keys")
    many = new_input(bootstrap, "many-keys")
    for source, keys in [(few, records // 20), (many, records // 2)]:
        for number in source.chance.sample(range(keys), keys):
            source.send(f"customer-{number}", start_ms)
        source.flush()
    for engine, own in figures.items():
        job = Job(engine, bootstrap, few, directory)
        with job.output_reader() as reader, job.running():
            own.few_keys_seconds = job.catch_up()
            job.read_all(reader)
        measure_restart(Job(engine, bootstrap, many, directory), own, start_ms)
    return figures


def measure_restart(job: Job, figures: Figures, timestamp_ms: int) -> None:
    """The restart lasts until there is a result for a stored key of each partition."""
    with job.output_reader() as reader:
        with job.running():
            figures.many_keys_seconds = job.catch_up()
            job.read_all(reader)
            figures.many_keys_megabytes = job.peak_megabytes()

        for number in range(30):
            job.source.send(f"customer-{number}", timestamp_ms)
        job.source.flush()
        records = job.source.counts.total()

        began = time.perf_counter()
        with job.running():
            job.wait_until(lambda: bool(reader.read(30, 0.01)) and reader.updates >= records, pause=0)
            figures.restart_seconds = time.perf_counter() - began
            job.read_all(reader)


def report(records: int, own: Figures, peer: Figures) -> bool:
    """Returns True if every target is met."""
    keys = f"{records // 2:,} keys"
    print(f"{records:,} records of {CUSTOMERS:,} customers in {WINDOWS} windows; both outputs are right\n")
    print("| | `klamm sql` | Kafka Streams | target |\n|---|---:|---:|---|")

    def row(name: str, figure: str, at_least: float = 0, at_most: float = math.inf) -> bool:
        is_met = at_least <= getattr(own, figure) <= at_most
        target = f"at least {at_least:,.0f}" if at_least else f"at most {at_most:,.0f}" if at_most < math.inf else ""
        target += "" if is_met else ": missed"
        print(f"| {name} | {getattr(own, figure):,.1f} | {getattr(peer, figure):,.1f} | {target} |")
        return is_met

    met = [
        row("records per second", "records_per_second", at_least=peer.records_per_second),
        row("peak RSS, MB", "peak_megabytes", at_most=peer.peak_megabytes / 3),
        row(f"p99 latency at {PROBES_PER_SECOND} records per second, ms", "latency_p99_ms", at_most=250),
        row(f"time for {keys}, s", "many_keys_seconds"),
        row("as a multiple of the time for a tenth of them", "growth", at_most=12),
        row(f"peak RSS with {keys}, MB", "many_keys_megabytes"),
        row(f"restart after kill -9 with {keys}, s", "restart_seconds", at_most=10),
    ]
    return all(met)


def main() -> None:
    records = int(sys.argv[1]) if len(sys.argv) > 1 else 2_000_000
    if records < 1_000:
        sys.exit("RECORDS must be at least 1000")

    with Broker() as broker, tempfile.TemporaryDirectory() as directory:
        figures = measure(broker.bootstrap_servers, records, Path(directory))
    if not report(records, figures["klamm"], figures["streams"]):
        sys.exit("a target is missed")


if __name__ == "__main__":
    main()
