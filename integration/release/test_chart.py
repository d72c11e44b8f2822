"""What the chart renders, and which values it refuses."""

import base64
import json
import re
import shutil
from pathlib import Path

import pytest
import yaml
from common import CHART, SECURED, UPGRADE, Failed, helm, render, run

TLS = {"tls": {"secretName": "t"}}
USERS = {"users": {"secretName": "u"}}
MUTUAL = {"tls": {"secretName": "t", "clientAuth": "required"}}
BALANCED = {"external": {"enabled": True, "host": "kafka-$(NODE).example.com"}}
NODE_PORTS = {"external": {"enabled": True, "type": "NodePort", "allowInsecure": True}}
REGISTRY = {"schemaRegistry": {"enabled": True}}
BACKUP = {"backup": {"location": "s3://backups/kafka", "secretName": "bucket"}}
RESTORE = {"restore": {"location": "s3://backups/kafka"}}
# The defaults of the first release, which `helm upgrade --reuse-values` uses in place of today's.
FIRST_VALUES = {
    "replicas": 1,
    "image": {"repository": "klamm", "tag": "", "pullPolicy": "IfNotPresent"},
    "config": {},
    "storage": {"size": "10Gi", "className": ""},
    "serviceMonitor": {"enabled": False, "interval": "30s"},
    "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}},
    "nodeSelector": {},
    "tolerations": [],
    "affinity": {},
}


def properties(objects, file="server.properties"):
    return dict(line.split("=", 1) for line in objects["ConfigMap/kafka"]["data"][file].splitlines())


def pod(objects):
    return objects["StatefulSet/kafka"]["spec"]["template"]


def test_names_and_immutable_fields_are_those_of_the_first_release():
    objects = render({"replicas": 3})
    assert {"ConfigMap/kafka", "Service/kafka", "Service/kafka-nodes", "PodDisruptionBudget/kafka"} <= set(objects)
    spec = objects["StatefulSet/kafka"]["spec"]
    del spec["template"], spec["minReadySeconds"]
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
    assert spec == {
        "replicas": 3,
        "serviceName": "kafka-nodes",
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {"app.kubernetes.io/name": "klamm", "app.kubernetes.io/instance": "kafka"}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    config = properties(objects)
    assert config["controller.quorum.voters"] == ",".join(f"{n}@kafka-{n}.kafka-nodes:9093" for n in range(3))
    assert config["log.dirs"] == "/var/lib/kafka/data/klamm"


@pytest.mark.parametrize(
    "values",
    [{}, SECURED | BALANCED, NODE_PORTS | REGISTRY, SECURED | BACKUP | RESTORE],
    ids=["plain", "secured", "ports", "recovery"],
)
def test_the_defaults_of_the_first_release_render_the_same(tmp_path, values):
    chart = shutil.copytree(CHART, tmp_path / "klamm")
    (chart / "values.yaml").write_text(json.dumps(FIRST_VALUES))
    assert render(values, chart, UPGRADE) == render(values, options=UPGRADE)


def test_further_nodes_are_brokers_and_restart_nobody():
    three, five = (render(SECURED | BALANCED | {"replicas": count}) for count in (3, 5))
    assert pod(three) == pod(five)
    assert three["ConfigMap/kafka"] == five["ConfigMap/kafka"]
    assert properties(five, "broker.properties") == properties(five) | {
        "process.roles": "broker",
        "listeners": "SASL_SSL://:9092,EXTERNAL://:9094",
    }


def test_a_rolling_restart_outlasts_the_dns_cache() -> None:
    for values, pause in ({}, None), ({"replicas": 3}, 35), ({"replicas": 3, "minReadySeconds": 0}, 0):
        objects = render(values)
        assert objects["StatefulSet/kafka"]["spec"].get("minReadySeconds") == pause
        names = [one["name"] for one in pod(objects)["spec"]["containers"][0]["env"]]
        assert ("AWAITED_ADDRESS" in names) == ("replicas" in values)


@pytest.mark.parametrize(("stale_for", "started_at"), [(0, 0), (30, 30), (99, 35)])
def test_a_node_waits_for_its_name(tmp_path: Path, stale_for: int, started_at: int) -> None:
    (tmp_path / "klamm").write_text("#!/bin/sh\necho $NOW\n")
    (tmp_path / "klamm").chmod(0o755)
    script = f"""
        export NOW=0 PATH="{tmp_path}:$PATH" KAFKA_NODE_ID=0 CONTROLLERS=3 AWAITED_ADDRESS=10.0.0.2
        date() {{ echo $NOW; }}
        sleep() {{ NOW=$((NOW + $1)); }}
        hostname() {{ echo kafka-0; }}
        nslookup() {{ [ $NOW -lt {stale_for} ] && echo Address: 10.0.0.21 || echo Address: 10.0.0.2; }}
        . "{CHART}/files/start.sh"
    """
    assert int(run("sh", "-c", script)) == started_at


def test_a_full_disk_does_not_take_a_node_out_of_the_service() -> None:
    (container,) = pod(render({}))["spec"]["containers"]
    assert container["readinessProbe"]["httpGet"]["path"] == "/readyz?exclude=disk-space"


def test_only_the_start_of_a_node_in_a_cluster_waits_for_its_replicas() -> None:
    objects = render({"replicas": 3}, options=UPGRADE)
    (container,) = pod(objects)["spec"]["containers"]
    assert [name for name, value in container.items() if "include=in-sync" in str(value)] == ["startupProbe"]
    for other in objects["Job/kafka-check"], render({}), render({"replicas": 3, "waitForInSync": False}):
        assert "startupProbe" not in str(other)


def test_the_check_of_a_scale_down_passes_the_former_network_policy() -> None:
    closed = {"networkPolicy": {"enabled": True, "clients": []}}
    _, rule = render(closed | {"replicas": 4})["NetworkPolicy/kafka"]["spec"]["ingress"]
    values = closed | {"replicas": 3, "removedNodes": [3]}
    template = render(values, options=UPGRADE)["Job/kafka-removal"]["spec"]["template"]
    assert rule["from"][0]["podSelector"]["matchLabels"].items() <= template["metadata"]["labels"].items()
    assert "Job/kafka-removal" not in render(values) | render(values | {"checkConfig": False}, options=UPGRADE)


def test_only_an_upgrade_checks_the_configuration() -> None:
    plain, upgrade = render({}), render({}, options=UPGRADE)
    hooks = {key: upgrade.pop(key) for key in ("Job/kafka-check", "Secret/kafka-check")}
    assert plain == upgrade == render({"checkConfig": False}, options=UPGRADE)
    assert {one["metadata"]["annotations"]["helm.sh/hook"] for one in hooks.values()} == {"pre-upgrade"}
    checked = base64.b64decode(hooks["Secret/kafka-check"]["data"]["server.properties"]).decode()
    assert checked == plain["ConfigMap/kafka"]["data"]["server.properties"]


def test_the_check_can_start_beside_the_nodes() -> None:
    values = {
        "affinity": {"nodeAffinity": {"a": 1}, "podAntiAffinity": {"b": 2}},
        "extraEnvFrom": [{"secretRef": {"name": "more"}}],
        "extraVolumes": [{"name": "bucket", "persistentVolumeClaim": {"claimName": "bucket"}}],
    }
    objects = render(TLS | values, options=UPGRADE)
    template = objects["Job/kafka-check"]["spec"]["template"]
    assert not objects["Service/kafka"]["spec"]["selector"].items() <= template["metadata"]["labels"].items()
    spec = template["spec"]
    assert spec["affinity"] == {"nodeAffinity": {"a": 1}}
    volumes = {one.pop("name"): one for one in spec["volumes"]}
    assert volumes["data"] == volumes["bucket"] == {"emptyDir": {}}
    assert volumes["tls"]["secret"]["optional"] and spec["containers"][0]["envFrom"][0]["secretRef"]["optional"]


def test_another_configuration_restarts_the_nodes():
    assert pod(render({})) != pod(render({"config": {"num.partitions": 2}}))


@pytest.mark.parametrize(
    "key",
    [
        "ssl.keystore.password",
        "ssl.keystore.key",
        "listener.name.a.plain.sasl.jaas.config",
        "delegation.token.secret.key",
        "sasl.oauthbearer.assertion.private.key.passphrase",
    ],
)
def test_credentials_go_into_a_secret(key):
    objects = render({"config": {key: "swordfish"}}, options=UPGRADE)
    assert "swordfish" not in json.dumps(objects)
    assert "ConfigMap/kafka" not in objects
    assert (
        f"{key}=swordfish\n" in base64.b64decode(objects["Secret/kafka-config"]["data"]["server.properties"]).decode()
    )
    assert pod(objects)["spec"]["volumes"][0]["secret"]["secretName"] == "kafka-config"


def test_values_keep_their_form():
    config = {"a": 10_000_000_000, "b": False, "c": "one\ntwo=2\n", "d": "one \\\n  two", "e": 0.5}
    text = render({"config": config})["ConfigMap/kafka"]["data"]["server.properties"]
    assert text.startswith("a=10000000000\nb=false\nc=one\\ntwo=2\n")
    assert "\nd=one \\\n  two\ne=0.5\n" in text
    assert f"a={2**63 - 1}\n" in helm("template", "kafka", CHART, "--set", f"config.a={2**63 - 1}", values={})


def test_other_characters_than_ascii_are_escaped():
    values = USERS | {"authorizer": {"enabled": True, "superUsers": ["User:jürgen"]}, "config": {"a": "€ 𝄞"}}
    config = properties(render(values))
    assert (config["super.users"], config["a"]) == (r"User:j\u00fcrgen", r"\u20ac \ud834\udd1e")


@pytest.mark.parametrize("own", [[], [{"name": "own", "mountPath": "/var/tmp"}]])
def test_the_pod_has_one_writable_temporary_directory(own):
    spec = pod(render({"extraVolumeMounts": own, "extraVolumes": [{"name": "own", "emptyDir": {}}]}))["spec"]
    (name,) = (one["name"] for one in spec["containers"][0]["volumeMounts"] if one["mountPath"] == "/var/tmp")
    assert {"name": name, "emptyDir": {}} in spec["volumes"]


def test_additions_reach_the_pod():
    additions = {
        "imagePullSecrets": [{"name": "registry"}],
        "extraEnv": [{"name": "A", "value": "1"}],
        "extraEnvFrom": [{"secretRef": {"name": "more"}}],
        "extraVolumes": [{"name": "keytab", "secret": {"secretName": "keytab"}}],
        "extraVolumeMounts": [{"name": "keytab", "mountPath": "/keytab"}],
        "podLabels": {"team": "data", "app.kubernetes.io/name": "other"},
        "podAnnotations": {"note": "1"},
        "priorityClassName": "high",
    }
    template = pod(render(additions))
    spec, (container,) = template["spec"], template["spec"]["containers"]
    assert (spec["imagePullSecrets"], spec["priorityClassName"]) == (additions["imagePullSecrets"], "high")
    assert (container["env"][-1:], container["envFrom"]) == (additions["extraEnv"], additions["extraEnvFrom"])
    assert spec["volumes"][-1:] == additions["extraVolumes"]
    assert container["volumeMounts"][-1:] == additions["extraVolumeMounts"]
    assert template["metadata"]["labels"] == pod(render({}))["metadata"]["labels"] | {"team": "data"}
    assert template["metadata"]["annotations"]["note"] == "1"


def test_the_secured_example_secures_every_port():
    objects = render(SECURED | BALANCED)
    protocols = properties(objects)["listener.security.protocol.map"]
    assert protocols == "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL,EXTERNAL:SASL_SSL"
    assert objects["ServiceMonitor/kafka"]["spec"]["endpoints"][0]["scheme"] == "https"
    assert objects["NetworkPolicy/kafka"]["spec"]["ingress"] == [
        {"from": [{"podSelector": objects["StatefulSet/kafka"]["spec"]["selector"]}]},
        {"ports": [{"port": "admin"}], "from": SECURED["networkPolicy"]["admin"]},
        {"ports": [{"port": "kafka"}], "from": [{"podSelector": {}}]},
        {"ports": [{"port": "external"}]},
    ]


@pytest.mark.parametrize(
    ("values", "listener"),
    [(MUTUAL, "ssl"), (TLS | USERS | {"config": {"ssl.client.auth": "required"}}, "sasl_ssl")],
)
def test_client_certificates_are_required_on_both_listeners(values, listener):
    config = properties(render(values | BALANCED))
    assert [config[f"listener.name.{name}.ssl.client.auth"] for name in (listener, "external")] == ["required"] * 2


def test_the_schema_registry_is_off_by_default_and_open_to_the_clients_only():
    assert "registry" not in json.dumps(render(SECURED)).lower()
    assert "schema-registry" in json.dumps(render(MUTUAL | REGISTRY))
    objects = render(SECURED | BALANCED | {"schemaRegistry": {"enabled": True, "port": 8082}})
    (container,) = pod(objects)["spec"]["containers"]
    assert {"name": "KLAMM_SCHEMA_REGISTRY", "value": ":8082"} in container["env"]
    assert {"name": "schema-registry", "containerPort": 8082} in container["ports"]
    port = {"name": "schema-registry", "port": 8082, "targetPort": "schema-registry"}
    assert [key for key, one in objects.items() if port in one.get("spec", {}).get("ports", [])] == ["Service/kafka"]
    rules = [rule for rule in objects["NetworkPolicy/kafka"]["spec"]["ingress"] if "schema" in str(rule)]
    assert rules == [{"ports": [{"port": "kafka"}, {"port": "schema-registry"}], "from": [{"podSelector": {}}]}]


def test_each_node_has_an_external_service():
    more = {"annotations": {"dns": "kafka-$(NODE).example.com"}, "sourceRanges": ["203.0.113.0/24"]}
    objects = render(SECURED | {"external": BALANCED["external"] | more})
    for node in ("bootstrap", 0, 1, 2):
        service = objects[f"Service/kafka-external-{node}"]
        selected = service["spec"]["selector"].get("statefulset.kubernetes.io/pod-name")
        assert selected == (None if node == "bootstrap" else f"kafka-{node}")
        assert service["metadata"]["annotations"] == {"dns": f"kafka-{node}.example.com"}
        assert service["spec"]["loadBalancerSourceRanges"] == more["sourceRanges"]


def backup_pod(objects):
    return objects["CronJob/kafka-backup"]["spec"]["jobTemplate"]["spec"]["template"]


def test_the_backup_reaches_the_nodes_but_is_not_one_of_them():
    values = SECURED | {"networkPolicy": {"enabled": True, "clients": []}}
    objects = render(values | BACKUP)
    assert pod(objects) == pod(render(values))
    assert objects["CronJob/kafka-backup"]["spec"]["concurrencyPolicy"] == "Forbid"
    template = backup_pod(objects)
    labels = template["metadata"]["labels"].items()
    assert not objects["Service/kafka"]["spec"]["selector"].items() <= labels
    assert not objects["PodDisruptionBudget/kafka"]["spec"]["selector"]["matchLabels"].items() <= labels
    _, rule = objects["NetworkPolicy/kafka"]["spec"]["ingress"]
    assert rule["ports"] == [{"port": "kafka"}] and rule["from"][0]["podSelector"]["matchLabels"].items() <= labels
    (container,) = template["spec"]["containers"]
    assert container["args"] == ["s3://backups/kafka", "--bootstrap-server=kafka.space.svc:9092", "--keep=288"]
    assert container["envFrom"] == [{"secretRef": {"name": "bucket"}}]
    assert {one["name"] for one in container["volumeMounts"]} == {one["name"] for one in template["spec"]["volumes"]}


def test_a_backup_with_its_own_login_does_not_get_the_users():
    backup = {"location": "/backups/kafka", "clientSecretName": "own", "keep": 0, "throttle": "5M"}
    volume = {"name": "backups", "nfs": {"server": "files", "path": "/"}}
    mounted = {"extraVolumes": [volume], "extraVolumeMounts": [{"name": "backups", "mountPath": "/backups"}]}
    spec = backup_pod(render(SECURED | mounted | {"backup": backup}))["spec"]
    assert [one["secret"]["secretName"] for one in spec["volumes"] if "secret" in one] == ["own", "kafka-tls"]
    assert volume in spec["volumes"] and spec["containers"][0]["args"][2:] == ["--throttle=5M"]


def test_the_restore_has_the_settings_of_its_node_and_no_probe():
    restore = {"location": "s3://a", "id": "20261230T144500Z", "remote": "s3://b", "keepTopics": ["c", "d"]}
    objects = render(SECURED | BACKUP | {"restore": restore, "extraEnv": [{"name": "A"}]}, options=UPGRADE)
    (first,), (node,) = (pod(objects)["spec"][kind] for kind in ("initContainers", "containers"))
    assert first["args"] == ["s3://a", "--id=20261230T144500Z", "--keep-topic=c,d", "--remote=s3://b"]
    assert (first["env"][2:], first["volumeMounts"]) == (node["env"], node["volumeMounts"])
    assert first["envFrom"] == [{"secretRef": {"name": "bucket"}}] and "envFrom" not in node
    assert "Probe" not in str(first)
    for template in backup_pod(objects), objects["Job/kafka-check"]["spec"]["template"]:
        assert "initContainers" not in template["spec"]


@pytest.mark.parametrize(
    ("node", "has_data", "answers", "outcome"),
    [
        (0, False, "1:9404/empty-1 2:9404/empty-2", "restores"),
        (0, True, "1:9404/empty-1 2:9404/empty-2", "starts"),
        (0, False, "1:9404/empty-1 2:9404/healthz", "starts"),
        (0, False, "1:9404/empty-1", "waits"),
        (0, False, "", "waits"),
        (1, False, "2/9093 2:9404/healthz", "waits"),
        (1, False, "0/9093", "starts"),
        (1, True, "", "starts"),
    ],
)
def test_only_node_0_restores_and_only_if_no_controller_has_data(tmp_path, node, has_data, answers, outcome):
    if has_data:
        (tmp_path / "meta.properties").touch()
    (tmp_path / "klamm").write_text("#!/bin/sh\necho restores\n")
    (tmp_path / "klamm").chmod(0o755)
    script = f"""
        export PATH="{tmp_path}:$PATH" TMPDIR="{tmp_path}" DATA_DIRECTORY="{tmp_path}"
        KAFKA_NODE_ID={node} POD=kafka-{node} NAMESPACE=space CONTROLLERS=3
        httpd() {{ :; }}
        sleep() {{ echo waits; exit; }}
        timeout() {{
            for one in {answers}; do [[ "$*" != */kafka-${{one::1}}.kafka-nodes.space.svc${{one:1}} ]] || return 0; done
            return 1
        }}
        . "{CHART}/files/restore.sh"
    """
    assert (run("bash", "-c", script).strip() or "starts") == outcome


def test_as_a_dependency(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/klamm")
    dependencies = [{"name": "klamm", "version": "*", "alias": name, "condition": f"{name}.enabled"} for name in "ab"]
    parent = {"apiVersion": "v2", "name": "app", "version": "1.0.0", "dependencies": dependencies}
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump(parent))
    named = {name: SECURED | BALANCED | {"fullnameOverride": f"{{{{ .Release.Name }}}}-{name}"} for name in "ab"}
    objects = render(named | {"global": {"of": "the parent"}}, tmp_path, UPGRADE)
    for key, one in objects.items():
        name = re.findall(r"/(kafka-[ab])\b", key)[0]
        assert set(re.findall(r'"app.kubernetes.io/instance": "(.*?)"', json.dumps(one))) == {name}
    assert "0@kafka-b-0.kafka-b-nodes.space.svc:9093" in objects["ConfigMap/kafka-b"]["data"]["server.properties"]
    # Without a name of its own, it keeps that of the first release.
    assert set(render({"a": {"enabled": False}}, tmp_path)) == set(render({}))


def test_disabled_renders_nothing():
    assert render(SECURED | BALANCED | {"enabled": False}, options=UPGRADE) == {}


def external(**values):
    return {"external": {"enabled": True, "allowInsecure": True} | values}


REFUSED = [
    ({"replicas": 2}, "replicas"),
    ({"replica": 3}, "replica"),
    ({"config": {"log.retention.bytes": 2**63 - 1}}, "put it in quotes"),
    ({"config": {"a": -(2**53) - 1}}, "put it in quotes"),
    ({"fullnameOverride": "a" * 53}, "at most 52 characters"),
    (NODE_PORTS | {"fullnameOverride": "a" * 45}, "at most 44 characters"),
    ({"schemaRegistry": {"enabled": True, "port": 9404}}, "already in use"),
    (NODE_PORTS | {"schemaRegistry": {"enabled": True, "port": 9094}}, "already in use"),
    (RESTORE | {"config": {"klamm.cluster.auto.create": False}}, "founds the cluster again"),
    (BACKUP, "klamm.backup.allow.anonymous"),
    (BACKUP | TLS, "klamm.backup.allow.anonymous"),
    (BACKUP | USERS | {"fullnameOverride": "a" * 46}, "at most 45 characters"),
    (USERS | {"backup": {"location": "/var/tmp/backups"}}, "persistent volume"),
    ({"restore": {"id": "20261230T144500Z", "remote": "s3://a"}}, "needs restore.location"),
    ({"restore": {"location": "s3://a", "keepTopics": ["b"]}}, "needs restore.location and restore.remote"),
    (TLS | REGISTRY, "set users.secretName or tls.clientAuth"),
    ({"replicas": 3, "controllers": 5}, "at least that many"),
    ({"replicas": 4, "removedNodes": [3]}, "delete it from removedNodes"),
    ({"tls": {"clientAuth": "required"}}, "needs tls.secretName"),
    ({"authorizer": {"enabled": True}}, "needs users.secretName"),
    ({"authorizer": {"allow": ["a: all"]}}, "need authorizer.enabled"),
    ({"tls": {"secretName": "t", "clientAuth": "requested"}, "config": {"ssl.client.auth": "required"}}, "differ"),
    (MUTUAL | {"config": {"listener.name.ssl.ssl.client.auth": "none"}}, "differ"),
    (USERS | {"authorizer": {"enabled": True}, "config": {"authorizer.class.name": ""}}, "must not be empty"),
    (USERS | {"serviceMonitor": {"enabled": True}}, "serviceMonitor.basicAuth"),
    (TLS | {"config": {"listener.security.protocol.map": "SSL:SSL,CONTROLLER:PLAINTEXT"}}, "listener CONTROLLER"),
    (BALANCED, "allowInsecure"),
    (BALANCED | TLS, "allowInsecure"),
    (BALANCED | USERS, "allowInsecure"),
    (BALANCED | MUTUAL | {"config": {"listener.name.external.ssl.client.auth": "none"}}, "allowInsecure"),
    (external(), "needs external.host"),
    (external(host="a,b"), "host"),
    (external(host="kafka.example.com") | {"replicas": 3}, "must contain"),
    (external(type="NodePort", sourceRanges=["10.0.0.0/8"]), "needs external.type=LoadBalancer"),
    (NODE_PORTS | {"listenerName": "external"}, "adds the listener EXTERNAL"),
    (NODE_PORTS | {"config": {"listeners": "A://:9092,B://:9094,CONTROLLER://:9093"}}, "adds the listener EXTERNAL"),
]


@pytest.mark.parametrize(("values", "message"), REFUSED, ids=[json.dumps(values) for values, _ in REFUSED])
def test_refused(values, message):
    with pytest.raises(Failed, match=message):
        render(values)
