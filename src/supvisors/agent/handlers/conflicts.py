"""`conciliate`: resolve the conflicts of programs that run on too many hosts."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    to_master,
)
from supvisors.agent.handlers.move import move_process
from supvisors.agent.handlers.targets import namespecs_of
from supvisors.core import rejections
from supvisors.core.operators.commands.conflicts import Conciliate, Keep
from supvisors.domain.rules import ConciliationStrategy, Distribution


def keep_copy(context: CommandContext, named: str, address: str, wait: bool) -> Deferred[bool]:
    """Keep processes that run on too many hosts on `address`, and stop them everywhere else."""
    statuses = lookup.processes(context.view, named)
    if address == "*" and not context.rules.application(statuses[0].application_name).is_colocated:
        address = ""  # the master chooses a host for each process
    else:
        lookup.check_address(context.addresses, address)

    targets = tuple(name for name in namespecs_of(statuses) if name in context.view.conflicts)
    if not targets:
        raise CommandRejectedError("FAILED", rejections.not_in_conflict(named))

    group = statuses[0].application_name
    is_together = context.rules.application(group).distribution is Distribution.SINGLE_INSTANCE
    if is_together and any(address in each.addresses for each in statuses):
        statuses = lookup.processes(context.view, f"{group}:*")  # or the application would be split
        if not all(address in each.addresses for each in statuses if each.addresses):
            return move_process(context, f"{group}:*", address, wait)
        targets = tuple(name for name in namespecs_of(statuses) if name in context.view.conflicts)

    lookup.check_master(context.view)
    return to_master(Keep(targets, address), wait)


def conciliate(context: CommandContext, strategy: str | int) -> Deferred[bool]:
    """Resolve all conflicts (processes that run on too many hosts) with the given strategy."""
    chosen = lookup.strategy(ConciliationStrategy, "conciliation", strategy)
    chosen = chosen or context.strategies.conciliation
    if chosen is None or chosen is ConciliationStrategy.USER:
        raise CommandRejectedError("BAD_ARGUMENTS", rejections.USER_STRATEGY)
    if not context.view.conflicts:
        raise CommandRejectedError("FAILED", rejections.NO_CONFLICT)
    lookup.check_master(context.view)
    return to_master(Conciliate(strategy=chosen), wait=False)
