"""The commands in the running text of the manual."""

import re
import shlex

from machines import Machine
from manual import PAGES
from pages import ROOT
from probes import Client

PLACEHOLDER = re.compile(r"\b[A-Z]+\b|…")


def commands(text: str) -> list[str]:
    """The code spans that call klamm. `klamm / Apache Kafka` is a ratio, and `klamm = …` a dependency."""
    prose = re.sub(r"^ *(```+|~~~+).*?^ *\1", "", text, flags=re.DOTALL | re.MULTILINE)
    spans = (" ".join(span.split()) for part in prose.split("\n\n") for span in re.findall(r"`([^`]+)`", part))
    return [span for span in spans if re.match(r"klamm [^/=]", span)]


def commands_of(page: str) -> list[str]:
    return commands((ROOT / page).read_text(encoding="utf-8"))


def unknown(machine: Machine, command: str) -> list[str]:
    """The commands and options of a line that klamm's help does not have."""
    words = [word for word in shlex.split(command)[1:] if word != "help"]
    path: list[str] = []
    text = machine.run("klamm --help")
    for word in words:
        if word.startswith("-") or PLACEHOLDER.match(word) or (path and "\nCommands:\n" not in text):
            break
        path.append(word)
        arguments = ["help", word] if path in (["tools"], ["version"]) else [*path, "--help"]
        done = machine.attempt(shlex.join(["klamm", *arguments]))
        text = done.stdout + done.stderr
        # Under the name of its script, a tool exits with 1 after its help.
        if "Usage:" not in text or text.startswith("error:"):
            return [word]
    known = {name for names in re.findall(r"^ {2,6}(?:(-\w), )?(--?[\w.-]*\w)", text, re.MULTILINE) for name in names}
    return [word for word in words if re.match("--?[a-zA-Z]", word) and word.split("=")[0] not in known]


def test_commands_and_options_exist(machine: Machine) -> None:
    pages = {command: page for page in PAGES for command in commands_of(page)}
    assert pages
    assert not [(page, command, words) for command, page in pages.items() if (words := unknown(machine, command))]


def test_the_complete_commands_of_the_readme_run_in_order(machine: Machine) -> None:
    complete = [command for command in commands_of("README.md") if not PLACEHOLDER.search(command)]
    assert complete
    broker = machine.serve()
    Client(machine).round_trip("greetings")
    for command in complete:
        if re.match("klamm (cluster|--(?!help|version))", command):
            broker.stop()
            broker = machine.serve(command)
            Client(machine).round_trip()
        else:
            assert machine.run(command)


def test_commands_are_found_only_in_spans() -> None:
    text = "`a` klamm b `klamm c\n--d` `klamm / e`\n\n```sh\n`klamm f`\n```\n| [`klamm g`](h) |\n"
    assert commands(text) == ["klamm c --d", "klamm g"]


def test_mistakes_are_noticed(machine: Machine) -> None:
    for line in ("rebalanse", "help sqll", "lab creat", "--ephemral", "topics --lis", "sql --ephemeral", "consume -z"):
        assert unknown(machine, f"klamm {line}") == line.split()[-1:]
