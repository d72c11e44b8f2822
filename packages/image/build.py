"""Writes a container image as a tar file in the format of `docker save`.

    build.py OUTPUT NAME:VERSION ARCHITECTURE DIRECTORY…

Each directory becomes a layer. docker, podman, skopeo, containerd and kind read the file.
"""

import gzip
import hashlib
import io
import json
import sys
import tarfile
from pathlib import Path
from typing import Any

USER = 1000
# Directories that Kafka's images let their user change; scripts of test tools rely on it.
WRITABLE = ("etc/kafka", "etc/confluent", "etc/redpanda", "opt/kafka", "opt/bitnami", "var/lib/kafka", "mnt/shared")
# Mount points of data volumes, and directories that `log.dirs` often names. A new volume gets the mode of the
# directory, and the replaced images run as the users 0, 101, 1000 and 1001.
FOR_ANY_USER = (
    "bitnami",
    "bitnami/kafka",
    "bitnami/kafka/data",
    "data",
    "kafka",
    "opt/kafka/data",
    "tmp/kafka-logs",
    "tmp/kraft-combined-logs",
    "var/lib/kafka",
    "var/lib/kafka/data",
    "var/lib/redpanda",
    "var/lib/redpanda/data",
    "var/log/kafka",
)
SECOND = 1_000_000_000
# No ports are exposed: Testcontainers for Node.js with podman waits until each of them is published.
CONFIG: dict[str, Any] = {
    "User": str(USER),
    "Env": [
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin:/opt/kafka/bin",
        "KAFKA_HOME=/opt/kafka",
        # Edited copies of cp-kafka's scripts build paths and commands from it.
        "COMPONENT=kafka",
        "KLAMM_ADMIN_LISTEN=0.0.0.0:9404",
        # klamm keeps its data in the directory `klamm` of this one, which is a link to `data`.
        "XDG_DATA_HOME=/var/lib/kafka",
    ],
    "Entrypoint": ["/entrypoint"],
    "Cmd": ["/etc/kafka/docker/run"],
    "WorkingDir": "/opt/kafka",
    "Volumes": {"/var/lib/kafka/data": {}},
    "Healthcheck": {
        "Test": ["CMD", "/usr/bin/klamm-healthcheck"],
        "Interval": 5 * SECOND,
        "Timeout": 5 * SECOND,
        "StartPeriod": 60 * SECOND,
        "StartInterval": SECOND // 4,
    },
}


def layer(root: Path) -> bytes:
    """Returns the directory as a tar file that depends on nothing but names, modes and contents."""
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for path in sorted(root.rglob("*")):
            name = str(path.relative_to(root))
            entry = archive.gettarinfo(path, name)
            entry.uid = entry.gid = 0
            entry.uname = entry.gname = ""
            if f"{name}/".startswith(tuple(f"{top}/" for top in WRITABLE)):
                entry.uid = USER
                # OpenShift runs containers as a random user of the group root.
                entry.mode |= (entry.mode & 0o700) >> 3
            if name in FOR_ANY_USER:
                entry.uid, entry.mode = USER, 0o777
            entry.mtime = 0
            if entry.isfile():
                with path.open("rb") as content:
                    archive.addfile(entry, content)
            else:
                archive.addfile(entry)
    return output.getvalue()


def main(output: str, name: str, architecture: str, *directories: str) -> None:
    for path in FOR_ANY_USER:
        Path(directories[0], path).mkdir(parents=True, exist_ok=True)
    layers = [layer(Path(directory)) for directory in directories]
    config = {
        "architecture": architecture,
        "os": "linux",
        "config": CONFIG,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(tar).hexdigest()}" for tar in layers]},
    }
    files: dict[str, bytes] = {}

    def add(content: bytes) -> str:
        path = f"blobs/sha256/{hashlib.sha256(content).hexdigest()}"
        files[path] = content
        return path

    repository, version = name.split(":")
    # Modules of Testcontainers read from the tag which version of cp-kafka an image is compatible with.
    tags = [f"{repository}:{tag}" for tag in (version, "latest", "8.0.0")]
    manifest = {
        "Config": add(json.dumps(config).encode()),
        "RepoTags": tags,
        "Layers": [add(gzip.compress(tar, 9, mtime=0)) for tar in layers],
    }
    files["manifest.json"] = json.dumps([manifest]).encode()
    with tarfile.open(output, "w", format=tarfile.GNU_FORMAT) as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


if __name__ == "__main__":
    main(*sys.argv[1:])
