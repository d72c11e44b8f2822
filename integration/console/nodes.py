"""klamm processes, and real clients that keep running beside a test."""

import base64
import http.client
import json
import os
import re
import socket
import struct
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, ShareConsumer

TIMEOUT = 90
READY = re.compile(r"klamm ready: kafka=(\S+) admin=http://\S+:(\d+)")


def password(user: str) -> str:
    return f"{user}-secret"


def authorization(user: str) -> str:
    return f"Basic {base64.b64encode(f'{user}:{password(user)}'.encode()).decode()}"


def until[T](probe: Callable[[], T], is_done: Callable[[T], object] = bool) -> T:
    """Polls until the result of `probe` is accepted, and returns it."""
    deadline = time.monotonic() + TIMEOUT
    while not is_done(result := probe()):
        assert time.monotonic() < deadline, f"timed out with {result!r}"
        time.sleep(0.2)
    return result


@dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    text: str


@dataclass
class Node:
    process: subprocess.Popen[str]
    bootstrap: str
    port: int
    directory: Path
    # The user of requests and clients that name none; None without authentication.
    admin: str | None
    # What a browser uses.
    scheme: str = "http"

    @property
    def url(self) -> str:
        return f"{self.scheme}://127.0.0.1:{self.port}"

    def request(self, path: str, body: str | None = None, user: str | None = None, **headers: str) -> Response:
        """A GET, or a POST if there is a body. The user "" sends no credentials."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if user := self.admin if user is None else user:
            headers.setdefault("Authorization", authorization(user))
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT)
        try:
            connection.request("GET" if body is None else "POST", path, body, headers)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read().decode())
        finally:
            connection.close()

    def get(self, path: str, user: str | None = None) -> Any:
        """A page as JSON. That of an error has only the field `error`."""
        return json.loads(self.request(path, user=user, Accept="application/json").text)

    def post(self, path: str, user: str | None = None, **fields: str) -> Response:
        return self.request(path, json.dumps(fields), user, Content_Type="application/json")

    def client_config(self, user: str | None = None) -> dict[str, Any]:
        config = {"bootstrap.servers": self.bootstrap, "log_level": 0}
        if user := user or self.admin:
            config |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
            config |= {"sasl.username": user, "sasl.password": password(user)}
        return config

    def producer(self, client_id: str, user: str | None = None, **config: Any) -> Producer:
        return Producer({**self.client_config(user), "client.id": client_id, **dotted(config)})

    def tool(self, name: str, *arguments: str) -> str:
        """Runs one of klamm's command-line tools, and returns its output."""
        command = [os.environ["KLAMM_BIN"], name, "--bootstrap-server", self.bootstrap]
        if self.admin:
            login = f'PlainLoginModule required username="{self.admin}" password="{password(self.admin)}";'
            properties = self.directory / "client.properties"
            properties.write_text(
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
                f"sasl.jaas.config=org.apache.kafka.common.security.plain.{login}\n"
            )
            command += ["--command-config", str(properties)]
        done = subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=TIMEOUT)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def seed(self, **sections: Any) -> None:
        file = self.directory / "seed.yaml"
        file.write_text(json.dumps(sections))
        self.tool("seed", str(file))

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(TIMEOUT)


def dotted(config: dict[str, Any]) -> dict[str, Any]:
    return {key.replace("_", "."): value for key, value in config.items()}


@contextmanager
def started(*options: str, admin: str | None = None, http_host: str = "127.0.0.1") -> Iterator[Node]:
    with tempfile.TemporaryDirectory(prefix="klamm-console-") as name, open(f"{name}/log", "w") as log:
        command = [os.environ["KLAMM_BIN"], "--data-dir", f"{name}/data", "--end-with-stdin", *options]
        command += ["--listen", "127.0.0.1:0", "--admin-listen", f"{http_host}:0"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as process:
            watchdog = threading.Timer(TIMEOUT, process.kill)
            watchdog.start()
            try:
                ready = next(filter(None, map(READY.match, process.stdout)), None)
                watchdog.cancel()
                assert ready, f"klamm did not start:\n{Path(log.name).read_text()}"
                yield Node(process, ready[1], int(ready[2]), Path(name), admin)
            finally:
                watchdog.cancel()
                process.kill()


def send(producer: Producer, topic: str, value: Any, **more: Any) -> Any:
    """Writes a record, and returns the error of its delivery."""
    errors = []
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **more)
    assert producer.flush(TIMEOUT) == 0
    return errors[0]


def join_streams_group(node: Node, group: str, client_id: str, topic: str) -> None:
    """Joins with a topology that reads one topic. Only Kafka Streams, in Java, has a client for this request."""

    def text(value: str) -> bytes:
        return bytes([len(value) + 1]) + value.encode()

    null, no_tags, empty, one = b"\0", b"\0", b"\1", b"\2"
    header = struct.pack(">hhih", 88, 0, 1, len(client_id)) + client_id.encode() + no_tags
    member = text(group) + text(f"{client_id}-member") + struct.pack(">ii", 0, 0) + null * 2 + struct.pack(">i", 60_000)
    subtopology = text("0") + one + text(topic) + empty * 5 + no_tags
    topology = struct.pack(">bi", 1, 0) + one + subtopology + no_tags
    # No tasks, a process id, no endpoint, no tags or offsets, and no shutdown.
    rest = empty * 3 + text(client_id) + b"\xff" + null * 3 + b"\0" + no_tags
    request = header + member + topology + rest
    host, port = node.bootstrap.rsplit(":", 1)
    with socket.create_connection((host, int(port)), TIMEOUT) as connection, connection.makefile("rb") as response:
        connection.sendall(struct.pack(">i", len(request)) + request)
        assert response.read(struct.unpack(">i", response.read(4))[0])


class Clients(ExitStack):
    """Clients that run in threads until the `with` block ends."""

    def __init__(self, node: Node) -> None:
        super().__init__()
        self.node = node
        self.is_over = threading.Event()

    def repeat(self, step: Callable[[], object], pause: float, close: Callable[[], object] = lambda: None) -> None:
        def run() -> None:
            while not self.is_over.wait(pause):
                step()
            close()

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self.callback(thread.join, TIMEOUT)
        self.callback(self.is_over.set)

    def consume(self, group: str, topic: str, client_id: str, user: str | None = None, **config: Any) -> None:
        defaults = {"auto.offset.reset": "earliest", "auto.commit.interval.ms": 1000, "fetch.wait.max.ms": 2000}
        identity = {"group.id": group, "client.id": client_id}
        consumer = Consumer({**self.node.client_config(user), **defaults, **identity, **dotted(config)})
        consumer.subscribe([topic])
        self.repeat(lambda: consumer.consume(500, 0.05), 0.3, consumer.close)

    def share(self, group: str, topic: str, client_id: str) -> None:
        consumer = ShareConsumer({**self.node.client_config(), "group.id": group, "client.id": client_id})
        consumer.subscribe([topic])
        self.repeat(lambda: consumer.poll(0.1), 0.5, consumer.close)
