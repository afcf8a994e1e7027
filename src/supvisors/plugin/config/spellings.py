"""Lets our options be spelt like Supervisor's own, such as `True`, `yes`, `512mb` or `Together`."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from supervisor.datatypes import boolean, byte_size

_MB: Final = 1024**2


def _boolean(text: str) -> str:
    return text if text.isdecimal() else str(boolean(text)).lower()


def _size(text: str) -> str:
    size_bytes = byte_size(text)

    # `512` means bytes to Supervisor, and such a limit would restart the program for ever.
    if size_bytes < _MB:
        return text
    return text.upper().replace(" ", "") if text[-2:].upper() == "GB" else f"{size_bytes // _MB}MB"


_CONVERTERS: Final[dict[str, Callable[[str], str]]] = {
    **dict.fromkeys(("distributed", "required", "wait_exit"), _boolean),
    **dict.fromkeys(("extra_args", "failover", "instances", "move_after", "self_fence"), str.lower),
    "distribution": str.upper,
    "memory_limit": _size,
    "running_failure_strategy": str.upper,
    "schedule": lambda text: text.lower() if text.startswith("@") else text,
    "starting_failure_strategy": str.upper,
    "starting_strategy": str.upper,
}


def in_rule_spelling(option: str, value: str) -> str:
    """Return a value as the rules spell it. The agent reports one that stays invalid."""
    try:
        return _CONVERTERS.get(option, str)(value)
    except ValueError:
        return value
