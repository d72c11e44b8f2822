"""What packages.md says of the systemd service, with a socket in place of systemd."""

import shlex
import socket
import tempfile
from collections.abc import Iterator

import pytest
from machines import PATIENCE, Machine, until

FIRST_OF_THREE = [
    "--listen=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
    "--override=controller.listener.names=CONTROLLER",
    "--override=controller.quorum.voters=1@localhost:9093,2@localhost:9094,3@localhost:9095",
]


@pytest.fixture
def systemd(machine: Machine) -> Iterator[socket.socket]:
    # The machine's own directory is too long for the address of a socket.
    with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(f"{directory}/notify")
        listener.settimeout(PATIENCE)
        machine.environment["NOTIFY_SOCKET"] = listener.getsockname()
        yield listener


def notification(systemd: socket.socket, text: str) -> str:
    return until(text, lambda: message if text in (message := systemd.recv(4096).decode()) else None)


def test_the_status_line_says_where_klamm_serves(machine: Machine, systemd: socket.socket) -> None:
    broker = machine.serve("klamm --data-dir /var/lib/klamm")
    assert notification(systemd, "serving").endswith("STATUS=serving on 127.0.0.1:9092, data in /var/lib/klamm")
    broker.stop()
    assert notification(systemd, "STOPPING") == "STOPPING=1\nSTATUS=stopping"


@pytest.mark.parametrize("arguments", [FIRST_OF_THREE, ["--join=localhost:9192"]], ids=["voter", "joining"])
def test_the_start_ends_without_the_other_nodes(machine: Machine, systemd: socket.socket, arguments: list[str]) -> None:
    machine.start(shlex.join(["klamm", *arguments]))
    assert notification(systemd, "READY=1").startswith("READY=1\nSTATUS=not ready: ")
