"""The table of all commands, with the module and the help line of each.

A command's module is imported only when the command is run, which keeps `--help` and shell
completion fast. To add a command, see `top_level()`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from importlib import import_module
from typing import Final, Literal, NamedTuple, TypeVar

import click

from supvisors.cli.command_index import INDEX
from supvisors.cli.parsing import as_command

#: The headings of `supvisors --help`, in order.
Heading = Literal[
    "Set up",
    "Monitor",
    "Control programs",
    "Troubleshoot",
    "Manage hosts",
    "Manage access",
    "Integrate with other tools",
]
_Function = TypeVar("_Function")


def top_level(
    heading: Heading, position: int, /, *, several: bool = False
) -> Callable[[_Function], _Function]:
    """Declare a function, or a `command_group`, as a command.

    This has no effect at run time: `make fmt` copies the arguments, which must be literals, and the
    first line of the docstring to `command_index.py`.

    Args:
        position: the place under the heading. Commands with the same position are sorted by name.
        several: the function takes one name, and the command calls it for each of several names.
    """
    del heading, position, several
    return lambda function: function


class CommandRow(NamedTuple):
    """The table entry of one command.

    Attributes:
        module: the module that defines the command, relative to `supvisors.cli`. The function or
            group has the name of the command, with `_` in place of `-`.
        help: the one-line description in the output of `--help`.
        several: the function takes one name, and is wrapped to accept several names.
    """

    module: str
    help: str
    several: bool


#: The commands by task and name, in the order of the help.
GROUPS: Final = {
    heading: {name: CommandRow(*row) for name, row in rows.items()}
    for heading, rows in INDEX.items()
}
COMMANDS: Final = {name: row for rows in GROUPS.values() for name, row in rows.items()}
#: Other names that are accepted for a command. They have no line of their own in the help.
ALIASES: Final = {"logs": "tail"}
#: The commands that only `--help-all` lists. A hint names them in the situations that need them.
RARELY_NEEDED: Final = frozenset({"absent", "conciliate", "debug", "fence", "migrate", "unfence"})


@cache
def load_command(name: str) -> click.Command:
    """Import a command's module, and return the command's parser."""
    module = import_module(f"supvisors.cli.{COMMANDS[name].module}")
    declared = getattr(module, name.replace("-", "_"))
    if isinstance(declared, click.Group):
        return declared
    command = as_command(declared, name)
    # A negative count is an argument, so that its error can give the valid range.
    command.context_settings["ignore_unknown_options"] = name == "scale"
    if COMMANDS[name].several:
        from supvisors.cli.remote.several import accept_several

        accept_several(command, is_start=name in ("start", "restart"))
    return command
