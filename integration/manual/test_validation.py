"""Schema validation at produce: schema-registry.md."""

from machines import Machine
from manual import Example, runs


@runs("schema-registry/validate", "schema-registry/rejected")
def test_validation(machine: Machine, examples: list[Example]) -> None:
    accepted, rejected = examples
    machine.serve("klamm --schema-registry")
    machine.run(accepted)
    command, error = rejected.parts
    error.compare(machine.attempt(command).stderr)
    # The second has the schema's id, and one byte too many.
    for value in ("true", r"\0\0\0\0\1\2\2"):
        done = machine.attempt(f"printf '{value}' | kcat -b localhost:9092 -P -t orders")
        assert "failed to validate record" in done.stderr
    assert machine.run("klamm get-offsets --bootstrap-server localhost:9092 --topic orders") == "orders:0:1\n"
