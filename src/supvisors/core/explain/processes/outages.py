"""Diagnoses a process that runs nowhere."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from supvisors.core.explain import remedies, stays, texts
from supvisors.core.explain.processes.evidence import (
    QUIT_REASON,
    REPAIRS,
    Evidence,
    about,
    has_failure,
    keeps_failing,
)
from supvisors.core.findings import Finding, ProblemCause
from supvisors.core.reconciler.model import (
    FAILURES,
    IN_PROGRESS,
    RETRIES,
    Cluster,
    Reason,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.placement import is_removed
from supvisors.core.rulebook import is_automatic
from supvisors.core.state import history
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.view import Intent
from supvisors.domain.model import ApplicationState, ApplicationStatus, ProcessState
from supvisors.domain.notice import Notice, with_details
from supvisors.domain.runs import CauseCode


def outage(
    evidence: Evidence,
    cluster: Cluster,
    process: Process,
    outcomes: Sequence[SlotOutcome],
    held: Intent | None,
    application: ApplicationStatus | None,
) -> Finding | None:
    """Return the finding for a process that runs nowhere, or None if that is intended."""
    name = process.namespec
    warning = None
    needs_master = False
    is_running = application is not None and application.state is ApplicationState.RUNNING

    if not outcomes and held is None and _needs_replicas(evidence, process):
        reason = "no host that its rule allows has the program"
        warning = Notice(
            "no_allowed_host",
            f"{name} runs nowhere, because {reason}",
            f"see 'supvisors why {name}', and correct 'addresses' in the rules",
        )
    elif retried := [each for each in outcomes if each.status.reason in RETRIES]:
        reason = evidence.views.status(cluster, retried[0]).text
        warning = keeps_failing(cluster, retried[0])
    elif found := _down(evidence, cluster, process, outcomes, held, has_failure(application)):
        reason = found[0]
        needs_master = held is None and not _has_failed(process)
        why = with_details(reason, texts.status_details(outcomes[0]) if outcomes else "")
        warning = Notice("process_down", f"{name} is {evidence.state(process)}: {why}", found[1])

        # The problem is its lost host, whose own hint does not say that an operator must act.
        if any(each.slot.awaits_confirmation for each in outcomes):
            reason += f". To continue, {found[1]}"
    elif is_running and held is None and any(map(evidence.has_quit, outcomes)):
        reason = QUIT_REASON
        warning = Notice(
            "process_quit",
            f"{name} is {evidence.state(process)}: {reason}",
            f"run 'supvisors start {name}', and give it a health check so that such an exit "
            "counts as a failure. If it is a job, set wait_exit in its rule instead",
        )
    elif awaited := _awaited(process, outcomes):
        reason = evidence.views.status(cluster, awaited).text
    else:
        return None

    actions, obstacle = remedies.for_outage(cluster, process, outcomes, held)
    actions += stays.actions(cluster, next(iter(outcomes), None))
    reason += f"; it cannot be started now, because {obstacle}" if obstacle else ""
    last = process.newest.name if process.newest is not None else ""
    cause = ProblemCause.PROCESS_FAILED
    return about(process, cause, "is down", warning, reason, last, actions)._replace(
        impact=evidence.impact(process, application),
        is_down=True,
        blocked_by=_blocker(evidence, outcomes),
        needs_master=needs_master,
    )


def _blocker(evidence: Evidence, outcomes: Sequence[SlotOutcome]) -> str:
    """Return the process whose failure keeps these slots from starting, or ''."""
    for status in (each.status for each in outcomes):
        # An entry of `requires` can name a whole application.
        if status.state is State.BLOCKED and status.reason is Reason.REQUIREMENT:
            return min(evidence.views.unready_programs(status.subject), default="")
        if status.state is State.BLOCKED or status.reason is Reason.HALTED:
            return status.subject
    return ""


def _has_failed(process: Process) -> bool:
    status = process.status
    return status is not None and (status.state is ProcessState.FATAL or not status.expected_exit)


def _awaited(process: Process, outcomes: Sequence[SlotOutcome]) -> SlotOutcome | None:
    """Return the outcome of a process that has failed and is about to be started again.

    A program whose replicas have all gone with their hosts waits for those hosts instead.
    """
    for outcome in outcomes:
        status = outcome.status
        if status.state in IN_PROGRESS and status.cause.kind in REPAIRS:
            return outcome
    if process.forced and all(each.status.state is State.ABSENT for each in outcomes):
        return outcomes[0] if outcomes else None
    return None


def _needs_replicas(evidence: Evidence, process: Process) -> bool:
    """Return whether the rules start a program automatically on each allowed host."""
    is_started = is_automatic(evidence.processes.rule_of(process.group), process.rule)
    return is_started and not process.rule.single and evidence.views.is_current


def _down(
    evidence: Evidence,
    cluster: Cluster,
    process: Process,
    outcomes: Sequence[SlotOutcome],
    held: Intent | None,
    is_failing: bool,
) -> tuple[str, str] | None:
    """Return the reason and the fix if a process runs nowhere although it should.

    Args:
        held: the command that has stopped or disabled it.
        is_failing: its application runs, and has a failure.
    """
    name = process.namespec
    address = process.newest
    if address is None or process.status is None or evidence.is_in_progress(outcomes):
        return None

    fix = f"run 'supvisors start {name}' to start it, or 'supvisors why {name}' for details"
    share = process.counted
    is_needed = process.managed and is_failing and share is not None and share.is_major_failure

    # An operator's stop is a problem only if the running application requires the program.
    if held is not None:
        if held.wanted == "disabled":
            fix = f"run 'supvisors enable {name}', then 'supvisors start {name}'"
        return (f"{held.wanted} by an operator on {held.by}", fix) if is_needed else None

    # The outcomes lag behind the event of a stop, so they may not show yet that it is planned.
    is_stopped = process.status.state is ProcessState.STOPPED and evidence.views.is_current
    if is_stopped and any(each.slot.active_run for each in outcomes):
        is_needed = False

    # The master has a reason for leaving it down.
    if process.managed:
        unintended = _first_unintended(
            process, outcomes, is_needed=is_needed, is_failing=is_failing
        )
        if unintended is not None:
            reason, hint = _explain_down(evidence, cluster, process, address, unintended)
            return reason, hint or fix

    # Only its host's report, or the loss of that host, explains it.
    if process.status.state is ProcessState.FATAL:
        return process.decision or _why_fatal(process, address), fix
    return None


def _explain_down(
    evidence: Evidence, cluster: Cluster, process: Process, newest: Address, outcome: SlotOutcome
) -> tuple[str, str]:
    """Return why a slot is down, and a hint or ''. `newest` has the process's latest event."""
    if _shows_crash(process, outcome):
        reported = f"{history.why(process.infos[newest])}, on {newest.name}"
        policy = texts.failure_policy(outcome.slot, Reason.CRASHED)
        return f"{reported}, and is not restarted {policy}", ""

    status = evidence.views.status(cluster, outcome)
    return status.text, status.hint


def _first_unintended(
    process: Process, outcomes: Sequence[SlotOutcome], *, is_needed: bool, is_failing: bool
) -> SlotOutcome | None:
    """Return the first slot of a process that runs nowhere whose status deserves a warning.

    Args:
        is_needed: its application runs, and has a major failure because of this process.
        is_failing: its application runs, and has any failure.
    """
    # Hosts that its rule does not allow may still have it, so that it is still listed.
    if all(each.status.reason is Reason.PROGRAM_REMOVED for each in outcomes):
        return next(iter(outcomes), None)

    are_all_absent = all(each.status.state is State.ABSENT for each in outcomes)
    for outcome in outcomes:
        state = outcome.status.state

        # It has failed, or its start is due but cannot go ahead, as without a master.
        if state in FAILURES or state in (State.STARTABLE, State.WAITING):
            return outcome

        if is_needed and state is not State.ABSENT:
            return outcome
        if are_all_absent and _lacks_its_host(process, outcome):
            return outcome

        # It is part of the start sequence. Another program's failure has stopped it, or its
        # application has been started without it.
        reason = outcome.status.reason
        is_missed = reason is Reason.HALTED or (reason is Reason.NOT_REQUESTED and is_failing)
        if is_missed and process.rule.start_sequence > 0:
            return outcome
    return None


def _lacks_its_host(process: Process, replica: SlotOutcome) -> bool:
    """Return whether the absence of a replica explains why its process runs nowhere."""
    if replica.status.reason is Reason.HOST_DRAINED:
        return True

    # A process that is FATAL has a more precise explanation, such as the loss of the host.
    is_fatal = process.status is not None and process.status.state is ProcessState.FATAL
    return replica.status.reason is Reason.HOST_UNREACHABLE and not is_fatal


def _shows_crash(process: Process, outcome: SlotOutcome) -> bool:
    """Return whether a slot has crashed, and the process's latest event still describes that."""
    info = process.newest_info
    is_stopped = info is not None and info.state is ProcessState.STOPPED
    return outcome.status.reason is Reason.CRASHED and not is_stopped


def _why_fatal(process: Process, newest: Address) -> str:
    """Return why a process is FATAL. `newest` is the host of its latest event."""
    info = process.infos[newest]
    if (presumed := process.forced.get(newest)) is not None:
        if presumed.cause is CauseCode.CRASH:
            return f"{presumed.why or 'it has crashed'}, on {newest.name}"
        return f"its host {newest.name} was lost"
    if process.forced and info.state is not ProcessState.FATAL:
        return f"its host {min(process.forced).name} was lost"
    return f"{history.why(info)}, on {newest.name}"


def left_out(cluster: Cluster, process: Process, outcome: SlotOutcome) -> Iterator[Finding]:
    """Yield a warning if an application runs without a program that it may still need."""
    slot = outcome.slot
    if not slot.program and (process.forced or not is_removed(cluster, slot)):
        name = slot.namespec
        host = outcome.status.subject
        title = f"{name} does not run, because {host} does not define it"
        fix = f"add it on {host} or remove it on all hosts, and run 'supvisors cluster update'"
        yield Finding(Notice("program_not_defined", title, fix, host, f"process:{name}"))
