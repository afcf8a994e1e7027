"""The faults of a simulation, and the storms that a seed can have.

A *storm* has faults that overlap each other and the operators' commands. A *gentle* storm has only
faults that must not make a host look dead. `incidents.py` generates the other kind of seed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random
from typing import Final, Literal

from supvisors.core.cluster.membership import PeerLimits
from supvisors.domain.model import Topology

NAMES: Final = ("alpha", "beta", "gamma", "delta", "omega")
SERVERS: Final = ("n1", "n2", "n3")
FinalEvent = Literal["", "command", "crash", "host loss", "shutdown", "sick host", "outage"]
FIRST_FAULT_S: Final = 8.0
#: The checker considers a cluster calm a little sooner than this after a boot or a fault.
CALM_S: Final = 30.0
#: The sizes of a clock step, in either direction.
CLOCK_STEPS_S: Final = (3.0, 20.0, 300.0, 3600.0)


@dataclass(frozen=True)
class Fault:
    """One planned fault.

    Attributes:
        who: the affected addresses. For a breakdown, the program comes first.
        for_s: how long the fault lasts, or the delay until a killed process is started again.
        value: a further parameter, depending on the kind.
    """

    at_s: float
    kind: str
    who: tuple[str, ...] = ()
    for_s: float = 0.0
    value: float = 0.0

    def __str__(self) -> str:
        value = f" {self.value:.3g}" if self.value else ""
        return f"{self.at_s:.2f} {self.kind} {','.join(self.who)} for {self.for_s:.2f} s{value}"


@dataclass(frozen=True)
class Plan:
    """The cluster layout and the faults that are generated from a seed.

    Attributes:
        lists: the address list of each host.
        starts_s: when each host's supervisord is first started.
        heal_s: when all faults end.
        absent: an address that is down at the end, '' for none.
        may_be_silent: a gentle plan in which hosts may become SILENT, but no program may move.
        directors: empty if every address is a director.
        core: the directors of a mesh that vote; empty if all do.
        is_storm: only the properties that must always hold are checked.
        later_incidents: each is injected once the cluster has settled, with its times from then.
        has_broken_programs: some may never work, and so no host has a fault or is shut down.
        cloned: a host of which a clone boots, '' for none.
        final_event: happens after the cluster has settled, to show that it still works.
        is_absence_orderly: `absent` is shut down in order, instead of losing its power.
        has_late_return: a host that stays down boots again, once the others have settled.
    """

    gentle: bool
    lists: dict[str, tuple[str, ...]]
    starts_s: dict[str, float]
    limits: PeerLimits
    faults: tuple[Fault, ...]
    heal_s: float
    absent: str = ""
    may_be_silent: bool = False
    topology: Topology = Topology.MESH
    directors: tuple[str, ...] = ()
    is_storm: bool = False
    later_incidents: tuple[tuple[Fault, ...], ...] = ()
    has_broken_programs: bool = False
    cloned: str = ""
    final_event: FinalEvent = ""
    core: tuple[str, ...] = ()
    is_absence_orderly: bool = False
    has_late_return: bool = False

    @property
    def fences(self) -> bool:
        """Whether a host may be isolated, so that an operator must lift fences at the end."""
        return self.limits.auto_fence or any(fault.kind == "fence" for fault in self.faults)

    @property
    def all_faults(self) -> list[Fault]:
        """The planned faults, and those of the later incidents."""
        return [fault for faults in (self.faults, *self.later_incidents) for fault in faults]


#: The faults that may hide the hosts that they name.
HIDES_HOSTS: Final = frozenset(
    {"flood", "cut", "cut one way", "freeze host", "freeze agent", "freeze supervisord"}
)
#: The faults that may hide any host from any other.
HIDES_ALL: Final = frozenset(
    {"cut off", "partition", "loss", "slow", "split"}
    | {"all servers down", "kill server", "lone server", "new leader", "late bucket", "new bucket"}
)

Dice = Callable[[Random, tuple[str, ...], float], Fault]


def _one(kind: str, low_s: float, high_s: float) -> Dice:
    def draw(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
        return Fault(at_s, kind, (rng.choice(names),), rng.uniform(low_s, high_s))

    return draw


def _two(kind: str, low_s: float, high_s: float) -> Dice:
    def draw(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
        return Fault(at_s, kind, tuple(rng.sample(names, 2)), rng.uniform(low_s, high_s))

    return draw


def _partition(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
    side = tuple(sorted(rng.sample(names, rng.randrange(1, len(names)))))
    return Fault(at_s, "partition", side, rng.uniform(1.0, 30.0))


def _net(kind: str, *values: float) -> Dice:
    def draw(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
        return Fault(at_s, kind, (), rng.uniform(2.0, 30.0), rng.choice(values))

    return draw


def clock_step(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
    step_s = rng.choice([-1, 1]) * rng.choice(CLOCK_STEPS_S)
    return Fault(at_s, "clock", (rng.choice(names),), 0.0, step_s)


def _all_agents(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
    return Fault(at_s, "restart all agents", (), rng.uniform(0.2, 6.0))


_SLOW: Final = _net("slow", 0.05, 0.2)
_TWICE: Final = _net("twice", 0.1, 0.5)
_RELOAD: Final = _one("reload", 0.0, 0.0)

#: Neither drops five heartbeats in a row, except with a negligible probability.
_GENTLE_LOSSY: Final = (_SLOW, _TWICE, clock_step, _net("loss", 0.02, 0.05), _RELOAD)
_GENTLE_CALM: Final = (
    _TWICE,
    clock_step,
    _one("freeze host", 0.2, 3.5),
    _one("freeze agent", 0.2, 3.5),
    _one("freeze supervisord", 0.2, 20.0),
    _one("kill agent", 0.2, 2.5),
    _one("restart agent", 0.2, 9.0),
    _RELOAD,
)
_WILD: Final = (
    *_GENTLE_LOSSY,
    *_GENTLE_CALM,
    _net("loss", 0.05, 0.2, 0.5),
    _partition,
    _partition,
    _two("cut one way", 1.0, 25.0),
    _two("cut", 1.0, 25.0),
    _one("cut off", 1.0, 25.0),
    _one("freeze host", 3.0, 15.0),
    _one("freeze agent", 3.0, 25.0),
    _one("kill agent", 0.5, 12.0),
    _one("restart agent", 0.5, 20.0),
    _one("lose power", 1.0, 25.0),
    _one("kill supervisord", 1.0, 25.0),
    _one("shut down", 3.0, 25.0),
    _one("reboot", 0.5, 10.0),
    _all_agents,
)
_OPERATOR: Final = (_two("fence", 0.0, 0.0), _two("unfence", 0.0, 0.0))


#: A burst is one of these outages ...
_OUTAGES: Final = (
    _one("reboot", 2.0, 10.0),
    _one("lose power", 2.0, 15.0),
    _one("lose supervisord", 2.0, 12.0),
    _one("restart agent", 5.0, 30.0),
    _one("kill agent", 2.0, 30.0),
    _one("freeze supervisord", 2.0, 12.0),
    _one("cut off", 5.0, 15.0),
    _one("cut off", 10.0, 25.0),
    _one("cut off", 10.0, 25.0),
    _all_agents,
    _all_agents,
)
#: ... and a few of these events, which happen while it lasts.
_MEANWHILE: Final = (
    _one("crash", 0.0, 0.0),
    _one("crash", 0.0, 0.0),
    _one("update", 0.0, 0.0),
    _one("stop manually", 0.0, 0.0),
    _one("stop manually", 0.0, 0.0),
    _one("start manually", 0.0, 0.0),
    _one("reboot", 0.5, 10.0),
    _one("lose power", 1.0, 15.0),
    _one("kill agent", 0.5, 12.0),
    _one("restart other agents", 0.2, 3.0),
    _one("restart other agents", 0.2, 3.0),
    _RELOAD,
    clock_step,
)


def in_mesh(rng: Random) -> Plan:
    """Return a storm for a mesh of one to five hosts."""
    if rng.random() < 0.6:
        return rng.choice([storm] * 6 + [orphans, maintenance, successive_losses])(rng)
    return _bursts(rng, mesh_lists(rng), ())


def mesh_lists(rng: Random) -> dict[str, tuple[str, ...]]:
    """Return the address lists of a mesh of one to five hosts."""
    return _lists(rng, NAMES[: rng.choice([1, 1, 2, 3, 3, 3, 3, 4, 5])])


def star_lists(rng: Random) -> tuple[dict[str, tuple[str, ...]], tuple[str, ...]]:
    """Return the address lists of three directors and one or two members, and the directors."""
    names = NAMES[: rng.choice([4, 4, 5])]
    directors = tuple(rng.sample(names, 3))
    lists = {
        name: tuple(each for each in names if name in directors or each in (name, *directors))
        for name in names
    }
    return lists, directors


def _command(rng: Random, names: tuple[str, ...], subject: str, at_s: float) -> Fault:
    """Return a command that is issued at any host, and concerns the programs of `subject`."""
    return Fault(at_s, "command", (rng.choice(names), subject))


def _bursts(rng: Random, lists: dict[str, tuple[str, ...]], extra: tuple[Dice, ...]) -> Plan:
    """Return a storm of one or two short bursts, each of which mostly concerns one host."""
    names = tuple(lists)
    faults = []
    if rng.random() < 0.3:  # clocks that are wrong from the start
        faults += [clock_step(rng, (name,), 0.0) for name in names]
    end_s = 0.0
    for _ in range(rng.choice([1, 1, 2])):
        at_s = end_s + CALM_S + rng.uniform(0.0, 5.0)
        if not end_s and rng.random() < 0.2:  # while the applications start
            at_s = rng.uniform(2.0, 12.0)
        # Under the default starting strategy, the first host runs most programs and is the master.
        host = rng.choice([names[0], *names])
        burst = [_command(rng, names, host, at_s + rng.random()) for _ in range(rng.randrange(3))]
        outage = rng.choice([*_OUTAGES, *extra])(rng, (host,), at_s + rng.uniform(0.0, 3.0))
        burst.append(outage)
        for _ in range(rng.randrange(3)):
            at_s = outage.at_s + rng.uniform(0.0, 0.6) * outage.for_s
            hosts = (host,) if rng.random() < 0.8 else names
            burst.append(rng.choice(_MEANWHILE)(rng, hosts, at_s))
        if rng.random() < 0.6:
            at_s = outage.at_s + rng.uniform(0.3, 1.0) * outage.for_s
            burst.append(_command(rng, names, host, at_s))
        end_s = max(fault.at_s + fault.for_s for fault in burst)
        faults += burst
    absent = rng.choice(names) if len(names) > 2 and rng.random() < 0.25 else ""
    heal_s = end_s + 1.0
    starts_s = {name: rng.uniform(0.0, 1.0) for name in names}
    ordered = tuple(sorted(faults, key=lambda fault: fault.at_s))
    return Plan(False, lists, starts_s, PeerLimits(), ordered, heal_s, absent)


def storm(rng: Random) -> Plan:
    """Return a storm, which may be gentle, for a mesh of two to five hosts."""
    names = NAMES[: rng.choice([2, 3, 3, 3, 4, 5])]
    gentle = rng.random() < 0.3
    auto_fence = rng.random() < 0.35
    kinds = rng.choice([_GENTLE_LOSSY, _GENTLE_CALM]) if gentle else _WILD
    if not gentle and rng.random() < 0.2:
        kinds = (*kinds, *_OPERATOR, *_OPERATOR)
    heal_s = rng.uniform(40.0, 90.0)
    count = rng.randrange(1, 13)
    times = sorted(rng.uniform(FIRST_FAULT_S, heal_s) for _ in range(count))
    times += sorted(heal_s - rng.uniform(0.0, 9.0) for _ in range(rng.randrange(4)))
    faults = [rng.choice(kinds)(rng, names, at_s) for at_s in times]
    starts_s = {name: rng.uniform(0.0, 1.0) for name in names}
    if rng.random() < 0.3:  # a host that starts late, possibly after the synchronisation
        starts_s[rng.choice(names)] = rng.uniform(2.0, 10.0 if gentle else 30.0)
    if gentle:
        faults = _apart(faults, max(starts_s.values()) + 3.0)
    limits = PeerLimits(auto_fence=auto_fence)
    absent = rng.choice(names) if not gentle and rng.random() < 0.15 and len(names) > 2 else ""
    return Plan(gentle, _lists(rng, names), starts_s, limits, tuple(faults), heal_s, absent)


def orphans(rng: Random) -> Plan:
    """Return a gentle plan in which only supervisords die, one at a time."""
    usual = storm(rng)
    names = tuple(usual.lists)
    one = _one("lose supervisord", 0.1, 12.0)
    times = sorted(rng.uniform(FIRST_FAULT_S, usual.heal_s) for _ in range(6))
    starts_s = {name: min(at_s, 10.0) for name, at_s in usual.starts_s.items()}
    from_s = max(starts_s.values()) + 3.0
    faults = _apart([one(rng, names, at_s) for at_s in times], from_s)
    return replace(
        usual,
        gentle=True,
        starts_s=starts_s,
        limits=PeerLimits(),
        faults=tuple(faults),
        absent="",
    )


def maintenance(rng: Random) -> Plan:
    """Return a plan in which only agents are down, one at a time and for long."""
    usual = orphans(rng)
    names = tuple(usual.lists)
    kinds = (_one("kill agent", 0.5, 60.0), _one("restart agent", 0.5, 60.0))
    times = sorted(rng.uniform(FIRST_FAULT_S, usual.heal_s) for _ in range(6))
    faults = _apart([rng.choice(kinds)(rng, names, at_s) for at_s in times], 13.0)
    return replace(usual, faults=tuple(faults), may_be_silent=True)


def successive_losses(rng: Random) -> Plan:
    """Return a plan in which agents and hosts are lost one after another, most often the master."""
    names = NAMES[: rng.choice([3, 4, 5])]
    kinds = (
        "lose power",
        "lose power",
        "kill supervisord",
        "shut down",
        "kill agent",
        "restart agent",
    )
    faults = []
    at_s = rng.uniform(3.0, 12.0)
    while at_s < 60.0:
        host = names[0] if rng.random() < 0.5 else rng.choice(names)
        faults.append(Fault(at_s, rng.choice(kinds), (host,), rng.uniform(0.5, 20.0)))
        at_s += faults[-1].for_s + rng.uniform(1.0, 8.0)
    starts_s = {name: rng.uniform(0.0, 1.0) for name in names}
    return Plan(False, dict.fromkeys(names, names), starts_s, PeerLimits(), tuple(faults), 60.0)


def unplugged(rng: Random) -> Plan:
    """Return a plan in which the last host is disconnected for a few seconds."""
    names = NAMES[: rng.choice([3, 4, 5])]
    fault = Fault(rng.uniform(20.0, 25.0), "cut off", names[-1:], rng.uniform(1.0, 15.0))
    starts_s = {name: rng.uniform(0.0, 1.0) for name in names}
    lists = dict.fromkeys(names, names)
    return Plan(False, lists, starts_s, PeerLimits(), (fault,), 45.0)


def _server(kind: str, low_s: float, high_s: float) -> Dice:
    def draw(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
        return Fault(at_s, kind, (rng.choice(SERVERS),), rng.uniform(low_s, high_s))

    return draw


def _split(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
    """Partition a NATS server and some hosts from the rest."""
    side = sorted(rng.sample(names, rng.randrange(1, len(names))))
    return Fault(at_s, "split", (rng.choice(SERVERS), *side), rng.uniform(3.0, 30.0))


def _all_servers_down(rng: Random, names: tuple[str, ...], at_s: float) -> Fault:
    return Fault(
        at_s, "all servers down", (), rng.choice([rng.uniform(0.5, 10.0), rng.uniform(8.0, 40.0)])
    )


#: Faults of the NATS servers alone must not make a host look dead.
_GENTLE_NATS: Final = (
    _all_servers_down,
    _all_servers_down,
    _server("kill server", 0.5, 20.0),
    _net("new leader", 0.0),
    _net("late bucket", 0.2, 0.6),
    _net("new bucket", 0.0),
)
_WILD_HOSTS: Final = (
    clock_step,
    _RELOAD,
    _SLOW,
    _one("cut off", 1.0, 25.0),
    _one("freeze host", 1.0, 25.0),
    _one("freeze agent", 1.0, 25.0),
    _one("kill agent", 0.2, 12.0),
    _one("restart agent", 0.2, 20.0),
    _one("lose power", 1.0, 25.0),
    _one("kill supervisord", 1.0, 25.0),
    _one("shut down", 3.0, 25.0),
    _one("reboot", 0.5, 10.0),
    _all_agents,
    _net("restart directors", 0.0),
)
_WILD_NATS: Final = (*_WILD_HOSTS, *_GENTLE_NATS, _split, _split, _server("lone server", 3.0, 30.0))
_WILD_STAR: Final = (*_WILD_HOSTS, _partition, _partition, _two("cut", 1.0, 25.0), _TWICE)


#: For each topology, the faults of which one makes an incident.
SINGLE_FAULTS: Final = {
    Topology.MESH: (*_OUTAGES, *_WILD),
    Topology.STAR: (*_OUTAGES, *_WILD_STAR),
    Topology.NATS: (*_OUTAGES, *_WILD_NATS),
}
#: Those that are possible with only one host.
LONE_HOST_FAULTS: Final = (*_OUTAGES, *_GENTLE_CALM)


def in_nats_mode(rng: Random) -> Plan:
    """Return a storm for three directors and their members on three NATS servers."""
    return _with_members(rng, Topology.NATS, _GENTLE_NATS, _WILD_NATS)


def in_star(rng: Random) -> Plan:
    """Return a storm for three directors and their members in a star."""
    return _with_members(rng, Topology.STAR, _GENTLE_CALM, _WILD_STAR)


def _with_members(
    rng: Random, topology: Topology, calm: tuple[Dice, ...], wild: tuple[Dice, ...]
) -> Plan:
    lists, directors = star_lists(rng)
    names = tuple(lists)
    if rng.random() < 0.4:
        extra = (
            (_all_servers_down, _server("kill server", 0.5, 20.0))
            if topology is Topology.NATS
            else ()
        )
        return replace(_bursts(rng, lists, extra), topology=topology, directors=directors)
    gentle = rng.random() < 0.3
    limits = PeerLimits(auto_fence=rng.random() < 0.35)
    heal_s = rng.uniform(35.0, 70.0)
    times = sorted(rng.uniform(FIRST_FAULT_S, heal_s) for _ in range(rng.randrange(1, 9)))
    faults = [rng.choice(calm if gentle else wild)(rng, names, at_s) for at_s in times]
    if gentle and topology is Topology.STAR:
        faults = _apart(faults, FIRST_FAULT_S)
    starts_s = {name: rng.uniform(0.0, 1.0) for name in names}
    absent = rng.choice(names) if not gentle and rng.random() < 0.15 else ""
    usual = Plan(gentle, lists, starts_s, limits, tuple(faults), heal_s, absent)
    return replace(usual, topology=topology, directors=directors)


def _apart(faults: list[Fault], from_s: float) -> list[Fault]:
    """Return the faults that begin well after the previous one. Overlaps may look like a death."""
    kept: list[Fault] = []
    for fault in faults:
        if fault.at_s >= from_s:
            kept.append(fault)
            from_s = fault.at_s + fault.for_s + 3.0
    return kept


def _lists(rng: Random, names: tuple[str, ...]) -> dict[str, tuple[str, ...]]:
    if rng.random() < 0.7:
        return dict.fromkeys(names, names)
    return {name: tuple(rng.sample(names, len(names))) for name in names}
