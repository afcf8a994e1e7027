"""Processes that an earlier supervisord of this host left running are taken over, not doubled.

Invariants: a process that is taken over is one of Supervisor's like any other. Only its output and
its exit status are unknown; `autostart` starts no second copy of it.

A supervisord that dies alone leaves its programs running. They are nobody's children any more,
so that no SIGCHLD tells of their end: a pidfd in supervisord's poll does.
"""

from __future__ import annotations

import copy
import functools
import os
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from supervisor import events
from supervisor.options import EventListenerConfig, ProcessGroupConfig
from supervisor.process import ProcessStates

from supvisors.plugin.agent_program import is_agent, is_ours
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_instance import own_instance
from supvisors.plugin.pid_table import PidTable
from supvisors.plugin.tap.process_hooks import UNKNOWN_STATUS, ProcessHooks, hooks_of
from supvisors.runs import ACTIVE_PHASES, Phase, Run
from supvisors.shared.pid_table import PidEntry, boot_ns, start_time
from supvisors.shared.run_tracker import RunTracker

#: How long an agent or an event listener may take to make room for its successor, in s.
TIED_TIMEOUT_S = 3.0
#: A process that was being stopped for a shutdown or reload may start again once it has ended.
_REPLACED_PHASES = (Phase.SUPERVISORD_EXITED, Phase.STOPPED_BY_UPDATE)


class Takeover:
    """The processes of an earlier supervisord in this one, and the roll for the next.

    Args:
        guard: logs the survivors.
        table: lists the running processes for the next supervisord.
        tracker: takes over their runs.
    """

    def __init__(self, guard: Guard, table: PidTable, tracker: RunTracker) -> None:
        self._tracker = tracker
        self._guard = guard
        self._supervisord: Any = None
        self._table = table
        self._socket_map: dict[int, Any] = {}
        self._adopted: list[tuple[Any, PidEntry]] = []
        self._tied: dict[str, tuple[PidEntry, float]] = {}
        self._strays: set[str] = set()

    @property
    def has_survivors(self) -> bool:
        """Whether programs of an earlier supervisord were taken over, and still run."""
        return self._adopted != []

    # --- when supervisord runs -------------------------------------------------------------

    def adopt(self, supervisord: Any) -> None:
        """Take over what runs, before anybody looks at the processes."""
        self._supervisord = supervisord
        self._adopted = []
        left = self._table.open(own_instance(supervisord.options))
        for entry in left:
            ends = entry.is_tied or (entry.run is not None and entry.run.phase in _REPLACED_PHASES)
            self._guard.wrap(self._replace if ends else self._take_over, None)(entry)

    def watch(self, socket_map: dict[int, Any], made_room: Callable[[], None]) -> None:
        """Wait for the ends of what was taken over; its processes are held now.

        Args:
            made_room: called at the end of each process that is replaced, such as the old agent.
        """
        self._socket_map = socket_map
        for process, entry in self._adopted:
            hooks = hooks_of(process)
            assert hooks is not None, "every process is held before its end is watched"
            hooks.note_survival(boot_ns(entry.started))
            self._watch_end(entry, functools.partial(self._ended, process, entry))
            if not self._tracker.is_active(entry.namespec):
                with hooks.causes.given(entry.stopping):
                    process.stop()

        def replaced() -> None:
            self._check_replaced()
            made_room()

        for entry, _ in self._tied.values():
            self._watch_end(entry, replaced)  # its end lets the loop turn, too
        events.subscribe(events.Tick5Event, self._guard.wrap(self._on_tick, None))

    def close(self, *, is_last: bool) -> None:
        """Supervisord has stopped all its programs.

        Args:
            is_last: it ends; else it reloads.
        """
        for watched in [w for w in self._socket_map.values() if isinstance(w, _End)]:
            watched.close()
        self._table.close(is_last=is_last)

    # --- while it runs ---------------------------------------------------------------------

    def admit_spawn(self, process: Any) -> bool:
        """Tell whether nothing has to end before this process begins."""
        name = f"{process.group.config.name}:{process.config.name}" if process.group else ""
        if name in self._tied:
            self._check_replaced()
        return name not in self._tied

    def _check_replaced(self) -> None:
        """Notice when a process that is being replaced has ended, and kill it if it is late."""
        for name, (entry, deadline_s) in list(self._tied.items()):
            if not entry.lives():
                del self._tied[name]
                self._tracker.gone(name)
            elif time.monotonic() > deadline_s:
                self._guard.wrap(entry.kill, None)()

    def changed(self, hooks: ProcessHooks, state: int) -> None:
        """A process changed state: keep the roll."""
        process = hooks.process
        if not process.pid:
            return
        if state in (ProcessStates.STARTING, ProcessStates.STOPPING):
            started = start_time(process.pid)
            if started is not None:
                stopping = hooks.causes.cause if state == ProcessStates.STOPPING else ""
                entry = _entry(hooks, started, stopping, self._tracker.run(hooks.namespec))
                self._table.change(lambda roll: roll.add(entry))
        elif state != ProcessStates.RUNNING:
            self._table.change(lambda roll: roll.remove(process.pid))

    # --- one survivor ----------------------------------------------------------------------

    def _take_over(self, entry: PidEntry) -> None:
        process = self._find(entry) or self._add_stray(entry)
        now = time.time()
        began_s = now - (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - boot_ns(entry.started)) / 1e9
        # Supervisor would take an end within `startsecs` for a start that failed
        process.laststart = min(began_s, now - process.config.startsecs - 1)
        process.pid = entry.pid
        process.state = ProcessStates.RUNNING
        process.pipes = dict.fromkeys(("stdin", "stdout", "stderr"))
        self._adopted.append((process, entry))
        self._tracker.adopt(entry.namespec, entry.run)
        self._tracker.running(entry.namespec)
        self._guard.say(
            "warn",
            f"{entry.namespec} is still running as pid {entry.pid} after the previous supervisord "
            "died: this supervisord takes the process over, so it is not started again. Its output "
            "is lost until you restart the process",
        )

    def _replace(self, entry: PidEntry) -> None:
        """End what cannot go on, or was not to, without the supervisord that is gone."""
        patience_s = TIED_TIMEOUT_S if entry.is_tied else entry.stopwaitsecs
        self._tied[entry.namespec] = entry, time.monotonic() + patience_s
        if (run := entry.run) is not None:
            phase = Phase.SUPERVISORD_EXITED if run.phase in ACTIVE_PHASES else run.phase
            self._tracker.adopt(entry.namespec, replace(run, phase=phase))
        self._guard.wrap(entry.stop, None)()

    def _find(self, entry: PidEntry) -> Any:
        group = self._supervisord.process_groups.get(entry.group)
        return group.processes.get(entry.name) if group is not None else None

    def _add_stray(self, entry: PidEntry) -> Any:
        """Show a program that the configuration has no more, so that nobody doubles it.

        It can be stopped, not started. `supervisorctl update` removes its group.
        """
        groups = self._supervisord.process_groups
        config = _stray_config(self._supervisord, entry)
        if entry.group not in groups:
            self._strays.add(entry.group)
            self._supervisord.add_process_group(
                ProcessGroupConfig(config.options, entry.group, config.priority, [])
            )
        group = groups[entry.group]
        group.processes[entry.name] = process = config.make_process(group)
        return process

    def _watch_end(self, entry: PidEntry, ended: Callable[[], None]) -> None:
        try:
            end = _End(self._guard, self._socket_map, entry.pid, ended)
        except (OSError, AttributeError):
            # The process has exited, or this kernel or Python build has no pidfd.
            return  # the next tick polls the process
        self._socket_map[end.fd] = end

    def _on_tick(self, _event: Any) -> None:
        self._check_replaced()
        for process, entry in list(self._adopted):
            if not entry.lives():
                self._ended(process, entry)

    def _ended(self, process: Any, entry: PidEntry) -> None:
        if (process, entry) not in self._adopted:
            return
        self._adopted.remove((process, entry))
        hooks = hooks_of(process)
        assert hooks is not None, "every process is held before its end is watched"
        if process.state == ProcessStates.RUNNING and self._tracker.is_stopped(entry.namespec):
            # an operator's stop was under way when the agent made room for its successor
            self._tracker.stop_by_command(entry.namespec)
            hooks.causes.assume("operator: a stop that began under the previous supervisord")
            process.killing = True
            process.change_state(ProcessStates.STOPPING)
        process.finish(entry.pid, UNKNOWN_STATUS)
        group = process.group.config.name
        if group in self._strays and self._supervisord.remove_process_group(group):
            self._strays.discard(group)


class _End:
    """The end of one process that is not our child, in supervisord's poll."""

    def __init__(
        self, guard: Guard, socket_map: dict[int, Any], pid: int, ended: Callable[[], None]
    ) -> None:
        self._guard = guard
        self._socket_map = socket_map
        self._ended = guard.wrap(ended, None)
        self.fd = os.pidfd_open(pid)

    def close(self) -> None:
        if self.fd != -1:
            self._socket_map.pop(self.fd, None)
            os.close(self.fd)
            self.fd = -1

    # what supervisord's loop calls; none of these can raise

    def readable(self) -> bool:
        return self.fd != -1

    def writable(self) -> bool:
        return False

    def handle_read_event(self) -> None:
        self.close()
        self._ended()

    def handle_write_event(self) -> None:
        pass

    def handle_error(self) -> None:
        self._guard.report("Orphans")


def _entry(hooks: ProcessHooks, started: int, stopping: str, run: Run | None) -> PidEntry:
    config = hooks.process.config
    return PidEntry(
        hooks.group,
        hooks.name,
        hooks.process.pid,
        started,
        int(config.stopsignal),
        int(config.stopwaitsecs),
        bool(config.stopasgroup),
        bool(config.killasgroup),
        is_ours(hooks.process) or isinstance(config, EventListenerConfig),
        stopping,
        run,
    )


def _stray_config(supervisord: Any, entry: PidEntry) -> Any:
    """Return a configuration as that of the agent is, but of a program that cannot start."""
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
