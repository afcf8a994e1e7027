"""`disable` and `enable`."""

from __future__ import annotations

from supvisors.agent.handlers import lookup, targets
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.core.operators.commands.disable import Disable, Enable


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
    targets.check_not_http_server(names)
    enabled = lookup.enabled(context.view, names)
    if not enabled:
        raise CommandRejectedError(
            "FAILED",
            f"{named} is already disabled. Hint: run 'supvisors enable {named}' to undo that",
        )
    return to_master(Disable(enabled))
