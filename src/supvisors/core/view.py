"""The values in which the core shows its state to commands.

Must not touch: how it is filled (`Core.view`).
Tests: tests/core/test_core.py.
"""

from __future__ import annotations

from dataclasses import dataclass

from supvisors.core.messages import Absence, Fence, Intent, PlanStatus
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


@dataclass(frozen=True, slots=True)
class DirectorHeard:
    """A director, as its last beat shows it.

    Attributes:
        sent_ms: date of that beat on its own clock, in POSIX ms.
    """

    name: str
    incarnation: str
    sent_ms: int
    state: SupvisorsState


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
        intents: the registers that are known, by kind and name.
        has_quorum: as many addresses hear each other as a master needs.
        absences: the registers of who is away on purpose, by address.
        rules: of each address that is RUNNING the digest of its rules, '' without any.
        notes: facts that an operator should know and that need no cure, in sentences.
        quorum: how many of the voters a master needs.
        voters: the hosts that count for the quorum.
        needs_recovery: `supvisors cluster recover` could restore the quorum at this host.
        directors: the addresses that may lead, none for every one.
        lease: None but at a director on a hub that has seen one.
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


@dataclass(frozen=True, slots=True)
class Awaited:
    """A process that has to run before another one may start.

    Attributes:
        state: why it is not, in a word.
    """

    namespec: str
    state: str

    @property
    def words(self) -> str:
        """What operators are told of who waits for it."""
        return f"it waits for {self.namespec}, which is {self.state}"


@dataclass(frozen=True, slots=True)
class Why:
    """Why a process is what it is.

    Attributes:
        managed: the rules name its application.
        wanted: the register of the process, None when nobody wrote one.
        decided: why the master forced its state, or what an automatic start waits for; else ''.
        places: each address, and why the process cannot start there, '' when it can.
        restarts: how often it was started again without an operator or a plan.
        transitions: the last ones, oldest first.
        awaited: what keeps it from its start, None for nothing.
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
    awaited: Awaited | None = None
