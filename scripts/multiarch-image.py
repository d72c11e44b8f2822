"""Combines files of `docker save` into one multi-architecture image: multiarch-image.py OUTPUT ARCHIVE…

The result is an OCI image layout in a tar file. It has Docker's media types, as OCI's define no health check.
"""

import hashlib
import io
import json
import sys
import tarfile
from typing import Any

MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
MANIFEST_LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
CONFIG = "application/vnd.docker.container.image.v1+json"
LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip"


def main(output: str, paths: list[str]) -> None:
    files: dict[str, bytes] = {}

    def add(media_type: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        files[f"blobs/sha256/{digest}"] = content
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}

    def add_json(media_type: str, **fields: Any) -> dict[str, Any]:
        return add(media_type, json.dumps({"schemaVersion": 2, "mediaType": media_type, **fields}).encode())

    manifests: dict[str, dict[str, Any]] = {}
    names: set[str] = set()
    for path in paths:
        with tarfile.open(path) as archive:
            saved = {member.name: file.read() for member in archive if (file := archive.extractfile(member))}
        (image,) = json.loads(saved["manifest.json"])
        config = saved[image["Config"]]
        platform = {key: json.loads(config)[key] for key in ("architecture", "os")}
        if platform["architecture"] in manifests:
            sys.exit(f"multiarch-image.py: {path} is the second image for {platform['architecture']}.")
        layers = [add(LAYER, saved[layer]) for layer in image["Layers"]]
        manifest = add_json(MANIFEST, config=add(CONFIG, config), layers=layers)
        manifests[platform["architecture"]] = {**manifest, "platform": platform}
        names.add(image["RepoTags"][0])
    if len(names) != 1:
        sys.exit(f"multiarch-image.py: the images have different versions: {', '.join(sorted(names))}.")

    index = add_json(MANIFEST_LIST, manifests=[manifests[key] for key in sorted(manifests)])
    index["annotations"] = {"io.containerd.image.name": f"docker.io/library/{names.pop()}"}
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": [index]}).encode()
    files["oci-layout"] = b'{"imageLayoutVersion": "1.0.0"}'
    with tarfile.open(output, "w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2:])
