"""Web console: console.md."""

from __future__ import annotations

import json

from machines import Machine
from manual import Example, runs


@runs("console/json")
def test_a_produced_record_is_found(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    created, produced, found = (json.loads(machine.run(command)) for command in examples[0].parts)
    assert created["name"] == "visits"
    assert found["is_complete"]
    assert [(record["partition"], record["value"]["text"]) for record in found["records"]] == [
        (produced["partition"], "hello")
    ]
