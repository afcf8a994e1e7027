"""Simulates another local user, who changes files between two system calls of a root process."""

from __future__ import annotations

import os
import pwd
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

NOBODY = pwd.getpwnam("nobody")

#: The intruder's script, and the number of calls to skip first.
_plans: list[tuple[str, int]] = []
#: Whether Python tells us of its calls: it cannot be asked to stop that.
_hooked: list[bool] = []


def run_as_nobody(script: str) -> None:
    """Run a shell script as the user `nobody`. Its commands may fail for lack of permission."""
    subprocess.run(
        ["sh", "-c", script],
        user=NOBODY.pw_uid,
        group=NOBODY.pw_gid,
        extra_groups=[],
        cwd="/",
        stderr=subprocess.DEVNULL,
        check=False,
    )


@contextmanager
def between_calls(script: str, passed: int = 0) -> Iterator[None]:
    """Run `script` as the user `nobody` before each of our calls that takes a file name.

    Args:
        passed: the number of calls to skip first.
    """
    if not _hooked:
        _hooked.append(True)
        sys.addaudithook(_before_call)
    _plans.append((script, passed))
    try:
        yield
    finally:
        _plans.clear()


def _before_call(event: str, _arguments: object) -> None:
    if _plans and (event == "open" or event.startswith(("os.", "socket.bind", "shutil."))):
        script, passed = _plans.pop()  # the intruder's own calls must not trigger the hook
        if passed <= 0:
            run_as_nobody(script)
        _plans.append((script, passed - 1))


@contextmanager
def common_directory() -> Iterator[Path]:
    """Yield a world-writable directory with the sticky bit, like /tmp."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o1777)
        yield Path(name)


#: Becomes that user, once it has read what only we may read.
_BECOME: Final = """
import encodings.idna, os, socket, sys, zmq
port, count, uid = map(int, sys.argv[1:])
os.setgroups([])
os.setgid(uid)
os.setuid(uid)
"""
#: Opens the given number of connections to a port, and sends nothing.
SILENTLY: Final = "held = [socket.create_connection(('127.0.0.1', port)) for _ in range(count)]\n"
_UNTIL_TOLD: Final = "print(count, flush=True)\nsys.stdin.read()\nos._exit(0)\n"


@contextmanager
def connected_as_nobody(port: int, count: int = 1, program: str = SILENTLY) -> Iterator[None]:
    """Hold connections to a local port as the user `nobody`.

    Args:
        program: Python code that makes `count` connections to `port`.
    """
    words = [sys.executable, "-c", f"{_BECOME}{program}{_UNTIL_TOLD}"]
    numbers = [str(number) for number in (port, count, NOBODY.pw_uid)]
    with subprocess.Popen(
        [*words, *numbers], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdin is not None
        assert process.stdout is not None
        assert process.stdout.readline(), "it could not connect"
        try:
            yield
        finally:
            process.stdin.close()
