"""Assigns tests to tiers by the rules of .ci/tests.txt, and checks that the tiers add up to all tests."""

from __future__ import annotations

from dataclasses import dataclass
from fnmatch import fnmatchcase

from catalog import Test

TIERS = ("core", "ecosystem", "long")


@dataclass(frozen=True)
class Job:
    test: Test
    tier: str
    slots: int


def entries(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")]


def assign(tests: list[Test], unreached_files: set[str], rules: str, ignored: str) -> list[Job]:
    """Returns a job for each test that `ignored` does not list, in the order of the rules."""
    listed, problems = set(entries(ignored)), []
    not_run = unreached_files | {test.name for test in tests if test.is_ignored and test.name in listed}
    remaining = sorted((test for test in tests if test.name not in not_run), key=lambda test: test.name)
    jobs: list[Job] = []
    for rule in entries(rules):
        words = rule.split()
        if len(words) != 3 or words[0] not in TIERS or not words[1].isdigit():
            raise SystemExit(f".ci/tests.txt: expected `{'|'.join(TIERS)} SLOTS PATTERN`, found `{rule}`")
        tier, slots, pattern = words
        matched = [test for test in remaining if fnmatchcase(test.name, pattern)]
        remaining = [test for test in remaining if not fnmatchcase(test.name, pattern)]
        if not matched:
            problems.append(f"{pattern} matches no test that earlier rules leave: correct it in .ci/tests.txt")
        jobs += (Job(test, tier, int(slots)) for test in matched)
    not_run |= {job.test.name for job in jobs if job.test.is_ignored and job.tier != "long"}
    problems += (f"{test.name} is in no tier: add it to .ci/tests.txt" for test in remaining)
    problems += (f"{name} is skipped: run it, or give the reason in .ci/ignored-tests.txt" for name in not_run - listed)
    problems += (f"{name} is not a skipped test: remove it from .ci/ignored-tests.txt" for name in listed - not_run)
    if problems:
        raise SystemExit("\n".join(sorted(problems)))
    return jobs


def select(jobs: list[Job], selectors: list[str]) -> list[Job]:
    """Returns the jobs of each TIER, PATTERN or TIER/PATTERN. A selector that matches nothing is an error."""

    def matches(job: Job, selector: str) -> bool:
        return job.tier == selector or fnmatchcase(job.test.name, selector.removeprefix(f"{job.tier}/"))

    for selector in selectors:
        if not any(matches(job, selector) for job in jobs):
            raise SystemExit(f"no test matches {selector}: use * for part of a name; `make test-list` prints them")
    return [job for job in jobs if any(matches(job, selector) for selector in selectors)]
