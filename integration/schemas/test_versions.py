"""Whatever one version of an API writes, every version of the APIs that read it returns.

KLAMM_TEST_BOOTSTRAP=HOST:PORT tests a running broker instead, such as Apache Kafka. It must be a new single node with
id 1, a SASL_PLAINTEXT listener and the settings of broker.properties.
"""

import os
import re
import subprocess
import unittest
from contextlib import closing, contextmanager
from pathlib import Path

import pairs_admin
import pairs_groups
import pairs_log
from client import Client

# Advertised APIs that are in no pair, by reason. Every version of all others must be used.
UNPAIRED = {
    "they store nothing": "SaslHandshake SaslAuthenticate GetTelemetrySubscriptions PushTelemetry Envelope",
    "it needs a plugin": "StreamsGroupTopologyDescriptionUpdate",
    "they have an effect only with several nodes": """
        ElectLeaders AlterPartitionReassignments ListPartitionReassignments UnregisterBroker UnregisterController
        AddRaftVoter RemoveRaftVoter""",
    "only nodes send them": """
        Vote BeginQuorumEpoch EndQuorumEpoch FetchSnapshot UpdateRaftVoter AlterPartition AllocateProducerIds
        BrokerRegistration BrokerHeartbeat ControllerRegistration AssignReplicasToDirs""",
}


@contextmanager
def broker():
    if address := os.environ.get("KLAMM_TEST_BOOTSTRAP"):
        yield address
        return
    command = [os.environ["KLAMM_BIN"], "--config", Path(__file__).with_name("broker.properties"), "--ephemeral"]
    command += ["--listen=SASL_PLAINTEXT://127.0.0.1:0", "--admin-listen=127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            ready = re.search(r"127\.0\.0\.1:\d+", process.stdout.readline())
            assert ready, "klamm did not start; see its log above"
            yield ready[0]
        finally:
            process.terminate()


class Versions(unittest.TestCase):
    def test_every_version_reads_what_any_version_writes(self):
        used = set()
        with broker() as address:
            for pair in pairs_log.PAIRS + pairs_groups.PAIRS + pairs_admin.PAIRS:
                with closing(Client(address)) as client, self.subTest(pair.__name__):
                    pair(client)
                used |= client.used
        paired = client.versions.keys() - " ".join(UNPAIRED.values()).split()
        wanted = {(api, version) for api in paired for version in client.versions[api]}
        assert wanted <= used, f"No pair has used {sorted(wanted - used)}"
        print(f"{len(wanted)} versions of {len(paired)} APIs were used.")
