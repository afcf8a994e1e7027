"""Helpers that run the `supvisors` command, and configuration files to run it on."""

from __future__ import annotations

import os
import select
import subprocess
import sys
from pathlib import Path
from typing import Any

from supvisors.cli import main
from tests.support.forked import run_forked
from tests.support.live.harness import wait_for

#: The time limit for a command. It is generous, to allow for a busy machine.
TIMEOUT_S = 120.0
COMMAND = (sys.executable, "-m", "supvisors.cli")

SERVER = "[unix_http_server]\nfile = %(here)s/supervisor.sock\n"
SUPERVISORD = "[supervisord]\nlogfile = %(here)s/supervisord.log\nidentifier = alpha\n"
RPC = (
    "[rpcinterface:supvisors]\n"
    "supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface\n"
)
BASE = f"{SERVER}{SUPERVISORD}{RPC}"


def write(directory: Path, text: str, name: str = "supervisord.conf") -> Path:
    """Write a file; return its path."""
    path = directory / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


def run(
    *args: str | Path, cwd: Path | None = None, stdin: str = "", **environment: str
) -> subprocess.CompletedProcess[str]:
    """Run `supvisors` in a forked process and wait until it exits."""
    assert not any(name.startswith("PYTHON") for name in environment), "use run_in_new_interpreter"
    return run_forked(
        main,
        ["supvisors", *map(str, args)],
        timeout_s=TIMEOUT_S,
        cwd=cwd,
        stdin=stdin,
        environment={**_environment(), **environment},
    )


def run_in_new_interpreter(
    *args: str | Path, stdin: str = "", **environment: str
) -> subprocess.CompletedProcess[str]:
    """Run `python -m supvisors.cli` and wait until it exits, to test imports and start-up."""
    return subprocess.run(
        [*COMMAND, *map(str, args)],
        env={**_environment(), **environment},
        input=stdin,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def start(*args: str | Path, stdout: int = subprocess.PIPE) -> subprocess.Popen[Any]:
    """Start `supvisors`. The caller must terminate the process."""
    return subprocess.Popen(
        [*COMMAND, *map(str, args)],
        env=_environment(),
        stdin=subprocess.DEVNULL,
        stdout=stdout,
        stderr=subprocess.PIPE,
        text=True,
    )


def wait_until_full(pipe: int) -> None:
    """Wait until a pipe has no free page, given its reading end."""
    with open(f"/proc/self/fd/{pipe}", "wb") as writer:
        wait_for(lambda: not select.select([], [writer], [], 0)[1], timeout_s=TIMEOUT_S)


def check_one_line(done: subprocess.CompletedProcess[str], status: int, *words: str) -> None:
    """Assert that a command failed with one line on stderr that contains all of `words`."""
    assert done.returncode == status
    assert done.stdout == ""
    assert done.stderr.startswith("supvisors: ")
    assert done.stderr.count("\n") == 1
    for word in words:
        assert word in done.stderr


def _environment() -> dict[str, str]:
    """Return the environment without PYTHONUNBUFFERED, which would hide a missing flush."""
    return {name: value for name, value in os.environ.items() if name != "PYTHONUNBUFFERED"}


def completed(*words: str) -> list[str]:
    """Return the words that bash is offered for the last of the arguments."""
    done = run(
        _SUPVISORS_COMPLETE="bash_complete",
        COMP_WORDS="\n".join(("supvisors", *words)),
        COMP_CWORD=str(len(words)),
    )
    assert done.stderr == ""
    return [line.removeprefix("plain,") for line in done.stdout.split()]
