"""Step 7 of `reconcile()`: derives the commands for what the hosts' reports do not reflect yet."""

from __future__ import annotations

import math
from collections.abc import Iterator

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler.model import Cluster, Command, Reason, Slot, SlotOutcome, State
from supvisors.core.reconciler.move_after import uptime_due_s
from supvisors.core.reconciler.permits import awaited_permit
from supvisors.core.reconciler.returns import has_returned
from supvisors.core.reconciler.runs import fenced_s
from supvisors.domain.immutable import replace
from supvisors.domain.rules import ConciliationStrategy
from supvisors.domain.runs import ACTIVE_PHASES, Phase


def with_commands(cluster: Cluster, outcome: SlotOutcome) -> SlotOutcome:
    """Return an outcome with its commands, and with the deadlines for fencing and for uptime."""
    slot = outcome.slot
    if slot.assignment is None:
        return outcome

    status = outcome.status
    commands = []
    for run in slot.live_runs:
        if cluster.is_reporting(run.address):
            if command := _command_for(cluster, outcome, run):
                commands.append(command)
            continue

        permit = awaited_permit(cluster, slot, run)
        at_s = permit.end_s if permit else fenced_s(cluster, run)
        if at_s is not None and at_s < (status.deadline_s or math.inf):
            status = replace(status, deadline_s=at_s)

    commands += _stops_of_excluded_copies(cluster, slot)
    return replace(
        outcome, status=status, commands=tuple(commands), uptime_due_s=uptime_due_s(slot)
    )


def _command_for(cluster: Cluster, outcome: SlotOutcome, run: RunRecord) -> Command | None:
    """Return the command for a live run on a host that reports, or None if none is needed."""
    # The run is already ending. If it is reported as active again, a new supervisord has adopted
    # the process, and cannot know that the agent was stopping it.
    if run.phase not in ACTIVE_PHASES:
        reported = outcome.slot.reported(run)
        is_adopted = reported is not None and reported.phase in ACTIVE_PHASES
        return Command("stop", run) if is_adopted else None

    if run.stop_requested is not None:
        return Command("stop", run)
    if run.phase is Phase.PENDING:
        return Command("start" if _is_still_wanted(cluster, outcome, run) else "cancel", run)
    if run.next_self_fence_s is not None:
        return Command("self_fence", run)
    return None


def _is_still_wanted(cluster: Cluster, outcome: SlotOutcome, run: RunRecord) -> bool:
    """Return whether a pending run should still begin, after all that has happened since."""
    slot = outcome.slot
    status = outcome.status

    # An overdue start and a retry count as failed, but their command is still repeated.
    is_repeated = status.reason in (Reason.START_OVERDUE, Reason.RETRYING)
    if status.state is not State.STARTING and not is_repeated:
        return False

    # Another copy has appeared.
    if slot.live_runs != [slot.run]:
        return False

    if slot.desired.is_disabled or slot.unmet:
        return False

    # A partner has appeared on its node. A manual start ignores `apart`.
    if slot.partner_on(cluster.node(run.address)) and run.cause.kind is not CauseKind.MANUAL_START:
        return False

    # Its host was drained. A replica or a paused program stays there, and so does one that returns
    # to that host because it has failed everywhere else.
    host = cluster.host(run.address)
    may_stay = bool(slot.replica) or slot.desired.is_paused or has_returned(slot, host)
    return host.drain is None or may_stay


def _stops_of_excluded_copies(cluster: Cluster, slot: Slot) -> Iterator[Command]:
    """Yield a stop for each duplicate on an excluded member, if conflicts are to be resolved.

    Every strategy keeps the copy that the rule allows.
    """
    if not slot.excluded_runs or not slot.active_runs:
        return

    strategy = cluster.conciliation_strategy
    if strategy is not None and strategy is not ConciliationStrategy.USER:
        cause = Cause(kind=CauseKind.CONFLICT, subject=slot.namespec, strategy=strategy.value)
    elif slot.desired.move.kind:
        cause = slot.desired.move  # as after `conciliate --keep`
    else:
        return

    for run in slot.excluded_runs:
        if cluster.is_reporting(run.address):
            yield Command("stop", replace(run, stop_requested=cause))
