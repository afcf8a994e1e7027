"""Commands that return the current state of the cluster.

A status that the event interface also publishes is returned with exactly the same keys.
"""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Final, TypeVar

import msgspec

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext
from supvisors.agent.handlers.copies import application_copies, copies, copy_counts
from supvisors.agent.handlers.health import health_fields
from supvisors.agent.handlers.standbys import standby_fields
from supvisors.agent.handlers.update import deployment_fields
from supvisors.api import results
from supvisors.api.control_socket import AgentMetrics, ClusterSummary, NatsMetrics
from supvisors.api.results import HistoryEntryBody
from supvisors.api.table import API_VERSION
from supvisors.core import ClusterView
from supvisors.core.clock import NS_PER_MS
from supvisors.core.explain.jobs import describe_job
from supvisors.core.protocol.inputs import PeerSnapshot
from supvisors.core.rulebook import RuleBook
from supvisors.core.view import Intent, IntentState, JobStatus, PlanStatus
from supvisors.domain.model import AddressStatus, Body, ExitFacts, HealthState, ProcessState
from supvisors.domain.rules import ConciliationStrategy, StartingStrategy
from supvisors.wire import body_as_dict

#: Intents that are not shown to operators, because they do not restrict a process or a host.
_HIDDEN_INTENTS: Final[frozenset[IntentState]] = frozenset({"auto", "started"})
_Shape = TypeVar("_Shape", bound=results.StateBody)


def get_api_version(_context: CommandContext) -> str:
    """Return the version of the `supvisors` XML-RPC namespace."""
    return API_VERSION


def get_supvisors_state(context: CommandContext) -> results.StateBody:
    """Return the state of the cluster, as in the event topic `supvisors`."""
    return _body(results.StateBody, context.view.supvisors)


def get_master_address(context: CommandContext) -> str:
    """Return the name of the master, or '' if there is none."""
    return context.view.master or ""


def get_strategies(context: CommandContext) -> results.StrategiesBody:
    """Return the configured strategies by option name, and the lists of all strategies."""
    # Clients expect the name of a strategy, and without one a conflict waits for an operator.
    conciliation = context.strategies.conciliation or ConciliationStrategy.USER
    return {
        "auto_fence": context.strategies.auto_fence,
        "starting_strategy": context.strategies.starting.name,
        "conciliation_strategy": conciliation.name,
        "conciliation_strategy_is_set": context.strategies.conciliation is not None,
        "starting_strategies": [each.name for each in StartingStrategy],
        "conciliation_strategies": [each.name for each in ConciliationStrategy],
    }


def get_address_info(context: CommandContext, name: str) -> results.AddressBody:
    """Return the status of one host, as in the event topic `address`."""
    for status in context.view.addresses:
        if status.address_name == name:
            return _body(results.AddressBody, status)
    raise lookup.unknown("host", name, (each.address_name for each in context.view.addresses))


def get_all_addresses_info(context: CommandContext) -> list[results.AddressBody]:
    """Return the statuses of all hosts, in the order of the address list."""
    return [_body(results.AddressBody, status) for status in context.view.addresses]


def get_application_info(context: CommandContext, name: str) -> results.ApplicationBody:
    """Return the status of one application, as in the event topic `application`."""
    return _body(results.ApplicationBody, lookup.application(context.view, name))


def get_all_applications_info(context: CommandContext) -> list[results.ApplicationBody]:
    """Return the statuses of all applications, sorted by name."""
    return [_body(results.ApplicationBody, status) for status in context.view.applications]


def get_process_info(context: CommandContext, named: str) -> list[results.ProcessBody]:
    """Return the statuses of the matching processes, as in the event topic `process`."""
    return [_body(results.ProcessBody, status) for status in lookup.processes(context.view, named)]


def get_all_process_info(context: CommandContext) -> list[results.ProcessBody]:
    """Return the statuses of all processes, sorted by name."""
    return [_body(results.ProcessBody, status) for status in context.view.processes]


def get_conflicts(context: CommandContext) -> list[results.ProcessBody]:
    """Return the statuses of the processes that run on more hosts than their rules allow."""
    return [
        _body(results.ProcessBody, status)
        for status in context.view.processes
        if lookup.name_of(status) in context.view.conflicts
    ]


def get_plans(context: CommandContext) -> list[results.PlanBody]:
    """Return the plans in progress, sorted by ID.

    A plan is a set of starts and stops with the same cause, such as one command or failover.
    """
    return [_plan(plan) for plan in context.view.plans]


def get_warnings(context: CommandContext) -> list[str]:
    """Return the current warnings as messages."""
    return list(context.view.warnings)


def get_history(context: CommandContext, seconds: int) -> list[results.HistoryEntryBody]:
    """Return the history entries of the last `seconds`, oldest first.

    Each entry has `date_ms` in POSIX ms, and the strings `kind`, `who`, `what` and `why`. `failure`
    is true for an entry that reports a failure.
    """
    since_ms = time.time_ns() // NS_PER_MS - 1000 * seconds
    return [
        HistoryEntryBody(
            date_ms=entry.t_ms,
            kind=entry.kind,
            code=entry.code,
            who=entry.who,
            what=entry.what,
            why=entry.why,
            failure=entry.is_failure,
            address=entry.address,
            count=entry.crashes or 1,
            first_ms=entry.first_ms or entry.t_ms,
            state=entry.state,
            cause=entry.cause,
        )
        for entry in context.history(since_ms)
    ]


def get_status(context: CommandContext) -> results.StatusBody:
    """Return a consistent snapshot of the whole cluster, including its warnings."""
    counts = copies(context)
    return {
        **_overview(context.view),
        "supvisors": get_supvisors_state(context),
        "addresses": [_with_last_heartbeat(context.view, each) for each in context.view.addresses],
        "applications": get_all_applications_info(context),
        "processes": get_all_process_info(context),
        "health": [_body(results.HealthBody, status) for status in context.view.health],
        "rules": dict(context.view.rules),
        "notes": list(context.view.notes),
        "copies": counts,
        "application_copies": application_copies(context.view, context.rules, counts),
        "now_ms": time.time_ns() // NS_PER_MS,
        **_topology(context),
    }


def _overview(view: ClusterView) -> results.OverviewBody:
    return {
        "master": view.master or "",
        "plans": list(map(_plan, view.plans)),
        "intents": [
            intent_info(each) for each in view.intents if each.wanted not in _HIDDEN_INTENTS
        ],
        "jobs": list(map(_job, view.jobs)),
        "absent": [each.address for each in view.absences if each.absent],
        "warnings": list(view.warnings),
        **health_fields(view),
        **standby_fields(view.standbys),
        **deployment_fields(view.deployments),
    }


def _job(status: JobStatus) -> results.JobBody:
    job = status.record
    return {
        "namespec": job.namespec,
        "result": job.result.value,
        "failed": job.has_failed,
        "ended_ms": 1000 * job.ended_s,
        "next_ms": 1000 * status.next_s,
        "skipped": job.skipped,
        "why": describe_job(status),
    }


def _body(shape: type[_Shape], status: Body) -> _Shape:
    """Return a status as the event interface publishes it."""
    return msgspec.convert(body_as_dict(status), shape)


def _with_last_heartbeat(view: ClusterView, status: AddressStatus) -> results.AddressBody:
    """Return a host's status with the times of its last heartbeat, published or not."""
    remote_ms, local_ms = view.heartbeats_ms.get(status.address_name, (0, 0))
    if local_ms > status.local_time_ms:
        status = replace(status, remote_time_ms=remote_ms, local_time_ms=local_ms)
    return _body(results.AddressBody, status)


def _topology(context: CommandContext) -> results.TopologyBody:
    if context.cluster is None:
        return {}
    cluster = context.cluster.copy()
    if (lease := context.view.lease) is not None:
        age_ms = round(lease.age_s * 1000)
        cluster["lease"] = {"holder": lease.holder, "token": lease.token, "age_ms": age_ms}
    return {"cluster": cluster}


def cluster_summary(view: ClusterView, rules: RuleBook, stream: str) -> ClusterSummary:
    """Return the summary as a message for the HTTP server or a member."""
    return msgspec.convert({**_summary(view, rules, stream), "agent": True}, ClusterSummary)


def get_summary(context: CommandContext) -> results.SummaryBody:
    """Return the master, ongoing work, conflicts and warnings, and this agent's event stream ID."""
    return _summary(context.view, context.rules, context.stream)


def _summary(view: ClusterView, rules: RuleBook, stream: str) -> results.SummaryBody:
    counts = copy_counts(view, rules)
    return {
        **_overview(view),
        "address": view.local,
        "quorum": view.has_quorum,
        "conflicts": list(view.conflicts),
        "fenced": [each.address for each in view.fences if each.fenced],
        "floating_addresses": dict(view.floating_addresses),
        "stream": stream,
        "rules": dict(view.rules).get(view.local, ""),
        "managed": list(filter(rules.is_managed, (e.application_name for e in view.applications))),
        "copies": counts,
        "application_copies": application_copies(view, rules, counts),
    }


def metrics(
    snapshot: PeerSnapshot | None,
    rules: RuleBook,
    journal: tuple[int, int, int] | None,
    nats: NatsMetrics | None,
) -> AgentMetrics:
    """Return this host's values for `/metrics`: process states, journal counters and NATS state.

    Args:
        snapshot: this host's processes and reports, or None if they are not known yet.
    """
    infos = snapshot.processes if snapshot is not None else ()
    runs = {report.namespec: report.run for report in snapshot.reports} if snapshot else {}
    processes = []
    health = []
    for info in infos:
        run = runs.get(info.namespec)
        is_up = info.state is ProcessState.RUNNING and not (run and run.suspended_ns)
        exit_code = (info.exit or ExitFacts()).code
        processes.append((info.group, info.name, is_up, info.restarts, exit_code))

        state, restarts = (run.known_health, run.health_restarts) if run else (HealthState.NONE, 0)
        rule = rules.process(info.group, info.name)
        if state or rule.readiness or rule.liveness or rule.memory_limit_bytes:
            health.append((info.group, info.name, state.name, restarts))
    return AgentMetrics(processes, journal, nats, health)


def _plan(plan: PlanStatus) -> results.PlanBody:
    return {
        "plan_id": plan.plan_id,
        "verb": plan.action,
        "application_name": plan.application,
        "active": list(plan.active),
        "waiting": list(plan.waiting),
        "why": plan.why,
        "waits": list(plan.waits),
        "cause": plan.cause,
        "address": plan.address,
    }


def intent_info(intent: Intent) -> results.IntentBody:
    """Convert an intent (a stored request such as a stop or drain) to the format of the API."""
    return {
        "kind": intent.kind,
        "name": intent.name,
        "address": intent.address,
        "wanted": intent.wanted,
        "by": intent.by,
        "why": intent.why,
        "date_ms": intent.stamp // NS_PER_MS,
    }
