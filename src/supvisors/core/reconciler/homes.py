"""Keeps the programs of a colocated application together on one host or one node.

A *place* is a host for SINGLE_INSTANCE, and a node for SINGLE_NODE. The *home* is the place that
the master has stored for the application. `moves.py` decides when an application leaves it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler import placement
from supvisors.core.reconciler.model import (
    AWAITS_HOST,
    Application,
    Cluster,
    HostState,
    Outcome,
    Slot,
    State,
)
from supvisors.core.reconciler.observe import is_superseded
from supvisors.core.reconciler.status import (
    hosts_to_avoid,
    is_removed,
    is_retried,
    next_attempt,
    own_status,
    start_cause,
    status_of_runs,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import ConciliationStrategy, Distribution, StartingStrategy
from supvisors.domain.runs import Phase

#: The reason for each start that is due, by namespec.
_Starts = Mapping[str, Cause]
#: The host of each program, by namespec.
_Layout = dict[str, str]

_STARTS: Final = frozenset({CauseKind.START_ALL, CauseKind.START_APPLICATION, CauseKind.START})
_BY_NODE: Final = {
    StartingStrategy.LESS_LOADED: StartingStrategy.LESS_LOADED_NODE,
    StartingStrategy.MOST_LOADED: StartingStrategy.MOST_LOADED_NODE,
}


class Unit:
    """The programs of a colocated application, which are placed as one. None has replicas."""

    def __init__(self, cluster: Cluster, application: Application, slots: Iterable[Slot]) -> None:
        self._cluster = cluster
        self._application = application
        self._record = application.record
        self._slots = list(slots)

    def place_of(self, host: str) -> str:
        """Return the place to which a host belongs."""
        return placement.place_of(self._cluster, self._application, host)

    def _hosts_at(self, place: str) -> tuple[str, ...]:
        if self._application.rule.distribution is not Distribution.SINGLE_NODE:
            return (place,)
        return tuple(name for name in self._cluster.hosts if self.place_of(name) == place)

    def _places(self) -> dict[str, list[str]]:
        """Return the hosts that have any of the programs, by place and in the rule's order."""
        lists = sorted((slot.candidates for slot in self._slots), key=len, reverse=True)
        places: dict[str, list[str]] = {}
        for name in dict.fromkeys(name for names in lists for name in names):
            places.setdefault(self.place_of(name), []).append(name)
        return places

    # --- the present home ------------------------------------------------------------------

    def confine(self) -> list[Slot]:
        """Restrict each program to the application's home, which is chosen if necessary."""
        slots = self._in_home()
        displaced = set(self._displaced([slot for slot in slots if not slot.live_runs]))
        return [replace(slot, home=()) if slot.namespec in displaced else slot for slot in slots]

    def _displaced(self, down: Sequence[Slot]) -> Iterator[str]:
        """Yield the optional programs that would take the capacity of a required one in the home.

        A home need not have room for the pinned programs, but they may start before the others.
        """
        cluster = self._cluster
        application = self._application
        if not any(map(self._is_pinned, down)):
            return
        due = [slot for slot in down if status_of_runs(cluster, application, slot) is None]
        starts = {slot.namespec: start_cause(cluster, application, slot) for slot in due}
        hosts = {name for slot in due for name in slot.home or ()}
        fits = partial(Unit(cluster, application, down)._lay_out, starts=starts, hosts=hosts)
        # An init job releases its capacity before the later programs start.
        services = [slot for slot in due if not slot.rule.wait_exit]
        jobs = [[slot] for slot in due if slot.rule.wait_exit and slot.rule.required]
        stages = list(filter(fits, [[slot for slot in services if slot.rule.required], *jobs]))
        for slot in filter(self._is_pinned, services):
            if all(fits([*stage, slot]) for stage in stages):
                stages = [[*stage, slot] for stage in stages]
            elif fits([slot]):
                yield slot.namespec

    def _in_home(self) -> list[Slot]:
        cluster = self._cluster
        application = self._application
        live = (slot for slot in self._slots if slot.live_runs)
        if not all(own_status(cluster, application, slot).is_ending for slot in live):
            return self._at(self.occupied()[0])
        slots = [replace(slot, home=None) for slot in self._slots]
        statuses = [status_of_runs(cluster, application, slot) for slot in slots]
        due = [slot for slot, status in zip(slots, statuses, strict=True) if status is None]
        starts = {slot.namespec: start_cause(cluster, application, slot) for slot in due}
        has_begun = self._has_begun()
        hosts = _usable(cluster, self._hosts_at(self._record.home))
        is_awaited = any(status and status.reason in AWAITS_HOST for status in statuses)
        if has_begun and (is_awaited or not starts or self._lay_out(due, starts, hosts)):
            return self._at(self._record.home)
        if not starts:
            return slots
        has_failed = any(slot.run and slot.run.phase is Phase.START_FAILED for slot in due)
        is_given_up = has_failed and not any(is_retried(s, starts[s.namespec]) for s in due)
        # A program that the application can do without must not keep the others down.
        main = [slot for slot in slots if _is_sequenced(slot) and not self._is_pinned(slot)]
        layout = self.choose(starts) or self._only(main).choose(starts)
        if has_begun and hosts and (is_given_up or not layout):
            return self._at(self._record.home)
        return self.in_layout(layout)

    def _only(self, slots: Sequence[Slot]) -> Unit:
        """Return a unit of some of the programs, in which the others take up no capacity.

        Their reservations follow from the choice of the home, so they must not influence it.
        """
        names = {slot.namespec for slot in slots}
        others = (slot for slot in self._slots if slot.namespec not in names)
        cluster = Unit(self._cluster, self._application, others)._vacated
        return Unit(cluster, self._application, slots)

    def for_request(self, names: Collection[str], cause: Cause) -> list[Slot]:
        """Return the programs that a command starts or restarts, restricted to their next home."""
        others = (slot for slot in self._slots if slot.namespec not in names)
        if places := Unit(self._cluster, self._application, others).occupied():
            confined = self._at(places[0])
        else:
            confined = self.in_layout(self.choose(dict.fromkeys(names, cause)))
        return [slot for slot in confined if slot.namespec in names]

    def occupied(self) -> list[str]:
        """Return the places where programs are alive, the stored home first.

        If nothing is alive in that home, the master adopts the first place. Duplicates and programs
        that are stopping count only if nothing else is alive.
        """
        runs = [run for slot in self._slots if (run := slot.active_run)]
        runs = runs or [run for slot in self._slots for run in slot.live_runs]
        places = sorted({self.place_of(run.address) for run in runs})
        if len(places) < 2:
            return places
        return sorted(places, key=[self._record.home, *self._places(), *places].index)

    def _has_begun(self) -> bool:
        """Return whether a run in the home has served the current round and the last start."""
        wanted = [slot.desired for slot in self._slots if not slot.desired.is_unwanted]
        latest = max((max(each.start.timestamp, each.move.timestamp) for each in wanted), default=0)
        runs = (run for slot in self._slots if (run := slot.run) and run.generation >= latest)
        hosts = (run.address for run in runs if run.round == self._record.round)
        return self._record.home in map(self.place_of, hosts)

    def _at(self, place: str) -> list[Slot]:
        hosts = self._hosts_at(place)
        is_known = place in self._places() or any(map(self._cluster.is_reporting, hosts))
        omitted = self._omitted(hosts) if is_known else ()
        return [replace(s, home=hosts, is_omitted=s.namespec in omitted) for s in self._slots]

    def in_layout(self, layout: _Layout) -> list[Slot]:
        """Restrict each program to its host in the result of `choose`."""
        if not layout:
            lacking = {n: self._lacking(hosts) for hosts in self._places().values() for n in hosts}
            return [replace(slot, home=(), lacking=lacking) for slot in self._slots]
        return [
            replace(slot, home=(layout[slot.namespec],)) if slot.namespec in layout else slot
            for slot in self._at(self.place_of(next(iter(layout.values()))))
        ]

    def _omitted(self, hosts: Collection[str]) -> set[str]:
        """Return the programs without which the application runs in the place with these hosts.

        Under `failover` the place's own definition counts, but it needs one process of each
        required program. A program whose rule has its own `addresses` is never omitted.
        """
        pools = {slot.pool for slot in self._slots if _is_defined(slot, hosts)}

        def is_needed(slot: Slot) -> bool:
            is_unserved = slot.pool not in pools and not is_removed(self._cluster, slot)
            has_addresses = slot.rule.addresses != self._application.rule.addresses
            return has_addresses or (slot.rule.required and is_unserved)

        missing = (s for s in self._slots if s.rule.has_failover and not _is_defined(s, hosts))
        return {s.namespec for s in missing if s.desired.is_unwanted or not is_needed(s)}

    def _lacking(self, hosts: Collection[str]) -> tuple[str, ...]:
        names = {s.namespec for s in self._slots if _is_sequenced(s) and not _is_defined(s, hosts)}
        return tuple(sorted(names - self._omitted(hosts)))

    def _is_pinned(self, slot: Slot) -> bool:
        """Return whether a program is optional, and has other `addresses` than its application."""
        return not slot.rule.required and slot.rule.addresses != self._application.rule.addresses

    # --- choosing a home -------------------------------------------------------------------

    def choose(self, starts: _Starts) -> _Layout:
        """Return the hosts of the programs in a new home, or {} if no place qualifies."""
        cluster = self._cluster
        needed = [slot for slot in self._slots if slot.namespec in starts or _is_sequenced(slot)]
        places = self._places()
        due = ((replace(s, home=None), starts[s.namespec]) for s in needed if s.namespec in starts)
        local = (placement.local_host(cluster, self._application, *each) for each in due)
        if allowed := {self.place_of(name) for name in local if name}:
            places = {place: hosts for place, hosts in places.items() if place in allowed}
        # Hosts that are late are waited for only if no place qualifies without them.
        for may_be_late in (False, True):
            layouts = {}
            for place, names in places.items():
                hosts = [name for name in names if may_be_late or cluster.host(name).accepts_starts]
                if layout := self._lay_out(needed, starts, hosts):
                    layouts[place] = layout
            if layouts:
                return layouts[self._best_place(max(starts.values()), layouts)]
        return {}

    def failed_homes(self) -> tuple[str, ...]:
        """Return the homes that have failed in the current pass, which an operator's start ends."""
        is_over = any(slot.desired.generation > self._record.failed_at for slot in self._slots)
        return () if is_over else self._record.failed_homes

    def _best_place(self, cause: Cause, layouts: Mapping[str, _Layout]) -> str:
        """Return the target of a move, else the previous home, else the choice of the strategy.

        The previous home is not preferred if a strategy was named, or for an operator's start
        without `failover`. A home that has failed is used only if all others have failed too.
        """
        record = self._record
        failed = self.failed_homes()
        places = [place for place in layouts if place not in failed]
        places = places or [each for each in (record.fallback, record.home) if each in layouts][:1]
        places = places or list(layouts)
        moves = sorted(filter(None, map(placement.pending_move, self._slots)), reverse=True)
        preferred = [self.place_of(move.address) for move in moves]
        preferred += (self.place_of(job.address) for job in self.completed_jobs())
        if not cause.strategy and (self._application.rule.failover or cause.kind not in _STARTS):
            preferred += (record.home, record.fallback if failed else "")
        for place in preferred:
            if place in places:
                return place
        strategy = placement.strategy_of(self._cluster, self._application, cause)
        if self._application.rule.distribution is Distribution.SINGLE_NODE:
            strategy = _BY_NODE.get(strategy, strategy)
        most = max(len(layouts[place]) for place in places)
        names = (min(layouts[place].values()) for place in places if len(layouts[place]) == most)
        chosen = placement.best_host(self._vacated, strategy, names)
        assert chosen is not None, "each of the places has a program"
        return self.place_of(chosen)

    def completed_jobs(self) -> list[RunRecord]:
        """Return the completed runs of init jobs that the next start would not repeat."""
        return [
            run
            for slot in self._slots
            if slot.rule.wait_exit
            and _is_sequenced(slot)
            and not slot.desired.is_stopped
            and (run := slot.completed_run)
            and not is_superseded(self._application, slot, run)
        ]

    def _lay_out(self, slots: Sequence[Slot], starts: _Starts, hosts: Collection[str]) -> _Layout:
        """Distribute programs over the hosts of one place; return {} if they do not all fit.

        The strategy places them in start order. If that fails, the largest are placed first.
        """
        application = self._application
        omitted = self._omitted(hosts)
        hosts = tuple(_usable(self._cluster, hosts))
        members = [replace(slot, home=hosts) for slot in slots if slot.namespec not in omitted]
        in_order = sorted(members, key=lambda slot: slot.rule.start_sequence)
        by_size = sorted(members, key=lambda slot: -slot.rule.expected_loading)
        for ordered, forced in ((in_order, None), (by_size, StartingStrategy.CONFIG)):
            planned = self._vacated
            layout = {}
            for slot in ordered:
                cause = starts.get(slot.namespec) or max(starts.values())
                names = slot.candidates
                if slot.namespec in starts:
                    names = placement.eligible(planned, application, slot, cause)
                room = placement.LOADING_MAX - slot.rule.expected_loading
                fitting = [n for n in names if n in hosts and planned.host(n).loading <= room]
                failed = hosts_to_avoid(slot, cause)
                fitting = [n for n in fitting if n not in failed] or fitting
                move = placement.pending_move(slot)
                if move is not None and move.address in fitting:
                    fitting = [move.address]
                strategy = forced or placement.strategy_of(planned, application, cause)
                if (name := placement.best_host(planned, strategy, fitting)) is None:
                    break
                layout[slot.namespec] = name
                planned = planned.with_runs(name, slot.rule, 1)
            else:
                return layout
        return {}

    @cached_property
    def _vacated(self) -> Cluster:
        """The cluster without the loading that these programs use or have reserved."""
        cluster = self._cluster
        for slot in self._slots:
            for name in {slot.reserved_on, *(run.address for run in slot.live_runs)} - {""}:
                cluster = cluster.with_runs(name, slot.rule, -1)
        return cluster

    # --- reservations ----------------------------------------------------------------------

    def reserve(self, outcomes: Sequence[Outcome]) -> Iterator[Outcome]:
        """Reserve loading for the programs that wait for their turn, once the home is in use."""
        cluster = self._cluster
        live = [outcome.own_status for outcome in outcomes if outcome.slot.live_runs]
        # A new home is chosen by the loadings, so a reservation there could reverse that choice.
        places = {self.place_of(name) for each in outcomes for name in each.slot.home or ()}
        is_resumed = not live and places == {self._record.home} and self._has_begun()
        has_begun = is_resumed or not all(status.is_ending for status in live)
        may_add = self._may_reserve_more()
        # A program must not take the capacity of one that it waits for, so those come first.
        for outcome in sorted(outcomes, key=lambda each: each.slot.wait_order):
            slot = outcome.slot
            name = ""
            state = outcome.status.state
            is_waiting = state in (State.WAITING, State.STARTABLE) and not slot.live_runs
            if has_begun and is_waiting and slot.home and (may_add or slot.reserved_on):
                name = next_attempt(cluster, self._application, slot).host or ""
            if name != slot.reserved_on:
                cluster = cluster.with_runs(slot.reserved_on, slot.rule, -1)
                cluster = cluster.with_runs(name, slot.rule, 1)
                yield replace(outcome, slot=replace(slot, reserved_on=name))

    def _may_reserve_more(self) -> bool:
        """Return whether programs that have no reservation may get one now.

        A reservation can take the capacity that a required program of another application needs. It
        is then released, and must not be made again before that program has started.
        """
        has_new_run = any(
            slot.run is not None and slot.run.phase is Phase.PENDING and slot.run != before.run
            for before, slot in zip(self._application.slots, self._slots, strict=True)
        )
        unmet = (each for slot in self._slots if not slot.live_runs for each in slot.unmet_outside)
        return has_new_run or not any(each.is_expected for each in unmet)

    # --- conflicts -------------------------------------------------------------------------

    def conflict_order(self, copy: RunRecord) -> tuple[int, int, str]:
        """Return a sort key for a copy's place. INFANTICIDE keeps the first, and SENICIDE the last.

        Both keep the place with the most programs. Among equals, the oldest copy gives the age.
        """
        place = self.place_of(copy.address)
        started_ms = {
            slot.namespec: slot.started_ms.get(run.address, 0)
            for slot in self._slots
            for run in slot.active_runs
            if self.place_of(run.address) == place
        }
        sign = 1 if self._cluster.conciliation_strategy is ConciliationStrategy.SENICIDE else -1
        return sign * len(started_ms), min(filter(None, started_ms.values()), default=0), place

    def strays(self, kept: Sequence[Slot], cause: Cause) -> list[Slot]:
        """Return the programs whose only copy is outside the place that a strategy has chosen.

        They restart there if all of them can, because one that stays would keep the application
        split. `kept` are the programs that still run after the stops of the duplicates.
        """
        choose = max if cause.strategy == ConciliationStrategy.SENICIDE else min
        *_, home = choose(self.conflict_order(run) for slot in kept for run in slot.active_runs)
        hosts = self._hosts_at(home)
        outside = [s for s in kept if not any(run.address in hosts for run in s.active_runs)]
        starts = {slot.namespec: cause for slot in outside}
        fits = Unit(self._cluster, self._application, outside)._lay_out(outside, starts, hosts)
        can_restart = all(_can_restart(self._cluster, slot) for slot in outside)
        return outside if can_restart and len(fits) == len(outside) else []


def _can_restart(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a running program can be stopped now, and would be started again."""
    is_held = slot.desired.is_disabled or slot.unmet or slot.rule.wait_exit
    return not is_held and all(cluster.is_reporting(run.address) for run in slot.live_runs)


def _is_defined(slot: Slot, hosts: Collection[str]) -> bool:
    return any(name in slot.candidates for name in hosts)


def _is_sequenced(slot: Slot) -> bool:
    is_deleted = slot.run is not None and not slot.candidates  # its record outlasts it
    return slot.rule.start_sequence > 0 and not is_deleted and not slot.desired.is_surplus


def _usable(cluster: Cluster, names: Iterable[str]) -> list[str]:
    hosts = ((name, cluster.host(name)) for name in names if cluster.host(name).drain is None)
    return [name for name, host in hosts if host.accepts_starts or host.state is HostState.LATE]
