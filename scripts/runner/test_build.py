"""Tests run while others compile. That must hide neither a compiler error nor tiers that do not add up."""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from catalog import ROOT

RULES = "core 1 it::*\ncore 1 unit::*\nlong 1 suite::*\n"
PASS = "echo 'test result: ok. 1 passed; 0 failed;'"


class Overlap(unittest.TestCase):
    def setUp(self) -> None:
        self.clone = Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.clone)
        shutil.copytree(ROOT / "scripts/runner", self.clone / "scripts/runner", ignore=shutil.ignore_patterns("test_*"))
        shutil.copy(ROOT / "scripts/huge-pages.sh", self.clone / "scripts")
        for directory in [".ci", "bin", "target/debug"]:
            (self.clone / directory).mkdir(parents=True)
        (self.clone / ".ci/ignored-tests.txt").touch()
        os.mkfifo(self.clone / "started")
        os.mkfifo(self.clone / "never")

    def script(self, name: str, text: str) -> None:
        (self.clone / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.clone / name).chmod(0o755)

    def program(self, name: str, body: str, is_test: bool = True) -> str:
        """Writes a program with one test, and returns the command with which cargo reports it."""
        path = f"target/debug/{name}"
        self.script(path, f'case "$*" in --list*--ignored) ;; --list*) echo "works: test" ;; *) {body} ;; esac')
        message = {
            "executable": str(self.clone / path),
            "target": {"name": name},
            "profile": {"test": is_test},
            "manifest_path": str(self.clone / "Cargo.toml"),
        }
        return f"echo {shlex.quote(json.dumps(message))}"

    def runner(self, first: str, second: str, rules: str = RULES) -> subprocess.CompletedProcess[str]:
        """Runs the core tier with a cargo that runs these commands in its two stages."""
        klamm = self.program("klamm", "true", is_test=False)
        self.script("bin/cargo", f'{klamm}\ncase "$*" in *--tests) {second} ;; *) {first} ;; esac')
        (self.clone / ".ci/tests.txt").write_text(rules)
        environment = {**os.environ, "PATH": f"{self.clone}/bin:{os.environ['PATH']}"}
        command = [sys.executable, "-B", "scripts/runner", "core"]
        return subprocess.run(command, cwd=self.clone, env=environment, capture_output=True, text=True, timeout=120)

    def test_each_test_runs_once_and_before_the_build_ends(self) -> None:
        it = self.program("it", f"echo it >started; {PASS}")
        unit = self.program("unit", f"echo unit >started; {PASS}")
        done = self.runner(it, f"cat started >&2; {it}; {unit}; cat started >&2")
        self.assertEqual((done.returncode, done.stderr), (0, "it\nunit\n"))
        self.assertIn(" tests = 2 core + 0 ecosystem + ", done.stdout)
        self.assertIn("2 passed, 0 failed", done.stdout)

    def test_a_failure_during_the_build_counts(self) -> None:
        it = self.program("it", "echo >started; exit 101")
        done = self.runner(it, f"cat started >&2; {self.program('unit', PASS)}")
        self.assertEqual(done.returncode, 1)
        self.assertIn("1 passed, 1 failed", done.stdout)

    def test_a_compiler_error_fails_and_stops_the_running_tests(self) -> None:
        it = self.program("it", "echo >started; cat never")
        for first, second in [(f"{it}; exit 101", "true"), (it, "cat started >&2; exit 101")]:
            with self.subTest(second):
                done = self.runner(first, second)
                self.assertEqual(done.returncode, 1)
                self.assertIn("exited with 101", done.stderr)
                self.assertNotIn("passed", done.stdout)

    def test_tiers_that_do_not_add_up_fail_although_all_tests_pass(self) -> None:
        it = self.program("it", PASS)
        for second, rules, message in [
            (self.program("unit", PASS), "core 1 it::*\nlong 1 suite::*\n", "unit::works is in no tier"),
            ("true", RULES, "unit::* matches no test"),
        ]:
            with self.subTest(message):
                done = self.runner(it, second, rules)
                self.assertEqual(done.returncode, 1)
                self.assertIn(message, done.stderr)
