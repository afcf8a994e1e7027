"""A cluster of two hosts for state exploration, with the real `reconcile()` and `RunTracker`.

The master and the hosts take turns. An event before the master's turn makes it act on outdated
reports, and an event before the hosts' turn races with its commands. The checks use what the
hosts did and what the operator asked for, not the master's statuses. All clocks are correct.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal, TypeVar

from supvisors.core.protocol.records import RULES, ApplicationRecord, Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import Application, Cluster, Command, Host, HostState, Slot
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.runs import (
    Instruction,
    Instructions,
    Origin,
    Phase,
    ProgramReport,
    RunCommand,
)
from supvisors.supervision.runs.failover import FailoverPolicy
from supvisors.supervision.runs.health import HealthTracker
from supvisors.supervision.runs.permit import Permit
from supvisors.supervision.runs.tracker import RunTracker
from tests.simulation.golden.steps import Reconcile

HOSTS = ("alpha", "beta")

T = TypeVar("T")
#: A host is `disconnected` if it keeps running although the master has declared it lost.
Condition = Literal["up", "agent_down", "disconnected", "off"]

_HOST_STATES = {"up": HostState.REPORTING, "agent_down": HostState.UNREACHABLE}


class ViolationError(AssertionError):
    """A property does not hold. The message begins with its name."""


@dataclass(frozen=True)
class Program:
    name: str
    rule: ProcessRule
    hosts: tuple[str, ...] = HOSTS


@dataclass(frozen=True)
class Message:
    """A command on its way to a host."""

    namespec: str
    host: str
    action: str
    command: RunCommand


def _clone(value: T) -> T:
    """Copy an object and the containers in its attributes, whose elements must be immutable."""
    clone = object.__new__(type(value))
    vars(clone).update(
        (name, copy.copy(each) if type(each) in (dict, set) else each)
        for name, each in vars(value).items()
    )
    return clone


def _clone_tracker(tracker: RunTracker, wall_ns: Callable[[], int]) -> RunTracker:
    """Copy a tracker with its parts and records, much faster than `copy.deepcopy` does."""
    clone = _clone(tracker)
    clone._wall_ns = wall_ns
    clone.conditions = _clone(tracker.conditions)
    clone.programs = _clone(tracker.programs)
    clone.programs._programs = {each.namespec: copy.copy(each) for each in tracker.programs}
    clone.health = HealthTracker(clone.programs, clone.conditions, float)
    clone.permit = Permit(clone.programs, clone.conditions, float)
    clone.failover = FailoverPolicy(clone.incarnation, clone.programs, clone.conditions, float)
    return clone


class World:
    """One state. Events and turns change it, so the explorer calls them on a `fork`."""

    def __init__(self, programs: tuple[Program, ...], function: Reconcile) -> None:
        self.function = function
        self.rules = {program.name: program.rule for program in programs}
        self.clock = 1
        self.now_s = 0.0
        self.is_masters_turn = True

        self.conditions: dict[str, Condition] = dict.fromkeys(HOSTS, "up")
        self.trackers = {name: RunTracker("1", int) for name in HOSTS}
        self.in_flight: tuple[Message, ...] = ()
        self.sent: dict[Message, None] = {}

        self.hosts = {name: Host(HostState.REPORTING, "1", accepts_starts=True) for name in HOSTS}
        self.timestamp = 1
        self.deadline_s: float | None = None
        self.record = ApplicationRecord("shop")
        self.slots = tuple(
            Slot(
                program.name,
                replica,
                program.rule,
                DesiredState(program.name, replica, start=RULES),
                (replica,) if replica else program.hosts,
            )
            for program in programs
            for replica in (("",) if program.rule.single else program.hosts)
        )

        # The remaining attributes exist only for the checks.
        #: Why a second copy is no fault: a running host was lost, or someone started one by hand.
        self.may_duplicate = False
        #: The slots that an operator has stopped, as far as the master can know.
        self.stopped: set[tuple[str, str]] = set()
        #: The local stops that the master cannot know yet, as program and host.
        self.unreported_stops: set[tuple[str, str]] = set()
        #: The programs that may stay down, together with all later ones.
        self.failed: set[str] = set()
        #: The programs that an operator has named, which need not wait for failed ones.
        self.named: set[str] = set()
        #: The programs that an operator has stopped or rolled. Later ones need not wait.
        self.skipped: set[str] = set()
        #: The timestamps of the commands that start the application from the beginning.
        self.restarts: tuple[int, ...] = (0,)
        #: The program, restart and round of each start that was reported as successful.
        self.succeeded: set[tuple[str, int, int]] = set()
        self.event_count = 0

    def fork(self) -> World:
        fork = _clone(self)
        fork.trackers = {
            name: _clone_tracker(tracker, lambda: fork.clock)
            for name, tracker in self.trackers.items()
        }
        return fork

    def key(self) -> Hashable:
        """Return a value that is equal for states with the same future."""
        return (
            (self.clock, self.now_s, self.is_masters_turn, self.timestamp, self.deadline_s),
            (self.record, self.in_flight, frozenset(self.sent)),
            (*self.conditions.values(), *self.hosts.values()),
            tuple(
                (each.incarnation, frozenset(each.programs.reports()))
                for each in self.trackers.values()
            ),
            tuple(
                (each.desired, each.assignment, each.changed_s, frozenset(each.reports.items()))
                for each in self.slots
            ),
            (self.may_duplicate, self.restarts, self.event_count),
            (frozenset(self.stopped), frozenset(self.unreported_stops), frozenset(self.succeeded)),
            tuple(map(frozenset, (self.failed, self.named, self.skipped))),
        )

    # --- turns -----------------------------------------------------------------------------

    def take_turn(self) -> None:
        if self.is_masters_turn:
            self._reconcile()
        else:
            # Processes advance last, so that a start overlaps with a stop of the previous turn.
            earlier = {name: tracker.programs.reports() for name, tracker in self.trackers.items()}
            self.deliver(self.in_flight)
            for name, tracker in self.trackers.items():
                self._advance(tracker, earlier[name])
            self.in_flight = ()
            self._report()
        self.is_masters_turn = not self.is_masters_turn

    def _reconcile(self) -> None:
        cluster = Cluster(
            self.hosts,
            self.now_s,
            self.timestamp,
            conciliation_strategy=ConciliationStrategy.INFANTICIDE,
        )
        result = self.function(cluster, Application(self.record, ApplicationRule(1), self.slots))
        self.record = result.record
        if self.record.round > self.event_count:
            raise ViolationError("job once: there are more rounds than events")
        for before, outcome in zip(self.slots, result.outcomes, strict=True):
            for command in outcome.commands:
                if command.action == "stop" and before.run is not None and before.run.is_active:
                    self._check_stop(before, command)
                run = command.run
                named = RunCommand(run.incarnation, run.run_id, run.generation, run.round)
                self.in_flight += (Message(before.namespec, run.address, command.action, named),)
        self.sent.update(dict.fromkeys(self.in_flight))
        self.slots = tuple(outcome.slot for outcome in result.outcomes)
        deadlines_s = (outcome.status.deadline_s for outcome in result.outcomes)
        self.deadline_s = min(filter(None, deadlines_s), default=None)

    def _advance(self, tracker: RunTracker, reports: tuple[ProgramReport, ...]) -> None:
        for report in reports:
            name = report.namespec
            run = report.run
            if run is None or not run.is_alive or run is not tracker.run(name):
                continue
            if run.phase is Phase.STARTING:
                tracker.running(name)
                continue
            if run.phase is Phase.RUNNING and self.rules[name].wait_exit:
                tracker.exited(name, is_expected=True, autorestarts=False)
            tracker.gone(name)

    def deliver(self, messages: tuple[Message, ...]) -> None:
        """Pass the desired state, and then some commands, to the hosts that are connected."""
        for name, tracker in self.trackers.items():
            if self.conditions[name] == "up":
                programs = (
                    Instruction(
                        slot.namespec,
                        stopped_at=slot.desired.stop.timestamp if slot.desired.is_stopped else 0,
                        is_managed=True,
                    )
                    for slot in self.slots
                )
                tracker.instruct(Instructions(self.timestamp, programs=tuple(programs)))
        for message in messages:
            tracker = self.trackers[message.host]
            if self.conditions[message.host] != "up":
                continue
            if message.action == "stop":
                tracker.stop_by_command(message.namespec, message.command)
            elif message.action == "cancel":
                tracker.cancel(message.namespec, message.command)
            elif tracker.start_by_command(message.namespec, message.command) is None:
                self._check_start(message)

    def _report(self) -> None:
        for name, tracker in self.trackers.items():
            state = _HOST_STATES.get(self.conditions[name], HostState.LOST)
            is_up = state is HostState.REPORTING
            known = self.hosts[name]
            incarnation = tracker.incarnation if is_up else known.incarnation
            self.hosts[name] = Host(state, incarnation, is_up, known.drain)
            if is_up:
                self.slots = tuple(self._with_report(slot, name) for slot in self.slots)

    def _with_report(self, slot: Slot, host: str) -> Slot:
        name = slot.namespec
        report = self.trackers[host].programs.report(name)
        if slot.replica not in ("", host):
            return slot
        if (name, host) in self.unreported_stops:
            self.unreported_stops.remove((name, host))
            self.stopped.add((name, slot.replica))
        if slot.reports.get(host) == report:
            return slot
        desired = slot.desired
        if (run := report.run) is not None:
            self.timestamp = max(self.timestamp, run.stopped_at, run.generation)
            if run.phase is Phase.COMPLETED or (run.has_started and not slot.rule.wait_exit):
                self.succeeded.add((name, self._restart_of(run.generation), run.round))
            if run.origin is Origin.MANUAL and run.generation > desired.start.timestamp:
                desired = replace(desired, start=Cause(run.generation, CauseKind.MANUAL_START))
        return replace(slot, desired=desired, reports={**slot.reports, host: report})

    # --- checks ----------------------------------------------------------------------------

    def copies(self, name: str, replica: str = "") -> list[str]:
        """Return the hosts on which a slot has a process."""
        runs = ((host, self.trackers[host].run(name)) for host in HOSTS if replica in ("", host))
        return [host for host, run in runs if run is not None and run.is_alive]

    def _restart_of(self, generation: int) -> int:
        return max(each for each in self.restarts if each <= generation)

    def _check_start(self, message: Message) -> None:
        name = message.namespec
        rule = self.rules[name]
        replica = "" if rule.single else message.host
        if len(self.copies(name, replica)) > 1 and not self.may_duplicate:
            raise ViolationError(f"at most one copy: {name} runs twice")
        # A command that was on its way to a replacement host is stopped again afterwards.
        if (name, replica) in self.stopped and not self.may_duplicate:
            raise ViolationError(f"stopped stays stopped: {name} starts on {message.host}")
        restart = self._restart_of(message.command.generation)
        round_ = message.command.round
        if rule.wait_exit and (name, restart, round_) in self.succeeded and not self.may_duplicate:
            raise ViolationError(f"job once: {name} runs again on {message.host}")
        for other, earlier in self.rules.items():
            if name in self.named or earlier.start_sequence >= rule.start_sequence:
                continue
            # A failover waits only for its init jobs, and a manual start has no round.
            lowest_round = round_ if earlier.wait_exit else 0
            if (
                earlier.required
                and other not in self.skipped
                and not any(
                    each[0] == other and each[1] >= restart and each[2] >= lowest_round
                    for each in self.succeeded
                )
            ):
                raise ViolationError(f"order: {name} starts before {other}")

    def _check_stop(self, slot: Slot, command: Command) -> None:
        cause = command.run.stop_requested
        assert cause is not None
        if slot.run is None or slot.run.address != command.run.address:
            return  # stopping a duplicate takes no slot down
        is_ordered = cause.kind in (CauseKind.STOP_APPLICATION, CauseKind.RESTART_APPLICATION)
        for other in self.slots:
            for host, report in other.reports.items():
                if other is slot or (run := report.run) is None:
                    continue
                is_reporting = self.hosts[host].state is HostState.REPORTING
                is_later = other.rule.stop_rank > slot.rule.stop_rank
                is_old = run.is_alive and run.generation < cause.timestamp
                if is_ordered and is_reporting and is_later and is_old:
                    if other.namespec not in self.named:
                        raise ViolationError(f"order: {slot.namespec} stops too early")
                elif cause.at_a_time and is_reporting and run.phase is Phase.STARTING:
                    # Retries never end, so a replica that has failed by itself delays nothing.
                    assigned = other.run
                    if assigned is None or not assigned.is_retry or assigned.cause == cause:
                        raise ViolationError("order: a rolling restart has two replicas down")

    def check_settled(self) -> None:
        """Check a state in which nothing changes any more."""
        if self.in_flight:
            raise ViolationError(f"convergence: {self.in_flight[0]} is sent forever")
        if any(condition != "up" for condition in self.conditions.values()):
            return
        excused = self.failed | {name for name, _ in self.stopped}
        first_excused = min((self.rules[name].start_sequence for name in excused), default=99)
        for slot in self.slots:
            name = slot.namespec
            hosts = self.copies(name, slot.replica)
            if hosts and (name, slot.replica) in self.stopped:
                raise ViolationError(f"stopped stays stopped: {name} runs on {hosts}")
            is_due = slot.rule.start_sequence < first_excused and not slot.rule.wait_exit
            is_drained = slot.replica and self.hosts[slot.replica].drain
            if len(hosts) > 1 or (is_due and not hosts and not is_drained):
                raise ViolationError(f"convergence: {name} runs on {hosts}")
            for host in hosts:
                run = self.trackers[host].run(name)
                assert run is not None
                if run.generation < slot.desired.restart.timestamp and not self.failed:
                    raise ViolationError(f"convergence: {name} was not restarted on {host}")
                if self.hosts[host].drain and slot.rule.single and not self.failed | self.named:
                    raise ViolationError(f"convergence: {name} stays on the drained {host}")

    # --- events; each returns False if it cannot happen in this state ----------------------

    def lose_commands(self) -> bool:
        lost = self.in_flight
        self.in_flight = ()
        return bool(lost)

    def repeat_commands(self) -> bool:
        """Deliver all earlier commands, including the lost ones, which thus arrive late."""
        self.deliver(tuple(self.sent))
        return bool(self.sent)

    def fail_host(self, host: str, condition: Condition) -> bool:
        if self.conditions[host] in (condition, "off"):
            return False
        self.conditions[host] = condition
        self.may_duplicate |= condition == "disconnected"
        if condition == "off":
            self._new_incarnation(host)
            self.unreported_stops -= {(name, host) for name in self.rules}
        return True

    def reboot(self, host: str) -> bool:
        """Cut the power of a host so briefly that the master never declares it lost."""
        self.fail_host(host, "off")
        self.conditions[host] = "up"
        return True

    def restart_supervisord(self, host: str) -> bool:
        previous = self.trackers[host]
        previous.leave("shutdown")
        for name in self.rules:
            previous.stop_locally(name)
        tracker = self._new_incarnation(host)
        tracker.restore(previous.ended_runs(), previous.local_stops())
        tracker.instruct(Instructions(programs=tuple(map(previous.instruction, self.rules))))
        return self.conditions[host] != "off"

    def _new_incarnation(self, host: str) -> RunTracker:
        incarnation = str(int(self.trackers[host].incarnation) + 1)
        self.trackers[host] = RunTracker(incarnation, lambda: self.clock)
        return self.trackers[host]

    def heal(self) -> bool:
        previous = self.conditions
        self.conditions = dict.fromkeys(HOSTS, "up")
        return self.conditions != previous

    def crash(self, name: str, host: str) -> bool:
        tracker = self.trackers[host]
        run = tracker.run(name)
        if run is None or not tracker.is_active(name):
            return False
        rule = self.rules[name]
        if run.has_started:
            tracker.exited(name, is_expected=False, autorestarts=False)
        else:
            tracker.gave_up(name)
        tracker.gone(name)
        strategy = rule.running_failure_strategy
        if strategy is RunningFailureStrategy.STOP_APPLICATION:
            self.failed.update(self.rules)
        elif strategy is RunningFailureStrategy.CONTINUE or not run.has_started:
            self.failed.add(name)
        return True

    def stop_locally(self, name: str, host: str) -> bool:
        if not self.trackers[host].is_active(name):
            return False
        self.trackers[host].stop_locally(name)
        self.failed.add(name)
        self.skipped.add(name)
        if self.copies(name) == [host] or not self.rules[name].single:
            self.unreported_stops.add((name, host))
        return True

    def start_manually(self, name: str, host: str) -> bool:
        if self.conditions[host] == "off" or self.trackers[host].start_manually(name) is not None:
            return False
        self.may_duplicate = True
        self.named.add(name)
        self.failed.add(name)  # the host may be lost before it has reported this start
        self._end_stops(name)
        return True

    def update(self, host: str) -> bool:
        tracker = self.trackers[host]
        for name in self.rules:
            tracker.stop_locally(name, "update")
            tracker.gone(name)
        before = [tracker.run(name) for name in self.rules]
        tracker.remove(self.rules, "update")
        return before != [tracker.run(name) for name in self.rules]

    def drain(self, host: str) -> bool:
        self.timestamp = self.clock
        cause = Cause(self.clock, CauseKind.DRAIN, address=host)
        self.hosts[host] = replace(self.hosts[host], drain=cause)
        return True

    def command(self, kind: CauseKind, name: str = "", **details: Any) -> bool:
        """Write an operator's command for one program, or for the application."""
        self.timestamp = self.clock
        cause = Cause(self.clock, kind, **details)
        written = list(_FIELDS[kind])
        if kind is CauseKind.START_APPLICATION and not any(each.live_runs for each in self.slots):
            written.append("restart")
        if "restart" in written and not name:
            self.restarts += (self.clock,)
            self.failed.clear()
        names = [name] if name else list(self.rules)
        changes: dict[str, Any] = dict.fromkeys(written, cause)
        self.slots = tuple(
            replace(slot, desired=replace(slot.desired, **changes))
            if slot.namespec in names
            else slot
            for slot in self.slots
        )
        if "stop" in written:
            self.stopped.update(slot.key[1:] for slot in self.slots if slot.namespec in names)
        elif name:
            self.named.add(name)
        if kind in (CauseKind.STOP, CauseKind.ROLLING_RESTART):
            self.skipped.add(name)
        if "start" in written:
            self._end_stops(*names)
        return True

    def _end_stops(self, *names: str) -> None:
        self.stopped = {each for each in self.stopped if each[0] not in names}
        self.unreported_stops = {each for each in self.unreported_stops if each[0] not in names}


#: The fields of the desired state that each command writes.
_FIELDS: Mapping[CauseKind, tuple[str, ...]] = {
    CauseKind.START_APPLICATION: ("start",),
    CauseKind.STOP_APPLICATION: ("stop",),
    CauseKind.RESTART_APPLICATION: ("start", "restart"),
    CauseKind.START: ("start",),
    CauseKind.STOP: ("stop",),
    CauseKind.RESTART: ("start", "restart"),
    CauseKind.ROLLING_RESTART: ("restart",),
    CauseKind.MOVE: ("move",),
}
