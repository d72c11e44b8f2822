"""Build backend (PEP 517) for a wheel that holds this package and the klamm program.

scripts/program-for-install.sh finds or builds the program. scripts/package-python.sh passes settings: `platform` is
that of the program (`linux-aarch64`), `notices` the file with the licenses of its third-party code, and `owner`,
`email` and `url` are those of scripts/release.conf.
"""

import base64
import functools
import hashlib
import platform
import struct
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PROJECT = tomllib.loads((HERE / "pyproject.toml").read_text(encoding="utf-8"))["project"]
# The start of a 64-bit, little-endian ELF file, and the type of the program header that names the dynamic loader.
ELF_MAGIC = b"\x7fELF\x02\x01"
PT_INTERP = 3


def _is_dynamic(program: bytes) -> bool:
    if not program.startswith(ELF_MAGIC):
        return False
    start, size, count = struct.unpack_from("<32xQ14xHH", program)
    return any(struct.unpack_from("<I", program, start + index * size) == (PT_INTERP,) for index in range(count))


def _platforms(given: str | None) -> str:
    own = f"{'macos' if sys.platform == 'darwin' else sys.platform}-{platform.machine()}"
    system, machine = (given or own).split("-")
    if system == "macos":
        # The releases are built with MACOSX_DEPLOYMENT_TARGET=11.0.
        return f"macosx_11_0_{machine.replace('aarch64', 'arm64')}"
    if system != "linux":
        sys.exit(f"klamm runs on Linux and macOS, not on {system}. On Windows, use WSL.")
    if _is_dynamic(_program()):
        # It needs the libraries of the system that built it, which no portable tag promises.
        return f"linux_{machine}"
    # The program is linked statically, so one file serves glibc and musl. PEP 425 sorts the tags.
    return f"manylinux2014_{machine}.manylinux_2_17_{machine}.musllinux_1_1_{machine}"


@functools.cache
def _program() -> bytes:
    script = ROOT / "scripts" / "program-for-install.sh"
    found = subprocess.run([script], stdout=subprocess.PIPE, text=True, check=False)
    if found.returncode:
        # The script has printed the reason, which a traceback would bury.
        sys.exit(found.returncode)
    return Path(found.stdout.rstrip("\n")).read_bytes()


def _version() -> str:
    """Returns the version as Python spells it: 0.2.0-rc.1 is 0.2.0rc1."""
    version: str = PROJECT["version"]
    release, _, pre_release = version.partition("-")
    return release + pre_release.replace("alpha", "a").replace("beta", "b").replace(".", "")


def _optional_metadata(settings: dict[str, str]) -> str:
    fields = [
        ("Author", settings.get("owner")),
        ("Author-email", settings.get("email")),
        ("Project-URL", settings.get("url") and f"Repository, {settings['url']}"),
        *(("Classifier", classifier) for classifier in PROJECT["classifiers"]),
    ]
    return "".join(f"{name}: {value}\n" for name, value in fields if value)


def build_wheel(
    wheel_directory: str, config_settings: dict[str, str] | None = None, metadata_directory: str | None = None
) -> str:
    """Writes the wheel into a directory and returns its file name."""
    settings = config_settings or {}
    name, version, platforms = PROJECT["name"], _version(), _platforms(settings.get("platform"))
    licenses = {"LICENSE": ROOT / "LICENSE"}
    if "notices" in settings:
        licenses["THIRD-PARTY-NOTICES"] = Path(settings["notices"])
    info = f"{name}-{version}.dist-info"
    metadata = (
        f"Metadata-Version: 2.4\nName: {name}\nVersion: {version}\nSummary: {PROJECT['description']}\n"
        f"Requires-Python: {PROJECT['requires-python']}\nLicense-Expression: {PROJECT['license']}\n"
        + "".join(f"License-File: {file}\n" for file in licenses)
        + _optional_metadata(settings)
        + "Description-Content-Type: text/markdown\n\n"
        + (HERE / "README.md").read_text(encoding="utf-8")
    )
    tags = "".join(f"Tag: py3-none-{tag}\n" for tag in platforms.split("."))
    files: list[tuple[str, bytes, int]] = [
        (str(path.relative_to(HERE / "src")), path.read_bytes(), 0o644)
        for path in sorted((HERE / "src").rglob("*"))
        if path.is_file() and "__pycache__" not in path.parts
    ]
    files += [
        # pip keeps the mode that the archive records.
        (f"{name}-{version}.data/scripts/klamm", _program(), 0o755),
        (f"{info}/METADATA", metadata.encode(), 0o644),
        (f"{info}/WHEEL", f"Wheel-Version: 1.0\nGenerator: klamm\nRoot-Is-Purelib: false\n{tags}".encode(), 0o644),
        (f"{info}/entry_points.txt", b"[pytest11]\nklamm = klamm.pytest_plugin\n", 0o644),
        *((f"{info}/licenses/{file}", path.read_bytes(), 0o644) for file, path in licenses.items()),
    ]
    record = "".join(f"{path},sha256={_digest(content)},{len(content)}\n" for path, content, _ in files)
    files.append((f"{info}/RECORD", f"{record}{info}/RECORD,,\n".encode(), 0o644))
    file_name = f"{name}-{version}-py3-none-{platforms}.whl"
    with zipfile.ZipFile(Path(wheel_directory) / file_name, "w") as archive:
        for path, content, mode in files:
            # A fixed date makes the wheel reproducible.
            entry = zipfile.ZipInfo(path, (1980, 1, 1, 0, 0, 0))
            entry.external_attr = (0o100000 | mode) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return file_name


def _digest(content: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()


def build_sdist(sdist_directory: str, config_settings: dict[str, str] | None = None) -> str:
    """Refuses, because the program is built from the whole repository."""
    raise NotImplementedError("klamm has no source distribution: install from a clone of the repository")
