"""The processes that may go on after the main process of their program has exited.

These are the workers of a launcher, and the script with which a program restarts itself. They run
until the program is stopped or moved.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from supvisors.domain.notice import Notice
from supvisors.domain.runs import Instruction
from supvisors.supervision.fence_guard import group_of, now_s
from supvisors.supervision.pid_table import PidEntry, boot_ns, start_time
from supvisors.supervision.process_group import ProcessGroup
from supvisors.supervision.process_tree import ProcessStat, ProcessTree, read_proc

#: A launcher's workers inherit this variable, which identifies them after they have detached.
LAUNCH_VARIABLE: Final = "SUPVISORS_LAUNCH"
#: A scan of /proc misses a daemon that forks and exits during it, so a later one must confirm it.
CONFIRM_S: Final = 1.0
#: A server can have the options of a launcher. What it detaches after this time, such as a user's
#: tmux session, outlives its stop or crash, as under plain Supervisor.
LAUNCH_NS: Final = 60 * 10**9
#: The kernel rounds the start time of a process down to a clock tick.
_TICK_NS: Final = boot_ns(1)


def is_launcher(instruction: Instruction) -> bool:
    """Return whether even a daemon that a program starts is part of it.

    An init job or a command such as `restore` may start a service of the host instead.
    """
    return instruction.is_one_shot and instruction.is_sequenced and not instruction.is_init_job


def launch_id(supervisord_pid: int, main_pid: int) -> str:
    """Return the value of `LAUNCH_VARIABLE` for a process of a launcher."""
    return f"{supervisord_pid}.{main_pid}"


class Background:
    """What one main process has left running. No method blocks or raises `OSError`.

    Args:
        scan: see `Descendants`.
        assigned_to: that field of the program's instruction, when it was last seen.
        launched_ns: when a launcher was spawned, on the clock of `boot_ns`; otherwise 0.
        has_completed: False if a launcher is being stopped or has crashed. Only its daemons count
            then, because `Descendants` ends its other processes.

    Attributes:
        groups: the IDs of the process groups, as of the last search.
    """

    def __init__(
        self,
        main: PidEntry,
        scan: Callable[[], ProcessTree],
        assigned_to: str,
        *,
        is_script: bool = False,
        launched_ns: int = 0,
        has_completed: bool = True,
    ) -> None:
        self.main = main
        self.is_script = is_script
        self.groups = {main.pid}
        self._scan = scan
        self._assigned_to = assigned_to
        self._launched_ns = launched_ns
        self._seen_ns = launched_ns
        self._has_completed = has_completed
        known = main.descendants if has_completed else ()
        self._processes = ProcessGroup(main.pid, known, skips_group=not has_completed)
        self._changed_s = now_s()
        self._is_confirmed = False
        #: The group of each process whose parent was not found with it, by PID and start time.
        self._roots: dict[tuple[int, int], int] = {}
        self._suspects: dict[int, ProcessStat] = {}

    @property
    def suspects(self) -> list[ProcessStat]:
        """The daemons that a launcher may have started, but that have lost its variable."""
        return list(filter(is_alive, self._suspects.values()))

    @property
    def is_launched(self) -> bool:
        """Whether a launcher has left them, so that there may be daemons among them."""
        return self._launched_ns > 0

    def search(self, *, follows_pipes: bool = False) -> list[ProcessStat]:
        """Find the processes again, and return them."""
        pipes = self.main.pipes if follows_pipes and self._has_completed else ()
        found: list[ProcessStat] = []
        if pipes or self.is_launched or self._processes.exists():
            try:
                tree = self._scan()
                found = self._processes.add_descendants(tree, pipes, self._daemons(tree))
            except OSError:  # without /proc, the group itself can still be signalled
                return []

        self.groups = {each.group_id for each in found} - {os.getpgrp()}
        for each in found:
            self._suspects.pop(each.pid, None)

        if (roots := _roots_of(found)) != self._roots:
            self._roots, self._changed_s = roots, now_s()
        self._is_confirmed = now_s() >= self._changed_s + CONFIRM_S
        return found

    def has_moved(self, assigned_to: str) -> bool:
        """Return whether the program has been given to another host since the last call.

        A member may hear of a move to this host only after the program has run here.
        """
        before, self._assigned_to = self._assigned_to, assigned_to
        return assigned_to not in ("", before)

    def follow(self) -> bool:
        """Search again if a process may have become a daemon; return whether any may be left."""
        if not (self._is_confirmed and self._are_roots_unchanged()):
            self.search()
        are_running = self.are_running()
        if are_running and self._is_confirmed:
            self._seen_ns = int(now_s() * 1e9)
        return are_running or not self._is_confirmed or bool(self.suspects)

    def spare(self, script: Iterable[ProcessStat]) -> None:
        self._processes.spare(script)

    def stop(self) -> None:
        self._processes.stop(self.main.stopsignal)

    def kill(self) -> None:
        self.search()
        self._processes.send(signal.SIGKILL)

    def are_running(self) -> bool:
        return self._processes.has_members()

    def _are_roots_unchanged(self) -> bool:
        """A process becomes a daemon by leaving its group, or by forking and exiting."""
        roots = self._roots.items()
        return all(start_time(pid) == at and group_of(pid) == group for (pid, at), group in roots)

    def _daemons(self, tree: ProcessTree) -> list[int]:
        """Return the launcher's daemons, and remember the processes that may be others."""
        if not self.is_launched:
            return []

        variable = f"{LAUNCH_VARIABLE}={launch_id(os.getpid(), self.main.pid)}".encode()
        daemons = []
        for orphan in tree.orphans:
            began_ns = boot_ns(orphan.started) + _TICK_NS
            if began_ns < self._launched_ns or self._is_left_out(orphan, tree):
                continue
            environment = read_proc(orphan.pid, "environ")
            if variable in environment.split(b"\0"):
                daemons.append(orphan.pid)
            elif began_ns >= self._seen_ns and _may_be_ours(orphan, environment):
                self._suspects[orphan.pid] = orphan
        return daemons

    def _is_left_out(self, orphan: ProcessStat, tree: ProcessTree) -> bool:
        """Return whether an orphan has not detached from an incomplete launcher, or came later."""
        return not self._has_completed and (
            orphan.group_id == self.main.pid
            or boot_ns(orphan.started) > self._launched_ns + LAUNCH_NS
            or orphan.pid in tree.attached_to(self.main.pipes)
        )


def _roots_of(processes: list[ProcessStat]) -> dict[tuple[int, int], int]:
    pids = {each.pid for each in processes}
    roots = (each for each in processes if each.parent not in pids and is_alive(each))
    return {(each.pid, each.started): each.group_id for each in roots}


def _may_be_ours(orphan: ProcessStat, environment: bytes) -> bool:
    """Return whether a daemon comes neither from another program nor from another service.

    Redis and nginx overwrite their environment with their title, and `sudo` clears it.
    """
    with suppress(OSError):
        is_daemon = os.getsid(orphan.pid) not in (os.getsid(0), os.getsid(orphan.parent))
        if is_daemon and b"SUPERVISOR_PROCESS_NAME=" not in environment:
            return read_proc(orphan.pid, "cgroup") == read_proc(os.getpid(), "cgroup")
    return False


def is_alive(process: ProcessStat) -> bool:
    """Return whether a process still runs, and its PID has not been reused."""
    return start_time(process.pid) == process.started


def left_behind(pid: int, namespecs: Iterable[str]) -> Notice:
    """Return the warning about a suspect of some programs that have been stopped or moved."""
    return Notice(
        "daemon_left_behind",
        f"process {pid} may be a daemon of {' or '.join(sorted(namespecs))}, and has outlived a "
        "stop or a move",
        f"examine it with 'ps -f {pid}' and stop it, and give the daemon a program of its "
        "own in which it stays in the foreground",
        str(pid),
    )
