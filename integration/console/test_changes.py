"""Changes of settings, records, offsets, schemas and ACLs: their previews, their confirmation and their effect."""

import json
import tempfile
import time
from contextlib import ExitStack

import pytest
from browser import cells, confirm, expect_done, fill, press, rows
from nodes import TIMEOUT, Clients, password, send, started, until
from playwright.sync_api import expect
from scenes import CURRENCY_FIELD, PAYMENT_FIELDS

RECORDS = [{"value": "x", "partition": number % 2} for number in range(10)]
PERMISSIONS = {"admin": "all", "writer": "write sales", "reader": "read sales"}


@pytest.fixture(scope="module")
def pair():
    """Two nodes with users and a registry. The first keeps records forever by default, and the second for two hours."""
    with ExitStack() as stack:
        options = ["--secrets-dir", stack.enter_context(tempfile.TemporaryDirectory()), "--schema-registry=127.0.0.1:0"]
        for user, permissions in PERMISSIONS.items():
            options += ["--user", f"{user}:{password(user)}", "--allow", f"{user}: {permissions}"]
        first = stack.enter_context(started(*options, "--override", "log.retention.hours=-1", admin="admin"))
        joining = ["--join", first.bootstrap, "--override", "node.id=2", "--override", "log.retention.hours=2"]
        stack.enter_context(started(*options, *joining, admin="admin"))
        until(lambda: first.get("/cluster/nodes/2").get("settings"))
        yield first


def setting(node, path, name):
    return next(one for one in node.get(path)["settings"] if one["name"] == name)


def preview(node, path, **fields):
    response = node.post(path, preview="true", **fields)
    assert response.status == 200, response.text
    return json.loads(response.text)


def start_offsets(node, topic):
    return [partition["start_offset"] for partition in node.get(f"/topics/{topic}/partitions")["partitions"]]


def record_schema(*fields):
    return json.dumps({"type": "record", "name": "Payment", "fields": fields})


def test_a_reset_that_deletes_records_shows_the_default_and_needs_the_name(visit):
    keys = ["log.retention.hours=48", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0"]
    with started(*[f"--override={key}" for key in keys]) as node:
        node.seed(topics={"ledger": {"partitions": 1, "config": {"retention.ms": "-1"}}})
        assert send(node.producer("clerk"), "ledger", "x", timestamp=int(time.time() - 30 * 86_400) * 1000) is None
        page = visit(node)
        page.goto("/topics/ledger/settings")
        assert cells(page, "Settings")[0][:3] == ["retention.ms", "-1 (no limit)", "172800000 (2 days)"]

        press(page, "Reset retention.ms")
        assert cells(page, "Preview") == [["retention.ms", "-1 (no limit)", "172800000 (2 days)"]]
        expect(page.get_by_role("main")).to_contain_text("older than 2 days will be deleted")
        confirm(page, "Reset setting", "ledge")
        expect(page.get_by_role("alert")).to_contain_text("Nothing was deleted")
        assert setting(node, "/topics/ledger/settings", "retention.ms")["value"] == "-1"

        confirm(page, "Reset setting", "ledger")
        expect_done(page, "The setting was changed.")
        until(lambda: start_offsets(node, "ledger") == [1])
        page.close()


def test_a_script_changes_a_topics_setting_without_the_name_and_is_warned_of_a_loss(single):
    single.seed(topics={"scripted": 1})
    path = "/topics/scripted/settings"
    for fields, warnings in [
        ({"name": "max.message.bytes", "value": "2000"}, 0),
        ({"reset": "max.message.bytes"}, 0),
        ({"name": "retention.ms", "value": "1500"}, 1),
        ({"name": "retention.ms", "value": "1000", "confirm": "scripted"}, 0),
        ({"name": "retention.ms", "value": "2000"}, 0),
        ({"reset": "retention.ms"}, 0),
        ({"name": "segment.bytes", "value": "536870912"}, 1),
    ]:
        response = single.post(path, **fields)
        assert response.status == 200, response.text
        assert len(json.loads(response.text)["warnings"]) == warnings, fields
    assert single.post(path, name="cleanup.policy", value="compact", confirm="other").status == 400
    assert single.post("/topics/scripted/empty").status == 400

    form = {"Content_Type": "application/x-www-form-urlencoded", "Origin": single.url}
    assert single.request(path, "name=retention.ms&value=-1", **form).status == 303
    response = single.request(path, "reset=retention.ms", **form)
    assert (response.status, "older than 7 days" in response.text) == (303, True)
    assert single.post("/topics/scripted/partitions", count="2").status == 200


def test_a_change_after_the_preview_stops_the_confirmation(visit, single):
    single.seed(topics={"raced": {"partitions": 2, "records": RECORDS}}, groups={"racers": {"raced": "start"}})
    page = visit(single)
    page.goto("/topics/raced/settings?name=retention.ms")
    fill(page, value="2592000000")
    press(page, "Preview")
    assert single.post("/topics/raced/settings", name="retention.ms", value="-1").status == 200
    confirm(page, "Change setting")
    expect(page.get_by_role("alert")).to_contain_text("changed since the preview")
    assert cells(page, "Preview") == [["retention.ms", "-1 (no limit)", "2592000000 (30 days)"]]
    confirm(page, "Change setting", "raced")
    expect_done(page, "The setting was changed.")

    page.goto("/groups/racers/reset?to=latest")
    assert single.post("/groups/racers/reset", offsets="raced:0=2").status == 200
    press(page, "Reset offsets")
    expect(page.get_by_role("alert")).to_contain_text("changed since the preview")
    assert cells(page, "Preview")[0] == ["Offset in raced-0", "2", "5"]

    seen = preview(single, "/topics/raced/empty")["seen"]
    assert single.post("/topics/raced/delete", confirm="raced").status == 200
    single.seed(topics={"raced": {"partitions": 2, "records": RECORDS}})
    assert single.post("/topics/raced/empty", confirm="raced", seen=seen).status == 409


def test_the_default_of_each_node_counts(pair):
    pair.seed(topics={"spread": {"partitions": 1, "config": {"retention.ms": "86400000"}}})
    shown = preview(pair, "/topics/spread/settings", reset="retention.ms")
    assert [(change["what"], change["new"]) for change in shown["changes"]] == [
        ("retention.ms on node 1", "-1 (no limit)"),
        ("retention.ms on node 2", "7200000 (2 h)"),
    ]
    assert shown["confirm"] == "spread"
    assert preview(pair, "/cluster/nodes/2", name="log.retention.ms", value="86400000")["confirm"] is None
    assert preview(pair, "/cluster/nodes/2", name="log.retention.ms", value="86400000", scope="cluster")["losses"]


def test_a_brokers_setting_is_changed_and_reset(visit, pair):
    page = visit(pair)
    page.goto("/cluster")
    press(page, "Node 2")
    press(page, "Edit log.retention.ms")
    expect(page.locator(".facts")).to_contain_text("7200000 (2 h)")
    fill(page, value="-1")
    press(page, "Preview")
    assert ["log.retention.ms on node 2", "7200000 (2 h)", "-1 (no limit)"] in cells(page, "Preview")
    confirm(page, "Change setting")
    expect_done(page, "The setting was changed.")
    until(lambda: setting(pair, "/cluster/nodes/1", "log.retention.ms")["source"] == "cluster (dynamic)")

    press(page, "Reset log.retention.ms")
    expect(page.get_by_role("main")).to_contain_text("older than 2 h will be deleted")
    confirm(page, "Reset setting", "log.retention.ms")
    expect_done(page, "The setting was changed.")
    assert setting(pair, "/cluster/nodes/2", "log.retention.ms")["value"] is None

    press(page, "Edit message.max.bytes")
    fill(page, value="2000000")
    page.get_by_label("Apply to").select_option("node")
    press(page, "Preview")
    confirm(page, "Change setting")
    values = [setting(pair, f"/cluster/nodes/{node}", "message.max.bytes")["value"] for node in (1, 2)]
    assert values == ["1048588", "2000000"]
    for name in ("log.retention.mss", "log.retention.hours"):
        assert pair.post("/cluster/nodes/2", name=name, value="1").status == 400
    refused = pair.post("/cluster/nodes/2", name="max.connections", value="1000")
    assert (refused.status, "--override max.connections=" in refused.text) == (400, True)


def test_the_records_of_a_partition_are_deleted_as_previewed(visit, single):
    compacted = {"partitions": 1, "config": {"cleanup.policy": "compact"}}
    single.seed(topics={"trimmed": {"partitions": 2, "records": RECORDS}, "trimmed-keys": compacted})
    page = visit(single)
    page.goto("/topics?q=trimmed")
    assert [row[-1] for row in cells(page, "Topics")] == ["delete", "compact"]

    page.goto("/topics/trimmed/partitions")
    fill(page, partition="1", offset="6")
    press(page, "Delete records…")
    expect(page.get_by_role("alert")).to_contain_text("the end offset, 5")
    fill(page, offset="2")
    press(page, "Delete records…")
    assert cells(page, "Preview") == [["Start offset of trimmed-1", "0", "2"], ["Records (at most)", "5", "3"]]
    confirm(page, "Delete records", "trimmed")
    expect_done(page, "The records were deleted.")
    assert start_offsets(single, "trimmed") == [0, 2]

    fill(page, partition="0")
    press(page, "Delete records…")
    assert send(single.producer("late"), "trimmed", "not previewed", partition=0) is None
    confirm(page, "Delete records", "trimmed")
    assert start_offsets(single, "trimmed") == [5, 2]
    assert "compacted" in single.post("/topics/trimmed-keys/delete-records", partition="0", preview="true").text


def test_some_offsets_of_a_group_are_deleted(visit, single):
    def committed():
        partitions = single.get("/groups/movers")["partitions"]
        return [(one["topic"], one["partition"]) for one in partitions if one["committed_offset"] is not None]

    topics = {name: {"partitions": 2, "records": RECORDS} for name in ("former", "present")}
    single.seed(topics=topics, groups={"movers": {"former": "end", "present": "end"}})
    page = visit(single)
    page.goto("/groups/movers")
    fill(page, topic="former", partition="1")
    press(page, "Delete offsets…")
    assert cells(page, "Preview") == [["Offset in former-1", "5", "none"]]
    confirm(page, "Delete offsets", "movers")
    expect_done(page, "The offsets were deleted.")
    assert committed() == [("former", 0), ("present", 0), ("present", 1)]

    with Clients(single) as clients:
        clients.consume("movers", "present", "mover-1", enable_auto_commit=False)
        until(lambda: single.get("/groups/movers")["group"]["state"] == "Stable")
        assert single.post("/groups/movers/delete-offsets", topic="present", confirm="movers").status == 409
        assert single.post("/groups/movers/delete-offsets", topic="former", confirm="movers").status == 200
        assert committed() == [("present", 0), ("present", 1)]


def test_the_offsets_of_a_share_group_are_deleted_by_topic(single):
    single.seed(topics={"chores": 1})
    with Clients(single) as clients:
        clients.share("helpers", "chores", "helper-1")
        until(lambda: any(member["assignment"] for member in single.get("/groups/helpers").get("members", [])))
    until(lambda: single.post("/groups/helpers/reset", offsets="chores:0=0").status == 200)
    path = "/groups/helpers/delete-offsets"
    assert single.post(path, topic="chores", partition="0", confirm="helpers").status == 400
    assert single.post(path, topic="chores", confirm="helpers").status == 200
    assert single.post(path, topic="chores", confirm="helpers").status == 404


def test_a_schema_is_checked_registered_and_deleted(visit):
    with started("--schema-registry=127.0.0.1:0") as node:
        page = visit(node)
        page.goto("/schemas")
        press(page, "Register schema")
        fill(page, subject="pay/ments-value", schema='{"type": "strin"}')
        press(page, "Check and preview")
        expect(page.get_by_role("alert")).to_contain_text("strin")
        fill(page, schema=record_schema(*PAYMENT_FIELDS))
        press(page, "Check and preview")
        assert node.get("/schemas")["subjects"] == []
        confirm(page, "Register schema")
        expect_done(page, "The schema was registered.")

        incompatible = record_schema(*PAYMENT_FIELDS, {"name": "iban", "type": "string"})
        press(page, "New version")
        fill(page, schema=incompatible)
        press(page, "Check and preview")
        expect(page.get_by_role("alert")).to_contain_text("cannot read records of the old one")
        fill(page, schema=record_schema(*PAYMENT_FIELDS, CURRENCY_FIELD))
        press(page, "Check and preview")
        expect(page.locator("ins", has_text="currency")).to_be_visible()
        confirm(page, "Register schema")

        page.get_by_label("Level").select_option("NONE")
        press(page, "Set compatibility…")
        assert cells(page, "Preview") == [["Compatibility", "BACKWARD", "NONE"]]
        confirm(page, "Set compatibility")
        assert node.post("/schemas", subject="pay/ments-value", schema=incompatible).status == 200
        assert node.post("/schemas", subject="other", schema='"long"').status == 200

        page.goto("/schemas")
        page.get_by_label("Level").select_option("FULL")
        press(page, "Set compatibility…")
        confirm(page, "Set compatibility")
        assert [row[-1] for row in cells(page, "Subjects")] == ["FULL", "NONE"]
        press(page, "pay/ments-value")
        page.get_by_label("Level").select_option("default")
        press(page, "Set compatibility…")
        assert cells(page, "Preview") == [["Compatibility", "NONE", "FULL"]]
        confirm(page, "Set compatibility")
        expect(page.locator(".stats")).to_contain_text("FULL")

        press(page, "Delete version 3…")
        assert cells(page, "Preview") == [["Versions", "3, 2, 1", "2, 1"]]
        confirm(page, "Delete version", "pay/ments-value")
        page.get_by_label("Permanently").check()
        press(page, "Delete subject…")
        assert cells(page, "Preview") == [["Versions", "2, 1", "none"], ["Soft-deleted versions", "3", "none"]]
        confirm(page, "Delete subject", "pay/ments-value")
        expect_done(page, "The schemas were deleted.")
        assert [row[0] for row in cells(page, "Subjects")] == ["other"]
        assert node.post("/schemas/~../compatibility", level="NONE").status == 400
        page.close()


def test_a_soft_deletion_is_made_permanent(visit):
    with started("--schema-registry=127.0.0.1:0") as node:
        for schema in ('"int"', '"long"'):
            assert node.post("/schemas", subject="gone", schema=schema).status == 200
        assert node.post("/schemas/gone/delete", version="1", confirm="gone").status == 200
        page = visit(node)
        page.goto("/schemas/gone")
        press(page, "Delete version 1 permanently…")
        assert cells(page, "Preview") == [["Versions", "2", "2"], ["Soft-deleted versions", "1", "none"]]
        confirm(page, "Delete version", "gone")
        expect_done(page, "The schemas were deleted.")

        assert node.post("/schemas/gone/delete", confirm="gone").status == 200
        assert node.post("/schemas/gone/delete", confirm="gone").status == 404
        page.goto("/schemas")
        press(page, "Delete gone permanently…")
        assert cells(page, "Preview")[1] == ["Soft-deleted versions", "2", "none"]
        confirm(page, "Delete subject", "gone")
        expect_done(page, "The schemas were deleted.")
        assert node.post("/schemas/gone/delete", permanent="true", confirm="gone").status == 404
        page.close()


def test_each_change_of_a_subject_needs_its_own_permission(pair):
    def statuses(user):
        return [
            pair.post("/schemas", user, subject="sales-value", schema='"string"').status,
            pair.post("/schemas/sales-value/compatibility", user, level="NONE").status,
            pair.post("/schemas/sales-value/delete", user, confirm="sales-value").status,
        ]

    assert statuses("writer") == [200, 403, 403]
    assert statuses("reader") == [403, 403, 403]
    assert pair.get("/schemas", "reader")["subjects"][0]["compatibility"] is None
    assert statuses("admin") == [200, 200, 200]


def test_acls_are_created_from_presets_and_deleted(visit, pair):
    def write():
        return send(pair.producer("tester", "reader", message_timeout_ms=TIMEOUT * 500), "shop-1", "x")

    pair.seed(topics={"shop-1": 1})
    assert write() is not None
    page = visit(pair)
    page.goto("/cluster/acls")
    press(page, "Create ACLs")
    fill(page, principal="reader", topic="shop-")
    page.get_by_label("Match").select_option("PREFIXED")
    press(page, "Preview")
    expect(page.get_by_role("alert")).to_contain_text("User:alice")
    fill(page, principal="User:reader")
    press(page, "Preview")
    expect(rows(page, "Preview")).to_contain_text(["WRITE", "DESCRIBE", "CREATE"])
    confirm(page, "Create ACLs")
    expect_done(page, "The ACLs were created.")
    until(lambda: write() is None)

    press(page, "Delete ALLOW User:reader WRITE on TOPIC prefix shop-")
    confirm(page, "Delete ACL")
    expect_done(page, "The ACL was deleted.")
    expect(rows(page, "ACLs").filter(has_text="shop-")).to_contain_text(["CREATE", "DESCRIBE"])
    until(write)

    press(page, "Create ACLs")
    press(page, "Consumer")
    fill(page, principal="User:writer", topic="shop-1", group="auditors")
    press(page, "Preview")
    confirm(page, "Create ACLs")
    assert len(pair.get("/topics/shop-1", "writer")["records"]) >= 1

    acl = {"principal": "User:reader", "resource_type": "CLUSTER", "operation": "DESCRIBE", "permission": "ALLOW"}
    assert pair.post("/cluster/acls", preset="custom", **acl).status == 200
    listed = pair.get("/cluster/acls", "reader")["acls"]
    assert pair.post("/cluster/acls/delete", "reader", **listed[0]).status == 403
    assert pair.post("/cluster/acls", "reader", principal="User:reader", topic="*").status == 403


def test_an_acl_change_that_locks_the_user_out_needs_the_name(visit):
    with started("--user", f"ann:{password('ann')}", "--allow", "ann: all", admin="ann") as node:
        denial = {"preset": "custom", "resource_type": "CLUSTER", "operation": "ALTER", "permission": "DENY"}
        assert node.post("/cluster/acls", principal="User:*", **denial).status == 400
        assert node.post("/cluster/acls", principal="User:other", **denial).status == 200
        assert "no effect" in preview(node, "/cluster/acls", principal="user:ann", **denial)["notes"][0]
        assert "no effect" in node.post("/cluster/acls", principal="User: ann", **denial).text

        page = visit(node)
        page.goto("/cluster/acls")
        press(page, "Delete ALLOW User:ann ALL on CLUSTER kafka-cluster")
        expect(page.get_by_role("main")).to_contain_text("You, as User:ann, will lose ALTER")
        confirm(page, "Delete ACL", "User:ann")
        expect_done(page, "The ACL was deleted.")
        assert node.request("/cluster/acls").status == 403
        page.close()
