"""What can be checked of the blocks that are declared "not run"."""

import re
import shlex
import subprocess

import pytest
import yaml
from machines import Machine
from manual import BLOCKS, find, key, split
from pages import ROOT, Block
from probes import Client
from programs import VERSION

NOT_RUN = [block for block in BLOCKS if block.reason]


def read(*patterns: str) -> str:
    return "".join(file.read_text(encoding="utf-8") for pattern in patterns for file in ROOT.glob(pattern))


def commands(block: Block) -> list[list[str]]:
    return [shlex.split(command.replace("\\\n", ""), comments=True) for command in split(block.text)]


def check_make(arguments: list[str]) -> None:
    subprocess.run(["make", "--dry-run", *arguments], cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    makefiles = read("Makefile", "integration/bench/Makefile", "packages/Makefile")
    for variable in re.findall(r"\b([A-Z_]+)=", " ".join(arguments)):
        assert f"$({variable})" in makefiles, f"no Makefile uses {variable}"


def check_helm(arguments: list[str]) -> None:
    for path in re.findall(r"--set ([\w.]+)=", " ".join(arguments)):
        values = yaml.safe_load(read("packages/helm/klamm/values.yaml"))
        for name in path.split("."):
            assert name in values, f"the chart has no value {path}"
            values = values[name]


@pytest.mark.parametrize("block", NOT_RUN, ids=key)
def test_syntax_and_names(block: Block) -> None:
    for version in re.findall(r"(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)", block.text):
        assert version == VERSION
    for path in re.findall(r"(?<![\w/])(?:packages|integration|scripts)/[\w./-]+", block.text):
        assert (ROOT / path).exists()
    for file in re.findall(r"dist/([\w.-]+)", block.text):
        name = file.replace(VERSION, "").replace("amd64.deb", "")
        assert name in re.sub(r"\$\{?VERSION\}?", "", read("scripts/package-*.sh")), f"nothing builds {file}"
    for variable in re.findall(r"\bKLAMM_\w+", block.text):
        assert f'"{variable}"' in read("src/**/*.rs", "checks/**/*.rs")
    if block.language == "yaml":
        assert isinstance(yaml.safe_load(block.text), dict)
    for program, *arguments in commands(block) if block.language == "sh" else ():
        assert program not in ("klamm", "kcat") and not program.startswith("kafka-"), "this command can be run"
        if program == "make":
            check_make(arguments)
        elif program == "helm":
            check_helm(arguments)


def test_the_options_of_docker_run_start_klamm(machine: Machine) -> None:
    topics = []
    for command in commands(find("image/docker")):
        if command[1] == "run":
            broker = machine.serve(shlex.join([*command[command.index("klamm") :], "--ephemeral"]))
            topics.append(Client(machine).topics())
            broker.stop()
    assert topics == [{}, {"orders": 3}]


def test_the_rest_proxy_would_find_the_broker_and_the_subject_of_its_schema(machine: Machine) -> None:
    docker, _ = commands(find("schema-registry/proxy"))
    variables = dict(word.split("=") for word in docker if word.startswith("KARAPACE_"))
    machine.serve("klamm --schema-registry")
    machine.write("order.avsc", find("schema-registry/schema").text)
    machine.run(f"{find('schema-registry/produce').text.strip()} -b {variables['KARAPACE_BOOTSTRAP_URI']}")

    # The request with which the proxy checks a schema id.
    registry = f"{variables['KARAPACE_REGISTRY_HOST']}:{variables['KARAPACE_REGISTRY_PORT']}"
    assert '"subjects":["orders-value"]' in machine.run(f"curl -s '{registry}/schemas/ids/1?includeSubjects=True'")


def test_the_secrets_are_those_of_the_chart() -> None:
    values = yaml.safe_load(read("packages/helm/secured.yaml"))
    created = {
        command[4]: set(re.findall(r"--from-\w+=([\w-]+)", " ".join(command)))
        for command in commands(find("kubernetes/helm-secured"))
        if command[:3] == ["kubectl", "create", "secret"]
    }
    assert created[values["users"]["secretName"]] == {"users", "node-secret"}
    for reference in values["serviceMonitor"]["basicAuth"].values():
        assert reference["key"] in created[reference["name"]]
    assert yaml.safe_load(find("kubernetes/certificate").text)["spec"]["secretName"] == values["tls"]["secretName"]


def test_the_service_reads_the_file_that_is_edited() -> None:
    (edited,) = [command[1] for command in commands(find("packages/debian")) if command[0] == "sudoedit"]
    assert edited in read("packages/debian/klamm.service")


def test_the_unit_neither_deletes_nor_hides_a_data_directory() -> None:
    settings = "PrivateTmp|DynamicUser|ProtectHome|TemporaryFileSystem|ProtectSystem=strict"
    assert not re.findall(f"^(?:{settings})", read("packages/debian/klamm.service"), re.MULTILINE)


def test_the_sql_is_the_block_that_the_test_of_flink_takes() -> None:
    found = [key(block) for block in BLOCKS if block.language == "sql" and block.page == "docs/start/clients.md"]
    assert found == ["clients/sql"]
