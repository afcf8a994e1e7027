"""Checks start sequences, stop sequences, ordered failover and the limit of a rolling restart."""

from __future__ import annotations

from supvisors.model import StartingFailureStrategy
from tests.checker.causes import ORDERED, Cause, Causes, Kind
from tests.checker.failures import HOST_ENDINGS
from tests.checker.history import NEVER, Action, Command, Ending, Origin, Run
from tests.checker.report import Exemption, Property, Report, Violation
from tests.checker.safety import agent_starts, partition
from tests.checker.slots import Cluster, Slot


def is_blocking(slot: Slot) -> bool:
    """Return whether later programs may not start until this one has started."""
    strategy = slot.rule.starting_failure_strategy
    return slot.rule.required and strategy is not StartingFailureStrategy.CONTINUE


def check_start_order(cluster: Cluster, causes: Causes, report: Report) -> None:
    """Check that a program that starts with its application waits for the earlier ones."""
    for slot, run in agent_starts(cluster):
        _check_ordered_failover(cluster, causes, slot, run, report)
        found = _application_start(causes, slot, run)
        if not found:
            continue
        earlier = cluster.earlier(slot)
        for other in earlier + _earlier_applications(cluster, slot, found):
            why = _in_progress(cluster, other, run.start_s)
            if not why and other in earlier and _is_missing(other, found, run.start_s):
                why = "had not started"
            if why:
                detail = f"{run} did not wait for {other}, which {why}"
                hosts = [run.host, *(each.host for each in other.runs)]
                violation = Violation(Property.ORDER, "start", run.start_s, detail)
                report.add(violation, partition(cluster, run.start_s, *hosts))


def _application_start(causes: Causes, slot: Slot, run: Run) -> list[Cause]:
    """Return the causes of a start if all of them start the whole application."""
    found = []
    for cause in causes.current(slot, run.start_s):
        if cause.kind is Kind.RESUMPTION and isinstance(cause.source, Run):
            stops = causes.of_stop[cause.source]
            if all(stop.kind in (*ORDERED, Kind.PROGRAM_COMMAND) for stop in stops):
                continue  # the cause of the following start is listed separately
        if cause.kind not in ORDERED:
            return []
        found.append(cause)
    return found


def _earlier_applications(cluster: Cluster, slot: Slot, found: list[Cause]) -> list[Slot]:
    """Return the slots of earlier applications that only the rules have started so far."""
    if any(cause.kind is not Kind.RULE for cause in found):
        return []
    applications = cluster.configuration.applications
    sequence = applications[slot.application].start_sequence
    return [
        other
        for other in cluster.slots
        if other.is_automatic
        and other.rule.single
        and applications[other.application].start_sequence < sequence
        and not other.commands
        and not any(other.ready_s(run) < other.runs[-1].start_s for run in other.runs)
    ]


def _in_progress(cluster: Cluster, slot: Slot, at_s: float) -> str:
    """Return in what way the start of a slot is unfinished, or '' if it is not."""
    before_s = at_s - cluster.deadlines.message_s
    runs = [run for run in slot.runs if run.start_s < before_s]
    if not runs or runs[-1].origin is not Origin.AGENT or slot.stopped.possibly_set(at_s):
        return ""
    run = runs[-1]
    if any(slot.ready_s(each) <= at_s and each.end_s >= run.start_s for each in slot.runs):
        return ""
    if run.is_alive(at_s) and run.stopping_s > at_s:
        return "was still starting"
    hosts = cluster.fitting_hosts(slot, at_s)
    is_interrupted = run.end_s < before_s and run.ending in HOST_ENDINGS
    can_run = any(not cluster.timeline.has_fault(host, run.end_s, at_s) for host in hosts)
    if slot.rule.wait_exit and is_interrupted and can_run and not slot.disabled.possibly_set(at_s):
        return "was interrupted and had to run again"
    return ""


def _is_missing(slot: Slot, found: list[Cause], at_s: float) -> bool:
    """Return whether a required earlier slot was never ready for this start of the application."""
    since_s = min(cause.at_s for cause in found)
    if not is_blocking(slot) or slot.stopped.possibly_set(since_s, at_s):
        return False
    is_restart = all(cause.restarts for cause in found)
    is_restart = is_restart and not slot.disabled.possibly_set(since_s, at_s)
    for run in slot.runs:
        if slot.ready_s(run) > at_s:
            continue
        is_enough = run.end_s > since_s or run.ending is Ending.COMPLETED
        if run.start_s >= since_s or (is_enough and not is_restart):
            return False
    return True


def _check_ordered_failover(
    cluster: Cluster, causes: Causes, slot: Slot, run: Run, report: Report
) -> None:
    """Check that the init jobs run again after an application was lost as a whole."""
    lost = slot.last_ended(run.start_s)
    if lost is None or lost.ending not in HOST_ENDINGS or not _was_last(cluster, slot, lost, run):
        return
    if any(isinstance(cause.source, Command) for cause in causes.current(slot, run.start_s)):
        return
    for job in cluster.earlier(slot):
        done = job.last_ended(lost.end_s)
        if (
            job.rule.wait_exit
            and done is not None
            and done.ending is Ending.COMPLETED
            and job.stopped.certainly_cleared(run.start_s)
            and not job.disabled.possibly_set(lost.end_s, run.start_s)
            and cluster.fitting_hosts(job, lost.end_s)
            and cluster.fitting_hosts(job, run.start_s)
            and not any(lost.end_s <= each.start_s <= run.start_s for each in job.runs)
        ):
            detail = f"{run} replaced a lost application without running {job} first"
            violation = Violation(Property.JOB_ONCE, "skipped-in-failover", run.start_s, detail)
            report.add(violation, partition(cluster, run.start_s, run.host))


def _was_last(cluster: Cluster, slot: Slot, lost: Run, replacement: Run) -> bool:
    """Return whether the master had to know that a host took a whole application with it."""
    down_s = cluster.down_before_report_s(lost, lost.end_s)
    since_s = min(lost.stopping_s, lost.end_s) - cluster.deadlines.stop_timeout_s
    if down_s == NEVER or cluster.reported_s(lost, slot.ready_s(lost)) > since_s:
        return False
    return all(
        run.start_s >= replacement.start_s - cluster.deadlines.message_s
        or cluster.reported_s(run, run.end_s) <= since_s
        or (run.host == lost.host and run.ending in HOST_ENDINGS and since_s < run.end_s <= down_s)
        for member in cluster.members(slot.application)
        for run in member.runs
    )


def check_stop_order(cluster: Cluster, causes: Causes, report: Report) -> None:
    """Check that an application stops in descending order of its stop sequences."""
    for slot in cluster.slots:
        for run in slot.runs:
            found = causes.of_stop.get(run)
            if not found or any(cause.kind not in ORDERED for cause in found):
                continue
            since_s = min(cause.at_s for cause in found)
            for other in cluster.members(slot.application):
                if other.rule.stop_rank > slot.rule.stop_rank:
                    _check_has_stopped(cluster, other, run, since_s, report)


def _check_has_stopped(
    cluster: Cluster, slot: Slot, stopped: Run, since_s: float, report: Report
) -> None:
    at_s = stopped.stopping_s
    is_overridden = any(
        write.applied_s >= since_s and since_s != write.issued_s <= at_s
        for write in slot.stopped.clears
    )
    if is_overridden or slot.disabled.possibly_set(since_s, at_s):
        return
    for run in slot.alive(at_s):
        has_timed_out = run.stopping_s + cluster.deadlines.stop_timeout_s <= at_s
        is_new = run.start_s > since_s - cluster.deadlines.message_s
        if not (has_timed_out or is_new):
            detail = f"{stopped} was stopped while {run} was alive"
            is_away = cluster.timeline.is_disturbed(run.host, since_s, at_s)
            violation = Violation(Property.ORDER, "stop", at_s, detail)
            report.add(violation, Exemption.PARTITION if is_away else None)


def check_rolling_restarts(cluster: Cluster, causes: Causes, report: Report) -> None:
    """Check that a rolling restart never has more than its limit of slots down."""
    stops = [
        (slot, run, commands)
        for slot in cluster.slots
        for run in slot.runs
        if (commands := _rolling_restarts(causes.of_stop.get(run, [])))
    ]
    for _, run, commands in stops:
        down = {
            str(slot): other
            for slot, other, its_commands in stops
            if set(its_commands) == set(commands) and _is_down(cluster, slot, other, run.stopping_s)
        }
        if len(down) > sum(command.at_a_time for command in commands):
            detail = f"{commands[0]} had {', '.join(sorted(down))} down at once"
            hosts = [each.host for each in down.values()]
            violation = Violation(Property.ORDER, "rolling", run.stopping_s, detail)
            report.add(violation, partition(cluster, run.stopping_s, *hosts))


def _rolling_restarts(found: list[Cause]) -> list[Command]:
    """Return the rolling restarts among the causes of a stop, if there is no other cause."""
    sources = [cause.source for cause in found]
    commands = [s for s in sources if isinstance(s, Command) and s.action is Action.ROLLING_RESTART]
    return commands if len(commands) == len(sources) else []


def _is_down(cluster: Cluster, slot: Slot, stopped: Run, at_s: float) -> bool:
    """Return whether a rolling restart has stopped a slot and still has to bring it back."""
    since_s = stopped.stopping_s
    return (
        since_s <= at_s
        and not any(run.start_s > since_s and slot.started_s(run) <= at_s for run in slot.runs)
        and not slot.stopped.possibly_set(since_s, at_s)
        and not slot.disabled.possibly_set(since_s, at_s)
        and stopped.host in cluster.fitting_hosts(slot, at_s)
    )
