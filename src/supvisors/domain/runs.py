"""The values that the plugin and the cluster exchange about the runs of a program.

A *run* is one execution of a program on one host. Supervisor's `autorestart` and its retries
continue the same run. An *incarnation* is one lifetime of a supervisord. A run is identified by
its host, the incarnation in which it began, and its ID.

The plugin imports this module, so it may depend on the standard library only.
"""

from __future__ import annotations

import re
from enum import IntEnum, StrEnum
from typing import Final, NamedTuple

from supvisors.domain.immutable import immutable, replace

_URL: Final = re.compile(r"(?i)(https?://)(?:[^/?#\s]*@)?([^/?#\s]*)(\S\S+)?")


def describe_check(kind: str, target: str) -> str:
    """Return the name of a health check for messages. A URL already shows the kind of its check."""
    return hide_url_secrets(target if kind == "http" else f"{kind} {target}".rstrip())


def hide_url_secrets(text: str) -> str:
    """Reduce each URL in a text to its scheme, host and port, because the rest may hold a token.

    Call this wherever the target of a health check is shown, logged or published.
    """
    return _URL.sub(lambda url: url[1] + url[2] + ("/…" if url[3] else ""), text)


class ProgramKind(StrEnum):
    """The purpose of a program, as far as its `[program:x]` section reveals it."""

    SERVER = "server"
    #: Its options are those of a command that runs once. Under `failover` it may therefore exit
    #: with an expected code, unless it has a check.
    ONE_SHOT = "one_shot"
    #: It runs `supvisors-ip`.
    FLOATING_ADDRESS = "floating_address"


class StartMode(StrEnum):
    """When a program should start, as far as the sections of its group reveal it."""

    AUTOMATIC = "automatic"
    #: It has `autostart = false`, unlike another program of its group.
    BY_COMMAND = "by_command"
    #: It has `schedule`, which the cluster's rules may not know.
    SCHEDULED = "scheduled"


@immutable
class LoadedRules:
    """The options of a loaded section that override the cluster's rules on that host.

    Attributes:
        requires: its entries and those of its group, with each `:name` completed to a namespec.
            Other entries do not delay a start on that host.
        schedule, timezone: as written, so they may be invalid.
    """

    requires: tuple[str, ...] = ()
    schedule: str = ""
    timezone: str = "UTC"


class Origin(StrEnum):
    """Who or what started a run of a program."""

    MASTER = "master"
    #: `supervisorctl start`, Supervisor's web page or `supvisors start --here`.
    MANUAL = "manual"
    AUTOSTART = "autostart"


class Phase(StrEnum):
    """The progress of a run, or the reason why it ends.

    The reason is set as soon as the run begins to end; `Run.is_alive` shows whether it has ended
    completely. Hosts never report the last three phases, which the master infers.
    """

    STARTING = "starting"
    RUNNING = "running"
    #: It exited with an expected code, and Supervisor does not restart it.
    COMPLETED = "completed"
    #: It had been RUNNING and has failed, and its host does not restart it or has given up.
    CRASHED = "crashed"
    #: It has exited, and its host leaves `autorestart` to the master, which knows about `requires`.
    RESTART_DUE = "restart_due"
    #: It never became RUNNING, or could not be spawned at all.
    START_FAILED = "start_failed"
    #: By Supervisor's own stop command.
    STOPPED_LOCALLY = "stopped_locally"
    #: The same, by a caller that may not change the desired state of the cluster.
    STOPPED_UNTRUSTED = "stopped_untrusted"
    #: By a command of an agent.
    STOPPED_BY_COMMAND = "stopped_by_command"
    #: An update or a reload replaced the program. This also replaces CRASHED and START_FAILED,
    #: and a local stop that `supervisorctl start` withdraws.
    STOPPED_BY_UPDATE = "stopped_by_update"
    #: By an orderly shutdown of supervisord.
    SUPERVISORD_EXITED = "supervisord_exited"
    #: The plugin stopped it because the host's permit had expired (`self_fence`).
    FENCED = "fenced"

    #: The run is assigned, but its host has not reported it yet.
    PENDING = "pending"
    #: The host never began the run, as far as is known.
    CANCELLED = "cancelled"
    #: The run disappeared with its host or its supervisord.
    LOST = "lost"


class CauseCode(StrEnum):
    """Why a process has changed its state, as published in `facts` (docs/event-interface.md)."""

    NONE = ""
    #: `autostart` or a start sequence, also after a reboot.
    AUTOMATIC = "automatic"
    #: A command, such as a start, a stop, a move or a drain.
    OPERATOR = "operator"
    #: A configuration update or a reload.
    UPDATE = "update"
    #: An update is being reverted.
    REVERT = "revert"
    #: The process has exited by itself, as expected.
    COMPLETED = "completed"
    #: The process has exited unexpectedly, was killed, or could not be started.
    CRASH = "crash"
    #: A start or stop that follows the exit or failure of a program.
    RECOVERY = "recovery"
    #: It has failed its liveness check or exceeded its memory limit.
    UNHEALTHY = "unhealthy"
    #: A host has stopped responding, or its supervisord has died.
    HOST_LOST = "host_lost"
    #: A supervisord or the cluster was shut down.
    SHUTDOWN = "shutdown"
    #: A host has lost contact with the directors, and its permit has expired.
    SELF_FENCE = "self_fence"
    #: For the same reason, its host has suspended the process. Only statuses have this code.
    SUSPENDED = "suspended"
    #: The program ran on more than one host.
    CONFLICT = "conflict"


class ProcessCause(NamedTuple):
    """Why a process was started or stopped, or has exited. It is encoded as a JSON array.

    Attributes:
        text: a sentence for operators. No decision may depend on it.
        details: the request ID and the strategy, for operators who ask for them.
        previous_address: for a start in place of a copy on another host, that host.
    """

    code: CauseCode = CauseCode.NONE
    text: str = ""
    details: str = ""
    previous_address: str = ""


BY_NOTHING: Final = ProcessCause()
BY_AUTOSTART: Final = ProcessCause(CauseCode.AUTOMATIC, "Supervisor started it automatically")
BY_CRASH_IN_STALL: Final = ProcessCause(
    CauseCode.CRASH, "it exited while its supervisord did not respond"
)
BY_AUTORESTART: Final = ProcessCause(CauseCode.RECOVERY, "Supervisor restarted it after it exited")
BY_SHUTDOWN: Final = ProcessCause(CauseCode.SHUTDOWN, "Supervisor was shut down")
BY_RELOAD: Final = ProcessCause(CauseCode.UPDATE, "Supervisor was reloaded")
BY_UPDATE: Final = ProcessCause(CauseCode.UPDATE, "a configuration update replaced or removed it")
BY_REVERSAL: Final = ProcessCause(CauseCode.REVERT, "a configuration update was reverted")
BY_SELF_FENCE: Final = ProcessCause(
    CauseCode.SELF_FENCE, "its host lost contact with the master", "self_fence"
)
BY_COMMAND: Final = ProcessCause(CauseCode.OPERATOR, "an operator sent a command to Supervisor")
BY_LOCAL_COMMAND: Final = BY_COMMAND._replace(text=f"{BY_COMMAND.text}, for this host only")


class UpdateStage(StrEnum):
    """The effect of `cluster update` on one program of one host."""

    NONE = ""
    #: Its definition is about to be replaced, so it must not start again yet.
    REPLACEMENT = "replacement"
    #: Its group has definitions that are not proven yet, so a failure is retried on this host.
    TRIAL = "trial"
    #: An unfinished update removes it from this host, or has done so.
    REMOVAL = "removal"


class Defect(StrEnum):
    """Why a host expects that one of its idle programs would fail to start."""

    NONE = ""
    #: The first word of `command` is missing, or the program's user cannot execute it.
    EXECUTABLE = "executable"
    #: `directory` is missing, or the program's user cannot enter it.
    DIRECTORY = "directory"
    #: The account of `user` is missing, or supervisord cannot switch to it.
    USER = "user"
    #: The directory of a log file is missing, or supervisord cannot create the file there.
    LOG = "log"
    #: An `environment_file` is missing, unreadable or malformed.
    ENVIRONMENT = "environment"
    #: The examination has timed out, as on a file system that hangs.
    TIMEOUT = "timeout"


#: The defects that an init job may remove.
MISSING_FILES: Final = (Defect.EXECUTABLE, Defect.DIRECTORY, Defect.LOG, Defect.ENVIRONMENT)


class DoubtKind(StrEnum):
    """Why an idle program that could be spawned might not work. Each comment names the subject."""

    #: Its `directory`, or that of a log.
    DISK_FULL = "disk_full"
    #: The interface that its floating address names.
    NO_INTERFACE = "no_interface"
    #: Its floating address, which is in no subnet of the host.
    NO_NETWORK = "no_network"
    #: The port of its check.
    PORT_TAKEN = "port_taken"
    #: A path in its command.
    MISSING_PATH = "missing_path"


class Doubt(NamedTuple):
    """One such finding. It is encoded as a JSON array."""

    kind: DoubtKind
    subject: str


#: A check may go through a permanent proxy, and a command may name its own pid file. These doubts
#: therefore count only if it is different where the program works.
USUAL_DOUBTS: Final = frozenset({DoubtKind.PORT_TAKEN, DoubtKind.MISSING_PATH})
#: How many doubts a report may have, and the length limit of each text about a finding.
DOUBTS_MAX: Final = 16
FINDING_LENGTH_MAX: Final = 400


class MoveReason(StrEnum):
    """Why an application has left the host on which it last worked, as its init jobs learn it."""

    NONE = ""
    #: That host is still running, and the programs have stopped there.
    MOVE = "move"
    SHUTDOWN = "shutdown"
    LOSS = "loss"


class HealthState(IntEnum):
    """The result of the health checks of one process on one host."""

    #: The process is not alive, or it has no checks.
    NONE = 0
    #: It has been spawned, but is not RUNNING yet or has not passed its readiness check yet.
    WAITING = 1
    READY = 2
    #: It has not passed its readiness check in time. It keeps running and can still become READY.
    LATE = 3
    #: Its liveness check or its memory limit has failed.
    UNHEALTHY = 4


class CheckOutcome(StrEnum):
    """A change in the result of a process's checks, which the agent reports to the plugin."""

    #: The readiness check has not passed yet, for a new reason.
    PENDING = "pending"
    #: The readiness check has not passed in time.
    LATE = "late"
    #: The readiness check has passed.
    PASSED = "passed"
    #: The readiness check is invalid, or this host may not run it.
    SKIPPED = "skipped"
    #: The process has sent `RELOADING=1` or `STOPPING=1`, or fails a check that was skipped before.
    WITHDRAWN = "withdrawn"
    #: The liveness check has failed, or the memory limit of a process that has never worked.
    FAILED = "failed"
    #: The memory limit of a process that has worked. It is restarted, but has not failed.
    OVER_LIMIT = "over_limit"
    #: The liveness check and the memory limit are satisfied again.
    RECOVERED = "recovered"


#: The phases of a run that has not begun to end.
ACTIVE_PHASES: Final = frozenset({Phase.PENDING, Phase.STARTING, Phase.RUNNING})
#: The phases that only the master infers.
CONCLUDED_PHASES: Final = frozenset({Phase.PENDING, Phase.CANCELLED, Phase.LOST})
#: How many programs a host of a cluster may have. Each costs every director memory and time.
PROGRAMS_MAX: Final = 10_000
#: How many programs one host may report, which includes removed ones.
REPORTS_MAX: Final = 2 * PROGRAMS_MAX
#: How many entries `LoadedRules.requires` may have.
LOADED_ENTRIES_MAX: Final = 32
#: How many ended runs one heartbeat or probe response may list.
ENDED_RUNS_MAX: Final = 20
#: How long a supervisord has to acknowledge a command, from when its agent has sent it.
COMMAND_TIMEOUT_S: Final = 5
#: An examination for a `Defect` that takes longer has met a file system that hangs.
EXAMINATION_TIMEOUT_S: Final = 10
#: The longest `self_fence`.
SELF_FENCE_MAX_S: Final = 3600
#: The master waits for this multiple of `self_fence`, because clocks drift and a kill takes time.
FENCE_MARGIN: Final = 4 / 3
#: A service may leave a host after this many consecutive failures there; see `move_after`.
HOST_FAILURES_MAX: Final = 3
#: A failure does not count as consecutive if the program had worked for this long.
STABLE_S: Final = 600.0
#: A program is slow to stop if its `stopwaitsecs` exceeds this, which is Supervisor's default.
SLOW_STOP_S: Final = 10


@immutable
class Run:
    """One run (one execution of a program on one host), as that host reports it.

    Attributes:
        incarnation: of the supervisord that began it. Adoption by the next one does not change it.
        generation: the timestamp of the operator's command that this run carries out. For a manual
            start it is a new hybrid timestamp, or 0 if the caller may not change the desired state.
            For `autostart` it is 0.
        round: the master's count of automatic application restarts at the start, otherwise 0.
        is_alive: a process of the run exists, or Supervisor is about to spawn one. After a stop
            or crash of a managed program with `killasgroup` or health checks, every member of the
            process group counts.
        has_started: it has been RUNNING.
        stopped_at: for STOPPED_LOCALLY, the hybrid timestamp of the stop, otherwise 0.
        silent_ms: for STOPPED_LOCALLY, how long the host had been out of contact at the stop.
        error: the explanation of the program's last failure on this host, until it is RUNNING
            again. It is only displayed.
        self_fence_s: that of the start command, or of the latest `self_fence` command. The host's
            own rules never change it, because the master must know how long to wait.
        fence_change: the number of that `self_fence` command, or 0.
        health: that of the current process. It is WAITING again after each automatic restart, and
            NONE between two processes and once the run begins to end. It is also NONE until the
            plugin has learned of the checks, so NONE never shows that `readiness` has passed.
        health_reason: why it is WAITING, LATE or UNHEALTHY, otherwise ''. It is only displayed.
        execution: identifies the current process within the run. It increases with each spawn of
            a program that has checks, and when the checks of a process begin again because its
            section has changed.
        has_passed: the current process has passed its readiness check, or `is_unchecked`.
        health_restarts: how often this host has stopped the program for being UNHEALTHY. The count
            continues from the program's previous run.
        awaits_readiness: it has been RUNNING, but none of its processes has passed the readiness
            check yet, so its start is not complete. It keeps its value when the run ends.
        failures: the consecutive crashes and health restarts of a service on this host. The count
            begins with that of the start command. For other programs it stops at 1.
        was_unhealthy: the host has ended the run because its process was UNHEALTHY.
        is_failing: a process has crashed, or has been LATE or UNHEALTHY, and none has been ready
            since. An expected exit is no failure, and neither is the memory limit of a process that
            had worked. It keeps its value when the run ends.
        is_memory_restart: its current process replaces one that has exceeded its memory limit.
        suspended_ns: since when it is suspended for lack of a permit, in POSIX ns, otherwise 0.
        has_passed_all: one of its processes has passed each of its checks, including `liveness`.
        had_free_port: no server had the port of its `tcp` or `http` check when it began.
        is_unchecked: the readiness check of the current process is skipped. Its own start is
            complete, so that it is neither stopped nor moved, but it meets no `requires`.
    """

    incarnation: str
    run_id: int
    origin: Origin
    generation: int = 0
    round: int = 0
    phase: Phase = Phase.STARTING
    is_alive: bool = True
    has_started: bool = False
    stopped_at: int = 0
    error: str = ""
    self_fence_s: int = 0
    health: HealthState = HealthState.NONE
    health_reason: str = ""
    execution: int = 0
    has_passed: bool = False
    health_restarts: int = 0
    awaits_readiness: bool = False
    failures: int = 0
    was_unhealthy: bool = False
    silent_ms: int = 0
    is_failing: bool = False
    is_memory_restart: bool = False
    fence_change: int = 0
    suspended_ns: int = 0
    has_passed_all: bool = False
    had_free_port: bool = False
    is_unchecked: bool = False

    @property
    def known_health(self) -> HealthState:
        """The health to show. Without its readiness check, a process is not known to be READY."""
        is_assumed = self.is_unchecked and self.health is HealthState.READY
        return HealthState.NONE if is_assumed else self.health

    @property
    def execution_id(self) -> ExecutionId:
        return ExecutionId(self.incarnation, self.run_id, self.execution)

    def is_same(self, other: Run | RunCommand) -> bool:
        """Return whether a report or a command for the same program and host names this run."""
        return (self.incarnation, self.run_id) == (other.incarnation, other.run_id)


@immutable
class ExecutionId:
    """Identifies one process of a program, so that a result never applies to its successor."""

    incarnation: str
    run_id: int
    execution: int


@immutable
class ProgramReport:
    """A host's report on one program, sent even after its group was removed.

    Attributes:
        highest_run_id: the highest ID that this incarnation has received or used for the program.
            It never begins a run with this ID or a lower one. The master's next run has the next
            ID. A local run skips that one, so that it invalidates a command that is on its way.
        run: the last one, or None if there has been none.
        defect: the result of the host's last examination of an idle program with `failover`.
        prepared: the defect that an init job has removed on this host, if any.
        is_paused: the host applies a pause, during which it may start the program without a permit.
        defect_detail: describes `defect`, with the file and the user. It is only displayed.
        doubts: the other results of that examination.
    """

    namespec: str
    highest_run_id: int = 0
    run: Run | None = None
    update: UpdateStage = UpdateStage.NONE
    defect: Defect = Defect.NONE
    prepared: Defect = Defect.NONE
    is_paused: bool = False
    defect_detail: str = ""
    doubts: tuple[Doubt, ...] = ()


@immutable
class RunCommand:
    """The run that a `start`, `cancel`, `stop` or `self_fence` command refers to.

    The first three raise `highest_run_id` if they name this incarnation, whether they have any
    other effect or not. `cancel` has no other effect. `stop` stops the run if it is still active.
    `start` begins it only if all of the following hold:

    - It names the current incarnation, and `run_id` exceeds `highest_run_id`.
    - No run of the program is alive, and supervisord is not shutting down or reloading.
    - The program is not disabled, and `generation` exceeds `Instruction.stopped_at`.
    - If `self_fence_s` is above 0, it equals that of the instruction, and the host has a permit.

    `self_fence` gives an active run another `self_fence_s`; see `Permit.may_change`.
    Commands may therefore be late, lost or repeated.

    Attributes:
        failures: the initial value of this field of `Run`.
        fence_change: numbers the `self_fence` commands for the run, from 1.
        needs_free_port: the start fails if another server has the port of the health check.
        previous_host: for an init job, the other host on which its application last worked, or ''.
        move_reason: the value of a `MoveReason`.
    """

    incarnation: str
    run_id: int
    generation: int = 0
    round: int = 0
    self_fence_s: int = 0
    failures: int = 0
    fence_change: int = 0
    needs_free_port: bool = False
    previous_host: str = ""
    move_reason: str = ""


@immutable
class Instruction:
    """The part of one program's desired state that the plugin needs.

    Attributes:
        namespec: of the program. `GROUP:*` applies to the programs of a group that have no
            instruction of their own.
        stopped_at: the timestamp of a current stop, otherwise 0. It prevents `autostart`.
        is_disabled: nothing may start or restart the program.
        assigned_to: another host to which this single-instance program is assigned, otherwise ''.
            `supervisorctl start all` and `restart all` skip it, unless it has `failover`.
        is_excluded: its rule lists hosts, and this is none of them. `start all` skips the program
            unless it has had a run here.
        is_stopped_elsewhere: `supervisorctl stop` has stopped this single-instance program on
            another host. It prevents `autostart`.
        arguments: the extra arguments that `autostart` adds.
        reports_crashes: while the agent is connected, an unexpected exit ends the run whatever
            `autorestart` is, because a failure strategy or `restart_limit` must act on it.
        is_managed: the rules manage the program. Only then is its last run saved for the next
            incarnation, and only then does a local stop prevent a later `autostart`.
        self_fence_s: the rule's `self_fence`. Above 0, only the master may start the program.
        has_checks: it has a readiness check, a liveness check or a memory limit.
        readiness: the type and target of its readiness check, such as `tcp localhost:8080`, or ''.
            The plugin only compares and displays it. See also `with_loaded_checks`.
        awaits_notify: the readiness check is `READY=1` on the notify socket.
        watchdog_s: the interval of its `watchdog` check, or 0.
        counts_failures: the master would start this service or job again, here or elsewhere. After
            `HOST_FAILURES_MAX` failures, the host leaves the next start to the master.
        is_sequenced: it has a start sequence, so no exit during a shutdown is a completion.
        keeps_running: see `ProcessRule.keeps_running`. It is False for a one-shot program.
        defers_autorestart: while the agent is connected, a run that has been ready ends as
            RESTART_DUE instead of continuing with `autorestart`.
        surplus_of: the `GROUP:PROGRAM` whose count keeps this process from starting, or ''.
        is_one_shot: an expected exit is a completion, even before `startsecs` have passed.
        is_service: the rest of its process group ends when it is stopped or fails.
        has_replicas: its rule allows a copy on each host, in spite of `failover`.
        is_assigned_here: a director knows that this host has the program, under `failover`.
        shares_host: all programs of its application run on one host, under `failover`.
        is_init_job: its rule has `wait_exit`.
        is_scheduled: its rule has `schedule`, so nothing repeats a run.
        stop_order: its place in the stop order of its application. The highest value stops first.
        application_order: the stop sequence of its application, and how many others that requires.
        is_required: its rule has `required`.
        has_requires: its rule has entries in `requires`.
        is_started_from_other_host: its latest start was a `supervisorctl start` on another host.
        is_paused: an operator has paused its application, so a failed check restarts nothing.
        suspends: it is suspended while the host has no permit, because it could be replaced.
    """

    namespec: str
    stopped_at: int = 0
    is_disabled: bool = False
    assigned_to: str = ""
    is_stopped_elsewhere: bool = False
    arguments: str = ""
    reports_crashes: bool = False
    is_managed: bool = False
    self_fence_s: int = 0
    is_excluded: bool = False
    has_checks: bool = False
    readiness: str = ""
    awaits_notify: bool = False
    watchdog_s: int = 0
    counts_failures: bool = False
    is_sequenced: bool = False
    keeps_running: bool = False
    defers_autorestart: bool = False
    surplus_of: str = ""
    is_one_shot: bool = False
    is_service: bool = False
    has_replicas: bool = False
    is_assigned_here: bool = False
    shares_host: bool = False
    is_init_job: bool = False
    is_scheduled: bool = False
    stop_order: tuple[int, ...] = ()
    application_order: tuple[int, ...] = ()
    is_required: bool = False
    has_requires: bool = False
    is_started_from_other_host: bool = False
    is_paused: bool = False
    suspends: bool = False

    @property
    def is_stopped(self) -> bool:
        """Whether an operator has stopped the program, other than on this host."""
        return bool(self.stopped_at) or self.is_stopped_elsewhere

    @property
    def is_held(self) -> bool:
        """Whether an operator keeps the program down, other than by a stop on this host."""
        return self.is_stopped or self.is_disabled or bool(self.surplus_of)


@immutable
class GroupRule:
    """The name or pattern of an `<application>` element, and whether it has `failover`."""

    text: str
    is_pattern: bool
    has_failover: bool


@immutable
class Instructions:
    """The desired state that an agent passes to its plugin. Each update replaces the last one.

    Attributes:
        timestamp: the highest one that the agent knows. The plugin's own timestamps exceed it.
        may_override_stops: a manual start on this host ends a stop. Where it does not, the plugin
            rejects the start.
        programs: those whose instruction differs from the default.
        unchecked_groups: on a member, the managed groups. A member receives only the stops of the
            programs that it has, so `autostart` skips a program of these that has no instruction.
        rules_digest: identifies the active rules, so that the plugin can recognise a reload of the
            rules. It is '' if they are unknown.
        unchecked_patterns: regular expressions that match further `unchecked_groups`. The plugin
            needs them because it starts a new group before the agent knows its name.
        silent_ms: 0 while the host has a master that can commit. Otherwise it is at least 1, and
            gives how long the host has been out of contact with a majority of the directors.
        group_rules: `autostart` skips a group if the rule that applies to it has `failover`.
        has_stored_rules: the active rules are the cluster's, so the rules files do not apply.
    """

    timestamp: int = 0
    may_override_stops: bool = True
    programs: tuple[Instruction, ...] = ()
    unchecked_groups: tuple[str, ...] = ()
    rules_digest: str = ""
    unchecked_patterns: tuple[str, ...] = ()
    silent_ms: int = 0
    group_rules: tuple[GroupRule, ...] = ()
    has_stored_rules: bool = False

    def changes_since(self, before: Instructions) -> Instructions | None:
        """Return the argument of `with_changes` that turns `before` into these, if there is one.

        A start of 500 programs changes the instructions hundreds of times, each for a few programs.
        """
        known = {each.namespec: each for each in before.programs}
        # The agent keeps the same object for as long as an instruction does not change.
        changed = tuple(
            each for each in self.programs if known.pop(each.namespec, None) is not each
        )
        if known or self.group_rules != before.group_rules:
            return None
        return replace(self, programs=changed, group_rules=())

    def with_changes(self, changes: Instructions) -> Instructions:
        """Return `changes`, completed with the group rules and the other programs of these."""
        programs = {each.namespec: each for each in (*self.programs, *changes.programs)}
        return replace(changes, programs=tuple(programs.values()), group_rules=self.group_rules)
