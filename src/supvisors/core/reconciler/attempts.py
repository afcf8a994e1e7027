"""Plans the next start of a program that is down: why, on which host, and after which pause.

A program that keeps failing goes through its hosts in *cycles*. Within a cycle, each host on which
it fails joins `failed_hosts`, and the next one is tried. When none is left, the list begins again.
While `move_after` keeps the program on its host, each failure there counts as a cycle of its own.

For a program of a colocated application, only the hosts of its home are open, so its cycle is over
after the last of these. `moves.py` then chooses the next home by the application's `failed_homes`,
whatever `failed_hosts` contains.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, RunRecord
from supvisors.core.reconciler.failures import (
    has_failed_on_host,
    host_end_cause,
    is_ended_by_host,
    is_retried,
)
from supvisors.core.reconciler.model import Application, Cluster, Slot
from supvisors.core.reconciler.move_after import has_waited
from supvisors.core.reconciler.placement import Obstacle, host_for, kept_host, obstacle
from supvisors.core.reconciler.returns import is_arriving
from supvisors.core.reconciler.runs import has_crashed, has_rebooted, is_autostart_due, is_final
from supvisors.domain.immutable import immutable
from supvisors.domain.rules import RunningFailureStrategy
from supvisors.domain.runs import HOST_FAILURES_MAX, Phase

#: The pause before each restart of a failed program. The last one is repeated without a limit.
BACK_OFF_S: Final = (0.0, 1.0, 2.0, 4.0, 8.0, 16.0, 30.0)
#: If each attempt interrupts other programs too, the pause is longer after this many attempts.
SLOW_AFTER_ATTEMPTS: Final = 20
SLOW_BACK_OFF_S: Final = 300.0


@immutable
class Attempt:
    """The planned next start of a program that is down: its reason, host and earlier failures.

    Attributes:
        host: where it would start, or None if no host fits.
        failed_hosts, restart_attempts, unhealthy_hosts: the new values of `Assignment`.
        is_counted: `restart_attempts` has risen.
        is_given_up: no other host is tried, because a rolling restart has failed.
        pause_s: the back-off, which counts from the end of the last run.
        is_retry: the program counts as failed until the new run is ready.
        failures: how many consecutive failures on `host` precede it.
        continues_cycle: it avoids hosts that have failed, and one is left that has not.
    """

    cause: Cause
    host: str | None
    failed_hosts: tuple[str, ...] = ()
    restart_attempts: int = 0
    unhealthy_hosts: tuple[str, ...] = ()
    is_counted: bool = False
    is_given_up: bool = False
    pause_s: float = 0.0
    is_retry: bool = False
    failures: int = 0
    continues_cycle: bool = False


@immutable
class _HostChoice:
    """The host of an attempt. `begins_cycle` means that no open host was left untried."""

    host: str | None
    failed_hosts: tuple[str, ...] = ()
    is_given_up: bool = False
    begins_cycle: bool = False
    continues_cycle: bool = False


def next_attempt(cluster: Cluster, application: Application, slot: Slot) -> Attempt:
    """Return why, when and on which host a program that is down would start."""
    cause = start_cause(cluster, application, slot)
    assignment = slot.assignment
    if assignment is None or _starts_afresh(cluster, application, slot, assignment.run):
        return Attempt(cause, host_for(cluster, application, slot, cause))

    run = assignment.run
    record = application.record
    choice = _choose_host(cluster, application, slot, run, cause)

    # Each crash counts as one attempt, and so does a whole cycle of failed starts.
    follows_failed_cycle = choice.begins_cycle and not has_crashed(run)
    is_counted = follows_failed_cycle or _is_counted_crash(slot, run)
    attempts = assignment.restart_attempts
    if is_counted:
        attempts += 1

    back_off_s = 0.0
    if is_counted:
        back_off_s = _back_off_s(record, slot, run, attempts, is_after_cycle=follows_failed_cycle)

    # A move for a failure has its own pauses, and the back-off would only prolong the outage. The
    # attempt in the new home is still a retry.
    has_left_home = run.round < record.round and record.cause.kind is CauseKind.HOME_FAILED
    leaves_after_wait = has_waited(slot) and choice.host not in (None, run.address)
    is_still_failing = run.is_retry and run.cause == cause and not slot.is_ready(run)

    return Attempt(
        cause=cause,
        host=choice.host,
        failed_hosts=choice.failed_hosts,
        restart_attempts=attempts,
        unhealthy_hosts=assignment.unhealthy_hosts,
        is_counted=is_counted,
        is_given_up=choice.is_given_up,
        pause_s=0.0 if has_left_home or leaves_after_wait else back_off_s,
        is_retry=back_off_s > 0 or is_still_failing,
        failures=_failures_on(choice.host, run, assignment.unhealthy_hosts),
        continues_cycle=choice.continues_cycle,
    )


def _starts_afresh(cluster: Cluster, application: Application, slot: Slot, run: RunRecord) -> bool:
    """Return whether a command or an update has followed a run, so its failures are forgotten."""
    if is_autostart_due(cluster, application, slot, run):
        return True

    # Nothing retries a paused program, but a new supervisord would start one that was FATAL.
    if slot.desired.is_paused and has_rebooted(cluster, run):
        return True
    return run.generation < slot.desired.generation or run.phase is Phase.STOPPED_BY_UPDATE


# --- where ---------------------------------------------------------------------------------


def _choose_host(
    cluster: Cluster, application: Application, slot: Slot, run: RunRecord, cause: Cause
) -> _HostChoice:
    """Return the next host of the current cycle, or the first host of a new cycle."""
    failed_hosts = hosts_to_avoid(slot, cause)
    if not failed_hosts:
        return _HostChoice(host_for(cluster, application, slot, cause))

    # A rolling restart must not spread a bad release, so its first failure tries no other host.
    is_given_up = cause.at_a_time > 0 and not run.is_retry
    is_kept = bool(kept_host(cluster, slot, cause))
    if not is_given_up and not is_kept:
        host = host_for(cluster, application, slot, cause, failed_hosts)
        if host is not None:
            return _HostChoice(host, failed_hosts, continues_cycle=True)

        # An untried host is about to report, so the cycle is not over.
        for name in slot.candidates:
            if obstacle(cluster, slot, name, failed_hosts) is Obstacle.LATE:
                return _HostChoice(None, failed_hosts, continues_cycle=True)

    # No host is left. A service that had been ready is tried again even with the starting failure
    # strategy STOP, because its start has not failed.
    is_repeated = is_retried(slot, cause) or (slot.rule.is_service and slot.is_ready(run))
    if not is_repeated:
        return _HostChoice(None, failed_hosts, is_given_up=is_given_up)

    # The new cycle begins, if possible, on another host than the one that has just failed.
    host = host_for(cluster, application, slot, cause, failed_hosts[-1:])
    host = host or host_for(cluster, application, slot, cause)

    # A service that crashes soon after each start waits on every host. It must not forget the
    # earlier ones meanwhile, or it would alternate between the first two.
    earlier = tuple(name for name in failed_hosts if is_kept and name != run.address)
    return _HostChoice(host, earlier, begins_cycle=True)


def hosts_to_avoid(slot: Slot, cause: Cause) -> tuple[str, ...]:
    """Return the hosts that have failed in the current cycle, with the latest one last."""
    assignment = slot.assignment
    if assignment is None:
        return ()

    run = assignment.run
    has_failed = has_crashed(run) or run.phase in (Phase.START_FAILED, Phase.RESTART_DUE)

    # A start for another cause, such as a drain after the first start, begins with all hosts. Only
    # the failures of a restarted or arriving program belong to one cycle, although each is a new
    # cause.
    is_same_cycle = (has_failed and slot.rule.is_restarted) or is_arriving(slot, run)
    if run.cause != cause and not is_same_cycle:
        return ()

    # The host of the last run joins the list.
    if has_failed_on_host(slot, run):
        earlier = [name for name in assignment.failed_hosts if name != run.address]
        return (*earlier, run.address)

    # That host has not failed yet, but the program has not worked there either.
    if has_failed or not run.has_started:
        return assignment.failed_hosts

    # The program has worked, which ends the cycle.
    return ()


# --- when ----------------------------------------------------------------------------------


def _is_counted_crash(slot: Slot, run: RunRecord) -> bool:
    """Return whether the end of a run counts for the back-off and for `restart_limit`."""
    # A failed health check is not counted, because the check may be wrong. Its host paces those.
    if run.was_unhealthy or run.is_stopped_for(CauseKind.CRASH):
        return False
    return has_crashed(run) and slot.rule.is_restarted


def _back_off_s(
    record: ApplicationRecord, slot: Slot, run: RunRecord, attempts: int, *, is_after_cycle: bool
) -> float:
    """Return the pause between the end of a run and the attempt with the number `attempts`."""
    # A cycle of failed starts is followed by at least a short pause, so that a waiting command sees
    # the failure. A colocated application that fails in every home lengthens it.
    shortest_s = 0.0
    if is_after_cycle:
        shortest_s = max(BACK_OFF_S[1], min(record.pause_s, BACK_OFF_S[-1]))

    # Its application restarts for another reason, and the later programs wait for this one.
    if run.round < record.retry_round:
        return shortest_s

    strategy = slot.rule.running_failure_strategy
    if attempts > SLOW_AFTER_ATTEMPTS and strategy is RunningFailureStrategy.RESTART_APPLICATION:
        return SLOW_BACK_OFF_S
    return max(shortest_s, BACK_OFF_S[min(attempts, len(BACK_OFF_S)) - 1])


def _failures_on(host: str | None, run: RunRecord, unhealthy_hosts: tuple[str, ...]) -> int:
    """Return the count of consecutive failures with which the next run on a host begins."""
    # The program has been UNHEALTHY there before. With the maximum, the host leaves an UNHEALTHY
    # process running, instead of restarting it three more times.
    if host in unhealthy_hosts:
        return HOST_FAILURES_MAX

    # It hangs, and waits for `move_after`. Its next failure must reach the master again, because
    # three more could outlast that time by minutes.
    if host == run.address and run.was_unhealthy and run.failures >= HOST_FAILURES_MAX:
        return HOST_FAILURES_MAX - 1

    # The master restarts it in place, so the host continues to count.
    has_exited = has_crashed(run) or run.phase is Phase.RESTART_DUE
    if host == run.address and has_exited and run.failures < HOST_FAILURES_MAX:
        return run.failures
    return 0


# --- why -----------------------------------------------------------------------------------


def start_cause(cluster: Cluster, application: Application, slot: Slot) -> Cause:
    """Return why a program that is down would start."""
    record = application.record
    run = slot.run

    # An operator has asked for it.
    if _is_scaled_up(slot):
        return slot.desired.scale
    if run is None or run.generation < slot.desired.generation:
        return _requested_cause(slot)

    # Its application restarts, including the programs that had failed.
    if run.round < record.retry_round:
        return record.retry_cause

    if is_autostart_due(cluster, application, slot, run):
        returned = Cause(kind=CauseKind.HOST_RETURNED, subject=slot.namespec, address=run.address)
        return record.cause if run.round < record.round else returned

    # Its application moves. A start that had not succeeded by then keeps its own cause.
    if run.round < record.round and (run.has_started or run.stop_requested is not None):
        return record.cause

    if has_crashed(run):
        return _cause_after_crash(cluster, slot, run)

    # The master has stopped it in order to start it again, as for a drain.
    if run.stop_requested is not None:
        return run.stop_requested

    # Its start has failed or was interrupted, and is tried again.
    if not slot.is_ready(run):
        return run.cause

    return _cause_after_local_end(cluster, slot, run)


def _is_scaled_up(slot: Slot) -> bool:
    """Return whether a process that is down was surplus, and no start has followed the `scale`."""
    desired = slot.desired
    if not desired.surplus.timestamp or desired.scale.timestamp < desired.generation:
        return False

    run = slot.run
    if run is None or run.generation < desired.generation:
        return True
    return run.is_stopped_for(CauseKind.SCALE)


def _requested_cause(slot: Slot) -> Cause:
    """Return the command for which a program starts, which is normally the latest one."""
    desired = slot.desired
    run = slot.run
    if desired.restart.at_a_time:
        # A rolling restart only replaces runs. It does not take over a start that is still due,
        # such as that of a replica which a failed program blocks.
        if run is None or not is_final(slot, run):
            return max(desired.start, desired.move)

        # A `start` that found the program running does not take over the rolling restart, which
        # must still end at a failure.
        if run.stop_requested == desired.restart:
            return max(desired.restart, desired.move)

    return max(desired.start, desired.restart, desired.move)


def _cause_after_crash(cluster: Cluster, slot: Slot, run: RunRecord) -> Cause:
    rule = slot.rule

    # An init job, or a service that was not ready yet, has not finished its start. Whatever waits
    # for that start must go on waiting.
    restarts_alone = rule.running_failure_strategy is RunningFailureStrategy.RESTART_PROCESS
    if rule.wait_exit or (run.awaits_readiness and restarts_alone):
        return run.cause

    # No strategy restarts it, so it starts only because its host has rebooted.
    if not rule.is_restarted and has_rebooted(cluster, run):
        return Cause(kind=CauseKind.HOST_RETURNED, subject=slot.namespec, address=run.address)
    return Cause(kind=CauseKind.CRASH, subject=slot.namespec, address=run.address)


def _cause_after_local_end(cluster: Cluster, slot: Slot, run: RunRecord) -> Cause:
    """Return why a program starts again after its host has ended a run that was ready."""
    if run.phase is Phase.STOPPED_BY_UPDATE:
        return Cause(kind=CauseKind.UPDATE, address=run.address)
    if run.phase is Phase.RESTART_DUE:
        return Cause(kind=CauseKind.AUTORESTART, subject=slot.namespec, address=run.address)
    if run.phase is Phase.FENCED:
        return Cause(kind=CauseKind.SELF_FENCE, subject=slot.namespec, address=run.address)
    if is_ended_by_host(run):
        return host_end_cause(cluster, slot, run)
    return run.cause
