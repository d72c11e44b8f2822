"""Assigns tests to tiers by the rules of .ci/tests.txt, and checks that the tiers add up to all tests."""

from dataclasses import dataclass
from fnmatch import fnmatchcase

from catalog import Test

TIERS = ("core", "ecosystem", "long")


@dataclass(frozen=True)
class Job:
    test: Test
    tier: str
    slots: int
    # Number of its rule. Jobs start in this order.
    rank: int = 0


@dataclass(frozen=True)
class Rule:
    tier: str
    slots: int
    pattern: str


def entries(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#")]


def parse_rules(text: str) -> list[Rule]:
    rules = []
    for line in entries(text):
        words = line.split()
        if len(words) != 3 or words[0] not in TIERS or not words[1].isdigit():
            raise SystemExit(f".ci/tests.txt: expected `{'|'.join(TIERS)} SLOTS PATTERN`, found `{line}`")
        rules.append(Rule(words[0], int(words[1]), words[2]))
    return rules


def jobs_of(tests: list[Test], rules: list[Rule]) -> list[Job]:
    """Returns a job for each test that a rule matches, in the order of the rules."""
    remaining = sorted(tests, key=lambda test: test.name)
    jobs: list[Job] = []
    for rank, rule in enumerate(rules):
        jobs += (Job(test, rule.tier, rule.slots, rank) for test in remaining if fnmatchcase(test.name, rule.pattern))
        remaining = [test for test in remaining if not fnmatchcase(test.name, rule.pattern)]
    return jobs


def assign(tests: list[Test], unreached_files: set[str], rules: list[Rule], ignored: str) -> list[Job]:
    """Returns a job for each test that `ignored` does not list. `tests` are all of the repository."""
    listed = set(entries(ignored))
    not_run = unreached_files | {test.name for test in tests if test.is_ignored and test.name in listed}
    wanted = [test for test in tests if test.name not in not_run]
    jobs = jobs_of(wanted, rules)
    not_run |= {job.test.name for job in jobs if job.test.is_ignored and job.tier != "long"}

    used_ranks = {job.rank for job in jobs}
    problems = [
        f"{rule.pattern} matches no test that earlier rules leave: correct it in .ci/tests.txt"
        for rank, rule in enumerate(rules)
        if rank not in used_ranks
    ]
    unassigned = set(wanted) - {job.test for job in jobs}
    problems += (f"{test.name} is in no tier: add it to .ci/tests.txt" for test in unassigned)
    problems += (f"{name} is skipped: run it, or give the reason in .ci/ignored-tests.txt" for name in not_run - listed)
    problems += (f"{name} is not a skipped test: remove it from .ci/ignored-tests.txt" for name in listed - not_run)
    if problems:
        raise SystemExit("\n".join(sorted(problems)))
    return jobs


def is_selected(job: Job, selectors: list[str]) -> bool:
    """True if the job matches a TIER, PATTERN or TIER/PATTERN."""
    return any(
        job.tier == selector or fnmatchcase(job.test.name, selector.removeprefix(f"{job.tier}/"))
        for selector in selectors
    )


def select(jobs: list[Job], selectors: list[str]) -> list[Job]:
    """Returns the selected ones of all jobs. A selector that matches nothing is an error."""
    for selector in selectors:
        if not any(is_selected(job, [selector]) for job in jobs):
            raise SystemExit(f"no test matches {selector}: use * for part of a name; `make test-list` prints them")
    return [job for job in jobs if is_selected(job, selectors)]
