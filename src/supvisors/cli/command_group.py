"""A command that has subcommands, such as `supvisors cluster`."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import click

from supvisors.cli.parsing import CommandFunction, as_command
from supvisors.cli.setup.conf_option import group_conf_option

_Function = TypeVar("_Function", bound=CommandFunction)


class CommandGroup(click.Group):
    """Lists its subcommands in the order in which they were added."""

    def subcommand(self, name: str | None = None) -> Callable[[_Function], _Function]:
        """Return a decorator that adds a function as a subcommand, and leaves it callable."""

        def add(function: _Function) -> _Function:
            self.add_command(as_command(function, name))
            return function

        return add

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)


def command_group(declaration: Callable[[], None]) -> CommandGroup:
    """Return a group with the name and the docstring of a function."""
    name = declaration.__name__.replace("_", "-")
    group = CommandGroup(
        name,
        help=declaration.__doc__,
        callback=_print_help_without_subcommand,
        invoke_without_command=True,
    )
    return group_conf_option(group)


def _print_help_without_subcommand() -> None:
    """Print the help of the current group, unless the user has named a subcommand."""
    ctx = click.get_current_context()
    if ctx.invoked_subcommand is None:
        print(ctx.get_help())
