"""SQL over topics: sql.md."""

import subprocess

from machines import Machine
from manual import Example, runs
from pages import ROOT


@runs("sql/seed", "sql/group", "sql/group-output", "sql/join", "sql/join-output", "sql/dump", "sql/duckdb")
def test_queries(machine: Machine, examples: list[Example]) -> None:
    seed, group, group_output, join, join_output, dump, duckdb = examples
    machine.serve()
    machine.write("shop.yaml", seed)
    fill, query = group.parts
    machine.run(fill)
    done = machine.attempt(query)
    assert done.returncode == 0
    group_output.compare(done.stdout + done.stderr)
    join_output.compare(machine.run(join))
    machine.run(dump)
    command = [ROOT / "integration/frameworks/duckdb/run", "execute", duckdb.use()]
    rows = subprocess.run(command, cwd=machine.path("."), stdout=subprocess.PIPE, text=True, check=True).stdout
    assert rows.splitlines() == ["[(3,)]", "[('DE', 1), ('FR', 2)]", "[(3,)]"]
    assert machine.path("orders.parquet").read_bytes().startswith(b"PAR1")
