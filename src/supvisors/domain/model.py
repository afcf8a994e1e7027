"""The basic types that describe hosts, applications, processes and rules.

State codes are part of the protocol: new ones may be added, but existing ones never change.
"Semantics" refers to docs/internals/semantics.md; see its section 1 for the codes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum, StrEnum
from typing import Final

from supvisors.domain.immutable import immutable
from supvisors.domain.runs import BY_NOTHING, LoadedRules, ProcessCause, ProgramKind, StartMode

# The plugin needs these types and cannot import this module. Clients import all states from here.
from supvisors.domain.runs import CauseCode as CauseCode
from supvisors.domain.runs import HealthState as HealthState


class SupvisorsState(IntEnum):
    """State of the whole cluster, as published in the `supvisors` status."""

    INITIALIZATION = 0
    DEPLOYMENT = 1
    OPERATION = 2
    CONCILIATION = 3
    RESTARTING = 4
    SHUTTING_DOWN = 5
    SHUTDOWN = 6


class AddressState(IntEnum):
    """State of one address, as the `address` status publishes it."""

    UNKNOWN = 0
    CHECKING = 1
    RUNNING = 2
    SILENT = 3
    ISOLATING = 4
    ISOLATED = 5


class ApplicationState(IntEnum):
    """State of one application, as the `application` status publishes it."""

    STOPPED = 0
    STARTING = 1
    RUNNING = 2
    STOPPING = 3


class HealthLevel(StrEnum):
    """The health status of the cluster or of an application, from the best to the worst."""

    HEALTHY = "Healthy"
    PROGRESSING = "Progressing"
    DEGRADED = "Degraded"
    DOWN = "Down"


class AlarmState(IntEnum):
    """The `HealthLevel` of an application in an `alarm` message. Progressing is not published."""

    HEALTHY = 0
    DEGRADED = 1
    DOWN = 2


class ProcessState(IntEnum):
    """State of one process: Supervisor's own names and codes."""

    STOPPED = 0
    STARTING = 10
    RUNNING = 20
    BACKOFF = 30
    STOPPING = 40
    EXITED = 100
    FATAL = 200
    UNKNOWN = 1000


#: States in which a process counts as present on its host (semantics, section 5).
PRESENT_STATES: Final = frozenset(
    {
        ProcessState.STARTING,
        ProcessState.RUNNING,
        ProcessState.BACKOFF,
        ProcessState.STOPPING,
    }
)

#: States in which the `event` message carries a pid (specification, "Process event").
PID_STATES: Final = frozenset({ProcessState.RUNNING, ProcessState.STOPPING})

#: The health states that count as a failure of the application, and that operators are warned of.
FAILED_HEALTH: Final = frozenset({HealthState.LATE, HealthState.UNHEALTHY})

#: The Supervisor group of the agent's own program.
AGENT_GROUP: Final = "supvisors"

#: Maximum length of a process's cause, reason or error, in characters. Longer texts are truncated.
TEXT_LENGTH_MAX: Final = 1_000
#: The event number that a supervisord leaves out if the last events of its predecessor may be lost.
#: See `supervision/event_marker.py`.
SKIPPED_EVENT: Final = 1

#: Maximum number of digits of a process index. A longer numeric suffix is not treated as an index.
INDEX_DIGITS_MAX: Final = 9
#: The index of an application whose name has none. `#` and `@` select no host for it.
NO_INDEX: Final = -1


def namespec(group: str, name: str) -> str:
    """Return the cluster-wide name of a process, `group:name`."""
    return f"{group}:{name}"


def filter_names(process: str) -> frozenset[str]:
    """Return the names by which a filter of events can select the process with this namespec.

    A name without a colon selects a group, and also the processes of that name in any group.
    """
    group, _, name = process.partition(":")
    return frozenset((process, namespec(group, "*"), group, name))


def application_of(name: str) -> str:
    """Return the application of a namespec, which is the part before its colon."""
    return name.partition(":")[0]


def process_index(name: str, number: int | None = None) -> int:
    """Return the index of a process, which `#` and `@` use to select its host.

    Args:
        number: `process_num` minus `numprocs_start`, or None if the name of the process does not
            use `process_num`. The index is then the number at the end of the name, or 0.
    """
    if number is not None:
        return number
    digits = name[len(name.rstrip("0123456789")) :]
    return int(digits) if 0 < len(digits) <= INDEX_DIGITS_MAX else 0


def application_index(name: str) -> int:
    """Return N - 1 for a name that ends in `_N` or `-N` with N >= 1, and otherwise `NO_INDEX`."""
    has_separator = name.rstrip("0123456789").endswith(("_", "-"))
    return process_index(name) - 1 if has_separator else NO_INDEX


# --- Process reports from Supervisor -------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ExitFacts:
    """How the last run of a process ended.

    Attributes:
        code: the exit code; None if the process was killed by a signal or was never spawned.
        signal: the signal that killed it; None if it exited by itself.
        run_time_ms: the time from its spawn to its exit.
        spawn_error: Supervisor's message if it could not be spawned or exited too quickly, a
            message from Supvisors if its exit status is unknown, and otherwise ''.
    """

    code: int | None = None
    signal: int | None = None
    run_time_ms: int | None = None
    spawn_error: str = ""


_NO_EXIT: Final = ExitFacts()


@dataclass(frozen=True, slots=True)
class ProcessFacts:
    """The process details that dialect 2 sends in addition to the body (wire/README.md, "Meta").

    Attributes:
        exit_code, signal, run_time_ms, spawn_error: describe its last run, as in `ExitFacts`.
        restarts: the number of automatic restarts.
        reason: a human-readable reason for its state, or ''.
        cause: the value of a `CauseCode` for its state. Later versions may send other values.
        previous_address: if it was started in place of a copy on another host, that host; else ''.
    """

    exit_code: int | None = None
    signal: int | None = None
    run_time_ms: int | None = None
    spawn_error: str = ""
    restarts: int = 0
    reason: str = ""
    cause: str = ""
    previous_address: str = ""

    @classmethod
    def of(cls, last_exit: ExitFacts | None, restarts: int, cause: ProcessCause) -> ProcessFacts:
        """Build the facts of a process. `last_exit` is None if the process has never exited."""
        ended = last_exit or _NO_EXIT
        return cls(
            ended.code,
            ended.signal,
            ended.run_time_ms,
            ended.spawn_error,
            restarts,
            cause.text,
            str(cause.code),
            cause.previous_address,
        )

    @property
    def exit(self) -> ExitFacts | None:
        """How the last run ended, or None if the process has never exited."""
        last_exit = ExitFacts(self.exit_code, self.signal, self.run_time_ms, self.spawn_error)
        return last_exit if last_exit != _NO_EXIT else None


@dataclass(frozen=True, slots=True)
class Timing:
    """The timing options of a program in the Supervisor configuration.

    Attributes:
        startsecs: how many seconds it must run to count as started.
        startretries: how often Supervisor retries a failed start.
        stopwaitsecs: how many seconds Supervisor waits during a stop before it sends SIGKILL.
        priority: Supervisor starts programs with a lower value earlier, and stops them later.
    """

    startsecs: int = 1
    startretries: int = 3
    stopwaitsecs: int = 10
    priority: int = 999


DEFAULT_TIMING: Final = Timing()
_ENDED_STATES: Final = frozenset({ProcessState.EXITED, ProcessState.BACKOFF, ProcessState.FATAL})


@immutable
class ProcessInfo:
    """A supervisord's report on the current state of one of its processes.

    Attributes:
        group: the name of the application.
        name: the name of the process within the application.
        expected: False only if it is EXITED with an unexpected exit code.
        pid: the process ID, or 0 if there is none.
        event_ns: the POSIX time of its last event, or 0 if there has been none.
        exit: how its last run ended; None if it has not exited since supervisord started.
        why: the cause of its last start or stop. An exit does not change it; see `cause`.
        restarts: the number of automatic restarts since it was last started in another way.
        again: it is EXITED, and Supervisor is about to restart it automatically.
        timing: its configured timing options.
        index: `process_num` minus `numprocs_start`, or None if its name does not use `process_num`.
        program: the name in its `[program:x]` section, or '' if that is not known.
        has_log: some of its output goes to a file, so `supvisors tail` can show it.
        start_mode: how its section lets it start, or None if that is not known.
        digest: identifies the loaded definition of its group, or is '' if that is not known. It
            could confirm the guess of a password, so no message or query shows it.
        floating_ip: the floating address that it holds while it runs, or ''.
        rules: None if only the cluster's rules apply, as for an application with XML rules.
        can_suspend: a signal from its supervisord would halt its work, unlike that of `docker run`.
    """

    group: str
    name: str
    state: ProcessState
    expected: bool = True
    pid: int = 0
    event_ns: int = 0
    exit: ExitFacts | None = None
    why: ProcessCause = BY_NOTHING
    restarts: int = 0
    again: bool = False
    timing: Timing = DEFAULT_TIMING
    index: int | None = None
    program: str = ""
    has_log: bool = True
    kind: ProgramKind = ProgramKind.SERVER
    start_mode: StartMode | None = None
    digest: str = field(default="", repr=False)
    floating_ip: str = ""
    rules: LoadedRules | None = None
    can_suspend: bool = True

    @property
    def namespec(self) -> str:
        return namespec(self.group, self.name)

    def cause(self, rule: ProcessRule) -> ProcessCause:
        """Return the cause of its state: its own exit, or else its last start or stop."""
        if self.state not in _ENDED_STATES:
            return self.why
        is_start = self.state is not ProcessState.EXITED
        ended = self.exit or _NO_EXIT
        if ended.signal is not None:
            text = f"it was killed by signal {ended.signal}"
        elif ended.code is not None:
            text = f"it exited {'too quickly, ' if is_start else ''}with exit code {ended.code}"
        else:
            text = ended.spawn_error or ("it was not spawned" if is_start else "it exited")
        if is_start:
            return ProcessCause(CauseCode.CRASH, f"failed to start: {text}")
        # A worker with `autorestart = true` may exit after a number of jobs, unlike a server.
        is_recycled = self.again and rule.readiness is None
        may_exit = is_recycled or not rule.keeps_running or rule.is_one_shot(self.kind)
        has_completed = self.expected and may_exit
        return ProcessCause(CauseCode.COMPLETED if has_completed else CauseCode.CRASH, text)


@dataclass(frozen=True, slots=True)
class Transition:
    """One state change of a process on one host.

    Attributes:
        at_ns: the POSIX time of the change, on that host's clock.
        before: the previous state, or None if it is unknown.
        why, details: a human-readable cause, and `ProcessCause.details`.
    """

    at_ns: int
    address: str
    before: ProcessState | None
    after: ProcessState
    why: str
    details: str = ""


# --- Rules ---------------------------------------------------------------------------------


class StartingStrategy(StrEnum):
    """How an address is chosen for a start (semantics, section 7).

    The code of a strategy is its position in this class, counted from 0.
    """

    CONFIG = "CONFIG"
    LESS_LOADED = "LESS_LOADED"
    MOST_LOADED = "MOST_LOADED"
    #: The address where the operator gave the command.
    LOCAL = "LOCAL"
    #: A node is the set of addresses with the same host string.
    LESS_LOADED_NODE = "LESS_LOADED_NODE"
    MOST_LOADED_NODE = "MOST_LOADED_NODE"


class StartingFailureStrategy(StrEnum):
    """The reaction to a required process that fails in a start (semantics, section 7)."""

    ABORT = "ABORT"
    STOP = "STOP"
    CONTINUE = "CONTINUE"


class RunningFailureStrategy(StrEnum):
    """The reaction to a process that crashed or whose host is lost (semantics, section 7)."""

    CONTINUE = "CONTINUE"
    RESTART_PROCESS = "RESTART_PROCESS"
    STOP_APPLICATION = "STOP_APPLICATION"
    RESTART_APPLICATION = "RESTART_APPLICATION"
    #: A crash shuts down or restarts the whole cluster. The loss of a host does not.
    SHUTDOWN = "SHUTDOWN"
    RESTART = "RESTART"


class ConciliationStrategy(StrEnum):
    """The reaction to a process that runs on too many hosts (semantics, section 8).

    The code of a strategy is its position in this class, counted from 0 as in classic Supvisors.
    """

    SENICIDE = "SENICIDE"
    INFANTICIDE = "INFANTICIDE"
    USER = "USER"
    STOP = "STOP"
    RESTART = "RESTART"
    RUNNING_FAILURE = "RUNNING_FAILURE"


#: The most directors of a star or a NATS cluster. Each one receives the heartbeats of all members.
DIRECTORS_MAX: Final = 7


class Topology(StrEnum):
    """How the agents of a cluster are connected, as set by the option `cluster`."""

    #: Every agent connects to every other agent.
    MESH = "mesh"
    #: Directors connect to all agents, and members only to the directors.
    STAR = "star"
    #: NATS mode: the roles are those of a star, but each agent connects only to a NATS server.
    NATS = "nats"


class ExtraArgs(StrEnum):
    """The hosts that may add arguments to the command line of a program."""

    #: Any caller that may start the program.
    ALL = "all"
    #: Operators on the host where it runs.
    LOCAL = "local"
    NONE = "none"


#: The `addresses` of a rule, with aliases expanded and without duplicates. It is `ALL_ADDRESSES`,
#: or a list of host names and labels (`@NAME`) that can begin with one of the `SELECTORS`.
Addresses = tuple[str, ...]
ALL_ADDRESSES: Final[Addresses] = ("*",)
#: Both select one host by an index, from the rest of the list or else from all hosts. Past the end
#: of the list, `#` begins again with the first host, and `@` selects none.
WRAPPING_SELECTOR: Final = "#"
SELECTORS: Final = (WRAPPING_SELECTOR, "@")
LABEL_PREFIX: Final = "@"
#: The limits for the labels of one host, which are part of each of its heartbeats.
LABELS_MAX: Final = 32
LABEL_LENGTH_MAX: Final = 64


def is_label(entry: str) -> bool:
    """Return whether an entry of `Addresses` is a label."""
    return entry.startswith(LABEL_PREFIX) and entry not in SELECTORS


class Distribution(StrEnum):
    """Over how many hosts the processes of an application may be spread."""

    ALL_INSTANCES = "ALL_INSTANCES"
    #: All processes run on one address.
    SINGLE_INSTANCE = "SINGLE_INSTANCE"
    #: All processes run on one node, which is the set of addresses with the same host string.
    SINGLE_NODE = "SINGLE_NODE"


class Failover(StrEnum):
    """Where the processes of a highly available application run."""

    TOGETHER = "together"
    SPREAD = "spread"


#: The default time that a program with a readiness or liveness check has for its start.
START_ALLOWANCE_S: Final = 60
#: The default of `move_after` under `failover`.
MOVE_AFTER_S: Final = 300
#: Exceeds every value in a stop order. Unlike infinity, it is valid in JSON.
_ORDER_MAX: Final = 2**62


class CheckKind(StrEnum):
    """The type of a health check. Each value is the name of an attribute in the rules file."""

    TCP = "tcp"
    HTTP = "http"
    EXEC = "exec"
    LOG = "log"
    NOTIFY = "notify"
    WATCHDOG = "watchdog"


@dataclass(frozen=True, slots=True)
class Check:
    """A readiness or liveness check of a process.

    Attributes:
        target: `HOST:PORT` for TCP, the URL for HTTP, the name of a `[supvisors_check:NAME]`
            section for EXEC, the text for LOG, and otherwise ''. For TCP and HTTP it can contain
            `%(process_num)d` and `%(host)s`, and is a valid format string for the `%` operator.
        period_s: the time from the end of one attempt to the next. For WATCHDOG, the interval at
            which the process must send `WATCHDOG=1`.
        timeout_s: an attempt fails after this time.
        within_s: for readiness, the time from the spawn until the process is LATE. For liveness,
            the start allowance, or 0 if the rule does not set one.
        failures: for liveness, the number of consecutive failed attempts that make it fail.
        headers: for HTTP, the names and values of request headers. Never publish the values.
    """

    kind: CheckKind
    target: str = ""
    period_s: int = 1
    timeout_s: int = 5
    within_s: int = START_ALLOWANCE_S
    failures: int = 3
    headers: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class ApplicationRule:
    """The rule of an application. The defaults apply to an application without a rule.

    Attributes:
        start_sequence: its position in the automatic start order; 0 or less for no automatic start.
        stop_sequence: its position in the stop order; None to use `start_sequence`.
        starting_strategy: how hosts are chosen; None to use the option of the same name.
        starting_failure_strategy, running_failure_strategy, self_fence, restart_limit: the defaults
            for its processes.
        distribution: unless it is ALL_INSTANCES, the application is *colocated*. The parser then
            copies the application's `addresses` into the rule of each of its processes.
        operational_status: a formula that defines when the application is operational, or ''.
        addresses: the hosts on which a colocated application may run.
        requires: the entries that the parser has added to the rule of each of its processes.
        failover: the parser has applied its defaults to this rule and to those of the processes.
        move_after: for how many seconds a program must keep failing on a host before it leaves it;
            None for never.
    """

    start_sequence: int = 0
    stop_sequence: int | None = None
    starting_strategy: StartingStrategy | None = None
    starting_failure_strategy: StartingFailureStrategy = StartingFailureStrategy.ABORT
    running_failure_strategy: RunningFailureStrategy = RunningFailureStrategy.CONTINUE
    self_fence: int = 0
    distribution: Distribution = Distribution.ALL_INSTANCES
    operational_status: str = ""
    addresses: Addresses = ALL_ADDRESSES
    requires: tuple[str, ...] = ()
    restart_limit: int | None = None
    failover: Failover | None = None
    move_after: int | None = 0

    @property
    def stop_rank(self) -> int:
        """The effective stop sequence, which defaults to the start sequence."""
        return self.start_sequence if self.stop_sequence is None else self.stop_sequence

    @property
    def is_colocated(self) -> bool:
        """Whether all its processes must run on one host or one node."""
        return self.distribution is not Distribution.ALL_INSTANCES

    @property
    def is_spread(self) -> bool:
        """Whether it has `failover`, and its processes move independently."""
        return self.failover is not None and not self.is_colocated


@dataclass(frozen=True, slots=True)
class ProcessRule:
    """The rule of a process. The defaults apply to a process without a rule.

    Attributes:
        required: a failure of this process is a major failure of its application.
        start_sequence: its position in the automatic start order; 0 or less for no automatic start.
        expected_loading: the load that it puts on its host, in percent.
        single: more than one running copy is a conflict (`instances = one`).
        addresses: the hosts on which it may run, in order of preference; see `allowed_hosts`.
        stop_sequence: its position in the stop order; None to use `start_sequence`.
        wait_exit: its start is complete only when it has exited with an expected code.
        starting_failure_strategy, running_failure_strategy: inherited from the application if
            unset.
        extra_args: the hosts that may add arguments; None to use `Settings.extra_args`.
        self_fence: for how many seconds it may run without contact to the master; 0 for no limit.
        readiness: its start is complete only when this check has passed.
        liveness: its host restarts it when this check fails.
        memory_limit_bytes: its host restarts it when it uses more resident memory; 0 for no limit.
        requires: what must be ready before the master starts it: application names, namespecs, and
            `:name` for a process of the same application. It includes the application's entries.
        address_index: if `addresses` comes from a colocated application and has `#` or `@`, the
            `application_index`. Otherwise None, and the index of the process applies.
        restart_limit: how often the master restarts it after consecutive failures; None for no
            limit.
        apart: it never starts on a node with a process of its application that has the same value.
        has_failover: its application has `failover`.
        infers_required: it has `failover` and a start sequence, and no explicit `required`.
        has_no_dependents: under `failover`, its application uses `requires`, but not for it.
        schedule: the cron expression of a scheduled job, which applies in `timezone`, or ''.
        overrides_autostart: under `failover`, it has an explicit `start_sequence` or
            `required`, or another program requires it.
        lacks_wait_exit: another program requires it, and `wait_exit` is not written.
        start_mode: what `for_sections` has applied, if that has removed its start sequence.
        move_after: that of its application.
        is_unfenced: under `failover`, it has an explicit `self_fence` of 0, or `for_commands` has
            found that it needs none.
        is_suspension_explicit: its `self_fence` is written as `suspend`.
    """

    required: bool = False
    start_sequence: int = 0
    expected_loading: int = 0
    single: bool = True
    addresses: Addresses = ALL_ADDRESSES
    stop_sequence: int | None = None
    wait_exit: bool = False
    starting_failure_strategy: StartingFailureStrategy = StartingFailureStrategy.ABORT
    running_failure_strategy: RunningFailureStrategy = RunningFailureStrategy.CONTINUE
    extra_args: ExtraArgs | None = None
    self_fence: int = 0
    readiness: Check | None = None
    liveness: Check | None = None
    memory_limit_bytes: int = 0
    requires: tuple[str, ...] = ()
    address_index: int | None = None
    restart_limit: int | None = None
    has_failover: bool = False
    apart: str = ""
    infers_required: bool = False
    has_no_dependents: bool = False
    schedule: str = ""
    timezone: str = "UTC"
    overrides_autostart: bool = False
    lacks_wait_exit: bool = False
    start_mode: StartMode = StartMode.AUTOMATIC
    move_after: int | None = 0
    is_unfenced: bool = False
    is_suspension_explicit: bool = False

    @property
    def suspends(self) -> bool:
        """Whether it has the `self_fence` `suspend`, which is the default under `failover`."""
        return self.has_failover and self.single and not (self.self_fence or self.is_unfenced)

    def for_commands(self, infos: Collection[ProcessInfo], fence_s: int | None) -> ProcessRule:
        """Return the result of `without_suspension` if no host could suspend the program.

        One host is not enough: a member knows only its own section, and would reject a start with a
        `self_fence` that it does not expect.
        """
        if not self.suspends or not infos or any(info.can_suspend for info in infos):
            return self
        return self.without_suspension(fence_s)

    def without_suspension(self, fence_s: int | None) -> ProcessRule:
        """Return the rule of a program that cannot be suspended, with its default `self_fence`.

        Args:
            fence_s: the value of `auto`, or 0 if the cluster suspends nothing either. None keeps
                the rule, in a cluster whose replacements wait for an operator's confirmation.
        """
        if not self.suspends or self.is_suspension_explicit or fence_s is None:
            return self
        if not fence_s or self.is_pinned:
            return replace(self, is_unfenced=True)
        return replace(self, self_fence=fence_s)

    @property
    def is_pinned(self) -> bool:
        """Whether `addresses` allows only one host, so that no other could replace the program."""
        is_name = self.addresses != ALL_ADDRESSES and not any(map(is_label, self.addresses))
        return self.is_by_index or (is_name and len(self.addresses) == 1)

    def for_sections(self, infos: Iterable[ProcessInfo]) -> ProcessRule:
        """Return the rule without its automatic start, if the sections of all hosts exclude that.

        One host is not enough: it may be outdated, or a standby with `autostart = false`.
        """
        modes = set()
        for info in infos:
            if info.start_mode is StartMode.AUTOMATIC:
                return self
            modes.add(info.start_mode)

        for mode in (StartMode.BY_COMMAND, StartMode.SCHEDULED):
            if mode in modes:
                return self.for_start_mode(mode)
        return self

    def for_start_mode(self, mode: StartMode) -> ProcessRule:
        """Return the rule without its automatic start, if one host's section excludes that."""
        if mode is StartMode.AUTOMATIC or self.start_sequence <= 0:
            return self
        if mode is StartMode.BY_COMMAND and (self.overrides_autostart or not self.has_failover):
            return self

        # A server that an operator has started fails over, but a job is never repeated.
        strategy = self.running_failure_strategy
        if mode is StartMode.SCHEDULED:
            strategy = RunningFailureStrategy.CONTINUE

        return replace(
            self,
            start_mode=mode,
            start_sequence=0,
            stop_sequence=self.stop_rank,
            required=False,
            infers_required=False,
            running_failure_strategy=strategy,
        )

    def for_kind(self, kind: ProgramKind) -> ProcessRule:
        """Return the rule with the default that depends on the program's Supervisor section."""
        is_required = self.infers_required and kind is ProgramKind.FLOATING_ADDRESS
        return replace(self, required=True) if is_required else self

    def is_one_shot(self, kind: ProgramKind) -> bool:
        """Return whether a program of this kind may complete, in spite of `keeps_running`."""
        is_checked = self.readiness is not None or self.liveness is not None
        return kind is ProgramKind.ONE_SHOT and self.has_failover and not is_checked

    def needs_wait_exit(self, kind: ProgramKind) -> bool:
        """Return whether it is unclear if its dependents should wait for its start or its end.

        A migration and a server with `autorestart = false` have the same Supervisor options.
        """
        return self.lacks_wait_exit and self.is_one_shot(kind) and not self.schedule

    @property
    def is_restarted(self) -> bool:
        """Whether its running failure strategy starts it again after a failure."""
        return self.running_failure_strategy in (
            RunningFailureStrategy.RESTART_PROCESS,
            RunningFailureStrategy.RESTART_APPLICATION,
        )

    @property
    def is_service(self) -> bool:
        """Whether the cluster keeps one copy working, on whichever allowed host it can."""
        return self.is_restarted and not self.wait_exit

    @property
    def start_order(self) -> float:
        """Its start sequence as a sort key. Programs without one come last."""
        return self.start_sequence if self.start_sequence > 0 else float("inf")

    @property
    def completes_once(self) -> bool:
        """Whether a completion lasts until a restart, as for an init job or a one-shot program."""
        return self.wait_exit or self.has_failover

    @property
    def keeps_running(self) -> bool:
        """Whether it is not meant to exit, so that even an expected exit code is a failure."""
        is_checked = self.readiness is not None or self.liveness is not None
        return (is_checked or self.has_failover) and self.start_sequence > 0 and not self.wait_exit

    @property
    def stop_rank(self) -> int:
        """The effective stop sequence, which defaults to the start sequence."""
        return self.start_sequence if self.stop_sequence is None else self.stop_sequence

    def stop_order(
        self, requires_depth: int, kind: ProgramKind, priority: int, stop_wait_s: int
    ) -> tuple[int, ...]:
        """Return its place in the stop order of its application. The highest value stops first.

        The last three arguments come from its Supervisor section.
        """
        if not self.has_failover:
            return self.stop_rank, requires_depth
        if kind is ProgramKind.FLOATING_ADDRESS and self.stop_sequence is None:
            return (-_ORDER_MAX,)
        depth = _ORDER_MAX if self.has_no_dependents else requires_depth
        return self.stop_rank, depth, priority, stop_wait_s

    @property
    def is_by_index(self) -> bool:
        """Whether `#` or `@` selects a single host from `addresses`."""
        return any(entry in SELECTORS for entry in self.addresses[:1])

    def lists(self, host: str, labels: Collection[str]) -> bool:
        """Return whether `addresses` includes a host with these labels, before `#` or `@` apply."""
        return (
            self._lists_all
            or host in self.addresses
            or any(LABEL_PREFIX + label in self.addresses for label in labels)
        )

    @property
    def _lists_all(self) -> bool:
        return self.addresses == ALL_ADDRESSES or (self.is_by_index and len(self.addresses) == 1)

    def allowed_hosts(
        self, index: int, hosts: Sequence[str], labelled: Mapping[str, Sequence[str]]
    ) -> tuple[str, ...]:
        """Return the hosts on which a process with this rule may run, the preferred first.

        Args:
            index: the `process_index` of the process.
            hosts: all hosts of the cluster, in roster order.
            labelled: for each label, without its `@`, the hosts that have it, in roster order.
        """
        if not self._lists_all:
            named: list[str] = []
            for entry in self.addresses:
                if is_label(entry):
                    named += labelled.get(entry[1:], ())
                elif entry in hosts:
                    named.append(entry)
            hosts = tuple(dict.fromkeys(named))
        if not self.is_by_index:
            return tuple(hosts)
        position = index if self.address_index is None else self.address_index
        if position == NO_INDEX or not hosts:
            return ()
        if self.addresses[0] == WRAPPING_SELECTOR:
            position %= len(hosts)
        return tuple(hosts[position : position + 1])


# --- Bodies of the event interface ---------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SupvisorsStatus:
    """Body of a `supvisors` message: the state of the whole cluster."""

    state: SupvisorsState


@dataclass(frozen=True, slots=True)
class AddressStatus:
    """Body of an `address` message: the status of one host.

    Attributes:
        remote_time_ms: the POSIX time of the host's last TICK, on its own clock.
        local_time_ms: the POSIX time at which that TICK was received, on the local clock.
        loading: the sum of the expected loadings of its processes, from 0 to 100.
    """

    address_name: str
    state: AddressState
    remote_time_ms: int = 0
    local_time_ms: int = 0
    loading: int = 0


@dataclass(frozen=True, slots=True)
class ApplicationStatus:
    """Body of an `application` message: the status of one application."""

    application_name: str
    state: ApplicationState
    major_failure: bool = False
    minor_failure: bool = False


@dataclass(frozen=True, slots=True)
class ProcessStatus:
    """Body of a `process` message: the status of one process, combined over all hosts.

    Attributes:
        expected_exit: False only when EXITED with an unexpected exit code.
        last_event_time_s: the POSIX time of its last event.
        addresses: where it is STARTING, RUNNING, BACKOFF or STOPPING, in address list order.
    """

    application_name: str
    process_name: str
    state: ProcessState
    expected_exit: bool = True
    last_event_time_s: int = 0
    addresses: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ProcessEvent:
    """Body of an `event` message: one process changed state on one host.

    Attributes:
        now_s: the POSIX time of the event, on that host's clock.
        pid: the process ID; 0 in states other than RUNNING and STOPPING.
    """

    group: str
    name: str
    state: ProcessState
    expected: bool
    now_s: int
    pid: int
    address: str


@dataclass(frozen=True, slots=True)
class HealthStatus:
    """Body of a `health` message: the result of the health checks of one process on one host.

    NONE is published when the process stops being checked, and is never stored or listed.

    Attributes:
        reason: why the process is WAITING, LATE or UNHEALTHY, otherwise ''.
    """

    application_name: str
    process_name: str
    address: str
    state: HealthState
    reason: str = ""

    @property
    def namespec(self) -> str:
        return namespec(self.application_name, self.process_name)

    def cleared(self) -> HealthStatus:
        """Return the status NONE for the same process and host."""
        return HealthStatus(
            self.application_name, self.process_name, self.address, HealthState.NONE
        )


@dataclass(frozen=True, slots=True)
class AlarmStatus:
    """Body of an `alarm` message: an application has failed or recovered. HEALTHY is not stored."""

    application_name: str
    state: AlarmState

    def cleared(self) -> AlarmStatus:
        """Return the status HEALTHY for the same application."""
        return AlarmStatus(self.application_name, AlarmState.HEALTHY)


#: Any message of the event interface.
Body = (
    SupvisorsStatus
    | AddressStatus
    | ApplicationStatus
    | ProcessStatus
    | ProcessEvent
    | HealthStatus
    | AlarmStatus
)
