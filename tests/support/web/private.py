"""An installation of Python, Supvisors and its libraries that only root can read."""

from __future__ import annotations

import shlex
import sys
import sysconfig
from pathlib import Path

import supvisors

#: Runs the HTTP server, and reports each file of the installation that it opens without root. The
#: caller may hide that error, as a library does that falls back to a default.
_LAUNCHER = """
import os, runpy, sys

def report(event, arguments):
    if event == "open" and os.getuid() and str(arguments[0]).startswith(sys.prefix):
        print("Traceback: opened without root:", arguments[0], flush=True)

sys.addaudithook(report)
runpy.run_module("supvisors.web", run_name="__main__")
"""


def private_python(directory: Path, *other_paths: Path) -> list[str]:
    """Return the command of a Python that reaches all its files through a private directory."""
    home = directory / "private"
    home.mkdir(mode=0o700)
    (home / sys.platlibdir).symlink_to(Path(sysconfig.get_path("stdlib")).parent)
    (home / "libraries").symlink_to(sysconfig.get_path("purelib"))
    (home / "source").symlink_to(Path(supvisors.__file__).parent.parent)

    path = ":".join(map(str, (home / "source", home / "libraries", *other_paths)))
    return ["env", f"PYTHONHOME={home}", f"PYTHONPATH={path}", sys.executable, "-SP"]


def private_http_program(directory: Path) -> str:
    """Return a section that runs the HTTP server from such an installation."""
    launcher = directory / "launcher.py"
    launcher.write_text(_LAUNCHER)
    command = shlex.join([*private_python(directory), str(launcher)])
    return f"\n[program:supvisors_http]\ncommand = {command}\nredirect_stderr = true\n"
