"""Keeps the runtime directory usable while supervisord runs.

Cleaners of temporary files can remove the directory at any time. Open connections survive that,
but the next agent could not connect. So the plugin recreates the directory and its socket, and
keeps the agent's cursor file open, which lets the next agent resume at the right record.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable

from supvisors.domain.notice import Notice
from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.server import TapListener
from supvisors.supervision import run_directory
from supvisors.supervision.dispatcher import SocketMap


class RuntimeDirectory:
    """Maintains the directory with the socket through which the agent connects to supervisord.

    Args:
        agent_uid: returns the user that the agent runs as.

    Attributes:
        problem: why the socket cannot be created and how to fix that; None if it exists.
    """

    def __init__(self, guard: Guard, agent_uid: Callable[[], int]) -> None:
        self.problem: Notice | None = None
        self._guard = guard
        self._agent_uid = agent_uid
        self._listener: TapListener | None = None
        self._socket_map: SocketMap = {}
        self._cursor_fd: int | None = None
        self._cursor: tuple[str, int] | None = None

    def open(self, listener: TapListener, socket_map: SocketMap) -> None:
        """Create the directory and the socket after a start or a reload."""
        self._listener = listener
        self._socket_map = socket_map
        self.problem = None
        self._listen(listener)

    def repair(self) -> None:
        """Recreate the directory and the socket if they are missing. A failure sets `problem`."""
        listener = self._listener
        if listener is not None and not listener.is_reachable() and self._listen(listener):
            self._guard.log("info", f"recreated the missing socket in {listener.directory}")

    def resume_cursor(self) -> tuple[str, int] | None:
        """Return how far the previous agent has read the event stream, from its cursor file.

        The current cursor file is kept open, so that it remains readable if it is deleted.
        """
        self._read_cursor()
        if self._listener is not None:
            # The file is absent if an agent reconnects after a cleanup. It still uses the old one.
            with contextlib.suppress(OSError):
                fd = run_directory.open_cursor(self._listener.directory)
                self._close_cursor()
                self._cursor_fd = fd
        return self._cursor

    def close(self, *, is_last: bool) -> None:
        """Close all descriptors before a reload, or remove the directory if `is_last`."""
        if is_last and self._listener is not None:
            run_directory.remove(self._listener.directory)
        self._listener = None
        self._read_cursor()
        self._close_cursor()

    def _listen(self, listener: TapListener) -> bool:
        try:
            listener.open(self._socket_map, self._agent_uid())
        except OSError as error:
            is_new = not self.problem
            self.problem = Notice(
                "agent_socket_missing",
                f"cannot create the agent's socket in {listener.directory} ({error.strerror}), so "
                "no new agent can connect",
                f"make {os.path.dirname(listener.directory)} writable for supervisord, which keeps "
                "retrying, or restart supervisord with another TMPDIR",
            )
            if is_new:
                self._guard.log("error", str(self.problem))
            return False

        self.problem = None
        return True

    def _read_cursor(self) -> None:
        if self._cursor_fd is not None:
            self._cursor = run_directory.read_cursor(self._cursor_fd) or self._cursor

    def _close_cursor(self) -> None:
        if self._cursor_fd is not None:
            os.close(self._cursor_fd)
            self._cursor_fd = None
