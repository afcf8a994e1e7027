"""Changes of supervisord's processes, as numbered records.

Must not touch: sockets, the agent, decisions.
Invariants: one record for each change, numbered in the order in which Supervisor made them;
a snapshot is the effect of all records up to the ring's last; ring, numbers and boot
identity survive a reload.
Tests: tests/live/test_tap.py.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Any

from supervisor import events
from supervisor.states import ProcessStates, SupervisorStates

from supvisors.plugin.agent_program import agent_of, is_agent, user_of
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_instance import state_dir_conflict
from supvisors.plugin.rpc.callers import caller
from supvisors.plugin.tap.autostart_hold import AutostartHold
from supvisors.plugin.tap.process_hooks import (
    ATTRIBUTE,
    ProcessHooks,
    ReportedState,
    hooks_of,
    monotonic_ns,
)
from supvisors.plugin.tap.ring import RecordRing
from supvisors.plugin.wake import Wakeups

Listener = Callable[[Any], None]


class Tap:
    """Records of one supervisord over all its reloads.

    Args:
        guard: stands between Supervisor's events and every method here.
        admit_spawn: asked before a process is spawned.
        changed: is told of each new state of a process.
        recorded: is called when the ring has a new record of a process.
    """

    def __init__(
        self,
        guard: Guard,
        admit_spawn: Callable[[Any], bool],
        changed: Callable[[ProcessHooks, int], None],
        recorded: Callable[[], None],
    ) -> None:
        self.ring = RecordRing()
        self._guard = guard
        self._admit_spawn = admit_spawn
        self._changed = guard.wrap(changed, None)
        self._recorded = guard.wrap(recorded, None)
        self._autostart_hold = AutostartHold(guard)
        self._removed: set[str] = set()
        self._supervisord: Any = None
        self._wakeups: Wakeups | None = None
        self._groups: dict[str, dict[str, ProcessHooks]] = {}

    def subscribe(self, supervisord: Any) -> None:
        """Listen to the events of a supervisord that starts or reloads."""
        self._supervisord = supervisord
        handlers: list[tuple[type, Listener]] = [
            (events.ProcessStateEvent, self._on_state),
            (events.ProcessGroupAddedEvent, self._on_group_added),
            (events.ProcessGroupRemovedEvent, self._on_group_removed),
            (events.SupervisorStoppingEvent, self._on_stopping),
        ]
        for event_type, handler in handlers:
            events.subscribe(event_type, self._guard.wrap(handler, None))

    def begin(self, wakeups: Wakeups) -> None:
        """Take hold of all processes: supervisord runs now, or runs again after a reload."""
        self._wakeups = wakeups
        was = self.processes()
        self._read_intents()
        self._removed.clear()
        self._groups = {}
        for name, group in self._supervisord.process_groups.items():
            self._hook_group(name, group)
        if self.ring.last:
            self.ring.append("reset", {"was": was, "processes": self.processes()})

    def end(self) -> None:
        """Supervisord ends or is about to reload: no loop to wake any more."""
        self._wakeups = None

    def processes(self) -> list[dict[str, Any]]:
        """Return every process as the records have told it."""
        return [
            _process_frame(hooks) for group in self._groups.values() for hooks in group.values()
        ]

    def group(self, name: str) -> list[dict[str, Any]]:
        """Return the processes of one group as the records have told them."""
        return [_process_frame(hooks) for hooks in self._groups[name].values()]

    # --- Supervisor's events ---------------------------------------------------------------

    def _on_state(self, event: Any) -> None:
        process = event.process
        wall_ns, mono_ns = time.time_ns(), monotonic_ns()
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
        if (dates := hooks.take_starting()) is not None:
            wall_ns, mono_ns = dates
            self._record_state(hooks, ProcessStates.STARTING, True, wall_ns, mono_ns)

    def _record_state(
        self, hooks: ProcessHooks, state: int, expected: bool, wall_ns: int, mono_ns: int
    ) -> None:
        exit_facts = None if state == ProcessStates.STARTING else hooks.exit_facts(mono_ns)
        was, reported = hooks.tell(state, expected, wall_ns, exit_facts), hooks.reported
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
            },
        )
        self._recorded()

    def _on_group_added(self, event: Any) -> None:
        if self._wakeups is None:  # before the start or in a reload: `begin` tells them all
            return
        self._read_intents()
        self._hook_group(event.group, self._supervisord.process_groups[event.group])
        self.ring.append("added", {"group": event.group, "processes": self.group(event.group)})

    def _on_group_removed(self, event: Any) -> None:
        was, remover = self.group(event.group), caller()
        hooks = self._groups.pop(event.group)
        # a group is stopped before its removal, over the same connection: that is no intent
        stopped = [n for n, h in hooks.items() if remover is not None and h.stopped_by == remover]
        self._removed.update(f"{event.group}:{name}" for name in stopped)
        self.ring.append("removed", {"group": event.group, "was": was, "stopped": stopped})

    def _on_stopping(self, event: Any) -> None:
        reload = self._supervisord.options.mood == SupervisorStates.RESTARTING
        self.ring.append("stopping", {"mode": "reload" if reload else "shutdown"})

    # --- processes -------------------------------------------------------------------------

    def _wake_for(self, process: Any) -> None:
        """Let supervisord's loop turn when this state has something due."""
        if self._wakeups is None:
            return
        if process.state == ProcessStates.STARTING:
            self._wakeups.at(process.laststart + process.config.startsecs)
        elif process.state in (ProcessStates.BACKOFF, ProcessStates.STOPPING):
            self._wakeups.at(process.delay)
        else:  # an automatic restart, or a call that waits for this state
            self._wakeups.soon()

    def _hook_group(self, name: str, group: Any) -> None:
        self._groups[name] = {
            process_name: self._hook(process) for process_name, process in group.processes.items()
        }
        for hooks in self._groups[name].values():
            self._hold_back(hooks)

    def _read_intents(self) -> None:
        options = self._supervisord.options.supvisors.in_force
        if self._guard.wrap(state_dir_conflict, "")(self._supervisord.options):
            options = {}  # the stops in there are those of another supervisord
        agent = user_of(agent_of(self._supervisord))
        self._guard.wrap(self._autostart_hold.read, None)(options, agent)

    def _hold_back(self, hooks: ProcessHooks) -> None:
        """Keep `autostart` from starting what an operator wants stopped; never the agent.

        A process that it starts has the extra arguments that it had.
        """
        namespec = f"{hooks.group}:{hooks.name}"
        why = self._autostart_hold.why_held_back(namespec, namespec in self._removed)
        if is_agent(hooks.process):
            return
        if not why:
            hooks.restore_args(self._autostart_hold.argument(namespec))
            return
        hooks.hold_back(why)
        if not hooks.process.config.autostart:
            return
        self._guard.say(
            "info", f"autostart of {namespec} is skipped because of an operator's request ({why})"
        )

    def disable(self, namespecs: Iterable[str]) -> None:
        """Take from the agent what operators have disabled now: these, and nothing else."""
        self._autostart_hold.disable(namespecs)

    def _is_disabled(self, hooks: ProcessHooks) -> bool:
        namespec = f"{hooks.group}:{hooks.name}"
        return self._autostart_hold.is_disabled(namespec) and not is_agent(hooks.process)

    def _hook(self, process: Any) -> ProcessHooks:
        hooks = hooks_of(process)
        if hooks is None:
            hooks = ProcessHooks(
                process, self._guard, self._admit_spawn, self._flush_starting, self._is_disabled
            )
            setattr(process, ATTRIBUTE, hooks)
        return hooks


def _process_frame(hooks: ProcessHooks) -> dict[str, Any]:
    reported, config = hooks.reported, hooks.process.config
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
    }


def _was(reported: ReportedState) -> list[Any]:
    """Return what was told before, in the order of the fields of `ReportedState`."""
    before = [reported.state, reported.expected, reported.pid, reported.event_ns, reported.exit]
    return [*before, reported.cause, reported.restarts, reported.again]
