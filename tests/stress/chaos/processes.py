"""Tracks the operating-system processes of `program.py`, with or without a supervisord."""

from __future__ import annotations

import ctypes
import math
import os
import select
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Final

from tests.stress.chaos.program import LOG_NAME

#: Between two reads of the logs. The exit of a process wakes the monitor at once.
POLL_S: Final = 0.05


class Exit(StrEnum):
    """How a process exited. All but KILLED are logged by the process itself."""

    TERMINATED = "terminated"
    COMPLETED = "completed"
    FAILED = "failed"
    KILLED = "killed"


@dataclass(frozen=True)
class Process:
    """One process, with monotonic times.

    Attributes:
        arguments: those that were added to its configured command line.
    """

    host: str
    program: str
    pid: int
    start_s: float
    end_s: float = math.inf
    exit: Exit | None = None
    arguments: tuple[str, ...] = ()


class ProcessMonitor:
    """Reads the logs of the programs, and detects through a pidfd when one is killed.

    Args:
        directories: the directory of each host.
    """

    def __init__(self, directories: Mapping[str, Path]) -> None:
        self._directories = directories
        self._offsets = dict.fromkeys(directories, 0)
        self._processes: list[Process] = []
        self._index_by_pid: dict[int, int] = {}
        self._index_by_fd: dict[int, int] = {}
        self._poll = select.poll()
        self._lock = threading.Lock()
        self._is_closed = False
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> ProcessMonitor:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_closed = True
        self._thread.join()
        for fd in self._index_by_fd:
            os.close(fd)

    def processes(self) -> list[Process]:
        """Return all processes so far, ordered by start time."""
        with self._lock:
            self._read_logs()
            return sorted(self._processes, key=lambda process: process.start_s)

    def alive(self) -> list[Process]:
        return [process for process in self.processes() if process.exit is None]

    def _run(self) -> None:
        while not self._is_closed:
            exited = self._poll.poll(POLL_S * 1000)
            with self._lock:
                now_s = time.monotonic()
                self._read_logs()
                for fd, _ in exited:
                    self._poll.unregister(fd)
                    os.close(fd)
                    self._end(self._index_by_fd.pop(fd), now_s, Exit.KILLED)

    def _read_logs(self) -> None:
        for host, directory in self._directories.items():
            with suppress(FileNotFoundError), (directory / LOG_NAME).open("rb") as log:
                log.seek(self._offsets[host])
                data = log.read()
                data = data[: data.rfind(b"\n") + 1]
                self._offsets[host] += len(data)
                for line in data.decode().splitlines():
                    self._apply(host, line)

    def _apply(self, host: str, line: str) -> None:
        event, program, pid, at_s, *arguments = line.split()
        if event == "started":
            self._add(Process(host, program, int(pid), float(at_s), arguments=tuple(arguments)))
        else:
            self._end(self._index_by_pid[int(pid)], float(at_s), Exit(event))

    def _add(self, process: Process) -> None:
        index = len(self._processes)
        self._processes.append(process)
        self._index_by_pid[process.pid] = index
        try:
            fd = _pidfd_open(process.pid)
        except ProcessLookupError:
            self._end(index, time.monotonic(), Exit.KILLED)
        else:
            self._index_by_fd[fd] = index
            self._poll.register(fd, select.POLLIN)

    def _end(self, index: int, at_s: float, how: Exit) -> None:
        """Record an exit. The process's own log line takes precedence over the pidfd."""
        process = self._processes[index]
        if process.exit is None or how is not Exit.KILLED:
            self._processes[index] = replace(process, end_s=at_s, exit=how)


def _pidfd_open(pid: int) -> int:
    """Do what `os.pidfd_open` does, which conda-forge's builds of Python do not have."""
    sys_pidfd_open = 434  # the same number on all architectures
    fd: int = ctypes.CDLL(None, use_errno=True).syscall(sys_pidfd_open, pid, 0)
    if fd < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return fd
