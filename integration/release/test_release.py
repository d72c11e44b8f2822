"""The publishing steps of scripts/release.sh, with stand-ins for the package scripts, `gh` and `skopeo`."""

import json
import os
import re
import shutil
import sys
import tarfile

import pytest
from common import ROOT, Failed, run
from project import JOBS, PLATFORMS, Project, write_image, write_program

LINUX = ["linux-aarch64", "linux-x86_64"]
# Like the real ones, a package depends on the programs of all platforms, and differs from build to build.
PACKAGE = """#!/usr/bin/env bash
. "$(dirname "$0")/package-common.sh"
test -x "$PROGRAM"
{ programs | cut -d ' ' -f 1 | sort; echo "$IMAGE_REPOSITORY"; date +%N; } >"$DIST/$(basename "$0" .sh)"
"""
SKOPEO = """#!/usr/bin/env bash
[ "$1" != login ] || exec cat >/dev/null
source="${*: -2:1}" destination="${*: -1}"
cp "${source#oci-archive:}" "$GITHUB_DIRECTORY/image.tar"
echo "$destination" >>"$GITHUB_DIRECTORY/pushed"
"""


class StubbedProject(Project):
    def __init__(self, directory, version):
        super().__init__(directory, version)
        for name in ("release.sh", "package-common.sh", "apt.sh", "multiarch-image.py"):
            shutil.copy(ROOT / "scripts" / name, self.root / "scripts")
        for name in ("node", "java", "helm"):
            write_program(self.root / f"scripts/package-{name}.sh", PACKAGE)
        write_program(self.tools / "skopeo", SKOPEO)
        (self.root / "scripts/notices.py").write_text("print('notices')")
        (self.root / "scripts/publish.py").write_text("import sys; print('called:', *sys.argv[1:])")
        (self.root / "Cargo.toml").write_text(f'version = "{version}"\n')
        (self.root / "LICENSE").write_text("license")
        self.environment |= {"IMAGE_USERNAME": "user", "IMAGE_PASSWORD": "password"}

    def artifacts(self, platforms, build="first"):
        """Leaves what a new job downloads."""
        shutil.rmtree(self.dist, ignore_errors=True)
        self.dist.mkdir(parents=True)
        for platform in platforms:
            (self.dist / f"klamm-{platform}").write_text(build)
            if platform in LINUX:
                write_image(self.dist / f"klamm-image-{platform}.tar", platform, self.version)

    def published(self):
        """Returns the files of the release, after checking that SHA256SUMS has exactly these."""
        folder = self.github / self.tag
        files = {file.name: file.read_text() for file in folder.iterdir()}
        checked = run("sha256sum", "--check", "SHA256SUMS", cwd=folder).replace(": OK", "").split()
        assert {*checked, "SHA256SUMS"} == set(files)
        return files

    def pushed(self):
        return (self.github / "pushed").read_text().replace("docker://127.0.0.1:1/klamm:", "").split()


@pytest.fixture
def project(tmp_path):
    return StubbedProject(tmp_path, "1.10.0")


def test_a_failed_platform_blocks_nothing_and_is_added_later(project):
    project.artifacts(["linux-aarch64"])
    assert "no files for linux-x86_64" in project.step("files")
    project.step("image")
    assert project.state() == {"draft": False, "prerelease": False, "latest": True}
    assert project.published()["package-helm"].split()[:2] == ["linux-aarch64", "127.0.0.1:1/klamm"]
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
    project = StubbedProject(tmp_path, version)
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
    project.commit_and_tag()
    tagged = [project.git("rev-parse", "HEAD"), "refs/tags/packages/go/v1.10.0"]
    project.step("go")
    project.step("go")
    project.git("commit", "--allow-empty", "--message", "second")
    project.git("tag", "--force", project.tag)
    with pytest.raises(Failed, match="already exists"):
        project.step("go")
    assert project.git("ls-remote", "origin").split() == tagged


def test_the_workflow_publishes_only_after_the_check_and_no_registry_blocks_another():
    assert "check" in JOBS["publish"]["needs"] and "&& needs.check.result == 'success'" in JOBS["publish"]["if"]
    files, *others = (step for step in JOBS["publish"]["steps"] if "run" in step)
    assert [step["run"].split()[1] for step in (files, *others)] == ["files", "image", "pypi", "npm", "maven", "go"]
    assert {step["if"] for step in others} == {f"${{{{ !cancelled() && steps.{files['id']}.outcome == 'success' }}}}"}


def test_the_check_names_all_that_is_missing(project):
    project.configure(OWNER_NAME="", OWNER_EMAIL="", MAVEN_GROUP="")
    with pytest.raises(Failed) as failure:
        project.step("check", IMAGE_PASSWORD="", MAVEN_USERNAME="user")
    assert set(re.findall(r"the (?:setting|secret) (\w+)", str(failure.value))) == {
        *("OWNER_NAME", "OWNER_EMAIL", "MAVEN_GROUP"),
        *("PYPI_TOKEN", "NPM_TOKEN", "MAVEN_PASSWORD", "MAVEN_SIGNING_KEY", "IMAGE_PASSWORD"),
    }


@pytest.mark.parametrize("registry", ["pypi", "npm", "maven", "image"])
def test_a_registry_needs_its_secrets_or_is_visibly_left_out(project, registry):
    # Neither is a credential for these registries.
    others = {"GH_TOKEN": "token", "GITHUB_ACTOR": "user", "ACTIONS_ID_TOKEN_REQUEST_URL": "http://127.0.0.1:1"}
    with pytest.raises(Failed, match=f"for {registry}, the secret"):
        project.step(registry, IMAGE_USERNAME="", IMAGE_PASSWORD="", **others)
    project.configure(REGISTRIES="")
    assert re.fullmatch(f"::notice::{registry} is left out .*\n", project.step(registry))


@pytest.mark.parametrize(
    ("setting", "value"),
    [
        ("REGISTRIES", "pypi,npm"),
        ("OWNER_EMAIL", "Owner <owner@example.test>"),
        ("MAVEN_GROUP", "test/example"),
        ("NPM_TRUSTED_PUBLISHING", "true"),
        ("REPOSITORY_URL", "https://git.example.test/klamm.git"),
        ("IMAGE_REPOSITORY", "127.0.0.1:1/klamm:latest"),
    ],
)
def test_a_wrong_setting_is_refused(project, setting, value):
    project.configure(**{setting: value})
    with pytest.raises(Failed, match=f"{setting} in scripts/release.conf"):
        project.step("check")


@pytest.mark.parametrize(("registries", "image"), [("image", "ghcr.io/owner/klamm"), ("npm", "")])
def test_the_chart_names_the_image_of_the_repository_if_that_is_published(project, registries, image):
    project.configure(REGISTRIES=registries, IMAGE_REPOSITORY="")
    project.artifacts(["linux-x86_64"])
    project.step("files")
    assert project.published()["package-helm"].splitlines()[1] == image


def test_a_registry_gets_only_the_files_of_a_complete_release(project):
    project.artifacts(PLATFORMS[:3])
    with pytest.raises(Failed, match="does not have the files of the release"):
        project.step("npm", NPM_TOKEN="token")
    project.step("files")
    with pytest.raises(Failed, match="npm gets nothing while the release lacks macos-x86_64"):
        project.step("npm", NPM_TOKEN="token")
    project.artifacts(PLATFORMS)
    project.step("files")
    assert project.step("npm", NPM_TOKEN="token") == "called: upload npm\n"

    project.configure(NPM_TRUSTED_PUBLISHING="yes")
    assert project.step("npm", ACTIONS_ID_TOKEN_REQUEST_URL="http://127.0.0.1:1") == "called: upload npm\n"
    (project.dist / "package-node").write_text("built again")
    with pytest.raises(Failed, match="does not have the files of the release"):
        project.step("npm", NPM_TOKEN="token")


def test_npm_selects_neither_a_prerelease_nor_an_older_version():
    cases = [("2.0.0-rc.1", "1.0.0"), ("1.9.1", "1.10.0"), ("1.10.0", "1.9.1"), ("0.1.0", "0.2.0-rc.1")]
    program = f"import publish; print(*(publish.npm_tag(*case) for case in {cases}))"
    variables = dict.fromkeys(("VERSION", "DIST", "WORK"), "")
    tags = run(sys.executable, "-B", "-c", program, cwd=ROOT / "scripts", env=variables)
    assert tags.split() == ["next", "backport", "latest", "latest"]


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
