"""A restore of a topic with share and streams groups, for which only this suite has clients."""

import os
import subprocess
from contextlib import closing

from confluent_kafka import ShareConsumer
from nodes import TIMEOUT, Node, join_streams_group, until
from scenes import empty_broker


def run(node: Node, *arguments: str, lines: str = "") -> subprocess.CompletedProcess[str]:
    command = [os.environ["KLAMM_BIN"], *arguments, "-b", node.bootstrap]
    return subprocess.run(command, input=lines, capture_output=True, text=True, timeout=TIMEOUT, cwd=node.directory)


def join(node: Node, group: str, topic: str) -> None:
    """The tool looks for a coordinator, which creates the offsets topic. A join may come before that has loaded."""
    run(node, "consumer-groups", "--describe", "--group", group)
    until(lambda: join_streams_group(node, group, group, topic) or group in node.tool("groups", "--list"))


def test_running_share_and_streams_groups_stop_a_restore_without_a_saved_position():
    with empty_broker() as node, closing(ShareConsumer({**node.client_config(), "group.id": "crew"})) as consumer:
        node.seed(topics={"orders": 1, "refunds": 1})
        assert run(node, "backup", "backups").returncode == 0
        node.tool("topics", "--delete", "--topic", "orders")

        join(node, "totals", "orders")
        join(node, "unrelated", "refunds")
        consumer.subscribe(["orders"])
        until(lambda: consumer.poll(0.1) or node.get("/groups/crew").get("members"))

        refusal = run(node, "restore", "backups", "--topic", "orders")
        assert refusal.returncode == 1
        assert ": crew, totals. Stop their consumers" in refusal.stderr


def test_the_advised_reset_knows_a_streams_group():
    with empty_broker() as node:
        node.seed(topics={"orders": 1})
        join(node, "totals", "orders")
        reset = ["consumer-groups", "--reset-offsets", "--group=totals", "--from-file", "/dev/stdin", "--execute"]

        refusal = run(node, *reset, lines="orders,0,0\n")
        assert "can only be reset if the group 'totals' is inactive" in refusal.stdout + refusal.stderr

        assert node.request("/lab/clusters/main/events", "expire-member group=totals").status == 204
        done = run(node, *reset, lines="orders,0,0\n")
        assert (done.returncode, done.stderr) == (0, "")
        assert done.stdout.split()[-4:] == ["totals", "orders", "0", "0"]
