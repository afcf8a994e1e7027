"""Keeps the programs of a colocated application together on one host or one node.

A *place* is a host for SINGLE_INSTANCE, and a node for SINGLE_NODE. The *home* is the place that
the master has stored for the application. `moves.py` decides when an application leaves it.

The functions here need all slots of the application. A colocated application has no replicas.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from supvisors.core.protocol.records import (
    ApplicationRecord,
    Cause,
    CauseKind,
    RunRecord,
)
from supvisors.core.reconciler.model import (
    BEING_STOPPED,
    KEEPS_ONE_COPY,
    Application,
    Cluster,
    HostState,
    Outcome,
    Reason,
    Slot,
    State,
    Status,
)
from supvisors.core.reconciler.observe import is_superseded
from supvisors.core.reconciler.placement import (
    LOADING_MAX,
    best_host,
    eligible,
    local_host,
    pending_move,
    place_of,
    strategy_of,
)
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
from supvisors.domain.model import (
    ConciliationStrategy,
    Distribution,
    StartingStrategy,
)
from supvisors.domain.runs import Phase

#: The reason for each start that is due, by namespec.
_Starts = Mapping[str, Cause]
#: The host of each program, by namespec.
_Layout = dict[str, str]

AWAITS_HOST: Final = frozenset({Reason.UPDATE_IN_PROGRESS, Reason.HOST_UNREACHABLE})
_STARTS: Final = frozenset({CauseKind.START_ALL, CauseKind.START_APPLICATION, CauseKind.START})
_BY_NODE: Final = {
    StartingStrategy.LESS_LOADED: StartingStrategy.LESS_LOADED_NODE,
    StartingStrategy.MOST_LOADED: StartingStrategy.MOST_LOADED_NODE,
}


def _hosts_at(cluster: Cluster, application: Application, place: str) -> tuple[str, ...]:
    if application.rule.distribution is not Distribution.SINGLE_NODE:
        return (place,)
    return tuple(name for name in cluster.hosts if cluster.node(name) == place)


def _addresses(slots: Iterable[Slot]) -> list[str]:
    """Return the hosts that have any of the programs, in the order of the application's rule."""
    lists = sorted((slot.candidates for slot in slots), key=len, reverse=True)
    return list(dict.fromkeys(name for names in lists for name in names))


# --- the present home ----------------------------------------------------------------------


def confine(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[Slot]:
    """Restrict each program to the application's home, which is chosen if necessary."""
    if not all(is_ending(own_status(cluster, application, s)) for s in slots if s.live_runs):
        return _at_home(cluster, application, slots, occupied(cluster, application, slots)[0])
    slots = [replace(slot, home=None) for slot in slots]
    statuses = [status_of_runs(cluster, application, slot) for slot in slots]
    due = [slot for slot, status in zip(slots, statuses, strict=True) if status is None]
    starts = {slot.namespec: start_cause(cluster, application, slot) for slot in due}
    home = application.record.home
    has_begun = _has_begun(cluster, application, slots)
    is_awaited = any(status and status.reason in AWAITS_HOST for status in statuses)
    if has_begun and (is_awaited or _can_continue(cluster, application, slots, starts)):
        return _at_home(cluster, application, slots, home)
    if not starts:
        return slots
    layout = choose(cluster, application, slots, starts)
    # A program that the application can do without must not keep the others down.
    main = [slot for slot in slots if _is_sequenced(slot) and not _is_pinned(application, slot)]
    layout = layout or choose(cluster, application, main, starts)
    if has_begun and not layout and _usable(cluster, _hosts_at(cluster, application, home)):
        return _at_home(cluster, application, slots, home)
    return in_layout(cluster, application, slots, layout)


def for_request(
    cluster: Cluster, application: Application, names: Collection[str], cause: Cause
) -> list[Slot]:
    """Return the programs that a command starts or restarts, restricted to their future home."""
    slots = application.slots
    if places := occupied(cluster, application, [s for s in slots if s.namespec not in names]):
        confined = _at_home(cluster, application, slots, places[0])
    else:
        layout = choose(cluster, application, slots, dict.fromkeys(names, cause))
        confined = in_layout(cluster, application, slots, layout)
    return [slot for slot in confined if slot.namespec in names]


def is_ending(status: Status) -> bool:
    """Return whether a live program no longer ties its application to its place."""
    return status.state in BEING_STOPPED or status.reason is Reason.FENCING


def occupied(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[str]:
    """Return the places where an application's programs are alive, the stored home first.

    If nothing is alive in that home, the master adopts the first place. Duplicates and programs
    that are stopping count only if nothing else is alive.
    """
    runs = [run for slot in slots if (run := slot.active_run)]
    hosts = {run.address for run in runs or (run for slot in slots for run in slot.live_runs)}
    places = {place_of(cluster, application, name) for name in hosts}
    if len(places) < 2:
        return list(places)
    ordered = (place_of(cluster, application, n) for n in (*_addresses(slots), *sorted(hosts)))
    return [each for each in dict.fromkeys((application.record.home, *ordered)) if each in places]


def _has_begun(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> bool:
    """Return whether a run in the stored home has served the current round and the last start."""
    record = application.record
    wanted = [slot.desired for slot in slots if not slot.desired.is_unwanted]
    latest = max((max(each.start.timestamp, each.move.timestamp) for each in wanted), default=0)
    runs = (run for slot in slots if (run := slot.run) and run.generation >= latest)
    hosts = (run.address for run in runs if run.round == record.round)
    return any(place_of(cluster, application, name) == record.home for name in hosts)


def _can_continue(
    cluster: Cluster, application: Application, slots: Sequence[Slot], starts: _Starts
) -> bool:
    """Return whether the starts that are due fit in the stored home, or have failed for good."""
    hosts = _usable(cluster, _hosts_at(cluster, application, application.record.home))
    due = [slot for slot in _members(cluster, application, slots, hosts) if slot.namespec in starts]
    has_failed = any(slot.run and slot.run.phase is Phase.START_FAILED for slot in due)
    if hosts and has_failed and not any(is_retried(slot, starts[slot.namespec]) for slot in due):
        return True
    return not starts or bool(_lay_out(_without(cluster, slots), application, due, starts, hosts))


def _at_home(
    cluster: Cluster, application: Application, slots: Sequence[Slot], home: str
) -> list[Slot]:
    hosts = _hosts_at(cluster, application, home)
    members = {slot.namespec for slot in _members(cluster, application, slots, hosts)}
    return [replace(slot, home=hosts, is_omitted=slot.namespec not in members) for slot in slots]


def in_layout(
    cluster: Cluster, application: Application, slots: Sequence[Slot], layout: _Layout
) -> list[Slot]:
    """Restrict each program to its host in the result of `choose`."""
    if not layout:
        lacking = {}
        for hosts in _places(cluster, application, slots).values():
            needed = filter(_is_sequenced, _members(cluster, application, slots, hosts))
            names = tuple(slot.namespec for slot in needed if not _is_defined(slot, hosts))
            lacking.update(dict.fromkeys(hosts, names))
        return [replace(slot, home=(), lacking=lacking) for slot in slots]
    home = place_of(cluster, application, next(iter(layout.values())))
    return [
        replace(slot, home=(layout[slot.namespec],)) if slot.namespec in layout else slot
        for slot in _at_home(cluster, application, slots, home)
    ]


# --- choosing a home -----------------------------------------------------------------------


def choose(
    cluster: Cluster, application: Application, slots: Sequence[Slot], starts: _Starts
) -> _Layout:
    """Return the hosts of an application's programs in a new home, or {} if no place qualifies."""
    cluster = _without(cluster, slots)
    needed = [slot for slot in slots if slot.namespec in starts or _is_sequenced(slot)]
    places = _places(cluster, application, needed)
    due = (replace(slot, home=None) for slot in slots if slot.namespec in starts)
    local = (local_host(cluster, application, slot, starts[slot.namespec]) for slot in due)
    if allowed := {place_of(cluster, application, name) for name in local if name}:
        places = {place: hosts for place, hosts in places.items() if place in allowed}
    # Hosts that are late are waited for only if no place qualifies without them.
    for may_be_late in (False, True):
        layouts = {}
        for place, names in places.items():
            hosts = [name for name in names if may_be_late or cluster.host(name).accepts_starts]
            members = _members(cluster, application, needed, hosts)
            if layout := _lay_out(cluster, application, members, starts, hosts):
                layouts[place] = layout
        if layouts:
            return layouts[_best_place(cluster, application, slots, max(starts.values()), layouts)]
    return {}


def _places(
    cluster: Cluster, application: Application, slots: Sequence[Slot]
) -> dict[str, list[str]]:
    places: dict[str, list[str]] = {}
    for name in _addresses(slots):
        places.setdefault(place_of(cluster, application, name), []).append(name)
    return places


def _members(
    cluster: Cluster, application: Application, slots: Sequence[Slot], hosts: Collection[str]
) -> list[Slot]:
    """Return the programs of which an application consists in the place with these hosts.

    Under `failover` the place's own definition counts, but it needs one process of each required
    program. A program whose rule has its own `addresses` is always included.
    """
    pools = {slot.pool for slot in slots if _is_defined(slot, hosts)}

    def is_member(slot: Slot) -> bool:
        if not slot.rule.has_failover or _is_defined(slot, hosts):
            return True
        is_needed = slot.rule.required and slot.pool not in pools and not is_removed(cluster, slot)
        has_addresses = slot.rule.addresses != application.rule.addresses
        return (is_needed or has_addresses) and not slot.desired.is_unwanted

    return list(filter(is_member, slots))


def _is_defined(slot: Slot, hosts: Collection[str]) -> bool:
    return any(name in slot.candidates for name in hosts)


def _is_pinned(application: Application, slot: Slot) -> bool:
    """Return whether a program is optional, and has other `addresses` than its application."""
    return not slot.rule.required and slot.rule.addresses != application.rule.addresses


def _is_sequenced(slot: Slot) -> bool:
    is_deleted = slot.run is not None and not slot.candidates  # its record outlasts it
    return slot.rule.start_sequence > 0 and not is_deleted and not slot.desired.is_surplus


def _usable(cluster: Cluster, names: Iterable[str]) -> list[str]:
    hosts = ((name, cluster.host(name)) for name in names if cluster.host(name).drain is None)
    return [name for name, host in hosts if host.accepts_starts or host.state is HostState.LATE]


def failed_homes(record: ApplicationRecord, slots: Iterable[Slot]) -> tuple[str, ...]:
    """Return the homes that have failed in the current pass, which an operator's start ends."""
    is_over = any(slot.desired.generation > record.failed_at for slot in slots)
    return () if is_over else record.failed_homes


def _best_place(
    cluster: Cluster,
    application: Application,
    slots: Sequence[Slot],
    cause: Cause,
    layouts: Mapping[str, _Layout],
) -> str:
    """Return the target of a move, else the previous home, else the choice of the strategy.

    The previous home is not preferred if a strategy was named, or for an operator's start without
    `failover`. A home that has failed is used only if all others have failed too.
    """
    record = application.record
    failed = failed_homes(record, slots)
    places = [place for place in layouts if place not in failed]
    places = places or [place for place in (record.fallback, record.home) if place in layouts][:1]
    places = places or list(layouts)
    hosts = [move.address for move in sorted(filter(None, map(pending_move, slots)), reverse=True)]
    hosts += (job.address for job in completed_jobs(application, slots))
    preferred = [place_of(cluster, application, name) for name in hosts]
    if not cause.strategy and (application.rule.failover or cause.kind not in _STARTS):
        preferred += (record.home, record.fallback if failed else "")
    for place in preferred:
        if place in places:
            return place
    strategy = strategy_of(cluster, application, cause)
    if application.rule.distribution is Distribution.SINGLE_NODE:
        strategy = _BY_NODE.get(strategy, strategy)
    most = max(len(layouts[place]) for place in places)
    complete = {place for place in places if len(layouts[place]) == most}
    names = (n for n in _addresses(slots) if place_of(cluster, application, n) in complete)
    chosen = best_host(cluster, strategy, names)
    assert chosen is not None, "each of the places has a program"
    return place_of(cluster, application, chosen)


def completed_jobs(application: Application, slots: Iterable[Slot]) -> list[RunRecord]:
    """Return the completed runs of init jobs that the next start would not repeat."""
    return [
        run
        for slot in slots
        if slot.rule.wait_exit
        and _is_sequenced(slot)
        and not slot.desired.is_stopped
        and (run := slot.run) is not None
        and run.phase is Phase.COMPLETED
        and not is_superseded(application, slot, run)
    ]


def _lay_out(
    cluster: Cluster,
    application: Application,
    slots: Sequence[Slot],
    starts: _Starts,
    hosts: Collection[str],
) -> _Layout:
    """Distribute programs over the hosts of one place; return {} if they do not all fit.

    The strategy places them in start order. If that fails, the largest are placed first.
    """
    hosts = tuple(_usable(cluster, hosts))
    in_order = sorted(slots, key=lambda slot: slot.rule.start_sequence)
    by_size = sorted(slots, key=lambda slot: -slot.rule.expected_loading)
    for ordered, forced in ((in_order, None), (by_size, StartingStrategy.CONFIG)):
        planned = cluster
        layout = {}
        for slot in ordered:
            cause = starts.get(slot.namespec) or max(starts.values())
            names = slot.candidates
            if slot.namespec in starts:
                names = eligible(cluster, application, replace(slot, home=hosts), cause)
            room = LOADING_MAX - slot.rule.expected_loading
            fitting = [n for n in names if n in hosts and planned.host(n).loading <= room]
            failed = hosts_to_avoid(slot, cause)
            fitting = [n for n in fitting if n not in failed] or fitting
            move = pending_move(slot)
            if move is not None and move.address in fitting:
                fitting = [move.address]
            name = best_host(planned, forced or strategy_of(cluster, application, cause), fitting)
            if name is None:
                break
            layout[slot.namespec] = name
            planned = planned.with_runs(name, slot.rule, 1)
        else:
            return layout
    return {}


def _without(cluster: Cluster, slots: Iterable[Slot]) -> Cluster:
    """Return the cluster without the loading that some programs use or have reserved."""
    for slot in slots:
        for name in {slot.reserved_on, *(run.address for run in slot.live_runs)} - {""}:
            cluster = cluster.with_runs(name, slot.rule, -1)
    return cluster


# --- reservations --------------------------------------------------------------------------


def reserve(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> list[Outcome]:
    """Reserve loading for the programs that wait for their turn, once their home has had a run.

    Args:
        cluster: with the loading of the runs that have just been assigned.
    """
    slots = [outcome.slot for outcome in outcomes]
    live = [outcome.own_status for outcome in outcomes if outcome.slot.live_runs]
    has_begun = not all(map(is_ending, live)) if live else _has_begun(cluster, application, slots)
    may_add = _may_reserve_more(application, slots)
    result = list(outcomes)
    # A program must not take the capacity of one that it waits for, so those come first.
    for *_, index in sorted((s.start_order, s.requires_depth, i) for i, s in enumerate(slots)):
        outcome = outcomes[index]
        slot = outcome.slot
        name = ""
        is_waiting = outcome.status.state in (State.WAITING, State.STARTABLE) and not slot.live_runs
        if has_begun and is_waiting and slot.home and (may_add or slot.reserved_on):
            name = next_attempt(cluster, application, slot).host or ""
        if name != slot.reserved_on:
            cluster = _without(cluster, [slot]).with_runs(name, slot.rule, 1)
            result[index] = replace(outcome, slot=replace(slot, reserved_on=name))
    return result


def _may_reserve_more(application: Application, slots: Sequence[Slot]) -> bool:
    """Return whether programs that have no reservation may get one now.

    A reservation can take the capacity that a required program of another application needs. It is
    then released, and must not be made again before that program has started.
    """
    if any(
        slot.run is not None and slot.run.phase is Phase.PENDING and slot.run != before.run
        for before, slot in zip(application.slots, slots, strict=True)
    ):
        return True
    entries = (
        unmet.entry
        for slot in slots
        if not slot.live_runs
        for unmet in slot.unmet
        if unmet.is_expected
    )
    return all(entry.partition(":")[0] == application.record.name for entry in entries)


# --- conflicts -----------------------------------------------------------------------------


def conflict_order(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome], copy: RunRecord
) -> tuple[int, int, str]:
    """Return a sort key for a copy's place. INFANTICIDE keeps the first, and SENICIDE the last.

    Both keep the place with the most programs. Among equals, the oldest duplicate gives the age.
    """
    place = place_of(cluster, application, copy.address)
    started_ms = {
        outcome.slot.namespec: outcome.slot.started_ms.get(run.address, 0)
        for outcome in outcomes
        for run in outcome.slot.live_runs
        if run.is_active and place_of(cluster, application, run.address) == place
    }
    sign = 1 if cluster.conciliation_strategy is ConciliationStrategy.SENICIDE else -1
    return sign * len(started_ms), min(filter(None, started_ms.values()), default=0), place


def left_behind(
    cluster: Cluster, application: Application, before: Sequence[Outcome], after: Sequence[Outcome]
) -> list[tuple[int, Cause]]:
    """Return the programs that must follow the others, after a strategy has chosen among copies.

    If no place ran all programs, some have their only copy outside the chosen place. They restart
    there if all of them can, because one that stays would keep the application split.

    Args:
        before, after: the outcomes without and with the stops of the duplicates.

    Returns:
        for each program, its index in `after` and the cause for its stop.
    """
    causes = (
        run.stop_requested
        for old, new in zip(before, after, strict=True)
        for run in new.slot.live_runs
        if run.stop_requested and run not in old.slot.live_runs
    )
    cause = next((each for each in causes if each.strategy in KEEPS_ONE_COPY), None)
    if cause is None:
        return []
    choose = max if cause.strategy == ConciliationStrategy.SENICIDE else min
    kept = (run for outcome in after for run in outcome.slot.live_runs if run.is_active)
    *_, home = choose(conflict_order(cluster, application, before, run) for run in kept)
    hosts = _hosts_at(cluster, application, home)
    outside = {
        index: outcome.slot
        for index, outcome in enumerate(after)
        if outcome.status.state not in BEING_STOPPED
        and (active := {run.address for run in outcome.slot.live_runs if run.is_active})
        and active.isdisjoint(hosts)
    }
    slots = list(outside.values())
    if not all(_can_restart(cluster, slot) for slot in slots):
        return []
    starts = {slot.namespec: cause for slot in slots}
    fits = _lay_out(cluster, application, slots, starts, hosts)
    return [(index, cause) for index in outside] if fits else []


def _can_restart(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a running program can be stopped now, and would be started again."""
    states = {cluster.host(run.address).state for run in slot.live_runs}
    is_held = slot.desired.is_disabled or slot.unmet or slot.rule.wait_exit
    return states == {HostState.REPORTING} and not is_held
