"""The lifetime of clusters in the Python package, and its pytest plugin."""

import gc
import json
import os
import subprocess
import sys
import warnings
from pathlib import Path
from unittest.mock import DEFAULT, patch
from urllib.request import urlopen

import pytest

from klamm import Broker, Kafka, Lab, LabError


def run(directory: Path, tests: str, *options: str, **variables: str) -> str:
    (directory / "test_inner.py").write_text(tests)
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "klamm.pytest_plugin", *options]
    environment = {name: value for name, value in os.environ.items() if name != "KLAMM_LAB"} | variables
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False).stdout


def test_a_name_is_free_when_close_returns(kafka_lab: Lab) -> None:
    for _ in range(20):
        with kafka_lab.kafka(name="reused") as cluster:
            assert cluster.requests() == []


def names(lab: Lab) -> set[str]:
    with urlopen(f"{lab.url}/lab/clusters") as response:
        return {cluster["name"] for cluster in json.load(response)} - {"main"}


def test_the_garbage_collector_ends_no_cluster_until_the_lab_is_full() -> None:
    with Broker(lab=True) as broker:
        lab = Lab(broker.admin_url)
        lab.kafka(name="dropped")
        lab.kafka(name="kept", keep=True)
        gc.collect()
        held = lab.kafka(name="held")
        assert names(lab) == {"dropped", "kept", "held"}
        # Stands in for a thousand clusters.
        full = LabError("the limit of 1000 clusters is reached: delete some")
        with patch.object(Kafka, "_send", wraps=Kafka._send, side_effect=[full, DEFAULT, DEFAULT, full]):
            with pytest.warns(ResourceWarning, match="1 dropped"):
                new = lab.kafka(name="new")
            with pytest.raises(LabError, match="limit"):
                lab.kafka()
        assert names(lab) == {"kept", held.name, new.name}
        held.close()
        with pytest.raises(LabError, match="unknown cluster"):
            held.requests()


def test_a_string_is_one_topic(kafka_lab: Lab) -> None:
    with kafka_lab.kafka(topics="orders") as cluster:
        assert cluster.records("orders") == []


def test_pytest_goes_on_after_a_failed_test_that_closed_its_cluster(tmp_path: Path) -> None:
    tests = "def test_a(kafka):\n    kafka.close()\n    assert False\ndef test_b(kafka):\n    pass\n"
    assert "1 failed, 1 passed" in run(tmp_path, tests)


def test_under_xdist_only_tests_that_want_a_cluster_need_the_program(tmp_path: Path) -> None:
    tests = "def test_a():\n    pass\ndef test_b(kafka):\n    pass\n"
    output = run(tmp_path, tests, "-n1", KLAMM_BIN=str(tmp_path / "missing"))
    assert "1 passed, 1 error" in output and "LabError" in output


@pytest.mark.kafka(topics={"orders": 3, "prices": 1}, config={"message.max.bytes": 200})
class TestMarkers:
    @pytest.mark.kafka(topics=["prices:2"], config={"num.partitions": 2})
    def test_add_up(self, kafka: Kafka) -> None:
        kafka.produce("orders", "apples", partition=2)
        kafka.produce("prices", "0.50", partition=1)
        with pytest.raises(LabError, match="bytes=200"):
            kafka.produce("orders", "x" * 200)


@pytest.mark.kafka(seed="orders.yaml")
class TestInheritedSeed:
    @pytest.mark.kafka(topics=["prices"])
    def test_applies(self, kafka: Kafka) -> None:
        assert kafka.records("orders")

    @pytest.mark.kafka(topics=["orders"], seed=None)
    def test_can_be_dropped(self, kafka: Kafka) -> None:
        assert kafka.records("orders") == []


def test_a_marker_without_effect_is_reported(tmp_path: Path) -> None:
    tests = "import pytest\n@pytest.mark.kafka(topics='orders')\ndef test_a(kafka_session):\n    pass\n"
    output = run(tmp_path, tests)
    assert "1 passed" in output and "no effect on kafka_session" in output


def test_a_warning_that_is_an_error_leaves_nothing_running(kafka_lab: Lab) -> None:
    broker = Broker(config={"num.partitons": 3})
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        with pytest.raises(UserWarning, match=r"did you mean num\.partitions"):
            broker.start()
        with pytest.raises(UserWarning, match=r"did you mean num\.partitions"):
            kafka_lab.kafka(name="misspelled", config={"num.partitons": 3})
    assert broker._process is None and "misspelled" not in names(kafka_lab)


def test_a_cluster_from_a_snapshot_has_listeners_of_its_own(kafka_lab: Lab) -> None:
    config = {"listeners": "MINE://127.0.0.1:0", "advertised.listeners": "MINE://127.0.0.1:0"}
    with kafka_lab.kafka(topics="orders", config=config) as first:
        first.produce("orders", "apples")
        with kafka_lab.kafka(from_snapshot=first.snapshot()) as second:
            second.produce("orders", "pears")
            assert [len(cluster.records("orders")) for cluster in (first, second)] == [1, 2]
    with pytest.raises(LabError, match="use one node"):
        kafka_lab.kafka(nodes=3, config=config)


def test_an_event_creates_a_topic(kafka: Kafka) -> None:
    kafka.do("create-topic topic=orders partitions=3")
    kafka.produce("orders", "apples", partition=2)
    for event, reason in [("topic=orders", "exists"), ("topic=prices partitions=0", "positive")]:
        with pytest.raises(LabError, match=reason):
            kafka.do(f"create-topic {event}")
