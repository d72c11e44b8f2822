"""Uploads a release to a registry, or only tries its credentials: publish.py check|upload pypi|npm|maven

release.sh calls this with the settings and secrets in the environment. These registries never replace a version, so an
upload first asks what they have, and adds the rest.
"""

import base64
import hashlib
import json
import os
import re
import subprocess
import sys
import tarfile
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from pathlib import Path
from typing import Any, NamedTuple

import maven_bundle

VERSION = os.environ["VERSION"]
DIST = Path(os.environ["DIST"])
WORK = Path(os.environ["WORK"])
PORTAL_MINUTES = 60


class Refused(Exception):
    """The message has the cause and the fix."""


class Unavailable(Refused):
    """A request that may succeed later."""


def address(setting: str, path: str = "") -> str:
    return f"{os.environ[setting].rstrip('/')}/{path}"


def request(url: str, headers: dict[str, str], body: bytes | None = None, denied: str = "check the URL") -> str | None:
    """Returns the answer to a GET, or to a POST if there is a body. None stands for 404."""
    message = urllib.request.Request(url, body)
    for name, value in headers.items():
        message.add_unredirected_header(name, value)
    try:
        with urllib.request.urlopen(message, timeout=600) as response:
            return str(response.read().decode())
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        answer = f"{url} answered {error.code} ({error.read().decode(errors='replace').strip()[:500]})"
        if error.code in (401, 403):
            raise Refused(f"{answer}: {denied}.") from None
        raise (Unavailable if error.code >= 500 else Refused)(f"{answer}: repeat this step.") from None
    except OSError as error:
        raise Unavailable(f"cannot reach {url} ({error}): repeat this step.") from None


def run(command: list[str], failure: str, **variables: str) -> None:
    if subprocess.run(command, cwd=WORK, env=os.environ | variables, check=False).returncode:
        raise Refused(failure)


def missing(digests: dict[Path, str], published: dict[Path, str]) -> list[Path]:
    """Returns the files that a registry lacks. Refuses if it has other content under the name of one."""
    for file, digest in published.items():
        if digest != digests[file]:
            raise Refused(f"the registry has another {file.name}, and never replaces it: release a new version.")
        print(f"{file.name} is published already.")
    return [file for file in digests if file not in published]


def pypi_files() -> dict[str, str]:
    """Returns the SHA-256 of each published file."""
    page = request(address("PYPI_INDEX_URL", "klamm/"), {"Accept": "text/html"}) or ""
    return dict(re.findall(r"([^/\"]+\.whl)#sha256=(\w+)", page))


def check_pypi() -> None:
    # PyPI has no request that tries a token.
    pypi_files()


def upload_pypi() -> None:
    wheels = {file: hashlib.sha256(file.read_bytes()).hexdigest() for file in sorted(DIST.glob("*.whl"))}
    if not wheels:
        raise Refused(f"{DIST} has no wheel: run the step `build` for each platform.")
    published = pypi_files()
    upload = ["twine", "upload", "--non-interactive", "--disable-progress-bar", "--username", "__token__"]
    for wheel in missing(wheels, {file: published[file.name] for file in wheels if file.name in published}):
        run(
            [*upload, "--repository-url", os.environ["PYPI_UPLOAD_URL"], str(wheel)],
            f"{wheel.name} was not uploaded, see above. Check PYPI_TOKEN, and repeat this step.",
            TWINE_PASSWORD=os.environ["PYPI_TOKEN"],
        )


def npm(arguments: list[str], failure: str) -> None:
    """Runs npm with a configuration of its own, as the user's may send the scope to another registry."""
    registry, configuration = address("NPM_REGISTRY_URL"), WORK / "npmrc"
    token = f"{registry.partition(':')[2]}:_authToken=${{NPM_TOKEN}}\n"
    configuration.write_text(token if os.environ.get("NPM_TOKEN") else "")
    options = [f"--userconfig={configuration}", f"--registry={registry}", f"--@klamm:registry={registry}"]
    run(["npm", *arguments, *options, "--no-update-notifier"], failure)


def check_npm() -> None:
    if os.environ.get("NPM_TOKEN"):
        npm(["whoami"], "npm does not accept NPM_TOKEN, see above. Tokens expire: create another.")


class Tarball(NamedTuple):
    """An npm package, and what the registry has under its name."""

    name: str
    registered: dict[str, Any]

    @staticmethod
    def look_up(file: Path) -> Tarball:
        with tarfile.open(file) as archive:
            name = json.load(archive.extractfile("package/package.json") or sys.exit(f"{file} is no package"))["name"]
        answer = request(address("NPM_REGISTRY_URL", name.replace("/", "%2f")), {"Accept": "application/json"})
        return Tarball(name, json.loads(answer or "{}"))


def npm_tag(version: str, latest: str) -> str:
    """Only the highest version that is no pre-release is what `npm install klamm` selects."""

    def numbers(text: str) -> list[int]:
        return [int(part) for part in text.split(".")]

    if "-" in version:
        return "next"
    return "backport" if "-" not in latest and numbers(latest) > numbers(version) else "latest"


def upload_npm() -> None:
    # `klamm` comes last: npm would silently install it without a program that is not there yet.
    files = [*sorted(DIST.glob(f"klamm-*-*-{VERSION}.tgz")), DIST / f"klamm-{VERSION}.tgz"]
    packages = {file: Tarball.look_up(file) for file in files}
    digests = {
        file: f"sha512-{base64.b64encode(hashlib.sha512(file.read_bytes()).digest()).decode()}" for file in files
    }
    published = {
        file: package.registered["versions"][VERSION]["dist"].get("integrity", "")
        for file, package in packages.items()
        if VERSION in package.registered.get("versions", {})
    }
    for file in missing(digests, published):
        name, registered = packages[file]
        tag = npm_tag(VERSION, registered.get("dist-tags", {}).get("latest", "0.0.0"))
        npm(
            ["publish", str(file), "--access=public", f"--tag={tag}"],
            f"{name} was not uploaded, see above. Check NPM_TOKEN or the trusted publisher, and repeat this step; "
            "in a terminal, if npm asks for a second factor (EOTP).",
        )


def portal(operation: str, query: dict[str, str], body: bytes | None = None, content_type: str = "text/plain") -> str:
    """Calls the Publisher API: https://central.sonatype.org/publish/publish-portal-api/"""
    token = base64.b64encode(f"{os.environ['MAVEN_USERNAME']}:{os.environ['MAVEN_PASSWORD']}".encode()).decode()
    url = address("MAVEN_PORTAL_URL", f"api/v1/publisher/{operation}?{urllib.parse.urlencode(query)}")
    headers = {"Authorization": f"Bearer {token}"} | ({"Content-Type": content_type} if body else {})
    answer = request(url, headers, body, "check MAVEN_USERNAME and MAVEN_PASSWORD, the parts of a user token")
    if answer is None:
        raise Unavailable(f"{url} answered 404: check MAVEN_PORTAL_URL, and repeat this step.")
    return answer


def is_on_central() -> bool:
    # A bundle is published as a whole, so one artifact stands for all.
    query = {"namespace": os.environ["MAVEN_GROUP"], "name": "klamm", "version": VERSION}
    return bool(json.loads(portal("published", query))["published"])


def check_maven() -> None:
    with maven_bundle.signer() as sign:
        sign(b"")
    is_on_central()


def upload_maven() -> None:
    if is_on_central():
        print(f"{os.environ['MAVEN_GROUP']}:klamm:{VERSION} is published already.")
        return
    boundary, name = uuid.uuid4().hex, f"klamm-{VERSION}"
    head = (
        f'--{boundary}\r\nContent-Disposition: form-data; name="bundle"; filename="{name}.zip"\r\n'
        "Content-Type: application/octet-stream\r\n\r\n"
    )
    form = head.encode() + maven_bundle.build(DIST, WORK) + f"\r\n--{boundary}--\r\n".encode()
    query = {"name": name, "publishingType": "AUTOMATIC"}
    wait_for_deployment(portal("upload", query, form, f"multipart/form-data; boundary={boundary}").strip())


def wait_for_deployment(deployment: str) -> None:
    deadline, pause = time.monotonic() + 60 * PORTAL_MINUTES, 0.1
    while time.monotonic() < deadline:
        time.sleep(pause)
        pause = min(2 * pause, 30)
        try:
            status = json.loads(portal("status", {"id": deployment}, b""))
        except Unavailable as error:
            print(f"Still waiting, although {error}")
            continue
        print(f"The deployment {deployment} is {status['deploymentState']}.")
        if status["deploymentState"] == "PUBLISHED":
            return
        if status["deploymentState"] == "FAILED":
            errors = json.dumps(status.get("errors"))
            raise Refused(f"the Central Portal published nothing: {errors}. Correct that, and repeat this step.")
    raise Refused(
        f"the deployment {deployment} is not published after {PORTAL_MINUTES} minutes. "
        "Repeat this step when the Central Portal shows it as published or failed."
    )


ACTIONS = {
    "check pypi": check_pypi,
    "check npm": check_npm,
    "check maven": check_maven,
    "upload pypi": upload_pypi,
    "upload npm": upload_npm,
    "upload maven": upload_maven,
}

if __name__ == "__main__":
    try:
        ACTIONS.get(" ".join(sys.argv[1:]), lambda: sys.exit(__doc__))()
    except Refused as refusal:
        sys.exit(f"publish.py: {refusal}")
