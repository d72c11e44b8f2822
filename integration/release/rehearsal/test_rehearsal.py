"""Runs the steps of release.yml against registries on loopback, and installs what they have by name.

The program of this machine is real; those of the other platforms are only headers. Spring and the build plugins come
from Maven Central.
"""

import contextlib
import json
import os
import platform
import re
import shutil
import socket
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
import registries
from common import KLAMM, ROOT, VERSION, Failed, eventually
from project import JOBS, SETTINGS, Project, write_image
from registries import PASSWORD

OWN = f"linux-{platform.machine()}"
GROUP = SETTINGS["MAVEN_GROUP"]
URL = "https://git.example.test/Owner/Klamm"
HEADERS = {
    "linux-x86_64": b"\x7fELF" + bytes(14) + b"\x3e\x00",
    "linux-aarch64": b"\x7fELF" + bytes(14) + b"\xb7\x00",
    "macos-x86_64": bytes.fromhex("cffaedfe07000001"),
    "macos-aarch64": bytes.fromhex("cffaedfe0c000001"),
}
ROUND_TRIP = "echo hello | kcat -b $0 -t orders -P && kcat -b $0 -t orders -C -e -q"
# Without the secrets and settings of the user or of a workflow, and without a program for a package to fall back on.
ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not re.match(r"(?i)GITHUB_|GH_|ACTIONS_|IMAGE_|PYPI_|TWINE_|NPM_TOKEN|MAVEN_|KLAMM_(?!CACHE)|PYTHONPATH", name)
} | {"MAVEN_OPTS": "-XX:TieredStopAtLevel=1"}


def run(*command, cwd=None, env=ENVIRONMENT, **variables):
    """Returns all output. Downloads into an empty cache can take minutes."""
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "stdin": subprocess.DEVNULL, "text": True}
    done = subprocess.run(command, cwd=cwd, env=env | variables, timeout=1200, **options)
    if done.returncode:
        raise Failed(f"{command[0]} exited with {done.returncode}:\n{done.stdout}")
    return done.stdout


class Rehearsal(Project):
    def __init__(self, directory, stack):
        def start(server):
            (directory / server.__name__).mkdir()
            return stack.enter_context(contextlib.closing(server(directory / server.__name__)))

        super().__init__(directory, VERSION)
        self.pypi, self.npm = start(registries.pypiserver), start(registries.verdaccio)
        self.images, self.portal = start(registries.docker_registry), start(registries.Portal)
        self.image = f"{self.images.host}/owner/klamm"
        self.copy_checkout()
        self.configure(
            PYPI_UPLOAD_URL=self.pypi.url,
            PYPI_INDEX_URL=f"{self.pypi.url}/simple/",
            NPM_REGISTRY_URL=self.npm.url,
            MAVEN_PORTAL_URL=self.portal.url,
            IMAGE_REPOSITORY=self.image,
        )
        self.containers = {"SSL_CERT_DIR": f"{self.images.directory / 'trusted'}:/etc/ssl/certs"}
        # The builds use the caches in the real home directory.
        self.environment = ENVIRONMENT | self.environment | self.containers | {"HOME": os.environ["HOME"]}
        self.secrets = {
            **dict.fromkeys(("IMAGE_USERNAME", "MAVEN_USERNAME"), "owner"),
            **dict.fromkeys(("IMAGE_PASSWORD", "MAVEN_PASSWORD", "PYPI_TOKEN", "MAVEN_SIGNING_PASSPHRASE"), PASSWORD),
            "NPM_TOKEN": registries.npm_token(self.npm, "owner"),
            "MAVEN_SIGNING_KEY": self.create_key(directory / "gpg"),
        }

    def copy_checkout(self):
        for name in run("git", "ls-files", "--cached", "--others", "--exclude-standard", cwd=ROOT).splitlines():
            if (ROOT / name).is_file():
                (self.root / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, self.root / name)
        self.commit_and_tag()

    def create_key(self, home):
        home.mkdir(mode=0o700)
        gpg = ["gpg", "--homedir", home, "--quiet", "--batch", "--pinentry-mode", "loopback", "--passphrase", PASSWORD]
        self.public_key = home / "public"
        try:
            run(*gpg, "--quick-generate-key", SETTINGS["OWNER_EMAIL"], "ed25519", "sign")
            run(*gpg, "--output", self.public_key, "--export")
            return run(*gpg, "--armor", "--export-secret-keys")
        finally:
            run("gpgconf", "--homedir", home, "--kill", "gpg-agent")

    def build(self):
        """Leaves what the jobs `build` do, without the Debian packages, which go to no registry."""
        self.dist.mkdir(parents=True)
        for name, header in HEADERS.items():
            system, processor = name.split("-")
            program, image = self.dist / f"klamm-{name}", self.dist / f"klamm-image-{name}.tar"
            program.write_bytes(Path(KLAMM).read_bytes() if name == OWN else header)
            program.chmod(0o755)
            target = f"{processor}-{'unknown-linux-gnu' if system == 'linux' else 'apple-darwin'}"
            variables = self.environment | {"TARGET": target, "KLAMM_BIN": str(program), "KLAMM_DIST": str(self.dist)}
            run(self.root / "scripts/package-python.sh", "build", env=variables)
            if name == OWN:
                run(self.root / "scripts/package-image.sh", "build", env=variables)
                (self.dist / "klamm-image.tar").rename(image)
            elif system == "linux":
                write_image(image, name, VERSION)

    def job(self, name, only=None, **other_secrets):
        """Runs the steps of a job with the secrets that it gives them. Returns the output or the error of each."""
        results, secrets = {}, self.secrets | other_secrets
        for step in (step for step in JOBS[name]["steps"] if "run" in step):
            script, verb = step["run"].split()
            given = re.findall(r'"(\w+)": "\$\{\{ secrets\.(\w+) }}"', json.dumps(step.get("env", {})))
            if only in (None, verb):
                try:
                    variables = {variable: secrets[secret] for variable, secret in given}
                    results[verb] = run(self.root / script, verb, env=self.environment | variables)
                except Failed as failure:
                    results[verb] = failure
        return results

    def uploads(self):
        """Returns the time at which each package in PyPI, npm and Central was written."""
        files = [*self.pypi.directory.rglob("*.whl"), *self.npm.directory.rglob("*.tgz")]
        return {file.name: file.stat().st_mtime_ns for file in (*files, *self.portal.repository.rglob("*.jar"))}


def failures(results):
    return {step: str(result) for step, result in results.items() if isinstance(result, Failed)}


def succeeded(results):
    if failed := failures(results):
        pytest.fail("\n".join(failed.values()), pytrace=False)
    return results


@pytest.fixture(scope="module")
def rehearsal(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield Rehearsal(tmp_path_factory.mktemp("release"), stack)


@pytest.fixture(scope="module")
def release(rehearsal):
    """A release whose first run fails in PyPI, npm and Central, and whose second run completes it."""
    succeeded(rehearsal.job("check"))
    assert not rehearsal.uploads()
    rehearsal.build()
    # As if an earlier run had uploaded one wheel.
    shutil.copy(min(rehearsal.dist.glob("*.whl")), rehearsal.pypi.directory / "packages")
    guest = registries.npm_token(rehearsal.npm, "guest")
    failed = failures(rehearsal.job("publish", PYPI_TOKEN="revoked", NPM_TOKEN=guest))
    assert set(failed) == {"pypi", "npm", "maven"}, "\n".join(failed.values())
    assert "Check PYPI_TOKEN" in failed["pypi"]
    assert "no public key fits" in failed["maven"]
    first = rehearsal.uploads()
    assert {name for name in first if ".whl" not in name} == {f"darwin-{cpu}-{VERSION}.tgz" for cpu in ("arm64", "x64")}

    shutil.copy(rehearsal.public_key, rehearsal.portal.keys)
    succeeded(rehearsal.job("publish"))
    assert first.items() < rehearsal.uploads().items()
    return rehearsal


@pytest.mark.parametrize(
    "secret", ["NPM_TOKEN", "MAVEN_SIGNING_KEY", "MAVEN_SIGNING_PASSPHRASE", "MAVEN_PASSWORD", "IMAGE_PASSWORD"]
)
def test_the_check_refuses_a_wrong_secret(rehearsal, secret):
    assert secret in failures(rehearsal.job("check", **{secret: "wrong"}))["check"].splitlines()[-1]


def test_a_repeated_run_uploads_nothing(release):
    before = release.uploads(), len(release.portal.deployments)
    results = succeeded(release.job("publish"))
    assert [results[step].count("is published already") for step in ("pypi", "npm", "maven")] == [4, 5, 1]
    assert (release.uploads(), len(release.portal.deployments)) == before


def test_other_content_under_a_published_name_is_refused(release):
    wheel = min((release.pypi.directory / "packages").iterdir())
    wheel.write_bytes(b"another build")
    try:
        assert "release a new version" in failures(release.job("publish", only="pypi"))["pypi"]
    finally:
        shutil.copy(release.dist / wheel.name, wheel)


def test_pip(release, tmp_path):
    run(sys.executable, "-m", "venv", tmp_path)
    index = ["--no-cache-dir", "--disable-pip-version-check", "--index-url", f"{release.pypi.url}/simple/"]
    run(tmp_path / "bin/pip", "--isolated", "install", *index, "klamm", PIP_CONFIG_FILE=os.devnull)
    program = f"""import klamm, subprocess
with klamm.Broker(topics=["orders"]) as kafka:
    subprocess.run(["sh", "-c", {ROUND_TRIP!r}, kafka.bootstrap_servers], check=True)"""
    assert run(tmp_path / "bin/python", "-c", program, cwd=tmp_path) == "hello\n"
    shown = run(tmp_path / "bin/pip", "show", "--verbose", "klamm")
    assert URL in shown and SETTINGS["OWNER_NAME"] in shown


def test_npm(release, tmp_path):
    (tmp_path / "package.json").write_text("{}")
    options = [f"--registry={release.npm.url}", f"--cache={tmp_path / 'cache'}", f"--userconfig={tmp_path / 'npmrc'}"]
    run("npm", "install", "--save-dev", "--no-audit", *options, "klamm", cwd=tmp_path)
    program = f"""require('klamm').startKafka({{ topics: ['orders'] }}).then((kafka) => {{
      const {{ execFileSync }} = require('child_process')
      execFileSync('sh', ['-c', {ROUND_TRIP!r}, kafka.bootstrapServers], {{ stdio: 'inherit' }})
      return kafka.stop()
    }})"""
    assert run("node", "--eval", program, cwd=tmp_path) == "hello\n"
    (installed,) = (tmp_path / "node_modules/@klamm").iterdir()
    assert json.loads((installed / "package.json").read_text())["repository"]["url"] == f"git+{URL}.git"


@pytest.fixture
def consumer(tmp_path):
    return shutil.copytree(Path(__file__).with_name("consumer"), tmp_path / "orders")


def test_maven(release, consumer, tmp_path):
    dependency = f"<groupId>{GROUP}</groupId><artifactId>klamm-spring</artifactId><version>{VERSION}</version>"
    checked = "<releases><checksumPolicy>fail</checksumPolicy></releases>"
    repository = f"<repository><id>rehearsal</id><url>{release.portal.repository.as_uri()}</url>{checked}</repository>"
    pom = (consumer / "pom.xml").read_text()
    pom = pom.replace("<!-- klamm -->", f"<dependency>{dependency}<scope>test</scope></dependency>")
    (consumer / "pom.xml").write_text(pom.replace("<build>", f"<repositories>{repository}</repositories><build>"))
    options = [f"-Dmaven.repo.local={tmp_path / 'cache'}", "-DargLine=-XX:TieredStopAtLevel=1"]
    assert "the record came back" in run("mvn", "--batch-mode", "--quiet", *options, "test", cwd=consumer)
    downloaded = {file.name for file in (tmp_path / "cache").rglob("klamm*.jar")}
    assert downloaded == {f"klamm-{VERSION}.jar", f"klamm-spring-{VERSION}.jar", f"klamm-program-{VERSION}-{OWN}.jar"}
    as_mac = "-XX:TieredStopAtLevel=1 -Dos.name=Mac -Dos.arch=aarch64"
    run("mvn", "--batch-mode", *options, "-DskipTests", "surefire:test", cwd=consumer, MAVEN_OPTS=as_mac)
    added = {file.name for file in (tmp_path / "cache").rglob("klamm*.jar")} - downloaded
    assert added == {f"klamm-program-{VERSION}-macos-aarch64.jar"}


def test_gradle(release, consumer, tmp_path):
    options = ["--no-daemon", "--gradle-user-home", tmp_path / "cache", "-Dorg.gradle.jvmargs=-XX:TieredStopAtLevel=1"]
    properties = [f"-Prepository={release.portal.repository.as_uri()}", f"-Pklamm={GROUP}:klamm-spring:{VERSION}"]
    # The JDK that Maven uses, in place of the one that comes with conda's Gradle.
    java = str(Path(shutil.which("javac")).resolve().parents[1])
    assert "the record came back" in run("gradle", *options, *properties, "test", cwd=consumer, JAVA_HOME=java)


def test_the_jars_have_their_parts(release):
    def names(file):
        (path,) = release.portal.repository.rglob(file)
        return set(zipfile.ZipFile(path).namelist())

    assert "dev/klamm/Klamm.java" in names(f"klamm-{VERSION}-sources.jar")
    assert "dev/klamm/Klamm.html" in names(f"klamm-{VERSION}-javadoc.jar")
    assert not any(name.endswith("/klamm") for name in names(f"klamm-{VERSION}.jar"))
    for name in HEADERS:
        assert {f"dev/klamm/{name}/klamm", "META-INF/THIRD-PARTY-NOTICES"} < names(f"klamm-program-*-{name}.jar")


def test_the_image(release, tmp_path):
    def podman(*arguments):
        storage = ["--root", tmp_path / "images", "--runroot", tmp_path / "run", "--storage-driver", "vfs"]
        return run("podman", *storage, *arguments, **release.containers)

    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    image = f"{release.image}:{VERSION}"
    podman("pull", "--creds", f"owner:{PASSWORD}", image)
    try:
        options = ["--detach", "--no-healthcheck", "--name", "kafka", "--publish", f"127.0.0.1:{port}:{port}"]
        podman("run", *options, image, "--listen", f"0.0.0.0:{port}", "--advertise", f"127.0.0.1:{port}")
        eventually(lambda: "klamm ready" in podman("logs", "kafka"), "the container")
        assert run("sh", "-c", ROUND_TRIP, f"127.0.0.1:{port}") == "hello\n"
    finally:
        podman("rm", "--force", "--volumes", "--time", "0", "kafka")
