"""A cluster of its own for each test of faststream that connects: `pytest -p own_cluster`, or in its conftest.py."""

import os

import pytest


@pytest.fixture(autouse=True)
def own_cluster(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Leads all clients of a test to its cluster, whatever address they were given."""
    if request.node.get_closest_marker("connected"):
        # FASTSTREAM_TEST_KAFKA names one broker for all tests instead, to compare with.
        address = os.environ.get("FASTSTREAM_TEST_KAFKA") or request.getfixturevalue("kafka").bootstrap_servers
        host, port = address.rsplit(":", 1)
        monkeypatch.setattr("aiokafka.client.AIOKafkaClient.hosts", [(host, int(port), None)])
