"""Lets a command accept several names.

The names are processed in order. A failure is printed and does not stop the remaining names, but it
makes the exit status nonzero.
"""

from __future__ import annotations

import copy
import inspect
import typing
from collections.abc import Callable
from functools import wraps
from typing import Annotated, Any

from supvisors.cli.errors import FAILURE, SUCCESS, print_error
from supvisors.client.errors import CommandError


def several(command: Callable[..., None]) -> Callable[..., int]:
    """Wrap a command that takes one name into a command that takes several.

    Args:
        command: a typer command whose first parameter is the name, as a positional argument.
            If it has a default, the names are optional, and the command then runs once.
    """
    hints = typing.get_type_hints(command, include_extras=True)
    first, *others = (
        parameter.replace(annotation=hints[parameter.name])
        for parameter in inspect.signature(command).parameters.values()
    )
    argument = copy.copy(first.annotation.__metadata__[0])
    is_optional = first.default is not inspect.Parameter.empty
    argument.metavar = f"[{argument.metavar}]..." if is_optional else f"{argument.metavar}..."
    named = first.replace(annotation=Annotated[list[str], argument])
    if is_optional:
        named = named.replace(default=None)

    @wraps(command)
    def each(**options: Any) -> int:
        names = options.pop(first.name) or [first.default]
        return for_each(names, lambda name: command(name, **options))

    each.__signature__ = inspect.Signature([named, *others])  # type: ignore[attr-defined]
    each.__annotations__ = {p.name: p.annotation for p in (named, *others)}
    return each


def for_each(given: list[str], command: Callable[[str], None]) -> int:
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
