"""The failure strategies SHUTDOWN and RESTART, by which one crash ends the whole cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler.model import Application, Cluster, Outcome, Reason, Slot
from supvisors.core.reconciler.observe import is_same_run
from supvisors.domain.model import RunningFailureStrategy

#: The minimum time between two restarts of the cluster by the strategy RESTART.
RESTART_INTERVAL_S: Final = 600

CLUSTER_STRATEGIES: Final = (RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART)


def endings(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> tuple[Cause, ...]:
    """Return a cause for each crash that calls for a shutdown or a restart of the cluster.

    Only the call that records a crash returns it, so a crash never ends the cluster twice.

    Args:
        application: with the slots as they were before this call of `reconcile()` observed them.
    """
    causes = []
    for before, outcome in zip(application.slots, outcomes, strict=True):
        slot = outcome.slot
        run = slot.run
        strategy = slot.rule.running_failure_strategy
        if (
            strategy in CLUSTER_STRATEGIES
            and outcome.own_status.reason is Reason.CRASHED
            and run is not None
            and run.has_started
            and not slot.rule.wait_exit
            and run.address in slot.candidates
            and _is_new(cluster, application, before, run)
        ):
            causes.append(
                Cause(
                    cluster.timestamp,
                    CauseKind.CLUSTER_END,
                    subject=slot.namespec,
                    address=run.address,
                    strategy=strategy.value,
                )
            )
    return tuple(causes)


def _is_new(cluster: Cluster, application: Application, before: Slot, run: RunRecord) -> bool:
    """Return whether a crash is not in the table yet, and is not from before a restart."""
    if run.incarnation != cluster.host(run.address).incarnation:
        # Either this supervisord has adopted the run, or it reports a crash that it has saved.
        return bool(before.live_runs) and application.record.cold_starts == cluster.cold_starts
    known = before.run
    is_recorded = known is not None and is_same_run(known, run) and known.phase is run.phase
    return bool(before.live_runs) or not is_recorded
