"""Generates the seeds in which one thing happens at a time.

An *incident* is one fault, one event of a program, a few commands without a fault, or one command
that a fault interrupts. The cluster settles and is checked before the next incident begins.

A program that is broken for good is an incident that never ends. A seed with such programs
therefore has only commands, and no other fault.
"""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Final

from supvisors.core import PeerLimits
from supvisors.domain.model import Topology
from tests.support.checker.history import NEVER
from tests.support.sim.faults import (
    CALM_S,
    LONE_HOST_FAULTS,
    SINGLE_FAULTS,
    Fault,
    Plan,
    clock_step,
    mesh_lists,
    star_lists,
)
from tests.support.sim.floods import FLOOD_S

Incident = tuple[Fault, ...]

_PROGRAM_EVENTS: Final = ("crash", "crash", "update", "stop manually", "start manually")
#: The time between two commands of an operator, in which most commands finish.
_COMMAND_GAP_S: Final = (4.0, 12.0)


def incidents(rng: Random, topology: Topology, *, begins_with_fault: bool) -> Plan:
    """Return a plan with two or three incidents.

    Args:
        begins_with_fault: the first is a lone fault, because it is to interrupt a deployment or
            a pause.
    """
    plan = _quiet_cluster(rng, topology)
    lists = plan.lists
    directors = plan.directors

    at_s = CALM_S + rng.uniform(0.0, 5.0)
    if rng.random() < 0.2:  # while the applications start
        first: Incident = (_fault(rng, plan, rng.uniform(2.0, 12.0)),)
    elif directors and rng.random() < 0.1:
        member = rng.choice([name for name in lists if name not in directors])
        first = (Fault(at_s, "flood", (member,), rng.uniform(*FLOOD_S)),)
    elif begins_with_fault:
        first = (_fault(rng, plan, at_s),)
    else:
        first = _incident(rng, plan, at_s)

    wrong_clocks = [clock_step(rng, (name,), 0.0) for name in lists] if rng.random() < 0.3 else []
    return replace(
        plan,
        faults=(*wrong_clocks, *first),
        heal_s=end_s(first),
        later_incidents=tuple(_incident(rng, plan, 0.0) for _ in range(rng.choice([1, 1, 2]))),
    )


def broken_programs(rng: Random, topology: Topology) -> Plan:
    """Return a plan of commands, for programs that may be broken or on a sick host."""
    plan = _quiet_cluster(rng, topology)
    at_s = CALM_S + rng.uniform(0.0, 5.0)
    if rng.random() < 0.4:
        first: Incident = (Fault(at_s, "sick host", (_busy_host(rng, plan),), NEVER),)
    else:
        first = _commands(rng, plan, at_s)
    return replace(
        plan,
        faults=first,
        heal_s=end_s(first),
        later_incidents=(_commands(rng, plan, 0.0),),
        has_broken_programs=True,
    )


def _quiet_cluster(rng: Random, topology: Topology) -> Plan:
    lists, directors = (mesh_lists(rng), ()) if topology is Topology.MESH else star_lists(rng)
    starts_s = {name: rng.uniform(0.0, 1.0) for name in lists}
    plan = Plan(False, lists, starts_s, PeerLimits(), (), 0.0)
    return replace(plan, topology=topology, directors=directors)


def end_s(incident: Incident) -> float:
    """Return a time just after the end of an incident. A host that is sick for good stays so."""
    return 1.0 + max(each.at_s + (each.for_s if each.for_s < NEVER else 0.0) for each in incident)


def _incident(rng: Random, plan: Plan, at_s: float) -> Incident:
    draw = rng.random()
    if draw < 0.2:
        return (_fault(rng, plan, at_s),)
    if draw < 0.45:
        return _interrupted_command(rng, plan, at_s)
    if draw < 0.7:
        return _commands(rng, plan, at_s)
    if draw < 0.78:
        return (Fault(at_s, "sick host", (_busy_host(rng, plan),), rng.uniform(5.0, 30.0)),)
    if draw < 0.84 and plan.directors:
        return (Fault(at_s, "change role"),)
    return (Fault(at_s, rng.choice(_PROGRAM_EVENTS), (_busy_host(rng, plan),)),)


def _busy_host(rng: Random, plan: Plan) -> str:
    """Return a host, most often the first, which the default starting strategy prefers."""
    names = tuple(plan.lists)
    return rng.choice([names[0], *names])


def _fault(rng: Random, plan: Plan, at_s: float) -> Fault:
    names = tuple(plan.lists)
    kinds = SINGLE_FAULTS[plan.topology] if len(names) > 1 else LONE_HOST_FAULTS
    return rng.choice(kinds)(rng, names, at_s)


def _interrupted_command(rng: Random, plan: Plan, at_s: float) -> Incident:
    """Return a fault, and a command just before or during it that aims at the affected host."""
    fault = _fault(rng, plan, at_s + rng.uniform(0.0, 3.0))
    if rng.random() < 0.4:
        at_s = fault.at_s + rng.random() * fault.for_s

    affected = [name for name in fault.who if name in plan.lists]
    subject = rng.choice(affected) if affected else _busy_host(rng, plan)
    return Fault(at_s, "command", (rng.choice(list(plan.lists)), subject)), fault


def _commands(rng: Random, plan: Plan, at_s: float) -> Incident:
    commands = []
    for _ in range(rng.randint(2, 5)):
        # Without a subject, a command is as likely to start a program as to stop one.
        subject = rng.choice(["", _busy_host(rng, plan)])
        commands.append(Fault(at_s, "command", (rng.choice(list(plan.lists)), subject)))
        at_s += rng.uniform(*_COMMAND_GAP_S)
    return tuple(commands)
