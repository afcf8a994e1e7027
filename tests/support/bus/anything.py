"""Generates random messages from their type annotations, so new messages need no code here."""

from __future__ import annotations

import dataclasses
import random
from collections.abc import Callable, Sequence
from enum import Enum
from functools import cache
from types import NoneType, UnionType
from typing import Any, ClassVar, Final, Literal, Union, get_args, get_origin, get_type_hints

import msgspec

from supvisors.core.operators.command import Command
from supvisors.core.operators.decoding import COMMANDS
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.messages import Request

#: Boundary values that a hostile peer might try.
EXTREMES: Final = (0, 1, 2**31, 2**53 - 1, 2**53, NUMBER_MAX - 1, NUMBER_MAX)


@cache
def fields_of(kind: Any) -> dict[str, Any]:
    """Return the types of the fields of a message by name; none of any other type."""
    is_record = isinstance(kind, type) and issubclass(kind, (msgspec.Struct, tuple))
    hints = get_type_hints(kind) if is_record or dataclasses.is_dataclass(kind) else {}
    return {name: hint for name, hint in hints.items() if get_origin(hint) is not ClassVar}


class Anything:
    """Generates random values of a given type.

    Args:
        words: the strings to choose from, besides the empty string.
        numbers: the integers to choose from, besides the extremes.
        fix_up: called with each generated message or part of one; returns the value to use.
    """

    def __init__(
        self,
        chance: random.Random,
        words: Sequence[str],
        numbers: Sequence[int],
        fix_up: Callable[[Any], Any],
    ) -> None:
        self._chance = chance
        self._fix_up = fix_up
        self._words = words
        self.numbers = list(numbers)

    def of(self, kind: Any) -> Any:
        """Return a value of a type, given as in an annotation."""
        chance = self._chance
        origin = get_origin(kind)
        args = get_args(kind)
        if origin is Literal:
            return chance.choice(args)
        if origin in (Union, UnionType):
            return self.of(chance.choice(args))
        if origin is tuple and args[-1] is Ellipsis:
            return tuple(self.of(args[0]) for _ in range(chance.choice((0, 1, 1, 2, 3))))
        if origin is tuple:
            return tuple(map(self.of, args))
        return self._plain(kind)

    def _plain(self, kind: Any) -> Any:
        chance = self._chance
        if kind is NoneType:
            return None
        if kind is bool:
            return chance.random() < 0.5
        if kind is int:
            return chance.choice(self.numbers if chance.random() < 0.8 else EXTREMES)
        if kind is str:
            return chance.choice(self._words) if chance.random() < 0.95 else ""
        if kind is Request:
            return self._command(chance.choice(list(COMMANDS.values())))
        if issubclass(kind, Enum):
            return chance.choice(list(kind))
        return self._made(kind)

    def _command(self, kind: type[Command]) -> Any:
        hints = fields_of(kind)
        wanted = (
            f for f in msgspec.structs.fields(kind) if f.required or self._chance.random() < 0.6
        )
        return self._fix_up(kind(**{each.name: self.of(hints[each.name]) for each in wanted}))

    def _made(self, kind: Any) -> Any:
        """Return a message, or a part of one, with some of its defaults."""
        hints = fields_of(kind)
        names = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
        optional = {
            field.name
            for field in names
            if field.default is not dataclasses.MISSING
            or field.default_factory is not dataclasses.MISSING
        }
        given = {
            name: self.of(hint)
            for name, hint in hints.items()
            if not name.startswith("_") and (name not in optional or self._chance.random() < 0.6)
        }
        return self._fix_up(kind(**given))
