"""Writes the commands that messages suggest, so that they work when pasted into a shell."""

from __future__ import annotations

import os
import shlex
import shutil
import sys


def shell_command(program: str, *arguments: str) -> str:
    """Return a quoted command line, with the program's directory if the shell would not find it."""
    # pipx and `uv tool` install supervisord beside our Python, but do not put it on the PATH.
    if not shutil.which(program):
        program = shutil.which(program, path=os.path.dirname(sys.executable)) or program

    return shlex.join([program, *arguments])
