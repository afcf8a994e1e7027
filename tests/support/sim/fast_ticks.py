"""Gives some seeds the `tick_period` that docs/configuration.md recommends for a fast failover."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Final

from supvisors.domain.model import Topology
from tests.support.sim.faults import Plan

#: The share is small, because the additional heartbeats make such a seed slower.
FAST_SHARE: Final = 0.25
FAST_TICK_S: Final = {Topology.MESH: 0.25, Topology.STAR: 0.25, Topology.NATS: 0.5}
#: The faults that a gentle plan keeps shorter than the heartbeat timeout.
_PAUSES: Final = frozenset({"freeze host", "freeze agent", "kill agent"})


def with_fast_ticks(plan: Plan, rng: Random) -> Plan:
    """Return the plan of a seed, in some cases with a short `tick_period`."""
    if rng.random() >= FAST_SHARE:
        return plan
    tick_s = FAST_TICK_S[plan.topology]
    shortened = _PAUSES if plan.gentle and not plan.may_be_silent else frozenset()
    faults = tuple(
        replace(fault, for_s=fault.for_s * tick_s) if fault.kind in shortened else fault
        for fault in plan.faults
    )
    return replace(plan, limits=replace(plan.limits, tick_period_s=tick_s), faults=faults)
