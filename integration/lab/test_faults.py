"""What is hard to provoke in a real cluster: each situation with a real client (librdkafka by confluent-kafka)."""

import contextlib
import socket
import struct
import threading
import time
from collections.abc import Callable
from typing import Any

import pytest
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]

from klamm import Kafka, Lab, LabError

pytestmark = pytest.mark.kafka(topics=["orders"])


def producer(kafka: Kafka, **settings: object) -> Producer:
    names = {name if name.endswith("_cb") else name.replace("_", "."): value for name, value in settings.items()}
    quick = {"linger.ms": 0, "retry.backoff.ms": 10, "reconnect.backoff.ms": 10, "reconnect.backoff.max.ms": 50}
    return Producer({"bootstrap.servers": kafka.bootstrap_servers, **quick, **names})


def send(sender: Producer, value: str, topic: str = "orders", partition: int = 0) -> KafkaError | None:
    """Writes a record and returns its error."""
    outcome: list[KafkaError | None] = []

    def delivered(error: KafkaError | None, _: Message) -> None:
        outcome.append(error)

    sender.produce(topic, value=value, partition=partition, on_delivery=delivered)
    assert sender.flush(60) == 0
    return outcome[0]


def consumer(kafka: Kafka, **settings: object) -> Consumer:
    names = {name if name.endswith("_cb") else name.replace("_", "."): value for name, value in settings.items()}
    defaults = {
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 100,
        "retry.backoff.ms": 10,
        "reconnect.backoff.ms": 10,
        "reconnect.backoff.max.ms": 50,
    }
    return Consumer({"bootstrap.servers": kafka.bootstrap_servers, **defaults, **names})


def read(reader: Consumer, count: int, seconds: float = 60.0) -> list[str]:
    """Reads so many records. Errors that clients get over are ignored."""
    found: list[str] = []
    end = time.monotonic() + seconds
    while len(found) < count:
        assert time.monotonic() < end, f"only {found} came"
        message = reader.poll(0.1)
        if message is not None and message.error() is None:
            value = message.value()
            assert value is not None
            found.append(value.decode())
    return found


def poll_until(reader: Consumer, done: Callable[[], bool]) -> None:
    end = time.monotonic() + 60
    while not done():
        assert time.monotonic() < end, "waited too long"
        reader.poll(0.05)


def fails(reader: Consumer, code: int) -> None:
    """Reads until the client reports this error. It does so once."""
    end = time.monotonic() + 60
    while time.monotonic() < end:
        message = reader.poll(0.1)
        error = message.error() if message is not None else None
        if error is not None and error.code() == code:
            return
    pytest.fail(f"there was no error {code}")


def values(kafka: Kafka, count: int) -> list[str]:
    """Everything in the topic, read without a group."""
    reader = consumer(kafka, group_id="checks")
    reader.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
    found = read(reader, count)
    reader.close()
    return found


def test_a_lost_answer_doubles_the_record_of_a_producer_without_idempotence(kafka: Kafka) -> None:
    fault = kafka.fault("Produce topic=orders after cut")
    assert send(producer(kafka, acks="all", enable_idempotence=False), "a") is None
    assert fault.hits() == 1
    assert values(kafka, 2) == ["a", "a"]


def test_no_pipelined_request_starts_after_a_cut(kafka: Kafka) -> None:
    fault = kafka.fault("Produce always cut")
    # Produce version 3 without a client id and without topics.
    request = struct.pack(">hhihhhii", 0, 3, 1, -1, -1, 1, 1000, 0)
    host, port = kafka.bootstrap_servers.rsplit(":", 1)
    with socket.create_connection((host, int(port))) as connection, contextlib.suppress(ConnectionResetError):
        connection.sendall((struct.pack(">i", len(request)) + request) * 10)
        assert connection.recv(1) == b""
    assert fault.hits() == 1


def test_a_lost_answer_changes_nothing_for_an_idempotent_producer(kafka: Kafka) -> None:
    kafka.fault("Produce topic=orders after cut")
    sender = producer(kafka, enable_idempotence=True)
    assert send(sender, "a") is None and send(sender, "b") is None
    assert values(kafka, 2) == ["a", "b"]


def test_a_commit_whose_answer_is_lost_has_happened(kafka: Kafka) -> None:
    sender = producer(kafka, transactional_id="payments")
    sender.init_transactions(60)
    sender.begin_transaction()
    sender.produce("orders", value="a")
    fault = kafka.fault("EndTxn txn=payments after cut")
    sender.commit_transaction(60)
    assert fault.hits() == 1
    kafka.wait("transaction payments is over")
    assert values(kafka, 1) == ["a"]


def test_a_sequence_out_of_order_is_fatal_for_librdkafka(kafka: Kafka) -> None:
    sender = producer(kafka, enable_idempotence=True)
    assert send(sender, "a") is None
    kafka.fault("Produce topic=orders always error=OUT_OF_ORDER_SEQUENCE_NUMBER")
    # The client raises fatal errors wherever it is called next, here within a callback.
    with pytest.raises((KafkaException, SystemError)):
        send(sender, "b")


def test_a_record_times_out_in_flight(kafka: Kafka) -> None:
    sender = producer(kafka, enable_idempotence=False, message_timeout_ms=1000, request_timeout_ms=900)
    sender.list_topics("orders", timeout=60)
    fault = kafka.fault("Produce topic=orders always hang")
    error = send(sender, "b")
    assert error is not None and error.code() == KafkaError._MSG_TIMED_OUT
    fault.remove()


def test_a_fenced_producer_cannot_commit(kafka: Kafka) -> None:
    sender = producer(kafka, transactional_id="payments")
    sender.init_transactions(60)
    sender.begin_transaction()
    sender.produce("orders", value="a")
    sender.flush(60)
    kafka.fault("EndTxn txn=payments event='fence txn=payments'")
    with pytest.raises(KafkaException) as failure:
        sender.commit_transaction(60)
    assert failure.value.args[0].code() in (KafkaError._FENCED, KafkaError.PRODUCER_FENCED)


def test_a_transaction_waits_for_the_one_before(kafka: Kafka) -> None:
    fault = kafka.fault("AddPartitionsToTxn times=3 error=CONCURRENT_TRANSACTIONS")
    sender = producer(kafka, transactional_id="payments")
    sender.init_transactions(60)
    sender.begin_transaction()
    sender.produce("orders", value="a")
    sender.commit_transaction(60)
    assert fault.hits() == 3
    assert values(kafka, 1) == ["a"]


def joined(kafka: Kafka, **settings: object) -> Consumer:
    reader = consumer(kafka, **settings)
    reader.subscribe(["orders"])
    poll_until(reader, lambda: bool(reader.assignment()))
    return reader


def test_a_rebalance_comes_in_the_middle_of_a_commit(kafka: Kafka) -> None:
    assert send(producer(kafka), "a") is None
    reader = joined(kafka)
    assert read(reader, 1) == ["a"]
    kafka.fault("OffsetCommit group=billing event='rebalance group=billing'")
    # Until the members have joined again, brokers take commits of the old generation.
    reader.commit(asynchronous=False)
    poll_until(reader, lambda: any("REBALANCE_IN_PROGRESS" in request["errors"] for request in kafka.requests()))
    assert send(producer(kafka), "b") is None
    assert read(reader, 1) == ["b"]
    reader.close()


def test_a_member_is_thrown_out_while_it_works(kafka: Kafka) -> None:
    assert send(producer(kafka), "a") is None
    reader = joined(kafka, client_id="slow")
    assert read(reader, 1) == ["a"]
    kafka.fault("OffsetCommit group=billing event='expire-member group=billing client=slow'")
    with pytest.raises(KafkaException) as failure:
        reader.commit(asynchronous=False)
    assert failure.value.args[0].code() == KafkaError.UNKNOWN_MEMBER_ID
    assert read(reader, 1) == ["a"]
    reader.close()


def test_the_coordinator_is_loading(kafka: Kafka) -> None:
    fault = kafka.fault("JoinGroup,SyncGroup group=billing times=2 error=COORDINATOR_LOAD_IN_PROGRESS")
    reader = joined(kafka)
    assert fault.hits() == 2
    reader.close()


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_the_coordinator_moves(kafka: Kafka) -> None:
    reader = joined(kafka)
    # librdkafka does not repeat an OffsetFetch that gets NOT_COORDINATOR, and then never starts to fetch.
    kafka.produce("orders", "first")
    assert read(reader, 1) == ["first"]
    # Where a commit meets the move, librdkafka marks the new coordinator dead until the session is over.
    assert kafka.fault("Heartbeat group=billing event='move-coordinator group=billing'").hits(at_least=1) == 1
    assert send(producer(kafka), "a") is None
    assert read(reader, 1) == ["a"]
    kafka.wait("group billing has 1 member")
    reader.close()


def test_committed_offsets_are_forgotten(kafka: Kafka) -> None:
    send(producer(kafka), "a")
    for _ in range(2):
        reader = joined(kafka)
        assert read(reader, 1) == ["a"]
        reader.commit(asynchronous=False)
        reader.close()
        kafka.do("forget-offsets group=billing")
    # A setup step does not know whether offsets are left.
    kafka.do("forget-offsets group=billing")


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_a_leader_moves_under_a_producer(kafka: Kafka) -> None:
    sender = producer(kafka, enable_idempotence=True)
    kafka.fault("Produce topic=orders skip=3 event='move-leader topic=orders'")
    expected = [str(number) for number in range(10)]
    assert [send(sender, value) for value in expected] == [None] * 10
    assert values(kafka, 10) == expected


@pytest.mark.kafka(topics=["orders"], nodes=3)
def test_a_broker_restarts(kafka: Kafka) -> None:
    sender = producer(kafka, enable_idempotence=True)
    assert send(sender, "a") is None
    kafka.do("stop-node node=1")
    assert send(sender, "b") is None
    kafka.do("start-node node=1")
    assert send(sender, "c") is None
    assert values(kafka, 3) == ["a", "b", "c"]


def test_an_offset_is_out_of_range(kafka: Kafka) -> None:
    sender = producer(kafka)
    for number in range(10):
        assert send(sender, str(number)) is None
    kafka.fault("Fetch topic=orders event='delete-records topic=orders before=7'")
    reader = consumer(kafka)
    reader.assign([TopicPartition("orders", 0, 0)])
    assert read(reader, 3) == ["7", "8", "9"]
    reader.close()


def test_a_topic_is_deleted_and_made_again(kafka: Kafka) -> None:
    sender = producer(kafka, topic_metadata_refresh_interval_ms=100)
    assert send(sender, "old") is None
    kafka.do("recreate-topic topic=orders")
    assert send(sender, "new") is None
    assert values(kafka, 1) == ["new"]


def test_too_few_replicas_are_in_sync(kafka: Kafka) -> None:
    fault = kafka.fault("Produce topic=orders times=3 error=NOT_ENOUGH_REPLICAS")
    assert send(producer(kafka), "a") is None
    assert fault.hits() == 3
    assert values(kafka, 1) == ["a"]


def test_too_few_replicas_yet_written(kafka: Kafka) -> None:
    kafka.fault("Produce topic=orders after error=NOT_ENOUGH_REPLICAS_AFTER_APPEND")
    assert send(producer(kafka, enable_idempotence=False), "a") is None
    assert values(kafka, 2) == ["a", "a"]


def test_an_admin_call_times_out_and_is_done(kafka: Kafka) -> None:
    kafka.fault("CreateTopics topic=late after error=REQUEST_TIMED_OUT")
    admin = AdminClient({"bootstrap.servers": kafka.bootstrap_servers})
    with pytest.raises(KafkaException) as failure:
        admin.create_topics([NewTopic("late", 1)])["late"].result(60)
    assert failure.value.args[0].code() == KafkaError.REQUEST_TIMED_OUT
    with pytest.raises(KafkaException) as failure:
        admin.create_topics([NewTopic("late", 1)])["late"].result(60)
    assert failure.value.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS


def test_a_broker_is_slow(kafka: Kafka) -> None:
    sender = producer(kafka)
    assert send(sender, "a") is None
    fault = kafka.fault("Produce topic=orders delay=300ms")
    began = time.monotonic()
    assert send(sender, "b") is None
    assert time.monotonic() - began >= 0.3
    assert fault.hits() == 1


def test_a_connection_is_half_open(kafka: Kafka) -> None:
    fault = kafka.fault("* client=lonely always hang")
    lonely = AdminClient({"bootstrap.servers": kafka.bootstrap_servers, "client.id": "lonely"})
    with pytest.raises(KafkaException):
        lonely.list_topics(timeout=1)
    AdminClient({"bootstrap.servers": kafka.bootstrap_servers, "client.id": "other"}).list_topics(timeout=60)
    fault.remove()


def test_a_client_is_cut_off_for_a_time(kafka: Kafka) -> None:
    sender = producer(kafka, client_id="far")
    assert send(sender, "a") is None
    began = time.monotonic()
    kafka.fault("* client=far for=500ms cut")
    assert send(sender, "b") is None
    # A slow machine only makes it longer.
    assert time.monotonic() - began >= 0.49


def test_a_quota_holds_back(kafka: Kafka) -> None:
    throttled: list[float] = []
    settings: dict[str, Any] = {"throttle_cb": lambda event: throttled.append(event.throttle_time)}
    sender = producer(kafka, **settings)
    assert send(sender, "a") is None
    kafka.fault("Produce topic=orders throttle=200ms")
    assert send(sender, "b") is None
    if not throttled:
        sender.poll(60)
    assert throttled and throttled[0] == pytest.approx(0.2)


def test_the_disk_is_full(kafka: Kafka) -> None:
    sender = producer(kafka)
    assert send(sender, "a") is None
    end = time.monotonic() + 60
    # On a slow machine, the disk may have room again before the record arrives.
    while not any("KAFKA_STORAGE_ERROR" in request["errors"] for request in kafka.requests(last=1000)):
        assert time.monotonic() < end
        kafka.do("disk-full for=700ms")
        assert send(sender, "b") is None


def test_a_right_is_withdrawn(kafka: Kafka) -> None:
    assert send(producer(kafka), "a") is None
    reader = consumer(kafka)
    reader.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
    assert read(reader, 1) == ["a"]
    kafka.fault("Fetch topic=orders always error=TOPIC_AUTHORIZATION_FAILED")
    fails(reader, KafkaError.TOPIC_AUTHORIZATION_FAILED)
    reader.close()


def test_a_record_has_a_wrong_checksum(kafka: Kafka) -> None:
    assert send(producer(kafka), "a") is None
    fault = kafka.fault("Fetch topic=orders times=2 corrupt")
    reader = consumer(kafka, check_crcs=True)
    reader.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
    fails(reader, KafkaError._BAD_MSG)
    assert fault.hits() >= 1
    reader.close()


def test_a_topic_has_no_leader_yet(kafka: Kafka) -> None:
    fault = kafka.fault("Metadata topic=orders times=3 error=LEADER_NOT_AVAILABLE")
    assert send(producer(kafka, topic_metadata_refresh_fast_interval_ms=20), "a") is None
    assert fault.hits() >= 1


def test_requests_are_held_and_released(kafka: Kafka) -> None:
    fault = kafka.fault("Produce topic=orders hold=gate")
    sent = threading.Event()

    def write() -> None:
        assert send(producer(kafka), "a") is None
        sent.set()

    writer = threading.Thread(target=write)
    writer.start()
    fault.hits(at_least=1)
    assert not sent.is_set()
    kafka.release("gate")
    writer.join(60)
    assert sent.is_set()


@pytest.mark.kafka(topics=["orders", "other"])
def test_an_error_for_one_topic_leaves_the_rest_of_a_request(kafka: Kafka) -> None:
    kafka.fault("CreateTopics topic=bad error=POLICY_VIOLATION")
    admin = AdminClient({"bootstrap.servers": kafka.bootstrap_servers})
    created = admin.create_topics([NewTopic("good", 1), NewTopic("bad", 1)])
    assert created["good"].result(60) is None
    with pytest.raises(KafkaException):
        created["bad"].result(60)


def test_wrong_words_are_explained(kafka: Kafka) -> None:
    for call, expected in [
        (lambda: kafka.fault("Produce error=REBALANCE_IN_PROGRESS"), "Produce never returns"),
        (lambda: kafka.fault("Fetch topci=a cut"), "unknown keyword topci"),
        (lambda: kafka.do("explode"), "unknown event explode"),
        (lambda: kafka.do("move-leader topic=orders"), "nodes=3"),
        (lambda: kafka.wait("world peace"), "invalid condition"),
        (lambda: kafka.wait("topic orders has exactly 5 records", timeout=0.05), "topic orders has 0 records"),
        (lambda: kafka.release("nothing"), "no rule has hold=nothing"),
    ]:
        with pytest.raises(LabError, match=expected):
            call()


def test_clusters_know_nothing_of_each_other(kafka: Kafka, kafka_lab: Lab) -> None:
    assert send(producer(kafka), "a") is None
    with kafka_lab.kafka(topics=["orders"]) as other:
        other.wait("topic orders has exactly 0 records")
        assert other.bootstrap_servers != kafka.bootstrap_servers
        name = other.name
    with pytest.raises(LabError, match=f"unknown cluster {name}"):
        other.requests()


def test_a_batch_that_rules_reject_twice_is_stored_before_its_successor(kafka: Kafka) -> None:
    kafka.fault("Produce error=NOT_ENOUGH_REPLICAS")
    kafka.fault("Produce skip=1 error=NOT_ENOUGH_REPLICAS")
    sender = producer(kafka, enable_idempotence=True, batch_num_messages=1)
    for value in "ab":
        sender.produce("orders", value)
    assert sender.flush(60) == 0
    assert [record.value for record in kafka.records("orders")] == [b"a", b"b"]


@pytest.mark.parametrize("rule", ["Fetch client=billing always hang", "Fetch topic=orders always after hold=late"])
def test_a_new_rule_applies_to_a_consumer_that_is_waiting(kafka: Kafka, rule: str) -> None:
    kafka.produce("orders", "a")
    fetches = kafka.fault("Fetch client=billing always observe")
    reader = consumer(kafka, client_id="billing", fetch_wait_max_ms=50000, socket_timeout_ms=60000)
    reader.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
    assert read(reader, 1) == ["a"]
    fetches.hits(at_least=2)
    # The waiting fetch ends, and the rule meets the next one although no record has arrived.
    kafka.fault(rule)
    fetches.hits(at_least=3)
    kafka.produce("orders", "b")
    assert reader.poll(0.1) is None
    kafka.clear_faults()
    assert read(reader, 1) == ["b"]
    reader.close()


def produce_nothing(kafka: Kafka, acks: int) -> bytes:
    """Returns the response to a Produce request with empty batches for partitions 0 and 1 of `orders`."""
    request = struct.pack(">hhihhhiih6s5i", 0, 3, 1, -1, -1, acks, 1000, 1, 6, b"orders", 2, 0, 0, 1, 0)
    with socket.create_connection(("127.0.0.1", int(kafka.bootstrap_servers.split(":")[1])), 60) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return connection.recv(1000)


def test_an_error_for_one_partition_has_the_shape_of_a_real_one(kafka: Kafka) -> None:
    kafka.fault("Produce partition=1 always error=NOT_LEADER_OR_FOLLOWER")
    assert produce_nothing(kafka, acks=1).count(b"orders") == 1
    kafka.clear_faults()
    kafka.fault("Produce always error=NOT_LEADER_OR_FOLLOWER")
    assert produce_nothing(kafka, acks=0) == b""


def test_a_topic_whose_metadata_fails_is_not_created(kafka: Kafka) -> None:
    kafka.fault("Metadata topic=new always error=TOPIC_AUTHORIZATION_FAILED")
    assert producer(kafka).list_topics("new", 60).topics["new"].error is not None
    with pytest.raises(LabError, match="unknown topic new"):
        kafka.records("new")


def test_a_producer_is_fenced_under_a_low_limit_for_transaction_timeouts(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(config={"transaction.max.timeout.ms": "30000"}) as kafka:
        sender = producer(kafka, transactional_id="payments", transaction_timeout_ms=30000)
        sender.init_transactions(60)
        kafka.do("fence txn=payments")
