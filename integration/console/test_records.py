"""The record view: what it shows can be read, copied, searched for and written again."""

import http.client
import json
import threading
from contextlib import contextmanager, suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from browser import cells, download, expect_done, fill, press, rows
from nodes import TIMEOUT, send, until
from playwright.sync_api import expect
from scenes import REFUNDS, avro_refund, empty_broker
from test_pages import flaws, with_axe
from test_topics import create, stored


def expand(page):
    page.get_by_role("button", name="Details").first.click()
    expect(page.locator(".expanded .parts")).to_be_visible()


def test_ten_typed_records_fit_and_one_is_expanded_and_copied(visit, busy):
    page = with_axe(visit(busy, permissions=["clipboard-read", "clipboard-write"]))
    page.set_viewport_size({"width": 1280, "height": 860})
    page.goto("/topics/refunds?partition=0&order=oldest")
    expect(page.locator("#coverage")).to_contain_text("complete")
    expect(rows(page, "Records").nth(9)).to_be_in_viewport(ratio=1)
    expand(page)
    page.get_by_role("button", name="Copy the value").click()
    copied = until(lambda: page.evaluate("navigator.clipboard.readText()"))
    assert json.loads(copied, parse_float=str) == {"amount": "142.67", "day": "2026-01-31", "note": None}
    assert flaws(page) == []
    page.locator(".expanded a.badge").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("refunds-value")


def test_a_sample_is_valid_and_a_copy_is_edited_for_another_topic(visit, busy):
    create(busy, "retries")
    page = visit(busy)
    page.goto("/topics/refunds/produce")
    press(page, "Produce")
    assert stored(busy, "refunds", 0, REFUNDS)[1] == avro_refund(busy, 0, "")
    page.goto("/topics/refunds/0/0")
    press(page, "Edit and resend…")
    fill(page, topic="retries", value=page.locator("[name=value]").input_value().replace("142.67", "12.505"))
    press(page, "Produce")
    expect(page.get_by_role("alert")).to_contain_text("2 decimal places")
    fill(page, value=page.locator("[name=value]").input_value().replace("12.505", "900719925474099.31"))
    press(page, "Produce")
    key, _, headers = stored(busy, "refunds", 0, 0)
    assert stored(busy, "retries", 0, 0) == (key, avro_refund(busy, 90071992547409931, None), headers)


def test_a_copy_needs_the_permissions_of_both_topics(busy):
    assert busy.post("/topics/orders/0/0/copy", "shop").status == 403
    assert busy.post("/topics/orders/0/0/copy", "bob").status == 403
    assert busy.post("/topics/orders/0/0/copy", topic="__consumer_offsets").status == 400
    assert busy.request("/schemas?id=2", user="bob").status in (403, 404)


def test_a_deserializer_is_chosen_and_kept(visit, busy):
    page = visit(busy)
    page.goto("/topics/refunds")
    page.get_by_text("More filters").click()
    page.get_by_label("Key deserializer").select_option("int64")
    fill(page, field="amount <")
    press(page, "Search")
    expect(page.get_by_role("alert")).to_contain_text("incomplete")
    fill(page, field="amount = 142.67 and day < 2026-02-01")
    press(page, "Search")
    expand(page)
    press(page, "Same key")
    expect(page.locator(".key code")).to_have_text(["42"])


def test_a_tombstone_goes_to_the_partition_of_its_key(visit, single):
    single.seed(topics={"users": 6})
    producer = single.producer("writer")
    for key, partition in [("a", 0), ("b", 0), ("c", 0), ("twice", 1), ("twice", 2)]:
        assert send(producer, "users", "x", key=key, partition=partition) is None
    for key in "abc":
        sent = json.loads(single.post("/topics/users/produce", key=key, value_encoding="null").text)
        assert (sent["partition"], sent["warnings"]) == (0, [])
    page = visit(single)
    page.goto("/topics/users/produce")
    fill(page, key="twice")
    page.get_by_label("Value encoding").select_option("null")
    press(page, "Produce")
    expect(page.get_by_role("alert")).to_contain_text("needs a tombstone in each")
    page.goto("/topics/users/1/0")
    press(page, "Delete key…")
    press(page, "Produce")
    assert stored(single, "users", 1, 1) == (b"twice", None, None)


def test_long_headers_and_values_are_shown_whole(visit, single):
    trace = "\tat example.Listener.call\n" * 400 + "Caused by: it"
    create(single, "dead", [{"value": "word " * 30_000 + "END", "headers": {"trace": trace}}])
    page = visit(single)
    page.goto("/topics/dead")
    expand(page)
    assert page.locator(".expanded pre").last.inner_text() == trace
    press(page, "Show the whole record")
    assert page.locator("pre.code").first.text_content().endswith("END")


def test_a_local_time_is_typed_back_and_a_download_takes_the_typed_filter(visit, single):
    create(single, "clocks", [{"key": str(hours), "value": "x", "time": f"-{hours}h"} for hours in (3, 2, 1)])
    for zone in ("Europe/Berlin", "America/St_Johns", "UTC"):
        page = visit(single, timezone_id=zone)
        page.goto("/topics/clocks")
        shown = page.locator("#results time").nth(1).inner_text()
        assert shown.endswith("UTC") == (zone == "UTC")
        page.get_by_text("More filters").click()
        fill(page, since=shown)
        assert [json.loads(line)["offset"] for line in download(page, "Download").splitlines()] == [1, 2]


def test_a_long_query_is_run_whole(visit):
    with empty_broker("--console", "read-only") as node:
        page = visit(node)
        page.goto("/sql")
        fill(page, q=f"select length('{'x' * 20_000}') as n")
        press(page, "Run")
        assert cells(page, "Result") == [["20000"]]
        assert download(page, "CSV").split() == [b"n", b"20000"]


def test_sql_opens_the_shown_part_of_a_topic_and_keeps_decimals(visit, busy):
    page = visit(busy)
    page.goto("/topics/refunds?partition=0&offset=2")
    press(page, "Query with SQL")
    expect(rows(page, "Result")).to_have_count(3)
    assert "[[142.67],[152.70]]" in busy.request("/sql?q=select+amount+from+refunds+limit+2&format=json").text


def test_sql_keeps_the_deserializer(visit, single):
    single.seed(topics={"shorts": {"key_encoding": "int16", "records": [{"key": 935, "value": "{}"}]}})
    page = visit(single)
    page.goto("/topics/shorts?key_encoding=int16")
    press(page, "Query with SQL")
    assert cells(page, "Result")[0][3] == "935"


def test_an_order_of_topics_continues_over_pages(single):
    counts = {f"paged-{number:03}": number * 7 % 5 for number in range(130)}
    single.seed(topics={name: {"records": [{"value": "x"}] * count} for name, count in counts.items()})
    rising, falling = sorted(counts, key=counts.get), sorted(counts, key=counts.get, reverse=True)
    for order, names in {"-name": list(counts)[::-1], "records": rising, "-records": falling, "-size": falling}.items():
        pages = [single.get(f"/topics?q=paged&sort={order}&page={page}")["topics"] for page in (1, 2)]
        listed = [(topic["name"], topic["records"]) for page in pages for topic in page]
        assert [count for _, count in listed] == [counts[name] for name in names], order
        assert order == "-size" or [name for name, _ in listed] == names, order


def test_lists_are_sorted_and_a_partial_lag_is_marked(visit, single):
    records = [{"value": "x", "partition": number % 2} for number in range(8)]
    topics = {"sorted-a": 1, "sorted-b": {"partitions": 2, "records": records}}
    single.seed(topics=topics, groups={"sorted-a": {"sorted-b": {"0": 3}}, "sorted-b": {"sorted-b": "start"}})
    page = visit(single)
    for table, column in [("Topics", "Records (at most)"), ("Groups", "Lag")]:
        page.goto(f"/{table.lower()}?q=sorted")
        for names in (["sorted-b", "sorted-a"], ["sorted-a", "sorted-b"]):
            press(page, column)
            assert [row[0] for row in cells(page, table)] == names
    assert [row[-1] for row in cells(page, "Groups")] == ["1 partial", "8"]
    press(page, "sorted-a")
    press(page, "3")
    expect(page.locator("#coverage")).to_contain_text("offsets 3 to 3 of partition 0")


@contextmanager
def proxied(node):
    """A proxy that serves the node under /kafka/, and does not tell it so."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            if not self.path.startswith("/kafka/"):
                self.send_error(502)
                return
            upstream = http.client.HTTPConnection("127.0.0.1", node.port, timeout=TIMEOUT)
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            upstream.request(self.command, self.path.removeprefix("/kafka"), body, dict(self.headers))
            with upstream.getresponse() as response, suppress(OSError, http.client.IncompleteRead):
                self.send_response_only(response.status)
                del response.headers["Transfer-Encoding"]
                for header in response.getheaders():
                    self.send_header(*header)
                self.end_headers()
                while chunk := response.read1():
                    self.wfile.write(chunk)

        def do_POST(self):
            self.do_GET()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield replace(node, port=server.server_port)
        finally:
            server.shutdown()


def test_the_console_works_under_a_path_of_a_proxy(visit, single):
    with proxied(single) as proxy:
        page = visit(proxy)
        page.goto("/kafka/login")
        expect(page).to_have_url("/kafka/")
        page.goto("/kafka/topics?q=mounted")
        create(single, "mounted", [{"value": "first"}])
        press(page, "mounted")
        press(page, "Live tail")
        expect(page.locator("#results")).to_contain_text("Live")
        expand(page)
        expect(page.get_by_role("button", name="Resume updates")).to_be_visible()
        press(page, "Edit and resend…")
        press(page, "Produce")
        expect_done(page, "The record was produced.")
        expect(page).to_have_url("/kafka/topics/mounted/0/1")
        page.close()
