"""Adds colocated applications, nodes, LOCAL, SHUTDOWN and RESTART to a random workload."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from random import Random
from typing import Final

from supvisors.domain.rules import Distribution, RunningFailureStrategy, StartingStrategy
from tests.support.sim.faults import Plan
from tests.support.sim.host import Host
from tests.support.sim.workload import Workload

_STRATEGIES: Final = (
    StartingStrategy.LOCAL,
    StartingStrategy.LESS_LOADED_NODE,
    StartingStrategy.MOST_LOADED_NODE,
)


def with_placements(workload: Workload, plan: Plan, rng: Random) -> Workload:
    """Return a workload with more kinds of placement and failure rules."""
    if rng.random() < 0.4:
        return workload
    hosts = tuple(plan.lists)
    rules = dict(workload.process_rules)
    applications = dict(workload.application_rules)
    for name in ("shop", "lab"):  # `office` has replicas, which cannot be colocated
        if rng.random() < 0.7:
            distribution = rng.choice([Distribution.SINGLE_INSTANCE, Distribution.SINGLE_NODE])
            applications[name] = replace(applications[name], distribution=distribution)
            addresses = rng.choice([("*",), tuple(rng.sample(hosts, rng.randint(1, len(hosts))))])
            for program in workload.groups[name]:
                namespec = f"{name}:{program}"
                rules[namespec] = replace(rules[namespec], addresses=addresses)
    for name, rule in applications.items():
        if rng.random() < 0.3:
            applications[name] = replace(rule, starting_strategy=rng.choice(_STRATEGIES))
    group, program = rng.choice([("shop", "db"), ("office", "mail"), ("lab", "probe")])
    # A program that always crashes would end the cluster again after each start.
    if not plan.gentle and not workload.program((group, program)).exits and rng.random() < 0.4:
        strategy = rng.choice([RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART])
        namespec = f"{group}:{program}"
        rules[namespec] = replace(rules[namespec], running_failure_strategy=strategy)
    return replace(
        workload,
        process_rules=rules,
        application_rules=applications,
        nodes={host: f"node{rng.randrange(len(hosts))}" for host in hosts},
        more_strategies=_STRATEGIES,
    )


def with_apart(workload: Workload, rng: Random) -> Workload:
    """Return a workload in which some programs must not share a node."""
    rules = dict(workload.process_rules)
    edited = dict(workload.edited_rules)
    for group, application in workload.application_rules.items():
        if application.is_colocated or rng.random() < 0.5:
            continue
        for name in (f"{group}:{program}" for program in workload.groups[group]):
            if workload.is_single(name) and rng.random() < 0.9:
                rules[name] = replace(rules[name], apart="pair")
                if name in edited:
                    edited[name] = replace(edited[name], apart="pair")
    return replace(workload, process_rules=rules, edited_rules=edited)


def give_nodes(hosts: Mapping[str, Host]) -> None:
    """Give the agents a roster if the workload has nodes, which are its host strings."""
    for host in hosts.values():
        if host.setting.workload.nodes:
            host.give_roster(tuple(hosts))
