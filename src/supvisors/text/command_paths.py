"""Finds the paths in a program's command, such as the directory of its release."""

from __future__ import annotations

import re
from typing import Final

_PATH: Final = re.compile(r"[\w.+@~-]*/[\w./+@~-]+")
PATH_LENGTH_MAX: Final = 300


def command_words(command: str) -> list[str]:
    """Split a command, including the script of `sh -c`, which would otherwise be one word."""
    return [word.strip("\"';") for word in command.split()]


def argument_value(word: str) -> str:
    """Return the value of an argument such as `--chdir=/srv`, or else the whole word."""
    return word.partition("=")[2].lstrip("\"'") or word


def command_paths(command: str, here: str) -> dict[str, str]:
    """Return the arguments that look like paths, by a name that is the same on all hosts.

    A generated password may look like one too, so show only those that exist at least in part.

    Args:
        here: the directory of supervisord's configuration, which may differ between hosts.
    """
    values = map(argument_value, command_words(command))
    paths = (each for each in values if len(each) <= PATH_LENGTH_MAX and _PATH.fullmatch(each))
    return {path.removeprefix(f"{here}/"): path for path in paths}
