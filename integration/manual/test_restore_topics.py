"""`klamm restore --topic` on three secured nodes under load: backup.md."""

import json
import re
from typing import Any

from machines import PATIENCE, Machine, Network, Process, until
from manual import Example, runs
from pages import ROOT
from test_backup import (
    ADMIN,
    BOOTSTRAP,
    COMPACTED,
    QUICK,
    STORE,
    TIERED,
    secure,
    start_in_order,
    start_store,
    three_nodes,
)

# Without its compression, `compressed` would exceed this size limit. Its records expire soon enough for a hold.
TOPICS = {
    "compressed": ("retention.bytes=500000", "retention.ms=1800000"),
    "transactional": (),
    "compacted": (*COMPACTED, "min.cleanable.dirty.ratio=0"),
    "tiered": TIERED,
}
NAMES = " ".join(TOPICS)
# A quarter of the records of a partition.
TIERED_LOCAL_BYTES_MAX = 250_000
LOCATIONS = ("backups", "s3://backups/kafka")
PERMISSIONS = {
    " ".join(f"--topic {topic}" for topic in [*TOPICS, "busy-copy"]): "Create Read Write DescribeConfigs AlterConfigs",
    "--group behind --group finished": "Read",
    "--topic _schemas": "Read",
    "--cluster": "DescribeConfigs AlterConfigs",
}


class Operator:
    """The machine from which the cluster is used and administered."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        machine.environment |= STORE

    def tool(self, arguments: str) -> str:
        return self.machine.run(f"klamm {arguments} -b {BOOTSTRAP} --command-config /etc/klamm/admin.properties")

    def client(self, action: str, arguments: str = "") -> str:
        return f"python {ROOT}/integration/manual/topic_clients.py {action} {BOOTSTRAP} {arguments}"

    def ask(self, action: str, arguments: str) -> Any:
        return json.loads(self.machine.run(self.client(action, arguments)))

    def restore(self, arguments: str) -> str:
        return f"klamm restore {arguments} -b {BOOTSTRAP} --command-config restorer.properties"

    def add_restorer(self) -> None:
        self.tool("configs --alter --user restorer --add-config SCRAM-SHA-256=[password=secret]")
        self.machine.write("restorer.properties", ADMIN.replace('"admin"', '"restorer"'))
        for resources, operations in PERMISSIONS.items():
            options = " ".join(f"--operation {operation}" for operation in operations.split())
            self.tool(f"acls --add --allow-principal User:restorer {options} {resources}")

    def create_topics(self) -> None:
        for topic, settings in (TOPICS | {"busy": ()}).items():
            options = " ".join(f"--config {setting}" for setting in settings)
            replicas = 2 if topic == "compacted" else 3
            self.tool(f"topics --create --topic {topic} --partitions 2 --replication-factor {replicas} {options}")

    def delete_topics(self) -> None:
        self.tool(f"topics --delete --topic {','.join(TOPICS)}")
        until("the deletion", lambda: self.topics().isdisjoint(TOPICS))

    def topics(self) -> set[str]:
        return set(self.tool("topics --list").split())

    def offsets(self, topic: str) -> list[int]:
        return [int(line.split(":")[2]) for line in self.tool(f"get-offsets --topic {topic}").split()]

    def stored_bytes(self, topic: str) -> int:
        return max(map(int, re.findall(r'"size":(\d+)', self.tool(f"log-dirs --describe --topic-list {topic}"))))

    def fill_and_back_up(self) -> None:
        """The backups have an open transaction, and `tiered` has records in the bucket and on the brokers."""
        filler = self.machine.start(self.client("fill", NAMES))
        filler.line("^written")
        # The backup may copy a follower, which deletes its local segments later than the leader.
        until("tiering on all replicas", lambda: self.stored_bytes("tiered") <= TIERED_LOCAL_BYTES_MAX)
        self.tool("configs --alter --topic tiered --add-config local.retention.ms=3600000")
        self.machine.write("tiered", "")
        filler.line("^filled")
        for location in LOCATIONS:
            assert "These records are only in tiered storage: tiered-" in self.tool(f"backup {location}")
        self.machine.write("backed-up", "")
        await_success(filler)

    def kill_while_copying(self, command: str, total: int) -> None:
        """The quota stalls the restore after the first batches of its first topic, which is `tiered`."""
        self.tool("configs --alter --user restorer --add-config producer_byte_rate=1")
        slow = self.machine.start(command)

        def has_begun() -> bool:
            assert slow.child.poll() is None, slow.output()
            return "tiered" in self.topics() and sum(self.offsets("tiered")) > 0

        until("the first restored records", has_begun)
        slow.kill()
        assert sum(self.offsets("tiered")) < total, "the kill came too late"
        self.tool("configs --alter --user restorer --delete-config producer_byte_rate")


def await_success(process: Process) -> None:
    assert process.child.wait(PATIENCE) == 0, process.output()


def acknowledged(load: Process) -> set[int]:
    return set(map(int, re.findall(r"^acknowledged (\d+)\n", load.output(), re.MULTILINE)))


@runs("cluster/properties", "cluster/start")
def test_deleted_topics_come_back_identical(network: Network, examples: list[Example]) -> None:
    properties, start = examples
    start_store(network, "backups", "tier")
    nodes = three_nodes(network, properties, QUICK)
    laptop = network.machine("laptop")
    secure(nodes, laptop)
    assert all(broker.ready() for broker in start_in_order(nodes, start))

    operator = Operator(laptop)
    operator.add_restorer()
    operator.create_topics()
    load = laptop.start(operator.client("load"))
    load.line("^acknowledged 10$")
    before_backup = acknowledged(load)
    operator.fill_and_back_up()

    expected = operator.ask("describe", NAMES)
    counts = {topic: sum(map(len, described["records"])) for topic, described in expected.items()}
    assert (counts["compressed"], counts["transactional"], counts["tiered"]) == (1616, 60, 1040)
    assert all(min(group) > 0 for described in expected.values() for group in described["positions"].values())
    assert expected["compressed"]["settings"] == dict(setting.split("=") for setting in TOPICS["compressed"])
    compressed_bytes = operator.stored_bytes("compressed")

    for location, is_killed in zip(LOCATIONS, (False, True), strict=True):
        operator.delete_topics()
        command = operator.restore(f"{location} --topic {','.join(reversed(TOPICS))}")
        if is_killed:
            operator.kill_while_copying(command, counts["tiered"])
        laptop.run(command)
        assert operator.ask("describe", NAMES) == expected
        assert operator.stored_bytes("compressed") == compressed_bytes
        assert "compressed" in operator.tool("configs --describe --broker-defaults"), "the retention hold"
        operator.tool("configs --alter --broker-defaults --delete-config klamm.retention.hold.topics")

    # This topic was written to during the backup, and still is.
    laptop.run(operator.restore(f"{LOCATIONS[1]} --topic busy --as busy-copy"))
    laptop.write("done", "")
    await_success(load)
    written = operator.ask("numbers", "busy")
    copied = operator.ask("numbers", "busy-copy")
    assert sorted(written[0] + written[1]) == sorted(acknowledged(load))
    assert all(copy == original[: len(copy)] for copy, original in zip(copied, written, strict=True))
    assert before_backup <= set(copied[0] + copied[1]) < acknowledged(load)
