"""Runs the pods of a rendered chart as processes, in place of a kubelet. Needs root, and namespaces of its own.

Each pod has its own network namespace and address, and a read-only root with its volumes. /etc/hosts stands for the
cluster's DNS. Services and NetworkPolicies are not imitated.
"""

import base64
import re
import shlex
import shutil
import subprocess
import urllib.request
from contextlib import suppress
from pathlib import Path
from typing import Any

from common import KLAMM, Failed, eventually, run

HOST_IP = "10.244.0.1"
MAX_PODS = 5


def address(node):
    return f"10.244.0.{10 + node}"


def ipv6_address(node):
    return f"fd00:244::{10 + node}"


def create_network(directory):
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    commands = ["link add pods type bridge", f"address add {HOST_IP}/24 dev pods", "link set pods up"]
    commands.append("address add fd00:244::1/64 dev pods nodad")
    hosts = ["127.0.0.1 localhost", f"{address(0)} kafka.space.svc"]
    for node in range(MAX_PODS):
        commands += [
            f"netns add pod{node}",
            f"link add pod{node} master pods up type veth peer name eth0 netns pod{node}",
            f"-netns pod{node} address add {address(node)}/24 dev eth0",
            f"-netns pod{node} address add {ipv6_address(node)}/64 dev eth0 nodad",
            f"-netns pod{node} link set eth0 up",
            f"-netns pod{node} link set lo up",
        ]
        name = f"kafka-{node}.kafka-nodes"
        hosts.append(f"{address(node)} {name}.space.svc {name} kafka-{node}.example.com")
    for command in commands:
        run("ip", *command.split())
    (directory / "hosts").write_text("\n".join(hosts) + "\n")
    run("mount", "--bind", directory / "hosts", "/etc/hosts")


def expand(text, variables):
    """Replaces $(NAME) as Kubernetes does."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda m: "$" if m[0] == "$$" else variables.get(m[1], m[0]), text)


class Pods:
    """The pods of the StatefulSet `kafka`. Their volumes outlive them."""

    def __init__(self, directory):
        self.directory = directory
        self.objects = {}
        self.secrets = {}
        self.processes = {}

    @property
    def spec(self):
        return self.objects["StatefulSet/kafka"]["spec"]

    def apply(self, objects):
        """Scales, then replaces the pods with an older template from the last to the first, as a StatefulSet does."""
        changed = self.objects and self.spec["template"] != objects["StatefulSet/kafka"]["spec"]["template"]
        self.objects = objects
        nodes, running = range(self.spec["replicas"]), set(self.processes)
        for node in running - set(nodes):
            self.stop(node)
        for node in set(nodes) - running:
            self.start(node)
        for node in nodes:
            self.wait(node)
        for node in sorted(running & set(nodes), reverse=True) if changed else ():
            self.stop(node)
            self.start(node)
            self.wait(node)

    def check(self, objects: dict[str, Any], name: str = "check") -> None:
        """Runs a Job that precedes an upgrade."""
        job = Pods(self.directory / name)
        job.objects, job.secrets = objects | {"StatefulSet/kafka": objects[f"Job/kafka-{name}"]}, self.secrets
        job.start(0)
        if job.processes[0].wait(60) != 0:
            raise Failed(job.log(0))

    def files(self, volume):
        if "configMap" in volume:
            return self.objects[f"ConfigMap/{volume['configMap']['name']}"]["data"]
        name = volume["secret"]["secretName"]
        if name in self.secrets:
            return self.secrets[name]
        return {key: base64.b64decode(one).decode() for key, one in self.objects[f"Secret/{name}"]["data"].items()}

    def create_root(self, node):
        """Returns the pod's root, and the directories to mount in it."""
        pod = self.spec["template"]["spec"]
        root = self.directory / f"root-{node}"
        shutil.rmtree(root, ignore_errors=True)
        (root / "etc").mkdir(parents=True)
        shutil.copy("/etc/hosts", root / "etc")
        shared = "bin", "lib", "lib64", "usr", "etc/alternatives", "dev", "proc", "sys"
        mounts = {f"/{name}": Path("/", name) for name in shared}
        mounts = {path: source for path, source in mounts.items() if source.exists()}
        volumes = {one["name"]: one for one in pod["volumes"]}
        for mount in pod["containers"][0]["volumeMounts"]:
            if "emptyDir" in volumes.get(mount["name"], {}):
                empty = mounts[mount["mountPath"]] = self.directory / f"{mount['name']}-{node}"
                shutil.rmtree(empty, ignore_errors=True)
                empty.mkdir()
                empty.chmod(0o777)
            elif mount["name"] in volumes:
                volume, directory = volumes[mount["name"]], root / mount["mountPath"][1:]
                # The kubelet's layout, in which one rename replaces all files.
                (directory / "..first").mkdir(parents=True)
                (directory / "..data").symlink_to("..first")
                for name, text in self.files(volume).items():
                    (directory / name).symlink_to(f"..data/{name}")
                    (directory / name).write_text(text, encoding="utf-8")
                    (directory / name).chmod(volume.get("secret", {}).get("defaultMode", 0o644))
                    shutil.chown(directory / name, group=pod["securityContext"]["fsGroup"])
            else:
                claim = mounts[mount["mountPath"]] = self.directory / f"{mount['name']}-{node}"
                claim.mkdir(exist_ok=True)
                shutil.chown(claim, group=pod["securityContext"]["fsGroup"])
                claim.chmod(0o2775)
        for path in [*mounts, "/program"]:
            (root / path[1:]).mkdir(parents=True)
        (root / "program/klamm").touch()
        return root, mounts | {"/program/klamm": Path(KLAMM)}

    def start(self, node):
        pod = self.spec["template"]["spec"]
        (container,) = pod["containers"]
        fields = {
            "metadata.name": f"kafka-{node}",
            "metadata.namespace": "space",
            "metadata.labels['apps.kubernetes.io/pod-index']": str(node),
            "status.hostIP": HOST_IP,
            # There is no DNS server to wait for.
            "status.podIP": "",
        }
        variables = {"PATH": "/program:/usr/bin:/usr/sbin:/bin"}
        for one in container["env"]:
            field = one.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[one["name"]] = fields[field] if field else expand(one["value"], variables)
        root, mounts = self.create_root(node)
        user = pod["securityContext"]
        steps = [
            ["hostname", f"kafka-{node}"],
            ["mount", "--bind", root, root],
            *(["mount", "--rbind", source, f"{root}{path}"] for path, source in mounts.items()),
            ["mount", "-o", "remount,bind,ro", root],
            ["exec", "chroot", f"--userspec={user['runAsUser']}:0", f"--groups={user['fsGroup']}", root]
            + [expand(word, variables) for word in container["command"] + container.get("args", [])],
        ]
        script = " && ".join(shlex.join(map(str, step)) for step in steps)
        command = ["nsenter", f"--net=/run/netns/pod{node}", "unshare", "--mount", "--uts", "sh", "-c", script]
        with (self.directory / f"log-{node}").open("w") as log:
            self.processes[node] = subprocess.Popen(command, env=variables, stdout=log, stderr=log)

    def log(self, node):
        return (self.directory / f"log-{node}").read_text()

    def wait(self, node, host=None):
        (container,) = self.spec["template"]["spec"]["containers"]
        ports = {one["name"]: one["containerPort"] for one in container["ports"]}
        probes = [probe["httpGet"] for name, probe in container.items() if name.endswith("Probe")]
        urls = [f"http://{host or address(node)}:{ports[one['port']]}{one['path']}" for one in probes]
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def is_ready():
            assert self.processes[node].poll() is None, self.log(node)
            with suppress(OSError):
                return all(direct.open(url, timeout=5).read() is not None for url in urls)

        try:
            eventually(is_ready, f"node {node}")
        finally:
            # pytest shows it if the test fails.
            print(self.log(node))

    def stop(self, node):
        self.processes[node].terminate()
        assert self.processes[node].wait(90) == 0, self.log(node)
        del self.processes[node]

    def kill_all(self):
        while self.processes:
            _, process = self.processes.popitem()
            process.kill()
            process.wait()
