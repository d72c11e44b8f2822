"""Registries on loopback: pypiserver, verdaccio, docker-registry, and a stand-in for the Central Portal."""

import base64
import email.parser
import hashlib
import io
import json
import re
import subprocess
import sys
import threading
import urllib.parse
import urllib.request
import zipfile
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from xml.etree import ElementTree

import bcrypt
import yaml
from common import eventually, run

PASSWORD = "password of the rehearsal"
# https://central.sonatype.org/publish/requirements/
POM_FIELDS = (
    "groupId artifactId version name description url licenses/license/name licenses/license/url "
    "developers/developer/name developers/developer/email scm/connection scm/developerConnection scm/url"
)


def listening_port(process):
    found = re.search(rf"127\.0\.0\.1:(\d+) .*pid={process.pid},", run("ss", "--listening", "--tcp", "-np"))
    return found and int(found[1])


class Server:
    """A process that listens on a port of its own choice."""

    def __init__(self, directory, *command):
        self.directory = directory
        with open(directory / "log", "w") as log:
            self.process = subprocess.Popen(command, cwd=directory, stdout=log, stderr=log)
        eventually(lambda: self.process.poll() is not None or listening_port(self.process), command[0])
        assert self.process.poll() is None, (directory / "log").read_text()
        self.host = f"127.0.0.1:{listening_port(self.process)}"
        self.url = f"http://{self.host}"

    def close(self):
        self.process.kill()
        self.process.wait()


def pypiserver(directory):
    (directory / "packages").mkdir()
    digest = base64.b64encode(hashlib.sha1(PASSWORD.encode()).digest()).decode()
    (directory / "users").write_text(f"__token__:{{SHA}}{digest}\n")
    options = ["--interface", "127.0.0.1", "--port", "0", "--disable-fallback", "--passwords", "users"]
    return Server(directory, sys.executable, "-m", "pypiserver", "run", *options, "packages")


def verdaccio(directory):
    """Only `owner` may publish the packages for Linux, so that an upload by another user stops halfway."""
    rules = {"@klamm/linux-*": "owner", "**": "$authenticated"}
    configuration = {
        "storage": "storage",
        "auth": {"htpasswd": {"file": "users"}},
        "packages": {pattern: {"access": "$all", "publish": users} for pattern, users in rules.items()},
        "max_body_size": "500mb",
        "web": {"enable": False},
    }
    (directory / "config.yaml").write_text(yaml.safe_dump(configuration, sort_keys=False))
    return Server(directory, "verdaccio", "--config", "config.yaml", "--listen", "127.0.0.1:0")


def npm_token(server, user):
    body = json.dumps({"name": user, "password": PASSWORD}).encode()
    url = f"{server.url}/-/user/org.couchdb.user:{user}"
    request = urllib.request.Request(url, body, {"Content-Type": "application/json"}, method="PUT")
    with urllib.request.urlopen(request) as response:
        return json.load(response)["token"]


def docker_registry(directory):
    (directory / "users").write_bytes(b"owner:" + bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)))
    subject = ["-subj", "/CN=rehearsal", "-addext", "subjectAltName=IP:127.0.0.1"]
    (directory / "trusted").mkdir()
    run("openssl", "req", "-x509", "-nodes", *subject, "-keyout", "key", "-out", "trusted/ca.pem", cwd=directory)
    configuration = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(directory / "storage")}},
        "auth": {"htpasswd": {"realm": "rehearsal", "path": "users"}},
        "http": {"addr": "127.0.0.1:0", "tls": {"certificate": "trusted/ca.pem", "key": "key"}},
    }
    (directory / "config.yml").write_text(yaml.safe_dump(configuration))
    return Server(directory, "docker-registry", "serve", "config.yml")


class Portal(HTTPServer):
    """Checks a bundle against Central's documented requirements, and unpacks it into a Maven repository."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), PortalRequest)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.directory, self.repository, self.keys = directory, directory / "repository", directory / "keys.gpg"
        self.keys.touch()
        # For each deployment, the answers to the next requests for its status.
        self.deployments = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def deploy(self, bundle):
        staged = self.directory / str(len(self.deployments))
        zipfile.ZipFile(io.BytesIO(bundle)).extractall(staged)
        if errors := list(self.errors(staged)):
            last = [{"deploymentState": "FAILED", "errors": {"common": errors}}]
        else:
            staged.rename(self.repository)
            last = [{"deploymentState": state} for state in ("PUBLISHING", "PUBLISHED")]
        self.deployments.append([{"deploymentState": "VALIDATING"}, None, *last])
        return staged.name

    def errors(self, staged):
        if self.repository.exists():
            yield "the version exists"
        for file in (*staged.rglob("*.pom"), *staged.rglob("*.jar")):
            for algorithm in ("md5", "sha1"):
                if Path(f"{file}.{algorithm}").read_text() != hashlib.new(algorithm, file.read_bytes()).hexdigest():
                    yield f"wrong {algorithm} of {file.name}"
            verify = ["gpgv", "--homedir", self.directory, "--keyring", self.keys, f"{file}.asc", file]
            if subprocess.run(verify, capture_output=True).returncode:
                yield f"no public key fits the signature of {file.name}"
        for file in staged.rglob("*.pom"):
            pom = ElementTree.parse(file)
            fields = {path: pom.findtext("{*}" + path.replace("/", "/{*}")) for path in POM_FIELDS.split()}
            yield from (f"{file.name} lacks {path}" for path, text in fields.items() if not text)
            group, artifact, version = fields["groupId"], fields["artifactId"], fields["version"]
            if file != staged.joinpath(*group.split("."), artifact, version, f"{artifact}-{version}.pom"):
                yield f"{file.name} is in the wrong directory"
            for suffix in ("", "-sources", "-javadoc") if pom.findtext("{*}packaging") != "pom" else ():
                if not file.with_name(f"{file.stem}{suffix}.jar").exists():
                    yield f"{file.stem}{suffix}.jar is missing"


class PortalRequest(BaseHTTPRequestHandler):
    def answer(self):
        url = urllib.parse.urlparse(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers["Authorization"] != f"Bearer {base64.b64encode(f'owner:{PASSWORD}'.encode()).decode()}":
            return 401, "Invalid token"
        operation = f"{self.command} {url.path.removeprefix('/api/v1/publisher/')}"
        if operation == "GET published":
            path = self.server.repository.joinpath(*query["namespace"].split("."), query["name"], query["version"])
            return 200, json.dumps({"published": path.exists()})
        if operation == "POST upload" and query["publishingType"] == "AUTOMATIC":
            form = f"Content-Type: {self.headers['Content-Type']}\r\n\r\n".encode() + body
            (part,) = email.parser.BytesParser().parsebytes(form).get_payload()
            assert part.get_param("name", header="Content-Disposition") == "bundle"
            return 201, self.server.deploy(part.get_payload(decode=True))
        if operation == "POST status":
            status = self.server.deployments[int(query["id"])].pop(0)
            return (200, json.dumps(status)) if status else (502, "Bad gateway")
        return 404, ""

    def do_GET(self):
        status, text = self.answer()
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    do_POST = do_GET
