"""The complete input of the checker: what was configured, requested, injected and executed.

The simulator and the chaos runs both fill in a `History`. All times are seconds on one true clock,
whatever the clocks of the hosts show. An event that has not happened has the time `NEVER`.
Programs are named by namespec (`application:name`).
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from supvisors.domain.model import FAILED_HEALTH, HealthState
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    StartingStrategy,
)

NEVER: Final = math.inf


def application_of(program: str) -> str:
    """Return the application part of a namespec."""
    return program.partition(":")[0]


@dataclass(frozen=True, kw_only=True)
class Deadlines:
    """The stated times within which the cluster must act.

    Attributes:
        message_s: for a message between two hosts to arrive and be acted on, without faults.
        recovery_s: from the end of a fault until all hosts follow one master and are up to date.
        stop_s: from the return of contact until a stopped program or a duplicate has ended.
        settle_s: from the last fault or command until everything runs that should.
        stop_timeout_s: after which the next stop sequence proceeds without a slow program.
        sick_host_s: how much longer a service may be down for each host on which it cannot work.
    """

    message_s: float = 1.0
    recovery_s: float = 25.0
    stop_s: float = 45.0
    settle_s: float = 150.0
    stop_timeout_s: float = 10.0
    sick_host_s: float = 120.0


@dataclass(frozen=True)
class Section:
    """The `[program:x]` section that defines a process.

    Attributes:
        is_one_shot: its options are those of a command that runs once, and it has no check.
        is_exit_final: it also has `autorestart = false`, so that no failure of its own repeats it.
        stop_wait_s: its `stopwaitsecs`, which matters only above `Deadlines.stop_timeout_s`.
    """

    name: str
    is_one_shot: bool = False
    is_exit_final: bool = False
    stop_wait_s: float = 0.0


@dataclass(frozen=True, kw_only=True)
class Configuration:
    """The first rules file, and the options that apply to the whole history.

    Attributes:
        directors: the hosts that vote at first; empty if all do.
        core: the directors of a mesh that vote; empty if all directors do.
        quorum: the option of that name; None for its default.
        programs: the rule of each managed program. All other programs are unmanaged.
        conciliation: the option `conciliation_strategy`; None if it is not set.
        nodes: the node of each host that shares one with others.
        starting: the option `starting_strategy`.
        labels: the labels of each host that has some.
        indexes: `process_num` minus `numprocs_start`, for the programs whose name uses the former.
        has_patterns: the rules match the applications by pattern instead of naming them.
        sections: by namespec. A process without an entry is a server with a section of its own.
    """

    hosts: tuple[str, ...]
    programs: Mapping[str, ProcessRule]
    applications: Mapping[str, ApplicationRule]
    directors: tuple[str, ...] = ()
    core: tuple[str, ...] = ()
    quorum: int | None = None
    conciliation: ConciliationStrategy | None = None
    deadlines: Deadlines = Deadlines()
    nodes: Mapping[str, str] = field(default_factory=dict)
    starting: StartingStrategy = StartingStrategy.CONFIG
    labels: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    indexes: Mapping[str, int] = field(default_factory=dict)
    has_patterns: bool = False
    sections: Mapping[str, Section] = field(default_factory=dict)

    def section(self, program: str) -> Section:
        return self.sections.get(program) or Section(program)

    def stop_timeout_s(self, program: str) -> float:
        """Return for how long other programs wait for a program that is stopping."""
        return max(self.deadlines.stop_timeout_s, self.section(program).stop_wait_s)

    @property
    def voters(self) -> tuple[str, ...]:
        return self.core or self.directors or self.hosts

    @property
    def allows_two_masters(self) -> bool:
        """Whether the quorum is below a majority."""
        return 2 * self.quorum_of(self.voters) <= len(self.voters)

    def quorum_of(self, voters: tuple[str, ...]) -> int:
        """Return how many of some voters can elect a master."""
        return self.quorum or len(voters) // 2 + 1


class Action(Enum):
    """The commands of Supvisors that can start or stop programs.

    `supervisorctl start` and `stop` are not listed, because they appear in `Run`.
    """

    START = auto()
    START_HERE = auto()
    STOP = auto()
    RESTART = auto()
    ROLLING_RESTART = auto()
    ENABLE = auto()
    DISABLE = auto()
    SCALE = auto()
    START_APPLICATION = auto()
    STOP_APPLICATION = auto()
    RESTART_APPLICATION = auto()
    DRAIN = auto()
    UNDRAIN = auto()
    CONCILIATE = auto()
    #: `cluster restart` or `cluster shutdown`.
    END_CLUSTER = auto()


class Result(Enum):
    """The response that the operator received for a command."""

    PENDING = auto()
    SUCCEEDED = auto()
    #: Any error. The command may have been executed in part or in full.
    FAILED = auto()
    #: The connection was lost before a response arrived.
    DISCONNECTED = auto()


@dataclass(kw_only=True, eq=False)
class Command:
    """A command of an operator.

    Attributes:
        host: where it was issued.
        targets: namespecs, one application or one host, depending on `action`.
        is_for_all: it is `start --all` or `stop --all`, and `targets` has several applications.
        is_move: the RESTART stands for `move`, which may wait, as for the end of a trial.
        waits: a success means that the work is finished, not only that it was accepted.
        at_a_time: the limit of a rolling restart.
        count: for SCALE, how many of `targets`, which are in index order, may run.
        strategy: the argument of CONCILIATE.
        starting: the starting strategy that a start or restart names, if any.
        had_master: the agent that accepted it showed a master. Without one, the stop of an
            application does not follow the stop sequence (docs/behaviour.md).
    """

    action: Action
    host: str
    issued_s: float
    targets: tuple[str, ...] = ()
    is_for_all: bool = False
    is_move: bool = False
    waits: bool = False
    at_a_time: int = 1
    count: int = 0
    strategy: ConciliationStrategy | None = None
    starting: StartingStrategy | None = None
    had_master: bool = True
    result: Result = Result.PENDING
    answered_s: float = NEVER

    def __str__(self) -> str:
        name = " ".join([self.action.name.lower(), *self.targets])
        return f"'{name}' ({self.host}, {self.issued_s:.2f} s, {self.result.name.lower()})"


class FaultKind(Enum):
    """The effect of a fault, regardless of how it was injected."""

    #: The hosts may look dead while their programs run: a network fault, a freeze, an outage of
    #: NATS, or the death of both supervisord and its agent.
    UNREACHABLE = auto()
    #: The hosts may be fenced, by an operator or by `auto_fence`, until the fences are lifted.
    FENCED = auto()
    #: The agent does not run, or its supervisord is reloading or shutting down.
    AGENT_DOWN = auto()
    #: Supervisord was killed, and its programs and its agent continue without it.
    ORPHANED = auto()
    #: Nothing runs on the host, after a power cut or an orderly shutdown. This includes the time
    #: before its first boot. A host that stays off has a fault that ends late, or never.
    HOST_DOWN = auto()
    #: An application may be paused. This affects no host.
    PAUSED = auto()


@dataclass(eq=False)
class Fault:
    """An injected fault. For a partition, `hosts` contains the hosts of both sides."""

    kind: FaultKind
    hosts: tuple[str, ...]
    start_s: float
    end_s: float = NEVER


@dataclass(eq=False)
class Pause:
    """An operator has run `pause` for an application at a host.

    Attributes:
        period: from that command until a `resume` succeeded. It is also in `History.faults`.
        confirmed_s: when `pause` succeeded.
        resuming_s: when the operator first tried `resume`.
    """

    application: str
    host: str
    period: Fault
    confirmed_s: float = NEVER
    resuming_s: float = NEVER


@dataclass(eq=False)
class Breakdown:
    """A period in which a program cannot work on some hosts, whatever its state in Supervisor.

    The program fails to start, crashes soon after each start, or fails its checks. With one host,
    this is a fault such as a full disk. With all hosts, it is an outage of something that the
    program needs, or a mistyped command. Outside these periods the checker expects that a program
    works once it is started.
    """

    program: str
    hosts: tuple[str, ...]
    start_s: float
    end_s: float = NEVER


@dataclass(frozen=True)
class RulesChange:
    """An operator ran `rules apply` at `at_s`, and the command succeeded.

    Attributes:
        programs: the new rules of the programs that changed. Only `running_failure_strategy` may
            differ from `Configuration.programs`, and neither value may be SHUTDOWN or RESTART.
    """

    at_s: float
    programs: Mapping[str, ProcessRule]


class Origin(Enum):
    """The party that asked supervisord to start a run."""

    AGENT = auto()
    SUPERVISORCTL = auto()
    AUTOSTART = auto()
    #: A deployment had stopped the program, and its host has waited in vain for a master.
    UPDATE = auto()


class Ending(Enum):
    """Why a run ends."""

    COMPLETED = auto()
    #: Also an expected exit of a program that is meant to keep running, and a run that its host
    #: ends after repeated failures.
    CRASHED = auto()
    #: It exited, and its host left `autorestart` to the master because of `requires`.
    RESTART_DUE = auto()
    START_FAILED = auto()
    STOPPED_BY_AGENT = auto()
    STOPPED_BY_SUPERVISORCTL = auto()
    #: Stopped by `supervisorctl update`, which has not removed the group, and may never do so.
    UNFINISHED_UPDATE = auto()
    #: Stopped by a finished update, or by a reload.
    UPDATED = auto()
    #: Stopped by an orderly shutdown, or exited by itself during one.
    SHUT_DOWN = auto()
    POWER_LOST = auto()
    #: Stopped by its own host because of `self_fence`.
    FENCED = auto()


@dataclass
class Interval:
    """A period, such as a part of a run."""

    start_s: float
    end_s: float = NEVER


@dataclass(eq=False)
class Run:
    """One execution of a program on one host.

    Supervisor's start retries and `autorestart` continue the same run, and so do a health restart
    and the adoption of an orphaned process by the next supervisord.

    Attributes:
        running_s: when it first reached RUNNING.
        stopping_s: when supervisord began to stop it.
        ending: set from `stopping_s` or `end_s` on, whichever comes first.
        passed_s: when it was first RUNNING and had passed its readiness check, if it has one.
        late_s: when it first missed the deadline of that check, or failed its liveness check,
            before `passed_s`.
        lapses: when it was not ready any more, because it was unhealthy or was spawned again.
            They are recorded only for programs with a check.
        health_restarts: each from the stop of an unhealthy process until the next spawn, if any.
        respawns_s: when supervisord spawned each process after the first.
        crashes_s: when a process exited unexpectedly, even if `autorestart` was to follow.
    """

    program: str
    host: str
    origin: Origin
    start_s: float
    running_s: float = NEVER
    stopping_s: float = NEVER
    end_s: float = NEVER
    ending: Ending | None = None
    #: `supervisorctl update` has stopped it, and has then removed its group.
    was_stopped_for_removal: bool = False
    passed_s: float = NEVER
    late_s: float = NEVER
    lapses: list[Interval] = field(default_factory=list)
    health_restarts: list[Interval] = field(default_factory=list)
    respawns_s: list[float] = field(default_factory=list)
    crashes_s: list[float] = field(default_factory=list)

    @property
    def has_failed(self) -> bool:
        return self.ending in (Ending.CRASHED, Ending.START_FAILED)

    @property
    def was_stopped_unhealthy(self) -> bool:
        """Whether its last process was stopped because it failed its liveness check."""
        return bool(self.health_restarts) and self.health_restarts[-1].end_s == NEVER

    def is_alive(self, at_s: float) -> bool:
        return self.start_s <= at_s < self.end_s

    def __str__(self) -> str:
        return f"{self.program} (started on {self.host} at {self.start_s:.2f} s)"


@dataclass(eq=False)
class Installation:
    """The period in which a running supervisord had a program in its configuration.

    Attributes:
        ending: UPDATED after an update, a reload or the removal of the group; otherwise how
            supervisord ended.
    """

    program: str
    host: str
    start_s: float
    end_s: float = NEVER
    ending: Ending | None = None


@dataclass(frozen=True)
class HostLoss:
    """A master declared a host lost."""

    host: str
    at_s: float


@dataclass(frozen=True)
class Release:
    """A version of the deployed group, which an operator has copied to the hosts' files.

    Attributes:
        number: counts the releases. The hosts begin with 1.
        programs: those that it changes.
        bad_program: one of them that works on no host with this release, or ''.
        rules: identifies its rule options.
    """

    number: int
    copied_s: float
    programs: tuple[str, ...] = ()
    bad_program: str = ""
    rules: str = ""


@dataclass(eq=False)
class Load:
    """A supervisord has loaded a release of the deployed group.

    Attributes:
        is_by_deployment: False for a boot, a reload or `supervisorctl update`.
        confirmed_s: when the host told a master that the release had passed its trial.
    """

    host: str
    release: int
    at_s: float
    is_by_deployment: bool
    confirmed_s: float = NEVER


@dataclass(kw_only=True, eq=False)
class Deployment:
    """A `cluster update`, as its operator sees it.

    Attributes:
        hosts: those on which it has something to change.
        skipped: those that it has gone on without.
        state, reason: as they are shown to the operator. They appear in messages only.
    """

    number: int
    release: Release
    hosts: tuple[str, ...]
    healthy_time_s: float
    began_s: float
    ended_s: float = NEVER
    has_succeeded: bool = False
    state: str = "running"
    skipped: tuple[str, ...] = ()
    is_cancelled: bool = False
    reason: str = ""

    def __str__(self) -> str:
        result = f"{self.state}: {self.reason}" if self.reason else self.state
        return f"update {self.number} to release {self.release.number} ({result})"


@dataclass(frozen=True)
class HostState:
    """What the deployments have left on a host that is up, at the end of the history.

    Attributes:
        rules: the `Release.rules` that it has stored.
        is_pinned: its supervisord reports that an update is under way for a program.
        is_reported: a warning about an outdated host or a failed update names it.
        files: the release in its files.
    """

    rules: str
    is_pinned: bool
    is_reported: bool
    files: int


@dataclass
class History:
    """Everything that the checker may know. Each list is in chronological order.

    Attributes:
        clock_offsets: every setting of any host's wall clock, as (when, seconds ahead).
        director_changes: the directors after each promotion or demotion, as (when, names).
        storms: the periods from the first of some overlapping faults until the cluster has settled.
    """

    configuration: Configuration
    commands: list[Command] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    clock_offsets: list[tuple[float, float]] = field(default_factory=list)
    losses: list[HostLoss] = field(default_factory=list)
    runs: list[Run] = field(default_factory=list)
    installations: list[Installation] = field(default_factory=list)
    director_changes: list[tuple[float, tuple[str, ...]]] = field(default_factory=list)
    breakdowns: list[Breakdown] = field(default_factory=list)
    rules_changes: list[RulesChange] = field(default_factory=list)
    releases: list[Release] = field(default_factory=list)
    loads: list[Load] = field(default_factory=list)
    deployments: list[Deployment] = field(default_factory=list)
    host_states: dict[str, HostState] = field(default_factory=dict)
    pauses: list[Pause] = field(default_factory=list)
    storms: list[Interval] = field(default_factory=list)

    def slow_stops(self, at_s: float) -> list[Run]:
        """Return the runs with a long `stopwaitsecs` that have begun to stop by a time."""
        usual_s = self.configuration.deadlines.stop_timeout_s
        slow = {n for n, each in self.configuration.sections.items() if each.stop_wait_s > usual_s}
        return [run for run in self.runs if run.program in slow and run.stopping_s <= at_s]

    def voters_at(self, at_s: float) -> tuple[str, ...]:
        """Return the hosts that could become master at a time."""
        return self.configuration.core or self.directors_at(at_s)

    def directors_at(self, at_s: float) -> tuple[str, ...]:
        """Return the hosts that could write the desired state themselves at a time."""
        configuration = self.configuration
        earlier = [names for changed_s, names in self.director_changes if changed_s <= at_s]
        return earlier[-1] if earlier else configuration.directors or configuration.hosts


class SupervisordRecorder:
    """Records the runs and installations of one host, over all its supervisords."""

    def __init__(self, history: History, host: str) -> None:
        self._history = history
        self._host = host
        self._latest: dict[str, Run] = {}
        self._installed: dict[str, Installation] = {}
        self._is_shutting_down = False

    def started(self, at_s: float, program: str, origin: Origin) -> None:
        """Record a new run, unless the previous one has not ended."""
        if run := self._alive(program):
            run.respawns_s.append(at_s)
        else:
            self._latest[program] = Run(program, self._host, origin, at_s)
            self._history.runs.append(self._latest[program])

    def running(self, at_s: float, program: str) -> None:
        """Record that a process has reached RUNNING."""
        if run := self._alive(program):
            run.running_s = min(run.running_s, at_s)

    def checked(self, at_s: float, program: str, health: HealthState) -> None:
        """Record the current health of a program that has a check."""
        run = self._alive(program)
        if run is None:
            return
        is_lapsed = bool(run.lapses) and run.lapses[-1].end_s == NEVER
        if health is HealthState.READY:
            run.passed_s = min(run.passed_s, at_s)
            if is_lapsed:
                run.lapses[-1].end_s = at_s
        elif run.passed_s < NEVER and not is_lapsed:
            run.lapses.append(Interval(at_s))
        elif run.passed_s == NEVER and health in FAILED_HEALTH:
            run.late_s = min(run.late_s, at_s)

    def crashed(self, at_s: float, program: str) -> None:
        """Record an unexpected exit, which need not end the run."""
        if run := self._alive(program):
            run.crashes_s.append(at_s)

    def stopped_unhealthy(self, at_s: float, program: str) -> None:
        """Record that supervisord has begun to stop a process because it is unhealthy."""
        if run := self._alive(program):
            run.health_restarts.append(Interval(at_s))

    def respawned_unhealthy(self, at_s: float, program: str) -> None:
        """Record the spawn that completes a health restart."""
        self._latest[program].health_restarts[-1].end_s = at_s

    def stopping(self, at_s: float, program: str, ending: Ending) -> None:
        """Record that supervisord has begun to stop a process."""
        run = self._alive(program)
        if run is not None and run.ending is None:
            run.stopping_s = at_s
            run.ending = ending

    def ended(self, at_s: float, program: str, ending: Ending = Ending.CRASHED) -> None:
        """Record the end of a run that supervisord will not restart by itself.

        Pass COMPLETED for an expected exit, and CRASHED for any other. The recorded ending also
        depends on the circumstances, and `ending` is ignored if the run was being stopped.
        """
        if run := self._alive(program):
            run.end_s = at_s
            run.ending = run.ending or self._in_context(run, ending)

    def shutting_down(self) -> None:
        """Record that an orderly shutdown has begun, in which programs may exit by themselves.

        If the programs receive SIGTERM together with supervisord, call this before their exits.
        """
        self._is_shutting_down = True

    def booted(self) -> None:
        """Record the start of a supervisord. The last one may have been killed in a shutdown."""
        self._is_shutting_down = False

    def _in_context(self, run: Run, ending: Ending) -> Ending:
        if ending not in (Ending.COMPLETED, Ending.CRASHED):
            return ending
        rule = self._history.configuration.programs.get(run.program, ProcessRule())
        if self._is_shutting_down and (ending is Ending.CRASHED or rule.start_sequence > 0):
            return Ending.SHUT_DOWN
        is_one_shot = self._history.configuration.section(run.program).is_one_shot
        if ending is Ending.COMPLETED and (is_one_shot or not rule.keeps_running):
            return ending
        return Ending.START_FAILED if run.running_s == NEVER else Ending.CRASHED

    def installed(self, at_s: float, programs: Iterable[str]) -> None:
        """Record that supervisord has loaded programs; those that it already has are ignored."""
        for program in programs:
            if program not in self._installed:
                self._installed[program] = Installation(program, self._host, at_s)
                self._history.installations.append(self._installed[program])

    def removed(self, at_s: float, programs: Iterable[str], stopped: Collection[str] = ()) -> None:
        """Record that an update or a reload has removed programs.

        Args:
            stopped: the programs that this update stopped.
        """
        for program in programs:
            self.ended(at_s, program, Ending.UPDATED)
            run = self._latest.get(program)
            if run and program in stopped and run.ending is Ending.UNFINISHED_UPDATE:
                run.was_stopped_for_removal = True
                run.ending = Ending.UPDATED
            installation = self._installed.pop(program)
            installation.end_s = at_s
            installation.ending = Ending.UPDATED

    def exited(self, at_s: float, ending: Ending) -> None:
        """Record that supervisord has ended, together with all its programs."""
        for program, installation in self._installed.items():
            self.ended(at_s, program, ending)
            installation.end_s = at_s
            installation.ending = ending
        self._installed.clear()
        self._is_shutting_down = False

    def _alive(self, program: str) -> Run | None:
        run = self._latest.get(program)
        return run if run is not None and run.end_s == NEVER else None
