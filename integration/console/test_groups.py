"""Groups of real consumers: why they are idle, and the actions on them."""

import pytest
from browser import cells, confirm, expect_done, fill, press, rows
from confluent_kafka import Consumer, TopicPartition
from nodes import TIMEOUT, Clients, join_streams_group, until
from playwright.sync_api import expect
from scenes import DIAGNOSES, diagnoses

EXPLANATIONS = {
    "no_partition": "2 members share 1 partition, which leaves none for mailer-",
    "at_end": "has consumed every record",
    "open_transaction": "transfers-0 beyond offset 1, where a transaction is open. It belongs to bank-1",
    "throttled": "exporter at 127.0.0.1 exceeds its quota consumer_byte_rate",
    "denied": "Denied by the ACLs",
    "unknown_topic": "Did you mean orders?",
    "behind": "45 records in orders-0",
    "no_members": "No consumer is a member",
}


@pytest.mark.parametrize("kind", DIAGNOSES)
def test_an_idle_consumer_is_explained(visit, cluster, kind):
    # The second node shows that it does not matter which one coordinates the group.
    for node in cluster:
        until(lambda node=node: diagnoses(node, DIAGNOSES[kind]), lambda found: kind in found)
    page = visit(cluster[0])
    page.goto(f"/groups/{DIAGNOSES[kind]}")
    expect(page.locator("section", has_text="Why is a consumer idle?")).to_contain_text(EXPLANATIONS[kind])


def test_a_partition_without_a_commit_is_not_hidden_by_the_others(visit, single):
    records = [{"value": "x", "partition": number % 2} for number in range(6)]
    single.seed(topics={"jobs": {"partitions": 2, "records": records}}, groups={"workers": {"jobs": {"0": 3}}})
    with Clients(single) as clients:
        clients.consume("workers", "jobs", "worker-1", enable_auto_commit=False)
        group = until(lambda: single.get("/groups/workers"), lambda found: found["lag"] == 3)
        assert not group["is_lag_partial"]
        page = visit(single)
        page.goto("/groups?q=workers")
        assert [row[3] for row in cells(page, "Groups")] == ["1"]
        press(page, "workers")
        assert [row[-3:] for row in cells(page, "Offsets")] == [[lag, "worker-1", "127.0.0.1"] for lag in "03"]


def test_a_classic_consumer_of_a_misspelled_topic_is_listed_though_it_never_joins(visit, single):
    single.seed(topics={"parcels": 1})
    with Clients(single) as clients:
        clients.consume("couriers", "parcles", "courier-1")
        page = visit(single)
        page.goto("/groups")
        expect(page.locator("section", has_text="Missing a group?")).to_contain_text("Did you mean parcels?")


@pytest.mark.parametrize(
    ("kind", "group", "member", "topic"),
    [
        ("classic", "billing", "billing-1", "orders"),
        ("consumer", "fraud-detection", "fraud-1", "payments"),
        ("share", "thumbnails", "thumbnailer-1", "images"),
    ],
)
def test_a_group_of_each_type_is_shown(visit, busy, kind, group, member, topic):
    page = visit(busy)
    page.goto("/groups")
    page.get_by_label("Type").select_option(kind)
    press(page, "Filter")
    assert {row[1] for row in cells(page, "Groups")} == {kind}
    press(page, group)
    expect(rows(page, "Members").filter(has_text=member)).to_contain_text(topic)
    expect(rows(page, "Offsets").first).to_contain_text(topic)


def test_a_streams_group_is_shown(visit, single):
    def assignments():
        join_streams_group(single, "word-count", "counter-1", "words")
        return [member["assignment"] for member in single.get("/groups/word-count").get("members", [])]

    # The other group makes the broker create the offsets topic, as a client's FindCoordinator would.
    single.seed(topics={"words": {"partitions": 2, "records": [{"value": "x"}]}}, groups={"other": {"words": "end"}})
    until(assignments, any)
    page = visit(single)
    page.goto("/groups")
    page.get_by_label("Type").select_option("streams")
    press(page, "Filter")
    assert [row[:2] for row in cells(page, "Groups")] == [["word-count", "streams"]]
    press(page, "word-count")
    expect(rows(page, "Members").filter(has_text="counter-1")).to_contain_text("words")
    expect(rows(page, "Offsets")).to_contain_text(["words", "words"])


def test_each_target_of_a_reset_is_previewed(visit, single):
    records = [{"value": "x", "partition": 1, "time": f"-{hours}h"} for hours in (5, 3, 1)]
    single.seed(topics={"hours": {"partitions": 2, "records": records}}, groups={"clock": {"hours": "start"}})
    page = visit(single)
    page.goto("/groups/clock/reset")
    targets = [("earliest", "", "0"), ("latest", "", "3"), ("time", "2h", "2"), ("offset", "1", "1")]
    for target, value, offset in targets:
        page.get_by_label("Reset to").select_option(target)
        fill(page, topic="hours", partition="1", value=value)
        press(page, "Preview")
        assert [row[:4] for row in cells(page, "Preview")] == [["hours", "1", "0", offset]], target


def test_offsets_are_reset_as_previewed_and_the_group_is_deleted(page, node):
    def committed():
        consumer = Consumer({**node.client_config(), "group.id": "replay"})
        offset = consumer.committed([TopicPartition("events", 0)], TIMEOUT)[0].offset
        consumer.close()
        return offset

    topic = {"partitions": 1, "replication_factor": 2 if node.admin else 1, "records": [{"value": "x"}] * 10}
    node.seed(topics={"events": topic}, groups={"replay": {"events": {"0": 7}}})
    page.goto("/topics/events/groups")
    press(page, "replay")
    press(page, "Reset offsets")
    page.get_by_label("Reset to").select_option("shift")
    fill(page, value="-4")
    press(page, "Preview")
    assert cells(page, "Preview") == [["events", "0", "7", "3", "4 again"]]
    assert committed() == 7
    press(page, "Reset offsets")
    expect_done(page, "The offsets were reset.")
    assert committed() == 3

    press(page, "Delete group…")
    confirm(page, "Delete group", "replay")
    expect_done(page, "The group was deleted.")
    assert "replay" not in node.tool("groups", "--list")


def test_a_group_with_members_is_not_reset(visit, busy):
    page = visit(busy)
    page.goto("/groups/billing/reset?to=latest")
    press(page, "Reset offsets")
    expect(page.get_by_role("alert")).to_contain_text("Stop its consumers first")
    assert busy.get("/groups/billing")["lag"] == 45
