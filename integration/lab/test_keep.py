"""Clusters that stay after their tests, for a look at them."""

import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = """
def test_passes(kafka):
    pass

def test_fails(kafka):
    raise AssertionError
"""


@pytest.mark.parametrize("workers", ["-n0", "-n1"])
def test_the_report_says_where_clusters_are_and_what_ends_them(tmp_path: Path, workers: str) -> None:
    (tmp_path / "test_clusters.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p", "klamm.pytest_plugin", workers, "."]
    environment = {name: value for name, value in os.environ.items() if name != "KLAMM_LAB"} | {"KLAMM_KEEP": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    said = done.stdout + done.stderr
    process = re.search(r"klamm keeps http://\S+ running until `kill (\d+)`", said)
    assert process, said
    try:
        addresses = re.findall(r"klamm keeps cluster c\d at (\S+):(\d+)", said)
        assert len(addresses) == 2, said
        connections = [socket.create_connection((host, int(port)), timeout=60) for host, port in addresses]
    finally:
        os.kill(int(process[1]), signal.SIGTERM)
    for connection in connections:
        with connection:
            assert connection.recv(1) == b""
