"""The publishing steps of scripts/release.sh, with stand-ins for the package scripts, `gh` and `skopeo`."""

import io
import json
import os
import shutil
import sys
import tarfile

import pytest
import yaml
from common import ROOT, Failed, run

LINUX = ["linux-aarch64", "linux-x86_64"]
# Like the real ones, a package depends on the programs of all platforms, and differs from build to build.
PACKAGE = """#!/usr/bin/env bash
. "$(dirname "$0")/package-common.sh"
test -x "$PROGRAM"
{ programs | cut -d ' ' -f 1 | sort; echo "$IMAGE_REPOSITORY"; date +%N; } >"$DIST/$(basename "$0" .sh)"
"""
SKOPEO = """#!/usr/bin/env bash
source="${*: -2:1}" destination="${*: -1}"
cp "${source#oci-archive:}" "$GITHUB_DIRECTORY/image.tar"
echo "$destination" >>"$GITHUB_DIRECTORY/pushed"
"""


def write_image(path, architecture, version):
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


class Project:
    def __init__(self, directory, version):
        self.version, self.tag = version, f"v{version}"
        self.root, self.github, tools = (directory / name for name in ("project", "github", "tools"))
        for folder in (self.root / "scripts", self.github, tools):
            folder.mkdir(parents=True)
        for name in ("release.sh", "package-common.sh", "apt.sh", "multiarch-image.py"):
            shutil.copy(ROOT / "scripts" / name, self.root / "scripts")
        programs = {self.root / f"scripts/package-{name}.sh": PACKAGE for name in ("node", "java", "helm")} | {
            tools / "gh": f'#!/bin/sh\nexec {sys.executable} -S {ROOT}/integration/release/fake_gh.py "$@"\n',
            tools / "skopeo": SKOPEO,
            self.root / "scripts/notices.py": "print('notices')",
        }
        for path, text in programs.items():
            path.write_text(text)
            path.chmod(0o755)
        (self.root / "Cargo.toml").write_text(f'version = "{version}"\n')
        (self.root / "LICENSE").write_text("license")
        (self.github / "releases.json").write_text("{}")
        self.environment = {
            "PATH": f"{tools}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}",
            "HOME": str(directory),
            "GITHUB_DIRECTORY": str(self.github),
            "GITHUB_REPOSITORY": "Owner/Klamm",
            "GITHUB_REF_TYPE": "tag",
            "GITHUB_REF_NAME": self.tag,
        }

    def artifacts(self, platforms, build="first"):
        """Leaves what a new job downloads."""
        dist = self.root / "dist/release"
        shutil.rmtree(dist, ignore_errors=True)
        dist.mkdir(parents=True)
        for platform in platforms:
            (dist / f"klamm-{platform}").write_text(build)
            if platform in LINUX:
                architecture = "arm64" if platform == "linux-aarch64" else "amd64"
                write_image(dist / f"klamm-image-{platform}.tar", architecture, self.version)

    def step(self, name, **variables):
        return run(self.root / "scripts/release.sh", name, env=self.environment | variables)

    def git(self, *arguments):
        identity = ["-c", "user.name=a", "-c", "user.email=a@example.com"]
        return run("git", "-C", self.root, *identity, *arguments, env=self.environment).strip()

    def state(self):
        return json.loads((self.github / "releases.json").read_text())[self.tag]

    def published(self):
        """Returns the files of the release, after checking that SHA256SUMS has exactly these."""
        folder = self.github / self.tag
        files = {file.name: file.read_text() for file in folder.iterdir()}
        checked = run("sha256sum", "--check", "SHA256SUMS", cwd=folder).replace(": OK", "").split()
        assert {*checked, "SHA256SUMS"} == set(files)
        return files

    def pushed(self):
        return (self.github / "pushed").read_text().replace("docker://ghcr.io/owner/klamm:", "").split()


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path, "1.10.0")


def test_a_failed_platform_blocks_nothing_and_is_added_later(project):
    project.artifacts(["linux-aarch64"])
    assert "no files for linux-x86_64" in project.step("files")
    project.step("image")
    assert project.state() == {"draft": False, "prerelease": False, "latest": True}
    assert project.published()["package-helm"].split()[:2] == ["linux-aarch64", "ghcr.io/owner/klamm"]
    assert project.pushed() == ["1.10.0"]

    project.artifacts([*LINUX, "macos-aarch64"], build="second")
    project.step("files")
    project.step("image")
    files = project.published()
    assert (files["klamm-linux-aarch64"], files["klamm-linux-x86_64"]) == ("first", "second")
    assert files["package-java"].split()[:3] == [*LINUX, "macos-aarch64"]
    assert {"LICENSE", "THIRD-PARTY-NOTICES"} <= set(files)
    assert project.pushed() == ["1.10.0", "1.10.0", "latest", "8.0.0"]

    with tarfile.open(project.github / "image.tar") as archive:

        def blob(descriptor):
            return json.load(archive.extractfile(f"blobs/{descriptor['digest'].replace(':', '/')}"))

        manifests = blob(json.load(archive.extractfile("index.json"))["manifests"][0])["manifests"]
        layers = {one["platform"]["architecture"]: blob(blob(one)["layers"][0]) for one in manifests}
    assert layers == {"amd64": "amd64", "arm64": "arm64"}


def test_a_repeated_run_changes_nothing(project):
    project.artifacts(LINUX)
    project.step("files")
    before = project.published()
    project.artifacts(["linux-x86_64"], build="second")
    project.step("files")
    assert project.published() == before


@pytest.mark.parametrize("file", ["package-java", "SHA256SUMS"])
def test_an_interrupted_upload_is_completed(project, file):
    for platforms, draft in (LINUX[:1], True), (LINUX, False):
        project.artifacts(platforms)
        with pytest.raises(Failed, match="cannot upload"):
            project.step("files", FAIL_UPLOAD=file)
        assert project.state()["draft"] == draft
        project.artifacts(platforms, build="second")
        project.step("files")
        assert project.published()["package-java"].split()[:-2] == platforms
        assert project.published()["klamm-linux-aarch64"] == "first"


@pytest.mark.parametrize(("version", "prerelease"), [("2.0.0-rc.1", True), ("1.9.1", False)])
def test_a_prerelease_or_an_older_version_is_not_the_latest(tmp_path, version, prerelease):
    project = Project(tmp_path, version)
    (project.github / "releases.json").write_text(json.dumps({"v1.10.0": {"draft": False, "prerelease": False}}))
    project.artifacts(LINUX)
    project.step("files")
    project.step("image")
    assert project.state() == {"draft": False, "prerelease": prerelease, "latest": False}
    assert project.pushed() == [version]


def test_only_macos_has_no_image(project):
    project.artifacts(["macos-x86_64"])
    project.step("files")
    assert "has no image" in project.step("image")
    assert "klamm-macos-x86_64" in project.published()


def test_nothing_is_published_without_a_program_or_for_another_tag(project):
    project.artifacts([])
    with pytest.raises(Failed, match="no platform was built"):
        project.step("files")
    project.artifacts(LINUX)
    with pytest.raises(Failed, match="has the version"):
        project.step("files", GITHUB_REF_NAME="v1.11.0")
    assert (project.github / "releases.json").read_text() == "{}"


def test_the_go_module_is_tagged_once(project):
    project.git("init", "--bare", project.github / "origin")
    project.git("init")
    project.git("remote", "add", "origin", project.github / "origin")
    project.git("commit", "--allow-empty", "--message", "first")
    project.git("tag", "--annotate", "--message", "release", project.tag)
    tagged = [project.git("rev-parse", "HEAD"), "refs/tags/packages/go/v1.10.0"]
    project.step("go")
    project.step("go")
    project.git("commit", "--allow-empty", "--message", "second")
    project.git("tag", "--force", project.tag)
    with pytest.raises(Failed, match="already exists"):
        project.step("go")
    assert project.git("ls-remote", "origin").split() == tagged


def test_the_go_tag_and_the_image_do_not_block_each_other():
    steps = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]["publish"]["steps"]
    (files,) = (step for step in steps if step.get("run") == "scripts/release.sh files")
    assert steps[-1] == {
        "if": f"${{{{ !cancelled() && steps.{files['id']}.outcome == 'success' }}}}",
        "run": "scripts/release.sh go",
    }


def test_a_program_for_another_platform_is_not_packed(tmp_path):
    program = tmp_path / "klamm"
    program.write_bytes(b"\x7fELF" + bytes(14) + b"\xb7\x00")
    program.chmod(0o755)
    variables = {"KLAMM_BIN": str(program), "KLAMM_DIST": str(tmp_path), "TARGET": "x86_64-unknown-linux-gnu"}
    with pytest.raises(Failed, match="is for linux-aarch64, not for linux-x86_64"):
        run(ROOT / "scripts/package-helm.sh", "build", env=os.environ | variables)


def test_notices_have_the_linked_libraries_but_no_test_tools():
    notices = run(sys.executable, ROOT / "scripts/notices.py")
    for part in (
        "\nimbl ",
        "Mozilla Public License",
        "/rocksdb/LICENSE.Apache",
        "/zstd/LICENSE",
        "\nring ",
        "\ntokio ",
    ):
        assert part in notices
    assert "\ncriterion " not in notices
