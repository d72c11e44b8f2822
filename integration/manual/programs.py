"""The programs that the examples call."""

import os
import re
import shlex
import subprocess
from pathlib import Path

from pages import ROOT

KLAMM = Path(os.environ["KLAMM_BIN"])
SHARED_CACHE = Path(os.environ["KLAMM_CACHE"])
CACHE = Path(os.environ["KLAMM_MANUAL_CACHE"])
PEER = ROOT / "integration/peer"
OFFLINE_PIP = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(CACHE / "wheels")}
JARS = f"{CACHE}/jars/*"
JAVA = "java -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
VERSION = re.findall(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(encoding="utf-8"), re.MULTILINE)[0]
SCRIPTS = {
    "kafka-metadata-shell.sh": f'exec {JAVA} -cp "{JARS}" org.apache.kafka.shell.MetadataShell "$@"',
    # The user is root in the namespaces.
    "sudo": 'exec "$@"',
    # Only as `scp OPTIONS HOST:PATH TARGET`. The machines have no SSH server, but their home directories are adjacent.
    "scp": 'exec cp "$1" "$HOME/../../${2%%:*}/home/${2#*:}" "$3"',
}


def write_script(path: Path, line: str) -> None:
    path.write_text(f"#!/bin/sh\n{line}\n")
    path.chmod(0o755)


def write_launcher(path: Path) -> None:
    """Writes a program for the packages that starts klamm. Compressing a debug build would take a minute."""
    write_script(path, f'exec {shlex.quote(str(KLAMM))} "$@"')


def environment(directory: Path) -> dict[str, str]:
    """Fills a directory with programs, and returns the variables with which a machine finds them."""
    (directory / "klamm").symlink_to(KLAMM)
    listing = subprocess.run([KLAMM, "tools"], capture_output=True, text=True, check=True).stdout
    for tool in re.findall(r"^  (\S+)", listing, re.MULTILINE):
        if f"kafka-{tool}.sh" not in SCRIPTS:
            (directory / f"kafka-{tool}.sh").symlink_to(KLAMM)
    for name, line in SCRIPTS.items():
        write_script(directory / name, line)
    path = [directory, CACHE / "venv/bin", os.environ["PATH"], SHARED_CACHE / "prometheus/usr/bin"]
    inherited = {name: os.environ[name] for name in ("JAVA_HOME",) if name in os.environ}
    return {**inherited, "PATH": ":".join(map(str, path)), "LANG": "C.UTF-8"}
