"""Explains the status of a program to operators. No decision depends on these texts."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from supvisors.core.explain import stays
from supvisors.core.explain.cause_texts import describe, details
from supvisors.core.explain.check_texts import awaited_check, health_reason, missed_readiness
from supvisors.core.explain.host_texts import (
    HOSTS_MAX,
    broken_link,
    failed_hosts_of,
    is_allowed,
    no_host,
    no_local_host,
    shared_machine,
    start_error,
    start_errors,
)
from supvisors.core.explain.status_texts import templates
from supvisors.core.protocol.records import RESTART_INTERVAL_S, RunRecord
from supvisors.core.reconciler.model import (
    Cluster,
    HostState,
    PermitWait,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.runs import fenced_s
from supvisors.core.state.process import Process
from supvisors.domain.model import HealthState
from supvisors.domain.permits import Fencing
from supvisors.domain.rules import ConciliationStrategy, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import Phase, Run, StartMode

_DEFAULT_RULE: Final = ProcessRule()

#: The explanation of each strategy for a failed program, unless it acts on the whole cluster.
_POLICIES: Final[Mapping[RunningFailureStrategy, str]] = {
    RunningFailureStrategy.CONTINUE: "it has no failover rule",
    RunningFailureStrategy.RESTART_PROCESS: "its failover rule does not apply to this failure",
    RunningFailureStrategy.STOP_APPLICATION: "a failure stops its application",
    RunningFailureStrategy.RESTART_APPLICATION: "its programs fail over together",
}

#: The reasons that `failure_policy` explains.
_BY_POLICY: Final = (
    Reason.CRASHED,
    Reason.HOST_LOST,
    Reason.HOST_SHUT_DOWN,
    Reason.APPLICATION_RESTARTS,
)
WITHOUT_HOST: Final = frozenset({Reason.HOST_LOST, Reason.HOST_SHUT_DOWN, Reason.NO_HOST_FITS})
_MAY_STILL_RUN: Final = "it is not started elsewhere, because it may still run on {host}"
_AFTER_PAUSE: Final = " after its pause, or after a shutdown of the other hosts"
_FEW_DIRECTORS: Final = ", and an automatic failover needs three directors or self_fence = 0"
_UNTIL_SUSPENDED: Final = "it can start elsewhere when the copy on {subject} must be suspended"
_UNTIL_RECONNECTED: Final = (
    "it waits up to 35 s for {subject}, because the network has only just returned"
)
_FENCED: Final = "self_fence stopped it when {subject} lost contact, and it is not moved {policy}"
_EXCLUDED: Final = "its rule does not allow it on {subject}"
_ENDED: Final = "it exited or was stopped on {host}, and no rule starts it again"
_NOT_STARTED: Final = "it does not start on {host}{error}"


def explain(cluster: Cluster, outcome: SlotOutcome, blocker: str = "") -> str:
    """Return a phrase that explains to operators why a program is in its current state.

    The phrase refers to the program as "it".

    Args:
        blocker: for a blocked slot, the result of `describe_blocker` if the caller has it. For
            an unmet entry of `requires`, a phrase for its state.
    """
    slot = outcome.slot
    status = outcome.status
    reported = slot.reported(slot.run) if slot.run is not None else None
    fenced_run = next((each for each in slot.live_runs if each.self_fence_s), None)

    text = _explanation_template(cluster, outcome).format(
        subject=status.subject,
        host=last_host(outcome),
        cause=describe(status.cause, slot.namespec),
        policy=failure_policy(slot, status.reason),
        last_failure=last_failure(outcome),
        next_attempt=_next_attempt(cluster, status),
        restart_limit=slot.rule.restart_limit,
        not_automatic=_why_not_automatic(slot.rule),
        no_host=_why_unplaced(cluster, outcome),
        error=start_error(slot, last_host(outcome)),
        failures=start_errors(slot, failed_hosts_of(outcome)[:HOSTS_MAX]),
        countdown=_fence_countdown(cluster, fenced_run) if fenced_run is not None else "",
        blocker=blocker or "required and is not running",
        entry=blocker or "is not ready",
        missed=missed_readiness(slot.rule, reported),
        until=_until(slot),
    )

    # These clauses can apply in any state, and are empty otherwise.
    text = text.removesuffix(" ()") + _caveat(cluster, outcome)
    text += _health_restarts(outcome) + _rule_not_in_effect(slot) + _stall(cluster, slot)
    link = broken_link_of(cluster, outcome)
    return stays.with_outlook(f"{text}; {link}" if link else text, cluster, outcome)


def _explanation_template(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return the text for a status, or a more precise one if the slot's records allow that."""
    slot = outcome.slot
    reason = outcome.status.reason
    run = slot.run

    if reason in WITHOUT_HOST and slot.awaits_confirmation:
        has_few_directors = cluster.fencing is Fencing.CONFIRMATION and slot.rule.suspends
        return _MAY_STILL_RUN + (_FEW_DIRECTORS if has_few_directors else _AFTER_PAUSE)
    if reason is Reason.HOST_LOST and run is not None and run.phase is Phase.FENCED:
        return _FENCED
    if reason is Reason.FENCING and awaits_reconnection(cluster, outcome):
        return _UNTIL_RECONNECTED
    if reason is Reason.FENCING and slot.rule.suspends:
        return _UNTIL_SUSPENDED
    if reason is Reason.NOT_REQUESTED and run is not None:
        return _NOT_STARTED if run.phase is Phase.START_FAILED else _ENDED
    if reason is Reason.RUNNING_JOB and slot.rule.schedule:
        return "it finishes its run on {host} ({cause})"
    if is_excluded(cluster, outcome):
        return _EXCLUDED
    if reason is Reason.PROGRAM_REMOVED and slot.is_omitted:
        return "its application is on {subject}, which does not define this program"
    return templates(outcome.status)[0]


def _next_attempt(cluster: Cluster, status: Status) -> str:
    if not status.deadline_s or status.deadline_s <= cluster.now_s:
        return "now"
    return f"in {math.ceil(status.deadline_s - cluster.now_s)} s"


def awaits_reconnection(cluster: Cluster, outcome: SlotOutcome) -> bool:
    """Return whether a program waits for its host after an outage of the whole network."""
    permit = cluster.host(outcome.status.subject).permit
    return permit is not None and permit.wait is PermitWait.RECONNECTION


def _fence_countdown(cluster: Cluster, run: RunRecord) -> str:
    deadline_s = fenced_s(cluster, run)
    return f" in about {max(1.0, deadline_s - cluster.now_s):.0f} s," if deadline_s else ""


def _why_unplaced(cluster: Cluster, outcome: SlotOutcome) -> str:
    status = outcome.status
    if status.reason is not Reason.NO_HOST_FITS:
        return ""
    if status.subject:
        return no_local_host(cluster, outcome.slot, status.subject, status.cause)
    return no_host(cluster, outcome.slot, failed_hosts_of(outcome))


def last_failure(outcome: SlotOutcome) -> str:
    """Return a phrase for the latest failure of a program that has failed repeatedly."""
    slot = outcome.slot
    run = slot.run
    if run is None or outcome.status.state is not State.FAILED:
        return ""
    if run.phase is Phase.START_FAILED:
        hosts = failed_hosts_of(outcome) or (run.address,)
        return f"it does not start on {start_errors(slot, hosts[-HOSTS_MAX:])}"
    if not run.is_alive:
        return f"it has failed on {run.address}{start_error(slot, run.address)}"
    host = next((each for each in (run.address, *slot.reports) if start_error(slot, each)), "")
    return f"it has failed on {host}{start_error(slot, host)}" if host else "it keeps failing"


def last_error(slot: Slot) -> str:
    """Return a program's error on its last host or else on another, in parentheses, or ''."""
    hosts = (slot.run.address, *sorted(slot.reports)) if slot.run is not None else ()
    return next(filter(None, (start_error(slot, host) for host in hosts)), "")


def _until(slot: Slot) -> str:
    if slot.rule.wait_exit:
        return ", and must exit first because wait_exit is set"
    check = awaited_check(slot)
    return f", and waits for {check}" if check else ""


def broken_link_of(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return `broken_link` for the hosts that a program runs on or waits for."""
    hosts = (run.address for run in outcome.slot.live_runs)
    is_awaited = outcome.status.reason is Reason.HOST_UNREACHABLE
    return broken_link(cluster, [outcome.status.subject] if is_awaited else hosts)


def _stall(cluster: Cluster, slot: Slot) -> str:
    hosts = sorted({run.address for run in slot.live_runs if cluster.host(run.address).is_stalled})
    return "".join(f"; the supervisord on {host} does not respond" for host in hosts)


def _caveat(cluster: Cluster, outcome: SlotOutcome) -> str:
    """Return a clause if a program that has started has a problem, or ''."""
    if duplicates := duplicate_hosts(outcome):
        strategy = cluster.conciliation_strategy
        text = f", and also runs on {', '.join(duplicates)}, although its rule allows only one copy"
        if strategy is ConciliationStrategy.USER:
            text += "; no copy is stopped because conciliation_strategy is USER"
        elif strategy is None:
            text += "; no copy is stopped because conciliation_strategy is not set"
        return text
    is_running = outcome.status.state is State.READY and outcome.slot.live_runs
    if is_running and cluster.host(last_host(outcome)).state is HostState.UNREACHABLE:
        return ", but that host does not report, so this is the last known state"
    if run := unready_run(outcome):
        return f", but is now {run.health.name}{health_reason(run)}"
    return f", but {shared}" if (shared := shared_machine(cluster, outcome.slot)) else ""


def _health_restarts(outcome: SlotOutcome) -> str:
    """Return a clause if health checks have restarted a started program on its host, or ''."""
    run = _started_run(outcome)
    if run is None or not run.health_restarts:
        return ""
    times = "once" if run.health_restarts == 1 else f"{run.health_restarts} times"
    return f", and its health checks have restarted it {times} on {last_host(outcome)}"


def _started_run(outcome: SlotOutcome) -> Run | None:
    """Return the report of a program whose start is over."""
    slot = outcome.slot
    is_started = outcome.status.state is State.READY
    return slot.reported(slot.run) if is_started and slot.run is not None else None


def unready_run(outcome: SlotOutcome) -> Run | None:
    """Return the report of a program whose start is over, if its current process is not READY."""
    run = _started_run(outcome)
    return run if run and run.health not in (HealthState.NONE, HealthState.READY) else None


def duplicate_hosts(outcome: SlotOutcome) -> list[str]:
    """Return the hosts of a ready program's extra copies, except copies that are being stopped."""
    runs = outcome.slot.live_runs if outcome.status.state is State.READY else []
    hosts = [run.address for run in runs if run.is_active]
    return hosts[1:]


def _rule_not_in_effect(slot: Slot) -> str:
    if slot.has_outdated_self_fence:
        return f"; it does not have its new self_fence of {slot.wanted_self_fence_s} s yet"
    if slot.desired.is_paused and slot.active_run is not None:
        return "; its application is paused, so it does not fail over"
    return ""


def is_excluded(cluster: Cluster, outcome: SlotOutcome) -> bool:
    """Return whether a program is absent because its rule does not allow its last host."""
    status = outcome.status
    is_absent = status.reason is Reason.PROGRAM_REMOVED
    return is_absent and not is_allowed(cluster, outcome.slot, status.subject)


def last_host(outcome: SlotOutcome) -> str:
    """Return the host of the assigned run, or else that of the replica."""
    run = outcome.slot.run
    return run.address if run is not None else outcome.slot.replica


def status_details(outcome: SlotOutcome, subject: Process | None = None) -> str:
    """Return the option or strategy behind a program's status, or ''.

    Args:
        subject: the process that the status refers to, if any.
    """
    status = outcome.status
    slot = outcome.slot
    if status.reason is Reason.HALTED:
        return details(status.cause)
    if status.state is State.BLOCKED and status.reason is not Reason.REQUIREMENT and subject:
        return _option("starting_failure_strategy", subject.rule)
    option = _failure_policy(slot, status.reason)[1] if status.reason in _BY_POLICY else ""
    return _option(option, slot.rule) if option else ""


def _option(name: str, rule: ProcessRule) -> str:
    value = getattr(rule, name)
    default = " (the default)" if value is getattr(_DEFAULT_RULE, name) else ""
    return f"{name} is {value.name}{default}"


def failure_policy(slot: Slot, reason: Reason) -> str:
    """Return a "because ..." phrase for what follows a failure."""
    return _failure_policy(slot, reason)[0]


def _failure_policy(slot: Slot, reason: Reason) -> tuple[str, str]:
    """Return the phrase of `failure_policy`, and the name of the option that decides, if any."""
    if slot.desired.is_paused:
        return "because its application is paused", ""

    rule = slot.rule
    if rule.start_mode is StartMode.BY_COMMAND:
        return "because it has autostart = false", ""
    if (rule.is_service or rule.wait_exit) and reason is Reason.HOST_SHUT_DOWN:
        return "because no other host can run it", ""
    if slot.is_exit_final:
        return "because it has autorestart = false", ""
    if rule.is_service and reason is Reason.CRASHED:
        return "because it never became ready", "starting_failure_strategy"
    if rule.wait_exit:
        return "because wait_exit is set", ""
    strategy = rule.running_failure_strategy
    text = _POLICIES.get(strategy, "its rule acts only on a crash on a host that the rule allows")
    if strategy is RunningFailureStrategy.RESTART:
        text += f", and restarts the cluster at most once in {RESTART_INTERVAL_S // 60} minutes"
    return f"because {text}", "running_failure_strategy"


def _why_not_automatic(rule: ProcessRule) -> str:
    if rule.start_mode is StartMode.BY_COMMAND:
        return "it has autostart = false"
    if rule.start_mode is StartMode.SCHEDULED:
        return "its section has a schedule that is not in use; see 'supvisors cluster update'"
    if rule.start_sequence > 0:
        return "the start_sequence of its application is 0 (the default)"
    default = " (the default)" if rule.start_sequence == 0 else ""
    return f"its start_sequence is {rule.start_sequence}{default}"
