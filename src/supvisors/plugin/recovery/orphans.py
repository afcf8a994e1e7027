"""Adopts the processes that a killed supervisord has left running, so they do not run twice.

Supervisor treats an adopted process like any other, and `autostart` does not start a second copy.
Only its input and exit status are unavailable. It is not a child of this supervisord, so its exit
causes no SIGCHLD and is detected by polling a pidfd instead.
"""

from __future__ import annotations

import copy
import functools
import os
import time
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from supervisor import events
from supervisor.options import EventListenerConfig, ProcessConfig, ProcessGroupConfig
from supervisor.process import FastCGISubprocess, Subprocess
from supervisor.states import ProcessStates

from supvisors.domain.runs import ACTIVE_PHASES, BY_NOTHING, CauseCode, Phase, ProcessCause
from supvisors.plugin.config.own_instance import own_instance
from supvisors.plugin.control.process_hooks import CHANNELS, UNKNOWN_STATUS, ProcessHooks, hooks_of
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_programs.agent_program import is_agent, is_own_program
from supvisors.plugin.recovery.output import reconnect
from supvisors.plugin.recovery.pid_table import PidTable
from supvisors.supervision.dispatcher import ReadDispatcher, SocketMap
from supvisors.supervision.pid_table import PidEntry, boot_ns
from supvisors.supervision.process_tree import ProcessTree
from supvisors.supervision.runs.tracker import RunTracker

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: How long the previous agent, HTTP server or event listener has to exit before it is killed.
TIED_TIMEOUT_S = 3.0
#: A process that was being stopped for a shutdown or reload may start again once it has ended.
_REPLACED_PHASES = (Phase.SUPERVISORD_EXITED, Phase.STOPPED_BY_UPDATE)
_AGENT = "supvisors:supvisors"


class Takeover:
    """Adopts the previous supervisord's processes, and maintains the PID table for the next.

    Args:
        guard: logs the adopted processes.
        table: lists the running processes for the next supervisord.
        tracker: records the adopted processes as running.
    """

    def __init__(self, guard: Guard, table: PidTable, tracker: RunTracker) -> None:
        self._tracker = tracker
        self._guard = guard
        self._supervisord: Supervisor  # set by `adopt`
        self._table = table
        self._socket_map: SocketMap = {}
        self._adopted: list[tuple[Subprocess, PidEntry]] = []
        self._replacing: dict[str, tuple[PidEntry, float]] = {}
        self._strays: set[str] = set()

    @property
    def has_survivors(self) -> bool:
        """Whether any adopted process is still running."""
        return self._adopted != []

    # --- startup and shutdown --------------------------------------------------------------

    def adopt(self, supervisord: Supervisor) -> None:
        """Adopt the processes that a killed supervisord left, or stop those that cannot be kept.

        Call this before any process state is read for the agent.
        """
        self._supervisord = supervisord
        self._adopted = []
        survivors = self._table.open(own_instance(supervisord.options))
        for entry in survivors:
            is_replaced = entry.run is not None and entry.run.phase in _REPLACED_PHASES
            # Supervisor has made a new FastCGI socket, so clients cannot reach the old workers.
            has_lost_socket = isinstance(self._find(entry), FastCGISubprocess)
            must_exit = entry.is_tied or is_replaced or has_lost_socket or bool(entry.descendants)
            self._guard.wrap(self._replace if must_exit else self._take_over, None)(entry)

    def watch(self, socket_map: SocketMap, on_replaced: Callable[[], None]) -> None:
        """Start watching the surviving processes for their exits. Call this after `Tap.begin`.

        Args:
            on_replaced: called when a process that is being replaced exits, such as the old agent.
        """
        self._socket_map = socket_map
        scan = functools.cache(ProcessTree)
        for process, entry in self._adopted:
            hooks = hooks_of(process)
            assert hooks is not None, "hooks are installed before exits are watched"
            hooks.note_survival(entry)
            self._guard.wrap(self._resume_logs, None)(hooks, entry, scan)
            self._watch_exit(entry, functools.partial(self._on_exit, process, entry))
            if not self._tracker.is_active(entry.namespec):
                with hooks.causes.attributed_to(entry.cause if entry.stopping else BY_NOTHING):
                    process.stop()

        def replaced() -> None:
            self._check_replaced()
            on_replaced()

        for entry, _ in self._replacing.values():
            self._watch_exit(entry, replaced)  # its exit also wakes the loop
        events.subscribe(events.Tick5Event, self._guard.wrap(self._on_tick, None))

    def close(self, *, is_last: bool) -> None:
        """Close the pidfds and the PID table, after supervisord has stopped all its programs.

        Args:
            is_last: True if supervisord is exiting, False if it is reloading.
        """
        for watched in [w for w in self._socket_map.values() if isinstance(w, _ExitWatcher)]:
            watched.close()
        self._table.close(is_last=is_last)

    # --- while supervisord runs ------------------------------------------------------------

    def admit_spawn(self, process: Subprocess) -> bool:
        """Return False while a copy of the process from the killed supervisord is still exiting."""
        name = f"{process.group.config.name}:{process.config.name}" if process.group else ""
        if name in self._replacing:
            self._check_replaced()
        return name not in self._replacing

    def _check_replaced(self) -> None:
        """Check whether the old processes being stopped have exited; kill them on timeout."""
        for name, (entry, deadline_s) in list(self._replacing.items()):
            if not entry.is_running():
                if name == _AGENT:
                    self._end_reported_runs()
                del self._replacing[name]
                self._tracker.gone(name)
            elif time.monotonic() > deadline_s:
                self._guard.wrap(entry.kill, None)()

    def _end_reported_runs(self) -> None:
        """End the runs of the managed programs that have exited while the previous agent ran.

        That agent may have reported the exit, and the master then starts the program on another
        host. `autorestart` must therefore not continue such a run.
        """
        for _, entry in self._adopted:
            if self._tracker.instruction(entry.namespec).is_managed and not entry.is_running():
                self._tracker.exited(entry.namespec, is_expected=False, autorestarts=False)

    def changed(self, hooks: ProcessHooks, state: int) -> None:
        """Update the PID table after a process has changed its state, health or `self_fence`."""
        process = hooks.process
        if not process.pid:
            return

        may_differ = self._tracker.changes_while_running(hooks.namespec)
        if state == ProcessStates.RUNNING and not may_differ:
            return

        if state not in (ProcessStates.STARTING, ProcessStates.RUNNING, ProcessStates.STOPPING):
            self._table.change(lambda table: table.remove(process.pid))
            return

        has_checks = self._tracker.instruction(hooks.namespec).has_checks
        entry = hooks.pid_entry(process.pid, self._tracker.run(hooks.namespec))
        entry = replace(
            entry,
            killasgroup=entry.killasgroup or has_checks,
            is_tied=is_own_program(process) or isinstance(process.config, EventListenerConfig),
            stopping=state == ProcessStates.STOPPING,
        )
        if entry.started:
            self._table.change(lambda table: table.add(entry))

    # --- one survivor ----------------------------------------------------------------------

    def _take_over(self, entry: PidEntry) -> None:
        process = self._find(entry) or self._add_stray(entry)
        now = time.time()
        began_s = now - (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - boot_ns(entry.started)) / 1e9
        # Supervisor would treat an exit within `startsecs` as a failed start.
        process.laststart = min(began_s, now - process.config.startsecs - 1)
        process.pid = entry.pid
        process.state = ProcessStates.RUNNING
        process.pipes = dict.fromkeys(("stdin", "stdout", "stderr"))

        self._adopted.append((process, entry))
        self._tracker.adopt(entry.namespec, entry.run)
        self._tracker.running(entry.namespec)
        if entry.is_stopping_unhealthy:  # the previous agent may have reported the crash already
            self._tracker.gave_up(entry.namespec)

        self._guard.log(
            "warn",
            f"{entry.namespec} is still running as pid {entry.pid} after the previous supervisord "
            "died: this supervisord takes the process over, so it is not started again",
        )

    def _resume_logs(
        self, hooks: ProcessHooks, entry: PidEntry, scan: Callable[[], ProcessTree]
    ) -> None:
        for channel in CHANNELS:
            try:
                reconnect(hooks.process, entry, channel, scan)
            except OSError as error:
                self._guard.log(
                    "warn",
                    f"cannot log the {channel} of {entry.namespec} after its adoption ({error}). "
                    "Hint: restart the process if you need that output",
                )
        hooks.watch_logs()

    def _replace(self, entry: PidEntry) -> None:
        """Stop a process that the killed supervisord left, instead of adopting it.

        This applies if the process cannot work without that supervisord, or was already stopping.
        """
        timeout_s = TIED_TIMEOUT_S if entry.is_tied else entry.stopwaitsecs
        self._replacing[entry.namespec] = entry, time.monotonic() + timeout_s
        if (run := entry.run) is not None:
            phase = Phase.SUPERVISORD_EXITED if run.phase in ACTIVE_PHASES else run.phase
            self._tracker.adopt(entry.namespec, replace(run, phase=phase))
        self._guard.wrap(entry.stop, None)()

    def _find(self, entry: PidEntry) -> Subprocess | None:
        group = self._supervisord.process_groups.get(entry.group)
        return group.processes.get(entry.name) if group is not None else None

    def _add_stray(self, entry: PidEntry) -> Subprocess:
        """Add a surviving process that is no longer configured, so that the cluster can see it.

        This keeps other hosts from starting a second copy. The process can be stopped but not
        started, and `supervisorctl update` removes its group.
        """
        groups = self._supervisord.process_groups
        config = _stray_config(self._supervisord, entry)
        if entry.group not in groups:
            self._strays.add(entry.group)
            self._supervisord.add_process_group(
                ProcessGroupConfig(config.options, entry.group, config.priority, [])
            )
        group = groups[entry.group]
        process = config.make_process(group)
        group.processes[entry.name] = process
        return process

    def _watch_exit(self, entry: PidEntry, on_exit: Callable[[], None]) -> None:
        try:
            watcher = _ExitWatcher(self._guard, self._socket_map, entry.pid, on_exit)
        except (OSError, AttributeError):
            # The process has exited, or this kernel or Python build has no pidfd.
            return  # the next tick polls the process
        self._socket_map[watcher.fd] = watcher

    def _on_tick(self, _event: events.Tick5Event) -> None:
        self._check_replaced()
        for process, entry in list(self._adopted):
            if not entry.is_running():
                self._on_exit(process, entry)

    def _on_exit(self, process: Subprocess, entry: PidEntry) -> None:
        if (process, entry) not in self._adopted:
            return
        hooks = hooks_of(process)
        assert hooks is not None, "hooks are installed before exits are watched"

        program = self._tracker.programs.get(entry.namespec)
        if process.state == ProcessStates.RUNNING and self._tracker.conditions.is_stopped(program):
            # An operator's stop was in progress when the previous agent exited.
            self._tracker.stop_by_command(entry.namespec)
            text = "an operator stopped it under the previous supervisord"
            hooks.causes.set_cause(ProcessCause(CauseCode.OPERATOR, text))
            process.killing = True
            process.change_state(ProcessStates.STOPPING)

        if _AGENT in self._replacing:
            self._end_reported_runs()
        self._adopted.remove((process, entry))
        readers = list(process.dispatchers.values())
        process.finish(entry.pid, UNKNOWN_STATUS)
        if not process.dispatchers:
            # The loop still calls them in this iteration, when a new file may have their numbers.
            for reader in readers:
                reader.fd = -1

        if hooks.group in self._strays and self._supervisord.remove_process_group(hooks.group):
            self._strays.discard(hooks.group)


class _ExitWatcher(ReadDispatcher):
    """A pidfd in supervisord's socket map, which reports the exit of a non-child process."""

    def __init__(
        self, guard: Guard, socket_map: SocketMap, pid: int, on_exit: Callable[[], None]
    ) -> None:
        self._guard = guard
        self._socket_map = socket_map
        self._on_exit = guard.wrap(on_exit, None)
        self.fd = os.pidfd_open(pid)

    def close(self) -> None:
        if self.fd != -1:
            self._socket_map.pop(self.fd, None)
            os.close(self.fd)
            self.fd = -1

    # supervisord's loop calls the following methods, which must not raise.

    def readable(self) -> bool:
        return self.fd != -1

    def handle_read_event(self) -> None:
        self.close()
        self._on_exit()

    def handle_error(self) -> None:
        self._guard.report("Orphans")


def _stray_config(supervisord: Supervisor, entry: PidEntry) -> ProcessConfig:
    """Return a configuration for an adopted process whose program is no longer configured.

    It is a copy of the agent's configuration, without a command.
    """
    groups = supervisord.process_groups.values()
    agents = (p for group in groups for p in group.processes.values() if is_agent(p))
    config = copy.copy(next(agents).config)

    config.name = entry.name
    config.command = ""
    config.environment = {}
    config.autostart = False
    config.autorestart = False
    config.stdout_logfile = None
    config.stderr_logfile = None

    config.stopsignal = entry.stopsignal
    config.stopwaitsecs = entry.stopwaitsecs
    config.stopasgroup = entry.stopasgroup
    config.killasgroup = entry.killasgroup
    return config
