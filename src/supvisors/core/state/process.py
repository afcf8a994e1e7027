"""One process: what each address says of it, and what follows from all of that.

Invariants: the merged state depends on the set of infos alone, not on the order in which they
came (semantics, section 5). So agents that heard the same in another order agree.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.inputs import ProcessChanged
from supvisors.core.state.address import Address
from supvisors.core.state.application_table import Share
from supvisors.core.state.mask import Mask, lowest, with_member
from supvisors.model import (
    PRESENT_STATES,
    USUAL_TIMING,
    ProcessInfo,
    ProcessRule,
    ProcessState,
    ProcessStatus,
    Transition,
    namespec,
)

#: The merged state is the first of these that any address reports.
_PRECEDENCE: Final = (
    ProcessState.RUNNING,
    ProcessState.BACKOFF,
    ProcessState.STARTING,
    ProcessState.STOPPING,
)

#: States in which there is a UNIX process. Supervisor clears a pid only after it has told the
#: end, so that a pid in another state is the one of a process that is gone.
SPAWNED_STATES: Final = PRESENT_STATES - {ProcessState.BACKOFF}

_COUNT_BITS: Final = 20
#: What one address in such a state adds to the counts, which share one number.
_UNITS: Final = {state: 1 << _COUNT_BITS * place for place, state in enumerate(_PRECEDENCE)}
_NOWHERE: Final[frozenset[Address]] = frozenset()
_NOT_FORCED: Final[Mapping[Address, LostHostState]] = {}
_NO_RULE: Final = ProcessRule()
_INDEX: Final = attrgetter("index")

#: Older than any info.
NEVER_NS: Final = -1


@dataclass(frozen=True, slots=True)
class LostHostState:
    """A state that was concluded, not reported: its host was lost.

    Attributes:
        at_ns: what it counts as in POSIX ns, whatever the clock of the host says: a newer event
            of the process elsewhere counts more.
        since_ns: date of the conclusion in POSIX ns.
        why: in words.
    """

    state: ProcessState
    at_ns: int
    since_ns: int = 0
    why: str = ""


@dataclass(frozen=True, slots=True)
class Override:
    """Why a process that runs nowhere is shown as FATAL, although no supervisord reports that.

    Attributes:
        after_ns: the POSIX time of its newest info when this was concluded. A newer one prevails.
    """

    why: str
    after_ns: int


@dataclass(frozen=True, slots=True)
class ProcessOnAddress:
    """The info of one address on one process.

    Attributes:
        lost: what was concluded since it is lost, None for nothing.
        decided: why the process is shown as FATAL, if no supervisord reports that; otherwise ''.
    """

    address: str
    info: ProcessInfo
    lost: LostHostState | None = None
    decided: str = ""


@dataclass(slots=True, eq=False)
class Process:
    """One process with all that is known of it.

    Attributes:
        rule: what the operator declares about it, or the default.
        managed: the rules name its application.
        infos: the last info of each address that knows it.
        present: the addresses where it is present, ascending.
        absent: the addresses that know it and where it is not present.
        returning: those where it has ended, and its supervisord is about to start it again.
        newest_ns, newest: POSIX date and address of the newest info; None without any.
        forced: for the hosts that are lost, what counts in the place of their
            infos. What such a host says itself ends it.
        decided: applies while it runs nowhere.
        history: its last changes, oldest first; empty until the first is heard.
        status: the body that clients know, None before the first.
        counted: as what its application counts it, None for nothing.

    `present`, `absent`, `returning` and `newest` follow from `infos`. They are kept so that a
    change costs the same however many addresses know the process. A director has tens of thousands
    of these objects, and each empty set of their own would take 200 bytes.
    """

    group: str
    name: str
    rule: ProcessRule = _NO_RULE
    managed: bool = False
    infos: dict[Address, ProcessInfo] = field(init=False, default_factory=dict)
    present: list[Address] = field(init=False, default_factory=list)
    absent: Mask = field(init=False, default=0)
    returning: frozenset[Address] = field(init=False, default=_NOWHERE)
    _names: tuple[str, ...] = field(init=False, default=())
    _counts: int = field(init=False, default=0)
    newest_ns: int = field(init=False, default=NEVER_NS)
    newest: Address | None = field(init=False, default=None)
    forced: Mapping[Address, LostHostState] = field(default_factory=lambda: _NOT_FORCED)
    decided: Override | None = None
    history: tuple[Transition, ...] = ()
    status: ProcessStatus | None = None
    counted: Share | None = None

    @property
    def namespec(self) -> str:
        return namespec(self.group, self.name)

    @property
    def newest_info(self) -> ProcessInfo | None:
        """The newest info of any address, None without one."""
        return self.infos[self.newest] if self.newest is not None else None

    @property
    def in_conflict(self) -> bool:
        """Whether it runs more often than its rule wants (semantics, section 5)."""
        return self.managed and self.rule.single and len(self.awake) > 1

    @property
    def alive(self) -> list[Address]:
        """The addresses where it is present, or will be again by itself, ascending."""
        return sorted([*self.present, *self.returning]) if self.returning else self.present

    def is_alive_at(self, address: Address) -> bool:
        """Tell whether an address is among `alive`."""
        return _is_present(self.infos.get(address)) or address in self.returning

    @property
    def awake(self) -> list[Address]:
        """The addresses where it is alive and not about to be stopped, ascending."""
        if self._counts < _UNITS[ProcessState.STOPPING]:
            return list(self.alive)
        infos = self.infos
        return [a for a in self.alive if infos[a].state is not ProcessState.STOPPING]

    @property
    def decision(self) -> str:
        """The reason of the override that applies, or ''."""
        decided = self.decided
        if decided is None or self.present or self.newest_ns > decided.after_ns:
            return ""
        return decided.why

    @property
    def cause(self) -> str:
        """Why it is in its state: decided by the master, lost with its host, or as was told."""
        if self.decision or self.newest is None:
            return self.decision
        address = self.newest if self.present else self._last
        forced = self.forced.get(address)
        return forced.why if forced is not None else self.infos[address].cause

    @property
    def _last(self) -> Address:
        """The address whose word is the newest: that it is lost counts as one."""
        assert self.newest is not None, f"no address knows {self.namespec}"
        if not self.forced:
            return self.newest
        said = [(forced.at_ns, address) for address, forced in self.forced.items()]
        return max((self.newest_ns, self.newest), *said)[1]

    def put(self, address: Address, info: ProcessInfo | None) -> int:
        """Set what an address says, None for nothing.

        Infos of one address come in the sequence of its records: the last one replaces the one
        before, whatever its date.

        Returns:
            on how many addresses more it is present now: 1, 0 or -1.
        """
        before = self.infos.pop(address, None)
        if address in self.forced:
            left = dict(self.forced)
            del left[address]
            self.forced = left
        was = _is_present(before)
        now = _is_present(info)
        if now != was:
            place = bisect_left(self.present, address.index, key=_INDEX)
            self.present[place : place + was] = [address] * now
            self._names = self._names[:place] + (address.name,) * now + self._names[place + was :]
        if (before is not None and not was) != (info is not None and not now):
            self.absent = with_member(self.absent, address.bit, info is not None and not now)
        if before is not None:
            self._counts -= _UNITS.get(before.state, 0)
        if info is not None:
            self._counts += _UNITS.get(info.state, 0)
            self.infos[address] = info
        if (info is not None and info.again) != (address in self.returning):
            self.returning = self.returning ^ {address} or _NOWHERE
        if info is not None and self._is_newest(address, info):
            self.newest_ns = info.event_ns
            self.newest = address
        elif self.newest is address:
            dates = [(other.event_ns, a) for a, other in self.infos.items()]
            self.newest_ns, self.newest = max(dates, default=(NEVER_NS, None))
        return now - was

    def _is_newest(self, address: Address, info: ProcessInfo) -> bool:
        """Tell whether no info is newer; of one date, the last in list order counts."""
        newest = self.newest.index if self.newest is not None else -1
        return (info.event_ns, address.index) >= (self.newest_ns, newest)

    def body(self) -> ProcessStatus:
        """Return its status; UNKNOWN and nowhere when no address knows it any more."""
        if not self.infos:
            assert self.status is not None, f"nobody ever knew {self.group}:{self.name}"
            last_s = self.status.last_event_time_s
            return ProcessStatus(self.group, self.name, ProcessState.UNKNOWN, True, last_s)
        state, expected = self._merged()
        return ProcessStatus(
            self.group,
            self.name,
            state,
            expected,
            self.newest_ns // NS_PER_S,
            self._names,
        )

    def _merged(self) -> tuple[ProcessState, bool]:
        """Return its state over all addresses, and whether its exit is expected.

        Source: semantics, section 5. It is the state where it is present, the most alive first;
        when it is nowhere, that of the newest info, a forced one in its place.
        """
        if self._counts:
            return _PRECEDENCE[(lowest(self._counts).bit_length() - 1) // _COUNT_BITS], True
        if self.decided is not None and self.newest_ns <= self.decided.after_ns:
            return ProcessState.FATAL, True
        last = self._last
        if last in self.forced:
            return self.forced[last].state, True
        return self.infos[last].state, self.infos[last].expected


def date_ns(info: ProcessInfo | None) -> int:
    """Return the POSIX date of an info, 0 without one."""
    return info.event_ns if info is not None else 0


def _is_present(info: ProcessInfo | None) -> bool:
    return info is not None and info.state in PRESENT_STATES


def info_after(change: ProcessChanged, before: ProcessInfo | None) -> ProcessInfo:
    """Return what an address says of a process after a change of it.

    How its last run ended is kept through the next one.
    """
    state = change.state
    exit_facts = change.exit
    if exit_facts is None and before is not None:
        exit_facts = before.exit
    return ProcessInfo(
        change.group,
        change.name,
        state,
        change.expected or state is not ProcessState.EXITED,
        change.pid if state in SPAWNED_STATES else 0,
        change.wall_ns,
        exit_facts,
        change.cause,
        change.restarts,
        change.again,
        before.timing if before is not None else USUAL_TIMING,
    )
