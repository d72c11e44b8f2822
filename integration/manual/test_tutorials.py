"""The tutorials, each from its first block to its last."""

import json
import re
import shlex
from collections.abc import Callable

import pytest
from machines import Machine, Process, until
from manual import BLOCKS, Example, Test, Text, key, runs
from pages import ROOT
from programs import OFFLINE_PIP, write_launcher

Page = dict[str | None, Example]


def follows(tutorial: str) -> Callable[[Test], Test]:
    return runs(*(key(block) for block in BLOCKS if block.page == f"docs/tutorials/{tutorial}.md"))


@pytest.fixture
def page(machine: Machine, examples: list[Example]) -> Page:
    machine.path("klamm").symlink_to(ROOT)
    return {example.block.name: example for example in examples}


def enter(machine: Machine, commands: Text) -> None:
    """Runs commands whose working directory and variables the later ones inherit, as in one terminal."""
    machine.run(f"{commands.use()}env -0 > ~/environment")
    variables = machine.path("/home/environment").read_text().split("\0")[:-1]
    machine.environment = dict(variable.split("=", 1) for variable in variables)
    machine.home /= machine.environment["PWD"]


def background(machine: Machine, command: Text) -> Process:
    """Runs a command that ends in `&`. Its shell stays, so that the jobs end with the test."""
    return machine.start(f"{command.use()}wait")


def assert_prints(machine: Machine, example: Example) -> None:
    command, output = example.parts
    output.compare(machine.run(command))


@follows("first-application")
def test_first_application(machine: Machine, page: Page) -> None:
    machine.path("bin").mkdir()
    write_launcher(machine.path("bin/klamm"))
    machine.environment |= OFFLINE_PIP | {"PATH": f"{machine.path('bin')}:{machine.environment['PATH']}"}
    machine.serve(page["broker"])
    enter(machine, page["project"])
    for file, name in (("codec.py", "json"), ("shop.py", "shop"), ("billing.py", "billing")):
        machine.write(file, page[name])
    page["stored"].compare(machine.run(page["order"]))

    def await_commits(*offsets: str) -> None:
        row = r"billing +orders +\d +(\d) +\d +0 "
        until("the commits", lambda: sorted(re.findall(row, machine.run(page["describe"]))) == list(offsets))

    billing = machine.start(page["bill"])
    billing.line("billed")
    await_commits("1", "1")
    billing.stop()
    page["billed"].compare("\n".join(sorted(billing.output().splitlines())))

    machine.write("codec.py", page["avro"])
    billing = machine.start(page["bill"])
    machine.run(page["order-avro"])
    await_commits("1", "2")
    assert_prints(machine, page["subjects"])

    machine.run(page["poison"])
    group = "curl -fsS -H 'Accept: text/html' localhost:9404/groups/billing"
    until("the finding", lambda: page["finding"].use().strip() in machine.run(group))
    assert "A partition may be stuck" in machine.run(group)
    records = machine.run("curl -fsS -H 'Accept: application/json' 'localhost:9404/topics/orders?partition=1'")
    assert [record["value"]["format"] for record in json.loads(records)["records"]] == ["schema", "json"]
    billing.stop()
    assert billing.output() == "billed {'item': 'apples', 'quantity': 5}\n"
    machine.run(page["skip"])
    assert "'quantity': 4" in machine.start(page["bill"]).line("billed")
    machine.run(page["validate"])
    without_schema, with_schema = page["poison"].parts
    assert machine.attempt(without_schema).returncode == 1
    assert "at offset 2" in machine.run(with_schema)

    machine.run(page["plugin"])
    machine.write("test_shop.py", page["test"])
    assert page["failure"].use() in machine.attempt(page["pytest"]).stdout
    machine.write("shop.py", re.sub(r"SETTINGS = .*\n", page["fix"].use(), page["shop"].printed))
    assert "1 passed" in machine.run(page["pytest"])
    for file in ("codec.py", "shop.py", "test_shop.py"):
        assert machine.path(file).read_text() == (ROOT / "examples/pytest" / file).read_text()


@follows("production-cluster")
def test_production_cluster(machine: Machine, page: Page) -> None:
    def await_report(text: str) -> None:
        until(text, lambda: text in machine.attempt(page["doctor"]).stdout)

    def await_series(query: str) -> None:
        command = f"curl -fs localhost:9090/api/v1/query --data-urlencode query={shlex.quote(query)}"
        until(query, lambda: (body := machine.attempt(command).stdout) and json.loads(body)["data"]["result"])

    def start_and_wait(example: Example) -> None:
        start, wait = example.parts
        background(machine, start)
        machine.run(wait)

    enter(machine, page["directory"])
    for name in ("configure", "users", "script"):
        machine.run(page[name])
    nodes = background(machine, page["found"])
    for number in (1, 2, 3):
        nodes.line(f"^klamm ready: .*:9{number}92")
    enter(machine, page["clients"])
    assert machine.run(page["first-order"]).endswith("\napples\n")
    denied = machine.attempt(page["denied"])
    assert denied.returncode == 1 and "authorization" in (denied.stdout + denied.stderr).lower()
    await_report("All is well")

    background(machine, page["prometheus"])
    await_series("sum(up) == 3")
    assert "401" in machine.attempt("curl -fsS --cacert secrets/ca.pem https://localhost:9194/metrics").stderr

    machine.run(page["kill"])
    await_report("Broker 1 at localhost:9192 is fenced")
    await_series('ALERTS{alertname="KlammDown", instance="localhost:9194"}')
    start_and_wait(page["return"])
    await_report("All is well")
    await_series('absent(ALERTS{alertname="KlammDown"})')

    for name in ("backup", "late-order", "disaster"):
        machine.run(page[name])
    report = machine.run(page["restore"])
    original = re.search(r"Backup of cluster (\S+)", report)
    assert original and f"of the new cluster {original[1]}," in report
    assert "release the hold" in report
    start_and_wait(page["start-restored"])
    start_and_wait(page["start-empty"])
    await_report("All is well")
    defaults = machine.run("klamm configs --describe --broker-defaults --command-config admin.properties")
    assert "orders" not in defaults, "the start releases the retention hold"
    assert_prints(machine, page["restored"])
    assert_prints(machine, page["resumed"])
    topic = machine.run("klamm topics --describe --topic orders --command-config admin.properties")
    assert re.search(r"Isr: \d,\d,\d", topic)
