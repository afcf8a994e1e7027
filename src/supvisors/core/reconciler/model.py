"""The input and the result of `reconcile()`. Times in s are on the caller's monotonic clock."""

from __future__ import annotations

import math
from collections import ChainMap
from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum
from typing import Final, Literal

from supvisors.core.protocol.records import (
    NO_CAUSE,
    ApplicationRecord,
    Assignment,
    Cause,
    DesiredState,
    Key,
    RunRecord,
    slot_key,
)
from supvisors.domain.immutable import immutable, replace
from supvisors.domain.model import FAILED_HEALTH
from supvisors.domain.permits import Fencing
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    StartingStrategy,
)
from supvisors.domain.runs import (
    HOST_FAILURES_MAX,
    STABLE_S,
    HealthState,
    LoadedRules,
    Phase,
    ProgramKind,
    ProgramReport,
    Run,
    UpdateStage,
)

#: At most this many runs are pending in the cluster, and this many on one host.
PENDING_MAX: Final = 64
PENDING_PER_HOST_MAX: Final = 16
#: A failover may exceed these limits by this number, so that it never waits behind other starts.
PENDING_RESERVE: Final = 8


class HostState(StrEnum):
    """The state of a host according to the failure detector."""

    #: Its reports are up to date.
    REPORTING = "reporting"
    #: It will report, or be declared lost, within seconds.
    LATE = "late"
    #: It may be running, but it does not report; for example, its agent is down.
    UNREACHABLE = "unreachable"
    LOST = "lost"
    SHUT_DOWN = "shut_down"


class PermitWait(StrEnum):
    """What the master waits for before the permit of a lost host counts as over."""

    #: The host, because the whole network has only just returned.
    RECONNECTION = "reconnection"
    #: The promises of a majority of the voters.
    PROMISES = "promises"
    #: The end of a permit that no longer is renewed.
    EXPIRY = "expiry"
    #: The host or an operator, because a director has left it a standing permit at its shutdown,
    #: or because a star or NATS cluster has too few directors to suspend anything.
    STANDING = "standing"


@immutable
class LostPermit:
    """The directors' permit with which a lost host may still run its programs.

    Attributes:
        lost_at: see `HostRecord`. Only a later confirmation that the host is off counts.
        end_s: from when the programs are certainly suspended.
        acknowledged_s: the latest time from which the permit can count.
    """

    wait: PermitWait
    lost_at: int = 0
    end_s: float = math.inf
    acknowledged_s: float = math.inf


@immutable
class Host:
    """The state and load of one host, as `reconcile()` sees it.

    Attributes:
        incarnation: of its supervisord.
        accepts_starts: it reports, follows the master, and has a supervisord that is not ending.
        drain: the command that drained it, or None.
        is_abandoned: its supervisord has died, and none has come back to adopt its programs.
        is_stalled: its supervisord does not respond, so its agent can only stop programs.
        loading: the expected loading of its live and pending runs and of reservations, in percent.
        runs: the number of managed runs and reservations that `loading` covers.
        pending: the number of its pending runs.
        renewed_s: unless it reports, its entry in `Hosts.renewed_s`; otherwise 0.
        node: its host string in the roster, or '' if that equals its name.
        labels: its option `labels`. They only explain why it is not among a slot's candidates.
        is_shutting_down: its supervisord is stopping all programs in order to exit.
        contact_s: if it is lost, when its last heartbeat arrived. Otherwise, or if none did, None.
        cut_from: the master, if the host is alive but its link to the master is broken. It only
            explains why a command fails.
        has_guard: its supervisord has a permit guard.
        has_agent_left: its agent has announced its own stop. The host is then only late at first.
        permit: if it is lost, what is known of the permit that it may have from the directors.
    """

    state: HostState = HostState.LOST
    incarnation: str = ""
    accepts_starts: bool = False
    drain: Cause | None = None
    is_abandoned: bool = False
    is_stalled: bool = False
    loading: int = 0
    runs: int = 0
    pending: int = 0
    renewed_s: float = 0.0
    node: str = ""
    labels: tuple[str, ...] = ()
    is_shutting_down: bool = False
    contact_s: float | None = None
    cut_from: str = ""
    has_guard: bool = False
    permit: LostPermit | None = None
    has_agent_left: bool = False

    @property
    def lacks_agent(self) -> bool:
        """Whether its programs may run, but no command can reach them until its agent is back."""
        is_expected_back = self.state is HostState.LATE and self.has_agent_left
        return self.state is HostState.UNREACHABLE or is_expected_back

    @property
    def is_gone(self) -> bool:
        return self.state in (HostState.LOST, HostState.SHUT_DOWN)

    def with_runs(self, rule: ProcessRule, count: int) -> Host:
        """Return the host with more runs of a program, or with fewer if `count` is negative."""
        loading = max(0, self.loading + count * rule.expected_loading)
        return replace(self, loading=loading, runs=max(0, self.runs + count))


_REMOVED_HOST: Final = Host()


@immutable
class Cluster:
    """The input of `reconcile()` that all applications share, such as the hosts and the time.

    Attributes:
        timestamp: the highest known one, which dates the ends of runs.
        may_act: the caller is the master. Otherwise the result only describes the slots.
        pending: the number of pending runs on reporting hosts.
        cold_starts: see `ClusterRecord`.
        ending: the command that restarts or shuts down the cluster, or None.
        conciliation_strategy: None if the option is not set.
        rules_at: the timestamp of the stored rules, or 0. Earlier failures have a lower `ended_at`.
        inherited_s: no permit of an earlier master began later. None unless the caller is master.
        quorum_since_s: when the caller last gained a quorum, or None while it has none.
    """

    hosts: Mapping[str, Host]
    now_s: float = 0.0
    timestamp: int = 1
    may_act: bool = True
    pending: int = 0
    cold_starts: int = 0
    ending: Cause | None = None
    starting_strategy: StartingStrategy = StartingStrategy.CONFIG
    conciliation_strategy: ConciliationStrategy | None = None
    inherited_s: float | None = None
    rules_at: int = 0
    quorum_since_s: float | None = None
    fencing: Fencing = Fencing.NONE

    @property
    def has_permits(self) -> bool:
        """Whether the directors acknowledge the hosts, which fence their programs without that."""
        return self.fencing is Fencing.PERMITS

    def host(self, name: str) -> Host:
        """Return a host. One that was removed from the cluster counts as lost."""
        return self.hosts.get(name, _REMOVED_HOST)

    def is_reporting(self, name: str) -> bool:
        """Return whether the reports of a host are up to date."""
        return self.host(name).state is HostState.REPORTING

    def with_runs(self, name: str, rule: ProcessRule, count: int) -> Cluster:
        """Return the cluster after `Host.with_runs` for one host, without copying the others."""
        # The copy is a ChainMap of the changed hosts and the original mapping.
        hosts = self.hosts
        changed, others = hosts.maps if isinstance(hosts, ChainMap) else ({}, hosts)
        if name in hosts:
            changed = {**changed, name: hosts[name].with_runs(rule, count)}
        return replace(self, hosts=ChainMap(changed, others))  # type: ignore[arg-type]

    def predates_rules(self, run: RunRecord) -> bool:
        """Return whether a run failed under earlier rules, so that it stops no other program."""
        return 0 < run.ended_at < self.rules_at

    def node(self, name: str) -> str:
        """Return the node of a host. The hosts with the same host string form one node."""
        return self.host(name).node or name


class StayReason(StrEnum):
    """Why a program keeps its host, although it fails there or that host is to be left.

    `moves.py` returns these, and each has a golden case `stay_NAME`. A move that the status of the
    program already explains has a `Reason` instead: NO_HOST_FITS, OTHER_DISABLED, REQUIREMENT,
    HOST_UNREACHABLE, RUNNING_JOB or PROGRAM_STOPPING.
    """

    # An operator is at work, so failures do not count.
    PAUSED = "paused"
    UPDATE_UNFINISHED = "update_unfinished"
    REQUIRED_STOPPED = "required_stopped"
    #: One of these three has ended, and the program has not been tried since.
    NOT_TRIED_AGAIN = "not_tried_again"

    # The option `move_after`.
    NEVER = "never"
    WAITING = "waiting"

    # The failure is no reason for a move, or not yet.
    #: New rules or an operator's start have followed it.
    OLD_FAILURE = "old_failure"
    OUTSIDE_HOME = "outside_home"
    NOT_RETRIED = "not_retried"
    ROLLING_RESTART = "rolling_restart"
    #: The process runs, and has only missed the deadline of its readiness check.
    MAY_BE_SLOW = "may_be_slow"
    FEW_FAILURES = "few_failures"
    BACK_OFF = "back_off"
    #: Its home is a node, and has a host that it has not tried.
    UNTRIED_HOST_IN_HOME = "untried_host_in_home"
    NOT_NEEDED = "not_needed"

    # A move would not help, or would do harm.
    #: It would stop a service that works; see `bystanders.py`.
    BYSTANDER = "bystander"
    #: The agent of the home is down, so nothing could stop the programs there.
    AGENT_DOWN = "agent_down"
    NO_OTHER_HOST = "no_other_host"
    BETWEEN_PASSES = "between_passes"
    #: It runs although it is UNHEALTHY, and might end up with no process at all.
    MIGHT_NOT_START = "might_not_start"
    DISABLED = "disabled"
    UNMET_REQUIREMENT = "unmet_requirement"
    HALTED = "halted"
    CLUSTER_ENDING = "cluster_ending"

    # A drain, a `move` or a dead supervisord does not apply to it, or not yet.
    REPLICA = "replica"
    UNMANAGED = "unmanaged"
    STARTED_BY_HAND = "started_by_hand"
    DRAIN_FAILED = "drain_failed"
    NOT_RESTARTED = "not_restarted"
    NOT_ITS_TURN = "not_its_turn"


@immutable
class Stay:
    """The decision not to move a program or its application.

    Attributes:
        next_host: where it would go if it keeps failing, or '' if it would stay nevertheless.
        bystander, offered_host: for BYSTANDER, that service, and where `move` could take them.
    """

    reason: StayReason
    next_host: str = ""
    bystander: str = ""
    offered_host: str = ""


@immutable
class Unmet:
    """An entry of a program's `requires` that is not met.

    Attributes:
        entry: the name of an application, or a namespec.
        is_expected: it is about to be met, because it is starting.
    """

    entry: str
    is_expected: bool = False


@immutable
class Slot:
    """The unit that `reconcile()` starts and stops: a single-instance program, or one replica.

    Attributes:
        replica: the host of a replica, otherwise ''.
        desired: merged over the application, the program and the replica.
        candidates: the hosts that have the program and that its rule allows, the preferred first.
        reports: by host. Only those of reporting hosts are used.
        changed_s: when the assignment last changed. Forgetting it only delays a deadline.
        stop_wait_s: Supervisor's `stopwaitsecs`; with `self_fence`, the longest on any host.
        started_ms: during a conflict, when each host's copy started, on a common clock.
        unmet: the entries of its `requires` that are not met.
        other_rules: by host, the loaded options if their `requires` or schedule differ from `rule`.
        requires_depth: higher than that of the programs of its application that it requires.
        home: the hosts to which `reconcile()` has restricted a program of a colocated application.
            These are the hosts of `ApplicationRecord.home`, or of the next home. It is empty if the
            application fits nowhere, and None if there is no restriction.
        reserved_on: the host whose loading includes this program while it waits to start, or ''.
        selected_host: the host that `#` or `@` selects, even if it lacks the program, or ''. It is
            only displayed.
        is_only_on_excluded_hosts: a single-instance program has no candidate, but is not removed
            from the cluster, because a host that its rule does not allow has it.
        excluded_runs: the active copies on members that its rule does not allow. They are never
            recorded and never cause the stop of another copy, because members are not trusted.
        occupants: by node, the programs there that have the same `apart`, including this one.
        kind, priority: under `failover`, those of its Supervisor section.
        is_exit_final: see `ProcessRule.is_exit_final`.
        program: under `failover`, the name of that section if it has `numprocs`, otherwise ''.
        is_omitted: its application does without it, because the home does not define it.
        lacking: if `home` is empty, the programs that each host lacks. It is only displayed.
        update: its stage on the host of its run, unless that host is unavailable or to be left.
        outdated_hosts: those whose definition of its group is not the cluster's release.
        was_off_before_update: nothing requested it before an update that has not succeeded.
        excuse: why its failures do not count at present, or None. `reconcile()` sets it.
        returned_to: the drained host that it may use, because the drain has failed, or ''.
            `reconcile()` sets it.
    """

    namespec: str
    replica: str
    rule: ProcessRule
    desired: DesiredState
    candidates: tuple[str, ...] = ()
    reports: Mapping[str, ProgramReport] = field(default_factory=dict)
    assignment: Assignment | None = None
    changed_s: float = 0.0
    stop_wait_s: int = 10
    started_ms: Mapping[str, int] = field(default_factory=dict)
    unmet: tuple[Unmet, ...] = ()
    requires_depth: int = 0
    home: tuple[str, ...] | None = None
    reserved_on: str = ""
    selected_host: str = ""
    is_only_on_excluded_hosts: bool = False
    excluded_runs: tuple[RunRecord, ...] = ()
    occupants: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    kind: ProgramKind = ProgramKind.SERVER
    priority: int = 0
    is_exit_final: bool = False
    program: str = ""
    is_omitted: bool = False
    lacking: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    update: UpdateStage = UpdateStage.NONE
    outdated_hosts: tuple[str, ...] = ()
    other_rules: Mapping[str, LoadedRules] = field(default_factory=dict)
    was_off_before_update: bool = False
    excuse: StayReason | None = None
    returned_to: str = ""

    @property
    def key(self) -> Key:
        return slot_key(self.namespec, self.replica)

    @property
    def run(self) -> RunRecord | None:
        """The record of the program's current or last execution, or None if it has had none."""
        return self.assignment.run if self.assignment is not None else None

    @property
    def live_runs(self) -> list[RunRecord]:
        """The program's executions that are pending, running or stopping, including duplicates."""
        if self.assignment is None:
            return []
        if not self.assignment.others:
            return [self.assignment.run] if self.assignment.run.is_alive else []
        return [run for run in (self.assignment.run, *self.assignment.others) if run.is_alive]

    @property
    def active_run(self) -> RunRecord | None:
        """The assigned run, unless it is ending or has ended."""
        run = self.run
        return run if run is not None and run.is_active else None

    @property
    def active_runs(self) -> list[RunRecord]:
        """The live runs that are not ending."""
        return [run for run in self.live_runs if run.is_active]

    @property
    def completed_run(self) -> RunRecord | None:
        """The assigned run, if it has ended with an expected exit."""
        return self.run if self.run is not None and self.run.phase is Phase.COMPLETED else None

    @property
    def is_serving(self) -> bool:
        """Whether it has an active run. A floating address alone serves no client."""
        return self.active_run is not None and self.kind is not ProgramKind.FLOATING_ADDRESS

    @property
    def worked_on(self) -> str:
        """The host on which it last worked, or ''."""
        return self.assignment.worked_on if self.assignment is not None else ""

    @property
    def working_since_s(self) -> float:
        """When a program that works began to do so. Only a failure or a move interrupts that."""
        working_ms = self.assignment.working_ms if self.assignment is not None else 0
        return self.changed_s - working_ms / 1000

    @property
    def unmet_outside(self) -> list[Unmet]:
        """The unmet entries that belong to other applications."""
        application = self.namespec.partition(":")[0]
        return [each for each in self.unmet if each.entry.partition(":")[0] != application]

    @property
    def first_unmet(self) -> Unmet | None:
        """The entry that decides its status: one that is not about to be met, if there is one."""
        return min(self.unmet, key=lambda each: each.is_expected) if self.unmet else None

    @property
    def pool(self) -> str:
        """A name that it shares with the processes that can do its work."""
        return self.program or self.namespec

    @property
    def wait_order(self) -> tuple[float, int]:
        """A sort key that puts it after the programs for which its start may wait."""
        return self.rule.start_order, self.requires_depth

    @property
    def stop_order(self) -> tuple[float, ...]:
        """Its place in the stop order of its application. The highest value stops first."""
        return self.rule.stop_order(self.requires_depth, self.kind, self.priority, self.stop_wait_s)

    def with_run(self, run: RunRecord) -> Slot:
        """Return the slot with a changed record of its assigned run; its timeouts continue."""
        return replace(self, assignment=self.assignment and replace(self.assignment, run=run))

    def partner_on(self, node: str) -> str:
        """Return a program on a node from which this one must stay apart, or ''."""
        return next((name for name in self.occupants.get(node, ()) if name != self.namespec), "")

    def reported(self, record: RunRecord) -> Run | None:
        """Return the host's own report of the execution that `record` describes, or None."""
        report = self.reports.get(record.address)
        if report is None or report.run is None:
            return None

        run = report.run
        is_same = run.incarnation == record.incarnation and run.run_id == record.run_id
        return run if is_same else None

    @property
    def awaits_confirmation(self) -> bool:
        """Whether it is down after a pause, and its host is not known to be off."""
        is_suspended = self.run is not None and self.run.is_fence_suspended
        return is_suspended and not self.live_runs and not self.desired.is_paused

    @property
    def wanted_self_fence_s(self) -> int:
        """The `self_fence` that its runs should have now."""
        return 0 if self.desired.is_paused else self.rule.self_fence

    @property
    def has_outdated_self_fence(self) -> bool:
        """Whether its active run may have another `self_fence` than it should."""
        run = self.active_run
        if run is None:
            return False
        return run.next_self_fence_s is not None or run.self_fence_s != self.wanted_self_fence_s

    @property
    def is_excluded_replica(self) -> bool:
        """Whether it is a replica that the application does not count on, as after `autostart`."""
        return bool(self.replica) and not self.candidates

    def is_left_unhealthy(self, now_s: float) -> bool:
        """Return whether the program is UNHEALTHY on a host that has given up on restarting it."""
        run = self.active_run
        reported = self.reported(run) if run is not None else None
        if reported is None or reported.health is not HealthState.UNHEALTHY:
            return False

        is_recent = now_s < self.changed_s + STABLE_S  # after that, the host restarts it again
        return self.rule.is_service and reported.failures >= HOST_FAILURES_MAX and is_recent

    def is_ready(self, run: RunRecord) -> bool:
        """Return whether a run has been RUNNING and passed its readiness check, or has completed.

        A `wait_exit` job must complete. Later restarts within the run do not change the result.
        """
        if run.phase is Phase.COMPLETED:
            return True
        return run.has_started and not run.awaits_readiness and not self.rule.wait_exit


@immutable
class Application:
    """The input of `reconcile()` for one application, which is a Supervisor group.

    Attributes:
        is_managed: the rules name it. Otherwise it has slots only for requested starts.
        earlier_application: one whose automatic start or `start --all` must finish first; or,
            while the cluster ends or `stop --all` applies, one that must stop first. Otherwise ''.
        moving_application: another one that a drain must finish moving first, otherwise ''.
        running_jobs: its scheduled jobs that have a live run. They are not among its `slots`.
        may_leave: the programs that a drain or a `move` may stop now, or None for all of them. The
            others wait for their clients; see `move_order.py`.
        leaving_entries: the entries of its `requires` that a drain or a `move` is about to stop.
    """

    record: ApplicationRecord
    rule: ApplicationRule
    slots: tuple[Slot, ...]
    is_managed: bool = True
    earlier_application: str = ""
    moving_application: str = ""
    running_jobs: tuple[Slot, ...] = ()
    may_leave: tuple[str, ...] | None = None
    leaving_entries: tuple[str, ...] = ()

    def lets_leave(self, slot: Slot) -> bool:
        """Return whether a drain or a `move` may stop one of its programs now."""
        return self.may_leave is None or slot.namespec in self.may_leave


class State(StrEnum):
    """The current state of a slot (a single-instance program, or one replica)."""

    #: It should not run, and does not.
    STOPPED = "stopped"
    #: By `supervisorctl stop`, or by the conciliation strategy STOP.
    STOPPED_BY_OPERATOR = "stopped_by_operator"
    DISABLED = "disabled"
    #: A replica that its host is not expected to run, or a program that no host has any more.
    ABSENT = "absent"
    #: It has started and passed its readiness check, or it has completed.
    READY = "ready"
    #: It runs, and a rolling restart, a drain or a move will stop it when its turn comes.
    OUTDATED = "outdated"
    #: It is down, is being retried, or has missed a deadline. It is not in progress, so later
    #: programs normally start, or are BLOCKED if it is required.
    FAILED = "failed"
    #: No host fits.
    UNSCHEDULABLE = "unschedulable"
    #: A required earlier program, or an entry of its `requires`, is down.
    BLOCKED = "blocked_by_failure"

    #: It stops when its turn in the stop sequence comes.
    STOPPING = "stopping"
    #: Its run is ending, without regard to the stop sequence.
    RELOCATING = "relocating"
    WAITING = "waiting_for_dependency"
    #: It gets a run as soon as the limits on pending runs allow.
    STARTABLE = "startable"
    STARTING = "starting"


IN_PROGRESS: Final = frozenset(
    {State.STOPPING, State.RELOCATING, State.WAITING, State.STARTABLE, State.STARTING}
)
UNSETTLED: Final = IN_PROGRESS | {State.OUTDATED}
BEING_STOPPED: Final = frozenset({State.STOPPING, State.RELOCATING})
FAILURES: Final = frozenset({State.FAILED, State.UNSCHEDULABLE, State.BLOCKED})
#: The states of a program that should run but does not work, and that no command waits for.
DOWN_FOR_NOW: Final = FAILURES | {State.DISABLED}


class Reason(StrEnum):
    """Why a program or replica is in its current state."""

    NONE = ""
    NOT_REQUESTED = "not_requested"
    COMPLETED = "completed"
    #: `subject` is the program whose count excludes this process.
    SURPLUS = "surplus"
    #: `subject` is the program whose failure has stopped the application.
    HALTED = "halted"
    #: `subject` is the slot's host in the following ones.
    CRASHED = "crashed"
    STOPPED_UNTRUSTED = "stopped_untrusted"
    HOST_LOST = "host_lost"
    HOST_SHUT_DOWN = "host_shut_down"
    HOST_UNREACHABLE = "host_unreachable"
    #: It has failed, and is retried on its host when the agent there is back.
    AGENT_DOWN = "agent_down"
    HOST_DRAINED = "host_drained"
    HOST_JOINED_LATE = "host_joined_late"
    PROGRAM_REMOVED = "program_removed"
    UPDATE_IN_PROGRESS = "update_in_progress"
    START_OVERDUE = "start_overdue"
    STOP_OVERDUE = "stop_overdue"
    FENCING = "fencing"
    NOT_READY = "not_ready"

    START_FAILED = "start_failed"
    RESTART_LIMIT = "restart_limit"
    #: The program has failed repeatedly, and is between two attempts or in the middle of one.
    BACK_OFF = "back_off"
    RETRYING = "retrying"
    START_REJECTED = "start_rejected"
    APPLICATION_RESTARTS = "application_restarts"
    APPLICATION_MOVES = "application_moves"
    #: `subject` is the scheduled job for whose end a drain waits.
    RUNNING_JOB = "running_job"
    #: `subject` is the only host that the strategy LOCAL allows, otherwise ''.
    NO_HOST_FITS = "no_host_fits"
    #: `subject` is the host that has too many pending runs, or '' for the cluster.
    THROTTLED = "throttled"
    #: `subject` is the other program or application in the following ones.
    EARLIER_PROGRAM = "earlier_program"
    EARLIER_APPLICATION = "earlier_application"
    PROGRAM_STOPPING = "program_stopping"
    OTHER_DISABLED = "other_disabled"
    ROLLING_RESTART_FAILED = "rolling_restart_failed"
    #: `subject` is an unmet entry of `requires`.
    REQUIREMENT = "requirement"
    #: `subject` is one of the `leaving_entries`.
    REQUIREMENT_MOVES = "requirement_moves"


#: The reasons of a failed program that the master keeps trying to start.
RETRIES: Final = frozenset({Reason.BACK_OFF, Reason.RETRYING})
#: The reasons of a program that is down, and that an operator can still send to another host.
MOVABLE_WHILE_DOWN: Final = RETRIES | {Reason.HOST_SHUT_DOWN, Reason.AGENT_DOWN}
#: The reasons of a start that waits for the host of the previous run.
AWAITS_HOST: Final = frozenset(
    {Reason.UPDATE_IN_PROGRESS, Reason.HOST_UNREACHABLE, Reason.AGENT_DOWN}
)
#: The failures that are due to a program, and not to the absence of a host.
OWN_FAILURES: Final = RETRIES | {
    Reason.START_FAILED,
    Reason.NOT_READY,
    Reason.CRASHED,
    Reason.RESTART_LIMIT,
}


@immutable
class Status:
    """The state of a program or replica, with everything that explains it.

    Attributes:
        cause: why the slot is to start or to stop, or why it did.
        deadline_s: when the status changes even if nothing else does, or None.
    """

    state: State
    reason: Reason = Reason.NONE
    subject: str = ""
    cause: Cause = NO_CAUSE
    deadline_s: float | None = None

    @property
    def is_ending(self) -> bool:
        """Whether the program's live runs are being stopped, by a command or by their host."""
        return self.state in BEING_STOPPED or self.reason is Reason.FENCING


@immutable
class Command:
    """A start, stop, cancellation or change of `self_fence` that the master sends to a host.

    It may be sent only after the program's assignment has been committed.
    """

    action: Literal["start", "cancel", "stop", "self_fence"]
    run: RunRecord


@immutable
class SlotOutcome:
    """The result of `reconcile()` for one program or replica: its status and its commands.

    Attributes:
        slot: the input with its new assignment, which must be written if it differs.
        own_status: the status before step 4 applies the effects of the other slots. For a
            colocated application that must leave its home, it already shows that.
        stay: why it keeps its host, if it fails there or that host is to be left.
        uptime_due_s: when it will have worked for so long that its assignment changes, or None.
    """

    slot: Slot
    own_status: Status
    status: Status
    commands: tuple[Command, ...] = ()
    stay: Stay | None = None
    uptime_due_s: float | None = None

    @property
    def deadline_s(self) -> float | None:
        """When the outcome changes even if nothing else does, or None."""
        deadlines_s = (self.status.deadline_s, self.uptime_due_s)
        return min((each for each in deadlines_s if each is not None), default=None)

    @property
    def is_on_probation(self) -> bool:
        """Whether a rolling restart waits to see that the program's new run keeps working."""
        return self.status.state is State.READY and self.status.deadline_s is not None

    @property
    def is_outdated_and_late(self) -> bool:
        """Whether its run waits to be replaced, and has never become ready."""
        run = self.slot.run
        is_outdated = self.status.state is State.OUTDATED
        return is_outdated and run is not None and not self.slot.is_ready(run)

    @property
    def is_healthy(self) -> bool:
        """Whether the program works, or is not meant to run."""
        state = self.own_status.state
        if state in FAILURES or state in IN_PROGRESS:
            return False

        run = self.slot.run
        reported = self.slot.reported(run) if run is not None else None
        return reported is None or reported.health not in FAILED_HEALTH


@immutable
class Result:
    """The result of `reconcile()`: the updated application record, and each program's outcome.

    The outcomes are in the order of the input's slots. `endings` are the crashes for which the
    caller must shut down or restart the cluster. At `deadline_s`, the record changes by itself.
    """

    record: ApplicationRecord
    outcomes: tuple[SlotOutcome, ...]
    endings: tuple[Cause, ...] = ()
    deadline_s: float | None = None
