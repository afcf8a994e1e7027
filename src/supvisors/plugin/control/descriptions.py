"""Shows a suspension in `supervisorctl status`, whose states cannot express it."""

from __future__ import annotations

import functools
from typing import Any

from supervisor.rpcinterface import SupervisorNamespaceRPCInterface

from supvisors.domain.notice import format_duration
from supvisors.plugin.control.process_hooks import hooks_of
from supvisors.plugin.guard import Guard
from supvisors.supervision import fence_guard


def _suspension(interface: SupervisorNamespaceRPCInterface, info: dict[str, Any]) -> str:
    group = interface.supervisord.process_groups[info["group"]]
    hooks = hooks_of(group.processes[info["name"]])
    if hooks is None or hooks.suspended_since_s is None:
        return ""
    duration = format_duration(fence_guard.now_s() - hooks.suspended_since_s)
    return f"SUSPENDED for {duration}, because too few directors acknowledge this host"


def describe_suspensions(guard: Guard) -> None:
    """Patch Supervisor's description of a process to end with its suspension, if it has one."""
    interface = SupervisorNamespaceRPCInterface
    interpret = interface._interpretProcessInfo
    if hasattr(interpret, "supvisors"):
        return
    suspension = guard.wrap(_suspension, "")

    # Scripts read the PID from its position in the line, so Supervisor's text stays in front.
    @functools.wraps(interpret)
    def describe(self: SupervisorNamespaceRPCInterface, info: dict[str, Any]) -> str:
        return ", ".join(filter(None, (interpret(self, info), suspension(self, info))))

    describe.supvisors = True  # type: ignore[attr-defined]
    interface._interpretProcessInfo = describe
