"""`cluster restart` and `cluster shutdown`."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Survey,
    to_master,
)
from supvisors.agent.handlers.remote import checked
from supvisors.api.results import CheckBody
from supvisors.api.start_errors import start_errors
from supvisors.core.operators.commands.shutdown import RestartCluster, ShutDownCluster
from supvisors.core.protocol.inputs import RemoteQuery
from supvisors.domain.model import AddressState
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import without_hint

#: An error message names at most this many hosts.
_HOSTS_NAMED_MAX: Final = 5


def restart(context: CommandContext) -> Survey[bool]:
    """Stop all applications in their stop sequence, then restart every supervisord.

    A supervisord that cannot load its files exits, and nothing here could start it again. So each
    host checks its files first.
    """
    lookup.check_master(context.view)
    queries = {
        each.address_name: partial(
            RemoteQuery, action="check", address=each.address_name, namespec="", argument=""
        )
        for each in context.addresses
        if each.state is AddressState.RUNNING
    }
    return Survey(queries, _restart_if_loadable)


def _restart_if_loadable(
    context: CommandContext, results: Mapping[str, str], errors: Mapping[str, str]
) -> Deferred[bool]:
    found = {host: start_errors(checked(host, CheckBody, each)) for host, each in results.items()}
    if broken := [host for host in found if found[host]]:
        raise CommandRejectedError(
            "FAILED",
            f"nothing was restarted, because {first_names(broken, _HOSTS_NAMED_MAX)} would not "
            f"start again. On {broken[0]}: {found[broken[0]][0]}",
        )

    if errors:
        host, error = next(iter(errors.items()))
        text = f"nothing was restarted, because {host} could not check its files: {error}"
        hint = f"run 'supvisors check' on {host}, or shut that host down, and try again"
        raise CommandRejectedError("FAILED", f"{without_hint(text)}. Hint: {hint}")

    lookup.check_master(context.view)
    return to_master(RestartCluster(), wait=False)


def shutdown(context: CommandContext) -> Deferred[bool]:
    """Stop all applications in their stop sequence, then shut down every supervisord."""
    lookup.check_master(context.view)
    return to_master(ShutDownCluster(), wait=False)
