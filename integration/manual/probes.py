"""Ways to see the effect of an example. `options` are kcat's."""

import json
import re
import shlex
from dataclasses import dataclass
from typing import Any

from machines import Machine, until

LOCAL = "localhost:9092"
DATA = ".local/share/klamm"
TRUST = "-X ssl.ca.location=.local/share/klamm-tls/ca.pem"


def login(user: str, password: str, protocol: str = "SASL_SSL", mechanism: str = "PLAIN") -> str:
    settings = {"security.protocol": protocol, "sasl.mechanism": mechanism}
    settings |= {"sasl.username": user, "sasl.password": password}
    return " ".join(f"-X {shlex.quote(f'{name}={value}')}" for name, value in settings.items())


@dataclass(frozen=True)
class Client:
    """kcat and klamm's tools on a machine."""

    machine: Machine
    address: str = LOCAL
    options: str = ""

    def kcat(self, arguments: str) -> str:
        return f"kcat -b {self.address} {self.options} {arguments}"

    def tool(self, arguments: str, typed: str = "") -> str:
        return self.machine.run(f"klamm {arguments} --bootstrap-server {self.address}", typed)

    def produce(self, topic: str, *values: str) -> None:
        self.machine.run(self.kcat(f"-P -t {topic}"), "".join(f"{value}\n" for value in values))

    def consume(self, topic: str, layout: str = "%s") -> list[str]:
        return sorted(self.machine.run(self.kcat(f"-C -e -q -t {topic} -f '{layout}\\n'")).splitlines())

    def await_record(self, topic: str, value: str) -> None:
        """Waits for the only record of a topic. After a restart it shows once enough replicas are in sync."""
        assert until(f"a record in {topic}", lambda: self.consume(topic)) == [value]

    def round_trip(self, topic: str = "orders") -> None:
        self.produce(topic, "round trip")
        assert "round trip" in self.consume(topic)

    def is_refused(self, error: str, topic: str = "orders") -> bool:
        done = self.machine.attempt(self.kcat(f"-P -t {topic} -X message.timeout.ms=30000"), "refused\n")
        return done.returncode != 0 and error in done.stderr

    def metadata(self) -> Any:
        return json.loads(self.machine.run(self.kcat("-L -J -m 60")))

    def brokers(self) -> dict[int, str]:
        return {broker["id"]: broker["name"] for broker in self.metadata()["brokers"]}

    def partitions(self) -> list[Partition]:
        return [
            Partition(topic["topic"], one["leader"], ids(one["replicas"]), set(ids(one["isrs"])))
            for topic in self.metadata()["topics"]
            for one in topic["partitions"]
        ]

    def topics(self) -> dict[str, int]:
        return {topic["topic"]: len(topic["partitions"]) for topic in self.metadata()["topics"]}

    def await_replicas(self, *nodes: int) -> None:
        """Waits until every partition is on exactly these nodes, and in sync."""

        def is_there() -> bool:
            partitions = self.partitions()
            return bool(partitions) and all(set(one.replicas) == one.in_sync == set(nodes) for one in partitions)

        until(f"replicas on {nodes}", is_there)

    def voters(self) -> dict[int, str]:
        return voters(self.machine.attempt(self.describe_quorum()).stdout)

    def describe_quorum(self) -> str:
        return f"klamm metadata-quorum --bootstrap-server {self.address} describe --replication"

    def await_voters(self, *nodes: int) -> None:
        until(f"the voters {nodes}", lambda: set(self.voters()) == set(nodes))


@dataclass(frozen=True)
class Partition:
    topic: str
    leader: int
    replicas: list[int]
    in_sync: set[int]


def ids(nodes: list[dict[str, int]]) -> list[int]:
    return [node["id"] for node in nodes]


def voters(description: str) -> dict[int, str]:
    """The directory id of each voter in the output of `describe --replication`."""
    rows = re.findall(r"^(\d+)\s+(\S+).*(?:Leader|Follower)\s*$", description, re.MULTILINE)
    return {int(node): directory for node, directory in rows}
