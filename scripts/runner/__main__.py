"""Runs the tests of this repository: see docs/internals/development.md.

cargo runs test binaries in series, without timings or timeouts. cargo-nextest is not in Debian 12, and does not
schedule the suites in other languages.
"""

import argparse
import os
import re
import shutil
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterator
from itertools import chain
from pathlib import Path

import catalog
import tiers
from build import Build
from catalog import Test
from pool import Outcome, Pool
from tiers import Job

SLOTS_PER_CORE = 6
# Tests that take longer are printed as they finish.
SLOW_SECONDS = 10
LOG_LINES = 200
# Hidden from the core tier, so that a test in the wrong tier fails on every machine.
ECOSYSTEM_PROGRAMS = ["java", "javac", "mvn", "node", "npm", "go", "micromamba", "prometheus", "promtool", "protoc"]
OTHER_TIERS = {
    "ecosystem": "`make test-all` adds {}: other clients, Apache Kafka, frameworks, object stores, the browser, "
    "the manual and the packages.",
    "long": "`make test-long` adds {}: large frameworks, the upgrade from the previous main and its tests, "
    "the static packages and Kubernetes.",
}


def timeout(job: Job) -> float:
    if job.tier == "long":
        return 4 * 3600
    return 1800 if job.test.is_suite else 900


def hide_programs(directory: Path) -> None:
    directory.mkdir()
    for name in ECOSYSTEM_PROGRAMS:
        message = f"{name} is not available in the core tier: assign this test to `ecosystem` in .ci/tests.txt"
        (directory / name).write_text(f"#!/bin/sh\necho '{message}' >&2\nexit 127\n")
        (directory / name).chmod(0o755)


def environment(job: Job, klamm: Path, hidden: Path | None) -> dict[str, str]:
    path = f"{os.environ['PATH']}:/usr/sbin:/sbin"
    return {
        # These JVMs end before the optimizing JIT compiler pays off.
        "PEER_JVM": "-XX:+UseSerialGC -XX:TieredStopAtLevel=1",
        "MAVEN_OPTS": "-XX:TieredStopAtLevel=1",
        **os.environ,
        "KLAMM_BIN": str(klamm),
        "PATH": f"{hidden}:{path}" if hidden and job.tier == "core" else path,
    }


def show(outcome: Outcome, progress: str) -> None:
    verdict = f"FAILED ({outcome.failure})" if outcome.failure else "ok"
    print(f"[{progress}] {outcome.seconds:6.1f} s  {verdict}  {outcome.job.test.name}", flush=True)
    if outcome.failure:
        print(*outcome.log.read_text(errors="replace").splitlines()[-LOG_LINES:], sep="\n", flush=True)


def summarize(outcomes: list[Outcome], left_out: Counter[str], seconds: float, logs: Path) -> bool:
    """Prints the summary, writes the timings, and returns whether all tests passed."""
    outcomes = sorted(outcomes, key=lambda outcome: -outcome.seconds)
    rows = ["seconds\tcpu\ttest"] + [f"{o.seconds:.2f}\t{o.cpu_seconds:.2f}\t{o.job.test.name}" for o in outcomes]
    (logs / "timings.tsv").write_text("\n".join(rows) + "\n")
    print("\nSlowest tests:", *rows[:6], sep="\n")
    cpu_seconds = sum(outcome.cpu_seconds for outcome in outcomes)
    print(f"\nRan for {seconds:.0f} s ({cpu_seconds:.0f} s of CPU). Logs and timings.tsv are in {logs}.")
    for tier, text in OTHER_TIERS.items():
        if left_out[tier]:
            print(text.format(f"{left_out[tier]} tests and suites"))
    failed = [outcome for outcome in outcomes if outcome.failure]
    for outcome in failed:
        print(f"FAILED ({outcome.failure}): make test-only TESTS={outcome.job.test.name}")
    print(f"{len(outcomes) - len(failed)} passed, {len(failed)} failed")
    return not failed


class Schedule:
    """The selected jobs, as their programs are linked."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.rules = tiers.parse_rules((catalog.ROOT / ".ci/tests.txt").read_text())
        self.released: set[Job] = set()
        # Of all tiers; empty until the build has ended.
        self.jobs: list[Job] = []

    def arrivals(self, programs: Iterator[list[Test]]) -> Iterator[list[Job]]:
        """Yields each selected job once, and fails if the tiers do not add up to all tests."""
        tests: list[Test] = []
        for program in programs:
            tests += program
            # Only the final check tells whether a test with #[ignore] runs.
            jobs = tiers.jobs_of([test for test in program if not test.is_ignored], self.rules)
            yield self.release([job for job in jobs if tiers.is_selected(job, self.options.selectors)])

        self.check(tests)
        yield self.release(tiers.select(self.jobs, self.options.selectors))

    def release(self, jobs: list[Job]) -> list[Job]:
        new = [job for job in jobs if job not in self.released]
        self.released.update(new)
        return new

    def check(self, tests: list[Test]) -> None:
        ignored = (catalog.ROOT / ".ci/ignored-tests.txt").read_text()
        jobs = self.jobs = tiers.assign(tests, catalog.unreached_files(tests), self.rules, ignored)
        if self.options.list:
            print(*sorted(f"{job.tier}\t{job.test.name}" for job in jobs), sep="\n")
        counts = " + ".join(f"{sum(job.tier == tier for job in jobs)} {tier}" for tier in tiers.TIERS)
        print(f"{len(tests)} tests = {counts} + {len(tests) - len(jobs)} in .ci/ignored-tests.txt", flush=True)

    def total(self) -> str:
        return f"{len(self.released)}{'' if self.jobs else '+'}"


def run(schedule: Schedule, programs: Iterator[list[Test]], built: Path, options: argparse.Namespace) -> bool:
    selectors, is_live, klamm = options.selectors, options.live, (options.klamm or built).absolute()
    is_by_tier = all(selector in tiers.TIERS for selector in selectors)
    # Each selection has its own directory, so that `make sweep` and `make lifetime` can run side by side.
    selection = "-".join(re.findall(r"\w+", " ".join(selectors)))[:100]
    logs = built.parents[1] / "test-logs" / (selection if is_by_tier else f"selected-{selection}")
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    # A core test that is run by name may be pointed at Apache Kafka.
    hidden = logs / "hidden" if is_by_tier else None
    if hidden:
        hide_programs(hidden)
    outcomes: list[Outcome] = []

    def finished(outcome: Outcome) -> None:
        outcomes.append(outcome)
        if outcome.failure or is_live or outcome.seconds >= SLOW_SECONDS or len(outcomes) % 500 == 0:
            show(outcome, f"{len(outcomes):4}/{schedule.total()}")

    print(f"Running the tests with {klamm}, each as soon as it is compiled.", flush=True)
    began = time.monotonic()
    limit = (lambda _: 0.0) if is_live else timeout
    pool = Pool(options.slots, logs, lambda job: environment(job, klamm, hidden), limit, is_live)
    pool.run(schedule.arrivals(programs), finished)
    left_out = Counter(job.tier for job in schedule.jobs if is_by_tier and job.tier not in selectors)
    return summarize(outcomes, left_out, time.monotonic() - began, logs)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/runner", description="Checks the tiers, and runs tests.")
    parser.add_argument("selectors", nargs="*", metavar="TIER|PATTERN")
    parser.add_argument("--list", action="store_true", help="print all tests with their tiers")
    parser.add_argument("--live", action="store_true", help="for long runs: show standard error, and set no timeout")
    parser.add_argument("--klamm", type=Path, help="binary for the integration tests, in place of the built one")
    parser.add_argument("--slots", type=int, default=SLOTS_PER_CORE * len(os.sched_getaffinity(0)))
    options = parser.parse_args()
    # Unwinding kills the running tests.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))

    schedule = Schedule(options)
    build = Build()
    try:
        klamm, first_tests = build.first_stage()
        programs = chain([first_tests], build.second_stage())
        if not options.selectors:
            schedule.check([test for program in programs for test in program])
        elif not run(schedule, programs, klamm, options):
            sys.exit(1)
    finally:
        build.stop()


if __name__ == "__main__":
    main()
