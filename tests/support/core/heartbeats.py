"""Decodes the address sets in a heartbeat independently of the core."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from supvisors.core.protocol.messages import AbsentPeer, Heartbeat


def named(text: str, addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the addresses of a set of `PeerSets`."""
    if text.startswith("x"):
        return tuple(name for n, name in enumerate(addresses) if int(text[1:], 16) >> n & 1)
    return tuple(addresses[int(index)] for index in text.split(",") if index)


def long_form(heartbeat: Heartbeat, sender: str, addresses: Sequence[str]) -> Heartbeat:
    """Return the heartbeat with host names instead of sets, using the sender's address list."""
    sets = heartbeat.peers
    if sets is None:
        return heartbeat
    unreachable = named(sets.unreachable, addresses)
    unlisted = named(sets.not_running, addresses)
    reachable = tuple(name for name in addresses if name != sender and name not in unreachable)
    reported_away = {away.address: away for away in heartbeat.away}
    return replace(
        heartbeat,
        reachable=reachable,
        running=tuple(name for name in reachable if name not in unlisted),
        late=named(sets.late, addresses),
        unknown=named(sets.unknown, addresses),
        away=tuple(
            {**{n: AbsentPeer(n) for n in named(sets.silent, addresses)}, **reported_away}.values()
        ),
    )
