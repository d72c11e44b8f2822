"""The schema registry of a cluster."""

import json
import subprocess
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from klamm import Kafka, Lab, LabError, binary


def call(url: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def schema(name: str) -> str:
    return f'{{"type":"record","name":"{name}","fields":[]}}'


def register(kafka: Kafka, name: str) -> int:
    return int(call(f"{kafka.schema_registry_url}/subjects/{name}/versions", {"schema": schema(name)})["id"])


def subjects(kafka: Kafka) -> Any:
    return call(f"{kafka.schema_registry_url}/subjects")


def test_it_starts_on_first_use_and_rules_and_the_clock_leave_it_alone(kafka: Kafka) -> None:
    fault = kafka.fault("* always cut")
    kafka.clock.stop()
    assert subjects(kafka) == []
    with pytest.raises(LabError, match="unknown topic _schemas"):
        kafka.records("_schemas")
    assert register(kafka, "a") == 1
    assert kafka.clock.forward("400d") == []
    kafka.do("compact topic=_schemas")
    assert (register(kafka, "b"), subjects(kafka)) == (2, ["a", "b"])
    assert (fault.hits(), kafka.requests()) == (0, [])


def test_main_has_one(kafka_lab: Lab) -> None:
    command = [str(binary()), "lab", "schema-registry", "main", "--at", kafka_lab.url]
    url = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    assert url == call(f"{kafka_lab.url}/lab/clusters/main")["schema_registry_url"]
    assert "AVRO" in call(f"{url}/schemas/types")


def test_requests_wait_for_a_node_and_ids_outlast_the_reset_of_a_stopped_cluster(kafka: Kafka) -> None:
    kafka.snapshot()
    assert register(kafka, "a") == 1
    kafka.do("stop-node node=1")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(register, kafka, "b")
        kafka.do("start-node node=1")
        assert waiting.result() == 2
        kafka.do("stop-node node=1")
        waiting = pool.submit(register, kafka, "c")
        kafka.reset()
        assert (waiting.result(), subjects(kafka)) == (3, ["c"])
    assert call(f"{kafka.schema_registry_url}/schemas/ids/2?subject=b")["schema"] == schema("b")
    kafka.reset(like_a_restore=True)
    assert register(kafka, "d") == 1


def test_another_node_takes_over_the_url(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(nodes=3, config={"broker.heartbeat.interval.ms": 100}) as kafka:
        assert register(kafka, "a") == 1
        kafka.snapshot()
        kafka.do("stop-node node=1")
        assert register(kafka, "b") == 2
        kafka.reset()
        assert (register(kafka, "c"), subjects(kafka)) == (3, ["a", "c"])


def test_a_fork_has_the_ids_of_its_snapshot_and_a_foreign_snapshot_is_reported(kafka_lab: Lab, kafka: Kafka) -> None:
    register(kafka, "a")
    with kafka_lab.kafka(from_snapshot=kafka.snapshot()) as fork, kafka_lab.kafka() as other:
        assert (register(fork, "b"), subjects(fork), subjects(kafka)) == (2, ["a", "b"], ["a"])
        register(other, "x")
        with pytest.raises(LabError, match='schema id 1 was version 1 of subject "x"'):
            other.reset(kafka.name)
        assert subjects(other) == ["a"]
    with pytest.raises(urllib.error.URLError, match="refused"):
        subjects(fork)


@pytest.mark.parametrize("seed", [{"schemas": {"a": {"schema": '"int"'}}}, {"topics": {"_schemas": {}}}])
def test_a_seed_replicates_schemas_to_a_stopped_node(kafka_lab: Lab, tmp_path: Path, seed: object) -> None:
    (tmp_path / "seed.yaml").write_text(json.dumps(seed))
    config = {"broker.heartbeat.interval.ms": 100, "default.replication.factor": 1}
    with kafka_lab.kafka(nodes=3, config=config) as kafka:
        kafka.do("stop-node node=3")
        kafka.seed(tmp_path / "seed.yaml")
        topics = AdminClient({"bootstrap.servers": kafka.bootstrap_servers}).list_topics(timeout=60).topics
        assert sorted(topics["_schemas"].partitions[0].replicas) == [1, 2, 3]


def test_seeds_and_dumps_have_schemas(kafka_lab: Lab, kafka: Kafka, tmp_path: Path) -> None:
    (tmp_path / "seed.yaml").write_text(json.dumps({"schemas": {"a": {"schema": schema("a")}}}))
    kafka.seed(tmp_path / "seed.yaml")
    assert register(kafka, "b") == 2
    subprocess.run([binary(), "dump", tmp_path / "dump", "--bootstrap-server", kafka.bootstrap_servers], check=True)
    with kafka_lab.kafka() as other:
        other.seed(tmp_path / "dump/seed.yaml")
        assert (register(other, "c"), subjects(other)) == (3, ["a", "b", "c"])


def test_aborted_records_of_the_registry_are_read_as_it_applies_them(kafka: Kafka) -> None:
    register(kafka, "a")
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("_schemas", key='{"keytype":"MODE","magic":0}', value='{"mode":"READONLY"}')
    producer.flush()
    producer.abort_transaction()
    assert len(kafka.records("_schemas")) == 2


def produce(kafka: Kafka, line: str, *options: str) -> tuple[int, str]:
    command = [str(binary()), "produce", "t", "-b", kafka.bootstrap_servers, *options]
    done = subprocess.run(command, input=line, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stderr


@pytest.mark.parametrize("subject", ["t-value", "t-B", "B"])
def test_produce_takes_the_type_of_the_newest_record(kafka: Kafka, subject: str) -> None:
    file = 'syntax = "proto3"; message A { int32 n = 1; } message B { int32 n = 2; }'
    call(f"{kafka.schema_registry_url}/subjects/{subject}/versions", {"schemaType": "PROTOBUF", "schema": file})
    registry = f"--schema-registry={kafka.schema_registry_url}"
    named = "--reader-property=value.schema.full.name=B"
    assert "--schema-registry" in produce(kafka, "{}", named)[1]
    assert produce(kafka, '{"n": 7}\nnull', registry, named, "--reader-property=null.marker=null") == (0, "")
    code, warning = produce(kafka, '{"n": 7}', registry)
    assert code == 0 and ("not the first message A" in warning if subject == "t-value" else not warning)
    assert [record.value for record in kafka.records("t") if record.value] == [b"\0\0\0\0\x01\x02\x02\x10\x07"] * 2


def test_produce_warns_if_it_ignores_the_schema_of_the_topic(kafka: Kafka) -> None:
    keyed = "--reader-property=parse.key=true"
    assert produce(kafka, "k\t1", keyed) == (0, "")
    for subject in ["t-key", "t-value"]:
        call(f"{kafka.schema_registry_url}/subjects/{subject}/versions", {"schema": '"long"'})

    code, warning = produce(kafka, "1")
    assert code == 0 and "schema t-value" in warning and "--schema-registry URL" in warning and "t-key" not in warning
    code, warning = produce(kafka, "2\t1", keyed, "--value-serializer=text")
    assert code == 0 and "schema t-key" in warning and "t-value" not in warning
    assert produce(kafka, "1", "--value-serializer=text") == (0, "")
    assert produce(kafka, "1", f"--schema-registry={kafka.schema_registry_url}") == (0, "")
    assert [record.value for record in kafka.records("t")] == [b"1"] * 4 + [b"\0\0\0\0\x01\x02"]


def test_produce_serializes_keys_and_values_or_refuses(kafka: Kafka) -> None:
    options = ["--key-serializer=int16", "--value-serializer=double", "--reader-property=parse.key=true"]
    assert produce(kafka, "-2\t1.5", *options) == (0, "")
    assert produce(kafka, "32768\t1.5", *options)[0] == 1
    assert "needs --reader-property parse.key=true" in produce(kafka, "1.5", *options[:2])[1]
    assert [(record.key, record.value) for record in kafka.records("t")] == [(b"\xff\xfe", b"\x3f\xf8" + bytes(6))]


def test_consume_warns_of_a_key_deserializer_without_keys(kafka: Kafka) -> None:
    assert produce(kafka, "a")[0] == 0
    command = [
        str(binary()),
        "consume",
        "t",
        "-b",
        kafka.bootstrap_servers,
        "--max-messages=1",
        "--key-deserializer=hex",
    ]
    assert "print.key=true" in subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stderr
