"""The brokers whose console is tested, and their pages."""

import json
import random
import struct
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any
from urllib.parse import urlencode

from nodes import TIMEOUT, Clients, Node, password, send, started, until

PERMISSIONS = {"admin": "all", "shop": "write orders, write clickstream", "bob": "read orders, group archive"}
CLUSTER_CONFIG = {
    "default.replication.factor": 3,
    "min.insync.replicas": 2,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
    "share.coordinator.state.topic.num.partitions": 3,
    "group.initial.rebalance.delay.ms": 0,
}
PAYMENT_FIELDS = [{"name": "order", "type": "string"}, {"name": "cents", "type": "long"}]
CURRENCY_FIELD = {"name": "currency", "type": "string", "default": "EUR"}
REFUND_FIELDS = [
    {"name": "amount", "type": {"type": "bytes", "logicalType": "decimal", "precision": 18, "scale": 2}},
    {"name": "day", "type": {"type": "int", "logicalType": "date"}},
    {"name": "note", "type": ["null", "string"]},
]
REFUNDS = 12
COUNTRIES = ["DE", "FR", "US", "JP", "BR"]
ORDERS = 120
COUNT_BY_COUNTRY = (
    "select value->>'$.customer.country' as country, count(*) as orders, round(sum(value->>'total'), 2) as revenue\n"
    "from orders group by 1 order by 1"
)
# The group that has each diagnosis.
DIAGNOSES = {
    "no_partition": "mailer",
    "at_end": "fraud-detection",
    "open_transaction": "ledger",
    "throttled": "warehouse-export",
    "denied": "reports",
    "unknown_topic": "shipping",
    "behind": "billing",
    "no_members": "archive",
}

SECTIONS = {
    "overview": "/",
    "topics": "/topics",
    "new-topic": "/new-topic",
    "groups": "/groups",
    "clients": "/clients",
    "requests": "/requests",
    "refused": "/refused",
    "schemas": "/schemas",
    "sql": "/sql",
    "cluster": "/cluster",
    "transactions": "/cluster/transactions",
    "acls": "/cluster/acls",
    "quotas": "/cluster/quotas",
    "search": "/search?q=pay",
}
EMPTY_PAGES = {**SECTIONS, "lab": "/lab"}
BUSY_PAGES = {
    **SECTIONS,
    "records": "/topics/orders",
    "records-search": "/topics/orders?field=customer.country%3DJP",
    "records-tail": "/topics/clickstream?live=true",
    "records-avro": "/topics/refunds",
    "records-pending": "/topics/transfers",
    "record": "/topics/orders/0/1",
    "record-avro": "/topics/refunds/0/1",
    "produce": "/topics/orders/produce",
    "copy": "/topics/refunds/0/1/copy",
    "partitions": "/topics/orders/partitions",
    "topic-groups": "/topics/orders/groups",
    "settings": "/topics/customers/settings",
    **{f"group-{kind}": f"/groups/{group}" for kind, group in DIAGNOSES.items()},
    "group-share": "/groups/thumbnails",
    "reset": "/groups/archive/reset?to=latest",
    "schema": "/schemas/payments-value",
    "sql-result": f"/sql?{urlencode({'q': COUNT_BY_COUNTRY})}",
    "node": "/cluster/nodes/1",
    "setting": "/topics/customers/settings?name=cleanup.policy",
    "node-setting": "/cluster/nodes/1?name=log.retention.ms&q=retention",
    "new-schema": "/new-schema?subject=payments-value",
    "new-acls": "/cluster/acls/new",
    "new-acl": "/cluster/acls/new?preset=custom",
}
# Previews of the busy cluster, each with its page and the button that leads to it.
PREVIEWS = {
    "setting": ("/topics/customers/settings", "Reset cleanup.policy"),
    "node-setting": ("/cluster/nodes/1?name=log.retention.ms", "Preview"),
    "empty": ("/topics/orders/settings", "Empty topic…"),
    "group": ("/groups/archive", "Delete group…"),
    "subject": ("/schemas/payments-value", "Delete subject…"),
    "acl": ("/cluster/acls", "Delete ALLOW User:bob READ on TOPIC orders"),
}


def empty_broker(*options: str) -> AbstractContextManager[Node]:
    return started("--lab", "--override", "group.initial.rebalance.delay.ms=0", *options)


def order(number: int) -> dict[str, Any]:
    customer = {"id": f"c-{number * 7 % 40}", "country": COUNTRIES[number % len(COUNTRIES)]}
    items = [{"sku": f"sku-{number * 13 % 97}", "quantity": 1 + number % 3}]
    return {"id": number, "customer": customer, "total": 9.5 + number * 37 % 200, "items": items}


def avro_long(value: int) -> bytes:
    value <<= 1
    groups = [value >> shift & 0x7F for shift in range(0, max(value.bit_length(), 1), 7)]
    return bytes([group | 0x80 for group in groups[:-1]] + groups[-1:])


def avro_bytes(data: bytes) -> bytes:
    return avro_long(len(data)) + data


def avro_payment(number: int) -> bytes:
    """A value of the second schema version, in Confluent's wire format."""
    return struct.pack(">bI", 0, 2) + avro_bytes(b"o-%d" % number) + avro_long(950 + number * 100) + avro_bytes(b"EUR")


def avro_refund(node: Node, cents: int, note: str | None) -> bytes:
    """A value with the day 2026-01-31."""
    prefix = struct.pack(">bI", 0, until(lambda: node.get("/schemas/refunds-value").get("id")))
    amount = avro_bytes(cents.to_bytes(cents.bit_length() // 8 + 1, "big"))
    return prefix + amount + avro_long(20_484) + (b"\0" if note is None else b"\2" + avro_bytes(note.encode()))


def fill(node: Node) -> None:
    orders = [
        {"key": f"o-{number}", "value": order(number), "headers": {"source": "web"}, "time": f"-{ORDERS - number}m"}
        for number in range(ORDERS)
    ]
    customers = [{"key": f"c-{number}", "value": {"country": COUNTRIES[number % 5]}} for number in range(40)]
    versions = [PAYMENT_FIELDS, [*PAYMENT_FIELDS, CURRENCY_FIELD]]
    node.seed(
        topics={
            "orders": {"partitions": 3, "records": orders},
            "customers": {"partitions": 2, "config": {"cleanup.policy": "compact"}, "records": customers},
            "emails": {"partitions": 1, "records": [{"key": "c-1", "value": "Your order has shipped."}]},
            "transfers": {"partitions": 1, "records": [{"key": "t-0", "value": {"cents": 1200}}]},
            "payments": 1,
            "refunds": 1,
            "clickstream": 2,
            "images": 2,
        },
        groups={"archive": {"orders": "start"}, "billing": {"orders": {"0": 30, "1": 20, "2": 25}}},
        schemas={
            "payments-value": {
                "versions": [{"schema": {"type": "record", "name": "Payment", "fields": one}} for one in versions]
            },
            "clicks-value": {"type": "PROTOBUF", "schema": 'syntax = "proto3"; message Click { string page = 1; }'},
            "refunds-value": {"schema": {"type": "record", "name": "Refund", "fields": REFUND_FIELDS}},
        },
    )
    quota = ["--entity-type", "clients", "--entity-name", "exporter", "--add-config", "consumer_byte_rate=1024"]
    node.tool("configs", "--alter", *quota)
    payments = node.producer("payment-service")
    for number in range(20):
        payments.produce("payments", avro_payment(number), f"o-{number}")
    for number in range(REFUNDS):
        value = avro_refund(node, 14_267 + 1_003 * number, "Größe falsch" if number % 2 else None)
        headers = {"attempt": struct.pack(">i", 255), "error": "Timeout\n\tat Refunds.pay"}
        payments.produce("refunds", value, struct.pack(">q", 42 + number), headers=headers)
    assert payments.flush(TIMEOUT) == 0


def start_load(node: Node, clients: Clients) -> None:
    shop, chance = node.producer("storefront", "shop", linger_ms=50), random.Random(1)

    def click() -> None:
        for _ in range(chance.randint(10, 40)):
            value = {"page": f"/products/sku-{chance.randrange(97)}", "milliseconds": chance.randrange(20, 900)}
            shop.produce("clickstream", json.dumps(value), f"c-{chance.randrange(40)}")
        shop.poll(0)

    clients.repeat(click, 0.5)
    clients.consume("mailer", "emails", "mailer-1")
    clients.consume("mailer", "emails", "mailer-2")
    clients.consume("fraud-detection", "payments", "fraud-1", group_protocol="consumer")
    clients.consume("ledger", "transfers", "ledger-1", isolation_level="read_committed")
    clients.consume("warehouse-export", "clickstream", "exporter")
    clients.consume("reports", "orders", "reports-1", "bob")
    clients.consume("shipping", "ordrs", "shipping-1", group_protocol="consumer")
    clients.consume("billing", "orders", "billing-1", enable_auto_commit=False)


def diagnoses(node: Node, group: str) -> list[str]:
    return [finding["kind"] for finding in node.get(f"/groups/{group}").get("diagnosis", [])]


@contextmanager
def busy_cluster() -> Iterator[list[Node]]:
    """Three nodes with users and ACLs, and a group for each diagnosis. Yields the two that are still running."""
    with ExitStack() as stack:
        options = ["--secrets-dir", stack.enter_context(tempfile.TemporaryDirectory()), "--schema-registry=127.0.0.1:0"]
        for user, permissions in PERMISSIONS.items():
            options += ["--user", f"{user}:{password(user)}", "--allow", f"{user}: {permissions}"]
        for key, value in CLUSTER_CONFIG.items():
            options += ["--override", f"{key}={value}"]
        nodes = [node := stack.enter_context(started(*options, admin="admin"))]
        for number in (2, 3):
            joining = ["--join", node.bootstrap, "--override", f"node.id={number}"]
            nodes.append(stack.enter_context(started(*options, *joining, admin="admin")))
        until(lambda: node.tool("metadata-quorum", "describe", "--replication").count("Follower") == 2)
        fill(node)

        # Internal topics are created on first use, which needs all three nodes.
        transactional = node.producer("bank", transactional_id="bank-1", transaction_timeout_ms=900_000)
        transactional.init_transactions(TIMEOUT)
        clients = stack.enter_context(Clients(node))
        clients.share("thumbnails", "images", "thumbnailer-1")
        until(lambda: node.get("/groups/thumbnails").get("members"), lambda found: found and found[0]["assignment"])
        nodes.pop().stop()

        transactional.begin_transaction()
        assert send(transactional, "transfers", json.dumps({"cents": 50_000}), key="t-1") is None
        start_load(node, clients)
        assert send(node.producer("storefront", "shop"), "payments", "not allowed") is not None
        for kind, group in DIAGNOSES.items():
            until(lambda group=group: diagnoses(node, group), lambda found, kind=kind: kind in found)
        yield nodes
