"""Commands that check or update the configuration of one host, and report its versions.

The response from that host is validated before it is returned to the caller.
"""

from __future__ import annotations

import re
from typing import Final

from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Deferred
from supvisors.agent.handlers.remote import query_host
from supvisors.api.results import CheckBody, RereadBody, UpdateBody, VersionsBody

_DIGEST: Final = re.compile(r"[0-9a-f]{1,64}")
_STEPS: Final = ("announce", "apply", "try", "revert", "finish")


def reread_configuration(context: CommandContext, name: str) -> Deferred[RereadBody]:
    """Make a supervisord read its configuration again, and return what an update would change."""
    return query_host(context, name, "reread", RereadBody)


def update_groups(
    context: CommandContext, name: str, digest: str, step: str
) -> Deferred[UpdateBody]:
    """Perform a step with the changes that `reread_configuration` reported as `digest`."""
    if step not in _STEPS:
        text = f"unknown step '{step[:80]}'. Hint: use one of {', '.join(_STEPS)}"
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    if not _DIGEST.fullmatch(digest):
        text = (
            f"'{digest[:80]}' is not a valid digest. Hint: pass the digest that "
            "reread_configuration returned"
        )
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    return query_host(context, name, "update", UpdateBody, f"{digest} {step}")


def get_update(context: CommandContext, name: str) -> Deferred[UpdateBody]:
    """Return the progress of the latest configuration update on the host `name`."""
    return query_host(context, name, "progress", UpdateBody)


def get_versions(context: CommandContext, name: str) -> Deferred[VersionsBody]:
    """Return the installed and the running versions on a host."""
    return query_host(context, name, "versions", VersionsBody)


def check_configuration(context: CommandContext, name: str) -> Deferred[CheckBody]:
    """Run the checks of `supvisors check` on a host, and return their results."""
    return query_host(context, name, "check", CheckBody)
