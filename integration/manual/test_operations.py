"""Running klamm: the pages in docs/operate."""

import re
import shutil

from machines import Machine, Network, until
from manual import Example, runs
from pages import ROOT
from probes import Client, login, voters
from programs import JARS, JAVA

TRANSACTION = """
from confluent_kafka import Producer
Producer({"bootstrap.servers": "localhost:9092", "transactional.id": "payments"}).init_transactions()
"""
IDLE_PRODUCER = """
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.StringSerializer;
class Idle { public static void main(String[] arguments) throws Exception {
    var text = new StringSerializer();
    new KafkaProducer<>(java.util.Map.of("bootstrap.servers", "localhost:9092"), text, text);
    Thread.currentThread().join();
} }
"""
COMMIT = "consumer-groups --group billing --topic orders --reset-offsets --to-latest --execute"


def join(node: int) -> str:
    return f"klamm --listen :9092 --join first:9092 --override node.id={node}"


def assert_prints(machine: Machine, example: Example, *variable: str) -> None:
    command, output = example.parts
    output.compare(machine.run(command), *variable)


def assert_shows(machine: Machine, example: Example) -> None:
    """Compares both streams, in the order of a terminal."""
    command, output = example.parts
    output.compare(machine.run(command.replace("klamm ", "2>&1 klamm ")))


@runs(
    *(f"operations/{name}" for name in ("replicate", "min-insync", "replace")),
    *(f"balancing/{name}" for name in ("add", "cordon", "remove", "uncordon")),
)
def test_a_cluster_grows_and_changes_its_nodes(network: Network, examples: list[Example]) -> None:
    replicate, min_insync, replace, add, cordon, remove, uncordon = examples
    first, second, third, spare, fourth = network.several("first", "second", "third", "spare", "fourth")
    few = "--override offsets.topic.num.partitions=3 --override transaction.state.log.num.partitions=3"
    first.serve(f"klamm --listen :9092 --topic orders:3 {few}")
    client = Client(first)
    client.produce("orders", "apples")
    client.tool(COMMIT)
    first.run("python", TRANSACTION)
    second.serve(join(2))
    dying = third.serve(join(3))
    client.await_voters(1, 2, 3)

    preview, execute = replicate.parts
    assert "  orders-0: 1 -> " in first.run(preview)
    assert {tuple(one.replicas) for one in client.partitions() if one.topic == "orders"} == {(1,)}
    first.run(execute)
    client.await_replicas(1, 2, 3)
    assert set(client.topics()) == {"orders", "__consumer_offsets", "__transaction_state"}
    assert sorted(one.leader for one in client.partitions()) == [1, 1, 1, 2, 2, 2, 3, 3, 3]
    first.run(min_insync)
    for topic in client.topics():
        assert " min.insync.replicas=2 " in client.tool(f"configs --describe --all --topic {topic}")

    dead = client.voters()[3]
    dying.kill()
    leaving = spare.serve(replace)
    until("the new voter", lambda: client.voters().get(3, dead) != dead)
    client.await_replicas(1, 2, 3)
    assert client.brokers()[3] == "10.77.0.4:9092"

    fourth.serve(join(4))
    client.await_voters(1, 2, 3, 4)
    first.run(add)
    assert sum(4 in one.replicas for one in client.partitions()) == 6
    first.run(cordon)
    client.tool("topics --create --topic later --partitions 8 --replication-factor 3")
    until("the new topic", lambda: "later" in client.topics())
    assert all(3 not in one.replicas for one in client.partitions() if one.topic == "later")
    first.run(uncordon)
    until("node 3 to be open", lambda: re.search(r"^3 +- +up ", client.tool("rebalance --dry-run"), re.MULTILINE))
    removal = first.start(remove)
    removal.line("Stop it now")
    client.await_replicas(1, 2, 4)
    leaving.stop()
    removal.line("Node 3 is decommissioned")
    client.await_voters(1, 2, 4)
    endpoints = "kafka-cluster.sh list-endpoints --include-fenced-brokers --bootstrap-server localhost:9092"
    until("node 3 to be gone", lambda: not re.search(r"^3\s", first.run(endpoints), re.MULTILINE))
    assert client.consume("orders") == ["apples"]


@runs("monitoring/doctor", "operations/in-sync", "balancing/preview", "balancing/plan")
def test_reports_of_a_growing_cluster(network: Network, examples: list[Example]) -> None:
    doctor, in_sync, preview, plan = examples
    first, second, third, fourth = network.several("first", "second", "third", "fourth")
    first.serve("klamm --listen :9092 --topic orders:3")
    second.serve(join(2))
    third.serve(join(3))
    client = Client(first)
    client.await_voters(1, 2, 3)
    until("a single warning", lambda: first.attempt(doctor.parts[0]).stdout.count("Warning") == 1)
    assert_prints(first, doctor, r"(?<=of cluster )[\w-]{22}")
    client.tool("rebalance --replication-factor 3")
    client.await_replicas(1, 2, 3)
    assert_prints(first, in_sync)
    fourth.serve(join(4))
    until("four brokers", lambda: len(client.brokers()) == 4)
    # The sizes, and which replicas move, depend on the records.
    plan.compare(first.run(preview), r"(?<= up ).*", r"(?<=orders-).*", r"(?<= with ).*B")


@runs("balancing/assignment", "balancing/reassign", "balancing/verify")
def test_moving_one_partition(network: Network, examples: list[Example]) -> None:
    assignment, reassign, verify = examples
    first, *others = network.several("first", "second", "third", "fourth")
    first.serve("klamm --listen :9092 --data-dir /var/lib/klamm")
    for node, machine in enumerate(others, 2):
        machine.serve(f"{join(node)} --data-dir /var/lib/klamm")
    client = Client(first)
    until("four brokers", lambda: len(client.brokers()) == 4)
    client.tool("topics --create --topic orders --replica-assignment 1:2:3")
    client.produce("orders", "apples")
    first.write("move.json", assignment)
    assert_shows(first, reassign)
    until("the end of the move", lambda: "is completed" in first.run(verify.parts[0]))
    assert_shows(first, verify)
    client.await_replicas(1, 2, 4)
    client.await_record("orders", "apples")

    first.write("move.json", *re.findall(r"{.*}", reassign.printed))
    first.run(reassign.parts[0])
    client.await_replicas(1, 2, 3)


@runs("monitoring/ready", "production/load")
def test_a_node_is_ready_for_load(machine: Machine, examples: list[Example]) -> None:
    ready, load = examples
    machine.serve()
    assert_prints(machine, ready)
    command, output = load.parts
    output.compare(machine.run(command).splitlines()[-1], r"[\d.]+(?= (ms|MB/sec|records/sec))")


@runs("production/no-founding")
def test_an_empty_node_founds_no_cluster(machine: Machine, examples: list[Example]) -> None:
    command, output = examples[0].parts
    done = machine.attempt(command)
    assert done.returncode == 1
    output.compare(done.stderr)


@runs(*(f"operations/{name}" for name in ("not-ready", "recover-preview", "recover-report", "recover", "voters")))
def test_a_lost_majority(network: Network, examples: list[Example]) -> None:
    not_ready, ask, report, accept, describe = examples
    first, second, fifth = network.machine("first", 1), network.machine("second", 6), network.machine("fifth", 5)
    start = f"{join(5)} --data-dir /var/lib/klamm"
    nodes = [first.serve("klamm --listen :9092"), second.serve(join(2)), fifth.serve(start)]
    client = Client(fifth)
    client.await_voters(1, 2, 5)
    client.tool("topics --create --topic orders --partitions 3 --replication-factor 3")
    client.produce("orders", "apples")
    client.tool(COMMIT)
    client.await_replicas(1, 2, 5)
    client.tool("topics --create --topic lonely --replica-assignment 1,2,1")
    until("the new topic", lambda: "lonely" in client.topics())
    nodes[0].kill()
    nodes[1].kill()

    def refusal() -> str | None:
        answer = fifth.run("curl --silent --write-out '%{http_code}' localhost:9404/readyz")
        return answer.removesuffix("503") if re.fullmatch("(?s).*no controller.*503", answer) else None

    not_ready.compare(until("/readyz to fail", refusal), r"\d+(?= s)")
    nodes[2].kill()

    answer = fifth.attempt(ask)
    report.compare(answer.stdout, r"(?<=of cluster )[\w-]{22}")
    assert answer.returncode == 0
    fifth.run(accept)
    fifth.serve(start)
    client.await_voters(5)
    assert set(voters(fifth.run(describe))) == {5}
    client.await_replicas(5)
    assert client.consume("orders") == ["apples"]


@runs("clients/dead-letters")
def test_dead_letters(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    machine.run(examples[0])
    client = Client(machine)
    client.produce("orders", "poison")
    client.tool("configs --alter --group app --add-config share.auto.offset.reset=earliest")
    client.tool("console-share-consumer --group app --topic orders --reject --max-messages 1")
    client.await_record("dlq.orders", "poison")


@runs("upgrading/skip-batch")
def test_skipping_a_batch(machine: Machine, examples: list[Example]) -> None:
    look, skip = examples[0].parts
    machine.serve()
    client = Client(machine)
    client.produce("orders", *(f"order-{offset}" for offset in range(1400)))
    assert machine.run(look).splitlines() == [f"{offset} order-{offset}" for offset in range(1234, 1400)]
    machine.run(skip)
    assert re.search(r"orders +0 +1300 ", client.tool("consumer-groups --describe --group billing"))


@runs("troubleshooting/reset-preview", "troubleshooting/reset", "troubleshooting/reset-check")
def test_resetting_offsets(machine: Machine, examples: list[Example]) -> None:
    preview, reset, check = examples
    machine.serve()
    client = Client(machine)
    client.produce("orders", "apples", "pears", "plums")
    client.tool(COMMIT)
    assert_shows(machine, preview)
    assert re.search(r"orders +0 +3 +3 +0 ", machine.run(check.parts[0]))
    assert re.search(r"NEW-OFFSET\nbilling +orders +0 +0\b", machine.run(reset))
    assert_shows(machine, check)
    assert client.tool("consume orders --group billing --max-messages 3") == "apples\npears\nplums\n"
    machine.run(reset.replace("--topic orders", "--topic orders:0").replace("--to-earliest", "--to-offset 2"))
    assert client.tool("consume orders --group billing --max-messages 1") == "plums\n"


@runs("troubleshooting/purge")
def test_purging_a_compacted_topic(machine: Machine, examples: list[Example]) -> None:
    write, purge = examples[0].parts
    start = "klamm get-offsets --topic orders --time earliest"
    machine.serve("klamm --topic orders:1:compact")
    machine.run("klamm produce orders --reader-property parse.key=true", "ann\tapples\nbob\tpears\n")
    machine.run(write)
    assert "do not satisfy the configured policy" in machine.attempt(purge).stdout
    assert machine.run(start) == "orders:0:0\n"

    machine.run("klamm configs --alter --topic orders --add-config 'cleanup.policy=[compact,delete]'")
    machine.run(purge)
    assert machine.run(start) == "orders:0:2\n"


@runs("troubleshooting/export")
def test_export(machine: Machine, examples: list[Example]) -> None:
    export, dump = examples[0].parts
    shell = "kafka-metadata-shell.sh --snapshot exported/00000000000000000000.log"
    machine.serve("klamm --topic orders").stop()
    machine.run(export)
    assert re.search('TOPIC_RECORD.*"name":"orders"', machine.run(dump))
    assert "orders" in machine.run(shell, "ls /image/topics/byName\nexit\n")


@runs("configuration/providers")
def test_providers(machine: Machine, examples: list[Example]) -> None:
    machine.write("server.properties", examples[0])
    machine.write("/run/secrets/rack", "north")
    broker = machine.serve("KDATA=/var/lib/klamm klamm --config server.properties")
    assert " data=/var/lib/klamm " in broker.ready()
    assert "rack: north" in Client(machine).tool("broker-api-versions")


@runs("configuration/jaas")
def test_jaas_file(machine: Machine, examples: list[Example]) -> None:
    machine.write("jaas.conf", examples[0])
    options = "KAFKA_OPTS='-Djava.security.auth.login.config=jaas.conf -Dbroker.password=from-property'"
    machine.write("server.properties", "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n")
    machine.serve(f"{options} klamm --listen SASL_PLAINTEXT://:9092 --config server.properties")
    for user, password in (("alice", "alice-secret"), ("broker", "from-property")):
        Client(machine, options=login(user, password, "SASL_PLAINTEXT")).round_trip(user)
    assert Client(machine, options=login("alice", "wrong", "SASL_PLAINTEXT")).is_refused("Authentication failed")


@runs("quotas/set", "quotas/limit", "quotas/describe")
def test_quotas(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    for example in examples[1:]:
        assert_prints(machine, example)
    for command in examples[0].parts:
        machine.run(command)
        ((entity, quotas),) = re.findall(r"(--entity-type .*) --add-config (\S+)", command.printed)
        described = re.findall(r"(\w+)=([\d.E]+)", Client(machine).tool(f"configs --describe {entity}"))
        assert {f"{name}={float(value):.0f}" for name, value in described} == set(quotas.split(","))


@runs("monitoring/prometheus")
def test_prometheus(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    shutil.copytree(ROOT / "grafana", machine.path("grafana"))
    prometheus = machine.start(examples[0])
    prometheus.line("Server is ready")
    until("a scrape", lambda: '"health":"up"' in machine.run("curl --silent localhost:9090/api/v1/targets"))
    assert "KafkaOfflineLogDirectory" in machine.run("curl --silent localhost:9090/api/v1/rules")


@runs("monitoring/client-metrics")
def test_client_metrics(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    machine.run(examples[0])
    machine.write("Idle.java", IDLE_PRODUCER)
    machine.start(f"{JAVA} -cp '{JARS}' Idle.java")
    pushed = "curl --silent localhost:9404/metrics | grep '^org_apache_kafka_producer_'"
    assert 'client_software_name="apache-kafka-java"' in until("a push", lambda: machine.attempt(pushed).stdout)


@runs("monitoring/log-levels")
def test_log_levels(machine: Machine, examples: list[Example]) -> None:
    describe, alter = examples[0].parts
    machine.serve()
    assert "klamm.replication=INFO" in machine.run(describe)
    machine.run(alter)
    assert "klamm.replication=DEBUG" in machine.run(describe)


@runs("tiered-storage/start", "backup/bucket")
def test_a_tiered_topic_is_restored_from_its_bucket(machine: Machine, examples: list[Example]) -> None:
    (start, create), (restore, restart) = (example.parts for example in examples)
    quick = "--override remote.log.manager.task.interval.ms=100 --override klamm.remote.snapshot.interval.ms=200"
    broker = machine.serve(start.replace("klamm ", f"klamm {quick} "))
    machine.run(create)
    client = Client(machine)
    client.produce("events", "apples")
    client.tool("configs --alter --topic events --add-config local.retention.ms=1")
    until("the copy", lambda: "events:0:1" in client.tool("get-offsets --topic events --time earliest-local"))
    until("the snapshot", lambda: machine.attempt("test -e ~/tier/klamm/snapshot").returncode == 0)
    broker.kill()
    assert re.search(r"events +0 +0 +1\b", machine.run(restore))
    machine.serve(restart)
    assert client.tool("console-consumer --topic events --from-beginning --max-messages 1").startswith("apples")
