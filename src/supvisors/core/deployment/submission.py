"""Decides what a new `cluster update` means for the earlier deployments, and builds its records."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from supvisors.core.deployment.machine import DeploymentRecords
from supvisors.core.protocol.records import DefinitionChange, HostStep
from supvisors.domain.deployments import DeploymentState, Relation, StepState
from supvisors.domain.immutable import replace


def relation_to(latest: DeploymentRecords | None, submitted: Iterable[HostStep]) -> Relation:
    """Return how a command relates to the latest deployment, given what its hosts have read."""
    if latest is None or latest.deployment.state.has_ended:
        return Relation.FOLLOWS

    if all(_is_part_of(latest, step) for step in submitted):
        return Relation.ATTACHES

    deployment = latest.deployment
    if deployment.state is DeploymentState.REVERTING:
        return Relation.REPLACES
    if deployment.waiting_for or latest.in_state(StepState.LOADING, StepState.STARTING):
        return Relation.REPLACES
    return Relation.CONFLICTS


def _is_part_of(progress: DeploymentRecords, submitted: HostStep) -> bool:
    known = progress.steps.get(submitted.host)
    if known is None:
        return not submitted.changes
    return known.files == submitted.files


def continued(
    submitted: HostStep,
    earlier: HostStep,
    loaded_digests: Mapping[str, str],
    *,
    is_replacement: bool,
) -> HostStep:
    """Return a host's step, with what an earlier deployment has left untested there.

    Args:
        earlier: its step in that deployment, which is not closed.
        loaded_digests: those of the definitions that the host has now, by group.
        is_replacement: that deployment has not ended, so the host may be about to revert.
    """
    changes = {each.group: each for each in submitted.changes}
    has_release = False

    for change in earlier.changes:
        loaded = loaded_digests.get(change.group, "")
        if loaded != change.new and not is_replacement:
            continue

        # As after `--no-revert`, or after a reboot that has loaded the failed release.
        has_release = True
        new = changes[change.group].new if change.group in changes else loaded
        changes[change.group] = DefinitionChange(change.group, change.old, new)

    if not has_release:
        return submitted

    # What the failed release has broken is no excuse for its repair.
    return replace(submitted, changes=tuple(changes.values()), were_failing=earlier.were_failing)


def groups_of(steps: Sequence[HostStep]) -> set[str]:
    """Return the groups that some host changes."""
    return {change.group for step in steps for change in step.changes}
