"""The lab's page changes what real clients get."""

from browser import confirm, expect_done, fill, press, rows
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient
from nodes import TIMEOUT, send
from playwright.sync_api import expect


def test_a_fault_is_added_and_removed_and_an_event_runs(visit, single):
    single.seed(topics={"fragile": 1})
    page, producer = visit(single), single.producer("courier")
    page.goto("/lab")
    fill(page, text="Prodce")
    press(page, "Add rule")
    expect(page.get_by_role("alert")).to_contain_text("Prodce")
    fill(page, text="Produce topic=fragile always error=INVALID_RECORD")
    press(page, "Add rule")
    expect_done(page, "The lab was changed.")
    assert send(producer, "fragile", "glass").code() == KafkaError.INVALID_RECORD
    expect(rows(page, "Fault rules of main").locator(".number")).to_have_text("1")
    press(page, f"Remove rule {single.get('/lab')['clusters'][0]['faults'][0]['id']} of main")
    assert send(producer, "fragile", "glass") is None

    fill(page, text="delete-records topic=fragile before=1")
    press(page, "Run event")
    confirm(page, "Run event", "main")
    expect_done(page, "The lab was changed.")
    assert single.tool("get-offsets", "--topic", "fragile", "--time", "earliest").strip() == "fragile:0:1"


def test_a_cluster_is_created_and_deleted(visit, single):
    page = visit(single)
    page.goto("/lab")
    page.get_by_label("Name", exact=True).fill("trial")
    fill(page, nodes="2")
    press(page, "Create cluster")
    address = page.locator("#live section", has_text="trial").locator("code.name").inner_text()
    client = AdminClient({"bootstrap.servers": address, "log_level": 0})
    assert len(client.list_topics(timeout=TIMEOUT).brokers) == 2
    rule = 'Produce event="recreate-topic topic=fragile"'
    refused = single.post("/lab", action="add-fault", cluster="trial", text=rule)
    assert (refused.status, "confirm: type the name" in refused.text) == (400, True)
    press(page, "Delete cluster trial")
    confirm(page, "Delete cluster", "trial")
    expect_done(page, "The lab was changed.")

    assert single.post("/lab", action="create-cluster", cluster="scripted").status == 200
    assert single.post("/lab", action="delete-cluster", cluster="scripted").status == 400
    assert single.post("/lab", action="delete-cluster", cluster="scripted", confirm="scripted").status == 200
    assert [cluster["name"] for cluster in single.get("/lab")["clusters"]] == ["main"]
