"""Commands and Helm, for the tests of this folder."""

import json
import os
import re
import subprocess
import tempfile
import time
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "packages/helm/klamm"
KLAMM = os.environ["KLAMM_BIN"]
VERSION = re.findall(r'^version = "(.*)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[0]
SECURED = yaml.safe_load((ROOT / "packages/helm/secured.yaml").read_text())
UPGRADE = ["--is-upgrade"]
FIRST_RELEASE = "94646cf"


class Failed(Exception):
    """A command exited with an error; the message has its output."""


def run(*command, **options):
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=180, **options)
    if result.returncode != 0:
        raise Failed(f"{command[0]} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def eventually(condition, what, seconds=120):
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.2)


def helm(*arguments, values):
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        json.dump(values, file, ensure_ascii=False)
        file.flush()
        return run("helm", *arguments, "--namespace", "space", "--values", file.name)


def render(values, chart=CHART, options=()):
    """Returns the objects of the release `kafka` by `Kind/name`."""
    documents = [one for one in yaml.safe_load_all(helm("template", "kafka", chart, *options, values=values)) if one]
    objects = {f"{one['kind']}/{one['metadata']['name']}": one for one in documents}
    assert len(objects) == len(documents), "two objects have the same name"
    return objects


def first_chart(directory):
    """Returns the chart of the first release, from the repository's history."""
    run("git", "-C", ROOT, "archive", "--output", directory / "first.tar", f"{FIRST_RELEASE}:packages/helm")
    run("tar", "-xf", "first.tar", cwd=directory)
    return directory / "klamm"
