"""Short hashes with which agents check that their configurations match.

The same settings must give the same hash on every host, in every process and in every release.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from enum import Enum
from typing import Final

from supvisors.config.settings import Settings
from supvisors.domain.model import Topology

HEX_DIGITS: Final = 12
#: The settings that must be equal on all agents of a cluster.
SHARED: Final = (
    "auto_fence",
    "tick_period_s",
    "inactivity_ticks",
    "synchro_timeout_s",
    "quorum",
    "directors",
    "core",
    "starting_strategy",
    "conciliation_strategy",
)


def digests(settings: Settings, *, is_growing: bool = False) -> tuple[str, str]:
    """Return a hash of the address list and a hash of the shared settings.

    The first has two parts separated by a dot: a hash of the sorted entries, and a hash of their
    order. A comparison therefore shows which of the two differs.

    Args:
        is_growing: the roster has changed. A default quorum is then hashed as "majority", so that
            address lists of different lengths do not also show up as different settings.
    """
    entries = [f"{entry.name} {entry.host} {entry.port}" for entry in settings.addresses]
    order = [entry.name for entry in settings.addresses]
    shared = [f"{name} {_value(settings, name, is_growing)}" for name in _shared_names(settings)]
    return f"{_hash(sorted(entries))}.{_hash(order)}", _hash(shared)


def shared_options(settings: Settings, *, is_growing: bool = False) -> tuple[str, ...]:
    """Return the options that all agents must share, as `option = value`; see `digests`."""
    return tuple(
        f"{name.removesuffix('_s')} = {_format_value(_value(settings, name, is_growing))}"
        for name in _shared_names(settings)
    )


def _value(settings: Settings, name: str, is_growing: bool) -> object:
    is_open = is_growing or settings.topology is not Topology.MESH
    if name == "quorum" and settings.quorum_follows and is_open:
        return "majority"
    return getattr(settings, name)


def _shared_names(settings: Settings) -> list[str]:
    """Return the names of the shared settings, omitting those whose value is an empty list."""
    return [name for name in SHARED if getattr(settings, name) != ()]


def _format_value(value: object) -> str:
    if isinstance(value, tuple):
        return ", ".join(value)
    if isinstance(value, Enum):
        return value.name
    if value is None:
        return "not set"
    return str(value).lower() if isinstance(value, bool) else str(value)


def _hash(lines: Iterable[str]) -> str:
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:HEX_DIGITS]
