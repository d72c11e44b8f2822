"""Secured brokers: the pages in docs/security."""

import shutil
import subprocess
from pathlib import Path

import pytest
from machines import Machine, Network, until
from manual import Example, Text, runs
from probes import TRUST, Client, login
from programs import SHARED_CACHE

START = "klamm --config server.properties"
CA = "-X ssl.ca.location=ca.pem"
CERTIFICATES = """
new="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
openssl req -x509 $new -keyout ca.key -out ca.pem -subj /CN=ca -addext keyUsage=keyCertSign
issue() {
  openssl req -x509 $new -keyout $1.key -out $1.pem -subj $2 -CA ca.pem -CAkey ca.key \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=$3
}
issue server /O=Example/CN=kafka DNS:kafka1,DNS:kafka2
issue renewed /O=Example/CN=kafka DNS:kafka1,DNS:kafka2
issue alice /O=Example/CN=alice email:alice@example.com
issue provider /CN=provider DNS:id.example.com
cat renewed.key >> renewed.pem
openssl pkcs12 -export -in server.pem -inkey server.key -out server.p12 -passout pass:changeit
keytool -importcert -noprompt -file ca.pem -storetype JKS -keystore trust.jks -storepass changeit
"""
KERBEROS = """
[libdefaults]
default_realm = EXAMPLE.COM
[realms]
EXAMPLE.COM = {{
  kdc = localhost
  database_name = {home}/principals
  key_stash_file = {home}/stash
}}
[dbmodules]
db_module_dir = {libraries}/krb5/plugins/kdb
"""
PRINCIPALS = """
kdb5_util create -s -P master
add() { kadmin.local addprinc -randkey $1; kadmin.local ktadd -k $2 $1; }
add kafka/kafka1.example.com /etc/klamm/kafka.keytab
add alice alice.keytab
"""
OAUTH_CLIENT = """
from confluent_kafka import Producer
import base64, json, urllib.request
login = {"Authorization": b"Basic " + base64.b64encode(b"kafka:kafka-secret")}
token = json.load(urllib.request.urlopen(urllib.request.Request("https://id.example.com/token", b"", login)))
producer = Producer({
    "bootstrap.servers": "kafka1:9093", "security.protocol": "SASL_SSL", "ssl.ca.location": "ca.pem",
    "sasl.mechanism": "OAUTHBEARER", "oauth_cb": lambda _: (token["access_token"], 4e9),
})
producer.produce("orders", "apples", on_delivery=lambda error, record: print(error or record.offset()))
producer.flush()
"""


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certificates")
    subprocess.run(["sh", "-ec", CERTIFICATES], cwd=directory, check=True)
    return directory


def equip(machine: Machine, certificates: Path) -> Machine:
    """Gives a machine the certificates, and lets it trust their CA."""
    for directory in (".", "/etc/klamm"):
        shutil.copytree(certificates, machine.path(directory), dirs_exist_ok=True)
    machine.environment["SSL_CERT_FILE"] = "/etc/klamm/ca.pem"
    return machine


def compare(machine: Machine, example: Example, *variable: str) -> None:
    """Runs the command after the prompt, and compares both of its streams with the rest of the block."""
    command, output = example.parts
    done = machine.attempt(command)
    output.compare(done.stderr + done.stdout, *variable)


@runs(
    *(f"security/{name}" for name in ("one-line", "log", "client", "create")),
    *(f"security/{name}" for name in ("refused", "denied", "grant", "password", "second-mechanism", "reader")),
)
def test_one_line(machine: Machine, examples: list[Example]) -> None:
    lines, log, client, create, refused, denied, grant, password, second_mechanism, reader = examples
    tls, user, everything = lines.parts
    broker = machine.serve(tls)
    Client(machine, options=f"{TRUST} -X security.protocol=SSL").round_trip()
    broker.stop()

    broker = machine.serve(user)
    Client(machine, options=f"{TRUST} {login('alice', 'secret')}").round_trip()
    assert Client(machine, options=f"{TRUST} {login('bob', 'secret')}").is_refused("Authentication failed")
    broker.stop()

    broker = machine.serve(everything)
    log.compare("listener security" + broker.line("listener security ").split("listener security")[1])
    admin = Client(machine, options=f"{TRUST} {login('admin', 'secret')}")
    bob = Client(machine, options=f"{TRUST} {login('bob', 'secret2')}")
    settings = client.replace("/home/you", str(machine.home))
    machine.write("admin.properties", settings)
    machine.write("bob.properties", settings.replace("admin", "bob").replace("secret", "secret2"))
    compare(machine, create)
    compare(machine, refused)
    compare(machine, denied, r"\d+s ago", r"127\.0\.0\.1|::1")
    admin.produce("orders-eu", "apples")
    admin.produce("payments", "1")
    assert machine.run(bob.kcat("-G app -o beginning -c 1 -q orders-eu")) == "apples\n"
    bob.produce("payments", "2")
    assert bob.is_refused("authorization failed", "orders-eu")
    machine.run(grant)
    machine.run(refused.parts[0])

    def bob_with(secret: str, mechanism: str) -> Client:
        return Client(machine, options=f"{TRUST} {login('bob', secret, mechanism=mechanism)}")

    assert bob_with("secret2", "SCRAM-SHA-256").brokers()
    compare(machine, password)
    for mechanism in ("PLAIN", "SCRAM-SHA-512"):
        assert bob_with("secret3", mechanism).brokers()
    assert bob_with("secret3", "SCRAM-SHA-256").is_refused("Authentication failed")
    compare(machine, second_mechanism)
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        assert bob_with("secret3", mechanism).brokers()
        assert bob_with("secret2", mechanism).is_refused("Authentication failed")

    machine.run(reader)
    carol = Client(machine, options=f"{TRUST} {login('carol', 'secret4')}")
    assert machine.run(carol.kcat("-G reports -o beginning -c 1 -q orders-eu")) == "apples\n"
    assert carol.is_refused("authorization failed", "orders-eu")


@runs("security/dry-run")
def test_dry_run(machine: Machine, examples: list[Example]) -> None:
    machine.write("users", "admin:secret\nbob:secret2\n")
    machine.serve("klamm --users-file users --topic orders").stop()
    bob = Client(machine, options=login("bob", "secret2", "SASL_PLAINTEXT"))

    broker = machine.serve(examples[0])
    bob.round_trip()
    assert "User:bob may not WRITE TOPIC:orders" in machine.run("klamm denied admin:secret@localhost:9404")
    broker.stop()

    machine.serve(examples[0].replace(" --override klamm.acl.dry.run=true", ""))
    assert bob.is_refused("authorization failed")
    assert bob.consume("orders") == ["round trip"]


@runs(*(f"security/{name}" for name in ("client", "revoke", "rescue", "repair")))
def test_revocation_and_lockout(machine: Machine, examples: list[Example]) -> None:
    client, revoke, rescue, repair = examples
    usual = "klamm --tls --user admin:secret --allow 'admin: all'"
    with_bob = f"{usual} --user bob:secret2 --allow 'bob: write payments' --topic payments"
    settings = client.replace("/home/you", str(machine.home))
    machine.write("admin.properties", settings)
    machine.write("rescue.properties", settings.replace("admin", "rescue").replace("secret", "secret5"))
    bob = Client(machine, options=f"{TRUST} {login('bob', 'secret2')}")
    list_acls = "klamm acls --list --command-config admin.properties"

    broker = machine.serve(with_bob)
    bob.produce("payments", "1")
    machine.run(revoke)
    machine.run(
        "klamm acls --remove --force --allow-principal User:admin --operation ALL --cluster "
        "--command-config admin.properties"
    )
    broker.stop()

    broker = machine.serve(with_bob)
    assert bob.is_refused("authorization failed", "payments")
    assert machine.attempt(list_acls).returncode != 0
    broker.stop()

    broker = machine.serve(rescue)
    machine.run(repair)
    broker.stop()

    machine.serve(usual)
    assert "rescue" not in machine.run(list_acls)


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ("--user a:b", "401"),
        ("--user a:b --override klamm.http.trust.loopback=true", "200"),
        ("--user a:b --override klamm.http.metrics.allow.anonymous=true", "200"),
        ("", "200"),
    ],
)
def test_local_clients_log_in_too(machine: Machine, options: str, status: str) -> None:
    machine.serve(f"klamm {options}")
    machine.run("curl -sf localhost:9404/readyz")
    assert machine.run("curl -s -o /dev/null -w '%{http_code}' localhost:9404/metrics") == status


@runs("security/lower")
def test_lower(machine: Machine, examples: list[Example]) -> None:
    machine.serve("klamm --tls --user admin:secret --allow 'admin: all'").stop()
    refused = machine.attempt("klamm")
    assert refused.returncode == 1
    assert "--override klamm.security.lower=tls,logins,acls" in refused.stderr

    machine.serve(examples[0]).stop()
    machine.serve("klamm")
    Client(machine).round_trip()


@runs("tls/own", "tls/trust", "tls/check")
def test_own_certificate(network: Network, certificates: Path, examples: list[Example]) -> None:
    own, trust, check = examples
    server, laptop = (equip(machine, certificates) for machine in network.several("kafka1", "laptop"))
    server.serve(own)
    laptop.write("client.properties", trust)
    compare(laptop, check)


@runs("security/users-file")
def test_users_file(machine: Machine, examples: list[Example]) -> None:
    machine.write("users", examples[0])
    machine.serve("klamm --users-file users")
    Client(machine, options=login("alice@example.com", "s3,cr;et:1", "SASL_PLAINTEXT")).round_trip("first")
    # librdkafka would trim the password.
    machine.write(
        "client.properties",
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=",
        'org.apache.kafka.common.security.plain.PlainLoginModule required username="a:b" password=" with spaces ";',
    )
    assert Client(machine).tool("topics --list --command-config client.properties") == "first\n"


@runs(
    *(f"security/{name}" for name in ("properties", "admin", "scram", "acls")),
    *(f"tls/{name}" for name in ("client-certificate", "keystore")),
)
def test_server_properties(network: Network, certificates: Path, examples: list[Example]) -> None:
    properties, admin, scram, acls, client_certificate, keystore = examples
    server, laptop = (equip(machine, certificates) for machine in network.several("kafka1", "laptop"))
    server.write("server.properties", properties)
    laptop.write("admin.properties", admin)
    alice = Client(laptop, "kafka1:9093", f"{CA} {login('alice', 'alice-secret', mechanism='SCRAM-SHA-512')}")
    add_user, format_with_user = scram.parts
    allow, denied_here, denied_there = acls.parts

    server.run(format_with_user)
    broker = server.serve(START)
    assert alice.brokers() == {1: "kafka1:9093"}
    broker.stop()
    server.erase("/var/lib/klamm")

    server.serve(f"{START} --admin-listen :9404")
    assert alice.is_refused("Authentication failed")
    laptop.run(add_user)
    until("alice to log in", lambda: alice.is_refused("authorization failed"))
    assert "User:alice" in server.run(denied_here)
    assert "User:alice" in laptop.run(denied_there)
    laptop.run(allow)
    until("the ACL", lambda: not alice.is_refused("authorization failed"))
    alice.produce("orders", "apples")

    # Only the principal `alice` sees the topic.
    assert 'topic "orders"' in laptop.run(client_certificate)
    renewed = laptop.run("openssl x509 -in renewed.pem")
    handshake = "openssl s_client -connect kafka1:9094 -cert alice.pem -key alice.key"
    assert renewed not in laptop.run(handshake)
    laptop.run(keystore)
    until("the new certificate", lambda: renewed in laptop.run(handshake))


@runs("security/properties", "security/kerberos")
def test_kerberos(network: Network, certificates: Path, examples: list[Example]) -> None:
    server = equip(network.machine("kafka1", domain="example.com"), certificates)
    packages = SHARED_CACHE / "kerberos/usr"
    libraries = next(packages.glob("lib/*/krb5")).parent
    server.write("/etc/krb5.conf", KERBEROS.format(home=server.home, libraries=libraries))
    kdc = f"export PATH={packages}/sbin:$PATH LD_LIBRARY_PATH={libraries} KRB5_KDC_PROFILE=/etc/krb5.conf\n"
    server.run(kdc + PRINCIPALS)
    server.start(kdc + "krb5kdc -n").line("starting")
    server.write("server.properties", *examples, "super.users=User:broker;User:alice\n")
    server.serve(START)
    server.environment |= {"KRB5_CLIENT_KTNAME": "alice.keytab", "KRB5CCNAME": "MEMORY:alice"}
    server.environment["SASL_PATH"] = f"{libraries}/sasl2"
    options = "-X security.protocol=SASL_SSL -X sasl.mechanism=GSSAPI -X sasl.kerberos.min.time.before.relogin=0"
    Client(server, "kafka1:9093", f"{CA} {options}").round_trip()


@runs("security/properties", "oauth/validate", "oauth/obtain", "oauth/client", "oauth/check")
def test_oauth(network: Network, certificates: Path, examples: list[Example]) -> None:
    properties, validate, obtain, client, check = examples
    machines = network.several("id.example.com", "kafka1", "kafka2")
    provider, first, second = (equip(machine, certificates) for machine in machines)
    provider.start(f"python {Path(__file__).with_name('provider.py')}").line("listening")
    # The subject of the tokens is a super user, and each write needs both brokers.
    common: list[Text | str] = [validate, obtain, "super.users=User:broker;User:kafka\n"]
    common += ["default.replication.factor=2\nmin.insync.replicas=2\n"]
    first.write("server.properties", properties, *common)
    broker_only = properties.replace(",CONTROLLER://kafka1:9095", "").replace("://kafka1", "://kafka2")
    second.write("server.properties", broker_only, *common, "process.roles=broker\nnode.id=2\n")
    first.serve(START)
    second.serve(START)
    assert provider.run("python", OAUTH_CLIENT) == "0\n"
    provider.write("client.properties", client)
    compare(provider, check)
    unsigned = "-X security.protocol=SASL_SSL -X sasl.mechanism=OAUTHBEARER"
    unsigned += " -X enable.sasl.oauthbearer.unsecure.jwt=true -X sasl.oauthbearer.config=principal=kafka"
    for port in (9092, 9093):
        assert Client(provider, f"kafka1:{port}", f"{CA} {unsigned}").is_refused("invalid_token")
