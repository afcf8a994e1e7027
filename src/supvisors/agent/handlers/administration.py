"""Commands that administer programs and hosts: disable, drain, fence, quorum and log level."""

from __future__ import annotations

from typing import Final

from supvisors.agent.handlers import control, lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Immediate,
    to_master,
)
from supvisors.core import ClusterView
from supvisors.core.operators.commands.disable import Disable, Enable
from supvisors.core.operators.commands.drain import Drain, Undrain
from supvisors.core.operators.commands.recover import AcceptTable
from supvisors.core.operators.commands.update import AcceptOutdated
from supvisors.core.protocol.inputs import (
    RecoverQuorum,
    RemoteQuery,
    SetAbsence,
    SetFence,
)
from supvisors.domain.model import AddressState

#: Supervisor's log levels by name and by number, and the agent's level for each.
_LOG_LEVELS: Final = {
    **{name: name for name in ("critical", "error", "warn", "info", "debug")},
    "50": "critical",
    "40": "error",
    "30": "warn",
    "20": "info",
    **dict.fromkeys(("trace", "blather", "10", "5", "3"), "debug"),
}

# --- programs ------------------------------------------------------------------------------


def enable(context: CommandContext, named: str) -> Deferred[bool]:
    """Allow disabled processes to be started again."""
    names = tuple(map(lookup.name_of, lookup.processes(context.view, named)))
    held = tuple(
        name for name in names if lookup.desired_state(context.view, "process", name) == "disabled"
    )
    if not held:
        raise CommandRejectedError(
            "FAILED",
            f"{named} is not disabled: there is nothing to enable",
        )
    return to_master(Enable(held))


def disable(context: CommandContext, named: str) -> Deferred[bool]:
    """Prevent processes from starting until they are enabled. Running ones keep running."""
    names = tuple(map(lookup.name_of, lookup.processes(context.view, named)))
    control.check_not_http_server(names)
    enabled = tuple(
        n for n in names if lookup.desired_state(context.view, "process", n) != "disabled"
    )
    if not enabled:
        raise CommandRejectedError(
            "FAILED",
            f"{named} is already disabled. Hint: run 'supvisors enable {named}' to undo that",
        )
    return to_master(Disable(enabled))


# --- addresses -----------------------------------------------------------------------------


def drain(context: CommandContext, name: str, wait: bool) -> Deferred[bool]:
    """Move the managed programs of a host to other hosts, and start no more programs on it."""
    view = context.view
    lookup.check_address(view.addresses, name)
    if lookup.desired_state(view, "address", name) == "drained":
        raise CommandRejectedError(
            "FAILED",
            f"{name} is already drained. Hint: run 'supvisors undrain {name}' to undo that",
        )
    lookup.check_master(view)
    lookup.check_quorum(view)
    return to_master(Drain((name,)), wait)


def undrain(context: CommandContext, name: str) -> Deferred[bool]:
    """Allow programs to be started on a drained host again."""
    lookup.check_address(context.addresses, name)
    if lookup.desired_state(context.view, "address", name) != "drained":
        raise CommandRejectedError("FAILED", f"{name} is not drained: there is nothing to undo")
    return to_master(Undrain((name,)))


def fence(context: CommandContext, name: str) -> Immediate[bool]:
    """Exclude a host from the cluster, so that the other hosts ignore its messages."""
    view = context.view
    _check_other("fence", view, name)
    if _is_fenced(view, name):
        raise CommandRejectedError(
            "FAILED", f"{name} is already fenced. Hint: run 'supvisors unfence {name}' to undo that"
        )
    return Immediate(SetFence(name, fenced=True), _done)


def unfence(context: CommandContext, name: str) -> Immediate[bool]:
    """Allow a fenced host to return to the cluster."""
    view = context.view
    state = _check_other("unfence", view, name)
    if not _is_fenced(view, name):
        raise CommandRejectedError("FAILED", _why_not_fenced(view, name, state))
    return Immediate(SetFence(name, fenced=False), _done)


def absent(context: CommandContext, name: str) -> Immediate[bool]:
    """Mark a host as switched off, so that the cluster does not wait for it."""
    view = context.view
    lookup.check_address(view.addresses, name)
    (state,) = (each.state for each in view.addresses if each.address_name == name)
    if state in (AddressState.CHECKING, AddressState.RUNNING):
        raise CommandRejectedError(
            "FAILED", f"{name} is {state.name}: only a host that is down can be marked as absent"
        )

    known = {absence.address: absence for absence in view.absences if absence.absent}
    # An operator may replace the host's own leave notice.
    if name in known and known[name].by != name:
        raise CommandRejectedError(
            "FAILED",
            f"{name} is already marked as absent: the mark is removed when the host comes back",
        )
    return Immediate(SetAbsence(name), _done)


def accept_outdated(context: CommandContext, name: str, group: str) -> Deferred[bool]:
    """Accept a host's outdated definition of one group, or of all groups."""
    lookup.check_address(context.addresses, name)
    if group:
        lookup.application(context.view, group)
    return to_master(AcceptOutdated((name,), group), wait=False)


def recover_quorum(context: CommandContext) -> Immediate[bool] | Deferred[bool]:
    """Restore the quorum after directors were switched off or lost, by no longer counting them.

    Only the directors that are reachable now keep their vote. If the cluster has a quorum but has
    lost stored state, accept the state that is left.
    """
    view = context.view
    if view.needs_recovery:
        return Immediate(RecoverQuorum(), _done)
    if view.is_table_incomplete and view.master is not None:
        return to_master(AcceptTable(), wait=False)

    if view.master == view.local:
        cause = "it is the master, and no recovery is needed"
        fix = "run 'supvisors status' to check the other hosts"
    elif view.master is not None:
        cause = f"the cluster has a master, {view.master}"
        fix = (
            f"if 'supvisors status' warns that it cannot commit, run this command on {view.master}"
        )
    else:
        cause = (
            "it has a quorum, is still waiting for the other hosts, is not a director, or is "
            "waiting for the lease in NATS mode"
        )
        fix = "run 'supvisors status' to see why there is no master"

    raise CommandRejectedError(
        "FAILED", f"{view.local} cannot recover the quorum, because {cause}. Hint: {fix}"
    )


def change_log_level(context: CommandContext, level: str | int, address: str) -> Deferred[bool]:
    """Set the log level of a host's agent, or else of this agent, until that agent restarts."""
    known = _LOG_LEVELS.get(str(level).lower())
    if known is None:
        names = ", ".join(dict.fromkeys(_LOG_LEVELS.values()))
        text = f"unknown log level '{level}'. Hint: choose one of {names}"
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    host = address or context.view.local
    lookup.check_address(context.addresses, host)
    return Deferred(lambda request: RemoteQuery(request, "log_level", host, "", known))


def _done(_view: ClusterView) -> bool:
    return True


def _is_fenced(view: ClusterView, name: str) -> bool:
    return any(fence.address == name and fence.fenced for fence in view.fences)


def _check_other(action: str, view: ClusterView, name: str) -> AddressState:
    """Check that `name` is another host of the cluster, and return its state.

    Raises:
        CommandRejectedError: the host is unknown, or is this host (semantics, section 3).
    """
    if name == view.local:
        raise CommandRejectedError(
            "BAD_NAME",
            f"{name} is this host, and a host cannot {action} itself. Hint: run 'supvisors "
            f"{action} {name}' on another host",
        )
    lookup.check_address(view.addresses, name)
    return next(status.state for status in view.addresses if status.address_name == name)


def _why_not_fenced(view: ClusterView, name: str, state: AddressState) -> str:
    if state is not AddressState.ISOLATED:
        return f"{name} is not fenced (it is {state.name}): there is nothing to undo"
    return (
        f"{name} is not fenced by this host: it is ISOLATED because it has fenced {view.local}. "
        f"Hint: run 'supvisors unfence {view.local}' on {name}"
    )
