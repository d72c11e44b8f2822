"""The schema registry: schema-registry.md."""

import re

from machines import Machine
from manual import Example, runs


@runs("schema-registry/start", "schema-registry/register", "schema-registry/subjects")
def test_start(machine: Machine, examples: list[Example]) -> None:
    start, *calls = examples
    assert " schema-registry=http://127.0.0.1:8081 " in machine.start(start).ready()
    for command, output in (call.parts for call in calls):
        output.compare(machine.run(command))


@runs(
    *(f"schema-registry/{name}" for name in ("schema", "produce", "evolved", "produce-evolved")),
    *(f"schema-registry/{name}" for name in ("consume", "subjects", "versions", "level")),
)
def test_evolution(machine: Machine, examples: list[Example]) -> None:
    schema, produce, evolved, produce_evolved, *calls = examples
    machine.serve("klamm --schema-registry 0.0.0.0:8081")
    machine.write("order.avsc", schema)
    machine.run(produce)
    machine.write("order.avsc", evolved.replace(', "default": ""', ""))
    assert "READER_FIELD_MISSING_DEFAULT_VALUE" in machine.attempt(produce_evolved).stderr
    machine.write("order.avsc", evolved)
    machine.run(produce_evolved)
    for command, output in (call.parts for call in calls):
        output.compare(machine.run(command))


def test_a_wildcard_that_covers_the_topic_gives_a_warning_whose_fix_works(machine: Machine) -> None:
    broker = machine.serve("klamm --schema-registry --allow 'ANONYMOUS: all' --allow 'bob: write *'")
    fix = re.findall(r"klamm acls .* _schemas", broker.line("write to _schemas.*User:bob.*"))[0]
    assert "principal=User:bob, host=*, operation=WRITE, permissionType=DENY" in machine.run(fix)
    machine.run("klamm acls --add --allow-principal User:eve --producer --topic _ --resource-pattern-type prefixed")
    broker.line("write to _schemas.*User:eve")
    broker.stop()
    assert broker.output().count("write to _schemas") == 2


@runs("schema-registry/secured", "schema-registry/denied")
def test_security(machine: Machine, examples: list[Example]) -> None:
    start, denied = examples
    assert " schema-registry=https://127.0.0.1:8081 " in machine.start(start).ready()
    command, output = denied.parts
    output.compare(machine.run(command))
