"""Clusters of several nodes, and the names of clusters and their topics."""

import socket
import struct
import time
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)

from klamm import Kafka, Lab, LabError


def assert_serves(kafka: Kafka, value: str) -> None:
    """A producer id and a new group both need the controller."""
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "enable.idempotence": True})
    producer.produce("orders", value)
    assert producer.flush(60) == 0
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": value, "auto.offset.reset": "earliest"}
    with closing(Consumer(settings)) as reader:
        reader.subscribe(["orders"])
        while (record := reader.poll(60)) is not None and record.value() != value.encode():
            pass
        assert record is not None


@pytest.mark.parametrize("node", [1, 2, 3])
def test_any_one_of_three_nodes_may_stop(kafka_lab: Lab, node: int) -> None:
    with kafka_lab.kafka(nodes=3, topics=["orders"]) as kafka:
        kafka.do(f"stop-node node={node}")
        assert_serves(kafka, "a")


def test_the_first_node_may_stop_after_a_snapshot_a_reset_and_in_a_fork(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(nodes=3, topics=["orders"]) as kafka:
        # Another node leads the controllers from here on.
        kafka.do("stop-node node=1")
        kafka.do("start-node node=1")
        kafka.snapshot()
        kafka.do("stop-node node=1")
        assert_serves(kafka, "a")
        kafka.reset()
        kafka.do("stop-node node=1")
        assert_serves(kafka, "b")
        with kafka_lab.kafka(from_snapshot=kafka.name) as fork:
            fork.do("stop-node node=1")
            assert_serves(fork, "c")


def test_all_nodes_stop_and_start_one_after_the_other(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(nodes=3, topics=["orders"]) as kafka:
        for event in ("stop-node", "start-node"):
            for node in (1, 2, 3):
                kafka.do(f"{event} node={node}")
        assert_serves(kafka, "a")


def test_leadership_moves_through_all_nodes_and_to_a_restarted_one(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(nodes=3, topics=["orders"]) as kafka:
        admin = AdminClient({"bootstrap.servers": kafka.bootstrap_servers})
        leaders = set()
        for _ in range(3):
            kafka.do("move-leader topic=orders")
            leaders.add(admin.list_topics("orders", 60).topics["orders"].partitions[0].leader)
        assert leaders == {1, 2, 3}
        for event in ("stop-node node=2", "start-node node=2", "stop-node node=3", "move-leader topic=orders"):
            kafka.do(event)


def test_a_topic_that_cannot_be_created_again_is_not_deleted(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(nodes=3, topics=["orders"]) as kafka:
        kafka.produce("orders", "a")
        admin = AdminClient({"bootstrap.servers": kafka.bootstrap_servers})
        cordon = ConfigEntry("cordoned.log.dirs", "*", incremental_operation=AlterConfigOpType.SET)
        node = ConfigResource("broker", "3", incremental_configs=[cordon])
        admin.incremental_alter_configs([node])[node].result(60)
        # The node reports its cordon with its next heartbeat.
        deadline = time.monotonic() + 60
        while admin.create_topics([NewTopic("probe", 1, 3)], validate_only=True)["probe"].exception(60) is None:
            assert time.monotonic() < deadline
        with pytest.raises(LabError, match="only 2 nodes accept new partitions"):
            kafka.do("recreate-topic topic=orders")
        assert len(kafka.records("orders")) == 1


def test_a_node_that_was_stopped_during_a_clock_jump_applies_retention(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(topics=["orders"]) as kafka:
        kafka.produce("orders", "a")
        kafka.do("stop-node node=1")
        kafka.clock.forward("8d")
        kafka.do("start-node node=1")
        assert kafka.records("orders") == []


@pytest.mark.parametrize("action", ["event='stop-node node=1'", "hold=forever", "after hang"])
def test_a_stopping_node_does_not_wait_for_a_request_that_a_rule_pauses(kafka: Kafka, action: str) -> None:
    rule = kafka.fault(f"ListGroups client=paused {action}")
    with socket.create_connection(("127.0.0.1", int(kafka.bootstrap_servers.split(":")[1])), 60) as connection:
        request = struct.pack(">hhih", 16, 0, 1, 6) + b"paused"
        connection.sendall(struct.pack(">i", len(request)) + request)
        rule.hits(at_least=1)
        if "stop-node" not in action:
            kafka.do("stop-node node=1")
        assert connection.recv(1) == b""
    kafka.do("start-node node=1")
    # The journal has only requests that ended by themselves, not at the timeout of the shutdown.
    assert [request["api"] for request in kafka.requests(client="paused")] == ["ListGroups"]


@pytest.mark.parametrize("event", ["stop-node", "start-node", "disk-full for=1s"])
def test_an_unknown_node_is_rejected(kafka: Kafka, event: str) -> None:
    with pytest.raises(LabError, match="unknown node 9"):
        kafka.do(f"{event} node=9")


def test_a_duplicate_topic_is_named(kafka_lab: Lab) -> None:
    with pytest.raises(LabError, match="topics has orders twice"):
        kafka_lab.kafka(topics=["orders", "orders:3"])


def test_the_name_of_a_closed_cluster_is_free_at_once(kafka: Kafka, kafka_lab: Lab) -> None:
    for _ in range(20):
        with kafka_lab.kafka(name=f"{kafka.name}-shop") as shop:
            shop.snapshot()
            shop.reset()
