"""Decides whether the end of a program's last run is a failure, and whether it is retried."""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.records import (
    APPLICATION_STARTS,
    START_REQUESTS,
    Cause,
    CauseKind,
    RunRecord,
)
from supvisors.core.reconciler.model import Application, Cluster, Reason, Slot
from supvisors.core.reconciler.move_after import has_waited
from supvisors.core.reconciler.returns import is_arriving
from supvisors.core.reconciler.runs import (
    drain_of,
    has_crashed,
    has_ended_by_itself,
    has_rebooted,
    is_autostart_due,
    is_final,
    is_moved_away,
)
from supvisors.domain.rules import RunningFailureStrategy, StartingFailureStrategy
from supvisors.domain.runs import HOST_FAILURES_MAX, Phase

#: The ends of a run that were caused by its host.
_HOST_ENDS: Final = frozenset({Phase.LOST, Phase.FENCED, Phase.SUPERVISORD_EXITED})
_OPERATOR_STARTS: Final = START_REQUESTS | {CauseKind.ROLLING_RESTART, CauseKind.MANUAL_START}


def failure(cluster: Cluster, application: Application, slot: Slot) -> Reason | None:
    """Return the failure to which a program's running failure strategy applies, or None.

    A program that is down without such a failure needs a new run with any strategy. That includes
    one whose start has failed: `attempts.py` then tries the next host, if one is left.
    """
    run = slot.run
    if run is None or not is_final(slot, run):
        return None

    # A restart of the program, or of the whole application, has followed the end.
    if run.generation < slot.desired.restart.timestamp:
        return None
    if run.round < application.record.retry_round:
        return None

    if is_autostart_due(cluster, application, slot, run):
        return None
    if run.phase is Phase.START_FAILED and has_ended_by_itself(slot, run):
        return Reason.START_FAILED

    if has_crashed(run):
        return None if _is_crash_forgotten(cluster, slot, run) else Reason.CRASHED

    # A caller who may not change the desired state has stopped it, such as a client of a server
    # without a password. That stop lasts as long as the supervisord that received it.
    if run.phase is Phase.STOPPED_UNTRUSTED and run.stop_requested is None:
        return None if has_rebooted(cluster, run) else Reason.STOPPED_UNTRUSTED

    if is_ended_by_host(run):
        return _host_failure(cluster, slot, run)
    return None


def _is_crash_forgotten(cluster: Cluster, slot: Slot, run: RunRecord) -> bool:
    """Return whether a crashed program starts again, even with the strategy CONTINUE."""
    # The host of a server has rebooted, after which plain Supervisor would start it too.
    stays_down = slot.rule.running_failure_strategy is RunningFailureStrategy.CONTINUE
    if stays_down and slot.rule.keeps_running and has_rebooted(cluster, run):
        return True

    # It crashed while it was disabled, so `autorestart` could not act, and is now enabled.
    desired = slot.desired
    return 0 < desired.disable.timestamp <= run.ended_at < desired.enable.timestamp


def _host_failure(cluster: Cluster, slot: Slot, run: RunRecord) -> Reason | None:
    """Return the failure of a program whose run has ended with its host, or None."""
    # Its start was only interrupted, and begins again on any host.
    if not slot.is_ready(run):
        return None

    # A replica belongs to its host, and is simply absent without it.
    if slot.replica:
        return None

    # The host is back. CONTINUE means "do not move", and not "do not start again".
    if cluster.host(run.address).accepts_starts:
        return None

    if run.phase is not Phase.SUPERVISORD_EXITED:
        return Reason.HOST_LOST

    # An operator has drained the host that was shut down, or has moved the program away from it.
    if is_moved_away(slot, run) or drain_of(cluster, run) is not None:
        return None
    return Reason.HOST_SHUT_DOWN


def is_ended_by_host(run: RunRecord) -> bool:
    """Return whether a run that should have continued has ended with its host or its permit."""
    return run.phase in _HOST_ENDS and run.stop_requested is None


def host_end_cause(cluster: Cluster, slot: Slot, run: RunRecord) -> Cause:
    """Return why a program starts again after its run has ended with its host."""
    if cluster.host(run.address).accepts_starts:
        return Cause(kind=CauseKind.HOST_RETURNED, subject=slot.namespec, address=run.address)

    if run.phase is not Phase.SUPERVISORD_EXITED:
        return Cause(kind=CauseKind.HOST_LOST, subject=slot.namespec, address=run.address)

    # A drain also moves the programs of a host that is already shut down.
    if not slot.replica and (drain := drain_of(cluster, run)) is not None:
        return drain
    return Cause(kind=CauseKind.HOST_SHUT_DOWN, subject=slot.namespec, address=run.address)


def has_failed_on_host(slot: Slot, run: RunRecord) -> bool:
    """Return whether a start has failed, or a service or job has failed three times in a row."""
    if run.phase is Phase.START_FAILED:
        return True

    # It may only be slow, but the host that it has left for a drain or a `move` is known to work.
    if run.was_late and is_arriving(slot, run):
        return True

    if not has_crashed(run) or not slot.rule.is_restarted:
        return False

    # The host's count begins again after each third crash. Without `autorestart`, each further
    # crash follows a back-off, so the next series would end a minute after `move_after`.
    earlier_crashes = slot.assignment.restart_attempts if slot.assignment else 0
    if run.is_retry and has_waited(slot) and earlier_crashes + 1 >= HOST_FAILURES_MAX:
        return True
    return run.failures >= HOST_FAILURES_MAX


def is_retried(slot: Slot, cause: Cause) -> bool:
    """Return whether the master keeps trying if the start of a program for this cause fails."""
    rule = slot.rule

    # A job that an operator has started runs once, and the operator sees its result.
    if rule.wait_exit and (cause.kind in _OPERATOR_STARTS or rule.start_sequence <= 0):
        return False
    if slot.is_exit_final:
        return False
    return rule.is_restarted and not is_stopped_by_failed_start(slot, cause)


def is_stopped_by_failed_start(slot: Slot, cause: Cause) -> bool:
    """Return whether the strategy STOP acts if the start of a program for this cause fails."""
    has_stop_strategy = slot.rule.starting_failure_strategy is StartingFailureStrategy.STOP
    return has_stop_strategy and slot.rule.required and cause.kind in APPLICATION_STARTS
