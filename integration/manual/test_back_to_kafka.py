"""The routes back to Apache Kafka in migration.md, with Apache Kafka's own programs and a running application."""

import re
from functools import partial
from pathlib import Path

from machines import Machine, Network, Process, until
from manual import Example, Text, find, runs
from pages import ROOT
from probes import Client
from programs import PEER, SHARED_CACHE, write_script
from test_cluster import configure, decommission, serve_all

SCRIPTS = {
    **{name: f"{PEER}/tool {name}" for name in ("kafka-cluster", "kafka-storage", "kafka-metadata-quorum")},
    "kafka-server-start": f"{PEER}/node",
    "connect-mirror-maker": f"{ROOT}/integration/frameworks/connect/run org.apache.kafka.connect.mirror.MirrorMaker",
}
STARTED = "Kafka Server started"
# Position of the group `audit`, which has no members.
AUDITED = 5


def page(*names: str) -> list[str]:
    return [f"migration/back-{name}" for name in names]


def install_kafka(machine: Machine) -> None:
    machine.environment |= {"KLAMM_CACHE": str(SHARED_CACHE), "KAFKA_HEAP_OPTS": "-Xmx400M"}
    machine.environment["PEER_JVM"] = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"
    machine.path("bin").mkdir()
    for name, command in SCRIPTS.items():
        write_script(machine.path(f"bin/{name}.sh"), f'exec {command} "$@"')


def commits(description: str) -> dict[tuple[str, int], int]:
    """The offsets by group and partition in the output of `consumer-groups --describe`."""
    rows = re.findall(r"^(\w+) +orders +(\d+) +(\d+)", description, re.MULTILINE)
    return {(group, int(partition)): int(offset) for group, partition, offset in rows}


def parse(lines: list[str]) -> list[tuple[int, int, str]]:
    return sorted((int(partition), int(offset), value) for partition, offset, value in map(str.split, lines))


def stored(client: Client) -> list[tuple[int, int, str]]:
    return parse(client.consume("orders", "%p %o %s"))


class Application:
    """Producers, transactions and a group on `orders`, beside an idle group and a topic with one replica."""

    def __init__(self, client: Client, replicas: int) -> None:
        until("the brokers", lambda: len(client.brokers()) == replicas)
        client.tool(f"topics --create --topic orders --partitions 3 --replication-factor {replicas}")
        settings = "--config retention.ms=-1 --config min.insync.replicas=1"
        client.tool(f"topics --create --topic single --replication-factor 1 {settings}")
        client.round_trip("single")
        self.process = client.machine.start(f"python {Path(__file__).with_name('application.py')} {client.address}")
        self.await_progress()
        client.tool(f"consumer-groups --group audit --topic orders --reset-offsets --to-offset {AUDITED} --execute")

    def records(self, verb: str) -> list[tuple[int, int, str]]:
        return parse(re.findall(f"^{verb} (.*)\n", self.process.output(), re.MULTILINE))

    def await_progress(self) -> None:
        rounds = sum(value.startswith("plain") for _, _, value in self.records("acknowledged")) // 3
        for partition in range(3):
            self.process.line(rf"^consumed {partition} \d+ plain-{rounds + 10}$")

    def stop(self) -> list[tuple[int, int, str]]:
        """Returns the acknowledged records."""
        self.await_progress()
        self.process.stop()
        acknowledged = self.records("acknowledged")
        assert set(self.records("consumed")) == set(acknowledged)
        print(f"{len(acknowledged)} records were acknowledged")
        return acknowledged

    def assert_exact(self, client: Client) -> None:
        acknowledged = self.stop()
        assert stored(client) == acknowledged
        expected = {(group, partition): offset for partition, offset, group in self.records("stopped")}
        expected |= {("audit", partition): AUDITED for partition in range(3)}
        assert commits(client.tool("consumer-groups --describe --all-groups")) == expected
        assert_usable(client)


def assert_usable(client: Client) -> None:
    client.await_record("single", "round trip")
    assert "retention.ms=-1" in client.tool("topics --describe --topic single")
    # The metadata may have keys that only klamm knows.
    client.tool("configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=86400000")
    client.round_trip("new")


def succeeds(machine: Machine, command: Text) -> bool:
    return machine.attempt(command).returncode == 0


def move(network: Network, examples: list[Example], count: int) -> None:
    join, listener, in_sync, properties, start, add_voter, removal = examples
    old = network.several("first", "second", "third")[:count]
    new = network.several("kafka4", "kafka5", "kafka6")[:count]
    nodes = [machine.serve(command) for machine, command in zip(old, join.parts, strict=False)]
    laptop = network.machine()
    application = Application(Client(laptop, "first:9092,kafka4:9092"), count)

    for index, machine in enumerate(old):
        nodes[index].stop()
        nodes[index] = machine.serve(listener.parts[index])
        until("the node to be in sync", partial(succeeds, machine, in_sync))
        application.await_progress()

    kafkas: list[Process] = []
    for machine in new:
        install_kafka(machine)
        configure(machine, properties.replace("factor=3", f"factor={count}"), 4)
        kafkas.append(machine.start(start))
        kafkas[-1].line(STARTED)
    for machine in new:
        machine.run(add_voter)

    for number, node in enumerate(nodes, 1):
        decommission(laptop, removal, number, node)
        application.await_progress()

    # Kafka has to start on the metadata that klamm wrote.
    kafkas[0].interrupt()
    new[0].start(start.parts[-1]).line(STARTED)
    client = Client(laptop, "kafka4:9092")
    client.await_voters(*range(4, 4 + count))
    assert set(client.brokers()) == set(range(4, 4 + count))
    application.assert_exact(client)


MOVE = ["cluster/join", *page("listener", "in-sync", "properties", "start", "add-voter"), "migration/remove"]


@runs(*MOVE)
def test_a_joined_cluster_moves_to_new_nodes(network: Network, examples: list[Example]) -> None:
    move(network, examples, 3)


def test_a_single_node_moves_to_a_new_node(network: Network) -> None:
    move(network, [Example(find(key)) for key in MOVE], 1)


@runs("cluster/properties", "cluster/start", *page("replicate", "replace", "caught-up"))
def test_static_voters_are_replaced_in_place(network: Network, examples: list[Example]) -> None:
    properties, start, replicate, replace, caught_up = examples
    machines = network.several("kafka1", "kafka2", "kafka3")
    for machine in machines:
        configure(machine, properties, 1)
        install_kafka(machine)
    nodes = serve_all(machines, start)
    client = Client(network.machine(), "kafka1:9092")
    application = Application(client, 3)

    client.machine.run(replicate)
    for machine, node in zip(machines, nodes, strict=False):
        node.stop()
        machine.start(replace).line(STARTED)
        until("the replicas to be in sync", lambda: not client.machine.run(caught_up))
        application.await_progress()
    client.await_replicas(1, 2, 3)
    application.assert_exact(client)


@runs(*page("properties", "mirror-properties", "mirror", "count", "groups", "rewind"))
def test_mirror_maker_copies_the_records_and_no_group_skips_one(network: Network, examples: list[Example]) -> None:
    properties, mirror_properties, mirror, count, groups, rewind = examples
    first, kafka, laptop = network.several("first", "kafka4", "laptop")
    install_kafka(kafka)
    configure(kafka, properties.replace("factor=3", "factor=1"), 4, "offsets.topic.replication.factor=1\n")
    kafka.run("bin/kafka-storage.sh format -c server.properties --standalone -t 57vrTPK0QV2Ms-X-yYF_4A")
    kafka.start("bin/kafka-server-start.sh server.properties").line(STARTED)
    first.serve("klamm --listen :9092")
    application = Application(Client(laptop, "first:9092"), 1)

    kafka.write("mirror.properties", mirror_properties.replace("factor=3", "factor=1"))
    mirror_maker = kafka.start(mirror)
    client = Client(laptop, "kafka4:9092")
    until("the first copy", lambda: "orders" in client.topics() and laptop.run(client.kcat("-C -e -c 1 -t orders")))
    acknowledged = application.stop()
    expected = laptop.run(count.parts[0])
    until("equal counts", lambda: laptop.run(count.parts[1]) == expected)
    copies = stored(client)
    assert [record[::2] for record in copies] == [record[::2] for record in acknowledged]
    ends = {("billing", partition): offset + 1 for partition, offset, _ in copies}
    until("no lag", lambda: ends.items() <= commits(laptop.run(groups)).items())
    mirror_maker.interrupt()

    translated = commits(laptop.run(groups))
    for (partition, offset, _), (_, new_offset, _) in zip(acknowledged, copies, strict=False):
        assert offset < AUDITED or translated.get(("audit", partition), 0) <= new_offset
    laptop.run(rewind)
    assert commits(laptop.run(groups)) == ends | {("audit", partition): 0 for partition in range(3)}
    assert_usable(client)
