"""The process group of a program, after its leader has exited."""

from __future__ import annotations

import contextlib
import os

from supvisors.shared.pid_table import start_time


class ProcessGroup:
    """The remaining members of one process group.

    The kernel does not reuse the ID while the group has members. Use an instance only until
    `has_members` returns False, and call that often.
    """

    def __init__(self, group_id: int) -> None:
        self._id = group_id
        self._member = 0

    def exists(self) -> bool:
        """Return whether the group has a process that we may signal, even a zombie."""
        try:
            os.killpg(self._id, 0)
        except OSError:
            return False
        return True

    def has_members(self) -> bool:
        """Return whether a member still runs.

        Zombies do not count, because the first process of a container may never reap them.
        """
        if not self.exists():
            return False
        if not (self._member and self._is_member(self._member)):
            pids = (int(name) for name in os.listdir("/proc") if name.isdigit())
            self._member = next(filter(self._is_member, pids), 0)
        return self._member != 0

    def send(self, signal_number: int) -> None:
        """Send a signal to all members, if there are any."""
        with contextlib.suppress(OSError):
            os.killpg(self._id, signal_number)

    def _is_member(self, pid: int) -> bool:
        try:
            return os.getpgid(pid) == self._id and start_time(pid) is not None
        except OSError:
            return False
