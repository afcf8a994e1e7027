"""The decorator that declares a top-level command."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, TypeVar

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
    """Declare a function, or the callback `_NAME` of the `Typer` object `NAME`, as a command.

    This has no effect at run time: `make fmt` copies the arguments, which must be literals, and the
    first line of the docstring to `command_index.py`.

    Args:
        position: the place under the heading. Commands with the same position are sorted by name.
        several: the function takes one name, and the command calls it for each of several names.
    """
    del heading, position, several
    return lambda function: function
