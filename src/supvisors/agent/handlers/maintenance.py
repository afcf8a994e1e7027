"""Commands that look after one host: its configuration, and its versions.

Invariants: the answer of a peer is checked before a caller gets it.
"""

from __future__ import annotations

import re
from functools import partial
from typing import Any, Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Deferred
from supvisors.agent.handlers.remote import checked
from supvisors.api.results import CheckBody, RereadBody, UpdateBody, VersionsBody
from supvisors.core.inputs import RemoteQuery
from supvisors.core.messages import MaintenanceAction

_DIGEST: Final = re.compile(r"[0-9a-f]{1,64}")


def reread(context: CommandContext, name: str) -> Deferred:
    """Have a supervisord read its configuration anew; return what an update would do."""
    return _ask(context, name, "reread", RereadBody)


def update(context: CommandContext, name: str, digest: str) -> Deferred:
    """Begin the update that a reading has shown."""
    if not _DIGEST.fullmatch(digest):
        text = (
            f"'{digest[:80]}' is not a valid digest. Hint: pass the digest that "
            "reread_configuration returned"
        )
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    return _ask(context, name, "update", UpdateBody, digest)


def progress(context: CommandContext, name: str) -> Deferred:
    """Return how far the last update of a supervisord is."""
    return _ask(context, name, "progress", UpdateBody)


def versions(context: CommandContext, name: str) -> Deferred:
    """Return what is installed on a host, and what runs there."""
    return _ask(context, name, "versions", VersionsBody)


def check(context: CommandContext, name: str) -> Deferred:
    """Return what `supvisors check` finds on a host."""
    return _ask(context, name, "check", CheckBody)


def _ask(
    context: CommandContext, address: str, verb: MaintenanceAction, shape: Any, argument: str = ""
) -> Deferred:
    lookup.check_address(context.addresses, address)
    return Deferred(
        lambda request: RemoteQuery(request, verb, address, "", argument),
        partial(checked, address, shape),
    )
