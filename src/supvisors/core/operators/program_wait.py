"""Waits until the programs of a command have started or stopped, and explains those that have not.

The condition depends on the result of `reconcile()` alone, so the wait survives elections and
temporary disconnections.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import ClassVar, Final

from supvisors.core import rejections
from supvisors.core.explain import cause_texts, command_texts, hints, host_texts, texts
from supvisors.core.operators.command import DesiredCommand
from supvisors.core.operators.components import Components
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, Key, RunRecord
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    RETRIES,
    HostState,
    Reason,
    Slot,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.pauses import unreachable_unfenced_host
from supvisors.core.reconciler.returns import is_arriving
from supvisors.domain.model import AddressState, HealthState, application_of
from supvisors.domain.notice import with_details

#: A response names at most this many slots.
PROBLEMS_MAX: Final = 10
#: How long `supervisorctl start` waits for the start of a program's requirement. The start of a
#: group sends one request for each program, all at about the same time.
REQUIREMENT_WAIT_S: Final = 3.0

_FAILED_STARTS: Final = RETRIES | {Reason.START_FAILED, Reason.NOT_READY}


class ProgramWait(Wait):
    """Waits for a start of the named processes. The commands override what differs for them.

    Attributes:
        host: the one that the command names, or ''.
        restarts: the command must replace each run that was active.
        replaces_in_turn: it replaces runs, which may first have to wait for their turn.
        needs_required: it fails if a required program is disabled and down.
        ends_runs: its success depends on the end of runs.
    """

    restarts: ClassVar[bool] = False
    replaces_in_turn: ClassVar[bool] = False
    needs_required: ClassVar[bool] = False
    ends_runs: ClassVar[bool] = False

    def __init__(self, core: Components, command: DesiredCommand, host: str = "") -> None:
        self.core = core
        self.host = host
        self._names = command.names
        self._is_from_supervisorctl = command.is_from_supervisorctl
        #: The slots that had not settled when all were last checked.
        self._unsettled: list[Key] = []

    @property
    def names(self) -> tuple[str, ...]:
        return self._names

    def result(self) -> CallResult | None:
        control_loop = self.core.control_loop
        if not control_loop.is_up_to_date:
            return None

        # Check the slots that were unsettled last time first, which is much cheaper than all.
        while self._unsettled:
            outcome = control_loop.get(self._unsettled[-1])
            if outcome is not None and self._is_pending(outcome):
                return None
            self._unsettled.pop()

        outcomes = list(self.outcomes())
        if not self.has_arrived(outcomes):
            return None

        if self.only_resumes_jobs:
            outcomes = [each for each in outcomes if not each.slot.rule.schedule]
        self._unsettled = [each.slot.key for each in outcomes if self._is_pending(each)]
        if self._unsettled:
            return None

        problems = self.problems(outcomes)
        if not problems:
            return self.reply.outcome
        if not self.is_failure_certain():
            return None

        if len(problems) > PROBLEMS_MAX:
            problems[PROBLEMS_MAX:] = [f"and {len(problems) - PROBLEMS_MAX} more"]
        return CallResult("", "ABNORMAL_TERMINATION", self.failure(problems))

    # --- which programs it concerns --------------------------------------------------------

    def outcomes(self) -> Iterator[SlotOutcome]:
        """Yield the `reconcile()` outcome of each program or replica that the command concerns."""
        for name in self.names:
            for replica, outcome in self.core.control_loop.of_program(name).items():
                is_meant = not self.host or replica in ("", self.host)
                if is_meant and self.is_requested(outcome.slot):
                    yield outcome

    def is_requested(self, slot: Slot) -> bool:
        """Return whether the command has been recorded for a replica of a named process."""
        is_managed = self.core.slots.is_managed(application_of(slot.namespec))
        return is_managed or slot.desired.generation >= self.timestamp

    @property
    def only_resumes_jobs(self) -> bool:
        """Whether the command resumes the schedule of a job without running the job."""
        return self._is_from_supervisorctl

    def has_arrived(self, outcomes: Sequence[SlotOutcome]) -> bool:
        """Return whether this agent has received what the master wrote for the command."""
        counted = [each for each in outcomes if not self._was_surplus(each)] or outcomes
        causes = (self.last_written(each.slot.desired) for each in counted)
        return any(cause.timestamp >= self.timestamp for cause in causes)

    def last_written(self, desired: DesiredState) -> Cause:
        """Return the field that the command writes last. Its records can arrive one by one."""
        return desired.start

    def _was_surplus(self, outcome: SlotOutcome) -> bool:
        """Return whether `scale` had excluded a process before the command, and not since."""
        desired = outcome.slot.desired
        return desired.is_surplus and desired.surplus.timestamp < self.timestamp

    def is_cause_of(self, outcome: SlotOutcome) -> bool:
        return outcome.own_status.cause.timestamp == self.timestamp

    # --- when it has finished --------------------------------------------------------------

    def _is_pending(self, outcome: SlotOutcome) -> bool:
        run = outcome.slot.run
        if run is not None and self._awaits_report(outcome, run):
            return True
        return not self.has_settled(outcome)

    def has_settled(self, outcome: SlotOutcome) -> bool:
        """Return whether the command no longer waits for a slot, whether it has succeeded or not.

        No command waits for a run on an unreachable host.
        """
        # The run waits for its turn to be replaced.
        is_to_be_replaced = self.replaces_in_turn or self._is_not_restarted(outcome)
        if outcome.status.state is State.OUTDATED and is_to_be_replaced:
            run = outcome.slot.run
            return run is not None and not self.core.is_reachable(run)
        return self.is_final(outcome)

    def is_final(self, outcome: SlotOutcome) -> bool:
        """Return `has_settled` for a slot that does not wait for its turn."""
        if self._is_accepted_while_blocked(outcome):
            return self.core.clock.now >= self.accepted_s + REQUIREMENT_WAIT_S
        return outcome.status.state not in IN_PROGRESS

    def _awaits_report(self, outcome: SlotOutcome, run: RunRecord) -> bool:
        """Return whether the result of the command depends on the next report of a run's host."""
        if not self._is_reported(outcome, run):
            return True

        # A late host may have started a paused program. It soon either reports or is declared lost.
        host = self.core.slots.hosts.get(run.address)
        is_late = host is not None and host.state is HostState.LATE
        if is_late and self.ends_runs:
            return bool(unreachable_unfenced_host(self.core.cluster, outcome.slot))
        return False

    def _is_reported(self, outcome: SlotOutcome, run: RunRecord) -> bool:
        """Return whether the host's own report of a run has caught up with the master's table.

        The response waits for this, because the operator's next command may query that state.
        """
        host = self.core.slots.hosts.get(run.address)
        if host is None or host.state is not HostState.REPORTING:
            return True
        if (reported := outcome.slot.reported(run)) is not None:
            if reported.awaits_readiness and reported.health is HealthState.WAITING:
                return run.awaits_readiness
            return (reported.phase, reported.is_alive) == (run.phase, run.is_alive)
        return host.incarnation != run.incarnation or not run.has_started

    def is_trying_next_host(self, outcome: SlotOutcome) -> bool:
        """Return whether a program fails on its new host, and will try another one or return."""
        run = outcome.slot.run
        if run is None or run.departure is None or not is_arriving(outcome.slot, run):
            return False
        if outcome.stay is not None and not outcome.stay.next_host:
            return False

        origin = self.core.slots.hosts.get(run.departure.address)
        return (
            origin is not None and origin.accepts_starts and outcome.status.reason in _FAILED_STARTS
        )

    def _is_not_restarted(self, outcome: SlotOutcome) -> bool:
        """Return whether a run that the command should have restarted is still active.

        This can happen when a later restart has taken over.
        """
        run = outcome.slot.run
        is_old = run is not None and run.is_active and run.generation < self.timestamp
        # A rolling restart leaves out the programs that were down when it was accepted.
        is_included = outcome.slot.desired.restart.timestamp >= self.timestamp
        return self.restarts and is_old and is_included

    def _is_accepted_while_blocked(self, outcome: SlotOutcome) -> bool:
        """Return whether a `supervisorctl start` takes effect once a requirement has started."""
        status = outcome.status
        is_blocked = status.state is State.BLOCKED and status.reason is Reason.REQUIREMENT
        return is_blocked and self._is_from_supervisorctl

    # --- whether it has succeeded ----------------------------------------------------------

    def is_failure_certain(self) -> bool:
        """Return whether this agent has the master's table and reaches the hosts that it reaches.

        Only then is a failure that this agent computes also a failure for the master.
        """
        master = self.core.leadership.master
        if master is None or not self.core.table.is_current:
            return False
        missing = self.core.addresses.all - self.core.addresses.in_state(AddressState.RUNNING)
        return master is self.core.addresses.local or missing <= master.report.silent

    def failure(self, problems: Sequence[str]) -> str:
        """Return the message for the operator."""
        return "; ".join(problems)

    def problems(self, outcomes: Sequence[SlotOutcome]) -> list[str]:
        """Return why some programs are not as requested, with one explanation for one cause."""
        found = [(each, text) for each in outcomes if (text := self.problem(each))]
        failed = {each.slot.namespec for each, _ in found if each.status.state is State.FAILED}
        worth_naming = self.worth_naming([each for each, _ in found])

        problems = []
        for outcome, text in found:
            status = outcome.status
            is_blocked = (status.state, status.reason) == (State.BLOCKED, Reason.REQUIREMENT)
            if outcome.slot.key not in worth_naming:
                continue
            if is_blocked and status.subject in failed:
                problems.append(f"{outcome.slot.namespec}: it requires {status.subject}")
            else:
                problems.append(text)
        return list(dict.fromkeys(problems))

    def worth_naming(self, outcomes: Sequence[SlotOutcome]) -> set[Key]:
        """Return those of the slots with a problem that the response lists."""
        return {each.slot.key for each in outcomes}

    def problem(self, outcome: SlotOutcome) -> str:
        """Return why a program did not end up in the requested state, or '' if it did."""
        if self.should_be_down(outcome):
            return self._stop_problem(outcome)
        if obstacle := self.obstacle(outcome):
            return obstacle
        if named_host := self.missed_host(outcome.slot):
            return self._elsewhere_problem(outcome, named_host)
        if self.is_as_requested(outcome) or self._is_surplus_replica(outcome):
            return ""
        return self._status_problem(outcome)

    def should_be_down(self, outcome: SlotOutcome) -> bool:
        """Return whether the command succeeds although, or because, a process does not run."""
        return outcome.slot.desired.is_surplus and self.names != (outcome.slot.namespec,)

    def obstacle(self, outcome: SlotOutcome) -> str:
        """Return a problem that the status of a program does not show, or ''."""
        # It should have been stopped and started again, but is disabled.
        return command_texts.left_running(outcome.slot, is_drain=False) if self.restarts else ""

    def missed_host(self, slot: Slot) -> str:
        """Return the command's host if a single-instance program runs elsewhere, or ''."""
        hosts = [run.address for run in slot.live_runs]
        return self.host if hosts and not slot.replica and self.host not in hosts else ""

    def is_as_requested(self, outcome: SlotOutcome) -> bool:
        """Return whether a program's state counts as success."""
        if self._is_not_restarted(outcome):
            return False
        if self._is_accepted_while_blocked(outcome):
            return True

        slot = outcome.slot
        run = slot.run
        match outcome.status.state:
            case State.READY:
                is_plain = outcome.status.reason in (Reason.NONE, Reason.COMPLETED)

                # Any other reason is why it could not be replaced.
                return is_plain or not self.wanted_replacement(outcome)

            case State.OUTDATED:
                # A start is satisfied by a run that another command is about to replace.
                return not self.replaces_in_turn and run is not None and slot.is_ready(run)

            case State.STARTING:
                # It has settled in this state, so it is an init job that was started by name.
                return True

            case State.ABSENT:
                # Its host is missing. That is a failure only if the command has named the host, or
                # has stopped the program.
                was_stopped = self.restarts and run is not None and run.stop_requested is not None
                return not self.host and not was_stopped

            case State.DISABLED:
                return not (slot.rule.required and self.needs_required)

            case State.STOPPED | State.STOPPED_BY_OPERATOR:
                return self._is_stopped_as_requested(outcome)

        return self.excuses_failure(outcome)

    def wanted_replacement(self, outcome: SlotOutcome) -> bool:
        """Return whether the command has asked to replace a run that has stayed."""
        return self.is_cause_of(outcome)

    def excuses_failure(self, outcome: SlotOutcome) -> bool:
        """Return whether the command succeeds although a program has failed or is blocked."""
        return False

    def _is_stopped_as_requested(self, outcome: SlotOutcome) -> bool:
        slot = outcome.slot
        status = outcome.status

        # An unmanaged program has started, and has already exited.
        if status.state is State.STOPPED and status.reason is Reason.NOT_REQUESTED:
            return slot.run is not None and slot.run.has_started

        # A restart leaves stopped replicas alone, and renews their stops one timestamp later.
        is_earlier = status.cause.timestamp <= self.timestamp + 1
        was_stopped = is_earlier and status.cause.kind is not CauseKind.CLUSTER_END
        return self.restarts and bool(slot.replica) and was_stopped

    def _is_surplus_replica(self, outcome: SlotOutcome) -> bool:
        """Return whether a restart has stopped a copy on a host that the rule excludes."""
        slot = outcome.slot
        is_absent = outcome.status.state is State.ABSENT and slot.replica != ""
        cluster = self.core.cluster
        is_excluded = is_absent and not host_texts.is_allowed(cluster, slot, slot.replica)
        return is_excluded and not self.host

    # --- the explanations ------------------------------------------------------------------

    def _status_problem(self, outcome: SlotOutcome) -> str:
        """Return the explanation of a status that is not the requested one."""
        name = outcome.slot.namespec
        status = outcome.status
        hosts = _hosts(outcome)
        if status.state is State.DISABLED:
            return rejections.disabled(name)
        if status.state is State.OUTDATED and status.reason is Reason.HOST_UNREACHABLE:
            return f"{name} was not stopped, because {hosts} is unreachable; that follows later"

        cluster = self.core.cluster
        is_dependent = status.reason is Reason.REQUIREMENT
        entry = self.core.control_loop.requirements.describe(status.subject) if is_dependent else ""
        details = texts.status_details(outcome, self.core.processes.find(status.subject))
        text = with_details(f"{name}: {texts.explain(cluster, outcome, entry)}", details)

        # A blocked slot needs no hint, because the program that blocks it is listed too.
        if is_dependent or status.state in (State.FAILED, State.UNSCHEDULABLE):
            return f"{text}. Hint: {hints.hint(cluster, outcome, self.core.processes.info_at)}"
        return text

    def _elsewhere_problem(self, outcome: SlotOutcome, host: str) -> str:
        """Return why a single-instance program is not on the named host alone."""
        slot = outcome.slot
        name = slot.namespec
        hosts = _hosts(outcome)
        if runs_on(outcome, host):
            return f"{name} still runs on {hosts}. Hint: run 'supvisors why {name}' to see why"
        cluster = self.core.cluster
        why = host_texts.why_not(cluster, slot, host, host_texts.failed_hosts_of(outcome))
        because = f", because {host} {why}" if why else ""
        return (
            f"{name} runs on {hosts} instead of {host}{because}. Hint: run 'supvisors why {name}' "
            "for details"
        )

    def _stop_problem(self, outcome: SlotOutcome) -> str:
        slot = outcome.slot
        hosts = _hosts(outcome)
        if not hosts:
            unreachable = unreachable_unfenced_host(self.core.cluster, slot)
            return _unconfirmed_stop(slot.namespec, unreachable) if unreachable else ""
        if not _is_ending(outcome):
            by = cause_texts.describe(slot.desired.start)
            return f"{slot.namespec} was not stopped, because a later command overrides this: {by}"

        cluster = self.core.cluster
        if link := host_texts.broken_link(cluster, (run.address for run in slot.live_runs)):
            return f"{slot.namespec} has not stopped, because {link}. Hint: repair that link"
        if any(map(self.core.is_reachable, slot.live_runs)):
            return f"{slot.namespec} did not stop in time on {hosts}. Hint: check the process log"
        return _unconfirmed_stop(slot.namespec, hosts)


class StopWait(ProgramWait):
    """Waits for a stop of the named processes."""

    ends_runs = True

    def is_requested(self, slot: Slot) -> bool:
        # On a fenced host, a stop leaves out the replicas that it cannot reach.
        return slot.desired.stop.timestamp >= self.timestamp

    def last_written(self, desired: DesiredState) -> Cause:
        return desired.stop

    def has_settled(self, outcome: SlotOutcome) -> bool:
        # It waits until the runs have ended, unless a later start has overridden it.
        is_stopping = outcome.status.state in IN_PROGRESS and _is_ending(outcome)
        return not (is_stopping and any(map(self.core.is_reachable, outcome.slot.live_runs)))

    def should_be_down(self, outcome: SlotOutcome) -> bool:
        return True

    def is_failure_certain(self) -> bool:
        return True


def runs_on(outcome: SlotOutcome, host: str) -> bool:
    """Return whether a program or replica has a live run on a host."""
    return any(run.address == host for run in outcome.slot.live_runs)


def _hosts(outcome: SlotOutcome) -> str:
    return ", ".join(run.address for run in outcome.slot.live_runs)


def _is_ending(outcome: SlotOutcome) -> bool:
    slot = outcome.slot
    return slot.desired.is_unwanted or not any(run.is_active for run in slot.live_runs)


def _unconfirmed_stop(namespec: str, hosts: str) -> str:
    return (
        f"{namespec} may still be running on {hosts}, which cannot be reached. The stop is "
        "recorded, and takes effect when that host is back"
    )
