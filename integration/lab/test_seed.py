"""`klamm seed` and `klamm dump`."""

import json
import os
import random
import re
import shlex
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from pages import blocks

from klamm import Broker, Kafka, Lab, LabError
from klamm.binary import binary

HERE = Path(__file__).parent
DOCS = HERE.resolve().parents[1] / "docs/develop"
Result = subprocess.CompletedProcess[str]


def run(kafka: Kafka | Broker, *arguments: object) -> Result:
    command = [binary(), *map(str, arguments), "--bootstrap-server", kafka.bootstrap_servers]
    return subprocess.run(command, capture_output=True, text=True, timeout=120)


def output(kafka: Kafka | Broker, *arguments: object) -> str:
    """The output of a command that succeeds without a warning."""
    done = run(kafka, *arguments)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.strip()


def seed(kafka: Kafka | Broker, folder: Path, text: str) -> Result:
    (folder / "seed.yaml").write_text(text, encoding="utf-8")
    return run(kafka, "seed", folder / "seed.yaml")


def dump(kafka: Kafka | Broker, folder: Path) -> dict[str, bytes]:
    output(kafka, "dump", folder)
    return {file.name: file.read_bytes() for file in folder.iterdir()}


def ends(kafka: Kafka, topic: str) -> list[int]:
    return [int(line.split(":")[2]) for line in output(kafka, "get-offsets", "--topic", topic).split()]


def configure(kafka: Kafka, topic: str, setting: str) -> None:
    output(kafka, "configs", "--topic", topic, "--alter", "--add-config", setting)


def committed(kafka: Kafka, group: str, topic: str, partition: int) -> int:
    reader = Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": group})
    [found] = reader.committed([TopicPartition(topic, partition)], 60)
    reader.close()
    # Not the metadata: confluent-kafka returns it with stray bytes at the end.
    return found.offset


def read(kafka: Kafka, topic: str, partitions: int, count: int) -> list[Message]:
    reader = Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "checks", "fetch.wait.max.ms": 10})
    reader.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])
    found = reader.consume(count, 60)
    reader.close()
    return sorted(found, key=lambda message: (message.partition(), message.offset()))


@pytest.mark.kafka(seed="orders.yaml")
def test_a_cluster_begins_with_the_contents_of_a_file(kafka: Kafka) -> None:
    orders = read(kafka, "orders", 3, 3)
    assert {message.value() for message in orders} == {b'{"id":1,"total":9.5}', None, b"\x00\x01\x02"}
    assert [message.partition() for message in orders if message.value() == b"\x00\x01\x02"] == [2]
    assert [message.value() for message in read(kafka, "audit", 1, 2)] == [b"first", b"second"]
    with pytest.raises(LabError, match="group billing lags by 1 in audit-0"):
        kafka.wait("group billing has no lag", timeout=0.05)
    # A second time, it adds nothing and takes nothing back.
    committer = Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing"})
    committer.commit(offsets=[TopicPartition("audit", 0, 2)], asynchronous=False)
    committer.close()
    kafka.seed(Path(__file__).parent / "orders.yaml")
    kafka.wait("topic audit has exactly 2 records")
    kafka.wait("group billing has no lag")
    with pytest.raises(LabError, match="topic audit has 2 records"):
        kafka.wait("topic audit has exactly 3 records", timeout=0.05)


def test_errors_name_the_line(kafka: Kafka, tmp_path: Path) -> None:
    file = tmp_path / "bad.yaml"
    file.write_text("topics:\n  orders:\n    records:\n      - { vlaue: x }\n")
    with pytest.raises(LabError, match="line 4: unknown record field vlaue: expected key, value"):
        kafka.seed(file)
    # Nothing is written before all is read.
    records = tmp_path / "audit.jsonl"
    records.write_text('{"value":"first"}\n{"vlaue":"second"}\n')
    file.write_text("topics: { audit: { records: audit.jsonl } }\n")
    with pytest.raises(LabError, match="line 2: unknown record field vlaue"):
        kafka.seed(file)
    records.write_text('{"value":"first"}\n{"value":"second"}\n')
    kafka.seed(file)
    kafka.wait("topic audit has exactly 2 records")


@pytest.mark.kafka(seed="orders.yaml")
def test_a_dump_makes_the_same_cluster(kafka: Kafka, kafka_lab: Lab, tmp_path: Path) -> None:
    # Deleted records and the end of a transaction take offsets, but are not there any more.
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("audit", b"third", headers=[("h", b"\xff")])
    producer.commit_transaction()
    kafka.do("delete-records topic=audit before=1")
    command = [binary(), "dump", "--bootstrap-server", kafka.bootstrap_servers, tmp_path / "saved"]
    assert "5 records" in subprocess.run(command, capture_output=True, text=True, check=True).stdout
    with kafka_lab.kafka() as other:
        other.seed(tmp_path / "saved" / "seed.yaml")
        for topic, partitions, count in (("orders", 3, 3), ("audit", 1, 2)):
            ours, theirs = read(kafka, topic, partitions, count), read(other, topic, partitions, count)
            assert sorted(map(parts, ours), key=str) == sorted(map(parts, theirs), key=str)
        # The group had read the deleted record, and nothing else.
        with pytest.raises(LabError, match="group billing lags by 2 in audit-0"):
            other.wait("group billing has no lag", timeout=0.05)


def parts(message: Message) -> tuple[object, ...]:
    return (message.partition(), message.key(), message.value(), message.headers(), message.timestamp())


def random_bytes(chance: random.Random) -> bytes | None:
    texts = [
        "",
        "007",
        "1.10",
        "null",
        '{"text":"a"}',
        '{"base64": "AA=="}',
        " a\r\n",
        "\0\x7f\x85\u2028\ufeff",
        'é😀"\\',
    ]
    return chance.choice([None, chance.choice(texts).encode(), chance.randbytes(chance.randrange(300))])


def fill_randomly(kafka: Kafka, chance: random.Random) -> dict[str, tuple[int, int]]:
    """Writes topics, records and offsets with librdkafka. Returns the numbers of partitions and committed records."""
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "compression.type": "gzip", "message.max.bytes": 10**7}
    admin, producer = AdminClient(settings), Producer({**settings, "transactional.id": "filler"})
    producer.init_transactions()
    topics, groups = {}, {}
    for topic in chance.sample(["007", "1.10", "null", "Orders", "orders", "a-b", "x" * 249], 4):
        partitions, count = chance.randint(1, 4), 0
        config = {"retention.ms": "-1", "message.timestamp.after.max.ms": str(10**12)}
        admin.create_topics([NewTopic(topic, partitions, config=config)])[topic].result()
        for _ in range(chance.randrange(4)):
            producer.begin_transaction()
            records = chance.randint(1, 30)
            for _ in range(records):
                headers = [
                    (chance.choice(["a", "b", "<<", "é"]), random_bytes(chance)) for _ in range(chance.randrange(4))
                ]
                timestamp = chance.choice([chance.randrange(1, 10**12), int(time.time() * 1000) + 86_400_000])
                value = b"z" * 2_000_000 if chance.random() < 0.003 else random_bytes(chance)
                partition = chance.randrange(partitions)
                producer.produce(topic, value, random_bytes(chance), partition, timestamp=timestamp, headers=headers)
            producer.flush()
            if chance.random() < 0.8:
                producer.commit_transaction()
                count += records
            else:
                producer.abort_transaction()
        topics[topic] = (partitions, count)
    kafka.wait("transaction filler is over")
    for topic in topics:
        # Settings under which the topic would not accept its records again.
        later = ["cleanup.policy=compact", "max.message.bytes=200", "message.timestamp.type=LogAppendTime"]
        later += ["message.timestamp.after.max.ms=0", "message.timestamp.before.max.ms=1000", "compression.type=lz4"]
        # Without the lag, the cleaner would remove records during a slow run.
        chosen = [f"min.compaction.lag.ms={10**13}", *chance.sample(later, chance.randint(1, 3))]
        configure(kafka, topic, ",".join(chosen))
        for partition, end in enumerate(ends(kafka, topic)):
            metadata = chance.choice(["", "007", 'a: "b"\n# é'])
            offset = TopicPartition(topic, partition, chance.randint(0, end), metadata=metadata)
            groups.setdefault(chance.choice(["01", "a: b\x7f\x85\u2028\ufeff", "g" * 2000]), []).append(offset)
    for group, offsets in groups.items():
        committer = Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": group})
        committer.commit(offsets=offsets, asynchronous=False)
        committer.close()
    return topics


@pytest.mark.parametrize("number", range(6))
def test_dump_seed_dump_is_the_identity(kafka: Kafka, kafka_lab: Lab, tmp_path: Path, number: int) -> None:
    topics = fill_randomly(kafka, random.Random(number))
    first = dump(kafka, tmp_path / "first")
    assert len({name.lower() for name in first}) == len(first)
    with kafka_lab.kafka() as other:
        total = sum(count for _, count in topics.values())
        assert f"new records: {total}," in output(other, "seed", tmp_path / "first" / "seed.yaml")
        assert dump(other, tmp_path / "second") == first
        # An independent client, so that a loss in both dumps cannot pass.
        for topic, (partitions, count) in topics.items():
            ours, theirs = read(kafka, topic, partitions, count), read(other, topic, partitions, count)
            assert len(ours) == count
            assert list(map(parts, ours)) == list(map(parts, theirs))
        assert "new records: 0," in output(other, "seed", tmp_path / "first" / "seed.yaml")


def test_the_dump_of_an_empty_cluster_can_be_seeded(kafka: Kafka, tmp_path: Path) -> None:
    dump(kafka, tmp_path)
    assert output(kafka, "seed", tmp_path / "seed.yaml") == "topics: 0, new records: 0, groups: 0"


def test_batches_fit_the_limit_of_the_topic(kafka: Kafka, tmp_path: Path) -> None:
    (tmp_path / "small.jsonl").write_text((json.dumps({"value": "x" * 1000}) + "\n") * 500)
    (tmp_path / "large.jsonl").write_text(json.dumps({"value": "x" * 2_000_000}))
    text = """topics:
      small: { config: { max.message.bytes: 100000 }, records: small.jsonl }
      large: { config: { max.message.bytes: 3000000 }, records: large.jsonl }"""
    assert "new records: 501" in seed(kafka, tmp_path, text).stdout


def test_a_dump_keeps_the_metadata_of_offsets(kafka: Kafka, tmp_path: Path) -> None:
    text = "topics: { t: { records: [{ value: a }] } }\ngroups: { g: { t: { 0: { offset: end, metadata: 007 } } } }"
    seed(kafka, tmp_path, text).check_returncode()
    assert committed(kafka, "g", "t", 0) == 1
    assert b'{ 0: { offset: 1, metadata: "007" } }' in dump(kafka, tmp_path / "saved")["seed.yaml"]


@pytest.mark.kafka(seed="orders.yaml")
def test_a_timeout_fails_a_dump(kafka: Kafka, tmp_path: Path) -> None:
    (tmp_path / "client.properties").write_text("default.api.timeout.ms=1000\nrequest.timeout.ms=1000\n")
    kafka.fault("Fetch topic=orders always hang")
    done = run(kafka, "dump", tmp_path / "saved", "--command-config", tmp_path / "client.properties")
    assert done.returncode == 1
    assert "topic orders, partition" in done.stderr and "timeout" in done.stderr
    assert not (tmp_path / "saved" / "seed.yaml").exists()


@pytest.mark.kafka(seed="orders.yaml")
def test_a_dump_names_the_offsets_behind_an_open_transaction(kafka: Kafka, tmp_path: Path) -> None:
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    plain = Producer({"bootstrap.servers": kafka.bootstrap_servers})
    for writer in (producer, plain):
        writer.produce("audit", b"later")
        writer.flush()
    done = run(kafka, "dump", tmp_path)
    assert done.returncode == 0 and "5 records" in done.stdout
    assert "topic audit, partition 0: offsets 2 to 3 are not in the dump" in done.stderr
    for topic, problem in [("audit", "offsets 2 to 3"), ("audi", "no topic matches")]:
        done = run(kafka, "dump", tmp_path / topic, "--strict", "--topic", topic)
        assert done.returncode == 1 and problem in done.stderr
    producer.abort_transaction()


@pytest.mark.parametrize(
    ("rest", "error"),
    [
        (
            "  t: { config: { cleanup.policy: compact }, records: [{ value: a }] }",
            "line 3: topic t: the record has no key",
        ),
        ("  t: { config: { max.message.bytes: 70 }, records: [{ value: abc }] }", "takes 71 bytes"),
        ("  t: { records: [{ value: " + "x" * 2_000_000 + " }] }", "max.message.bytes=1048588"),
        ("  t: { partitions: 2, records: [{ partition: 2 }] }", "has no partition 2"),
        ("  t: { records: [{ time: 2999-01-01 }] }", "too far in the future"),
        ("  t: { replication_factor: 2 }", "line 3: topic t: "),
        ("  t: { config: { no.such.key: 1 } }", "line 3: topic t: "),
        ("  t: { config: { cleanup.policy: no }, load_config: { cleanup.policy: delete } }", "line 3: topic t: "),
        ("  old: { partitions: 3, records: [{ value: a }] }", "topic old exists with partitions=1, not 3"),
        ("  old: { config: { retention.ms: 1h }, records: [{ value: a }] }", "exists with retention.ms=604800000"),
        ("groups: { g: { frist: end } }", "line 3: group g: topic frist does not exist"),
        ("groups: { g: { first: { 1: 0 } } }", "topic first has no partition 1"),
        ("acls: ['alice: read first']", "the cluster has no authorizer"),
    ],
    ids=lambda text: text[:60],
)
@pytest.mark.kafka(topics=["old"])
def test_a_file_that_the_cluster_would_refuse_writes_nothing(
    kafka: Kafka, tmp_path: Path, rest: str, error: str
) -> None:
    done = seed(kafka, tmp_path, f"topics:\n  first: {{ records: [{{ value: a }}] }}\n{rest}\nusers: {{ alice: a }}")
    assert done.returncode == 1 and error in done.stderr
    assert output(kafka, "get-offsets", "--exclude-internal-topics") == "old:0:0"
    assert "alice" not in output(kafka, "configs", "--describe", "--entity-type", "users")


@pytest.mark.kafka(topics=["old"])
def test_a_group_with_members_is_found_before_writing(kafka: Kafka, tmp_path: Path) -> None:
    member = Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "g", "group.protocol": "consumer"})
    member.subscribe(["old"])
    kafka.wait("group g has 1 member")
    done = seed(kafka, tmp_path, "topics: { old: { records: [{ value: a }] } }\ngroups: { g: { old: end } }")
    member.close()
    assert done.returncode == 1 and "stop its consumers" in done.stderr
    assert ends(kafka, "old") == [0]


@pytest.mark.parametrize(
    "rule", ["skip=3 error=INVALID_RECORD", "skip=4 after error=INVALID_RECORD", "error=INVALID_RECORD"]
)
def test_the_next_run_completes_a_failed_seed(kafka: Kafka, tmp_path: Path, rule: str) -> None:
    values = [f"{number:0100}" for number in range(300)]
    (tmp_path / "t.jsonl").write_text("".join(json.dumps({"value": value}) + "\n" for value in values))
    text = """topics:
      t: { partitions: 3, load_config: { max.message.bytes: 2000 }, records: t.jsonl }
groups: { g: { t: end } }"""
    kafka.fault(f"Produce {rule}")
    failed = seed(kafka, tmp_path, text)
    assert failed.returncode == 1 and "The seed is incomplete" in failed.stderr
    missing = 300 - sum(ends(kafka, "t"))
    assert missing > 0
    assert output(kafka, "seed", tmp_path / "seed.yaml") == f"topics: 1, new records: {missing}, groups: 1"
    assert [message.value().decode() for message in read(kafka, "t", 3, 300)] == values[0::3] + values[1::3] + values[
        2::3
    ]
    assert ends(kafka, "t") == [100, 100, 100] and committed(kafka, "g", "t", 2) == 100
    assert "max.message.bytes" not in output(kafka, "configs", "--describe", "--topic", "t")


def test_an_interrupted_seed_is_completed_after_a_shorter_file_continued_it(kafka: Kafka, tmp_path: Path) -> None:
    values = [letter * 600 for letter in "abcdef"]

    def first(count: int) -> Result:
        topic = {"config": {"max.message.bytes": 1000}, "records": [{"value": value} for value in values[:count]]}
        return seed(kafka, tmp_path, json.dumps({"topics": {"t": topic}}))

    # A new producer that does not start at sequence number 0 has to send its first batch twice.
    for skip, end in [(1, 1), (2, 3)]:
        kafka.fault(f"Produce skip={skip} error=INVALID_RECORD")
        assert first(6).returncode == 1 and ends(kafka, "t") == [end]
        assert "new records: 1," in first(end + 1).stdout
    assert "new records: 0," in first(2).stdout
    assert "new records: 2," in first(6).stdout
    assert [record.value for record in kafka.records("t")] == [value.encode() for value in values]


def test_a_topic_that_differs_from_the_file_is_reported(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, "topics: { t: { records: [{ value: a }, { value: b }] } }").check_returncode()
    (tmp_path / "empty.jsonl").touch()
    for topic, warning in [
        ("{ records: [{ value: a }, { value: x }, { value: c }] }", "has records that differ from those of the file"),
        ("{ records: [{ value: x }] }", "has records that differ from those of the file"),
        ("{ records: empty.jsonl }", "the file of records is empty"),
        ("3", "exists with partitions=1, not 3"),
    ]:
        done = seed(kafka, tmp_path, f"topics: {{ t: {topic} }}")
        assert done.returncode == 0 and warning in done.stderr
    kafka.do("delete-records topic=t before=1")
    assert seed(kafka, tmp_path, "topics: { t: { records: [{ value: a }, { value: b }] } }").stderr == ""
    assert ends(kafka, "t") == [2]


THREE = "topics: { t: { records: [{ value: a }, { value: b }, { value: c }] } }"


def test_offsets_are_committed_only_with_their_records(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, THREE).check_returncode()
    (tmp_path / "t.jsonl").write_text('{"partition":0,"value":"old"}\n')
    text = (
        "topics: { t: { partitions: 2, records: t.jsonl } }\n"
        "groups: { g: { t: { 0: 1, 1: 0 } }, late: { t: end }, early: { t: start } }"
    )
    done = seed(kafka, tmp_path, text)
    assert done.returncode == 0 and "were not committed" in done.stderr and "klamm dump" in done.stderr
    assert done.stdout == "topics: 0, new records: 0, groups: 1, skipped topics: 1, skipped groups: 2\n"
    assert run(kafka, "seed", tmp_path / "seed.yaml", "--strict").returncode == 1
    assert [committed(kafka, group, "t", 0) >= 0 for group in ("g", "late", "early")] == [False, False, True]

    with (tmp_path / "t.jsonl").open("ab") as records:
        records.write(dump(kafka, tmp_path / "live")["t.jsonl"])
    output(kafka, "topics", "--delete", "--topic", "t")
    assert seed(kafka, tmp_path, text).stderr == ""
    assert output(kafka, "seed", tmp_path / "seed.yaml", "--strict") == "topics: 1, new records: 0, groups: 3"
    assert [message.value() for message in read(kafka, "t", 1, 4)] == [b"old", b"a", b"b", b"c"]
    assert committed(kafka, "g", "t", 0) == 1


def test_a_commit_that_is_older_than_the_records_is_reported(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, "topics: { t: {} }\ngroups: { g: { t: start }, same: { t: start } }").check_returncode()
    done = seed(kafka, tmp_path, THREE + "\ngroups: { g: { t: { 0: 2 } }, same: { t: start } }")
    assert done.stdout == "topics: 1, new records: 3, groups: 1, skipped groups: 1\n"
    assert committed(kafka, "g", "t", 0) == 0
    run(kafka, *done.stderr.split("run klamm ")[1].split()).check_returncode()
    assert committed(kafka, "g", "t", 0) == 2


def test_a_strict_seed_fails_until_an_older_commit_is_deleted(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, "topics: { t: {} }\ngroups: { g: { t: start } }").check_returncode()
    file = tmp_path / "seed.yaml"
    file.write_text(THREE + "\ngroups: { g: { t: { 0: 2 } } }", encoding="utf-8")
    first, second = (run(kafka, "seed", file, "--strict") for _ in range(2))
    assert (first.returncode, second.returncode) == (1, 1)
    run(kafka, *second.stderr.split("run klamm ")[1].split()).check_returncode()
    run(kafka, "seed", file, "--strict").check_returncode()
    assert committed(kafka, "g", "t", 0) == 2


def test_records_that_are_added_to_a_dump_are_loaded_with_warnings(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, "topics: { t: { partitions: 2 } }").check_returncode()
    output(kafka, "dump", tmp_path / "saved", "--topic", "t")
    (tmp_path / "t.jsonl").write_text('{"partition":0,"key":"k"}\n{"partition":1,"key":"k"}\n{"key":"k","time":1}\n')
    warnings = seed(kafka, tmp_path, (tmp_path / "saved/seed.yaml").read_text()).stderr
    assert "partitioner disagrees" in warnings and "1 record(s) are older than its retention.ms" in warnings
    assert sum(ends(kafka, "t")) == 3


def test_subjects_of_the_cluster_give_warnings_and_stable_reruns(kafka: Kafka, tmp_path: Path) -> None:
    first = "{ schema: { type: record, name: R, fields: [{ name: id, type: int }] } }"
    second = "{ schema: { type: record, name: R, fields: [] } }"
    seed(kafka, tmp_path, f"schemas: {{ t-value: {first}, u-R: {first}, v-w-value: {first} }}").check_returncode()
    for topic, warns in [("u", True), ("v-w", True), ("v", False)]:
        done = seed(kafka, tmp_path, f"topics: {{ {topic}: {{ records: [{{ value: a }}] }} }}")
        assert (done.returncode, "is not encoded" in done.stderr) == (0, warns)
        # A rerun does not read the registry.
        assert "new records: 0" in output(kafka, "seed", tmp_path / "seed.yaml")

    encoded = "topics: { t: { value_encoding: schema, records: [{ value: { id: 1 } }] } }"
    for text in [encoded, f"schemas: {{ t-value: {{ versions: [{first}, {second}] }} }}", encoded]:
        assert seed(kafka, tmp_path, text).stderr == ""
    assert ends(kafka, "t") == [1]


def test_new_partitions_do_not_look_like_an_interrupted_seed(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, THREE).check_returncode()
    output(kafka, "topics", "--alter", "--topic", "t", "--partitions", 3)
    assert "has records that differ" in seed(kafka, tmp_path, THREE).stderr
    assert ends(kafka, "t") == [3, 0, 0]


def test_a_topic_whose_records_were_deleted_is_reported(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, THREE).check_returncode()
    kafka.do("delete-records topic=t before=3")
    assert "begins with deleted or uncommitted records" in seed(kafka, tmp_path, THREE).stderr
    assert ends(kafka, "t") == [3]


@pytest.mark.parametrize(
    ("held_at", "other", "message", "end"),
    [
        ("CreateTopics skip=1", "seed", "", 3),
        ("ListOffsets", "seed", "", 3),
        ("Produce", "seed", "", 3),
        ("ListOffsets", "producer", "has records that differ", 1),
        ("Produce", "producer", "another client wrote to topic t during the seed", 4),
    ],
)
def test_a_seed_notices_another_writer(
    kafka: Kafka, tmp_path: Path, held_at: str, other: str, message: str, end: int
) -> None:
    rule = kafka.fault(f"{held_at} hold=first")
    with ThreadPoolExecutor() as pool:
        first = pool.submit(seed, kafka, tmp_path, THREE)
        rule.hits(at_least=1)
        if other == "seed":
            assert "new records: 3" in output(kafka, "seed", tmp_path / "seed.yaml")
        else:
            kafka.produce("t", "x")
        kafka.release("first")
    done = first.result()
    assert done.returncode == 0 and message in done.stderr and bool(done.stderr) == bool(message)
    assert ends(kafka, "t") == [end]


def test_simultaneous_seeds_write_each_record_once(kafka: Kafka, tmp_path: Path) -> None:
    values = [f"{number:0100}" for number in range(1500)]
    (tmp_path / "t.jsonl").write_text("".join(json.dumps({"value": value}) + "\n" for value in values))
    (tmp_path / "seed.yaml").write_text(
        "topics: { t: { partitions: 3, config: { max.message.bytes: 2000 }, records: t.jsonl } }"
    )
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: output(kafka, "seed", tmp_path / "seed.yaml"), range(4)))
    assert ends(kafka, "t") == [500, 500, 500]
    assert [message.value().decode() for message in read(kafka, "t", 3, 1500)] == [
        value for partition in range(3) for value in values[partition::3]
    ]


def test_a_seed_fails_if_its_topic_is_created_again(kafka: Kafka, tmp_path: Path) -> None:
    records = ", ".join(f"{{ value: {letter * 600} }}" for letter in "abc")
    kafka.fault('Produce skip=1 event="recreate-topic topic=t"')
    done = seed(kafka, tmp_path, f"topics: {{ t: {{ config: {{ max.message.bytes: 1000 }}, records: [{records}] }} }}")
    assert done.returncode == 1 and "some are missing" in done.stderr


def test_a_seed_is_written_again_after_a_reset(kafka: Kafka, tmp_path: Path) -> None:
    output(kafka, "topics", "--create", "--topic", "t")
    kafka.snapshot()
    for _ in range(2):
        seed(kafka, tmp_path, THREE).check_returncode()
        assert ends(kafka, "t") == [3]
        kafka.reset()


def test_a_second_run_keeps_a_setting_that_load_config_has_too(kafka: Kafka, tmp_path: Path) -> None:
    text = "topics: { t: { load_config: { retention.ms: -1 }, records: [{ value: a }] } }"
    seed(kafka, tmp_path, text).check_returncode()
    configure(kafka, "t", "retention.ms=-1")
    assert "has the settings of load_config" in seed(kafka, tmp_path, text).stderr
    assert "retention.ms=-1" in output(kafka, "configs", "--describe", "--topic", "t")


def test_times_count_from_the_clock_of_the_cluster(kafka: Kafka, tmp_path: Path) -> None:
    kafka.clock.stop()
    kafka.clock.forward("30d")
    now_ms = round(kafka.clock.now().timestamp() * 1000)
    (tmp_path / "seed.yaml").write_text(
        f"topics: {{ t: {{ records: [{{ time: -2h }}, {{ time: {now_ms} }}, {{}}] }} }}"
    )
    kafka.seed(tmp_path / "seed.yaml")
    assert [message.timestamp()[1] for message in read(kafka, "t", 1, 3)] == [now_ms - 7_200_000, now_ms, now_ms]


def test_the_lab_shows_the_warnings_of_a_seed(kafka: Kafka, tmp_path: Path) -> None:
    seed(kafka, tmp_path, THREE).check_returncode()
    (tmp_path / "other.yaml").write_text("topics: { t: { records: [{ value: x }] } }")
    with pytest.warns(UserWarning, match="has records that differ"):
        kafka.seed(tmp_path / "other.yaml")


@pytest.mark.parametrize(("ours", "theirs"), [("crc32", "consistent_random"), ("murmur2", "murmur2_random")])
def test_keys_are_placed_as_by_the_clients(kafka: Kafka, tmp_path: Path, ours: str, theirs: str) -> None:
    records = [{"key": f"key-{number}"} for number in range(20)]
    seed(kafka, tmp_path, json.dumps({"topics": {"t": {"partitions": 7, "partitioner": ours, "records": records}}}))
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "partitioner": theirs})
    for record in records:
        producer.produce("t", key=record["key"])
    producer.flush()
    messages = read(kafka, "t", 7, 40)
    assert len(messages) == 40 and len({(message.key(), message.partition()) for message in messages}) == 20


def test_a_dump_of_release_0_1_0_has_the_same_contents(kafka: Kafka) -> None:
    assert output(kafka, "seed", HERE / "dump-0.1.0" / "seed.yaml") == "topics: 2, new records: 5, groups: 1"
    found = [(m.partition(), m.key(), m.value(), m.headers(), m.timestamp()[1]) for m in read(kafka, "007", 2, 5)]
    assert found == [
        (0, b"007", b'{"text": "a", "n": 1.10}', [("z", b"1.10"), ("a", None), ("z", b"\xff")], 1_700_000_000_000),
        (0, None, b"\x00\xff", None, 1_700_000_000_001),
        (0, b"", b"", None, 1_700_000_000_002),
        (1, b"\xfe", None, None, 5),
        (1, "é😀".encode(), b'a\n"b"\\\x00', None, 1_700_000_000_004),
    ]
    assert [committed(kafka, "01", "007", partition) for partition in (0, 1)] == [2, 0]
    assert ends(kafka, "empty") == [0, 0, 0]
    assert "retention.ms=-1" in output(kafka, "configs", "--describe", "--topic", "007")


def examples(language: str, page: str = "develop/seed.md") -> list[str]:
    found = [block.text for block in blocks(f"docs/{page}") if block.language == language]
    assert found
    return found


def test_every_code_block_of_the_manual_is_run() -> None:
    assert {block.language for block in blocks("docs/develop/seed.md")} == {"yaml", "jsonl", "sh"}
    assert len(examples("jsonl")) == 1


def test_the_commands_of_the_manual_print_what_it_says(kafka: Kafka, kafka_lab: Lab, tmp_path: Path) -> None:
    (tmp_path / "seed.yaml").write_text(examples("yaml")[0])
    (tmp_path / "audit.jsonl").write_text(examples("jsonl")[0])
    with kafka_lab.kafka() as other:
        addresses = {
            "klamm": binary(),
            "localhost:9092": kafka.bootstrap_servers,
            "localhost:19092": other.bootstrap_servers,
        }
        for line in "".join(examples("sh")).splitlines():
            command, printed = line.split(" # ")
            words = [addresses.get(word, word) for word in shlex.split(command)]
            done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120)
            assert (done.returncode, done.stdout.strip(), done.stderr) == (0, printed, "")


@pytest.mark.parametrize(
    "text",
    examples("yaml") + examples("yaml", "develop/lab.md"),
    ids=lambda text: text[:20],
)
def test_the_files_of_the_manual_load(kafka: Kafka, tmp_path: Path, text: str) -> None:
    (tmp_path / "audit.jsonl").write_text(examples("jsonl")[0])
    if "acls:" not in text:
        done = seed(kafka, tmp_path, text)
        assert (done.returncode, done.stderr) == (0, "")
        return
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    with Broker(config={"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS"}) as broker:
        seed(broker, tmp_path, text).check_returncode()
        assert "alice" in output(broker, "configs", "--describe", "--entity-type", "users")
        assert b'"alice: read orders"' in dump(broker, tmp_path / "saved")["seed.yaml"]


def test_the_values_of_the_manual_are_written_as_it_says(kafka: Kafka, tmp_path: Path) -> None:
    table = (DOCS / "seed.md").read_text(encoding="utf-8").split("| value | bytes written |")[1].split("\n\n")[0]
    rows = [re.fullmatch(r"\| `(.*?)` \| (?:`(.*)`|refused.*) \|", row) for row in table.splitlines()[2:]]
    assert rows and all(rows)
    for number, (typed, written) in enumerate(row.groups() for row in rows if row):
        done = seed(kafka, tmp_path, f"topics: {{ t{number}: {{ records: [{{ value: {typed} }}] }} }}")
        assert done.returncode == (written is None), typed
        if written is not None:
            assert read(kafka, f"t{number}", 1, 1)[0].value().decode() == written


@pytest.mark.parametrize(
    "options",
    [
        ["--tls"],
        ["--tls", "--allow", "ANONYMOUS: all"],
        ["--user", "alice:secret"],
        ["--tls", "--user", "alice:secret", "--allow", "alice: read other"],
    ],
)
def test_a_secured_broker_is_seeded_at_startup_and_serves_the_lab(tmp_path: Path, options: list[str]) -> None:
    listeners = ["--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0", "--end-with-stdin"]
    directories = ["--data-dir", tmp_path / "data", "--secrets-dir", tmp_path / "secrets"]
    command = [binary(), *directories, *listeners, "--lab", "--seed", HERE / "orders.yaml", *options]
    command += ["--override", "klamm.http.trust.loopback=true"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as broker:
        assert broker.stdout is not None
        admin = re.search(r"admin=http://(\S+)", broker.stdout.readline())
        assert admin, "the broker did not start"
        wait = [binary(), "lab", "wait", "main", "topic orders has exactly 3 records"]
        subprocess.run(wait, env={**os.environ, "KLAMM_LAB": admin[1]}, check=True, timeout=120)
