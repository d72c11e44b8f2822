"""Conditions, events and records: each does what it says, or is an error."""

import json
import time
import urllib.error
import urllib.request

import pytest
from confluent_kafka import KafkaError, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]
from test_faults import consumer, fails, poll_until, producer, read, send

from klamm import Kafka, Lab, LabError, Record

pytestmark = pytest.mark.kafka(topics=["orders", "refunds", "prices:1:compact"])


def is_false(kafka: Kafka, condition: str, reason: str) -> None:
    with pytest.raises(LabError, match=reason):
        kafka.wait(condition, timeout=0)


def values(kafka: Kafka, topic: str) -> list[bytes | None]:
    return [record.value for record in kafka.records(topic)]


@pytest.mark.kafka(topics=["orders:2"])
def test_records_come_back_as_they_were_written(kafka: Kafka) -> None:
    at = 1_700_000_000_000
    kafka.produce("orders", {"text": "ü"}, key=b"\xff", headers=[("a", "1"), ("a", None)], partition=1, time=at)
    kafka.produce("orders", None, key="", partition=0, time=at)
    assert kafka.records("orders") == [
        Record(0, 0, at, b"", None, []),
        Record(1, 0, at, b"\xff", '{"text":"ü"}'.encode(), [("a", b"1"), ("a", None)]),
    ]
    for call, expected in [
        (lambda: kafka.records("missing"), "unknown topic missing"),
        (lambda: kafka.produce("missing", "a"), "unknown topic missing"),
        (lambda: kafka.produce("orders", "a", partition=2), "partition"),
        (lambda: kafka.produce("orders", "a", time="soon"), "invalid time"),
    ]:
        with pytest.raises(LabError, match=expected):
            call()


def test_exactly_counts_committed_records_and_at_least_counts_offsets(kafka: Kafka) -> None:
    sender = producer(kafka, transactional_id="payments")
    sender.init_transactions(60)
    for value, end in [("aborted", sender.abort_transaction), ("committed", sender.commit_transaction)]:
        kafka.wait("topic orders has exactly 0 records")
        sender.begin_transaction()
        assert send(sender, value) is None
        is_false(kafka, "topic orders has exactly 0 records", "open transaction")
        end(60)
    kafka.wait("topic orders has exactly 1 record")
    assert values(kafka, "orders") == [b"committed"]
    is_false(kafka, "topic orders has exactly 0 records", "has 1 record")
    is_false(kafka, "topic orders has exactly 2 records", "has 1 record")
    kafka.wait("topic orders has at least 4 records")


def test_a_count_must_say_whether_it_is_exact(kafka: Kafka) -> None:
    kafka.produce("orders", "apples")
    with pytest.raises(LabError, match=r"has exactly N records.*has at least N records"):
        kafka.wait("topic orders has 1 record")


@pytest.mark.filterwarnings("error:klamm")
def test_a_rule_that_no_request_can_reach_gives_a_warning(kafka: Kafka) -> None:
    kafka.fault("Produce always delay=1ms")
    kafka.fault("Fetch topic=orders cut")
    with pytest.warns(UserWarning, match="rule 3 has no effect, because rule 1"):
        kafka.fault("Produce topic=orders cut")


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_records_has_all_that_is_acknowledged_or_committed(kafka: Kafka) -> None:
    plain, transactional = producer(kafka, acks=1), producer(kafka, transactional_id="payments")
    transactional.init_transactions(60)
    for count in (1, 3, 5):
        assert send(plain, "a") is None
        assert len(kafka.records("orders")) == count
        transactional.begin_transaction()
        transactional.produce("orders", value="b")
        transactional.commit_transaction(60)
        assert len(kafka.records("orders")) == count + 1
        kafka.do("move-leader topic=orders")
        assert len(kafka.records("orders")) == count + 1


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_the_old_leader_acknowledges_nothing_after_a_move(kafka: Kafka) -> None:
    sender = producer(kafka, acks=1, linger_ms=0, retry_backoff_ms=10)
    for number in range(40):
        assert send(sender, str(number)) is None
        assert len(kafka.records("orders")) == number + 1
        kafka.do("move-leader topic=orders")


def test_produce_checks_times_against_the_clock_of_the_cluster_before_it_writes(kafka: Kafka) -> None:
    kafka.clock.forward("30d")
    kafka.produce("orders", "a", time="+30m")
    with pytest.raises(LabError, match=r"record 1: .*too far in the future"):
        kafka.produce("orders", "b", time="+2h")
    assert values(kafka, "orders") == [b"a"]


def test_produce_gives_up_before_its_caller(kafka: Kafka) -> None:
    kafka.do("disk-full for=1h")
    with pytest.raises(LabError, match=r"(?i)disk"):
        kafka.produce("orders", "a")


def test_the_end_of_a_full_disk_does_not_end_a_longer_one(kafka: Kafka) -> None:
    for duration in ("50ms", "1h", "1ms"):
        kafka.do(f"disk-full for={duration}")
    kafka.fault("Produce delay=100ms")
    error = send(producer(kafka, retries=0), "a")
    assert error is not None and error.code() == KafkaError.KAFKA_STORAGE_ERROR


def test_lag_includes_a_topic_without_commits_and_no_transaction_marker(kafka: Kafka) -> None:
    sender = producer(kafka, transactional_id="payments")
    sender.init_transactions(60)
    sender.begin_transaction()
    sender.produce("orders", value="a")
    sender.commit_transaction(60)
    reader = consumer(kafka)
    reader.subscribe(["orders", "refunds"])
    assert read(reader, 1) == ["a"]
    is_false(kafka, "group billing has no lag", "in orders-0")
    reader.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
    kafka.wait("group billing has no lag")
    kafka.produce("refunds", "b")
    is_false(kafka, "group billing has no lag", "lags by 1 in refunds-0")
    reader.close()


def test_conditions_rules_and_events_see_share_groups(kafka: Kafka) -> None:
    member = ShareConsumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "workers"})
    member.subscribe(["orders"])
    end = time.monotonic() + 60
    # A share group starts at the end of the log, when it first fetches.
    while not (received := member.poll(0.1)):
        assert time.monotonic() < end
        kafka.produce("orders", "job")
    kafka.wait("group workers has 1 member")
    is_false(kafka, "group workers has no lag", "in orders-0")
    fault = kafka.fault("ShareFetch topic=orders group=workers always observe")
    other = kafka.fault("ShareFetch topic=refunds always observe")
    offsets = [record.offset() for record in received]
    last = kafka.records("orders")[-1].offset
    while last not in offsets or fault.hits() < 3:
        assert time.monotonic() < end
        offsets += [record.offset() for record in member.poll(0.1)]
    member.commit_sync()
    kafka.wait("group workers has no lag")
    assert other.hits() == 0
    # It would join again at its next heartbeat.
    held = kafka.fault("ShareGroupHeartbeat group=workers always hold=gate")
    held.hits(at_least=1)
    kafka.do("expire-member group=workers")
    kafka.wait("group workers has 0 members")
    held.remove()
    member.close()


@pytest.mark.parametrize("nodes", [1, 3])
def test_compaction_keeps_the_last_record_of_each_key(kafka_lab: Lab, nodes: int) -> None:
    with kafka_lab.kafka(topics=["prices:1:compact"], nodes=nodes) as kafka:
        kafka.do("compact topic=prices")
        for key, value in [("a", "1"), ("b", "2"), ("a", "3"), ("b", None)]:
            kafka.produce("prices", value, key=key)
        kafka.do("compact topic=prices")
        assert [(record.offset, record.value) for record in kafka.records("prices")] == [(2, b"3"), (3, None)]
        kafka.do("move-leader topic=prices" if nodes > 1 else "compact topic=prices")
        assert values(kafka, "prices") == [b"3", None]
        kafka.produce("prices", "4", key="a")
        kafka.clock.forward("2d")
        kafka.do("compact topic=prices")
        kafka.wait("topic prices has exactly 1 record")
        kafka.snapshot()
        kafka.reset()
        assert values(kafka, "prices") == [b"4"]


def test_delete_records_beyond_the_end_deletes_all(kafka: Kafka) -> None:
    kafka.produce("orders", "a")
    kafka.do("delete-records topic=orders before=100")
    assert kafka.records("orders") == []


def test_delete_records_can_be_repeated(kafka: Kafka) -> None:
    kafka.produce("orders", "a", partition=0)
    kafka.produce("orders", "b", partition=0)
    for _ in range(2):
        kafka.do("delete-records topic=orders before=1")
        assert values(kafka, "orders") == [b"b"]


def test_an_event_that_finds_nothing_to_do_is_an_error(kafka: Kafka) -> None:
    for event, expected in [
        ("compact topic=orders", "cleanup.policy"),
        ("compact topic=prices partition=1", "no partition 1"),
        ("compact topic=missing", "unknown topic missing"),
        ("delete-records topic=orders before=5", "no records before offset 5"),
        ("delete-records topic=orders partition=3 before=5", "no partition 3"),
        ("disk-full for=1s node=9", "unknown node 9"),
        ("expire-member group=missing", "unknown group missing"),
        ("fence txn=missing", "unknown transactional id missing"),
        ("forget-offsets group=missing", "no committed offsets"),
        ("move-coordinator group=billing", "nodes=3"),
        ("rebalance group=missing", "unknown group missing"),
        ("recreate-topic topic=missing", "unknown topic missing"),
    ]:
        with pytest.raises(LabError, match=expected):
            kafka.do(event)


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_a_recreated_topic_keeps_its_replication_factor(kafka: Kafka) -> None:
    admin = AdminClient({"bootstrap.servers": kafka.bootstrap_servers})
    admin.create_topics([NewTopic("single", 2, 1)])["single"].result(60)
    kafka.do("recreate-topic topic=single")
    partitions = admin.list_topics(timeout=60).topics["single"].partitions
    assert [len(partition.replicas) for partition in partitions.values()] == [1, 1]


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_only_a_leader_that_exists_moves(kafka: Kafka) -> None:
    for event, expected in [("topic=missing", "unknown topic missing"), ("topic=orders partition=7", "no partition 7")]:
        with pytest.raises(LabError, match=expected):
            kafka.do(f"move-leader {event}")


def test_a_rule_that_this_cluster_cannot_apply_is_refused(kafka: Kafka) -> None:
    for rule, expected in [
        ("Produce node=2 cut", "matches no node"),
        ("Produce user=alice cut", "has no users"),
        ("Produce event='move-leader topic=orders'", "nodes=3"),
        ("Produce event='stop-node node=2'", "unknown node 2"),
    ]:
        with pytest.raises(LabError, match=expected):
            kafka.fault(rule)


@pytest.mark.parametrize("where", ["", "after"])
def test_hits_reports_an_event_that_failed(kafka: Kafka, where: str) -> None:
    fault = kafka.fault(f"Produce {where} event='recreate-topic topic=missing'")
    assert send(producer(kafka), "a") is None
    with pytest.raises(LabError, match="the event of rule 1 failed: unknown topic missing"):
        fault.hits(at_least=1)


def test_an_empty_fetch_does_not_use_up_corrupt(kafka: Kafka) -> None:
    fault = kafka.fault("Fetch topic=orders corrupt")
    fetches = kafka.fault("Fetch always observe")
    reader = consumer(kafka, check_crcs=True, fetch_wait_max_ms=10)
    reader.assign([TopicPartition("orders", 0, 0)])
    poll_until(reader, lambda: fetches.hits() >= 3)
    assert fault.hits() == 0
    kafka.produce("orders", "a")
    fails(reader, KafkaError._BAD_MSG)
    assert fault.hits() == 1
    reader.close()


def test_rules_select_admin_requests_by_group(kafka: Kafka) -> None:
    fault, other = (kafka.fault(f"DeleteGroups group={group} observe") for group in ("old", "other"))
    admin = AdminClient({"bootstrap.servers": kafka.bootstrap_servers})
    admin.delete_consumer_groups(["old"])["old"].exception(60)
    assert (fault.hits(), other.hits()) == (1, 0)


def test_unknown_fields_and_wrong_types_are_refused_by_name(kafka: Kafka, kafka_lab: Lab) -> None:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for path, body, expected in [
        ("snapshots", {"nmae": "base"}, "nmae"),
        ("reset", {"like_a_restore": "true"}, "like_a_restore"),
        ("events", {"event": "compact topic=prices", "partition": 0}, "partition"),
        ("release", {"hold": 1}, "hold"),
        ("clock", {"clock": "stop", "sessions": "expire"}, "sessions"),
        ("wait", {"for": "group g is dead", "timeout": "1s"}, "timeout"),
        ("wait?timout=1s", "group g is dead", "timout"),
        ("requests?last=many", None, "last"),
        ("faults/1/hits?at_least=1", None, "at_least"),
        ("faults", {"api": "Produce", "cut": True, "topic": ["a"]}, "topic"),
        ("topics/orders/records", {"records": {"value": "a"}}, "records"),
    ]:
        data = None if body is None else json.dumps(body).encode()
        with pytest.raises(urllib.error.HTTPError) as refusal:
            opener.open(f"{kafka_lab.url}/lab/clusters/{kafka.name}/{path}", data)
        assert refusal.value.code == 400 and expected in json.load(refusal.value)["error"], path
