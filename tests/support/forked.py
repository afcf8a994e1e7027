"""Run a command-line program in its own process without importing its modules again.

Imports take most of the CPU time of a short `supvisors` or `supervisorctl` command, and the tests
run about a thousand of them. A fork server imports the modules once and forks for each command.
"""

from __future__ import annotations

import multiprocessing
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Mapping, Sequence
from multiprocessing import forkserver
from multiprocessing.connection import wait
from pathlib import Path

import pytest

from supvisors.cli.command_table import COMMANDS

_FORK_SERVER = multiprocessing.get_context("forkserver")
_FORK_SERVER.set_forkserver_preload(
    [
        __name__,
        "supervisor.supervisorctl",
        "supvisors.cli.application",
        *(f"supvisors.cli.{row.module}" for row in COMMANDS.values()),
    ]
)
# `Process.start` polls all other children, and a status that two threads read at once is lost.
_LOCK = threading.Lock()


def start_fork_server() -> None:
    """Start the server now, so that it does not inherit a later, temporary environment."""
    forkserver.ensure_running()


def run_forked(
    main: Callable[[], None],
    argv: Sequence[str],
    *,
    timeout_s: float,
    cwd: Path | None = None,
    stdin: str = "",
    environment: Mapping[str, str] = os.environ,
) -> subprocess.CompletedProcess[str]:
    """Call a console script's entry point in a forked process and capture its output.

    Variables that Python only reads at start-up, such as `PYTHONPATH`, have no effect, and
    `atexit` handlers do not run. Use `subprocess.run` to test those.

    Args:
        main: the entry point, a module-level function that sets the status with `sys.exit`.
        argv: the name of the script, followed by its arguments.

    Raises:
        subprocess.TimeoutExpired: the process did not exit in time and was killed.
    """
    with tempfile.TemporaryDirectory() as directory:
        streams = [Path(directory, name) for name in ("stdin", "stdout", "stderr")]
        streams[0].write_text(stdin)
        process = _FORK_SERVER.Process(
            target=_child, args=(main, argv, cwd or Path.cwd(), dict(environment), streams)
        )
        with _LOCK:
            process.start()
        has_exited = bool(wait([process.sentinel], timeout_s))
        with _LOCK:
            if not has_exited:
                process.kill()
            process.join()
            status = process.exitcode
            process.close()
        if status is None or not has_exited:
            raise subprocess.TimeoutExpired(argv, timeout_s)
        return subprocess.CompletedProcess(
            argv, status, streams[1].read_text(), streams[2].read_text()
        )


def run_pytest() -> None:
    """Run pytest as a target of `run_forked`, without changing the cache of the outer run."""
    sys.exit(pytest.main(["-p", "no:cacheprovider", *sys.argv[1:]]))


def _child(
    main: Callable[[], None],
    argv: Sequence[str],
    cwd: Path,
    environment: dict[str, str],
    streams: list[Path],
) -> None:
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(environment)
    for number, path in enumerate(streams):
        with path.open("w" if number else "r") as file:
            os.dup2(file.fileno(), number)
    # multiprocessing replaces stdin, and the fork server's stdout may be unbuffered.
    sys.stdin = os.fdopen(0, closefd=False)
    sys.stdout = os.fdopen(1, "w", closefd=False)
    sys.argv[:] = [str(Path(sys.executable).with_name(argv[0])), *argv[1:]]
    main()
