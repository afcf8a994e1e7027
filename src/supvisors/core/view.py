"""Read-only views of the core's state, for the command handlers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, Literal, NamedTuple

from supvisors.core.deployment.machine import DeploymentRecords
from supvisors.core.findings import Finding
from supvisors.core.protocol.messages import Absence, Fence
from supvisors.core.protocol.records import JobRecord
from supvisors.core.reconciler.model import State
from supvisors.core.state.process import ProcessOnAddress
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationStatus,
    HealthStatus,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.domain.notice import Notice
from supvisors.domain.process_info import Transition
from supvisors.domain.rules import ApplicationRule, ProcessRule

IntentState = Literal["auto", "started", "stopped", "disabled", "surplus", "drained"]
#: The intents that keep a process from starting.
HELD: Final[frozenset[IntentState]] = frozenset({"stopped", "disabled", "surplus"})


def replica_name(namespec: str, address: str) -> str:
    """Return the name of one replica of a program, for messages."""
    return f"{namespec} at {address}"


@dataclass(frozen=True, slots=True)
class Intent:
    """An operator's command, such as a stop or drain, that still applies to a program or host.

    Attributes:
        name: a namespec or a host.
        stamp: the command's hybrid timestamp, in POSIX ns.
        by: the host that received the command.
        address: the host of the one replica to which the command applies, or ''.
    """

    kind: Literal["process", "address"]
    name: str
    wanted: IntentState
    stamp: int
    by: str
    why: str = ""
    address: str = ""


@dataclass(frozen=True, slots=True)
class PlanStatus:
    """A plan: the programs that are still starting or stopping for the same command or event.

    Attributes:
        plan_id: for a command, its request ID. If the command starts or stops several whole
            applications, `/APPLICATION` follows.
        action: "stop" while any of the slots is stopping.
        application: the application that is started or stopped as a whole, otherwise ''.
        waiting: the namespecs that are still waiting to start or stop.
        active: the namespecs that are starting or stopping.
        cause, address: the `kind` and `address` of its `Cause`.
        waits: the checks, requirements and self-fencing that it waits for. `why` includes them.
    """

    plan_id: str
    action: Literal["start", "stop"]
    application: str = ""
    waiting: tuple[str, ...] = ()
    active: tuple[str, ...] = ()
    why: str = ""
    cause: str = ""
    address: str = ""
    waits: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ReachableDirector:
    """A reachable director, as described by its latest heartbeat.

    Attributes:
        sent_ms: when that heartbeat was sent, by the director's clock, in POSIX ms.
        is_starting: see `Heartbeat`.
    """

    name: str
    incarnation: str
    sent_ms: int
    state: SupvisorsState
    is_starting: bool = False


@dataclass(frozen=True, slots=True)
class LeaseState:
    """The master lease in NATS mode, as a director last saw it.

    Attributes:
        holder: the master's address, or '' if the lease was released.
        age_s: the time since the last renewal was seen.
    """

    holder: str
    token: int
    age_s: float


class Statuses(NamedTuple):
    """The master's name and the statuses last published to clients, without further details."""

    supvisors: SupvisorsStatus
    master: str | None
    addresses: tuple[AddressStatus, ...]
    applications: tuple[ApplicationStatus, ...]
    processes: tuple[ProcessStatus, ...]
    health: tuple[HealthStatus, ...] = ()


@dataclass(frozen=True, slots=True)
class ClusterView:
    """A snapshot of the whole cluster state. The statuses are those last published to clients.

    Attributes:
        master: the master's address, or None if there is no master.
        addresses: in address list order.
        applications, processes: sorted by name.
        infos: each address's report on each process, sorted by process and then by address list
            order.
        conflicts: the namespecs of the processes that run on more hosts than their rule allows.
        dropped: the number of dropped messages for each sender that is being ignored.
        notices: the warnings about problems that an operator should check.
        fences: all known fence records, sorted by address.
        epoch: the epoch of this agent's vote, or 0 before its first vote.
        local: this agent's address.
        plans: the plans in progress, sorted by ID.
        intents: the commands that currently apply, sorted by kind and name.
        has_quorum: enough hosts can reach each other to elect a master.
        absences: the records of hosts that are switched off on purpose, sorted by address.
        rules: each RUNNING address with the digest of its rules, or '' if it has none.
        notes: informational messages that need no action.
        quorum: how many of the voters a master needs.
        voters: the hosts that count for the quorum.
        is_table_incomplete: the master waits for `cluster restore` or `cluster recover`.
        needs_recovery: `supvisors cluster recover` could restore the quorum at this host.
        why_no_master: the warning that explains the lack of a master, or '' if there is one.
        directors: the addresses that may become master; empty if every address may.
        lease: the master lease, if this host is a director in NATS mode and has seen one.
        is_partial: the statuses include last known ones, but `infos` covers only this host.
        health: the health of each process on each host, unless it is NONE; sorted by process.
        findings: the diagnoses of hosts and processes.
        heartbeats_ms: the remote and the local time of each host's last heartbeat, in POSIX ms.
            Those in `addresses` are as old as the last publication.
        is_current: this agent has a master and that master's table.
        suspensions: those on the hosts that report, sorted by process.
        default_fence_s: see `ProcessRule.without_suspension`.
        running: the number of RUNNING copies of processes, by application.
        standbys: for each application with `failover` that should run. A member has none.
    """

    supvisors: SupvisorsStatus
    master: str | None
    addresses: tuple[AddressStatus, ...]
    applications: tuple[ApplicationStatus, ...]
    processes: tuple[ProcessStatus, ...]
    infos: tuple[ProcessOnAddress, ...]
    conflicts: tuple[str, ...]
    dropped: tuple[tuple[str, int], ...]
    notices: tuple[Notice, ...] = ()
    fences: tuple[Fence, ...] = ()
    epoch: int = 0
    local: str = ""
    plans: tuple[PlanStatus, ...] = ()
    intents: tuple[Intent, ...] = ()
    has_quorum: bool = True
    absences: tuple[Absence, ...] = ()
    rules: tuple[tuple[str, str], ...] = ()
    notes: tuple[str, ...] = ()
    quorum: int = 1
    directors: tuple[str, ...] = ()
    lease: LeaseState | None = None
    voters: tuple[str, ...] = ()
    needs_recovery: bool = False
    is_table_incomplete: bool = False
    is_partial: bool = False
    why_no_master: str = ""
    #: For each label, the hosts that have it, in roster order.
    labelled: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    health: tuple[HealthStatus, ...] = ()
    findings: tuple[Finding, ...] = ()
    heartbeats_ms: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    is_current: bool = False
    suspensions: tuple[Suspension, ...] = ()
    default_fence_s: int | None = 0
    running: Mapping[str, int] = field(default_factory=dict)
    jobs: tuple[JobStatus, ...] = ()
    standbys: tuple[StandbyStatus, ...] = ()
    #: The IP address of each process that `floating_address` has added, by namespec.
    floating_addresses: Mapping[str, str] = field(default_factory=dict)
    #: That of the stored rules which this agent uses, or 0.
    rules_timestamp: int = 0
    #: The last few deployments, the oldest first. A member has none.
    deployments: tuple[DeploymentRecords, ...] = ()

    @property
    def is_member(self) -> bool:
        """Whether this is the view of a member, which has no table."""
        return bool(self.directors) and self.local not in self.directors

    @property
    def running_hosts(self) -> set[str]:
        """The names of the addresses that are RUNNING."""
        return {each.address_name for each in self.addresses if each.state is AddressState.RUNNING}

    @property
    def warnings(self) -> tuple[str, ...]:
        """The texts of `notices`."""
        return tuple(map(str, self.notices))


class Unready(StrEnum):
    """Why a host is not a ready standby of an application. The most useful to show come first."""

    UNFIT = "unfit"
    OUTDATED = "outdated"
    NO_QUORUM = "no_quorum"
    DOWN = "down"
    DRAINED = "drained"
    FULL = "full"
    APART = "apart"
    LACKS_PROGRAMS = "lacks_programs"
    EXCLUDED = "excluded"


class UnreadyHost(NamedTuple):
    """A host that is not a ready standby. `text` is a phrase that follows its name."""

    address: str
    reason: Unready
    text: str


class StandbyStatus(NamedTuple):
    """The hosts that could take over an application now, and the others, without its own.

    The lists have a maximum length, and the counts include the hosts that they omit.
    """

    application: str
    ready: tuple[str, ...]
    ready_count: int
    others: tuple[UnreadyHost, ...]
    other_count: int


@dataclass(frozen=True, slots=True)
class JobStatus:
    """A scheduled job. `next_s` is its next due time in POSIX seconds, or 0 if it is suspended.

    Attributes:
        error: the host's explanation if the latest run has failed.
        overdue_on: the host of a run that has continued past the next due time, otherwise ''.
    """

    record: JobRecord
    next_s: int
    error: str = ""
    overdue_on: str = ""


@dataclass(frozen=True, slots=True)
class Suspension:
    """A process that its host has suspended for lack of a permit.

    Attributes:
        since_ms: the beginning in POSIX ms, on this host's clock.
        why: the cause, as a clause that can follow "because".
    """

    namespec: str
    address: str
    since_ms: int
    why: str


@dataclass(frozen=True, slots=True)
class SlotStatus:
    """The state of a program or of one replica, with an explanation and a hint for operators.

    Attributes:
        replica: the host of a replica, otherwise ''.
        reason: the value of a `Reason`, "no_master" or "suspended".
        text: a message that explains the state.
        hint: what an operator can do about it, or ''.
        subject: the host, process or application that the reason is about, or ''.
        details: the option or strategy behind the state, or ''.
        unmet: the entries of its `requires` that are down.
    """

    replica: str
    state: State
    reason: str
    text: str
    hint: str
    subject: str = ""
    details: str = ""
    unmet: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ProcessExplanation:
    """The facts that explain the state of a process, for `supvisors why`.

    Attributes:
        managed: the rules mention its application.
        wanted: the command that currently applies, or None if only the rules apply.
        decided: why it is shown as FATAL, or which failure blocks its start; otherwise ''.
        places: each address with the reason why the process cannot start there, or '' if it can.
        restarts: how often it was restarted without an operator or a plan.
        transitions: its latest state changes, oldest first.
        slots: sorted by host. An unmanaged program has none unless Supvisors has started it.
        arguments: the extra arguments of its next start.
        scale: its `GROUP:PROGRAM`, the count and `numprocs`, if it can be scaled.
    """

    status: ProcessStatus
    managed: bool
    rule: ProcessRule
    application_rule: ApplicationRule
    wanted: Intent | None
    decided: str
    places: tuple[tuple[str, str], ...]
    restarts: int
    transitions: tuple[Transition, ...]
    slots: tuple[SlotStatus, ...] = ()
    arguments: str = ""
    scale: tuple[str, int, int] | None = None
