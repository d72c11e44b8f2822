"""The examples in Python, YAML and shell. The tests of the other packages run theirs, through examples.py."""

import os
import sys
from pathlib import Path

import pytest
from examples import EXAMPLES, INSTALLATION, JAVA, MANUAL, NODE, PYTHON, Example
from pages import blocks

from klamm import Lab, binary


@pytest.mark.parametrize("page", [MANUAL, PYTHON, NODE, JAVA])
def test_every_code_block_is_run(page: str) -> None:
    known = [example.block() for example in EXAMPLES if example.page == page]
    for block in blocks(page):
        assert block.text in known or any(page == where and mark in block.text for where, mark in INSTALLATION)


def test_every_twin_differs_from_its_example() -> None:
    for example in EXAMPLES:
        assert example.code(is_broken=True) != example.code(is_broken=False)


@pytest.mark.parametrize("is_broken", [False, True], ids=["passes", "twin fails"])
@pytest.mark.parametrize(
    "example",
    [example for example in EXAMPLES if example.language in ("python", "yaml", "sh")],
    ids=lambda example: example.mark,
)
def test_example(example: Example, is_broken: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KLAMM_LAB", raising=False)
    if example.language == "sh":
        (tmp_path / "klamm").symlink_to(binary().resolve())
        monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
        with Lab() as lab:
            monkeypatch.setenv("KLAMM_LAB", lab.url)
            example.check(is_broken, tmp_path / "example.sh", ["sh", "-e", "example.sh"], tmp_path)
    else:
        monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
        command = [sys.executable, "-m", "pytest", "--tb=short", "-p", "no:cacheprovider", "-p", "klamm.pytest_plugin"]
        example.check(is_broken, tmp_path / "test_example.py", command, tmp_path)
