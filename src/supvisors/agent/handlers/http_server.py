"""Commands that this host's HTTP server executes: sessions, hooks and the statistics history."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, ForHttpServer
from supvisors.api.results import HookBody, StatisticsHistoryBody
from supvisors.api.roles import CALLER_NAME, Role


def open_session(_context: CommandContext, role: str, user: str) -> ForHttpServer[str]:
    """Return a single-use link that signs a browser in."""
    if role not in list(Role):
        raise CommandRejectedError(
            "BAD_ARGUMENTS", f"unknown role '{role}'. Hint: choose one of: {', '.join(Role)}"
        )
    if not CALLER_NAME.fullmatch(user):
        raise CommandRejectedError(
            "BAD_ARGUMENTS",
            f"'{user}' is not a valid user name. Hint: use letters, digits and _.@-",
        )
    return ForHttpServer((role, user))


def get_hooks(_context: CommandContext) -> ForHttpServer[list[HookBody]]:
    """Return the notification hooks and their delivery counts."""
    return ForHttpServer(())


def test_hook(_context: CommandContext, name: str) -> ForHttpServer[bool]:  # noqa: PT019 - no test
    """Send a test message through a hook."""
    return ForHttpServer((name,))


def get_statistics_history(
    context: CommandContext, name: str, named: str
) -> ForHttpServer[StatisticsHistoryBody]:
    """Return ten minutes of statistics for a host, and for one process if `named` is not empty."""
    lookup.check_address(context.addresses, name)
    return ForHttpServer((name, named and lookup.name_of(lookup.one_process(context, named))))
