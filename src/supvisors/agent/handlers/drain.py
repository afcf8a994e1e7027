"""`drain` and `undrain`."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.core.operators.commands.drain import Drain, Undrain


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
