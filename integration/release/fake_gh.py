"""Stands in for `gh release`. GITHUB_DIRECTORY has releases.json, and a folder with the files of each release.

The upload of the file that FAIL_UPLOAD names fails, after the earlier file was deleted as by `--clobber`.
"""

import argparse
import json
import os
import shutil
import sys
from pathlib import Path

parser = argparse.ArgumentParser()
parser.add_argument("command", choices=["release"])
parser.add_argument("verb", choices=["list", "create", "view", "download", "upload", "edit"])
parser.add_argument("operands", nargs="*")
for option in ("--json", "--jq", "--limit", "--title", "--dir"):
    parser.add_argument(option)
for flag in ("draft", "prerelease", "latest", "verify-tag", "generate-notes", "clobber"):
    parser.add_argument(f"--{flag}", nargs="?", const="true", choices=["true", "false"])
for flag in ("exclude-drafts", "exclude-pre-releases"):
    parser.add_argument(f"--{flag}", action="store_true")
arguments = parser.parse_args()

root = Path(os.environ["GITHUB_DIRECTORY"])
releases = json.loads((root / "releases.json").read_text())
tag, *files = arguments.operands or [""]
if arguments.verb == "list":
    for name, one in releases.items():
        if not ((arguments.exclude_drafts and one["draft"]) or (arguments.exclude_pre_releases and one["prerelease"])):
            print(name)
elif arguments.verb == "create":
    (root / tag).mkdir()
    releases[tag] = {"draft": arguments.draft == "true", "prerelease": False, "latest": False}
elif arguments.verb == "view":
    print(*(file.name for file in (root / tag).iterdir()), sep="\n")
elif arguments.verb == "download":
    shutil.copytree(root / tag, arguments.dir, copy_function=shutil.copyfile, dirs_exist_ok=True)
elif arguments.verb == "upload":
    for file in map(Path, files):
        if arguments.clobber:
            (root / tag / file.name).unlink(missing_ok=True)
        if file.name == os.environ.get("FAIL_UPLOAD") or (root / tag / file.name).exists():
            sys.exit(f"cannot upload {file.name}")
        shutil.copyfile(file, root / tag / file.name)
else:
    releases[tag] = {key: getattr(arguments, key) == "true" for key in releases[tag]}
(root / "releases.json").write_text(json.dumps(releases))
