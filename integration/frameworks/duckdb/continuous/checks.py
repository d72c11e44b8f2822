"""Compares each statement's committed output with DuckDB's result for the committed records of its source.

A source that another statement writes is itself compared, so the whole chain is.
"""

import json
import struct
from collections import Counter, defaultdict
from pathlib import Path
from typing import Any, NamedTuple

import duckdb

from klamm import Kafka

from .scripts import AGGREGATES, COLUMNS, HAVINGS, UNDECODABLE, Aggregate, Script, Stream, TableFilter, Window

ROW_TYPES = {
    "part": "int",
    "pos": "bigint",
    "ts": "bigint",
    "backlog_start": "bigint",
    "is_undecodable": "boolean",
    "has_value": "boolean",
    "CUSTOMER": "text",
    "REGION": "text",
    "ID": "bigint",
    "AMOUNT": "int",
}
LATE_TYPES = {"part": "int", "pos": "bigint", "window_start": "bigint"}


class GroupKey(NamedTuple):
    values: tuple[str, ...]
    start_ms: int | None
    # Only the key of a session has it.
    end_ms: int | None


class Session(NamedTuple):
    start_ms: int
    end_ms: int
    offsets: list[int]


def assert_same(what: str, actual: Any, expected: Any) -> None:
    """Compares two collections without regard to order."""
    actual = Counter(map(repr, actual))
    expected = Counter(map(repr, expected))
    missing = list((expected - actual).elements())
    extra = list((actual - expected).elements())
    assert actual == expected, f"{what}: {len(missing)} missing {missing[:5]}, {len(extra)} extra {extra[:5]}"


def group_key(query: Aggregate, key: bytes) -> GroupKey:
    start_ms = end_ms = None
    if query.window:
        (start_ms,) = struct.unpack(">q", key[-8:])
        key = key[:-8]
    if query.window and query.window.kind == "SESSION":
        (end_ms,) = struct.unpack(">q", key[-8:])
        key = key[:-8]
    values = [json.loads(key)[name] for name in query.keys] if len(query.keys) > 1 else [key.decode()]
    return GroupKey(tuple(values), start_ms, end_ms)


def fold(updates: dict[GroupKey, list[Any]]) -> dict[GroupKey, Any]:
    return {key: values[-1] for key, values in updates.items() if values[-1] is not None}


class Checker:
    def __init__(self, kafka: Kafka, skipped_topic: str, backlog_starts: dict[int, int], directory: Path) -> None:
        self.kafka = kafka
        self.backlog_starts = backlog_starts
        self.directory = directory
        self.database = duckdb.connect(config={"threads": 1})
        self.skipped = [json.loads(record.value) for record in kafka.records(skipped_topic)]
        self.seen: Counter[str] = Counter()

    def check(self, script: Script) -> Counter[str]:
        """Returns how often each kind of thing occurred."""
        self.load_stream(script.events)
        tiers = {record.key.decode(): record.value for record in self.kafka.records("CUSTOMERS")}
        rows = [{"NAME": name, "TIER": json.loads(value)["tier"]} for name, value in tiers.items() if value]
        self.load("CUSTOMERS", rows, {"NAME": "text", "TIER": "text"})

        names = {query.name for query in script.queries}
        assert all(entry["query"] in names for entry in self.skipped), "a skipped record belongs to no query"
        for query in script.queries:
            if isinstance(query, Stream):
                self.check_stream(query)
            elif isinstance(query, Aggregate):
                self.check_aggregate(query)
            else:
                self.check_table_filter(query)
        return self.seen

    def rows(self, sql: str) -> list[tuple[Any, ...]]:
        return self.database.execute(sql).fetchall()

    def load(self, table: str, rows: list[dict[str, Any]], types: dict[str, str]) -> None:
        file = self.directory / "rows.json"
        file.write_text(json.dumps(rows))
        self.rows(f"create or replace table {table} as from read_json('{file}', format='array', columns={types})")

    def load_stream(self, stream: Stream) -> None:
        rows = []
        for record in self.kafka.records(stream.name):
            # A null value has no timestamp column.
            is_undecodable = record.value in UNDECODABLE or (stream.has_time_column and record.value is None)
            members = {} if is_undecodable or record.value is None else json.loads(record.value)
            row = {name.upper(): value for name, value in members.items()}
            assert stream.key not in row, f"{stream.name} has its key in the value"
            row |= {
                stream.key: None if record.key is None else record.key.decode(),
                "part": record.partition,
                "pos": record.offset,
                "ts": row.pop("TS", None) if stream.has_time_column else record.timestamp,
                "backlog_start": None if stream.source else self.backlog_starts.get(row.get("ID")),
                "is_undecodable": is_undecodable,
                "has_value": record.value is not None,
            }
            row.pop("TS", None)
            rows.append(row)
        self.load(stream.name, rows, ROW_TYPES)

    def check_partitions(self, topic: str, key_of: Any) -> None:
        partitions = defaultdict(set)
        for record in self.kafka.records(topic):
            if record.key is not None:
                partitions[key_of(record.key)].add(record.partition)
        assert all(len(found) == 1 for found in partitions.values()), f"{topic} has a key in several partitions"

    def check_skipped(self, name: str, source: Stream, reason: str) -> None:
        """`reason` gives each record's reason to be skipped, or NULL. Late records are checked elsewhere."""
        reason = f"case when is_undecodable then 'undecodable' else {reason} end"
        expected = self.rows(f"select '{source.name}', part, pos, {reason} as reason from {source.name}")
        listed = [entry for entry in self.skipped if entry["query"] == name and entry["reason"] != "late"]
        actual = [(entry["topic"], entry["partition"], entry["offset"], entry["reason"]) for entry in listed]
        assert_same(f"skipped records of {name}", actual, [row for row in expected if row[3]])
        self.seen.update(entry["reason"] for entry in listed)

    def check_stream(self, query: Stream) -> None:
        self.load_stream(query)
        needs_value = bool(query.where or query.join)
        self.check_skipped(query.name, query.source, f"if({needs_value} and not has_value, 'null_value', null)")
        assert not self.late_entries(query.name), f"{query.name} has no window"

        join = f"{query.join} join CUSTOMERS on CUSTOMER = NAME" if query.join else ""
        values = {
            "CUSTOMER": "CUSTOMER",
            "REGION": "TIER" if query.join else "REGION",
            "ID": "ID",
            "AMOUNT": query.amount,
        }
        columns = [value if name == query.key else f"if(has_value, {value}, null)" for name, value in values.items()]
        expected = self.rows(f"""
            select ts, has_value, {", ".join(columns)} from {query.source.name} {join}
            where not is_undecodable and (has_value or not {needs_value}) and ({query.where or True})""")
        assert_same(query.name, self.rows(f"select ts, has_value, {', '.join(COLUMNS)} from {query.name}"), expected)
        self.check_partitions(query.name, bytes)
        self.seen["stream rows"] += len(expected)

    def updates(self, topic: str, query: Aggregate) -> dict[GroupKey, list[Any]]:
        """The values of each key in their order, with None for a tombstone."""
        self.check_partitions(topic, lambda key: group_key(query, key).values)
        updates = defaultdict(list)
        for record in self.kafka.records(topic):
            updates[group_key(query, record.key)].append(record.value and json.loads(record.value))
            self.seen["tombstones"] += record.value is None
        return updates

    def check_table_filter(self, query: TableFilter) -> None:
        expected = {}
        for key, values in self.updates(query.source.name, query.source).items():
            passes = [
                value and self.rows(f"select {query.where} from (select {value['N']} N)")[0][0] for value in values
            ]
            expected[key] = visible_updates(values, passes)
        actual = self.updates(query.name, query.source)
        assert_same(query.name, actual.items(), [item for item in expected.items() if item[1]])
        assert all(entry["query"] != query.name for entry in self.skipped), f"{query.name} skips records"

    def late_entries(self, name: str) -> list[dict[str, Any]]:
        return [entry for entry in self.skipped if entry["query"] == name and entry["reason"] == "late"]

    def check_aggregate(self, query: Aggregate) -> None:
        passes = query.where or True
        has_group = " and ".join(f"{key} is not null" for key in query.keys)
        lacks_group = f"({passes}) and not ({has_group})"
        reason = f"case when not has_value then 'null_value' when {lacks_group} then 'null_group' end"
        self.check_skipped(query.name, query.source, reason)

        self.rows(f"""
            create or replace table eligible as from {query.source.name}
            where not is_undecodable and has_value and ({passes}) and {has_group}""")
        self.assign_windows(query)
        self.check_late(query)

        keys = ", ".join(query.keys)
        results = ", ".join(AGGREGATES[column][1] for column in query.columns)
        is_session = query.window is not None and query.window.kind == "SESSION"
        groups = self.rows(f"""
            select [{keys}], window_start, {"window_end" if is_session else "null"},
                   ({query.having or True}) and ({self.is_closed(query) if query.is_final else True}), {results}
            from {self.sessions(query) if is_session else "included"} group by {keys}, window_start, window_end""")
        counts = {}
        expected = {}
        for values, start_ms, end_ms, is_written, *cells in groups:
            key = GroupKey(tuple(values), start_ms, end_ms)
            counts[key] = cells[0]
            if is_written:
                expected[key] = dict(zip(query.columns, cells, strict=True))

        updates = self.updates(query.name, query)
        assert_same(query.name, fold(updates).items(), expected.items())
        check_update_counts(query, updates, counts)
        self.seen["groups"] += len(expected)

    def assign_windows(self, query: Aggregate) -> None:
        """Creates `assigned`, with a row for each record and window. A record starts as a session of its own."""
        window = query.window
        if window is None:
            bounds = "null::bigint window_start, null::bigint window_end from eligible"
        elif window.kind == "SESSION":
            bounds = "ts window_start, ts window_end from eligible"
        else:
            bounds = f"""
                (ts // {window.advance_ms} - step) * {window.advance_ms} window_start,
                window_start + {window.size_ms} window_end
                from eligible, range({window.size_ms // window.advance_ms + 1}) steps(step) where ts < window_end"""
        self.rows(f"create or replace table assigned as select eligible.*, {bounds}")

    def check_late(self, query: Aggregate) -> None:
        """Creates `included`. How partitions were merged decides which records are late, but only within bounds."""
        window = query.window
        is_session = window is not None and window.kind == "SESSION"
        entries = self.late_entries(query.name)
        rows = [{"part": entry["partition"], "pos": entry["offset"], **entry} for entry in entries]
        self.load("late", [{name: row[name] for name in LATE_TYPES} for row in rows], LATE_TYPES)
        same = "using (part, pos)" if is_session else "using (part, pos, window_start)"
        self.rows(f"create or replace table included as from assigned anti join late {same}")
        matched = self.rows(f"select count(*) from assigned semi join late {same}")[0][0]
        assert matched == len(entries), f"{query.name} lists a record twice, or for a window that it is not in"
        self.seen["late"] += len(entries)
        if window is None:
            return

        # A backlog is merged by time, so what precedes one of its records is older than the backlog, or no newer than
        # something before that record in its partition. A live record may be preceded by anything in other partitions.
        own_time = f"(select max(ts) from {query.source.name} own where own.part = a.part and own.pos <= a.pos)"
        may_precede = f"a.backlog_start is null or other.ts <= greatest(a.backlog_start, {own_time})"
        early = self.rows(f"""
            select part, pos, window_start from assigned a semi join late {same}
            where window_end + {window.grace_ms} > (
                select coalesce(max(ts), 0) from eligible other
                where if(other.part = a.part, other.pos < a.pos, {may_precede}))""")
        assert not early, f"{query.name} lists records as late whose window was open: {early[:5]}"

        # A session may still be open through the sessions that a record joins.
        if not is_session:
            overdue = self.rows(f"""
                select part, pos, window_start from included a where window_end + {window.grace_ms} <= (
                    select max(ts) from eligible other where other.part = a.part and other.pos < a.pos)""")
            assert not overdue, f"{query.name} has not listed late records: {overdue[:5]}"

    def sessions(self, query: Aggregate) -> str:
        """A table of the included records, with the bounds of their sessions."""
        keys = ", ".join(query.keys)
        if query.source.has_one_partition:
            records = self.rows(f"select pos, ts, [{keys}] from eligible order by pos")
            bounds = replay_sessions(query.window, records)
            late = [(position,) for position, _, _ in records if position not in bounds]
            assert_same(f"late records of {query.name}", self.rows("select pos from late"), late)

            rows = [{"pos": at, "window_start": own.start_ms, "window_end": own.end_ms} for at, own in bounds.items()]
            self.load("bounds", rows, dict.fromkeys(["pos", "window_start", "window_end"], "bigint"))
            return "(from eligible join bounds using (pos))"

        return f"""(
            select *, min(ts) over whole window_start, max(ts) over whole window_end from (
                select *, sum(coalesce(pause > {query.window.size_ms}, true)::int) over by_time session_number
                from (select *, ts - lag(ts) over (partition by {keys} order by ts) pause from eligible)
                window by_time as (partition by {keys} order by ts))
            window whole as (partition by {keys}, session_number))"""

    def is_closed(self, query: Aggregate) -> str:
        window = query.window
        stream_time = self.rows("select coalesce(max(ts), 0) from eligible")[0][0]
        if window.kind == "SESSION":
            return f"window_end + {window.size_ms + window.grace_ms} < {stream_time}"
        return f"window_end + {window.grace_ms} <= {stream_time}"


def replay_sessions(window: Window, records: list[tuple[int, int, list[str]]]) -> dict[int, Session]:
    """The session of each record that is not late, by its offset.

    As in ksqlDB, a closed session is never reopened, so a record near it may start another one. No GROUP BY says that.
    """
    sessions: dict[tuple[str, ...], list[Session]] = defaultdict(list)
    stream_time = 0
    for offset, time_ms, values in records:
        stream_time = max(stream_time, time_ms)
        first_open_end = stream_time - window.size_ms - window.grace_ms

        merged = Session(time_ms, time_ms, [offset])
        others = []
        for session in sessions[tuple(values)]:
            is_near = session.start_ms - window.size_ms <= time_ms <= session.end_ms + window.size_ms
            if is_near and session.end_ms >= first_open_end:
                start_ms = min(merged.start_ms, session.start_ms)
                merged = Session(start_ms, max(merged.end_ms, session.end_ms), merged.offsets + session.offsets)
            else:
                others.append(session)
        if merged.end_ms >= first_open_end:
            sessions[tuple(values)] = [*others, merged]
    return {offset: session for group in sessions.values() for session in group for offset in session.offsets}


def visible_updates(values: list[Any], passes: list[Any]) -> list[Any]:
    """A value that fails a condition is left out, or gives a tombstone if the one before it was written."""
    visible = []
    for value, is_written in zip(values, passes, strict=True):
        if is_written:
            visible.append(value)
        elif visible and visible[-1] is not None:
            visible.append(None)
    return visible


def check_update_counts(query: Aggregate, updates: dict[GroupKey, list[Any]], counts: dict[GroupKey, int]) -> None:
    """There is exactly one update for each record and window, or with EMIT FINAL for each window."""
    what = f"updates of {query.name}"
    if query.is_final:
        assert all(len(values) == 1 and values[0] for values in updates.values()), f"{what}: a window is repeated"
    elif query.window and query.window.kind == "SESSION":
        for values in updates.values():
            assert values == visible_updates(values, values), f"{what}: a tombstone deletes nothing"
        # Which sessions there were on the way depends on the order.
        if query.having is None:
            actual = [key.values for key, values in updates.items() for value in values if value]
            assert_same(what, actual, [key.values for key, count in counts.items() for _ in range(count)])
    else:
        satisfies = HAVINGS.get(query.having, bool)
        expected = {}
        for key, count in counts.items():
            steps = list(range(1, count + 1))
            expected[key] = visible_updates(steps, [satisfies(step) for step in steps])
        actual = {key: [value and value["N"] for value in values] for key, values in updates.items()}
        assert_same(what, actual.items(), [item for item in expected.items() if item[1]])
