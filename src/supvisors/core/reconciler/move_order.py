"""Plans the order in which a drain or a `move` stops and starts programs, as an input.

Clients that move too stop before the programs that they require, and start after them. The plan
follows from the outcomes of `reconcile()` alone, so every director, a new master and a dry run all
reach the same one. It is made only when these outcomes are up to date, and until then no program
on either side of a `requires` may leave its host.

Terms:

    unit    Programs that can only stop together: those of an application that moves as a whole,
            its slow programs (see `moves.py`), or else a single program.
    client  A unit that requires another one, its *server*. A copy that stays keeps an entry met, so
            a replica or one of several processes under `spread` is no server.
    chain   The units that are connected in this way. They move together.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final, TypeVar

from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    UNSETTLED,
    Application,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.moves import (
    EVACUATIONS,
    is_down_without_host,
    is_planned,
    stopped_first,
)
from supvisors.core.reconciler.requires import Requirements, entries_of
from supvisors.domain.immutable import immutable, replace
from supvisors.domain.rules import ApplicationRule
from supvisors.domain.runs import SLOW_STOP_S

#: A drain moves this many applications together. More would only wait for their starts while down.
MOVES_MAX: Final = 25

#: The reasons of an outdated program that only waits for its turn.
_CAN_STOP: Final = (Reason.NONE, Reason.APPLICATION_MOVES)

_Node = TypeVar("_Node", bound=Hashable)


class _Stage(Enum):
    #: It runs, and cannot stop at present, as while a scheduled job is running.
    POSTPONED = auto()
    #: It runs, and stops when its turn comes.
    DUE = auto()
    STOPPING = auto()
    #: It has stopped, and is not ready on its next host yet.
    ARRIVING = auto()


_RUNNING: Final = (_Stage.POSTPONED, _Stage.DUE)


@immutable
class _Unit:
    """Programs of one application that stop together.

    Attributes:
        requires: their entries, except those of init jobs, which a move does not interrupt.
        meets: the entries that are unmet while they are down.
        depth: the `requires_depth` of a single program, or None if the unit is not ranked among the
            others of its application.
        is_last: it is the rest of a colocated application, which outlasts the slow programs.
        is_urgent: another program of its application is down until it has moved.
    """

    application: str
    programs: tuple[str, ...]
    stage: _Stage
    requires: frozenset[str]
    meets: frozenset[str]
    depth: int | None
    is_slow: bool
    is_last: bool
    is_urgent: bool


@immutable
class _Demand:
    """What decides whether two applications that no chain connects can move together."""

    name: str
    required: frozenset[str]
    start_sequence: int
    has_loading: bool

    def excludes(self, other: _Demand) -> bool:
        return (
            # No chain puts them in sequence if they require each other, or the entry has replicas.
            self.name in other.required
            or other.name in self.required
            # The later one may need the earlier one in order to start, even without `requires`.
            or self.start_sequence != other.start_sequence
            # Both could stop for room that is enough for only one of them.
            or (self.has_loading and other.has_loading)
        )


def _demand_of(
    name: str, rule: ApplicationRule, slots: Iterable[Slot], requirements: Requirements
) -> _Demand:
    required = frozenset(requirements.required_applications(name))
    has_loading = any(slot.rule.expected_loading for slot in slots)
    return _Demand(name, required, rule.start_sequence, has_loading)


@dataclass(slots=True)
class _Turn:
    """The part of the plan for one application. `Application` describes the first two attributes.

    Attributes:
        has_begun: a chain of its group has stopped a program, which must not wait for others.
        group: the same name for all applications that chains connect. It is not compared, because
            it changes whenever one of them has arrived, and matters only until the first stop.
    """

    may_leave: set[str] = field(default_factory=set)
    leaving_entries: set[str] = field(default_factory=set)
    has_begun: bool = False
    group: str = field(default="", compare=False)


def is_moving(status: Status) -> bool:
    """Return whether a drain, a `move` or a dead supervisord has yet to stop or start a slot."""
    return status.state in UNSETTLED and is_planned(status.cause)


class MoveOrder:
    """Decides which programs may leave their hosts now, and which of them wait before they start.

    Only the applications that are moving cost anything.
    """

    def __init__(self) -> None:
        self._units: dict[str, list[_Unit]] = {}
        self._turns: dict[str, _Turn] = {}
        self._demands: dict[str, _Demand] = {}
        self._is_outdated = False

    def __contains__(self, name: str) -> bool:
        """Return whether an application was moving when it was last recorded."""
        return name in self._units

    def record(
        self,
        name: str,
        rule: ApplicationRule,
        outcomes: Collection[SlotOutcome],
        requirements: Requirements,
    ) -> None:
        """Store the progress of an application, given the outcomes of all its slots."""
        self._demands[name] = _demand_of(name, rule, (each.slot for each in outcomes), requirements)
        units = []
        if requirements.involves(name):
            units = _units_of(name, rule, list(outcomes), requirements)
        if units == self._units.get(name, []):
            return

        self._is_outdated = True
        if units:
            self._units[name] = units
        else:
            del self._units[name]

    def plan(self, requirements: Requirements) -> list[str]:
        """Plan again if anything has progressed; return the applications whose input changes."""
        if not self._is_outdated:
            return []
        self._is_outdated = False

        before = self._turns
        self._turns = _Plan(self._units, requirements.depth).turns()
        names = before.keys() | self._turns.keys()
        return sorted(name for name in names if before.get(name) != self._turns.get(name))

    def complete(self, application: Application, requirements: Requirements) -> Application:
        """Return an application with its `may_leave` and its `leaving_entries`."""
        name = application.record.name
        if not requirements.involves(name):
            return application

        turn = self._turns.get(name) or _Turn()
        return replace(
            application,
            may_leave=tuple(sorted(turn.may_leave)),
            leaving_entries=tuple(sorted(turn.leaving_entries)),
        )

    def awaited(
        self, application: Application, moving: Collection[str], requirements: Requirements
    ) -> str:
        """Return the `moving_application` of an application, given those that a drain is moving."""
        name = application.record.name
        turn = self._turns.get(name)
        # A chain that has stopped a client must not keep it down for other applications.
        if not moving or (turn is not None and turn.has_begun):
            return ""

        group = self._group(name)
        others = [each for each in moving if self._group(each) != group]

        # The limit does not hold up an application whose own group is among those that move.
        if len(others) == len(moving) >= MOVES_MAX:
            return others[0]
        demand = _demand_of(name, application.rule, application.slots, requirements)
        return next((each for each in others if demand.excludes(self._demands[each])), "")

    def _group(self, name: str) -> str:
        return self._turns[name].group if name in self._turns else name


# --- the units of one application ----------------------------------------------------------


def _units_of(
    name: str, rule: ApplicationRule, outcomes: Sequence[SlotOutcome], requirements: Requirements
) -> list[_Unit]:
    moving = sorted((each for each in outcomes if is_moving(each.status)), key=_key_of)
    others = [each for each in outcomes if not is_moving(each.status)]
    is_urgent = rule.is_colocated and any(map(is_down_without_host, others))

    # `reconcile()` lets another start or stop finish first, and the clients need not be down then.
    is_busy = not rule.is_spread and any(
        each.status.state in IN_PROGRESS and (each.slot.live_runs or not rule.is_colocated)
        for each in others
        if not each.slot.rule.schedule
    )

    def unit(members: Sequence[SlotOutcome], *, is_whole: bool = False) -> _Unit:
        slots = [each.slot for each in members]
        meets = {entry for slot in slots for entry in requirements.entries_met_by(slot)}
        clients = (slot for slot in slots if not slot.rule.wait_exit)
        return _Unit(
            application=name,
            programs=tuple(slot.namespec for slot in slots),
            stage=_stage(members, is_busy=is_busy),
            requires=frozenset(e for s in clients for e in entries_of(s.namespec, s.rule)),
            meets=frozenset({*meets, name} if is_whole else meets),
            depth=None if is_whole or rule.is_colocated else slots[0].requires_depth,
            is_slow=any(slot.stop_wait_s > SLOW_STOP_S for slot in slots),
            is_last=is_whole and rule.is_colocated,
            is_urgent=is_urgent,
        )

    together = _leaving_together(rule, outcomes, moving)
    keys = set(map(_key_of, together))
    units = [unit([each]) for each in moving if each.slot.key not in keys]

    if rule.is_colocated and together and together[0].status.cause.kind in EVACUATIONS:
        slots = [each.slot for each in together]
        keys = {slot.key for slot in stopped_first(slots, together[0].status.cause)}
        if 0 < len(keys) < len(together):
            units.append(unit([each for each in together if each.slot.key in keys]))
            together = [each for each in together if each.slot.key not in keys]
    return [*units, unit(together, is_whole=True)] if together else units


def _key_of(outcome: SlotOutcome) -> tuple[str, ...]:
    return outcome.slot.key


def _leaving_together(
    rule: ApplicationRule, outcomes: Sequence[SlotOutcome], moving: Sequence[SlotOutcome]
) -> list[SlotOutcome]:
    """Return the running programs that one round would stop; see case 4 in `moves.py`."""
    services = [each for each in moving if not each.slot.rule.schedule]
    outdated = [each for each in services if each.status.state is State.OUTDATED]
    if rule.is_colocated:
        return outdated

    live = sum(bool(each.slot.live_runs) for each in outcomes if not each.slot.rule.schedule)
    is_evacuated = all(each.status.cause.kind in EVACUATIONS for each in outdated)
    is_whole = is_evacuated and not rule.is_spread and len(outdated) == len(services) == live
    return outdated if is_whole else []


def _stage(members: Sequence[SlotOutcome], *, is_busy: bool) -> _Stage:
    first = members[0]
    if first.status.state is State.OUTDATED:
        can_stop = not is_busy and all(each.status.reason in _CAN_STOP for each in members)
        return _Stage.DUE if can_stop else _Stage.POSTPONED
    return _Stage.STOPPING if first.status.is_ending else _Stage.ARRIVING


# --- the order of all units ----------------------------------------------------------------


class _Plan:
    """The clients and servers among the units, which are identified by their positions.

    Args:
        depth: see `Requirements.depth`.
    """

    def __init__(self, units: Mapping[str, Sequence[_Unit]], depth: Callable[[str], int]) -> None:
        self._names = sorted(units)
        self._units = [unit for name in self._names for unit in units[name]]
        self._depth = depth

        links = list(self._links())
        self._chains = _connected(range(len(self._units)), [link[:2] for link in links])
        self._clients = {client for client, _, _ in links}
        #: By server, its clients that have not stopped yet.
        self._awaited: defaultdict[int, list[_Unit]] = defaultdict(list)
        #: By client, its entries whose servers have not begun to stop.
        self._leaving_entries: defaultdict[int, set[str]] = defaultdict(set)
        for client, server, entry in links:
            if self._units[client].stage is not _Stage.ARRIVING:
                self._awaited[server].append(self._units[client])
            if entry and self._units[server].stage in _RUNNING:
                self._leaving_entries[client].add(entry)

    def _links(self) -> Iterator[tuple[int, int, str]]:
        """Yield each client with a server, and the entry that connects them, if there is one."""
        servers: defaultdict[str, list[int]] = defaultdict(list)
        last = {}
        for position, unit in enumerate(self._units):
            for entry in unit.meets:
                servers[entry].append(position)
            if unit.is_last:
                last[unit.application] = position

        for position, unit in enumerate(self._units):
            if unit.application in last and not unit.is_last:
                yield position, last[unit.application], ""
            for entry in unit.requires:
                for server in servers.get(entry, ()):
                    if self._stops_before(unit, self._units[server]):
                        yield position, server, entry

    def _stops_before(self, client: _Unit, server: _Unit) -> bool:
        # Applications that require each other have the same depth, and neither can go first.
        if client.application != server.application:
            return self._depth(client.application) > self._depth(server.application)
        return client.depth is not None and server.depth is not None and client.depth > server.depth

    def turns(self) -> dict[str, _Turn]:
        """Return the part of the plan for each moving application."""
        turns = {name: _Turn() for name in self._names}
        links = []
        begun = set()
        for chain in self._chains:
            self._order(chain, turns)
            units = [self._units[position] for position in chain]
            links += [(units[0].application, unit.application) for unit in units[1:]]
            if len(units) > 1 and any(unit.stage not in _RUNNING for unit in units):
                begun.add(units[0].application)

        for group in _connected(self._names, links):
            has_begun = not begun.isdisjoint(group)
            for name in group:
                turns[name].group = group[0]
                turns[name].has_begun = has_begun
        return turns

    def _order(self, chain: Sequence[int], turns: Mapping[str, _Turn]) -> None:
        """Add the stops that one chain can make now, and the starts that it holds back."""
        # No client is kept down for a server that may not be able to leave for hours.
        is_postponed = any(self._units[each].stage is _Stage.POSTPONED for each in chain)

        # Nor is a web server down while a worker of the same database finishes its job.
        has_slow_client = any(map(self._is_next_slow_client, chain))

        for position in chain:
            unit = self._units[position]
            turn = turns[unit.application]
            if not is_postponed:
                turn.leaving_entries |= self._leaving_entries[position]
            if unit.stage not in _RUNNING:
                continue

            is_quick_client = position in self._clients and not unit.is_slow
            is_delayed = is_postponed or (has_slow_client and is_quick_client)
            is_free = not is_delayed and not self._awaited[position]
            if is_free or len(chain) == 1 or (unit.is_urgent and (is_postponed or has_slow_client)):
                turn.may_leave.update(unit.programs)

    def _is_next_slow_client(self, position: int) -> bool:
        unit = self._units[position]
        is_slow_client = unit.is_slow and position in self._clients
        return is_slow_client and unit.stage is not _Stage.ARRIVING and not self._awaited[position]


def _connected(nodes: Iterable[_Node], links: Iterable[tuple[_Node, _Node]]) -> list[list[_Node]]:
    """Return the connected components of a graph. Each begins with its first node."""
    neighbours: dict[_Node, list[_Node]] = {node: [] for node in nodes}
    for one, other in links:
        neighbours[one].append(other)
        neighbours[other].append(one)

    components = []
    seen = set()
    for first in neighbours:
        if first in seen:
            continue
        seen.add(first)
        component = [first]
        for node in component:
            new = [each for each in dict.fromkeys(neighbours[node]) if each not in seen]
            seen.update(new)
            component += new
        components.append(component)
    return components
