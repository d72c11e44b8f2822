"""Every broker key that the manual or Apache Kafka calls dynamic can be altered while klamm runs."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from klamm import binary

ROOT = Path(__file__).parents[2]
MANUAL = (ROOT / "docs/reference/configuration.md").read_text()
KAFKA_DEFINITIONS = (ROOT / "crates/config/src/golden/definitions.tsv").read_text()
# Kafka has no definitions for these, as a file cannot set them.
THROTTLES = {
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
}
JAVA_CLASSES = {"principal.builder.class", "ssl.engine.factory.class"}
# Kafka can alter these. To store them without applying them would feign a protection.
REFUSED = {
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.kerberos.principal.to.local.rules",
    "sasl.kerberos.service.name",
    "sasl.mechanism.inter.broker.protocol",
}
# As in Kafka, these change only for one listener.
STORE_KEYS = ("ssl.key.", "ssl.keystore.", "ssl.truststore.")


def run(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([binary(), *arguments], capture_output=True, text=True, check=False, timeout=120)


@contextmanager
def started(log: Path, *arguments: str) -> Iterator[str]:
    """Runs klamm, and yields its ready line."""
    command = [str(binary()), *arguments, "--ephemeral"]
    with log.open("w") as errors, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True) as klamm:
        try:
            line = next((line for line in klamm.stdout or [] if line.startswith("klamm ")), "")
            assert line, log.read_text()
            yield line.rstrip()
        finally:
            klamm.terminate()


def dynamic_keys(*modes: str) -> set[str]:
    """The keys with one of these update modes. The manual overrides Kafka's definitions."""
    kafkas = re.findall(r"^broker\t(\S+)\t.*\t(per-broker|cluster-wide)\t", KAFKA_DEFINITIONS, re.MULTILINE)
    documented = re.findall(r"^\| `(\S+)` \|.*\| (read-only|per-broker|cluster-wide) \|", MANUAL, re.MULTILINE)
    assert kafkas and documented

    found = {name for name, mode in dict(kafkas + documented).items() if mode in modes}
    return (found | THROTTLES) - JAVA_CLASSES


def valid_values() -> dict[str, str]:
    """Apache Kafka's defaults, and the manual's for klamm's own keys."""
    values = dict(re.findall(r"^\| `(\S+)` \| \w+ \| `(\S+)` \|", MANUAL, re.MULTILINE))
    return values | dict(re.findall(r"^broker\t(\S+)\t\S+\t(?!null)([^\t]*)", KAFKA_DEFINITIONS, re.MULTILINE))


def test_each_dynamic_key_can_be_altered(tmp_path: Path) -> None:
    key, certificate, store = tmp_path / "key.pem", tmp_path / "certificate.pem", tmp_path / "store.pem"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost"
    subprocess.run([*request.split(), "-keyout", key, "-out", certificate], capture_output=True, check=True)
    store.write_text(key.read_text() + certificate.read_text())
    files = {"ssl.keystore.location": str(store), "ssl.truststore.location": str(certificate)}
    texts = {
        "ssl.keystore.key": key.read_text(),
        "ssl.keystore.certificate.chain": certificate.read_text(),
        "ssl.truststore.certificates": certificate.read_text(),
    }
    values = valid_values() | files | texts
    static = files | {
        "listeners": "PLAINTEXT://127.0.0.1:0,FILES://127.0.0.1:0,TEXTS://127.0.0.1:0",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,FILES:SSL,TEXTS:SSL",
    }
    options = [f"--override={name}={value}" for name, value in static.items()]

    def setting(name: str) -> str:
        prefix = f"listener.name.{'texts' if name in texts else 'files'}." if name.startswith(STORE_KEYS) else ""
        return f"{prefix}{name}={values.get(name, '1000000')}".replace("\n", "\\n")

    with started(tmp_path / "log", "--admin-listen=127.0.0.1:0", *options) as ready:
        server = ready.split()[2].replace("kafka=", "--bootstrap-server=")
        # With this feature, Kafka refuses a min.insync.replicas for one broker.
        run("features", server, "disable", "--feature=eligible.leader.replicas.version").check_returncode()

        def alter(entity: str, names: set[str]) -> subprocess.CompletedProcess[str]:
            changes = tmp_path / "changes"
            changes.write_text("\n".join(map(setting, sorted(names))))
            return run("configs", server, "--entity-type=brokers", entity, "--alter", f"--add-config-file={changes}")

        for entity, names in [
            ("--entity-default", dynamic_keys("cluster-wide")),
            ("--entity-name=1", dynamic_keys("cluster-wide", "per-broker")),
        ]:
            done = alter(entity, names)
            assert done.returncode == 0, done.stderr
        for name in REFUSED:
            assert "set them in the broker's file" in alter("--entity-name=1", {name}).stderr
