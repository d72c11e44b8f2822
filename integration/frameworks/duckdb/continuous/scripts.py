"""Random scripts and records.

Every stream has the columns of COLUMNS, so any statement can read the result of an earlier one.
"""

import json
import random
from dataclasses import dataclass, field

PARTITIONS = 3
COLUMNS = ["CUSTOMER", "REGION", "ID", "AMOUNT"]
REGIONS = ["north", "south", "süd-ost", "", None]
DAY_MS = 86_400_000
# Valid in both dialects.
FILTERS = ["AMOUNT > 10", "REGION <> 'north'", "AMOUNT IS NULL OR ID % 3 <> 0", "AMOUNT BETWEEN -20 AND 70"]
AMOUNTS = ["AMOUNT", "AMOUNT * 2 - 5", "COALESCE(AMOUNT, 7)", "CASE WHEN ID % 2 = 0 THEN AMOUNT ELSE 0 END"]
# They depend only on the count, so the updates that they let pass do not depend on the order of the records.
HAVINGS = {"COUNT(*) >= 2": lambda count: count >= 2, "COUNT(*) % 3 <> 0": lambda count: count % 3 != 0}
# By result column: in ksqlDB's dialect, and in DuckDB's.
AGGREGATES = {
    "N": ("COUNT(*)", "count(*)"),
    "IDS": ("SUM(ID)", "sum(ID)"),
    "KNOWN": ("COUNT(AMOUNT)", "count(AMOUNT)"),
    "TOTAL": ("SUM(COALESCE(AMOUNT, 0))", "sum(coalesce(AMOUNT, 0))"),
    "LOWEST": ("MIN(AMOUNT)", "min(AMOUNT)"),
    "HIGHEST": ("MAX(AMOUNT)", "max(AMOUNT)"),
    "KINDS": ("COUNT_DISTINCT(AMOUNT)", "count(distinct AMOUNT)"),
    "NEWEST": ("TOPK(ID, 2)", "list(ID order by ID desc)[1:2]"),
}
UNDECODABLE = [b"{", b"[1]", b"\xff\xfe", b'{"id": "seven"}', b'{"id": 1, "amount": 3000000000}']


@dataclass
class Stream:
    """The input, which has no source, or the result of a statement without GROUP BY."""

    name: str
    key: str
    source: Stream | None = None
    where: str | None = None
    join: str | None = None
    amount: str = "AMOUNT"
    has_time_column: bool = False
    has_one_partition: bool = False

    def statement(self) -> str:
        assert self.source
        region = "c.TIER" if self.join else "s.REGION"
        columns = f"s.CUSTOMER AS CUSTOMER, {region} AS REGION, s.ID AS ID, {self.amount} AS AMOUNT"
        options = " WITH (PARTITIONS=1)" if self.has_one_partition else ""
        text = f"CREATE STREAM {self.name}{options} AS SELECT {columns} FROM {self.source.name} s"
        if self.join:
            text += f" {self.join} JOIN CUSTOMERS c ON s.CUSTOMER = c.NAME"
        if self.where:
            text += f" WHERE {self.where}"
        if not self.join and self.key != self.source.key:
            text += f" PARTITION BY s.{self.key}"
        return text


@dataclass
class Window:
    kind: str
    # The gap of a session.
    size_ms: int
    advance_ms: int
    grace_ms: int

    def clause(self) -> str:
        size = f"{'' if self.kind == 'SESSION' else 'SIZE '}{self.size_ms} MILLISECONDS"
        advance = f", ADVANCE BY {self.advance_ms} MILLISECONDS" if self.kind == "HOPPING" else ""
        return f"WINDOW {self.kind} ({size}{advance}, GRACE PERIOD {self.grace_ms} MILLISECONDS)"


@dataclass
class Aggregate:
    name: str
    source: Stream
    keys: list[str]
    columns: list[str]
    where: str | None
    window: Window | None
    having: str | None
    is_final: bool

    def statement(self) -> str:
        keys = ", ".join(self.keys)
        results = ", ".join(f"{AGGREGATES[column][0]} AS {column}" for column in self.columns)
        clauses = [
            f"CREATE TABLE {self.name}",
            "WITH (KEY_FORMAT='JSON')" if len(self.keys) > 1 else None,
            f"AS SELECT {keys}, {results} FROM {self.source.name}",
            self.window and self.window.clause(),
            self.where and f"WHERE {self.where}",
            f"GROUP BY {keys}",
            self.having and f"HAVING {self.having}",
            "EMIT FINAL" if self.is_final else "EMIT CHANGES",
        ]
        return " ".join(clause for clause in clauses if clause)


@dataclass
class TableFilter:
    name: str
    source: Aggregate
    where: str

    def statement(self) -> str:
        return f"CREATE TABLE {self.name} AS SELECT * FROM {self.source.name} WHERE {self.where}"


@dataclass
class Script:
    events: Stream
    queries: list[Stream | Aggregate | TableFilter] = field(default_factory=list)

    def text(self) -> str:
        time = ", TIMESTAMP='TS'" if self.events.has_time_column else ""
        statements = [
            "CREATE STREAM EVENTS (CUSTOMER STRING KEY, REGION STRING, ID BIGINT, AMOUNT INT, TS BIGINT)"
            f" WITH (KAFKA_TOPIC='EVENTS', VALUE_FORMAT='JSON'{time})",
            "CREATE TABLE CUSTOMERS (NAME STRING PRIMARY KEY, TIER STRING)"
            " WITH (KAFKA_TOPIC='CUSTOMERS', VALUE_FORMAT='JSON')",
            *(query.statement() for query in self.queries),
        ]
        return "".join(f"{statement};\n" for statement in statements)


def generate_script(chance: random.Random) -> Script:
    """Each script has every kind of statement and window, on sources and with clauses that vary."""
    script = Script(Stream("EVENTS", "CUSTOMER", has_time_column=chance.random() < 0.5))
    streams = [script.events]
    for kind in chance.sample(["FILTERED", "REKEYED", "JOINED"], 3):
        source = chance.choice(streams)
        stream = Stream(kind, source.key, source, amount=chance.choice(AMOUNTS))
        if kind == "FILTERED" or chance.random() < 0.3:
            stream.where = chance.choice(FILTERS)
        if kind == "REKEYED":
            stream.key = "REGION" if source.key == "CUSTOMER" else "CUSTOMER"
        if kind == "JOINED":
            stream.key = "CUSTOMER"
            stream.join = chance.choice(["INNER", "LEFT"])
        streams.append(stream)
        script.queries.append(stream)

    source = chance.choice(streams)
    ordered = Stream("ORDERED", source.key, source, has_one_partition=True)
    streams.append(ordered)
    script.queries.append(ordered)

    totals = generate_aggregate(chance, "TOTALS", chance.choice(streams), None, is_final=False)
    script.queries += [totals, TableFilter("EVEN_TOTALS", totals, "N % 2 = 0")]

    for kind in ["TUMBLING", "HOPPING", "SESSION"]:
        for is_final in [False, True]:
            size_ms = chance.choice([500, 1500] if kind == "SESSION" else [1000, 3000, 4000])
            advance_ms = chance.choice([400, 1000]) if kind == "HOPPING" else size_ms
            window = Window(kind, size_ms, advance_ms, chance.choice([0, 500, 3000]))
            source = chance.choice([script.events, chance.choice(streams)])
            # Sessions that close depend on the order of all records, which only one partition shows.
            if kind == "SESSION" and (is_final or chance.random() < 0.5):
                source = ordered
            elif kind == "SESSION":
                window.grace_ms = DAY_MS
            name = f"{kind}_{'FINAL' if is_final else 'CHANGES'}"
            script.queries.append(generate_aggregate(chance, name, source, window, is_final))
    return script


def generate_aggregate(
    chance: random.Random, name: str, source: Stream, window: Window | None, is_final: bool
) -> Aggregate:
    return Aggregate(
        name=name,
        source=source,
        keys=chance.choice([["CUSTOMER"], ["REGION"], ["REGION", "CUSTOMER"]]),
        columns=["N", "IDS", *chance.sample(list(AGGREGATES)[2:], 3)],
        where=chance.choice([None, chance.choice(FILTERS)]),
        window=window,
        having=chance.choice([None, None, *HAVINGS]),
        is_final=is_final,
    )


@dataclass
class Message:
    topic: str
    key: str | None
    value: bytes | None
    timestamp_ms: int
    # -1 leaves it to the key.
    partition: int = -1


class Traffic:
    """Time advances in steps of 50 ms, so that many records lie exactly on the bounds of windows."""

    def __init__(self, chance: random.Random, script: Script, start_ms: int) -> None:
        self.chance = chance
        self.has_time_column = script.events.has_time_column
        self.now_ms = start_ms
        self.last_id = 0
        self.customers: list[str] = []

    def new_customers(self) -> list[Message]:
        """No earlier event names them, so a join has only one right result."""
        messages = []
        for _ in range(2):
            name = f"customer-{len(self.customers)}"
            self.customers.append(name)
            for tier in self.chance.choices(["north", "gold", "silver", None], k=self.chance.randrange(4)):
                value = tier and json.dumps({"tier": tier}).encode()
                messages.append(Message("CUSTOMERS", name, value, self.now_ms))
        return messages

    def event(self) -> Message:
        chance = self.chance
        self.last_id += 1
        self.now_ms += 50 * chance.randrange(4)
        time_ms = self.now_ms - 50 * chance.choices([0, chance.randrange(20), chance.randrange(300)], [16, 3, 1])[0]

        amount = None if chance.random() < 0.1 else chance.randrange(-30, 100)
        row = {"id": self.last_id, "region": chance.choice(REGIONS), "amount": amount, "ts": time_ms}
        value = chance.choices([json.dumps(row).encode(), None, chance.choice(UNDECODABLE)], [46, 2, 2])[0]
        key = None if chance.random() < 0.04 else chance.choice(self.customers[-6:])
        # A timestamp that the column replaces must not matter.
        timestamp_ms = time_ms - DAY_MS if self.has_time_column else time_ms
        return Message("EVENTS", key, value, timestamp_ms, chance.randrange(PARTITIONS))
