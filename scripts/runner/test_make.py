"""make must hand whole paths to its commands, whatever the clone's path is."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from catalog import ROOT

MAKEFILES = ["Makefile", "integration/bench/Makefile", "packages/Makefile"]
SCRIPTS = ["build.sh", "dependencies.sh", "rocksdb.sh", "setup.sh", "setup-test.sh"]


def stand_in(path: Path) -> None:
    """Writes a program that prints its name, its arguments and KLAMM_BIN."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f'#!/bin/sh\nprintf "%s|" {path.name} "$@" "$KLAMM_BIN"\necho\n')
    path.chmod(0o755)


class Paths(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.scratch)
        self.clone = self.scratch / "Ann's projects: 100%" / "klamm"
        for program in [*(f"scripts/{name}" for name in SCRIPTS), "target/release/klamm"]:
            stand_in(self.clone / program)
        for program in ["integration/console/setup", "integration/console/run"]:
            stand_in(self.clone / program)
        for program in ["cargo", "python3"]:
            stand_in(self.scratch / "bin" / program)
        for directory in ["src", "crates"]:
            (self.clone / directory).mkdir()
        for makefile in MAKEFILES:
            (self.clone / makefile).parent.mkdir(exist_ok=True)
            shutil.copy(ROOT / makefile, self.clone / makefile)
        shutil.copy(ROOT / "scripts/huge-pages.sh", self.clone / "scripts")

    def make(self, *arguments: str, **variables: str) -> list[str]:
        environment = {"PATH": f"{self.scratch}/bin:{os.environ['PATH']}", "HOME": str(self.scratch), **variables}
        command = ["make", *arguments]
        done = subprocess.run(command, cwd=self.clone, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout.splitlines()

    def test_run_starts_the_program(self) -> None:
        lines = self.make("run", "ARGS=--ephemeral")
        self.assertEqual(lines[-2:], ["dependencies.sh|save|target|release||", "klamm|--ephemeral||"])

    def test_the_target_directory_may_have_a_space(self) -> None:
        target = self.scratch / "build output"
        stand_in(target / "release/klamm")
        lines = self.make("run", CARGO_TARGET_DIR=str(target))
        self.assertEqual(lines[-2:], [f"dependencies.sh|save|{target}|release||", "klamm||"])

    def test_a_failed_test_fails_make_and_the_dependencies_are_saved(self) -> None:
        (self.scratch / "bin/python3").write_text("#!/bin/sh\nexit 1\n")
        environment = {"PATH": f"{self.scratch}/bin:{os.environ['PATH']}", "HOME": str(self.scratch)}
        done = subprocess.run(["make", "test"], cwd=self.clone, env=environment, capture_output=True, text=True)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("dependencies.sh|save|target|debug||", done.stdout)

    def test_the_tests_get_the_whole_path_of_the_program(self) -> None:
        self.assertIn("dependencies.sh|restore|target|debug||", self.make("test"))
        self.assertEqual(self.make("test-console")[-1], f"run|{self.clone}/target/debug/klamm|")
        self.assertEqual(self.make("test-console", "KLAMM_BIN=old one/klamm")[-1], f"run|{self.clone}/old one/klamm|")

    def test_help_lists_the_everyday_targets_and_names_the_full_list(self) -> None:
        everyday = [line.split()[1] for line in self.make()[1:]]
        everything = [line.split()[1] for line in self.make("help-all") if line.startswith("  make ")]
        self.assertLessEqual({"run", "test", "help-all"}, set(everyday))
        self.assertLessEqual({"test-all", "bench", "dist/klamm", "packages"}, set(everything) - set(everyday))
