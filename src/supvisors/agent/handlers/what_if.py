"""Dry runs, which predict the starts and stops that a command would cause and change nothing.

A dry run is rejected in the same cases as the real command.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import Final

import msgspec

from supvisors.agent.dump import Dump, write_dump
from supvisors.agent.handlers import applications, conflicts, drain, lookup, move, programs
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Computation,
    Deferred,
    Verified,
)
from supvisors.agent.handlers.dependencies import running_dependents
from supvisors.agent.handlers.standbys import standby_fields
from supvisors.api.results import DryRunBody
from supvisors.core.explain.dry_run import (
    DryRunOutcome,
    PlannedCommand,
    fencing_warning,
    suspension_note,
    try_loss,
)
from supvisors.core.operators.command import DesiredCommand
from supvisors.core.protocol.inputs import DirectCommand, MasterRequest
from supvisors.core.rejections import RequestRejectedError
from supvisors.domain.model import AddressState, ProcessStatus
from supvisors.domain.patterns import OWN_GROUPS

_NO_HOST_LEFT: Final = (
    "no host would be left on which programs may start, so nothing could move or fail over"
)


def plan_start(
    context: CommandContext,
    name: str,
    strategy: str | int,
    address: str,
    extra_args: str,
    here: bool,
) -> Computation[DryRunBody]:
    """Predict the effect of `start_programs`."""
    command = partial(programs.start_programs, context, name, strategy, address, extra_args, here)
    return _preview(context, command)


def plan_stop(context: CommandContext, name: str, address: str) -> Computation[DryRunBody]:
    """Predict the effect of `stop_programs`."""
    preview = _preview(context, partial(programs.stop_programs, context, name, address))

    def work() -> DryRunBody:
        body = preview.work()
        if dependents := running_dependents(context, set(body["down"])):
            body["warnings"] = [f"{name} is required by {', '.join(dependents)}"]
        return body

    return Computation(work)


def plan_start_all(context: CommandContext) -> Computation[DryRunBody]:
    """Predict the effect of starting all applications that have a start sequence."""
    return _dry_run(context, partial(applications.restart_sequence, context))


def plan_stop_all(context: CommandContext) -> Computation[DryRunBody]:
    """Predict the effect of stopping all managed applications."""
    return _dry_run(context, partial(applications.stop_all_applications, context))


def plan_start_any(
    context: CommandContext, pattern: str, strategy: str | int, extra_args: str
) -> Computation[DryRunBody]:
    """Predict which of the matching processes would start, and where."""
    return _dry_run(
        context, partial(programs.start_any_process, context, strategy, pattern, extra_args)
    )


def plan_restart(
    context: CommandContext,
    name: str,
    strategy: str | int,
    address: str,
    extra_args: str,
    rolling: int,
) -> Computation[DryRunBody]:
    """Predict the effect of `restart_programs`."""
    command = partial(
        programs.restart_programs,
        context,
        name,
        strategy,
        address,
        extra_args,
        rolling,
        healthy_s=0,
    )
    return _preview(context, command)


def plan_on_host(
    context: CommandContext, named: str, action: str, address: str
) -> Computation[DryRunBody]:
    """Predict the effect of `move_process` or `keep_copy`."""
    actions = {"move": move.move_process, "keep": conflicts.keep_copy}
    if action not in actions:
        text = f"unknown action '{action}'. Hint: choose one of {', '.join(actions)}"
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    return _dry_run(context, partial(actions[action], context, named, address))


def plan_conciliate(context: CommandContext, strategy: str | int) -> Computation[DryRunBody]:
    """Predict the effect of resolving all conflicts (processes that run on too many hosts)."""
    return Computation(partial(_simulate, context, conflicts.conciliate(context, strategy)))


def plan_drain(context: CommandContext, name: str) -> Computation[DryRunBody]:
    """Predict the effect of draining some hosts, which moves their programs to the others."""

    def work() -> DryRunBody:
        body = _simulate(context, drain.drain(context, name, wait=False))

        # An operator may drain both standbys first, and then switch them off together.
        view = context.view
        hosts = drain.hosts_in(context, name)
        drained = {*hosts, *(each.name for each in view.intents if each.wanted == "drained")}
        body = _with_fencing(context, body, drained)

        running = (each for each in view.addresses if each.state is AddressState.RUNNING)
        if all(each.address_name in drained for each in running):
            body["warnings"] = [_NO_HOST_LEFT, *body.get("warnings", ())]

        if staying := _copies_on(context, hosts):
            body["notes"].append(f"each host keeps its own copy of {', '.join(staying)}")
        return _with_standbys(context, body, hosts)

    return Computation(work)


def plan_loss(context: CommandContext, name: str) -> Computation[DryRunBody]:
    """Predict the effect of a power failure on a host."""
    state = lookup.check_address(context.addresses, name)
    if state is not AddressState.RUNNING:
        raise CommandRejectedError(
            "FAILED",
            f"{name} is already {state.name}, so its loss cannot be simulated. Hint: see "
            "'supvisors status'",
        )

    def work() -> DryRunBody:
        note = f"{name} is the master: failover would begin only after a new master is elected"
        notes = [note] if name == context.view.master else []
        if note := suspension_note(context.view, context.snapshot, name):
            notes.append(note)
        outcome = try_loss(context.view, context.snapshot, name)
        body = _with_fencing(context, _body(context, outcome, *notes), {name})
        if reduced := _also_elsewhere(context, name):
            body["reduced"] = reduced
        return _with_standbys(context, body, [name])

    return Computation(work)


def _processes_on(context: CommandContext, hosts: Collection[str]) -> Iterator[ProcessStatus]:
    """Yield the users' processes that run on any of some hosts."""
    for each in context.view.processes:
        if each.application_name not in OWN_GROUPS and not set(hosts).isdisjoint(each.addresses):
            yield each


def _copies_on(context: CommandContext, hosts: Collection[str]) -> list[str]:
    """Return the processes on some hosts whose rule gives each host a copy."""
    rules = context.rules
    return [
        lookup.name_of(each)
        for each in _processes_on(context, hosts)
        if rules.is_managed(each.application_name)
        and not rules.process(each.application_name, each.process_name).single
    ]


def _also_elsewhere(context: CommandContext, host: str) -> list[str]:
    return [lookup.name_of(e) for e in _processes_on(context, [host]) if len(e.addresses) > 1]


def get_dump(context: CommandContext) -> Computation[str]:
    """Return a text dump of the cluster state from which the master decides starts and stops."""

    def work() -> str:
        cluster, applications = context.snapshot(None)
        return write_dump(Dump(cluster, tuple(applications)))

    return Computation(work)


def _preview(context: CommandContext, make: Callable[[bool], Verified]) -> Computation[DryRunBody]:
    def work() -> DryRunBody:
        command = make(False)  # this builds the view, which must not delay the agent
        try:
            return _simulate(context, command.request())
        except CommandRejectedError as error:
            if error.fault != command.unchanged_fault:
                raise
            result = command.check(context, False)
            return _body(context, DryRunOutcome(), result["message"] if result else error.text)

    return Computation(work)


def _dry_run(
    context: CommandContext, command: Callable[..., Deferred[object]]
) -> Computation[DryRunBody]:
    return Computation(lambda: _simulate(context, command(wait=False)))


def _simulate(context: CommandContext, command: Deferred[object]) -> DryRunBody:
    request = command.make_input(0)
    if isinstance(request, DirectCommand):
        starts = (PlannedCommand(1, "start", n, context.view.local) for n in request.namespecs)
        return _body(context, DryRunOutcome(tuple(starts)))
    assert isinstance(request, MasterRequest), "a query has no dry run"
    assert isinstance(request.wanted, DesiredCommand), "no other command has one"
    wanted = msgspec.structs.replace(request.wanted, console=context.console)
    try:
        return _body(context, wanted.preview(context.view, context.snapshot))
    except RequestRejectedError as rejected:
        raise CommandRejectedError(rejected.fault, str(rejected)) from None


def _with_fencing(context: CommandContext, body: DryRunBody, off: set[str]) -> DryRunBody:
    """Add the warning that switching off these hosts would stop self-fenced applications."""
    warning = fencing_warning(context.view, context.snapshot, off)
    return {**body, "warnings": [warning]} if warning else body


def _with_standbys(context: CommandContext, body: DryRunBody, hosts: Collection[str]) -> DryRunBody:
    """Add the present standbys of the applications that run on some hosts."""
    view = context.view
    names = {each.application_name for each in _processes_on(context, hosts)}
    return {**body, **standby_fields(each for each in view.standbys if each.application in names)}


def _body(context: CommandContext, outcome: DryRunOutcome, *notes: str) -> DryRunBody:
    view = context.view
    caveats = [
        f"this prediction includes a start or stop that is in progress: {plan.why}"
        for plan in view.plans
    ]
    if len({digest for _, digest in view.rules}) > 1:
        caveats.append(
            f"the hosts have different rules; this prediction uses the rules of {view.local}"
        )

    body: DryRunBody = {
        "steps": [
            {
                "step": each.step,
                "verb": each.action,
                "namespec": each.namespec,
                "address": each.address,
            }
            for each in outcome.commands
        ],
        "down": list(outcome.down),
        "problems": list(outcome.problems),
        "notes": [*notes, *outcome.notes, *caveats],
    }
    if outcome.risks:
        body["risks"] = list(outcome.risks)
    return body
