"""`move`: send programs that run once to another host."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, Deferred, to_master
from supvisors.agent.handlers.new_groups import check_rules_known
from supvisors.agent.handlers.targets import check_on_host, has_replicas, namespecs_of, without_jobs
from supvisors.core.operators.commands.move import Move
from supvisors.core.reconciler.model import MOVABLE_WHILE_DOWN
from supvisors.domain.model import ProcessStatus


def move_process(context: CommandContext, named: str, address: str, wait: bool) -> Deferred[bool]:
    """Move a single-instance process to the host `address`.

    For a group, move all of its single-instance processes that are running, are being retried, or
    wait for a host that is shut down.
    """
    check_rules_known(context, named)
    statuses = without_jobs(context, lookup.processes(context.view, named))
    singles = (each for each in statuses if not has_replicas(context, each))
    movable = [each for each in singles if each.addresses or _is_coming_back(context, each)]
    targets = namespecs_of(movable or statuses)  # the master explains why these cannot be moved
    check_on_host(context, targets, address)
    return to_master(Move(targets, address), wait)


def _is_coming_back(context: CommandContext, status: ProcessStatus) -> bool:
    found = context.why(lookup.name_of(status))
    return found is not None and any(each.reason in MOVABLE_WHILE_DOWN for each in found.slots)
