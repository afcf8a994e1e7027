"""The commands that pause and resume applications for planned maintenance."""

from __future__ import annotations

from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.agent.handlers.new_groups import check_rules_known
from supvisors.api.roles import Role
from supvisors.core.operators.commands.pause import Pause, Resume
from supvisors.domain.notice import APPLICATION_PAUSED

REASON_LENGTH_MAX: Final = 200


def pause(context: CommandContext, applications: str, reason: str) -> Deferred[bool]:
    """Keep applications on their hosts, without failover, self-fencing or health restarts."""
    if len(reason) > REASON_LENGTH_MAX or not reason.isprintable():
        text = f"the reason must be one line of at most {REASON_LENGTH_MAX} printable characters"
        raise CommandRejectedError("BAD_ARGUMENTS", text)

    names = _names(context, applications)
    for name in names:
        check_rules_known(context, name)
        if not context.rules.is_managed(name):
            raise CommandRejectedError(
                "FAILED",
                f"nothing was paused, because {name} has no rules, so the cluster neither moves "
                "nor fences it. Hint: leave it out",
            )

    return _send(context, Pause(names, reason))


def resume(context: CommandContext, applications: str, confirm_off: str) -> Deferred[bool]:
    """End the pause of applications."""
    if confirm_off:
        lookup.check_address(context.addresses, confirm_off)
        # If the host is in fact still on, a self-fenced program runs twice.
        if context.role is not Role.ADMIN:
            raise CommandRejectedError(
                "FORBIDDEN",
                f"nothing was resumed, because confirming that {confirm_off} is off requires the "
                "role admin. Hint: use a token with that role",
            )
    return _send(context, Resume(_names(context, applications), confirm_off))


def _names(context: CommandContext, applications: str) -> tuple[str, ...]:
    """Return the names in a list, after checking that they exist. An empty result means all."""
    names = tuple(dict.fromkeys(name.removesuffix(":*") for name in applications.split()))

    # A pause and its warning outlast an application that is removed or renamed meanwhile.
    paused = {each.subject for each in context.view.notices if each.code == APPLICATION_PAUSED}
    for name in names:
        if f"application:{name}" not in paused:
            lookup.application(context.view, name)
    return names


def _send(context: CommandContext, command: Pause | Resume) -> Deferred[bool]:
    lookup.check_master(context.view)
    lookup.check_quorum(context.view)
    return to_master(command)
