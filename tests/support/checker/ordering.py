"""Checks start sequences, stop sequences, ordered failover and the limit of a rolling restart."""

from __future__ import annotations

from itertools import pairwise
from typing import Final

from supvisors.domain.rules import StartingFailureStrategy
from tests.support.checker.causes import ORDERED, Cause, Causes, Kind
from tests.support.checker.failures import HOST_ENDINGS, may_restart, must_restart
from tests.support.checker.history import (
    NEVER,
    Action,
    Command,
    Ending,
    Origin,
    Run,
    application_of,
)
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.safety import PAUSE_TOLERANCE, agent_starts, partition
from tests.support.checker.slots import HistoryView, Slot, back_off_s

_TOO_LATE: Final = "started together with it, or later"


def is_blocking(slot: Slot) -> bool:
    """Return whether later programs may not start until this one has started."""
    strategy = slot.rule.starting_failure_strategy
    return slot.rule.required and strategy is not StartingFailureStrategy.CONTINUE


def check_start_order(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check that a program that starts with its application waits for the earlier ones."""
    for slot, run in agent_starts(cluster):
        _check_ordered_failover(cluster, causes, slot, run, report)
        found = _application_start(causes, slot, run)
        if not found:
            continue
        earlier = cluster.earlier(slot)
        for other in earlier + _earlier_applications(cluster, slot, found):
            if other not in earlier and _is_being_halted(cluster, causes, other, run.start_s):
                continue
            if other not in earlier and _has_no_home_left(cluster, other, run.start_s):
                continue
            why = _in_progress(cluster, other, found, run.start_s, is_sibling=other in earlier)
            if other in earlier and _is_missing(cluster, other, found, run.start_s):
                why = why or "had not started"
            if _is_overtaken(cluster, causes, other, run, found):
                why = why or _TOO_LATE
            if why:
                _report_order(cluster, run, other, why, report)


def _is_being_halted(cluster: HistoryView, causes: Causes, slot: Slot, at_s: float) -> bool:
    """Return whether a failure or a conflict has ended a slot's start, and a stop follows."""
    return any(
        (cause.kind is Kind.APPLICATION_STRATEGY and not cause.restarts and cause.at_s <= at_s)
        or (cause.kind is Kind.CONFLICT and len(slot.alive(at_s)) > 1)
        for run in slot.alive(at_s)
        if run.stopping_s <= at_s + cluster.deadlines.message_s
        for cause in causes.of_stop.get(run, ())
    )


def _has_no_home_left(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether a colocated application has moved, and a required slot failed everywhere."""
    for member in cluster.members(slot.application) if cluster.is_colocated(slot) else ():
        failed = {run.host for run in member.runs if run.has_failed and run.end_s <= at_s}
        is_exhausted = len(failed) > 1 and failed.issuperset(cluster.new_homes(member, at_s))
        if member.rule.required and is_exhausted:
            return True
    return False


def _report_order(cluster: HistoryView, run: Run, earlier: Slot, why: str, report: Report) -> None:
    detail = f"{run} did not wait for {earlier}, which {why}"
    hosts = [run.host, *(each.host for each in earlier.runs)]
    violation = Violation(Property.ORDER, "start", run.start_s, detail)
    report.add(violation, partition(cluster, run.start_s, *hosts))


def _is_overtaken(
    cluster: HistoryView, causes: Causes, slot: Slot, run: Run, found: list[Cause]
) -> bool:
    """Return whether an earlier slot had the same causes as a run, and was started too late."""
    since_s = min(cause.at_s for cause in found)
    first = next((each for each in slot.runs if each.start_s >= since_s), None)
    if first is None or first.origin is not Origin.AGENT:
        return False
    members = cluster.members(slot.application)
    is_foreign = slot.application != application_of(run.program)
    if is_foreign and any(is_blocking(each) or causes.failures[each] for each in members):
        return False  # a failure may have held up the earlier application
    its_causes = _application_start(causes, slot, first)
    return (
        {(c.kind, c.at_s) for c in its_causes} == {(c.kind, c.at_s) for c in found}
        and all(
            _is_over(cluster, each, run.start_s) for each in slot.runs if each.start_s < since_s
        )
        and not _may_be_stopped(slot, found, since_s, run.start_s)
        and _had_to_precede(cluster, slot, first, run)
    )


def _is_over(cluster: HistoryView, run: Run, at_s: float) -> bool:
    is_stopped = run.ending is Ending.STOPPED_BY_AGENT
    return (run.end_s if is_stopped else cluster.reported_s(run, run.end_s)) <= at_s


def _had_to_precede(cluster: HistoryView, slot: Slot, first: Run, run: Run) -> bool:
    """Return whether the first run of an earlier slot came too late, although it could start."""
    at_s = run.start_s
    moments_s = [at_s + step * cluster.deadlines.message_s for step in (-1, 0, 1)]

    # With `failover`, nothing waits for an optional service that is stopping (docs/behaviour.md).
    rule = slot.rule
    is_optional_service = rule.has_failover and not (rule.required or rule.wait_exit)
    if is_optional_service and first.start_s < at_s and first.stopping_s <= at_s:
        return False

    return (
        first.start_s >= moments_s[0]
        and min(slot.ready_s(first), slot.overdue_s(first), first.end_s) > at_s
        and all(run.host in cluster.fitting_hosts(slot, s, slot.failed_hosts) for s in moments_s)
        and not cluster.timeline.has_fault(run.host, at_s, at_s)  # the command may be an old one
        and not slot.may_be_held(moments_s[0], at_s)
        and all(cluster.was_met(n, moments_s[0], at_s) for n in cluster.required_programs(slot))
    )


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


def _earlier_applications(cluster: HistoryView, slot: Slot, found: list[Cause]) -> list[Slot]:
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


def _may_be_stopped(slot: Slot, found: list[Cause], since_s: float, at_s: float) -> bool:
    """Return whether a stop may hold that the causes of a start have not all overridden."""
    if slot.surplus.possibly_set(since_s, at_s):
        return True
    starts = {write.source for write in slot.stopped.clears if slot.rule.single}
    calm_after = slot.stopped.timeline.calm_after
    is_started = bool(found) and all(cause.source in starts - {None} for cause in found)
    started_s = min(cause.at_s for cause in found) if is_started else -NEVER
    return any(
        calm_after(w.applied_s) > started_s for w in slot.stopped.possibly_set(since_s, at_s)
    )


def _in_progress(
    cluster: HistoryView, slot: Slot, found: list[Cause], at_s: float, *, is_sibling: bool = True
) -> str:
    """Return in what way the start of a slot is unfinished, or '' if it is not.

    Args:
        is_sibling: the later program is in the same application, so that a failure can block it.
    """
    before_s = at_s - cluster.deadlines.message_s
    runs = [run for run in slot.runs if run.start_s < before_s]
    if not runs or runs[-1].origin is not Origin.AGENT or _may_be_stopped(slot, found, at_s, at_s):
        return ""
    if cluster.is_manual(slot, runs[-1]) and slot.duplicates(runs[-1]):
        return ""
    run = runs[-1]
    if any(slot.ready_s(each) <= at_s and each.end_s >= run.start_s for each in slot.runs):
        return ""
    if run.is_alive(at_s) and run.stopping_s > at_s:
        is_passed = not (is_sibling and is_blocking(slot)) and _is_retried(runs, found)
        has_failed = slot.overdue_s(run) <= at_s or is_passed
        return "" if has_failed else "was still starting"
    hosts = cluster.fitting_hosts(slot, at_s, slot.failed_hosts)
    is_interrupted = run.end_s < before_s and run.ending in HOST_ENDINGS
    can_run = any(not cluster.timeline.has_fault(host, run.end_s, at_s) for host in hosts)
    if slot.rule.wait_exit and is_interrupted and can_run and not slot.may_be_held(at_s):
        return "was interrupted and had to run again"
    return ""


def _is_retried(runs: list[Run], found: list[Cause]) -> bool:
    """Return whether a slot has had a back-off in this application start, or has tried every host.

    It has then failed, and its further attempts delay no program that it does not block.
    """
    since_s = max((cause.at_s for cause in found), default=NEVER)
    failed = (each for each in runs[:-1] if each.ending is Ending.START_FAILED)
    # The master returns to a host on which the start has failed only after it has tried all others.
    if any(each.start_s >= since_s and each.host == runs[-1].host for each in failed):
        return True
    return any(
        previous.has_failed
        and previous.start_s >= since_s
        and run.start_s - previous.end_s >= back_off_s(1) * PAUSE_TOLERANCE
        for previous, run in pairwise(runs)
    )


def _is_missing(cluster: HistoryView, slot: Slot, found: list[Cause], at_s: float) -> bool:
    """Return whether a required earlier slot was never ready for this start of the application."""
    since_s = min(cause.at_s for cause in found)
    if not is_blocking(slot) or _may_be_stopped(slot, found, since_s, at_s):
        return False
    if not slot.rule.single and not any(
        each.program == slot.program and each.host in slot.hosts and each.start_s <= at_s
        for each in cluster.history.installations
    ):
        return False  # a host that has never had the program has no replica of it
    is_restart = all(
        cause.restarts
        or (
            isinstance(cause.source, Command)
            and cluster.finds_all_down(cause.source, slot.application)
        )
        for cause in found
    )
    is_restart = is_restart and not slot.may_be_held(since_s, at_s)
    for run in slot.runs:
        if slot.ready_s(run) > at_s:
            continue
        is_enough = run.end_s > since_s or run.ending is Ending.COMPLETED
        if run.start_s >= since_s or (is_enough and not is_restart):
            return False
    return True


def _check_ordered_failover(
    cluster: HistoryView, causes: Causes, slot: Slot, run: Run, report: Report
) -> None:
    """Check that an application that was lost as a whole starts in order, init jobs first."""
    at_s = run.start_s
    lost = slot.last_ended(at_s)
    if lost is None or not _was_last(cluster, causes, slot, lost, run):
        return
    if any(isinstance(cause.source, Command) for cause in causes.current(slot, at_s)):
        return
    for other in cluster.earlier(slot):
        last = other.last_ended(lost.end_s)
        if last is None or other.stopped.possibly_set(lost.end_s, at_s):
            continue
        first = next((each for each in other.runs if each.start_s >= lost.end_s), None)
        is_job = other.rule.wait_exit and last.ending is Ending.COMPLETED
        is_moved = last.ending is Ending.POWER_LOST and must_restart(cluster, other, last.end_s)
        if is_job and (first is None or first.start_s > at_s):
            if _could_run(cluster, other, lost.end_s, run):
                detail = f"{run} replaced a lost application without running {other} first"
                report.add(Violation(Property.JOB_ONCE, "skipped-in-failover", at_s, detail))
        elif why := _in_progress(cluster, other, [], at_s):
            _report_order(cluster, run, other, why, report)
        elif (is_job or is_moved) and first and _had_to_precede(cluster, other, first, run):
            _report_order(cluster, run, other, _TOO_LATE, report)


def _could_run(cluster: HistoryView, slot: Slot, since_s: float, run: Run) -> bool:
    """Return whether a slot was wanted, and fitted on a host in contact, when a run started."""
    at_s = run.start_s
    hosts = cluster.fitting_hosts(slot, at_s, slot.failed_hosts)
    is_disturbed = cluster.timeline.is_disturbed
    return (
        slot.stopped.certainly_cleared(at_s) is not None
        and not slot.may_be_held(since_s, at_s)
        and bool(cluster.fitting_hosts(slot, since_s))
        and any(host == run.host or not is_disturbed(host, since_s, at_s) for host in hosts)
    )


def _was_last(
    cluster: HistoryView, causes: Causes, slot: Slot, lost: Run, replacement: Run
) -> bool:
    """Return whether the master had to know that a host took a whole application with it."""
    down_s = cluster.down_before_report_s(lost, lost.end_s)
    since_s = min(lost.stopping_s, lost.end_s)
    if lost.ending is Ending.SHUT_DOWN:
        since_s -= cluster.deadlines.stop_timeout_s  # other programs may have been stopped first
    is_known = cluster.reported_s(lost, slot.ready_s(lost)) <= since_s
    if lost.ending not in HOST_ENDINGS or down_s == NEVER or not is_known:
        return False
    for member in cluster.members(slot.application):
        last = member.last_ended(replacement.start_s)
        is_crashed = last and last.ending is Ending.CRASHED and last.host != lost.host
        if is_crashed and may_restart(cluster, member, since_s):
            return False  # a program that is about to restart on its host counts as alive
        if _keeps_application_alive(cluster, member, lost, replacement.start_s):
            return False
    return all(
        run.start_s >= replacement.start_s - cluster.deadlines.message_s
        or (run.start_s > down_s and _is_repair(causes.of_start.get(run, []), since_s))
        or cluster.reported_s(run, run.end_s) <= since_s
        or (run.host == lost.host and run.ending in HOST_ENDINGS and since_s <= run.end_s <= down_s)
        for member in cluster.members(slot.application)
        for run in member.runs
    )


def _keeps_application_alive(cluster: HistoryView, member: Slot, lost: Run, at_s: float) -> bool:
    """Return whether a program is still stopping on the host of a lost run.

    A shutdown replaces the programs one by one, unless they move together. A slow program does not
    count, because its application fails over without it.
    """
    if cluster.is_colocated(member):
        return False

    slow = cluster.history.slow_stops(at_s)
    stopping = (run for run in member.runs if run.stopping_s <= at_s < run.end_s)
    return any(run.host == lost.host and run not in slow for run in stopping)


def _is_repair(found: list[Cause], since_s: float) -> bool:
    """Return whether only failures since a time explain a start."""
    is_requested = any(isinstance(cause.source, Command) for cause in found)
    return not is_requested and min((cause.at_s for cause in found), default=-NEVER) >= since_s


def check_stop_order(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check that an application stops in descending stop sequence, and dependents first."""
    for slot in cluster.slots:
        for run in slot.runs:
            found = causes.of_stop.get(run)
            if not found or any(cause.kind not in ORDERED for cause in found):
                continue
            since_s = min(cause.at_s for cause in found)
            for other in cluster.members(slot.application):
                is_dependent = slot.program in cluster.required_programs(other)
                if (other.rule.stop_rank, is_dependent) > (slot.rule.stop_rank, False):
                    _check_has_stopped(cluster, other, run, since_s, report)


def _check_has_stopped(
    cluster: HistoryView, slot: Slot, stopped: Run, since_s: float, report: Report
) -> None:
    at_s = stopped.stopping_s
    is_overridden = any(
        write.applied_s >= since_s and since_s != write.issued_s <= at_s
        for write in slot.stopped.clears
    )
    if is_overridden or slot.may_be_held(since_s, at_s):
        return
    for run in slot.alive(at_s):
        has_timed_out = run.stopping_s + cluster.configuration.stop_timeout_s(run.program) <= at_s
        is_new = run.start_s > since_s - cluster.deadlines.message_s
        if not (has_timed_out or is_new):
            detail = f"{stopped} was stopped while {run} was alive"
            is_away = cluster.timeline.is_disturbed(run.host, since_s, at_s)
            violation = Violation(Property.ORDER, "stop", at_s, detail)
            report.add(violation, Exemption.PARTITION if is_away else None)


def check_application_order(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check that `start --all` and `stop --all` follow the sequences of the applications."""
    for slot, run in agent_starts(cluster):
        found = _application_start(causes, slot, run)
        for other in _ahead_in_sequence(cluster, slot, found, run.start_s):
            if why := _why_too_early(cluster, causes, other, run, found):
                _report_order(cluster, run, other, why, report)
    for slot in cluster.slots:
        for run in slot.runs:
            found = causes.of_stop.get(run, [])
            for other in _ahead_in_sequence(cluster, slot, found, run.stopping_s):
                _check_has_stopped(cluster, other, run, found[0].at_s, report)


def _why_too_early(
    cluster: HistoryView, causes: Causes, earlier: Slot, run: Run, found: list[Cause]
) -> str:
    """Return why a run of `start --all` had to wait for a slot of an earlier application, or ''."""
    since_s = found[0].at_s
    runs = [each for each in earlier.runs if each.start_s >= since_s]
    if not runs or not earlier.rule.single:
        return ""
    first = runs[0]
    its_causes = [c for c in causes.of_start.get(first, []) if c.kind is not Kind.RESUMPTION]
    if _sole_command(its_causes) is not found[0].source:
        return ""
    is_latest = [each for each in runs if each.start_s < run.start_s] == [first]
    if is_latest and (why := _in_progress(cluster, earlier, found, run.start_s)):
        return why
    # A failure may have held up the earlier application, which then no longer delays later ones.
    members = cluster.members(earlier.application)
    may_be_held_up = any(is_blocking(each) or causes.failures[each] for each in members)
    is_overtaken = (
        not may_be_held_up
        and all(_is_over(cluster, r, run.start_s) for r in earlier.runs if r.start_s < since_s)
        and not _may_be_stopped(earlier, found, since_s, run.start_s)
        and _had_to_precede(cluster, earlier, first, run)
    )
    return _TOO_LATE if is_overtaken else ""


def _sole_command(found: list[Cause]) -> Command | None:
    """Return the `start --all` or `stop --all` that is the only cause of a start or stop."""
    source = found[0].source if found else None
    is_sole = all(cause.source is source and cause.kind in ORDERED for cause in found)
    return source if isinstance(source, Command) and source.is_for_all and is_sole else None


def _ahead_in_sequence(
    cluster: HistoryView, slot: Slot, found: list[Cause], at_s: float
) -> list[Slot]:
    """Return the slots of the applications that a command for all must handle before a slot's.

    An application no longer takes part once a later command has taken it over.
    """
    command = _sole_command(found)
    if command is None:
        return []
    rules = cluster.configuration.applications
    is_stop = command.action is Action.STOP_APPLICATION
    places = {n: -rule.stop_rank if is_stop else rule.start_sequence for n, rule in rules.items()}
    calm_after = cluster.timeline.calm_after
    return [
        other
        for name in command.targets
        if name != slot.application
        and not any(
            each is not command
            and each.issued_s <= at_s
            and command.issued_s <= calm_after(each.issued_s)
            for member in cluster.members(name)
            for each in member.commands
        )
        for other in cluster.members(name)
        for is_dependent in [is_stop and slot.program in cluster.required_programs(other)]
        if (places[name], -is_dependent) < (places[slot.application], 0)
    ]


def check_rolling_restarts(cluster: HistoryView, causes: Causes, report: Report) -> None:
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


def _is_down(cluster: HistoryView, slot: Slot, stopped: Run, at_s: float) -> bool:
    """Return whether a rolling restart has stopped a slot and still has to bring it back."""
    since_s = stopped.stopping_s
    return (
        since_s <= at_s
        and not any(run.running_s < since_s <= at_s < run.stopping_s for run in slot.alive(at_s))
        and not any(run.start_s > since_s and slot.started_s(run) <= at_s for run in slot.runs)
        and not slot.stopped.possibly_set(since_s, at_s)
        and not slot.may_be_held(since_s, at_s)
        and stopped.host in cluster.fitting_hosts(slot, at_s)
    )
