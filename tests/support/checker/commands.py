"""Checks that accepted restarts and drains finish, and that reported results are true."""

from __future__ import annotations

from collections.abc import Iterator

from tests.support.checker.causes import Causes
from tests.support.checker.health import has_requirements_met
from tests.support.checker.history import NEVER, Action, Command, Ending, Result, Run
from tests.support.checker.pauses import is_kept_by_pause
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.safety import agent_starts, partition
from tests.support.checker.slots import RESTART_ACTIONS, HistoryView, Slot


def check_commands_finish(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check that every command is answered, and that accepted restarts and drains finish."""
    for command in cluster.history.commands:
        if command.result is Result.PENDING:
            report.add(cluster.overdue(Property.COMMANDS, "unanswered", f"{command} is pending"))
        if command.result is Result.SUCCEEDED and command.action in RESTART_ACTIONS:
            _check_restart_finishes(cluster, causes, command, report)
    _check_drains_finish(cluster, causes, report)


def check_command_results(cluster: HistoryView, report: Report) -> None:
    """Check that each reported success or failure was true, and that drained hosts are avoided."""
    for command in cluster.history.commands:
        at_s = command.answered_s
        if command.result is Result.SUCCEEDED and command.waits:
            for run, detail in _unfinished_work(cluster, command):
                detail = f"{command} reported success, but {detail}"
                violation = Violation(Property.COMMANDS, "false-success", at_s, detail)
                report.add(violation, _out_of_contact(cluster, command, run))

        is_failed_restart = command.result is Result.FAILED and command.action in RESTART_ACTIONS
        if is_failed_restart and _is_false_failure(cluster, command):
            detail = f"{command} reported a failure, but everything was restarted"
            report.add(Violation(Property.COMMANDS, "false-failure", at_s, detail))
    _check_drained_hosts(cluster, report)


def _out_of_contact(cluster: HistoryView, command: Command, run: Run | None) -> Exemption | None:
    if run is None:
        return None
    if command.action in RESTART_ACTIONS:
        return partition(cluster, command.answered_s, run.host)
    # Stops and drains also apply to hosts that are away, and take effect when they return.
    timeline = cluster.timeline
    is_away = any(
        timeline.is_disturbed(host, command.issued_s, command.answered_s)
        for host in (command.host, run.host)
    )
    return Exemption.PARTITION if is_away else None


def _unfinished_work(cluster: HistoryView, command: Command) -> Iterator[tuple[Run | None, str]]:
    at_s = command.answered_s
    if command.action is Action.DRAIN:
        if cluster.drained[command.targets[0]].certainly_set(at_s):
            for slot in cluster.slots:
                for run in _known_runs(cluster, slot, command) if slot.rule.single else ():
                    if run.host in command.targets and run.is_alive(at_s):
                        yield run, f"{run} was still there"
                    elif run.host in command.targets and _is_moving(cluster, slot, run, command):
                        yield run, f"{slot} had not started elsewhere"
        return
    for slot in cluster.slots:
        if command in slot.commands and _is_uncontested(cluster, slot, command, at_s):
            yield from _unfinished_slot(cluster, slot, command)


def _is_moving(cluster: HistoryView, slot: Slot, run: Run, drain: Command) -> bool:
    """Return whether the replacement of a drained run was still starting at the response."""
    at_s = drain.answered_s
    later = [other for other in slot.runs if other.start_s >= run.end_s]
    return (
        run.ending is Ending.STOPPED_BY_AGENT
        and any(other.start_s <= at_s + cluster.deadlines.message_s for other in later)
        and not _has_restarted(slot, drain, at_s)
        and _is_uncontested(cluster, slot, drain, at_s + cluster.deadlines.message_s)
    )


def _unfinished_slot(
    cluster: HistoryView, slot: Slot, command: Command
) -> Iterator[tuple[Run | None, str]]:
    at_s = command.answered_s
    if command.action is Action.START and slot.rule.single:
        # Any run whose end may not have been reported can have satisfied the start.
        runs = [run for run in slot.runs if cluster.reported_s(run, run.end_s) > command.issued_s]
        if not any(slot.started_s(run) <= at_s for run in runs):
            yield None, f"{slot} had not started"
    if command.action is Action.START_APPLICATION and slot.rule.required and slot.rule.single:
        runs = [
            run
            for run in slot.runs
            if run.ending is Ending.COMPLETED
            or cluster.reported_s(run, run.end_s) > command.issued_s
        ]
        if not any(slot.ready_s(run) <= at_s for run in runs) and _exists(cluster, slot, at_s):
            yield None, f"{slot} is required and had not started"
    if command.action not in (Action.STOP, Action.STOP_APPLICATION, *RESTART_ACTIONS):
        return
    if command.action is Action.ROLLING_RESTART and slot.stopped.certainly_set(command.issued_s):
        return  # it leaves out a stopped program, even if that stop has not reached its host
    for run in _known_runs(cluster, slot, command):
        if run.is_alive(at_s):
            yield run, f"{run} was still alive"
        elif (
            command.action in RESTART_ACTIONS
            and run.ending is Ending.STOPPED_BY_AGENT
            and not _has_restarted(slot, command, at_s)
            # An earlier stop that was waiting for its turn still applies with start sequence 0.
            and (slot.rule.start_sequence > 0 or not slot.stopped.possibly_set(command.issued_s))
            and not cluster.timeline.is_disturbed(run.host, command.issued_s, at_s)
        ):
            yield run, f"{slot} had not started again"


def _exists(cluster: HistoryView, slot: Slot, at_s: float) -> bool:
    """Return whether the rules name a slot's application, or a host has it for a pattern."""
    return not cluster.configuration.has_patterns or any(
        each.program == slot.program and each.start_s <= at_s < each.end_s
        for each in cluster.history.installations
    )


def _known_runs(cluster: HistoryView, slot: Slot, command: Command) -> list[Run]:
    """Return the runs that were in service, as the master had to know, when a command came."""
    before_s = command.issued_s - cluster.deadlines.message_s
    return [
        run
        for run in slot.alive(command.issued_s)
        if run.start_s < before_s
        and run.stopping_s > command.issued_s
        and not cluster.is_unknown(run, command.issued_s)
    ]


def _has_restarted(slot: Slot, command: Command, at_s: float) -> bool:
    done_s = slot.ready_s if command.action is Action.RESTART_APPLICATION else slot.started_s
    return any(run.start_s >= command.issued_s and done_s(run) <= at_s for run in slot.runs)


def _is_uncontested(cluster: HistoryView, slot: Slot, command: Command, until_s: float) -> bool:
    """Return whether no other request may have overridden a command for a slot."""
    is_contested = any(
        write.source is not command
        and write.issued_s <= until_s
        and write.applied_s + cluster.deadlines.message_s >= command.issued_s
        for write in slot.stopped.sets + slot.stopped.clears
    )
    return not is_contested and not slot.may_be_held(command.issued_s, until_s)


def _check_restart_finishes(
    cluster: HistoryView, causes: Causes, command: Command, report: Report
) -> None:
    slots = [slot for slot in cluster.slots if command in slot.commands]
    if command.action is Action.ROLLING_RESTART and any(
        _may_halt(cluster, s, command) for s in slots
    ):
        return
    for slot in slots:
        is_rolling = command.action is Action.ROLLING_RESTART
        if is_rolling and not has_requirements_met(cluster, causes, slot, cluster.now_s):
            continue  # it keeps running, because it could not start again
        for run in _known_runs(cluster, slot, command):
            if run.is_alive(cluster.now_s) and _is_uncontested(cluster, slot, command, NEVER):
                detail = f"{command} has not restarted {run}"
                report.add(cluster.overdue(Property.COMMANDS, "restart-unfinished", detail))


def _may_halt(cluster: HistoryView, slot: Slot, command: Command) -> bool:
    """Return whether a slot may have ended a rolling restart by failing to start again."""
    runs = [run for run in slot.runs if run.end_s > command.issued_s]
    is_down = bool(runs) and not slot.alive(cluster.now_s)
    is_late = any(slot.overdue_s(run) <= cluster.now_s for run in runs)
    return is_down or is_late or any(run.end_s < NEVER == slot.ready_s(run) for run in runs)


def _is_false_failure(cluster: HistoryView, command: Command) -> bool:
    """Return whether a restart went perfectly and the host that reported on it could know that."""
    timeline = cluster.timeline
    issued_s = command.issued_s
    at_s = command.answered_s
    is_member = command.host not in cluster.history.directors_at(issued_s)
    if (
        not command.waits
        or not timeline.is_calm(issued_s, issued_s + cluster.deadlines.message_s)
        or any(timeline.has_fault(host, at_s, at_s) for host in cluster.configuration.hosts)
        or (is_member and not timeline.is_calm(issued_s, at_s))
    ):
        return False
    # After a fault, the host may have given up just before the last report arrived.
    known_s = at_s if timeline.is_calm(issued_s, at_s) else at_s - cluster.deadlines.message_s
    restarted = 0
    for slot in (slot for slot in cluster.slots if command in slot.commands):
        runs = [run for run in slot.runs if run.end_s > issued_s and run.start_s < at_s]
        if not runs and slot.rule.start_sequence <= 0 and command.action is not Action.RESTART:
            continue
        is_clean = all(
            run.ending in (None, Ending.STOPPED_BY_AGENT, Ending.COMPLETED)
            and (run.start_s < issued_s or slot.overdue_s(run) > at_s)
            for run in runs
        )
        is_clean = is_clean and not any(
            run.is_alive(at_s) and run.start_s < issued_s for run in runs
        )
        if not (
            is_clean
            and _has_restarted(slot, command, known_s)
            and _is_uncontested(cluster, slot, command, at_s)
        ):
            return False
        restarted += 1
    return restarted > 0


def _may_have_returned(cluster: HistoryView, slot: Slot, run: Run, drained_s: float) -> bool:
    """Return whether a drain had failed for a program, or its colocated application, before a run.

    That is so if the drain has stopped a program which then did not become ready on a new host,
    or for which no host was left.
    """
    for member in cluster.members(slot.application) if cluster.is_colocated(slot) else [slot]:
        earlier = [each for each in member.runs if each.start_s < run.start_s]
        on_host = (each for each in earlier if each.host == run.host)
        left_s = min((each.end_s for each in on_host if each.end_s > drained_s), default=NEVER)
        is_job = member.rule.wait_exit
        if left_s == NEVER and not is_job:
            continue

        elsewhere = [e for e in earlier if e.host != run.host and e.start_s > drained_s]
        if any(member.started_s(each) == NEVER for each in elsewhere):
            return True
        if not elsewhere and not is_job and not cluster.can_leave(member, left_s):
            return True
    return False


def _check_drained_hosts(cluster: HistoryView, report: Report) -> None:
    for slot, run in agent_starts(cluster):
        drain = cluster.drained[run.host].certainly_set(run.start_s)
        if (
            drain is not None
            and slot.rule.single
            and cluster.timeline.calm_after(drain.acknowledged_s) < run.start_s
            and not cluster.is_manual(slot, run)
            and not is_kept_by_pause(cluster, slot, run)
            and not _may_have_returned(cluster, slot, run, drain.issued_s)
        ):
            detail = f"{run} was placed on a drained host, after {drain}"
            violation = Violation(Property.COMMANDS, "drain-ignored", run.start_s, detail)
            report.add(violation, drain.exemption)


def _check_drains_finish(cluster: HistoryView, causes: Causes, report: Report) -> None:
    for slot in cluster.slots:
        for run in slot.alive(cluster.now_s) if slot.rule.single else ():
            drain = cluster.drained[run.host].certainly_set(cluster.now_s)
            if (
                drain is not None
                and not (cluster.is_manual(slot, run) and run.start_s > drain.issued_s)
                and not slot.may_be_held(cluster.now_s)
                and not _may_have_returned(cluster, slot, run, drain.issued_s)
                and cluster.can_leave(slot, cluster.now_s)
                and has_requirements_met(cluster, causes, slot, cluster.now_s)
            ):
                detail = f"{run} fits elsewhere, and was not moved after {drain}"
                violation = cluster.overdue(Property.COMMANDS, "drain-unfinished", detail)
                seems_later = cluster.is_manual(slot, run) and cluster.timeline.may_seem_reversed(
                    run.host, run.start_s, drain.issued_s
                )
                report.add(violation, Exemption.CLOCK_ORDER if seems_later else drain.exemption)
