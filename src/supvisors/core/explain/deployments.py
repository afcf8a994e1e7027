"""Describes deployments to operators. Every text is derived from their records alone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.deployment.machine import UNDER_TEST, Progress
from supvisors.core.protocol.records import Deployment
from supvisors.domain.deployments import DeploymentState, StepState
from supvisors.domain.notice import Notice

#: A text names at most this many hosts or groups.
_NAMES_MAX: Final = 5
_CANCEL: Final = "revert it with 'supvisors cluster update --cancel'"


def summary(progress: Progress) -> str:
    """Return one sentence about a deployment, without a full stop and in lower case.

    An example is "update 14 of shop failed on alpha (shop:web failed to start) and was reverted".
    """
    deployment = progress.deployment
    subject = f"update {deployment.number}"
    if deployment.groups:
        subject += f" of {_names(deployment.groups)}"

    match deployment.state:
        case DeploymentState.RUNNING | DeploymentState.CONFIRMING:
            return f"{subject} is running: {_progress(progress)}"
        case DeploymentState.SUCCEEDED:
            skipped = [step.host for step in progress.in_state(StepState.SKIPPED)]
            return f"{subject} succeeded" + (f" without {_names(skipped)}" if skipped else "")
        case DeploymentState.REVERTING:
            return f"{subject} {_failure(deployment)} and is being reverted"
        case DeploymentState.REVERTED:
            kept = [step.host for step in progress.in_state(StepState.IRREVERSIBLE)]
            exception = f", except on {_names(kept)}" if kept else ""
            return f"{subject} {_failure(deployment)} and was reverted{exception}"
        case DeploymentState.FAILED:
            return f"{subject} {_failure(deployment)} and was kept because of --no-revert"
        case DeploymentState.REPLACED:
            return f"{subject} was replaced by update {deployment.number + 1}"


def _failure(deployment: Deployment) -> str:
    if deployment.is_cancelled:
        return "was cancelled"
    where = f" on {deployment.failed_on}" if deployment.failed_on else ""
    return f"failed{where} ({deployment.reason})"


def _progress(progress: Progress) -> str:
    passed = progress.in_state(StepState.PASSED, StepState.CONFIRMED)
    total = len(progress.steps) - len(progress.in_state(StepState.UNCHANGED))
    text = f"{len(passed)} of {total} {'host' if total == 1 else 'hosts'} updated"

    if waiting := [step for step in progress.in_state(*UNDER_TEST) if step.detail]:
        return f"{text}, {waiting[0].host} is waiting for {waiting[0].detail}"
    if progress.deployment.waiting_for:
        return f"{text}, waiting for {progress.deployment.waiting_for}"
    return text


def deployment_warnings(deployments: Sequence[Progress]) -> Iterator[Notice]:
    """Yield at most one warning for each deployment, for as long as it needs an operator."""
    for progress in deployments:
        deployment = progress.deployment
        item = str(deployment.number)

        if deployment.is_overdue:
            title = f"{summary(progress)}, although its --timeout has expired"
            yield Notice("update_overdue", title, f"let it continue, or {_CANCEL}", item)
        elif deployment.state is DeploymentState.REVERTING:
            yield Notice("update_failed", summary(progress), item=item)
        elif deployment.state in (DeploymentState.REVERTED, DeploymentState.FAILED):
            yield from _failure_warning(progress)


def _failure_warning(progress: Progress) -> Iterator[Notice]:
    hosts = [step.host for step in progress.steps.values() if not step.is_closed]
    if not hosts:
        return

    title = f"{summary(progress)}. The files on {_names(hosts)} may still have that release"
    if progress.deployment.state is DeploymentState.REVERTED:
        title += ", which a restart of supervisord would load"
    hint = "restore or correct the files, and then run 'supvisors cluster update'"
    yield Notice("update_failed", title, hint, str(progress.deployment.number))


def _names(names: Sequence[str]) -> str:
    more = len(names) - _NAMES_MAX
    return ", ".join(names[:_NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
