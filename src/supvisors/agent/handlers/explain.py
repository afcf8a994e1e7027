"""Commands that explain the state of a process.

They return the details that the original event format (dialect 1) lacks: exit code, signal, run
time, restart count and the cause of the last change. All timestamps are on the clock of this host.
"""

from __future__ import annotations

from collections.abc import Mapping

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.clocks import clock_offsets_ms, local_date_ms
from supvisors.agent.handlers.context import CommandContext
from supvisors.agent.handlers.rules_info import of_application, of_process
from supvisors.api import results
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import SlotStatus
from supvisors.domain.model import NO_EXIT, HealthState
from supvisors.domain.process_info import Transition


def why(context: CommandContext, named: str) -> results.WhyBody:
    """Return the state, rules and recent transitions of one process, with their reasons."""
    name = lookup.name_of(lookup.one_process(context, named))
    found = context.why(name)
    if found is None:  # removed since the view was made
        raise lookup.unknown("process", named, map(lookup.name_of, context.view.processes))

    offsets_ms = clock_offsets_ms(context)
    body: results.WhyBody = {
        "namespec": name,
        "statecode": int(found.status.state),
        "statename": found.status.state.name,
        "expected_exit": found.status.expected_exit,
        "addresses": list(found.status.addresses),
        "managed": found.managed,
        "rule": of_process(found.rule, context.strategies),
        "application_rule": of_application(found.application_rule, context.strategies),
        "wanted": found.wanted.wanted if found.wanted else "auto",
        "wanted_by": found.wanted.by if found.wanted else "",
        "wanted_why": found.wanted.why if found.wanted else "",
        "arguments": found.arguments,
        "decided": found.decided,
        "slots": [_slot(each) for each in found.slots],
        "places": [{"address": address, "refused": reason} for address, reason in found.places],
        "restarts": found.restarts,
        "transitions": [_transition(each, offsets_ms) for each in found.transitions],
    }

    if found.scale is not None:
        program, count, numprocs = found.scale
        body["scale"] = {"program": program, "count": count, "numprocs": numprocs}
    return body


def why_application(context: CommandContext, name: str) -> list[results.ProcessReasonBody]:
    """Return the dependencies of each process of an application, and the reason for its state."""
    found = context.why_application(name)
    if not found:
        raise lookup.unknown(
            "application", name, {p.application_name for p in context.view.processes}
        )
    return [_member(context, namespec, status) for namespec, status in found.items()]


def _member(
    context: CommandContext, namespec: str, status: SlotStatus | None
) -> results.ProcessReasonBody:
    application, _, process = namespec.partition(":")
    rule = context.process_rule(application, process)
    if rule.infers_required and (reports := context.infos(namespec)):
        rule = rule.for_kind(reports[0].info.kind)

    return {
        "namespec": namespec,
        "start_sequence": rule.start_sequence,
        "required": rule.required,
        "wait_exit": rule.wait_exit,
        "requires": entries_of(namespec, rule),
        "state": status.state.value if status else "",
        "reason": status.reason if status else "",
        "subject": status.subject if status else "",
        "why": status.text if status else "",
    }


def _slot(slot: SlotStatus) -> results.SlotBody:
    return {
        "replica": slot.replica,
        "state": slot.state.value,
        "reason": slot.reason,
        "why": slot.text,
        "details": slot.details,
        "hint": slot.hint,
        "unmet": list(slot.unmet),
    }


def _transition(change: Transition, offsets_ms: Mapping[str, int]) -> results.TransitionBody:
    return {
        "date_ms": local_date_ms(change.at_ns, offsets_ms.get(change.address, 0)),
        "address": change.address,
        "from": change.before.name if change.before is not None else "",
        "to": change.after.name,
        "why": change.why,
        "details": change.details,
    }


def get_process_facts(context: CommandContext, named: str) -> list[results.FactsBody]:
    """Return the state, PID, last exit and restart count of the matching processes on each host."""
    names = {lookup.name_of(status) for status in lookup.processes(context.view, named)}
    offsets_ms = clock_offsets_ms(context)
    desired_states = {
        i.name: i.wanted for i in context.view.intents if i.kind == "process" and not i.address
    }
    return [
        _facts(each, offsets_ms, desired_states.get(each.info.namespec, "auto"))
        for each in context.view.infos
        if each.info.namespec in names
    ]


def _facts(
    where: ProcessOnAddress, offsets_ms: Mapping[str, int], wanted: str
) -> results.FactsBody:
    """Return a process's state, PID and last exit on one host. Inapplicable values are None."""
    info = where.info
    lost = where.lost
    exit_facts = info.exit or NO_EXIT
    changed_ms = local_date_ms(info.event_ns, offsets_ms.get(where.address, 0))
    return {
        "application_name": info.group,
        "process_name": info.name,
        "address": where.address,
        "statecode": int(info.state),
        "statename": info.state.name,
        "expected": info.expected,
        "pid": info.pid,
        "event_time_ms": changed_ms if lost is None else local_date_ms(lost.since_ns, 0),
        "exit_code": exit_facts.code,
        "signal": exit_facts.signal,
        "run_time_ms": exit_facts.run_time_ms,
        "spawn_error": exit_facts.spawn_error,
        "restarts": info.restarts,
        "cause": where.cause.text,
        "cause_code": where.cause.code.value,
        "cause_details": where.cause.details,
        "previous_address": where.cause.previous_address,
        "decided": where.decided,
        "health": (where.health.state if where.health else HealthState.NONE).name,
        "health_reason": where.health.reason if where.health else "",
        "wanted": wanted,
    }
