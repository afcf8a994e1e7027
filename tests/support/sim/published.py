"""Checks every process and application status that clients receive against what really happened.

docs/internals/checker.md, "Published statuses", states the property and its allowances. A status
combines the reports of several hosts, so each host may be taken at a different recent moment.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Final, NamedTuple

from supvisors.core.iteration import CONFIRM_TIMEOUT_S
from supvisors.core.protocol.outputs import Output, Publish
from supvisors.domain.model import (
    FAILED_HEALTH,
    PRESENT_STATES,
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    HealthState,
    ProcessState,
    ProcessStatus,
)
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.publisher.held_statuses import HeldStatuses
from tests.support.checker.causes import Causes
from tests.support.checker.history import (
    NEVER,
    Action,
    Ending,
    Fault,
    FaultKind,
    History,
    Run,
    application_of,
)
from tests.support.checker.slots import HistoryView
from tests.support.sim.failure_detection import DEAD
from tests.support.sim.formulas import formula_values
from tests.support.sim.host import Agent, Host
from tests.support.sim.invariant import InvariantError
from tests.support.sim.scheduler import Scheduler
from tests.support.sim.workload import Key, Workload

S = ProcessState
_State = ProcessState | ApplicationState
RULE: Final = "a published status was true recently"
#: How old a state may be if no fault has delayed its report.
RECENT_S: Final = 2.0
#: How long the reports of a host may be late after its agent has started.
RECONNECT_S: Final = 8.0
#: How long a start that nothing has requested may be announced before a process is spawned.
SPAWN_S: Final = 5.0
_NETWORK: Final = (FaultKind.UNREACHABLE, FaultKind.FENCED)
_ON_HOSTS: Final = (Action.DRAIN, Action.UNDRAIN, Action.END_CLUSTER, Action.CONCILIATE)
_STOPS: Final = (Action.STOP, Action.DISABLE, Action.STOP_APPLICATION)
_ENDS_CLUSTER: Final = (RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART)
_DELIBERATE: Final = (None, Ending.STOPPED_BY_AGENT, Ending.STOPPED_BY_SUPERVISORCTL)


class Copy(NamedTuple):
    """The state of a program on one host. `state` is None if the host does not have the program."""

    state: ProcessState | None = None
    is_expected: bool = True
    has_run: bool = False
    health: HealthState = HealthState.NONE


@dataclass
class _Clients:
    """What the clients of one agent have received.

    Attributes:
        held: None once the agent has confirmed its statuses.
        met, given_up: the hosts that it has ever published as RUNNING, and as SILENT or isolated.
    """

    held: HeldStatuses | None = field(default_factory=HeldStatuses)
    met: set[str] = field(default_factory=set)
    given_up: set[str] = field(default_factory=set)


class _Process:
    """The statuses that a program may have, given its possible copies on each host."""

    def __init__(
        self, copies: Mapping[str, set[Copy]], rule: ProcessRule, is_managed: bool
    ) -> None:
        self.copies = copies
        self.rule = rule
        self.all = {copy for each in copies.values() for copy in each}
        #: The hosts on which it was alive the whole time.
        self.certain = {h for h, each in copies.items() if all(map(_is_present, each))}
        #: The pairs of state and `expected_exit` with which it may be shown as running nowhere.
        self.ends: set[tuple[ProcessState, bool]] = set()
        if self.certain:
            return
        # A host that never ran the program does not hide how it ended on another.
        may_be_new = all(any(not c.has_run for c in each) for each in copies.values())
        for copy in self.all:
            if copy.state is not None and not _is_present(copy) and (copy.has_run or may_be_new):
                self.ends.add((copy.state, copy.is_expected))
        if is_managed and self.ends:
            self.ends.add((S.FATAL, True))  # the master cannot start it
        if all(Copy() in each for each in copies.values()):
            self.ends.add((S.UNKNOWN, True))

    def allows(self, status: ProcessStatus) -> bool:
        if not status.addresses:
            return (status.state, status.expected_exit) in self.ends
        named = [self.copies[host] for host in status.addresses]
        return (
            self.certain <= set(status.addresses)
            and all(any(map(_is_present, each)) for each in named)
            and any(copy.state is status.state for each in named for copy in each)
        )

    def was(self, *states: ProcessState) -> bool:
        return any(copy.state in states for copy in self.all)

    @property
    def may_have_failed(self) -> bool:
        lacks_replica = not self.rule.single and any(
            copy.state is not None and not _is_present(copy) for copy in self.all
        )
        is_down = bool(self.ends - {(S.EXITED, True), (S.UNKNOWN, True)})
        return is_down or lacks_replica or any(copy.health in FAILED_HEALTH for copy in self.all)


def _is_present(copy: Copy) -> bool:
    return copy.state in PRESENT_STATES


class PublishedCheck:
    """Checks the statuses of directors, which the clients of members receive too.

    Attributes:
        error: the first violation. It does not end the run, so that it hides no other violation.
    """

    def __init__(
        self, scheduler: Scheduler, hosts: Mapping[str, Host], workload: Workload, history: History
    ) -> None:
        self._scheduler = scheduler
        self._hosts = hosts
        self._workload = workload
        self._history = history
        self._clients: dict[str, _Clients] = {}
        #: By host, application and process: the last state, and the agent that published it.
        self._last: dict[tuple[str, str, str], tuple[_State, str]] = {}
        #: The applications that were published as STARTING without a cause: when, and the error.
        self._announced: list[tuple[float, str, str]] = []
        self.error: InvariantError | None = None

    def after(self, agent: Agent, outputs: list[Output]) -> None:
        """Check the statuses that clients receive after one loop iteration."""
        if agent.host.setting.is_member or self.error is not None:
            return
        clients = self._clients.get(agent.boot) or self._clients.setdefault(agent.boot, _Clients())
        held = clients.held
        sent = [o for o in outputs if isinstance(o, Publish) and not (held and held.add(o))]
        if held is not None and agent.core.is_confirmed:
            clients.held = None
            sent += [output for output in held.outputs() if isinstance(output, Publish)]
        elif held is not None and self._is_overdue(agent):
            self._fail("statuses are published in time", agent.host.address)
        hosts = [output.body for output in sent if isinstance(output.body, AddressStatus)]
        clients.given_up.update(h.address_name for h in hosts if h.state in DEAD)
        for output in sent:
            if isinstance(output.body, ProcessStatus):
                self._check_process(agent, output.body)
            elif isinstance(output.body, ApplicationStatus):
                self._check_application(agent, output.body)
            elif (
                isinstance(output.body, AddressStatus) and output.body.state is AddressState.RUNNING
            ):
                clients.met.add(output.body.address_name)

    def sample(self) -> None:
        """Check that the announced starts have happened. This is called at regular intervals."""
        while self._announced and self._announced[0][0] + SPAWN_S < self._scheduler.now_s:
            at_s, name, error = self._announced.pop(0)
            runs = (run for run in self._history.runs if run.start_s >= at_s)
            is_spawned = any(application_of(run.program) == name for run in runs)
            is_interrupted = self._calm_s() < self._scheduler.now_s - RECENT_S or any(
                command.issued_s >= at_s for command in self._history.commands
            )
            # A start is rejected if a program that it requires has just failed.
            is_rejected = any(
                rule.requires and application_of(program) == name
                for program, rule in self._workload.process_rules.items()
            )
            if not (is_spawned or is_interrupted or is_rejected):
                self._fail(RULE, error)

    def _fail(self, rule: str, what: str) -> None:
        self.error = self.error or InvariantError(rule, f"{what} ({self._scheduler.now_s:.2f} s)")

    def _is_overdue(self, agent: Agent) -> bool:
        limits = agent.host.setting.limits
        snapshot_s = max(limits.synchro_timeout_s, limits.inactivity_s)
        began_s = max([agent.started_s, *(end_s for _, end_s in agent.pause.spans)])
        limit_s = CONFIRM_TIMEOUT_S + snapshot_s + limits.tick_period_s + RECENT_S
        return self._scheduler.now_s > began_s + limit_s

    # --- processes -------------------------------------------------------------------------

    def _check_process(self, agent: Agent, status: ProcessStatus) -> None:
        key = status.application_name, status.process_name
        process = self._process(agent, key)
        if not process.allows(status):
            what = f"{agent.host.address} published {status}, but the hosts had {process.copies}"
            self._fail(RULE, what)
        last = self._replace_last(agent, key, status.state)
        if last is S.FATAL and status.state is S.STOPPED and not self._may_have_recovered(key):
            what = f"{agent.host.address} published {status} after FATAL, but nothing changed"
            self._fail(RULE, what)

    def _replace_last(self, agent: Agent, key: Key, state: _State) -> _State | None:
        """Store the state that a host's clients have, and return the previous one.

        That of a previous agent is returned only if no other host is disturbed.
        """
        name = agent.host.address
        last = self._last.get((name, *key))
        self._last[name, *key] = state, agent.boot
        if last is None or (last[1] != agent.boot and self._is_any_hidden(name)):
            return None
        return last[0]

    def _is_any_hidden(self, observer: str) -> bool:
        return any(f.kind in _NETWORK or f.hosts != (observer,) for f in self._recent_faults())

    def _may_have_recovered(self, key: Key) -> bool:
        """Return whether anything can recently have ended or replaced a program's failure."""
        since_s = self._calm_s()
        rules = self._workload.rules
        rule = rules.process(*key)
        faults = [each for each in self._history.faults if self._recovered_s(each) >= since_s]
        # A replica is no longer expected on a host that does not report.
        if any(each.kind is not FaultKind.AGENT_DOWN or not rule.single for each in faults):
            return True
        # A program that waits for another one that is down is blocked, and not FATAL.
        for name in self._workload.groups[key[0]]:
            other = rules.process(key[0], name)
            if other.required and 0 < other.start_sequence < rule.start_sequence:
                hosts = self._hosts.items()
                copies = {n: set(_copies_since(h, (key[0], name), since_s)) for n, h in hosts}
                if not _is_always_ready(_Process(copies, other, is_managed=True)):
                    return True
        # The end of another run can make room, so that the program is about to start.
        ended = [run.program for run in self._history.runs if since_s <= run.end_s < NEVER]
        has_room = any(rules.process(*name.split(":")).expected_loading for name in ended)
        partners = (n for n in ended if n.startswith(f"{key[0]}:") and rule.apart)
        is_freed = any(rules.process(*name.split(":")).apart == rule.apart for name in partners)
        if rules.application(key[0]).is_colocated:  # a slow stop has delayed its move
            slow = (
                run for run in self._history.slow_stops(since_s) if since_s <= run.end_s < NEVER
            )
            is_freed |= any(application_of(run.program) == key[0] for run in slow)
        if rule.requires or (rule.expected_loading and has_room) or is_freed:
            return True
        for host in self._hosts.values():
            if len(set(_copies_since(host, key, since_s))) > 1:
                return True
        return self._is_commanded(key[0], ":".join(key), since_s) or self._has_mishap(
            key[0], since_s
        )

    def _is_commanded(self, application: str, program: str, since_s: float) -> bool:
        """Return whether a command concerned a program or, for '', may start any of its group."""
        for command in self._history.commands:
            if command.answered_s < since_s:
                continue
            targets = command.targets
            if program:
                is_named = application in targets or program in targets
            else:
                is_named = command.action not in _STOPS and application in map(
                    application_of, targets
                )
            if is_named or command.action in _ON_HOSTS:
                return True
        return any(change.at_s >= since_s for change in self._history.rules_changes)

    def _has_mishap(self, application: str, since_s: float) -> bool:
        """Return whether the rules may have stopped or restarted an application since a time."""
        history = self._history
        return (
            any(loss.at_s >= since_s for loss in history.losses)
            or any(
                application_of(each.program) == application
                and (each.start_s >= since_s or since_s <= each.end_s < NEVER)
                for each in history.installations
            )
            or any(
                (application_of(run.program) == application or self._may_end_cluster(run.program))
                and (
                    (run.ending not in _DELIBERATE and run.end_s >= since_s)
                    or since_s <= run.late_s < NEVER
                )
                for run in history.runs
            )
        )

    def _may_end_cluster(self, program: str) -> bool:
        rule = self._workload.process_rules.get(program)
        return rule is not None and rule.running_failure_strategy in _ENDS_CLUSTER

    # --- applications ----------------------------------------------------------------------

    def _check_application(self, agent: Agent, status: ApplicationStatus) -> None:
        name = status.application_name
        processes = {
            each: self._process(agent, (name, each)) for each in self._workload.groups[name]
        }
        error = f"{agent.host.address} published {status} at {self._scheduler.now_s:.2f} s"
        if not self._allows_state(status, processes) or not self._allows_flags(status, processes):
            copies = {each: process.copies for each, process in processes.items()}
            self._fail(RULE, f"{error}, but the hosts had {copies}")
        last = self._replace_last(agent, (name, ""), status.state)
        was_settled = last in (ApplicationState.RUNNING, ApplicationState.STOPPED)
        is_spawning = any(each.was(S.STARTING, S.BACKOFF) for each in processes.values())
        if status.state is ApplicationState.STARTING and was_settled and not is_spawning:
            since_s = self._calm_s()
            if not (
                self._is_any_hidden(agent.host.address)
                or self._is_commanded(name, "", since_s)
                or self._has_mishap(name, since_s)
                or any(c.health in FAILED_HEALTH for p in processes.values() for c in p.all)
            ):
                self._announced.append((self._scheduler.now_s, name, f"{error}; nothing started"))

    def _allows_state(self, status: ApplicationStatus, processes: Mapping[str, _Process]) -> bool:
        members = processes.values()
        match status.state:
            case ApplicationState.STOPPED:
                return not any(each.certain for each in members)
            case ApplicationState.RUNNING:
                return any(each.was(S.RUNNING) for each in members)
            case ApplicationState.STOPPING if any(each.was(S.STOPPING) for each in members):
                return True
            case ApplicationState.STARTING if any(e.was(S.STARTING, S.BACKOFF) for e in members):
                return True
        # A start or stop of the whole application also lasts between two sequences.
        name = status.application_name
        return self._workload.rules.is_managed(name) or self._is_commanded(name, name, 0.0)

    def _allows_flags(self, status: ApplicationStatus, processes: Mapping[str, _Process]) -> bool:
        name = status.application_name
        failed = {each for each, process in processes.items() if process.may_have_failed}
        is_starting = any(each.was(S.STARTING) for each in processes.values())
        is_changing = any(
            copy.state in (S.STARTING, S.STOPPING) or copy.health is HealthState.WAITING
            for each in processes.values()
            for copy in each.all
        )

        def is_excused(process: str) -> bool:
            return (
                self._completed(name, process)
                or self._is_updated(name, process, is_starting=is_starting)
                or (is_changing and self._is_moved(f"{name}:{process}"))
            )

        if formula := self._workload.rules.application(name).operational_status:
            true = {n for n, p in processes.items() if p.was(S.RUNNING) or is_excused(n)}
            false = {n for n, p in processes.items() if n in failed or not _is_always_ready(p)}
            values = formula_values(name, formula, true, false)
            may_be_major, may_be_minor, may_be_fine = False in values, bool(failed), True in values
        else:
            required = {each for each, process in processes.items() if process.rule.required}
            covered = {each for each in required if self._may_be_covered((name, each), processes)}
            may_be_major = bool(failed & required)
            may_be_minor = bool(failed - (required - covered))
            may_be_fine = all(
                processes[each].was(*PRESENT_STATES)
                or (S.UNKNOWN, True) in processes[each].ends
                or is_excused(each)
                or self._may_be_spare(f"{name}:{each}")
                for each in required - covered
            )
        if status.major_failure:
            is_true = may_be_major
        else:
            is_true = may_be_fine or status.state is not ApplicationState.RUNNING
        return is_true and (may_be_minor or not status.minor_failure)

    def _may_be_covered(self, key: Key, processes: Mapping[str, _Process]) -> bool:
        """Return whether another process of its pool may make up for a required one."""
        in_turn = (Action.ROLLING_RESTART, Action.DRAIN)
        is_in_turn = any(command.action in in_turn for command in self._history.commands)
        is_spread = self._workload.rules.application(key[0]).is_spread
        others = (processes[each] for each in self._workload.pool(key))
        has_served = any(each.rule.required and each.was(S.RUNNING) for each in others)
        return has_served and (is_spread or is_in_turn)

    def _may_be_spare(self, namespec: str) -> bool:
        """Return whether a process may be above the count, or has not been ready since it was."""
        scales = (each for each in self._history.commands if each.action is Action.SCALE)
        if not any(namespec in each.targets for each in scales):
            return False
        now_s = self._scheduler.now_s
        calm_s = self._calm_s()
        for slot in HistoryView(self._history, now_s).slots:
            ready = (run for run in slot.runs if slot.ready_s(run) <= calm_s)
            since_s = max((min(run.stopping_s, run.end_s, calm_s) for run in ready), default=0.0)
            if slot.program == namespec and slot.surplus.possibly_set(since_s, now_s):
                return True
        return False

    def _is_updated(self, application: str, process: str, *, is_starting: bool) -> bool:
        """Return whether an update has stopped a program, and has only just replaced its group.

        Args:
            is_starting: its application has just started a program, for which this one may wait.
        """
        program = f"{application}:{process}"
        last = self._last_run(program)
        if last is None or last.ending is not Ending.UPDATED:
            return False
        return is_starting or any(
            (each.program, each.host) == (program, last.host)
            and self._calm_s() <= each.end_s < NEVER
            for each in self._history.installations
        )

    def _last_run(self, program: str) -> Run | None:
        return next((run for run in reversed(self._history.runs) if run.program == program), None)

    def _is_moved(self, program: str) -> bool:
        """Return whether a drain or a `move` has stopped the last run of a program."""
        last = self._last_run(program)
        if last is None or last.ending is not Ending.STOPPED_BY_AGENT:
            return False
        return Causes(HistoryView(self._history, self._scheduler.now_s)).is_moved(last)

    def _completed(self, application: str, process: str) -> bool:
        """Return whether a program has ever exited as expected. Supervisord forgets that."""
        return any(
            copy.state is S.EXITED and copy.is_expected
            for host in self._hosts.values()
            for copy in _copies_since(host, (application, process), 0.0)
        )

    # --- what an agent may show of each host -----------------------------------------------

    def _process(self, agent: Agent, key: Key) -> _Process:
        rules = self._workload.rules
        rule = rules.process(*key)
        is_managed = rules.is_managed(key[0])
        faults = self._recent_faults()
        observer = agent.host.address
        is_cut_off = any(f.kind in _NETWORK and observer in f.hosts for f in faults)
        calm_s = self._calm_s()
        copies = {}
        for name, host in self._hosts.items():
            if not is_cut_off and not any(name in fault.hosts for fault in faults):
                copies[name] = set(_copies_since(host, key, self._scheduler.now_s - RECENT_S))
                continue
            is_unheard = self._has_given_up(agent, name)
            since_s = 0.0 if is_unheard and not is_managed else calm_s
            found = set(_copies_since(host, key, since_s))
            if is_unheard and not (agent.core.table.stored and all(map(_is_present, found))):
                found.add(Copy())  # the table has only the runs that are alive
            if name != observer and any(map(_is_present, found)):
                found.update(self._presumed_ends(name, rule, since_s))
            copies[name] = found
        return _Process(copies, rule, is_managed)

    def _has_given_up(self, agent: Agent, name: str) -> bool:
        """Return whether an agent has stopped waiting for a host that never reported to it."""
        clients = self._clients[agent.boot]
        waited_s = (self._scheduler.now_s - agent.started_s) * agent.host.setting.clock_rate
        has_waited = name in clients.given_up or round(waited_s, 3) >= CONFIRM_TIMEOUT_S
        return has_waited and name not in clients.met and name != agent.host.address

    def _presumed_ends(self, name: str, rule: ProcessRule, since_s: float) -> Iterator[Copy]:
        """Yield the states that the cluster may assume for a live process of a disturbed host."""
        is_lost = any(each.host == name and each.at_s >= since_s for each in self._history.losses)
        was_down = any(
            fault.kind is FaultKind.HOST_DOWN and name in fault.hosts and fault.end_s >= since_s
            for fault in self._history.faults
        )
        if is_lost or rule.self_fence:
            yield Copy(S.FATAL, has_run=True)
        if is_lost or was_down:
            yield Copy(S.STOPPED, has_run=True)

    def _recent_faults(self) -> list[Fault]:
        now_s = self._scheduler.now_s
        return [fault for fault in self._history.faults if self._recovered_s(fault) >= now_s]

    def _recovered_s(self, fault: Fault) -> float:
        recovery_s = self._history.configuration.deadlines.recovery_s
        return fault.end_s + (recovery_s if fault.kind in _NETWORK else RECONNECT_S)

    def _calm_s(self) -> float:
        """Return the last time at which no host had a fault or was recovering, less `RECENT_S`."""
        calm_s = self._scheduler.now_s - RECENT_S
        for fault in reversed(self._history.faults):
            if self._recovered_s(fault) >= calm_s:
                calm_s = min(calm_s, fault.start_s - RECENT_S)
        return calm_s


def _is_always_ready(process: _Process) -> bool:
    """Return whether a program was RUNNING, and passed its checks, the whole time on some host."""
    return any(
        all(
            copy.state is S.RUNNING and copy.health in (HealthState.NONE, HealthState.READY)
            for copy in copies
        )
        for copies in process.copies.values()
    )


def _copies_since(host: Host, key: Key, since_s: float) -> Iterator[Copy]:
    """Yield each state that a program has had on a host from a time until now."""
    first = bisect_left(host.states, since_s, key=itemgetter(0))
    if first == 0:
        yield Copy()  # its first supervisord had not started
    for _, states in host.states[max(0, first - 1) :]:
        if key not in states:
            yield Copy()
        else:
            info, health = states[key]
            yield Copy(info.state, info.expected, info.event_ns > 0, health)
