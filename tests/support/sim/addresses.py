"""Adds labels, `#`, `@` and application patterns to a random workload."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from supvisors.domain.model import Topology
from tests.support.sim.faults import Plan
from tests.support.sim.workload import Workload


def with_addresses(workload: Workload, plan: Plan, rng: Random) -> Workload:
    """Return a workload in which some programs select their hosts by label or by index."""
    if rng.random() < 0.4:
        return workload
    hosts = tuple(plan.lists)
    # If the address lists differ in order, a selector must name hosts (docs/program-options.md).
    has_one_order = plan.topology is not Topology.MESH or set(plan.lists.values()) == {hosts}
    every = () if has_one_order else hosts
    # Only one host has `solo`. If a selector applied to a label of several hosts, its result would
    # depend on which of them the master has ever reached, and the checker could not predict it.
    having = {"gpu": rng.sample(hosts, rng.randint(1, len(hosts))), "solo": [rng.choice(hosts)]}
    rules = dict(workload.process_rules)
    indexes = {}
    for name in rng.sample(sorted(rules), rng.randint(1, 5)):
        some = rng.sample(hosts, rng.randint(1, len(hosts)))
        selector = rng.choice("##@")
        lists = [["@gpu"], ["@solo", "@unused", *some], [selector, *every], [selector, *some]]
        lists.append([selector, "@solo"])
        rules[name] = replace(rules[name], addresses=tuple(rng.choice(lists)))
        if rng.random() < 0.8:
            indexes[name] = rng.choice([0, 1, 1, 2, len(hosts) + 1])
    return replace(
        workload,
        process_rules=rules,
        labels={host: tuple(each for each in having if host in having[each]) for host in hosts},
        indexes=indexes,
        has_patterns=rng.random() < 0.5,
    )
