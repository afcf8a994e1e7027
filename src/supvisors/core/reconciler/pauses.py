"""Keeps a paused application on its hosts, where it behaves as under plain Supervisor.

A pause has these effects on the master. The plugin's part follows from `Instruction.is_paused`.

- No failure strategy stops or restarts a program (`paused_rule`). Only `autorestart` applies.
- Each program can start only on its present host (`held_host`), even if that is drained.
- Its runs get the `self_fence` 0, through `fence_changes.py`.

The fencing of such a run is *suspended*. Its host may keep it running for any length of time
without a master, and may not learn that the pause has ended. The program is therefore held on that
host until the host has confirmed that end, or an operator confirms that the host is off. The same
applies to the programs of a lost host that has a standing permit; see docs/internals/permits.md.
"""

from __future__ import annotations

from supvisors.core.protocol.records import RunRecord
from supvisors.core.reconciler.model import Application, Cluster, HostState, PermitWait, Slot
from supvisors.core.reconciler.permits import awaited_permit
from supvisors.domain.immutable import replace
from supvisors.domain.permits import Fencing
from supvisors.domain.rules import (
    Distribution,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from supvisors.domain.runs import Phase


def paused_rule(rule: ProcessRule) -> ProcessRule:
    """Return a program's rule without the strategies that restart or stop anything."""
    starting = rule.starting_failure_strategy
    if starting is StartingFailureStrategy.STOP:
        starting = StartingFailureStrategy.ABORT

    return replace(
        rule,
        running_failure_strategy=RunningFailureStrategy.CONTINUE,
        starting_failure_strategy=starting,
    )


def held_host(application: Application, slot: Slot) -> str:
    """Return the only host on which a program may start because of a pause, or '' for any."""
    run = slot.run
    if run is not None and run.is_fence_suspended:
        return run.address

    # A replica is bound to its host anyway.
    if not slot.desired.is_paused or slot.replica:
        return ""

    if application.rule.distribution is Distribution.SINGLE_INSTANCE:
        return application.record.home

    # A nightly job may have last run before its application moved.
    if run is None or (slot.home and run.address not in slot.home):
        return ""
    return run.address


def unreachable_unfenced_host(cluster: Cluster, slot: Slot) -> str:
    """Return the unreachable host on which a program may run because of a pause, or ''.

    The last known run may have ended, because that host can start another without a permit.
    """
    run = slot.run
    if run is None or not run.is_fence_suspended:
        return ""
    if cluster.host(run.address).state in (HostState.REPORTING, HostState.SHUT_DOWN):
        return ""
    return run.address


def is_paused_on_host(slot: Slot, host: str) -> bool:
    """Return whether a host has last reported that it treats a program as paused."""
    report = slot.reports.get(host)
    return report is not None and report.is_paused


def is_unconfirmed(slot: Slot) -> bool:
    """Return whether the host of a program's run has yet to apply a pause or its end."""
    run = slot.run
    if run is None or not (run.is_active or run.is_fence_suspended):
        return False
    if slot.has_outdated_self_fence:
        return True

    if slot.desired.is_paused:
        return run.is_active and not is_paused_on_host(slot, run.address)
    return is_paused_on_host(slot, run.address)


def with_suspension(cluster: Cluster, slot: Slot, run: RunRecord) -> RunRecord:
    """Return the next assigned run of a slot with an up-to-date `is_fence_suspended`."""
    has_default = slot.rule.suspends and cluster.fencing is not Fencing.NONE
    is_fenced = has_default or bool(slot.rule.self_fence)
    is_suspended = is_fenced and _is_suspended(cluster, slot, run)
    if is_suspended == run.is_fence_suspended:
        return run
    return replace(run, is_fence_suspended=is_suspended)


def _is_suspended(cluster: Cluster, slot: Slot, run: RunRecord) -> bool:
    # The pause has not reached it yet, or its host has confirmed the end of the pause. A PENDING
    # run confirms nothing, because its host may never receive the command.
    if run.is_alive and run.self_fence_s and run.phase is not Phase.PENDING:
        return False

    # A suspension outlasts its run, because `supervisorctl restart` needs no master.
    before = slot.run
    was_suspended = bool(before and before.is_fence_suspended and before.address == run.address)

    # With a standing permit, too, its host may keep it running for any length of time.
    permit = awaited_permit(cluster, slot, run)
    if permit is not None and (was_suspended or permit.wait is PermitWait.STANDING):
        return True

    if slot.desired.is_paused:
        return was_suspended or (run.is_alive and not run.self_fence_s)
    if not was_suspended:
        return False

    # After `resume`, the host still has an unfenced run, or could begin one without a permit.
    if cluster.is_reporting(run.address):
        is_unfenced = run.is_alive and not slot.rule.suspends
        return is_unfenced or is_paused_on_host(slot, run.address)

    # An operator has confirmed that the host is off, or has removed it from the cluster.
    confirmed_off_host = slot.desired.resume.address
    return run.address != confirmed_off_host and run.address in cluster.hosts
