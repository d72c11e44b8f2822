"""The lifetime of clusters in the Python package, and its pytest plugin."""

from __future__ import annotations

import gc
import os
import subprocess
import sys
import weakref
from pathlib import Path

import pytest

from klamm import Lab, LabError


def run(directory: Path, tests: str, *options: str, **variables: str) -> str:
    (directory / "test_inner.py").write_text(tests)
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "klamm.pytest_plugin", *options]
    environment = {name: value for name, value in os.environ.items() if name != "KLAMM_LAB"} | variables
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False).stdout


def test_a_name_is_free_when_close_returns(kafka_lab: Lab) -> None:
    for _ in range(20):
        with kafka_lab.kafka(name="reused") as cluster:
            assert cluster.requests() == []


def test_the_garbage_collector_ends_no_cluster(kafka_lab: Lab) -> None:
    reference = weakref.ref(kafka_lab.kafka())
    gc.collect()
    cluster = reference()
    assert cluster is not None
    cluster.close()
    with pytest.raises(LabError, match="unknown cluster"):
        cluster.requests()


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
