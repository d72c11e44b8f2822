"""Measures `klamm sql` next to the sqlite3 shell, and prints a table. See `make bench-sql`.

The shell imports the same JSON values from a file into a temporary database, and runs the same query.
"""

import csv
import json
import os
import random
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from confluent_kafka import Producer

ROUNDS = 3
TARGET = 1.5
QUERIES = {
    "search for a text": "select count(*) from orders where value like '%customer-4711%'",
    "one JSON field equals": "select count(*) from orders where value->>'country' = 'FR'",
    "sum by a JSON field": "select value->>'country', sum(value->>'cents') from orders group by 1 order by 1",
}
# Queries that read a part of the topic, and the seconds that each may take.
PARTIAL = [
    "select * from orders limit 10",
    "select id, cents from orders where country = 'FR' limit 10",
    "select * from orders where partition = 1 and offset between 20000 and 20009",
]
PARTIAL_TARGET = 0.2
JOINED_RECORDS = 100_000
JOIN = "select count(*) from a join b on a.value->>'id' = b.value->>'cents'"
READ_BOTH = "select count(value->>'id') from a union all select count(value->>'cents') from b"
JOIN_TARGET = 3


def fill(bootstrap: str, file: Path, count: int, topic: str = "orders") -> None:
    """Writes the same values of about 200 bytes to the topic and to the file."""
    chance = random.Random(1)
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    with file.open("w") as lines:
        for number in range(count):
            order = {
                "id": number,
                "customer": f"customer-{chance.randrange(10_000)}",
                "country": chance.choice(["DE", "FR", "IT", "JP", "US"]),
                "cents": chance.randrange(100_000),
                "note": chance.randbytes(54).hex(),
            }
            value = json.dumps(order)
            lines.write(f"{value}\n")
            producer.produce(topic, value, f"order-{number}")
            if number % 50_000 == 0:
                producer.flush()
    producer.flush()


def timed(command: list[str]) -> tuple[float, list[list[str]]]:
    """Returns the seconds that a command takes, and its rows of CSV."""
    began = time.perf_counter()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - began
    assert done.returncode == 0, done.stderr
    return seconds, list(csv.reader(done.stdout.splitlines()))


def measure(klamm: str, bootstrap: str, file: Path) -> bool:
    """Returns True if every query meets the target."""
    load = ["create table orders (value text)", ".mode ascii", r'.separator "\t" "\n"', f'.import "{file}" orders']
    print("| query | `klamm sql` | sqlite3 shell | ratio |\n|---|---:|---:|---:|")
    ratios = []
    for name, query in QUERIES.items():
        rounds = []
        for _ in range(ROUNDS):
            own, rows = timed([klamm, "sql", query, "--bootstrap-server", bootstrap, "--format", "csv"])
            shell, expected = timed(["sqlite3", "", "pragma main.synchronous = off", *load, ".mode csv", query])
            assert rows[1:] == expected, f"{name}: {rows[1:]} instead of {expected}"
            rounds.append((own, shell))
        own, shell = map(median, zip(*rounds, strict=True))
        ratios.append(own / shell)
        print(f"| {name} | {own:.2f} s | {shell:.2f} s | {ratios[-1]:.2f} |")
    return max(ratios) <= TARGET


def measure_alone(klamm: str, bootstrap: str) -> bool:
    """Returns True if the partial reads and the join meet their targets."""
    print("\n| query | `klamm sql` |\n|---|---:|")
    seconds = {}
    for query in [*PARTIAL, JOIN, READ_BOTH]:
        seconds[query] = median(timed([klamm, "sql", query, "-b", bootstrap])[0] for _ in range(ROUNDS))
        print(f"| `{query}` | {seconds[query] * 1000:,.0f} ms |")
    is_quick = all(seconds[query] <= PARTIAL_TARGET for query in PARTIAL)
    return is_quick and seconds[JOIN] <= JOIN_TARGET * seconds[READ_BOTH]


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1_000_000
    klamm = os.environ["KLAMM_BIN"]
    addresses = ["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]
    with (
        tempfile.TemporaryDirectory() as directory,
        subprocess.Popen(
            [klamm, "--data-dir", f"{directory}/data", *addresses, "--topic", "orders:3"],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        ) as broker,
    ):
        try:
            bootstrap = re.search(r"kafka=(\S+)", broker.stdout.readline())[1]
            file = Path(directory, "orders.jsonl")
            for topic in "ab":
                fill(bootstrap, file, JOINED_RECORDS, topic)
            fill(bootstrap, file, count)
            version = timed(["sqlite3", "--version"])[1][0][0].split()[0]
            print(f"{count:,} records, {file.stat().st_size / 1e6:.0f} MB; sqlite3 {version}; medians of {ROUNDS}\n")
            if not all([measure(klamm, bootstrap, file), measure_alone(klamm, bootstrap)]):
                sys.exit("a query misses its target")
        finally:
            broker.terminate()


if __name__ == "__main__":
    main()
