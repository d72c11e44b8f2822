"""Location of the klamm program."""

import os
import shutil
import site
import sysconfig
from pathlib import Path


def binary() -> Path:
    """Returns the program that KLAMM_BIN names, else the one installed with this package, else one on the PATH."""
    named = os.environ.get("KLAMM_BIN")
    if named:
        return Path(named)
    # The first is where `pip install --target` puts it.
    beside = Path(__file__).parent.parent / "bin"
    for directory in (beside, Path(sysconfig.get_path("scripts")), Path(site.getuserbase(), "bin")):
        installed = directory / "klamm"
        if installed.exists():
            return installed
    found = shutil.which("klamm")
    if found:
        return Path(found)
    raise FileNotFoundError(
        "the klamm program is missing: reinstall the package, or set KLAMM_BIN to a klamm program for this platform"
    )
