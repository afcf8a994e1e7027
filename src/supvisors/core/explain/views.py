"""Shows the result of `reconcile()` to operators and clients. Nothing here starts or stops."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import Final, Literal

from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.explain import cause_texts, hints, host_texts, texts
from supvisors.core.explain.jobs import describe_job
from supvisors.core.explain.plans import Plans
from supvisors.core.explain.processes.evidence import Evidence
from supvisors.core.explain.progress import ProgressTracker
from supvisors.core.explain.standbys import StandbyViews
from supvisors.core.explain.suspensions import Suspensions
from supvisors.core.protocol.records import (
    APPLICATION_STARTS,
    Cause,
    CauseKind,
    DesiredState,
    Key,
    slot_key,
)
from supvisors.core.reconciler.homes import Homes
from supvisors.core.reconciler.model import (
    FAILURES,
    IN_PROGRESS,
    RETRIES,
    UNSETTLED,
    Cluster,
    HostState,
    Reason,
    Slot,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.pauses import unreachable_unfenced_host
from supvisors.core.reconciler.requires import Standing
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import LostHostState, Process
from supvisors.core.view import (
    Intent,
    IntentState,
    JobStatus,
    PlanStatus,
    ProcessExplanation,
    SlotStatus,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import AddressState, CauseCode, ProcessState, application_of
from supvisors.domain.notice import Notice
from supvisors.domain.rules import ALL_ADDRESSES

#: A change of `self_fence` normally takes effect well within this time.
FENCE_CHANGE_S: Final = 15
_ORDERED: Final = APPLICATION_STARTS | {
    CauseKind.STOP_APPLICATION,
    CauseKind.STOP_ALL,
    CauseKind.FAILURE_STOPS_APPLICATION,
}
#: Only a master can act on these, or determine that no host fits.
_NEED_MASTER: Final = frozenset({State.STARTABLE, State.WAITING, State.UNSCHEDULABLE})
#: The cached outcome of such a slot may name a program that it no longer waits for.
_HELD_BY_OTHERS: Final = (State.BLOCKED, State.WAITING)
_NO_MASTER: Final = (
    "it was not started, because this host has no master or lacks the master's latest assignments",
    "run 'supvisors status' to see which hosts are missing",
)


class Views:
    """Turns the outcomes of `reconcile()` into explanations, plans, warnings and client statuses.

    Attributes:
        is_current: this agent has a master and that master's table. Otherwise the outcomes do not
            show what is starting or unschedulable, and nothing of the kind is claimed.
        jobs: returns the statuses of the scheduled jobs.
        evidence, standbys, suspensions: the sources of the warnings.
        revision: increases whenever an outcome, a deployment or `is_current` changes.
    """

    def __init__(
        self,
        shared: Shared,
        desired: DesiredStates,
        slots: Slots,
        control_loop: ControlLoop,
        jobs: Callable[[], tuple[JobStatus, ...]],
    ) -> None:
        self.jobs = jobs
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._publisher = shared.publisher
        self._clock = shared.clock
        self._desired = desired
        self._slots = slots
        self._control_loop = control_loop

        self._progress = ProgressTracker(shared, desired)
        self._plans = Plans(shared.outbox)
        self.evidence = Evidence(shared, self)
        self.standbys = StandbyViews(slots, control_loop)
        self.suspensions = Suspensions(shared)

        #: The outcomes that the plans take once the table is current.
        self._unplanned: dict[Key, SlotOutcome] = {}
        #: The slots that are not ready, except those whose start was never requested, and those
        #: that run on a host that their rule may exclude, or that have `apart` or an outdated
        #: `self_fence`.
        self._irregular: set[Key] = set()
        #: By application, the slots that are shown as failed until it starts as a whole.
        self._stalled: dict[str, set[Key]] = {}
        #: The slots whose progress is not shown yet, because the table is ahead of their host.
        self._early: set[Key] = set()
        self.is_current = False
        self.revision = 0

    # --- changes ---------------------------------------------------------------------------

    def update(self, changed: Sequence[SlotOutcome]) -> None:
        """Update the plans and published statuses for changed or removed programs."""
        self.revision += 1
        starts = (each for each in changed if each.status.state is State.STARTING)
        # The start of a single program gives the failed ones no new prospect.
        starting = {application_of(each.slot.namespec) for each in starts if self._is_ordered(each)}
        stalled = sorted(key for name in starting for key in self._stalled.pop(name, ()))

        for outcome in (*changed, *filter(None, map(self._control_loop.get, stalled))):
            slot = outcome.slot
            self._irregular.discard(slot.key)
            self._early.discard(slot.key)

            if self._control_loop.get(slot.key) is None:
                self._progress.forget(slot.namespec, slot.replica)
                self._plans.forget(slot.key)
                self._unplanned.pop(slot.key, None)
            else:
                application = application_of(slot.namespec)
                will_start = application in starting and outcome.own_status.state is State.STARTABLE
                if self._awaits_report(slot):
                    self._early.add(slot.key)
                elif not will_start and self._progress.is_still_failed(outcome):
                    self._stalled.setdefault(application, set()).add(slot.key)
                else:
                    shown = self._as_shown(outcome)
                    self._progress.update_slot(shown, is_ordered=self._is_ordered(outcome))

                self._unplanned[slot.key] = outcome
                self.show_fenced_runs(slot)

                status = outcome.status
                is_regular = status.state is State.READY or status.reason is Reason.NOT_REQUESTED
                is_watched = slot.rule.apart or slot.has_outdated_self_fence
                if not is_regular or _may_be_misplaced(slot) or is_watched:
                    self._irregular.add(slot.key)
        self._publish()

    def follow_scale(self, namespec: str) -> None:
        """Publish the effect of a `scale` on a program that has no slot, and so no outcome."""
        if not self._control_loop.of_program(namespec):
            self._progress.mark(namespec)

    def _awaits_report(self, slot: Slot) -> bool:
        """Return whether the master has recorded a start or an end whose event has yet to arrive.

        The process state would contradict the progress, so the application's status would flap.
        """
        run = slot.run
        host = self._slots.hosts.get(run.address) if run else None
        if not run or not host or host.state is not HostState.REPORTING or run.is_presumed:
            return False
        if (reported := slot.reported(run)) is not None:
            has_ended = reported.is_alive and not run.is_alive
            return has_ended or (reported.is_alive and run.has_started and not reported.has_started)
        report = slot.reports.get(run.address)
        is_unknown = report is None or report.highest_run_id < run.run_id
        return is_unknown and run.is_alive and run.has_started

    def _as_shown(self, outcome: SlotOutcome) -> SlotOutcome:
        """Show a slot that fits nowhere as such, if it waits only for unrelated starts.

        A new agent does not know that the slot was FATAL before these starts began.
        """
        status = outcome.status
        is_behind = status.state is State.WAITING and status.reason is Reason.EARLIER_PROGRAM
        if not is_behind or outcome.own_status.state is not State.UNSCHEDULABLE:
            return outcome
        is_in_sequence = any(
            self._is_ordered(other) or other.status.cause == status.cause
            for other in self._control_loop.samples(application_of(outcome.slot.namespec))
            if other.own_status.state in IN_PROGRESS
            and other.slot.rule.start_order < outcome.slot.rule.start_order
        )
        return outcome if is_in_sequence else replace(outcome, status=outcome.own_status)

    def self_fence_warnings(self) -> Iterator[Notice]:
        """Yield a warning for each program whose host has not applied a new `self_fence`."""
        for outcome in filter(None, map(self._control_loop.get, sorted(self._irregular))):
            slot = outcome.slot
            is_overdue = self._clock.now > slot.changed_s + FENCE_CHANGE_S
            if self.is_current and slot.run and slot.has_outdated_self_fence and is_overdue:
                name = slot.namespec
                yield Notice(
                    "self_fence_outdated",
                    f"{name} runs on {slot.run.address} without its new self_fence of "
                    f"{slot.wanted_self_fence_s} s",
                    f"see 'supvisors cluster versions' and the log of that supervisord, or run "
                    f"'supvisors restart {name}'",
                    slot.replica,
                    f"process:{name}",
                )

    def show_fenced_runs(self, slot: Slot) -> None:
        """Show a `self_fence` program as FATAL once the permit of its silent host has expired.

        The host has stopped the run but cannot report that. The run and its replacement would
        otherwise appear to be in conflict. Only a committed assignment proves that the permit has
        expired, because a former master does not know the renewals of its successor.
        """
        assignment = self._slots.committed_assignment(slot.key)
        if assignment is None:
            return

        for run in (assignment.run, *assignment.others):
            if not (run.is_presumed and run.self_fence_s) or run.is_fence_suspended:
                continue
            address = self._addresses.get(run.address)
            process = self._processes.find(slot.namespec)
            if address is None or process is None or not process.is_alive_at(address):
                continue
            is_latest = run.address not in slot.reports or slot.reported(run) is not None
            if is_latest and self.cluster().host(run.address).state is not HostState.REPORTING:
                why = f"self_fence: the permit of {run.address} has expired"
                at_ns = self._clock.wall_ns
                lost = LostHostState(
                    ProcessState.FATAL,
                    at_ns,
                    at_ns,
                    why,
                    is_declared=False,
                    cause=CauseCode.SELF_FENCE,
                )
                self._processes.presume_ended(address, process, lost)
                self._publisher.presumed_end(process, address)
                self._publisher.processes([process])
                self._publisher.loading(address)

    def advance(self, *, is_current: bool, is_tick: bool) -> None:
        """Publish the changed progress of starts and stops to clients.

        `is_current` means that this agent has a master and its latest assignments. It must not
        become true before the results of `reconcile()` reflect those assignments.
        """
        if is_current != self.is_current:
            self.is_current = is_current
            self.revision += 1
            self._progress.invalidate()
        if is_tick:
            self._progress.tick()
        if is_tick and self._early:  # their hosts may have stopped reporting
            self.update(list(filter(None, map(self._control_loop.get, sorted(self._early)))))
        self._publish()

    def _publish(self) -> None:
        has_plans = self.is_current and bool(self._unplanned)
        if has_plans or self._progress.has_changes:
            cluster = self.cluster()
            self._progress.publish(cluster, is_current=self.is_current)
            if has_plans:
                for outcome in self._unplanned.values():
                    self._plans.update_slot(cluster, outcome, is_ordered=self._is_ordered(outcome))
                self._unplanned.clear()
            self._plans.log()

    def _is_ordered(self, outcome: SlotOutcome) -> bool:
        """Return whether a program starts or stops as part of its whole application."""
        cause = outcome.status.cause
        if cause.kind in _ORDERED:
            return True
        record = self._slots.record(application_of(outcome.slot.namespec))
        return record.round > 0 and record.cause == cause

    # --- queries ---------------------------------------------------------------------------

    def cluster(self) -> Cluster:
        """Return the cluster-wide input of `reconcile()`, such as the state of each host."""
        return self._slots.cluster(may_act=False)

    def may_hide_failure(self) -> bool:
        """Return whether a process that is down waits for a short pause, as after an update.

        A new agent times each pause again, so the process may have been FATAL for a long time.
        """
        for outcome in filter(None, map(self._control_loop.get, self._irregular)):
            status = outcome.own_status
            if status.state is State.WAITING and status.deadline_s is not None:
                process = self._processes.find(outcome.slot.namespec)
                if process is not None and process.status is not None and not process.present:
                    return True
        return False

    def outcomes(
        self, namespec: str, stale: Collection[State] = (State.BLOCKED,)
    ) -> list[SlotOutcome]:
        """Return the `reconcile()` result for a program or for each replica, sorted by host.

        Args:
            stale: the states for which to find out again which other program holds a slot up.
        """
        outcomes = list(self._control_loop.of_program(namespec).values())
        if any(each.status.state in stale for each in outcomes):
            outcomes = self._control_loop.describe(namespec)
        return sorted(outcomes, key=lambda each: each.slot.replica)

    def split_applications(self) -> Iterator[tuple[str, list[str]]]:
        """Yield each colocated application that runs in several places, with its home first."""
        for name in self._control_loop.applications:
            if self._slots.application_rule(name).is_colocated:
                outcomes = self._control_loop.of_application(name)
                slots = [each.slot for each in outcomes if not each.slot.rule.schedule]
                application = self._control_loop.application(name, ())
                if len(places := Homes(self.cluster(), application, slots).occupied()) > 1:
                    yield name, places

    def plans(self, application: str = "") -> tuple[PlanStatus, ...]:
        """Return the starts and stops in progress, of one application or of all, by ID."""
        describe_entry = self._control_loop.requirements.describe
        return self._plans.statuses(describe_entry, application) if self.is_current else ()

    def irregular(self) -> set[Process]:
        """Return the processes that are changing, have failed, or may be stopped or disabled."""
        held = {each.name for each in self._desired if each.is_unwanted or each.is_disabled}
        names = held.union(namespec for _, namespec, _ in self._irregular)
        found = set(filter(None, map(self._processes.find, names)))
        return found.union(*map(self._processes.members, held))

    def intents(self, processes: Iterable[Process]) -> tuple[Intent, ...]:
        """Return the drains, and the stops, starts and disables of some processes, sorted."""
        records = list(self._desired)
        found = [
            _intent(record.stop, record.address, "drained")
            for record in records
            if not record.name and record.is_stopped
        ]
        named = {record.name for record in records}
        for process in processes:
            name = process.namespec
            if process.managed:
                found += self._intents_of(name)
            elif name in named and (intent := self._program_intent(process)) is not None:
                found.append(intent)
        return tuple(sorted(found, key=lambda each: (each.kind, each.name, each.address)))

    def _program_intent(self, process: Process) -> Intent | None:
        """Return the operator's command that still applies to a program, or None.

        For a program without rules, only `disable` persists.
        """
        name = process.namespec
        desired = self._desired.of_slot(name)
        if not process.managed and not desired.is_disabled:
            return None
        return _intent_of(name, desired, self._control_loop.get(slot_key(name)))

    def _intents_of(self, name: str) -> list[Intent]:
        """Return the operator's command that applies to a program, and any replica exceptions."""
        outcomes = self._control_loop.of_program(name)
        program = _intent_of(name, self._desired.of_slot(name), outcomes.get(""))
        found = [program] if program is not None else []
        # The record of a job's runs without a master has no timestamp, and is no command.
        replicas = {r for r in self._desired.replicas(name) if self._desired.get(name, r).timestamp}
        replicas.update(r for r, each in outcomes.items() if r and _is_stopped_locally(each))
        for replica in sorted(replicas):
            desired = self._desired.of_slot(name, replica)
            intent = _intent_of(name, desired, outcomes.get(replica))
            if intent is not None and (program is None or program.wanted != intent.wanted):
                found.append(replace(intent, address=replica))
        return found

    def why(self, namespec: str) -> ProcessExplanation | None:
        """Return the facts that explain a process's state, or None if no host has the process."""
        process = self._processes.find(namespec)
        if process is None or process.status is None:
            return None

        cluster = self.cluster()
        described = self.outcomes(namespec, _HELD_BY_OTHERS)
        statuses = tuple(self._explained(cluster, each) for each in described)
        places = tuple(
            (address.name, self._why_not_on(cluster, process, address))
            for address in self._addresses
        )

        # The stored decision has the time that was left when the back-off began.
        if process.decision:
            retried = (each.text for each in statuses if each.reason in RETRIES)
            decided = next(retried, process.decision)
        else:
            decided = next((each.text for each in statuses if each.state is State.BLOCKED), "")

        newest = process.newest_info
        return ProcessExplanation(
            status=process.status,
            managed=process.managed,
            rule=process.effective_rule,
            application_rule=self._processes.rule_of(process.group),
            wanted=self._program_intent(process),
            decided=decided,
            places=places,
            restarts=newest.restarts if newest is not None else 0,
            transitions=process.history,
            slots=statuses,
            arguments=self._desired.arguments(namespec, self._addresses.local.name),
            scale=self._scale(process),
        )

    def _why_not_on(self, cluster: Cluster, process: Process, address: Address) -> str:
        """Return why a process could not start on a host, or '' if it could."""
        key = self._slots.key_at(process.namespec, address.name)
        outcome = self._control_loop.get(key)
        if outcome is None:
            slot = self._slots.slot(key)
            why = _why_not(cluster, slot, process, address, ())
        else:
            slot = outcome.slot
            why = _why_not_with_status(cluster, outcome, process, address)

        # During an update, a program that is down starts only on its previous host.
        if slot.update and slot.run is not None and not slot.live_runs and not slot.replica:
            if address.name == slot.run.address:
                return ""
            return why or "is not used until the update is finished"
        return why

    def _scale(self, process: Process) -> tuple[str, int, int] | None:
        program, _ = self._slots.program_of(process)
        scale = self._desired.counts.get(program)
        is_numbered = any(info.index is not None for info in process.infos.values())
        if not (process.managed and program and (scale or is_numbered)):
            return None
        maximum = len(self._slots.processes_of(program))
        return program, min(scale.count, maximum) if scale else maximum, maximum

    def may_run_unreported(self, namespec: str) -> bool:
        """Return whether a pause lets a self-fenced program run on a host that is unreachable."""
        cluster = self.cluster()
        outcomes = self._control_loop.of_program(namespec).values()
        return any(unreachable_unfenced_host(cluster, each.slot) for each in outcomes)

    def why_application(self, name: str) -> dict[str, SlotStatus | None]:
        """Return the status of each process of an application, by namespec.

        A program with replicas is represented by the one that most needs attention. The status is
        None for a program that is not managed and for which no start was requested.
        """
        outcomes = list(self._control_loop.of_application(name))
        held = {o.slot.namespec for o in outcomes if o.status.state in _HELD_BY_OTHERS}
        if held:
            outcomes = [each for each in outcomes if each.slot.namespec not in held]
            outcomes += self._control_loop.describe(*sorted(held))
        worst = {each.slot.namespec: each for each in sorted(outcomes, key=_urgency)}
        cluster = self.cluster()
        names = (each.namespec for each in self._processes.members(name) if each.status is not None)
        return {
            each: self._explained(cluster, worst[each]) if each in worst else None for each in names
        }

    def _explained(self, cluster: Cluster, outcome: SlotOutcome) -> SlotStatus:
        """Return the status for `why`. To the reconciler, a suspended run is one that works."""
        slot = outcome.slot
        run = slot.active_run
        suspension = self.suspensions.of(slot.namespec, run.address) if run else None
        if suspension is None:
            return self.status(cluster, outcome)
        text = self.suspensions.describe(suspension)
        hint = "run 'supvisors status' to see which hosts are missing"
        return SlotStatus(slot.replica, State.WAITING, "suspended", text, hint, suspension.address)

    def status(self, cluster: Cluster, outcome: SlotOutcome) -> SlotStatus:
        """Return the state of a program or replica, with its explanation."""
        status = outcome.status
        replica = outcome.slot.replica
        is_due = status.reason is Reason.BACK_OFF and status.deadline_s is None
        if (status.state in _NEED_MASTER or is_due) and not self.is_current:
            return SlotStatus(replica, State.WAITING, "no_master", *_NO_MASTER)

        blocker = ""
        if status.reason is Reason.REQUIREMENT:
            blocker = self._control_loop.requirements.describe(status.subject)
        elif status.state is State.BLOCKED:
            blocker = self._blocker(status.subject)
        text = texts.explain(cluster, outcome, blocker)
        hint = hints.hint(cluster, outcome, self._processes.info_at)
        details = texts.status_details(outcome, self._processes.find(status.subject))

        if outcome.slot.rule.schedule:
            for job in self.jobs():
                if job.record.namespec == outcome.slot.namespec:
                    is_idle = status.reason is Reason.NOT_REQUESTED
                    text = describe_job(job) if is_idle else f"{text}; {describe_job(job)}"

        reason = status.reason.value
        unmet = tuple(each.entry for each in outcome.slot.unmet if not each.is_expected)
        return SlotStatus(replica, status.state, reason, text, hint, status.subject, details, unmet)

    def unready_programs(self, entry: str) -> list[str]:
        """Return the programs because of which an entry of `requires` is not met."""
        index = self._control_loop.requirements.index
        return [] if index.of(entry) is Standing.MET else sorted(index.deciding(entry))

    def _blocker(self, namespec: str) -> str:
        process = self._processes.find(namespec)
        if process is None or process.status is None:
            return ""
        state = process.status.state.name
        if self._desired.of_slot(namespec).is_disabled:
            state = "disabled"
        elif process.present:
            state = "down on some hosts"
        return f"{state} although it is required"


def _may_be_misplaced(slot: Slot) -> bool:
    is_restricted = slot.rule.addresses != ALL_ADDRESSES
    return is_restricted and any(run.address not in slot.candidates for run in slot.live_runs)


def _why_not(
    cluster: Cluster, slot: Slot, process: Process, address: Address, failed_hosts: Sequence[str]
) -> str:
    if host_texts.is_allowed(cluster, slot, address.name):
        if address.state is not AddressState.RUNNING:
            return f"is {address.state.name}"
        if process.is_alive_at(address) and cluster.host(address.name).drain is None:
            return "already runs it"
    return host_texts.why_not(cluster, slot, address.name, failed_hosts)


def _urgency(outcome: SlotOutcome) -> tuple[bool, bool, bool, str]:
    """Return a sort key that is highest for a failed replica, then for an unsettled one."""
    state = outcome.status.state
    return state in FAILURES, state in UNSETTLED, state is State.READY, outcome.slot.replica


def _why_not_with_status(
    cluster: Cluster, outcome: SlotOutcome, process: Process, address: Address
) -> str:
    """Do the same as `_why_not`, but also consider the failures and the cause of the next start."""
    slot = outcome.slot
    failed_hosts = host_texts.failed_hosts_of(outcome)
    if _local_host(outcome) in ("", address.name):
        return _why_not(cluster, slot, process, address, failed_hosts)

    # Only another host is allowed. LOCAL may be the only reason that the program has no home.
    why = _why_not(cluster, replace(slot, home=slot.home or None), process, address, failed_hosts)
    return why or f"is not the host that {host_texts.local_rule(slot, outcome.status.cause)} allows"


def _local_host(outcome: SlotOutcome) -> str:
    """Return the host to which the strategy LOCAL restricts a program that does not fit, or ''."""
    status = outcome.own_status
    return status.subject if status.reason is Reason.NO_HOST_FITS else ""


def _is_stopped_locally(outcome: SlotOutcome) -> bool:
    status = outcome.own_status
    return status.state is State.STOPPED_BY_OPERATOR or (
        status.state is State.STOPPING and status.cause.kind is CauseKind.MANUAL_STOP
    )


def _intent_of(name: str, desired: DesiredState, outcome: SlotOutcome | None) -> Intent | None:
    """Return the command that applies to a program or replica, or None if only its rules do."""
    if desired.is_disabled:
        return _intent(desired.disable, name, "disabled")
    if desired.is_surplus:
        return _intent(desired.scale, name, "surplus")
    if desired.is_stopped:
        return _intent(desired.stop, name, "stopped")
    if outcome is not None and _is_stopped_locally(outcome) and (run := outcome.slot.run):
        why = cause_texts.describe(outcome.own_status.cause)
        return Intent("process", name, "stopped", run.ended_at, run.address, why)
    if desired.start.kind in (CauseKind.NONE, CauseKind.RULES):
        return None
    return _intent(desired.start, name, "started")


def _intent(cause: Cause, name: str, wanted: IntentState) -> Intent:
    by = cause.accepted_by or cause.address
    kind: Literal["address", "process"] = "address" if wanted == "drained" else "process"
    return Intent(kind, name, wanted, cause.timestamp, by, cause_texts.describe(cause))
