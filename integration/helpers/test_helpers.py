"""Runs scenarios.toml against the test helpers of all languages.

A driver gets `broker` or `lab` and the settings as arguments, and passes them to its helper as a user would. It prints
`ready BOOTSTRAP`, and then `done` after each command on its standard input.
"""

import os
import signal
import socket
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, Message
from confluent_kafka.admin import AdminClient, NewTopic

HERE = Path(__file__).resolve().parent
PACKAGES = HERE.parents[1] / "packages"
CACHE = Path(os.environ["HELPERS_CACHE"])
SCENARIOS = tomllib.loads((HERE / "scenarios.toml").read_text())
PATIENCE = 60
LAB_STEPS = {"snapshot", "reset", "produce"}
# The settings and steps for which each helper has an API.
HELPERS = {
    ("python", "broker"): {"config", "topic", "string", "map", "port"},
    ("python", "lab"): {"config", "topic", "string", "map", *LAB_STEPS},
    ("node", "broker"): {"config", "topic", "string", "map", "port"},
    ("node", "lab"): {"config", "topic", "string", "map", *LAB_STEPS},
    ("java", "broker"): {"config", "topic", "port"},
    ("java", "lab"): {"config", "topic", *LAB_STEPS},
    ("go", "lab"): {"config", "topic", *LAB_STEPS},
    ("rust", "broker"): {"config", "map"},
}


def cases() -> Iterator[Any]:
    for (language, kind), abilities in HELPERS.items():
        for name, common in SCENARIOS.items():
            exceptions = common.get("except", {})
            scenario = common | exceptions.get(kind, {}) | exceptions.get(language, {})
            uses = {setting.partition("=")[0] for setting in scenario.get("settings", [])}
            uses |= LAB_STEPS & {step.split()[0] for step in scenario.get("steps", [])}
            if uses <= abilities:
                group = pytest.mark.xdist_group(language)
                yield pytest.param(language, kind, scenario, id=f"{language}-{kind}-{name}", marks=group)


@cache
def driver(language: str, work: Path) -> list[str]:
    """Compiles the helper and the driver of a language, and returns the driver's command."""

    def build(*command: object) -> None:
        subprocess.run([str(word) for word in command], cwd=HERE, check=True)

    output = work / language
    if language == "python":
        return ["env", f"PYTHONPATH={PACKAGES}/python/src", sys.executable, f"{HERE}/driver.py"]
    if language == "node":
        modules = CACHE / "node_modules"
        options = ["--noCheck", "--typeRoots", modules / "@types", "--outDir", output]
        build(modules / ".bin/tsc", "--project", PACKAGES / "node", *options)
        return ["env", f"NODE_PATH={output}", "node", f"{HERE}/driver.cjs"]
    if language == "java":
        options = ["-proc:none", "-encoding", "UTF-8", "-cp", f"{CACHE}/jars/*", "-d", output]
        sources = ["-sourcepath", "src/main/java", "Driver.java"]
        build("javac", "-J-XX:TieredStopAtLevel=1", *options, *sources)
        return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", str(output), "dev.klamm.junit.Driver"]
    if language == "go":
        build("go", "build", "-buildvcs=false", "-o", output, ".")
        return [str(output)]
    return [os.environ["KLAMM_RUST_DRIVER"], "--exact", os.environ["KLAMM_RUST_TEST"], "--nocapture"]


def until(what: str, is_true: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not is_true():
        assert time.monotonic() < end, f"waited for {what}"
        time.sleep(0.01)


def is_open(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def metadata(address: str) -> Any:
    admin = AdminClient({"bootstrap.servers": address})
    return admin.list_topics(timeout=PATIENCE)


class Session:
    """A running driver. Its methods are the steps of a scenario."""

    def __init__(self, command: list[str], settings: list[str], directory: Path, stack: ExitStack) -> None:
        self.directory, self.stack = directory, stack
        self.errors = directory / "errors"
        variables = {name: value for name, value in os.environ.items() if name not in ("KLAMM_LAB", "KLAMM_KEEP")}
        self.variables = variables | {"TMPDIR": str(directory), "KLAMM_DRIVER_SETTINGS": "\n".join(settings)}
        with self.errors.open("w") as errors:
            # Java and Rust have no handlers of signals in their standard libraries. klamm installs its own anyway.
            self.process = subprocess.Popen(
                ["sh", "-c", 'trap "" INT; exec "$@"', "sh", *command],
                cwd=directory,
                env=self.variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                start_new_session=True,
            )
        stack.enter_context(self.process)
        stack.callback(self.process.kill)
        self.bootstrap = self.answer("ready")

    def answer(self, word: str) -> str | None:
        """Returns the rest of the next line that begins with this word; None if the driver has ended."""
        lines = (line for line in self.process.stdout if line.startswith(word))
        return next((line[len(word) :].strip() for line in lines), None)

    def run(self, step: str) -> None:
        name, *arguments = step.split()
        if name in LAB_STEPS:
            print(step, file=self.process.stdin, flush=True)
            assert self.answer("done") is not None, self.errors.read_text()
        else:
            getattr(self, name.replace("-", "_"))(*arguments)

    def interrupt(self) -> None:
        group = str(self.process.pid)
        # A broker that got the signal would serve for a moment longer.
        assert subprocess.check_output(["pgrep", "-g", group], text=True).split() == [group]
        os.killpg(self.process.pid, signal.SIGINT)
        assert metadata(self.bootstrap).brokers and self.process.poll() is None

    def kill(self) -> None:
        assert self.data()
        self.process.kill()
        self.process.wait()
        until("the end of the broker", lambda: not is_open(self.bootstrap))

    def data(self) -> list[Path]:
        return list(self.directory.glob("klamm-ephemeral-*"))

    def no_data(self) -> None:
        until("the removal of the data", lambda: not self.data())

    def start_another(self) -> None:
        left = self.data()
        options = ["--ephemeral", "--end-with-stdin", "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0"]
        with subprocess.Popen([os.environ["KLAMM_BIN"], *options], env=self.variables, stdin=subprocess.PIPE):
            until("the removal of the old data", lambda: not any(path.exists() for path in left))

    def create_topic(self) -> None:
        admin = AdminClient({"bootstrap.servers": self.bootstrap})
        admin.create_topics([NewTopic("orders", 1)])["orders"].result(PATIENCE)

    def subscribe(self, protocol: str) -> None:
        """Connects a consumer with the default auto.offset.reset, and waits until it is at the end of the topic."""
        config = {"bootstrap.servers": self.bootstrap, "group.id": "g", "group.protocol": protocol}
        config |= {"enable.partition.eof": True, "fetch.wait.max.ms": 20, "fetch.error.backoff.ms": 20}
        self.consumer = Consumer(config | ({"heartbeat.interval.ms": 100} if protocol == "classic" else {}))
        self.stack.callback(self.consumer.close)
        self.consumer.subscribe(["orders"])
        self.poll(lambda message: message.error() and message.error().code() == KafkaError._PARTITION_EOF)

    def receive(self, value: str) -> None:
        assert self.poll(lambda message: not message.error()).value() == value.encode()

    def poll(self, is_wanted: Callable[[Message], object]) -> Message:
        while True:
            message = self.consumer.poll(PATIENCE)
            assert message is not None, "the consumer gets nothing"
            if is_wanted(message):
                return message


def reserve_port(stack: ExitStack) -> int:
    """Returns a port on which a broker can listen, but which the kernel gives to no other socket."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("", 0))
    return holder.getsockname()[1]


@pytest.mark.parametrize(("language", "kind", "scenario"), list(cases()))
def test_scenario(language: str, kind: str, scenario: dict[str, Any], tmp_path: Path) -> None:
    with ExitStack() as stack:
        ports = {name: reserve_port(stack) for name in "ab"}
        settings = [setting.format(**ports) for setting in scenario.get("settings", [])]
        arguments = [] if language == "rust" else [kind, *settings]
        session = Session([*driver(language, tmp_path.parent), *arguments], settings, tmp_path, stack)
        shown = session.errors.read_text()
        if "refused" in scenario:
            assert session.bootstrap is None and scenario["refused"].format(**ports) in shown, shown
            return
        assert session.bootstrap, shown
        assert scenario["warning"] in shown if "warning" in scenario else not shown, shown
        if "bootstrap" in scenario:
            assert session.bootstrap == scenario["bootstrap"].format(**ports)
        cluster = metadata(session.bootstrap)
        if "advertised" in scenario:
            (broker,) = cluster.brokers.values()
            assert f"{broker.host}:{broker.port}" == scenario["advertised"].format(**ports)
        if "partitions" in scenario:
            assert {name: len(topic.partitions) for name, topic in cluster.topics.items()} == scenario["partitions"]
        for address in scenario.get("accepts", []):
            assert metadata(address.format(**ports)).cluster_id == cluster.cluster_id
        for step in scenario.get("steps", []):
            session.run(step)
