"""The properties that a single start or stop can violate."""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from tests.support.checker.causes import Causes
from tests.support.checker.desired import Switch, Write
from tests.support.checker.failures import leaves_hung, updates_s
from tests.support.checker.history import NEVER, Action, Command, Ending, Origin, Run
from tests.support.checker.move_after import leaves_after_wait
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.slots import HistoryView, Slot, back_off_s

#: A run that lasts this long resets the back-off (docs/behaviour.md).
UPTIME_RESET_S: Final = 600.0
#: The master measures a pause on its own clock, which may run fast.
PAUSE_TOLERANCE: Final = 0.95


def agent_starts(cluster: HistoryView) -> Iterator[tuple[Slot, Run]]:
    """Yield every run of a managed program that an agent started."""
    for slot in cluster.slots:
        yield from ((slot, run) for run in slot.runs if run.origin is Origin.AGENT)


def partition(cluster: HistoryView, at_s: float, *hosts: str) -> Exemption | None:
    """Return the exemption for a partition if one of some hosts is wrongly considered dead."""
    is_partitioned = any(cluster.timeline.is_partitioned(host, at_s) for host in hosts)
    return Exemption.PARTITION if is_partitioned else None


def check_causes(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check that each start and stop has a cause, so that a job runs once for each request."""
    for slot, run in agent_starts(cluster):
        found = causes.of_start[run]
        exemption = partition(cluster, run.start_s, run.host)
        if all(cause.exemption for cause in found):
            report.add(_uncaused_start(slot, run), found[0].exemption if found else exemption)
    for run, found in causes.of_stop.items():
        if not found:
            detail = f"{run} was stopped without a cause"
            violation = Violation(Property.CAUSE, "stop", run.stopping_s, detail)
            report.add(violation, partition(cluster, run.stopping_s, run.host))
    for slot in cluster.slots:
        _check_retries(cluster, causes, slot, report)
    _check_other_programs(cluster, report)
    _check_fences(cluster, report)


def _check_retries(cluster: HistoryView, causes: Causes, slot: Slot, report: Report) -> None:
    """Check that the starts whose only cause is a failure respect the back-off and the limit."""
    attempts = 0
    pauses_s: dict[str, float] = {}  # after each failure since the last attempt, by host
    for previous, run in pairwise(slot.runs):
        is_reset = _is_reset(causes, slot, previous)

        # The failures of a release that has been replaced or reverted are forgotten.
        is_reset |= any(at_s <= run.start_s for at_s in updates_s(cluster, previous))
        is_retry = previous.has_failed and causes.is_retry(run) and not is_reset
        if not is_retry or previous.end_s - previous.start_s >= UPTIME_RESET_S:
            attempts = 0
            pauses_s.clear()
        # After a conflict, the copy that ended last may have started first.
        ended = (each for each in slot.runs if each.end_s <= run.start_s and each is not run)
        last = max(ended, key=lambda each: each.end_s, default=previous)
        if not is_retry or last.was_stopped_unhealthy:
            continue
        pauses_s[previous.host] = run.start_s - _pause_start_s(cluster, slot, previous, run)
        if leaves_after_wait(cluster, slot, previous, run) or (
            attempts > 0 and _returns_from_new_host(slot, previous, run)
        ):
            pauses_s[previous.host] = math.inf  # the wait replaces the back-off of this pass
        if previous.ending is Ending.START_FAILED and run.host not in pauses_s:
            continue  # a whole pass over the hosts is one attempt
        pause_s = max(pauses_s.values())
        pauses_s.clear()
        kind = ""
        if pause_s < back_off_s(attempts) * PAUSE_TOLERANCE:
            kind = "back-off"
        if slot.rule.restart_limit is not None and attempts >= slot.rule.restart_limit:
            kind = "restart-limit"
        attempts += 1
        if kind:
            detail = f"{run} is restart {attempts}, after a failure at {previous.end_s:.2f} s"
            report.add(Violation(Property.CAUSE, kind, run.start_s, detail))


def _pause_start_s(cluster: HistoryView, slot: Slot, previous: Run, run: Run) -> float:
    """Return when the back-off before a retry began.

    A colocated application moves as soon as one of its failed programs is due, and takes the others
    with it.
    """
    home = cluster.place(slot, previous.host)
    if not cluster.is_colocated(slot) or cluster.place(slot, run.host) == home:
        return previous.end_s
    failures_s = []
    for member in cluster.members(slot.application):
        last = member.last_ended(run.start_s)
        if last is None or cluster.place(slot, last.host) != home:
            continue

        # A program that its host has given up as unhealthy is due at once, even if it still runs.
        if (last.has_failed and last.was_stopped_unhealthy) or leaves_hung(cluster, member, last):
            return -math.inf
        if last.has_failed:
            failures_s.append(last.end_s)
    return min(failures_s, default=previous.end_s)


def _returns_from_new_host(slot: Slot, previous: Run, run: Run) -> bool:
    """Return whether a run follows a failed start on a host that the earlier passes had missed.

    A host that was unreachable then completes the pass later, without a back-off of its own.
    """
    is_new = all(each.host != previous.host for each in slot.runs if each.end_s <= previous.start_s)
    return is_new and previous.ending is Ending.START_FAILED and run.host != previous.host


def _is_reset(causes: Causes, slot: Slot, run: Run) -> bool:
    """Return whether a start command has reset the back-off by taking over an attempt."""
    is_attempt = run.ending is Ending.START_FAILED or causes.is_retry(run)
    return is_attempt and any(
        command.action in (Action.START, Action.START_APPLICATION)
        and run.start_s < command.issued_s < run.end_s
        for command in slot.commands
    )


def _check_fences(cluster: HistoryView, report: Report) -> None:
    """Check that a host fences only the programs with `self_fence`, and only after a fault."""
    for run in (run for run in cluster.history.runs if run.ending is Ending.FENCED):
        rule = cluster.configuration.programs.get(run.program)
        at_s = run.stopping_s
        if rule is None or not rule.self_fence or cluster.timeline.is_calm(at_s, at_s):
            detail = f"{run} was fenced without a cause"
            report.add(Violation(Property.CAUSE, "stop", at_s, detail))


def _uncaused_start(slot: Slot, run: Run) -> Violation:
    previous = slot.last_ended(run.start_s)
    if previous is None or previous.ending is None:
        return Violation(Property.CAUSE, "start", run.start_s, f"{run} has no cause")
    detail = f"{run} has no cause; the previous run {previous.ending.name.lower()}"
    detail += f" on {previous.host} at {previous.end_s:.2f} s"
    if previous.ending is Ending.COMPLETED:
        return Violation(Property.JOB_ONCE, "repeated", run.start_s, detail)
    return Violation(Property.CAUSE, "start", run.start_s, detail)


def _check_other_programs(cluster: HistoryView, report: Report) -> None:
    """Check that agents touch an unmanaged program, or a forbidden host, only on request."""
    allowed = {(slot.program, host) for slot in cluster.slots for host in slot.hosts}
    for run in cluster.history.runs:
        rule = cluster.configuration.programs.get(run.program)
        if run.origin is Origin.AUTOSTART and rule is not None and rule.has_failover:
            detail = f"autostart began {run}, although it has failover"
            report.add(Violation(Property.CAUSE, "outside-rules", run.start_s, detail))
        if (run.program, run.host) in allowed:
            continue
        is_managed = run.program in cluster.configuration.programs
        times_s = [run.start_s] if run.origin is Origin.AGENT else []
        if run.ending is Ending.STOPPED_BY_AGENT and not is_managed:
            times_s.append(run.stopping_s)
        for at_s in times_s:
            if not any(
                run.program in command.targets
                and (command.action is Action.START_HERE or not is_managed)
                and command.issued_s <= at_s
                and at_s <= max(command.answered_s, _due_s(cluster, run, command))
                for command in cluster.history.commands
            ):
                detail = f"no rule and no command allows an agent to start or stop {run}"
                report.add(Violation(Property.CAUSE, "outside-rules", at_s, detail))


def _due_s(cluster: HistoryView, run: Run, command: Command) -> float:
    """Return by when a command has acted on a run. A start waits until the previous run ends."""
    ends_s = [
        other.end_s
        for other in cluster.history.runs
        if (other.program, other.host) == (run.program, run.host)
        and other.stopping_s <= command.issued_s < other.end_s <= run.start_s
    ]
    return cluster.timeline.calm_after(max(ends_s, default=command.issued_s))


def check_one_copy(cluster: HistoryView, report: Report) -> None:
    """Check that no start adds a second copy."""
    for slot in cluster.slots:
        for index, run in enumerate(slot.runs):
            for first in slot.runs[:index]:
                if first.is_alive(run.start_s):
                    detail = f"{run} is a second copy of {first}"
                    violation = Violation(Property.ONE_COPY, "duplicate", run.start_s, detail)
                    report.add(violation, _duplicate_exemption(cluster, slot, first, run))


def _duplicate_exemption(
    cluster: HistoryView, slot: Slot, first: Run, run: Run
) -> Exemption | None:
    if slot.rule.self_fence:
        return None
    # The master's command may have been on its way when the operator started the first copy.
    known_s = cluster.reported_s(first, first.start_s) + cluster.deadlines.message_s
    if cluster.is_manual(slot, run) or (cluster.is_manual(slot, first) and run.start_s < known_s):
        return Exemption.MANUAL_START
    return partition(cluster, run.start_s, first.host, run.host)


def check_stops_hold(cluster: HistoryView, report: Report) -> None:
    """Check that a stopped, disabled or surplus program does not start, and that stops finish."""
    for slot in cluster.slots:
        for run in slot.runs:
            _check_start_is_allowed(cluster, slot, run, report)
            _check_stop_is_completed(cluster, slot.stopped, run, report)
            _check_stop_is_completed(cluster, slot.surplus, run, report)


def _check_start_is_allowed(cluster: HistoryView, slot: Slot, run: Run, report: Report) -> None:
    for kind, switch in (
        ("started", slot.stopped),
        ("disabled", slot.disabled),
        ("surplus", slot.surplus),
    ):
        write = switch.certainly_set(run.start_s)
        if write is None:
            continue
        timeline = cluster.timeline
        if run.start_s < write.acknowledged_s + cluster.deadlines.message_s:
            continue  # the start was already on its way
        is_received = run.start_s > timeline.delivered(write.acknowledged_s, write.host, run.host)
        directors = cluster.history.directors_at(write.acknowledged_s)
        if isinstance(write.source, Command) and write.host in directors:
            is_received = is_received or run.host == write.host
        violation = Violation(Property.STOP_HOLDS, kind, run.start_s, f"{run} came after {write}")
        report.add(violation, write.exemption or (None if is_received else Exemption.PARTITION))


def _stop_due_s(cluster: HistoryView, stop: Write, run: Run, since_s: float) -> float:
    """Return by when a run must have ended. It may wait for the slow stops of the same command."""
    stop_s = cluster.deadlines.stop_s
    due_s = cluster.timeline.calm_after(since_s, run.host, lasting_s=stop_s)
    stopped = {
        slot.program
        for slot in cluster.slots
        if any(write.source is stop.source for write in slot.stopped.sets)
    }
    for slow in sorted(cluster.history.slow_stops(cluster.now_s), key=lambda r: r.stopping_s):
        if (slow is run or slow.program in stopped) and slow.stopping_s <= due_s:
            due_s = max(due_s, cluster.timeline.calm_after(slow.end_s, run.host, lasting_s=stop_s))
    return due_s


def _check_stop_is_completed(
    cluster: HistoryView, switch: Switch, run: Run, report: Report
) -> None:
    for stop in switch.sets:
        since_s = max(stop.acknowledged_s, run.start_s)
        due_s = _stop_due_s(cluster, stop, run, since_s)
        at_s = min(due_s, cluster.now_s)
        if since_s == NEVER or not run.is_alive(at_s):
            continue
        write = switch.certainly_set(at_s)
        if write is not None and write.source is stop.source:
            detail = f"{run} still runs after {write}"
            is_open = due_s > cluster.now_s
            violation = Violation(Property.STOP_HOLDS, "still-running", at_s, detail, is_open)
            report.add(violation, write.exemption)
            return
