"""Builds Click's parser for a command, and has the types of parameters that commands share.

A command is a plain function with `click.option` and `click.argument` decorators.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection
from typing import Final

import click

#: A function that returns its exit status, or None for success.
CommandFunction = Callable[..., int | None]

#: Lets the shell complete file names. The command itself explains why it cannot use a file.
PATH: Final = click.Path(readable=False)


def as_command(function: CommandFunction, name: str | None = None) -> click.Command:
    """Return the parser for a function, with the defaults of the function's signature."""
    command = click.command(name)(function)
    declared = inspect.signature(function).parameters
    for parameter in command.params:
        if parameter.expose_value:
            _set_default(parameter, declared[parameter.name].default)
        if isinstance(parameter, click.Argument):
            # Click marks optional and repeated arguments only if they have no metavar.
            usage = parameter.metavar if parameter.required else f"[{parameter.metavar}]"
            parameter.metavar = usage if parameter.nargs == 1 else f"{usage}..."
    return command


def _set_default(parameter: click.Parameter, default: object) -> None:
    parameter.required = default is inspect.Parameter.empty
    if parameter.required:
        return
    # The help would show a member of an enum by its name, which is not what users type.
    parameter.default = str(default) if isinstance(default, str) else default
    if isinstance(parameter, click.Option):
        parameter.show_default = default not in (None, "", ())


def complete_from(
    values: Collection[str],
) -> Callable[[click.Context, click.Parameter, str], list[str]]:
    """Return a function for `shell_complete` that offers fixed values."""
    return lambda _ctx, _parameter, typed: [each for each in values if each.startswith(typed)]
