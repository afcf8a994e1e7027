"""Gives the applications of a random workload different values of `move_after`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from random import Random
from typing import Final, TypeVar

from supvisors.domain.rules import MOVE_AFTER_S, ApplicationRule, ProcessRule
from tests.support.checker.history import application_of
from tests.support.sim.workload import Workload

#: None stands for `never`. The short waits end during the faults of a seed.
_WAITS_S: Final = (0, 15, 15, 60, 60, MOVE_AFTER_S, MOVE_AFTER_S, None)
#: The share of the applications without `failover` that set the option.
_CLASSIC_SHARE: Final = 0.5
#: The share of the waits that count as written, and so may stop a working service.
_WRITTEN_SHARE: Final = 0.5

_Rule = TypeVar("_Rule", ApplicationRule, ProcessRule)


def with_move_after(workload: Workload, rng: Random) -> Workload:
    """Return a workload in which each application has a wait."""
    waits_s: dict[str, int | None] = dict.fromkeys(workload.application_rules, 0)
    for name, rule in workload.application_rules.items():
        if rule.failover or rng.random() < _CLASSIC_SHARE:
            waits_s[name] = rng.choice(_WAITS_S)

    # The default wait is shortened like a written one, so that it ends during the faults too.
    written = {
        name
        for name, rule in workload.application_rules.items()
        if rule.failover and (not waits_s[name] or rng.random() < _WRITTEN_SHARE)
    }

    def with_wait(name: str, rule: _Rule) -> _Rule:
        return replace(rule, move_after=waits_s[name], is_wait_explicit=name in written)

    def with_waits(rules: Mapping[str, ProcessRule]) -> dict[str, ProcessRule]:
        return {name: with_wait(application_of(name), rule) for name, rule in rules.items()}

    return replace(
        workload,
        process_rules=with_waits(workload.process_rules),
        edited_rules=with_waits(workload.edited_rules),
        application_rules={
            name: with_wait(name, rule) for name, rule in workload.application_rules.items()
        },
    )
