"""`cluster restart` and `cluster shutdown`."""

from __future__ import annotations

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, Deferred, to_master
from supvisors.core.operators.commands.shutdown import RestartCluster, ShutDownCluster


def restart(context: CommandContext) -> Deferred[bool]:
    """Stop all applications in their stop sequence, then restart every supervisord."""
    lookup.check_master(context.view)
    return to_master(RestartCluster(), wait=False)


def shutdown(context: CommandContext) -> Deferred[bool]:
    """Stop all applications in their stop sequence, then shut down every supervisord."""
    lookup.check_master(context.view)
    return to_master(ShutDownCluster(), wait=False)
