"""`cluster recover`: continue after the loss of directors or of stored state."""

from __future__ import annotations

from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Deferred,
    Immediate,
    to_master,
)
from supvisors.core.operators.commands.recover import AcceptTable
from supvisors.core.protocol.inputs import RecoverQuorum


def recover_quorum(context: CommandContext) -> Immediate[bool] | Deferred[bool]:
    """Restore the quorum after directors were switched off or lost, by no longer counting them.

    Only the directors that are reachable now keep their vote. If the cluster has a quorum but has
    lost stored state, accept the state that is left.
    """
    view = context.view
    if view.needs_recovery:
        return Immediate(RecoverQuorum(), lambda _view: True)
    if view.is_table_incomplete and view.master is not None:
        return to_master(AcceptTable(), wait=False)

    if view.master == view.local:
        cause = "it is the master, and no recovery is needed"
        fix = "run 'supvisors status' to check the other hosts"
    elif view.master is not None:
        cause = f"the cluster has a master, {view.master}"
        fix = (
            f"if 'supvisors status' warns that it cannot commit, run this command on {view.master}"
        )
    else:
        cause = (
            "it has a quorum, is still waiting for the other hosts, is not a director, or is "
            "waiting for the lease in NATS mode"
        )
        fix = "run 'supvisors status' to see why there is no master"

    raise CommandRejectedError(
        "FAILED", f"{view.local} cannot recover the quorum, because {cause}. Hint: {fix}"
    )
