"""Writes Supervisor configurations, and runs `supvisors init` on them."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.support.cli.harness import SERVER, run, write

PLAIN = f"{SERVER}[supervisord]\nlogfile = %(here)s/log\npidfile = %(here)s/pid\n"
INCLUDE = "[include]\nfiles = conf.d/*.conf\n"
PROGRAM = "[program:my--app]\ncommand = sleep 1000\n"


def debian_like(directory: Path) -> Path:
    write(directory, PROGRAM, "conf.d/app.conf")
    return write(directory, PLAIN + INCLUDE)


def snapshot(directory: Path) -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in directory.rglob("*")}


def init(conf: Path, *words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return run("init", "--yes", "-c", conf, *words, cwd=None, stdin="", **environment)
