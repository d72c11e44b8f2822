"""No block of the manual escapes the tests."""

import importlib
from pathlib import Path

import pytest
from manual import BLOCKS, CLAIMED, Example, Text, key, split
from pages import Block, blocks


def test_every_block_is_run_or_says_why_not() -> None:
    for module in Path(__file__).parent.glob("test_*.py"):
        importlib.import_module(module.stem)
    keys = [key(block) for block in BLOCKS]
    for block in BLOCKS:
        place = f"{block.page}:{block.line}"
        assert block.name, f"{place}: write <!-- example: NAME --> above the block, and run it in integration/manual"
        assert keys.count(key(block)) == 1, f"{place}: the page has another example with this name"
        assert block.reason or key(block) in CLAIMED, f'{place}: no test has @runs("{key(block)}")'
        assert not (block.reason and key(block) in CLAIMED), f'{place}: a test runs it, so remove "not run"'


def test_blocks_are_found_in_every_form(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(
        "<!-- example: a -->\n```sh\none\n```\n```\ntwo\n```\n"
        "- item\n\n  <!-- example: b; not run: why -->\n  ~~~yaml\n  a:\n    b\n  ~~~\n"
        "````md\n```\n````\n"
    )
    assert [(block.name, block.reason, block.language, block.text) for block in blocks(str(page))] == [
        ("a", None, "sh", "one\n"),
        (None, None, "", "two\n"),
        ("b", "why", "yaml", "a:\n  b\n"),
        (None, None, "md", "```\n"),
    ]


def test_commands_may_span_lines() -> None:
    commands = ["# why\na \\\n  b\n", "c '\nd' |\ne # f\n", "\ng <<END\nh\nEND\n"]
    assert split("".join(commands)) == commands
    with pytest.raises(AssertionError, match="not a complete command"):
        split("a 'b\n")


def test_a_command_that_is_left_out_is_noticed() -> None:
    example = Example(Block("page.md", 1, "sh", "a 1\nb\n", "name", None))
    example.parts[0].replace("1", "2").use()
    assert example.unused() == ["b\n"]


def test_output_may_differ_only_where_it_is_variable() -> None:
    Text("ready in 31 ms").compare("ready in 5 ms\n", r"\d+")
    with pytest.raises(AssertionError):
        Text("ready in 31 ms").compare("ready in 5 s\n", r"\d+")
