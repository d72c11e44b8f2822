"""The page that follows requests."""

import pytest
from browser import cells, fill, press, rows
from nodes import Clients, send, started, until
from playwright.sync_api import expect


@pytest.fixture(scope="module")
def plain():
    """A broker without the lab, which would record requests automatically."""
    options = ["--topic", "orders", "--override", "group.initial.rebalance.delay.ms=0"]
    with started(*options, "--override", "message.max.bytes=2000") as node:
        yield node


def test_an_application_is_followed_live(visit, plain):
    page = visit(plain)
    page.goto("/")
    with page.expect_event("load"):
        page.get_by_role("navigation").get_by_role("link", name="Requests").click()
    expect(page.get_by_role("main")).to_contain_text("Recording since")

    with Clients(plain) as clients:
        assert send(plain.producer("shop"), "orders", "confidential") is None
        clients.consume("billing", "orders", "reader", fetch_wait_max_ms=10)
        expect(rows(page, "Requests").filter(has_text="Produce")).to_contain_text("orders-0")
        expect(rows(page, "Requests").filter(has_text="OffsetCommit").first).to_contain_text("group billing")
        until(lambda: plain.get("/requests?client=reader")["idle"] > 1)
        assert "confidential" not in plain.request("/requests?show=all").text

        page.get_by_role("button", name="Pause updates").click()
        with page.expect_event("load"):
            page.get_by_role("link", name="reader").first.click()
        shown = cells(page, "Requests")
        assert {row[3].split()[0] for row in shown} == {"reader"}
        assert [row[2] for row in shown if row[0].startswith("Fetch")] == ["OK"]

        page.get_by_label("Kinds of requests").select_option("all")
        fill(page, q="fetch")
        press(page, "Filter")
        expect(page.get_by_role("heading", level=1)).to_have_text("reader")
        expect(rows(page, "Requests").first).to_contain_text("Idle")


@pytest.mark.parametrize(
    ("config", "value", "error", "fix"),
    [
        ({"security_protocol": "SSL"}, "x", "UNEXPECTED_TLS", "security.protocol=PLAINTEXT"),
        ({"acks": 0}, "x" * 3000, "MESSAGE_TOO_LARGE", "max.message.bytes=4096"),
    ],
    ids=["tls", "acks=0"],
)
def test_a_failure_has_its_cause_and_fix(visit, plain, config, value, error, fix):
    page = visit(plain)
    page.goto(f"/requests?show=errors&q={error}")
    producer = plain.producer("misconfigured", **config)
    producer.produce("orders", value)
    expect(rows(page, "Requests").first).to_contain_text(error)
    expect(rows(page, "Refused requests").first).to_contain_text(fix)
    producer.purge()


def test_a_cluster_shows_the_clients_of_all_nodes_and_not_itself(busy):
    page = "/requests?show=all"
    until(lambda: {request["node"] for request in busy.get(page)["requests"]} == {1, 2})
    for client in ("klamm-console", "klamm-schema-registry", "broker-", "raft-"):
        assert [one for one in busy.get(f"{page}&q={client}")["requests"] if one["client_id"].startswith(client)] == []
    assert busy.request("/requests", user="bob").status == 403
