"""Gives the applications of a random workload different values of `move_after`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from random import Random
from typing import Final

from supvisors.domain.rules import MOVE_AFTER_S, ProcessRule
from tests.support.checker.history import application_of
from tests.support.sim.workload import Workload

#: None stands for `never`. The short waits end during the faults of a seed.
_WAITS_S: Final = (0, 15, 15, 60, 60, MOVE_AFTER_S, MOVE_AFTER_S, None)
#: The share of the applications without `failover` that set the option.
_CLASSIC_SHARE: Final = 0.5


def with_move_after(workload: Workload, rng: Random) -> Workload:
    """Return a workload in which each application has a wait."""
    waits_s: dict[str, int | None] = dict.fromkeys(workload.application_rules, 0)
    for name, rule in workload.application_rules.items():
        if rule.failover or rng.random() < _CLASSIC_SHARE:
            waits_s[name] = rng.choice(_WAITS_S)

    def with_waits(rules: Mapping[str, ProcessRule]) -> dict[str, ProcessRule]:
        return {
            name: replace(rule, move_after=waits_s[application_of(name)])
            for name, rule in rules.items()
        }

    return replace(
        workload,
        process_rules=with_waits(workload.process_rules),
        edited_rules=with_waits(workload.edited_rules),
        application_rules={
            name: replace(rule, move_after=waits_s[name])
            for name, rule in workload.application_rules.items()
        },
    )
