"""Continuous queries: continuous-queries.md."""

from machines import Machine
from manual import Example, runs

ORDER = """echo '{"customer":"bob","total":120}' | klamm produce --topic orders"""


@runs("continuous-queries/live")
def test_a_live_query(machine: Machine, examples: list[Example]) -> None:
    (live,) = examples
    machine.serve("klamm --topic orders")
    query = machine.start(live.replace("klamm", "exec klamm"))
    machine.run(ORDER.replace("120", "30"))
    machine.run(ORDER)
    query.line('"total":120')
    query.stop()
    assert '"total":30' not in query.output()


@runs(*(f"continuous-queries/{name}" for name in ("script", "run", "run-output", "result", "lag", "skipped")))
def test_a_script(machine: Machine, examples: list[Example]) -> None:
    script, run, run_output, result, lag, skipped = examples
    machine.serve()
    machine.write("shop.sql", script)
    run_output.compare(machine.run(run))

    machine.run(ORDER)
    machine.run("echo oops | klamm produce --topic orders")
    machine.run(run)
    assert [row.split() for row in machine.run(result).splitlines()[2:]] == [["DE", "132"], ["FR", "38"]]
    assert [row.split()[5] for row in machine.run(lag).splitlines() if " orders " in row] == ["0"]
    assert "undecodable" in machine.run(skipped)
