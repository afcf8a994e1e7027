"""Commands that tell what would happen, and change nothing.

Invariants: a dry run is refused as the real command would be.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from functools import partial

from supvisors.agent.handlers import administration, control, lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Computation,
    Deferred,
)
from supvisors.core.dry_run import DryRunOutcome, try_loss, try_request
from supvisors.core.inputs import MasterRequest
from supvisors.core.orchestration.requests import RequestRejectedError
from supvisors.dump import Dump, write_dump
from supvisors.model import AddressState


def plan_start(context: CommandContext, name: str, strategy: str | int) -> Computation:
    """Return the orders for the start of an application, or of processes."""
    if ":" in name:
        return _later(context, partial(control.start_process, context, strategy, name, ""))
    return _later(context, partial(control.start_application, context, strategy, name))


def plan_stop(context: CommandContext, name: str) -> Computation:
    """Return the orders for the stop of an application, or of processes."""
    command = control.stop_process if ":" in name else control.stop_application
    return _later(context, partial(command, context, name))


def plan_restart(context: CommandContext, name: str, strategy: str | int) -> Computation:
    """Return the orders for the restart of an application, or of processes."""
    if ":" in name:
        return _later(context, partial(control.restart_process, context, strategy, name, ""))
    return _later(context, partial(control.restart_application, context, strategy, name))


def plan_rolling_restart(context: CommandContext, named: str, at_a_time: int) -> Computation:
    """Return the orders for a rolling restart."""
    return _later(context, partial(control.rolling_restart, context, named, at_a_time))


def plan_on_host(context: CommandContext, named: str, action: str, address: str) -> Computation:
    """Return the commands that would follow from an action on the copy on one host."""
    actions: dict[str, Callable[..., Deferred]] = {
        "start": partial(control.start_on_host, extra_args=""),
        "stop": control.stop_on_host,
        "restart": partial(control.restart_on_host, extra_args=""),
        "move": control.move_process,
        "keep": control.keep_copy,
    }
    if action not in actions:
        text = f"unknown action '{action}'. Hint: choose one of {', '.join(actions)}"
        raise CommandRejectedError("BAD_ARGUMENTS", text)
    return _later(context, partial(actions[action], context, named, address))


def plan_conciliate(context: CommandContext, strategy: str | int) -> Computation:
    """Return the orders that would resolve all conflicts."""
    return Computation(partial(_tried, context, control.conciliate(context, strategy)))


def plan_drain(context: CommandContext, name: str) -> Computation:
    """Return the orders for the drain of an address."""
    return _later(context, partial(administration.drain, context, name))


def plan_loss(context: CommandContext, name: str) -> Computation:
    """Return the orders that would follow a power cut of an address."""
    view = context.view
    lookup.check_address(view.addresses, name)
    (state,) = (each.state for each in view.addresses if each.address_name == name)
    if state is not AddressState.RUNNING:
        raise CommandRejectedError(
            "FAILED",
            f"{name} is already {state.name}, so its loss cannot be simulated. Hint: see "
            "'supvisors status'",
        )
    notes = (
        [f"{name} is the master: failover would begin only after a new master is elected"]
        if name == view.master
        else []
    )
    return Computation(lambda: _body(context, try_loss(view, context.snapshot, name), *notes))


def dump(context: CommandContext) -> Computation:
    """Return the input of `reconcile()` as text."""

    def work() -> str:
        cluster, applications = context.snapshot(None)
        return write_dump(Dump(cluster, tuple(applications)))

    return Computation(work)


def _later(context: CommandContext, command: Callable[..., Deferred]) -> Computation:
    return Computation(lambda: _tried(context, command(wait=False)))


def _tried(context: CommandContext, command: Deferred) -> object:
    order = command.order(0)
    assert isinstance(order, MasterRequest), "only requests to the master have dry runs"
    try:
        return _body(context, try_request(context.view, context.snapshot, order.wanted))
    except RequestRejectedError as rejected:
        raise CommandRejectedError(rejected.fault, str(rejected)) from None


def _body(context: CommandContext, outcome: DryRunOutcome, *notes: str) -> object:
    view = context.view
    doubts = [
        f"this prediction includes a start or stop that is in progress: {plan.why}"
        for plan in view.plans
    ]
    if len({digest for _, digest in view.rules}) > 1:
        doubts.append(
            f"the hosts have different rules; this prediction uses the rules of {view.local}"
        )
    return {
        "orders": [asdict(order) for order in outcome.orders],
        "down": list(outcome.down),
        "problems": list(outcome.problems),
        "notes": [*notes, *outcome.notes, *doubts],
    }
