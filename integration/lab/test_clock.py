"""The time of a cluster, which a test stops and moves."""

import time
from collections.abc import Callable
from contextlib import closing
from datetime import timedelta, timezone
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition

from klamm import Kafka, Lab, LabError


def until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not is_done():
        assert time.monotonic() < deadline


def write(kafka: Kafka, *timestamps: int) -> None:
    """Writes one batch to `orders`. For 0, the producer takes the time of its own clock."""
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "linger.ms": 1000})
    errors: list[object] = []
    for timestamp in timestamps:
        producer.produce("orders", "a", timestamp=timestamp, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert errors == [None] * len(timestamps)


def timestamps(kafka: Kafka, count: int) -> list[int]:
    with closing(Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "reader"})) as reader:
        reader.assign([TopicPartition("orders", 0, 0)])
        return [record.timestamp()[1] for record in reader.consume(count, 60)]


def now_ms(kafka: Kafka) -> int:
    return round(kafka.clock.now().timestamp() * 1000)


@pytest.mark.kafka(seed="orders.yaml")
def test_a_week_passes_at_once(kafka: Kafka) -> None:
    kafka.clock.stop()
    began = kafka.clock.now()
    happened = kafka.clock.forward("8d")
    assert {"group billing removed with its offsets", "3 records removed from topic orders"} <= set(happened), happened
    assert kafka.clock.now() - began == timedelta(days=8)
    later = began + timedelta(days=9)
    kafka.clock.to(later.isoformat(timespec="milliseconds"))
    assert kafka.clock.now() == later
    kafka.clock.go()
    kafka.snapshot()
    kafka.clock.forward("30d")
    kafka.reset()
    assert later <= kafka.clock.now() < later + timedelta(days=1)
    with pytest.raises(LabError, match="the clock cannot move backward"):
        kafka.clock.to("2000-01-01T00:00:00Z")
    with pytest.raises(LabError, match="invalid clock command"):
        kafka.clock.forward("")


@pytest.mark.kafka(topics=["orders"])
def test_a_jump_reports_a_transaction_that_began_in_the_same_millisecond(kafka: Kafka) -> None:
    kafka.clock.stop()
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "payments"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("orders", "a")
    assert producer.flush(60) == 0
    assert kafka.clock.forward("1h") == ["transaction payments aborted"]


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_jump_has_the_same_result_each_time(kafka_lab: Lab, nodes: int) -> None:
    for _ in range(3):
        with kafka_lab.kafka(nodes=nodes, topics=["orders"]) as kafka:
            write(kafka, 0, 0)
            producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "transactional.id": "payments"})
            producer.init_transactions(60)
            producer.begin_transaction()
            producer.produce("orders", "b")
            assert producer.flush(60) == 0
            # The fourth offset is the marker of the transaction.
            assert kafka.clock.forward("8d") == ["4 records removed from topic orders", "transaction payments aborted"]


@pytest.mark.kafka(topics=["orders:1:retention.ms=3600000"])
def test_retention_does_not_depend_on_the_last_periodic_check(kafka: Kafka) -> None:
    kafka.clock.stop()
    write(kafka, 0)
    assert kafka.clock.forward("1h") == []
    assert kafka.clock.forward("1ms") == ["1 record removed from topic orders"]


@pytest.mark.kafka(topics=["orders"])
def test_copied_and_explicit_timestamps_are_not_moved(kafka: Kafka) -> None:
    kafka.clock.forward("2h")
    began = now_ms(kafka)
    write(kafka, 0)
    [first] = timestamps(kafka, 1)
    # The two clocks are read one after the other.
    assert began - 1000 <= first <= now_ms(kafka) + 1000
    kafka.clock.stop()
    write(kafka, first, 0, 1_700_000_000_000, now_ms(kafka))
    assert timestamps(kafka, 5) == [first, first, now_ms(kafka), 1_700_000_000_000, now_ms(kafka)]


@pytest.mark.kafka(topics=["orders"])
@pytest.mark.parametrize("stops", [False, True])
def test_a_timestamp_that_is_copied_from_just_before_a_jump_is_not_moved(kafka: Kafka, stops: bool) -> None:
    if stops:
        kafka.clock.stop()
    write(kafka, 0)
    [first] = kafka.records("orders")
    kafka.clock.forward("2h")
    write(kafka, first.timestamp, 0)
    _, copy, new = kafka.records("orders")
    assert copy.timestamp == first.timestamp <= new.timestamp - 7_000_000


@pytest.mark.kafka(topics=["orders"])
def test_times_of_produce_and_seed_are_stored_even_if_they_are_the_real_present(kafka: Kafka, tmp_path: Path) -> None:
    kafka.clock.forward("2h")
    kafka.clock.stop()
    kafka.produce("orders", "a", time="-2h")
    kafka.produce("orders", "b")
    (tmp_path / "seed.yaml").write_text("topics: { seeded: { records: [{ time: -2h }, {}] } }")
    kafka.seed(tmp_path / "seed.yaml")
    for topic in ("orders", "seeded"):
        assert [now_ms(kafka) - record.timestamp for record in kafka.records(topic)] == [7_200_000, 0]


@pytest.mark.kafka(topics=["orders:2"])
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("topic", ["orders", "^ord.*"])
def test_consumers_share_partitions_while_the_clock_stands(kafka: Kafka, protocol: str, topic: str) -> None:
    kafka.clock.stop()
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "billing", "group.protocol": protocol}
    if protocol == "classic":
        settings["heartbeat.interval.ms"] = "100"
    with closing(Consumer(settings)) as first, closing(Consumer(settings)) as second:

        def assigned() -> list[int]:
            assert first.poll(0.01) is None and second.poll(0.01) is None
            return [len(first.assignment()), len(second.assignment())]

        first.subscribe([topic])
        until(lambda: assigned() == [2, 0])
        second.subscribe([topic])
        until(lambda: assigned() == [1, 1])
        assert kafka.clock.forward("1d") == []
        # Just below the session timeout.
        assert kafka.clock.forward("44999ms") == kafka.clock.forward("1s sessions=expire") == []


@pytest.mark.kafka(topics=["orders"])
def test_a_second_member_of_a_share_group_gets_records_while_the_clock_stands(kafka: Kafka) -> None:
    kafka.clock.stop()
    settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "workers"}
    for _ in range(2):
        with closing(ShareConsumer(settings)) as member:
            member.subscribe(["orders"])

            def receives(member: ShareConsumer = member) -> bool:
                write(kafka, 0)
                return len(member.poll(0.2)) > 0

            until(receives)


def test_a_member_that_rejoins_at_once_is_reported_as_expired(kafka_lab: Lab) -> None:
    quick = {"group.consumer.min.heartbeat.interval.ms": 1, "group.consumer.heartbeat.interval.ms": 1}
    # Retention over many partitions gives the member time to rejoin before the jump reports.
    with kafka_lab.kafka(topics=["orders:1000"], config=quick) as kafka:
        settings = {"bootstrap.servers": kafka.bootstrap_servers, "group.id": "g", "group.protocol": "consumer"}
        with closing(Consumer(settings)) as reader:
            reader.subscribe(["missing"])
            for _ in range(3):
                kafka.wait("group g has 1 member")
                assert kafka.clock.forward("1m sessions=expire") == ["1 member removed from group g"]


def test_a_clock_that_stands_in_a_snapshot_stands_after_a_reset_and_in_a_fork(kafka: Kafka, kafka_lab: Lab) -> None:
    kafka.clock.stop()
    stopped_at = kafka.clock.now()
    kafka.snapshot()
    kafka.clock.go()
    kafka.clock.forward("1d")
    kafka.reset()
    with kafka_lab.kafka(from_snapshot=kafka.name) as fork:
        assert [kafka.clock.now(), fork.clock.now()] == [stopped_at, stopped_at]


def test_the_clock_takes_the_types_of_python(kafka: Kafka) -> None:
    kafka.clock.stop()
    later = kafka.clock.now() + timedelta(days=2, milliseconds=5)
    kafka.clock.forward(timedelta(days=2, milliseconds=5))
    assert kafka.clock.now() == later
    later += timedelta(hours=1)
    kafka.clock.to(later.astimezone(timezone(timedelta(hours=-5))))
    assert kafka.clock.now() == later
