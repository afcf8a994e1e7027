"""Commands that tell what would happen, and change nothing.

Must not touch: the decisions (`core/dry_run.py`).
Invariants: a dry run is refused as the real command would be.
Tests: tests/core/test_dry_run.py, tests/web/test_cluster.py.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from functools import partial

from supvisors.commands import administration, control, lookup
from supvisors.commands.context import CommandContext, CommandRejectedError, Computation, Deferred
from supvisors.core import Policy
from supvisors.core.dry_run import DryRunOutcome, try_loss, try_request, try_stop
from supvisors.core.inputs import DirectCommand, MasterRequest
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
    return Computation(
        lambda: _body(context, try_loss(view, context.rules, _policy(context), name), *notes)
    )


def _later(context: CommandContext, command: Callable[..., Deferred]) -> Computation:
    _ = context.view  # of this instant: the work runs later, in another process
    return Computation(lambda: _tried(context, command(wait=False)))


def _tried(context: CommandContext, command: Deferred) -> object:
    order = command.order(0)
    if isinstance(order, DirectCommand):
        return _body(context, try_stop(context.view, order.namespecs))
    assert isinstance(order, MasterRequest), "only the master makes plans"
    outcome = try_request(context.view, context.rules, _policy(context), order.wanted)
    if outcome.fault:
        raise CommandRejectedError(outcome.fault, *outcome.problems)
    return _body(context, outcome)


def _policy(context: CommandContext) -> Policy:
    strategies = context.strategies
    return Policy(strategies.starting, strategies.conciliation, strategies.extra_args)


def _body(context: CommandContext, outcome: DryRunOutcome, *notes: str) -> object:
    view = context.view
    doubts = [
        f"this prediction ignores a start or stop that is in progress: {plan.why}"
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
        "notes": [*notes, *doubts],
    }
