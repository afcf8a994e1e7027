"""Watches the programs of a dead supervisord, until they exit or a new supervisord adopts them.

Each exit is reported once, continuing the record numbers of the dead supervisord. No program is
started, and a signal is never sent to another process that has reused a PID. The exit status of
these programs is unknown, because they are not children of the agent.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from supvisors.agent.supervisord.tap_frames import DoneFrame
from supvisors.core.protocol.inputs import (
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    SupervisordDied,
)
from supvisors.daemon.log import Log
from supvisors.domain.model import PRESENT_STATES, ExitFacts, ProcessState, namespec
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_SELF_FENCE, Instructions, ProcessCause
from supvisors.domain.sections import LoadedChecks
from supvisors.supervision.descendants import Descendants, MainExit
from supvisors.supervision.liveness_probe import ProbeEndpoint, ProbePort
from supvisors.supervision.pid_table import (
    PidEntry,
    PidTableReplacedError,
    read_entries,
    start_time,
    survivors,
)
from supvisors.supervision.pid_table_files import TableCopy
from supvisors.supervision.process_tree import ProcessTree
from supvisors.supervision.runs.tracker import RunTracker

#: How often the processes are polled, in addition to the notifications from their pidfds.
POLL_PERIOD_S: Final = 1.0

_UNKNOWN_EXIT: Final = ExitFacts(
    spawn_error="exit status unknown, because the process outlived its supervisord"
)
_NO_MORE_TRIES: Final = ExitFacts(
    spawn_error="supervisord died before it could retry starting this process"
)


class OrphanProbeServer:
    """Responds to liveness probes for a dead supervisord, so that its host is not declared lost.

    Args:
        boot: the boot ID of that supervisord.
        endpoint: its probe secret, IP address and port. An empty secret disables the server.
    """

    def __init__(self, boot: str, endpoint: ProbeEndpoint, log: Log) -> None:
        self._log = log
        self._sockets = _SocketMap()
        self._timer: asyncio.TimerHandle | None = None
        self._port = ProbePort(self, boot, lambda: ("orphaned", ""))
        self._port.inherit(*endpoint)  # the next supervisord may have the port already
        self._port.begin(self._sockets)
        self._poll_periodically()

    def close(self, *, hands_over: bool) -> None:
        """Close the probe port.

        Args:
            hands_over: programs are still running, and the next supervisord will take over the
                port.
        """
        if self._timer is not None:
            self._timer.cancel()
        self._port.close(reloads=hands_over)

    def log(self, level: str, text: str) -> None:
        self._log.write(level, text)

    def report(self, where: str) -> None:
        raise AssertionError(f"internal error in {where}")

    def _poll_periodically(self) -> None:
        self._port.poll()
        self._sockets.resume()
        self._timer = asyncio.get_running_loop().call_later(POLL_PERIOD_S, self._poll_periodically)


class _SocketMap(dict[int, Any]):
    """Maps file descriptors to Supervisor's socket handlers, and runs them on the event loop."""

    def __setitem__(self, fd: int, handler: Any) -> None:
        super().__setitem__(fd, handler)
        asyncio.get_running_loop().add_reader(fd, self._read, fd)

    def pop(self, fd: int, default: Any = None, /) -> Any:
        asyncio.get_running_loop().remove_reader(fd)
        return super().pop(fd, default)

    def resume(self) -> None:
        """Register all handlers with the event loop again, including those that were paused."""
        for fd, handler in list(self.items()):
            self[fd] = handler

    def _read(self, fd: int) -> None:
        if self[fd].readable():
            self[fd].handle_read_event()
        else:  # it has run out of file descriptors, so pause it to avoid a busy loop
            asyncio.get_running_loop().remove_reader(fd)


class OrphanKeeper:
    """Tracks and stops the programs that a dead supervisord has left running.

    Args:
        address: the name of this host.
        snapshot: the last known state of its processes.
        handle_input: passes the changes, and the death of supervisord, to the core.
        on_finished: called once, with True if all programs have exited, or with False if another
            supervisord has taken over.
        instructions: the settings for each program that were last sent to the plugin, including
            whether the program is managed.
        loaded_checks: the checks of supervisord's own sections, by group and process name.
    """

    def __init__(
        self,
        address: str,
        snapshot: PeerSnapshot,
        handle_input: Callable[[ProcessChanged | ReportsChanged | SupervisordDied], None],
        on_finished: Callable[[bool], None],
        log: Log,
        instructions: Instructions | None = None,
        loaded_checks: Mapping[str, Mapping[str, LoadedChecks]] = {},
    ) -> None:
        self._address = address
        self._boot = snapshot.tap_boot
        self._seq = snapshot.tap_seq
        self._number = snapshot.tap_number
        self._infos = {info.namespec: info for info in snapshot.processes}

        self._runs = RunTracker(snapshot.tap_boot, time.time_ns)
        self._runs.instruct(instructions or Instructions())
        for group, checks in loaded_checks.items():
            self._runs.load_checks(group, checks)
        self._runs.restore(snapshot.reports)
        if snapshot.leaving is not None:
            self._runs.leave(snapshot.leaving)

        #: The descendants that have outlived a program's main process, and are being stopped.
        self._remainders: dict[str, Descendants] = {}
        self._handle_input = handle_input
        self._on_finished = on_finished
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._orphans: dict[str, PidEntry] = {}
        self._fds: dict[str, int] = {}
        self._is_closed = False

    def start(self, pid_table_path: str, supervisord_pid: int) -> None:
        """Find the programs that are still running, and report the others as exited.

        Args:
            pid_table_path: the file in which supervisord listed its running programs.
        """
        table_copy = TableCopy(pid_table_path)
        try:
            found = self._survivors(pid_table_path, supervisord_pid)
        except PidTableReplacedError:  # a new supervisord now manages the programs
            self.close()
            self._on_finished(False)
            return

        left = {entry.namespec: entry for entry in found if not entry.is_tied}
        self._orphans = dict(left)
        self._stop_abandoned_descendants(pid_table_path, supervisord_pid)

        for name, info in list(self._infos.items()):
            if name not in self._orphans and info.pid != os.getpid():
                self._report_exit(info)
        for name, entry in left.items():
            self._adopt(name, entry)

        for report in self._runs.programs.reports():
            if report.namespec not in self._orphans:
                self._runs.gave_up(report.namespec)
                self._runs.gone(report.namespec)

        self._fence()
        self._publish_reports()

        # Report this last, so that its receivers already know which programs are running.
        self._handle_input(SupervisordDied())
        self._log.write(
            "warn", "programs are still running after supervisord died", [("count", len(left))]
        )
        self._poll_periodically(table_copy)

    def _stop_abandoned_descendants(self, pid_table_path: str, supervisord_pid: int) -> None:
        """Stop what is left of the programs whose main process has exited before this moment.

        The kernel may have killed a server together with supervisord, for lack of memory.
        """
        try:
            latest = read_entries(pid_table_path, supervisord_pid).latest
        except (OSError, ValueError, PidTableReplacedError):
            return  # `_survivors` has reported that

        for entry in latest:
            name = entry.namespec
            run = self._runs.run(name)
            if name in self._orphans or name not in self._infos or start_time(entry.pid):
                continue
            is_current = run and run.is_alive and entry.run and run.is_same(entry.run)
            if is_current and self._stop_descendants(entry):
                self._orphans[name] = entry
                self._kill_after_timeout(entry)

    def _fence(self) -> None:
        """Stop the programs that must not run without contact to the master (self-fencing).

        They are stopped at once, because their permit is no longer renewed.
        """
        scan = functools.cache(ProcessTree)
        for name in self._runs.permit.take_fenced():
            if name in self._remainders:
                continue  # its main process has already exited

            entry = self._orphans[name]
            descendants = Descendants(entry, self._runs.instruction(name), scan)
            entry = replace(entry, descendants=descendants.record())
            self._orphans[name] = entry

            try:
                entry.stop()
            except OSError as error:
                facts = [("process", name), ("pid", entry.pid), ("why", error)]
                self._log.write("critical", "cannot stop a self-fenced program", facts)

            self._report_state(name, ProcessState.STOPPING, entry.pid, cause=BY_SELF_FENCE)
            self._kill_after_timeout(entry)

    def _survivors(self, pid_table_path: str, supervisord_pid: int) -> Iterable[PidEntry]:
        try:
            return survivors(pid_table_path, supervisord_pid)
        except (OSError, ValueError) as error:
            facts = [("file", pid_table_path), ("why", error)]
            self._log.write("error", "cannot read supervisord's PID table", facts)
        # Fall back on the last reported PIDs. The reports do not include the stop signals.
        listed = (info for info in self._infos.values() if info.pid not in (0, os.getpid()))
        return [
            PidEntry(
                info.group, info.name, info.pid, started, stopwaitsecs=info.timing.stopwaitsecs
            )
            for info in listed
            if (started := start_time(info.pid)) is not None
        ]

    def close(self) -> None:
        """Stop watching the programs, which keep running."""
        self._is_closed = True
        for name in list(self._fds):
            self._forget_fd(name)

    async def do(self, action: str, **arguments: Any) -> DoneFrame:
        """Perform an action in place of supervisord. It must be 'stop', 'cancel' or 'check'."""
        done = self._do(action, arguments)
        self._publish_reports()
        return done

    def _do(self, action: str, arguments: dict[str, Any]) -> DoneFrame:
        name = str(arguments.get("namespec"))
        command = arguments.get("run")
        if command is not None:
            self._runs.cancel(name, command)

        if action == "check":
            result = arguments["execution"], arguments["outcome"], arguments["reason"]
            self._runs.health.record_check(name, *result)
        if action in ("cancel", "check"):
            return DoneFrame(0)

        if action != "stop":
            text = (
                f"the supervisord on {self._address} is dead. "
                f"Hint: start it again, then repeat '{action}'"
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
        self._report_state(name, ProcessState.STOPPING, entry.pid, cause=arguments.get("cause"))
        self._kill_after_timeout(entry)
        return DoneFrame(0)

    # --- one process -----------------------------------------------------------------------

    def _adopt(self, name: str, entry: PidEntry) -> None:
        info = self._infos.get(name)
        reported = self._runs.run(name)
        # The PID table is written first, so it may have a start or a stop that we have missed.
        if reported is None or not reported.is_alive or entry.stopping:
            self._runs.adopt(name, entry.run)
        self._runs.running(name)
        if entry.is_stopping_unhealthy:
            self._runs.gave_up(name)  # nothing can complete its restart, and no operator stopped it

        if info is not None and info.state is ProcessState.STOPPING:
            self._runs.stop_locally(name)
            self._kill_after_timeout(entry)
        elif not self._runs.is_active(name):
            cause = entry.cause if entry.stopping else None
            self._report_state(name, ProcessState.STOPPING, entry.pid, cause=cause)
            self._kill_after_timeout(entry)
        elif info is None or info.state is not ProcessState.RUNNING:
            cause = entry.cause if entry.cause.text else None
            self._report_state(name, ProcessState.RUNNING, entry.pid, cause=cause)

        # Some kernels and Python builds have no pidfd. The process is then polled every second.
        with contextlib.suppress(OSError, AttributeError):
            fd = os.pidfd_open(entry.pid)
            self._fds[name] = fd
            self._loop.add_reader(fd, self._poll)

    def _kill_after_timeout(self, entry: PidEntry) -> None:
        """Kill the program if it is still running after `stopwaitsecs`, as supervisord would."""
        self._loop.call_later(entry.stopwaitsecs, self._kill, entry)

    def _kill(self, entry: PidEntry) -> None:
        """Send SIGKILL until the program has ended, first to its main process."""
        name = entry.namespec
        if self._is_closed or name not in self._orphans:
            return

        with contextlib.suppress(OSError):
            entry.kill()
        if name in self._remainders:
            self._remainders[name].kill()
        self._loop.call_later(POLL_PERIOD_S, self._kill, entry)

    def _poll_periodically(self, table_copy: TableCopy) -> None:
        self._poll()
        if not self._is_closed:
            table_copy.restore()
            self._loop.call_later(POLL_PERIOD_S, self._poll_periodically, table_copy)

    def _poll(self) -> None:
        """Report the processes that have exited, and finish when none is left."""
        if self._is_closed:
            return

        for name, entry in list(self._orphans.items()):
            if start_time(entry.pid) == entry.started:
                continue
            self._forget_fd(name)
            if name not in self._remainders and self._stop_descendants(entry):
                self._kill_after_timeout(entry)
            has_remainder = name in self._remainders and self._remainders[name].are_running()
            if not has_remainder and not entry.is_running():
                del self._orphans[name]
                self._report_exit(self._infos[name])

        if not self._orphans:
            self.close()
            self._on_finished(True)

    def _stop_descendants(self, entry: PidEntry) -> bool:
        """Stop what must end with a main process that has exited; return whether there is any."""
        name = entry.namespec
        is_stopping = self._infos[name].state is ProcessState.STOPPING
        descendants = Descendants(entry, self._runs.instruction(name))
        if descendants.stop(MainExit.STOPPED if is_stopping else MainExit.UNKNOWN):
            self._remainders[name] = descendants
        return name in self._remainders

    def _forget_fd(self, name: str) -> None:
        fd = self._fds.pop(name, None)
        if fd is not None:
            self._loop.remove_reader(fd)
            os.close(fd)

    # --- reports to the core ---------------------------------------------------------------

    def _publish_reports(self) -> None:
        if reports := self._runs.programs.take_changes():
            self._seq += 1
            self._handle_input(ReportsChanged(self._address, self._boot, self._seq, reports))

    def _report_exit(self, info: ProcessInfo) -> None:
        name = info.namespec
        if info.state is ProcessState.BACKOFF:
            self._runs.gave_up(name, _NO_MORE_TRIES.spawn_error)
        elif info.state in PRESENT_STATES or info.again:
            self._runs.exited(name, is_expected=info.again and info.expected, autorestarts=False)
        self._runs.gone(name)
        if info.state is ProcessState.STOPPING:
            self._report_state(name, ProcessState.STOPPED, 0, exit_facts=_UNKNOWN_EXIT)
        elif info.state is ProcessState.BACKOFF:
            self._report_state(name, ProcessState.FATAL, 0, exit_facts=_NO_MORE_TRIES)
        elif info.state in PRESENT_STATES:
            self._report_state(name, ProcessState.EXITED, 0, exit_facts=_UNKNOWN_EXIT)
        elif info.again:  # supervisord would have restarted it, but now nothing will
            self._report_state(name, ProcessState.EXITED, 0, expected=info.expected)

    def _report_state(
        self,
        name: str,
        state: ProcessState,
        pid: int,
        *,
        expected: bool | None = None,
        exit_facts: ExitFacts | None = None,
        cause: ProcessCause | None = None,
    ) -> None:
        group, _, process = name.partition(":")
        before = self._infos.get(name, ProcessInfo(group, process, ProcessState.STOPPED))
        self._seq += 1
        self._number += 1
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
            cause or before.why,
            before.restarts,
            number=self._number,
            report=self._runs.programs.take_change(name),
        )

        self._infos[namespec(group, process)] = ProcessInfo(
            group,
            process,
            state,
            expected,
            pid,
            change.wall_ns,
            exit_facts,
            change.cause,
            index=before.index,
            program=before.program,
            has_log=before.has_log,
            kind=before.kind,
            start_mode=before.start_mode,
            rules=before.rules,
            can_suspend=before.can_suspend,
        )
        self._handle_input(change)
