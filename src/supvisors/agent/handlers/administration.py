"""Commands for those who look after hosts and programs."""

from __future__ import annotations

from supvisors.agent.handlers import control, lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Immediate,
)
from supvisors.core import ClusterView
from supvisors.core.inputs import MasterRequest, RecoverQuorum, SetAbsence, SetFence
from supvisors.core.messages import Request
from supvisors.model import AddressState

# --- programs ------------------------------------------------------------------------------


def enable(context: CommandContext, named: str) -> Deferred:
    """Let processes be started again that were disabled."""
    names = tuple(map(lookup.name_of, lookup.processes(context.view, named)))
    held = tuple(
        name for name in names if lookup.wanted(context.view, "process", name) == "disabled"
    )
    if not held:
        raise CommandRejectedError(
            "FAILED",
            f"{named} is not disabled: there is nothing to enable",
        )
    return Deferred(lambda request: MasterRequest(request, Request("enable", held)))


def disable(context: CommandContext, named: str) -> Deferred:
    """Let nobody start processes until they are enabled; what runs goes on."""
    names = tuple(map(lookup.name_of, lookup.processes(context.view, named)))
    control.check_not_http_server(names)
    enabled = tuple(n for n in names if lookup.wanted(context.view, "process", n) != "disabled")
    if not enabled:
        raise CommandRejectedError(
            "FAILED",
            f"{named} is already disabled. Hint: run 'supvisors enable {named}' to undo that",
        )
    return Deferred(lambda request: MasterRequest(request, Request("disable", enabled)))


# --- addresses -----------------------------------------------------------------------------


def drain(context: CommandContext, name: str, wait: bool) -> Deferred:
    """Move the managed programs of an address elsewhere, and start none there."""
    view = context.view
    lookup.check_address(view.addresses, name)
    if lookup.wanted(view, "address", name) == "drained":
        raise CommandRejectedError(
            "FAILED",
            f"{name} is already drained. Hint: run 'supvisors undrain {name}' to undo that",
        )
    lookup.check_master(view)
    lookup.check_quorum(view)
    return Deferred(lambda request: MasterRequest(request, Request("drain", (name,)), wait))


def undrain(context: CommandContext, name: str) -> Deferred:
    """Let programs be started on an address again."""
    lookup.check_address(context.addresses, name)
    if lookup.wanted(context.view, "address", name) != "drained":
        raise CommandRejectedError("FAILED", f"{name} is not drained: there is nothing to undo")
    return Deferred(lambda request: MasterRequest(request, Request("undrain", (name,))))


def fence(context: CommandContext, name: str) -> Immediate:
    """Isolate an address from all others."""
    view = context.view
    _check_other("fence", view, name)
    if _is_fenced(view, name):
        raise CommandRejectedError(
            "FAILED", f"{name} is already fenced. Hint: run 'supvisors unfence {name}' to undo that"
        )
    return Immediate(SetFence(name, fenced=True), _done)


def unfence(context: CommandContext, name: str) -> Immediate:
    """Let an address come back that was fenced."""
    view = context.view
    state = _check_other("unfence", view, name)
    if not _is_fenced(view, name):
        raise CommandRejectedError("FAILED", _why_not_fenced(view, name, state))
    return Immediate(SetFence(name, fenced=False), _done)


def absent(context: CommandContext, name: str) -> Immediate:
    """Say that an address is switched off, so that nobody waits for it."""
    view = context.view
    lookup.check_address(view.addresses, name)
    (state,) = (each.state for each in view.addresses if each.address_name == name)
    if state in (AddressState.CHECKING, AddressState.RUNNING):
        raise CommandRejectedError(
            "FAILED", f"{name} is {state.name}: only a host that is down can be marked as absent"
        )
    known = {register.address: register for register in view.absences if register.absent}
    if name in known and known[name].by != name:  # its own good-bye is no operator's word
        raise CommandRejectedError(
            "FAILED",
            f"{name} is already marked as absent: the mark is removed when the host comes back",
        )
    return Immediate(SetAbsence(name), _done)


def recover_quorum(context: CommandContext) -> Immediate:
    """Make the reachable directors the only voters."""
    view = context.view
    if view.needs_recovery:
        return Immediate(RecoverQuorum(), _done)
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


def _done(_view: ClusterView) -> bool:
    return True


def _is_fenced(view: ClusterView, name: str) -> bool:
    return any(fence.address == name and fence.fenced for fence in view.fences)


def _check_other(order: str, view: ClusterView, name: str) -> AddressState:
    """Return the state of an address that may be fenced.

    Raises:
        CommandRejectedError: it is not listed, or is the local one: semantics, section 3.
    """
    if name == view.local:
        raise CommandRejectedError(
            "BAD_NAME",
            f"{name} is this host, and a host cannot {order} itself. Hint: run 'supvisors {order} "
            f"{name}' on another host",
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
