"""The release `kafka`, as its operator sees it."""

import json
import re
import subprocess
import textwrap
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

MANUAL = Path(__file__).resolve().parents[2] / "docs/operate/kubernetes.md"
UPGRADE = "helm upgrade kafka dist/klamm-chart-*.tgz --reuse-values"
PATIENCE = 600


class Failed(Exception):
    """A command exited with an error; the message has its output."""


def sh(script: str) -> str:
    done = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, timeout=PATIENCE)
    if done.returncode != 0:
        raise Failed(f"{script}\nexited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def example(name: str) -> str:
    """Returns a code block of the manual."""
    (block,) = re.findall(rf"<!-- example: {name};.*?```\w+\n(.*?)```", MANUAL.read_text("utf-8"), re.DOTALL)
    return textwrap.dedent(block).replace("REGISTRY", "localhost")


def eventually(condition: Callable[[], object], what: str, seconds: float = 180) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(1)


def get(what: str) -> Any:
    return json.loads(sh(f"kubectl get {what} --output json"))


def containers() -> dict[str, str]:
    """Returns the id of each node's container, which changes with every restart."""
    pods = get("pods --selector app.kubernetes.io/name=klamm")["items"]
    return {pod["metadata"]["name"]: pod["status"]["containerStatuses"][0]["containerID"] for pod in pods}


def volume(pod: str) -> str:
    return str(get(f"pvc data-{pod}")["spec"]["volumeName"])


def await_rollout() -> None:
    sh("kubectl rollout status statefulset kafka")
    replicas = get("statefulset kafka")["spec"]["replicas"]
    sh(f"kubectl wait statefulset kafka --for 'jsonpath={{.status.availableReplicas}}={replicas}' --timeout 5m")


def await_replacement(pod: str) -> None:
    sh(f"kubectl wait pod {pod} --for create --timeout 5m")
    sh(f"kubectl wait pod {pod} --for condition=Ready --timeout 5m")


def kill(pod: str) -> None:
    """Ends a pod without a controlled shutdown."""
    container = containers()[pod].removeprefix("containerd://")
    # Frozen, so that it neither sees SIGTERM nor is restarted in the same pod.
    sh(f"ctr -n k8s.io tasks kill --signal SIGSTOP {container}")
    sh(f"kubectl delete pod {pod} --now")


def passed_probes(pod: str) -> int:
    """Returns how many readiness probes of the pod have succeeded."""
    metrics = sh("kubectl get --raw /api/v1/nodes/node/proxy/metrics/probes")
    labels = f'pod="{pod}",.*probe_type="Readiness",result="successful"'
    return sum(map(int, re.findall(rf"prober_probe_total.*{labels}}} (\d+)", metrics)))
