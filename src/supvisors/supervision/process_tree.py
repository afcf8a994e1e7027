"""Finds the processes that belong to a program, for statistics, memory limits and restarts."""

from __future__ import annotations

import os
import select
import socket
import struct
from collections import defaultdict
from collections.abc import Collection
from contextlib import suppress
from functools import cached_property
from typing import Final, NamedTuple

#: The name in /proc/PID/comm of a child of supervisord that reads or writes files for the plugin.
FILE_HELPER_NAME: Final = b"supvisors-files"
_CREDENTIALS: Final = struct.Struct("iII")
_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")
_TICKS_PER_S: Final = os.sysconf("SC_CLK_TCK")


class ProcessStat(NamedTuple):
    """One process, as described by /proc/PID/stat; see proc(5).

    Attributes:
        started: its start time in clock ticks since boot, which detects a reused PID.
        cpu_s: includes the children that it has reaped.
        wait_status: that of a zombie, or 0 if this user may not read it.
    """

    pid: int
    group_id: int
    started: int
    cpu_s: float
    resident_bytes: int
    state: str = ""
    parent: int = 0
    wait_status: int = 0


def read_stat(pid: int) -> ProcessStat | None:
    """Describe a process, or return None if it does not exist or is hidden from this user."""
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as stream:
            fields = stream.read(4096).rpartition(b")")[2].split()
    except (FileNotFoundError, ProcessLookupError, PermissionError):
        return None
    if not fields:
        return None
    cpu_s = sum(map(int, fields[11:15])) / _TICKS_PER_S
    size_bytes = int(fields[21]) * _PAGE_BYTES
    status = fields[0].decode(), int(fields[1]), int(fields[49])
    return ProcessStat(pid, int(fields[2]), int(fields[19]), cpu_s, size_bytes, *status)


class ProcessTree:
    """A snapshot of all processes that are visible to this user.

    Raises:
        OSError: /proc cannot be read.
    """

    def __init__(self) -> None:
        self._processes: dict[int, ProcessStat] = {}
        #: By PID, its children and the members of the process group that it has created.
        self._related: defaultdict[int, list[int]] = defaultdict(list)
        for stat in filter(None, map(read_stat, all_pids())):
            self._processes[stat.pid] = stat
            self._related[stat.parent].append(stat.pid)
            self._related[stat.group_id].append(stat.pid)

    def family(self, *pids: int) -> list[ProcessStat]:
        """Return processes with all their descendants and the members of their process groups.

        The groups add descendants whose parent has exited.
        """
        found = set(pids)
        pending = list(pids)
        while pending:
            new = set(self._related.get(pending.pop(), ())) - found
            found |= new
            pending += new
        return [self._processes[pid] for pid in sorted(found) if pid in self._processes]

    def has_children(self, pid: int) -> bool:
        return any(self._processes[each].parent == pid for each in self._related.get(pid, ()))

    @cached_property
    def orphans(self) -> list[ProcessStat]:
        """The children of the first process and of this one's ancestors, which adopt any daemon."""
        reapers = {1}
        ancestor = self._processes.get(os.getppid())
        while ancestor is not None and ancestor.pid not in reapers:
            reapers.add(ancestor.pid)
            ancestor = self._processes.get(ancestor.parent)
        return [each for each in self._processes.values() if each.parent in reapers]

    def attached_to(self, pipes: Collection[int]) -> list[int]:
        """Return the PIDs of the processes that have one of these inodes as a standard stream."""
        names = (f"pipe:[{inode}]" for inode in pipes)
        return [pid for name in names for pid in self._by_stream[name] if pid != os.getpid()]

    @cached_property
    def _by_stream(self) -> defaultdict[str, list[int]]:
        found = defaultdict(list)
        for pid in self._processes:
            for descriptor in (0, 1, 2):
                with suppress(OSError):
                    found[os.readlink(f"/proc/{pid}/fd/{descriptor}")].append(pid)
        return found


def read_proc(pid: int, name: str) -> bytes:
    """Return a file in /proc/PID, or b'' if the process has exited or is hidden from this user."""
    with suppress(OSError), open(f"/proc/{pid}/{name}", "rb", buffering=0) as stream:
        return stream.read()
    return b""


def ignores(pid: int, signal_number: int) -> bool:
    """Return whether a process has set a signal to be ignored."""
    mask = read_proc(pid, "status").partition(b"\nSigIgn:")[2].partition(b"\n")[0]
    return bool(int(mask or b"0", 16) << 1 & 1 << signal_number)


def has_other_end(pipe: int) -> bool:
    """Return whether any process still has the other end of a pipe."""
    poller = select.poll()
    poller.register(pipe, 0)  # only errors and hang-ups
    return not poller.poll(0)


def peer_ids(connection: socket.socket) -> tuple[int, int]:
    """Return the PID and the user ID of the process at the other end of a Unix socket."""
    credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    pid, uid, _ = _CREDENTIALS.unpack(credentials)
    return pid, uid


def is_file_helper(pid: int) -> bool:
    """Return whether a process has `FILE_HELPER_NAME`; raise OSError if it does not exist.

    Such a process has the command line of supervisord, but never becomes a program.
    """
    with open(f"/proc/{pid}/comm", "rb") as stream:
        return stream.read().rstrip() == FILE_HELPER_NAME


def all_pids() -> list[int]:
    """Return the PIDs that are visible to this user; raise OSError if /proc cannot be read."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]
