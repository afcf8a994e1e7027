"""The socket on which one process sends sd_notify messages. It is imported only if one is needed.

Each spawn gets a new socket, so a descendant of an earlier process cannot speak for the new one.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import socket
from collections.abc import Callable
from typing import Any, Final

from supvisors.plugin.guard import Guard
from supvisors.shared.pid_table_files import NOTIFY_PREFIX

#: How many datagrams are read from one socket in one iteration of supervisord's loop.
DATAGRAMS_MAX: Final = 16
#: The limit of systemd.
DATAGRAM_BYTES_MAX: Final = 4096


class NotifySocket:
    """A datagram socket in supervisord's loop, and the facts that were received on it.

    Args:
        watchdog_s: the interval that the process receives in `WATCHDOG_USEC`, or 0.
        clock_s: returns the time for `pinged_s`.
        on_ready, on_trigger: called for the first `READY=1` and the first `WATCHDOG=trigger`.

    Attributes:
        pinged_s: when the last `WATCHDOG=1` was read, or 0.
        is_ready: `READY=1` was read, possibly before the check was in the rules.
    """

    def __init__(
        self,
        guard: Guard,
        watchdog_s: int,
        clock_s: Callable[[], float],
        on_ready: Callable[[], None],
        on_trigger: Callable[[], None],
    ) -> None:
        self.watchdog_s = watchdog_s
        self.pinged_s = 0.0
        self.is_triggered = False
        self.is_ready = False
        self._guard = guard
        self._clock_s = clock_s
        self._on_ready = on_ready
        self._on_trigger = on_trigger
        self._path = ""
        self._sock: socket.socket | None = None
        self._socket_map: dict[int, Any] = {}
        self._budget = DATAGRAMS_MAX

    def open(self, directory: str, uid: int | None, socket_map: dict[int, Any]) -> None:
        """Create the socket for the user `uid`, in a directory that only supervisord can change.

        Raises:
            OSError: the socket cannot be created.
        """
        self._sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._socket_map = socket_map
        try:
            path = os.path.join(directory, NOTIFY_PREFIX + secrets.token_hex(8))
            umask = os.umask(0o177)
            try:
                self._sock.bind(path)
            finally:
                os.umask(umask)
            self._path = path
            if uid not in (None, os.geteuid()):
                os.chown(path, uid, -1, follow_symlinks=False)
        except OSError:
            self.close()
            raise
        socket_map[self._sock.fileno()] = self

    def is_reachable(self) -> bool:
        """Return whether the socket was created, and no cleaner has removed its file."""
        return os.path.exists(self._path)

    def export(self) -> None:
        """Set the variables of sd_notify in this process, which must be the forked child."""
        for name in ("NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"):
            os.environ.pop(name, None)  # those of supervisord's own systemd unit
        if self._path:
            os.environ["NOTIFY_SOCKET"] = self._path
        if self._path and self.watchdog_s:
            os.environ["WATCHDOG_USEC"] = str(self.watchdog_s * 1_000_000)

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
                lines = self._sock.recv(DATAGRAM_BYTES_MAX).split(b"\n")
            except OSError:
                return
            self._budget -= 1
            if b"WATCHDOG=1" in lines:
                self.pinged_s = self._clock_s()
            if b"READY=1" in lines and not self.is_ready:
                self.is_ready = True
                self._on_ready()
            if b"WATCHDOG=trigger" in lines and not self.is_triggered:
                self.is_triggered = True
                self._on_trigger()

    def handle_write_event(self) -> None:
        pass

    def handle_error(self) -> None:
        self._guard.report("NotifySocket")
