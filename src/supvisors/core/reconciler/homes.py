"""Finds the host or node on which all programs of a colocated application fit.

This module only answers where an application is and where it could go. `moves.py` decides whether
it leaves its home, and `colocation.py` restricts its programs to the result.

Terms:

    place    A host for SINGLE_INSTANCE, and a node (the hosts of one machine) for SINGLE_NODE.
    home     The place that the master has stored for the application.
    layout   The host of each program within one place.
    pinned   An optional program whose rule has its own `addresses`.
    omitted  A program that a place does not define, and without which the application runs there.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler import placement
from supvisors.core.reconciler.attempts import hosts_to_avoid
from supvisors.core.reconciler.loaded_rules import is_of_other_release
from supvisors.core.reconciler.model import Application, Cluster, HostState, Slot
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.reconciler.returns import drained_origin
from supvisors.core.reconciler.runs import is_superseded
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of
from supvisors.domain.rules import ConciliationStrategy, Distribution, StartingStrategy

#: The cause of each start that is due, by namespec.
Starts = Mapping[str, Cause]
#: The host of each program, by namespec. It is empty if the programs do not fit.
Layout = dict[str, str]

_START_COMMANDS: Final = frozenset(
    {CauseKind.START_ALL, CauseKind.START_APPLICATION, CauseKind.START}
)
_BY_NODE: Final = {
    StartingStrategy.LESS_LOADED: StartingStrategy.LESS_LOADED_NODE,
    StartingStrategy.MOST_LOADED: StartingStrategy.MOST_LOADED_NODE,
}


class Homes:
    """The present home and the possible homes of some programs of a colocated application."""

    def __init__(self, cluster: Cluster, application: Application, slots: Iterable[Slot]) -> None:
        self._cluster = cluster
        self._application = application
        self._record = application.record
        self._slots = list(slots)

    def place_of(self, host: str) -> str:
        """Return the place to which a host belongs."""
        return placement.place_of(self._cluster, self._application, host)

    def hosts_at(self, place: str) -> tuple[str, ...]:
        """Return the hosts that belong to a place."""
        if self._application.rule.distribution is not Distribution.SINGLE_NODE:
            return (place,)
        return tuple(name for name in self._cluster.hosts if self.place_of(name) == place)

    def usable(self, hosts: Iterable[str]) -> list[str]:
        """Return the hosts that are not drained, and that accept starts or soon will."""
        usable = []
        for name in hosts:
            host = self._cluster.host(name)
            if host.drain is not None and not self._stays_when_drained(name):
                continue
            if host.accepts_starts or host.state is HostState.LATE:
                usable.append(name)
        return usable

    def _stays_when_drained(self, host: str) -> bool:
        if any(slot.returned_to == host for slot in self._slots):
            return True
        is_home = self.place_of(host) == self._record.home
        return is_home and any(slot.desired.is_paused for slot in self._slots)

    def is_pinned(self, slot: Slot) -> bool:
        """Return whether a program is optional, and has other `addresses` than its application."""
        return not slot.rule.required and slot.rule.addresses != self._application.rule.addresses

    def _places(self) -> dict[str, list[str]]:
        """Return the hosts that have any of the programs, by place and in the rule's order."""
        lists = sorted((slot.candidates for slot in self._slots), key=len, reverse=True)
        places: dict[str, list[str]] = {}
        for name in dict.fromkeys(name for names in lists for name in names):
            places.setdefault(self.place_of(name), []).append(name)
        return places

    # --- where the application is ----------------------------------------------------------

    def occupied(self) -> list[str]:
        """Return the places where programs are alive, the stored home first.

        If nothing is alive in that home, the master adopts the first place. Duplicates and programs
        that are stopping count only if nothing else is alive.
        """
        runs = [run for slot in self._slots if (run := slot.active_run)]
        if not runs:
            runs = [run for slot in self._slots for run in slot.live_runs]

        places = sorted({self.place_of(run.address) for run in runs})
        if len(places) < 2:
            return places

        preference = [self._record.home, *self._places(), *places]
        return sorted(places, key=preference.index)

    def has_begun_in_home(self) -> bool:
        """Return whether a run in the home has served the current round and the latest start.

        That is the case after a crash or a failed start, and between two programs of a start
        sequence. It is not the case after a move or an operator's start, until a program runs.
        """
        latest_start = 0
        for slot in self._slots:
            desired = slot.desired
            if not desired.is_unwanted:
                latest_start = max(latest_start, desired.start.timestamp, desired.move.timestamp)

        for slot in self._slots:
            run = slot.run
            if run is None or run.round != self._record.round or run.generation < latest_start:
                continue
            if self.place_of(run.address) == self._record.home:
                return True
        return False

    def failed_homes(self) -> tuple[str, ...]:
        """Return the homes that have failed in the current pass, which an operator's start ends."""
        if any(slot.desired.generation > self._record.failed_at for slot in self._slots):
            return ()
        return self._record.failed_homes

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
        oldest_ms = min(filter(None, started_ms.values()), default=0)

        if self._cluster.conciliation_strategy is ConciliationStrategy.SENICIDE:
            return len(started_ms), oldest_ms, place
        return -len(started_ms), oldest_ms, place

    # --- restricting the programs to a place -----------------------------------------------

    def confined_to(self, place: str) -> list[Slot]:
        """Return the programs, each restricted to the hosts of a place."""
        hosts = self.hosts_at(place)

        # If no host there has ever listed a program, it is not known what the place defines.
        omitted: set[str] = set()
        if place in self._places() or any(map(self._cluster.is_reporting, hosts)):
            omitted = self._omitted(hosts)

        return [
            replace(slot, home=hosts, is_omitted=slot.namespec in omitted) for slot in self._slots
        ]

    def in_layout(self, layout: Layout) -> list[Slot]:
        """Return the programs, each restricted to its host in the result of `choose`."""
        if not layout:
            return self.without_home()

        place = self.place_of(next(iter(layout.values())))
        drained = next((name for name in layout.values() if self._cluster.host(name).drain), "")

        slots = []
        for slot in self.confined_to(place):
            if slot.namespec in layout:
                slot = replace(slot, home=(layout[slot.namespec],), returned_to=drained)
            slots.append(slot)
        return slots

    def without_home(self) -> list[Slot]:
        """Return the programs with no host open to them, and with what each host lacks."""
        lacking = {}
        for hosts in self._places().values():
            undefined = {
                slot.namespec
                for slot in self._slots
                if _is_sequenced(slot) and not _is_defined(slot, hosts)
            }
            names = (undefined - self._omitted(hosts)) | self._missing_requirements(hosts)
            lacking.update(dict.fromkeys(hosts, tuple(sorted(names))))
        return [replace(slot, home=(), lacking=lacking) for slot in self._slots]

    def for_request(self, names: Collection[str], cause: Cause) -> list[Slot]:
        """Return the programs that a command starts or restarts, restricted to their next home."""
        others = (slot for slot in self._slots if slot.namespec not in names)
        if places := Homes(self._cluster, self._application, others).occupied():
            confined = self.confined_to(places[0])
        else:
            confined = self.in_layout(self.choose(dict.fromkeys(names, cause)))
        return [slot for slot in confined if slot.namespec in names]

    def _omitted(self, hosts: Collection[str]) -> set[str]:
        """Return the programs without which the application runs in the place with these hosts.

        Under `failover` each place's own definition of the group counts, so hosts may differ.
        """
        defined_pools = {slot.pool for slot in self._slots if _is_defined(slot, hosts)}

        omitted = set()
        for slot in self._slots:
            if not slot.rule.has_failover or _is_defined(slot, hosts):
                continue
            if slot.desired.is_unwanted or not self._is_needed(slot, defined_pools):
                omitted.add(slot.namespec)
                continue

            # A standby takes over with the release that it has.
            if _is_outdated(slot, hosts) or is_of_other_release(slot, self._slots, hosts):
                omitted.add(slot.namespec)
        return omitted

    def _is_needed(self, slot: Slot, defined_pools: Collection[str]) -> bool:
        """Return whether a place that does not define a program cannot simply omit it."""
        # Its rule names its hosts, so it is not the place's definition that leaves it out.
        if slot.rule.addresses != self._application.rule.addresses:
            return True

        # A host may have a lower `numprocs`, but needs one process of each required program.
        if not slot.rule.required or slot.pool in defined_pools:
            return False
        return not placement.is_removed(self._cluster, slot)

    def _missing_requirements(self, hosts: Collection[str]) -> set[str]:
        return missing_requirements(self._application.slots, hosts)

    # --- choosing a home -------------------------------------------------------------------

    def choose(self, starts: Starts) -> Layout:
        """Return the layout in the best place that has room for all sequenced programs, or {}."""
        layouts = self._layouts(starts)

        may_return = not self._has_place_to_try(layouts)
        if may_return and (layout := self._layout_in_drained_origin(starts)):
            return layout
        return layouts[self._best_place(max(starts.values()), layouts)] if layouts else {}

    def _has_place_to_try(self, places: Collection[str]) -> bool:
        """Return whether a drain must try one of these places, before the application returns."""
        if not set(places) <= set(self.failed_homes()):
            return True

        # There is no place to try, or the application has no home that it must leave.
        home = self._record.home
        if not places or not home or home in places:
            return False

        # They have all failed before the drain, as during an outage of a database, and may work by
        # now. Without an attempt, the application would only restart on the drained host.
        return any(self._cluster.host(name).drain is not None for name in self.hosts_at(home))

    def _layouts(self, starts: Starts) -> dict[str, Layout]:
        """Return the layout in each place that has room for all sequenced programs."""
        needed = [slot for slot in self._slots if slot.namespec in starts or _is_sequenced(slot)]
        places = {
            place: hosts
            for place, hosts in self._allowed_places(starts).items()
            if not self._missing_requirements(hosts)
        }

        # Hosts that are late are waited for only if no place qualifies without them.
        for may_be_late in (False, True):
            layouts = {}
            for place, hosts in places.items():
                if not may_be_late:
                    hosts = [name for name in hosts if self._cluster.host(name).accepts_starts]
                if layout := self.lay_out(needed, starts, hosts):
                    layouts[place] = layout
            if layouts:
                return layouts
        return {}

    def _layout_in_drained_origin(self, starts: Starts) -> Layout:
        """Return the layout in the place that a drain has taken the application from, or {}."""
        for slot in self._slots:
            if slot.namespec not in starts:
                continue
            origin = drained_origin(self._cluster, self._application, slot, starts[slot.namespec])
            if not origin:
                continue

            returning = (replace(each, returned_to=origin) for each in self._slots)
            layouts = Homes(self._cluster, self._application, returning)._layouts(starts)
            return layouts.get(self.place_of(origin), {})
        return {}

    def choose_for_start(self, starts: Starts) -> Layout:
        """Do the same as `choose`, but leave out the pinned programs if no place fits all.

        A program that the application can do without must not keep the others down.
        """
        if layout := self.choose(starts):
            return layout

        main = []
        others = []
        for slot in self._slots:
            if _is_sequenced(slot) and not self.is_pinned(slot):
                main.append(slot)
            else:
                others.append(slot)

        # The others reserve capacity in the home that is chosen here. If that counted, the home
        # would look fuller at the next call, and the choice could keep reversing itself.
        cluster = Homes(self._cluster, self._application, others)._vacated
        return Homes(cluster, self._application, main).choose(starts)

    def _allowed_places(self, starts: Starts) -> dict[str, list[str]]:
        """Return the places with their hosts, without those that LOCAL or an update rules out."""
        allowed = set()
        for slot in self._slots:
            if slot.namespec not in starts:
                continue
            unconfined = replace(slot, home=None)
            cause = starts[slot.namespec]
            if host := placement.local_host(self._cluster, self._application, unconfined, cause):
                allowed.add(self.place_of(host))

        places = self._places()
        if not allowed:
            return places
        return {place: hosts for place, hosts in places.items() if place in allowed}

    def _best_place(self, cause: Cause, layouts: Mapping[str, Layout]) -> str:
        """Return the best of the places in which the programs fit."""
        places = self._without_failed_homes(layouts)
        for place in self._preferred_places(cause):
            if place in places:
                return place

        strategy = placement.strategy_of(self._cluster, self._application, cause)
        if self._application.rule.distribution is Distribution.SINGLE_NODE:
            strategy = _BY_NODE.get(strategy, strategy)

        # The strategy chooses among the ready places that omit the fewest programs.
        places = self._most_ready({place: layouts[place] for place in places})
        most_programs = max(len(layouts[place]) for place in places)
        complete = [layouts[place] for place in places if len(layouts[place]) == most_programs]
        hosts = (min(layout.values()) for layout in complete)
        chosen = placement.best_host(self._vacated, strategy, hosts)
        assert chosen is not None, "each of the places has a program"
        return self.place_of(chosen)

    def _most_ready(self, layouts: Mapping[str, Layout]) -> list[str]:
        """Return the places whose hosts have the least drawback for the programs there."""
        worst = dict.fromkeys(layouts, placement.Drawback.NONE)
        for slot in self._slots:
            for host, drawback in placement.drawbacks_of(self._application, slot).items():
                place = self.place_of(host)
                if layouts.get(place, {}).get(slot.namespec) == host:
                    worst[place] = max(worst[place], drawback)
        return placement.most_ready(worst)

    def _without_failed_homes(self, places: Collection[str]) -> list[str]:
        """Return the places that have not failed in the current pass, or else the last resort."""
        failed = self.failed_homes()
        untried = [place for place in places if place not in failed]
        if untried:
            return untried

        # All have failed, so the application goes where it last worked, or stays where it is.
        if self._record.fallback in places:
            return [self._record.fallback]
        if self._record.home in places:
            return [self._record.home]
        return list(places)

    def _preferred_places(self, cause: Cause) -> list[str]:
        """Return the places that take precedence over the starting strategy, the best first."""
        # An operator has named a host.
        moves = sorted(filter(None, map(placement.pending_move, self._slots)), reverse=True)
        preferred = [self.place_of(move.address) for move in moves]

        # An init job may have prepared its host, for example by unpacking a release.
        preferred += [self.place_of(job.address) for job in self.completed_jobs()]

        # The programs may have data in the previous home. The strategy chooses again only if an
        # operator has named one, or has started an application without `failover`.
        is_new_start = cause.kind in _START_COMMANDS and not self._application.rule.failover
        if not cause.strategy and not is_new_start:
            preferred.append(self._record.home)
            if self.failed_homes():
                preferred.append(self._record.fallback)
        return preferred

    # --- fitting the programs into one place -----------------------------------------------

    def lay_out(self, slots: Sequence[Slot], starts: Starts, hosts: Collection[str]) -> Layout:
        """Distribute programs over the hosts of one place; return {} if they do not all fit."""
        omitted = self._omitted(hosts)
        usable = tuple(self.usable(hosts))
        members = [replace(slot, home=usable) for slot in slots if slot.namespec not in omitted]

        in_start_order = sorted(members, key=lambda slot: slot.rule.start_sequence)
        if layout := self._place_in_turn(in_start_order, starts, strategy=None):
            return layout

        # On a node, the small programs may have left no host with room for a large one.
        largest_first = sorted(members, key=lambda slot: -slot.rule.expected_loading)
        return self._place_in_turn(largest_first, starts, strategy=StartingStrategy.CONFIG)

    def _place_in_turn(
        self, slots: Sequence[Slot], starts: Starts, strategy: StartingStrategy | None
    ) -> Layout:
        """Give each program a host of its `home`, by `strategy` or else by its own strategy."""
        cluster = self._vacated
        layout = {}
        for slot in slots:
            cause = starts.get(slot.namespec) or max(starts.values())
            candidates = slot.candidates
            if slot.namespec in starts:
                candidates = placement.eligible(cluster, self._application, slot, cause)

            hosts = _best_fitting(cluster, slot, cause, candidates)
            applied = strategy or placement.strategy_of(cluster, self._application, cause)
            host = placement.best_host(cluster, applied, hosts)
            if host is None:
                return {}

            layout[slot.namespec] = host
            cluster = cluster.with_runs(host, slot.rule, 1)
        return layout

    @cached_property
    def _vacated(self) -> Cluster:
        """The cluster without the loading that these programs use or have reserved."""
        cluster = self._cluster
        for slot in self._slots:
            for name in {slot.reserved_on, *(run.address for run in slot.live_runs)} - {""}:
                cluster = cluster.with_runs(name, slot.rule, -1)
        return cluster


def missing_requirements(slots: Sequence[Slot], hosts: Collection[str]) -> set[str]:
    """Return the programs whose lack keeps a place from being a home, under `failover`.

    These are the required programs of the application that another of its programs `requires`. On a
    standby without the database, the web server would still wait after the database's host is back.

    Args:
        slots: all programs of the application.
    """
    by_name = {slot.namespec: slot for slot in slots}

    missing = set()
    for slot in slots:
        if not slot.rule.has_failover or not slot.rule.requires or not _is_defined(slot, hosts):
            continue
        if not _is_sequenced(slot) or slot.desired.is_unwanted:
            continue

        # An outdated standby takes over with the release that it has, so its own entries count.
        for entry in _loaded_entries(slot, hosts):
            if ":" not in entry or application_of(entry) != application_of(slot.namespec):
                continue

            # No host has listed it yet, as when its only host is off at the first start.
            required = by_name.get(entry)
            if required is None:
                missing.add(entry)
                continue

            is_wanted = required.rule.required and not required.desired.is_unwanted
            if is_wanted and not _is_defined(required, hosts):
                missing.add(entry)
    return missing


def _loaded_entries(slot: Slot, hosts: Collection[str]) -> list[str]:
    """Return the entries of a program's `requires` that a place has in its own definition too."""
    loaded = [slot.other_rules.get(name) for name in hosts if name in slot.candidates]
    return [
        entry
        for entry in entries_of(slot.namespec, slot.rule)
        if any(rules is None or entry in rules.requires for rules in loaded)
    ]


def _is_outdated(slot: Slot, hosts: Collection[str]) -> bool:
    return bool(hosts) and all(name in slot.outdated_hosts for name in hosts)


def _best_fitting(
    cluster: Cluster, slot: Slot, cause: Cause, candidates: Sequence[str]
) -> list[str]:
    """Return the hosts in a program's `home` among which the starting strategy chooses."""
    home = slot.home or ()
    loading_max = placement.LOADING_MAX - slot.rule.expected_loading
    fitting = [
        name for name in candidates if name in home and cluster.host(name).loading <= loading_max
    ]

    # Another host of the node is tried before the one on which the program has failed.
    failed = hosts_to_avoid(slot, cause)
    fitting = [name for name in fitting if name not in failed] or fitting

    move = placement.pending_move(slot)
    if move is not None and move.address in fitting:
        return [move.address]
    return fitting


def _is_defined(slot: Slot, hosts: Collection[str]) -> bool:
    return any(name in slot.candidates for name in hosts)


def _is_sequenced(slot: Slot) -> bool:
    """Return whether a start of the application includes a program, so a home needs room for it."""
    is_deleted = slot.run is not None and not slot.candidates  # its record outlasts it
    return slot.rule.start_sequence > 0 and not is_deleted and not slot.desired.is_surplus
