"""The state machine of a deployment, as pure functions of its records and the hosts' reports.

    RUNNING ──▶ CONFIRMING ──▶ SUCCEEDED
       │             │
       ├─────────────┴──▶ REVERTING ──▶ REVERTED
       └──▶ FAILED (with --no-revert)

`advance` returns the next records, and `action_for` the command that a committed record implies.
Neither remembers anything, so a new master continues a deployment by asking the hosts again.

A *batch* is a set of hosts that load the release side by side. A host is *idle* if loading the
release stops nothing there, and starts no replica.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass, field
from typing import Final

from supvisors.core.protocol.records import NAMES_STORED_MAX, Deployment, HostStep
from supvisors.domain.deployments import DeploymentState, StepAction, StepReport, StepState
from supvisors.domain.immutable import replace

#: How long a program may be down after the last host. This exceeds the longest back-off.
DOWN_TIMEOUT_S: Final = 35

#: The states through which a host passes. The record of a step goes back in this list only if
#: the host was skipped, or has refused to load.
_FORWARD: Final = (
    StepState.PENDING,
    StepState.LOADING,
    StepState.STARTING,
    StepState.TESTING,
    StepState.PASSED,
    StepState.CONFIRMED,
)
UNDER_TEST: Final = frozenset({StepState.LOADING, StepState.STARTING, StepState.TESTING})
_HAS_PASSED: Final = frozenset({StepState.PASSED, StepState.CONFIRMED})
#: The states of a host that may have the release's definitions.
_HAS_RELEASE: Final = UNDER_TEST | _HAS_PASSED | {StepState.FAILED}
_NOT_SERVING: Final = frozenset({StepState.LOADING, StepState.STARTING, StepState.FAILED})


@dataclass(frozen=True, slots=True)
class Observation:
    """What the master knows about a deployment, apart from its records.

    Attributes:
        reports: by host, the latest response to the action that its step implies now.
        away: by host, why it cannot take part, such as "it is down".
        replicating: the pending hosts on which a program that the release adds would start.
        preferred: the pending hosts that are the first choice of a new single-instance program.
        dependent: the pending hosts that restart or add a program which needs one that another
            pending host restarts.
        lacking_rules: the hosts that do not use the release's rules yet.
        with_release: the hosts that report the end of a failed deployment, and still have the
            release's definitions loaded.
        pending_start: a phrase such as "shop:web to start" while the master has yet to start a
            program of the changed groups, otherwise ''.
        unreachable_active_host: a phrase such as "a response from beta, which has shop:web" while a
            program of these groups stays on a host that is away but not lost, otherwise ''.
        down: describes a program that is down and was not before, or is ''. It belongs to these
            groups, or requires one of them.
        unchanged_s: for how long neither the deployment nor a step has changed its state.
    """

    reports: Mapping[str, StepReport] = field(default_factory=dict)
    away: Mapping[str, str] = field(default_factory=dict)
    replicating: Set[str] = frozenset()
    preferred: Set[str] = frozenset()
    dependent: Set[str] = frozenset()
    lacking_rules: Set[str] = frozenset()
    with_release: Set[str] = frozenset()
    pending_start: str = ""
    unreachable_active_host: str = ""
    down: str = ""
    unchanged_s: float = 0.0


@dataclass(frozen=True, slots=True)
class DeploymentRecords:
    """The records of one deployment. `steps` has them by host, in the order of the hosts."""

    deployment: Deployment
    steps: Mapping[str, HostStep]

    def in_state(self, *states: StepState) -> list[HostStep]:
        """Return the steps that are in one of these states."""
        return [step for step in self.steps.values() if step.state in states]

    def with_steps(self, changed: Iterable[HostStep]) -> DeploymentRecords:
        """Return the records after some steps have changed."""
        return DeploymentRecords(
            self.deployment, {**self.steps, **{step.host: step for step in changed}}
        )

    def with_deployment(self, deployment: Deployment) -> DeploymentRecords:
        return DeploymentRecords(deployment, self.steps)


def action_for(deployment: Deployment, step: HostStep) -> StepAction | None:
    """Return what a host must be asked to do, or None if it needs no command now."""
    state = deployment.state
    if step.is_closed:
        return None

    if state in (DeploymentState.SUCCEEDED, DeploymentState.FAILED):
        return StepAction.KEEP

    if state in (DeploymentState.RUNNING, DeploymentState.CONFIRMING):
        return _forward_action(state, step)

    # The replicas that have the release keep serving until it is their turn.
    if state is DeploymentState.REVERTING and step.state in _HAS_RELEASE:
        return None

    # This includes the hosts that had not begun, and those that were away during the reversal.
    return StepAction.REVERT


def _forward_action(state: DeploymentState, step: HostStep) -> StepAction | None:
    if step.state is StepState.SKIPPED and state is DeploymentState.CONFIRMING:
        return None
    if step.state in (StepState.PENDING, StepState.SKIPPED):
        return StepAction.PREPARE
    if state is DeploymentState.CONFIRMING:
        return StepAction.CONFIRM
    if step.state is StepState.LOADING and step.is_idle:
        return StepAction.LOAD_IF_IDLE
    return StepAction.LOAD


def advance(progress: DeploymentRecords, seen: Observation) -> DeploymentRecords:
    """Return the records of a deployment after the latest reports of its hosts."""
    state = progress.deployment.state
    if state is DeploymentState.REVERTING:
        return _advance_reversal(progress, seen)
    if state.has_ended:
        return _close_steps(progress, seen)

    open_steps = (step for step in progress.steps.values() if not step.is_closed)
    progress = progress.with_steps(_followed(step, seen) for step in open_steps)

    if failed := [step for step in progress.steps.values() if step.failure]:
        return fail(progress, failed[0].failure, host=failed[0].host)
    if state is DeploymentState.CONFIRMING:
        return _advance_confirmation(progress, seen)
    return _advance_rollout(progress, seen)


def fail(progress: DeploymentRecords, reason: str, *, host: str = "") -> DeploymentRecords:
    """Return the records with which a deployment begins its reversal, or ends without one."""
    deployment = replace(
        progress.deployment, reason=reason, failed_on=host, waiting_for="", is_overdue=False
    )

    # Nothing can be kept if no host has begun, but the rules must still be restored.
    if not deployment.reverts and progress.in_state(*_HAS_RELEASE):
        return progress.with_deployment(replace(deployment, state=DeploymentState.FAILED))
    return progress.with_deployment(replace(deployment, state=DeploymentState.REVERTING))


# --- the rollout -------------------------------------------------------------------------------


def _followed(step: HostStep, seen: Observation) -> HostStep:
    """Return a host's step after its latest report, while the deployment has not failed."""
    if step.host in seen.away:
        # A host that has confirmed the release keeps it.
        if step.state is StepState.CONFIRMED:
            return step
        skipped = replace(step, state=StepState.SKIPPED, detail=seen.away[step.host])

        # The release may have ended the host, as through an event listener that shuts supervisord
        # down when a program is FATAL. It would then end one host after the other.
        if step.state in UNDER_TEST and not step.is_idle:
            return replace(skipped, failure=f"the host was lost during the test: {skipped.detail}")
        return skipped

    report = seen.reports.get(step.host)
    if report is None:
        return step

    # Its files have changed since the preview, so it has loaded nothing.
    if report.failure and report.state is StepState.PENDING:
        return replace(step, state=StepState.PENDING, failure=report.failure, detail="")

    if report.failure or report.state not in _FORWARD:
        failure = report.failure or "the host has reverted the release"
        return replace(step, state=StepState.FAILED, failure=failure, detail="")

    # It has returned, or it has refused to load because it is no longer idle.
    if step.state is StepState.SKIPPED or report.state is StepState.PENDING:
        return replace(step, state=report.state, detail="", is_idle=False)

    state = max(step.state, report.state, key=_FORWARD.index)
    if state in _HAS_PASSED:
        return replace(step, state=state, detail="")

    # A new application has started on it, or another one has failed over to it.
    is_idle = step.is_idle and not report.waiting_for
    detail = report.waiting_for or seen.pending_start
    return replace(step, state=state, detail=detail, is_idle=is_idle)


def _advance_rollout(progress: DeploymentRecords, seen: Observation) -> DeploymentRecords:
    """Begin the next batch, once all hosts that have the release work."""
    begun = progress.in_state(*UNDER_TEST, *_HAS_PASSED)
    if unproven := [step for step in begun if not _is_passing(step, seen)]:
        return _wait_for_hosts(progress, unproven, seen)

    # After the loss of its host, the application fails over before a standby changes.
    # But the first host must not wait for a start that hangs, which the release may be repairing.
    pending = progress.in_state(StepState.PENDING)
    is_first_batch = bool(pending) and not begun and not progress.in_state(StepState.SKIPPED)
    if seen.pending_start and not is_first_batch:
        return _wait(progress, seen.pending_start, seen)

    # While the agent of the active host is down, its application does not fail over. The standbys
    # would pass without a test, although the release may have crashed on that host.
    if seen.unreachable_active_host:
        return _wait(progress, seen.unreachable_active_host, seen)

    if not pending:
        return _finish_rollout(progress, seen)

    if silent := [step.host for step in pending if step.host not in seen.reports]:
        return _wait(progress, f"a response from {silent[0]}", seen)
    if lacking_rules := [step.host for step in pending if step.host in seen.lacking_rules]:
        return _wait(progress, f"{lacking_rules[0]} to use the new rules", seen)

    # A run that outlasts the timeout must end the deployment before any host has stopped a program.
    # Later runs do not count here, or a cluster with many frequent jobs would never begin.
    if busy := [step for step in pending if seen.reports[step.host].has_earlier_run]:
        return _wait_for_job(progress, busy[0].host, seen)

    batch = _next_batch(pending, progress.deployment.at_a_time, seen)
    if all(seen.reports[step.host].running_jobs for step in batch):
        return _wait_for_job(progress, batch[0].host, seen)

    batch = [step for step in batch if not seen.reports[step.host].running_jobs]
    return _not_waiting(progress).with_steps(
        replace(step, state=StepState.LOADING, is_idle=_is_idle(step.host, seen)) for step in batch
    )


def _is_passing(step: HostStep, seen: Observation) -> bool:
    """Return whether a host passes now. A program may have started there since it first did."""
    report = seen.reports.get(step.host)
    return report is not None and report.state in _HAS_PASSED


def _is_idle(host: str, seen: Observation) -> bool:
    report = seen.reports[host]
    return not report.restarts and not report.is_active and host not in seen.replicating


def _next_batch(pending: list[HostStep], at_a_time: int, seen: Observation) -> list[HostStep]:
    """Return the pending hosts that load the release next."""

    def rank(step: HostStep) -> tuple[bool, ...]:
        report = seen.reports[step.host]
        may_rename = bool(report.stops and report.added)
        return (
            not (report.restarts or may_rename),
            # A store precedes its clients. A new worker that exits when the store restarts would
            # fail its test.
            step.host in seen.dependent,
            # The programs that follow a migration may run on other hosts.
            not report.has_init_jobs,
            # Any other host would start a renamed scheduler while the old one still runs here.
            not may_rename,
            # A failure on a broken host costs no copy that works.
            not report.failing,
            # The standbys can take over with the previous release for as long as possible.
            _is_idle(step.host, seen),
        )

    first_rank = min(map(rank, pending))
    equals = [step for step in pending if rank(step) == first_rank]
    reports = [seen.reports[step.host] for step in equals]

    # A new application starts as soon as any host has loaded it. The host that is first in its
    # `addresses` may have its data, so the others must not get ahead of that one.
    if _is_idle(equals[0].host, seen):
        return [step for step in equals if step.host in seen.preferred] or equals

    # No changed program works on these hosts, and the repair of one may depend on another.
    if all(report.failing and report.failing == report.restarts for report in reports):
        return equals
    return equals[:at_a_time]


def _finish_rollout(progress: DeploymentRecords, seen: Observation) -> DeploymentRecords:
    deployment = progress.deployment

    # Only now must everything run, because a new program may need one that a later host adds.
    if seen.down:
        if seen.unchanged_s > min(deployment.timeout_s, DOWN_TIMEOUT_S):
            return fail(progress, seen.down)
        return _wait(progress, "the applications to recover", seen)

    # The host of a program that still fails may be lost before it confirms the release.
    confirming = replace(
        _not_waiting(progress).deployment,
        state=DeploymentState.CONFIRMING,
        still_failing=_still_failing(deployment, seen.reports.values()),
    )
    return progress.with_deployment(confirming)


def _still_failing(deployment: Deployment, reports: Iterable[StepReport]) -> tuple[str, ...]:
    """Return the failing programs in a record and in these reports, at most `NAMES_STORED_MAX`."""
    names = set(deployment.still_failing)
    for report in reports:
        names.update(report.still_failing)
    return tuple(sorted(names)[:NAMES_STORED_MAX])


def _advance_confirmation(progress: DeploymentRecords, seen: Observation) -> DeploymentRecords:
    """End the deployment once no host can revert by itself any more."""
    if unconfirmed := progress.in_state(*UNDER_TEST, StepState.PASSED):
        return _wait_for_hosts(progress, unconfirmed, seen)

    # A new master has yet to ask what they have tested.
    confirmed = progress.in_state(StepState.CONFIRMED)
    if any(step.host not in seen.reports and step.host not in seen.away for step in confirmed):
        return progress

    # All of its hosts were lost.
    if not confirmed and (skipped := progress.in_state(StepState.SKIPPED)):
        reason = f"no updated host is left; {skipped[0].host} was skipped: {skipped[0].detail}"
        return fail(progress, reason)

    reports = [seen.reports[step.host] for step in confirmed if step.host in seen.reports]
    tested = {name for report in reports for name in report.tested}
    untested = {name for report in reports for name in report.untested} - tested
    unchecked = {name for report in reports for name in report.unchecked}

    deployment = replace(
        _not_waiting(progress).deployment,
        state=DeploymentState.SUCCEEDED,
        untested=tuple(sorted(untested)[:NAMES_STORED_MAX]),
        unchecked=tuple(sorted(unchecked)[:NAMES_STORED_MAX]),
        still_failing=_still_failing(progress.deployment, reports),
    )
    closed = (replace(step, is_closed=True) for step in confirmed)
    return progress.with_deployment(deployment).with_steps(closed)


# --- waiting -----------------------------------------------------------------------------------


def _is_late(deployment: Deployment, seen: Observation) -> bool:
    return seen.unchanged_s > deployment.timeout_s + deployment.healthy_time_s


def _timeout_text(waiting_for: str) -> str:
    return f"the timeout expired while waiting for {waiting_for}"


def _not_waiting(progress: DeploymentRecords) -> DeploymentRecords:
    return progress.with_deployment(replace(progress.deployment, waiting_for="", is_overdue=False))


def _wait(progress: DeploymentRecords, waiting_for: str, seen: Observation) -> DeploymentRecords:
    """Wait between two batches, or fail if that has taken too long."""
    deployment = progress.deployment
    if _is_late(deployment, seen):
        return fail(progress, _timeout_text(waiting_for))

    # The short pauses of a healthy rollout are not worth a write for each batch.
    if seen.unchanged_s < 1:
        return progress
    return progress.with_deployment(replace(deployment, waiting_for=waiting_for))


def _wait_for_job(progress: DeploymentRecords, host: str, seen: Observation) -> DeploymentRecords:
    """Wait until a scheduled job has finished its run, or fail if that has taken too long."""
    job = min(seen.reports[host].running_jobs, default="")
    return _wait(progress, f"the scheduled job {job} to finish its run on {host}", seen)


def _wait_for_hosts(
    progress: DeploymentRecords, steps: list[HostStep], seen: Observation
) -> DeploymentRecords:
    """Wait until some hosts pass, or fail if that has taken too long."""
    deployment = progress.deployment
    if not _is_late(deployment, seen):
        return _not_waiting(progress)

    # A reversal would kill a long migration, and would not shorten a slow stop.
    if _has_slow_host(steps, seen):
        return progress.with_deployment(replace(deployment, is_overdue=True))

    # The slow part has just ended. The caller restarts the timeout when this flag is cleared.
    if deployment.is_overdue:
        return _not_waiting(progress)

    step = steps[0]
    report = seen.reports.get(step.host)
    waiting_for = (report and report.waiting_for) or seen.pending_start or "a response"
    failure = _timeout_text(waiting_for)
    failed = replace(step, state=StepState.FAILED, failure=failure, detail="")
    return fail(progress.with_steps([failed]), failure, host=step.host)


def _has_slow_host(steps: Iterable[HostStep], seen: Observation) -> bool:
    reports = (seen.reports.get(step.host) for step in steps)
    return any(report is not None and report.is_slow for report in reports)


# --- the reversal ------------------------------------------------------------------------------


def _advance_reversal(progress: DeploymentRecords, seen: Observation) -> DeploymentRecords:
    """Revert the hosts in turn, so that the other replicas keep serving."""
    deployment = progress.deployment
    open_steps = [step for step in progress.steps.values() if not step.is_closed]
    progress = progress.with_steps(_followed_back(deployment, step, seen) for step in open_steps)

    # A host on which the release has failed or has yet to start serves no client, and a standby
    # must not take over with that release. Neither waits for its turn.
    waiting = progress.in_state(*_HAS_RELEASE)
    due = [step for step in waiting if step.state in _NOT_SERVING or step.is_idle]
    if not due and not progress.in_state(StepState.REVERTING):
        due = waiting[: deployment.at_a_time]
    progress = progress.with_steps(replace(each, state=StepState.REVERTING) for each in due)

    if progress.in_state(StepState.REVERTING):
        return progress
    return progress.with_deployment(replace(deployment, state=DeploymentState.REVERTED))


def _followed_back(deployment: Deployment, step: HostStep, seen: Observation) -> HostStep:
    """Return a host's step after its latest report, during the reversal."""
    if step.state not in (*_HAS_RELEASE, StepState.REVERTING):
        return step
    if step.host in seen.away:
        return replace(step, state=StepState.SKIPPED, detail=seen.away[step.host])

    report = seen.reports.get(step.host)
    if report is None or step.state is not StepState.REVERTING:
        return step
    if report.state is StepState.REVERTED and step.host in seen.with_release:
        detail = report.revert_failure or "its supervisord has loaded the files since"
        return replace(step, state=StepState.IRREVERSIBLE, detail=detail)
    if report.state is StepState.REVERTED:
        return replace(step, state=StepState.REVERTED, detail=report.revert_failure)

    # The other hosts must not keep the failed release because this one does not recover.
    waiting_for = report.waiting_for or seen.pending_start
    if _is_late(deployment, seen) and not report.is_slow:
        detail = _timeout_text(waiting_for or "the host")
        return replace(step, state=StepState.REVERTED, detail=detail)
    return replace(step, detail=waiting_for)


# --- after the end -----------------------------------------------------------------------------


def _close_steps(progress: DeploymentRecords, seen: Observation) -> DeploymentRecords:
    """Close the steps of the hosts that know the result, and have nothing left of a failure."""
    has_succeeded = progress.deployment.state is DeploymentState.SUCCEEDED
    is_kept = progress.deployment.state is DeploymentState.FAILED

    closed = []
    for host, report in seen.reports.items():
        is_restored = not report.has_other_files and host not in seen.with_release
        if has_succeeded or (is_restored and (is_kept or report.state is StepState.REVERTED)):
            closed.append(replace(progress.steps[host], is_closed=True))
    return progress.with_steps(closed)
