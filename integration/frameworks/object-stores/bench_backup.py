"""bench_backup.py GB: measures backups in a directory and their restore, with the program that KLAMM_BIN names.

See `make bench-backup`. Linux only.
"""

import hashlib
import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

from bench import KLAMM, fill, serve


def run(line: str) -> tuple[float, float]:
    """Returns the seconds and the peak RSS in MB of a command."""
    os.sync()
    began = time.monotonic()
    quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
    _, status, usage = os.wait4(os.posix_spawn(KLAMM, [KLAMM, *line.split()], os.environ, file_actions=quiet), 0)
    assert status == 0, line
    return time.monotonic() - began, usage.ru_maxrss * 1024 / 1e6


def copy_and_hash(source: Path, target: Path) -> float:
    """Returns the seconds that one thread takes to read, hash, write and fsync the files."""
    target.mkdir()
    os.sync()
    began = time.monotonic()
    for path in source.iterdir():
        checksum = hashlib.sha256()
        with path.open("rb") as original, (target / path.name).open("wb") as copy:
            while chunk := original.read(1 << 20):
                checksum.update(chunk)
                copy.write(chunk)
            copy.flush()
            os.fsync(copy.fileno())
    seconds = time.monotonic() - began
    shutil.rmtree(target)
    return seconds


def size(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def main() -> None:
    gigabytes = int(sys.argv[1])
    with tempfile.TemporaryDirectory() as directory:
        backups = Path(directory, "backups")
        with serve("klamm", directory) as broker:
            began = time.monotonic()
            fill(broker, "first", gigabytes * 1_000)
            producer_seconds = time.monotonic() - began
            command, costs = f"backup {backups} --bootstrap-server {broker.address}", {}
            of_broker = broker.measure(lambda: costs.update(backup=run(command)))
            first = size(backups)
            fill(broker, "second", gigabytes * 10)
            costs["second backup"] = run(command)
            added = size(backups) - first
            broker.tool("topics --delete --topic first")
            costs["restore of the topic"] = run(f"restore {backups} --topic first -b {broker.address}")
            assert broker.offset("first", "latest") == gigabytes * 1_000_000
        shutil.rmtree(Path(directory, "data"))
        plain = copy_and_hash(backups / "files", Path(directory, "copy"))
        costs["restore"] = run(f"restore {backups} --data-dir {directory}/restored")
    print(f"{first / 1e6:.0f} MB; copying and hashing them takes {plain:.1f} s")
    print(f"The broker's RSS grows by {of_broker.more_mb:.0f} MB. The second backup adds {added / first:.1%}.")
    speed = producer_seconds / costs["restore of the topic"][0]
    print(f"The producer takes {producer_seconds:.1f} s. The topic is restored at {speed:.0%} of its speed.\n")
    print("| step | time | ratio | peak RSS of the command |\n|---|---:|---:|---:|")
    for step, (seconds, megabytes) in costs.items():
        print(f"| {step} | {seconds:.1f} s | {seconds / plain:.2f} | {megabytes:.0f} MB |")


main()
