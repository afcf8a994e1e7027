"""One process: the information from each address, and the state that is merged from it.

The merged state depends only on the latest `ProcessInfo` of each address, not on the order of
arrival (semantics, section 5). Agents that receive the same records in a different order therefore
agree.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import chain
from operator import attrgetter
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.protocol.inputs import ProcessChanged
from supvisors.core.state.address import Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.core.state.application_table import Share
from supvisors.domain.immutable import replace
from supvisors.domain.model import (
    FAILED_HEALTH,
    PRESENT_STATES,
    HealthState,
    HealthStatus,
    ProcessState,
    ProcessStatus,
    namespec,
)
from supvisors.domain.process_info import ProcessInfo, Transition
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import BY_NOTHING, CauseCode, ProcessCause

#: The merged state is the first of these that any address reports.
_PRECEDENCE: Final = (
    ProcessState.RUNNING,
    ProcessState.BACKOFF,
    ProcessState.STARTING,
    ProcessState.STOPPING,
)

#: States in which a UNIX process exists. Supervisor clears the PID only after it has reported the
#: exit, so a PID in any other state is stale.
SPAWNED_STATES: Final = PRESENT_STATES - {ProcessState.BACKOFF}

_COUNT_BITS: Final = 20
#: `Process._counts` packs one counter per state into an integer. This is each counter's unit.
_UNITS: Final = {state: 1 << _COUNT_BITS * place for place, state in enumerate(_PRECEDENCE)}
_NOWHERE: Final[frozenset[Address]] = frozenset()
_NOT_FORCED: Final[Mapping[Address, LostHostState]] = {}
_NO_HEALTH: Final[dict[Address, HealthStatus]] = {}
_NO_RULE: Final = ProcessRule()
_INDEX: Final = attrgetter("index")

#: Older than any info.
NEVER_NS: Final = -1


@dataclass(frozen=True, slots=True)
class LostHostState:
    """The state that is assumed for a process because its host was lost.

    Attributes:
        at_ns: the POSIX time, in ns, that is compared with events of the process on other hosts.
            The newest one determines the merged state.
        since_ns: when the host was declared lost, in POSIX ns.
        why: a readable reason.
        is_declared: the master has declared the loss, so the times are equal on all agents.
    """

    state: ProcessState
    at_ns: int
    since_ns: int = 0
    why: str = ""
    is_declared: bool = True
    cause: CauseCode = CauseCode.HOST_LOST


@dataclass(frozen=True, slots=True)
class Override:
    """A failure that Supvisors shows as FATAL for a process, although no supervisord reports it.

    It applies only while the process runs nowhere.

    Attributes:
        after_ns: the POSIX time of its newest info when the override was set. A newer info cancels
            the override.
    """

    why: str
    after_ns: int
    cause: CauseCode


@dataclass(frozen=True, slots=True)
class ProcessOnAddress:
    """A process's last reported state on one host, and any state that overrides it.

    Attributes:
        lost: the assumed state if the host is lost, otherwise None.
        decided: why the process is shown as FATAL, if no supervisord reports that; otherwise ''.
        health: its health on that host, or None if that is NONE.
        cause: that of its state on that host.
    """

    address: str
    info: ProcessInfo
    lost: LostHostState | None = None
    decided: str = ""
    health: HealthStatus | None = None
    cause: ProcessCause = BY_NOTHING


@dataclass(slots=True, eq=False)
class Process:
    """Everything that is known about one process, across all addresses.

    `present`, `absent`, `returning` and `newest` are derived from `infos`. They are stored so that
    the cost of a change does not depend on the number of addresses. Empty collections are shared,
    because a director has tens of thousands of processes and an empty set takes 200 bytes.

    Attributes:
        rule: its rule from the rules file or the default rule, after `ProcessRule.for_sections`.
        managed: whether the rules name its application.
        infos: the last info from each address that has the process.
        present: the addresses where it is in one of `PRESENT_STATES`, in list order.
        absent: the other addresses that have the process.
        returning: the addresses where it has exited and supervisord is about to restart it.
        newest_ns, newest: the POSIX time and the address of the newest info. `newest` is None if
            there is no info.
        forced: the assumed state on each lost host, until that host reports again.
        lost_ns: the POSIX time of the latest declared loss in `forced`.
        decided: an override that applies while the process runs nowhere.
        history: its last state changes, oldest first.
        status: the last published status, or None before the first.
        health: the last published health on each address where it is not NONE. Change it only with
            `put_health`.
        failed_checks: the number of addresses where it is LATE or UNHEALTHY.
        counted: its current share in its application's counters, or None if it has none.
    """

    group: str
    name: str
    rule: ProcessRule = _NO_RULE
    managed: bool = False
    infos: dict[Address, ProcessInfo] = field(init=False, default_factory=dict)
    present: list[Address] = field(init=False, default_factory=list)
    absent: AddressSet = field(init=False, default=NO_ADDRESSES)
    returning: frozenset[Address] = field(init=False, default=_NOWHERE)
    _names: tuple[str, ...] = field(init=False, default=())
    _counts: int = field(init=False, default=0)
    newest_ns: int = field(init=False, default=NEVER_NS)
    newest: Address | None = field(init=False, default=None)
    forced: Mapping[Address, LostHostState] = field(default_factory=lambda: _NOT_FORCED)
    lost_ns: int = field(init=False, default=NEVER_NS)
    decided: Override | None = None
    history: tuple[Transition, ...] = ()
    status: ProcessStatus | None = None
    health: dict[Address, HealthStatus] = field(init=False, default_factory=lambda: _NO_HEALTH)
    failed_checks: int = field(init=False, default=0)
    counted: Share | None = None

    @property
    def namespec(self) -> str:
        return namespec(self.group, self.name)

    @property
    def effective_rule(self) -> ProcessRule:
        """Its rule with the default that depends on its Supervisor section."""
        info = self.newest_info if self.rule.infers_required else None
        return self.rule if info is None else self.rule.for_kind(info.kind)

    @property
    def newest_info(self) -> ProcessInfo | None:
        """The most recent state of this process that any host has reported, or None."""
        return self.infos[self.newest] if self.newest is not None else None

    @property
    def in_conflict(self) -> bool:
        """Whether the process runs on several hosts although its rule allows only one copy."""
        return self.managed and self.rule.single and len(self.awake) > 1

    @property
    def alive(self) -> list[Address]:
        """The hosts where the process is active or about to be restarted, in list order.

        Active means STARTING, RUNNING, BACKOFF or STOPPING.
        """
        return sorted([*self.present, *self.returning]) if self.returning else self.present

    def is_alive_at(self, address: Address) -> bool:
        """Return whether the process is active or about to be restarted on this host.

        Active means STARTING, RUNNING, BACKOFF or STOPPING.
        """
        return _is_present(self.infos.get(address)) or address in self.returning

    @property
    def is_ready(self) -> bool:
        """Whether the process is RUNNING on some host, and is READY there if it has checks."""
        return any(
            self.infos[address].state is ProcessState.RUNNING
            and (address not in self.health or self.health[address].state is HealthState.READY)
            for address in self.present
        )

    @property
    def awake(self) -> list[Address]:
        """The hosts where the process is starting, running or about to restart, in list order."""
        if self._counts < _UNITS[ProcessState.STOPPING]:
            return list(self.alive)
        infos = self.infos
        return [a for a in self.alive if infos[a].state is not ProcessState.STOPPING]

    @property
    def running_count(self) -> int:
        """The number of hosts on which the process is RUNNING."""
        return self._counts % (1 << _COUNT_BITS)

    @property
    def has_mixed_states(self) -> bool:
        """Whether the process is RUNNING on some hosts, and starting or stopping on others."""
        return 0 < self.running_count < len(self.present)

    @property
    def decision(self) -> str:
        """The reason why Supvisors overrides the process's state with FATAL, or ''."""
        decided = self.decided
        if decided is None or self.present or self.newest_ns > decided.after_ns:
            return ""
        return decided.why

    @property
    def cause(self) -> ProcessCause:
        """The cause of the merged state, such as an operator's stop or a lost host."""
        if self.decided is not None and self.decision:
            return ProcessCause(self.decided.cause, self.decision)
        if self.newest is None:
            return BY_NOTHING
        if not self.present:
            return self.cause_at(self._last)
        state, _ = self._merged()
        hosts = chain([self.newest], self.present)
        return self.cause_at(next(each for each in hosts if self.infos[each].state is state))

    def cause_at(self, address: Address) -> ProcessCause:
        """Return the cause of the state on a host that has the process."""
        if (lost := self.forced.get(address)) is not None:
            return ProcessCause(lost.cause, lost.why)
        return self.infos[address].cause(self.rule.may_exit)

    @property
    def _last(self) -> Address:
        """The host with this process's newest event. The loss of a host counts as an event."""
        assert self.newest is not None, f"no address knows {self.namespec}"
        if not self.forced:
            return self.newest
        losses = [(forced.at_ns, address) for address, forced in self.forced.items()]
        return max((self.newest_ns, self.newest), *losses)[1]

    def put(self, address: Address, info: ProcessInfo | None) -> int:
        """Store the state of the process that a host reports, or remove it if `info` is None.

        The infos of one address arrive in order, so each replaces the previous one regardless of
        its timestamp.

        Returns:
            the change in the number of addresses where the process is present: 1, 0 or -1.
        """
        before = self.infos.pop(address, None)

        # A report of the host replaces the state that was assumed after its loss.
        if address in self.forced:
            left = dict(self.forced)
            del left[address]
            self.forced = left
            losses = (each.at_ns for each in left.values() if each.is_declared)
            self.lost_ns = max(losses, default=NEVER_NS)

        was = _is_present(before)
        now = _is_present(info)
        if now != was:
            place = bisect_left(self.present, address.index, key=_INDEX)
            self.present[place : place + was] = [address] * now
            self._names = self._names[:place] + (address.name,) * now + self._names[place + was :]
        if (before is not None and not was) != (info is not None and not now):
            self.absent = self.absent.with_member(address, info is not None and not now)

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

    def put_lost(self, address: Address, lost: LostHostState) -> None:
        """Assume a state for the process on a host, until the next `put` for that host."""
        self.forced = {**self.forced, address: lost}
        if lost.is_declared:
            self.lost_ns = max(self.lost_ns, lost.at_ns)

    def last_known(self, address: Address) -> ProcessInfo:
        """Return a host's report, or the end of the process if that is known without a report."""
        end = self.forced.get(address)
        info = self.infos[address]
        return info if end is None or end.is_declared else replace(info, state=end.state)

    def put_health(self, address: Address, health: HealthStatus | None) -> None:
        """Store the health of the process on a host, or remove it if `health` is None."""
        if self.health is _NO_HEALTH:
            self.health = {}
        before = self.health.pop(address, None)
        if before is not None:
            self.failed_checks -= before.state in FAILED_HEALTH
        if health is not None:
            self.failed_checks += health.state in FAILED_HEALTH
            self.health[address] = health

    def _is_newest(self, address: Address, info: ProcessInfo) -> bool:
        """Return whether `info` is the newest state of this process reported by any host.

        In a tie, the last host in the address list wins.
        """
        newest = self.newest.index if self.newest is not None else -1
        return (info.event_ns, address.index) >= (self.newest_ns, newest)

    def body(self) -> ProcessStatus:
        """Return the process's status for clients. It is UNKNOWN if no address has the process."""
        if not self.infos:
            assert self.status is not None, f"no host ever had {self.group}:{self.name}"
            last_s = self.status.last_event_time_s
            return ProcessStatus(self.group, self.name, ProcessState.UNKNOWN, True, last_s)
        state, expected = self._merged()
        return ProcessStatus(
            self.group,
            self.name,
            state,
            expected,
            max(self.newest_ns, self.lost_ns) // NS_PER_S,
            self._names,
        )

    def _merged(self) -> tuple[ProcessState, bool]:
        """Return one state for the process across all hosts, and whether its exit was expected.

        If the process is active on any host, `_PRECEDENCE` selects the state. Otherwise the newest
        reported or assumed state applies (semantics, section 5).
        """
        if self._counts:
            lowest_bit = self._counts & -self._counts
            return _PRECEDENCE[(lowest_bit.bit_length() - 1) // _COUNT_BITS], True
        if self.decided is not None and self.newest_ns <= self.decided.after_ns:
            return ProcessState.FATAL, True
        last = self._last
        if last in self.forced:
            return self.forced[last].state, True
        return self.infos[last].state, self.infos[last].expected


def _is_present(info: ProcessInfo | None) -> bool:
    return info is not None and info.state in PRESENT_STATES


def info_after(change: ProcessChanged, before: ProcessInfo | None) -> ProcessInfo:
    """Return the updated `ProcessInfo` (state, PID, exit details) after a state change.

    The details of the previous exit are kept during the next run.
    """
    state = change.state
    before = before or ProcessInfo(change.group, change.name, state)
    return replace(
        before,
        state=state,
        expected=change.expected or state is not ProcessState.EXITED,
        pid=change.pid if state in SPAWNED_STATES else 0,
        event_ns=change.wall_ns,
        exit=before.exit if change.exit is None else change.exit,
        why=change.cause,
        restarts=change.restarts,
        again=change.again,
    )
