"""Commands that take several names.

Invariants: one name after the other; one that fails is told, and the others are done all the same;
the exit status tells whether all of it was done.
"""

from __future__ import annotations

import copy
import inspect
import typing
from collections.abc import Callable
from functools import wraps
from typing import Annotated, Any

from supvisors.cli.errors import FAILURE, SUCCESS, CommandError, complain, until_reader_leaves
from supvisors.shared.plain_text import printable


def several(command: Callable[..., None]) -> Callable[..., int]:
    """Return a command that does for each of its names what `command` does for one.

    Args:
        command: its first parameter is the name, an argument on the command line.
    """
    hints = typing.get_type_hints(command, include_extras=True)
    first, *others = (
        parameter.replace(annotation=hints[parameter.name])
        for parameter in inspect.signature(command).parameters.values()
    )
    argument = copy.copy(first.annotation.__metadata__[0])
    argument.metavar = f"{argument.metavar}..."
    named = first.replace(annotation=Annotated[list[str], argument])

    @wraps(command)
    def each(**options: Any) -> int:
        names = options.pop(first.name)
        return for_each(names, lambda name: command(name, **options))

    each.__signature__ = inspect.Signature([named, *others])  # type: ignore[attr-defined]
    each.__annotations__ = {p.name: p.annotation for p in (named, *others)}
    return each


def for_each(given: list[str], command: Callable[[str], None], *, is_headed: bool = False) -> int:
    """Do a command for each name; return the exit status.

    Args:
        is_headed: its output does not show the name, so a line before it does.
    """
    names = list(dict.fromkeys(given))
    if len(names) == 1:  # it fails as it always did
        command(*names)
        return SUCCESS
    status = SUCCESS
    for name in names:
        if is_headed:
            with until_reader_leaves():
                print(f"==> {printable(name)} <==")
        try:
            command(name)
        except CommandError as error:
            if isinstance(error.__context__, KeyboardInterrupt):
                raise  # the user wants no more of it, nor of the others
            complain(str(error))
            status = FAILURE
    return status
