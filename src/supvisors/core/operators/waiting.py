"""Responds to an operator's request once its programs have finished starting or stopping.

The condition depends on the result of `reconcile()` alone, so the wait survives elections and
temporary disconnections.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from supvisors.core import rejections
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.explain import texts
from supvisors.core.explain.pauses import release_hint, why_not_in_effect
from supvisors.core.protocol.inputs import RequestId
from supvisors.core.protocol.messages import Request
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.core.protocol.records import (
    Assignment,
    Cause,
    CauseKind,
    DesiredState,
    Key,
    RunRecord,
)
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    RETRIES,
    HostState,
    Reason,
    Slot,
    SlotOutcome,
    State,
)
from supvisors.core.reconciler.pauses import is_unconfirmed, unreachable_unfenced_host
from supvisors.core.reconciler.returns import is_arriving
from supvisors.core.shared import Shared
from supvisors.domain.model import AddressState, HealthState, application_of
from supvisors.domain.notice import with_details

#: How long an operator is kept waiting, and how long if there is no master all that time.
LIMIT_S: Final = 600.0
NO_MASTER_LIMIT_S: Final = 60.0
#: How long `supervisorctl start` waits for the start of a program's requirement. The start of a
#: group sends one request for each program, all at about the same time.
REQUIREMENT_WAIT_S: Final = 3.0
#: A response names at most this many slots.
PROBLEMS_MAX: Final = 10

_STOPS: Final = ("stop_process", "stop_application", "stop_all_applications")
_OF_ALL_APPLICATIONS: Final = ("restart_sequence", "stop_all_applications")
_RESTARTS: Final = ("restart_process", "rolling_restart", "restart_application")
#: How long `pause` and `resume` wait for a host that reports but does not apply them.
PAUSE_TIMEOUT_S: Final = 30.0

_MOVES: Final = ("move", "keep")
_FAILED_STARTS: Final = RETRIES | {Reason.START_FAILED, Reason.NOT_READY}
_AFTER_CRASH: Final = (CauseKind.CRASH, CauseKind.FAILURE_RESTARTS_APPLICATION)
_REPLACEMENTS: Final = ("rolling_restart", "drain", *_MOVES)
#: The requests that fail if a required program is disabled and down.
_NEED_REQUIRED_PROGRAMS: Final = ("start_application", "restart_sequence", *_RESTARTS)


@dataclass(slots=True)
class _Wait:
    """An accepted request whose response waits until its programs have started or stopped.

    Attributes:
        timestamp: of the records that the request has written.
        applications: for a drain, those that had a run on the host.
        unsettled: the slots that had not settled when all were last checked.
        led_s: when this agent last had a master.
        result: what the response returns after a success.
    """

    request_id: RequestId
    request: Request
    timestamp: int
    applications: list[str]
    accepted_s: float
    led_s: float
    result: str
    unsettled: list[Key] = field(default_factory=list)


class WaitingRequests:
    """Tracks accepted requests, and responds when their programs have started or stopped."""

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        desired: DesiredStates,
        slots: Slots,
        control_loop: ControlLoop,
    ) -> None:
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._leadership = coordinator.leadership
        self._table = coordinator.table
        self._desired = desired
        self._slots = slots
        self._control_loop = control_loop
        self._waits: list[_Wait] = []

    def applications_on(self, host: str) -> list[str]:
        """Return the applications that may have a live run on a host, or wait for it to return."""
        outcomes = (
            each
            for each in self._control_loop.of_host(host)
            if self._may_run_on(each, host) or each.status.reason is Reason.HOST_SHUT_DOWN
        )
        names = {application_of(outcome.slot.namespec) for outcome in outcomes}
        return sorted(filter(self._slots.is_managed, names))

    def add(
        self,
        request_id: RequestId,
        request: Request,
        timestamp: int,
        applications: list[str],
        result: str = "",
    ) -> None:
        """Register an accepted request, to respond when its programs have started or stopped.

        Args:
            timestamp: that of the records that the request has written.
            applications: for a drain, the applications that were running on the host.
        """
        now = self._clock.now
        self._waits.append(_Wait(request_id, request, timestamp, applications, now, now, result))

    def respond(self) -> None:
        """Respond to the requests that have finished or timed out. Called at every tick or more."""
        for wait in list(self._waits):
            if self._leadership.master is not None:
                wait.led_s = self._clock.now
            response = self._result(wait) or self._timeout(wait)
            if response is not None:
                self._waits.remove(wait)
                self._outbox.emit(response)

    def _timeout(self, wait: _Wait) -> CompleteRequest | None:
        if self._clock.now >= wait.led_s + NO_MASTER_LIMIT_S:
            text = (
                f"the command was accepted, but this host has had no master for "
                f"{NO_MASTER_LIMIT_S:.0f} s, so the result is unknown. The next master continues "
                "it. Hint: check 'supvisors status'"
            )
        elif self._clock.now >= wait.accepted_s + LIMIT_S:
            text = (
                f"the command has not finished after {LIMIT_S:.0f} s and is still running: follow "
                "it with 'supvisors status --plans'"
            )
        else:
            return None
        return CompleteRequest(wait.request_id, "FAILED", text)

    def _result(self, wait: _Wait) -> CompleteRequest | None:
        if not self._control_loop.is_up_to_date:
            return None
        if wait.request.action in ("pause", "resume"):
            return self._pause_result(wait)
        return self._programs_result(wait)

    def _programs_result(self, wait: _Wait) -> CompleteRequest | None:
        """Return the response to a command that starts or stops programs, once they settle."""
        # Check the slots that were unsettled last time first, which is much cheaper than all.
        while wait.unsettled:
            outcome = self._control_loop.get(wait.unsettled[-1])
            if outcome is not None and not self._has_settled(wait, outcome):
                return None
            wait.unsettled.pop()

        outcomes = list(self._outcomes(wait))
        if not self._has_arrived(wait, outcomes):
            return None

        starts_application = wait.request.action in ("start_application", "restart_application")
        resumes_jobs = starts_application or wait.request.is_from_supervisorctl
        outcomes = [each for each in outcomes if not (resumes_jobs and each.slot.rule.schedule)]
        wait.unsettled = [each.slot.key for each in outcomes if not self._has_settled(wait, each)]
        if wait.unsettled:
            return None

        problems = self._problems(wait, outcomes)
        problems += self._missing_applications(wait.request)
        if not problems:
            return CompleteRequest(wait.request_id, result=wait.result)
        if wait.request.action not in _STOPS and not self._has_masters_view():
            return None

        if len(problems) > PROBLEMS_MAX:
            problems[PROBLEMS_MAX:] = [f"and {len(problems) - PROBLEMS_MAX} more"]
        if wait.request.action == "drain":
            problems.insert(0, f"{wait.request.names[0]} is drained, but not everything has moved")
        return CompleteRequest(wait.request_id, "ABNORMAL_TERMINATION", "; ".join(problems))

    def _problems(self, wait: _Wait, outcomes: list[SlotOutcome]) -> list[str]:
        """Return why some programs are not as requested, with one explanation for one cause."""
        found = [(each, text) for each in outcomes if (text := self._problem(wait, each))]
        failed = {each.slot.namespec for each, _ in found if each.status.state is State.FAILED}

        # After a failed move, the rest of a colocated application has only followed its programs
        # that did not start on the named host.
        target = wait.request.address if wait.request.action in _MOVES else ""
        causes = [(each, text) for each, text in found if target in texts.failed_hosts_of(each)]
        if causes and all(each.slot.home for each, _ in found):
            found = causes

        problems = []
        if wait.request.action == "drain":
            slots = [outcome.slot for outcome in outcomes]
            if returned := texts.after_failed_drain(slots, wait.request.names[0]):
                problems.append(returned)

        for outcome, text in found:
            status = outcome.status
            is_blocked = (status.state, status.reason) == (State.BLOCKED, Reason.REQUIREMENT)
            if is_blocked and status.subject in failed:
                problems.append(f"{outcome.slot.namespec}: it requires {status.subject}")
            else:
                problems.append(text)
        return list(dict.fromkeys(problems))

    def _pause_result(self, wait: _Wait) -> CompleteRequest | None:
        """Return the response to `pause` or `resume`, once the hosts have confirmed the change."""
        is_pause = wait.request.action == "pause"
        records = [
            each
            for each in self._desired
            if (each.pause if is_pause else each.resume).timestamp >= wait.timestamp
        ]

        # The records arrive one by one from the master, but together in the table.
        if not any(map(self._desired.is_stored, records)):
            return None

        names = wait.request.names or [each.name for each in records]
        slots = [each.slot for name in names for each in self._control_loop.of_application(name)]
        has_time = self._clock.now < wait.accepted_s + PAUSE_TIMEOUT_S
        if has_time and any(map(self._is_pause_changing, slots)):
            return None

        cluster = self._slots.cluster(may_act=False)
        found = (why_not_in_effect(cluster, slot, is_pause=is_pause) for slot in slots)
        if problems := list(dict.fromkeys(filter(None, found))):
            text = "; ".join(problems[:PROBLEMS_MAX])
            return CompleteRequest(wait.request_id, "ABNORMAL_TERMINATION", text)
        return CompleteRequest(wait.request_id)

    def _is_pause_changing(self, slot: Slot) -> bool:
        """Return whether a program's host or the table is about to reflect a pause or its end."""
        if slot.run is None:
            return False
        if self._slots.cluster(may_act=False).host(slot.run.address).state is HostState.LATE:
            return True

        # After `resume`, the next master must find the run fenced, or it would not replace it.
        stored = self._table.stored.get(slot.key)
        is_suspended = isinstance(stored, Assignment) and stored.run.is_fence_suspended
        if is_suspended != slot.run.is_fence_suspended:
            return True
        return is_unconfirmed(slot) and self._is_reachable(slot.run)

    def _outcomes(self, wait: _Wait) -> Iterator[SlotOutcome]:
        """Yield the `reconcile()` outcome of each program or replica that a request concerns."""
        request = wait.request
        if request.action == "drain":
            for name in wait.applications:
                for outcome in self._control_loop.of_application(name):
                    is_leaving = _awaits_first_attempt_elsewhere(outcome, request.names[0])
                    if (
                        is_leaving
                        or _is_caused_by(wait, outcome)
                        or self._may_run_on(outcome, request.names[0])
                    ):
                        yield outcome
        elif request.action in _OF_ALL_APPLICATIONS:
            yield from self._of_all_applications(is_stop=request.action in _STOPS)
        elif request.action in ("start_application", "restart_application", "stop_application"):
            for outcome in self._control_loop.of_application(request.names[0]):
                is_sequenced = outcome.slot.rule.start_sequence > 0
                is_restarted = request.action in _RESTARTS and bool(outcome.slot.live_runs)
                if (
                    is_sequenced
                    or is_restarted
                    or outcome.slot.rule.schedule
                    or request.action in _STOPS
                    or _is_caused_by(wait, outcome)
                ):
                    yield outcome
        else:
            is_scale = request.action == "scale"
            for name in self._slots.processes_of(request.names[0]) if is_scale else request.names:
                yield from self._of_program(wait, name)

    def _of_all_applications(self, *, is_stop: bool) -> Iterator[SlotOutcome]:
        for name in filter(self._slots.is_managed, self._control_loop.applications):
            sequence = self._slots.application_rule(name).start_sequence
            for outcome in self._control_loop.of_application(name):
                if is_stop or (sequence > 0 and outcome.slot.rule.start_sequence > 0):
                    yield outcome

    def _missing_applications(self, request: Request) -> Iterator[str]:
        """For `start --all`, yield a problem for each application in the rules that no host has."""
        if request.action != "restart_sequence":
            return
        for name in sorted(self._processes.rules.applications):
            is_sequenced = self._slots.application_rule(name).start_sequence > 0
            if is_sequenced and not self._processes.members(name):
                yield (
                    f"{name} was not started, because no host has reported it. It starts as soon "
                    f"as a host does. Hint: start its hosts, or add [group:{name}] to one of them"
                )

    def _of_program(self, wait: _Wait, name: str) -> Iterator[SlotOutcome]:
        is_managed = self._slots.is_managed(application_of(name))
        for replica, outcome in self._control_loop.of_program(name).items():
            desired = outcome.slot.desired
            if wait.request.action == "stop_process":
                # On a fenced host, a stop leaves out the replicas that it cannot reach.
                is_requested = desired.stop.timestamp >= wait.timestamp
            elif wait.request.action == "move":
                # A move leaves out the programs that a smaller standby does not have.
                is_requested = desired.move.timestamp >= wait.timestamp
            else:
                is_requested = is_managed or desired.generation >= wait.timestamp
            is_meant = not wait.request.address or replica in ("", wait.request.address)
            if is_requested and is_meant:
                yield outcome

    def _has_arrived(self, wait: _Wait, outcomes: list[SlotOutcome]) -> bool:
        """Return whether this agent has received what the master wrote for a request."""
        if wait.request.action == "drain":
            return self._desired.get("", wait.request.names[0]).timestamp >= wait.timestamp
        if wait.request.action == "stop_process":
            return True  # this agent has written it too
        if wait.request.action == "scale":
            return all(each.slot.desired.scale.timestamp >= wait.timestamp for each in outcomes)
        if wait.request.action in _OF_ALL_APPLICATIONS:
            # The records arrive one by one from the master, but together in the table.
            later = (each for each in self._desired if each.timestamp >= wait.timestamp)
            return any(map(self._desired.is_stored, later))
        counted = [each for each in outcomes if not _was_surplus(wait, each)] or outcomes
        commands = (_last_written(wait.request, outcome.slot.desired) for outcome in counted)
        return any(command.timestamp >= wait.timestamp for command in commands)

    def _has_settled(self, wait: _Wait, outcome: SlotOutcome) -> bool:
        """Return whether a request no longer waits for a slot, whether it has succeeded or not.

        No request waits for a run on an unreachable host.
        """
        action = wait.request.action
        slot = outcome.slot
        state = outcome.status.state
        run = slot.run
        if run is not None and self._awaits_report(wait, outcome, run):
            return False

        # A stop waits until the runs have ended, unless a later start has overridden it.
        if action in _STOPS:
            is_stopping = state in IN_PROGRESS and _is_ending(outcome)
            return not (is_stopping and any(map(self._is_reachable, slot.live_runs)))

        # The new process of a rolling restart must survive its healthy time.
        if action == "rolling_restart" and outcome.is_on_probation:
            return _has_crashed_since(wait, outcome)

        # The run waits for its turn to be replaced.
        is_to_be_replaced = action in _REPLACEMENTS or _is_not_restarted(wait, outcome)
        if state is State.OUTDATED and is_to_be_replaced:
            return run is not None and not self._is_reachable(run)

        if action in _MOVES:
            return self._has_move_settled(outcome)

        # A drain also waits for a duplicate that is stopping.
        if action == "drain" and state is State.READY:
            ending = (each for each in slot.live_runs if not each.is_active)
            return not any(map(self._is_reachable, ending))

        # A program that has failed, on the drained host or on another, may well work on the next.
        if action == "drain" and (
            _awaits_first_attempt_elsewhere(outcome, wait.request.names[0])
            or self._is_trying_next_host(outcome)
        ):
            return False

        if _is_accepted_while_blocked(wait, outcome):
            return self._clock.now >= wait.accepted_s + REQUIREMENT_WAIT_S

        # The start of an init job by name does not wait for the job's end.
        if state is State.STARTING and action in ("start_process", "restart_process"):
            return run is not None and run.has_started and not run.awaits_readiness

        return state not in IN_PROGRESS

    def _awaits_report(self, wait: _Wait, outcome: SlotOutcome, run: RunRecord) -> bool:
        """Return whether the result of a request depends on the next report of a run's host."""
        if not self._is_reported(outcome, run):
            return True

        # A late host may have started a paused program. It soon either reports or is declared lost.
        host = self._slots.hosts.get(run.address)
        is_late = host is not None and host.state is HostState.LATE
        if is_late and wait.request.action in (*_STOPS, "drain"):
            return bool(self._unreachable_unfenced_host(outcome.slot))
        return False

    def _is_trying_next_host(self, outcome: SlotOutcome) -> bool:
        """Return whether a program fails on its new host, and will try another one or return."""
        run = outcome.slot.run
        if run is None or run.departure is None or not is_arriving(outcome.slot, run):
            return False
        if outcome.stay is not None and not outcome.stay.next_host:
            return False

        origin = self._slots.hosts.get(run.departure.address)
        return (
            origin is not None and origin.accepts_starts and outcome.status.reason in _FAILED_STARTS
        )

    def _has_move_settled(self, outcome: SlotOutcome) -> bool:
        """Return whether `move` or `conciliate --keep` has left a single copy, or cannot."""
        runs = outcome.slot.live_runs
        if not all(run.is_active for run in runs):
            return outcome.status.reason is Reason.STOP_OVERDUE
        if len(runs) > 1:
            return not all(map(self._is_reachable, runs))
        return outcome.status.state not in IN_PROGRESS and not self._is_trying_next_host(outcome)

    def _is_reachable(self, run: RunRecord) -> bool:
        host = self._slots.hosts.get(run.address)
        return host is not None and host.state in (HostState.REPORTING, HostState.LATE)

    def _may_run_on(self, outcome: SlotOutcome, host: str) -> bool:
        return _runs_on(outcome, host) or self._unreachable_unfenced_host(outcome.slot) == host

    def _unreachable_unfenced_host(self, slot: Slot) -> str:
        return unreachable_unfenced_host(self._slots.cluster(may_act=False), slot)

    def _is_reported(self, outcome: SlotOutcome, run: RunRecord) -> bool:
        """Return whether the host's own report of a run has caught up with the master's table.

        The response waits for this, because the operator's next command may query that state.
        """
        host = self._slots.hosts.get(run.address)
        if host is None or host.state is not HostState.REPORTING:
            return True
        if (reported := outcome.slot.reported(run)) is not None:
            if reported.awaits_readiness and reported.health is HealthState.WAITING:
                return run.awaits_readiness
            return (reported.phase, reported.is_alive) == (run.phase, run.is_alive)
        return host.incarnation != run.incarnation or not run.has_started

    def _has_masters_view(self) -> bool:
        """Return whether this agent has the master's table and reaches the hosts that it reaches.

        Only then is a failure that this agent computes also a failure for the master.
        """
        master = self._leadership.master
        if master is None or not self._table.is_current:
            return False
        missing = self._addresses.all - self._addresses.in_state(AddressState.RUNNING)
        return master is self._addresses.local or missing <= master.report.silent

    def _problem(self, wait: _Wait, outcome: SlotOutcome) -> str:
        """Return why a program did not end up in the requested state, or '' if it did."""
        request = wait.request
        slot = outcome.slot
        name = slot.namespec
        hosts = ", ".join(run.address for run in slot.live_runs)

        # It should be down.
        if request.action in _STOPS or _is_left_out(request, outcome):
            return self._stop_problem(outcome, hosts)

        # It should have been stopped and started again, but is disabled or a replica.
        left = texts.left_running(slot, is_drain=request.action == "drain")
        if left and request.action in (*_RESTARTS, "drain"):
            return left

        # Its host was lost during a pause, so the drain cannot start it elsewhere.
        if request.action == "drain" and (unreachable := self._unreachable_unfenced_host(slot)):
            return (
                f"{application_of(name)} may still be running on {unreachable}, which cannot be "
                f"reached. Hint: {release_hint(slot)}"
            )

        if request.healthy_s and _has_crashed_since(wait, outcome):
            return f"{name} exited after its restart. Hint: run 'supvisors tail {name}'"

        if named_host := _missed_host(request, outcome):
            return self._elsewhere_problem(outcome, named_host, hosts)

        if _is_as_requested(wait, outcome) or self._is_surplus_replica(wait, outcome):
            return ""
        return self._status_problem(outcome, hosts)

    def _status_problem(self, outcome: SlotOutcome, hosts: str) -> str:
        """Return the explanation of a status that is not the requested one."""
        name = outcome.slot.namespec
        status = outcome.status
        if status.state is State.DISABLED:
            return rejections.disabled(name)
        if status.state is State.OUTDATED and status.reason is Reason.HOST_UNREACHABLE:
            return f"{name} was not stopped, because {hosts} is unreachable; that follows later"

        cluster = self._slots.cluster(may_act=False)
        is_dependent = status.reason is Reason.REQUIREMENT
        entry = self._control_loop.requirements.describe(status.subject) if is_dependent else ""
        details = texts.status_details(outcome, self._processes.find(status.subject))
        text = with_details(f"{name}: {texts.explain(cluster, outcome, entry)}", details)

        # A blocked slot needs no hint, because the program that blocks it is listed too.
        if is_dependent or status.state in (State.FAILED, State.UNSCHEDULABLE):
            return f"{text}. Hint: {texts.hint(cluster, outcome, self._processes.info_at)}"
        return text

    def _is_surplus_replica(self, wait: _Wait, outcome: SlotOutcome) -> bool:
        """Return whether a restart has stopped a copy on a host that the rule excludes."""
        slot = outcome.slot
        is_absent = outcome.status.state is State.ABSENT and slot.replica != ""
        cluster = self._slots.cluster(may_act=False)
        is_excluded = is_absent and not texts.is_allowed(cluster, slot, slot.replica)
        return is_excluded and not wait.request.address

    def _elsewhere_problem(self, outcome: SlotOutcome, host: str, hosts: str) -> str:
        """Return why a single-instance program is not on the named host alone."""
        slot = outcome.slot
        name = slot.namespec
        if _runs_on(outcome, host):
            return f"{name} still runs on {hosts}. Hint: run 'supvisors why {name}' to see why"
        cluster = self._slots.cluster(may_act=False)
        why = texts.why_not(cluster, slot, host, texts.failed_hosts_of(outcome))
        because = f", because {host} {why}" if why else ""
        return (
            f"{name} runs on {hosts} instead of {host}{because}. Hint: run 'supvisors why {name}' "
            "for details"
        )

    def _stop_problem(self, outcome: SlotOutcome, hosts: str) -> str:
        slot = outcome.slot
        if not hosts:
            unreachable = self._unreachable_unfenced_host(slot)
            return _unconfirmed_stop(slot.namespec, unreachable) if unreachable else ""
        if not _is_ending(outcome):
            by = texts.describe(slot.desired.start)
            return f"{slot.namespec} was not stopped, because a later command overrides this: {by}"

        cluster = self._slots.cluster(may_act=False)
        if link := texts.broken_link(cluster, (run.address for run in slot.live_runs)):
            return f"{slot.namespec} has not stopped, because {link}. Hint: repair that link"
        if any(map(self._is_reachable, slot.live_runs)):
            return f"{slot.namespec} did not stop in time on {hosts}. Hint: check the process log"
        return _unconfirmed_stop(slot.namespec, hosts)


def _unconfirmed_stop(namespec: str, hosts: str) -> str:
    return (
        f"{namespec} may still be running on {hosts}, which cannot be reached. The stop is "
        "recorded, and takes effect when that host is back"
    )


def _last_written(request: Request, desired: DesiredState) -> Cause:
    """Return the field that a request writes last. Its records can arrive one by one."""
    if request.action == "rolling_restart":
        return desired.restart
    if request.action in _MOVES:
        return desired.move
    return desired.stop if request.action in _STOPS else desired.start


def _was_surplus(wait: _Wait, outcome: SlotOutcome) -> bool:
    """Return whether `scale` had excluded a process before a request, and not during its wait."""
    desired = outcome.slot.desired
    return desired.is_surplus and desired.surplus.timestamp < wait.timestamp


def _is_left_out(request: Request, outcome: SlotOutcome) -> bool:
    """Return whether a request succeeds although, or because, a process does not run."""
    desired = outcome.slot.desired
    if request.action != "scale":
        return desired.is_surplus and request.names != (outcome.slot.namespec,)
    if desired.is_surplus:
        return desired.scale.count == request.count  # otherwise a later command has lowered it
    return outcome.status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR)


def _missed_host(request: Request, outcome: SlotOutcome) -> str:
    """Return the host that a request names, if a single-instance program runs elsewhere, or ''."""
    slot = outcome.slot
    host = request.address or (slot.desired.move.address if request.action == "keep" else "")
    hosts = [run.address for run in slot.live_runs]
    if not host or slot.replica or hosts in ([], [host]):
        return ""

    # A duplicate on another host is a problem for a move, but not for a start.
    if request.action in _MOVES or host not in hosts:
        return host
    return ""


def _runs_on(outcome: SlotOutcome, host: str) -> bool:
    return any(run.address == host for run in outcome.slot.live_runs)


def _is_caused_by(wait: _Wait, outcome: SlotOutcome) -> bool:
    return outcome.own_status.cause.timestamp == wait.timestamp


def _has_crashed_since(wait: _Wait, outcome: SlotOutcome) -> bool:
    """Return whether a process that a rolling restart has started has crashed or quit."""
    run = outcome.slot.run
    if run is None or run.generation < wait.timestamp or run.skipped_for:
        return False
    return run.failures > 0 or run.has_failed_probation or run.cause.kind in _AFTER_CRASH


def _is_not_restarted(wait: _Wait, outcome: SlotOutcome) -> bool:
    """Return whether a run that the request should have restarted is still active.

    This can happen when a later restart has taken over.
    """
    run = outcome.slot.run
    is_old = run is not None and run.is_active and run.generation < wait.timestamp
    # A rolling restart leaves out the programs that were down when it was accepted.
    is_included = outcome.slot.desired.restart.timestamp >= wait.timestamp
    return is_old and is_included and wait.request.action in _RESTARTS


def _awaits_first_attempt_elsewhere(outcome: SlotOutcome, drained: str) -> bool:
    """Return whether a program that was retried in place is being tried on its next host."""
    run = outcome.slot.run
    if run is None or outcome.slot.replica:
        return False
    if outcome.status.reason is Reason.BACK_OFF:
        return run.address == drained
    return outcome.status.reason is Reason.RETRYING and run.previous_address == drained


def _is_accepted_while_blocked(wait: _Wait, outcome: SlotOutcome) -> bool:
    """Return whether a `supervisorctl start` takes effect once a requirement has been started."""
    status = outcome.status
    is_blocked = status.state is State.BLOCKED and status.reason is Reason.REQUIREMENT
    return is_blocked and wait.request.is_from_supervisorctl


def _is_ending(outcome: SlotOutcome) -> bool:
    slot = outcome.slot
    return slot.desired.is_unwanted or not any(run.is_active for run in slot.live_runs)


def _is_as_requested(wait: _Wait, outcome: SlotOutcome) -> bool:
    """Return whether a program's state counts as success for a start, restart, move or drain."""
    if _is_not_restarted(wait, outcome):
        return False
    if _is_accepted_while_blocked(wait, outcome):
        return True

    action = wait.request.action
    slot = outcome.slot
    run = slot.run
    match outcome.status.state:
        case State.READY:
            return _is_ready_as_requested(wait, outcome)

        case State.OUTDATED:
            # A start is satisfied by a run that another command is about to replace.
            return action not in _REPLACEMENTS and run is not None and slot.is_ready(run)

        case State.STARTING:
            # It has settled in this state, so it is an init job that was started by name.
            return True

        case State.ABSENT:
            # Its host is missing. That is a failure only if the request has named the host, or has
            # stopped the program.
            was_stopped = action in _RESTARTS and run is not None and run.stop_requested is not None
            return not wait.request.address and not was_stopped

        case State.DISABLED:
            return not (slot.rule.required and action in _NEED_REQUIRED_PROGRAMS)

        case State.STOPPED | State.STOPPED_BY_OPERATOR:
            return _is_stopped_as_requested(wait, outcome)

    # A program that was already down does not fail a rolling restart.
    return action == "rolling_restart" and not _is_caused_by(wait, outcome)


def _is_ready_as_requested(wait: _Wait, outcome: SlotOutcome) -> bool:
    if outcome.status.reason in (Reason.NONE, Reason.COMPLETED):
        return True

    # Any other reason is why it could not be replaced, which concerns only the request that
    # wanted that. A pending rolling restart hides the drain as the cause of a program's status.
    is_on_drained_host = wait.request.action == "drain" and _runs_on(outcome, wait.request.names[0])
    return not is_on_drained_host and not _is_caused_by(wait, outcome)


def _is_stopped_as_requested(wait: _Wait, outcome: SlotOutcome) -> bool:
    slot = outcome.slot
    status = outcome.status

    # An unmanaged program has started, and has already exited.
    if status.state is State.STOPPED and status.reason is Reason.NOT_REQUESTED:
        return slot.run is not None and slot.run.has_started

    # A restart leaves stopped replicas alone, and renews their stops one timestamp later.
    is_earlier = status.cause.timestamp <= wait.timestamp + 1
    was_stopped = is_earlier and status.cause.kind is not CauseKind.CLUSTER_END
    return wait.request.action in _RESTARTS and bool(slot.replica) and was_stopped
