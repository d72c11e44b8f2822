"""States of clusters: kept, made anew and put back under clients that stay connected."""

import os
import socket
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from confluent_kafka import Consumer, Producer, ShareConsumer

from klamm import Kafka, Lab, LabError
from klamm.binary import binary

pytestmark = pytest.mark.kafka(topics=["orders"])


def send(kafka: Kafka, *values: str, **settings: object) -> Producer:
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "linger.ms": 0, **settings})
    write(producer, *values)
    return producer


def write(producer: Producer, *values: str) -> None:
    for value in values:
        producer.produce("orders", value)
    assert producer.flush(30) == 0


def commit(producer: Producer, value: str) -> None:
    producer.begin_transaction()
    producer.produce("orders", value)
    producer.commit_transaction(30)


def contents(kafka: Kafka, at_least: int = 0) -> list[str]:
    """All committed records, which have to be of the topic's only partition.

    Reads on behind its end until there are `at_least` so many: a new leader shows what its followers have confirmed,
    and so not everything at once.
    """
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "reader", "enable.partition.eof": True}
    reader = Consumer({**settings, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    reader.subscribe(["orders"])
    values: list[str] = []
    while (message := reader.poll(30)) is not None and (message.error() is None or len(values) < at_least):
        if message.error() is None:
            values.append((message.value() or b"").decode())
    reader.close()
    return values


def lab_command(lab: Lab, *arguments: str) -> str:
    done = subprocess.run(
        [binary(), "lab", *arguments],
        env={**os.environ, "KLAMM_LAB": lab.url},
        capture_output=True,
        text=True,
        check=False,
    )
    return done.stdout if done.returncode == 0 else done.stderr


def test_a_cluster_from_a_snapshot_has_its_contents_and_a_life_of_its_own(kafka: Kafka, kafka_lab: Lab) -> None:
    send(kafka, "a", "b")
    kafka.snapshot(f"{kafka.name}-two")
    send(kafka, "c")
    with kafka_lab.kafka(from_snapshot=f"{kafka.name}-two") as fork:
        send(fork, "d")
        assert contents(fork) == ["a", "b", "d"]
    assert contents(kafka) == ["a", "b", "c"]


def test_a_transactional_producer_goes_on_after_a_reset(kafka: Kafka) -> None:
    old = send(kafka, **{"transactional.id": "old"})
    old.init_transactions(30)
    commit(old, "a")
    kafka.snapshot()
    commit(old, "b")
    new = send(kafka, **{"transactional.id": "new"})
    new.init_transactions(30)
    commit(new, "c")
    kafka.reset()
    commit(old, "d")
    commit(new, "e")
    assert contents(kafka) == ["a", "d", "e"]


def test_a_transaction_that_a_reset_interrupts_is_lost_as_a_whole(kafka: Kafka) -> None:
    producer = send(kafka, **{"transactional.id": "payments"})
    producer.init_transactions(30)
    producer.begin_transaction()
    write(producer, "a")
    kafka.snapshot()
    kafka.reset()
    send(kafka, "b")
    assert contents(kafka) == ["b"]


def read_until(reader: Consumer, last: str, timeout: float = 60) -> set[str]:
    values: set[str] = set()
    deadline = time.monotonic() + timeout
    while last not in values and time.monotonic() < deadline:
        if (message := reader.poll(0.05)) is not None and message.error() is None:
            values.add((message.value() or b"").decode())
    return values


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("seeded", [[], ["seeded"]])
def test_a_consumer_without_offsets_gets_the_first_record_after_a_reset(
    kafka: Kafka, protocol: str, seeded: list[str]
) -> None:
    producer = send(kafka, *seeded)
    kafka.snapshot()
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing", "group.protocol": protocol}
    with closing(Consumer(settings)) as reader:
        reader.subscribe(["orders"])
        # It starts at the latest offset, at a moment that only a record shows.
        for _ in range(300):
            write(producer, "probe")
            if read_until(reader, "probe", timeout=0.2):
                break
        # The consumer is not back between these.
        kafka.reset()
        kafka.reset()
        write(producer, "first")
        assert read_until(reader, "first") - {"probe"} == {"first"}


@pytest.mark.parametrize(("protocol", "nodes"), [("classic", 3), ("consumer", 1)])
def test_a_consumer_gets_the_first_record_of_a_topic_that_the_snapshot_lacks(
    kafka_lab: Lab, protocol: str, nodes: int
) -> None:
    with kafka_lab.kafka(nodes=nodes) as kafka:
        kafka.snapshot()
        kafka.do("create-topic topic=orders")
        settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing", "group.protocol": protocol}
        with closing(Consumer(settings)) as reader:
            reader.subscribe(["orders"])
            while not reader.assignment():
                reader.poll(0.05)
            kafka.reset()
        kafka.do("create-topic topic=orders")
        kafka.produce("orders", "first")
        # Stands in for the first consumer, which could also rejoin before the record is written.
        with closing(Consumer(settings)) as reader:
            reader.subscribe(["orders"])
            assert read_until(reader, "first", timeout=20) == {"first"}


def test_clients_outlive_the_reset_of_a_stopped_cluster(kafka: Kafka) -> None:
    kafka.snapshot()
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "payments"})
    producer.init_transactions(30)
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing", "heartbeat.interval.ms": 500}
    with closing(Consumer(settings)) as reader:
        reader.subscribe(["orders"])
        for _ in range(300):
            commit(producer, "probe")
            if read_until(reader, "probe", timeout=0.2):
                break
        kafka.do("stop-node node=1")
        kafka.reset()
        kafka.produce("orders", "first")
        assert read_until(reader, "first") - {"probe"} == {"first"}
    commit(producer, "second")
    assert contents(kafka) == ["first", "second"]


def test_a_reset_waits_for_a_member_that_has_not_asked_for_its_start(kafka: Kafka) -> None:
    kafka.produce("orders", "seeded")
    kafka.snapshot()
    asked = kafka.fault("ListOffsets delay=300ms")
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing", "group.protocol": "consumer"}
    with closing(Consumer(settings)) as reader:
        reader.subscribe(["orders"])
        deadline = time.monotonic() + 60
        while not asked.hits():
            assert reader.poll(0.05) is None and time.monotonic() < deadline
        kafka.reset()
        kafka.produce("orders", "first")
        assert read_until(reader, "first") == {"first"}


@pytest.mark.parametrize("has_joined", [False, True])
def test_a_share_consumer_gets_the_first_record_after_a_reset(kafka: Kafka, has_joined: bool) -> None:
    kafka.produce("orders", "seeded")
    if not has_joined:
        kafka.snapshot()
    fetches = kafka.fault("ShareFetch topic=orders observe")
    with closing(ShareConsumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "workers"})) as member:
        member.subscribe(["orders"])
        deadline = time.monotonic() + 60
        while not fetches.hits():
            assert len(member.poll(0.1)) == 0 and time.monotonic() < deadline
        if has_joined:
            kafka.snapshot()
        kafka.reset()
        kafka.produce("orders", "first")
        while not (received := member.poll(0.1)):
            assert time.monotonic() < deadline
        assert [record.value() for record in received] == [b"first"]


def test_a_reset_refuses_no_connection_and_a_stopped_node_does(kafka: Kafka) -> None:
    kafka.snapshot()
    host, port = kafka.bootstrap_servers.split(":")
    with ThreadPoolExecutor(1) as pool:
        reset = pool.submit(kafka.reset)
        while not reset.done():
            # A full backlog drops the connection attempt, but does not refuse it.
            with suppress(TimeoutError):
                socket.create_connection((host, int(port)), timeout=0.05).close()
        reset.result()
    kafka.do("stop-node node=1")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)))


def test_a_reset_does_not_skip_the_snapshot_for_a_group_that_starts_at_the_earliest_offset(kafka: Kafka) -> None:
    send(kafka, "seeded")
    kafka.snapshot()
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "reader", "enable.auto.commit": False}
    with closing(Consumer({**settings, "auto.offset.reset": "earliest"})) as reader:
        reader.subscribe(["orders"])
        assert read_until(reader, "seeded") == {"seeded"}
        kafka.reset()
    assert contents(kafka) == ["seeded"]


def fetch_error(kafka: Kafka, client_id: bytes) -> int:
    """The error code of a Fetch of version 4, which has no leader epoch, for the only partition of `orders`."""
    header = struct.pack(">hhih", 1, 4, 0, len(client_id)) + client_id
    request = header + struct.pack(">iiiibih6siiqi", -1, 0, 0, 1000, 0, 1, 6, b"orders", 1, 0, 0, 1000)
    host, port = kafka.bootstrap_servers.split(":")
    with socket.create_connection((host, int(port)), timeout=60) as connection, connection.makefile("rb") as response:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return int(struct.unpack(">32xh", response.read(34))[0])


def test_a_member_that_sends_no_leader_epoch_is_told_of_a_reset_once(kafka: Kafka) -> None:
    send(kafka, "a")
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing", "client.id": "member"}
    with closing(Consumer({**settings, "auto.offset.reset": "earliest"})) as reader:
        reader.subscribe(["orders"])
        assert read_until(reader, "a") == {"a"}
        kafka.snapshot()
    kafka.reset()
    not_leader = 6
    assert [fetch_error(kafka, client) for client in (b"other", b"member", b"member")] == [0, not_leader, 0]


def test_three_nodes_are_put_back_and_forked(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(nodes=3, topics=["orders"]) as kafka:
        producer = send(kafka, "a", **{"enable.idempotence": True})
        kafka.snapshot()
        write(producer, "b")
        kafka.reset()
        write(producer, "c")
        assert contents(kafka) == ["a", "c"]
        with kafka_lab.kafka(from_snapshot=kafka.name) as fork:
            send(fork, "d", acks="all")
            fork.do("move-leader topic=orders")
            assert contents(fork, at_least=2) == ["a", "d"]


def test_a_fork_is_reset_while_all_its_nodes_are_stopped(kafka: Kafka, kafka_lab: Lab) -> None:
    def topic_id(cluster: Kafka) -> str:
        command = [binary(), "topics", "--describe", "--topic", "late", "--bootstrap-server", cluster.bootstrap_servers]
        return subprocess.check_output(command, text=True).split("TopicId:")[1].split()[0]

    def create_topic(cluster: Kafka) -> None:
        Producer({"bootstrap.servers": cluster.bootstrap_servers}).list_topics("late", 60)

    send(kafka, "a")
    with kafka_lab.kafka(from_snapshot=kafka.snapshot()) as fork:
        create_topic(fork)
        known = topic_id(fork)
        fork.do("stop-node node=1")
        fork.reset(kafka.name)
        create_topic(fork)
        assert (contents(fork), topic_id(fork)) == (["a"], known)


def test_a_reset_ends_also_when_nobody_waits_for_it(kafka: Kafka, kafka_lab: Lab) -> None:
    send(kafka, "a")
    kafka.snapshot()
    address = urlsplit(kafka_lab.url)
    with socket.create_connection((address.hostname, address.port)) as connection:
        request = (
            f"POST /lab/clusters/{kafka.name}/reset HTTP/1.1\r\nHost: {address.netloc}\r\nContent-Length: 0\r\n\r\n"
        )
        connection.sendall(request.encode())
    # Waits for the other one.
    kafka.reset()
    assert contents(kafka) == ["a"]


def test_a_snapshot_is_carried_by_a_file(kafka: Kafka, kafka_lab: Lab, tmp_path: Path) -> None:
    send(kafka, "a")
    kafka.snapshot()
    file = str(tmp_path / "a.snapshot")
    name = f"{kafka.name}-loaded"
    assert lab_command(kafka_lab, "save", kafka.name, file) == ""
    assert lab_command(kafka_lab, "load", name, file) == ""
    with kafka_lab.kafka(from_snapshot=name) as loaded:
        assert contents(loaded) == ["a"]
    cut = tmp_path / "cut"
    cut.write_bytes(Path(file).read_bytes()[:-9])
    for wrong in (cut, Path(__file__)):
        assert "not a snapshot file from 'klamm lab save'" in lab_command(kafka_lab, "load", "wrong", str(wrong))


@pytest.mark.parametrize(("name", "reason"), [("wrong", "not a snapshot file"), ("a:b", "invalid name")])
def test_a_refused_upload_is_read_to_its_end(kafka_lab: Lab, name: str, reason: str) -> None:
    # This client reads only after it has sent everything, which is more than the sockets can buffer.
    with closing(HTTPConnection(urlsplit(kafka_lab.url).netloc, timeout=60)) as connection:
        connection.request("PUT", f"/lab/snapshots/{name}/file", bytes(48 << 20))
        response = connection.getresponse()
        assert response.status == 400 and reason in response.read().decode()


def test_a_missing_snapshot_is_named(kafka: Kafka) -> None:
    with pytest.raises(LabError, match=f"unknown snapshot {kafka.name}"):
        kafka.reset()


def test_an_unknown_snapshot_is_reported_with_the_available_ones(kafka: Kafka) -> None:
    with pytest.raises(LabError, match=rf"unknown snapshot missing \(available: .*{kafka.snapshot()}"):
        kafka.reset("missing")
