"""The reference for `klamm sql`: librdkafka reads the records, fastavro decodes them, and DuckDB computes the results.

fill BOOTSTRAP REGISTRY                   creates and fills the topics
answer BOOTSTRAP QUERIES ANSWERS          writes the rows of each query in a JSON list
typed KLAMM BOOTSTRAP REGISTRY [N [SEED]] runs typed.py, with N random queries for each format
continuous SEED SCRIPTS                   checks so many random continuous queries of the program in KLAMM_BIN
execute SCRIPT                            prints the rows of each statement
"""

import io
import json
import random
import sys
import time
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

import duckdb
import fastavro
import typed
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from continuous import driver

PATIENCE = 120
TOPICS = {"orders": 3, "Orders": 1, "shop.customers-v1": 2, "payments": 2, "mixed": 1}
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
PAYMENT = {
    "type": "record",
    "name": "Payment",
    "fields": [{"name": "order", "type": "long"}, {"name": "method", "type": "string"}],
}
SCHEMAS = {"key": "string", "value": PAYMENT}
ORDERS = 1200
CUSTOMERS = 30
# 2026-01-01T00:00:00Z. Order N is N seconds later, give or take 20.
START_MS = 1_767_225_600_000


def register(registry: str, subject: str, schema: object) -> bytes:
    """Returns the prefix of the records that have this schema."""
    body = json.dumps({"schema": json.dumps(schema)}).encode()
    request = Request(f"{registry}/subjects/{subject}/versions", body, {"Content-Type": "application/json"})
    with build_opener(ProxyHandler({})).open(request, timeout=PATIENCE) as response:
        return b"\0" + json.load(response)["id"].to_bytes(4, "big")


def fill_orders(bootstrap: str, chance: random.Random) -> None:
    """Aborts every fourth transaction, and leaves a last one open."""
    settings = {"transactional.id": "orders", "transaction.timeout.ms": 900_000, "compression.type": "lz4"}
    producer = Producer({"bootstrap.servers": bootstrap, **settings})
    producer.init_transactions(PATIENCE)
    for first in range(0, ORDERS + 1, 100):
        producer.begin_transaction()
        for number in range(first, first + 100):
            order = {
                "id": number,
                "customer": f"c{chance.randrange(CUSTOMERS + 3)}",
                "country": chance.choice(["DE", "FR", "日本", None]),
                "total": chance.randrange(40_000) / 4,
                "items": chance.sample(["tea", "cup", 'a "pot"', "spoon"], chance.randrange(4)),
            }
            producer.produce(
                "orders",
                json.dumps(order, ensure_ascii=number % 2 == 0),
                f"o{number % 700}",
                timestamp=START_MS + (number + chance.randrange(-20, 21)) * 1000,
                headers={"source": chance.choice(["web", "app"])} if number % 5 else {},
            )
        assert producer.flush(PATIENCE) == 0
        if first < ORDERS:
            (producer.abort_transaction if first % 400 == 100 else producer.commit_transaction)(PATIENCE)


def fill_customers(bootstrap: str, producer: Producer, chance: random.Random) -> None:
    """Writes updates and tombstones until compaction has left gaps in the offsets."""
    deadline, written = time.monotonic() + PATIENCE, 0
    while len(read(bootstrap, "shop.customers-v1")) == written:
        assert time.monotonic() < deadline, "the topic was not compacted"
        for number in list(range(CUSTOMERS)) * 2:
            value = json.dumps({"tier": chance.randrange(3)}) if chance.randrange(5) else None
            producer.produce("shop.customers-v1", value, f"c{number}")
            written += 1
        assert producer.flush(PATIENCE) == 0


def fill(bootstrap: str, registry: str) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap})
    topics = [
        NewTopic(name, count, config=COMPACTED if "customers" in name else {"retention.ms": "-1"})
        for name, count in TOPICS.items()
    ]
    for created in admin.create_topics(topics).values():
        created.result()
    chance = random.Random(1)
    fill_orders(bootstrap, chance)
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    prefixes = {part: register(registry, f"payments-{part}", schema) for part, schema in SCHEMAS.items()}

    def encode(part: str, datum: object) -> bytes:
        payload = io.BytesIO()
        fastavro.schemaless_writer(payload, SCHEMAS[part], datum)
        return prefixes[part] + payload.getvalue()

    for number in range(0, ORDERS, 3):
        payment = {"order": number, "method": chance.choice(["card", "cash"])}
        producer.produce("payments", encode("value", payment), encode("key", f"p{number}"))
    for value in [b'{"n": 1}', b"plain", b"\xff\xfe", None, b"", b'{"n": ', b"\0\0\0\0\x63?", b'{"n": 2}']:
        producer.produce("mixed", value, "alice")
    producer.produce("Orders", "{}")
    fill_customers(bootstrap, producer, chance)


def read(bootstrap: str, topic: str) -> list[Message]:
    """The committed records of a topic."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
    consumer = Consumer({"bootstrap.servers": bootstrap, "fetch.wait.max.ms": 10, **settings})
    consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(TOPICS[topic])])
    records, ended = [], set()
    while len(ended) < TOPICS[topic]:
        record = consumer.poll(PATIENCE)
        assert record is not None, f"{topic} has no end"
        if not record.error():
            records.append(record)
        elif record.error().code() == KafkaError._PARTITION_EOF:
            ended.add(record.partition())
        else:
            raise KafkaException(record.error())
    consumer.close()
    return records


def row(record: Message) -> dict[str, object]:
    key, value = record.key(), record.value()
    if record.topic() == "payments":
        key = fastavro.schemaless_reader(io.BytesIO(key[5:]), "string").encode()
        value = json.dumps(fastavro.schemaless_reader(io.BytesIO(value[5:]), PAYMENT)).encode()
    try:
        text = None if value is None or b"\0" in value else value.decode()
    except UnicodeDecodeError:
        text = None
    return {
        "partition": record.partition(),
        "offset": record.offset(),
        "timestamp": record.timestamp()[1],
        "key": key.decode(),
        "text": text,
        "headers": json.dumps({name: header.decode() for name, header in record.headers() or []}),
        "hex": None if record.value() is None else record.value().hex(),
    }


def answer(bootstrap: str, queries: str, answers: str) -> None:
    database = duckdb.connect(config={"threads": 1})
    database.execute("create schema latest")
    for topic in TOPICS.keys() - {"Orders"}:
        Path("rows.json").write_text(json.dumps([row(record) for record in read(bootstrap, topic)]))
        database.execute(f"""
            create table "{topic}" as
            select "partition", "offset", "timestamp", key, headers, text as value_text, unhex(hex) as raw_value,
                   case when json_valid(text) then text::json else to_json(text) end as value
            from read_json('rows.json', columns = {{"partition": int, "offset": bigint, "timestamp": bigint,
                                                    key: text, text: text, headers: text, hex: text}});
            create view latest."{topic}" as
            from (from main."{topic}" qualify "offset" = max("offset") over (partition by key))
            where raw_value is not null""")
    results = []
    for query in json.loads(Path(queries).read_text()):
        cursor = database.execute(query)
        names = [column[0] for column in cursor.description]
        results.append([dict(zip(names, cells, strict=True)) for cells in cursor.fetchall()])
    Path(answers).write_text(json.dumps(results))


def execute(script: str) -> None:
    for statement in duckdb.extract_statements(script):
        print(duckdb.execute(statement).fetchall())


if __name__ == "__main__":
    commands = {"fill": fill, "answer": answer, "typed": typed.compare, "continuous": driver.main, "execute": execute}
    commands[sys.argv[1]](*sys.argv[2:])
