"""examples/: the GitHub workflow, the continuous query, and the mounts of Compose. ../README.md lists the others."""

import re
from pathlib import PurePosixPath
from typing import Any

import yaml
from machines import Machine
from pages import ROOT, blocks
from probes import Client
from programs import OFFLINE_PIP, VERSION
from test_packages import activate_python


def copy(machine: Machine, example: str) -> None:
    """Copies an example as examples/README.md says, and changes to its directory."""
    (commands,) = blocks("examples/README.md")
    machine.home /= machine.run(f"cd '{ROOT}'\n{commands.text.replace('pytest', example)}pwd").strip()


def load(machine: Machine, file: str) -> Any:
    return yaml.safe_load(machine.path(file).read_text(encoding="utf-8"))


def variables(step: Any, context: str, values: dict[str, str]) -> dict[str, str]:
    """The `env` of a step, with the expressions of one context filled in."""
    expression = re.compile(r"\$\{\{ " + re.escape(context) + r"\.([\w-]+) }}")
    return {name: expression.sub(lambda found: values[found[1]], text) for name, text in step.get("env", {}).items()}


def use_action(machine: Machine, step: Any) -> dict[str, str]:
    """Runs klamm's action with the tested program, and returns its outputs."""
    directory = ROOT / re.findall(f"OWNER/klamm/(.*)@v{VERSION}$", step["uses"])[0]
    action = yaml.safe_load((directory / "action.yml").read_text(encoding="utf-8"))
    assert set(step["with"]) <= set(action["inputs"])
    inputs = {name: one["default"] for name, one in action["inputs"].items()} | step["with"] | {"program": "klamm"}
    (start,) = action["runs"]["steps"]
    machine.environment |= variables(start, "inputs", inputs)
    machine.environment |= {"GITHUB_ACTION_PATH": str(directory), "GITHUB_OUTPUT": "output", "RUNNER_TEMP": "."}
    # The broker outlives the step, and ends with the process group of this shell.
    machine.start(f"{start['run']}; echo step ended; sleep infinity").line("step ended")
    written = dict(line.split("=", 1) for line in machine.path("output").read_text().splitlines())
    return {name: written[name] for name in action["outputs"]}


def test_the_steps_of_the_workflow(machine: Machine) -> None:
    activate_python(machine)
    copy(machine, "github-workflow")
    steps = load(machine, ".github/workflows/test.yml")["jobs"]["test"]["steps"]
    action, *commands = (step for step in steps if not step.get("uses", "").startswith("actions/"))
    outputs = use_action(machine, action)
    assert Client(machine).topics() == {"orders": 3}
    log = ""
    for step in commands:
        machine.environment |= OFFLINE_PIP | variables(step, f"steps.{action['id']}.outputs", outputs)
        log += machine.run(step["run"])
    assert "1 passed" in log and "klamm ready" in log


def test_the_continuous_query(machine: Machine) -> None:
    copy(machine, "continuous-sql")
    commands, output = blocks("examples/continuous-sql/README.md")
    machine.serve("klamm --ephemeral")
    assert machine.run(commands.text).endswith(output.text)
    _, without_seed = commands.text.split("\n", 1)
    assert machine.run(without_seed) == output.text


def test_the_copy_of_the_cluster_has_what_grafana_reads(machine: Machine) -> None:
    copy(machine, "compose-cluster")
    services = load(machine, "compose.yaml")["services"]
    mounts = (volume.split(":") for volume in services["grafana"]["volumes"])
    files = {target: load(machine, source) for source, target, _ in mounts}
    dashboard = services["grafana"]["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
    assert files[dashboard]["panels"]
    (provider,) = files["/etc/grafana/provisioning/dashboards/klamm.yml"]["providers"]
    assert provider["options"]["path"] == str(PurePosixPath(dashboard).parent)
    (source,) = files["/etc/grafana/provisioning/datasources/klamm.yml"]["datasources"]
    host, port = source["url"].removeprefix("http://").split(":")
    assert services[host]["ports"][0].endswith(f":{port}")
