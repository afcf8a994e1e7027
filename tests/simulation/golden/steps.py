"""Calls `reconcile()` repeatedly with hosts that execute every command, and describes each call.

In each step a host advances every run by one phase: a start command makes it STARTING, then it is
RUNNING, and then an init job completes. When nothing else changes, the clock jumps to the next
deadline. The fields of `Application` that depend on other applications keep their values.

A readiness check passes one step after RUNNING, unless the input gives a `health_reason`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import fields, replace
from typing import Any

from supvisors.agent.dump import Dump
from supvisors.core.explain.predicted_requires import PredictedRequirements
from supvisors.core.protocol.records import Assignment, Cause, Departure, PreviousHost, RunRecord
from supvisors.core.reconciler.model import (
    Application,
    Cluster,
    HostState,
    Result,
    Slot,
    SlotOutcome,
    Status,
)
from supvisors.core.reconciler.reconcile import reconcile
from supvisors.domain.runs import ACTIVE_PHASES, HealthState, Origin, Phase, ProgramReport, Run

#: The last line of the description if the calls never reach a stable state.
UNSETTLED = "does not settle"
STEPS_MAX = 60

#: `reconcile()` or a variant that is broken on purpose.
Reconcile = Callable[[Cluster, Application], Result]


def step(dump: Dump) -> tuple[list[Result], Dump]:
    """Return the results for a dump, and the dump after the hosts have reacted to them."""
    cluster = dump.cluster
    resolved = {each.record.name: each for each in dump.applications}
    PredictedRequirements(dump.applications, reconcile).update(cluster, resolved, list(resolved))
    dump = replace(dump, applications=tuple(resolved.values()))
    results = [reconcile(cluster, application) for application in dump.applications]
    applications = tuple(
        replace(
            application,
            record=result.record,
            slots=tuple(_apply_outcome(cluster, outcome) for outcome in result.outcomes),
        )
        for application, result in zip(dump.applications, results, strict=True)
    )
    if applications == dump.applications:
        deadlines_s = [each.deadline_s for result in results for each in result.outcomes]
        deadlines_s += (result.deadline_s for result in results)
        now_s = min(filter(None, deadlines_s), default=cluster.now_s)
        return results, replace(dump, cluster=replace(cluster, now_s=now_s))
    before = [slot for application in dump.applications for slot in application.slots]
    after = [slot for application in applications for slot in application.slots]
    return results, Dump(recount(cluster, before, after), applications)


def recount(cluster: Cluster, before: list[Slot], after: list[Slot]) -> Cluster:
    """Return a cluster whose loadings and numbers of pending runs follow a change of slots."""
    hosts = dict(cluster.hosts)
    pending = cluster.pending
    for sign, slots in ((-1, before), (1, after)):
        for slot in slots:
            planned = {run.address for run in slot.live_runs if run.phase is Phase.PENDING}
            alive = {name for name, each in slot.reports.items() if each.run and each.run.is_alive}
            for name in (planned | alive | {slot.reserved_on}) & hosts.keys():
                host = hosts[name]
                change = sign * (name in planned)
                pending += change
                loading = host.loading + sign * slot.rule.expected_loading
                host = replace(host, loading=loading, runs=host.runs + sign)
                hosts[name] = replace(host, pending=host.pending + change)
    return replace(cluster, hosts=hosts, pending=pending)


def _apply_outcome(cluster: Cluster, outcome: SlotOutcome) -> Slot:
    slot = outcome.slot
    reports = dict(slot.reports)
    for name, report in slot.reports.items():
        if report.run is not None and cluster.host(name).state is HostState.REPORTING:
            reports[name] = replace(report, run=_advance(slot, report.run))
    for command in outcome.commands:
        record = command.run
        report = reports.get(record.address, ProgramReport(slot.namespec))
        run = report.run
        if command.action == "start" and record.run_id > report.highest_run_id:
            run = Run(
                record.incarnation,
                record.run_id,
                Origin.MASTER,
                record.generation,
                record.round,
                self_fence_s=record.self_fence_s,
                failures=record.failures,
            )
        elif command.action == "stop" and run and run.run_id == record.run_id and run.is_alive:
            run = replace(
                run, phase=Phase.STOPPED_BY_COMMAND, is_alive=False, health=HealthState.NONE
            )
        highest_run_id = max(report.highest_run_id, record.run_id)
        reports[record.address] = ProgramReport(slot.namespec, highest_run_id, run)
    return replace(slot, reports=reports)


def _advance(slot: Slot, run: Run) -> Run:
    """Return the next phase of a run. One that is ending in the input never finishes."""
    if run.phase is Phase.STARTING:
        run = replace(run, phase=Phase.RUNNING, has_started=True)
        if slot.rule.readiness is not None:
            run = replace(run, health=HealthState.WAITING, awaits_readiness=True)
        return run
    if run.health is HealthState.WAITING and not run.health_reason:
        return replace(run, health=HealthState.READY, awaits_readiness=False, is_failing=False)
    if run.phase in ACTIVE_PHASES and slot.rule.wait_exit:
        return replace(run, phase=Phase.COMPLETED, is_alive=False)
    return run


def describe(dump: Dump) -> Iterator[str]:
    """Yield the writes, commands and changed statuses of each step until nothing changes."""
    statuses: dict[str, str] = {}
    now_s = dump.cluster.now_s
    for number in range(1, STEPS_MAX):
        results, following = step(dump)
        lines = list(_changes(dump, results, statuses))
        if lines:
            delay_s = dump.cluster.now_s - now_s
            now_s = dump.cluster.now_s
            yield f"step {number}" + (f", {delay_s:g} s later" if delay_s else "")
            yield from lines
        if following == dump:
            return
        dump = following
    yield UNSETTLED


def _changes(dump: Dump, results: list[Result], statuses: dict[str, str]) -> Iterator[str]:
    for application, result in zip(dump.applications, results, strict=True):
        if result.record != application.record:
            written = _differences(application.record, result.record)
            yield f"  {result.record.name}: write {written}"
        yield from (f"  the cluster ends because {_text(cause)}" for cause in result.endings)
        for slot, outcome in zip(application.slots, result.outcomes, strict=True):
            name = f"{slot.namespec}@{slot.replica}" if slot.replica else slot.namespec
            parts = []
            assignment = outcome.slot.assignment
            if assignment is not None and assignment != slot.assignment:
                parts.append(f"write {_written(slot.assignment, assignment)}")
            if outcome.slot.reserved_on not in ("", slot.reserved_on):
                parts.append(f"reserve {outcome.slot.reserved_on}")
            parts += [f"send {each.action} {_name(each.run)}" for each in outcome.commands]
            status = _status(outcome.status)
            if statuses.get(name) != status:
                statuses[name] = status
                parts.append(f"is {status}")

            stay = outcome.stay
            words = (stay.reason, stay.next_host, stay.bystander, stay.offered_host) if stay else ()
            staying = " ".join(filter(None, words))
            if statuses.get(f"stay of {name}", "") != staying:
                statuses[f"stay of {name}"] = staying
                parts += [f"stays: {staying}"] if staying else []
            if parts:
                yield f"  {name}: {'; '.join(parts)}"


def _written(before: Assignment | None, after: Assignment) -> str:
    run = after.run
    is_same_run = before is not None and _name(before.run) == _name(run)
    previous = before.run if before is not None and is_same_run else _blank(run)
    blank = Assignment(after.namespec, after.replica, run)
    rest = _differences(replace(before or blank, run=run), after)
    return " ".join(filter(None, (_name(run), _differences(previous, run), rest)))


def _blank(run: RunRecord) -> RunRecord:
    return RunRecord(run.address, run.incarnation, run.run_id)


def _name(run: RunRecord) -> str:
    return f"{run.address}/{run.incarnation}#{run.run_id}"


def _differences(before: Any, after: Any) -> str:
    return " ".join(
        f"{field.name}={_text(value)}"
        for field in fields(after)
        if (value := getattr(after, field.name)) != getattr(before, field.name)
    )


def _text(value: Any) -> str:
    if isinstance(value, Cause):
        details = [value.timestamp, value.subject, value.address, value.strategy, value.at_a_time]
        text = ",".join(map(str, filter(None, details)))
        return f"{value.kind}({text})" if text else str(value.kind)
    if isinstance(value, Departure):
        return f"{value.address}({value.timestamp})"
    if isinstance(value, PreviousHost):
        return f"{value.name}({value.reason})"
    if isinstance(value, RunRecord):
        return f"{_name(value)} {_differences(_blank(value), value)}"
    if isinstance(value, tuple):
        return f"[{', '.join(map(_text, value))}]"
    return str(value).lower()


def _status(status: Status) -> str:
    text = " ".join(filter(None, (status.state, status.reason, status.subject)))
    if status.cause.kind:
        text += f" because {_text(status.cause)}"
    return text if status.deadline_s is None else f"{text} until {status.deadline_s:g} s"
