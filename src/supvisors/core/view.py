"""The values in which the core shows its state to commands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from supvisors.core.messages import Absence, Fence
from supvisors.core.reconciler.model import State
from supvisors.core.state.process import ProcessOnAddress
from supvisors.model import (
    AddressStatus,
    ApplicationRule,
    ApplicationStatus,
    ProcessRule,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
    Transition,
)

Wanted = Literal["auto", "started", "stopped", "disabled", "drained"]
#: The intents that keep a process from starting.
HELD: Final[frozenset[Wanted]] = frozenset({"stopped", "disabled"})


def copy_name(namespec: str, address: str) -> str:
    """Return the name of a replica's intent."""
    return f"{namespec} at {address}"


@dataclass(frozen=True, slots=True)
class Intent:
    """The command that currently applies to a program, a replica or a host.

    Attributes:
        name: a namespec, the result of `copy_name`, or a host.
        stamp: the command's hybrid timestamp, in POSIX ns.
        by: the host that received the command.
    """

    kind: Literal["process", "address"]
    name: str
    wanted: Wanted
    stamp: int
    by: str
    why: str = ""


@dataclass(frozen=True, slots=True)
class PlanStatus:
    """The unsettled slots that have the same cause.

    Attributes:
        plan_id: for a command, its request ID. If the command starts or stops several whole
            applications, `/APPLICATION` follows.
        verb: "stop" while any of the slots is stopping.
        application: the one that is started or stopped as a whole, otherwise ''.
        waiting: the namespecs whose turn has not come.
        active: the namespecs that are starting or stopping.
    """

    plan_id: str
    verb: Literal["start", "stop"]
    application: str = ""
    waiting: tuple[str, ...] = ()
    active: tuple[str, ...] = ()
    why: str = ""


@dataclass(frozen=True, slots=True)
class ReachableDirector:
    """A director, as its last beat shows it.

    Attributes:
        sent_ms: date of that beat on its own clock, in POSIX ms.
        is_starting: see `Heartbeat`.
    """

    name: str
    incarnation: str
    sent_ms: int
    state: SupvisorsState
    is_starting: bool = False


@dataclass(frozen=True, slots=True)
class LeaseState:
    """The lease of a hub, as a director has last seen it.

    Attributes:
        holder: '' after it was given back.
        age_s: since its last renewal was seen.
    """

    holder: str
    token: int
    age_s: float


class Statuses(NamedTuple):
    """The first fields of `ClusterView`: the master, and the published statuses."""

    supvisors: SupvisorsStatus
    master: str | None
    addresses: tuple[AddressStatus, ...]
    applications: tuple[ApplicationStatus, ...]
    processes: tuple[ProcessStatus, ...]


@dataclass(frozen=True, slots=True)
class ClusterView:
    """All that is known at one instant. The statuses are the ones that clients were told.

    Attributes:
        master: the address that leads, None without one.
        addresses: in list order.
        applications, processes: by name.
        infos: what each address says of each process, by process, then in list order.
        conflicts: namespecs of the processes that run more often than their rule wants.
        dropped: for each address that is not heard, how many messages of it were dropped.
        warnings: what an operator should look at, in sentences.
        fences: the registers that are known, by address.
        epoch: of the vote of this agent, 0 before the first.
        local: the address whose agent this is.
        plans: the plans under way, by id.
        intents: the commands that currently apply, by kind and name.
        has_quorum: as many addresses hear each other as a master needs.
        absences: the registers of who is away on purpose, by address.
        rules: of each address that is RUNNING the digest of its rules, '' without any.
        notes: facts that an operator should know and that need no cure, in sentences.
        quorum: how many of the voters a master needs.
        voters: the hosts that count for the quorum.
        needs_recovery: `supvisors cluster recover` could restore the quorum at this host.
        why_no_master: the explanation among the warnings, or '' while there is a master.
        directors: the addresses that may lead, none for every one.
        lease: None but at a director on a hub that has seen one.
        is_partial: the statuses include last known ones, but `infos` covers only this host.
    """

    supvisors: SupvisorsStatus
    master: str | None
    addresses: tuple[AddressStatus, ...]
    applications: tuple[ApplicationStatus, ...]
    processes: tuple[ProcessStatus, ...]
    infos: tuple[ProcessOnAddress, ...]
    conflicts: tuple[str, ...]
    dropped: tuple[tuple[str, int], ...]
    warnings: tuple[str, ...] = ()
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
    is_partial: bool = False
    why_no_master: str = ""


@dataclass(frozen=True, slots=True)
class SlotStatus:
    """The state of a single-instance program, or of one replica.

    Attributes:
        replica: the host of a replica, otherwise ''.
        reason: the value of a `Reason`, or "no_master".
        text: the deciding fact.
        hint: what an operator can do about it, or ''.
    """

    replica: str
    state: State
    reason: str
    text: str
    hint: str


@dataclass(frozen=True, slots=True)
class Why:
    """Why a process is what it is.

    Attributes:
        managed: the rules name its application.
        wanted: the command that currently applies, or None if only the rules apply.
        decided: why it is shown as FATAL, or which failure blocks its start; otherwise ''.
        places: each address, and why the process cannot start there, '' when it can.
        restarts: how often it was started again without an operator or a plan.
        transitions: the last ones, oldest first.
        slots: by host. An unmanaged program has none unless Supvisors has started it.
        arguments: the extra arguments of its next start.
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
