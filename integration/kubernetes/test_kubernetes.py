"""The life of a release under load. The tests of a class share one, and each leaves it healthy."""

from collections.abc import Iterator

import pytest
from cluster import (
    UPGRADE,
    Failed,
    await_replacement,
    await_rollout,
    containers,
    eventually,
    example,
    get,
    kill,
    passed_probes,
    sh,
    volume,
)
from load import Load, fill, partitions

# Seconds that a write may take. A failover waits 9 seconds for the broker's session, and a full disk for the test.
MAINTENANCE = 10
FAILOVER = 30
FULL_DISK = 150


def install(options: str) -> Iterator[Load]:
    sh(f"{example('helm').strip()} {options}")
    await_rollout()
    load = Load()
    yield load
    load.stop()
    claims = sh("kubectl get pvc --output name")
    sh("helm uninstall kafka --wait --cascade foreground")
    assert sh("kubectl get pvc --output name") == claims
    sh("kubectl delete pvc --all")


@pytest.fixture(scope="class")
def load() -> Iterator[Load]:
    # A node gets its partitions back at once, as it does by chance with the default of five minutes.
    yield from install(r"--set 'config.leader\.imbalance\.check\.interval\.seconds=3'")


@pytest.fixture(scope="class")
def single() -> Iterator[Load]:
    yield from install("--set replicas=1")


def brokers_with_replicas() -> set[int]:
    return {broker for partition in partitions() for broker in partition.replicas}


def fill_and_free(load: Load) -> None:
    before = containers()
    with load.checked(FULL_DISK):
        load.read_back()
        fill("ballast")
        health = "kubectl get --raw /api/v1/namespaces/default/pods/{}:9404/proxy/healthz"
        full = {pod: passed_probes(pod) for pod in before if "writes are rejected" in sh(health.format(pod))}
        assert len(full) > len(before) // 2
        eventually(lambda: all(passed_probes(pod) > count + 1 for pod, count in full.items()), "ready pods", 60)
        # Full followers leave the ISR, so __consumer_offsets of a cluster is below min.insync.replicas.
        load.read_back(in_group=len(before) == 1)
        sh(example("free").replace("TOPIC", "ballast"))
    assert containers() == before


class TestThreeNodes:
    def test_install(self, load: Load) -> None:
        with load.checked(MAINTENANCE):
            assert brokers_with_replicas() == {0, 1, 2}

    def test_a_lost_pod(self, load: Load) -> None:
        with load.checked(FAILOVER):
            kill("kafka-0")
            await_replacement("kafka-0")

    def test_a_lost_pod_and_volume(self, load: Load) -> None:
        before = volume("kafka-1")
        with load.checked(FAILOVER):
            sh("kubectl delete pvc data-kafka-1 --wait=false")
            kill("kafka-1")
            await_replacement("kafka-1")
            eventually(lambda: any(one.leader == 1 for one in partitions()), "the new volume to serve reads")
        assert volume("kafka-1") != before

    def test_an_invalid_configuration_changes_nothing(self, load: Load) -> None:
        before = containers(), get("configmap kafka"), get("statefulset kafka")["spec"]
        with load.checked(MAINTENANCE):
            with pytest.raises(Failed, match=r"klamm: .*log\.retention\.hours"):
                sh(rf"{UPGRADE} --set 'config.log\.retention\.hours=7d'")
            assert "log.retention.hours" in sh("kubectl logs job/kafka-check")
        assert (containers(), get("configmap kafka"), get("statefulset kafka")["spec"]) == before

    @pytest.mark.parametrize(
        "command",
        [
            rf"{UPGRADE} --set image.tag=latest --set schemaRegistry.enabled=true --set 'config.num\.partitions=2'",
            "kubectl rollout restart statefulset kafka",
        ],
        ids=["upgrade", "restart"],
    )
    def test_rolling(self, load: Load, command: str) -> None:
        before = containers()
        with load.checked(MAINTENANCE):
            sh(command)
            await_rollout()
        assert not before.items() & containers().items()

    def test_scaling(self, load: Load) -> None:
        before = containers()
        with load.checked(MAINTENANCE):
            sh(example("scale"))
            assert brokers_with_replicas() == {0, 1, 2, 3, 4}
        with load.checked(MAINTENANCE):
            sh(example("shrink"))
            assert brokers_with_replicas() == {0, 1, 2}
        assert containers() == before

    def test_full_disks(self, load: Load) -> None:
        fill_and_free(load)


class TestOneNode:
    def test_a_full_disk(self, single: Load) -> None:
        fill_and_free(single)
