"""Writes seeded rows with Confluent's three serializers and as plain JSON, and compares klamm's values with them.

DuckDB answers random queries from the rows themselves. Each topic has two schema versions: the second adds `channel`.
"""

import datetime as dt
import itertools
import json
import math
import random
import subprocess
import uuid
from decimal import Decimal

import duckdb
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer, decimal_to_protobuf
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2, wrappers_pb2
from google.type import date_pb2

ROWS = 120
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 18, "scale": 2}
MICROS = {"type": "long", "logicalType": "timestamp-micros"}
# The types in DuckDB, Avro, Protobuf and JSON Schema.
COLUMNS = {
    "order_id": ("bigint", "long", "int64", {"type": "integer"}),
    "country": ("text", ["null", "string"], ".google.protobuf.StringValue", {"type": ["null", "string"]}),
    "amount": ("decimal(18, 2)", ["null", MONEY], ".confluent.type.Decimal", {"type": ["null", "number"]}),
    "fee": ("int", ["int", "null"], ".google.protobuf.Int32Value", {"type": ["null", "integer"]}),
    "rate": ("double", "double", "double", {"type": "number"}),
    "due": ("date", {"type": "int", "logicalType": "date"}, ".google.type.Date", {"type": "string", "format": "date"}),
    "paid_at": ("timestamp", MICROS, ".google.protobuf.Timestamp", {"type": "string", "format": "date-time"}),
    "ref": ("text", {"type": "string", "logicalType": "uuid"}, "string", {"type": "string", "format": "uuid"}),
    "settled": ("boolean", ["null", "boolean"], ".google.protobuf.BoolValue", {"type": ["null", "boolean"]}),
    "channel": ("text", ["null", "string"], ".google.protobuf.StringValue", {"type": ["null", "string"]}),
}
GROUPS = ["{country}", "{channel}", "{due}", "{fee} % 3", "cast({paid_at} as date)", "{amount} > 100"]
NUMBERS = ["{amount}", "{fee}", "{rate}", "{amount} * (1 - 0.07)", "{amount} - {fee}"]
NUMBERS += ["coalesce({amount}, 0)", "-({amount})", "{amount} / 3", "{due} - date '2026-01-01'"]
GROUPS += ["date_trunc('day', {paid_at})", "extract(week from {due})", "cast({due} + interval '2' month as date)"]
GROUPS += ["{settled}", "not {settled}", "coalesce({settled}, false)", "cast({settled} as text)"]
NUMBERS += ["cast({settled} as integer)"]
# Paths for the JSON of Confluent's tools, and what they mean.
RELEASED = {
    "avro": [
        ("value->>'$.country.string', value->'fee'->>'int', value->>'fee'->>'int'", "country, fee, fee"),
        ("value->>'paid_at' / 1000, value->>'due' > 20454", "epoch_us(paid_at) // 1000, due > '2026-01-01'"),
    ],
    "protobuf": [
        ("value->>'orderId', value->>'orderId' = '97', value->>'$.due.year'", "order_id, order_id = 97, year(due)"),
    ],
    "json_schema": [("substr(value->>'paid_at', -6)", "'+00:00'")],
}


def make_row(chance, number):
    cents = chance.randrange(-50, 900) * 100 + chance.choice([0, chance.randrange(100)])
    row = {
        "order_id": chance.choice([0, 2**53]) + number * 97,
        "country": chance.choice(["DE", "FR", "日本", None]),
        "amount": Decimal(cents).scaleb(-2) if number % 7 else None,
        "fee": chance.randrange(200) if number % 5 else None,
        "rate": chance.uniform(-1, 1),
        "due": dt.date(2025, 12, 20) + dt.timedelta(chance.randrange(30)),
        "paid_at": dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
        + dt.timedelta(hours=chance.randrange(-50, 50), microseconds=chance.choice([0, 5, 500_000])),
        "ref": str(uuid.UUID(int=chance.getrandbits(128))),
        "settled": chance.choice([True, False, None]),
    }
    return row | {"channel": chance.choice(["web", "app"])} if number >= ROWS // 2 else row


def avro(registry, names):
    fields = [{"name": name, "type": COLUMNS[name][1]} for name in names]
    fields[-1] |= {"default": None} if "channel" in names else {}
    return AvroSerializer(registry, json.dumps({"type": "record", "name": "Payment", "fields": fields}))


def protobuf(registry, names):
    pool = descriptor_pool.DescriptorPool()
    file = descriptor_pb2.FileDescriptorProto(name="payment.proto", syntax="proto3")
    for used in [decimal_to_protobuf(Decimal(1), 0), date_pb2.Date, timestamp_pb2.Timestamp, wrappers_pb2.BoolValue]:
        file.dependency.append(pool.AddSerializedFile(used.DESCRIPTOR.file.serialized_pb).name)
    declared = file.message_type.add(name="Payment")
    for number, name in enumerate(names, 1):
        kind = COLUMNS[name][2]
        typed = {"type": "TYPE_MESSAGE", "type_name": kind} if "." in kind else {"type": f"TYPE_{kind.upper()}"}
        declared.field.add(name=name, number=number, label="LABEL_OPTIONAL", **typed)
    payment = message_factory.GetMessageClass(pool.Add(file).message_types_by_name["Payment"])
    serializer = ProtobufSerializer(payment, registry)

    def convert(name, value):
        if name == "amount":
            return {"value": int(value * 100).to_bytes(4, signed=True), "scale": 2}
        if name == "due":
            return {"year": value.year, "month": value.month, "day": value.day}
        return {"value": value} if COLUMNS[name][2].endswith("Value") else value

    return lambda row, context: serializer(
        payment(**{name: convert(name, value) for name, value in row.items() if value is not None}), context
    )


def json_schema(registry, names):
    schema = {"title": "Payment", "type": "object", "additionalProperties": False}
    schema["properties"] = {name: COLUMNS[name][3] for name in names}

    def convert(value):
        return float(value) if isinstance(value, Decimal) else value.isoformat()

    return JSONSerializer(json.dumps(schema), registry, lambda row, _: json.loads(json.dumps(row, default=convert)))


def javascript(_registry, _names):
    """JSON.stringify writes 25.00 as 25, and leaves out what is undefined. The producers are in several zones."""

    def convert(value):
        if isinstance(value, Decimal):
            return int(value) if value == int(value) else float(value)
        if isinstance(value, dt.datetime):
            return value.astimezone(dt.timezone(dt.timedelta(hours=next(zones)))).isoformat().replace("+00:00", "Z")
        return str(value)

    zones = itertools.cycle([0, 2, -7])
    return lambda row, _: json.dumps({name: one for name, one in row.items() if one is not None}, default=convert)


def python(_registry, _names):
    """Decimals become strings, and timestamps have a space."""
    return lambda row, _: json.dumps(row, default=str)


def clashes(chance):
    """Queries in which a field's name is also that of an alias or of another column."""
    name, fee = chance.choice(["fee", "country", "due", "paid_at"]), chance.randrange(200)
    return [
        f"select count(*) from (select {name} from {{t}}) where {name} in (select {name} from {{t}} where fee > {fee})",
        f"with w(fee) as (values ({fee}), (999)) select fee from w where fee in (select fee from {{t}})",
        f"select 0 as fee, count(*) from {{t}} where fee > {fee}",
        f"select count(*) from {{t}} a where exists (select 1 from {{t}} where {name} > a.{name} and fee < {fee})",
        f"select {name}, count(*) as rate from {{t}} group by 1 having rate > 1 order by rate, 1 nulls first",
    ]


def condition(chance, rows):
    name = chance.choice(list(COLUMNS))
    values = sorted(chance.sample([row[name] for row in rows if row.get(name) is not None], 2))
    is_number = isinstance(values[0], int | float | Decimal)
    low, high = (str(value) if is_number and name != "rate" else f"'{value}'" for value in values)
    tests = [f"{operator} {low}" for operator in ["=", "!=", "<", ">="]]
    return f"{{{name}}} " + chance.choice([*tests, f"between {low} and {high}", f"in ({low}, {high})", "is not null"])


def query(chance, rows):
    """Returns a query with `{t}` for the table, and `{name}` for a field."""
    where = f"where {condition(chance, rows)} {chance.choice(['and', 'or', 'or not'])} {condition(chance, rows)}"
    group, number, field = chance.choice(GROUPS), chance.choice(NUMBERS), f"{{{chance.choice(list(COLUMNS))}}}"
    statistics = f"sum({number}), avg({number}), median(({number}) / 1.0), stddev({number})"
    part = f"select {field} f, {{amount}} a from {{t}}"
    queries = [
        f"select {group}, sum({{amount}}), {statistics} from {{t}} {where} group by 1 order by 1 nulls first",
        f"select min({field}), max({field}), count(distinct {field}), {statistics} from {{t}} {where}",
        f"select {field}, {number}, {{order_id}} from {{t}} {where} order by 1 desc nulls last, 3 limit 9",
        f"select {{order_id}}, sum({number}) over (order by {field} nulls first) from {{t}} {where} order by 1",
        f"select count(*), sum(y.a) from ({part} {where}) x left join ({part}) y on x.f = y.f",
        f"{part} except {part} {where} order by 1 nulls first, 2 nulls first",
        f"select count(*) from {{t}} where {field} >= (select max({field}) from {{t}} {where})",
    ]
    return chance.choice(queries)


def is_same(actual, expected, is_exact=True):
    if actual is None or expected is None:
        return actual is expected
    if isinstance(expected, dt.datetime):
        return dt.datetime.fromisoformat(actual) == expected.replace(tzinfo=dt.UTC)
    if isinstance(expected, dt.date):
        return actual == str(expected)
    if isinstance(expected, float) or (isinstance(expected, Decimal) and not is_exact):
        return math.isclose(float(actual), expected, rel_tol=1e-11, abs_tol=1e-11)
    # In Python, True equals 1.
    return actual == expected and isinstance(actual, bool) == isinstance(expected, bool)


def compare(binary, bootstrap, url, count="25", seed="1"):
    def klamm(*arguments, lines="", warning=""):
        command = [binary, *arguments, "-b", bootstrap, "--schema-registry", url]
        done = subprocess.run(command, input=lines, capture_output=True, text=True, check=False)
        assert done.returncode == 0, (arguments, done.stderr)
        warnings = [line for line in done.stderr.splitlines() if "Warning" in line and "ordered as numbers" not in line]
        assert warning in done.stderr if warning else not warnings, (arguments, done.stderr)
        return done.stdout

    def parsed(lines):
        return [json.loads(line, parse_float=Decimal) for line in lines.splitlines()]

    def check(own, reference, is_exact=True):
        actual, expected = parsed(klamm("sql", own, "--format", "jsonl")), database.execute(reference).fetchall()
        assert len(actual) == len(expected), (own, actual, expected)
        for one, other in zip(actual, expected, strict=True):
            assert all(is_same(*pair, is_exact) for pair in zip(one.values(), other, strict=True)), (own, one, other)

    chance, registry = random.Random(int(seed)), SchemaRegistryClient({"url": url})
    rows = [make_row(chance, number) for number in range(ROWS)]
    database = duckdb.connect(config={"threads": 1})
    database.execute(f"create table t ({', '.join(f'{name} {types[0]}' for name, types in COLUMNS.items())})")
    texts = [[None if row.get(name) is None else str(row[name]) for name in COLUMNS] for row in rows]
    database.executemany(f"insert into t values ({', '.join('?' * len(COLUMNS))})", texts)
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    for make in [avro, protobuf, json_schema, javascript, python]:
        topic = make.__name__
        for version in [rows[: ROWS // 2], rows[ROWS // 2 :]]:
            serialize = make(registry, list(version[0]))
            for row in version:
                producer.produce(topic, serialize(row, SerializationContext(topic, MessageField.VALUE)), partition=0)
        assert producer.flush(120) == 0
        check(f"select sum(amount), sum(value->>'amount') from {topic}", "select sum(amount), sum(amount) from t")
        for _ in range(int(count)):
            text, form = query(chance, rows), chance.choice(["{}", "value->>'{}'", "json_extract(value, '$.{}')"])
            own = text.format(t=topic, **{name: form.format(name) for name in COLUMNS})
            # JSON has no decimal type, so products are doubles.
            check(own, text.format(t="t", **{name: name for name in COLUMNS}), is_exact=make in (avro, protobuf))
        for text in clashes(chance):
            check(text.format(t=topic), text.format(t="t"))
        if topic not in RELEASED:
            continue
        for own, reference in RELEASED[topic]:
            check(f"select {own} from {topic}", f"select {reference} from t")
        klamm("produce", topic, lines=klamm("consume", topic, "--partition=0", f"--max-messages={ROWS}") + "\n")
        shown = parsed(klamm("consume", topic, "--partition=0", f"--max-messages={2 * ROWS}"))
        for actual, row in zip(shown, rows * 2, strict=True):
            assert all(is_same(actual.get(name), row.get(name)) for name in COLUMNS), (topic, actual, row)
    check_typed_back(bootstrap, registry, rows)
    write_evolved(producer, registry)
    check("select sum(line->>'amount'), sum(line->>'fee') from evolved", "select 15, 3")
    as_written = "select sum(value->>'$.line.amt') from evolved"
    assert klamm("sql", as_written, warning="'amt' differs between schema versions").split()[-1] == "10.00"


def write_evolved(producer, registry):
    """The second version renames a nested field, and adds one."""
    new = [{"name": "amount", "aliases": ["amt"], "type": MONEY}, {"name": "fee", "type": "int", "default": 2}]
    old = [{"name": "amt", "type": MONEY}]
    for fields, line in [(old, {"amt": Decimal(10)}), (new, {"amount": Decimal(5), "fee": 1})]:
        nested = {"name": "line", "type": {"type": "record", "name": "Line", "fields": fields}}
        serialize = AvroSerializer(registry, json.dumps({"type": "record", "name": "Order", "fields": [nested]}))
        producer.produce("evolved", serialize({"line": line}, SerializationContext("evolved", MessageField.VALUE)))
    assert producer.flush(120) == 0


def check_typed_back(bootstrap, registry, rows):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused"})
    consumer.assign([TopicPartition("avro", 0, OFFSET_BEGINNING)])
    deserialize = AvroDeserializer(registry)
    for record, row in zip(consumer.consume(2 * ROWS, 120)[ROWS:], rows, strict=True):
        actual = deserialize(record.value(), SerializationContext("avro", MessageField.VALUE))
        assert actual == {"channel": None, **row, "ref": uuid.UUID(row["ref"])}
    consumer.close()
