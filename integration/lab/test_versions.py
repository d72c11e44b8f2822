"""Clients of earlier Kafka releases, and clusters that offer only what such a release has."""

import json
import socket
import struct
import subprocess
import urllib.request

import pytest
from confluent_kafka import Producer

from klamm import Broker, Kafka, Lab, LabError, binary


def text(value: str) -> bytes:
    return struct.pack(">h", len(value)) + value.encode()


def call(address: str, client: str, key: int, version: int, body: bytes) -> bytes:
    """Returns the body of the response, or nothing if the connection is closed."""
    host, port = address.split(":")
    frame = struct.pack(">hhi", key, version, 1) + text(client) + body
    with socket.create_connection((host, int(port)), 60) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(frame)) + frame)
        return stream.read(int.from_bytes(stream.read(4), "big"))[4:]


def api_versions(kafka: Kafka) -> str:
    return subprocess.check_output([binary(), "broker-api-versions", "-b", kafka.bootstrap_servers], text=True)


def test_each_client_that_kafka_4_would_refuse_is_reported_once() -> None:
    with Broker() as broker:
        for client, version in [("old", 0), ("old", 0), ("older", 0), ("current", 1)]:
            assert call(broker.bootstrap_servers, client, 2, version, struct.pack(">ii", -1, 0))
        page = urllib.request.Request(f"{broker.admin_url}/refused", headers={"Accept": "application/json"})
        with urllib.request.urlopen(page) as response:
            shown = sorted((one["client_id"], one["error"]) for one in json.load(response)["refusals"])
    assert shown == [("old", "REMOVED_IN_KAFKA_4"), ("older", "REMOVED_IN_KAFKA_4")]
    lines = [line for line in broker.log.splitlines() if "Kafka 4 would refuse" in line]
    assert len(lines) == 2 and all("ListOffsets" in line for line in lines), broker.log


def test_clusters_inherit_the_release_of_the_lab_and_their_nodes_cooperate(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KLAMM_KAFKA_VERSION", "3.9")
    with Lab() as lab:
        with lab.kafka(nodes=3, topics=["orders:3:3"]) as kafka:
            assert api_versions(kafka).count("Produce(0): 0 to 11") == 3
            producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "a"})
            producer.init_transactions(60)
            producer.begin_transaction()
            for partition in range(3):
                producer.produce("orders", "apples", partition=partition)
            producer.commit_transaction(60)
            # Two of the nodes forward this DeleteTopics version 0 to the controller.
            missing = struct.pack(">i", 1) + text("missing")
            for address in kafka.bootstrap_servers.split(","):
                assert call(address, "old", 20, 0, missing + struct.pack(">i", 60_000)) == missing + b"\0\3"
        with lab.kafka(config={"klamm.kafka.version": "4.0"}) as kafka:
            assert "Produce(0): 0 to 12" in api_versions(kafka)
        with pytest.raises(LabError, match=r"use one of 3\.9, 4\.0"):
            lab.kafka(config={"klamm.kafka.version": "2.8"})


def test_rules_do_not_decode_a_request_that_claims_billions_of_topics() -> None:
    with Lab() as lab, lab.kafka() as kafka:
        rule = kafka.fault("Metadata client=raw always observe")
        assert call(kafka.bootstrap_servers, "raw", 3, 1, struct.pack(">i", 2**31 - 1)) == b""
        assert call(kafka.bootstrap_servers, "raw", 3, 1, struct.pack(">i", 0))
        assert rule.hits() == 1
