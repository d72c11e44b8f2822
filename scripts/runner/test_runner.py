"""The runner must never report a pass for a test that failed or did not run."""

import os
import tempfile
import unittest
from pathlib import Path

from catalog import Test
from pool import Outcome, Pool
from tiers import Job, assign, parse_rules, select

TESTS = [Test("it::java", ()), Test("it::kcat", ()), Test("it::spark", (), is_ignored=True)]
RULES = "# comment\nlong 1 it::spark\necosystem 4 it::j*\ncore 1 *\n"
PASS = "echo 'test result: ok. 1 passed; 0 failed;'"


class Tiers(unittest.TestCase):
    def test_the_first_matching_rule_decides(self) -> None:
        found = [(job.test.name, job.tier, job.slots) for job in assign(TESTS, set(), parse_rules(RULES), "")]
        self.assertEqual(found, [("it::spark", "long", 1), ("it::java", "ecosystem", 4), ("it::kcat", "core", 1)])

    def test_tiers_that_do_not_add_up_are_refused(self) -> None:
        for files, rules, ignored, message in [
            ("", "core 1 it::kcat", "it::spark", "it::java is in no tier"),
            ("", "core 1 *", "", "it::spark is skipped"),
            ("test_new.py", RULES, "", "test_new.py is skipped"),
            ("", RULES, "it::kcat", "it::kcat is not a skipped test"),
            ("", RULES + "long 1 it::kcat", "", "it::kcat matches no test"),
            ("", "cor 1 *", "", "expected"),
        ]:
            with self.subTest(message), self.assertRaisesRegex(SystemExit, message):
                assign(TESTS, set(files.split()), parse_rules(rules), ignored)

    def test_every_selector_must_match(self) -> None:
        jobs = assign(TESTS, set(), parse_rules(RULES), "")
        self.assertEqual([job.test.name for job in select(jobs, ["core", "*java"])], ["it::java", "it::kcat"])
        with self.assertRaisesRegex(SystemExit, "no test matches it::jav"):
            select(jobs, ["core", "it::jav"])


class Running(unittest.TestCase):
    def failures(self, *scripts: str, slots: int = 1, timeout: float = 60) -> list[str | None]:
        outcomes: list[Outcome] = []
        with tempfile.TemporaryDirectory() as name:
            os.mkfifo(Path(name, "fifo"))
            jobs = [
                Job(Test(f"it::{at}", ("sh", "-c", text), Path(name)), "core", 2) for at, text in enumerate(scripts)
            ]
            Pool(slots, Path(name), lambda _: dict(os.environ), lambda _: timeout).run([jobs], outcomes.append)
        return [outcome.failure for outcome in outcomes]

    def test_only_a_reported_pass_counts(self) -> None:
        found = self.failures(PASS, f"{PASS}; exit 101", "true", "echo 'ok. 0 passed; 0 failed'")
        self.assertEqual(found, [None, "exit code 101", "exited without a result", "exited without a result"])

    def test_a_bug_that_a_broker_reports_fails_only_its_test(self) -> None:
        found = self.failures(f'printf bug > "$TEST_RUNNER_BUG_FILE"; {PASS}', PASS)
        self.assertEqual(found, ["a broker reported: bug", None])

    def test_a_hanging_test_times_out(self) -> None:
        self.assertEqual(self.failures("cat fifo", timeout=0.05), ["timed out after 0.05 s"])

    def test_jobs_overlap_when_slots_are_free(self) -> None:
        self.assertEqual(self.failures("cat fifo", f"{PASS} | tee fifo", slots=4), [None, None])

    def test_leftover_processes_are_killed(self) -> None:
        holder = f"exec 9>lock; flock 9; cat fifo & {PASS}"
        self.assertEqual(self.failures(holder, f"flock lock {PASS}"), [None, None])
