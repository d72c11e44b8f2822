"""The examples of the manual, and the record of which of them the tests use."""

import re
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TypeVar

import pytest
from pages import ROOT, Block, blocks

# The tests in integration/lab run every block of these.
LAB_PAGES = ("docs/develop/lab.md", "docs/develop/seed.md")
PAGES = ["README.md", *sorted(str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md"))]
BLOCKS = [block for page in PAGES if page not in LAB_PAGES for block in blocks(page)]
# The keys that `runs` has been given.
CLAIMED: set[str] = set()
Test = TypeVar("Test", bound=Callable[..., None])


def key(block: Block) -> str:
    """For example `cluster/join` for the block below `<!-- example: join -->` in cluster.md."""
    return f"{Path(block.page).stem}/{block.name}"


def find(wanted: str) -> Block:
    found = [block for block in BLOCKS if key(block) == wanted]
    assert len(found) == 1, f"the manual has {len(found)} examples {wanted}"
    return found[0]


def runs(*keys: str) -> Callable[[Test], Test]:
    """Gives a test these blocks as its fixture `examples`. It fails unless it uses every command of each."""
    CLAIMED.update(keys)
    return pytest.mark.runs(*keys)


def split(script: str) -> list[str]:
    """The commands of a shell script, each with the comments above it."""
    commands, pending = [], ""
    for line in script.splitlines(keepends=True):
        pending += line
        if line.strip() and not line.lstrip().startswith("#") and not line.endswith("\\\n"):
            syntax = subprocess.run(["bash", "-n"], input=pending, text=True, capture_output=True, check=False)
            if syntax.returncode == 0 and not syntax.stderr:
                commands.append(pending)
                pending = ""
    assert not re.sub(r"#.*", "", pending).strip(), f"not a complete command: {pending}"
    return commands


@dataclass
class Text:
    """A command, file or output as the manual prints it."""

    printed: str
    original: Text | None = None
    is_used: bool = field(default=False, init=False)

    def use(self) -> str:
        self.is_used = True
        if self.original:
            self.original.use()
        return self.printed

    def replace(self, old: str, new: str) -> Text:
        """Fills in what the manual leaves to the reader, such as an id."""
        assert old in self.printed, f"the example has no {old!r}:\n{self.printed}"
        return Text(self.printed.replace(old, new), self)

    def compare(self, output: str, *variable: str) -> None:
        """Asserts that the output is this text, except for what the patterns match in both."""
        expected = self.use()
        for pattern in variable:
            expected, output = re.sub(pattern, "…", expected), re.sub(pattern, "…", output)
        assert output.strip() == expected.strip()


class Example(Text):
    """A code block."""

    def __init__(self, block: Block) -> None:
        super().__init__(block.text)
        self.block = block

    @cached_property
    def parts(self) -> list[Text]:
        """The commands of a shell block; the command and the output of one that begins with a prompt."""
        if self.printed.startswith("$ "):
            return [Text(part) for part in self.printed[2:].split("\n", 1)]
        return [Text(command) for command in split(self.printed)] if self.block.language == "sh" else [self]

    def unused(self) -> list[str]:
        return [] if self.is_used else [part.printed for part in self.parts if not part.is_used]
