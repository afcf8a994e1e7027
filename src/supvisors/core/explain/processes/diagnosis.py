"""Collects the findings about processes, and decides which diagnosis applies to each process."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cache, partial
from typing import Final

from supvisors.core.explain.processes import copies, failing, hosts, outages, unready
from supvisors.core.explain.processes.evidence import Evidence, has_failure
from supvisors.core.explain.progress import is_left_out
from supvisors.core.findings import Finding, ProblemCause
from supvisors.core.reconciler.model import FAILURES, Cluster, Reason, SlotOutcome
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import in_order
from supvisors.core.view import HELD, Intent
from supvisors.domain.model import ApplicationStatus, HealthLevel, ProcessState
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.domain.runs import CauseCode, ProgramKind

_FAILING: Final = (ProblemCause.PROCESS_FAILED, ProblemCause.CRASH_LOOP, ProblemCause.UNHEALTHY)


def process_findings(
    evidence: Evidence, commands: Sequence[Intent], down_hosts: Collection[str]
) -> Iterator[Finding]:
    """Yield findings about processes that are down, moved, unhealthy, duplicated or stuck.

    Args:
        commands: the operators' commands that still apply.
        down_hosts: the hosts that are down or still joining, except those marked as off.
    """
    serving = cache(partial(_serving_pools, evidence))
    found = [
        _with_impact(evidence, e, serving) for e in _of_suspects(evidence, commands, down_hosts)
    ]

    # A process that has crashed during a stall gets no warning, because no command can restart
    # it. The warning about its host explains it.
    in_stall = [_with_impact(evidence, each, serving) for each in hosts.stalled(evidence)]
    crashed = {each.subject for each in in_stall if each.is_down}
    found = [each for each in found if each.subject not in crashed]

    found += sorted(failing.crash_loops(evidence), key=lambda each: (each.subject, each.address))
    starting = (*unready.interrupted(evidence, serving), *unready.recovering(evidence))
    recovering = {each.subject: _with_impact(evidence, each, serving) for each in starting}

    # That a process has left a lost host does not explain why it is not ready on the new one.
    explained = {each.subject for each in found if not each.has_moved}
    for finding in found:
        recovery = None if finding.has_moved else recovering.get(finding.subject)
        is_down = recovery is not None and recovery.impact is HealthLevel.DOWN
        impact = HealthLevel.DOWN if is_down else finding.impact
        yield _with_circumstances(evidence, finding._replace(impact=impact))
    for subject in sorted(recovering.keys() - explained):
        yield _with_circumstances(evidence, recovering[subject])
    yield from hosts.unreachable(evidence)
    yield from in_stall
    yield from copies.splits(evidence)
    yield from failing.memory_restarts(evidence)


def _with_circumstances(evidence: Evidence, finding: Finding) -> Finding:
    """Add the facts by which another problem may explain a finding."""
    process = evidence.processes.find(finding.namespec)
    if process is None or process.newest is None:
        return finding

    # No database explains an operator's stop, a second copy or a process that does not stop.
    lacks = []
    is_stopped = not process.alive and process.cause.code is CauseCode.OPERATOR
    if finding.cause in _FAILING and not is_stopped:
        for entry in entries_of(process.namespec, process.rule):
            lacks += evidence.views.unready_programs(entry)

    was_shut_down = process.cause.code is CauseCode.SHUTDOWN
    return finding._replace(lacks=tuple(lacks), was_shut_down=was_shut_down)


def _serving_pools(evidence: Evidence, application: str) -> set[str]:
    """Return `Slot.pool` for each process that works. A floating address serves nothing."""
    return {
        slot.pool
        for process in evidence.processes.members(application)
        if process.is_ready
        for slot in (outcome.slot for outcome in evidence.views.outcomes(process.namespec))
        if not slot.rule.wait_exit and slot.kind is not ProgramKind.FLOATING_ADDRESS
    }


def _with_impact(
    evidence: Evidence, finding: Finding, pools_of: Callable[[str], set[str]]
) -> Finding:
    """Under `failover`, correct the impact of a process that does not serve."""
    process = evidence.processes.find(finding.namespec)
    is_out = finding.is_down or finding.is_moving or finding.cause is ProblemCause.UNHEALTHY
    if process is None or not is_out or not process.rule.has_failover:
        return finding
    rule = evidence.processes.rule_of(process.group)
    if rule.operational_status:
        return finding
    serving = pools_of(process.group)
    if not serving:
        return finding._replace(impact=HealthLevel.DOWN)
    pools = {outcome.slot.pool for outcome in evidence.views.outcomes(process.namespec)}
    is_covered = rule.is_spread and pools & serving
    return finding._replace(impact=HealthLevel.DEGRADED) if is_covered else finding


def _of_suspects(
    evidence: Evidence, commands: Sequence[Intent], down_hosts: Collection[str]
) -> Iterator[Finding]:
    """Yield the findings about the few processes whose state or reports are irregular."""
    applications = evidence.applications()
    cluster = evidence.views.cluster()
    intents = {(each.name, each.address): each for each in commands if each.kind == "process"}

    found = evidence.views.irregular() | evidence.processes.conflicts
    found.update(each for each in evidence.processes.unsorted() if _is_suspect(each, applications))
    suspects = list(in_order(found))

    for process in suspects:
        intent = intents.get((process.namespec, ""))
        held = intent if intent is not None and intent.wanted in HELD else None
        application = applications.get(process.group)
        yield from _of_process(evidence, cluster, process, application, held, down_hosts)

    yield from copies.unstopped(suspects, intents)


def _of_process(
    evidence: Evidence,
    cluster: Cluster,
    process: Process,
    application: ApplicationStatus | None,
    held: Intent | None,
    down_hosts: Collection[str],
) -> Iterator[Finding]:
    """Yield the findings about one process.

    Args:
        held: the command that has stopped or disabled it.
    """
    outcomes = evidence.views.outcomes(process.namespec)
    if process.failed_checks:
        yield from failing.failed_checks(cluster, process, outcomes)

    # A scheduled job is normally down. `job_findings` reports how its runs have ended.
    if process.rule.schedule and not any(each.status.state in FAILURES for each in outcomes):
        return

    down = None
    if any(map(is_left_out, outcomes)):
        yield from outages.left_out(cluster, process, outcomes[0])
    elif process.in_conflict:
        yield copies.conflict(evidence, cluster, process)
    elif process.present and not _is_only_retrying(outcomes):
        yield from copies.running(evidence, cluster, process, outcomes, is_held=held is not None)
    else:
        down = outages.outage(evidence, cluster, process, outcomes, held, application)

    # A copy was lost with its host, which may be why the process is down.
    lost_hosts = []
    if held is None and process.group not in OWN_GROUPS:
        lost_hosts = [each.name for each in sorted(process.forced) if each.name in down_hosts]

    blamed = ""
    if down is not None:
        blamed = hosts.lost_with(process, outcomes, lost_hosts)
        yield hosts.blaming_host(evidence, down, blamed, process, outcomes) if blamed else down

    for host in (each for each in lost_hosts if each != blamed):
        yield from hosts.lost(evidence, cluster, process, application, outcomes, host)


def _is_suspect(process: Process, applications: Mapping[str, ApplicationStatus]) -> bool:
    """Return whether the hosts' reports on a process may lead to a finding.

    This is called for every process, so it must stay much cheaper than the diagnosis itself.
    """
    if process.failed_checks or process.forced:
        return True
    is_single = process.managed and process.rule.single
    if process.present:
        return not is_single and bool(process.absent)
    state = process.status.state if process.status is not None else None
    if state is ProcessState.FATAL or (state is ProcessState.EXITED and process.rule.required):
        return True
    return process.managed and (not is_single or has_failure(applications.get(process.group)))


def _is_only_retrying(outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether the only processes of a program are attempts after repeated failures."""
    if live := {each.status.reason for each in outcomes if each.slot.live_runs}:
        return live == {Reason.RETRYING}
    # The master's record of a failed attempt can arrive before the event of its host.
    return any(each.status.reason is Reason.BACK_OFF for each in outcomes)
