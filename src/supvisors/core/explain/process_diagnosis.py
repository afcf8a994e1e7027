"""The findings about processes. A warning gives the problem, its duration, its cause and a hint.

A start or stop in progress causes no warning about a process that is down. Neither does a process
that an operator has stopped, unless a running application requires it. Some findings are no
warnings, such as a failover in progress; they only inform the health status and the problems.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import Final, Protocol

from supvisors.core.clock import NS_PER_S
from supvisors.core.explain import remedies, stays, texts
from supvisors.core.explain.diagnosis import dead_supervisord
from supvisors.core.explain.progress import is_left_out, is_missing_replica
from supvisors.core.findings import Action, Finding, ProblemCause, action
from supvisors.core.protocol.records import CauseKind
from supvisors.core.reconciler.model import (
    FAILURES,
    IN_PROGRESS,
    RETRIES,
    Cluster,
    Reason,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.placement import is_removed
from supvisors.core.rulebook import is_automatic
from supvisors.core.shared import Shared
from supvisors.core.state import crash_loop, history
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import in_order
from supvisors.core.view import HELD, Intent, SlotStatus
from supvisors.domain.model import (
    FAILED_HEALTH,
    AddressState,
    ApplicationState,
    ApplicationStatus,
    CheckKind,
    HealthLevel,
    HealthState,
    ProcessInfo,
    ProcessRule,
    ProcessState,
    application_of,
)
from supvisors.domain.notice import Notice, format_duration, with_details
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.domain.runs import BY_CRASH_IN_STALL, CauseCode, Phase, ProgramKind

#: A warning names at most this many processes.
NAMES_MAX: Final = 5
#: An update may keep the only copy of a service from being ready for this long without an alarm.
INTERRUPTION_MAX_S: Final = 10
#: The warning about a restart for `memory_limit` lasts this long.
MEMORY_WARNING_S: Final = 600

#: The causes of a start that repairs a failure.
_REPAIRS: Final = frozenset(
    {
        CauseKind.CRASH,
        CauseKind.AUTORESTART,
        CauseKind.HOST_LOST,
        CauseKind.HOST_SHUT_DOWN,
        CauseKind.HOST_RETURNED,
        CauseKind.HOME_FAILED,
        CauseKind.SELF_FENCE,
        CauseKind.SUPERVISORD_DIED,
        CauseKind.FAILURE_RESTARTS_APPLICATION,
    }
)
#: The causes of a start that ends an outage. `autorestart` also follows a worker's normal exit.
_AFTER_OUTAGES: Final = (_REPAIRS - {CauseKind.AUTORESTART}) | {CauseKind.COLD_START}
_UPDATES: Final = (CauseKind.UPDATE, CauseKind.UPDATE_RESTARTS_APPLICATION)
_UNREADY: Final = (HealthState.WAITING, HealthState.LATE)
_UNWANTED: Final = frozenset({State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED})
_QUIT: Final = "it has exited with an expected code, but it is required and not a wait_exit job"


class SlotViews(Protocol):
    """Read access to the state of programs, as needed to compute warnings about processes."""

    is_current: bool

    def cluster(self) -> Cluster: ...

    def outcomes(self, namespec: str) -> list[SlotOutcome]: ...

    def irregular(self) -> set[Process]: ...

    def split_applications(self) -> Iterator[tuple[str, list[str]]]: ...

    def status(self, cluster: Cluster, outcome: SlotOutcome) -> SlotStatus: ...


class ProcessDiagnosis:
    """Computes the findings about processes on demand."""

    def __init__(self, shared: Shared, views: SlotViews) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._publisher = shared.publisher
        self._views = views

    def dead_supervisords(self, is_absent: Callable[[str], bool]) -> Iterator[Finding]:
        """Yield a finding for each supervisord that died without stopping its programs.

        Args:
            is_absent: returns whether a host is marked as switched off, so that nothing runs there.
        """
        for address in self._addresses:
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
            known = self._processes.known_to(address)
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

    def findings(
        self, commands: Sequence[Intent], down_hosts: Collection[str]
    ) -> Iterator[Finding]:
        """Yield findings about processes that are down, moved, unhealthy, duplicated or stuck.

        Args:
            commands: the operators' commands that still apply.
            down_hosts: the hosts that are down or still joining, except those marked as off.
        """
        serving = cache(self._serving_pools)
        found = [self._with_impact(e, serving) for e in self._of_suspects(commands, down_hosts)]

        # A process that has crashed during a stall gets no warning, because no command can restart
        # it. The warning about its host explains it.
        stalled = [self._with_impact(each, serving) for each in self._stalled()]
        crashed = {each.subject for each in stalled if each.is_down}
        found = [each for each in found if each.subject not in crashed]

        found += sorted(self._crash_loops(), key=lambda each: (each.subject, each.address))
        unready = (*self._interrupted(serving), *self._recovering())
        recovering = {each.subject: self._with_impact(each, serving) for each in unready}

        # That a process has left a lost host does not explain why it is not ready on the new one.
        explained = {each.subject for each in found if not each.has_moved}
        for finding in found:
            recovery = None if finding.has_moved else recovering.get(finding.subject)
            is_down = recovery is not None and recovery.impact is HealthLevel.DOWN
            yield finding._replace(impact=HealthLevel.DOWN) if is_down else finding
        yield from (recovering[subject] for subject in sorted(recovering.keys() - explained))
        yield from self._unreachable()
        yield from stalled
        yield from self._splits()
        yield from self._memory_restarts()

    def _recovering(self) -> Iterator[Finding]:
        """Yield a finding for each process that has not been ready since a failure or a boot."""
        applications = {each.application_name: each for each in self._publisher.applications()}
        for process in filter(_may_be_starting, self._processes.unsorted()):
            for address in process.alive:
                if self._is_recovering(process, address):
                    where = address.name
                    reason = f"it has been started again on {where}, but is not ready yet"
                    found = _about(
                        process, ProblemCause.PROCESS_FAILED, "is down", None, reason, where
                    )
                    found = self._with_wait(found, process)
                    impact = self._impact(process, applications.get(process.group))
                    yield found if process.is_ready else found._replace(impact=impact, is_down=True)

    def _with_wait(self, found: Finding, process: Process) -> Finding:
        """Show the wait during an attempt, because a service that hangs is mostly in one."""
        cluster = self._views.cluster()
        outcome = _outcome_on(found.address, self._views.outcomes(process.namespec))
        if outcome is None or not stays.outlook(cluster, outcome):
            return found

        return found._replace(
            warning=_keeps_failing(cluster, outcome),
            reason=stays.with_outlook(found.reason, cluster, outcome),
            actions=tuple(stays.actions(cluster, outcome)),
        )

    def _is_recovering(self, process: Process, address: Address) -> bool:
        info = process.infos[address]
        if info.state is ProcessState.RUNNING:
            health = process.health.get(address)
            check = process.rule.readiness
            if health is None or check is None or health.state not in _UNREADY:
                return False
            # A process that reloads is WAITING again, long after its start.
            is_reloading = self._running_s(process, address) > check.within_s
            if health.state is HealthState.WAITING and is_reloading:
                return False

        for outcome in self._views.outcomes(process.namespec):
            run = outcome.slot.active_run
            if run is not None and run.address == address.name:
                reported = outcome.slot.reported(run)
                has_crashed = (process, address) in self._processes.crashes
                was_down = has_crashed or run.cause.kind in _AFTER_OUTAGES
                is_repair = was_down and not outcome.slot.is_ready(run)
                has_failed = reported is not None and reported.failures > 0
                return is_repair or has_failed or _follows_crash(info, process.rule)
        return False

    def _interrupted(self, pools_of: Callable[[str], set[str]]) -> Iterator[Finding]:
        """Yield a finding for each service that an update has kept from being ready for too long.

        A first start and an operator's restart get all the time that their `within` allows.
        """
        applications = {each.application_name: each for each in self._publisher.applications()}
        for process in self._views.irregular():
            if process.rule.readiness is None or not process.managed or process.is_ready:
                continue

            for outcome in self._views.outcomes(process.namespec):
                host = self._interrupted_on(process, outcome)
                if not host or outcome.slot.pool in pools_of(process.group):
                    continue

                reason = (
                    f"it has not been ready on {host} for over {INTERRUPTION_MAX_S} s, because of "
                    "an update"
                )
                found = _about(process, ProblemCause.PROCESS_FAILED, "is down", None, reason, host)
                impact = self._impact(process, applications.get(process.group))
                yield found._replace(impact=impact, is_down=True)

    def _interrupted_on(self, process: Process, outcome: SlotOutcome) -> str:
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
        address = self._addresses.get(run.address)
        since_s = self._processes.received_s.get((process, address)) if address else None
        if since_s is None or self._clock.now < since_s + INTERRUPTION_MAX_S:
            return ""
        return run.address

    def _serving_pools(self, application: str) -> set[str]:
        """Return `Slot.pool` for each process that works. A floating address serves nothing."""
        return {
            slot.pool
            for process in self._processes.members(application)
            if process.is_ready
            for slot in (outcome.slot for outcome in self._views.outcomes(process.namespec))
            if not slot.rule.wait_exit and slot.kind is not ProgramKind.FLOATING_ADDRESS
        }

    def _with_impact(self, finding: Finding, pools_of: Callable[[str], set[str]]) -> Finding:
        """Under `failover`, correct the impact of a process that does not serve."""
        process = self._processes.find(finding.namespec)
        is_out = finding.is_down or finding.is_moving or finding.cause is ProblemCause.UNHEALTHY
        if process is None or not is_out or not process.rule.has_failover:
            return finding
        rule = self._processes.rule_of(process.group)
        if rule.operational_status:
            return finding
        serving = pools_of(process.group)
        if not serving:
            return finding._replace(impact=HealthLevel.DOWN)
        pools = {outcome.slot.pool for outcome in self._views.outcomes(process.namespec)}
        is_covered = rule.is_spread and pools & serving
        return finding._replace(impact=HealthLevel.DEGRADED) if is_covered else finding

    def _of_suspects(
        self, commands: Sequence[Intent], down_hosts: Collection[str]
    ) -> Iterator[Finding]:
        """Yield the findings about the few processes whose state or reports are irregular."""
        applications = {each.application_name: each for each in self._publisher.applications()}
        cluster = self._views.cluster()
        intents = {(each.name, each.address): each for each in commands if each.kind == "process"}

        found = self._views.irregular() | self._processes.conflicts
        found.update(each for each in self._processes.unsorted() if _is_suspect(each, applications))
        suspects = list(in_order(found))

        for process in suspects:
            intent = intents.get((process.namespec, ""))
            held = intent if intent is not None and intent.wanted in HELD else None
            application = applications.get(process.group)
            yield from self._of_process(cluster, process, application, held, down_hosts)

        yield from _unstopped(suspects, intents)

    def _of_process(
        self,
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
        outcomes = self._views.outcomes(process.namespec)
        if process.failed_checks:
            yield from _failed_checks(cluster, process, outcomes)

        # A scheduled job is normally down. `job_findings` reports how its runs have ended.
        if process.rule.schedule and not any(each.status.state in FAILURES for each in outcomes):
            return

        down = None
        if any(map(is_left_out, outcomes)):
            yield from _left_out(cluster, process, outcomes[0])
        elif process.in_conflict:
            yield self._conflict(cluster, process)
        elif process.present and not _is_only_retrying(outcomes):
            yield from self._running(cluster, process, outcomes, is_held=held is not None)
        else:
            down = self._outage(cluster, process, outcomes, held, application)

        # A copy was lost with its host, which may be why the process is down.
        lost_hosts = []
        if held is None and process.group not in OWN_GROUPS:
            lost_hosts = [each.name for each in sorted(process.forced) if each.name in down_hosts]

        blamed = ""
        if down is not None:
            blamed = _lost_with(process, outcomes, lost_hosts)
            yield self._blaming_host(down, blamed, process, outcomes) if blamed else down

        for host in (each for each in lost_hosts if each != blamed):
            yield from self._lost(cluster, process, application, outcomes, host)

    def _unreachable(self) -> Iterator[Finding]:
        """Yield a finding for each copy whose state is only the last one that its host reported."""
        for address in self._addresses:
            host = address.name
            if address.state in (AddressState.RUNNING, AddressState.CHECKING):
                continue
            reason = f"its state is unknown, because {host} no longer reports it"
            for process in in_order(self._processes.known_to(address)):
                if address in process.present and process.group not in OWN_GROUPS:
                    cause = ProblemCause.PROCESS_FAILED
                    found = _about(process, cause, "is unreachable", None, reason, host)
                    yield found._replace(lost_with=host, may_still_run=True)

    def _stalled(self) -> Iterator[Finding]:
        """Yield a finding for each copy whose supervisord does not respond.

        Nothing restarts it there, and it blocks as soon as the pipe for its output is full.
        """
        for address in self._addresses:
            if address.stall and address.state is AddressState.RUNNING:
                for process in self._processes.known_to(address):
                    if process.group not in OWN_GROUPS:
                        yield from self._in_stall(process, address)

    def _in_stall(self, process: Process, address: Address) -> Iterator[Finding]:
        host = address.name
        cause = ProblemCause.PROCESS_FAILED
        if process.is_alive_at(address):
            reason = f"it is not supervised, because the supervisord on {host} does not respond"
            found = _about(process, cause, "is not supervised", None, reason, host)
            yield found._replace(lost_with=host, may_still_run=True)
            return

        # It has crashed, and its run lasts until supervisord resumes.
        report = self._processes.reports.of_host(host).get(process.namespec)
        if report is not None and report.run is not None and report.run.is_alive:
            found = _about(process, cause, "is down", None, BY_CRASH_IN_STALL.text, host)
            if not process.present:
                applications = self._publisher.applications()
                own = next((e for e in applications if e.application_name == process.group), None)
                found = found._replace(impact=self._impact(process, own), is_down=True)
            yield found._replace(lost_with=host)

    def _splits(self) -> Iterator[Finding]:
        """Yield a finding for each application that should run on one host and does not."""
        for name, places in self._views.split_applications():
            where = " and ".join(places)
            warning = Notice(
                "application_split",
                f"{name} is split over {where}, although its distribution keeps it together. Its "
                f"home is {places[0]}, where all further starts go",
                f"run 'supvisors restart {name}' to bring it together",
            )

            yield Finding(
                warning,
                ProblemCause.APPLICATION_SPLIT,
                f"application:{name}",
                f"{name} is split over {where}",
                f"its distribution allows only one host. A restart moves it to {places[0]}",
                actions=(action(f"Restart {name}", "restart_programs", name=name),),
            )

    def _outage(
        self,
        cluster: Cluster,
        process: Process,
        outcomes: Sequence[SlotOutcome],
        held: Intent | None,
        application: ApplicationStatus | None,
    ) -> Finding | None:
        """Return the finding for a process that runs nowhere, or None if that is intended."""
        name = process.namespec
        warning = None
        is_running = application is not None and application.state is ApplicationState.RUNNING

        if not outcomes and held is None and self._needs_replicas(process):
            reason = "no host that its rule allows has the program"
            warning = Notice(
                "no_allowed_host",
                f"{name} runs nowhere, because {reason}",
                f"see 'supvisors why {name}', and correct 'addresses' in the rules",
            )
        elif retried := [each for each in outcomes if each.status.reason in RETRIES]:
            reason = self._views.status(cluster, retried[0]).text
            warning = _keeps_failing(cluster, retried[0])
        elif found := self._down(cluster, process, outcomes, held, _has_failure(application)):
            reason = found[0]
            why = with_details(reason, texts.status_details(outcomes[0]) if outcomes else "")
            warning = Notice("process_down", f"{name} is {self._state(process)}: {why}", found[1])
        elif is_running and held is None and any(map(self._has_quit, outcomes)):
            reason = _QUIT
            warning = Notice(
                "process_quit",
                f"{name} is {self._state(process)}: {reason}",
                f"run 'supvisors start {name}', and give it a health check so that such an exit "
                "counts as a failure. If it is a job, set wait_exit in its rule instead",
            )
        elif awaited := self._awaited(process, outcomes):
            reason = self._views.status(cluster, awaited).text
        else:
            return None

        actions, obstacle = remedies.for_outage(cluster, process, outcomes, held)
        actions += stays.actions(cluster, next(iter(outcomes), None))
        reason += f"; it cannot be started now, because {obstacle}" if obstacle else ""
        last = process.newest.name if process.newest is not None else ""
        cause = ProblemCause.PROCESS_FAILED
        return _about(process, cause, "is down", warning, reason, last, actions)._replace(
            impact=self._impact(process, application),
            is_down=True,
            blocked_by=next(
                (
                    each.status.subject
                    for each in outcomes
                    if each.status.state is State.BLOCKED or each.status.reason is Reason.HALTED
                ),
                "",
            ),
        )

    def _impact(self, process: Process, application: ApplicationStatus | None) -> HealthLevel:
        """Return the health status of an application while one of its processes does not serve."""
        is_required = process.managed and process.effective_rule.required
        if self._processes.rule_of(process.group).operational_status:
            is_required = application is not None and application.major_failure
        return HealthLevel.DOWN if is_required else HealthLevel.DEGRADED

    def _has_quit(self, outcome: SlotOutcome) -> bool:
        """Return whether a required program that is no job has exited with an expected code.

        Many servers do so when they are killed, and nothing restarts them. The states of the
        specification, and `operational_status`, do not count this as a failure.
        """
        rule = outcome.slot.rule
        application = self._processes.rule_of(application_of(outcome.slot.namespec))
        is_server = rule.required and rule.start_sequence > 0 and not rule.completes_once
        has_exited = outcome.status.reason is Reason.COMPLETED
        return has_exited and is_server and not application.operational_status

    def _awaited(self, process: Process, outcomes: Sequence[SlotOutcome]) -> SlotOutcome | None:
        """Return the outcome of a process that has failed and is about to be started again.

        A program whose replicas have all gone with their hosts waits for those hosts instead.
        """
        for outcome in outcomes:
            status = outcome.status
            if status.state in IN_PROGRESS and status.cause.kind in _REPAIRS:
                return outcome
        if process.forced and all(each.status.state is State.ABSENT for each in outcomes):
            return outcomes[0] if outcomes else None
        return None

    def _blaming_host(
        self, down: Finding, host: str, process: Process, outcomes: Sequence[SlotOutcome]
    ) -> Finding:
        """Return the finding that a process is down, with the loss of a host as its cause."""
        is_moving = process.managed and process.rule.single and self._is_in_progress(outcomes)
        return down._replace(lost_with=host, address=host, is_moving=is_moving)

    def _lost(
        self,
        cluster: Cluster,
        process: Process,
        application: ApplicationStatus | None,
        outcomes: Sequence[SlotOutcome],
        host: str,
    ) -> Iterator[Finding]:
        """Yield what has become of a copy that was lost with a host, unless it is not wanted."""
        found = _about(process, ProblemCause.PROCESS_FAILED, "is down", None, "", host)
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
        if status.state is State.STARTING and status.cause.kind in _REPAIRS:
            reason = self._views.status(cluster, outcome).text
            impact = self._impact(process, application)
            yield found._replace(reason=reason, impact=impact, is_moving=True)
        else:
            reason = f"it now runs on {found.address}"
            yield found._replace(reason=reason, impact=HealthLevel.HEALTHY, has_moved=True)

    def _crash_loops(self) -> Iterator[Finding]:
        """Yield a finding for each copy of a process that keeps crashing and restarting."""
        for (process, address), crashes in self._processes.crashes.items():
            name = process.namespec
            info = process.infos[address]
            outcomes = self._views.outcomes(name)

            # The crashes on a host that the program has left say nothing about its next start.
            last = [each for each in outcomes if _is_repaired_after(each, address.name)]
            is_restarted = process.is_alive_at(address) or (
                not process.alive and self._is_in_progress(last)
            )

            own = (each for each in outcomes if each.slot.replica in ("", address.name))
            running_s = self._running_s(process, address)
            crashed = process.infos.get(self._addresses.get(crashes.host) or address, info)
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
                    texts.see_errors(crashed, crashes.host),
                    crashes.host,
                )

                cluster = self._views.cluster()
                outcome = _outcome_on(address.name, outcomes)
                yield _about(
                    process,
                    ProblemCause.CRASH_LOOP,
                    "is in a crash loop",
                    _with_outlook(warning, cluster, outcome),
                    stays.with_outlook(f"it keeps crashing ({ended})", cluster, outcome),
                    crashes.host,
                    stays.actions(cluster, outcome),
                )

    def _memory_restarts(self) -> Iterator[Finding]:
        """Yield a warning for each process that was recently restarted for its memory limit."""
        for process in in_order(each for each in self._processes.unsorted() if each.health):
            for address in process.alive:
                report = self._processes.reports.of_host(address.name).get(process.namespec)
                if report is None or report.run is None or not report.run.is_memory_restart:
                    continue
                if self._running_s(process, address) >= MEMORY_WARNING_S:
                    continue

                name = process.namespec
                warning = Notice(
                    "memory_restart",
                    f"{name} was restarted on {address.name}, because it had exceeded its "
                    "memory_limit",
                    "look for a leak in the program, or raise memory_limit",
                    address.name,
                    f"process:{name}",
                )
                yield Finding(warning)

    def _is_in_progress(self, outcomes: Sequence[SlotOutcome]) -> bool:
        return self._views.is_current and any(o.status.state in IN_PROGRESS for o in outcomes)

    def _conflict(self, cluster: Cluster, process: Process) -> Finding:
        """Return the finding that a process runs on more hosts than its rule allows."""
        awake = process.awake
        # in the order that conciliation uses
        oldest, *_, newest = sorted(
            awake, key=lambda a: (a.to_local_ms(process.infos[a].event_ns), a)
        )
        age = format_duration(self._age_s(newest, process.infos[newest].event_ns))
        where = " and ".join(a.name for a in awake)

        warning = Notice(
            "conflict",
            f"{process.namespec} has been running on {where} for {age}, but its rule allows only "
            "one copy",
            f"run 'supvisors conciliate --keep HOST {process.namespec}' (the oldest copy is on "
            f"{oldest.name}), or see 'supvisors status --conflicts'",
        )
        reason = (
            f"its rule allows only one copy, but the oldest runs on {oldest.name}, and the "
            f"newest on {newest.name}, for {age}"
        )
        keep = remedies.for_conflict(cluster, process)
        return _about(process, ProblemCause.CONFLICT, f"runs on {where}", warning, reason, "", keep)

    def _running(
        self, cluster: Cluster, process: Process, outcomes: Sequence[SlotOutcome], *, is_held: bool
    ) -> Iterator[Finding]:
        """Yield findings about a process that runs: overdue stops, misplaced or missing copies."""
        name = process.namespec
        for outcome in outcomes:
            if process.managed:
                yield from _misplaced(cluster, outcome)

            if outcome.status.reason is Reason.STOP_OVERDUE:
                status = self._views.status(cluster, outcome)
                warning = Notice(
                    "stop_overdue",
                    f"{name} is {self._state(process)}: {status.text}",
                    status.hint,
                    outcome.slot.replica,
                )
                cause = ProblemCause.STOP_OVERDUE
                where = outcome.status.subject
                yield _about(process, cause, "does not stop", warning, status.text, where)

        if not is_held and not (process.managed and process.rule.single):
            yield from self._missing_copies(cluster, process, outcomes)

    def _missing_copies(
        self, cluster: Cluster, process: Process, outcomes: Sequence[SlotOutcome]
    ) -> Iterator[Finding]:
        """Yield a finding for each host on which a copy has failed, or should run and does not."""
        name = process.namespec
        by_host = {outcome.slot.replica: outcome for outcome in outcomes}
        retried = {host: each for host, each in by_host.items() if each.status.reason in RETRIES}

        for where, outcome in retried.items():
            warning = _keeps_failing(cluster, outcome)
            reason = self._views.status(cluster, outcome).text
            actions = remedies.for_copy(cluster, process, where, outcome)
            cause = ProblemCause.PROCESS_FAILED
            yield _about(process, cause, "is down", warning, reason, where, actions)

        for address in self._addresses.of(process.absent - self._addresses.set_of(retried)):
            info = process.infos[address]
            where = address.name
            replica = by_host.get(where)
            is_stopped = process.managed and replica is not None and _is_left_stopped(replica)
            if address.state is not AddressState.RUNNING or is_stopped:
                continue

            fix = f"to start it, run 'supvisors start {name} --host {where}'"
            if info.state is ProcessState.FATAL or (process.managed and _has_crashed(info)):
                since = format_duration(self._age_s(address, info.event_ns))
                state = f"{info.state.name} on {where} for {since}"
                reason = history.why(info)
                warning = Notice("copy_failed", f"{name} is {state}: {reason}", fix, where)
            elif replica is not None and self._is_lacking(cluster, replica):
                status = self._views.status(cluster, replica)
                reason = _QUIT if self._has_quit(replica) else status.text
                warning = Notice(
                    "copy_missing",
                    f"{name} is not running on {where}, although its rule requires a copy there: "
                    f"{reason}",
                    fix,
                    where,
                )
            else:
                continue

            actions = remedies.for_copy(cluster, process, where, replica)
            cause = ProblemCause.PROCESS_FAILED
            yield _about(process, cause, "is down", warning, reason, where, actions)

    def _is_lacking(self, cluster: Cluster, outcome: SlotOutcome) -> bool:
        """Return whether a replica is missing on a host that is not drained."""
        is_missing = is_missing_replica(outcome) or self._has_quit(outcome)
        return is_missing and cluster.host(outcome.slot.replica).drain is None

    def _needs_replicas(self, process: Process) -> bool:
        """Return whether the rules start a program automatically on each allowed host."""
        is_started = is_automatic(self._processes.rule_of(process.group), process.rule)
        return is_started and not process.rule.single and self._views.is_current

    def _down(
        self,
        cluster: Cluster,
        process: Process,
        outcomes: Sequence[SlotOutcome],
        held: Intent | None,
        is_failing: bool,
    ) -> tuple[str, str] | None:
        """Return the reason and the fix if a process runs nowhere although it should.

        Args:
            held: the command that has stopped or disabled it.
            is_failing: its application runs, and has a failure.
        """
        name = process.namespec
        address = process.newest
        if address is None or process.status is None or self._is_in_progress(outcomes):
            return None

        fix = f"run 'supvisors start {name}' to start it, or 'supvisors why {name}' for details"
        share = process.counted
        is_needed = process.managed and is_failing and share is not None and share.is_major_failure

        # An operator's stop is a problem only if the running application requires the program.
        if held is not None:
            if held.wanted == "disabled":
                fix = f"run 'supvisors enable {name}', then 'supvisors start {name}'"
            return (f"{held.wanted} by an operator on {held.by}", fix) if is_needed else None

        # The outcomes lag behind the event of a stop, so they may not show yet that it is planned.
        is_stopped = process.status.state is ProcessState.STOPPED and self._views.is_current
        if is_stopped and any(each.slot.active_run for each in outcomes):
            is_needed = False

        # The master has a reason for leaving it down.
        if process.managed:
            unintended = _first_unintended(
                process, outcomes, is_needed=is_needed, is_failing=is_failing
            )
            if unintended is not None:
                reason, hint = self._explain_down(cluster, process, address, unintended)
                return reason, hint or fix

        # Only its host's report, or the loss of that host, explains it.
        if process.status.state is ProcessState.FATAL:
            return process.decision or _why_fatal(process, address), fix
        return None

    def _explain_down(
        self, cluster: Cluster, process: Process, newest: Address, outcome: SlotOutcome
    ) -> tuple[str, str]:
        """Return why a slot is down, and a hint or ''. `newest` has the process's latest event."""
        if _shows_crash(process, outcome):
            reported = f"{history.why(process.infos[newest])}, on {newest.name}"
            policy = texts.failure_policy(outcome.slot, Reason.CRASHED)
            return f"{reported}, and is not restarted {policy}", ""

        status = self._views.status(cluster, outcome)
        return status.text, status.hint

    def _state(self, process: Process) -> str:
        """Return the state of a process, and for how long it has had it if that is known."""
        address = process.newest
        assert address is not None, f"no host has {process.namespec}"
        assert process.status is not None, f"{process.namespec} has no status"
        state = process.status.state.name
        lost = process.forced.get(address)
        if lost is not None:
            return (
                f"{state} for {format_duration((self._clock.wall_ns - lost.since_ns) / NS_PER_S)}"
            )
        event_ns = process.infos[address].event_ns
        return (
            f"{state} for {format_duration(self._age_s(address, event_ns))}" if event_ns else state
        )

    def _running_s(self, process: Process, address: Address) -> float:
        """Return for how long a process has been RUNNING, even if its host's clock was set back."""
        age_s = self._age_s(address, process.infos[address].event_ns)
        if age_s < -crash_loop.RECOVERY_MIN_S:  # the step may have preceded this agent
            return math.inf
        now = self._clock.now
        return max(age_s, now - self._processes.received_s.get((process, address), now))

    def _age_s(self, address: Address, timestamp_ns: int) -> float:
        """Return the age of a timestamp that was taken with the clock of a host."""
        return (self._clock.wall_ns - timestamp_ns) / NS_PER_S + address.ahead_ms / 1000


def _first_unintended(
    process: Process, outcomes: Sequence[SlotOutcome], *, is_needed: bool, is_failing: bool
) -> SlotOutcome | None:
    """Return the first slot of a process that runs nowhere whose status deserves a warning.

    Args:
        is_needed: its application runs, and has a major failure because of this process.
        is_failing: its application runs, and has any failure.
    """
    # Hosts that its rule does not allow may still have it, so that it is still listed.
    if all(each.status.reason is Reason.PROGRAM_REMOVED for each in outcomes):
        return next(iter(outcomes), None)

    are_all_absent = all(each.status.state is State.ABSENT for each in outcomes)
    for outcome in outcomes:
        state = outcome.status.state

        # It has failed, or its start is due but cannot go ahead, as without a master.
        if state in FAILURES or state in (State.STARTABLE, State.WAITING):
            return outcome

        if is_needed and state is not State.ABSENT:
            return outcome
        if are_all_absent and _lacks_its_host(process, outcome):
            return outcome

        # It is part of the start sequence. Another program's failure has stopped it, or its
        # application has been started without it.
        reason = outcome.status.reason
        is_missed = reason is Reason.HALTED or (reason is Reason.NOT_REQUESTED and is_failing)
        if is_missed and process.rule.start_sequence > 0:
            return outcome
    return None


def _lacks_its_host(process: Process, replica: SlotOutcome) -> bool:
    """Return whether the absence of a replica explains why its process runs nowhere."""
    if replica.status.reason is Reason.HOST_DRAINED:
        return True

    # A process that is FATAL has a more precise explanation, such as the loss of the host.
    is_fatal = process.status is not None and process.status.state is ProcessState.FATAL
    return replica.status.reason is Reason.HOST_UNREACHABLE and not is_fatal


def _shows_crash(process: Process, outcome: SlotOutcome) -> bool:
    """Return whether a slot has crashed, and the process's latest event still describes that."""
    info = process.newest_info
    is_stopped = info is not None and info.state is ProcessState.STOPPED
    return outcome.status.reason is Reason.CRASHED and not is_stopped


def _why_fatal(process: Process, newest: Address) -> str:
    """Return why a process is FATAL. `newest` is the host of its latest event."""
    info = process.infos[newest]
    if (presumed := process.forced.get(newest)) is not None:
        if presumed.cause is CauseCode.CRASH:
            return f"{presumed.why or 'it has crashed'}, on {newest.name}"
        return f"its host {newest.name} was lost"
    if process.forced and info.state is not ProcessState.FATAL:
        return f"its host {min(process.forced).name} was lost"
    return f"{history.why(info)}, on {newest.name}"


def _unstopped(
    processes: Sequence[Process], intents: Mapping[tuple[str, str], Intent]
) -> Iterator[Finding]:
    """Yield a warning for each stop command that has left copies running.

    Args:
        intents: by namespec and host. The host is '' for a command that applies to all copies.
    """
    if not intents:
        return

    copies_by_stop: dict[str, list[str]] = {}
    for process in processes:
        name = process.namespec
        for address in process.awake:
            intent = intents.get((name, address.name), intents.get((name, "")))
            if intent is not None and intent.wanted == "stopped":
                copies_by_stop.setdefault(intent.why, []).append(f"{name} on {address.name}")

    for why, copies in copies_by_stop.items():
        yield Finding(_still_running(why, copies))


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
    return process.managed and (not is_single or _has_failure(applications.get(process.group)))


def _may_be_starting(process: Process) -> bool:
    """Return whether a managed process may be alive without being ready. This must be cheap."""
    return process.managed and bool(process.health or process.running_count < len(process.alive))


def _follows_crash(info: ProcessInfo, rule: ProcessRule) -> bool:
    """Return whether Supervisor restarts a process for a failure that its host has not counted.

    A host counts only the unexpected exits of services. A server that is killed may exit with 0.
    """
    is_restarted = info.again or (info.restarts > 0 and info.state is not ProcessState.STOPPING)
    is_abnormal = not rule.is_restarted and info.exit is not None and info.exit.code != 0
    return is_restarted and (is_abnormal or rule.readiness is not None)


def _is_only_retrying(outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether the only processes of a program are attempts after repeated failures."""
    if live := {each.status.reason for each in outcomes if each.slot.live_runs}:
        return live == {Reason.RETRYING}
    # The master's record of a failed attempt can arrive before the event of its host.
    return any(each.status.reason is Reason.BACK_OFF for each in outcomes)


def _is_repaired_after(outcome: SlotOutcome, host: str) -> bool:
    """Return whether a program starts again because its run on a host has failed."""
    cause = outcome.status.cause
    run = outcome.slot.run
    return cause.kind in _REPAIRS and host in (cause.address, run and run.address)


def _keeps_failing(cluster: Cluster, outcome: SlotOutcome) -> Notice:
    """Return a warning whose ID is the same during and between all attempts, so that it lasts."""
    slot = outcome.slot
    name = slot.namespec
    where = f" on {slot.replica}" if slot.replica else ""
    error = texts.last_error(slot)
    title = f"{name} keeps failing{where}, and the cluster keeps trying to start it{error}"
    hint = f"run 'supvisors why {name}' to see the error on each host and the next attempt"
    return _with_outlook(Notice("keeps_failing", title, hint, slot.replica), cluster, outcome)


def _with_outlook(warning: Notice, cluster: Cluster, outcome: SlotOutcome | None) -> Notice:
    """Add whether and when a failing program leaves its host, and how to change that."""
    return replace(
        warning,
        title=stays.with_outlook(warning.title, cluster, outcome),
        hint=stays.with_choices(warning.hint, cluster, outcome),
    )


def _outcome_on(host: str, outcomes: Sequence[SlotOutcome]) -> SlotOutcome | None:
    """Return the outcome whose current or last run is on a host, or None."""
    for outcome in outcomes:
        if outcome.slot.run is not None and outcome.slot.run.address == host:
            return outcome
    return None


def _left_out(cluster: Cluster, process: Process, outcome: SlotOutcome) -> Iterator[Finding]:
    """Yield a warning if an application runs without a program that it may still need."""
    slot = outcome.slot
    if not slot.program and (process.forced or not is_removed(cluster, slot)):
        name = slot.namespec
        host = outcome.status.subject
        title = f"{name} does not run, because {host} does not define it"
        fix = f"add it on {host} or remove it on all hosts, and run 'supvisors cluster update'"
        yield Finding(Notice("program_not_defined", title, fix, host, f"process:{name}"))


def _misplaced(cluster: Cluster, outcome: SlotOutcome) -> Iterator[Finding]:
    """Yield a warning if a program runs on a host that its rule does not allow."""
    slot = outcome.slot
    run = slot.run
    name = slot.namespec
    if run and (shared := texts.shared_machine(cluster, slot)):
        fix = f"run 'supvisors restart {name}' to move it to a free machine"
        yield Finding(Notice("not_apart", f"{name} {shared}", fix, run.address, f"process:{name}"))

    if run and run.is_active and not texts.is_allowed(cluster, slot, run.address):
        fix = f"stop {name} --host {run.address}" if slot.replica else f"restart {name}"
        yield Finding(
            Notice(
                "process_misplaced",
                f"{name} runs on {run.address}, which its rule does not allow",
                f"run 'supvisors {fix}' to take it off that host, or correct 'addresses' in the "
                "rules",
                run.address,
                f"process:{name}",
            )
        )


def _has_failure(application: ApplicationStatus | None) -> bool:
    return application is not None and (application.major_failure or application.minor_failure)


def _about(
    process: Process,
    cause: ProblemCause,
    title: str,
    warning: Notice | None,
    reason: str,
    address: str = "",
    actions: Sequence[Action] = (),
) -> Finding:
    """Return a finding that degrades a process's application. `title` follows its name."""
    name = process.namespec
    subject = f"process:{name}"
    impact = HealthLevel.DEGRADED
    return Finding(warning, cause, subject, f"{name} {title}", reason, impact, (*actions,), address)


def _lost_with(process: Process, outcomes: Sequence[SlotOutcome], lost_hosts: Sequence[str]) -> str:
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


def _failed_checks(
    cluster: Cluster, process: Process, outcomes: Sequence[SlotOutcome]
) -> Iterator[Finding]:
    """Yield a finding for each host on which a process is LATE or UNHEALTHY."""
    name = process.namespec
    for address, health in sorted(process.health.items()):
        if health.state not in FAILED_HEALTH:
            continue

        state = f"{process.infos[address].state.name} ({health.state.name.lower()})"
        reason = f": {health.reason}" if health.reason else ""
        fix = texts.see_errors(process.infos[address], address.name)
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

        outcome = _outcome_on(address.name, outcomes)
        warning = _with_outlook(warning, cluster, outcome)
        why = stays.with_outlook(health.reason or why, cluster, outcome)
        actions = [*restart, *stays.actions(cluster, outcome)]
        yield _about(process, cause, title, warning, why, address.name, actions)


def _has_crashed(info: ProcessInfo) -> bool:
    """Return whether a program exited unexpectedly, and Supervisor does not restart it."""
    return info.state is ProcessState.EXITED and not info.expected and not info.again


def _is_left_stopped(outcome: SlotOutcome) -> bool:
    """Return whether an operator has stopped a replica that is not required."""
    status = outcome.status
    is_stopped = status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR)
    return is_stopped and status.reason is Reason.NONE and not outcome.slot.rule.required


def _still_running(why: str, copies: Sequence[str]) -> Notice:
    names = ", ".join(copies[:NAMES_MAX])
    if len(copies) > NAMES_MAX:
        names += f" and {len(copies) - NAMES_MAX} more"
    return Notice(
        "still_running",
        f"still running although recorded as stopped ({why}): {names}",
        "if 'supvisors status --plans' shows no stop in progress, run 'supvisors stop' again, or "
        "'supvisors start' to undo it",
    )
