"""The packages for Python, Node.js, Java and Go of packages.md, built from this checkout around the tested program."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from machines import Machine
from manual import Example, Text, runs
from pages import ROOT
from probes import Client
from programs import CACHE, JAVA, VERSION, write_launcher, write_script

# Settings of the application under test, with which a broker would not start.
APPLICATION = {"KAFKA_COMPRESSION_TYPE": "none", "KAFKA_SSL_KEYSTORE_LOCATION": "/missing"}
GO_TEST = """package orders
import ("testing"; "klamm.dev/klamm")
func TestOrders(t *testing.T) { klamm.New(t, klamm.Topics("orders")).Wait("topic orders has exactly 0 records") }
"""
JAVA_FRAME = """
import dev.klamm.*;
class Example { public static void main(String[] arguments) throws Exception {
var properties = new java.util.Properties();
$
System.out.println(properties);
} }
"""


@pytest.fixture(scope="session")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A git repository with one commit: the files of this checkout, as they are now."""
    path = tmp_path_factory.mktemp("git") / "klamm.git"
    subprocess.run(["git", "init", "--quiet", "--bare", path], check=True)
    settings = ["-c", "user.name=test", "-c", "user.email=test@example.test", "-c", "commit.gpgsign=false"]
    git = ["git", *settings, f"--git-dir={path}", f"--work-tree={ROOT}"]
    subprocess.run([*git, "add", "--all"], cwd=ROOT, check=True)
    subprocess.run([*git, "commit", "--quiet", "--no-verify", "--message=All files"], cwd=ROOT, check=True)
    return path


def copy_package(machine: Machine, language: str) -> None:
    """Copies what builds a package to ~/checkout. The examples run outside of it, with only ~/dist."""
    built = shutil.ignore_patterns("node_modules", "dist", "target")
    for directory in (f"packages/{language}", "scripts"):
        shutil.copytree(ROOT / directory, machine.path(f"checkout/{directory}"), ignore=built)
    shutil.copy(ROOT / "LICENSE", machine.path("checkout"))
    machine.path("dist").mkdir()
    write_launcher(machine.path("program"))


def activate_python(machine: Machine) -> None:
    # The pip of the tests installs into the new environment, which is quicker than installing another.
    machine.run("python -m venv --without-pip venv")
    machine.environment["PIP_PYTHON"] = str(machine.path("venv"))
    machine.environment["PATH"] = f"{machine.path('venv/bin')}:{machine.environment['PATH']}"


def activate_npm(machine: Machine) -> None:
    shutil.copytree(CACHE / "npm/cache", machine.path(".npm"))
    machine.write(".npmrc", f"offline=true\nregistry={(CACHE / 'npm/registry').read_text()}")
    machine.write("package.json", "{}")


def assert_serves(machine: Machine, command: Text) -> None:
    broker = machine.serve(command)
    Client(machine).round_trip()
    broker.interrupt()


@runs("packages/pip", "packages/python", "testing/helper", "testing/addresses")
def test_python(machine: Machine, examples: list[Example]) -> None:
    commands, snippet, helper, addresses = examples
    install, serve, serve_without_installing = commands.parts
    copy_package(machine, "python")
    build = f"import backend; backend.build_wheel('{machine.path('dist')}')"
    machine.run("cd checkout/packages/python; KLAMM_BIN=~/program python", build)
    assert_serves(machine, serve_without_installing)
    activate_python(machine)
    machine.run(install)
    assert machine.run("command -v klamm").strip() == str(machine.path("venv/bin/klamm"))
    assert_serves(machine, serve)
    machine.environment |= APPLICATION
    assert re.fullmatch(r"127\.0\.0\.1:\d+\n", machine.run("python", snippet.use()))
    addresses.compare(machine.run("python", helper.use()), r":\d+")


@runs("README/pip", "README/fixture")
def test_the_fixture_of_the_readme(machine: Machine, examples: list[Example]) -> None:
    install, test = examples
    copy_package(machine, "python")
    machine.run("install -D program checkout/target/release/klamm")
    # Beside the environment of these tests, which has pytest.
    machine.environment |= dict.fromkeys(("PIP_TARGET", "PYTHONPATH"), str(machine.path("site")))
    machine.run(f"cd checkout; {install.use()}")
    machine.serve()
    machine.write("test_orders.py", test)
    assert "1 passed" in machine.run("python -m pytest test_orders.py")


def pack_node(machine: Machine, *other_platforms: str) -> str:
    """Builds the npm packages into ~/dist, and returns the name of this platform."""
    copy_package(machine, "node")
    machine.path("checkout/packages/node/node_modules").symlink_to(CACHE / "node_modules")
    platform = machine.run("""node -p 'process.platform + "-" + process.arch'""").strip()
    machine.environment["npm_config_offline"] = "true"
    programs = " ".join(f"{name}=$HOME/program" for name in (platform, *other_platforms))
    pack = f"node pack.mjs ~/dist ../../LICENSE {programs}"
    machine.run(f"cd checkout/packages/node; node_modules/.bin/tsc --noCheck; {pack}")
    machine.write("package.json", '{ "type": "module" }')
    return platform


@runs("packages/npm-platforms")
def test_node_on_several_platforms(machine: Machine, examples: list[Example]) -> None:
    pack_node(machine, "darwin-arm64")
    machine.run(examples[0].use())
    machine.run("npm ci")
    assert machine.run("npx klamm -V") == f"klamm {VERSION}\n"
    machine.run("npm ci --os darwin --cpu arm64")
    assert machine.run("ls node_modules/@klamm") == "darwin-arm64\n"


@runs("packages/npm", "packages/node")
def test_node(machine: Machine, examples: list[Example]) -> None:
    commands, snippet = examples
    install, serve = commands.parts
    platform = pack_node(machine)
    machine.run(install.replace("linux-x64", platform))
    assert machine.path("node_modules/.bin/klamm").exists()
    assert_serves(machine, serve)
    machine.environment |= APPLICATION
    listing = "execSync(`kcat -L -b ${kafka.brokers}`, { stdio: 'inherit' })"
    machine.write("example.js", snippet, f"import {{ execSync }} from 'node:child_process'\n{listing}\n")
    assert 'topic "orders" with 3 partitions' in machine.run("node example.js")


@runs("packages/maven", "packages/java")
def test_java(machine: Machine, examples: list[Example]) -> None:
    install, snippet = examples
    copy_package(machine, "java")
    # Without the classes for JUnit and Spring, which `make test-packages` builds and tests.
    machine.run("javac -d classes checkout/packages/java/src/main/java/dev/klamm/*.java")
    machine.run("install -D program classes/dev/klamm/linux-$(uname -m)/klamm")
    machine.run(f"jar --create --file dist/klamm-{VERSION}.jar -C classes .")
    machine.run("ln -s checkout/packages packages")
    machine.run(f"jar --create --file dist/klamm-spring-{VERSION}.jar -C packages/java/spring/src/main/resources .")
    shutil.copytree(CACHE / "repository", machine.path(".m2/repository"))
    machine.write(".m2/settings.xml", "<settings><offline>true</offline></settings>")
    machine.environment["MAVEN_OPTS"] = f"-Duser.home={machine.home} -XX:TieredStopAtLevel=1"
    machine.run(install)
    spring = machine.path(f".m2/repository/dev/klamm/klamm-spring/{VERSION}/klamm-spring-{VERSION}.pom")
    assert "<artifactId>klamm</artifactId>" in spring.read_text()
    machine.environment |= APPLICATION
    machine.write("Example.java", JAVA_FRAME.replace("$", snippet.use()))
    jar = f".m2/repository/dev/klamm/klamm/{VERSION}/klamm-{VERSION}.jar"
    output = machine.run(f"{JAVA} -Djava.io.tmpdir=$TMPDIR -cp {jar} Example.java")
    assert re.fullmatch(r"\{bootstrap\.servers=127\.0\.0\.1:\d+\}\n", output)


@runs("packages/git")
def test_from_git(machine: Machine, repository: Path, examples: list[Example]) -> None:
    pip, npm = examples[0].parts
    activate_python(machine)
    activate_npm(machine)
    write_launcher(machine.path("program"))
    machine.environment["KLAMM_BIN"] = str(machine.path("program"))
    machine.run(pip.replace("URL", f"file://{repository}"))
    machine.run(npm.replace("URL", f"file://{repository}"))
    machine.run(f"pip install --target other git+file://{repository}#subdirectory=packages/python")
    del machine.environment["KLAMM_BIN"]
    machine.path("program").unlink()
    program = "import klamm; klamm.Broker().start().stop(); print(klamm.binary())"
    assert machine.run("PYTHONPATH=~/other python", program).strip() == str(machine.path("other/bin/klamm"))
    assert machine.run("python", program).strip() == str(machine.path("venv/bin/klamm"))
    assert machine.run("npx klamm -V") == f"klamm {VERSION}\n"
    machine.run("node --input-type=commonjs", "require('klamm').startKafka().then((kafka) => kafka.stop())")
    machine.run("node --input-type=module", "import { kafka } from 'klamm/test'; await (await kafka()).close()")


def test_cargo_selects_the_broker_among_the_packages(machine: Machine, repository: Path) -> None:
    toolchain = subprocess.check_output(["rustc", "--print", "sysroot"], cwd=ROOT, text=True).strip()
    machine.environment["PATH"] = f"{toolchain}/bin:{machine.environment['PATH']}"
    # Without a network, Cargo stops after it has selected the package.
    done = machine.attempt(f"CARGO_NET_RETRY=0 cargo install --locked --git file://{repository}")
    assert f"Installing klamm v{VERSION}" in done.stderr, done.stderr


def test_an_installation_that_compiles_runs_neither_apt_nor_sudo(machine: Machine, repository: Path) -> None:
    activate_python(machine)
    for name in ("apt-get", "sudo"):
        write_script(machine.path(f"venv/bin/{name}"), "touch ~/called")
    done = machine.attempt(f"CXX=false pip install git+file://{repository}")
    assert done.returncode and "run 'sudo apt-get install g++" in done.stderr and "set KLAMM_BIN" in done.stderr
    assert not machine.path("called").exists()


@runs("packages/go", "packages/go-clone")
def test_go(machine: Machine, repository: Path, examples: list[Example]) -> None:
    from_server, from_clone = examples
    root, cache = subprocess.check_output(["go", "env", "GOROOT", "GOCACHE"], text=True).splitlines()
    machine.environment |= APPLICATION | {"GOCACHE": cache, "GOFLAGS": "-modcacherw", "GOPRIVATE": "git.example.test"}
    machine.environment["PATH"] = f"{root}/bin:{machine.environment['PATH']}"
    machine.run(f"git config --global url.file://{repository.parent}/.insteadOf https://git.example.test/")
    for name, install in (
        ("server", from_server.replace("REPOSITORY", "git.example.test/klamm.git")),
        ("clone", from_clone.replace("URL", f"file://{repository}")),
    ):
        machine.write(f"{name}/orders_test.go", GO_TEST)
        machine.run(f"cd {name}; go mod init orders\n{install.use()}")
        assert machine.run(f"cd {name}; go test -vet=off").startswith("PASS")
