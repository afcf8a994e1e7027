"""Warns before the maintenance of a host that its supervisord would not start again."""

from __future__ import annotations

import sys
from typing import Final

from supvisors.api.start_errors import start_errors
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.text.plain_text import printable

#: A host may be drained because its disk hangs, and its programs must not wait long for the check.
TIMEOUT_S: Final = 10.0


def warn_if_unbootable(agent: AgentClient, host: str) -> None:
    """Print a warning for each error in a host's files that would prevent its next start."""
    try:
        with waiting_for(f"{host} to check its files"):
            check = agent.with_timeout(TIMEOUT_S).check_configuration(host)
    except CommandError:
        return  # a host that is down can be drained too

    for error in start_errors(check):
        text = f"warning: {host} would not start again after a reboot: {error}"
        print(printable(text), file=sys.stderr)
