"""A site with loaders whose masters and hosts are lost while they run, and what is right there.

Holds: `SITE`, `losses`, the faults; `misdeeds`, what supervisords did that no loader allows.
Must not touch: the run.

Everything is judged afterwards by what the supervisords did, with its dates.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from random import Random
from typing import Final

from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.inputs import ProcessChanged
from supvisors.model import ApplicationRule, ProcessRule, ProcessState, RunningFailureStrategy
from tests.core.fixed_rules import FixedRules
from tests.sim.faults import NAMES, Fault, Plan
from tests.sim.host import WALL_BEGIN_S, Host
from tests.sim.site import Program, Site

S = ProcessState
_R: Final = RunningFailureStrategy.RESTART_PROCESS

_LOADER: Final = ProcessRule(required=True, start_sequence=1, wait_exit=True)
_SERVER: Final = ProcessRule(required=True, start_sequence=2, running_failure_strategy=_R)
_RANKS: Final = {
    "shop:load": _LOADER,
    "shop:db": _SERVER,
    "depot:fill": _LOADER,
    "depot:serve": _SERVER,
}
_LOADS: Final = Program(0.0, "never", 0.0, exits=True, well=1.0, lasts_s=(1.0, 25.0))
_SERVES: Final = Program(0.0, "never", 0.0)

SITE: Final = Site(
    {"shop": ("load", "db"), "depot": ("fill", "serve")},
    {
        ("shop", "load"): _LOADS,
        ("depot", "fill"): _LOADS,
        ("shop", "db"): _SERVES,
        ("depot", "serve"): _SERVES,
    },
    knows=1.0,
    rules=FixedRules(_RANKS, {"shop": ApplicationRule(1), "depot": ApplicationRule(2)}),
    ranks=_RANKS,
    quorum=None,
    is_quiet=True,
)
#: What waits for which loaders: also the application of the next rank does.
WAITS: Final[Mapping[str, tuple[str, ...]]] = {
    "shop:db": ("shop:load",),
    "depot:fill": ("shop:load",),
    "depot:serve": ("depot:fill", "shop:load"),
}
_LOSSES: Final = (
    *("lose power", "lose power", "kill supervisord", "shut down"),
    *("kill agent", "restart agent"),
)
#: What ended so shortly before its host was lost may have been heard by nobody.
UNHEARD_S: Final = 0.5


def losses(rng: Random) -> Plan:
    """Throw the dice for a seed in which agents and hosts are lost, one after the other."""
    names = NAMES[: rng.choice([3, 4, 5])]
    faults, at_s = [], rng.uniform(3.0, 12.0)
    while at_s < 60.0:
        kind = rng.choice(_LOSSES)
        # the first of the list leads more often than the others
        who = names[0] if rng.random() < 0.5 else rng.choice(names)
        faults.append(Fault(at_s, kind, (who,), rng.uniform(0.5, 20.0)))
        at_s += faults[-1].for_s + rng.uniform(1.0, 8.0)
    starts_s = {name: rng.uniform(0.0, 1.0) for name in names}
    return Plan(False, dict.fromkeys(names, names), starts_s, PeerLimits(), tuple(faults), 60.0)


def misdeeds(hosts: Mapping[str, Host], plan: Plan) -> list[str]:
    """Return every start that came too early, or once too often."""
    done: set[str] = set()
    heard: set[str] = set()
    found = []
    for at_s, host, change in _history(hosts):
        name = f"{change.group}:{change.name}"
        if change.state is S.EXITED and change.expected:
            done.add(name)
            heard |= set() if _is_unheard(plan, host, at_s) else {name}
        if change.state is not S.STARTING:
            continue
        if name in heard and _RANKS[name].wait_exit:
            found.append(f"{at_s:.2f} {name} is run again at {host}: {change.cause}")
        early = [loader for loader in WAITS.get(name, ()) if loader not in done]
        if early:
            found.append(f"{at_s:.2f} {name} starts at {host} before {early} has ended")
    return found


def _history(hosts: Mapping[str, Host]) -> Iterator[tuple[float, str, ProcessChanged]]:
    told = [
        (record.wall_ns / 1e9 - WALL_BEGIN_S - host.skew_s, name, record)
        for name, host in hosts.items()
        for record in host.truth
        if isinstance(record, ProcessChanged)
    ]
    yield from sorted(told, key=lambda each: each[:2])


def _is_unheard(plan: Plan, host: str, at_s: float) -> bool:
    losses = [f.at_s for f in plan.faults if f.kind == "lose power" and f.who == (host,)]
    return any(0.0 <= lost_s - at_s < UNHEARD_S for lost_s in losses)
