"""Step 6 of `reconcile()`: assigns a new run to each program or replica that can start now."""

from __future__ import annotations

from supvisors.core.protocol.records import Assignment, RunRecord
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.attempts import Attempt, next_attempt
from supvisors.core.reconciler.draft import Draft
from supvisors.core.reconciler.model import (
    PENDING_MAX,
    PENDING_PER_HOST_MAX,
    Application,
    Cluster,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.move_after import with_times
from supvisors.core.reconciler.observe import as_replaced, with_self_fence
from supvisors.core.reconciler.pauses import with_suspension
from supvisors.core.reconciler.placement import pending_reserve
from supvisors.core.reconciler.previous_host import previous_host
from supvisors.core.reconciler.returns import needs_free_port, next_departure
from supvisors.domain.immutable import replace


def assign_runs(draft: Draft, occupancy: Occupancy) -> Cluster:
    """Give each STARTABLE slot a pending run; return the cluster with the loading of these runs."""
    startable = draft.in_state(State.STARTABLE)
    if not startable:
        return draft.cluster

    # Each start counts for the choices that follow, so the hosts are updated in a copy.
    hosts = dict(draft.cluster.hosts)
    cluster = replace(draft.cluster, hosts=hosts)
    pending = cluster.pending

    for outcome in sorted(startable, key=_placement_order):
        slot = occupancy.apply(outcome.slot)
        attempt = next_attempt(cluster, draft.application, slot)

        # Another slot has just taken its host, which the next call will show. If it must now
        # return to a host on which it has failed, its back-off applies.
        if attempt.host is None or cluster.now_s < slot.changed_s + attempt.pause_s:
            continue

        host = hosts[attempt.host]
        reserve = pending_reserve(slot, attempt.cause)
        is_host_busy = host.pending >= PENDING_PER_HOST_MAX + reserve
        if is_host_busy or pending >= PENDING_MAX + reserve:
            busy_host = attempt.host if is_host_busy else ""
            status = Status(State.STARTABLE, Reason.THROTTLED, busy_host, attempt.cause)
            draft.put(replace(outcome, status=status))
            continue

        # The loading of a host already includes a program that has a reservation there.
        if slot.reserved_on != attempt.host:
            host = host.with_runs(slot.rule, 1)
        hosts[attempt.host] = replace(host, pending=host.pending + 1)
        pending += 1
        occupancy.add(slot, attempt.host)
        draft.assess([_with_new_run(cluster, draft.application, slot, attempt, attempt.host)])
    return cluster


def _placement_order(outcome: SlotOutcome) -> int:
    """Return a sort key that places the partner with the fewest hosts first."""
    slot = outcome.slot
    return len(slot.candidates) if slot.rule.apart else 0


def _with_new_run(
    cluster: Cluster, application: Application, slot: Slot, attempt: Attempt, host: str
) -> Slot:
    # `status_of_runs` rules these out before a slot becomes STARTABLE, whatever the hosts report.
    assert not slot.live_runs, "a new run would be a second copy"
    assert not slot.desired.is_stopped, "a stop must hold"
    assert not slot.desired.is_surplus, "a lower scale must hold"
    assert cluster.ending is None, "nothing starts while the cluster ends"

    report = slot.reports.get(host)
    highest_run_id = report.highest_run_id if report is not None else 0
    run = RunRecord(
        address=host,
        incarnation=cluster.host(host).incarnation,
        run_id=highest_run_id + 1,
        generation=slot.desired.generation,
        round=application.record.round,
        cause=attempt.cause,
        failures=attempt.failures,
        is_retry=attempt.is_retry,
        probation_s=0 if slot.rule.wait_exit else attempt.cause.healthy_s,
        previous_address=slot.run.address_left_for(host) if slot.run is not None else "",
        departure=next_departure(cluster, application, slot, attempt.cause, host),
        needs_free_port=needs_free_port(
            cluster, application, slot, attempt.cause, host, is_retry=attempt.is_retry
        ),
        previous_host=previous_host(cluster, application, slot, attempt.cause, host),
    )
    run = with_self_fence(cluster, slot, run, slot.wanted_self_fence_s)

    # The runs on lost hosts are remembered, so that they can be stopped if their hosts return.
    previous = slot.assignment or Assignment(slot.namespec, slot.replica, run)
    assignment = Assignment(
        namespec=slot.namespec,
        replica=slot.replica,
        run=with_suspension(cluster, slot, run),
        others=tuple(as_replaced(cluster, lost) for lost in previous.presumed_runs),
        failed_hosts=attempt.failed_hosts,
        restart_attempts=attempt.restart_attempts,
        halted_at=previous.halted_at,
        unhealthy_hosts=attempt.unhealthy_hosts,
    )
    assignment = with_times(cluster, slot, assignment)
    return replace(slot, assignment=assignment, changed_s=cluster.now_s, reserved_on="")
