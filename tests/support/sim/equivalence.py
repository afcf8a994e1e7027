"""Checks that the control loop agrees with one call of `reconcile()` on all slots."""

from __future__ import annotations

from supvisors.core.control_loop.jobs import reconcile_with_jobs
from supvisors.core.reconciler.model import SlotOutcome
from supvisors.core.reconciler.move_after import has_waited
from tests.support.sim.host import Agent
from tests.support.sim.invariant import InvariantError


def is_reconciled(agent: Agent) -> bool:
    """Return whether an agent's outcomes are up to date; otherwise it is about to reconcile."""
    due_s = agent.core._orchestrator.due_s
    return not agent.core._batch and (due_s is None or due_s > agent.core._clock.now)


def check_equivalence(agent: Agent) -> None:
    """Raise `InvariantError` if a full evaluation would write or show anything else."""
    orchestrator = agent.core._orchestrator
    control_loop = orchestrator.control_loop
    cluster = orchestrator.slots.cluster(may_act=control_loop.may_act)
    for name in control_loop.applications:
        kept = list(control_loop.of_application(name))
        application = control_loop.application(name, (outcome.slot.key for outcome in kept))
        result = reconcile_with_jobs(cluster, application)
        differences = [
            f"{_summary(incremental)} instead of {_summary(plain)}"
            for incremental, plain in zip(kept, result.outcomes, strict=True)
            if (_summary(incremental) != _summary(plain) and _has_same_wait(incremental, plain))
            or (control_loop.may_act and incremental.slot.assignment != plain.slot.assignment)
        ]
        if result.record != application.record:
            differences.append(f"{application.record} instead of {result.record}")
        if differences:
            detail = f"{agent.host.address} has {'; '.join(differences)}"
            raise InvariantError("the incremental result equals a full evaluation", detail)


def _has_same_wait(first: SlotOutcome, second: SlotOutcome) -> bool:
    """Return whether two outcomes agree on whether `move_after` has passed.

    A follower only estimates the failing time until the master's entry arrives. The master's own
    assignments are compared in full.
    """
    return has_waited(first.slot) == has_waited(second.slot)


def _summary(outcome: SlotOutcome) -> tuple[str, str, str, str, tuple[str, ...]]:
    slot = outcome.slot
    actions = tuple(command.action for command in outcome.commands)
    return (
        slot.namespec,
        slot.replica,
        outcome.status.state.value,
        outcome.status.reason.value,
        actions,
    )
