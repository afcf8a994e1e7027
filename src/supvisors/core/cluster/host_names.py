"""The rules for the name of a host that joins a cluster."""

from __future__ import annotations

from typing import Final

#: A name becomes part of file names, which have at most 255 bytes, suffixes included.
NAME_LENGTH_MAX: Final = 200

#: Only ASCII, because other scripts have letters that look the same. IPv6 addresses are names too.
_CHARACTERS: Final = frozenset("abcdefghijklmnopqrstuvwxyz0123456789_.-:")
_LOOKALIKES: Final = str.maketrans("01_.", "ol--")


def why_invalid(name: str) -> str:
    """Return why no host can have this name, or '' if one can."""
    has_valid_characters = name.isascii() and _CHARACTERS.issuperset(name.lower())
    if has_valid_characters and 0 < len(name) <= NAME_LENGTH_MAX and name[0] not in ".-":
        return ""
    return (
        f"{name[:40]!a} is not a valid name for a host. Hint: use up to {NAME_LENGTH_MAX} ASCII "
        "letters, digits, '.', '_' and '-'"
    )


def normalize_name(name: str) -> str:
    """Normalize a host name so that lookalikes, such as `node-1` and `N0de_l`, are equal."""
    return name.casefold().translate(_LOOKALIKES).rstrip("-")
