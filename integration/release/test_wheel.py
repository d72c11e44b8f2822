"""The platform tags of the wheel."""

import os
import subprocess
import sys

import pytest
from common import ROOT

PORTABLE = "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64"


@pytest.mark.parametrize(("linking", "tags"), [("-static-pie", PORTABLE), ("-pie", "linux_x86_64")])
def test_only_a_static_program_gets_portable_tags(tmp_path, linking, tags):
    program = tmp_path / "klamm"
    subprocess.run(["cc", "-fPIE", linking, "-xc", "-", "-o", program], input=b"int main(void) {}", check=True)
    build = "import backend, sys; backend.build_wheel(sys.argv[1], {'platform': 'linux-x86_64'})"
    environment = os.environ | {"KLAMM_BIN": str(program)}
    subprocess.run([sys.executable, "-Bc", build, tmp_path], cwd=ROOT / "packages/python", env=environment, check=True)
    assert [wheel.stem.split("-")[-1] for wheel in tmp_path.glob("*.whl")] == [tags]
