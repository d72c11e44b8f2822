"""The examples of the lab's manual and of the packages' READMEs, each with a broken twin that must fail.

    examples.py LANGUAGE FILE COMMAND…

writes each example of a language to FILE and runs the command, and then does the same with its twin.
"""

import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pages import ROOT, blocks

MANUAL = "docs/develop/lab.md"
PYTHON, NODE, JAVA = (f"packages/{language}/README.md" for language in ("python", "node", "java"))


@dataclass(frozen=True)
class Example:
    """The code block of a page that contains `mark`, or a whole file of examples/."""

    page: str
    language: str
    mark: str
    # Replacements that make the twin: a bug, and a short timeout where it waits in vain.
    changes: Mapping[str, str]
    # Pattern of the twin's output, so that a failure for another reason does not count.
    failure: str
    # Code around the block, in which $ stands for it.
    frame: str = "$"

    def block(self) -> str:
        if self.page.startswith("examples/"):
            return (ROOT / self.page).read_text(encoding="utf-8")
        (found,) = [one.text for one in blocks(self.page) if one.language == self.language and self.mark in one.text]
        return found

    def code(self, is_broken: bool) -> str:
        text = self.block()
        for old, new in self.changes.items() if is_broken else ():
            assert text.count(old) == 1, f"{self.page}: the example has {old!r} {text.count(old)} times"
            text = text.replace(old, new)
        return self.frame.replace("$", text)

    def check(self, is_broken: bool, file: Path, command: Sequence[str], cwd: Path | None = None) -> None:
        file.write_text(self.code(is_broken), encoding="utf-8")
        done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False, timeout=600)
        output = done.stdout + done.stderr
        if is_broken:
            assert done.returncode and re.search(self.failure, output), f"the twin of {self.mark}:\n{output}"
        else:
            assert done.returncode == 0, f"{self.mark}:\n{output}"


# The imports that an IDE adds.
JAVA_IMPORTS = """
import static org.junit.jupiter.api.Assertions.*;
import dev.klamm.*;
import dev.klamm.junit.*;
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;
import org.junit.jupiter.api.*;
"""
JAVA_METHOD = """
class ExampleTest {
    @Test
    void example() throws Exception {
        var properties = new Properties();
        $
        assertNotNull(properties.get("bootstrap.servers"), "no address");
    }
}
"""
SEEDED = """
import pytest

@pytest.mark.kafka(seed="seed.yaml")
def test_seed(kafka):
    assert [record.value for record in kafka.records("orders")] == [b'{"total":9.50}']

with open("seed.yaml", "w") as file:
    file.write('''$''')
"""

EXAMPLES = [
    Example(
        MANUAL,
        "python",
        "test_a_lost_answer_is_no_second_order",
        {'"enable.idempotence": True': '"enable.idempotence": False', '1 record")': '1 record", timeout=0.1)'},
        "LabError: topic orders has 2 records",
    ),
    Example(MANUAL, "python", "test_only_the_last_price", {'kafka.do("compact topic=prices")': ""}, "E .*b'0.50'"),
    Example(MANUAL, "python", "test_orders_are_kept_for_a_week", {'"8d"': '"6d"'}, r"assert \[\] == \['2 records"),
    Example(MANUAL, "python", "test_a_schema_id", {"reset()": "reset(like_a_restore=True)"}, "HTTP Error 404"),
    Example(MANUAL, "yaml", "topics:", {"9.50": "9.5"}, "E .*9.5}", SEEDED),
    Example(
        MANUAL,
        "sh",
        "klamm lab create",
        {"9.50}}'": '9.50}}\' \'{"value": "again"}\'', "--timeout 1m": "--timeout 100ms"},
        "topic orders has 2 records",
    ),
    Example(MANUAL, "java", "PaymentsTest", {'"1h"': '"1s"'}, "Expected .*ProducerFencedException", JAVA_IMPORTS + "$"),
    Example(
        "examples/nodejs/orders.test.js",
        "js",
        "are the only order",
        {"beforeEach(() => cluster.reset())": "", "1 record')": "1 record', 100)"},
        "topic orders has 2 records",
    ),
    Example(
        "examples/go/billing_test.go",
        "go",
        "TestBillingResumesAtItsCommittedOffset",
        {", orders...": "", "kafka.Wait(": "kafka.WaitWithin(1e8, "},
        "group billing lags by 1 in orders-0",
    ),
    Example(PYTHON, "python", "klamm.Broker", {"orders:3": "orders:0"}, "BrokerError", "$\ndef test_ran(): pass"),
    Example(PYTHON, "python", "test_an_order_is_stored", {'"orders", "apples"': '"orders", "pears"'}, "E .*b'pears'"),
    Example(NODE, "js", "startKafka", {"orders:3": "orders:0"}, "orders:0"),
    Example(JAVA, "java", "Klamm.start", {"bootstrap.servers": "servers"}, "no address", JAVA_IMPORTS + JAVA_METHOD),
]

# Blocks that install or import a package. scripts/package-*.sh do that with the package that they have built.
INSTALLATION = [
    (PYTHON, "pip install dist/"),
    (NODE, "npm install"),
    (JAVA, "<dependency>"),
    (JAVA, "import dev.klamm.spring.EmbeddedKafka;"),
]


def main(language: str, file: str, *command: str) -> None:
    examples = [example for example in EXAMPLES if example.language == language]
    assert examples, f"there is no example in {language}"
    for example in examples:
        for is_broken in (False, True):
            example.check(is_broken, Path(file), command)
        print(f"{example.page}: {example.mark} passes, and its twin fails")


if __name__ == "__main__":
    main(*sys.argv[1:])
