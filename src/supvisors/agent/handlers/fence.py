"""`fence`, `unfence` and `absent`: isolate a host, or mark it as switched off."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Immediate
from supvisors.core import ClusterView
from supvisors.core.protocol.inputs import SetAbsence, SetFence
from supvisors.domain.model import AddressState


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
    state = lookup.check_address(view.addresses, name)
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
    return lookup.check_address(view.addresses, name)


def _why_not_fenced(view: ClusterView, name: str, state: AddressState) -> str:
    if state is not AddressState.ISOLATED:
        return f"{name} is not fenced (it is {state.name}): there is nothing to undo"
    return (
        f"{name} is not fenced by this host: it is ISOLATED because it has fenced {view.local}. "
        f"Hint: run 'supvisors unfence {view.local}' on {name}"
    )
