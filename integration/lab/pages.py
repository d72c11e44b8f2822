"""The fenced code blocks of a Markdown page."""

import re
import textwrap
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FENCE = re.compile(r"[ >]*(```+|~~~+) *(\S*)")
COMMENT = re.compile(r"<!-- example: ([a-z0-9-]+)(?:; not run: (.+))? -->")


@dataclass(frozen=True)
class Block:
    page: str
    line: int
    language: str
    text: str
    # From the comment above the block: <!-- example: NAME --> or <!-- example: NAME; not run: REASON -->
    name: str | None
    reason: str | None


def blocks(page: str) -> list[Block]:
    """The blocks of a page, given by its path in the checkout. Those in lists lose their indentation."""
    found = []
    above = ""
    lines = enumerate((ROOT / page).read_text(encoding="utf-8").splitlines(), 1)
    for number, line in lines:
        fence = FENCE.match(line)
        if fence:
            text = ""
            for _, inner in lines:
                if inner.lstrip(" >").startswith(fence[1]):
                    break
                text += inner + "\n"
            else:
                raise ValueError(f"{page}:{number}: the code block does not end")
            comment = COMMENT.fullmatch(above)
            name, reason = comment.groups() if comment else (None, None)
            found.append(Block(page, number, fence[2], textwrap.dedent(text), name, reason))
        above = line.strip() or above
    return found
