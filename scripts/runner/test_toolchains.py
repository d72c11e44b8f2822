"""The check before the tests must ask for the same Python as the installation of their clients."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from catalog import ROOT

PINNED = (ROOT / ".python-version").read_text().strip()
PROGRAMS = ["bash", "basename", "cat", "cksum", "cut", "dirname", "grep", "mkdir", "sed", "sort", "uname"]


class PinnedPython(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.scratch)
        for program in PROGRAMS:
            (self.scratch / program).symlink_to(shutil.which(program) or program)
        self.install("python3", "echo Python 3.99.0")

    def install(self, name: str, script: str) -> None:
        (self.scratch / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.scratch / name).chmod(0o755)

    def assert_is_asked_for(self) -> None:
        environment = {"PATH": str(self.scratch), "HOME": str(self.scratch), "KLAMM_APT": "never"}
        for command in [["scripts/setup-test.sh", "core"], ["integration/clients/confluent-kafka-python/setup"]]:
            done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 1, command)
            self.assertIn(f"Python {PINNED} as python{PINNED}", done.stderr, command)

    def test_a_newer_python_is_no_substitute(self) -> None:
        self.assert_is_asked_for()

    def test_a_shim_of_pyenv_without_its_python_is_no_substitute(self) -> None:
        self.install(f"python{PINNED}", "exit 127")
        self.assert_is_asked_for()
