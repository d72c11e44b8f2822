"""The packages for Python, Node.js and Java of packages.md, built from this checkout around the tested program."""

from __future__ import annotations

import re
import shutil

from machines import Machine
from manual import Example, Text, runs
from pages import ROOT
from probes import Client
from programs import CACHE, JAVA, VERSION, write_launcher

JAVA_FRAME = """
import dev.klamm.*;
class Example { public static void main(String[] arguments) throws Exception {
var properties = new java.util.Properties();
$
System.out.println(properties);
} }
"""


def copy_package(machine: Machine, language: str) -> None:
    built = shutil.ignore_patterns("node_modules", "dist", "target")
    shutil.copytree(ROOT / "packages" / language, machine.path(f"packages/{language}"), ignore=built)
    shutil.copy(ROOT / "LICENSE", machine.home)
    machine.path("dist").mkdir()
    write_launcher(machine.path("program"))


def assert_serves(machine: Machine, command: Text) -> None:
    broker = machine.serve(command)
    Client(machine).round_trip()
    broker.interrupt()


@runs("packages/pip", "packages/python")
def test_python(machine: Machine, examples: list[Example]) -> None:
    commands, snippet = examples
    install, serve, serve_without_installing = commands.parts
    copy_package(machine, "python")
    machine.run("cd packages/python; KLAMM_BIN=~/program python", "import backend; backend.build_wheel('../../dist')")
    assert_serves(machine, serve_without_installing)
    # The pip of the tests installs into the new environment, which is quicker than installing another.
    machine.run("python -m venv --without-pip venv")
    machine.environment["PIP_PYTHON"] = str(machine.path("venv"))
    machine.environment["PATH"] = f"{machine.path('venv/bin')}:{machine.environment['PATH']}"
    machine.run(install)
    assert machine.run("command -v klamm").strip() == str(machine.path("venv/bin/klamm"))
    assert_serves(machine, serve)
    assert re.fullmatch(r"127\.0\.0\.1:\d+\n", machine.run("python", snippet.use()))


@runs("packages/npm", "packages/node")
def test_node(machine: Machine, examples: list[Example]) -> None:
    commands, snippet = examples
    install, serve = commands.parts
    copy_package(machine, "node")
    machine.path("packages/node/node_modules").symlink_to(CACHE / "node_modules")
    platform = machine.run("""node -p 'process.platform + "-" + process.arch'""").strip()
    machine.environment["npm_config_offline"] = "true"
    machine.run(f"cd packages/node; node_modules/.bin/tsc --noCheck; node pack.js ~/dist {platform}=$HOME/program")
    machine.write("package.json", '{ "type": "module" }')
    machine.run(install.replace("linux-x64", platform))
    assert machine.path("node_modules/.bin/klamm").exists()
    assert_serves(machine, serve)
    listing = "execSync(`kcat -L -b ${kafka.brokers}`, { stdio: 'inherit' })"
    machine.write("example.js", snippet, f"import {{ execSync }} from 'node:child_process'\n{listing}\n")
    assert 'topic "orders" with 3 partitions' in machine.run("node example.js")


@runs("packages/maven", "packages/java")
def test_java(machine: Machine, examples: list[Example]) -> None:
    install, snippet = examples
    copy_package(machine, "java")
    # Without the classes for JUnit and Spring, which `make test-packages` builds and tests.
    machine.run("javac -d classes packages/java/src/main/java/dev/klamm/*.java")
    machine.run("install -D program classes/dev/klamm/linux-$(uname -m)/klamm")
    machine.run(f"jar --create --file dist/klamm-{VERSION}.jar -C classes .")
    shutil.copytree(CACHE / "repository", machine.path(".m2/repository"))
    machine.write(".m2/settings.xml", "<settings><offline>true</offline></settings>")
    machine.environment["MAVEN_OPTS"] = f"-Duser.home={machine.home} -XX:TieredStopAtLevel=1"
    machine.run(install)
    machine.write("Example.java", JAVA_FRAME.replace("$", snippet.use()))
    jar = f".m2/repository/dev/klamm/klamm/{VERSION}/klamm-{VERSION}.jar"
    output = machine.run(f"{JAVA} -Djava.io.tmpdir=$TMPDIR -cp {jar} Example.java")
    assert re.fullmatch(r"\{bootstrap\.servers=127\.0\.0\.1:\d+\}\n", output)
