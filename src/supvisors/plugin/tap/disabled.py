"""Keeps Supervisor's own commands from starting a process that an operator has disabled.

Holds: `refuse_disabled`, which stands in front of Supervisor's startProcess. Every start by
supervisorctl or by the page of supervisord comes through it.
Must not touch: the list of disabled processes (`autostart_hold.py`); what the agent orders: it has
decided already.
Invariants: whatever is not disabled starts as ever; the fault is one that supervisorctl knows.
Tests: tests/live/test_disabled.py.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from supervisor.options import split_namespec
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import RUNNING_STATES
from supervisor.xmlrpc import Faults

from supvisors.plugin.guard import Guard
from supvisors.plugin.rpc.answers import fault
from supvisors.plugin.tap.process_hooks import hooks_of


def refuse_disabled(guard: Guard) -> None:
    """Make `startProcess` refuse what is disabled, with a fault that says what to do."""
    interface = SupervisorNamespaceRPCInterface
    original: Callable[..., Any] = interface.startProcess
    if hasattr(original, "supvisors"):
        return

    def say_why_refused(supervisord: Any, name: str) -> str:
        why = _why_refused(supervisord, name)
        if why:
            guard.say("warn", f"rejected a start command: {why}")
        return why

    why_refused = guard.wrap(say_why_refused, "")

    @functools.wraps(original)  # Supervisor shows the doc string to its users
    def startProcess(self: Any, name: Any, wait: bool = True) -> Any:  # noqa: N802
        why = why_refused(self.supervisord, name)
        if why:
            raise fault(Faults.SPAWN_ERROR, why)
        return original(self, name, wait)

    startProcess.supvisors = True  # type: ignore[attr-defined]
    interface.startProcess = startProcess


def _why_refused(supervisord: Any, name: str) -> str:
    """Return why Supervisor may not start a process, '' when it may."""
    group_name, process_name = split_namespec(name)
    group = supervisord.process_groups.get(group_name)
    process = group.processes.get(process_name) if group else None
    if process is None or process.get_state() in RUNNING_STATES:
        return ""  # Supervisor says so
    hooks = hooks_of(process)
    if hooks is None or hooks.is_ordered or not hooks.is_disabled():
        return ""
    namespec = f"{hooks.group}:{hooks.name}"
    return f"{namespec} is disabled: run 'supvisors enable {namespec}' first"
