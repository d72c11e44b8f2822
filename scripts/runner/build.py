"""Compiles the tests, and reports each test program as soon as it is linked."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from catalog import ROOT, SUITES, Test, tests_in

# Another selection of packages would enable other features of the dependencies, and so compile them again.
CARGO = ["cargo", "build", "--workspace", "--bins", "--locked", "--message-format=json-render-diagnostics"]
# The binary and the tests that start it come first. They mostly wait, so the unit tests can compile meanwhile.
FIRST_STAGE = ["scripts/huge-pages.sh", *CARGO, "--test", "*"]
# Running tests have deadlines, and the compiler has none.
SECOND_STAGE = ["nice", "scripts/huge-pages.sh", *CARGO, "--tests"]


class Build:
    def __init__(self) -> None:
        self.cargo: subprocess.Popen[str] | None = None
        self.messages: list[dict[str, Any]] = []
        self.listed: set[str] = set()

    def first_stage(self) -> tuple[Path, list[Test]]:
        """Returns the klamm binary, and the tests that were compiled with it."""
        tests = [test for program in self.compile(FIRST_STAGE, {}) for test in program]
        programs = {
            message["target"]["name"]: Path(message["executable"])
            for message in self.messages
            if message.get("executable") and not message["profile"]["test"]
        }
        return programs["klamm"], tests

    def second_stage(self) -> Iterator[list[Test]]:
        """Yields the tests of each further program, and then the suites, which may need cargo themselves."""
        self.messages.clear()
        # The lines of the tests would break a progress bar.
        yield from self.compile(SECOND_STAGE, {"CARGO_TERM_PROGRESS_WHEN": "never"})
        suites = [Test(f"suite::{name}", tuple(command.split())) for name, command in SUITES.items()]
        yield [*suites, Test("suite::rust_example", ("scripts/test-rust-example.sh", *self.link_options()))]

    def stop(self) -> None:
        if self.cargo:
            self.cargo.terminate()

    def compile(self, command: list[str], variables: dict[str, str]) -> Iterator[list[Test]]:
        environment = {**os.environ, **variables}
        with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True) as cargo:
            self.cargo = cargo
            try:
                for line in cargo.stdout or ():
                    message = json.loads(line)
                    self.messages.append(message)
                    executable = message.get("executable")
                    if executable and message["profile"]["test"] and executable not in self.listed:
                        self.listed.add(executable)
                        directory = Path(message["manifest_path"]).parent
                        yield list(tests_in(message["target"]["name"], executable, directory))
            except BaseException:
                cargo.terminate()
                raise
        if cargo.returncode != 0:
            raise SystemExit(f"{' '.join(command)} exited with {cargo.returncode}; see above.")

    def link_options(self) -> Iterator[str]:
        """Options with which rustc links a program to the klamm library."""
        for message in self.messages:
            yield from (f"-L{path}" for path in message.get("linked_paths", []))
            for file in map(Path, message.get("filenames", [])):
                # Cargo gives each crate a directory of its own.
                if file.suffix in (".rlib", ".so", ".dylib"):
                    yield f"-Ldependency={file.parent}"
                if file.match("libklamm-*.rlib") or file.match("libklamm-*.rmeta"):
                    yield f"--extern=klamm={file}"
