"""Fixtures for pytest: a Kafka cluster for each test. All tests of a run share one process, also with pytest-xdist."""

import http.client
import json
import socket
import socketserver
import threading
import warnings
from collections.abc import Generator, Iterator
from typing import Any

import pytest

from klamm.broker import topic_list
from klamm.lab import KEPT, Kafka, Lab, LabError

# Options that `@pytest.mark.kafka(…)` takes.
MARKER = "kafka(topics, config, nodes, seed, from_snapshot): what the cluster of the fixture kafka is like"
ADDRESS = "klamm_lab"
# Cluster of a test.
CLUSTER = pytest.StashKey[Kafka]()


def pytest_configure(config: pytest.Config) -> None:
    """Describes the marker."""
    config.addinivalue_line("markers", MARKER)


class _Controller:
    """Hooks of pytest-xdist: its main process has the lab for all workers, and starts it when the first one asks."""

    def __init__(self) -> None:
        self.lab = lab = Lab()

        class Answer(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                try:
                    answer = {"url": lab.url}
                except Exception as error:  # The worker raises it in the test that wants a cluster.
                    answer = {"error": str(error)}
                self.wfile.write(json.dumps(answer).encode())

        self.server = socketserver.TCPServer(("127.0.0.1", 0), Answer)
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        node.workerinput[ADDRESS] = self.server.server_address

    def pytest_unconfigure(self) -> None:
        self.server.shutdown()
        self.server.server_close()
        self.lab.close()


def _shared_lab(config: pytest.Config) -> str | None:
    """Address of the main process's lab, if this is a worker of pytest-xdist."""
    address = getattr(config, "workerinput", {}).get(ADDRESS)
    if address is None:
        return None
    with socket.create_connection(address) as connection, connection.makefile("rb") as stream:
        answer: dict[str, str] = json.load(stream)
    if "error" in answer:
        raise LabError(answer["error"])
    return answer["url"]


def pytest_sessionstart(session: pytest.Session) -> None:
    """Prepares the lab for the workers of pytest-xdist, if there are any."""
    if getattr(session.config.option, "numprocesses", None):
        session.config.pluginmanager.register(_Controller(), "klamm-lab")


@pytest.fixture(scope="session")
def kafka_lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """The lab, for tests that need clusters of their own making."""
    with Lab(_shared_lab(request.config)) as lab:
        yield lab


def _wishes(request: pytest.FixtureRequest) -> dict[str, Any]:
    """Combines the markers of a test, its class and its module. The closest one decides each topic, key and option."""
    wishes: dict[str, Any] = {}
    topics: dict[str, list[str]] = {}
    config: dict[str, object] = {}
    for marker in reversed(list(request.node.iter_markers("kafka"))):
        if marker.args:
            raise TypeError('the marker kafka takes only named arguments, as in @pytest.mark.kafka(topics=["orders"])')
        # A snapshot determines the number of nodes.
        for option, excluded in (("nodes", "from_snapshot"), ("from_snapshot", "nodes")):
            if marker.kwargs.get(option) is not None:
                wishes.pop(excluded, None)
        wishes.update(marker.kwargs)
        config.update(marker.kwargs.get("config") or {})
        # The lab refuses a topic that one marker names twice.
        own: dict[str, list[str]] = {}
        for topic in topic_list(marker.kwargs.get("topics", ())):
            own.setdefault(topic.partition(":")[0], []).append(topic)
        topics.update(own)
    return {**wishes, "topics": [topic for named in topics.values() for topic in named], "config": config}


@pytest.fixture
def kafka(kafka_lab: Lab, request: pytest.FixtureRequest) -> Iterator[Kafka]:
    """A cluster for this test alone. `@pytest.mark.kafka(topics=["orders:3"])` says what it is like."""
    wishes = _wishes(request)
    seed = wishes.pop("seed", None)
    with kafka_lab.kafka(**wishes) as cluster:
        if seed is not None:
            # Beside the test, as other files of it.
            cluster.seed(request.path.parent / seed)
        # A test may ask for the fixture by its name, and has no argument then.
        request.node.stash[CLUSTER] = cluster
        yield cluster


@pytest.fixture(scope="session")
def kafka_session(kafka_lab: Lab) -> Iterator[Kafka]:
    """One cluster for all tests that use this fixture."""
    with kafka_lab.kafka() as cluster:
        yield cluster


def pytest_runtest_call(item: pytest.Item) -> None:
    """Warns of a marker on a test that has only the shared cluster."""
    fixtures = getattr(item, "fixturenames", ())
    if item.get_closest_marker("kafka") and "kafka_session" in fixtures and "kafka" not in fixtures:
        warnings.warn(
            "the marker kafka has no effect on kafka_session: use the fixture kafka, "
            "or a session fixture of your own with kafka_lab.kafka(…)",
            stacklevel=1,
        )


def _line(request: dict[str, Any]) -> str:
    parts = [request["client"], request["api"], request["about"], ", ".join(request["errors"])]
    return f"{request['took_us'] / 1000:9.1f} ms  " + "  ".join(part for part in parts if part)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the last requests of the cluster to the report of a test that failed."""
    report = yield
    clusters = {"kafka": item.stash.get(CLUSTER, None), **getattr(item, "funcargs", {})}
    for name, cluster in clusters.items():
        if report.when == "call" and report.failed and isinstance(cluster, Kafka):
            try:
                lines = "\n".join(_line(request) for request in cluster.requests())
            except (LabError, OSError, http.client.HTTPException) as error:
                lines = f"not available: {error}"
            report.sections.append((f"last requests to {name} ({cluster.bootstrap_servers})", lines))
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Lists what KLAMM_KEEP=1 left behind. pytest itself shows no output of tests that passed."""
    for report in terminalreporter.getreports("passed"):
        for line in report.capstderr.splitlines():
            if line.startswith(KEPT):
                terminalreporter.write_line(f"{report.nodeid}: {line}")
