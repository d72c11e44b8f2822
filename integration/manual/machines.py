"""Machines on which the examples run with their printed ports, host names and paths.

Each has its own network, mount and host name namespaces. Nothing connects them to the real network.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from manual import Text

PATIENCE = 120
# Directories in which a machine can create entries. It sees the real ones through links, except the hidden.
LAYERED = ("etc", "var/lib")
HIDDEN = ("klamm", "hosts", "nsswitch.conf", "resolv.conf", "krb5.conf")


def until[Found](what: str, condition: Callable[[], Found | None]) -> Found:
    deadline = time.monotonic() + PATIENCE
    while not (found := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)
    return found


def plain(text: Text | str) -> str:
    return text if isinstance(text, str) else text.use()


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


# A shell starts background jobs with SIGINT ignored. Children would inherit that, and a JVM then ignores Ctrl-C.
signal.signal(signal.SIGINT, signal.default_int_handler)


class Process:
    """A command that runs in the background, as in another terminal."""

    def __init__(self, child: subprocess.Popen[bytes], log: Path) -> None:
        self.child, self.log = child, log

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def line(self, pattern: str) -> str:
        """Waits for a line of output."""

        def printed() -> re.Match[str] | None:
            has_exited = self.child.poll() is not None
            found = re.search(f"^.*(?:{pattern}).*(?=\n)", self.output(), re.MULTILINE)
            assert found or not has_exited, f"exited without printing {pattern!r}:\n{self.output()}"
            return found

        return until(repr(pattern), printed)[0]

    def ready(self) -> str:
        return self.line("^klamm (cluster )?ready: ")

    def interrupt(self) -> int:
        """Presses Ctrl-C, and returns the exit code."""
        os.killpg(self.child.pid, signal.SIGINT)
        return self.child.wait(PATIENCE)

    def stop(self) -> None:
        assert self.interrupt() == 0, self.output()

    def kill(self) -> None:
        if self.child.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.child.pid, signal.SIGKILL)
            self.child.wait()


class Machine:
    def __init__(self, name: str, root: Path, hosts: Path, environment: dict[str, str]) -> None:
        self.name, self.root, self.home = name, root, root / "home"
        self.environment = {**environment, "HOME": str(self.home), "TMPDIR": str(root / "tmp")}
        self.processes: list[Process] = []
        for directory in ("home", "tmp", "run"):
            (root / directory).mkdir(parents=True)
        script = [f"hostname {name}", "ip link set lo up"]
        for directory in LAYERED:
            self._layer(directory)
            script += [f"mount --rbind /{directory} real/{directory}", f"mount --bind {directory} /{directory}"]
        (root / "etc/hosts").symlink_to(hosts)
        (root / "etc/nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
        script += ["mount --bind run /run", "echo up", "exec cat"]
        # Keeps the namespaces alive until its input ends.
        self.holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "--propagation=private", "sh", "-ec", "\n".join(script)],
            cwd=root,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self.holder.stdout and self.holder.stdout.readline(), "cannot create the namespaces of a machine"

    def _layer(self, directory: str) -> None:
        real = self.root / "real" / directory
        real.mkdir(parents=True)
        (self.root / directory).mkdir(parents=True)
        for entry in Path("/", directory).iterdir():
            if entry.name not in HIDDEN:
                target = entry.readlink() if entry.is_symlink() else real / entry.name
                (self.root / directory / entry.name).symlink_to(target)

    def path(self, path: str) -> Path:
        """Where the tests find a file of the machine. Relative paths begin at its home directory."""
        return self.root / path[1:] if path.startswith("/") else self.home / path

    def write(self, path: str, *texts: Text | str) -> None:
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text("".join(map(plain, texts)))

    def erase(self, directory: str) -> None:
        shutil.rmtree(self.path(directory))

    def mount_empty(self, directory: str) -> None:
        """Lets examples write to a directory of the system."""
        self.path(directory).mkdir(parents=True)
        self.run(f"mount --bind {self.path(directory)} {directory}")

    def _shell(self, command: Text | str) -> list[str]:
        enter = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", "--uts"]
        return [*enter, "env", f"--chdir={self.home}", "bash", "-e", "-o", "pipefail", "-c", plain(command)]

    def attempt(self, command: Text | str, typed: str = "") -> subprocess.CompletedProcess[str]:
        with subprocess.Popen(
            self._shell(command),
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as child:
            try:
                output, errors = child.communicate(typed, PATIENCE)
            except BaseException:
                os.killpg(child.pid, signal.SIGKILL)
                raise
        # pytest shows this transcript if the test fails.
        print(f"{self.name}$ {plain(command).strip()}\n{output[:2000]}{errors[-2000:]}", end="")
        return subprocess.CompletedProcess(child.args, child.returncode, output, errors)

    def run(self, command: Text | str, typed: str = "") -> str:
        """Runs a command that must succeed, and returns its standard output."""
        done = self.attempt(command, typed)
        assert done.returncode == 0, f"{plain(command)}\n{done.stdout}{done.stderr}"
        return done.stdout

    def start(self, command: Text | str) -> Process:
        log = self.root / f"{len(self.processes)}.log"
        print(f"{self.name}$ {plain(command).strip()} &")
        with log.open("w") as file:
            child = subprocess.Popen(
                self._shell(command),
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                start_new_session=True,
            )
        self.processes.append(Process(child, log))
        return self.processes[-1]

    def serve(self, command: Text | str = "klamm") -> Process:
        """Starts klamm, and waits until it is ready."""
        process = self.start(command)
        process.ready()
        return process

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            print(f"--- {self.name}, {process.log.name}\n{process.output()[-3000:]}")
        self.holder.communicate()


class Network:
    """The machines of one test, which know each other by name."""

    def __init__(self, root: Path, environment: dict[str, str]) -> None:
        self.root, self.environment = root, environment
        self.machines: list[Machine] = []
        self.bridge = f"bridge{os.getpid()}"
        self.hosts = root / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n::1 localhost\n")
        ip(f"link add {self.bridge} up type bridge")

    def machine(self, name: str = "laptop", number: int | None = None, domain: str = "") -> Machine:
        """Adds a machine with the address 10.77.0.NUMBER."""
        address = f"10.77.0.{number or len(self.machines) + 1}"
        with self.hosts.open("a") as hosts:
            print(address, f"{name}.{domain}" if domain else "", name, file=hosts)
        machine = Machine(name, self.root / name, self.hosts, self.environment)
        self.machines.append(machine)
        pid = machine.holder.pid
        ip(f"link add port{pid} up master {self.bridge} type veth peer name eth0 netns {pid}")
        machine.run(f"ip address add {address}/24 dev eth0; ip link set eth0 up")
        return machine

    def several(self, *names: str) -> list[Machine]:
        return [self.machine(name) for name in names]

    def close(self) -> None:
        for machine in self.machines:
            machine.close()
        ip(f"link delete {self.bridge}")
