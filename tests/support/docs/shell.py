"""Runs the shell blocks of the documentation for several hosts."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

NAMES = ("alpha", "beta")
BIN = Path(sys.executable).parent


def run(directory: Path, *command: str) -> tuple[int, str]:
    done = subprocess.run(
        command,
        cwd=directory,
        env={
            **os.environ,
            "PATH": f"{BIN}:{os.environ['PATH']}",
            "HOSTS": " ".join(NAMES),
            "ANSIBLE_HOME": str(directory / "ansible"),
            "ANSIBLE_LOCALHOST_WARNING": "false",
            "LC_ALL": "C.UTF-8",
        },
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr
