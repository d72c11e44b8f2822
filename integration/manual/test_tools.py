"""The console tools: tools.md."""

from machines import Machine
from manual import Example, runs


@runs("tools/records")
def test_records(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    assert machine.run(examples[0]) == "hello\n"


@runs("tools/avro", "tools/avro-output", "tools/keys", "tools/wrong", "tools/protobuf", "tools/protobuf-output")
def test_schemas(machine: Machine, examples: list[Example]) -> None:
    avro, avro_output, keys, wrong, protobuf, protobuf_output = examples
    machine.serve("klamm --schema-registry")
    avro_output.compare(machine.run(avro))
    machine.run(keys)
    command, error = wrong.parts
    done = machine.attempt(command)
    assert done.returncode == 1
    error.compare(done.stderr)
    assert machine.run("klamm get-offsets --bootstrap-server localhost:9092 --topic orders") == "orders:0:2\n"
    protobuf_output.compare(machine.run(protobuf))
