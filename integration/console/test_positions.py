"""Every view tells the same of real consumers, while the lab's clock runs through eleven minutes."""

import json
import re
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace

import pytest
from confluent_kafka import OFFSET_BEGINNING, AcknowledgeType, Consumer, KafkaError, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import TIMEOUT, Node, until
from scenes import diagnoses, empty_broker

PARTITIONS = 2
BACKLOG = 40
ROUND_SECONDS = 55
ROUNDS = 12


def lab(node: Node, path: str, line: str) -> int:
    return node.request(f"/lab/clusters/main/{path}", line).status


def three_nodes(lab_node: Node, **more: object) -> Node:
    """Creates the cluster "shop" in the lab."""
    settings = {"name": "shop", "nodes": 3, "keep": True, **more}
    created = json.loads(lab_node.request("/lab/clusters", json.dumps(settings)).text)
    return replace(lab_node, bootstrap=created["bootstrap_servers"])


def stuck_groups(node: Node) -> set[str]:
    return set(re.findall(r"([\w-]+) at offset \d+ of", node.tool("doctor")))


def exported(node: Node) -> tuple[dict[str, int], int]:
    """The lag of each group, and the number of problems that the alert on stuck groups sees."""
    text = node.request("/metrics").text
    lags: dict[str, int] = {}
    for group, lag in re.findall(r'^kafka_consumergroup_lag\{consumergroup="([^"]+)".* (\d+)$', text, re.MULTILINE):
        lags[group] = lags.get(group, 0) + int(lag)
    return lags, int(re.findall(r'^klamm_problems\{kind="stuck_group".* (\d+)$', text, re.MULTILINE)[0])


def assert_views(node: Node, lags: dict[str, int], failing: set[str], seconds: int) -> None:
    """The failing groups have waited for `seconds`, and for the little real time that the test takes."""
    until(lambda: exported(node)[0], lambda found: found == lags)
    assert {row["id"]: row["lag"] for row in node.get("/groups")["groups"]} == lags
    for group, lag in lags.items():
        assert node.get(f"/groups/{group}")["lag"] == lag, group
        if group not in failing or seconds >= 60:
            assert ("stuck_partition" in diagnoses(node, group)) == (group in failing), (group, seconds)

    named = stuck_groups(node)
    assert named <= failing
    if seconds >= 600:
        assert (named, exported(node)[1]) == (failing, 1)


def assert_charts(node: Node, lags: dict[str, int]) -> None:
    def last_points() -> dict[str, int]:
        return {row["id"]: row["lag_history"][-1][1] for row in node.get("/groups")["groups"] if row["lag_history"]}

    until(last_points, lambda found: found == lags)


@dataclass
class Application:
    """A consumer that commits each record, as some do: the offset after it, which may be that of a marker."""

    consumer: Consumer
    # Where it starts in each partition.
    starts: list[int]
    # The offset in partition 0 on which it fails.
    fails_at: int | None = None
    # As librdkafka does with a backlog, it stays in partition 0 while the other one waits.
    drains_one: bool = False
    received: dict[int, list[int]] = field(default_factory=lambda: {index: [] for index in range(PARTITIONS)})

    def poll(self) -> None:
        for record in self.consumer.consume(500, 0.02):
            assert record.error() is None, record.error()
            self.received[record.partition()].append(record.offset())

    def process(self, last_offsets: list[int], limit: int | None = None) -> None:
        """Receives the records up to these offsets, and processes up to `limit` of each partition."""
        for partition, last in enumerate(last_offsets):
            queue = self.received[partition]
            until(lambda queue=queue, last=last: self.poll() or last in queue)
            if partition == 0 and self.fails_at is not None:
                queue = [offset for offset in queue if offset < self.fails_at]
            if partition > 0 and self.drains_one:
                continue
            if done := queue[:limit]:
                self.consumer.commit(offsets=[TopicPartition("orders", partition, done[-1] + 1)], asynchronous=False)
                if limit:
                    del self.received[partition][:limit]


def readable_offsets(auditor: Consumer, partition: int) -> tuple[list[int], int]:
    """Reads a partition as a client does, and returns the offsets of its records and its end."""
    auditor.assign([TopicPartition("orders", partition, OFFSET_BEGINNING)])
    offsets = []
    while not (record := auditor.poll(TIMEOUT)).error():
        offsets.append(record.offset())
    assert record.error().code() == KafkaError._PARTITION_EOF
    return offsets, record.offset()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_healthy_slow_failing_and_absent_consumers(protocol):
    with empty_broker() as node, ExitStack() as stack:
        node.seed(topics={"orders": PARTITIONS}, groups={"absent": {"orders": "start"}})
        producer = node.producer("shop", transactional_id="shop")
        producer.init_transactions(TIMEOUT)

        def connect(group: str, **config: object) -> Consumer:
            base = {"group.id": group, "client.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 20}
            return stack.enter_context(closing(Consumer({**node.client_config(), **base, **config})))

        def write(count: int, commits: bool = True) -> None:
            producer.begin_transaction()
            for number in range(count * PARTITIONS):
                producer.produce("orders", "x", partition=number % PARTITIONS)
            producer.flush(TIMEOUT)
            (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT)
            assert lab(node, "wait", "transaction shop is over") == 204

        def start(
            group: str, topic: str = "orders", reset: str = "earliest", fails_at: int | None = None
        ) -> Application:
            consumer = connect(group, **{"group.protocol": protocol, "auto.offset.reset": reset})
            consumer.subscribe([topic])
            return Application(consumer, [BACKLOG + 1 if reset == "latest" else 0] * PARTITIONS, fails_at)

        write(BACKLOG)
        applications = {
            "healthy": start("healthy"),
            "slow": start("slow"),
            "draining": replace(start("draining"), drains_one=True),
            "latest": start("latest", reset="latest"),
            "failing": start("failing", fails_at=7),
            "failing-first": start("failing-first", fails_at=0),
            "failing-pattern": start("failing-pattern", topic="^ord.*", fails_at=7),
        }
        failing = {group for group, application in applications.items() if application.fails_at is not None}
        for group, application in applications.items():
            application.poll()
            fetches = f"/lab/clusters/main/requests?client={group}"
            until(lambda one=application, path=fetches: one.poll() or '"Fetch"' in node.request(path).text)
        auditor = connect("auditor", **{"enable.partition.eof": True})
        absent = connect("absent")

        for number in range(ROUNDS):
            # Bursts, between which only markers and aborted records arrive.
            if number > 2:
                write(30 if number % 4 == 0 else 1, commits=number % 2 == 0)
            if number == 9:
                assert lab(node, "events", "delete-records topic=orders partition=1 before=5") == 204

            logs = [readable_offsets(auditor, partition) for partition in range(PARTITIONS)]
            last_offsets = [offsets[-1] for offsets, _ in logs]
            lags = {}
            for group, application in [*applications.items(), ("absent", Application(absent, [0] * PARTITIONS))]:
                if group != "absent" and last_offsets[0] >= application.starts[0]:
                    application.process(last_offsets, 1 if group in ("slow", "draining") else None)
                partitions = [TopicPartition("orders", partition) for partition in range(PARTITIONS)]
                commits = application.consumer.committed(partitions, TIMEOUT)
                lags[group] = 0
                for commit, begin, (offsets, end) in zip(commits, application.starts, logs, strict=True):
                    position = commit.offset if commit.offset >= 0 else begin
                    lags[group] += end - next((offset for offset in offsets if offset >= position), end)

            assert lags["healthy"] == lags["latest"] == 0 < lags["slow"]
            assert_views(node, lags, failing, number * ROUND_SECONDS)
            for group in lags.keys() - {"latest"}:
                assert (lab(node, "wait?timeout=0s", f"group {group} has no lag") == 204) == (lags[group] == 0), group
            if number < ROUNDS - 1:
                assert lab(node, "clock", f"forward {ROUND_SECONDS}s") == 200

        assert_charts(node, lags)
        members = {row["id"]: row["member_count"] for row in node.get("/groups")["groups"]}
        assert members == {**dict.fromkeys(applications, 1), "absent": 0}
        for row in node.get("/groups/slow")["partitions"]:
            assert [(member["client_id"], member["host"]) for member in row["members"]] == [("slow", "127.0.0.1")]


def test_a_consumer_that_hangs_before_its_first_commit_is_stuck_and_one_that_stops_is_not():
    with empty_broker() as node, ExitStack() as stack:
        node.seed(topics={"orders": 1})
        producer = node.producer("shop")
        producer.produce("orders", "x")
        assert producer.flush(TIMEOUT) == 0

        def members() -> dict[str, int]:
            return {row["id"]: row["member_count"] for row in node.get("/groups")["groups"]}

        for group in ("stopped", "static", "hanging"):
            config = {"group.id": group, "client.id": group, "auto.offset.reset": "earliest"}
            config |= {"enable.auto.commit": False, "session.timeout.ms": 6000, "max.poll.interval.ms": 6000}
            if group == "static":
                config |= {"group.instance.id": "a", "session.timeout.ms": 1800000, "max.poll.interval.ms": 1800000}
            consumer = Consumer({**node.client_config(), **config})
            consumer.subscribe(["orders"])
            until(lambda consumer=consumer: consumer.poll(0.2) is not None)
            until(lambda group=group: exported(node)[0].get(group) == 1)
            if group != "hanging":
                consumer.close()
            else:
                stack.callback(consumer.close)
        until(members, lambda found: found == {"stopped": 0, "static": 1, "hanging": 0})

        for _ in range(ROUNDS + 1):
            exported(node)
            assert lab(node, "clock", f"forward {ROUND_SECONDS}s") == 200

        # The coordinator deletes empty groups without offsets.
        until(members, lambda found: found == {"static": 1})
        until(lambda: stuck_groups(node), lambda named: named == {"hanging"})
        assert exported(node)[0]["hanging"] == node.get("/groups/hanging")["lag"] == 1
        assert "stuck_partition" in diagnoses(node, "hanging")
        assert node.get("/groups")["expired"] == ["hanging"]
        assert "This group has expired" in node.request("/groups/hanging").text

        node.tool("consumer-groups", "--delete", "--group", "hanging")
        assert "hanging" not in exported(node)[0]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_failures_outlast_a_coordinator_and_an_unsubscribed_consumer_is_none(protocol):
    with empty_broker() as lab_node, ExitStack() as stack:
        heartbeats = {"group.consumer.heartbeat.interval.ms": 300, "group.consumer.min.heartbeat.interval.ms": 300}
        node = three_nodes(lab_node, topics=["orders:1"], config=heartbeats)
        producer = node.producer("shop")
        producer.produce("orders", "x")
        assert producer.flush(TIMEOUT) == 0

        def forward(seconds: int) -> set[str]:
            assert node.request("/lab/clusters/shop/clock", f"forward {seconds}s").status == 200
            return stuck_groups(node)

        def start(group: str, **more: object) -> Consumer:
            config = {"group.id": group, "client.id": group, "group.protocol": protocol, "enable.auto.commit": False}
            consumer = Consumer({**node.client_config(), **config, "auto.offset.reset": "earliest", **more})
            consumer.subscribe(["orders"])
            until(lambda: consumer.poll(0.2) is not None)
            return consumer

        def wait_until_empty(group: str) -> None:
            until(lambda: "Empty" in node.tool("consumer-groups", "--describe", "--state", "--group", group))

        assert stuck_groups(node) == set()
        unsubscribed = stack.enter_context(closing(start("unsubscribed")))
        forward(1)
        unsubscribed.unsubscribe()
        until(lambda: unsubscribed.poll(0.1) or not unsubscribed.assignment())
        wait_until_empty("unsubscribed")

        timeouts = {"max.poll.interval.ms": 6000} | ({"session.timeout.ms": 6000} if protocol == "classic" else {})
        stack.enter_context(closing(start("hanging", **timeouts)))
        wait_until_empty("hanging")

        # Nothing looks at this group while it has a member, as the nodes of a lab cluster take no samples.
        for _ in range(6):
            start("crashing").close()
            forward(1)
            forward(450)
        assert stuck_groups(node) == {"hanging", "crashing"}

        for group in ("hanging", "crashing"):
            assert node.request("/lab/clusters/shop/events", f"move-coordinator group={group}").status == 204
        until(lambda: stuck_groups(node), lambda found: found == {"hanging", "crashing"})
        assert forward(10) == {"hanging", "crashing"}


@pytest.mark.parametrize("leader", [1, 2])
def test_a_purge_between_two_checks_is_a_loss_unless_its_records_were_aborted(leader):
    """The coordinator of each group is the leader in at most one of the two cases."""
    with empty_broker() as lab_node, ExitStack() as stack:
        node = three_nodes(lab_node)
        admin = AdminClient(node.client_config())
        producer = node.producer("shop", transactional_id="shop")
        producer.init_transactions(TIMEOUT)

        def write(topic: str, *, commits: bool) -> None:
            producer.begin_transaction()
            producer.produce(topic, "x")
            assert producer.flush(TIMEOUT) == 0
            (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT)

        def purge(topic: str, end: int) -> None:
            # The marker is written after the producer gets its response.
            until(lambda: consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT)[1] == end)
            for deletion in admin.delete_records([TopicPartition(topic, 0, end)]).values():
                deletion.result(TIMEOUT)

        # Each topic has a group of its name, which commits the first record and no other.
        topics = {"committed": True, "aborted": False}
        for topic in topics:
            admin.create_topics([NewTopic(topic, 1, replica_assignment=[[leader]])])[topic].result(TIMEOUT)
            write(topic, commits=True)

            config = {"group.id": topic, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
            consumer = stack.enter_context(closing(Consumer({**node.client_config(), **config})))
            consumer.subscribe([topic])
            until(lambda consumer=consumer: consumer.poll(0.2) is not None)
            consumer.commit(asynchronous=False)

        for end in range(4, 18, 2):
            for topic, commits in topics.items():
                write(topic, commits=commits)
                purge(topic, end)
            assert node.request("/lab/clusters/shop/clock", "forward 300s").status == 200
            stuck = stuck_groups(node)
        assert stuck == {"committed"}


def test_a_share_consumer_is_stuck_only_if_it_stops_acknowledging():
    with empty_broker() as node, ExitStack() as stack:
        node.seed(topics={"jobs": 1})
        producer = node.producer("shop")
        consumers = {}
        for group in ("healthy", "hanging"):
            node.tool("configs", "--alter", "--group", group, "--add-config", "share.auto.offset.reset=earliest")
            consumers[group] = ShareConsumer({**node.client_config(), "group.id": group})
            stack.callback(consumers[group].close)
            consumers[group].subscribe(["jobs"])

        def work(group: str, last: int) -> None:
            until(lambda: last in [record.offset() for record in consumers[group].poll(0.2)])
            consumers[group].commit_sync()

        def lag_by_api(group: str) -> int:
            header, row = node.tool("share-groups", "--describe", "--group", group).strip().splitlines()
            return int(row.split()[header.split().index("LAG")])

        producer.produce("jobs", "x")
        for group in consumers:
            producer.flush(TIMEOUT)
            work(group, 0)

        for number in range(ROUNDS):
            for _ in range(20):
                producer.produce("jobs", "x")
            assert producer.flush(TIMEOUT) == 0
            work("healthy", 20 * (number + 1))

            lags = {group: lag_by_api(group) for group in consumers}
            assert lags["healthy"] == 0 < lags["hanging"]
            assert_views(node, lags, {"hanging"}, number * ROUND_SECONDS)
            if number < ROUNDS - 1:
                assert lab(node, "clock", f"forward {ROUND_SECONDS}s") == 200

        assert_charts(node, lags)
        assert [lab(node, "wait?timeout=0s", f"group {group} has no lag") for group in consumers] == [204, 408]


def test_crash_loops_that_lose_their_records_are_stuck():
    """One consumer skips to the end at each start, and the records of another reach the delivery limit."""
    with empty_broker() as lab_node:
        node = three_nodes(lab_node, topics=["jobs:3", "orders:1"])
        producer = node.producer("shop")
        for group in ("healthy", "rejecting", "releasing"):
            config = "share.auto.offset.reset=earliest,share.delivery.count.limit=2"
            node.tool("configs", "--alter", "--group", group, "--add-config", config)

        def write(topic: str, partition: int) -> None:
            producer.produce(topic, "x", partition=partition)
            assert producer.flush(TIMEOUT) == 0

        def forward(seconds: int) -> set[str]:
            assert node.request("/lab/clusters/shop/clock", f"forward {seconds}s").status == 200
            return stuck_groups(node)

        def run_with_latest() -> None:
            config = {"group.id": "skipping", "client.id": "skipping", "enable.auto.commit": False}
            config |= {"auto.offset.reset": "latest", "enable.partition.eof": True}
            with closing(Consumer({**node.client_config(), **config})) as consumer:
                consumer.subscribe(["orders"])
                assert consumer.poll(TIMEOUT).error().code() == KafkaError._PARTITION_EOF
                write("orders", 0)
                assert consumer.poll(TIMEOUT).value() == b"x"

        def run_share_consumer(group: str, outcome: AcknowledgeType) -> None:
            config = {"group.id": group, "share.acknowledgement.mode": "explicit"}
            with closing(ShareConsumer({**node.client_config(), **config})) as consumer:
                consumer.subscribe(["jobs"])
                partitions = set()

                def has_read_all_partitions() -> bool:
                    for record in consumer.poll(0.2):
                        partitions.add(record.partition())
                        consumer.acknowledge(record, outcome)
                    return len(partitions) == 3

                until(has_read_all_partitions)
                consumer.commit_sync()

        for _ in range(8):
            for partition in range(3):
                write("jobs", partition)
            run_with_latest()
            run_share_consumer("healthy", AcknowledgeType.ACCEPT)
            run_share_consumer("rejecting", AcknowledgeType.REJECT)
            run_share_consumer("releasing", AcknowledgeType.RELEASE)
            forward(1)
            stuck = forward(240)
            assert stuck <= {"skipping", "releasing"}
        assert stuck == {"skipping", "releasing"}
