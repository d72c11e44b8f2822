"""Backups and restores: backup.md."""

import configparser
import json
import re
from collections import Counter, defaultdict
from pathlib import Path

from machines import Machine, Network, Process, plain, until
from manual import Example, Text, runs
from pages import ROOT
from probes import DATA, Client, login
from programs import SHARED_CACHE

NAMES = ("kafka1", "kafka2", "kafka3")
BOOTSTRAP = ",".join(f"{name}:9092" for name in NAMES)
FEW = "offsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\n"
REPLICATED = "default.replication.factor=3\nmin.insync.replicas=2\n"
# A round of tiered storage and its heartbeat take a second, and a dead member leaves its group after three.
QUICK = """
remote.log.manager.task.interval.ms=500
klamm.remote.snapshot.interval.ms=1000
rlmm.config.remote.log.metadata.topic.num.partitions=1
log.initial.task.delay.ms=0
log.retention.check.interval.ms=1000
log.cleaner.backoff.ms=1000
group.min.session.timeout.ms=1000
group.initial.rebalance.delay.ms=0
"""
FOUNDING = "--override klamm.cluster.auto.create=true"
KEYS = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "secret"}
STORE = KEYS | {"AWS_ENDPOINT_URL": "http://store:9200"}
OPTIONS = {
    "KLAMM_TLS": "1",
    "KLAMM_USERS": "admin:secret",
    "KLAMM_ALLOW": "admin: all",
    "KLAMM_REMOTE": "s3://tier/kafka",
    "KLAMM_SCHEMA_REGISTRY": ":8081",
}
ADMIN = """
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=/etc/klamm/ca.pem
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret";
"""
TIERED = ("remote.storage.enable=true", "segment.ms=2000", "local.retention.ms=1000")
COMPACTED = ("cleanup.policy=compact", "segment.ms=2000")
USERS = [f"user-{number}" for number in range(5)]
# Each line has a user and three words. Its key has the id of the schema that was the latest then.
FEED = """
import itertools, pathlib, random, sys, time
from confluent_kafka import Producer
producer = Producer({
    "bootstrap.servers": sys.argv[1], "enable.idempotence": True, "security.protocol": "SASL_SSL",
    "ssl.ca.location": "/etc/klamm/ca.pem", "sasl.mechanism": "PLAIN", "sasl.username": "admin",
    "sasl.password": "secret",
})
words = random.Random(1)
for number in itertools.count():
    key = f"{number}/{pathlib.Path('schema').read_text()}"
    line = " ".join([f"user-{number % 5}", *words.choices("abcdefgh", k=3)])
    producer.produce("lines", line, key, callback=lambda error, sent: error or print(sent.key().decode(), flush=True))
    producer.poll(0)
    time.sleep(0.05)
"""


@runs("backup/commands", "backup/report")
def test_a_single_node(machine: Machine, examples: list[Example]) -> None:
    commands, report = examples
    save, show, verify, restore = commands.parts
    broker = machine.serve()
    Client(machine).produce("orders", "apples")
    machine.run(save)
    broker.kill()
    assert "complete" in machine.run(show)
    machine.run(verify)
    assert "Dry run" in machine.run(restore.replace("restored ", "restored --dry-run "))
    answer = machine.run(restore)
    report.compare(answer, r"(?<=cluster )[\w-]{22}", r"\d{4}[\d-]+T[\d:]+Z")
    machine.serve(answer.strip().splitlines()[-1])
    assert Client(machine).consume("orders") == ["apples"]


@runs("backup/topic")
def test_a_deleted_topic_returns_after_producers_have_recreated_it(machine: Machine, examples: list[Example]) -> None:
    rename, append = examples[0].parts
    machine.serve()
    client = Client(machine)
    client.tool("topics --create --topic orders")
    client.produce("orders", "apples")
    machine.run("klamm backup backups")
    client.tool("topics --delete --topic orders")
    client.produce("orders", "plums")

    assert machine.attempt("klamm restore backups --topic orders").returncode != 0
    machine.run(rename)
    assert client.consume("orders-old") == ["apples"]
    machine.run(append)
    machine.run(append)
    assert client.consume("orders") == ["apples", "plums"]


@runs("backup/release")
def test_expired_records_are_held_until_their_release(machine: Machine, examples: list[Example]) -> None:
    broker, client = machine.serve("klamm --override log.initial.task.delay.ms=3600000"), Client(machine)
    client.tool("topics --create --topic orders --config retention.ms=1")
    client.produce("orders", "apples")
    machine.run("klamm backup backups")
    broker.kill()
    start = machine.run("klamm restore backups --data-dir restored").strip().splitlines()[-1]
    machine.serve(f"{start} --override log.initial.task.delay.ms=0 --override log.retention.check.interval.ms=50")
    assert "Retention deletes nothing" in machine.attempt("klamm doctor").stdout
    assert client.consume("orders") == ["apples"]
    machine.run(examples[0])
    until("the deletion", lambda: "orders:0:1" in client.tool("get-offsets --topic orders --time earliest"))


@runs("backup/copy")
def test_copy_of_a_stopped_node(machine: Machine, examples: list[Example]) -> None:
    save, restore = examples[0].parts
    broker = machine.serve()
    Client(machine).produce("orders", "apples")
    broker.stop()
    machine.run(save)
    machine.erase(DATA)
    machine.run(restore)
    machine.serve()
    assert Client(machine).consume("orders") == ["apples"]


def three_nodes(network: Network, properties: Example, more: str) -> list[Machine]:
    nodes = network.several(*NAMES)
    for number, node in enumerate(nodes, 1):
        own = properties.replace("node.id=1", f"node.id={number}").replace("://kafka1", f"://kafka{number}")
        node.write("server.properties", own, FEW, REPLICATED, more)
    return nodes


def start_in_order(nodes: list[Machine], start: Text, options: str = "") -> list[Process]:
    """Starts the first node, and once it listens the others, with these options."""
    processes = [nodes[0].start(start)]
    until("the first node", lambda: nodes[1].attempt(f": </dev/tcp/{nodes[0].name}/9093").returncode == 0)
    return processes + [node.start(f"{plain(start).strip()} {options}") for node in nodes[1:]]


def lose(nodes: list[Machine], processes: list[Process]) -> None:
    for process in processes:
        process.kill()
    for node in nodes:
        node.erase("/var/lib/klamm")


@runs("cluster/properties", "backup/restore")
def test_three_nodes_keep_their_files(network: Network, examples: list[Example]) -> None:
    properties, (restore, start) = examples[0], examples[1].parts
    nodes = three_nodes(network, properties, "klamm.backup.allow.anonymous=true\n")
    brokers = start_in_order(nodes, start)
    assert all(broker.ready() for broker in brokers)
    client = Client(nodes[1])
    client.produce("orders", "apples")
    nodes[1].run("klamm backup backups")
    lose(nodes, brokers)
    nodes[1].run(restore.replace("s3://backups/kafka", "backups"))
    assert all(broker.ready() for broker in start_in_order([nodes[1], nodes[0], nodes[2]], start, FOUNDING))
    client.await_replicas(1, 2, 3)
    client.await_record("orders", "apples")


def start_store(network: Network, *buckets: str) -> None:
    store = network.machine("store")
    store.environment |= KEYS | {"KLAMM_CACHE": str(SHARED_CACHE)}
    store.start(f"{ROOT}/integration/frameworks/object-stores/run s3 9200 store")
    create = "curl --silent --fail --max-time 10 --aws-sigv4 aws:amz:us-east-1:s3 --request PUT"
    create += f" --user {':'.join(KEYS.values())} --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' store:9200/"
    missing = list(buckets)
    while missing:
        until("a bucket", lambda: store.attempt(create + missing[-1]).returncode == 0)
        missing.pop()


def run_service(machine: Machine, service: Example) -> str:
    """Does what systemd would."""
    unit = configparser.ConfigParser()
    unit.read_string(service.use())
    variables, command = unit["Service"]["EnvironmentFile"], unit["Service"]["ExecStart"]
    return machine.run(f"set -a; . {variables}; {command}")


class Application:
    """The exactly-once job that counts the words of `lines` and joins each line with its user's team, and its feed."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.client = Client(machine, BOOTSTRAP, f"-X ssl.ca.location=/etc/klamm/ca.pem {login('admin', 'secret')}")
        machine.environment["KLAMM_CACHE"] = str(SHARED_CACHE)
        machine.write("feed.py", FEED)

    def tool(self, arguments: str) -> str:
        return self.client.tool(f"{arguments} --command-config /etc/klamm/admin.properties")

    def create_topics(self) -> None:
        topics = {"lines": TIERED, "counts": TIERED, "teams": COMPACTED, "teamwork": (), "payments": (), "paid": ()}
        for topic, config in topics.items():
            self.tool(f"topics --create --topic {topic} --partitions 2 {' '.join(f'--config {c}' for c in config)}")
        teams = "".join(f"{user}:{team}\n" for team in ("old", "new") for user in USERS)
        self.machine.run(self.client.kcat("-P -t teams -K: -X partitioner=murmur2"), teams)

    def start(self) -> Process:
        settings = "processing.guarantee=exactly_once_v2 commit.interval.ms=500 consumer.session.timeout.ms=3000"
        settings += ' consumer.heartbeat.interval.ms=500 "${security[@]}"'
        program = f"{ROOT}/integration/frameworks/streams/run Application {BOOTSTRAP} state {settings}"
        return self.machine.start(f"mapfile -t security < <(grep . /etc/klamm/admin.properties); exec {program}")

    def registry(self, path: str, options: str = "") -> dict[str, str]:
        curl = "curl --silent --fail-with-body --retry 20 --retry-delay 1 --cacert /etc/klamm/ca.pem -u admin:secret"
        return dict(json.loads(self.machine.run(f"{curl} -o answer https://kafka1:8081/{path} {options}; cat answer")))

    def register(self, name: str) -> int:
        """Registers a schema, which the feed then uses."""
        body = json.dumps({"schema": json.dumps({"type": "fixed", "name": name, "size": 1})})
        number = self.registry(f"subjects/{name}/versions", f"-H Content-Type:application/json -d '{body}'")["id"]
        self.machine.run(f"printf {number} >next; mv next schema")
        return int(number)

    def read(self, topic: str) -> list[list[str]]:
        """The committed keys and values, in the order of each partition."""
        output = self.machine.run(self.client.kcat(f"-C -e -q -t {topic} -f '%k:%s\\n'"))
        return [line.split(":") for line in output.splitlines()]

    def offsets(self, topic: str, time: str) -> list[int]:
        return [int(line.split(":")[2]) for line in self.tool(f"get-offsets --topic {topic} --time {time}").split()]

    def await_copy(self, topic: str) -> None:
        """Waits until each partition has a record that is newer than now, and only in the bucket."""
        ends = self.offsets(topic, "latest")
        until(
            f"a copy of {topic}",
            lambda: all(map(int.__gt__, self.offsets(topic, "earliest-local"), ends, strict=False)),
        )

    def output(self) -> tuple[dict[str, list[int]], list[str]]:
        counts = defaultdict(list)
        for word, count in self.read("counts"):
            counts[word].append(int(count))
        return counts, sorted(value for _, value in self.read("teamwork"))


def acknowledged(feed: Process) -> set[str]:
    return set(re.findall(r"^(\d+/\d+)\n", feed.output(), re.MULTILINE))


def secure(nodes: list[Machine], laptop: Machine) -> None:
    """Gives the nodes options and secrets, which are not on their data disks."""
    nodes[0].serve("klamm --ephemeral --tls --user admin:secret --secrets-dir secrets").stop()
    secrets: Path = nodes[0].path("secrets")
    for node in nodes:
        node.environment |= STORE | OPTIONS | {"KLAMM_SECRETS_DIR": str(secrets)}
    laptop.write("/etc/klamm/ca.pem", (secrets / "ca.pem").read_text())
    laptop.write("/etc/klamm/admin.properties", ADMIN)
    laptop.write("/etc/klamm/backup.env", *(f"{name}={value}\n" for name, value in STORE.items()))


@runs("cluster/properties", "cluster/start", "backup/service", "backup/combined")
def test_a_job_is_exact_after_the_loss_of_all_disks(network: Network, examples: list[Example]) -> None:
    properties, start, service, restore = examples
    start_store(network, "backups", "tier")
    nodes, laptop = three_nodes(network, properties, QUICK), network.machine("laptop")
    secure(nodes, laptop)
    brokers = start_in_order(nodes, start)
    assert all(broker.ready() for broker in brokers)
    application = Application(laptop)
    application.create_topics()
    schemas = {application.register("first"): "first"}
    feed, job = laptop.start(f"python feed.py {BOOTSTRAP}"), application.start()
    job.line("state RUNNING")
    run_service(laptop, service)
    application.await_copy("counts")
    saved = acknowledged(feed)
    assert "Warning" not in run_service(laptop, service)
    schemas[application.register("second")] = "second"
    second = feed.line(f"/{max(schemas)}$")
    for topic in ("lines", "counts"):
        application.await_copy(topic)
    lost = application.register("third")
    schemas[lost] = "third"
    lose(nodes, [*brokers, feed, job])
    laptop.erase("state")

    assert "application" in nodes[2].run(restore)
    assert all(broker.ready() for broker in start_in_order(nodes[::-1], start, FOUNDING))
    application.client.await_replicas(1, 2, 3)
    keys = [key for key, _ in application.read("lines")]
    assert len(set(keys)) == len(keys) and set(keys) >= saved | {second}
    assert application.register("fourth") > lost
    for number in {int(key.split("/")[1]) for key in keys}:
        assert json.loads(application.registry(f"schemas/ids/{number}")["schema"])["name"] == schemas[number]

    job = application.start()
    laptop.run(application.client.kcat("-P -t lines -K:"), "".join(f"later-{user}:{user} a b c\n" for user in USERS))
    lines = application.read("lines")
    totals = Counter(word for _, line in lines for word in line.split()[1:])
    counts = {word: list(range(1, total + 1)) for word, total in totals.items()}
    expected = counts, sorted(f"{key} new" for key, _ in lines)

    def has_caught_up() -> bool:
        assert job.child.poll() is None, job.output()
        found, teamwork = application.output()
        return sum(map(len, found.values())) >= totals.total() and len(teamwork) >= len(lines)

    until("the job's output", has_caught_up)
    job.interrupt()
    # The bucket also has the lost cluster's segments with these offsets.
    ends = application.offsets("counts", "latest")
    until("the copy", lambda: all(map(int.__ge__, application.offsets("counts", "earliest-local"), ends, strict=False)))
    assert application.output() == expected
    assert "Warning" not in run_service(laptop, service)
