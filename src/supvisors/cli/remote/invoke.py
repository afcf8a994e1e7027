"""Ordering something, and what is said of its outcome.

Invariants: a command that did what it was asked for prints one line, or one JSON object; one
that did not ends by `CommandError`.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from supvisors.cli.errors import until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.progress import Concerns, carry_out
from supvisors.cli.remote.server import Server
from supvisors.cli.show.tables import open_console

#: Words that show how far an order is. A plan is the master's; stops of processes, and starts on
#: this very host, need none.
PLANS: Final = "plans"
STATUS: Final = "status"


def order(
    where: Server,
    method: str,
    params: Sequence[object],
    *,
    concerns: Concerns,
    wait: bool,
    as_json: bool,
) -> object:
    """Call a method whose last parameter is `wait`, show its progress, and return its result.

    Args:
        params: without `wait`.
        concerns: tells whether a plan is part of it.

    Raises:
        CommandError: it failed.
    """
    if not wait:
        return server.ask(where, method, *params, False)
    console = None if as_json else open_console()
    return carry_out(where, method, [*params, True], console, concerns)


def requested(what: str, shown_by: str = PLANS) -> str:
    """Return the message of a command that does not wait, such as for `start of web`."""
    return f"the {what} was requested; 'supvisors {shown_by}' shows the progress"


def confirm(method: str, result: object, text: str, as_json: bool) -> None:
    """Say that a command was done."""
    with until_reader_leaves():
        print(json.dumps({"command": method, "result": result}) if as_json else text)
