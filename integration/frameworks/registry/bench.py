"""Measures the schema registry and prints a table. See `make bench-registry`."""

import json
import os
import random
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from statistics import median
from urllib.parse import urlsplit

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

ON = "--schema-registry=127.0.0.1:0"
STARTS = 21
SCHEMAS = 10_000
VERSIONS = 1_000
WIDE_FIELDS = 300
ROUNDS = 3
# The JVM compiles Apicurio's code meanwhile.
WARM_UP_SECONDS = 60
PRODUCED_BYTES = 200_000_000


@dataclass
class Broker:
    pid: int
    kafka: str
    registry: str
    start_ms: float


@contextmanager
def running(command: list[str], **options) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextmanager
def klamm(directory: str, *options: str) -> Iterator[Broker]:
    addresses = ["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]
    began = time.perf_counter()
    with running(
        [os.environ["KLAMM_BIN"], "--data-dir", directory, *addresses, *options], stdout=subprocess.PIPE
    ) as process:
        fields = dict(re.findall(r"(\S+)=(\S+)", process.stdout.readline()))
        yield Broker(
            process.pid, fields["kafka"], fields.get("schema-registry", ""), (time.perf_counter() - began) * 1000
        )


def rss_mb(pid: int, field: str = "VmRSS") -> float:
    return int(re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) / 1024


def cpu_seconds(pid: int) -> float:
    """Reads the CPU clock of a process, which is more precise than the ticks in /proc."""
    return time.clock_gettime((~pid << 3) | 2)


def call(url: str, body: object = None) -> dict:
    parts = urlsplit(url)
    with closing(HTTPConnection(parts.netloc)) as connection:
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, parts.path, text, {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != 200:
            raise OSError(f"{url}: status {response.status}")
        return json.load(response)


def register(registry: str, subject: str, number: int) -> int:
    """Registers an Avro record of about 1 KB."""
    fields = [{"name": f"field_{index}", "type": ["null", "string"], "default": None} for index in range(16)]
    schema = json.dumps({"type": "record", "name": f"R{number}", "fields": fields})
    return call(f"{registry}/subjects/{subject}/versions", {"schema": schema})["id"]


def show(what: str, *cells: str) -> None:
    print(f"| {what} | {' | '.join(cells)} |", flush=True)


def restart(what: str, directory: str) -> None:
    samples: dict[bool, list[tuple[float, float]]] = {True: [], False: []}
    for is_on in [True, False] * STARTS:
        with klamm(directory, *[ON] * is_on) as broker:
            samples[is_on].append((broker.start_ms, rss_mb(broker.pid)))
    cells = (map(median, zip(*samples[is_on], strict=True)) for is_on in (True, False))
    show(f"restart {what}; RSS", *("{:.1f} ms; {:.1f} MB".format(*cell) for cell in cells))


def start(directory: str) -> None:
    restart("without schemas", directory)


def load(directory: str) -> None:
    with klamm(directory, ON) as broker:
        for number in range(SCHEMAS):
            register(broker.registry, f"s{number}", number)
    restart(f"with {SCHEMAS:,} schemas", directory)


def versions(directory: str) -> None:
    """Registers versions of a wide record under BACKWARD. Each replaces one optional field."""
    with klamm(directory, ON) as broker:
        costs = []
        for first in range(VERSIONS):
            names = (f"field_{index}" for index in range(first, first + WIDE_FIELDS))
            fields = [{"name": name, "type": ["null", "string"], "default": None} for name in names]
            schema = json.dumps({"type": "record", "name": "Wide", "fields": fields})
            before = cpu_seconds(broker.pid)
            call(f"{broker.registry}/subjects/wide/versions", {"schema": schema})
            costs.append((cpu_seconds(broker.pid) - before) * 1000)
        cell = f"{median(costs[:20]):.0f} ms; {median(costs[-20:]):.0f} ms; {rss_mb(broker.pid, 'VmHWM'):.0f} MB"
    show(f"CPU for each of the first and the last 20 of {VERSIONS:,} versions; peak RSS", cell, "")


@contextmanager
def apicurio(kafka: str, directory: str) -> Iterator[tuple[int, str]]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    variables = {
        "QUARKUS_HTTP_HOST": "127.0.0.1",
        "QUARKUS_HTTP_PORT": str(port),
        "APICURIO_STORAGE_KIND": "kafkasql",
        "APICURIO_KAFKASQL_BOOTSTRAP_SERVERS": kafka,
    }
    command = ["java", "-Xmx1G", f"-Djava.io.tmpdir={directory}", "-jar", os.environ["APICURIO_JAR"]]
    with running(command, env=os.environ | variables, stdout=subprocess.DEVNULL) as process:
        url = f"http://127.0.0.1:{port}/apis/ccompat/v7"
        while process.poll() is None:
            with suppress(OSError):
                call(f"{url}/subjects")
                break
            time.sleep(0.5)
        yield process.pid, url


def wrk(pid: int, url: str, seconds: int) -> tuple[float, float]:
    """Returns requests per second, and the server's microseconds of CPU for each."""
    before = cpu_seconds(pid)
    text = subprocess.check_output(["wrk", "-t1", "-c16", f"-d{seconds}", "--timeout=30", url], text=True)
    if "Non-2xx" in text or "Socket errors" in text:
        sys.exit(text)
    requests = int(re.search(r"(\d+) requests in", text)[1])
    return requests / seconds, (cpu_seconds(pid) - before) / requests * 1e6


def lookups(directory: str) -> None:
    with klamm(directory, ON) as broker, apicurio(broker.kafka, directory) as other:
        servers = [(broker.pid, broker.registry), other]
        targets = [(pid, f"{url}/schemas/ids/{register(url, 's', 0)}") for pid, url in servers]
        wrk(*targets[1], WARM_UP_SECONDS)
        rounds = [[wrk(*target, 4) for target in targets] for _ in range(ROUNDS)]
    cells = (map(median, zip(*samples, strict=True)) for samples in zip(*rounds, strict=True))
    ours, theirs = ("{:,.0f}/s; {:,.0f} µs".format(*cell) for cell in cells)
    show("lookups by id; CPU for each", ours, f"Apicurio: {theirs}")


def produce(broker: Broker, is_validated: bool, size: int, compression: str) -> float:
    """Returns the broker's seconds of CPU per GB of values."""
    topic, admin = "t", AdminClient({"bootstrap.servers": broker.kafka})
    config = {"confluent.value.schema.validation": "true"} if is_validated else {}
    admin.create_topics([NewTopic(topic, 1, config=config)])[topic].result()
    prefix, chance = b"\0" + register(broker.registry, f"{topic}-value", 0).to_bytes(4, "big"), random.Random(1)
    values = [
        (prefix + b"".join(b"status:%x," % chance.getrandbits(24) for _ in range(size // 8)))[:size]
        for _ in range(1000)
    ]
    failures: list[object] = []
    settings = {"bootstrap.servers": broker.kafka, "compression.type": compression, "delivery.report.only.error": True}
    producer = Producer(
        {**settings, "queue.buffering.max.messages": 0, "on_delivery": lambda error, _: failures.append(error)}
    )
    before = cpu_seconds(broker.pid)
    for value in values * (PRODUCED_BYTES // size // len(values)):
        producer.produce(topic, value)
    if producer.flush(60) or failures:
        sys.exit(f"records were not stored: {failures[:1]}")
    return (cpu_seconds(broker.pid) - before) / PRODUCED_BYTES * 1e9


def validation(directory: str) -> None:
    for size, compression in [(1000, "none"), (100, "none"), (1000, "lz4")]:
        samples: dict[bool, list[float]] = {True: [], False: []}
        for is_on in [True, False, False, True] * ROUNDS:
            # A new broker has no background work left from an earlier sample.
            with tempfile.TemporaryDirectory(dir=directory) as own, klamm(own, ON) as broker:
                samples[is_on].append(produce(broker, is_on, size, compression))
        cells = (f"{median(samples[is_on]):.2f} s" for is_on in (True, False))
        show(f"produce CPU per GB, id validation: {size:,} B, compression {compression}", *cells)


def main() -> None:
    parts = {part.__name__: part for part in (start, load, versions, lookups, validation)}
    show("measure", "on", "off")
    print("|---|---:|---:|")
    for name in sys.argv[1:] or parts:
        with tempfile.TemporaryDirectory() as directory:
            parts[name](directory)


if __name__ == "__main__":
    main()
