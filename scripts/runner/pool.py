"""Runs jobs in parallel, each in a process group of its own and with a timeout. Nothing is retried."""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from queue import SimpleQueue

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


@dataclass(frozen=True)
class Exit:
    pid: int
    outcome: Outcome


# New jobs, None after the last ones, the error that ended them, or the end of a job.
Event = list[Job] | None | BaseException | Exit


def forward(arrivals: Iterable[list[Job]], events: SimpleQueue[Event]) -> None:
    try:
        for jobs in arrivals:
            events.put(jobs)
        events.put(None)
    except BaseException as error:
        events.put(error)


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

    def run(self, arrivals: Iterable[list[Job]], finished: Callable[[Outcome], None]) -> None:
        """Runs jobs while another thread waits for further ones. An error there stops all, and is raised here."""
        events: SimpleQueue[Event] = SimpleQueue()
        threading.Thread(target=forward, args=(arrivals, events), daemon=True).start()
        has_all = False
        waiting: list[Job] = []
        running: dict[int, tuple[Job, threading.Thread]] = {}
        try:
            while not has_all or waiting or running:
                free = self.slots - sum(job.slots for job, _ in running.values())
                # A job that needs more slots than there are runs alone.
                index = next((at for at, job in enumerate(waiting) if job.slots <= free or not running), None)
                if index is not None:
                    job = waiting.pop(index)
                    process = self.start(job)
                    watcher = threading.Thread(target=self.watch, args=(job, process, events))
                    watcher.start()
                    running[process.pid] = job, watcher
                    continue

                event = events.get()
                if isinstance(event, BaseException):
                    raise event
                if isinstance(event, Exit):
                    del running[event.pid]
                    finished(event.outcome)
                elif event is None:
                    has_all = True
                else:
                    waiting = sorted(waiting + event, key=lambda job: job.rank)
        finally:
            for pid in running:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGINT)
            for _, watcher in running.values():
                watcher.join()

    def watch(self, job: Job, process: subprocess.Popen[bytes], events: SimpleQueue[Event]) -> None:
        began = time.monotonic()
        try:
            _, status, usage = os.wait4(process.pid, 0)
            seconds = time.monotonic() - began
            process.returncode = os.waitstatus_to_exitcode(status)
            kill_group(process.pid)

            failure = self.failure(job, process.returncode)
            outcome = Outcome(job, seconds, usage.ru_utime + usage.ru_stime, self.log(job), failure)
            events.put(Exit(process.pid, outcome))
        except Exception as error:
            events.put(error)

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
