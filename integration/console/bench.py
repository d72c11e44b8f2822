"""Measures the console of the program that KLAMM_BIN names, and prints tables. See `make bench-console`. Linux only."""

import json
import os
import random
import re
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple
from urllib.request import Request, urlopen

KLAMM = os.environ["KLAMM_BIN"]
TOPICS = 50_000
# Of 1,000 bytes each.
RECORDS = 1_000_000
IDLE_SECONDS = 30
PAGES = ["/", "/topics", "/topics?q=t99", "/topics/t5", "/groups", "/clients", "/refused", "/cluster", "/search?q=t"]


class Broker(NamedTuple):
    pid: int
    bootstrap: str
    url: str
    start_ms: float

    def memory_mb(self, field: str) -> float:
        found = re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        assert found
        return int(found[1]) * 1024 / 1e6

    def cpu_seconds(self) -> float:
        return (
            sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{self.pid}/task").glob("*/schedstat")) / 1e9
        )

    def get(self, path: str, accept: str = "text/html") -> bytes:
        with urlopen(Request(self.url + path, headers={"Accept": accept})) as response:
            return bytes(response.read())


@contextmanager
def serve(*arguments: str) -> Iterator[Broker]:
    with tempfile.TemporaryDirectory() as directory:
        command = [
            KLAMM,
            "--data-dir",
            directory,
            "--listen",
            "127.0.0.1:0",
            "--admin-listen",
            "127.0.0.1:0",
            *arguments,
        ]
        began = time.perf_counter()
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            try:
                assert process.stdout
                ready = re.search(r"kafka=(\S+) admin=(\S+)", process.stdout.readline())
                assert ready
                yield Broker(process.pid, ready[1], ready[2], (time.perf_counter() - began) * 1000)
            finally:
                process.kill()


def seconds(work: Callable[[], object], rounds: int) -> float:
    times = []
    for _ in range(rounds):
        began = time.perf_counter()
        work()
        times.append(time.perf_counter() - began)
    return median(times)


def idle() -> None:
    starts: dict[str, list[float]] = {"on": [], "off": []}
    for mode in ["on", "off"] * 15:
        with serve("--console", mode) as broker:
            starts[mode].append(broker.start_ms)
    print("| `--console`, no browser | start | RSS | CPU |\n|---|---:|---:|---:|")
    with serve("--console", "on") as on, serve("--console", "off") as off:
        before = [on.cpu_seconds(), off.cpu_seconds()]
        time.sleep(IDLE_SECONDS)
        for mode, broker, cpu in zip(starts, [on, off], before, strict=True):
            share = (broker.cpu_seconds() - cpu) / IDLE_SECONDS
            print(f"| {mode} | {median(starts[mode]):.1f} ms | {broker.memory_mb('VmRSS'):.1f} MB | {share:.2%} |")


def create_topics(broker: Broker, count: int) -> None:
    """Sends CreateTopics in version 2, as `klamm seed` would take minutes to describe each topic."""
    host, port = broker.bootstrap.rsplit(":", 1)
    with socket.create_connection((host, int(port))) as connection, connection.makefile("rb") as responses:
        for first in range(0, count, 2_000):
            names = [b"t%d" % number for number in range(first, min(first + 2_000, count))]
            topics = b"".join(struct.pack(f">h{len(name)}sihii", len(name), name, 1, 1, 0, 0) for name in names)
            request = struct.pack(">hhihi", 19, 2, 0, 0, len(names)) + topics + struct.pack(">i?", 300_000, False)
            connection.sendall(struct.pack(">i", len(request)) + request)
            responses.read(int.from_bytes(responses.read(4), "big"))
    # The logs are opened in the background.
    for _ in range(300):
        listed = json.loads(broker.get("/topics?sort=records", "application/json"))
        if listed["total"] == count and listed["topics"][0]["records"] == 0:
            return
        time.sleep(1)
    sys.exit("the topics were not created")


def pages(topics: int) -> None:
    with serve() as broker:
        create_topics(broker, topics)
        print(f"\n| page, with {topics:,} topics | time | CPU | size |\n|---|---:|---:|---:|")
        for path in [*PAGES, "/topics?sort=-partitions", "/topics?sort=-records", "/topics?sort=-size"]:
            before = broker.cpu_seconds()
            taken = seconds(partial(broker.get, path), 9)
            cpu = (broker.cpu_seconds() - before) / 9
            print(f"| `{path}` | {taken * 1000:.0f} ms | {cpu * 1000:.0f} ms | {len(broker.get(path)) / 1000:.0f} kB |")


def search() -> None:
    with serve("--topic", "orders:3") as broker:
        kcat, chance = ["kcat", "-b", broker.bootstrap, "-t", "orders"], random.Random(1)
        with subprocess.Popen([*kcat, "-P"], stdin=subprocess.PIPE) as producer:
            assert producer.stdin
            for number in range(RECORDS):
                producer.stdin.write(
                    f'{{"id": "order-{number:07}", "note": "{chance.randbytes(482).hex()}"}}\n'.encode()
                )

        def own() -> None:
            result = json.loads(broker.get("/topics/orders?q=order-0000007", "application/json"))
            assert result["is_complete"] and len(result["records"]) == 1

        def peer() -> None:
            with subprocess.Popen([*kcat, "-C", "-e", "-q"], stdout=subprocess.PIPE) as consumer:
                assert subprocess.check_output(["grep", "-c", "order-0000007"], stdin=consumer.stdout) == b"1\n"

        # This resets the peak.
        Path(f"/proc/{broker.pid}/clear_refs").write_text("5")
        before = broker.memory_mb("VmRSS")
        taken = seconds(own, 3)
        growth = broker.memory_mb("VmHWM") - before
        print("\n| search of 1 GB | time | growth of the broker's RSS |\n|---|---:|---:|")
        print(f"| console | {taken:.2f} s | {growth:.0f} MB |\n| `kcat \\| grep` | {seconds(peer, 3):.2f} s | |")


if __name__ == "__main__":
    # With a number of topics, only the pages are measured.
    if sys.argv[1:]:
        pages(int(sys.argv[1]))
    else:
        idle()
        pages(TOPICS)
        search()
