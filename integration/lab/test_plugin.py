"""The lifetime of clusters in the Python package, and its pytest plugin."""

from __future__ import annotations

import gc
import json
import os
import subprocess
import sys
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
