"""What a storm does to the hosts, and when: all of it from one seed.

Holds: `Kind`, `Fault`, `storm`, `server_storm`.
Must not touch: a host.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

#: Within this time the faults of a storm begin, and so long each lasts at the most, in s.
BEGINS_S: Final = 8.0
LASTS_S: Final = (0.5, 15.0)
FAULTS: Final = (2, 5)


class Kind(StrEnum):
    """What happens to a host."""

    POWER_CUT = "power-cut"  # every process of it is killed at once
    FROZEN = "frozen"
    UNPLUGGED = "unplugged"
    DEAF = "deaf"  # nothing comes in
    MUTE = "mute"  # nothing goes out
    APART = "apart"  # from one peer
    LOSSY = "lossy"  # some of its packets are lost, in both directions
    LATE = "late"  # each of its packets takes another time, so that some overtake others
    SUPERVISORD_KILLED = "supervisord-killed"  # alone: its programs run on
    RELOADED = "reloaded"
    AGENT_STOPPED = "agent-stopped"
    AGENT_KILLED = "agent-killed"  # again and again
    AGENT_REFUSED = "agent-refused"  # for a mistake in its options
    CRASHED = "crashed"  # every program of it
    UPDATED = "updated"  # its programs get another option, and `supervisorctl update` follows
    REMOVED = "removed"  # it has none of the programs for a time
    RULES_CHANGED = "rules-changed"  # its rules file is another one than that of the others


#: In these a host is out of reach while it runs on: what is started elsewhere is a second copy.
AWAY: Final = frozenset({Kind.FROZEN, Kind.UNPLUGGED, Kind.DEAF, Kind.MUTE})
#: In these a supervisord is told of its programs anew, and begins again what that has ended.
RENEWS: Final = frozenset({Kind.RELOADED, Kind.UPDATED, Kind.REMOVED})
#: In these nobody hears at once what supervisord is told there by its own commands.
TACIT: Final = AWAY | {Kind.AGENT_STOPPED, Kind.AGENT_KILLED, Kind.AGENT_REFUSED}
#: These happen to servers too.
OF_SERVERS: Final = AWAY | {Kind.POWER_CUT, Kind.APART, Kind.LOSSY, Kind.LATE}


@dataclass(frozen=True)
class Fault:
    """One of them.

    Attributes:
        at_s: since the storm began.
        lasts_s: until it is mended.
        peer: from which it is apart.
    """

    at_s: float
    lasts_s: float
    kind: Kind
    host: str
    peer: str = ""

    def __str__(self) -> str:
        peer = f" from {self.peer}" if self.peer else ""
        return f"{self.at_s:5.2f} s: {self.host} {self.kind}{peer} for {self.lasts_s:.2f} s"


def storm(
    seed: int, number: int, hosts: Sequence[str], kinds: Sequence[Kind] = tuple(Kind)
) -> tuple[Fault, ...]:
    """Return the faults of a storm in their order, one at most for each host."""
    chance = random.Random(f"{seed}/{number}")
    faults = []
    for host in chance.sample(list(hosts), chance.randint(*FAULTS)):
        kind = chance.choice(list(kinds))
        at_s, lasts_s = chance.uniform(0, BEGINS_S), chance.uniform(*LASTS_S)
        peer = chance.choice([name for name in hosts if name != host])
        faults.append(Fault(at_s, lasts_s, kind, host, peer if kind is Kind.APART else ""))
    return tuple(sorted(faults, key=lambda fault: fault.at_s))


def server_storm(
    seed: int, number: int, servers: Sequence[str], peers: Sequence[str], kinds: Sequence[Kind]
) -> tuple[Fault, ...]:
    """Return what happens meanwhile to the servers of a hub: to none, to one, or even to all.

    Args:
        peers: the hosts from which a server may be apart, as it may from another server.
    """
    chance = random.Random(f"{seed}/{number}/servers")
    possible = [kind for kind in kinds if kind in OF_SERVERS]
    weights = [3 if kind in (Kind.POWER_CUT, Kind.FROZEN) else 1 for kind in possible]
    faults = []
    for server in chance.sample(list(servers), chance.choice((0, 1, 1, 2, 3)) if possible else 0):
        (kind,) = chance.choices(possible, weights)
        at_s, lasts_s = chance.uniform(0, BEGINS_S), chance.uniform(*LASTS_S)
        peer = chance.choice([name for name in (*servers, *peers) if name != server])
        faults.append(Fault(at_s, lasts_s, kind, server, peer if kind is Kind.APART else ""))
    return tuple(faults)
