"""Who may see and do what, and that users' text stays text."""

import base64
import json
import ssl
from dataclasses import replace
from urllib.parse import quote, urlencode
from urllib.request import urlopen

import pytest
from browser import cells, expect_done, fill, press, rows
from nodes import Clients, password, send, started, until
from playwright.sync_api import expect
from scenes import ORDERS, empty_broker

MARKUP = "<img src=x onerror=\"console.error('ran')\">"
FORM = {"Content_Type": "application/x-www-form-urlencoded"}
SECRET_RECORD = {"topics": {"diary": {"partitions": 1, "records": [{"value": "a secret"}]}}}


def test_markup_in_records_and_names_stays_text(visit, single):
    single.seed(topics={"markup": 1})
    producer, page = single.producer(MARKUP), visit(single)

    def shows_it_as_text(times=1):
        until(page.get_by_role("main").inner_text, lambda text: text.count("<img src=x onerror=") >= times)
        assert page.locator("main img, [onerror]").count() == 0, page.url

    page.goto("/topics/markup?live=true")
    expect(page.locator("#results")).to_contain_text("Live")
    assert send(producer, "markup", MARKUP, key=MARKUP, headers={MARKUP: MARKUP}) is None
    page.get_by_role("button", name="Details").click()
    shows_it_as_text(6)
    assert send(producer, "markup", json.dumps({MARKUP: MARKUP})) is None
    assert send(producer, "markup", "x", partition=0, timestamp=2**62) is not None
    with Clients(single) as clients:
        clients.consume(MARKUP, "markup", MARKUP)
        group = f"/groups/{quote(MARKUP, safe='')}"
        until(lambda: single.get(group).get("lag") == 0)
        for path, times in {
            "/topics/markup": 4,
            "/topics/markup/0/0": 4,
            "/topics/markup/0/1": 2,
            "/topics/markup/groups": 1,
            "/clients": 1,
            "/refused": 1,
            "/requests": 2,
            f"/requests?{urlencode({'client': MARKUP})}": 3,
            group: 2,
            f"{group}/reset": 1,
            f"/search?{urlencode({'q': MARKUP})}": 2,
            f"/topics/{quote(MARKUP, safe='')}": 1,
            f"/sql?{urlencode({'q': f'select key, value as [{MARKUP}] from markup'})}": 3,
            "/groups": 1,
        }.items():
            page.goto(path)
            shows_it_as_text(times)
        press(page, MARKUP)
        expect(page.get_by_role("heading", level=1)).to_have_text(MARKUP)


@pytest.mark.parametrize("path", ["/login", "/topics", "/topics/orders/0/0/value", "/topics/orders/tail", "/sql"])
def test_a_secured_broker_needs_a_login(busy, path):
    for headers in ({}, {"Authorization": f"Basic {base64.b64encode(b'admin:wrong').decode()}"}):
        response = busy.request(path, user="", **headers)
        assert response.status == 401
        assert response.headers["WWW-Authenticate"].startswith("Basic")


def test_the_first_page_asks_for_the_login(visit, busy):
    page = visit(busy, "", http_credentials={"username": "bob", "password": password("bob")})
    page.goto("/")
    expect(page.get_by_title("Logged in")).to_contain_text("bob")


def test_a_broker_with_tls_serves_the_console_over_https(visit, tmp_path):
    options = ["--tls", "--secrets-dir", str(tmp_path), "--user", f"ann:{password('ann')}", "--topic", "vault"]
    with started(*options, admin="ann") as plain:
        node = replace(plain, scheme="https")
        # Chromium cannot be given a CA, so this checks the certificate.
        with urlopen(f"{node.url}/healthz", context=ssl.create_default_context(cafile=tmp_path / "ca.pem")) as health:
            assert health.status == 200
        login = {"username": "ann", "password": password("ann")}
        page = visit(node, "", http_credentials=login, ignore_https_errors=True)
        page.goto("/login")
        page.get_by_text("kcat", exact=True).click()
        expect(page.locator("details[open] .snippet")).to_contain_text("security.protocol=SASL_SSL")
        page.goto("/topics/vault/produce")
        fill(page, value="sealed")
        press(page, "Produce")
        expect_done(page, "The record was produced.")
        page.goto("/topics/vault?live=true")
        expect(page.locator("#results")).to_contain_text("Live")
        expect(rows(page, "Records")).to_contain_text(["sealed"])
        page.close()


def test_a_user_sees_only_what_the_acls_allow(visit, busy):
    page = visit(busy, "bob")
    page.goto("/topics?internal=true")
    assert [row[0] for row in cells(page, "Topics")] == ["orders"]
    press(page, "orders")
    expect(rows(page, "Records")).to_have_count(50)
    expect(page.get_by_role("link", name="Produce a record")).to_have_count(0)
    for path in ("/topics/orders/settings", "/topics/orders/0/0"):
        page.goto(path)
        expect(page.locator("form[method=post]")).to_have_count(0)
    page.goto("/groups")
    assert [row[0] for row in cells(page, "Groups")] == ["archive"]
    page.goto("/sql")
    fill(page, q="select * from customers")
    press(page, "Run")
    expect(page.get_by_role("alert")).to_contain_text("customers")
    expect(rows(page, "Result")).to_have_count(0)

    listings = ["/", "/clients", "/refused", "/groups", "/schemas", "/search?q=", "/cluster", "/cluster/transactions"]
    for path in listings:
        for accept in ("text/html", "application/json"):
            text = busy.request(path, user="bob", Accept=accept).text
            hidden = ["payments", "clickstream", "customers", "billing", "storefront", "exporter", "bank-1"]
            assert [name for name in hidden if name in text] == [], path
    topic_views = ["", "/0/0", "/0/0/value", "/download", "/tail", "/search", "/partitions", "/settings"]
    others = ["/groups/billing", "/schemas/payments-value", "/cluster/acls", "/cluster/quotas", "/cluster/nodes/1"]
    for path in [f"/topics/payments{view}" for view in topic_views] + others:
        assert busy.request(path, user="bob").status == 403, path


def test_a_user_who_may_only_write_reads_no_record(busy):
    views = ["", "/0/0", "/0/0/value", "/download", "/tail", "/search"]
    for path in [f"/topics/orders{view}" for view in views]:
        assert busy.request(path, user="shop", Accept="application/json").status == 403, path
    assert busy.post("/topics/orders/0/0/resend", "shop").status == 403
    for topic in ("orders", "payments"):
        response = busy.request(f"/sql?q=select+*+from+{topic}", user="shop", Accept="application/json")
        assert (response.status, "Topic authorization failed" in response.text) == (403, True), topic


BOBS_ACL = {
    "principal": "User:bob",
    "resource_type": "TOPIC",
    "resource_name": "orders",
    "pattern_type": "LITERAL",
    "operation": "READ",
    "permission": "ALLOW",
    "host": "*",
}
CHANGES = {
    "/topics/orders/settings": {"name": "retention.ms", "value": "1", "confirm": "orders"},
    "/topics/orders/partitions": {"count": "9"},
    "/topics/orders/empty": {"confirm": "orders"},
    "/topics/orders/delete": {"confirm": "orders"},
    "/topics/orders/delete-records": {"partition": "0", "confirm": "orders"},
    "/groups/billing/reset": {"offsets": "orders:0=0"},
    "/groups/billing/delete": {"confirm": "billing"},
    "/groups/archive/delete-offsets": {"topic": "orders", "confirm": "archive"},
    "/cluster/nodes/1": {"name": "message.max.bytes", "value": "5"},
    "/cluster/acls": {"preset": "producer", "principal": "User:bob", "topic": "*"},
    "/cluster/acls/delete": BOBS_ACL,
    "/schemas": {"subject": "orders-value", "schema": '"string"'},
    "/schemas/payments-value/delete": {"confirm": "payments-value"},
    "/schemas/payments-value/compatibility": {"level": "NONE"},
    "/schemas/~/compatibility": {"level": "NONE"},
}
ACTIONS = {
    "/topics": {"name": "forbidden"},
    "/topics/orders/produce": {"value": "x"},
    "/topics/orders/0/0/resend": {},
    "/topics/orders/0/0/copy": {},
    **CHANGES,
}


def test_a_user_does_only_what_the_acls_allow(busy):
    statuses = {path: busy.post(path, "bob", **fields).status for path, fields in ACTIONS.items()}
    assert statuses == dict.fromkeys(ACTIONS, 403)
    previews = {path: busy.post(path, "bob", **fields, preview="true").status for path, fields in CHANGES.items()}
    assert previews == dict.fromkeys(CHANGES, 403)
    topic = busy.get("/topics/orders")["topic"]
    assert (topic["records"], topic["partitions"]) == (ORDERS, 3)
    assert busy.post("/groups/archive/reset", "bob", offsets="orders:0=0").status == 200


def test_an_unknown_host_name_is_refused():
    with started("--console", "on", "--console-host", "console.test") as node:
        node.seed(**SECRET_RECORD)
        for host, status in {"localhost": 200, "console.test": 200, "other.test": 421}.items():
            response = node.request("/topics/diary/0/0", Host=f"{host}:{node.port}")
            assert (response.status, "a secret" in response.text) == (status, status == 200), host
        assert "--console-host" in response.text
        assert node.request("/metrics", Host="other.test").status == 200


def test_other_origins_change_nothing(node):
    for headers in (
        {},
        {"Origin": "http://other.test"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Origin": "http://other.test", "Sec_Fetch_Site": "same-origin"},
        {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Dest": "document"},
    ):
        response = node.request("/topics", "name=forged", **FORM, **headers)
        assert (response.status, response.headers["Access-Control-Allow-Origin"]) == (403, None), headers
    for path, fields in ACTIONS.items():
        response = node.request(path, urlencode(fields), **FORM, Origin="http://other.test")
        assert response.status == 403, path
    assert "forged" not in node.tool("topics", "--list")
    assert node.request("/topics", "name=forged&replication_factor=1", **FORM, Origin=node.url).status == 303
    assert node.post("/topics/forged/delete", confirm="forged").status == 200
    assert "default-src 'none'" in node.request("/topics").headers["Content-Security-Policy"]


def test_a_read_only_console_has_no_actions(visit):
    with empty_broker("--console", "read-only", "--schema-registry=127.0.0.1:0", "--allow", "ANONYMOUS: all") as node:
        node.seed(topics={"orders": {"records": [{"value": "x"}]}}, groups={"billing": {"orders": "end"}})
        node.seed(schemas={"orders-value": {"schema": {"type": "string"}}})
        page = visit(node)
        paths = ["/topics", "/topics/orders/0/0", "/topics/orders/settings", "/groups/billing", "/lab"]
        paths += ["/topics/orders/settings?name=retention.ms", "/topics/orders/partitions", "/cluster/acls"]
        paths += ["/cluster/nodes/1?name=log.retention.ms", "/schemas", "/schemas/orders-value"]
        for path in [*paths, "/groups/billing/reset?to=earliest"]:
            assert page.goto(path).status == 200
            expect(page.get_by_role("banner")).to_contain_text("Read-only")
            expect(page.locator("form[method=post] button, a[href$=produce], a[href*=new]")).to_have_count(0)
        page.close()
        for path, fields in {**ACTIONS, "/lab": {"action": "create-cluster", "cluster": "x"}}.items():
            response = node.post(path, **fields)
            assert (response.status, "read-only" in response.text) == (403, True), path


def test_a_console_that_is_off_leaves_the_other_routes():
    with started("--console", "off") as node:
        assert [node.request(path).status for path in ("/topics", "/login", "/metrics")] == [404, 404, 200]
        text = node.request("/", Accept="text/html").text
        assert "/metrics" in text
        assert "/topics" not in text


@pytest.mark.parametrize(("options", "status"), [((), 403), (("--console", "on"), 200)])
def test_a_port_beyond_loopback_shows_records_only_on_request(options, status):
    with started(*options, http_host="0.0.0.0") as node:
        node.seed(**SECRET_RECORD)
        response = node.request("/topics/diary/0/0")
        assert (response.status, "a secret" in response.text) == (status, status == 200)
        assert status == 200 or "--console on" in response.text
        assert node.request("/metrics").status == 200
