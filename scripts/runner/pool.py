"""Runs jobs in parallel, each in a process group of its own and with a timeout. Nothing is retried."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tiers import Job

# Exit code of timeout(1).
TIMED_OUT = 124


@dataclass(frozen=True)
class Outcome:
    job: Job
    seconds: float
    cpu_seconds: float
    log: Path
    failure: str | None


def kill_group(leader: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


@dataclass(frozen=True)
class Pool:
    slots: int
    logs: Path
    environment: Callable[[Job], dict[str, str]]
    # Seconds; 0 for no limit.
    timeout: Callable[[Job], float]
    is_live: bool = False

    def run(self, jobs: list[Job], finished: Callable[[Outcome], None]) -> None:
        waiting = list(jobs)
        running: dict[int, tuple[Job, subprocess.Popen[bytes], float]] = {}
        try:
            while waiting or running:
                free = self.slots - sum(job.slots for job, _, _ in running.values())
                # A job that needs more slots than there are runs alone.
                index = next((at for at, job in enumerate(waiting) if job.slots <= free or not running), None)
                if index is not None:
                    job = waiting.pop(index)
                    process = self.start(job)
                    running[process.pid] = job, process, time.monotonic()
                    continue
                pid, status, usage = os.wait4(-1, 0)
                job, process, began = running.pop(pid)
                process.returncode = os.waitstatus_to_exitcode(status)
                kill_group(pid)
                seconds, cpu_seconds = time.monotonic() - began, usage.ru_utime + usage.ru_stime
                finished(Outcome(job, seconds, cpu_seconds, self.log(job), self.failure(job, process.returncode)))
        finally:
            for _, process, _ in running.values():
                process.send_signal(signal.SIGINT)
            for pid, (_, process, _) in running.items():
                process.wait()
                kill_group(pid)

    def log(self, job: Job) -> Path:
        return self.logs / f"{job.test.name.replace('::', '.')}.log"

    def bug_file(self, job: Job) -> Path:
        """File in which any broker of the test reports a bug that its clients would hide by retrying."""
        return self.log(job).with_suffix(".bug").absolute()

    def start(self, job: Job) -> subprocess.Popen[bytes]:
        # timeout(1) also creates the process group. SIGINT lets pytest stop the servers of its fixtures.
        command = ["timeout", "--signal=INT", "--kill-after=10", str(self.timeout(job)), *job.test.command]
        with self.log(job).open("wb") as log:
            return subprocess.Popen(
                command,
                cwd=job.test.directory,
                env={**self.environment(job), "TEST_RUNNER_BUG_FILE": str(self.bug_file(job))},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=None if self.is_live else log,
            )

    def failure(self, job: Job, code: int) -> str | None:
        if self.bug_file(job).exists():
            return f"a broker reported: {self.bug_file(job).read_text()}"
        if code == TIMED_OUT:
            return f"timed out after {self.timeout(job):g} s"
        if code != 0:
            return f"exit code {code}" if code > 0 else f"signal {-code}"
        if not job.test.is_suite and b". 1 passed; 0 failed" not in self.log(job).read_bytes():
            return "exited without a result"
        return None
