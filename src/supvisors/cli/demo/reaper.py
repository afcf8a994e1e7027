"""Stops the processes of a demo and removes its files, even if the demo itself was killed.

Every process of the demo inherits the environment variable `MARK`, and is found by it. This
includes processes that are suspended, orphaned or have only just started.
"""

from __future__ import annotations

import os
import shutil
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

#: The environment variable that holds the directory of the process's host.
MARK: Final = "SUPVISORS_DEMO"
#: How long the supervisords may take to shut down before all processes are killed.
SHUTDOWN_TIMEOUT_S: Final = 1.5
POLL_S: Final = 0.03


def marked(directory: Path) -> list[int]:
    """Return the PIDs of demo processes whose `MARK` variable names a path within `directory`."""
    name = f"{MARK}=".encode()
    found = []
    for environ in Path("/proc").glob("[0-9]*/environ"):
        try:
            values = [v for v in environ.read_bytes().split(b"\0") if v.startswith(name)]
        except OSError:
            continue  # the process has exited, or belongs to another user
        if any(Path(os.fsdecode(v[len(name) :])).is_relative_to(directory) for v in values):
            found.append(int(environ.parent.name))
    return found


def kill(directory: Path) -> None:
    """Kill all processes of the hosts in a directory, including any that start meanwhile."""
    while pids := marked(directory):
        send(signal.SIGKILL, pids)
        time.sleep(POLL_S)


def shut_down(directory: Path) -> None:
    """Shut down the hosts in a directory, and kill what remains after `SHUTDOWN_TIMEOUT_S`."""
    pids = marked(directory)
    send(signal.SIGCONT, pids)
    # Each supervisord is a session leader. It stops its own programs.
    send(signal.SIGTERM, [pid for pid in pids if _is_session_leader(pid)])
    deadline_s = time.monotonic() + SHUTDOWN_TIMEOUT_S
    while marked(directory) and time.monotonic() < deadline_s:
        time.sleep(POLL_S)
    kill(directory)


def _is_session_leader(pid: int) -> bool:
    try:
        return os.getsid(pid) == pid
    except ProcessLookupError:
        return False


def send(number: signal.Signals, pids: list[int]) -> None:
    """Send a signal to processes, ignoring those that have exited."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def main() -> None:
    """Wait until the demo closes standard input, then stop its processes and remove its files."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    sys.stdin.buffer.read()
    directory = Path(sys.argv[1])
    shut_down(directory)
    shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
