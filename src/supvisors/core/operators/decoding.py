"""Decodes the commands that arrive on the bus. Each tagged class in `commands/` is one of them."""

from __future__ import annotations

import functools
import importlib
import operator
import pkgutil
from collections.abc import Iterator
from typing import Final

import msgspec

from supvisors.core.operators import commands
from supvisors.core.operators.command import Command


def _find_commands() -> Iterator[tuple[str, type[Command]]]:
    for module in pkgutil.iter_modules(commands.__path__, f"{commands.__name__}."):
        for name, each in vars(importlib.import_module(module.name)).items():
            # msgspec gives a class without a tag, such as a common base, its name as the tag.
            is_command = isinstance(each, type) and issubclass(each, Command)
            if is_command and each.__struct_config__.tag != name:
                yield each.__struct_config__.tag, each


#: By the value of the key `action`.
COMMANDS: Final = dict(_find_commands())
_ANY_COMMAND: Final = functools.reduce(operator.or_, COMMANDS.values())


def decode_command(_kind: type, value: object) -> object:
    """Convert the `Request` of a call. This is a `dec_hook` of msgspec."""
    return msgspec.convert(value, _ANY_COMMAND)
