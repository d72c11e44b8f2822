"""`helm install` and `helm upgrade` against a real API server, which validates every object but runs no pod."""

import json
import os
import subprocess
from contextlib import suppress

import pytest
import yaml
from common import CHART, SECURED, UPGRADE, Failed, eventually, first_chart, helm, render, run


def kubectl(*arguments, **options):
    return run("kubectl", "--namespace", "space", *arguments, **options)


def is_ready():
    with suppress(Failed):
        return kubectl("get", "--raw", "/readyz") == "ok"


@pytest.fixture(scope="module", autouse=True)
def server(tmp_path_factory):
    work = tmp_path_factory.mktemp("server")
    run("openssl", "genrsa", "-out", work / "key", "2048")
    (work / "tokens").write_text("token,admin,1,system:masters\n")
    config = {
        "clusters": [{"name": "a", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
        "users": [{"name": "a", "user": {"token": "token"}}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "current-context": "a",
    }
    (work / "config").write_text(json.dumps(config))
    (work / "config").chmod(0o600)
    # The ports are fixed, as the tests have a network namespace of their own.
    commands = [
        "etcd --data-dir etcd --unsafe-no-fsync",
        "kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 192.0.2.1"
        " --cert-dir certificates --token-auth-file tokens --service-cluster-ip-range 10.0.0.0/24"
        " --service-account-key-file key --service-account-signing-key-file key"
        " --service-account-issuer https://localhost --disable-admission-plugins StorageObjectInUseProtection",
    ]
    with (work / "log").open("w") as log, pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", str(work / "config"))
        patch.setenv("KUBECACHEDIR", str(work / "cache"))
        processes = [subprocess.Popen(command.split(), cwd=work, stdout=log, stderr=log) for command in commands]
        try:
            eventually(is_ready, "the API server")
            kubectl("apply", "--server-side", "-f", os.environ["SERVICE_MONITOR_CRD"])
            kubectl("wait", "--for", "condition=established", "crd/servicemonitors.monitoring.coreos.com")
            kubectl("create", "namespace", "space")
            # Warns about pods that need more rights than the strictest policy allows.
            kubectl("label", "namespace", "space", "pod-security.kubernetes.io/warn=restricted")
            yield
        finally:
            for process in processes:
                process.kill()
                process.wait()


@pytest.fixture(autouse=True)
def empty_namespace():
    yield
    kubectl("delete", "--all", "statefulset,service,configmap,secret,pvc,pdb,networkpolicy,servicemonitor")


def upgrade(values, *options, chart=CHART):
    # Nothing would run the Job of the hook.
    helm("upgrade", "--install", "--no-hooks", "kafka", chart, *options, values=values)
    (one,) = json.loads(kubectl("get", "statefulset", "--output", "json"))["items"]
    return one


def refused(values, message, *options):
    with pytest.raises(Failed, match=message):
        upgrade(values, *options)


def apply(objects, *options):
    kubectl("apply", *options, "-f", "-", input=yaml.safe_dump_all(objects))


@pytest.mark.parametrize(
    "values",
    [
        {},
        {"replicas": 5, "controllers": 5, "serviceMonitor": {"enabled": True}, "storage": {"className": "fast"}},
        {"config": {"ssl.key.password": "x"}, "external": {"enabled": True, "type": "NodePort", "allowInsecure": True}},
        SECURED | {"external": {"enabled": True, "host": "k$(NODE).example.com", "sourceRanges": ["192.0.2.0/24"]}},
        SECURED | {"backup": {"location": "s3://a", "secretName": "a"}, "restore": {"location": "s3://a"}},
        SECURED | {"removedNodes": [3]},
    ],
    ids=["default", "five", "node-ports", "secured", "recovery", "scale-down"],
)
def test_objects_are_valid(values):
    apply(render(values, options=UPGRADE).values(), "--dry-run=server", "--validate=strict", "--warnings-as-errors")


@pytest.mark.parametrize("options", [[], ["--reuse-values"]], ids=["values", "reuse-values"])
def test_upgrade_from_the_first_release(tmp_path, options):
    values = {"replicas": 3, "config": {"ssl.key.password": "swordfish"}, "serviceMonitor": {"enabled": True}}
    before = upgrade(values, chart=first_chart(tmp_path))
    refused(values | {"replicas": 1}, "cannot be removed", *options)
    after = upgrade({} if options else values, *options)
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert after["spec"] | {"template": None} == before["spec"] | {"template": None, "minReadySeconds": 35}
    assert "swordfish" not in kubectl("get", "configmap", "--output", "json")


@pytest.mark.parametrize("first", [True, False], ids=["first-release", "today"])
def test_one_node_grows_by_brokers_only(tmp_path, first):
    upgrade({}, chart=first_chart(tmp_path) if first else CHART)
    refused({"replicas": 3}, "set controllers=1")
    assert upgrade({"replicas": 3, "controllers": 1})["spec"]["replicas"] == 3


def test_scaling():
    three = upgrade({"replicas": 3})
    assert upgrade({"replicas": 5})["spec"]["template"] == three["spec"]["template"]
    refused({"replicas": 5, "controllers": 5}, "set controllers=3")
    refused({"replicas": 3, "removedNodes": [4]}, "would remove node 3")
    refused({"replicas": 1, "removedNodes": [1, 2, 3, 4]}, "cannot be removed")
    assert upgrade({"replicas": 3, "removedNodes": [3, 4]})["spec"]["replicas"] == 3
    assert "kafka-removal" in run("helm", "get", "hooks", "kafka", "--namespace", "space")
    upgrade({}, "--reuse-values")
    assert "kafka-removal" not in run("helm", "get", "hooks", "kafka", "--namespace", "space")


@pytest.mark.parametrize("config", [{}, {"ssl.key.password": "x"}], ids=["config-map", "secret"])
def test_the_data_is_not_left_behind(config):
    upgrade({"config": config})
    refused({"config": config, "fullnameOverride": "other"}, "set fullnameOverride=kafka")
    refused({"config": config | {"log.dirs": "/var/lib/kafka/data/other"}}, "another log.dirs")


def test_volumes_of_an_uninstalled_or_stopped_release_count():
    def claim(node):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        metadata = {"name": f"data-kafka-{node}"}
        return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}

    apply([claim(0)])
    refused({"replicas": 3}, "set controllers=1")
    apply(map(claim, range(4)))
    refused({"replicas": 3}, "would remove node 3")
    upgrade({"replicas": 4})
    kubectl("scale", "statefulset", "kafka", "--replicas", "0")
    refused({"replicas": 3}, "would remove node 3")


def test_the_number_of_controllers_stays_without_helm():
    apply(render({}).values())
    with pytest.raises(Failed, match="immutable"):
        apply(render({"replicas": 3}).values())
