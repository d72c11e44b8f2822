"""A copy of the project in which scripts/release.sh runs, with a stand-in for `gh`."""

import io
import json
import os
import shlex
import sys
import tarfile

import yaml
from common import ROOT, run

JOBS = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
PLATFORMS = ["linux-aarch64", "linux-x86_64", "macos-aarch64", "macos-x86_64"]
# Every address is replaced, so that no test can reach a real registry.
SETTINGS = {
    "OWNER_NAME": "Tests & Co",
    "OWNER_EMAIL": "owner@example.test",
    "MAVEN_GROUP": "test.example",
    "IMAGE_REPOSITORY": "127.0.0.1:1/klamm",
    **dict.fromkeys(
        ("PYPI_UPLOAD_URL", "PYPI_INDEX_URL", "NPM_REGISTRY_URL", "MAVEN_PORTAL_URL"), "http://127.0.0.1:1"
    ),
}


def write_image(path, platform, version):
    architecture = "arm64" if platform == "linux-aarch64" else "amd64"
    files = {
        "manifest.json": [{"Config": "config", "Layers": ["layer"], "RepoTags": [f"klamm:{version}"]}],
        "config": {"architecture": architecture, "os": "linux"},
        "layer": architecture,
    }
    with tarfile.open(path, "w") as archive:
        for name, value in files.items():
            entry, content = tarfile.TarInfo(name), json.dumps(value).encode()
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


def write_program(path, text):
    path.write_text(text)
    path.chmod(0o755)


class Project:
    def __init__(self, directory, version):
        self.version, self.tag = version, f"v{version}"
        self.root, self.github, self.tools = (directory / name for name in ("project", "github", "tools"))
        self.dist = self.root / "dist/release"
        for folder in (self.root / "scripts", self.github, self.tools):
            folder.mkdir(parents=True)
        write_program(
            self.tools / "gh", f'#!/bin/sh\nexec {sys.executable} -S {ROOT}/integration/release/fake_gh.py "$@"\n'
        )
        (self.github / "releases.json").write_text("{}")
        self.environment = {
            "PATH": f"{self.tools}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}",
            "HOME": str(directory),
            "GITHUB_DIRECTORY": str(self.github),
            "GITHUB_SERVER_URL": "https://git.example.test",
            "GITHUB_REPOSITORY": "Owner/Klamm",
            "GITHUB_REF_TYPE": "tag",
            "GITHUB_REF_NAME": self.tag,
        }
        self.configure()

    def configure(self, **settings):
        defaults = {"REGISTRIES": "pypi npm maven image", "NPM_TRUSTED_PUBLISHING": "no", "REPOSITORY_URL": ""}
        lines = [f"{name}={shlex.quote(value)}\n" for name, value in (defaults | SETTINGS | settings).items()]
        (self.root / "scripts/release.conf").write_text((ROOT / "scripts/release.conf").read_text() + "".join(lines))

    def step(self, name, **variables):
        return run(self.root / "scripts/release.sh", name, env=self.environment | variables)

    def git(self, *arguments):
        identity = ["-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "commit.gpgsign=false"]
        return run("git", "-C", self.root, *identity, *arguments, env=self.environment).strip()

    def commit_and_tag(self):
        self.git("init", "--bare", self.github / "origin")
        self.git("init")
        self.git("remote", "add", "origin", self.github / "origin")
        self.git("commit", "--allow-empty", "--message", "first")
        self.git("tag", "--annotate", "--message", "release", self.tag)

    def state(self):
        return json.loads((self.github / "releases.json").read_text())[self.tag]
