"""Clusters: cluster.md and migration.md."""

from machines import Machine, Network, Process, until
from manual import Example, Text, runs
from probes import TRUST, Client, login, voters
from programs import PEER, SHARED_CACHE

STATIC_VOTERS = "controller.quorum.voters=1@kafka1:9093,2@kafka2:9093,3@kafka3:9093"
DYNAMIC_VOTERS = "controller.quorum.bootstrap.servers=kafka1:9093,kafka2:9093,kafka3:9093"
KAFKAS = {node: f"kafka{node}" for node in (1, 2, 3)}


def configure(machine: Machine, properties: Text, printed_for: int, *more: str) -> None:
    """Gives the machine kafkaN the server.properties of node N."""
    node = machine.name.removeprefix("kafka")
    own = properties.replace(f"node.id={printed_for}", f"node.id={node}")
    machine.write("server.properties", own.replace(f"://kafka{printed_for}", f"://{machine.name}"), *more)


def serve_all(machines: list[Machine], command: Text | str) -> list[Process]:
    processes = [machine.start(command) for machine in machines]
    for process in processes:
        process.ready()
    return processes


def decommission(machine: Machine, command: Text, number: int, node: Process) -> None:
    """Runs the command that is printed for node 1, and stops the node when it asks."""
    removal = machine.start(command.replace("decommission 1", f"decommission {number}"))
    removal.line("Stop it now")
    node.interrupt()
    removal.line(f"Node {number} is decommissioned")


def assert_three_replicas(client: Client) -> None:
    until("three brokers", lambda: len(client.brokers()) == 3)
    until("three voters", lambda: len(client.voters()) == 3)
    client.tool("topics --create --topic orders --replication-factor 3 --config min.insync.replicas=3")
    client.round_trip()


def assert_local_cluster(machine: Machine, command: Text) -> None:
    cluster = machine.serve(command)
    client = Client(machine, "127.0.0.1:9092")
    assert_three_replicas(client)
    assert sorted(client.brokers().values()) == ["127.0.0.1:9092", "127.0.0.1:9093", "127.0.0.1:9094"]
    cluster.stop()
    cluster = machine.serve(command)
    client.await_record("orders", "round trip")
    cluster.kill()


@runs("operations/unclean-election")
def test_an_unclean_election_leaves_leaders_alone(machine: Machine, examples: list[Example]) -> None:
    machine.serve("klamm --topic orders")
    client = Client(machine)
    client.round_trip()
    machine.run(examples[0])
    client.await_record("orders", "round trip")


@runs("cluster/local")
def test_local(machine: Machine, examples: list[Example]) -> None:
    assert_local_cluster(machine, examples[0])


@runs("cluster/local-secured")
def test_local_secured(machine: Machine, examples: list[Example]) -> None:
    machine.serve(examples[0])
    admin = Client(machine, options=f"{TRUST} {login('admin', 'secret')}")
    assert len(admin.brokers()) == 3
    admin.round_trip()
    assert Client(machine, options=f"{TRUST} {login('admin', 'wrong')}").is_refused("Authentication failed")


@runs("cluster/join", "cluster/doctor", "cluster/min-insync")
def test_join(network: Network, examples: list[Example]) -> None:
    machines = network.several("first", "second", "third")
    nodes = [machine.serve(command) for machine, command in zip(machines, examples[0].parts, strict=False)]
    client = Client(network.machine(), "second:9092")
    assert_three_replicas(client)
    client.await_voters(1, 2, 3)
    client.tool("configs --alter --topic orders --delete-config min.insync.replicas")
    until("no problems", lambda: client.machine.attempt("klamm doctor first:9092 --strict").returncode == 0)
    for command, output in (example.parts for example in examples[1:]):
        output.compare(client.machine.run(command), r"(?<=of cluster )[\w-]{22}")
    for node in nodes:
        node.kill()
    for node in [machine.start(command) for machine, command in zip(machines, examples[0].parts, strict=False)]:
        node.ready()
    client.await_record("orders", "round trip")


@runs("cluster/join-secured")
def test_join_secured(network: Network, examples: list[Example]) -> None:
    begin, copy, join = examples[0].parts
    first, *others = network.several("first", "second", "third")
    for machine in (first, *others):
        machine.write("users", "admin:secret\nguest:secret\n")
    first.serve(begin)
    for machine in others:
        machine.run(copy)
        machine.serve(join)
    admin = Client(first, "third:9092", f"{TRUST} {login('admin', 'secret')}")
    until("three brokers", lambda: len(admin.brokers()) == 3)
    admin.round_trip()
    assert Client(first, "third:9092", f"{TRUST} {login('guest', 'secret')}").is_refused("authorization failed")


@runs("cluster/properties", "cluster/start")
def test_static_voters(network: Network, examples: list[Example]) -> None:
    properties, start = examples
    machines = network.several(*KAFKAS.values())
    for machine in machines:
        configure(machine, properties, 1)
    serve_all(machines, start)
    client = Client(network.machine(), "kafka1:9092")
    assert_three_replicas(client)
    assert client.brokers() == {node: f"{name}:9092" for node, name in KAFKAS.items()}
    assert machines[0].path("/var/lib/klamm/meta.properties").exists()


@runs("cluster/properties", "cluster/start", "cluster/format", "cluster/replace-voter")
def test_dynamic_voters(network: Network, examples: list[Example]) -> None:
    properties, start, formats, replacement = examples
    standalone, together = formats.parts
    machines = network.several(*KAFKAS.values())
    client = Client(network.machine(), "kafka1:9092")
    dynamic = properties.replace(STATIC_VOTERS, DYNAMIC_VOTERS)

    for machine in machines:
        configure(machine, dynamic, 1, "controller.quorum.auto.join.enable=true\n")
    machines[0].run(standalone)
    nodes = serve_all(machines, start)
    assert_three_replicas(client)

    for machine, node in zip(machines, nodes, strict=False):
        node.kill()
        machine.erase("/var/lib/klamm")
        configure(machine, dynamic, 1)
        machine.run(together)
    nodes = serve_all(machines, start)
    assert_three_replicas(client)
    old = client.voters()
    assert all(f"{node}@kafka{node}:9093:{directory}" in together.printed for node, directory in old.items())

    nodes[2].kill()
    third = machines[2]
    third.erase("/var/lib/klamm")
    third.serve(start)
    describe, remove, add = replacement.parts
    assert voters(third.run(describe)) == old
    third.run(remove)
    third.run(add)
    until("the new voter", lambda: client.voters().get(3, old[3]) != old[3])
    client.await_replicas(1, 2, 3)


@runs("migration/properties", "migration/start", "migration/add-voter", "migration/remove")
def test_migration(network: Network, examples: list[Example]) -> None:
    """Of the old nodes only the first, which the commands address, is Apache Kafka. `make migration` has three."""
    properties, start, add_voter, removal = examples
    machines = network.several(*(f"kafka{node}" for node in range(1, 7)))
    kafka, stand_ins, new = machines[0], machines[1:3], machines[3:]
    client = Client(network.machine(), "kafka1:9092")
    for machine in machines:
        configure(machine, properties, 4, "offsets.topic.num.partitions=3\n" if machine not in new else "")

    directories = ("Dx3FQKTfS7Gv1fCdsq11Jw", "VPsMM3a7Q0OpqjCwsQt4Cg", "abWWPc3URO2gFnd1WCRxfg")
    initial = ",".join(f"{node}@kafka{node}:9093:{directory}" for node, directory in enumerate(directories, 1))
    format_old = "format --config server.properties --cluster-id 57vrTPK0QV2Ms-X-yYF_4A"
    format_old += f" --initial-controllers {initial}"
    kafka.environment |= {"KLAMM_CACHE": str(SHARED_CACHE), "KAFKA_HEAP_OPTS": "-Xmx512M"}
    kafka.environment["PEER_JVM"] = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"
    kafka.run(f"{PEER}/tool kafka-storage {format_old}")
    for machine in stand_ins:
        machine.run(f"klamm {format_old}")
    others = serve_all(stand_ins, "klamm --config server.properties")
    old = kafka.start(f"{PEER}/node server.properties")
    old.line("Kafka Server started")
    assert_three_replicas(client)
    client.tool("consumer-groups --group billing --topic orders --reset-offsets --to-latest --execute")

    format_new, serve = start.parts
    for machine in new:
        machine.run(format_new)
    serve_all(new, serve)
    until("six brokers", lambda: len(client.brokers()) == 6)

    for machine in new:
        machine.run(add_voter)
    client = Client(client.machine, "kafka4:9092")
    client.await_voters(1, 2, 3, 4, 5, 6)

    for number, node in enumerate([old, *others], 1):
        decommission(client.machine, removal, number, node)
    client.await_voters(4, 5, 6)
    client.await_replicas(4, 5, 6)
    endpoints = "kafka-cluster.sh list-endpoints --include-fenced-brokers --bootstrap-server kafka4:9092"
    until("node 1 to be gone", lambda: "kafka1" not in client.machine.run(endpoints))
    assert client.consume("orders") == ["round trip"]
    assert "billing" in client.tool("consumer-groups --list")


@runs("migration/import", "migration/import-start", "migration/import-variable", "migration/import-cleanup")
def test_import(network: Network, examples: list[Example]) -> None:
    command, start, variable, cleanup = examples
    machine = network.machine("kafka1")
    client = Client(machine, "kafka1:9092")
    machine.write(
        "server.properties",
        "process.roles=broker,controller\nnode.id=1\nlog.dirs=/var/lib/kafka/data\n",
        "listeners=PLAINTEXT://kafka1:9092,CONTROLLER://kafka1:9093\ncontroller.listener.names=CONTROLLER\n",
        "controller.quorum.voters=1@kafka1:9093\nsuper.users=User:ANONYMOUS\n",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n",
        "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n",
    )
    machine.environment |= {"KLAMM_CACHE": str(SHARED_CACHE), "KAFKA_HEAP_OPTS": "-Xmx512M"}
    machine.environment["PEER_JVM"] = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"
    machine.run(f"{PEER}/tool kafka-storage format --config server.properties --cluster-id 57vrTPK0QV2Ms-X-yYF_4A")
    kafka = machine.start(f"{PEER}/node server.properties")
    kafka.line("Kafka Server started")
    client.round_trip()
    client.tool("acls --add --allow-principal User:alice --operation Read --topic orders")
    kafka.interrupt()

    def assert_serves(serve: Text) -> None:
        broker = machine.serve(serve)
        client.await_record("orders", "round trip")
        broker.stop()

    assert machine.run(command).startswith("imported node 1")
    bare = "klamm --data-dir /var/lib/klamm"
    for options, fix in [("", "log.retention.hours"), ("--override log.retention.hours=-1", "security.lower=acls")]:
        refused = machine.attempt(f"{bare} {options}")
        assert refused.returncode == 1 and fix in refused.stderr
    assert_serves(start)
    assert_serves(variable)
    machine.run(cleanup)
    assert machine.run("ls -A /var/lib/kafka/data").split() == ["__cluster_metadata-0.klamm-future"]
    assert_serves(variable)
