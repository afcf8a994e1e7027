"""Lets a command accept several names.

The names are processed in order. A failure is printed and does not stop the remaining names, but it
makes the exit status nonzero.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import click

from supvisors.cli.errors import FAILURE, SUCCESS, print_error
from supvisors.client.errors import CommandError


def accept_several(command: click.Command) -> None:
    """Change a command that takes one name into a command that takes several.

    Args:
        command: its first parameter is the name, as a positional argument. If that has a default,
            the names are optional, and the command then runs once.
    """
    argument = command.params[0]
    function = command.callback
    assert function is not None
    default = argument.default

    def each(**options: Any) -> int:
        names = options.pop(argument.name) or [default]
        return for_each(names, lambda name: function(name, **options))

    command.callback = each
    argument.nargs = -1
    argument.default = ()
    argument.metavar = f"{argument.metavar}..."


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
