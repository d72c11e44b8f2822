"""Finds all tests of the repository."""

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# Tests that have a runner of their own.
SUITES = {
    "doc": "cargo test --workspace --locked --doc",
    "runner": "python3 -B -m unittest discover -s scripts/runner",
    "schemas": "integration/schemas/run",
    "console": "integration/console/run --durations=0",
    "manual": "integration/manual/run -n 2 --durations=0 --ignore=test_back_to_kafka.py",
    "back_to_kafka": "integration/manual/run --durations=0 test_back_to_kafka.py",
    "release": "integration/release/run --durations=0 test_action.py test_release.py test_wheel.py",
    "rehearsal": "integration/release/rehearsal/run --durations=0",
    "differential": "integration/differential/run -seed 0 -seeds 28 -minutes 60 -restarts=false",
    "differential_new_seeds": "integration/differential/run -all-apis",
    "differential_kafka_3": "integration/differential/run -kafka-version 3.9 -minutes 3",
    "old_cpus": "scripts/test-old-cpus.sh",
    "released": "scripts/test-released.sh",
    "packages": "make test-packages-debug",
    "static_packages": "env -u KLAMM_BIN make test-packages",
    "compose": "env -u KLAMM_BIN make test-compose",
    "kubernetes": "env -u KLAMM_BIN make test-kubernetes",
}

TEST_FILES = ["**/test_*.py", "**/*_test.py", "**/*_test.go", "**/*.test.*", "**/src/test/**/*Test.java"]
# Test files in other languages than Rust, by what runs them.
RUN_BY = {
    "suite::runner": ["scripts/runner/test_*.py"],
    "suite::schemas": ["integration/schemas/test_*.py"],
    "suite::console": ["integration/console/*.py"],
    "suite::manual": ["integration/manual/*.py", "examples/github-workflow/*"],
    "suite::release": [f"integration/release/test_{part}.py" for part in ("action", "release", "wheel")],
    "suite::rehearsal": ["integration/release/rehearsal/*"],
    "suite::packages": [
        *("packages/python/tests/*", "packages/node/test/*", "packages/java/test/*"),
        *("examples/pytest/*", "examples/nodejs/*", "examples/spring-boot/*"),
    ],
    "suite::static_packages": [f"integration/release/test_chart{part}.py" for part in ("", "_pods", "_upgrades")],
    "suite::kubernetes": ["integration/kubernetes/*.py"],
    "it::lab::tests_break_their_own_clusters": ["integration/lab/test_*.py"],
    "it::helpers::no_helper_overrides_or_drops_a_setting": ["integration/helpers/test_*.py"],
    "it::lab::the_go_module_does_the_same": ["packages/go/*", "examples/go/*"],
}
# Ways to skip a test in pytest and unittest, Go, JUnit and node:test.
SKIPS = (
    r"pytest\.(mark\.)?(skip|xfail|importorskip)|unittest\.(skip|SkipTest)|\.skipTest\("
    r"|\.Skip(f|Now)?\("
    r"|@(Disabled|Enabled(If|On|For))|(^|[^[:alnum:]_])(assume(True|False|That)\(|Assumptions([^[:alnum:]_]|$))"
    r"|(^|[^[:alnum:]_])(t|it|test|describe|suite)\.(skip|todo)\(|\{ *(skip|todo):"
)


@dataclass(frozen=True)
class Test:
    """A Rust test, named `BINARY::PATH`, or `suite::NAME`."""

    name: str
    command: tuple[str, ...]
    directory: Path = ROOT
    is_ignored: bool = False

    @property
    def is_suite(self) -> bool:
        return self.name.startswith("suite::")


def output_of(*command: str, codes: tuple[int, ...] = (0,)) -> list[str]:
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if done.returncode not in codes:
        raise SystemExit(f"{' '.join(command)} exited with {done.returncode}; see above.")
    return done.stdout.splitlines()


def tests_in(binary: str, executable: str, directory: Path) -> Iterator[Test]:
    ignored = set(output_of(executable, "--list", "--format=terse", "--ignored"))
    for line in output_of(executable, "--list", "--format=terse"):
        path = line.removesuffix(": test")
        command = (executable, path, "--exact", "--include-ignored", "--nocapture")
        yield Test(f"{binary}::{path}", command, directory, line in ignored)


def search(pattern: str, *paths: str) -> set[str]:
    # Without the index, this also works in a source archive and in a clone that another user owns.
    grep = ["git", "grep", "--no-index", "--exclude-standard", "-lE"]
    return set(output_of(*grep, pattern, "--", *paths, codes=(0, 1)))


def unreached_files(tests: list[Test]) -> set[str]:
    """Files whose tests nothing runs, or that can skip one."""
    reached = [f":!{pattern}" for test in tests for pattern in RUN_BY.get(test.name, [])]
    files = search(".", *(f":(glob){pattern}" for pattern in TEST_FILES), *reached)
    files |= search(SKIPS, "*.py", "*.go", "*.java", "*.js", "*.mjs", "*.cjs", "*.ts", ":!scripts/runner/catalog.py")
    files |= search("//[/!] *```.*ignore", "*.rs")
    # Cargo does not notice a file that lacks its `mod` line.
    for path in search(r"#\[(tokio::)?test", "integration/tests/it/*.rs"):
        module = path.removeprefix("integration/tests/").removesuffix(".rs").removesuffix("/mod").replace("/", "::")
        if not any(test.name.startswith(f"{module}::") for test in tests):
            files.add(path)
    return files
