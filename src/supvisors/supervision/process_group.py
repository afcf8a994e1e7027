"""The processes that are left of a program after its main process has exited."""

from __future__ import annotations

import os
from collections.abc import Collection

from supvisors.supervision.fence_guard import send_signal
from supvisors.supervision.pid_table import start_time
from supvisors.supervision.process_tree import ProcessTree, all_pids


class ProcessGroup:
    """The remaining members of one process group, and any descendants that were added.

    The kernel does not reuse the ID while the group has members. Use an instance only until
    `has_members` returns False, and call that often.

    Attributes:
        descendants: the PID and start time of each process that `add_descendants` has found.
    """

    def __init__(self, group_id: int, descendants: tuple[tuple[int, int], ...] = ()) -> None:
        self._id = group_id
        self._member = 0
        self._is_empty = False
        self.descendants = descendants
        #: The start time of each descendant outside the group, by PID.
        self._outsiders = dict(descendants)

    def add_descendants(self, tree: ProcessTree, pipes: Collection[int] = ()) -> None:
        """Add the descendants that have left the group.

        Args:
            pipes: see `PidEntry`. They lead to descendants whose parent has exited, such as
                PostgreSQL's backends, but not to a daemon that has detached.
        """
        own = [self._id] if self._has_group() else []
        family = tree.family(*own, *self._live_outsiders(), *tree.attached_to(pipes))
        self.descendants = tuple((p.pid, p.started) for p in family if p.pid != self._id)
        self._outsiders = {each.pid: each.started for each in family if each.group_id != self._id}

    def exists(self) -> bool:
        """Return whether there is a process that we may signal, even a zombie in the group."""
        return self._has_group() or bool(self._live_outsiders())

    def has_members(self) -> bool:
        """Return whether a member still runs.

        Zombies do not count, because the first process of a container may never reap them.
        """
        if not self._has_group():
            self._member = 0
        elif not (self._member and self._is_member(self._member)):
            self._member = next(filter(self._is_member, all_pids()), 0)
        return bool(self._member or self._live_outsiders())

    def send(self, signal_number: int, *, skips_group: bool = False) -> None:
        """Send a signal to all members, or with `skips_group` only to the added descendants."""
        if not skips_group and self._has_group():
            send_signal(-self._id, signal_number)
        for pid in self._live_outsiders():
            send_signal(pid, signal_number)

    def _has_group(self) -> bool:
        # Once the group is empty, its ID may belong to another program.
        self._is_empty = self._is_empty or not send_signal(-self._id, 0)
        return not self._is_empty

    def _live_outsiders(self) -> list[int]:
        known = self._outsiders.items()
        return [pid for pid, started in known if start_time(pid) == started and send_signal(pid, 0)]

    def _is_member(self, pid: int) -> bool:
        try:
            return os.getpgid(pid) == self._id and start_time(pid) is not None
        except OSError:
            return False
