"""The processes that are left of a program after its main process has exited."""

from __future__ import annotations

import signal
from collections.abc import Collection, Iterable, Iterator

from supvisors.supervision.fence_guard import group_of, send_signal
from supvisors.supervision.pid_table import start_time
from supvisors.supervision.process_tree import (
    ProcessStat,
    ProcessTree,
    all_pids,
    ignores,
    read_stat,
)


class ProcessGroup:
    """The remaining members of one process group, and any descendants that were added.

    The kernel does not reuse the ID while the group has members. Use an instance only until
    `has_members` returns False, and call that often.

    Args:
        skips_group: only the added descendants outside the group count.

    Attributes:
        descendants: the PID and start time of each process that `add_descendants` has found.
    """

    def __init__(
        self,
        group_id: int,
        descendants: tuple[tuple[int, int], ...] = (),
        *,
        skips_group: bool = False,
    ) -> None:
        self._id = group_id
        self._member = 0
        self._is_empty = skips_group
        self.descendants = descendants
        #: The start time of each process that does not count, by PID. Nor do its children.
        self._spared: dict[int, int] = {}
        #: Those that have got the stop signal, and those of them that still need SIGTERM.
        self._stopping: list[ProcessStat] = []
        self._ignoring: list[ProcessStat] = []

    def add_descendants(
        self, tree: ProcessTree, pipes: Collection[int] = (), daemons: Iterable[int] = ()
    ) -> list[ProcessStat]:
        """Add the descendants that have left the group; return all but the main process.

        Args:
            pipes: see `PidEntry`. They lead to descendants whose parent has exited, such as
                PostgreSQL's backends, but not to a daemon that has detached.
            daemons: the PIDs of further descendants.
        """
        own = [self._id] if self._has_group() else []
        family = tree.family(*own, *self._live_outsiders(), *tree.attached_to(pipes), *daemons)
        found = [each for each in family if each.pid != self._id]
        self.descendants = tuple((each.pid, each.started) for each in found)
        return found

    def spare(self, processes: Iterable[ProcessStat]) -> None:
        """Neither signal nor await some processes, and their future children."""
        self._spared |= {each.pid: each.started for each in processes}

    def exists(self) -> bool:
        """Return whether there is a process that we may signal, even a zombie in the group."""
        if self._spared:
            return self.has_members()
        return self._has_group() or bool(self._live_outsiders())

    def has_members(self) -> bool:
        """Return whether a member still runs.

        Zombies do not count, because the first process of a container may never reap them.
        """
        self._terminate_ignoring()
        if not self._has_group():
            self._member = 0
        elif not (self._member and self._is_member(self._member)):
            self._member = next(self._members(), 0)
        return bool(self._member or self._live_outsiders())

    def stop(self, signal_number: int, *, skips_group: bool = False) -> None:
        """Send a stop signal as `send` does, and SIGTERM to the processes that ignore it.

        A shell makes its background commands ignore SIGINT and SIGQUIT.
        """
        if signal_number != signal.SIGTERM:
            pids = {*self._members(), *self._live_outsiders()}
            self._stopping = list(filter(None, map(read_stat, pids)))
            self._ignoring = [each for each in self._stopping if ignores(each.pid, signal_number)]
        self.send(signal_number, skips_group=skips_group)
        self._terminate_ignoring()

    def _terminate_ignoring(self) -> None:
        """Send SIGTERM once to each process that has ignored the stop, when its parent has ended.

        Celery's pool ignores SIGINT too, because its parent lets it finish the running tasks.
        """
        parents = {each.pid for each in self._stopping}
        for process in list(self._ignoring):
            now = read_stat(process.pid)
            is_alive = now is not None and now.started == process.started
            if now is None or not is_alive or now.parent not in parents:
                self._ignoring.remove(process)
                if is_alive:
                    send_signal(process.pid, signal.SIGTERM)

    def send(self, signal_number: int, *, skips_group: bool = False) -> None:
        """Send a signal to all members, or with `skips_group` only to the added descendants."""
        targets = set(self._live_outsiders())
        if not skips_group and self._has_group():
            targets.update(self._members() if self._spared else [-self._id])
        for target in sorted(targets):
            send_signal(target, signal_number)

    def _has_group(self) -> bool:
        # Once the group is empty, its ID may belong to another program.
        self._is_empty = self._is_empty or not send_signal(-self._id, 0)
        return not self._is_empty

    def _live_outsiders(self) -> list[int]:
        """Return the descendants that are outside the group now. A daemon may just have left."""
        outside = (each for each in self.descendants if group_of(each[0]) != self._id)
        live = (pid for pid, started in outside if start_time(pid) == started)
        return [pid for pid in live if send_signal(pid, 0) and not self._is_spared(pid)]

    def _members(self) -> Iterator[int]:
        return filter(self._is_member, all_pids() if self._has_group() else ())

    def _is_member(self, pid: int) -> bool:
        is_alive = group_of(pid) == self._id and start_time(pid) is not None
        return is_alive and not self._is_spared(pid)

    def _is_spared(self, pid: int) -> bool:
        process = read_stat(pid) if self._spared else None
        while process is not None and self._spared.get(process.pid) != process.started:
            process = read_stat(process.parent)
        return process is not None
