"""Diagnoses the processes of a host that is lost, or whose supervisord is dead or stalled."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from supvisors.core.explain.diagnosis import dead_supervisord
from supvisors.core.explain.processes.evidence import REPAIRS, Evidence, about
from supvisors.core.findings import Finding, ProblemCause
from supvisors.core.reconciler.model import Cluster, SlotOutcome, State
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import in_order
from supvisors.domain.model import AddressState, ApplicationStatus, HealthLevel
from supvisors.domain.notice import Notice
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.domain.runs import BY_CRASH_IN_STALL

_UNWANTED: Final = frozenset({State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED})


def dead_supervisords(evidence: Evidence, is_absent: Callable[[str], bool]) -> Iterator[Finding]:
    """Yield a finding for each supervisord that died without stopping its programs.

    Args:
        is_absent: returns whether a host is marked as switched off, so that nothing runs there.
    """
    for address in evidence.addresses:
        if address.liveness.is_abandoned and not is_absent(address.name):
            yield dead_supervisord(
                address.name,
                Notice(
                    "programs_abandoned",
                    f"the supervisord on {address.name} died and its agent is unreachable, so "
                    "programs that it left running may now run on another host too",
                    "start supervisord there again, and it will adopt them",
                ),
            )

        if not address.is_orphaned:
            continue
        known = evidence.processes.known_to(address)
        names = [p.namespec for p in known if p.managed and address in p.present]
        what = f" (still running: {', '.join(names)})" if names else ""
        yield dead_supervisord(
            address.name,
            Notice(
                "supervisord_died",
                f"the supervisord on {address.name} died without stopping its programs{what}",
                "start supervisord there again, and it will adopt them",
            ),
        )


def unreachable(evidence: Evidence) -> Iterator[Finding]:
    """Yield a finding for each copy whose state is only the last one that its host reported."""
    for address in evidence.addresses:
        host = address.name
        if address.state in (AddressState.RUNNING, AddressState.CHECKING):
            continue
        reason = f"its state is unknown, because {host} no longer reports it"
        for process in in_order(evidence.processes.known_to(address)):
            if address in process.present and process.group not in OWN_GROUPS:
                cause = ProblemCause.PROCESS_FAILED
                found = about(process, cause, "is unreachable", None, reason, host)
                yield found._replace(lost_with=host, may_still_run=True)


def stalled(evidence: Evidence) -> Iterator[Finding]:
    """Yield a finding for each copy whose supervisord does not respond.

    Nothing restarts it there, and it blocks as soon as the pipe for its output is full.
    """
    for address in evidence.addresses:
        if address.stall and address.state is AddressState.RUNNING:
            for process in evidence.processes.known_to(address):
                if process.group not in OWN_GROUPS:
                    yield from _in_stall(evidence, process, address)


def _in_stall(evidence: Evidence, process: Process, address: Address) -> Iterator[Finding]:
    host = address.name
    cause = ProblemCause.PROCESS_FAILED
    if process.is_alive_at(address):
        reason = f"it is not supervised, because the supervisord on {host} does not respond"
        found = about(process, cause, "is not supervised", None, reason, host)
        yield found._replace(lost_with=host, may_still_run=True)
        return

    # It has crashed, and its run lasts until supervisord resumes.
    report = evidence.processes.reports.of_host(host).get(process.namespec)
    if report is not None and report.run is not None and report.run.is_alive:
        found = about(process, cause, "is down", None, BY_CRASH_IN_STALL.text, host)
        if not process.present:
            own = evidence.applications().get(process.group)
            found = found._replace(impact=evidence.impact(process, own), is_down=True)
        yield found._replace(lost_with=host)


def lost_with(process: Process, outcomes: Sequence[SlotOutcome], lost_hosts: Sequence[str]) -> str:
    """Return the one of a process's lost hosts that explains why it runs nowhere, or ''."""
    if not lost_hosts:
        return ""
    if not (process.managed and process.rule.single):
        return lost_hosts[0]

    for outcome in outcomes:
        run = outcome.slot.run
        if run is not None and run.address in lost_hosts:
            return run.address

        # Once it has started elsewhere, a new failure has another cause.
        if not (run and run.has_started) and outcome.status.cause.address in lost_hosts:
            return outcome.status.cause.address
    return ""


def blaming_host(
    evidence: Evidence, down: Finding, host: str, process: Process, outcomes: Sequence[SlotOutcome]
) -> Finding:
    """Return the finding that a process is down, with the loss of a host as its cause."""
    is_moving = process.managed and process.rule.single and evidence.is_in_progress(outcomes)
    return down._replace(lost_with=host, address=host, is_moving=is_moving)


def lost(
    evidence: Evidence,
    cluster: Cluster,
    process: Process,
    application: ApplicationStatus | None,
    outcomes: Sequence[SlotOutcome],
    host: str,
) -> Iterator[Finding]:
    """Yield what has become of a copy that was lost with a host, unless it is not wanted."""
    found = about(process, ProblemCause.PROCESS_FAILED, "is down", None, "", host)
    found = found._replace(lost_with=host)
    if not process.managed:
        yield found._replace(reason="it is not moved, because it is not managed")
        return

    replica = "" if process.rule.single else host
    outcome = next((each for each in outcomes if each.slot.replica == replica), None)
    if outcome is None or outcome.status.state in _UNWANTED:
        return

    if not process.rule.single:
        yield found._replace(reason="it is not moved, because each host runs its own copy")
        return

    # It runs nowhere, which has its own finding.
    if not process.present:
        return

    status = outcome.status
    found = found._replace(address=process.present[0].name)
    if status.state is State.STARTING and status.cause.kind in REPAIRS:
        reason = evidence.views.status(cluster, outcome).text
        impact = evidence.impact(process, application)
        yield found._replace(reason=reason, impact=impact, is_moving=True)
    else:
        reason = f"it now runs on {found.address}"
        yield found._replace(reason=reason, impact=HealthLevel.HEALTHY, has_moved=True)
