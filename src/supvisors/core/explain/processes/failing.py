"""Diagnoses a process that keeps crashing, fails its health check or exceeds its memory limit."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from supvisors.core.explain import hints, remedies, stays
from supvisors.core.explain.processes.evidence import (
    REPAIRS,
    Evidence,
    about,
    outcome_on,
    with_outlook,
)
from supvisors.core.findings import Finding, ProblemCause
from supvisors.core.reconciler.model import RETRIES, Cluster, SlotOutcome
from supvisors.core.state import crash_loop, history
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import in_order
from supvisors.domain.model import FAILED_HEALTH, AddressState, HealthState
from supvisors.domain.notice import Notice
from supvisors.domain.rules import CheckKind

#: The warning about a restart for `memory_limit` lasts this long.
MEMORY_WARNING_S: Final = 600


def crash_loops(evidence: Evidence) -> Iterator[Finding]:
    """Yield a finding for each copy of a process that keeps crashing and restarting."""
    for (process, address), crashes in evidence.processes.crashes.items():
        name = process.namespec
        info = process.infos[address]
        outcomes = evidence.views.outcomes(name)

        # The crashes on a host that the program has left say nothing about its next start.
        last = [each for each in outcomes if _is_repaired_after(each, address.name)]
        is_restarted = process.is_alive_at(address) or (
            not process.alive and evidence.is_in_progress(last)
        )

        own = (each for each in outcomes if each.slot.replica in ("", address.name))
        running_s = evidence.running_s(process, address)
        crashed = process.infos.get(evidence.addresses.get(crashes.host) or address, info)
        if (
            is_restarted
            and not any(each.status.reason in RETRIES for each in own)
            and address.state is AddressState.RUNNING
            and crash_loop.is_looping(crashes, info, address.name, running_s)
        ):
            ended = history.describe_exit(crashed.exit)
            several = "several hosts, most recently on " if crashes.spans_hosts else ""
            warning = Notice(
                "crash_loop",
                f"{name} is in a crash loop on {several}{crashes.host}: {ended}",
                hints.see_errors(crashed, crashes.host),
                crashes.host,
            )

            cluster = evidence.views.cluster()
            outcome = outcome_on(address.name, outcomes)
            yield about(
                process,
                ProblemCause.CRASH_LOOP,
                "is in a crash loop",
                with_outlook(warning, cluster, outcome),
                stays.with_outlook(f"it keeps crashing ({ended})", cluster, outcome),
                crashes.host,
                [*stays.actions(cluster, outcome), *remedies.for_crash_loop(process, address.name)],
            )


def _is_repaired_after(outcome: SlotOutcome, host: str) -> bool:
    """Return whether a program starts again because its run on a host has failed."""
    cause = outcome.status.cause
    run = outcome.slot.run
    return cause.kind in REPAIRS and host in (cause.address, run and run.address)


def failed_checks(
    cluster: Cluster, process: Process, outcomes: Sequence[SlotOutcome]
) -> Iterator[Finding]:
    """Yield a finding for each host on which a process is LATE or UNHEALTHY."""
    name = process.namespec
    for address, health in sorted(process.health.items()):
        if health.state not in FAILED_HEALTH:
            continue

        state = f"{process.infos[address].state.name} ({health.state.name.lower()})"
        reason = f": {health.reason}" if health.reason else ""
        fix = hints.see_errors(process.infos[address], address.name)
        check = (
            process.rule.readiness if health.state is HealthState.LATE else process.rule.liveness
        )
        if check is not None and check.kind is CheckKind.EXEC:
            fix += f", or 'supervisorctl tail supvisors' on {address.name} for the check's output"
        if health.state is HealthState.LATE:
            fix += ", or raise 'within' in its readiness check if it needs more time"

        warning = Notice(
            "check_failed", f"{name} is {state} on {address.name}{reason}", fix, address.name
        )
        is_late = health.state is HealthState.LATE
        title = "is not ready" if is_late else "is unhealthy"
        why = "it did not become ready in time" if is_late else "it fails its health check"
        restart = remedies.for_failed_check(cluster, process, address.name, outcomes)
        cause = ProblemCause.UNHEALTHY

        outcome = outcome_on(address.name, outcomes)
        warning = with_outlook(warning, cluster, outcome)
        why = stays.with_outlook(health.reason or why, cluster, outcome)
        actions = [*restart, *stays.actions(cluster, outcome)]
        yield about(process, cause, title, warning, why, address.name, actions)


def memory_restarts(evidence: Evidence) -> Iterator[Finding]:
    """Yield a warning for each process that was recently restarted for its memory limit."""
    for process in in_order(each for each in evidence.processes.unsorted() if each.health):
        for address in process.alive:
            report = evidence.processes.reports.of_host(address.name).get(process.namespec)
            if report is None or report.run is None or not report.run.is_memory_restart:
                continue
            if evidence.running_s(process, address) >= MEMORY_WARNING_S:
                continue

            name = process.namespec
            warning = Notice(
                "memory_restart",
                f"{name} was restarted on {address.name}, because it had exceeded its memory_limit",
                "look for a leak in the program, or raise memory_limit",
                address.name,
                f"process:{name}",
            )
            yield Finding(warning)
