"""Turns the state changes of supervisord's processes into numbered records.

Each change produces one record, in the order in which Supervisor made the changes. A snapshot
reflects all records up to the newest one. The buffer and its numbers survive a reload.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from supervisor import events
from supervisor.process import ProcessGroupBase, Subprocess
from supervisor.states import ProcessStates

from supvisors.files.reading import can_be_read_back
from supvisors.plugin.config.config_hook import index_of, section_of
from supvisors.plugin.config.definitions import digest_of
from supvisors.plugin.config.program_kind import can_suspend, floating_ip_of, kind_of
from supvisors.plugin.config.rule_sections import loaded_rules_of
from supvisors.plugin.config.start_mode import start_mode_of
from supvisors.plugin.control.process_hooks import (
    ATTRIBUTE,
    ProcessHooks,
    ReportedState,
    find_hooks,
    hooks_of,
    monotonic_ns,
)
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.control.stop_order import order_shutdown
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.wake import Wakeups
from supvisors.plugin.own_programs.agent_program import is_agent
from supvisors.plugin.tap.ring import RecordRing
from supvisors.plugin.update.group_change import GroupChangedEvent
from supvisors.supervision.run_json import report_to_json

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: Supervisor accepts any integer, but the messages between agents do not.
_PRIORITY_MAX = 2**31


class Tap:
    """Records the process events of one supervisord, across its reloads.

    Args:
        guard: keeps exceptions from reaching Supervisor.
        runs: allows or rejects starts, and reports each program's last run.
        admit_spawn: called before each spawn; returns False to prevent it.
        changed: called with each new state of a process, and with its state if its health changes.
        recorded: called after a process event or a run report has been added to the buffer.
    """

    def __init__(
        self,
        guard: Guard,
        runs: RunControl,
        admit_spawn: Callable[[Subprocess], bool],
        changed: Callable[[ProcessHooks, int], None],
        recorded: Callable[[], None],
    ) -> None:
        self.ring = RecordRing()
        self._guard = guard
        self._admit_spawn = admit_spawn
        self._changed = guard.wrap(changed, None)
        self._recorded = guard.wrap(recorded, None)
        self._runs = runs
        self._tracker = runs.tracker
        self._observe = guard.wrap(runs.observe, False)
        self._supervisord: Supervisor  # set by `subscribe`
        self._wakeups: Wakeups | None = None
        self._groups: dict[str, dict[str, ProcessHooks]] = {}
        #: By group, the digest of the definition that was recorded last.
        self._digests: dict[str, str] = {}
        #: By namespec, the time of the last event in the group that was replaced or removed last.
        self._previous_events_ns: dict[str, int] = {}
        self._recorded_leaving: str | None = None

    def subscribe(self, supervisord: Supervisor) -> None:
        """Subscribe to the events of a supervisord that is starting or reloading."""
        self._supervisord = supervisord
        wrap = self._guard.wrap
        events.subscribe(events.ProcessStateEvent, wrap(self._on_state, None))
        events.subscribe(events.ProcessGroupAddedEvent, wrap(self._on_group_added, None))
        events.subscribe(events.ProcessGroupRemovedEvent, wrap(self._on_group_removed, None))
        events.subscribe(GroupChangedEvent, wrap(self._on_group_changed, None))
        events.subscribe(events.SupervisorStoppingEvent, wrap(self._on_stopping, None))

    def begin(self, wakeups: Wakeups) -> None:
        """Install the hooks on all processes, after supervisord has started or reloaded."""
        self._wakeups = wakeups
        self._recorded_leaving = None
        was = self.processes()
        self._groups = {}
        self._digests = {}
        self._previous_events_ns = {}
        for name, group in self._supervisord.process_groups.items():
            self._hook_group(name, group)
        self._tracker.programs.take_changes()  # each snapshot has all reports, and so has `reset`
        if self.ring.last:
            reports = self.run_state()["reports"]
            self.ring.append(
                "reset", {"was": was, "processes": self.processes(), "reports": reports}
            )
        self._hook_loop()

    def _hook_loop(self) -> None:
        """Hook into supervisord's loop to run periodic checks and record run changes."""
        tick = self._supervisord.tick
        poll = self._guard.wrap(self._runs.poll, None)
        record_reports = self._guard.wrap(self._record_reports, None)

        def tick_and_record(*arguments: Any, **options: Any) -> None:
            poll()
            record_reports()
            tick(*arguments, **options)

        self._supervisord.tick = tick_and_record

    def _record_leaving(self) -> None:
        """Record a new shutdown or reload, which must precede the ends of the runs that it causes.

        Otherwise the master would try to start those programs on this host again.
        """
        if self._tracker.conditions.leaving not in (None, self._recorded_leaving):
            self._recorded_leaving = self._tracker.conditions.leaving
            self.ring.append("stopping", {"mode": self._tracker.conditions.leaving})

    def _record_reports(self) -> None:
        self._record_leaving()
        if reports := self._changed_reports():
            for namespec in (report["namespec"] for report in reports):
                may_differ = self._tracker.changes_while_running(namespec)
                if may_differ and (hooks := find_hooks(self._supervisord, namespec)):
                    self._changed(hooks, hooks.process.state)
            self.ring.append("reports", {"reports": reports})
            self._recorded()

    def _changed_reports(self) -> list[dict[str, Any]]:
        return [report_to_json(report) for report in self._tracker.programs.take_changes()]

    def run_state(self) -> dict[str, Any]:
        """Return each program's last run, and any ongoing shutdown or reload, for a snapshot."""
        reports = [report_to_json(report) for report in self._tracker.programs.reports()]
        return {"reports": reports, "leaving": self._tracker.conditions.leaving}

    def end(self) -> None:
        """Stop waking the loop, because supervisord is about to exit or reload."""
        self._wakeups = None

    def processes(self) -> list[dict[str, Any]]:
        """Return the last recorded state of every process, in the form used by snapshots."""
        return [frame for name in self._groups for frame in self.group(name)]

    def group(self, name: str) -> list[dict[str, Any]]:
        """Return the last recorded state of each process in a group."""
        return [_process_frame(hooks, self._digests[name]) for hooks in self._groups[name].values()]

    # --- Supervisor's events ---------------------------------------------------------------

    def _on_state(self, event: events.ProcessStateEvent) -> None:
        process = event.process
        wall_ns = time.time_ns()
        mono_ns = monotonic_ns()
        hooks = self._hook(process)
        self._flush_starting(hooks)
        if process.state == ProcessStates.STARTING:
            hooks.note_spawn(mono_ns)
            hooks.defer_starting(wall_ns, mono_ns)
        else:
            expected = bool(event.expected) or process.state != ProcessStates.EXITED
            self._record_state(hooks, process.state, expected, wall_ns, mono_ns)
        self._wake_for(process)

    def _flush_starting(self, hooks: ProcessHooks) -> None:
        if (timestamps := hooks.take_starting()) is not None:
            wall_ns, mono_ns = timestamps
            self._record_state(hooks, ProcessStates.STARTING, True, wall_ns, mono_ns)

    def _record_state(
        self, hooks: ProcessHooks, state: int, expected: bool, wall_ns: int, mono_ns: int
    ) -> None:
        exit_facts = None if state == ProcessStates.STARTING else hooks.exit_facts(mono_ns)
        again = self._observe(hooks, state, expected)
        self._record_leaving()

        was = hooks.record_state(state, expected, wall_ns, exit_facts, again)
        reported = hooks.reported
        report = self._tracker.programs.take_change(hooks.namespec)
        self._changed(hooks, state)

        self.ring.append(
            "event",
            {
                "wall_ns": wall_ns,
                "mono_ns": mono_ns,
                "group": hooks.group,
                "name": hooks.name,
                "state": state,
                "expected": expected,
                "pid": reported.pid,
                "exit": exit_facts,
                "cause": reported.cause,
                "restarts": reported.restarts,
                "again": reported.again,
                "was": _was(was),
                "report": report and report_to_json(report),
            },
        )
        self._recorded()

    def _on_group_added(self, event: events.ProcessGroupAddedEvent) -> None:
        if self._wakeups is None:  # during startup or a reload, `begin` handles all groups
            return
        self._runs.load_checks(event.group)
        self._hook_group(event.group, self._supervisord.process_groups[event.group])
        self.ring.append("added", {"group": event.group, "processes": self.group(event.group)})

    def _on_group_removed(self, event: events.ProcessGroupRemovedEvent) -> None:
        was = self.group(event.group)
        self._save_event_times(event.group)  # `supervisorctl update` adds it again next
        del self._digests[event.group]
        self._runs.remove(self._groups.pop(event.group).values())
        self._runs.load_checks(event.group)
        content = {"group": event.group, "was": was}
        self.ring.append("removed", {**content, "reports": self._changed_reports()})

    def _on_group_changed(self, event: GroupChangedEvent) -> None:
        content = {"group": event.group, "was": self.group(event.group)}
        self._save_event_times(event.group)
        self._runs.remove(event.replaced)
        self._runs.load_checks(event.group)
        self._record_reports()
        self._hook_group(event.group, self._supervisord.process_groups[event.group])
        self.ring.append("added", {**content, "processes": self.group(event.group)})

    def _on_stopping(self, _event: events.SupervisorStoppingEvent) -> None:
        self._runs.detect_shutdown()
        self._record_leaving()
        groups = self._supervisord.stop_groups
        assert groups is not None, "Supervisor sets them before it sends this event"
        order_shutdown(self._guard, self._tracker, groups)
        # The first group stops last. That must be the agent's, or the stop of an event listener,
        # which has the same priority, would be lost.
        groups.sort(key=lambda group: not all(map(is_agent, group.processes.values())))

    # --- processes -------------------------------------------------------------------------

    def _wake_for(self, process: Subprocess) -> None:
        """Wake supervisord's loop when the next step for this process is due."""
        if self._wakeups is None:
            return
        if process.state == ProcessStates.STARTING:
            self._wakeups.at(process.laststart + process.config.startsecs)
        elif process.state in (ProcessStates.BACKOFF, ProcessStates.STOPPING):
            self._wakeups.at(process.delay)
        else:  # an automatic restart, or a call that waits for this state
            self._wakeups.soon()

    def _save_event_times(self, group: str) -> None:
        self._previous_events_ns = {
            hooks.namespec: hooks.reported.event_ns for hooks in self._groups[group].values()
        }

    def _hook_group(self, name: str, group: ProcessGroupBase) -> None:
        self._digests[name] = digest_of(group.config)
        self._groups[name] = {
            process_name: self._hook(process) for process_name, process in group.processes.items()
        }
        for hooks in self._groups[name].values():
            # An update creates new process objects, but for clients the process is the same.
            previous_ns = self._previous_events_ns.pop(hooks.namespec, 0)
            hooks.reported.event_ns = max(hooks.reported.event_ns, previous_ns)

            if not is_agent(hooks.process) and not hooks.spawns:
                hooks.restore_args(self._tracker.instruction(hooks.namespec).arguments)

    def _may_spawn(self, process: Subprocess) -> bool:
        hooks = self._hook(process)
        if not (self._admit_spawn(process) and self._runs.admit_spawn(hooks)):
            return False
        self._runs.prepare_checks(hooks)
        return True

    def _hook(self, process: Subprocess) -> ProcessHooks:
        hooks = hooks_of(process)
        if hooks is None:
            hooks = ProcessHooks(
                process,
                self._guard,
                self._may_spawn,
                self._flush_starting,
                self._runs.families.defers_exit,
                self._tracker.instruction,
                self._runs.arm_fence_guard,
            )
            setattr(process, ATTRIBUTE, hooks)
        return hooks


def _process_frame(hooks: ProcessHooks, digest: str) -> dict[str, Any]:
    reported = hooks.reported
    config = hooks.process.config
    rules = loaded_rules_of(config)
    return {
        "group": hooks.group,
        "name": hooks.name,
        "state": reported.state,
        "expected": reported.expected,
        "pid": reported.pid,
        "event_ns": reported.event_ns,
        "exit": reported.exit,
        "cause": reported.cause,
        "restarts": reported.restarts,
        "again": reported.again,
        "timing": [int(config.startsecs), int(config.startretries), int(config.stopwaitsecs)],
        "index": index_of(config),
        "program": section_of(config).partition(":")[2].strip(),
        "has_log": any(can_be_read_back(log.path) for log in hooks.logs.values()),
        "priority": max(-_PRIORITY_MAX, min(int(config.priority), _PRIORITY_MAX)),
        "kind": kind_of(config),
        "start_mode": start_mode_of(config),
        "digest": digest,
        "floating_ip": floating_ip_of(config),
        "rules": rules and asdict(rules),
        "can_suspend": can_suspend(config),
        "has_autorestart": bool(config.autorestart),
    }


def _was(reported: ReportedState) -> list[object]:
    """Convert a process's previous state to the list that is sent to the agent with an event."""
    before = [reported.state, reported.expected, reported.pid, reported.event_ns, reported.exit]
    return [*before, reported.cause, reported.restarts, reported.again]
