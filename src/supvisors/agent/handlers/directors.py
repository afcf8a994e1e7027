"""`cluster promote` and `cluster demote`."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, Deferred, to_master
from supvisors.core.operators.commands.directors import Demote, Promote


def promote(context: CommandContext, name: str) -> Deferred[bool]:
    """Promote a member host to director."""
    lookup.check_address(context.addresses, name)
    lookup.check_master(context.view)
    return to_master(Promote((name,)))


def demote(context: CommandContext, name: str) -> Deferred[bool]:
    """Demote a director to a member."""
    lookup.check_address(context.addresses, name)
    lookup.check_master(context.view)
    return to_master(Demote((name,)))
