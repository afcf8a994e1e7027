"""Describes deployments to operators. Every text is derived from their records alone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.deployment.machine import UNDER_TEST, DeploymentRecords
from supvisors.core.outbox import Outbox
from supvisors.core.protocol.outputs import LogValue
from supvisors.core.protocol.records import Deployment
from supvisors.domain.deployments import DeploymentState, StepState
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import Notice

#: The status shows the result of the latest deployment for this long, even without a warning.
RESULT_SHOWN_S: Final = 600
#: A text names at most this many hosts or groups.
_NAMES_MAX: Final = 5
_OVERDUE_HINT: Final = (
    "let it continue, or revert it with 'supvisors cluster update --cancel', which also stops a "
    "running init job"
)


def summary(progress: DeploymentRecords) -> str:
    """Return one sentence about a deployment, without a full stop and in lower case.

    An example is "update 14 of shop failed on alpha (shop:web failed to start) and was reverted".
    """
    deployment = progress.deployment
    subject = _subject(deployment)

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
            return f"{subject} {_failure(deployment)} and was kept, as requested"
        case DeploymentState.REPLACED:
            end = f"was replaced by update {deployment.number + 1}"
            if deployment.reason:
                return f"{subject} {_failure(deployment)} and {end}"
            return f"{subject} {end}"


def _subject(deployment: Deployment) -> str:
    if deployment.groups:
        return f"update {deployment.number} of {_names(deployment.groups)}"
    return f"update {deployment.number}"


def _failure(deployment: Deployment) -> str:
    if deployment.is_cancelled:
        return "was cancelled"
    where = f" on {deployment.failed_on}" if deployment.failed_on else ""
    return f"failed{where} ({deployment.reason})"


def _progress(progress: DeploymentRecords) -> str:
    passed = progress.in_state(StepState.PASSED, StepState.CONFIRMED)
    total = len(progress.steps) - len(progress.in_state(StepState.UNCHANGED))
    text = f"{len(passed)} of {total} {'host' if total == 1 else 'hosts'} updated"

    if waiting := [step for step in progress.in_state(*UNDER_TEST) if step.detail]:
        return f"{text}, {waiting[0].host} is waiting for {waiting[0].detail}"
    if progress.deployment.waiting_for:
        return f"{text}, waiting for {progress.deployment.waiting_for}"
    return text


def deployment_warnings(deployments: Sequence[DeploymentRecords]) -> Iterator[Notice]:
    """Yield at most one warning for each deployment, for as long as it needs an operator."""
    yield from filter(None, map(warning_about, deployments))


def warning_about(progress: DeploymentRecords) -> Notice | None:
    """Return the warning about a deployment, which begins with its `summary`, or None."""
    deployment = progress.deployment
    item = str(deployment.number)

    if deployment.is_overdue:
        title = f"{summary(progress)}, although its timeout has expired"
        return Notice("update_overdue", title, _OVERDUE_HINT, item)
    if deployment.state is DeploymentState.REVERTING:
        return Notice("update_failed", summary(progress), item=item)
    if deployment.state in (DeploymentState.REVERTED, DeploymentState.FAILED):
        return _failure_warning(progress)
    return None


def _failure_warning(progress: DeploymentRecords) -> Notice | None:
    hosts = [step.host for step in progress.steps.values() if not step.is_closed]
    if not hosts:
        return None

    title = f"{summary(progress)}. The files on {_names(hosts)} may still have that release"
    if progress.deployment.state is DeploymentState.REVERTED:
        title += ", which a restart of supervisord would load"
    hint = "restore or correct the files, and then run 'supvisors cluster update'"
    return Notice("update_failed", title, hint, str(progress.deployment.number))


def current(deployments: Sequence[DeploymentRecords], now_s: float) -> Iterator[DeploymentRecords]:
    """Yield the deployments that the status shows, given the POSIX time."""
    for progress in deployments:
        deployment = progress.deployment
        is_recent = progress is deployments[-1] and now_s < deployment.ended_s + RESULT_SHOWN_S
        if not deployment.state.has_ended or is_recent or warning_about(progress):
            yield progress


def log_milestones(outbox: Outbox, progress: DeploymentRecords) -> None:
    """Pass the beginning of a deployment on to the history, and its result if it has one.

    Every director does so, also for the records that it loads at its start or receives after an
    absence. The history ignores the entries that it already has, so their texts must not change.
    """
    deployment = progress.deployment
    by = f" by {deployment.operator}" if deployment.operator else ""
    origin = f"requested{by} on {deployment.issued_at}"
    if deployment.changed_options:
        origin += f"; changes {_names(deployment.changed_options)}"

    text = f"{_subject(deployment)} began"
    outbox.note(
        "an update has begun",
        level="debug",
        code="update_began",
        unlogged=_history_facts(text, origin, deployment.began_s),
    )

    if not deployment.state.has_ended:
        return

    code = "update_ended"
    why = ""
    if deployment.is_cancelled:
        why = deployment.reason
    elif deployment.reason:
        code = "update_failed"
        why = deployment.reason
    elif deployment.still_failing:
        why = f"still failing: {_names(deployment.still_failing)}"

    facts = _history_facts(summary(progress), why, deployment.ended_s)
    outbox.note("an update has ended", level="debug", code=code, unlogged=facts)


def _history_facts(text: str, why: str, at_s: int) -> tuple[tuple[str, LogValue], ...]:
    return ("text", text[0].upper() + text[1:]), ("why", why), ("first_ms", 1000 * at_s)


def _names(names: Sequence[str]) -> str:
    return first_names(names, _NAMES_MAX)
