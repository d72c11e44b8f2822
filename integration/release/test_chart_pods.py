"""The rendered pods as real klamm processes, with kcat as client."""

import json
import shutil

import pytest
from common import KLAMM, SECURED, UPGRADE, Failed, eventually, first_chart, render, run
from pods import HOST_IP, Pods, create_network, ipv6_address

INTERNAL = "kafka-0.kafka-nodes.space.svc:9092"
EXTERNAL = "kafka-0.example.com:9094"
BALANCED = {"external": {"enabled": True, "host": "kafka-$(NODE).example.com"}}
REGISTRY = {"schemaRegistry": {"enabled": True}}


@pytest.fixture(scope="module", autouse=True)
def network(tmp_path_factory):
    create_network(tmp_path_factory.mktemp("network"))


@pytest.fixture
def pods(tmp_path):
    pods = Pods(tmp_path)
    yield pods
    pods.kill_all()


@pytest.fixture
def tls(pods, tmp_path):
    """Creates the Secret that the manual's Certificate describes, and returns a client's settings."""
    request = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    run(*request, "-subj", "/CN=authority", "-keyout", "ca.key", "-out", "ca.crt", cwd=tmp_path)
    names = "subjectAltName=DNS:kafka.space.svc,DNS:*.kafka-nodes.space.svc,DNS:*.example.com"
    leaf = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", names, "-addext", "basicConstraints=CA:FALSE"]
    run(*request, *leaf, "-subj", "/CN=kafka", "-keyout", "tls.key", "-out", "tls.crt", cwd=tmp_path)
    files = {name: (tmp_path / name).read_text() for name in ("ca.crt", "tls.key", "tls.crt")}
    pods.secrets["kafka-tls"] = files | {"tls-combined.pem": files["tls.key"] + files["tls.crt"]}
    return {"ssl.ca.location": tmp_path / "ca.crt", "ssl.endpoint.identification.algorithm": "https"}


class Client:
    def __init__(self, address=INTERNAL, settings=None):
        self.command = ["kcat", "-b", address, *(f"-X{key}={value}" for key, value in (settings or {}).items())]

    def brokers(self):
        return {one["id"]: one["name"] for one in json.loads(run(*self.command, "-L", "-J"))["brokers"]}

    def write(self, *records):
        run(*self.command, "-P", "-t", "orders", "-Xenable.idempotence=true", input="\n".join(records) + "\n")

    def read(self):
        return sorted(run(*self.command, "-C", "-t", "orders", "-e", "-q").split())


def register(tls, node, *options):
    """Registers a schema for `orders`, and returns the status."""
    url = f"https://kafka-{node}.kafka-nodes.space.svc:8081/subjects/orders-value/versions"
    curl = ["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", tls["ssl.ca.location"]]
    return int(run(*curl, "-H", "Content-Type: application/json", "-d", json.dumps({"schema": '"int"'}), *options, url))


def move(directory, replicas):
    """Reassigns the only partition of `orders`."""
    plan = directory / "plan.json"
    partition = {"topic": "orders", "partition": 0, "replicas": replicas}
    plan.write_text(json.dumps({"version": 1, "partitions": [partition]}))
    command = [KLAMM, "reassign-partitions", "--bootstrap-server", INTERNAL, "--reassignment-json-file", plan]
    run(*command, "--execute")
    eventually(lambda: "is completed" in run(*command, "--verify"), "the reassignment")


def test_the_first_release_is_upgraded_and_scaled(pods, tmp_path):
    client = Client()
    pods.apply(render({"replicas": 3}, first_chart(tmp_path)))
    client.write("a")
    pods.apply(render({"replicas": 3}))
    client.write("b")
    pods.apply(render({"replicas": 5}))
    eventually(lambda: len(client.brokers()) == 5, "five brokers")
    move(tmp_path, [4, 3, 2])
    client.write("c")
    smaller = render({"replicas": 3, "removedNodes": [3, 4]}, options=UPGRADE)
    with pytest.raises(Failed, match="Node 3 still has replicas"):
        pods.check(smaller, "removal")
    move(tmp_path, [0, 1, 2])
    pods.check(smaller, "removal")
    pods.apply(render({"replicas": 3, "removedNodes": [3, 4]}))
    (tmp_path / "kafka-cluster").symlink_to(KLAMM)
    for node in (3, 4):
        output = run(tmp_path / "kafka-cluster", "unregister", "--bootstrap-server", INTERNAL, "--id", node)
        assert "no longer registered" in output
    assert client.read() == ["a", "b", "c"]


def test_empty_volumes_found_no_cluster_after_the_installation(pods, tmp_path):
    def start_empty(*nodes):
        for node in nodes:
            shutil.rmtree(tmp_path / f"data-{node}")
            pods.start(node)

    pods.apply(render({"replicas": 3}))
    Client().write("a")
    pods.objects = render({"replicas": 3, "config": {"klamm.cluster.auto.create": False}})
    pods.stop(0)
    start_empty(0)
    pods.wait(0)
    assert Client().read() == ["a"]
    pods.kill_all()
    start_empty(0, 1)
    eventually(lambda: all("the data directory is empty" in pods.log(node) for node in (0, 1)), "both nodes to wait")


def test_users_and_acls_apply_inside_and_outside(pods, tls):
    def login(user, password):
        sasl = {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512"}
        return tls | sasl | {"sasl.username": user, "sasl.password": password}

    pods.secrets["kafka-users"] = {"users": "admin:one\napp:two\nprometheus:three\n", "node-secret": "0123456789" * 3}
    pods.check(render(SECURED | BALANCED | REGISTRY, options=UPGRADE))
    pods.apply(render(SECURED | BALANCED | REGISTRY))
    Client(INTERNAL, login("admin", "one")).write("a")
    pods.apply(render(SECURED | BALANCED | REGISTRY | {"replicas": 4}))
    assert not [node for node in range(4) if "cannot authenticate" in pods.log(node)]
    pods.check(render(SECURED | {"removedNodes": [3]}, options=UPGRADE), "removal")
    outside = Client("kafka-3.example.com:9094", login("app", "two"))
    assert outside.brokers() == {node: f"kafka-{node}.example.com:9094" for node in range(4)}
    outside.write("b")
    assert outside.read() == ["a", "b"]
    assert [register(tls, 3, "-u", user) for user in ("app:two", "prometheus:three", "app:wrong")] == [200, 403, 401]
    with pytest.raises(Failed, match="uthorization failed"):
        Client(EXTERNAL, login("prometheus", "three")).read()
    for address in (INTERNAL, EXTERNAL):
        for settings in ({}, login("app", "wrong")):
            with pytest.raises(Failed):
                Client(address, settings).brokers()


def test_client_certificates_and_a_configuration_in_a_secret(pods, tls, tmp_path):
    values = {
        "replicas": 4,
        "tls": {"secretName": "kafka-tls", "keystoreKey": "", "clientAuth": "required"},
        "authorizer": {"enabled": True, "superUsers": ["User:CN=kafka"]},
        "config": {"delegation.token.secret.key": "swordfish"},
    }
    pods.check(render(values | BALANCED | REGISTRY, options=UPGRADE))
    pods.apply(render(values | BALANCED | REGISTRY))
    anonymous = tls | {"security.protocol": "SSL"}
    certified = anonymous | {"ssl.key.location": tmp_path / "tls.key", "ssl.certificate.location": tmp_path / "tls.crt"}
    Client(EXTERNAL, certified).write("a")
    assert Client(INTERNAL, certified).read() == ["a"]
    assert register(tls, 0, "--cert", tmp_path / "tls.crt", "--key", tmp_path / "tls.key") == 200
    with pytest.raises(Failed):
        Client(EXTERNAL, anonymous).brokers()


def test_the_check_refuses_an_invalid_configuration(pods: Pods) -> None:
    pods.check(render({"config": {"log.retention.hours": 7, "log.dirs": "/var/lib/kafka/data"}}, options=UPGRADE))
    variable = {"name": "KAFKA_LOG_RETENTION_HOURS", "value": "7d"}
    for values in {"config": {"log.retention.hours": "7d"}}, {"extraEnv": [variable]}:
        with pytest.raises(Failed, match=r"log\.retention\.hours"):
            pods.check(render(values, options=UPGRADE))


def test_the_volume_itself_can_be_the_data_directory(pods):
    pods.apply(render({"config": {"log.dirs": "/var/lib/kafka/data"}}))
    assert list(Client().brokers()) == [0]


def test_probes_reach_a_pod_with_an_ipv6_address(pods):
    pods.apply(render({}))
    pods.wait(0, f"[{ipv6_address(0)}]")


def test_one_node_grows_by_brokers_only(pods):
    client, one, three = Client(), render({}), render({"replicas": 3})
    pods.apply(one)
    client.write("a")
    pods.stop(0)
    # A new node sees the immutable ConfigMap, and after a reinstallation the old one sees its volume.
    for node, pods.objects in (1, three | {"ConfigMap/kafka-quorum": one["ConfigMap/kafka-quorum"]}), (0, three):
        pods.start(node)
        assert pods.processes.pop(node).wait(30) == 1
        assert "set controllers=1" in pods.log(node)
    pods.apply(render({"replicas": 3, "controllers": 1}))
    client.write("b")
    assert (len(client.brokers()), client.read()) == (3, ["a", "b"])


@pytest.mark.parametrize(("host", "advertised"), [("", HOST_IP), ("2001:db8::1", "2001:db8::1")])
def test_nodes_advertise_the_ports_of_their_services(pods, host, advertised):
    external = {"enabled": True, "type": "NodePort", "allowInsecure": True, "host": host}
    objects = render({"replicas": 3, "external": external})
    pods.apply(objects)
    ports = [objects[f"Service/kafka-external-{node}"]["spec"]["ports"][0]["nodePort"] for node in range(3)]
    assert Client(EXTERNAL).brokers() == {node: f"{advertised}:{port}" for node, port in enumerate(ports)}
