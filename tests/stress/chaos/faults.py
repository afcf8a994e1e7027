"""Chooses the faults of a storm from a seed. `testbed.py` injects them."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from supvisors.domain.rules import RunningFailureStrategy
from tests.stress.chaos.workload import NOT_RESTARTED, SERVICES
from tests.support.checker.failures import RESTARTING

#: All faults of a storm begin within this time.
WINDOW_S: Final = 8.0
DURATION_S: Final = (0.5, 15.0)
#: The number of hosts that a storm affects.
AFFECTED_HOSTS: Final = (2, 5)
#: The probability that an affected host gets a second fault before the first one has ended.
SECOND_FAULT: Final = 0.25
#: The share of storms with a flood, unless it is the only selected kind of fault.
FLOOD_SHARE: Final = 0.3
CLOCK_OFFSETS_S: Final = (-300, -40, -3, 3, 40, 300)
#: The first storm has lasting faults, and then one storm in this many, because they take minutes.
LASTING_INTERVAL: Final = 4
#: An outage takes this share of the run, up to a limit.
OUTAGE_SHARE: Final = 0.4
OUTAGE_MAX_S: Final = 240.0
#: A program that cannot work fails before or after its `startsecs`.
FAILS_AFTER_S: Final = (0.0, 2.0)


class Kind(StrEnum):
    """What happens to a host."""

    POWER_CUT = "power-cut"  # all its processes are killed at once
    REBOOT = "reboot"  # supervisord shuts down in order, and is started again
    SYSTEMD_REBOOT = "systemd-reboot"  # likewise, but all its processes receive SIGTERM at once
    FROZEN = "frozen"
    UNPLUGGED = "unplugged"
    NO_INBOUND = "no-inbound"
    NO_OUTBOUND = "no-outbound"
    LINK_DOWN = "link-down"  # to one peer
    PACKET_LOSS = "packet-loss"
    JITTER = "jitter"  # packets are delayed and reordered
    SUPERVISORD_KILLED = "supervisord-killed"  # its programs and its agent continue
    RELOAD = "reload"
    AGENT_STOPPED = "agent-stopped"
    AGENT_KILLED = "agent-killed"  # repeatedly
    AGENT_MISCONFIGURED = "agent-misconfigured"
    ALL_AGENTS_RESTARTED = "all-agents-restarted"  # on every host, at the same time
    PROGRAMS_KILLED = "programs-killed"
    STARTS_FAIL = "starts-fail"  # programs exit as soon as they are started
    UPDATE = "update"  # `supervisorctl update` replaces every group
    GROUPS_REMOVED = "groups-removed"
    RULES_CHANGED = "rules-changed"  # its rules file differs from that of the other hosts
    CLOCK_STEP = "clock-step"  # its wall clock stays wrong until the next storm
    DISK_FULL = "disk-full"  # of `state_dir`: when its agent starts, and again while it runs
    TEMP_FILES_CLEANED = "temp-files-cleaned"  # and its agent is restarted afterwards
    PORT_TAKEN = "port-taken"  # another process listens on `event_port` when its agent starts
    LATE_ADDRESS = "late-address"  # after a power cut, it boots without its IP address
    CLONED = "cloned"  # a copy of its disk boots elsewhere, and its own agent is then restarted
    ROLE_CHANGED = "role-changed"  # it is promoted or demoted, and that is undone afterwards

    FLOOD = "flood"  # a member sends empty messages as fast as it can

    RULES_APPLIED = "rules-applied"  # a program crashes, and `rules apply` changes its strategy
    STAYS_SHUT_DOWN = "stays-shut-down"  # like SYSTEMD_REBOOT, but it does not boot
    STAYS_POWERED_OFF = "stays-powered-off"
    SICK_HOST = "sick-host"  # a service cannot work on the host on which it runs
    OUTAGE = "outage"  # a service cannot work on any host, as if its database were down


NETWORK_KINDS: Final = frozenset(
    {
        Kind.UNPLUGGED,
        Kind.NO_INBOUND,
        Kind.NO_OUTBOUND,
        Kind.LINK_DOWN,
        Kind.PACKET_LOSS,
        Kind.JITTER,
    }
)
#: The faults that need more than one host.
PEER_KINDS: Final = NETWORK_KINDS | {Kind.CLONED}
SERVER_KINDS: Final = NETWORK_KINDS | {Kind.POWER_CUT, Kind.FROZEN}
OFF_KINDS: Final = (Kind.STAYS_SHUT_DOWN, Kind.STAYS_POWERED_OFF)
LASTING_KINDS: Final = frozenset({*OFF_KINDS, Kind.RULES_APPLIED, Kind.SICK_HOST, Kind.OUTAGE})


@dataclass(frozen=True)
class PlannedFault:
    """A fault of one host or NATS server.

    Attributes:
        at_s: since the start of the storm.
        peer: the other end of LINK_DOWN.
        ahead_s: the offset that CLOCK_STEP sets.
    """

    at_s: float
    duration_s: float
    kind: Kind
    host: str
    peer: str = ""
    ahead_s: int = 0

    def __str__(self) -> str:
        detail = f"for {self.duration_s:.2f} s"
        if self.kind is Kind.CLOCK_STEP:
            detail = f"to {self.ahead_s:+} s"
        peer = f" to {self.peer}" if self.peer else ""
        return f"+{self.at_s:.2f} s: {self.host} {self.kind}{peer} {detail}"


@dataclass(frozen=True)
class LastingFault:
    """A fault during which the cluster must settle. An outage ends before that.

    Attributes:
        host: the host that stays off.
        strategy: the new running failure strategy of `program`.
        fails_after_s: how long each process of `program` runs.
        duration_s: the length of an outage.
    """

    kind: Kind
    host: str = ""
    program: str = ""
    strategy: RunningFailureStrategy = RunningFailureStrategy.CONTINUE
    fails_after_s: float = 0.0
    duration_s: float = 0.0

    def __str__(self) -> str:
        symptom = f", fails after {self.fails_after_s:.0f} s"
        details = {
            Kind.RULES_APPLIED: f" to {self.strategy.name}",
            Kind.SICK_HOST: symptom,
            Kind.OUTAGE: f" for {self.duration_s:.0f} s{symptom}",
        }
        return f"then: {self.host or self.program} {self.kind}{details.get(self.kind, '')}"


def host_faults(
    seed: int, storm: int, hosts: Sequence[str], kinds: Sequence[Kind] = tuple(Kind)
) -> list[PlannedFault]:
    """Return the faults of the hosts in a storm, ordered by time."""
    rng = random.Random(f"{seed}/{storm}")
    possible = [kind for kind in kinds if len(hosts) > 1 or kind not in PEER_KINDS]
    separate = {Kind.FLOOD, Kind.ROLE_CHANGED, *LASTING_KINDS}
    possible = [kind for kind in possible if kind not in separate]
    if not possible:
        return []
    faults = []
    for host in rng.sample(list(hosts), min(rng.randint(*AFFECTED_HOSTS), len(hosts))):
        first = _fault(rng, rng.uniform(0, WINDOW_S), rng.choice(possible), host, hosts)
        faults.append(first)
        if rng.random() < SECOND_FAULT or len(hosts) == 1:
            at_s = rng.uniform(first.at_s, min(first.at_s + first.duration_s, WINDOW_S))
            faults.append(_fault(rng, at_s, rng.choice(possible), host, hosts))
    return sorted(faults, key=lambda fault: fault.at_s)


def server_faults(
    seed: int, storm: int, servers: Sequence[str], hosts: Sequence[str], kinds: Sequence[Kind]
) -> list[PlannedFault]:
    """Return the faults of the NATS servers in a storm: at most one for each server."""
    rng = random.Random(f"{seed}/{storm}/servers")
    possible = [kind for kind in kinds if kind in SERVER_KINDS]
    weights = [1 if kind in NETWORK_KINDS else 3 for kind in possible]
    faults = []
    for server in rng.sample(list(servers), rng.choice((0, 1, 1, 2, 3)) if possible else 0):
        (kind,) = rng.choices(possible, weights)
        faults.append(_fault(rng, rng.uniform(0, WINDOW_S), kind, server, (*servers, *hosts)))
    return faults


def member_faults(
    seed: int, storm: int, members: Sequence[str], kinds: Sequence[Kind]
) -> list[PlannedFault]:
    """Return the faults in a storm that only a member of a star or a NATS cluster can have."""
    rng = random.Random(f"{seed}/{storm}/members")
    if Kind.FLOOD not in kinds or (len(kinds) > 1 and rng.random() >= FLOOD_SHARE):
        return []
    return [_fault(rng, rng.uniform(0, WINDOW_S), Kind.FLOOD, rng.choice(members), members)]


def role_faults(
    seed: int, storm: int, hosts: Sequence[str], kinds: Sequence[Kind]
) -> list[PlannedFault]:
    """Return the promotions and demotions of a storm in a star or in NATS mode."""
    rng = random.Random(f"{seed}/{storm}/roles")
    count = (
        rng.choice((1, 2) if len(kinds) == 1 else (0, 1, 2)) if Kind.ROLE_CHANGED in kinds else 0
    )
    return [
        _fault(rng, rng.uniform(0, WINDOW_S), Kind.ROLE_CHANGED, host, hosts)
        for host in rng.sample(list(hosts), count)
    ]


def lasting_faults(
    seed: int,
    storm: int,
    hosts: Sequence[str],
    *,
    voters: Sequence[str],
    kinds: Sequence[Kind],
    run_s: float,
) -> list[LastingFault]:
    """Return the lasting faults of a storm, in order. A majority of the voters stays up."""
    if storm % LASTING_INTERVAL and not LASTING_KINDS.issuperset(kinds):
        return []
    rng = random.Random(f"{seed}/{storm}/lasting")
    sick, cut_off = rng.sample(SERVICES, 2)
    faults = [LastingFault(Kind.SICK_HOST, program=sick, fails_after_s=rng.choice(FAILS_AFTER_S))]
    up = list(hosts)
    for kind in rng.sample(OFF_KINDS, len(OFF_KINDS)):
        spare = [host for host in up if 2 * len({*up} & {*voters} - {host}) > len(voters)]
        if spare and kind in kinds:
            faults.append(LastingFault(kind, rng.choice(spare)))
            up.remove(faults[-1].host)
    rng.shuffle(faults)
    # The rules change first, because the checker is strict about them only in a calm period.
    crashed = rng.choice(list(NOT_RESTARTED))
    strategy = rng.choice(sorted({*RESTARTING, *NOT_RESTARTED.values()} - {NOT_RESTARTED[crashed]}))
    change = LastingFault(Kind.RULES_APPLIED, program=crashed, strategy=strategy)
    outage = LastingFault(
        Kind.OUTAGE,
        program=cut_off,
        fails_after_s=rng.choice(FAILS_AFTER_S),
        duration_s=min(OUTAGE_SHARE * run_s, OUTAGE_MAX_S),
    )
    return [fault for fault in (change, *faults, outage) if fault.kind in kinds]


def _fault(
    rng: random.Random, at_s: float, kind: Kind, host: str, names: Sequence[str]
) -> PlannedFault:
    peer = rng.choice([name for name in names if name != host]) if kind is Kind.LINK_DOWN else ""
    ahead_s = rng.choice(CLOCK_OFFSETS_S) if kind is Kind.CLOCK_STEP else 0
    return PlannedFault(at_s, rng.uniform(*DURATION_S), kind, host, peer, ahead_s)
