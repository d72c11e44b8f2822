from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

pytest.register_assert_rewrite("manual", "machines", "probes")

import programs  # noqa: E402
from machines import Machine, Network  # noqa: E402
from manual import BLOCKS, Example, find  # noqa: E402

EXAMPLES = pytest.StashKey[list[Example]]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "runs(*keys): the examples that a test runs")


@pytest.fixture(scope="session")
def environment(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    return programs.environment(tmp_path_factory.mktemp("bin"))


@pytest.fixture
def network(tmp_path: Path, environment: dict[str, str]) -> Iterator[Network]:
    network = Network(tmp_path, environment)
    yield network
    network.close()


@pytest.fixture
def machine(network: Network) -> Machine:
    return network.machine()


@pytest.fixture
def examples(request: pytest.FixtureRequest) -> list[Example]:
    found: list[Example] = request.node.stash[EXAMPLES]
    return found


def pytest_runtest_setup(item: pytest.Item) -> None:
    item.stash[EXAMPLES] = [Example(find(key)) for mark in item.iter_markers("runs") for key in mark.args]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    yield
    for example in item.stash[EXAMPLES]:
        assert not example.unused(), f"{example.block.page}:{example.block.line}: the test does not run all of it"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    declared = sum(block.reason is not None for block in BLOCKS)
    terminalreporter.write_line(f"{len(BLOCKS) - declared} examples to run, {declared} only to check")
