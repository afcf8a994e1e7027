"""The socket on which one process sends sd_notify messages.

Each spawn gets a new socket, so a descendant of an earlier process cannot speak for the new one.
"""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import socket
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from supvisors.plugin.guard import Guard
from supvisors.supervision.dispatcher import ReadDispatcher, SocketMap
from supvisors.supervision.pid_table_files import NOTIFY_PREFIX

#: How many datagrams are read from one socket in one iteration of supervisord's loop.
DATAGRAMS_MAX: Final = 16
#: The limit of systemd.
DATAGRAM_BYTES_MAX: Final = 4096
#: The variables that systemd may have set for supervisord itself.
VARIABLES: Final = ("NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID")
#: Other variables, such as STATUS, affect neither readiness nor the watchdog.
_ASSIGNMENT: Final = re.compile(
    "^(READY|RELOADING|STOPPING|WATCHDOG|WATCHDOG_USEC|EXTEND_TIMEOUT_USEC)=(.*)", re.MULTILINE
)


@dataclass(slots=True)
class Notifications:
    """The result of a process's messages, which are defined in sd_notify(3).

    Times are in seconds on the socket's clock, and 0 if there was no such message.

    Attributes:
        watchdog_s: the interval of the watchdog. It is 0 if the watchdog is off.
        pinged_s: when the watchdog was last reset.
        paused_s: when `RELOADING=1` or `STOPPING=1` was read, until the next `READY=1`.
        extended_s: the time before which no timeout expires, because of `EXTEND_TIMEOUT_USEC`.
        is_ready: `READY=1` was read, possibly before the check was in the rules.
        is_triggered: `WATCHDOG=trigger` was read.
        invalid: the name of the last variable that had an invalid value, or ''.
    """

    watchdog_s: float
    pinged_s: float = 0.0
    paused_s: float = 0.0
    extended_s: float = 0.0
    is_ready: bool = False
    is_triggered: bool = False
    invalid: str = ""

    def apply(self, name: str, value: str, now_s: float) -> None:
        """Apply one assignment of a message. An invalid value changes only `invalid`."""
        is_number = value.isdecimal() and len(value) <= len(str(2**64))
        match name, value:
            case "READY", "1":
                self.is_ready = True
                self.pinged_s = now_s
                self.paused_s = 0.0
                self.extended_s = 0.0
            case "RELOADING" | "STOPPING", "1":
                self.is_ready = False
                self.paused_s = self.paused_s or now_s
            case "WATCHDOG", "1":
                self.pinged_s = now_s
            case "WATCHDOG", "trigger":
                self.is_triggered = True
            case "WATCHDOG_USEC", _ if is_number:
                self.watchdog_s = int(value) / 1e6
                self.pinged_s = self.pinged_s and now_s
            case "EXTEND_TIMEOUT_USEC", _ if is_number:
                self.extended_s = now_s + int(value) / 1e6
            case _:
                self.invalid = name


class NotifySocket(ReadDispatcher):
    """A datagram socket in supervisord's loop, and the facts that were received on it.

    Args:
        watchdog_s: the interval that the process receives in `WATCHDOG_USEC`, or 0.
        clock_s: returns the time for `Notifications`.
        on_readiness: called with each new value of `Notifications.is_ready`.
        on_news: called for any change other than a ping, at most once between calls of `describe`.
    """

    def __init__(
        self,
        guard: Guard,
        watchdog_s: int,
        clock_s: Callable[[], float],
        on_readiness: Callable[[bool], None],
        on_news: Callable[[], None],
    ) -> None:
        self.received = Notifications(watchdog_s)
        self._has_news = False
        self._guard = guard
        self._clock_s = clock_s
        self._on_readiness = on_readiness
        self._on_news = on_news
        self._path = ""
        self._sock: socket.socket | None = None
        self._socket_map: SocketMap = {}
        self._budget = DATAGRAMS_MAX

    def open(self, directory: str, uid: int | None, socket_map: SocketMap) -> None:
        """Create the socket for the user `uid`, in a directory that only supervisord can change.

        Raises:
            OSError: the socket cannot be created.
        """
        self._sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._socket_map = socket_map
        try:
            self._path = os.path.join(directory, NOTIFY_PREFIX + secrets.token_hex(8))
            bind_for_user(self._sock, self._path, uid)
        except OSError:
            self.close()
            raise
        socket_map[self._sock.fileno()] = self

    def describe(self) -> dict[str, Any]:
        """Return the fields of `Notifications`, and `notify`, which is 'open' or 'lost'.

        The socket is lost if it could not be created, or if a cleaner has removed its file.
        """
        self.handle_read_event()  # a message may have waited while supervisord was blocked
        self._has_news = False
        return {**asdict(self.received), "notify": "open" if os.path.exists(self._path) else "lost"}

    def export(self) -> None:
        """Set the variables of sd_notify in this process, which must be the forked child."""
        for name in VARIABLES:
            os.environ.pop(name, None)
        if self._path:
            os.environ["NOTIFY_SOCKET"] = self._path
        if self._path and self.received.watchdog_s:
            os.environ["WATCHDOG_USEC"] = str(round(self.received.watchdog_s * 1e6))

    def close(self) -> None:
        if self._sock is not None:
            self._socket_map.pop(self._sock.fileno(), None)
            self._sock.close()
            self._sock = None
        with contextlib.suppress(OSError):
            os.unlink(self._path)
        self._path = ""

    # supervisord's loop calls the following methods.

    def readable(self) -> bool:
        return self._sock is not None

    def writable(self) -> bool:
        self._budget = DATAGRAMS_MAX  # a new loop iteration begins
        return False

    def handle_read_event(self) -> None:
        while self._sock is not None and self._budget:
            try:
                # Without a buffer for them, the kernel closes any passed file descriptors.
                message = self._sock.recv(DATAGRAM_BYTES_MAX).decode("ascii", "replace")
            except OSError:
                return
            self._budget -= 1

            before = replace(self.received)
            now_s = self._clock_s()
            for name, value in _ASSIGNMENT.findall(message):
                self.received.apply(name, value, now_s)

            if self.received.is_ready != before.is_ready:
                self._on_readiness(self.received.is_ready)
            if not self._has_news and replace(self.received, pinged_s=before.pinged_s) != before:
                self._has_news = True
                self._on_news()

    def handle_error(self) -> None:
        self._guard.report("NotifySocket")


def bind_for_user(sock: socket.socket, path: str, uid: int | None) -> None:
    """Bind a socket that only one user can reach; raise OSError if that fails."""
    umask = os.umask(0o177)
    try:
        sock.bind(path)
    finally:
        os.umask(umask)
    if uid not in (None, os.geteuid()):
        os.chown(path, uid, -1, follow_symlinks=False)
