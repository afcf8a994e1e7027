"""Describes the readiness check that a program waits for, or has missed."""

from __future__ import annotations

from supvisors.core.reconciler.model import Slot
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import Run, describe_check


def readiness_check(rule: ProcessRule) -> str:
    """Return a phrase that names the readiness check of a program."""
    check = rule.readiness
    named = f" {describe_check(check.kind, check.target)}" if check is not None else ""
    return f"its readiness check{named}"


def missed_readiness(rule: ProcessRule, run: Run | None) -> str:
    """Return a phrase for a readiness check that did not pass in time, with its last failure."""
    if run is not None and run.health_reason:  # which names the check
        return run.health_reason
    limit = f"within {rule.readiness.within_s} s" if rule.readiness is not None else "in time"
    return f"{readiness_check(rule)} did not pass {limit}"


def awaited_check(slot: Slot) -> str:
    """Return the readiness check that a start waits for, with its last failure, or ''."""
    run = slot.run
    if run is None or slot.rule.readiness is None or slot.rule.wait_exit:
        return ""
    failure = health_reason(slot.reported(run))
    return f"its check{failure}" if failure else readiness_check(slot.rule)


def health_reason(run: Run | None) -> str:
    """Return why the last check of a run has failed, in parentheses, or ''."""
    return f" ({run.health_reason})" if run is not None and run.health_reason else ""
