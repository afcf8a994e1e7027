"""Ends the failed services of a supervisord that is alive but does not respond (a *stall*).

supervisord can resume at any moment, so the agent cannot continue its records as `OrphanKeeper`
does. To end a run, the agent first leaves a stop command in supervisord's socket, which prevents
any further spawn for that run. It then stops the processes, and reports the end once none is left.
"""

from __future__ import annotations

import functools
import os
import time
from collections import deque
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final

from supvisors.agent.supervisord.tap_frames import DoneFrame, HelloFrame
from supvisors.agent.supervisord.tap_link import TapLink
from supvisors.core import Core
from supvisors.core.protocol.inputs import ProcessChanged
from supvisors.core.protocol.limits import CRASHED_PIDS_MAX
from supvisors.daemon.log import Log
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import (
    ACTIVE_PHASES,
    BY_CRASH_IN_STALL,
    BY_NOTHING,
    ENDED_RUNS_MAX,
    HOST_FAILURES_MAX,
    CauseCode,
    CheckOutcome,
    HealthState,
    Instruction,
    Instructions,
    Origin,
    Phase,
    ProcessCause,
    ProgramReport,
    Run,
    RunCommand,
)
from supvisors.supervision import fence_guard, permits
from supvisors.supervision.descendants import Descendants, MainExit
from supvisors.supervision.pid_table import (
    PidEntry,
    PidTableReplacedError,
    boot_ns,
    read_entries,
    start_time,
)
from supvisors.supervision.process_tree import ProcessTree, is_file_helper, read_proc, read_stat
from supvisors.supervision.runs.conditions import StartConditions

#: By the state of supervisord's process in proc(5).
_CAUSES: Final = {
    "D": "it is blocked in the kernel, probably on a disk that hangs",
    "T": "it was suspended by a signal",
    "t": "it was suspended by a debugger",
}


class _ProcessStop:
    """Stops a main process and then its descendants, as supervisord and the plugin would."""

    def __init__(self, main: PidEntry, descendants: Descendants, *, is_unhealthy: bool) -> None:
        self._main = main
        self._descendants = descendants
        self._kill_s = time.monotonic() + main.stopwaitsecs
        self._has_stopped_descendants = False

        is_stopped = main.stopping or self._has_main_process()
        self._main_exit = MainExit.STOPPED if is_stopped else MainExit.CRASHED
        if self._has_main_process() and not main.stopping:
            descendants.record(is_unhealthy=is_unhealthy)
            main.stop()

    def advance(self, tree: ProcessTree) -> bool:
        """Send the signals that are due, and return whether all processes have ended."""
        is_overdue = time.monotonic() >= self._kill_s
        if self._has_main_process():
            if is_overdue:
                self._main.kill()
            return False
        if not self._descendants.must_end(self._main_exit):
            return True

        if not self._has_stopped_descendants:
            self._has_stopped_descendants = True
            self._descendants.stop(self._main_exit)
        if is_overdue:
            self._descendants.kill()

        # `are_running` does not count the processes that this user may not signal.
        has_members = any(each.state != "Z" for each in tree.family(self._main.pid))
        return not (has_members or self._main.is_running() or self._descendants.are_running())

    def _has_main_process(self) -> bool:
        return start_time(self._main.pid) == self._main.started


@dataclass
class _Ending:
    """A run in its final phase, and the stop of its processes once that has begun."""

    run: Run
    cause: ProcessCause
    stop: _ProcessStop | None = None


class SupervisordWatch:
    """Passes actions to supervisord, and performs the stops itself during a stall."""

    def __init__(
        self, address: str, hello: HelloFrame, link: TapLink, core: Core, log: Log
    ) -> None:
        self._address = address
        self._hello = hello
        self._link = link
        self._core = core
        self._log = log
        self._endings: dict[str, _Ending] = {}
        self._ended: deque[ProgramReport] = deque()
        #: The last process group of each live run. It can outlive the PID in the process's state.
        self._groups: dict[str, int] = {}
        #: All stops share one scan of /proc in each poll.
        self._scan = functools.cache(ProcessTree)
        self._renewed_s = 0.0
        #: The highest age of the self-fencing permit during the current stall.
        self._permit_age_s = 0.0

    def observe(self, change: ProcessChanged) -> None:
        """Follow a state change that the core has just handled."""
        name = f"{change.group}:{change.name}"
        if (run := self._core.local_run(name)) and run.is_alive:
            self._groups[name] = change.pid
        else:
            self._groups.pop(name, None)

    def poll(self) -> tuple[str, tuple[ProgramReport, ...], tuple[int, ...]]:
        """Check the processes, and return `stall`, `ended` and `crashed_pids` for a `LocalTick`."""
        if not self._link.is_stalled:
            self._endings.clear()  # supervisord completes the stops
            self._ended.clear()
            self._permit_age_s = 0.0
            return "", (), ()
        self._permit_age_s = max(self._permit_age_s, fence_guard.now_s() - self._renewed_s)
        stat = None
        crashed_pids: tuple[int, ...] = ()
        with suppress(OSError, ValueError, PidTableReplacedError):  # then no end is certain
            if stat := read_stat(self._hello.supervisord_pid):  # `hidepid` can hide live processes
                crashed_pids = self._check_processes()
        self._scan.cache_clear()
        self._ended.rotate(ENDED_RUNS_MAX)  # a longer list takes several heartbeats
        cause = _CAUSES.get(stat.state if stat else "", "the cause is unknown")
        return cause, tuple(islice(self._ended, ENDED_RUNS_MAX)), crashed_pids

    async def do(self, action: str, **arguments: Any) -> DoneFrame:
        """Perform an action; see `TapLink.do`."""
        name = arguments.get("namespec", "")
        self._renewed_s = max(self._renewed_s, arguments.get("since_s", 0.0))
        if not self._link.is_stalled:
            return await self._link.do(action, **arguments)

        run = self._core.local_run(name)
        live_run = run if run is not None and run.is_alive else None
        command = arguments.get("run")
        outcome = arguments.get("outcome")

        # The checks continue with the facts that they have.
        if action == "execution":
            return DoneFrame(0, "FAILED")

        # A service that fails its liveness check cannot restart here, so it has to move.
        if action == "restart_unhealthy" or outcome in (
            CheckOutcome.FAILED,
            CheckOutcome.OVER_LIMIT,
        ):
            if live_run and live_run.execution_id == arguments["execution"]:
                self._end_unhealthy(name, live_run, arguments.get("reason", live_run.health_reason))
            return DoneFrame(0)

        # The master stops a run, for example because `supvisors restart` moves it.
        if action == "stop" and command and live_run and live_run.is_same(command):
            self._end(name, replace(live_run, phase=Phase.STOPPED_BY_COMMAND), arguments["cause"])
            return DoneFrame(0)

        # A start is withdrawn, so that the master can choose another host.
        if command and not live_run:
            run = Run(command.incarnation, command.run_id, Origin.MASTER, command.generation)
            self._end(name, replace(run, round=command.round, phase=Phase.STOPPED_BY_COMMAND))
            return DoneFrame(0)

        # Like the failure before it, a recovery is not passed on during a stall.
        if outcome is CheckOutcome.RECOVERED:
            return DoneFrame(0)

        return await self._link.do(action, **arguments)

    def _end_unhealthy(self, name: str, run: Run, why: str) -> None:
        # After that many failures the check may be wrong, so the process is left running.
        if run.failures < HOST_FAILURES_MAX and name in self._services():
            crashed = replace(run, phase=Phase.CRASHED, error=why)
            self._end(name, crashed, ProcessCause(CauseCode.UNHEALTHY, why))

    def _services(self) -> dict[str, Instruction]:
        """Return the programs that a master would replace. Others must keep their `autorestart`."""
        instructions = self._link.instructions
        if instructions is None or instructions.silent_ms:
            return {}
        enabled = (
            each for each in instructions.programs if not (each.is_disabled or each.is_paused)
        )
        return {each.namespec: each for each in enabled if each.is_service or each.self_fence_s}

    def _end(self, name: str, run: Run, cause: ProcessCause = BY_NOTHING) -> None:
        last = self._core.local_run(name)
        if name not in self._endings and not (last and last.is_same(run) and not last.is_alive):
            facts = [("process", name), ("why", cause.text)]
            self._log.write("warn", "stopping a process because supervisord hangs", facts)
            self._link.leave_stop(name, RunCommand(run.incarnation, run.run_id), cause)
            self._endings[name] = _Ending(run, cause)

    def _check_processes(self) -> tuple[int, ...]:
        """Advance the stops that have begun, and end the runs that supervisord would have ended.

        Returns:
            the PIDs of the other processes that have crashed.
        """
        # A stop must have been delivered before the processes are listed.
        delivered = set(self._endings) if self._link.is_flushed else set()
        table = read_entries(self._hello.pid_table_path, self._hello.supervisord_pid)
        entries = {entry.namespec: entry for entry in table.listed if entry.is_running()}
        tree = self._scan()
        has_new_child = self._has_new_child(tree, {entry.pid for entry in entries.values()})

        services = self._services()
        snapshot = self._core.peer_list(self._address)
        if snapshot is None:
            return ()

        for info in snapshot.processes:
            name = info.namespec
            entry = entries.get(name)
            run = self._core.local_run(name)
            if info.pid:
                self._groups[name] = info.pid

            # The program may have a process that the PID table lacks, so no end is certain.
            stat = read_stat(info.pid)
            may_be_running = stat.state != "Z" if stat else has_new_child
            if entry is None and may_be_running:
                continue

            if name in delivered:
                self._stop_processes(name, entry or self._exited_main(info, table.latest))
            elif run is None or not run.is_alive:
                continue
            elif run.phase not in ACTIVE_PHASES and self._core.rules.is_managed(info.group):
                # supervisord has stalled after the end of the run, but before its last exit.
                self._end(name, run, info.why)
            elif entry is None and name in services:
                # A service has exited, and supervisord cannot report that or restart it.
                self._handle_exit(info, run, services[name])
        return self._crashed_pids(table.listed)

    def _crashed_pids(self, listed: Iterable[PidEntry]) -> tuple[int, ...]:
        """Return the processes that have exited unexpectedly, unless their runs are ending."""
        crashed = []
        for entry in listed:
            stat = read_stat(entry.pid)
            if stat is None or stat.state != "Z" or entry.namespec in self._endings:
                continue

            # The status is also 0 if this user may not read it.
            code = os.waitstatus_to_exitcode(stat.wait_status)
            if code and code not in entry.exitcodes:
                crashed.append(entry.pid)
        return tuple(crashed[:CRASHED_PIDS_MAX])

    def _has_new_child(self, tree: ProcessTree, listed_pids: Collection[int]) -> bool:
        """Return whether supervisord may have stalled between a fork and its PID table's update."""
        supervisord_pid = self._hello.supervisord_pid
        for child in tree.family(supervisord_pid):
            if child.parent != supervisord_pid or child.state == "Z" or child.pid in listed_pids:
                continue
            if boot_ns(child.started + 1) < self._link.responded_ns:
                continue  # supervisord has responded since this fork
            # A guard, or a child that hangs on a file, never becomes a program.
            if not (_is_guard(child.pid) or is_file_helper(child.pid)):
                return True
        return False

    def _handle_exit(self, info: ProcessInfo, run: Run, instruction: Instruction) -> None:
        zombie = read_stat(info.pid)
        status = zombie.wait_status if zombie else 0
        is_fenced = 0 < run.self_fence_s <= self._permit_age_s
        may_have_completed = info.pid and not status and not instruction.keeps_running
        if is_fenced or (instruction.is_service and not may_have_completed):
            why = BY_CRASH_IN_STALL.text
            run = replace(run, phase=Phase.FENCED if is_fenced else Phase.CRASHED, error=why)
            code = CauseCode.SELF_FENCE if is_fenced else CauseCode.CRASH
            self._end(info.namespec, run, ProcessCause(code, why))

    def _stop_processes(self, name: str, main: PidEntry | None) -> None:
        """Advance the stop of a run, and report its end if no process is left.

        Args:
            main: the program's last main process, or None if it can have left nothing.
        """
        ending = self._endings[name]
        if main and main.is_running() and not (main.run and ending.run.is_same(main.run)):
            return  # the process belongs to another run

        if ending.stop is None and main is not None:
            descendants = Descendants(main, self._instruction(name), self._scan)
            is_unhealthy = ending.cause.code is CauseCode.UNHEALTHY
            ending.stop = _ProcessStop(main, descendants, is_unhealthy=is_unhealthy)
        if ending.stop is not None and not ending.stop.advance(self._scan()):
            return

        run = replace(ending.run, is_alive=False, health=HealthState.NONE, health_reason="")
        self._ended.append(ProgramReport(name, run.run_id, run))
        del self._endings[name]

    def _exited_main(self, info: ProcessInfo, latest: Iterable[PidEntry]) -> PidEntry | None:
        """Return a program's last main process, which has exited and may have left descendants."""
        run = self._core.local_run(info.namespec)
        pid = info.pid
        if not pid and run and run.is_alive:
            pid = self._groups.get(info.namespec, 0)

        # A live process with that PID belongs to another program.
        if not pid or start_time(pid):
            return None

        for entry in latest:
            if (entry.namespec, entry.pid) == (info.namespec, pid):
                return entry

        # The PID table has been compacted since, so the stop signal and the pipes are unknown.
        wait_s = info.timing.stopwaitsecs
        return PidEntry(info.group, info.name, pid, 0, stopwaitsecs=wait_s, run=run)

    def _instruction(self, name: str) -> Instruction:
        """Return the instruction for a program as the plugin applies it, with the loaded checks."""
        group = name.partition(":")[0]
        conditions = StartConditions(is_connected=lambda: True)
        conditions.set_instructions(self._link.instructions or Instructions(), time.monotonic())
        conditions.set_loaded_checks(group, self._link.loaded_checks.get(group, {}))
        return conditions.instruction(name)


def _is_guard(pid: int) -> bool:
    command = read_proc(pid, "cmdline")
    return any(os.fsencode(each) in command for each in (fence_guard.__file__, permits.__name__))
