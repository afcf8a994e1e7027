"""A faster frozen dataclass, for the values that the core creates for every process and event."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from functools import cache
from operator import attrgetter
from typing import TYPE_CHECKING, TypeVar, dataclass_transform

_T = TypeVar("_T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def immutable(cls: type[_T]) -> type[_T]:
    """Make a hashable dataclass whose fields are read-only for mypy.

    `frozen=True` also checks that at run time, which makes the constructor several times slower.
    """
    return dataclass(slots=True, unsafe_hash=True)(cls)


if TYPE_CHECKING:
    from dataclasses import replace as replace
else:

    @cache
    def _layout(cls):
        names = [each.name for each in fields(cls)]
        return attrgetter(*names), {name: index for index, name in enumerate(names)}

    def replace(value, /, **changes):
        """Do the same as `dataclasses.replace`, but faster, for two or more positional fields."""
        read, indexes = _layout(type(value))
        values = list(read(value))
        for name, new in changes.items():
            values[indexes[name]] = new
        return type(value)(*values)
