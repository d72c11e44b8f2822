"""Code shared by the make-… scripts, and the fixtures that several formats have.

integration/tests/it/stored_data/generated.rs has the same rule for the records as `value` here.
"""

import atexit
import functools
import http.client
import itertools
import json
import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import tarfile
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

pack = struct.pack
PATIENCE_S = 120
FIRST_TIMESTAMP = 1_700_000_000_000
CENTURY_MS = 100 * 365 * 86_400_000
# Values of 4 KB and more go to blob files, the others stay in the WAL and the SST files.
SIZES = (100, 2_000, 16_000, 100_000)
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qg"
REGISTRY = "--schema-registry=127.0.0.1:0"
# Lets a client without a login create ACLs.
AUTHORIZER = (
    "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "--override=super.users=User:ANONYMOUS",
)
SCRATCH = Path(tempfile.mkdtemp())
atexit.register(shutil.rmtree, SCRATCH, True)
# Variables for every klamm process.
ENVIRONMENT = {}


def value(topic, offset):
    """The value of a record. A topic named size-N has values of N bytes; others cycle through SIZES."""
    size = int(topic[5:]) if topic.startswith("size-") else SIZES[offset % len(SIZES)]
    return f"<{topic} {offset}>".encode().ljust(size, bytes([ord("a") + offset % 26]))


CRC_TABLE = list(range(256))
for _ in range(8):
    CRC_TABLE = [entry >> 1 ^ (0x82F63B78 if entry & 1 else 0) for entry in CRC_TABLE]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def varint(number):
    number, encoded = number << 1, b""
    while number > 127:
        encoded += bytes([number & 127 | 128])
        number >>= 7
    return encoded + bytes([number])


def string(text):
    return pack(">h", len(text)) + text.encode()


def compact(text):
    return bytes([len(text) + 1]) + text.encode()


def batch(offset, content):
    """A batch of one record."""
    record = b"\0\0\0" + varint(1) + b"k" + varint(len(content)) + content + b"\0"
    timestamp = FIRST_TIMESTAMP + offset
    body = pack(">hiqqqhii", 0, 0, timestamp, timestamp, -1, -1, -1, 1) + varint(len(record)) + record
    return pack(">qiibI", 0, len(body) + 9, 0, 2, crc32c(body)) + body


def until(what, ask):
    end = time.monotonic() + PATIENCE_S
    while not (answer := ask()):
        assert time.monotonic() < end, f"waited {PATIENCE_S} s for {what}"
        time.sleep(0.02)
    return answer


def binary():
    return os.path.abspath(sys.argv[1])


def klamm(*arguments, stdin="", **variables):
    command = [binary(), *map(str, arguments)]
    environment = ENVIRONMENT | variables
    return subprocess.run(command, check=True, input=stdin, stdout=subprocess.PIPE, text=True, env=environment).stdout


def backdate():
    """Sets klamm's clock to an hour after the records, so that a test which depends on the date fails at once."""
    library, conditions = SCRATCH / "disk.so", SCRATCH / "conditions"
    source = Path(__file__).resolve().parents[1] / "src/faults/disk.c"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    conditions.write_bytes(pack("=qqq", 0, FIRST_TIMESTAMP // 1000 + 3600 - int(time.time()), 0))
    ENVIRONMENT.update(LD_PRELOAD=str(library), CONDITIONS=str(conditions))


class Client:
    def __init__(self, address):
        self.address = address
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), PATIENCE_S)
        self.file = self.socket.makefile("rb")

    def call(self, key, version, body, flexible=False):
        frame = pack(">hhi", key, version, 0) + string("fixture") + b"\0" * flexible + body
        self.socket.sendall(pack(">i", len(frame)) + frame)
        return self.file.read(int.from_bytes(self.file.read(4), "big"))[4 + flexible :]

    def tool(self, name, *arguments, stdin=""):
        return klamm(name, "--bootstrap-server", self.address, *arguments, stdin=stdin)

    def create(self, *topics, options=()):
        for topic in topics:
            self.tool("topics", "--create", "--topic", topic, "--config", "retention.ms=-1", *options)

    def try_produce(self, topic, offset, content=None):
        """True if the record was acknowledged at this offset."""
        records = batch(offset, content or value(topic, offset))
        request = pack(">hhii", -1, -1, 30_000, 1) + string(topic) + pack(">iii", 1, 0, len(records)) + records
        return struct.unpack_from(">hq", self.call(0, 3, request), 14 + len(topic)) == (0, offset)

    def produce(self, topics, offsets):
        """Writes to the topics in turn."""
        for offset in offsets:
            for topic in topics:
                assert self.try_produce(topic, offset), f"{topic} at {offset}"

    def lead(self, topic, replicas):
        """Creates a topic of 20 records. The first replica must be this client's node."""
        self.create(topic, options=("--replica-assignment", replicas))
        until("the leader", lambda: self.try_produce(topic, 0))
        self.produce([topic], range(1, 20))

    def delete_before(self, topic, offset):
        file = SCRATCH / "cut.json"
        file.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": offset}]}))
        self.tool("delete-records", "--offset-json-file", file)

    def commit(self, group, topic, offset):
        file = SCRATCH / "offsets.yaml"
        file.write_text(f"groups:\n  {group}: {{ {topic}: {{ 0: {offset} }} }}\n")
        self.tool("seed", file)


class Node:
    def __init__(self, data, *options, **environment):
        self.log = Path(tempfile.mkdtemp(dir=SCRATCH)) / "log"
        listen = () if {"--config", "--listen"} & set(options) else ("--listen", "127.0.0.1:0")
        self.command = [binary(), "--data-dir", data, *listen, "--admin-listen", "127.0.0.1:0", *options]
        self.environment = ENVIRONMENT | environment
        self.start()
        atexit.register(self.kill)

    def start(self):
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment
            )

    def connect(self):
        def ready():
            assert self.process.poll() is None, self.log.read_text()
            return re.search(r"^klamm ready.*\n", self.log.read_text(), re.MULTILINE)

        address, self.admin = re.findall(r"127\.0\.0\.1:\d+", until("the start", ready)[0])[:2]
        return Client(address)

    def registry_address(self) -> str:
        return str(re.findall(r"schema-registry=http://(\S+)", self.log.read_text())[0])

    def stop(self):
        self.process.terminate()
        assert self.process.wait(PATIENCE_S) == 0, self.log.read_text()

    def kill(self):
        self.process.kill()
        self.process.wait()


def stopped(data):
    """Two runs, each ended by SIGTERM; with deleted records and a deleted topic."""
    topics = [f"size-{size}" for size in SIZES] + ["cut"]
    node = Node(data)
    client = node.connect()
    client.create(*topics, "gone")
    client.produce([*topics, "gone"], range(20))
    node.stop()
    node = Node(data)
    client = node.connect()
    client.produce(topics, range(20, 40))
    client.delete_before("cut", 10)
    client.tool("topics", "--delete", "--topic", "gone")
    client.commit("billing", "cut", 15)
    node.stop()


def consume_shared(client, group):
    """Of the only topic's offsets, accepts 0 to 4, 8 and 9, rejects 7, and releases 5 and 6."""
    member = compact(group) + compact("member")
    epoch = 0

    def assigned():
        nonlocal epoch
        topics = b"\0" if epoch else b"\2" + compact("jobs")
        answer = client.call(76, 1, member + pack(">i", epoch) + b"\0" + topics + b"\0", True)
        if answer[4:6] != b"\0\0":
            return None
        # After the throttle time, the error, its message and the member id.
        at = 8 + max(answer[7] - 1, 0)
        epoch, _, present, count = struct.unpack_from(">iibb", answer, at)
        return present == 1 and count == 2 and answer[at + 10 : at + 26]

    client.call(10, 0, string(group))
    topic = until("an assignment", assigned)

    def partition(acknowledged):
        ranges = b"".join(pack(">qqbbb", first, last, 2, kind, 0) for first, last, kind in acknowledged)
        return b"\2" + topic + b"\2" + pack(">ib", 0, len(acknowledged) + 1) + ranges + b"\0\0"

    fetch = member + pack(">iiiiii", 0, 1_000, 1, 1 << 20, 10, 10) + partition([]) + b"\1\0"
    until("the records", lambda: value("jobs", 9) in client.call(78, 1, fetch, True))
    accept, release, reject = 1, 2, 3
    acknowledged = [(0, 4, accept), (5, 6, release), (7, 7, reject), (8, 9, accept)]
    answer = client.call(79, 1, member + pack(">i", -1) + partition(acknowledged) + b"\0", True)
    assert answer[4:6] == answer[29:31] == b"\0\0", answer
    client.call(76, 1, member + pack(">i", -1) + b"\0\0\0", True)


def fill_shared(client):
    client.create("jobs", "private")
    client.produce(["jobs", "private"], range(20))
    client.tool("configs", "--alter", "--add-config", "share.auto.offset.reset=earliest", "--group", "workers")
    consume_shared(client, "workers")


@contextmanager
def three_nodes(data, *options):
    """Yields filled nodes and their clients, then stops all at once. Static voters let them start on other ports."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(6)]
    ports = [held.getsockname()[1] for held in sockets]
    for held in sockets:
        held.close()
    voters = ",".join(f"{id}@127.0.0.1:{ports[id + 2]}" for id in (1, 2, 3))
    nodes = []
    for id in (1, 2, 3):
        config = SCRATCH / f"{id}.properties"
        config.write_text(
            f"node.id={id}\nprocess.roles=broker,controller\ncontroller.quorum.voters={voters}\n"
            f"listeners=PLAINTEXT://127.0.0.1:{ports[id - 1]},CONTROLLER://127.0.0.1:{ports[id + 2]}\n"
            "controller.listener.names=CONTROLLER\nmin.insync.replicas=2\n"
            "offsets.topic.replication.factor=3\noffsets.topic.num.partitions=3\n"
        )
        nodes.append(Node(data / str(id), "--config", config, *options, CLUSTER_ID=CLUSTER_ID))
    clients = [node.connect() for node in nodes]
    until("three brokers", lambda: clients[0].tool("broker-api-versions").count("(id: ") == 3)
    for id, replicas in enumerate(("1:2:3", "2:3:1", "3:1:2"), 1):
        clients[id - 1].lead(f"led-by-{id}", replicas)
    clients[0].commit("billing", "led-by-1", 15)
    yield nodes, clients
    for node in nodes:
        node.process.terminate()
    for node in nodes:
        assert node.process.wait(PATIENCE_S) == 0, node.log.read_text()


def fill_small(client):
    client.create("orders")
    client.produce(["orders"], range(20))
    client.commit("billing", "orders", 15)


def snapshots(data):
    """Saved lab snapshots: of a cluster in memory, and of `main`, which has a data directory."""
    data.mkdir()
    node = Node(SCRATCH / "lab", "--lab")
    main = node.connect()
    # The command needs a home directory, although it stores nothing there.
    lab = functools.partial(klamm, "lab", "--at", node.admin, HOME=str(SCRATCH))
    name, address = lab("create").split()[:2]
    for source, client, file in ((name, Client(address), "memory"), ("main", main, "main")):
        fill_small(client)
        lab("snapshot", source, f"of-{file}")
        lab("save", f"of-{file}", data / f"{file}.snapshot")
    node.stop()


def dump(data):
    """The output of `klamm dump`."""
    node = Node(SCRATCH / "dumped")
    client = node.connect()
    fill_small(client)
    client.tool("dump", data)
    node.stop()


def configure(client, topic, settings):
    client.tool("configs", "--alter", "--topic", topic, "--add-config", settings)


def fill_registry(node):
    """The versions in format-3-schemas.json, with settings and deletions."""
    connection = http.client.HTTPConnection(node.registry_address(), timeout=PATIENCE_S)

    def call(method, path, body=None):
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        answer = json.load(response)
        assert response.status == 200, f"{method} {path}: {answer}"
        return answer

    for entry in json.loads(Path(__file__).with_name("format-3-schemas.json").read_text()):
        answer = call("POST", f"/subjects/{entry['subject']}/versions", entry["definition"])
        assert (answer["id"], answer["version"]) == (entry["id"], entry["version"]), answer
    call("PUT", "/config", {"compatibility": "FULL"})
    call("PUT", "/config/sales-value", {"compatibility": "FORWARD_TRANSITIVE", "normalize": True})
    call("PUT", "/config/money", {"compatibility": "NONE"})
    call("PUT", "/mode/point", {"mode": "READONLY"})
    call("DELETE", "/config/money")
    for path in ("sales-value/versions/1", "retired", "erased", "erased?permanent=true"):
        call("DELETE", f"/subjects/{path}")
    connection.close()


def add_carol(client, topic):
    """A user and an ACL that an administrator created, which no option revokes."""
    client.tool("configs", "--alter", "--add-config", "SCRAM-SHA-256=[password=carol-secret]", "--user", "carol")
    client.tool("acls", "--add", "--allow-principal", "User:carol", "--operation", "Read", "--topic", topic)


def grant(data):
    """Users and ACLs from --user and --allow; also carol and a share group."""
    node = Node(data, *AUTHORIZER)
    client = node.connect()
    fill_shared(client)
    add_carol(client, "private")
    node.stop()
    users = [f"--user={user}:{user}-secret" for user in ("admin", "alice", "bob")]
    rules = [f"--allow={rule}" for rule in ("admin: all", "alice: read job*", "bob: read private")]
    node = Node(data, *users, *rules)
    node.connect()
    node.stop()


def fill_beside_orders(node, client):
    """The contents that a backup and a tiered directory have in common, once `orders` has 20 records."""
    client.create("plain")
    client.produce(["plain"], range(20))
    client.commit("billing", "orders", 15)
    add_carol(client, "orders")
    fill_registry(node)
    client.delete_before("orders", 3)
    client.produce(["orders"], range(20, 25))


def fill_tiered(data, bucket):
    """Returns a node with tiered storage, and its client. `orders` is remote before offset 20, and local after."""
    bucket.mkdir()
    settings = (
        "remote.log.manager.task.interval.ms=100",
        "log.initial.task.delay.ms=0",
        "log.retention.check.interval.ms=100",
        "rlmm.config.remote.log.metadata.topic.num.partitions=2",
        # Also the interval of the heartbeat, which a restore waits for.
        "klamm.remote.snapshot.interval.ms=200",
    )
    node = Node(data, "--remote", bucket, REGISTRY, *AUTHORIZER, *(f"--override={setting}" for setting in settings))
    client = node.connect()
    client.create("orders")
    configure(client, "orders", f"remote.storage.enable=true,local.retention.ms=1,segment.ms={CENTURY_MS}")
    local_start = ("get-offsets", "--topic", "orders", "--time", "earliest-local")
    for end in (10, 20):
        client.produce(["orders"], range(end - 10, end))
        configure(client, "orders", "segment.ms=100")
        until("the local deletion", lambda end=end: client.tool(*local_start) == f"orders:0:{end}\n")
        configure(client, "orders", f"segment.ms={CENTURY_MS}")
    configure(client, "orders", f"local.retention.ms={CENTURY_MS}")
    fill_beside_orders(node, client)
    snapshot = bucket / "klamm/snapshot"
    until("a snapshot with the last records", lambda: snapshot.exists() and b"[3,25]" in snapshot.read_bytes())
    return node, client


def cluster(data: Path) -> None:
    """Three nodes with two metadata snapshots, and topics that are newer than both.

    One run writes everything, because f31961a7 can delete such topics when it starts.
    """
    with three_nodes(data, "--override=metadata.log.max.record.bytes.between.snapshots=16384") as (nodes, clients):
        sizes = itertools.count(1 << 40)

        def written() -> list[int]:
            return [node.log.read_text().count("metadata snapshot written") for node in nodes]

        def grow_metadata() -> bool:
            configure(clients[0], "gone", f"retention.bytes={next(sizes)}")
            return min(written()) == 2

        clients[0].lead("gone", "1:2:3")
        # The second snapshot removes the start of the metadata log.
        until("two metadata snapshots", grow_metadata)
        clients[0].tool("topics", "--delete", "--topic", "gone")
        clients[0].lead("newer", "1:2:3")
        for id, client in enumerate(clients, 1):
            client.lead(f"only-on-{id}", str(id))
    assert written() == [2, 2, 2], "a snapshot has the newer topics"


def backup(data: Path) -> None:
    """The output of `klamm backup`, with records from before and after a restart."""
    node = Node(SCRATCH / "original")
    client = node.connect()
    client.create("orders")
    client.produce(["orders"], range(20))
    node.stop()
    node = Node(SCRATCH / "original", REGISTRY, *AUTHORIZER)
    client = node.connect()
    fill_beside_orders(node, client)
    client.tool("backup", data)
    node.stop()


def tiered(data: Path) -> None:
    """A data directory with its tiered storage in bucket/."""
    bucket = SCRATCH / "bucket"
    node, _ = fill_tiered(data, bucket)
    node.stop()
    bucket.rename(data / "bucket")


def anonymous(entry):
    """Leaves out the owner, and RocksDB's info log, which describes the machine."""
    if Path(entry.name).match("store/LOG*"):
        return None
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


def main(usage, version, fixtures, prefix=None):
    """Writes the archives that the command line names, or all."""
    by_name = {make.__name__.replace("_", "-"): make for make in fixtures}
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(by_name):
        sys.exit(f"{usage}\nNames: {', '.join(by_name)}")
    prefix = prefix or f"format-{version}"
    for name in sys.argv[2:] or by_name:
        directory = SCRATCH / name
        by_name[name](directory)
        for properties in directory.rglob("meta.properties"):
            assert f"klamm.format={version}\n" in properties.read_text(), f"{binary()} does not write format {version}"
        archive = Path(__file__).with_name(f"{prefix}-{name}.tar.gz")
        with tarfile.open(archive, "w:gz") as tar:
            tar.add(directory, ".", filter=anonymous)
        print(f"{archive.name}: {archive.stat().st_size // 1000} KB")
