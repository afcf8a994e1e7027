"""Looks after the programs of a supervisord that is dead, until they end or another one comes.

Invariants: every end is told once, in the numbers of the supervisord that died; nothing is
started; a signal reaches the process that was meant, or nobody.

The processes are nobody's children any more, so that how they end cannot be known.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterable
from typing import Any, Final

from supvisors.agent.tap_frames import DoneFrame
from supvisors.core.inputs import PeerSnapshot, ProcessChanged, ReportsChanged, SupervisordDied
from supvisors.model import (
    BY_SELF_FENCE,
    PRESENT_STATES,
    ExitFacts,
    ProcessInfo,
    ProcessState,
    namespec,
)
from supvisors.runs import Instructions
from supvisors.shared.liveness_probe import ProbeEndpoint, ProbePort
from supvisors.shared.pid_table import PidEntry, PidTableReplacedError, start_time, survivors
from supvisors.shared.process_group import ProcessGroup
from supvisors.shared.run_tracker import RunTracker
from supvisors.system.log import Log

#: How often is looked whether they live, besides what their pidfds tell.
LOOK_PERIOD_S: Final = 1.0

_UNKNOWN_END: Final = ExitFacts(
    spawn_error="exit status unknown, because the process outlived its supervisord"
)
_NO_MORE_TRIES: Final = ExitFacts(
    spawn_error="supervisord died before it could retry starting this process"
)


class OrphanProbeServer:
    """Answers on the port of a supervisord that is dead, so that its host does not count as lost.

    Args:
        boot: identity of that supervisord.
        place: the secret of its witness, '' where nobody asks; the IP address and the port.
    """

    def __init__(self, boot: str, place: ProbeEndpoint, log: Log) -> None:
        self._log = log
        self._sockets = _SocketMap()
        self._port = ProbePort(self, boot, lambda: ("orphaned", ""))
        self._port.inherit(*place)  # the next supervisord may have the port already
        self._port.begin(self._sockets)
        self._look_again()

    def close(self, *, hands_over: bool) -> None:
        """Leave the port.

        Args:
            hands_over: programs still run, and the next supervisord will answer for them.
        """
        self._timer.cancel()
        self._port.end(reloads=hands_over)

    def say(self, level: str, text: str) -> None:
        self._log.write(level, text)

    def report(self, where: str) -> None:
        raise AssertionError(f"internal error in {where}")

    def _look_again(self) -> None:
        self._port.look()
        self._sockets.resume()
        self._timer = asyncio.get_running_loop().call_later(LOOK_PERIOD_S, self._look_again)


class _SocketMap(dict[int, Any]):
    """A socket map as supervisord has one, which the loop of the agent serves."""

    def __setitem__(self, fd: int, handler: Any) -> None:
        super().__setitem__(fd, handler)
        asyncio.get_running_loop().add_reader(fd, self._read, fd)

    def pop(self, fd: int, default: Any = None, /) -> Any:
        asyncio.get_running_loop().remove_reader(fd)
        return super().pop(fd, default)

    def resume(self) -> None:
        """Serve those again that did not want to read."""
        for fd, handler in list(self.items()):
            self[fd] = handler

    def _read(self, fd: int) -> None:
        if self[fd].readable():
            self[fd].handle_read_event()
        else:  # no descriptor is left, and the loop must not spin
            asyncio.get_running_loop().remove_reader(fd)


class OrphanKeeper:
    """The programs that one supervisord left running.

    Args:
        address: name of the local address.
        snapshot: what the core knows of its processes.
        take: takes what changes, and that supervisord is dead.
        ended: called once: with True when nothing is left, with False when another supervisord has
            taken over.
        instructions: the plugin's last ones, if any. They say which programs are managed.
    """

    def __init__(
        self,
        address: str,
        snapshot: PeerSnapshot,
        take: Callable[[ProcessChanged | ReportsChanged | SupervisordDied], None],
        ended: Callable[[bool], None],
        log: Log,
        instructions: Instructions | None = None,
    ) -> None:
        self._address = address
        self._boot = snapshot.tap_boot
        self._seq = snapshot.tap_seq
        self._number = snapshot.tap_number
        self._infos = {info.namespec: info for info in snapshot.processes}
        self._runs = RunTracker(snapshot.tap_boot, time.time_ns)
        self._runs.instruct(instructions or Instructions())
        self._runs.restore(snapshot.reports)
        if snapshot.leaving is not None:
            self._runs.leave(snapshot.leaving)
        #: The process groups that have outlived a leader which was being stopped.
        self._groups: dict[str, ProcessGroup] = {}
        self._take = take
        self._ended = ended
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._orphans: dict[str, PidEntry] = {}
        self._fds: dict[str, int] = {}
        self._is_over = False

    def begin(self, roll: str, supervisord_pid: int) -> None:
        """Find out what still runs, and tell what does not.

        Args:
            roll: the file in which supervisord kept what it ran.
        """
        try:
            found = self._survivors(roll, supervisord_pid)
        except PidTableReplacedError:  # what runs is its affair, and nothing is known to have ended
            self.close()
            self._ended(False)
            return
        left = {entry.namespec: entry for entry in found if not entry.is_tied}
        self._orphans = dict(left)
        for name, info in list(self._infos.items()):
            if name not in left and info.pid != os.getpid():
                self._tell_what_ended(info)
        for name, entry in left.items():
            self._keep(name, entry)
        for report in self._runs.reports():
            if report.namespec not in left:
                self._runs.gave_up(report.namespec)
                self._runs.gone(report.namespec)
        self._fence()
        self._publish_reports()
        # last, so that who hears it knows what runs and what does not
        self._take(SupervisordDied())
        self._log.write(
            "warn", "programs are still running after supervisord died", [("count", len(left))]
        )
        self._look_again()

    def _fence(self) -> None:
        """Stop the self-fenced programs now, because nothing could if this agent died too."""
        for name in self._runs.take_fenced():
            entry = self._orphans[name]
            try:
                entry.stop()
            except OSError as error:
                facts = [("process", name), ("pid", entry.pid), ("why", error)]
                self._log.write("critical", "cannot stop a self-fenced program", facts)
            self._tell(name, ProcessState.STOPPING, entry.pid, cause=BY_SELF_FENCE)
            self._kill_late(entry)

    def _survivors(self, roll: str, supervisord_pid: int) -> Iterable[PidEntry]:
        try:
            return survivors(roll, supervisord_pid)
        except (OSError, ValueError) as error:
            facts = [("file", roll), ("why", error)]
            self._log.write("error", "cannot read supervisord's PID table", facts)
        # what it told must do then; how its programs are to be stopped is not in that
        listed = (info for info in self._infos.values() if info.pid not in (0, os.getpid()))
        return [
            PidEntry(
                info.group, info.name, info.pid, started, stopwaitsecs=info.timing.stopwaitsecs
            )
            for info in listed
            if (started := start_time(info.pid)) is not None
        ]

    def close(self) -> None:
        """Watch no more; what runs goes on."""
        self._is_over = True
        for name in list(self._fds):
            self._forget_fd(name)

    async def do(self, verb: str, **arguments: Any) -> DoneFrame:
        """Perform a verb as supervisord would, as far as that can be done without it."""
        done = self._do(verb, arguments)
        self._publish_reports()
        return done

    def _do(self, verb: str, arguments: dict[str, Any]) -> DoneFrame:
        name = str(arguments.get("namespec"))
        command = arguments.get("run")
        if command is not None:
            self._runs.cancel(name, command)
        if verb == "cancel":
            return DoneFrame(0)
        if verb != "stop":
            text = (
                f"the supervisord on {self._address} is dead. "
                f"Hint: start it again, then repeat '{verb}'"
            )
            return DoneFrame(0, "FAILED", text)
        entry = self._orphans.get(name)
        if command is not None and (entry is None or not self._runs.is_last_run(name, command)):
            return DoneFrame(0)
        if entry is None:
            return DoneFrame(0, "NOT_RUNNING", f"{name} is not running on {self._address}")
        if self._infos[name].state is ProcessState.STOPPING:
            return DoneFrame(0)
        try:
            entry.stop()
        except OSError as error:
            text = (
                f"{name} on {self._address} outlived its supervisord, and the agent cannot stop it "
                f"({error.strerror}). Hint: run 'kill {entry.pid}' on that host"
            )
            return DoneFrame(0, "FAILED", text)
        self._runs.stop_by_command(name, command)
        self._tell(name, ProcessState.STOPPING, entry.pid, cause=str(arguments.get("cause", "")))
        self._kill_late(entry)
        return DoneFrame(0)

    # --- one process -----------------------------------------------------------------------

    def _keep(self, name: str, entry: PidEntry) -> None:
        info = self._infos.get(name)
        reported = self._runs.run(name)
        # The PID table is written first, so it may have a start or a stop that we have missed.
        if reported is None or not reported.is_alive or entry.stopping:
            self._runs.adopt(name, entry.run)
        self._runs.running(name)
        if info is not None and info.state is ProcessState.STOPPING:
            self._runs.stop_locally(name)
            self._kill_late(entry)
        elif not self._runs.is_active(name):
            self._tell(name, ProcessState.STOPPING, entry.pid, cause=entry.stopping)
            self._kill_late(entry)
        elif info is None or info.state is not ProcessState.RUNNING:
            self._tell(name, ProcessState.RUNNING, entry.pid)
        # Some kernels and Python builds have no pidfd. The process is then polled every second.
        with contextlib.suppress(OSError, AttributeError):
            self._fds[name] = fd = os.pidfd_open(entry.pid)
            self._loop.add_reader(fd, self._look)

    def _kill_late(self, entry: PidEntry) -> None:
        """Do what supervisord does after `stopwaitsecs`."""

        def kill() -> None:
            if not self._is_over:
                with contextlib.suppress(OSError):
                    entry.kill()
                if entry.namespec in self._groups:
                    self._groups[entry.namespec].send(signal.SIGKILL)

        self._loop.call_later(entry.stopwaitsecs, kill)

    def _look_again(self) -> None:
        self._look()
        if not self._is_over:
            self._loop.call_later(LOOK_PERIOD_S, self._look_again)

    def _look(self) -> None:
        """Tell the ends of those that do not live any more."""
        if self._is_over:
            return
        for name, entry in list(self._orphans.items()):
            if entry.lives():
                continue
            self._forget_fd(name)
            if not self._has_group_members(entry):
                del self._orphans[name]
                self._tell_what_ended(self._infos[name])
        if not self._orphans:
            self.close()
            self._ended(True)

    def _has_group_members(self, entry: PidEntry) -> bool:
        """Return whether a stop must still wait for the process group of a leader that is gone."""
        name = entry.namespec
        is_stopping = self._infos[name].state is ProcessState.STOPPING
        if not (is_stopping and entry.killasgroup and self._runs.instruction(name).is_managed):
            return False
        group = self._groups.pop(name, None) or ProcessGroup(entry.pid)
        if group.has_members():
            self._groups[name] = group
        return name in self._groups

    def _forget_fd(self, name: str) -> None:
        fd = self._fds.pop(name, None)
        if fd is not None:
            self._loop.remove_reader(fd)
            os.close(fd)

    # --- what is told ----------------------------------------------------------------------

    def _publish_reports(self) -> None:
        if reports := self._runs.take_changes():
            self._seq += 1
            self._take(ReportsChanged(self._address, self._boot, self._seq, reports))

    def _tell_what_ended(self, info: ProcessInfo) -> None:
        name = info.namespec
        if info.state is ProcessState.BACKOFF:
            self._runs.gave_up(name, _NO_MORE_TRIES.spawn_error)
        elif info.state in PRESENT_STATES or info.again:
            self._runs.exited(name, is_expected=info.again and info.expected, autorestarts=False)
        self._runs.gone(name)
        if info.state is ProcessState.STOPPING:
            self._tell(name, ProcessState.STOPPED, 0, exit_facts=_UNKNOWN_END)
        elif info.state is ProcessState.BACKOFF:
            self._tell(name, ProcessState.FATAL, 0, exit_facts=_NO_MORE_TRIES)
        elif info.state in PRESENT_STATES:
            self._tell(name, ProcessState.EXITED, 0, exit_facts=_UNKNOWN_END)
        elif info.again:  # nobody starts it again now
            self._tell(name, ProcessState.EXITED, 0, expected=info.expected)

    def _tell(
        self,
        name: str,
        state: ProcessState,
        pid: int,
        *,
        expected: bool | None = None,
        exit_facts: ExitFacts | None = None,
        cause: str = "",
    ) -> None:
        group, _, process = name.partition(":")
        before = self._infos.get(name, ProcessInfo(group, process, ProcessState.STOPPED))
        self._seq = self._seq + 1
        self._number = self._number + 1
        if expected is None:
            expected = state is not ProcessState.EXITED
        change = ProcessChanged(
            self._address,
            self._boot,
            self._seq,
            time.time_ns(),
            group,
            process,
            state,
            expected,
            pid,
            exit_facts,
            cause or before.cause,
            before.restarts,
            number=self._number,
            report=self._runs.take_change(name),
        )
        self._infos[namespec(group, process)] = ProcessInfo(
            group, process, state, expected, pid, change.wall_ns, exit_facts, change.cause
        )
        self._take(change)
