"""One broker and its clients: README.md, clients.md, testing.md, tools.md and troubleshooting.md."""

import re
import shutil
import subprocess

from machines import Machine, until
from manual import Example, runs
from pages import ROOT
from probes import Client
from programs import CACHE, JARS, JAVA, KLAMM

MILLISECONDS = r"\d+(?= ms)"
# What an IDE adds around a snippet.
JAVA_FRAME = """
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
class Example { public static void main(String[] arguments) throws Exception {
$
} }
"""
GO_FRAME = """
package main
import ("context"; "log"; "github.com/twmb/franz-go/pkg/kgo")
func main() {
ctx := context.Background()
$
}
"""


@runs("README/ready", "README/records")
def test_first_steps(machine: Machine, examples: list[Example]) -> None:
    ready, records = examples
    machine.mount_empty("/usr/local/bin")
    machine.path("target/release").mkdir(parents=True)
    machine.path("target/release/klamm").symlink_to(KLAMM)
    broker = machine.serve("target/release/klamm")
    ready.compare(broker.ready().replace(str(machine.home), "/home/you"), MILLISECONDS)
    machine.environment["PATH"] = f"/usr/local/bin:{machine.environment['PATH']}"
    assert machine.run(records) == "hello\n"
    assert machine.run("command -v klamm") == "/usr/local/bin/klamm\n"
    broker.stop()


@runs("README/live")
def test_the_live_query(machine: Machine, examples: list[Example]) -> None:
    (live,) = examples
    machine.serve()
    machine.run("echo hello | klamm produce greetings")
    query = machine.start(live.replace("klamm", "exec klamm"))
    query.line("hello")

    machine.run("printf 'bye\nhowdy\n' | klamm produce greetings")
    query.line("howdy")
    query.stop()
    assert "bye" not in query.output()


@runs("testing/ephemeral", "testing/ready")
def test_ephemeral(machine: Machine, examples: list[Example]) -> None:
    command, ready = examples
    broker = machine.serve(command)
    line = broker.ready().replace(str(machine.root), "")
    ready.compare(line, MILLISECONDS, r"\d+(?= admin)", r"(?<=ephemeral-)\w+")
    client = Client(machine, re.findall(r"kafka=(\S+)", line)[0])
    assert client.topics() == {"orders": 6, "customers": 3}
    assert "cleanup.policy=compact" in client.tool("topics --describe --topic customers")
    broker.stop()
    assert not [*machine.path("/tmp").iterdir(), *machine.home.iterdir()]


@runs("testing/release")
def test_an_earlier_release(machine: Machine, examples: list[Example]) -> None:
    machine.serve(examples[0])
    assert "Produce(0): 0 to 11" in Client(machine).tool("broker-api-versions")


@runs("clients/kcat", "tools/formatter")
def test_kcat(machine: Machine, examples: list[Example]) -> None:
    kcat, formatter = examples
    metadata, produce, consume, offsets = kcat.parts
    machine.serve()
    assert "broker 1 at " in machine.run(metadata)
    machine.run(produce)
    assert Client(machine).consume("t", "%k=%s") == ["k=v"]
    consumer = machine.start(consume)
    consumer.line("Reached end of topic t .* at offset 1")
    consumer.stop()
    assert "v" in consumer.output().splitlines()
    assert machine.run(offsets) == "t [0] offset 1\n"
    assert re.search(r'"group":"my-group","topic":"t".*"offset":1\b', machine.run(formatter))


@runs("clients/check")
def test_check(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    command, output = examples[0].parts
    output.compare(machine.run(command))


@runs("clients/java")
def test_java(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    machine.write("Example.java", JAVA_FRAME.replace("$", examples[0].use()))
    machine.run(f"{JAVA} -cp '{JARS}' Example.java")
    assert Client(machine).consume("t", "%k=%s") == ["key=value"]


@runs("clients/python")
def test_python(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    machine.write("example.py", examples[0])
    machine.run("python example.py")
    assert Client(machine).consume("t", "%k=%s") == ["key=value"]


@runs("clients/node")
def test_node(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    machine.path("node_modules").symlink_to(CACHE / "node_modules")
    machine.write("example.mjs", examples[0])
    machine.run("node example.mjs")
    assert Client(machine).consume("t", "%k=%s") == ["key=value"]


@runs("clients/go")
def test_go(machine: Machine, examples: list[Example]) -> None:
    machine.serve()
    for name in ("go.mod", "go.sum"):
        shutil.copy(ROOT / "integration/clients/franz-go" / name, machine.home)
    machine.write("main.go", GO_FRAME.replace("$", examples[0].use()))
    # Outside the machine, where Go has its caches.
    subprocess.run(["go", "build", "-buildvcs=false", "-o", "example"], cwd=machine.home, check=True)
    machine.run("./example")
    assert Client(machine).consume("t") == ["value"]


@runs("tools/tools")
def test_tools(machine: Machine, examples: list[Example]) -> None:
    tools, topics, link = examples[0].parts
    machine.mount_empty("/usr/local/bin")
    machine.serve("klamm --topic orders")
    assert "console-consumer" in machine.run(tools)
    assert machine.run(topics) == "orders\n"
    machine.run(link)
    assert machine.run("/usr/local/bin/kafka-topics.sh --bootstrap-server localhost:9092 --list") == "orders\n"


@runs("troubleshooting/doctor")
def test_doctor(machine: Machine, examples: list[Example]) -> None:
    command, output = examples[0].parts
    broker = machine.serve("klamm --listen :19092 --advertise kafka:9092")
    done = machine.attempt(command)
    assert done.returncode == 1
    output.compare(done.stdout)
    broker.stop()
    machine.serve("klamm --listen :19092 " + re.findall(r"--advertise [\w:]+", done.stdout)[0])
    until("the advice to help", lambda: machine.attempt(command).returncode == 0)
