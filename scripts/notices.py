"""Prints the licenses of the third-party code in the klamm program, for the packages to carry.

The crates are those that Cargo.lock lists below `klamm`, without the workspace's development dependencies. Their
license files, also those of bundled C libraries, come from Cargo's cache; `cargo fetch` adds missing crates.
"""

import os
import re
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
LICENSE_FILE = re.compile(r"(?i)/((un)?licen[cs]e|copying|copyright|notice)(?![^/]*\.(rs|toml|py|c|h|cc)$)[^/]*$")
# RocksDB and zstd offer the GPL as an alternative, which klamm does not choose.
ALTERNATIVES = ("/rocksdb/COPYING", "/range_tree/lib/COPYING.AGPLv3", "/range_tree/lib/COPYING.GPLv2", "/zstd/COPYING")
HEADER = """\
Third-party software in klamm

klamm is licensed under Apache-2.0. Its program contains:

- RocksDB (Apache-2.0, parts BSD-3-Clause), zstd (BSD-3-Clause) and mimalloc (MIT). Their licenses are below, with
  the crates librocksdb-sys, zstd-sys and libmimalloc-sys.
- SQLite (public domain) and htmx (0BSD).
- The Rust standard library (MIT OR Apache-2.0).
- On Linux, the GNU C Library (LGPL-2.1-or-later, https://www.gnu.org/software/libc/) and libstdc++
  (GPL-3.0-or-later WITH GCC-exception-3.1), linked statically. klamm's repository has all sources and the script
  that links them, so that the program can be linked with other versions of these libraries.
- The Rust crates below, unmodified. Some serve only the build or other platforms. The source code of each, also of
  those under MPL-2.0, is at https://crates.io/crates/NAME/VERSION.
"""


class Crate(NamedTuple):
    """A package of Cargo.lock."""

    name: str
    version: str


def runtime_dependencies() -> dict[str, set[str]]:
    """Returns the names of the normal dependencies of each package of the workspace that the program may contain."""
    found = {}
    for path in [ROOT / "Cargo.toml", *ROOT.glob("crates/*/Cargo.toml")]:
        manifest = path.read_text(encoding="utf-8")
        name = re.findall(r'^\[package\]\nname = "(.*)"', manifest, re.MULTILINE)[0]
        tables = re.findall(r"^\[(?:target\..*\.)?dependencies\]\n((?:(?!\[).*\n)*)", manifest, re.MULTILINE)
        found[name] = set(re.findall(r"^([\w-]+)", "".join(tables), re.MULTILINE))
    return found


def crates() -> list[Crate]:
    """Returns the third-party crates that `klamm` depends on."""
    locked: dict[Crate, list[str]] = {}
    for block in (ROOT / "Cargo.lock").read_text(encoding="utf-8").split("[[package]]")[1:]:
        fields = dict(re.findall(r'^(\w+) = "(.*)"$', block, re.MULTILINE))
        locked[Crate(fields["name"], fields["version"])] = re.findall(r'^ "(.*)",$', block, re.MULTILINE)
    members = runtime_dependencies()
    seen: set[Crate] = set()
    pending = ["klamm"]
    while pending:
        # A reference has a version only if the lock file has several.
        name, *version = pending.pop().split()
        crate = next(one for one in locked if one.name == name and version[:1] in ([], [one.version]))
        if crate not in seen:
            seen.add(crate)
            pending += [one for one in locked[crate] if name not in members or one.split()[0] in members[name]]
    return sorted(crate for crate in seen if crate.name not in members)


def archive_of(crate: Crate) -> Path | None:
    """Returns the crate's file in Cargo's cache."""
    home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    return next(home.glob(f"registry/cache/*/{crate.name}-{crate.version}.crate"), None)


def read(crate: Crate) -> tuple[str, dict[str, str]]:
    """Returns the crate's license expression with its authors, and its license files by path."""
    path = archive_of(crate)
    if path is None:
        sys.exit(f"notices.py: Cargo's cache has no {crate.name} {crate.version}: run 'cargo fetch --locked'.")
    manifest, files = "", {}
    with tarfile.open(path) as archive:
        for member in archive:
            is_manifest = member.name == f"{crate.name}-{crate.version}/Cargo.toml"
            wanted = is_manifest or (LICENSE_FILE.search(member.name) and not member.name.endswith(ALTERNATIVES))
            content = archive.extractfile(member) if wanted and member.isfile() else None
            if content is None:
                continue
            text = content.read().decode(errors="replace").replace("\r\n", "\n").strip("\n")
            if is_manifest:
                manifest = text
            else:
                files[member.name] = text
    expression = re.search(r'^license = "(.*)"$', manifest, re.MULTILINE)
    if not expression and not files:
        sys.exit(f"notices.py: {crate.name} {crate.version} names no license.")
    summary = expression[1] if expression else "see its license file"
    authors = re.search(r"^authors = \[([^\]]+)\]", manifest, re.MULTILINE)
    if authors and not files:
        summary += "; by " + ", ".join(re.findall(r'"(.*?)(?: <.*)?"', authors[1]))
    return summary, files


def notices() -> str:
    """Returns the list of crates, followed by each distinct license text."""
    needed = crates()
    if not all(map(archive_of, needed)):
        try:
            subprocess.run(["cargo", "fetch", "--locked", "--quiet"], cwd=ROOT, check=True, stdin=subprocess.DEVNULL)
        except (OSError, subprocess.CalledProcessError) as error:
            sys.exit(f"notices.py: cannot fetch the crates' licenses ({error}): install Rust from https://rustup.rs.")
    lines = [HEADER]
    paths_by_text: dict[str, list[str]] = {}
    for crate in needed:
        summary, files = read(crate)
        lines.append(f"{crate.name} {crate.version}: {summary}")
        for path, text in sorted(files.items()):
            paths_by_text.setdefault(text, []).append(path)
    for text, paths in paths_by_text.items():
        lines += ["", "=" * 80, *paths, "=" * 80, "", text]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    sys.stdout.buffer.write(notices().encode())
