"""Commands that check or reread the configuration of one host, and report its versions.

The response from that host is validated before it is returned to the caller.
"""

from __future__ import annotations

from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Deferred
from supvisors.agent.handlers.remote import query_host
from supvisors.api.results import CheckBody, RereadBody, VersionsBody
from supvisors.core.protocol.inputs import RemoteQuery


def reread_configuration(context: CommandContext, name: str) -> Deferred[RereadBody]:
    """Make a supervisord read its configuration again, and return what an update would change."""
    return query_host(context, name, "reread", RereadBody)


def get_failure_output(context: CommandContext, name: str) -> Deferred[str]:
    """Return the end of the output of the program that has failed a deployment on a host."""
    return query_host(context, name, "failure_output", str)


def get_versions(context: CommandContext, name: str) -> Deferred[VersionsBody]:
    """Return the installed and the running versions on a host."""
    return query_host(context, name, "versions", VersionsBody)


def check_configuration(context: CommandContext, name: str) -> Deferred[CheckBody]:
    """Run the checks of `supvisors check` on a host, and return their results."""
    return query_host(context, name, "check", CheckBody)


#: Supervisor's log levels by name and by number, and the agent's level for each.
_LOG_LEVELS: Final = {
    **{name: name for name in ("critical", "error", "warn", "info", "debug")},
    "50": "critical",
    "40": "error",
    "30": "warn",
    "20": "info",
    **dict.fromkeys(("trace", "blather", "10", "5", "3"), "debug"),
}


def change_log_level(context: CommandContext, level: str | int, address: str) -> Deferred[bool]:
    """Set the log level of a host's agent, or else of this agent, until that agent restarts."""
    known = _LOG_LEVELS.get(str(level).lower())
    if known is None:
        names = ", ".join(dict.fromkeys(_LOG_LEVELS.values()))
        text = f"unknown log level '{level}'. Hint: choose one of {names}"
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    host = address or context.view.local
    lookup.check_address(context.addresses, host)
    return Deferred(lambda request: RemoteQuery(request, "log_level", host, "", known))
