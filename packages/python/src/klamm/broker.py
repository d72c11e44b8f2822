"""A broker as a child process."""

import os
import re
import subprocess
import threading
import warnings
from collections import deque
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import TracebackType

from klamm.binary import binary

READY = re.compile(
    r"klamm ready: kafka=(?P<kafka>\S+)(?: admin=(?P<admin>\S+))?(?: schema-registry=(?P<registry>\S+))?"
)
# Makes the broker ignore the KAFKA_* variables of the application under test.
SHARED_ENVIRONMENT = "KLAMM_SHARED_ENVIRONMENT"
SCHEMA_REGISTRY = "KLAMM_SCHEMA_REGISTRY"
# Makes the broker prefer configured listeners, print warnings, and leave this process's group.
TEST_HELPER = "KLAMM_TEST_HELPER"
WARNING = "klamm warning: "
LOG_LINES = 50
STOP_SECONDS = 30.0


class BrokerError(RuntimeError):
    """The broker is not running. The message ends with its last log lines."""


def topic_list(topics: Iterable[str] | Mapping[str, int]) -> list[str]:
    """Returns topics in the broker's notation, from one string, several, or a mapping of names to partitions."""
    if isinstance(topics, Mapping):
        return [f"{name}:{partitions}" for name, partitions in topics.items()]
    listed = [topics] if isinstance(topics, str) else list(topics)
    for topic in listed:
        if not isinstance(topic, str):
            raise TypeError(f'topic {topic!r} is not a string: use ["orders:3"] or {{"orders": 3}}')
    return listed


class Broker:
    """A Kafka broker that runs during a `with` block, or from `start()` to `stop()`."""

    def __init__(
        self,
        *,
        topics: Iterable[str] | Mapping[str, int] = (),
        config: Mapping[str, object] | None = None,
        data_dir: str | Path | None = None,
        port: int = 0,
        start_timeout: float = 60.0,
        lab: bool = False,
        keep: bool = False,
    ) -> None:
        self._arguments = ["--listen", f"127.0.0.1:{port}", "--admin-listen", "127.0.0.1:0"]
        self._arguments += [] if keep else ["--end-with-stdin"]
        self._arguments += ["--ephemeral"] if data_dir is None else ["--data-dir", str(data_dir)]
        self._arguments += ["--lab"] if lab else []
        for topic in topic_list(topics):
            self._arguments += ["--topic", topic]
        for key, value in (config or {}).items():
            text = str(value).lower() if isinstance(value, bool) else str(value)
            self._arguments += ["--override", f"{key}={text}"]
        self._start_timeout = start_timeout
        self._process: subprocess.Popen[str] | None = None
        self._readers: list[threading.Thread] = []
        self._log: deque[str] = deque(maxlen=LOG_LINES)
        self._warnings: list[str] = []
        # Set by the line that announces readiness, or by the end of the output.
        self._announced = threading.Event()
        self._kafka = ""
        self._admin = ""
        self._registry = ""

    @property
    def bootstrap_servers(self) -> str:
        """Address for Kafka clients, as HOST:PORT."""
        self._check_running()
        return self._kafka

    @property
    def schema_registry_url(self) -> str:
        """URL of the schema registry, which starts when its first client connects."""
        self._check_running()
        return self._registry

    @property
    def admin_url(self) -> str:
        """Base URL of /metrics, /healthz and /readyz."""
        self._check_running()
        return self._admin

    @property
    def pid(self) -> int:
        """Process ID of the broker."""
        return self._check_running().pid

    @property
    def log(self) -> str:
        """Last log lines of the broker."""
        return "\n".join(self._log)

    def start(self) -> Broker:
        """Starts the broker and returns when it is ready. Warns of settings without effect, such as unknown keys."""
        if self._process is not None:
            raise BrokerError("the broker was started already: call stop() first")
        self._announced.clear()
        self._log.clear()
        self._warnings.clear()
        # The broker exits when its standard input closes, so it outlives this process only if it is to be kept.
        self._process = process = subprocess.Popen(
            [str(binary()), *self._arguments],
            env={
                **os.environ,
                SHARED_ENVIRONMENT: os.environ.get(SHARED_ENVIRONMENT) or "1",
                SCHEMA_REGISTRY: os.environ.get(SCHEMA_REGISTRY) or "on-demand",
                TEST_HELPER: "1",
            },
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="replace",
        )
        self._readers = [
            threading.Thread(target=self._read_output, args=(process,), daemon=True),
            threading.Thread(target=self._read_log, args=(process,), daemon=True),
        ]
        for reader in self._readers:
            reader.start()
        try:
            announced = self._announced.wait(self._start_timeout)
            for warning in self._warnings if self._kafka else ():
                warnings.warn(f"klamm: {warning}", stacklevel=2)
        except BaseException:
            # An interrupt, or a warning that is configured as an error: no `with` block will stop the broker.
            self.stop()
            raise
        if not self._kafka:
            self.stop()
            problem = f"exited with code {process.returncode}" if announced else "was not ready in time"
            raise BrokerError(f"klamm {problem}:\n{self.log}")
        return self

    def stop(self) -> None:
        """Stops the broker if it is running."""
        process, self._process = self._process, None
        if process is None:
            return
        process.terminate()
        try:
            process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        for reader in self._readers:
            reader.join()
        for pipe in (process.stdin, process.stdout, process.stderr):
            if pipe is not None:
                pipe.close()
        self._kafka = self._admin = self._registry = ""

    def __enter__(self) -> Broker:
        return self.start()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.stop()

    def _check_running(self) -> subprocess.Popen[str]:
        if self._process is None:
            raise BrokerError("the broker is not running: use it in a `with` block, or call start()")
        code = self._process.poll()
        if code is not None:
            raise BrokerError(f"klamm exited with code {code}:\n{self.log}")
        return self._process

    def _read_output(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        for line in process.stdout:
            if line.startswith(WARNING):
                self._warnings.append(line[len(WARNING) :].rstrip())
            ready = READY.match(line)
            if ready:
                self._kafka = ready["kafka"]
                self._admin = ready["admin"] or ""
                self._registry = ready["registry"] or ""
                self._announced.set()
        self._announced.set()

    def _read_log(self, process: subprocess.Popen[str]) -> None:
        assert process.stderr is not None
        for line in process.stderr:
            self._log.append(line.rstrip("\n"))
