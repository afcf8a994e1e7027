"""The PID table: a file that lists a supervisord's running processes, and outlives it.

A process is identified by its PID, its start time and the machine's boot ID. A reused PID or a file
from before a reboot therefore never matches an unrelated process. A table is trusted only if no
user other than root and the current user could have written it.

The file has one JSON line for its writer, then one for each process that starts, changes or exits.
It is useless after a reboot, so it is never synced to disk.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import signal
from dataclasses import asdict, dataclass
from typing import Any, Final, NamedTuple

from supvisors.domain.runs import BY_NOTHING, HealthState, ProcessCause, Run
from supvisors.files.reading import read_whole
from supvisors.files.writing import new_version
from supvisors.supervision.process_tree import read_stat
from supvisors.supervision.run_json import cause_from_json, run_from_json

VERSION: Final = 1
#: A larger file must be corrupt, because the table is compacted long before this size.
FILE_BYTES_MAX: Final = 64 * 1024 * 1024
#: The file is rewritten when its obsolete lines outnumber the running processes by this much.
STALE_LINES_MAX: Final = 1000
STREAMS: Final = ("stdin", "stdout", "stderr")

_BOOT_ID: Final = "/proc/sys/kernel/random/boot_id"


@dataclass(frozen=True, slots=True)
class PidEntry:
    """One process that supervisord spawned, and how to stop it.

    Attributes:
        started: its start time, in clock ticks since boot.
        stopsignal, stopwaitsecs, stopasgroup, killasgroup, exitcodes: the options of its program.
        is_tied: it cannot work without the supervisord that started it. This applies to the agent,
            the HTTP server and event listeners.
        stopping: a stop is in progress.
        run: the run that it belongs to, or None for the agent.
        descendants: during a health restart or a self-fenced run's stop, the PID and start time of
            each descendant. They count as part of the process, even after it has exited.
        cause: that of its stop if it is `stopping`, otherwise that of its start.
        pipes: the inodes of its standard streams, which its descendants inherit. They are in the
            order of `STREAMS`, with 0 for an unused one. The tuple is empty if all are unused.
    """

    group: str
    name: str
    pid: int
    started: int
    stopsignal: int = 15
    stopwaitsecs: int = 10
    stopasgroup: bool = False
    killasgroup: bool = False
    is_tied: bool = False
    stopping: bool = False
    run: Run | None = None
    descendants: tuple[tuple[int, int], ...] = ()
    cause: ProcessCause = BY_NOTHING
    pipes: tuple[int, ...] = ()
    exitcodes: tuple[int, ...] = (0,)

    @property
    def namespec(self) -> str:
        return f"{self.group}:{self.name}"

    @property
    def is_stopping_unhealthy(self) -> bool:
        """Whether it is being stopped for a restart after a failed liveness check."""
        is_unhealthy = self.run is not None and self.run.health is HealthState.UNHEALTHY
        return is_unhealthy and self.stopping

    def pipe_of(self, stream: str) -> int:
        """Return the inode of the pipe that supervisord made for one of `STREAMS`, or 0."""
        # 3.0.0b3 omits an unused stream, which is normally the last one.
        return dict(zip(STREAMS, self.pipes, strict=False)).get(stream, 0)

    def is_running(self) -> bool:
        """Return whether this process is still running, and its PID has not been reused."""
        return start_time(self.pid) == self.started or bool(self._live_descendants())

    def stop(self) -> None:
        """Send the stop signal, if the process is still running.

        Raises:
            OSError: this user may not signal the process.
        """
        self._send(self.stopsignal, self.stopasgroup)

    def kill(self) -> None:
        """Send SIGKILL, if the process is still running.

        Raises:
            OSError: this user may not signal the process.
        """
        self._send(signal.SIGKILL, self.killasgroup)
        for pid in self._live_descendants():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def _live_descendants(self) -> list[int]:
        return [pid for pid, started in self.descendants if start_time(pid) == started]

    def _send(self, number: int, as_group: bool) -> None:
        if start_time(self.pid) == self.started:
            with contextlib.suppress(ProcessLookupError):  # it has just ended
                (os.killpg if as_group else os.kill)(self.pid, number)


def start_time(pid: int) -> int | None:
    """Return a process's start time in clock ticks since boot, or None if it has exited."""
    try:
        stat = read_stat(pid)
    except OSError:
        return None
    return stat.started if stat and stat.state not in ("Z", "X") else None


def boot_ns(started: int) -> int:
    """Convert a start time in clock ticks to ns on CLOCK_BOOTTIME."""
    return started * 1_000_000_000 // os.sysconf("SC_CLK_TCK")


class PidTableFile:
    """Writes the PID table, the file that lists this supervisord's running processes.

    Args:
        running: the processes that are already running.
    """

    def __init__(self, path: str, running: tuple[PidEntry, ...] = ()) -> None:
        self.path = path
        self._running: dict[int, PidEntry] = {entry.pid: entry for entry in running}
        self._fd = -1
        self._stale_lines = 0

    def add(self, entry: PidEntry) -> None:
        """Add or update the entry of a running process.

        Raises:
            OSError: the file cannot be written.
        """
        self._stale_lines += entry.pid in self._running
        self._running[entry.pid] = entry
        self._append(asdict(entry))

    def remove(self, pid: int) -> None:
        """Record that a process has exited. An unknown PID is ignored.

        Raises:
            OSError: the file cannot be written.
        """
        if self._running.pop(pid, None) is not None:
            self._stale_lines += 2
            self._append({"ended": pid})

    def close(self) -> None:
        """Close the file without deleting it."""
        if self._fd != -1:
            os.close(self._fd)
            self._fd = -1

    def _append(self, content: dict[str, Any]) -> None:
        if self._fd == -1 or self._stale_lines > STALE_LINES_MAX + len(self._running):
            self.rewrite()
            return
        try:
            _write_all(self._fd, _line(content))
        except OSError:
            self.close()  # a line after an incomplete one would damage the file
            raise

    def rewrite(self) -> None:
        """Replace the file with one that lists the running processes.

        Raises:
            OSError: it cannot be written.
        """
        self.close()
        if not self.path:
            raise FileNotFoundError(errno.ENOENT, "the PID table has no directory")

        own_pid = os.getpid()
        writer = {"v": VERSION, "boot": boot_id(), "pid": own_pid, "started": start_time(own_pid)}
        lines = [writer, *map(asdict, self._running.values())]

        with new_version(self.path, syncs=False) as stream:
            # World-readable, because the agent may run as another user. `ps` shows the same data.
            os.fchmod(stream.fileno(), 0o644)
            stream.write(b"".join(map(_line, lines)))

        self._fd = os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW)
        self._stale_lines = 0


class PidEntries(NamedTuple):
    """The content of a PID table.

    Attributes:
        listed: the processes whose exit supervisord has not handled.
        latest: the last process of each program. One that has exited may have left descendants. It
            is missing if the file has been compacted since.
    """

    listed: tuple[PidEntry, ...] = ()
    latest: tuple[PidEntry, ...] = ()


class PidTableReplacedError(Exception):
    """Another supervisord has replaced the requested PID table with its own."""


def survivors(path: str, dead_pid: int | None = None) -> tuple[PidEntry, ...]:
    """Return the processes of a dead supervisord that are still running.

    Args:
        dead_pid: the PID of the supervisord that has just died, or None to accept any writer. With
            None, the result is empty if the file is missing, its writer is still running, or the
            machine has rebooted.

    Raises:
        OSError: the file cannot be read, or another user may have written it.
        ValueError: the file is corrupt.
        PidTableReplacedError: the file was not written by `dead_pid`.
    """
    # The agent is checked first. If it has exited, it cannot have reported the end of a survivor.
    entries = sorted(read_entries(path, dead_pid).listed, key=lambda entry: not entry.is_tied)
    return tuple(entry for entry in entries if entry.is_running())


def read_entries(path: str, dead_pid: int | None = None) -> PidEntries:
    """Return all entries of a table. The arguments and errors are those of `survivors`."""
    try:
        data = read_whole(path, FILE_BYTES_MAX, {os.geteuid()})
    except FileNotFoundError:
        if dead_pid is None:
            return PidEntries()
        raise
    try:
        return _parse_entries(data, dead_pid)
    except (KeyError, TypeError, IndexError, AttributeError) as error:
        raise ValueError(f"the file is not a valid PID table ({error!r})") from error


def _parse_entries(data: bytes, dead_pid: int | None) -> PidEntries:
    # The last line may be incomplete if the writer was killed.
    lines = [json.loads(line) for line in data.splitlines(keepends=True) if line[-1:] == b"\n"]
    writer = lines[0]
    changes = lines[1:]

    if writer.get("v") != VERSION:
        raise ValueError(f"unsupported file version, expected {VERSION}")
    if dead_pid is not None:
        if writer["pid"] != dead_pid:
            raise PidTableReplacedError
    elif writer.get("boot") != boot_id() or start_time(writer["pid"]) == writer["started"]:
        return PidEntries()

    listed: dict[int, PidEntry] = {}
    latest: dict[str, PidEntry] = {}
    for change in changes:
        if "ended" in change:
            listed.pop(change["ended"], None)
            continue

        run = change.pop("run", None)
        change["descendants"] = tuple(map(tuple, change.get("descendants", ())))
        change["pipes"] = tuple(change.get("pipes", ()))
        change["exitcodes"] = tuple(change.get("exitcodes", (0,)))
        change["cause"] = cause_from_json(change["cause"])
        entry = PidEntry(**change, run=run and run_from_json(run))
        listed[entry.pid] = entry
        latest[entry.namespec] = entry
    return PidEntries(tuple(listed.values()), tuple(latest.values()))


def _write_all(fd: int, data: bytes) -> None:
    if os.write(fd, data) < len(data):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def _line(content: dict[str, Any]) -> bytes:
    return json.dumps(content).encode("ascii") + b"\n"


def boot_id() -> str:
    """Return the kernel's identifier of the current boot."""
    with open(_BOOT_ID, encoding="ascii") as stream:
        return stream.read().strip()
