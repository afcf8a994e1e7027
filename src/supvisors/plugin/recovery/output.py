"""Connects the output of an adopted process to its logs again.

A pipe outlives its reader for as long as a process has the other end. Opening that end in /proc
for reading creates a new read end.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from contextlib import suppress

from supervisor import events
from supervisor.dispatchers import POutputDispatcher
from supervisor.process import Subprocess

from supvisors.supervision.pid_table import PidEntry
from supvisors.supervision.process_tree import ProcessTree

_EVENT_TYPES = {
    "stdout": events.ProcessCommunicationStdoutEvent,
    "stderr": events.ProcessCommunicationStderrEvent,
}


def reconnect(
    process: Subprocess, entry: PidEntry, channel: str, scan: Callable[[], ProcessTree]
) -> None:
    """Let Supervisor read one output channel of an adopted process, if it has a pipe.

    Raises:
        OSError: the pipe or the log cannot be opened.
    """
    inode = entry.pipe_of(channel)
    if not inode:
        return

    fd = _open_pipe(inode, _writers(entry.pid, inode, scan))
    try:
        process.dispatchers[fd] = POutputDispatcher(process, _EVENT_TYPES[channel], fd)
    except BaseException:
        os.close(fd)  # the program would block on a pipe that is open but never read
        raise
    process.pipes[channel] = fd


def _writers(main_pid: int, inode: int, scan: Callable[[], ProcessTree]) -> Iterator[int]:
    yield main_pid
    # After `exec > >(tee file)` in a wrapper script, only a child has supervisord's pipe.
    yield from scan().attached_to([inode])


def _open_pipe(inode: int, pids: Iterator[int]) -> int:
    """Return a new read end of a pipe that one of these processes has as an output stream."""
    name = f"pipe:[{inode}]"
    for path in (f"/proc/{pid}/fd/{number}" for pid in pids for number in (1, 2)):
        with suppress(FileNotFoundError, ProcessLookupError):
            if os.readlink(path) != name:
                continue

            # The program may replace its stream at this moment. O_PATH opens no file or device.
            handle = os.open(path, os.O_PATH)
            try:
                if os.readlink(f"/proc/self/fd/{handle}") == name:
                    return os.open(f"/proc/self/fd/{handle}", os.O_RDONLY | os.O_NONBLOCK)
            finally:
                os.close(handle)
    raise OSError(errno.EPIPE, "the program has closed or replaced that stream")
