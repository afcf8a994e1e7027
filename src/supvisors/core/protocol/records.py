"""The records that the cluster stores: what should run, and where it was placed.

Operators write `DesiredState`. The master writes all other records, and copies the desired state
into its table so that one commit makes both durable. See docs/internals/reconciler.md.

Timestamps are hybrid: the writer's clock in POSIX ns, raised above every timestamp that the writer
knows. They are compared only with each other, never with the current time.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import MISSING, dataclass, field, fields, is_dataclass
from enum import StrEnum
from typing import Any, Final

from supvisors.core.protocol.limits import (
    Count,
    Labels,
    Name,
    NameOrEmpty,
    PermitSeconds,
    PosixSeconds,
    Text,
)
from supvisors.domain.deployments import DeploymentState, StepState
from supvisors.domain.digests import files_part, options_part
from supvisors.domain.immutable import immutable
from supvisors.domain.runs import ACTIVE_PHASES, FENCE_MARGIN, Defect, MoveReason, Phase


class CauseKind(StrEnum):
    """The kind of command or event that starts or stops a program."""

    NONE = ""

    # Commands of operators. The values are the names of the requests.
    START_APPLICATION = "start_application"
    STOP_APPLICATION = "stop_application"
    RESTART_APPLICATION = "restart_application"
    START_ALL = "restart_sequence"
    STOP_ALL = "stop_all_applications"
    START = "start_process"
    STOP = "stop_process"
    RESTART = "restart_process"
    ROLLING_RESTART = "rolling_restart"
    MOVE = "move"
    ENABLE = "enable"
    DISABLE = "disable"
    SCALE = "scale"
    DRAIN = "drain"
    UNDRAIN = "undrain"
    PAUSE = "pause"
    RESUME = "resume"
    #: A drain from a backup. It prevents new starts on the host, but moves no running program.
    RESTORED_DRAIN = "restored_drain"
    CLUSTER_END = "cluster_end"

    # Actions on one host.
    MANUAL_START = "manual_start"
    MANUAL_STOP = "manual_stop"
    AUTOSTART = "autostart"
    UPDATE = "update"

    # Decisions of the master.
    RULES = "rules"
    SCHEDULE = "schedule"
    COLD_START = "cold_start"
    CRASH = "crash"
    AUTORESTART = "autorestart"
    HOST_LOST = "host_lost"
    HOST_SHUT_DOWN = "host_shut_down"
    HOST_RETURNED = "host_returned"
    SUPERVISORD_DIED = "supervisord_died"
    SELF_FENCE = "self_fence"
    FAILURE_RESTARTS_APPLICATION = "failure_restarts_application"
    FAILURE_STOPS_APPLICATION = "failure_stops_application"
    START_FAILURE_STOPS_APPLICATION = "start_failure_stops_application"
    UPDATE_RESTARTS_APPLICATION = "update_restarts_application"
    HOME_CHANGED = "home_changed"
    HOME_FAILED = "home_failed"
    CONFLICT = "conflict"
    #: The host of a replaced copy has returned, so one of the two copies is stopped.
    HOST_RECONNECTED = "host_reconnected"
    #: Only hosts that have missed the removal of its group still have the program.
    GROUP_REMOVED = "group_removed"
    #: Only the release of an update that has been reverted had started the program.
    UPDATE_REVERTED = "update_reverted"
    #: The program `subject`, of another group, holds the same floating address.
    ADDRESS_TAKEN = "address_taken"


@dataclass(frozen=True, slots=True, order=True)
class Cause:
    """The reason for a start or stop: an operator's command, or an event such as a crash.

    Later causes compare higher.

    Attributes:
        timestamp: of a command, or 0 for an event that the master derives from the records. A
            HOME_FAILED that continues a drain or a `move` has the timestamp of that command.
        request: the ID of the operator's request, as `HOST#NUMBER`.
        operator: the name that the operator gave, if any.
        subject: the application or processes that a command named, or the process that failed.
        address: the host that was named, drained or lost, or on which the event happened.
        strategy: the name of the starting or conciliation strategy, if one was chosen, or of the
            failure strategy that ends the cluster.
        at_a_time: for a rolling restart, how many slots may be down at once, otherwise 0.
        arguments: the extra arguments; used only in `DesiredState.arguments`.
        console: the member at which the operator gave the command, if a director relayed it.
        count: for `scale`, how many processes of the program `subject` may run. For the start of
            a scheduled job, its due time in POSIX seconds.
        healthy_s: for a rolling restart, how long each new process must run without a failure.
        is_from_supervisorctl: see `Request`.
        reason: the operator's explanation of a pause.
    """

    timestamp: int = 0
    kind: CauseKind = CauseKind.NONE
    request: str = ""
    operator: str = ""
    subject: str = ""
    address: str = ""
    strategy: str = ""
    at_a_time: int = 0
    arguments: str = ""
    console: str = ""
    count: Count = 0
    healthy_s: Count = 0
    is_from_supervisorctl: bool = False
    reason: Text = ""

    @property
    def accepted_by(self) -> str:
        """The director whose agent accepted the command, or '' for an event."""
        return self.request.rpartition("#")[0]

    @property
    def issued_at(self) -> str:
        """The host at which the operator gave the command, or '' for an event."""
        return self.console or self.accepted_by


#: The causes that start an application from the beginning. A required program that has failed
#: blocks such a start of the later ones.
APPLICATION_STARTS: Final = frozenset(
    {
        CauseKind.RULES,
        CauseKind.START_APPLICATION,
        CauseKind.START_ALL,
        CauseKind.RESTART_APPLICATION,
        CauseKind.CLUSTER_END,
        CauseKind.COLD_START,
        CauseKind.FAILURE_RESTARTS_APPLICATION,
        CauseKind.FAILURE_STOPS_APPLICATION,
        CauseKind.START_FAILURE_STOPS_APPLICATION,
        CauseKind.UPDATE_RESTARTS_APPLICATION,
    }
)
#: The commands with which an operator asks the master to start programs.
START_REQUESTS: Final = frozenset(
    {
        CauseKind.START_ALL,
        CauseKind.START_APPLICATION,
        CauseKind.RESTART_APPLICATION,
        CauseKind.START,
        CauseKind.RESTART,
    }
)

NO_CAUSE: Final = Cause()
#: A start sequence above 0 counts as a start that precedes every command.
RULES: Final = Cause(1, CauseKind.RULES)
#: Longer patterns may share a record, because every command writes the records of all patterns.
_PATTERN_SHOWN_MAX: Final = 200


@immutable
class DesiredState:
    """The latest operator command of each kind for an application, program, replica or host.

    The scope is an application (`name` is its name), a program (`name` is a namespec), a replica
    (a namespec and `address`) or a host (`address` alone). For a host, `stop` means drain and
    `start` means undrain. `start --all` and `stop --all` also write a record for each application
    pattern of the rules; see `pattern_scope`.

    Two copies are merged by keeping the later command in each field.

    Attributes:
        restart: supersedes the runs of lower generations.
        move: `move.address` is the host on which a single-instance program should run.
        arguments: `arguments.arguments` is added to the command line until the next stop.
        scale, surplus: the latest `scale` of the process's program, and the latest one that left
            this process above the count.
        pause, resume: of an application. `resume.address` is a host that is confirmed to be off.
    """

    name: str
    address: str = ""
    start: Cause = NO_CAUSE
    stop: Cause = NO_CAUSE
    restart: Cause = NO_CAUSE
    enable: Cause = NO_CAUSE
    disable: Cause = NO_CAUSE
    move: Cause = NO_CAUSE
    arguments: Cause = NO_CAUSE
    scale: Cause = NO_CAUSE
    surplus: Cause = NO_CAUSE
    pause: Cause = NO_CAUSE
    resume: Cause = NO_CAUSE

    @property
    def key(self) -> Key:
        return "desired", self.name, self.address

    @property
    def causes(self) -> tuple[Cause, ...]:
        """The latest command of each kind (start, stop and so on), in field order."""
        return (
            self.start,
            self.stop,
            self.restart,
            self.enable,
            self.disable,
            self.move,
            self.arguments,
            self.scale,
            self.surplus,
            self.pause,
            self.resume,
        )

    @property
    def timestamp(self) -> int:
        """The highest timestamp of any field."""
        return max(cause.timestamp for cause in self.causes)

    @property
    def generation(self) -> int:
        """The timestamp of the latest command that asks for the program to run."""
        return max(self.start.timestamp, self.restart.timestamp, self.move.timestamp)

    @property
    def is_stopped(self) -> bool:
        """Whether a stop, or for a host a drain, is the latest command."""
        return self.stop.timestamp > self.start.timestamp

    @property
    def is_disabled(self) -> bool:
        return self.disable.timestamp > self.enable.timestamp

    @property
    def is_paused(self) -> bool:
        return self.pause.timestamp > self.resume.timestamp

    @property
    def is_surplus(self) -> bool:
        """Whether the process is above the count. Its starts and stops apply once it is not."""
        return self.surplus.timestamp >= self.scale.timestamp > 0

    @property
    def is_unwanted(self) -> bool:
        return self.is_stopped or self.is_surplus

    def merge(self, *others: DesiredState) -> DesiredState:
        """Combine this record with others, keeping the latest command of each kind."""
        causes: Iterable[Cause] = self.causes
        for other in others:
            causes = map(_later, causes, other.causes)
        return DesiredState(self.name, self.address, *causes) if others else self


def pattern_scope(pattern: str) -> str:
    """Return the name of the `DesiredState` for the applications that a pattern will match.

    Supervisor allows no slash in the name of a group, and only a namespec has a colon.
    """
    return f"/{pattern[:_PATTERN_SHOWN_MAX].replace(':', '.')}/"


def is_pattern_scope(name: str) -> bool:
    """Return whether the name of a `DesiredState` comes from `pattern_scope`."""
    return name.startswith("/")


def _later(one: Cause, other: Cause) -> Cause:
    """Return the later of two causes. This is faster than `max()`, which compares all fields."""
    if one.timestamp != other.timestamp or one is other:
        return one if one.timestamp > other.timestamp else other
    return max(one, other)


@immutable
class Departure:
    """The host on which a program worked until the drain or `move` with this timestamp."""

    address: Name
    timestamp: Count


@immutable
class PreviousHost:
    """The other host on which an application last worked, and why it has left."""

    name: Name
    reason: MoveReason


@immutable
class RunRecord:
    """The master's record of one run, which is one execution of a program on one host.

    See `supvisors.domain.runs.Run` for the shared fields.

    Attributes:
        generation: the latest generation that this run satisfies.
        cause: why it was started.
        ended_at: the timestamp at which it began to end or became LATE, otherwise 0. The end is
            *final* until a later start.
        is_presumed: its host was lost, and has not confirmed the end.
        stop_requested: why the master stops it, or None.
        self_fence_s: the longest one that its host may have, or 0 if it may have none.
        next_self_fence_s, fence_change: the value of a change that its host has yet to confirm,
            or None, and the number of the latest change. See `reconciler/fence_changes.py`.
        is_fence_suspended: a pause has taken its `self_fence` away; see `reconciler/pauses.py`.
        stop_wait_s: the `stopwaitsecs` of a self-fenced run that was recorded only after a new
            supervisord had adopted it, otherwise 0.
        was_late: it has missed the deadline of its readiness check, so its start has failed. It
            may have become ready since.
        skipped_for: the program whose failed start ended a rolling restart before this run's turn.
        is_retry: it follows a back-off, so the program counts as failed until this run is ready.
        is_replaced: a master has started another copy in its place.
        replaced_after_ms: how long its host had been silent by then, or 0 if that is unknown.
        previous_address: the host of the copy that it replaces, if that is another host.
        probation_s: the `healthy_s` of its cause until it has been ready for that long, then 0.
        departure: where it returns to if its start fails; see `reconciler/returns.py`.
        needs_free_port: see `RunCommand`, and the same module.
        previous_host: the values of an init job's variables; see `reconciler/previous_host.py`.
    """

    address: str
    incarnation: str
    run_id: int
    generation: int = 0
    round: int = 0
    cause: Cause = NO_CAUSE
    phase: Phase = Phase.PENDING
    is_alive: bool = True
    has_started: bool = False
    ended_at: int = 0
    is_presumed: bool = False
    stop_requested: Cause | None = None
    self_fence_s: int = 0
    stop_wait_s: int = 0
    awaits_readiness: bool = False
    was_late: bool = False
    skipped_for: str = ""
    failures: int = 0
    was_unhealthy: bool = False
    is_retry: bool = False
    is_replaced: bool = False
    replaced_after_ms: int = 0
    previous_address: NameOrEmpty = ""
    probation_s: Count = 0
    is_failing: bool = False
    next_self_fence_s: PermitSeconds | None = None
    fence_change: Count = 0
    is_fence_suspended: bool = False
    departure: Departure | None = None
    needs_free_port: bool = False
    previous_host: PreviousHost | None = None

    @property
    def latest_self_fence_s(self) -> int:
        """The `self_fence` that its host has, or is about to get."""
        return self.self_fence_s if self.next_self_fence_s is None else self.next_self_fence_s

    @property
    def has_failed_probation(self) -> bool:
        """Whether it has exited before the healthy time of its rolling restart was over."""
        return self.probation_s > 0 and (self.failures > 0 or self.phase is Phase.COMPLETED)

    @property
    def fence_wait_s(self) -> float:
        """How long after the beginning of its last permit a self-fenced run is certainly over."""
        return (self.self_fence_s + self.stop_wait_s) * FENCE_MARGIN

    @property
    def is_active(self) -> bool:
        """Whether the run is pending, starting or running, and no stop has been requested."""
        return self.phase in ACTIVE_PHASES and self.stop_requested is None

    def address_left_for(self, host: str) -> str:
        """Return the `previous_address` of the next run, on `host`. Failed starts are skipped."""
        left = self.address if self.has_started else self.previous_address or self.address
        return "" if left == host else left

    def is_stopped_for(self, kind: CauseKind) -> bool:
        """Return whether the master has requested its stop for this kind of cause."""
        return self.stop_requested is not None and self.stop_requested.kind is kind


def slot_key(namespec: str, replica: str = "") -> Key:
    """Return the assignment table's key for a program, or for its replica on one host."""
    return "slot", namespec, replica


@immutable
class Assignment:
    """The master's record of where a program or replica was last started, and with what result.

    Attributes:
        replica: the host of a replica, or '' for a single-instance program.
        others: live duplicates, and replaced runs whose hosts have not reported since their loss.
        failed_hosts: the hosts that could not start it, or on which it kept failing, in the current
            cycle over its hosts.
        restart_attempts: how often it was restarted after a crash or a cycle of failed starts.
        halted_at: the timestamp at which its failure stopped the application, otherwise 0.
        unhealthy_hosts: those that it has left as UNHEALTHY since `restart_attempts` was reset.
        worked_on: the host on which it last worked, or ''. `reconciler/move_after.py` explains this
            field and the following ones, which apply to the host of `run`.
        failed_at: the timestamp of its first failure, or 0 if it has none that counts.
        failing_ms: for how long it has kept failing since then.
        working_ms: for how long it has worked since its last failure. Both durations end at the
            last change of this record.
        is_excused: it has failed during a pause, an update or the stop of a required program, and
            has had no attempt since.
    """

    namespec: str
    replica: str
    run: RunRecord
    others: tuple[RunRecord, ...] = ()
    failed_hosts: tuple[str, ...] = ()
    restart_attempts: int = 0
    halted_at: int = 0
    unhealthy_hosts: tuple[str, ...] = ()
    worked_on: NameOrEmpty = ""
    failed_at: Count = 0
    failing_ms: Count = 0
    working_ms: Count = 0
    is_excused: bool = False

    @property
    def key(self) -> Key:
        return slot_key(self.namespec, self.replica)

    @property
    def presumed_runs(self) -> list[RunRecord]:
        """The runs whose end their lost hosts have not confirmed."""
        return [run for run in (self.run, *self.others) if run.is_presumed]

    @property
    def timestamp(self) -> int:
        """The highest timestamp in this assignment that affects a start or stop decision."""
        runs = (self.run, *self.others)
        return max(self.halted_at, *(max(run.generation, run.ended_at) for run in runs))


class JobResult(StrEnum):
    """How the last run of a scheduled job has ended."""

    NONE = ""
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    #: By an operator.
    STOPPED = "stopped"
    #: By an update, or by the loss or shutdown of its host.
    INTERRUPTED = "interrupted"


@immutable
class JobRecord:
    """The master's record of a scheduled job. Times are in POSIX seconds.

    Attributes:
        schedule: the expression and time zone to which `due_s` belongs.
        due_s: all due times up to this one have been handled.
        start: the latest start for a due time.
        skipped: how many due times have had no run, except while the job was suspended.
        ended_run: identifies the run that `result`, `address` and `ended_s` describe.
        has_failed: a run has failed, was stopped or was interrupted, and none has succeeded since.
        overdue_run: identifies the last run that had not ended at the next due time.
        stopped_s: when the master noticed the stop of the job or its application, while it lasts.
    """

    namespec: str
    schedule: str = ""
    due_s: PosixSeconds = 0
    start: Cause = NO_CAUSE
    skipped: Count = 0
    ended_run: str = ""
    result: JobResult = JobResult.NONE
    address: NameOrEmpty = ""
    ended_s: PosixSeconds = 0
    has_failed: bool = False
    overdue_run: str = ""
    stopped_s: PosixSeconds = 0


@immutable
class ApplicationRecord:
    """The master's count of the automatic restarts of a whole application, and its placement.

    Attributes:
        round, cause: the number of the latest such restart, called a round, and its cause. It
            replaces the runs of earlier rounds.
        retry_round, retry_cause: the last round that also starts the programs that had failed.
            An ordered failover does not.
        cold_starts: the value of `ClusterRecord.cold_starts` that has been handled.
        home: the host or node on which a colocated application runs or last ran, otherwise ''.
        unproven: the programs that have yet to work in the home to which it has just moved.
        failed_homes: those that it has left because of a failure, in the current pass over them.
        failed_at: the timestamp at which it left the last of these. A later start ends the pass.
        fallback: the home in which it last worked, and to which it returns after the pass.
        pause_s: the pause between the previous pass and the current one, or 0 in the first pass.
        leaving: the cause for which it moves as soon as its slow programs have stopped.
        prepared: each program and defect that an init job has removed on some host.
        release_paths: the latest paths that updates have put in its commands, and that existed
            before the programs were started with them.
    """

    name: str
    round: int = 0
    cause: Cause = NO_CAUSE
    retry_round: int = 0
    retry_cause: Cause = NO_CAUSE
    cold_starts: int = 0
    home: Text = ""
    unproven: tuple[str, ...] = ()
    failed_homes: tuple[str, ...] = ()
    failed_at: Count = 0
    fallback: Text = ""
    pause_s: Count = 0
    leaving: Cause | None = None
    jobs: tuple[JobRecord, ...] = ()
    prepared: tuple[tuple[str, Defect], ...] = ()
    release_paths: tuple[Text, ...] = ()

    def job(self, namespec: str) -> JobRecord:
        """Return the record of one of its scheduled jobs, or an empty one."""
        return next((each for each in self.jobs if each.namespec == namespec), JobRecord(namespec))

    @property
    def key(self) -> Key:
        return "application", self.name, ""


@immutable
class Machine:
    """A running supervisord and where it runs, which distinguishes a host from its clones.

    Attributes:
        run: a hash of the secret of its liveness probe. It outlives the agent and a reload.
        ip: the address from which it reaches the cluster, or '' while that is unknown.
        port: its `internal_port`.
        hardware: the MAC address that belongs to `ip`, or '' if the interface has none.
    """

    run: Name
    ip: str
    port: int
    hardware: str = ""

    def has_other_hardware(self, other: Machine) -> bool:
        """Return whether the two machines have known and different MAC addresses."""
        return "" not in (self.hardware, other.hardware) and self.hardware != other.hardware

    def is_same_host(self, other: Machine) -> bool:
        """Return whether `other` is the same supervisord, or its successor on the same machine."""
        if self.run == other.run:
            return True
        is_same_port = self.ip != "" and (self.ip, self.port) == (other.ip, other.port)
        return is_same_port and not self.has_other_hardware(other)


@immutable
class HostRecord:
    """The stored identity of a host, so that a new master can probe a host that is silent.

    Attributes:
        incarnation: of its supervisord.
        probe_secret: with which that supervisord answers liveness probes, or '' if it has none.
        machine: the holder of the name; see `core/cluster/identity.py`.
        is_released: an operator has replaced or removed it, so any machine may take the name.
        labels: those that it last published, which apply while it is down.
        has_guard: that supervisord has a permit guard.
        lost_at: the timestamp at which a master found it lost with a permit, until it is back.
        is_revoked: no director acknowledges it; see `core/orchestration/revocations.py`.
    """

    address: str
    incarnation: str
    probe_secret: str = ""
    machine: Machine | None = None
    is_released: bool = False
    labels: Labels = ()
    has_guard: bool = False
    lost_at: Count = 0
    is_revoked: bool = False

    @property
    def key(self) -> Key:
        return "host", "", self.address


#: The minimum time between two restarts of the cluster by the strategy RESTART.
RESTART_INTERVAL_S: Final = 600


@immutable
class ClusterRecord:
    """The cluster-wide record of the table: its creation time and its number of cold starts.

    Attributes:
        cold_starts: how often the supervisords of all directors were down together.
        created_ns: when the first master of this table took over, in POSIX ns. It identifies the
            cluster in backups.
        restarted_ns: when the failure strategy RESTART last restarted the cluster, in POSIX ns.
        deleted_at: the highest timestamp of any `DesiredState` that was deleted. An older record
            that disappears from the table was deleted, and not lost.
        is_incomplete: committed records may be missing, because too few hosts could read their
            copies. The master then starts and stops nothing until an operator has decided.
    """

    cold_starts: int = 0
    created_ns: int = 0
    restarted_ns: Count = 0
    deleted_at: Count = 0
    is_incomplete: bool = False

    @property
    def key(self) -> Key:
        return "cluster", "", ""


@immutable
class RulesRecord:
    """The rules that an operator has stored for all hosts. They override the local rules files.

    Attributes:
        timestamp: identifies this version. The master sets it; 0 means that no rules are stored.
        data: the rules file, compressed with zlib and encoded as base64.
        digest: of the rules in `data` and `sections`.
        file: the name of that file, for messages.
        applied_ns: when the command was given, in POSIX ns, to compare with the times of files.
        sections: the rules from Supervisor's files, encoded like `data`; see `StoredSections`.
    """

    timestamp: Count = 0
    data: str = field(default="", repr=False)
    digest: str = ""
    file: str = ""
    applied_ns: Count = 0
    sections: str = field(default="", repr=False)

    @property
    def key(self) -> Key:
        return "rules", "", ""


NO_STORED_RULES: Final = RulesRecord()


class MarkReason(StrEnum):
    """Why a host's definition of a group is not the cluster's release."""

    #: A successful deployment has changed the group on other hosts.
    MISSED = "missed"
    #: A successful deployment has removed or renamed the group, so the host must not start it.
    REMOVED = "removed"
    #: The definition belongs to a deployment that was reverted.
    REVERTED = "reverted"
    #: A successful deployment has changed an environment file of the group on other hosts.
    STALE = "stale"


#: The kinds in the keys of a `ReleaseMark`. A host that has missed one release can fail another.
MARK_KINDS: Final = ("reverted", "outdated", "stale")


def mark_keys(group: str, host: str) -> list[Key]:
    """Return the keys of the marks that a host's group can have, the more serious one first."""
    return [(kind, group, host) for kind in MARK_KINDS]


@immutable
class ReleaseMark:
    """The master's record that one definition of a group makes a host outdated.

    Digests could confirm the guess of a password, so no message or query shows them.

    Attributes:
        number: of the deployment.
        digest: one part of that definition's digest, or '' until the host has reported it. All
            other digests are only the part for the options; see `domain/digests.py`.
        timestamp: of the deployment's end. A removal stops the runs of earlier generations.
        replaced: some digests that other hosts had before the first deployment that it missed.
        released: some digests that other hosts have had since the last one. After a reversal, the
            host's own last digest comes first. While `digest` is '', the mark names all others.
        is_accepted: an operator has accepted the definition, so the host is not outdated.
    """

    group: NameOrEmpty
    address: NameOrEmpty
    number: Count
    reason: MarkReason = MarkReason.MISSED
    digest: NameOrEmpty = field(default="", repr=False)
    timestamp: Count = 0
    replaced: tuple[Name, ...] = field(default=(), repr=False)
    released: tuple[Name, ...] = field(default=(), repr=False)
    is_accepted: bool = False

    @property
    def key(self) -> Key:
        reverted, outdated, stale = mark_keys(self.group, self.address)
        if self.reason is MarkReason.STALE:
            return stale
        return reverted if self.reason is MarkReason.REVERTED else outdated

    def names(self, digest: str | None) -> bool:
        """Return whether the mark is about a host's definition; see `ReleaseMarks.digest_at`."""
        if digest is None:
            return False
        if not digest:
            return self.reason in (MarkReason.MISSED, MarkReason.REMOVED)
        if not self.digest:
            return options_part(digest) not in self.released
        return self.digest in (options_part(digest), files_part(digest))


#: A list of programs in the record of a deployment has at most this many names.
NAMES_STORED_MAX: Final = 100


@immutable
class Rotation:
    """A group whose environment files a deployment changes, and the hosts that keep old ones."""

    group: Name
    stale_hosts: tuple[Name, ...] = ()


@immutable
class Deployment:
    """The master's record of one `cluster update`; see `core/deployment/machine.py`.

    Attributes:
        number: counts the deployments of the cluster, from 1.
        timestamp: identifies it to the hosts, and orders it among the operators' commands.
        groups: those whose definitions or rules it changes.
        operator, issued_at: the name that the operator gave, if any, and the host of the command.
        began_s, ended_s: in POSIX seconds. `ended_s` is 0 until it has ended.
        at_a_time, timeout_s, healthy_time_s, reverts: the options of the command.
        replaces: the number of the unfinished deployment that it has replaced, or 0.
        previous_rules: the sections that its reversal restores, in the order in which it does so.
            Each is encoded like `RulesRecord.sections`, and may contain secrets.
        final_rules: the sections that its success stores, because they change a placement, or ''.
        changed_options: the names of the programs' options that it changes, without any value.
        rotations: the changes of environment files.
        new_paths: each group with a path for its `ApplicationRecord.release_paths`.
        were_off: the programs of `groups` that nothing had requested when it began.
        were_down: the programs of `groups` that were down when it began, or optional and starting,
            and those that require one of `groups` and did not work then.
        waiting_for: why the next hosts do not begin, or ''.
        is_overdue: `timeout_s` has expired during a stop or an init job, which it awaits.
        reason, failed_on: why it has failed, and on which host. That is '' if no host is at fault.
        is_cancelled: an operator has asked for its reversal.
        untested: after a success, the changed programs that have run on no host.
        unchecked: after a success, the programs with a check that could not be attempted.
        still_failing: from CONFIRMING on, the optional programs that did not work before and still
            do not.
    """

    number: Count = 0
    timestamp: Count = 0
    groups: tuple[Name, ...] = ()
    state: DeploymentState = DeploymentState.RUNNING
    operator: Text = ""
    issued_at: NameOrEmpty = ""
    began_s: PosixSeconds = 0
    ended_s: PosixSeconds = 0
    at_a_time: Count = 1
    timeout_s: Count = 300
    healthy_time_s: Count = 10
    reverts: bool = True
    replaces: Count = 0
    previous_rules: tuple[str, ...] = field(default=(), repr=False)
    were_down: tuple[str, ...] = ()
    waiting_for: str = ""
    is_overdue: bool = False
    reason: str = ""
    failed_on: NameOrEmpty = ""
    is_cancelled: bool = False
    untested: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    still_failing: tuple[str, ...] = ()
    final_rules: str = field(default="", repr=False)
    were_off: tuple[str, ...] = ()
    changed_options: tuple[str, ...] = ()
    rotations: tuple[Rotation, ...] = ()
    new_paths: tuple[tuple[Name, Text], ...] = ()

    @property
    def key(self) -> Key:
        return "deployment", str(self.number), ""


@immutable
class DefinitionChange:
    """The digests of a group's definition on one host, before and after a deployment.

    A digest is '' if the host does not have the group. No API may show a digest to the role
    `watch`; see `plugin/config/definitions.py`.
    """

    group: Name
    old: NameOrEmpty = field(default="", repr=False)
    new: NameOrEmpty = field(default="", repr=False)


@immutable
class HostStep:
    """The master's record of one host's part in a deployment.

    Each host has a record of its own, so that the size of a write does not grow with the cluster.

    Attributes:
        number: that of the deployment.
        files: the digest of all definitions in the host's files, at the time of the preview.
        were_failing: the programs whose failure would be no deterioration.
        is_idle: it loads the release side by side with the other standbys, and runs none of it.
        detail: what it waits for, why it is SKIPPED, or what has failed after it was REVERTED.
        failure: why the release has failed on it, or ''.
        is_closed: it needs no further command. After a failure, that is so only when its files
            define what it has loaded, and that is not the failed release.
    """

    number: Count
    host: Name
    files: NameOrEmpty = field(default="", repr=False)
    changes: tuple[DefinitionChange, ...] = ()
    were_failing: tuple[str, ...] = ()
    state: StepState = StepState.PENDING
    is_idle: bool = False
    detail: str = ""
    failure: str = ""
    is_closed: bool = False

    @property
    def key(self) -> Key:
        return "step", str(self.number), self.host


@immutable
class VoterRecord:
    """The stored list of the hosts that count for the quorum. Only the table's store writes it.

    Attributes:
        voters: the name of each, with the ID of its disk or '' if it has reported none.
        is_from_nats: the table was last committed in NATS mode. No host votes there, and the record
            lists the directors, because a later mesh or star must load the table from them.
    """

    voters: tuple[tuple[str, str], ...]
    is_from_nats: bool = False

    @classmethod
    def of(cls, disks: Mapping[str, str]) -> VoterRecord:
        """Create the record from a mapping of each voting host to the ID of its disk."""
        return cls(tuple(sorted(disks.items())))

    @property
    def key(self) -> Key:
        return VOTERS_KEY

    @property
    def names(self) -> str:
        """The names of the voters, as they are shown to operators."""
        return ", ".join(name for name, _ in self.voters)


@immutable
class Director:
    """A director, with the details that other hosts need to connect to it.

    Attributes:
        key: its public CURVE key when it was promoted; '' for a director of the option.
    """

    name: str
    host: str = ""
    port: int = 0
    key: NameOrEmpty = ""


@immutable
class DirectorRecord:
    """The stored list of the directors, after a promotion or a demotion.

    It overrides the option `directors`.

    Attributes:
        stamp: a timestamp above that of the previous record.
        directors: empty if the cluster has been a mesh since, so that the option applies again.
        demoted: the former directors that have yet to hand over their stops. It shrinks without a
            new `stamp`, so only the value in the table is valid.
    """

    stamp: Count
    directors: tuple[Director, ...]
    demoted: tuple[Name, ...] = ()

    @property
    def key(self) -> Key:
        return DIRECTORS_KEY

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(director.name for director in self.directors)


@immutable
class Deletion:
    """Takes the place of a record in a batch of changes, and removes that record from the table."""

    key: Key


DIRECTORS_KEY: Final = ("directors", "", "")
VOTERS_KEY: Final = ("voters", "", "")
#: The kind of a record, a name and a host. Either of the last two may be ''.
Key = tuple[str, str, str]
TableRecord = (
    DesiredState
    | Assignment
    | ApplicationRecord
    | HostRecord
    | ClusterRecord
    | RulesRecord
    | ReleaseMark
    | Deployment
    | HostStep
    | VoterRecord
    | DirectorRecord
    | Deletion
)


def apply_records(table: dict[Key, TableRecord], records: Iterable[TableRecord]) -> None:
    """Add, replace and delete the records of a table."""
    for record in records:
        if isinstance(record, Deletion):
            table.pop(record.key, None)
        else:
            table[record.key] = record


def without_defaults(value: Any, omit: Collection[str] = ()) -> Any:
    """Convert nested dataclasses to dicts and lists, leaving out fields that have default values.

    Fields whose names are in `omit` are left out too, at any depth.
    """
    if is_dataclass(value):
        return {
            spec.name: without_defaults(each, omit)
            for spec in fields(value)
            if spec.name not in omit
            and (each := getattr(value, spec.name)) != spec.default
            and (each or spec.default_factory is MISSING)
        }
    if isinstance(value, Mapping):
        return {key: without_defaults(each, omit) for key, each in value.items()}
    if isinstance(value, tuple):
        return [without_defaults(each, omit) for each in value]
    return value
