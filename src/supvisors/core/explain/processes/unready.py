"""Diagnoses a process that has yet to become ready after a failure, a boot or an update."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from supvisors.core.explain import stays
from supvisors.core.explain.processes.evidence import (
    REPAIRS,
    Evidence,
    about,
    keeps_failing,
    outcome_on,
)
from supvisors.core.findings import Finding, ProblemCause
from supvisors.core.protocol.records import CauseKind
from supvisors.core.reconciler.model import IN_PROGRESS, SlotOutcome
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.domain.model import HealthState, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import Phase

#: An update may keep the only copy of a service from being ready for this long without an alarm.
INTERRUPTION_MAX_S: Final = 10
#: The causes of a start that ends an outage. `autorestart` also follows a worker's normal exit.
_AFTER_OUTAGES: Final = (REPAIRS - {CauseKind.AUTORESTART}) | {CauseKind.COLD_START}
_UPDATES: Final = (CauseKind.UPDATE, CauseKind.UPDATE_RESTARTS_APPLICATION)
_UNREADY: Final = (HealthState.WAITING, HealthState.LATE)


def recovering(evidence: Evidence) -> Iterator[Finding]:
    """Yield a finding for each process that has not been ready since a failure or a boot."""
    applications = evidence.applications()
    for process in filter(_may_be_starting, evidence.processes.unsorted()):
        for address in process.alive:
            if _is_recovering(evidence, process, address):
                where = address.name
                reason = f"it has been started again on {where}, but is not ready yet"
                found = about(process, ProblemCause.PROCESS_FAILED, "is down", None, reason, where)
                found = _with_wait(evidence, found, process)
                impact = evidence.impact(process, applications.get(process.group))
                yield found if process.is_ready else found._replace(impact=impact, is_down=True)


def _may_be_starting(process: Process) -> bool:
    """Return whether a managed process may be alive without being ready. This must be cheap."""
    return process.managed and bool(process.health or process.running_count < len(process.alive))


def _with_wait(evidence: Evidence, found: Finding, process: Process) -> Finding:
    """Show the wait during an attempt, because a service that hangs is mostly in one."""
    cluster = evidence.views.cluster()
    outcome = outcome_on(found.address, evidence.views.outcomes(process.namespec))
    if outcome is None or not stays.outlook(cluster, outcome):
        return found

    return found._replace(
        warning=keeps_failing(cluster, outcome),
        reason=stays.with_outlook(found.reason, cluster, outcome),
        actions=tuple(stays.actions(cluster, outcome)),
    )


def _is_recovering(evidence: Evidence, process: Process, address: Address) -> bool:
    info = process.infos[address]
    if info.state is ProcessState.RUNNING:
        health = process.health.get(address)
        check = process.rule.readiness
        if health is None or check is None or health.state not in _UNREADY:
            return False
        # A process that reloads is WAITING again, long after its start.
        is_reloading = evidence.running_s(process, address) > check.within_s
        if health.state is HealthState.WAITING and is_reloading:
            return False

    for outcome in evidence.views.outcomes(process.namespec):
        run = outcome.slot.active_run
        if run is not None and run.address == address.name:
            reported = outcome.slot.reported(run)
            has_crashed = (process, address) in evidence.processes.crashes
            was_down = has_crashed or run.cause.kind in _AFTER_OUTAGES
            is_repair = was_down and not outcome.slot.is_ready(run)
            has_failed = reported is not None and reported.failures > 0
            return is_repair or has_failed or _follows_crash(info, process.rule)
    return False


def _follows_crash(info: ProcessInfo, rule: ProcessRule) -> bool:
    """Return whether Supervisor restarts a process for a failure that its host has not counted.

    A host counts only the unexpected exits of services. A server that is killed may exit with 0.
    """
    is_restarted = info.again or (info.restarts > 0 and info.state is not ProcessState.STOPPING)
    is_abnormal = not rule.is_restarted and info.exit is not None and info.exit.code != 0
    return is_restarted and (is_abnormal or rule.readiness is not None)


def interrupted(evidence: Evidence, pools_of: Callable[[str], set[str]]) -> Iterator[Finding]:
    """Yield a finding for each service that an update has kept from being ready for too long.

    A first start and an operator's restart get all the time that their `within` allows.
    """
    applications = evidence.applications()
    for process in evidence.views.irregular():
        if process.rule.readiness is None or not process.managed or process.is_ready:
            continue

        for outcome in evidence.views.outcomes(process.namespec):
            host = _interrupted_on(evidence, process, outcome)
            if not host or outcome.slot.pool in pools_of(process.group):
                continue

            reason = (
                f"it has not been ready on {host} for over {INTERRUPTION_MAX_S} s, because of "
                "an update"
            )
            found = about(process, ProblemCause.PROCESS_FAILED, "is down", None, reason, host)
            impact = evidence.impact(process, applications.get(process.group))
            yield found._replace(impact=impact, is_down=True)


def _interrupted_on(evidence: Evidence, process: Process, outcome: SlotOutcome) -> str:
    """Return the host on which a copy is overdue after an update, or ''."""
    run = outcome.slot.run
    if run is None or outcome.status.state not in IN_PROGRESS or process.rule.wait_exit:
        return ""

    # It waits for a migration or a slow stop, or its new process does not pass its check.
    is_waiting = run.phase is Phase.STOPPED_BY_UPDATE
    if not is_waiting and outcome.status.cause.kind not in _UPDATES:
        return ""

    # An application that restarts as a whole has yet to stop it.
    if run.is_active and outcome.slot.is_ready(run):
        return ""

    # Only STOPPED and RUNNING are timed. It may be serving during `startsecs` or a slow stop.
    address = evidence.addresses.get(run.address)
    since_s = evidence.processes.received_s.get((process, address)) if address else None
    if since_s is None or evidence.clock.now < since_s + INTERRUPTION_MAX_S:
        return ""
    return run.address
