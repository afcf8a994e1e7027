"""Short hashes of what must be the same on every host, for agents to compare.

Invariants: the same words give the same hash on every host, in every process and release.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from enum import Enum
from typing import Final

from supvisors.config.settings import Settings
from supvisors.model import Topology

HEX_DIGITS: Final = 12
#: Settings on which all agents of a system have to agree.
SHARED: Final = (
    "auto_fence",
    "tick_period_s",
    "inactivity_ticks",
    "synchro_timeout_s",
    "quorum",
    "directors",
    "starting_strategy",
    "conciliation_strategy",
)


def digests(settings: Settings, *, is_growing: bool = False) -> tuple[str, str]:
    """Return hashes of the addresses and of the settings that all agents must share.

    The first is two hashes with a dot between them: of the addresses, with host and
    port, whatever their order; then their order. So a look tells which of the two differs.

    Args:
        is_growing: the roster has changed, so that lists of other lengths give no other quorum.
    """
    entries = [f"{entry.name} {entry.host} {entry.port}" for entry in settings.addresses]
    order = [entry.name for entry in settings.addresses]
    shared = [f"{name} {_value(settings, name, is_growing)}" for name in _said(settings)]
    return f"{_hash(sorted(entries))}.{_hash(order)}", _hash(shared)


def shared_options(settings: Settings, *, is_growing: bool = False) -> tuple[str, ...]:
    """Return the options that all agents must share, as `option = value`; see `digests`."""
    return tuple(
        f"{name.removesuffix('_s')} = {_word(_value(settings, name, is_growing))}"
        for name in _said(settings)
    )


def _value(settings: Settings, name: str, is_growing: bool) -> object:
    is_open = is_growing or settings.topology is not Topology.MESH
    if name == "quorum" and settings.quorum_follows and is_open:
        return "majority"
    return getattr(settings, name)


def _said(settings: Settings) -> list[str]:
    """Return the names of the shared options, without lists that are empty."""
    return [name for name in SHARED if getattr(settings, name) != ()]


def _word(value: object) -> str:
    if isinstance(value, tuple):
        return ", ".join(value)
    if isinstance(value, Enum):
        return value.name
    return str(value).lower() if isinstance(value, bool) else str(value)


def _hash(lines: Iterable[str]) -> str:
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:HEX_DIGITS]
