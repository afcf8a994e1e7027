"""The installation commands that Supvisors prints work. These tests download from PyPI."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import venv
from pathlib import Path

import pytest

from tests.support.cli.harness import BASE, write
from tests.support.tree import ROOT

pytestmark = pytest.mark.long("live-long")

CLASSIC = "supvisors==0.19.1"


def shell(command: str, *, check: bool = True) -> str:
    """Run a command that may ask for a confirmation, and return all its output."""
    done = subprocess.run(
        command,
        shell=True,
        input="y\n",
        cwd="/",
        env=os.environ | {"PIP_NO_COMPILE": "0", "PATH": os.defpath},  # pip inverts this option
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert done.returncode == 0 or not check, done.stdout
    return done.stdout


def printed_command(output: str) -> str:
    match = re.search(r'run "(.+)"', output)
    assert match, output
    return match[1]


@pytest.fixture(scope="module")
def scripts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The `bin` directory of an environment in which our wheel is installed without extras."""
    directory = tmp_path_factory.mktemp("install") / "venv"
    venv.create(directory, symlinks=True, with_pip=True)
    shell(f"cd {ROOT} && {sys.executable} -m hatchling build -t wheel -d {directory}")
    shell(f"{directory}/bin/pip install {directory}/*.whl")
    return directory / "bin"


def test_the_printed_fix_repairs_a_conflict_with_classic_supvisors(
    scripts: Path, tmp_path: Path
) -> None:
    check = f"{scripts}/supvisors check {write(tmp_path, BASE)}"
    reinstall = f"{scripts}/pip install --force-reinstall --no-deps {scripts.parent}/*.whl"
    for ours_last in (False, True):
        shell(f"{scripts}/pip install {CLASSIC}")
        if ours_last:
            shell(reinstall)
        output = shell(check, check=False)
        assert "classic Supvisors 0.19.1 is installed" in output
        assert "OK" not in output
        shell(printed_command(output))
        assert "OK" in shell(check)

    shell(f"{scripts}/pip install {CLASSIC} && {scripts}/pip uninstall supvisors")
    output = shell(check, check=False)
    assert "the installation is incomplete" in output
    shell(printed_command(output))
    assert "OK" in shell(check)


def test_the_printed_command_installs_an_extra_even_without_pip(scripts: Path) -> None:
    shell(f"{scripts}/python -m pip uninstall pip")
    shell(printed_command(shell(f"{scripts}/supvisors top", check=False)))
    output = shell(f"{scripts}/supvisors top --port 1", check=False)
    assert "Textual" not in output
    assert "terminal" in output
