"""Commands that check or reread the configuration of one host, and report its versions.

The response from that host is validated before it is returned to the caller.
"""

from __future__ import annotations

from supvisors.agent.handlers.context import CommandContext, Deferred
from supvisors.agent.handlers.remote import query_host
from supvisors.api.results import CheckBody, RereadBody, VersionsBody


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
