"""A secured release is backed up to SeaweedFS, loses all its volumes, and is installed again from the backup."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from cluster import MANUAL, await_replacement, await_rollout, eventually, example, kill, sh
from load import CONFIG, Load, await_in_sync, partitions

STORE = "10.214.0.1"
KEYS = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "secret"}
# The Prometheus Operator is not installed.
OPTIONS = "--set serviceMonitor.enabled=false"
SECRETS = f"""
new="-x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
openssl req $new -subj /CN=authority -keyout ca.key -out ca.crt
openssl req $new -subj /CN=kafka -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
  -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:kafka.default.svc,DNS:*.kafka-nodes.default.svc'
cat tls.key tls.crt >tls-combined.pem
kubectl create secret generic kafka-tls --from-file=ca.crt --from-file=tls-combined.pem
printf '%s\\n' admin:one app:two prometheus:three >users
kubectl create secret generic kafka-users --from-file=users --from-literal=node-secret='with "quotes" and a \\'
kubectl create secret generic kafka-backup --from-literal=AWS_ENDPOINT_URL=http://{STORE}:9000 \
  {" ".join(f"--from-literal={name}={value}" for name, value in KEYS.items())}
"""
CREATE_BUCKET = f"""
curl --silent --fail --max-time 10 --aws-sigv4 aws:amz:us-east-1:s3 --user {":".join(KEYS.values())} \
  --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --request PUT http://{STORE}:9000/backups && echo done || true
"""


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    for name, value in KEYS.items():
        monkeypatch.setenv(name, value)
    command = f"weed server -ip {STORE} -dir . -s3 -s3.port 9000 -s3.port.iceberg 0 -master.volumeSizeLimitMB 64"
    with (tmp_path / "log").open("w") as log:
        server = subprocess.Popen([*command.split(), "-volume.max", "30"], cwd=tmp_path, stdout=log, stderr=log)
    eventually(lambda: sh(CREATE_BUCKET), "the bucket")
    yield
    server.kill()
    server.wait()


def uninstall() -> None:
    # Helm's own --wait can fail while the pods terminate.
    sh("helm uninstall kafka --cascade foreground && kubectl wait statefulset kafka --for delete --timeout 5m")


def back_up(job: str) -> None:
    sh(f"kubectl create job {job} --from cronjob/kafka-backup")
    sh(f"kubectl wait job {job} --for condition=Complete --timeout 3m")
    sh(f"kubectl delete job {job} --cascade=foreground")


@pytest.mark.usefixtures("store")
def test_backup_and_restore(monkeypatch: pytest.MonkeyPatch) -> None:
    sh(SECRETS)
    Path("packages").symlink_to(MANUAL.parents[2] / "packages")
    # A scheduled run would cancel those of the test.
    Path("backup.yaml").write_text(example("backup") + '  schedule: "0 0 29 2 *"\n')
    login = {"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "sasl.username": "admin"}
    login |= {"sasl.password": "one", "ssl.ca.location": "ca.crt", "bootstrap.servers": "kafka.default.svc:9092"}
    for key, value in login.items():
        monkeypatch.setitem(CONFIG, key, value)
    restore = f"{example('restore').strip()} {OPTIONS}"
    sh(f"{restore} --set restore.location=")
    await_rollout()
    before = Load()
    saved = before.await_acknowledgements()
    back_up("first")
    before.stop()
    uninstall()
    assert "a restore never overwrites" in sh(f"! {restore} 2>&1")
    sh("kubectl delete pvc --all")

    sh(restore)
    await_rollout()
    assert "Restored" in sh("kubectl logs kafka-0 -c restore")
    await_in_sync()
    assert {frozenset(one.replicas) for one in partitions()} == {frozenset({0, 1, 2})}
    before.delays = {number: before.delays[number] for number in range(saved)}
    before.read_back()

    after = Load("payments")
    with after.checked(30):
        sh("kubectl delete pvc data-kafka-0 --wait=false")
        kill("kafka-0")
        await_replacement("kafka-0")
        assert "nothing is restored" in sh("kubectl logs kafka-0 -c restore")
        back_up("second")
    after.stop()
    uninstall()
    sh("kubectl delete pvc --all")
