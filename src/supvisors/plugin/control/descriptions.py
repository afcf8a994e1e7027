"""Shows the lack of a permit in `supervisorctl status`, whose states cannot express it."""

from __future__ import annotations

import functools
from typing import Any, Final

from supervisor.rpcinterface import SupervisorNamespaceRPCInterface
from supervisor.states import STOPPED_STATES

from supvisors.domain.notice import format_duration
from supvisors.plugin.control.process_hooks import hooks_of
from supvisors.plugin.guard import Guard
from supvisors.supervision import fence_guard
from supvisors.supervision.runs.conditions import StartConditions

_CAUSE: Final = "because too few directors acknowledge this host"


def _without_permit(
    interface: SupervisorNamespaceRPCInterface, info: dict[str, Any], conditions: StartConditions
) -> str:
    group = interface.supervisord.process_groups[info["group"]]
    hooks = hooks_of(group.processes[info["name"]])
    if hooks is None:
        return ""

    if hooks.suspended_since_s is not None:
        duration = format_duration(fence_guard.now_s() - hooks.suspended_since_s)
        return f"SUSPENDED for {duration}, {_CAUSE}"

    # `supervisorctl start` prints only "spawn error", so the operator looks here next.
    if info["state"] in STOPPED_STATES and conditions.forbids_spawn(hooks.namespec):
        return (
            f"cannot start, {_CAUSE}. Hint: reconnect it, or run 'supvisors cluster recover' if "
            "they are switched off for good"
        )
    return ""


def describe_suspensions(guard: Guard, conditions: StartConditions) -> None:
    """Patch Supervisor's description of a process to end with the effect of a missing permit."""
    interface = SupervisorNamespaceRPCInterface
    interpret = interface._interpretProcessInfo
    if hasattr(interpret, "supvisors"):
        return
    without_permit = guard.wrap(_without_permit, "")

    # Scripts read the PID from its position in the line, so Supervisor's text stays in front.
    @functools.wraps(interpret)
    def describe(self: SupervisorNamespaceRPCInterface, info: dict[str, Any]) -> str:
        parts = interpret(self, info), without_permit(self, info, conditions)
        return ", ".join(filter(None, parts))

    describe.supvisors = True  # type: ignore[attr-defined]
    interface._interpretProcessInfo = describe
