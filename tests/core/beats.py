"""The names behind the sets of a beat, read without the help of the core."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from supvisors.core.messages import Away, Heartbeat


def named(text: str, addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the addresses of a set of `PeerSets`."""
    if text.startswith("x"):
        return tuple(name for n, name in enumerate(addresses) if int(text[1:], 16) >> n & 1)
    return tuple(addresses[int(index)] for index in text.split(",") if index)


def long_form(heartbeat: Heartbeat, sender: str, addresses: Sequence[str]) -> Heartbeat:
    """Return a beat with all its names, by the address list of its sender."""
    sets = heartbeat.peers
    if sets is None:
        return heartbeat
    unheard = named(sets.unheard, addresses)
    unlisted = named(sets.unlisted, addresses)
    heard = tuple(name for name in addresses if name != sender and name not in unheard)
    told = {away.address: away for away in heartbeat.away}
    return replace(
        heartbeat,
        heard=heard,
        running=tuple(name for name in heard if name not in unlisted),
        late=named(sets.late, addresses),
        unknown=named(sets.unknown, addresses),
        away=tuple({**{n: Away(n) for n in named(sets.silent, addresses)}, **told}.values()),
    )
