"""Gives applications of a random workload `failover`, with the values that the parser derives."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from supvisors.domain.rules import ProcessRule
from supvisors.rules import parse_rules
from tests.support.sim.workload import Workload


def with_failover(workload: Workload, rng: Random) -> Workload:
    """Return a workload in which some applications have `failover` and `autostart`."""
    applications = dict(workload.application_rules)
    rules = dict(workload.process_rules)
    programs = dict(workload.programs)
    for group in rng.sample(("shop", "office", "lab"), rng.randint(0, 3)):
        old = {name: rules[f"{group}:{name}"] for name in workload.groups[group]}
        may_share = all(rule.single and not rule.is_by_index for rule in old.values())
        value = rng.choice(["together", "spread"]) if may_share else "spread"
        elements = "".join(_program(rng, name, rule) for name, rule in old.items())
        text = f'<application name="{group}"><failover>{value}</failover>{elements}</application>'
        parsed, _ = parse_rules(f"<root>{text}</root>".encode(), "rules.xml", None)
        applications[group] = parsed.application(group)
        for name in old:
            rules[f"{group}:{name}"] = parsed.process(group, name)
            programs[group, name] = replace(programs[group, name], autostart=1.0)
    return replace(workload, application_rules=applications, process_rules=rules, programs=programs)


def _program(rng: Random, name: str, rule: ProcessRule) -> str:
    """Return a `<program>` element that keeps some values of a rule, or '' if it keeps none."""
    optional = {
        "start_sequence": rule.start_sequence,
        "required": int(rule.required),
        "addresses": ",".join(rule.addresses),
        "expected_loading": rule.expected_loading,
        "running_failure_strategy": rule.running_failure_strategy,
    }
    kept = {tag: value for tag, value in optional.items() if rng.random() < 0.3}
    if rule.wait_exit:
        kept["wait_exit"] = "true"
    if not rule.single:
        kept["instances"] = "each"
    elements = "".join(f"<{tag}>{value}</{tag}>" for tag, value in kept.items())
    return elements and f'<program name="{name}">{elements}</program>'
