"""Clusters for tests in one process: each is there in milliseconds, and can be broken and questioned."""

import gc
import http.client
import json
import os
import subprocess
import sys
import warnings
import weakref
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import TracebackType
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

from klamm.binary import binary
from klamm.broker import Broker, topic_list
from klamm.records import Record, encode, parse

# Seconds for an answer beyond those for which the broker waits.
GRACE_SECONDS = 30.0
# Begin of the lines about what KLAMM_KEEP=1 leaves behind.
KEPT = "klamm keeps "
# Clusters that were not closed. The garbage collector would end those of which a test keeps only the address.
_OPEN: set[_Lease] = set()
# Part of the lab's refusal to create more clusters.
_FULL = "clusters is reached"


class LabError(RuntimeError):
    """The lab refused something. The message says what to write instead, or what is missing."""


def _seconds(timeout: float) -> str:
    return f"{max(1, round(timeout * 1000))}ms"


@dataclass(eq=False)
class _Lease:
    """The connection that keeps a cluster alive. It outlives the cluster's object."""

    url: str
    name: str
    is_kept: bool
    connection: http.client.HTTPConnection
    owner: weakref.ref[Kafka]

    def end(self) -> None:
        if self in _OPEN and not self.is_kept:
            connection = http.client.HTTPConnection(self.connection.host, self.connection.port, timeout=GRACE_SECONDS)
            # The cluster or its broker may be gone already.
            with suppress(LabError, OSError, http.client.HTTPException), closing(connection):
                Kafka._send(connection, "DELETE", f"/lab/clusters/{quote(self.name)}", None)
        self.disconnect()

    def disconnect(self) -> None:
        _OPEN.discard(self)
        self.connection.close()


def _end_dropped(url: str) -> bool:
    """Ends the clusters of a lab whose objects are gone. Returns False if there are none."""
    gc.collect()
    dropped = [lease for lease in _OPEN.copy() if lease.url == url and lease.owner() is None and not lease.is_kept]
    for lease in dropped:
        lease.end()
    if dropped:
        message = f"the lab is full, so {len(dropped)} dropped clusters were deleted: close them after use"
        warnings.warn(message, ResourceWarning, stacklevel=3)
    return bool(dropped)


class Fault:
    """A rule about requests."""

    def __init__(self, kafka: Kafka, number: int) -> None:
        self._kafka = kafka
        self._path = f"/faults/{number}"

    def hits(self, at_least: int = 0, timeout: float = 30.0) -> int:
        """Waits until the rule has changed so many requests, and returns their number.

        Raises LabError if an event of the rule has failed.
        """
        query = urlencode({"atleast": at_least, "timeout": _seconds(timeout)})
        return int(self._kafka._ask("GET", f"{self._path}/hits?{query}", timeout=timeout)["hits"])

    def remove(self) -> None:
        """Removes the rule. Requests that it holds go on."""
        self._kafka._ask("DELETE", self._path)


class Clock:
    """The time of a cluster, which decides about retention, sessions and transactions."""

    def __init__(self, kafka: Kafka) -> None:
        self._kafka = kafka

    def now(self) -> datetime:
        """The time, in UTC."""
        return datetime.fromtimestamp(self._kafka._ask("GET", "/clock")["now_ms"] / 1000, UTC)

    def stop(self) -> None:
        """Stops the clock."""
        self._set("stop")

    def go(self) -> None:
        """Lets the clock run again."""
        self._set("go")

    def forward(self, time: str | timedelta) -> list[str]:
        """Puts the clock forward, such as by `7d` or a timedelta, and returns what was removed or expired.

        Members of groups stay, unless `7d sessions=expire` says otherwise.
        """
        if isinstance(time, timedelta):
            time = f"{round(time / timedelta(milliseconds=1))}ms"
        return self._set(f"forward {time}")

    def to(self, time: str | datetime) -> list[str]:
        """Puts the clock forward to a time such as `2027-01-01T00:00:00Z`, and returns what was removed or expired.

        A datetime without a time zone is local time.
        """
        if isinstance(time, datetime):
            time = time.astimezone(UTC).isoformat(timespec="milliseconds")
        return self._set(f"to {time}")

    def _set(self, change: str) -> list[str]:
        happened: list[str] = self._kafka._ask("POST", "/clock", change)["happened"]
        return happened


class Kafka:
    """A cluster of the lab. It ends with `close()`, with a `with` block, or with this process."""

    def __init__(self, url: str, wishes: Mapping[str, object]) -> None:
        address = urlsplit(url)
        self._host = address.hostname or "localhost"
        self._port = address.port or 80
        # The cluster ends when this connection closes, however that comes.
        connection = self._connect(GRACE_SECONDS)
        try:
            cluster = self._create(url, connection, dict(wishes))
        except BaseException:
            connection.close()
            raise
        self.name: str = cluster["name"]
        self._lease = _Lease(url, self.name, bool(wishes.get("keep")), connection, weakref.ref(self))
        _OPEN.add(self._lease)
        self.bootstrap_servers: str = cluster["bootstrap_servers"]
        # The registry starts when its first client connects.
        self.schema_registry_url: str = cluster["schema_registry_url"]
        self.clock = Clock(self)
        try:
            for warning in cluster["warnings"]:
                warnings.warn(f"klamm: {warning}", stacklevel=3)
        except Warning:
            # Warnings are configured as errors, so nobody gets this object to close it.
            self.close()
            raise

    def fault(self, rule: str, **words: object) -> Fault:
        """Adds a rule such as `Produce topic=orders after cut`. Words can also be given by name."""
        body: object = rule
        if words:
            body = {"api": rule, **{name.rstrip("_"): value for name, value in words.items()}}
        return Fault(self, int(self._ask("POST", "/faults", body)["id"]))

    def seed(self, file: str | Path) -> None:
        """Fills the cluster with the topics, schemas, records, offsets and ACLs of a YAML file."""
        now = self._ask("GET", "/clock")["now"]
        command = [str(binary()), "seed", str(file), "--bootstrap-server", self.bootstrap_servers, "--now", now]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise LabError(done.stderr.strip())
        if done.stderr:
            warnings.warn(f"klamm seed: {done.stderr.strip()}", stacklevel=2)

    def produce(
        self,
        topic: str,
        value: object,
        *,
        key: object = None,
        headers: Mapping[str, object] | Iterable[tuple[str, object]] = (),
        partition: int | None = None,
        time: int | str | datetime | None = None,
    ) -> None:
        """Appends a record to a topic that exists, and returns when it is acknowledged.

        A str is written as UTF-8, and anything else but bytes and None as JSON. The time is a datetime, milliseconds
        since 1970, or a distance from the cluster's time such as `-2h`.
        """
        pairs = headers.items() if isinstance(headers, Mapping) else headers
        record = {
            "key": encode(key),
            "value": encode(value),
            "headers": [[name, encode(data)] for name, data in pairs],
            "partition": partition,
            "time": round(time.timestamp() * 1000) if isinstance(time, datetime) else time,
        }
        self._ask("POST", f"/topics/{quote(topic, safe='')}/records", {"records": [record]})

    def records(self, topic: str) -> list[Record]:
        """The records that a read_committed consumer gets, by partition and offset."""
        return [parse(line) for line in self._ask("GET", f"/topics/{quote(topic, safe='')}/records")]

    def snapshot(self, name: str | None = None) -> str:
        """Keeps the state of the cluster under a name, by default its own, and returns that."""
        return str(self._ask("POST", "/snapshots", {"name": name})["name"])

    def reset(self, snapshot: str | None = None, like_a_restore: bool = False) -> None:
        """Puts the cluster back into the state of a snapshot, by default that of its own name. Clients go on."""
        self._ask("POST", "/reset", {"snapshot": snapshot, "like_a_restore": like_a_restore})

    def clear_faults(self) -> None:
        """Removes all rules."""
        self._ask("DELETE", "/faults")

    def release(self, name: str) -> None:
        """Lets the requests go that a rule with `hold=NAME` holds."""
        self._ask("POST", "/release", name)

    def do(self, event: str) -> None:
        """Does something to the cluster, such as `delete-records topic=orders before=100`."""
        self._ask("POST", "/events", event)

    def wait(self, condition: str, timeout: float = 30.0) -> None:
        """Waits until something is true, such as `group billing has no lag`."""
        self._ask("POST", f"/wait?timeout={_seconds(timeout)}", condition, timeout)

    def requests(self, client: str | None = None, last: int = 50) -> list[dict[str, Any]]:
        """The last requests of clients, the oldest first."""
        query = {"last": str(last), **({"client": client} if client is not None else {})}
        found: list[dict[str, Any]] = self._ask("GET", f"/requests?{urlencode(query)}")
        return found

    def close(self) -> None:
        """Deletes the cluster with its data, unless it is to be kept, and returns when its name is free."""
        self._lease.end()

    def __enter__(self) -> Kafka:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()

    def _create(self, url: str, connection: http.client.HTTPConnection, wishes: object) -> Any:
        while True:
            try:
                return self._send(connection, "POST", "/lab/clusters", wishes)
            except LabError as error:
                # The lab would close it while idle. The next request reopens it.
                connection.close()
                if _FULL not in str(error) or not _end_dropped(url):
                    raise

    def _connect(self, timeout: float) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self._host, self._port, timeout=timeout)

    def _ask(self, method: str, path: str, body: object = None, timeout: float = 0.0) -> Any:
        connection = self._connect(timeout + GRACE_SECONDS)
        try:
            return self._send(connection, method, f"/lab/clusters/{quote(self.name)}{path}", body)
        finally:
            connection.close()

    @staticmethod
    def _send(connection: http.client.HTTPConnection, method: str, path: str, body: object) -> Any:
        connection.request(method, path, None if body is None else json.dumps(body, ensure_ascii=False).encode())
        response = connection.getresponse()
        text = response.read().decode()
        answer = json.loads(text) if text.startswith(("{", "[")) else {}
        if response.status >= 400:
            reason = answer.get("error") if isinstance(answer, dict) else None
            raise LabError(reason or f"status {response.status}: start klamm with --lab")
        if warning := response.getheader("Klamm-Warning"):
            warnings.warn(f"klamm: {warning}", stacklevel=4)
        return answer


class Lab:
    """Makes clusters: in a broker that runs already, by default that of KLAMM_LAB, or in one that it starts and stops.

    With KLAMM_KEEP=1, the clusters and the broker stay, and lines on standard error say where.
    """

    def __init__(self, url: str | None = None) -> None:
        self._broker: Broker | None = None
        self._url = url or os.environ.get("KLAMM_LAB", "")
        self._keep = os.environ.get("KLAMM_KEEP") == "1"

    @property
    def url(self) -> str:
        """Address of the lab, which is started on first use."""
        if not self._url:
            self._broker = Broker(lab=True, keep=self._keep).start()
            self._url = self._broker.admin_url
            if self._keep:
                print(f"{KEPT}{self._url} running until `kill {self._broker.pid}`", file=sys.stderr)
        return self._url if "://" in self._url else f"http://{self._url}"

    def kafka(
        self,
        *,
        topics: Iterable[str] | Mapping[str, int] = (),
        config: Mapping[str, object] | None = None,
        nodes: int | None = None,
        name: str | None = None,
        keep: bool = False,
        from_snapshot: str | None = None,
    ) -> Kafka:
        """Makes a cluster with topics such as `orders:3`. It ends when closed or with this process, unless kept.

        If the returned object is dropped, the cluster also ends when the lab has no room for a new one.
        """
        wishes: dict[str, object] = {
            "topics": topic_list(topics),
            "config": dict(config or {}),
            "nodes": nodes,
            "name": name,
            "keep": keep or self._keep,
            "from": from_snapshot,
        }
        cluster = Kafka(self.url, {wish: value for wish, value in wishes.items() if value is not None})
        if self._keep:
            print(f"{KEPT}cluster {cluster.name} at {cluster.bootstrap_servers}", file=sys.stderr)
        return cluster

    def close(self) -> None:
        """Stops the broker if this object has started it."""
        if self._broker is not None and not self._keep:
            self._broker.stop()
            for lease in [lease for lease in _OPEN.copy() if lease.url == self._url]:
                lease.disconnect()
            self._broker, self._url = None, ""

    def __enter__(self) -> Lab:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()
