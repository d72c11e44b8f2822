"""bench.py GB: measures tiered storage in a directory, of the program that KLAMM_BIN names and of Apache Kafka.

See `make bench-tiered`. Linux only.
"""

import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent
KLAMM = os.environ["KLAMM_BIN"]
# A gigabyte has a million records.
LINE_BYTES = 1_000
SHARED = [
    "remote.log.storage.system.enable=true",
    "remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    "remote.log.metadata.manager.listener.name=PLAINTEXT",
    "rlmm.config.remote.log.metadata.topic.replication.factor=1",
    "rlmm.config.remote.log.metadata.topic.min.isr=1",
    "rlmm.config.remote.log.metadata.topic.num.partitions=1",
    "remote.log.manager.task.interval.ms=1000",
    "log.retention.check.interval.ms=1000",
    "log.initial.task.delay.ms=1000",
    f"log.segment.bytes={128 << 20}",
]


class Cost(NamedTuple):
    cpu_seconds: float
    seconds: float
    # Peak RSS above that at the start.
    more_mb: float


class Broker(NamedTuple):
    pid: int
    address: str

    def tool(self, line: str) -> str:
        command = [KLAMM, *line.split(), "--bootstrap-server", self.address]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    def offset(self, topic: str, which: str) -> int:
        return int(self.tool(f"get-offsets --topic {topic} --time {which}").rsplit(":", 1)[1])

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def memory_mb(self, field: str) -> float:
        found = re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{self.pid}/status").read_text())
        assert found
        return int(found[1]) * 1024 / 1e6

    def measure(self, work: Callable[[], None]) -> Cost:
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")
        cpu, began, memory = self.cpu_seconds(), time.monotonic(), self.memory_mb("VmRSS")
        work()
        return Cost(self.cpu_seconds() - cpu, time.monotonic() - began, self.memory_mb("VmHWM") - memory)


@contextmanager
def serve(name: str, directory: str) -> Iterator[Broker]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    keys = [*SHARED, f"rsm.config.dir={directory}/bucket"]
    if name == "klamm":
        command = [KLAMM, f"--data-dir={directory}/data", f"--listen=127.0.0.1:{port}", "--admin-listen=127.0.0.1:0"]
        command += [f"--override={key}" for key in keys]
    else:
        plugin = subprocess.run([HERE / "run", "plugin"], check=True, capture_output=True, text=True).stdout.strip()
        command = [str(HERE / "../../peer/start"), directory, str(port), *keys]
        command.append(f"remote.log.storage.manager.class.path={plugin}")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            broker = Broker(process.pid, f"127.0.0.1:{port}")
            broker.tool("topics --list")
            yield broker
        finally:
            process.terminate()


def fill(broker: Broker, topic: str, megabytes: int) -> None:
    broker.tool(f"topics --create --topic {topic}")
    lines = b"".join(os.urandom(LINE_BYTES // 2).hex()[1:].encode() + b"\n" for _ in range(1_000))
    with subprocess.Popen(["kcat", "-P", "-b", broker.address, "-t", topic], stdin=subprocess.PIPE) as kcat:
        assert kcat.stdin
        for _ in range(megabytes):
            kcat.stdin.write(lines)
    assert kcat.returncode == 0


def tier(broker: Broker, topic: str) -> list[Cost]:
    """Returns the costs of copying all records and deleting them locally, and of reading them."""
    end = broker.offset(topic, "latest")

    def upload() -> None:
        broker.tool(f"configs --alter --topic {topic} --add-config remote.storage.enable=true,local.retention.ms=1")
        while broker.offset(topic, "earliest-local") < end:
            time.sleep(0.5)

    def read() -> None:
        command = ["kcat", "-C", "-q", "-e", "-b", broker.address, "-t", topic, "-f", "."]
        assert len(subprocess.run(command, check=True, capture_output=True).stdout) == end

    return [broker.measure(upload), broker.measure(read)]


def main() -> None:
    gigabytes = int(sys.argv[1])
    print(f"| {gigabytes} GB | step | CPU per GB | MB/s | more RSS |\n|---|---|---:|---:|---:|")
    for name in sys.argv[2:] or ["klamm", "Apache Kafka"]:
        with tempfile.TemporaryDirectory() as directory:
            with serve(name, directory) as broker:
                fill(broker, "measured", gigabytes * 1_000)
            # The restart ends the memory and the background work of the writes.
            with serve(name, directory) as broker:
                if name != "klamm":
                    fill(broker, "warm-up", 1_000)
                    tier(broker, "warm-up")
                for step, cost in zip(["upload", "read"], tier(broker, "measured"), strict=True):
                    cpu, rate = cost.cpu_seconds / gigabytes, gigabytes * 1_000 / cost.seconds
                    print(f"| {name} | {step} | {cpu:.2f} s | {rate:.0f} | {cost.more_mb:.0f} MB |", flush=True)


if __name__ == "__main__":
    main()
