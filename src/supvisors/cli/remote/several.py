"""Lets a command accept several names.

The names are processed in order. A failure is printed and does not stop the remaining names, but it
makes the exit status nonzero.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import click

from supvisors.cli.errors import FAILURE, SUCCESS, print_error
from supvisors.cli.remote.server import connect
from supvisors.client.errors import CommandError


def accept_several(command: click.Command, *, is_start: bool) -> None:
    """Change a command that takes one name into a command that takes several.

    Args:
        command: its first parameter is the name, as a positional argument. If that has a default,
            the names are optional, and the command then runs once.
        is_start: the names are programs, and each is taken after those that it requires.
    """
    argument = command.params[0]
    function = command.callback
    assert function is not None
    default = argument.default

    def each(**options: Any) -> int:
        names = options.pop(argument.name) or [default]
        if is_start and len(names) > 1:
            names = _in_start_order(names, options["conf"])
        return for_each(names, lambda name: function(name, **options))

    command.callback = each
    argument.nargs = -1
    argument.default = ()
    argument.metavar = f"{argument.metavar}..."


def _in_start_order(names: Sequence[str], conf: str | None) -> list[str]:
    try:
        steps = connect(conf).get_dependencies(",".join(names))["steps"]
    except CommandError:
        return list(names)  # one of them may be the agent itself, which is stopped

    ranks = {name: rank for rank, step in enumerate(steps) for name in step}
    return sorted(names, key=lambda name: ranks.get(name, 0))


def for_each(given: Iterable[str], command: Callable[[str], None]) -> int:
    """Run a command for each distinct name, and return the exit status."""
    names = list(dict.fromkeys(given))
    if len(names) == 1:  # errors go to the caller
        command(*names)
        return SUCCESS
    status = SUCCESS
    for name in names:
        try:
            command(name)
        except CommandError as error:
            if isinstance(error.__context__, KeyboardInterrupt):
                raise  # Ctrl-C also cancels the remaining names
            print_error(str(error))
            status = FAILURE
    return status
