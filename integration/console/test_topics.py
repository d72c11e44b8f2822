"""The actions on topics and records, on a single broker and on a cluster with a node down."""

import json
import re
import struct
from contextlib import ExitStack

import pytest
from browser import cells, confirm, download, expect_done, fill, press, rows, watch_stream
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient
from nodes import TIMEOUT, send, started, until
from playwright.sync_api import expect
from scenes import COUNT_BY_COUNTRY, COUNTRIES, ORDERS, avro_payment, order


def stored(node, topic, partition, offset):
    """Key, value and headers, as a Kafka client gets them."""
    consumer = Consumer({**node.client_config(), "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, partition, offset)])
    record = consumer.poll(TIMEOUT)
    consumer.close()
    assert record.error() is None
    return record.key(), record.value(), record.headers()


def create(node, topic, records=()):
    replicas = 2 if node.admin else 1
    node.seed(topics={topic: {"partitions": 1, "replication_factor": replicas, "records": list(records)}})
    until(lambda: node.get(f"/topics/{topic}").get("unavailable_partitions") == [])


def test_a_topic_is_created_configured_extended_and_deleted(page, node):
    def retention():
        return node.tool("configs", "--describe", "--entity-type", "topics", "--entity-name", "invoices")

    page.goto("/topics")
    press(page, "Create topic")
    fill(page, name="in voices", partitions="2", replication_factor="2" if node.admin else "")
    fill(page, settings="retention.ms=86400000")
    press(page, "Create topic")
    expect(page.get_by_role("alert")).to_contain_text("in voices")
    fill(page, name="invoices")
    press(page, "Create topic")
    expect_done(page, "The topic was created.")
    until(retention, lambda text: "retention.ms=86400000" in text)

    press(page, "Settings")
    press(page, "Edit retention.ms")
    fill(page, value="soon")
    press(page, "Preview")
    expect(page.get_by_role("alert")).to_contain_text("soon")
    fill(page, value="3600000")
    press(page, "Preview")
    assert cells(page, "Preview") == [["retention.ms", "86400000 (24 h)", "3600000 (60 min)"]]
    confirm(page, "Change setting", "invoices")
    expect_done(page, "The setting was changed.")
    until(retention, lambda text: "retention.ms=3600000" in text)
    press(page, "Reset retention.ms")
    # In the cluster, the default of the node that is down is unknown.
    confirm(page, "Reset setting", "invoices" if node.admin else None)
    expect_done(page, "The setting was changed.")
    until(retention, lambda text: "retention.ms=" not in text)

    fill(page, count="3")
    press(page, "Add partitions…")
    assert cells(page, "Preview") == [["Partitions", "2", "3"]]
    confirm(page, "Add partitions")
    expect_done(page, "The partitions were added.")
    expect(rows(page, "Partitions")).to_have_count(3)

    press(page, "Settings")
    press(page, "Delete topic…")
    confirm(page, "Delete topic", "invoice")
    expect(page.get_by_role("alert")).to_contain_text("Nothing was deleted")
    confirm(page, "Delete topic", "invoices")
    expect_done(page, "The topic was deleted.")
    until(lambda: node.tool("topics", "--list"), lambda text: "invoices" not in text)


def test_a_record_is_produced_resent_downloaded_and_deleted(page, node):
    create(node, "notes")
    page.goto("/topics/notes")
    press(page, "Produce a record")
    fill(page, key="n-1", value='{"text": "grüße"}', headers="trace=7f3a")
    press(page, "Produce")
    expect_done(page, "The record was produced.")
    record = (b"n-1", '{"text": "grüße"}'.encode(), [("trace", b"7f3a")])
    assert stored(node, "notes", 0, 0) == record
    assert download(page, "Download value") == record[1]
    assert download(page, "Download key") == record[0]

    press(page, "Edit and resend…")
    press(page, "Produce")
    expect(page.get_by_role("heading", level=1)).to_have_text("Partition 0, offset 1")
    assert stored(node, "notes", 0, 1) == record

    page.goto("/topics/notes/produce")
    fill(page, value="00f")
    page.get_by_label("Value encoding").select_option("hex")
    press(page, "Produce")
    expect(page.get_by_role("alert")).to_contain_text("pairs of hex digits")
    fill(page, value="00ff")
    press(page, "Produce")
    assert stored(node, "notes", 0, 2) == (None, b"\x00\xff", None)

    with page.expect_event("load"):
        page.get_by_role("navigation", name="Breadcrumbs").get_by_text("notes").click()
    lines = [json.loads(line) for line in download(page, "Download").splitlines()]
    assert [(line["offset"], line["value"]["format"]) for line in lines] == [(0, "json"), (1, "json"), (2, "hex")]
    assert node.post("/topics/notes/0/0/resend").status == 200
    assert stored(node, "notes", 0, 3) == record

    press(page, "Settings")
    press(page, "Empty topic…")
    assert cells(page, "Preview") == [["Records (at most)", "4", "0"]]
    confirm(page, "Empty topic", "notes")
    expect_done(page, "The records were deleted.")
    expect(page.get_by_role("main")).to_contain_text("This topic has no records")
    assert node.tool("get-offsets", "--topic", "notes", "--time", "earliest").strip() == "notes:0:4"


def test_a_tail_shows_new_matching_records(page, node):
    create(node, "alarms", [{"value": "fire 1"}])
    page.goto("/topics/alarms")
    fill(page, q="fire")
    press(page, "Live tail")
    expect(page.locator("#results")).to_contain_text("Live")
    producer = node.producer("sensor")
    for value in ("flood", "fire 2", "fire 3"):
        assert send(producer, "alarms", value) is None
    expect(rows(page, "Records")).to_contain_text(["fire 3", "fire 2", "fire 1"])
    expect(rows(page, "Records")).to_have_count(3)
    press(page, "Stop tail")
    expect(page.locator("#coverage")).to_contain_text("3 records · searched offsets 0 to 3 of partition 0")


def test_a_tail_starts_however_late_its_scripts_arrive_and_catches_up_after_a_pause(visit, single):
    create(single, "letters", [{"value": "first"}])
    page, held = visit(single), []
    watch_stream(page)
    page.route("**/assets/*.js*", lambda route: held.append(route))
    page.goto("/topics/letters?live=true", wait_until="commit")
    expect(page.locator("#coverage")).to_be_attached()
    # Each script arrives after the one before has run, with its timers.
    for url in page.evaluate("[...document.scripts].map(script => script.src)"):
        until(lambda url=url: page.title() and any(route.request.url == url for route in held))
        next(route for route in held if route.request.url == url).continue_()
        until(lambda url=url: page.evaluate("url => performance.getEntriesByName(url).length", url))
        page.evaluate("new Promise(resolve => setTimeout(resolve, 100))")
    expect(page.locator("#results")).to_contain_text("Live")

    page.get_by_role("button", name="Pause updates").click()
    assert send(single.producer("writer"), "letters", "second") is None
    until(lambda: page.evaluate("events.some(data => data.includes('second'))"))
    expect(rows(page, "Records")).to_have_count(1)
    page.get_by_role("button", name="Resume updates").click()
    expect(rows(page, "Records")).to_contain_text(["second", "first"])

    page.get_by_role("button", name="Pause updates").click()
    admin = AdminClient(single.client_config())
    admin.delete_topics(["letters"])["letters"].result()
    until(lambda: page.evaluate("events.some(data => data.includes('no topic'))"))
    page.get_by_role("button", name="Resume updates").click()
    expect(page.locator("#results")).to_contain_text("There is no topic")


def test_a_list_updates_itself(page, node):
    page.goto("/topics")
    fill(page, q="latecomer")
    press(page, "Filter")
    expect(page.get_by_role("main")).to_contain_text("No topic matches")
    create(node, "latecomer")
    expect(rows(page, "Topics")).to_contain_text(["latecomer"])


@pytest.mark.parametrize(
    ("filters", "numbers"),
    [
        ({"key": "o-7"}, [7]),
        ({"q": "SKU-13"}, [1, 98]),
        ({"field": "customer.country=JP"}, range(3, ORDERS, 5)),
        ({"header": "source=web", "field": "id=11"}, [11]),
        ({"header": "source=app"}, []),
        ({"until": "2001-01-01 00:00"}, []),
    ],
)
def test_a_search_finds_exactly_the_matching_records(visit, busy, filters, numbers):
    page = visit(busy)
    page.goto("/topics/orders")
    page.get_by_text("More filters").click()
    fill(page, **filters)
    press(page, "Search")
    expect(page.locator("#coverage")).to_contain_text("complete")
    assert sorted(row[3] for row in cells(page, "Records")) == sorted(f"o-{number}" for number in numbers)


def test_paging_shows_each_record_once(visit, busy):
    page, keys = visit(busy), []
    page.goto("/topics/orders")
    for is_last in (False, False, True):
        expect(page.locator("#coverage")).to_contain_text("20 records" if is_last else "50 records")
        expect(page.get_by_role("progressbar")).to_have_count(0)
        keys += [row[3] for row in cells(page, "Records")]
        if not is_last:
            press(page, "More records")
    assert sorted(keys) == sorted(f"o-{number}" for number in range(ORDERS))


def test_avro_is_decoded_and_encoded(visit, busy):
    page = visit(busy)
    page.goto("/topics/payments/0/1")
    assert json.loads(page.locator("pre.json").inner_text()) == {"order": "o-1", "cents": 1050, "currency": "EUR"}
    page.goto("/topics/payments/produce")
    fill(page, value='{"order": "o-77", "cents": 8650, "currency": "EUR"}')
    page.get_by_label("Value encoding").select_option("schema")
    press(page, "Produce")
    expect_done(page, "The record was produced.")
    assert stored(busy, "payments", 0, 20)[1] == avro_payment(77)


@pytest.mark.parametrize("is_external", [False, True])
def test_protobuf_is_decoded_searched_and_encoded(visit, is_external):
    schema = 'syntax = "proto3"; message Click { string page = 1; int32 times = 2; }'

    def click(path, times):
        """With schema 1 and its first message, in Confluent's wire format."""
        return struct.pack(">bIbbb", 0, 1, 0, 0x0A, len(path)) + path.encode() + bytes([0x10, times])

    with ExitStack() as stack:
        node = registry = stack.enter_context(started("--schema-registry=127.0.0.1:0"))
        registry.seed(schemas={"clicks-value": {"type": "PROTOBUF", "schema": schema}})
        if is_external:
            address = re.search(r"schema registry address=(\S+)", (registry.directory / "log").read_text())[1]
            node = stack.enter_context(started("--console-schema-registry", f"http://{address}"))
        create(node, "clicks")
        assert send(node.producer("tracker"), "clicks", click("/cart", 3)) is None
        page = visit(node)
        page.goto("/topics/clicks/0/0")
        assert json.loads(page.locator("pre.json").inner_text()) == {"page": "/cart", "times": 3}
        page.goto("/topics/clicks/produce")
        fill(page, value='{"page": "/pay", "times": 9}')
        page.get_by_label("Value encoding").select_option("schema")
        press(page, "Produce")
        assert stored(node, "clicks", 0, 1)[1] == click("/pay", 9)
        page.goto("/topics/clicks?field=times%3D9")
        expect(page.locator("#coverage")).to_contain_text("1 record · searched offsets 0 to 1")
        expect(rows(page, "Records")).to_contain_text(["/pay"])
        page.goto("/sql")
        fill(page, q="select sum(value->>'times') from clicks")
        press(page, "Run")
        assert cells(page, "Result") == [["12"]]
        if is_external:
            registry.stop()
            response = node.request("/sql?q=select+value+from+clicks&format=json")
            assert (response.status, "registry is unavailable" in response.text) == (503, True)


def test_a_place_and_a_time_narrow_records_and_sql(visit, single):
    records = [{"partition": at % 2, "key": f"k{at}", "value": "x", "time": f"-{6 - at}h"} for at in range(6)]
    single.seed(topics={"places": {"partitions": 2, "records": records}})
    page = visit(single)
    for fields, order_, keys in [
        ({"partition": "1", "offset": "1"}, "", ["k3", "k1"]),
        ({"partition": "1", "offset": "1"}, "oldest", ["k3", "k5"]),
        ({"since": "150m"}, "oldest", ["k4", "k5"]),
    ]:
        page.goto("/topics/places")
        page.get_by_text("More filters").click()
        fill(page, **fields)
        page.get_by_label("Order").select_option(order_)
        press(page, "Search")
        expect(page.locator("#coverage")).to_contain_text("complete")
        assert [row[3] for row in cells(page, "Records")] == keys
    page.goto("/sql")
    fill(page, q="select key from places", since="270m", partition="0")
    press(page, "Run")
    assert cells(page, "Result") == [["k2"], ["k4"]]

    page.goto("/topics/places/produce")
    fill(page, key="k0", partition="1")
    page.get_by_label("Value encoding").select_option("null")
    press(page, "Produce")
    assert stored(single, "places", 1, 3) == (b"k0", None, None)


def test_a_slow_search_shows_its_progress_stops_and_continues(visit):
    def keys():
        return [row[3] for row in cells(page, "Records")]

    with started("--topic", "haystack") as node:
        producer = node.producer("farmer", batch_num_messages=1)
        for number in range(600):
            producer.produce("haystack", "hay " * 2_500 + ("needle" if number in (0, 599) else ""), str(number))
        assert producer.flush(TIMEOUT) == 0
        quota = ["--alter", "--entity-type", "clients", "--entity-name", "klamm-console"]
        node.tool("configs", *quota, "--add-config", "consumer_byte_rate=50000")
        page = visit(node)
        watch_stream(page)
        page.goto("/topics/haystack?q=needle")
        # The stream begins the search again, so it may at first have fewer records than the page.
        until(lambda: page.evaluate("events.length"))
        progress = page.get_by_role("progressbar")
        expect(progress).to_have_attribute("max", "600")
        expect(rows(page, "Records")).to_have_count(1)
        page.get_by_role("button", name="Stop").click()
        expect(progress).to_be_hidden()
        assert keys() == ["599"]

        press(page, "Continue the search")
        expect(progress).to_be_visible()
        node.tool("configs", *quota, "--delete-config", "consumer_byte_rate")
        expect(page.locator("#coverage")).to_contain_text("complete")
        expect(progress).to_have_count(0)
        assert keys() == ["0"]
        page.close()


def test_a_schema_shows_what_changed(visit, busy):
    page = visit(busy)
    page.goto("/schemas")
    press(page, "payments-value")
    expect(page.locator(".diff ins").filter(has_text='"currency"')).to_have_count(1)
    page.locator("select[name=version]").select_option("1")
    page.locator("[name=compare]").select_option("2")
    press(page, "Show")
    expect(page.locator(".diff del").filter(has_text='"currency"')).to_have_count(1)


def test_sql_counts_and_downloads(page, node):
    if not node.admin:
        create(node, "orders", ({"value": order(number)} for number in range(ORDERS)))
    page.goto("/topics/orders")
    press(page, "Query with SQL")
    expect(page.get_by_role("main").get_by_role("status")).to_contain_text(re.compile(r"\d+ rows"))
    fill(page, q=COUNT_BY_COUNTRY)
    with page.expect_event("load"):
        page.keyboard.press("Control+Enter")
    expected = [[country, str(ORDERS // len(COUNTRIES))] for country in sorted(COUNTRIES)]
    assert [row[:2] for row in cells(page, "Result")] == expected
    lines = download(page, "CSV").decode().splitlines()
    assert [line.split(",")[:2] for line in lines] == [["country", "orders"], *expected]
    assert json.loads(download(page, "JSON lines").splitlines()[0])["country"] == "BR"
    fill(page, q="delete from orders")
    press(page, "Run")
    expect(page.get_by_role("alert")).to_be_visible()


def test_a_record_leads_to_its_neighbors(visit, busy):
    page = visit(busy)
    page.goto("/topics/orders/0/1")
    key = page.locator("pre.code").first.inner_text()
    press(page, "Same key")
    expect(rows(page, "Records")).to_contain_text([key])
    expect(rows(page, "Records")).to_have_count(1)
    rows(page, "Records").get_by_role("link").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("Partition 0, offset 1")
    page.wait_for_load_state()
    press(page, "Browse from here")
    expect(rows(page, "Records").first).to_contain_text(key)


def test_a_paused_list_stays_as_it_is(visit, single):
    page = visit(single)
    page.clock.install()
    page.goto("/topics?q=overdue")
    page.get_by_role("button", name="Pause updates").click()
    create(single, "overdue")
    page.clock.run_for(10_000)
    # Waits for the response to any request that the ten seconds have caused.
    page.evaluate("fetch(location.href).then(response => response.text())")
    assert cells(page, "Topics") == []
    page.get_by_role("button", name="Resume updates").click()
    expect(rows(page, "Topics")).to_contain_text(["overdue"])
