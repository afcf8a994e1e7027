"""Commands that tell what is.

Invariants: what has a body in the event interface is told with exactly its keys.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

import msgspec

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.clocks import NS_PER_MS
from supvisors.agent.handlers.context import CommandContext
from supvisors.agent.handlers.copies import copies
from supvisors.api.control_socket import AgentMetrics, ClusterSummary, NatsMetrics
from supvisors.api.table import API_VERSION
from supvisors.core import ClusterView
from supvisors.core.view import Intent, PlanStatus, Wanted
from supvisors.model import (
    ConciliationStrategy,
    ExitFacts,
    ProcessInfo,
    ProcessState,
    StartingStrategy,
)
from supvisors.wire import body_as_dict

#: Registers that say nothing to an operator: rules decide, or what they decided was done.
_SILENT: Final[frozenset[Wanted]] = frozenset({"auto", "started"})


def api_version(_sight: CommandContext) -> str:
    """Return the version of the namespace."""
    return API_VERSION


def supvisors_state(context: CommandContext) -> object:
    """Return the body of `supvisors`."""
    return body_as_dict(context.view.supvisors)


def master_address(context: CommandContext) -> str:
    """Return the name of the master, '' without one."""
    return context.view.master or ""


def strategies(context: CommandContext) -> object:
    """Return the strategies in force, by the names of their options, and all that there are."""
    return {
        "auto_fence": context.strategies.auto_fence,
        "starting_strategy": context.strategies.starting.name,
        "conciliation_strategy": context.strategies.conciliation.name,
        "starting_strategies": [each.name for each in StartingStrategy],
        "conciliation_strategies": [each.name for each in ConciliationStrategy],
    }


def address_info(context: CommandContext, name: str) -> object:
    """Return the body of `address` of one address."""
    for status in context.view.addresses:
        if status.address_name == name:
            return body_as_dict(status)
    raise lookup.unknown("host", name, (each.address_name for each in context.view.addresses))


def all_addresses_info(context: CommandContext) -> object:
    """Return the bodies of `address`, in list order."""
    return [body_as_dict(status) for status in context.view.addresses]


def application_info(context: CommandContext, name: str) -> object:
    """Return the body of `application` of one application."""
    return body_as_dict(lookup.application(context.view, name))


def all_applications_info(context: CommandContext) -> object:
    """Return the bodies of `application`, by name."""
    return [body_as_dict(status) for status in context.view.applications]


def process_info(context: CommandContext, named: str) -> object:
    """Return the bodies of `process` of those that are meant."""
    return [body_as_dict(status) for status in lookup.processes(context.view, named)]


def all_process_info(context: CommandContext) -> object:
    """Return the bodies of `process`, by name."""
    return [body_as_dict(status) for status in context.view.processes]


def conflicts(context: CommandContext) -> object:
    """Return the bodies of `process` of those that run more often than their rules want."""
    return [
        body_as_dict(status)
        for status in context.view.processes
        if lookup.name_of(status) in context.view.conflicts
    ]


def plans(context: CommandContext) -> object:
    """Return the plans under way, by id."""
    return [_plan(plan) for plan in context.view.plans]


def warnings(context: CommandContext) -> object:
    """Return what an operator should look at, in sentences."""
    return list(context.view.warnings)


def history(context: CommandContext, seconds: int) -> object:
    """Return what happened in the last seconds, the oldest first.

    As structs of `date_ms`, in POSIX ms, and `kind`, `who`, `what` and `why`, in words. `failure`
    is true for an entry that reports a failure.
    """
    since_ms = time.time_ns() // NS_PER_MS - 1000 * seconds
    return [
        {"date_ms": t_ms, "kind": kind, "who": who, "what": what, "why": why, "failure": failure}
        for t_ms, kind, who, what, why, failure in context.history(since_ms)
    ]


def status(context: CommandContext) -> object:
    """Return all that is known at one instant, and what an operator should look at."""
    return {
        "supvisors": supvisors_state(context),
        "master": master_address(context),
        "addresses": all_addresses_info(context),
        "applications": all_applications_info(context),
        "processes": all_process_info(context),
        "plans": plans(context),
        "intents": [
            intent_info(each) for each in context.view.intents if each.wanted not in _SILENT
        ],
        "absent": [each.address for each in context.view.absences if each.absent],
        "rules": dict(context.view.rules),
        "notes": list(context.view.notes),
        "warnings": list(context.view.warnings),
        "copies": copies(context),
        "now_ms": time.time_ns() // NS_PER_MS,
        **({"cluster": {**context.cluster, **_lease(context.view)}} if context.cluster else {}),
    }


def _lease(view: ClusterView) -> dict[str, object]:
    lease = view.lease
    if lease is None:
        return {}
    age_ms = round(lease.age_s * 1000)
    return {"lease": {"holder": lease.holder, "token": lease.token, "age_ms": age_ms}}


def board(view: ClusterView, stream: str) -> ClusterSummary:
    """Return the part of a view that the event interface does not tell."""
    return ClusterSummary(
        address=view.local,
        agent=True,
        master=view.master or "",
        quorum=view.has_quorum,
        plans=tuple(map(_plan, view.plans)),
        intents=tuple(intent_info(each) for each in view.intents if each.wanted not in _SILENT),
        conflicts=view.conflicts,
        fenced=tuple(each.address for each in view.fences if each.fenced),
        absent=tuple(each.address for each in view.absences if each.absent),
        warnings=view.warnings,
        stream=stream,
        rules=dict(view.rules).get(view.local, ""),
    )


def summary_info(context: CommandContext) -> object:
    """Return the board, with the identity of the event stream that belongs to it."""
    found = msgspec.to_builtins(board(context.view, context.stream))
    del found["agent"]
    return found


def metrics(
    infos: Iterable[ProcessInfo], journal: tuple[int, int, int] | None, nats: NatsMetrics | None
) -> AgentMetrics:
    """Return the metrics of this host, given its processes and the counts of its journal."""
    processes = [
        (p.group, p.name, p.state is ProcessState.RUNNING, p.restarts, (p.exit or ExitFacts()).code)
        for p in infos
    ]
    return AgentMetrics(processes, journal, nats)


def _plan(plan: PlanStatus) -> dict[str, object]:
    return {
        "plan_id": plan.plan_id,
        "verb": plan.verb,
        "application_name": plan.application,
        "active": list(plan.active),
        "waiting": list(plan.waiting),
        "why": plan.why,
    }


def intent_info(intent: Intent) -> dict[str, object]:
    """Return a register as callers see it."""
    return {
        "kind": intent.kind,
        "name": intent.name,
        "wanted": intent.wanted,
        "by": intent.by,
        "why": intent.why,
        "date_ms": intent.stamp // NS_PER_MS,
    }
