"""Turns the jars of a release into a signed bundle for Maven Central: https://central.sonatype.org/publish/requirements/

The jar `klamm` of the GitHub release holds all programs. Here they move to `klamm-program`, which has a classifier for
each platform, and on which `klamm` depends.
"""

import contextlib
import hashlib
import io
import os
import re
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

JAVA = Path(__file__).resolve().parent.parent / "packages/java"
MODULES = {"klamm": JAVA, "klamm-spring": JAVA / "spring"}
PROGRAMS = "klamm-program"
PROGRAM_PATH = re.compile(r"dev/klamm/([^/]+-[^/]+)/")
NOTICES = "META-INF/THIRD-PARTY-NOTICES"
NAMESPACE = "http://maven.apache.org/POM/4.0.0"
# The JVM's names, by which Maven activates a profile.
SYSTEMS = {
    "linux-x86_64": {"name": "linux", "arch": "amd64"},
    "linux-aarch64": {"name": "linux", "arch": "aarch64"},
    "macos-x86_64": {"family": "mac", "arch": "x86_64"},
    "macos-aarch64": {"family": "mac", "arch": "aarch64"},
}

Files = dict[str, bytes]
Fields = dict[str, Any]


def run(command: list[str | Path], failure: str, given: bytes = b"") -> bytes:
    done = subprocess.run(command, input=given, capture_output=True, check=False)
    if done.returncode:
        sys.exit(f"{(done.stdout + done.stderr).decode(errors='replace')}maven_bundle.py: {failure}")
    return done.stdout


@contextlib.contextmanager
def signer() -> Iterator[Callable[[bytes], bytes]]:
    """Yields a function that returns a detached signature. The key enters no keyring of the user."""
    with tempfile.TemporaryDirectory() as home:
        passphrase = Path(home, "passphrase")
        passphrase.write_text(os.environ.get("MAVEN_SIGNING_PASSPHRASE", ""), encoding="utf-8")
        gpg: list[str | Path] = ["gpg", "--homedir", home, "--batch", "--pinentry-mode", "loopback"]
        gpg += ["--passphrase-file", passphrase]
        advice = "MAVEN_SIGNING_KEY must be the output of `gpg --armor --export-secret-keys`"
        try:
            run([*gpg, "--import"], f"cannot read the key: {advice}.", os.environ["MAVEN_SIGNING_KEY"].encode())
            failure = f"cannot sign: {advice}, unexpired, and MAVEN_SIGNING_PASSPHRASE its passphrase."
            yield lambda content: run([*gpg, "--armor", "--detach-sign"], failure, content)
        finally:
            run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"], "cannot stop gpg-agent.")


def archive(files: Files, compression: int = zipfile.ZIP_DEFLATED) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as output:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = (0o40755 if entry.is_dir() else 0o100644) << 16
            output.writestr(entry, data, compression)
    return content.getvalue()


def files_in(directory: Path) -> Files:
    paths = sorted(path for path in directory.rglob("*") if path.is_file())
    return {path.relative_to(directory).as_posix(): path.read_bytes() for path in paths}


def to_xml(fields: Fields) -> bytes:
    """Returns a POM. A list stands for repeated elements."""

    def add(parent: Element, children: Fields) -> None:
        for name, values in children.items():
            for value in values if isinstance(values, list) else [values]:
                child = ElementTree.SubElement(parent, name)
                if isinstance(value, dict):
                    add(child, value)
                else:
                    child.text = value

    project = Element("project", xmlns=NAMESPACE)
    add(project, {"modelVersion": "4.0.0"} | fields)
    ElementTree.indent(project)
    return bytes(ElementTree.tostring(project, encoding="UTF-8", xml_declaration=True))


def from_xml(element: Element) -> Any:
    if len(element) == 0:
        return element.text
    fields: Fields = {}
    for child in element:
        fields.setdefault(child.tag.rpartition("}")[2], []).append(from_xml(child))
    return {name: values if name == "dependency" or len(values) > 1 else values[0] for name, values in fields.items()}


def coordinates(artifact: str) -> Fields:
    return {"groupId": os.environ["MAVEN_GROUP"], "artifactId": artifact, "version": os.environ["VERSION"]}


def metadata(artifact: str, source: Fields) -> Fields:
    url = os.environ["REPOSITORY_URL"]
    clone = f"scm:git:{url}.git"
    return coordinates(artifact) | {
        "name": artifact,
        "description": source["description"],
        "url": url,
        "licenses": source["licenses"],
        "developers": {"developer": {"name": os.environ["OWNER_NAME"], "email": os.environ["OWNER_EMAIL"]}},
        "scm": {"connection": clone, "developerConnection": clone, "url": url, "tag": f"v{os.environ['VERSION']}"},
    }


def program_profiles(platforms: list[str]) -> Fields:
    """Maven downloads only the program of its platform. Gradle knows only the default profile, and so gets all."""

    def profile(name: str, activation: Fields, classifiers: list[str]) -> Fields:
        dependencies = [coordinates(PROGRAMS) | {"classifier": one, "scope": "runtime"} for one in classifiers]
        return {"id": name, "activation": activation, "dependencies": {"dependency": dependencies}}

    own = [profile(platform, {"os": SYSTEMS[platform]}, [platform]) for platform in platforms]
    return {"profiles": {"profile": [profile("all-platforms", {"activeByDefault": "true"}, platforms), *own]}}


def javadoc(artifact: str, source: Fields, jars: list[Path], work: Path) -> Files:
    work.mkdir()
    others = [one for one in source["dependencies"]["dependency"] if one["artifactId"] not in MODULES]
    project = coordinates("javadoc") | {"properties": source["properties"], "dependencies": {"dependency": others}}
    (work / "pom.xml").write_bytes(to_xml(project))
    goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"
    run(
        ["mvn", "--batch-mode", "--quiet", "--file", work, goal, f"-Dmdep.outputFile={work / 'classpath'}"],
        f"cannot download the dependencies of {artifact}: repeat this step.",
    )
    classpath = os.pathsep.join([(work / "classpath").read_text(), *map(str, jars)])
    options = ["-quiet", "-Xdoclint:none", "-notimestamp", "-encoding", "UTF-8", "-classpath", classpath]
    sources = sorted((MODULES[artifact] / "src/main/java").rglob("*.java"))
    run(["javadoc", *options, "-d", work / "html", *sources], f"cannot write the Javadoc of {artifact}, see above.")
    return files_in(work / "html")


def artifacts(dist: Path, work: Path) -> dict[str, Files]:
    """Returns the files of each artifact, by the end of their names."""
    jars = {artifact: dist / f"{artifact}-{os.environ['VERSION']}.jar" for artifact in MODULES}
    found = {}
    for artifact, directory in MODULES.items():
        source = from_xml(ElementTree.parse(directory / "pom.xml").getroot())
        with zipfile.ZipFile(jars[artifact]) as jar:
            # META-INF/maven has the POM of the build, whose group may be another.
            classes = {name: jar.read(name) for name in jar.namelist() if not name.startswith("META-INF/maven/")}
        pom = metadata(artifact, source)
        needed = [
            one | coordinates(one["artifactId"]) if one["artifactId"] in MODULES else one
            for one in source["dependencies"]["dependency"]
            if one.get("scope") not in ("provided", "test")
        ]
        if needed:
            pom["dependencies"] = {"dependency": needed}
        if artifact == "klamm":
            platforms = sorted({match[1] for name in classes if (match := PROGRAM_PATH.match(name))})
            pom |= program_profiles(platforms)
            found[PROGRAMS] = program_files(classes, platforms, source)
            classes = {name: data for name, data in classes.items() if name != NOTICES and not PROGRAM_PATH.match(name)}
        found[artifact] = {
            ".pom": to_xml(pom),
            ".jar": archive(classes),
            "-sources.jar": archive(files_in(directory / "src/main/java") | files_in(directory / "src/main/resources")),
            "-javadoc.jar": archive(javadoc(artifact, source, list(jars.values()), work / artifact)),
        }
    return found


def program_files(jar: Files, platforms: list[str], source: Fields) -> Files:
    """The packaging `pom` has no main jar, and so needs neither sources nor Javadoc."""
    description = {"description": "The klamm program, with a classifier for each platform", "packaging": "pom"}
    files = {".pom": to_xml(metadata(PROGRAMS, source) | description)}
    for platform in platforms:
        manifest = f"Manifest-Version: 1.0\nAutomatic-Module-Name: dev.klamm.program.{platform.replace('-', '.')}\n"
        content = {name: jar[name] for name in ("META-INF/LICENSE", NOTICES, f"dev/klamm/{platform}/klamm")}
        files[f"-{platform}.jar"] = archive({"META-INF/MANIFEST.MF": manifest.encode()} | content)
    return files


def build(dist: Path, work: Path) -> bytes:
    """Returns a zip file in the layout of a Maven repository."""
    group, version = os.environ["MAVEN_GROUP"].replace(".", "/"), os.environ["VERSION"]
    bundle: Files = {}
    with signer() as sign:
        for artifact, files in artifacts(dist, work).items():
            for ending, content in files.items():
                path = f"{group}/{artifact}/{version}/{artifact}-{version}{ending}"
                bundle |= {path: content, f"{path}.asc": sign(content)}
                bundle |= {
                    f"{path}.{name}": hashlib.new(name, content).hexdigest().encode() for name in ("md5", "sha1")
                }
    return archive(bundle, zipfile.ZIP_STORED)
