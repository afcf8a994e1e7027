"""Diagnoses the copies of a process that runs: too many, too few, misplaced or not stopping."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from supvisors.core.explain import host_texts, remedies
from supvisors.core.explain.processes.evidence import QUIT_REASON, Evidence, about, keeps_failing
from supvisors.core.explain.progress import is_missing_replica
from supvisors.core.findings import Finding, ProblemCause, action
from supvisors.core.reconciler.model import RETRIES, Cluster, Reason, SlotOutcome, State
from supvisors.core.state import history
from supvisors.core.state.process import Process
from supvisors.core.view import Intent
from supvisors.domain.model import AddressState, ProcessState
from supvisors.domain.name_lists import first_names
from supvisors.domain.notice import Notice, format_duration
from supvisors.domain.process_info import ProcessInfo

#: A warning names at most this many processes.
NAMES_MAX: Final = 5


def conflict(evidence: Evidence, cluster: Cluster, process: Process) -> Finding:
    """Return the finding that a process runs on more hosts than its rule allows."""
    awake = process.awake
    # in the order that conciliation uses
    oldest, *_, newest = sorted(awake, key=lambda a: (a.to_local_ms(process.infos[a].event_ns), a))
    age = format_duration(evidence.age_s(newest, process.infos[newest].event_ns))
    where = " and ".join(a.name for a in awake)

    warning = Notice(
        "conflict",
        f"{process.namespec} has been running on {where} for {age}, but its rule allows only "
        "one copy",
        f"run 'supvisors conciliate --keep HOST {process.namespec}' (the oldest copy is on "
        f"{oldest.name}), or see 'supvisors status --conflicts'",
    )
    reason = (
        f"its rule allows only one copy, but the oldest runs on {oldest.name}, and the "
        f"newest on {newest.name}, for {age}"
    )
    keep = remedies.for_conflict(cluster, process)
    return about(process, ProblemCause.CONFLICT, f"runs on {where}", warning, reason, "", keep)


def running(
    evidence: Evidence,
    cluster: Cluster,
    process: Process,
    outcomes: Sequence[SlotOutcome],
    *,
    is_held: bool,
) -> Iterator[Finding]:
    """Yield findings about a process that runs: overdue stops, misplaced or missing copies."""
    name = process.namespec
    for outcome in outcomes:
        if process.managed:
            yield from _misplaced(cluster, outcome)

        if outcome.status.reason is Reason.STOP_OVERDUE:
            status = evidence.views.status(cluster, outcome)
            warning = Notice(
                "stop_overdue",
                f"{name} is {evidence.state(process)}: {status.text}",
                status.hint,
                outcome.slot.replica,
            )
            cause = ProblemCause.STOP_OVERDUE
            where = outcome.status.subject
            yield about(process, cause, "does not stop", warning, status.text, where)

    if not is_held and not (process.managed and process.rule.single):
        yield from _missing_copies(evidence, cluster, process, outcomes)


def _missing_copies(
    evidence: Evidence, cluster: Cluster, process: Process, outcomes: Sequence[SlotOutcome]
) -> Iterator[Finding]:
    """Yield a finding for each host on which a copy has failed, or should run and does not."""
    name = process.namespec
    by_host = {outcome.slot.replica: outcome for outcome in outcomes}
    retried = {host: each for host, each in by_host.items() if each.status.reason in RETRIES}

    for where, outcome in retried.items():
        warning = keeps_failing(cluster, outcome)
        reason = evidence.views.status(cluster, outcome).text
        actions = remedies.for_copy(cluster, process, where, outcome)
        cause = ProblemCause.PROCESS_FAILED
        yield about(process, cause, "is down", warning, reason, where, actions)

    for address in evidence.addresses.of(process.absent - evidence.addresses.set_of(retried)):
        info = process.infos[address]
        where = address.name
        replica = by_host.get(where)
        is_stopped = process.managed and replica is not None and _is_left_stopped(replica)
        if address.state is not AddressState.RUNNING or is_stopped:
            continue

        fix = f"to start it, run 'supvisors start {name} --host {where}'"
        if info.state is ProcessState.FATAL or (process.managed and _has_crashed(info)):
            since = format_duration(evidence.age_s(address, info.event_ns))
            state = f"{info.state.name} on {where} for {since}"
            reason = history.why(info)
            warning = Notice("copy_failed", f"{name} is {state}: {reason}", fix, where)
        elif replica is not None and _is_lacking(evidence, cluster, replica):
            status = evidence.views.status(cluster, replica)
            reason = QUIT_REASON if evidence.has_quit(replica) else status.text
            warning = Notice(
                "copy_missing",
                f"{name} is not running on {where}, although its rule requires a copy there: "
                f"{reason}",
                fix,
                where,
            )
        else:
            continue

        actions = remedies.for_copy(cluster, process, where, replica)
        cause = ProblemCause.PROCESS_FAILED
        yield about(process, cause, "is down", warning, reason, where, actions)


def _is_lacking(evidence: Evidence, cluster: Cluster, outcome: SlotOutcome) -> bool:
    """Return whether a replica is missing on a host that is not drained."""
    is_missing = is_missing_replica(outcome) or evidence.has_quit(outcome)
    return is_missing and cluster.host(outcome.slot.replica).drain is None


def _has_crashed(info: ProcessInfo) -> bool:
    """Return whether a program exited unexpectedly, and Supervisor does not restart it."""
    return info.state is ProcessState.EXITED and not info.expected and not info.again


def _is_left_stopped(outcome: SlotOutcome) -> bool:
    """Return whether an operator has stopped a replica that is not required."""
    status = outcome.status
    is_stopped = status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR)
    return is_stopped and status.reason is Reason.NONE and not outcome.slot.rule.required


def _misplaced(cluster: Cluster, outcome: SlotOutcome) -> Iterator[Finding]:
    """Yield a warning if a program runs on a host that its rule does not allow."""
    slot = outcome.slot
    run = slot.run
    name = slot.namespec
    if run and (shared := host_texts.shared_machine(cluster, slot)):
        fix = f"run 'supvisors restart {name}' to move it to a free machine"
        yield Finding(Notice("not_apart", f"{name} {shared}", fix, run.address, f"process:{name}"))

    if run and run.is_active and not host_texts.is_allowed(cluster, slot, run.address):
        fix = f"stop {name} --host {run.address}" if slot.replica else f"restart {name}"
        yield Finding(
            Notice(
                "process_misplaced",
                f"{name} runs on {run.address}, which its rule does not allow",
                f"run 'supvisors {fix}' to take it off that host, or correct 'addresses' in the "
                "rules",
                run.address,
                f"process:{name}",
            )
        )


def splits(evidence: Evidence) -> Iterator[Finding]:
    """Yield a finding for each application that should run on one host and does not."""
    for name, places in evidence.views.split_applications():
        where = " and ".join(places)
        warning = Notice(
            "application_split",
            f"{name} is split over {where}, although its distribution keeps it together. Its "
            f"home is {places[0]}, where all further starts go",
            f"run 'supvisors restart {name}' to bring it together",
        )

        yield Finding(
            warning,
            ProblemCause.APPLICATION_SPLIT,
            f"application:{name}",
            f"{name} is split over {where}",
            f"its distribution allows only one host. A restart moves it to {places[0]}",
            actions=(action(f"Restart {name}", "restart_programs", name=name),),
        )


def unstopped(
    processes: Sequence[Process], intents: Mapping[tuple[str, str], Intent]
) -> Iterator[Finding]:
    """Yield a warning for each stop command that has left copies running.

    Args:
        intents: by namespec and host. The host is '' for a command that applies to all copies.
    """
    if not intents:
        return

    copies_by_stop: dict[str, list[str]] = {}
    for process in processes:
        name = process.namespec
        for address in process.awake:
            intent = intents.get((name, address.name), intents.get((name, "")))
            if intent is not None and intent.wanted == "stopped":
                copies_by_stop.setdefault(intent.why, []).append(f"{name} on {address.name}")

    for why, copies in copies_by_stop.items():
        yield Finding(_still_running(why, copies))


def _still_running(why: str, copies: Sequence[str]) -> Notice:
    names = first_names(copies, NAMES_MAX)
    return Notice(
        "still_running",
        f"still running although recorded as stopped ({why}): {names}",
        "if 'supvisors status --plans' shows no stop in progress, run 'supvisors stop' again, or "
        "'supvisors start' to undo it",
    )
