"""The roll: which processes a supervisord has running, in a file that outlives it.

Invariants: a process is known by its pid, its start time and the boot of the machine. So neither a
reused pid nor a file from before a reboot names a stranger. Nobody but root and ourselves may have
written what is believed.

The file has a line for its writer, then one for each process that began, and one for each that
ended. It need not survive the machine, so that nothing is written through to a disk.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import signal
from dataclasses import asdict, dataclass
from typing import Any, Final

from supvisors.runs import Run
from supvisors.shared.files import read_whole
from supvisors.shared.run_json import run_from_json

VERSION: Final = 1
#: A longer file is damaged: it is written anew before it has that many lines.
FILE_BYTES_MAX: Final = 64 * 1024 * 1024
#: Lines beyond those of the living after which the file is written anew.
STALE_LINES_MAX: Final = 1000

_BOOT_ID: Final = "/proc/sys/kernel/random/boot_id"
#: Places in /proc/PID/stat, counted behind the name of the program.
_STATE = 0
_STARTED = 19


@dataclass(frozen=True, slots=True)
class PidEntry:
    """One process that supervisord spawned, and how it is to be stopped.

    Attributes:
        started: when it began, in clock ticks since the machine did.
        stopsignal, stopwaitsecs, stopasgroup, killasgroup: as its configuration says.
        is_tied: it is of no use without the supervisord that started it: the agent, or an event
            listener.
        stopping: why it was being stopped, as a message; '' when it was not.
        run: the run that it belongs to, or None for the agent.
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
    stopping: str = ""
    run: Run | None = None

    @property
    def namespec(self) -> str:
        return f"{self.group}:{self.name}"

    def lives(self) -> bool:
        """Tell whether this very process still runs."""
        return start_time(self.pid) == self.started

    def stop(self) -> None:
        """Send it its stop signal; nobody else gets one.

        Raises:
            OSError: we may not.
        """
        self._send(self.stopsignal, self.stopasgroup)

    def kill(self) -> None:
        """End it at once, as supervisord does when it does not stop.

        Raises:
            OSError: we may not.
        """
        self._send(signal.SIGKILL, self.killasgroup)

    def _send(self, number: int, as_group: bool) -> None:
        if self.lives():
            with contextlib.suppress(ProcessLookupError):  # it has just ended
                (os.killpg if as_group else os.kill)(self.pid, number)


def start_time(pid: int) -> int | None:
    """Return when a process began, in clock ticks since boot; None when it has ended."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as stream:
            fields = stream.read().rpartition(b")")[2].split()
    except OSError:
        return None
    return int(fields[_STARTED]) if fields[_STATE] not in (b"Z", b"X") else None


def boot_ns(started: int) -> int:
    """Return a start time as one of CLOCK_BOOTTIME, in ns."""
    return started * 1_000_000_000 // os.sysconf("SC_CLK_TCK")


class PidTableFile:
    """The roll of this supervisord.

    Args:
        path: of the file.
        living: the processes that run already.
    """

    def __init__(self, path: str, living: tuple[PidEntry, ...] = ()) -> None:
        self.path = path
        self._living: dict[int, PidEntry] = {entry.pid: entry for entry in living}
        self._fd = -1
        self._stale_lines = 0

    def add(self, entry: PidEntry) -> None:
        """Note that a process runs, or what else is known of it now.

        Raises:
            OSError: it cannot be written.
        """
        self._stale_lines += entry.pid in self._living
        self._living[entry.pid] = entry
        self._append(asdict(entry))

    def remove(self, pid: int) -> None:
        """Note that a process has ended; nothing, when it is not in the roll.

        Raises:
            OSError: it cannot be written.
        """
        if self._living.pop(pid, None) is not None:
            self._stale_lines += 2
            self._append({"ended": pid})

    def close(self) -> None:
        """Let go of the file; what was written stays."""
        if self._fd != -1:
            os.close(self._fd)
            self._fd = -1

    def _append(self, content: dict[str, Any]) -> None:
        if self._fd == -1 or self._stale_lines > STALE_LINES_MAX + len(self._living):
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
        begun = f"{self.path}.new"
        with contextlib.suppress(FileNotFoundError):
            os.unlink(begun)
        own_pid = os.getpid()
        writer = {"v": VERSION, "boot": boot_id(), "pid": own_pid, "started": start_time(own_pid)}
        lines = [writer, *map(asdict, self._living.values())]
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
        # everybody may read it: the agent may run as another user, and `ps` tells the same
        fd = os.open(begun, flags, 0o644)
        try:
            os.fchmod(fd, 0o644)  # whatever the umask is
            _write_all(fd, b"".join(map(_line, lines)))
            os.replace(begun, self.path)
        except OSError:
            os.close(fd)
            raise
        self._fd = fd
        self._stale_lines = 0


class PidTableReplacedError(Exception):
    """Another supervisord has begun its roll in the place of the one that was asked for."""


def survivors(path: str, dead_pid: int | None = None) -> tuple[PidEntry, ...]:
    """Return what still runs of all that a supervisord had running when it died.

    Args:
        dead_pid: of the supervisord that has just died. With None it is whoever wrote the file;
            then nothing is returned when there is none, when that supervisord lives, or after a
            reboot.

    Raises:
        OSError: the file cannot be read, or another user may have written it.
        ValueError: it is damaged.
        PidTableReplacedError: it is of another one than `dead_pid`.
    """
    try:
        data = read_whole(path, FILE_BYTES_MAX, {os.geteuid()})
    except FileNotFoundError:
        if dead_pid is None:
            return ()
        raise
    try:
        return _living(data, dead_pid)
    except (KeyError, TypeError, IndexError, AttributeError) as error:
        raise ValueError(f"the file is not a valid PID table ({error!r})") from error


def _living(data: bytes, dead_pid: int | None) -> tuple[PidEntry, ...]:
    # the last line may have been cut off with its writer
    lines = [json.loads(line) for line in data.splitlines(keepends=True) if line[-1:] == b"\n"]
    writer = lines[0]
    changes = lines[1:]
    if writer.get("v") != VERSION:
        raise ValueError(f"unsupported file version, expected {VERSION}")
    if dead_pid is not None:
        if writer["pid"] != dead_pid:
            raise PidTableReplacedError
    elif writer.get("boot") != boot_id() or start_time(writer["pid"]) == writer["started"]:
        return ()
    living: dict[int, PidEntry] = {}
    for change in changes:
        if "ended" in change:
            living.pop(change["ended"], None)
        else:
            run = change.pop("run", None)
            living[change["pid"]] = PidEntry(**change, run=run and run_from_json(run))
    return tuple(entry for entry in living.values() if entry.lives())


def _write_all(fd: int, data: bytes) -> None:
    if os.write(fd, data) < len(data):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def _line(content: dict[str, Any]) -> bytes:
    return json.dumps(content).encode("ascii") + b"\n"


def boot_id() -> str:
    """Return the kernel's identifier of the current boot."""
    with open(_BOOT_ID, encoding="ascii") as stream:
        return stream.read().strip()
