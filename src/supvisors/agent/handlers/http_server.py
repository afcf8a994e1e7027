"""Commands that the door of this host answers: sessions, hooks, the history of statistics."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, ForDoor
from supvisors.api.roles import CALLER_NAME, Role


def open_session(_context: CommandContext, role: str, user: str) -> ForDoor:
    """Return a link that signs a browser in, once."""
    if role not in list(Role):
        raise CommandRejectedError(
            "BAD_ARGUMENTS", f"unknown role '{role}'. Hint: choose one of: {', '.join(Role)}"
        )
    if not CALLER_NAME.fullmatch(user):
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"'{user}' is not a valid user name. Hint: use letters, digits and _.@-",
        )
    return ForDoor((role, user))


def hooks(_context: CommandContext) -> ForDoor:
    """Return the hooks with their counts."""
    return ForDoor(())


def try_hook(_context: CommandContext, name: str) -> ForDoor:
    """Send a test message through a hook."""
    return ForDoor((name,))


def statistics_history(context: CommandContext, name: str, named: str) -> ForDoor:
    """Return ten minutes of statistics of an address, and of one process if one is named."""
    lookup.check_address(context.addresses, name)
    return ForDoor((name, named and lookup.name_of(lookup.one_process(context, named))))
