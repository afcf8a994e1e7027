"""Keeps the programs of a colocated application together on one host or one node.

A *place* is a host for SINGLE_INSTANCE, and a node for SINGLE_NODE. The *home* of an application is
the place where its programs are alive, or where its current start has begun.

The functions here need all slots of the application. A colocated application has no replicas.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from supvisors.core.protocol.records import Cause, CauseKind, RunRecord
from supvisors.core.reconciler.model import (
    BEING_STOPPED,
    IN_PROGRESS,
    KEEPS_ONE_COPY,
    Application,
    Cluster,
    Host,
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
    pending_move,
    place_of,
    strategy_of,
    without_unhealthy,
)
from supvisors.core.reconciler.status import (
    hosts_to_avoid,
    is_retried,
    must_leave_host,
    next_attempt,
    own_status,
    relocation_cause,
)
from supvisors.domain.model import (
    ConciliationStrategy,
    Distribution,
    RunningFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import Phase

#: The reason for each start that is due, by namespec.
_Starts = Mapping[str, Cause]
#: The host of each program, by namespec.
_Layout = dict[str, str]

_NEEDS_HOST: Final = frozenset({State.STARTABLE, State.UNSCHEDULABLE})
_AWAITS_HOST: Final = frozenset({Reason.UPDATE_IN_PROGRESS, Reason.HOST_UNREACHABLE})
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


def unconfined(slots: Iterable[Slot]) -> list[Slot]:
    """Return the slots without the home that an earlier call of `reconcile()` has given them."""
    return [slot if slot.home is None else replace(slot, home=None) for slot in slots]


# --- the present home ----------------------------------------------------------------------


def occupied(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[str]:
    """Return the places where an application's programs are alive. The first one is its home.

    Duplicates and programs that are stopping count only if nothing else is alive.
    """
    runs = [slot.run for slot in slots if slot.run is not None and slot.run.is_active]
    hosts = {run.address for run in runs or (run for slot in slots for run in slot.live_runs)}
    places = {place_of(cluster, application, name) for name in hosts}
    if len(places) < 2:
        return list(places)
    ordered = (place_of(cluster, application, n) for n in (*_addresses(slots), *sorted(hosts)))
    return [place for place in dict.fromkeys(ordered) if place in places]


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
    usable = [name for name in hosts if _is_usable(cluster, name)]
    starts = {slot.namespec: cause for slot in slots}
    fits = _lay_out(cluster, application, slots, starts, usable)
    return [(index, cause) for index in outside] if fits else []


def _can_restart(cluster: Cluster, slot: Slot) -> bool:
    """Return whether a running program can be stopped now, and would be started again."""
    states = {cluster.host(run.address).state for run in slot.live_runs}
    is_held = slot.desired.is_disabled or slot.unmet or slot.rule.wait_exit
    return states == {HostState.REPORTING} and not is_held


def _kept_home(cluster: Cluster, application: Application, outcomes: Sequence[Outcome]) -> str:
    """Return the recorded home if an application without a live process keeps it, or ''.

    It does so between two programs of one start, during a rolling restart, and after a crash or a
    failed start. A new round or a new command ends that, and so does a home that no longer fits.
    """
    record = application.record
    wanted = [each.slot.desired for each in outcomes if not each.slot.desired.is_unwanted]
    latest = max((max(each.start.timestamp, each.move.timestamp) for each in wanted), default=0)
    current = [
        run
        for outcome in outcomes
        if (run := outcome.slot.run) is not None
        and place_of(cluster, application, run.address) == record.home
        and run.round == record.round
        and run.generation >= latest
    ]
    if not current:
        return ""
    if any(outcome.own_status.reason in _AWAITS_HOST for outcome in outcomes):
        return record.home
    # Unless a start is due, the home must have a place for the programs that are in a back-off.
    retries = (each for each in outcomes if each.own_status.reason is Reason.BACK_OFF)
    starts = _due_starts(outcomes) or {o.slot.namespec: o.own_status.cause for o in retries}
    slots = [outcome.slot for outcome in outcomes]
    due = [slot for slot in slots if slot.namespec in starts]
    has_failed = any(
        r.phase is Phase.START_FAILED and _is_usable(cluster, r.address) for r in current
    )
    if has_failed and not any(is_retried(slot, starts[slot.namespec]) for slot in due):
        return record.home
    hosts = [n for n in _hosts_at(cluster, application, record.home) if _is_usable(cluster, n)]
    layout = _lay_out(_without(cluster, slots), application, due, starts, hosts)
    return "" if layout is None else record.home


def _is_usable(cluster: Cluster, name: str) -> bool:
    host = cluster.host(name)
    return host.drain is None and (host.accepts_starts or host.state is HostState.LATE)


def _due_starts(outcomes: Sequence[Outcome]) -> _Starts:
    return {
        outcome.slot.namespec: outcome.own_status.cause
        for outcome in outcomes
        if outcome.own_status.state in _NEEDS_HOST
        or outcome.own_status.reason is Reason.START_FAILED
    }


# --- choosing a home -----------------------------------------------------------------------


def _choose(
    cluster: Cluster,
    application: Application,
    slots: Sequence[Slot],
    starts: _Starts,
    excluded: str = "",
) -> _Layout | None:
    """Return the hosts of an application's programs in a new home, or None if no place qualifies.

    A place must have the sequenced programs and those in `starts`, and room for all of them.

    Args:
        excluded: a place that does not qualify.
    """
    cluster = _without(cluster, slots)
    needed = [slot for slot in slots if slot.namespec in starts or _is_sequenced(slot)]
    places: dict[str, list[str]] = {}
    for name in _addresses(needed):
        if _is_usable(cluster, name):
            places.setdefault(place_of(cluster, application, name), []).append(name)
    places.pop(excluded, None)
    # Hosts that are late are waited for only if no place qualifies without them.
    ready = {
        place: [name for name in names if cluster.host(name).accepts_starts]
        for place, names in places.items()
    }
    cause = max(starts.values())
    for hosts in (ready, places):
        found = ((p, _lay_out(cluster, application, needed, starts, n)) for p, n in hosts.items())
        layouts = {place: layout for place, layout in found if layout}
        if layouts:
            return layouts[_best_place(cluster, application, slots, cause, layouts)]
    return None


def _choose_for_starts(
    cluster: Cluster, application: Application, slots: Sequence[Slot], starts: _Starts
) -> _Layout | None:
    """Like `_choose`, but a program without a start sequence cannot keep the others down."""
    layout = _choose(cluster, application, slots, starts)
    sequenced = {slot.namespec for slot in slots if _is_sequenced(slot)}
    main = {name: cause for name, cause in starts.items() if name in sequenced}
    if layout is None and 0 < len(main) < len(starts):
        return _choose(cluster, application, slots, main)
    return layout


def _is_sequenced(slot: Slot) -> bool:
    is_removed = slot.run is not None and not slot.candidates  # its record outlasts it
    return slot.rule.start_sequence > 0 and not is_removed and not slot.desired.is_surplus


def _best_place(
    cluster: Cluster,
    application: Application,
    slots: Sequence[Slot],
    cause: Cause,
    places: Collection[str],
) -> str:
    """Return the target of a move, else the previous home, else the choice of the strategy.

    The previous home is not preferred for an operator's start, or if a strategy was named. If it
    has failed, the places are tried in turn.
    """
    moves = sorted(filter(None, map(pending_move, slots)), reverse=True)
    hosts = [move.address for move in moves]
    hosts += (job.address for job in _completed_jobs(application, slots))
    preferred = [place_of(cluster, application, name) for name in hosts]
    preferred += _places_after_failure(cluster, application, slots)
    if cause.kind not in _STARTS and not cause.strategy:
        preferred.append(application.record.home)
    for place in preferred:
        if place in places:
            return place
    strategy = strategy_of(cluster, application, cause)
    if application.rule.distribution is Distribution.SINGLE_NODE:
        strategy = _BY_NODE.get(strategy, strategy)
    names = (n for n in _addresses(slots) if place_of(cluster, application, n) in places)
    chosen = best_host(cluster, strategy, without_unhealthy(slots, cause, names))
    assert chosen is not None, "each of the places has a program"
    return place_of(cluster, application, chosen)


def _places_after_failure(
    cluster: Cluster, application: Application, slots: Sequence[Slot]
) -> list[str]:
    """Return the places in the order in which to try them after a failure in the home, or []."""
    record = application.record
    failed = next((slot for slot in slots if slot.namespec == record.cause.subject), None)
    if record.cause.kind is not CauseKind.HOME_FAILED or failed is None or failed.run is None:
        return []
    if failed.run.round == record.round or failed.run.generation < failed.desired.generation:
        return []
    places = list(dict.fromkeys(place_of(cluster, application, n) for n in _addresses(slots)))
    left = place_of(cluster, application, record.cause.address)
    index = places.index(left) + 1 if left in places else 0
    return places[index:] + places[:index]


def _completed_jobs(application: Application, slots: Iterable[Slot]) -> list[RunRecord]:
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
) -> _Layout | None:
    """Distribute programs over the hosts of one place; return None if they do not all fit.

    The strategy places them in start order. If that fails, the largest are placed first.
    """
    in_order = sorted(slots, key=lambda slot: slot.rule.start_sequence)
    by_size = sorted(slots, key=lambda slot: -slot.rule.expected_loading)
    for ordered, forced in ((in_order, None), (by_size, StartingStrategy.CONFIG)):
        changed: dict[str, Host] = {}
        planned = _with_hosts(cluster, changed)
        layout = {}
        for slot in ordered:
            cause = starts.get(slot.namespec) or max(starts.values())
            is_due = slot.namespec in starts
            names = eligible(cluster, application, slot, cause) if is_due else slot.candidates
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
            changed[name] = planned.host(name).with_runs(slot.rule, 1)
        else:
            return layout
    return None


def _without(cluster: Cluster, slots: Iterable[Slot]) -> Cluster:
    """Return the cluster without the loading that some programs use or have reserved."""
    changed: dict[str, Host] = {}
    planned = _with_hosts(cluster, changed)
    for slot in slots:
        for name in {slot.reserved_on, *(run.address for run in slot.live_runs)}:
            if name in cluster.hosts:
                changed[name] = planned.host(name).with_runs(slot.rule, -1)
    return planned


def _with_hosts(cluster: Cluster, changed: dict[str, Host]) -> Cluster:
    return replace(cluster, hosts=ChainMap(changed, cluster.hosts))  # type: ignore[arg-type]


# --- leaving the home ----------------------------------------------------------------------


def _departure(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> Status | None:
    """Return the status of the running programs if their application must leave its home.

    It is OUTDATED if the application can move, and READY with the reason if it cannot.
    """
    live = [(slot, slot.run) for slot in slots if slot.run is not None and slot.run.is_active]
    causes = []
    for slot, run in live:
        cause = relocation_cause(cluster, application, slot, run)
        if cause is not None and not _is_move_within(cluster, application, run, cause):
            causes.append(cause)
    cause = max(causes, default=None)
    # Without a command, a program whose failure strategy does not move it keeps the others there.
    if cause is None or (cause.kind is CauseKind.SUPERVISORD_DIED and len(causes) < len(live)):
        return None
    for slot, _ in live:
        if slot.desired.is_disabled:
            return Status(State.READY, Reason.OTHER_DISABLED, slot.namespec, cause)
    layout = _choose(cluster, application, slots, {slot.namespec: cause for slot, _ in live})
    hosts = layout.values() if layout is not None else ()
    if (
        not hosts
        or not all(cluster.host(name).accepts_starts for name in hosts)
        or (cause.kind is CauseKind.MOVE and cause.address not in hosts)
    ):
        return Status(State.READY, Reason.NO_HOST_FITS, cause=cause)
    for slot, run in live:
        if (unmet := slot.first_unmet) is not None:  # that program could not start again
            state = State.OUTDATED if unmet.is_expected else State.READY
            return Status(state, Reason.REQUIREMENT, unmet.entry, cause)
        if cluster.host(run.address).state is not HostState.REPORTING:
            return Status(State.OUTDATED, Reason.HOST_UNREACHABLE, run.address, cause)
    return Status(State.OUTDATED, Reason.APPLICATION_MOVES, cause=cause)


def _is_move_within(
    cluster: Cluster, application: Application, run: RunRecord, cause: Cause
) -> bool:
    """Return whether a command moves a program to another host of the same node."""
    places = {place_of(cluster, application, name) for name in (run.address, cause.address)}
    return cause.kind is CauseKind.MOVE and len(places) == 1


def reason_to_leave(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Cause | None:
    """Return the cause for restarting a running application in another home now, or None."""
    is_busy = any(o.slot.live_runs and o.own_status.state in IN_PROGRESS for o in outcomes)
    slots = [outcome.slot for outcome in outcomes]
    is_replaced = any(
        run.round < application.record.round for slot in slots for run in slot.live_runs
    )
    if is_busy or is_replaced or application.moving_application:
        return None
    status = _departure(cluster, application, slots)
    return status.cause if status and status.reason is Reason.APPLICATION_MOVES else None


def failed_homes(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Iterator[tuple[Cause, bool]]:
    """Yield a reason to move an application if a required program does not work in its home.

    Each comes with whether the move also retries the other programs that had failed.
    """
    slots = [outcome.slot for outcome in outcomes]
    live = [slot for slot in slots if slot.live_runs]
    if any(slot.desired.is_disabled or _has_unmet_elsewhere(application, slot) for slot in live):
        return  # that program could not start again
    for outcome in outcomes:
        slot = outcome.slot
        run = slot.run
        status = outcome.own_status
        is_due = status.state is State.STARTABLE or status.reason is Reason.APPLICATION_RESTARTS
        if not (is_due and run and must_leave_host(slot, run) and slot.rule.required):
            continue
        if is_superseded(application, slot, run) or run.generation < slot.desired.generation:
            continue
        is_rolling = status.cause.at_a_time and not run.is_retry
        if cluster.predates_rules(run) or is_rolling or not is_retried(slot, status.cause):
            continue
        home = place_of(cluster, application, run.address)
        if home not in occupied(cluster, application, slots)[:1] and live:
            continue  # it has failed outside the home
        at_home = replace(slot, home=_hosts_at(cluster, application, home))
        if next_attempt(cluster, application, at_home).failed_hosts:
            continue  # the pass goes on with another host of the node
        cause = Cause(kind=CauseKind.HOME_FAILED, subject=slot.namespec, address=run.address)
        starts = {each.namespec: cause for each in (slot, *live)}
        if _choose(cluster, application, slots, starts, excluded=home):
            strategy = slot.rule.running_failure_strategy
            yield cause, strategy is RunningFailureStrategy.RESTART_APPLICATION


def _has_unmet_elsewhere(application: Application, slot: Slot) -> bool:
    return any(each.entry.partition(":")[0] != application.record.name for each in slot.unmet)


def reason_to_repeat_jobs(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> Cause | None:
    """Return the cause for a round if programs would start away from their completed init job."""
    slots = [outcome.slot for outcome in outcomes]
    jobs = _completed_jobs(application, slots)
    starts = _due_starts(outcomes)
    if not jobs or not starts or any(slot.live_runs for slot in slots):
        return None
    if _kept_home(cluster, application, outcomes):
        return None
    layout = _choose_for_starts(cluster, application, slots, starts) or {}
    places = {place_of(cluster, application, name) for name in layout.values()}
    if not all(cluster.host(name).accepts_starts for name in layout.values()):
        return None
    for job in jobs if places else ():
        if place_of(cluster, application, job.address) not in places:
            return Cause(kind=CauseKind.HOME_CHANGED, address=job.address)
    return None


# --- the steps of `reconcile()` ------------------------------------------------------------


def confine(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> list[Outcome]:
    """Restrict each program to the application's home, which is chosen if necessary.

    Args:
        outcomes: with the statuses that the slots would have on any host.
    """
    slots = [outcome.slot for outcome in outcomes]
    starts = _due_starts(outcomes)
    live = [outcome for outcome in outcomes if outcome.slot.live_runs]
    statuses = (outcome.own_status for outcome in live)
    if live and all(s.state in BEING_STOPPED or s.reason is Reason.FENCING for s in statuses):
        return [_after_stop(outcome, live[0]) for outcome in outcomes]
    if live:
        home = occupied(cluster, application, slots)[0]
    else:
        home = _kept_home(cluster, application, outcomes)
    if home:
        slots = _at_home(cluster, application, slots, home)
    elif starts:
        layout = _choose_for_starts(cluster, application, slots, starts)
        slots = _in_layout(cluster, application, slots, layout)
    departure = _departure(cluster, application, slots)
    result = []
    for slot, anywhere in zip(slots, outcomes, strict=True):
        status = own_status(cluster, application, slot)
        if status.state is State.UNSCHEDULABLE:  # the end of a back-off may move the application
            status = replace(status, deadline_s=anywhere.status.deadline_s)
        if departure and slot.live_runs and status.state in (State.READY, State.OUTDATED):
            status = departure
        if departure and status is departure and status.reason is Reason.NO_HOST_FITS:
            result.append(Outcome(replace(slot, home=()), status, status))
        else:
            result.append(Outcome(slot, status, status))
    return result


def _after_stop(outcome: Outcome, stopping: Outcome) -> Outcome:
    """Delay a start while the last programs stop, because the home is chosen only after that."""
    if outcome.own_status.state not in _NEEDS_HOST:
        return outcome
    cause = outcome.own_status.cause
    status = Status(State.WAITING, Reason.PROGRAM_STOPPING, stopping.slot.namespec, cause)
    return Outcome(outcome.slot, status, status)


def _at_home(
    cluster: Cluster, application: Application, slots: Sequence[Slot], home: str
) -> list[Slot]:
    hosts = _hosts_at(cluster, application, home)
    return [replace(slot, home=hosts) for slot in slots]


def _in_layout(
    cluster: Cluster, application: Application, slots: Sequence[Slot], layout: _Layout | None
) -> list[Slot]:
    if not layout:
        return [replace(slot, home=()) for slot in slots]
    home = place_of(cluster, application, next(iter(layout.values())))
    return [
        replace(slot, home=(layout[slot.namespec],)) if slot.namespec in layout else slot
        for slot in _at_home(cluster, application, slots, home)
    ]


def reserve(
    cluster: Cluster, application: Application, outcomes: Sequence[Outcome]
) -> tuple[str, list[Outcome]]:
    """Return the home to record, and reserve loading for the programs that wait for their turn.

    A home is recorded with the first run in it. Until then the choice can still change, for example
    while an earlier application starts.

    Args:
        cluster: with the loading of the runs that have just been assigned.
    """
    slots = [outcome.slot for outcome in outcomes]
    places = occupied(cluster, application, slots) if cluster.may_act else []
    home = places[0] if places else application.record.home
    has_begun = any(slot.live_runs for slot in slots) or _kept_home(cluster, application, outcomes)
    changed: dict[str, Host] = {}
    planned = _with_hosts(cluster, changed)
    may_add = _may_reserve_more(application, slots)
    result = list(outcomes)
    # A program must not take the capacity of one that it waits for, so those come first.
    for index in sorted(range(len(slots)), key=lambda each: _start_order(slots[each])):
        outcome = outcomes[index]
        slot = outcome.slot
        name = ""
        is_waiting = outcome.status.state in (State.WAITING, State.STARTABLE) and not slot.live_runs
        if has_begun and is_waiting and slot.home and (may_add or slot.reserved_on):
            name = next_attempt(planned, application, slot).host or ""
        if name != slot.reserved_on:
            for host, sign in ((slot.reserved_on, -1), (name, 1)):
                if host in cluster.hosts:
                    changed[host] = planned.host(host).with_runs(slot.rule, sign)
            result[index] = replace(outcome, slot=replace(slot, reserved_on=name))
    return home, result


def _start_order(slot: Slot) -> tuple[bool, int, int]:
    """Return a sort key for the order of starts. Programs without a start sequence come last."""
    return slot.rule.start_sequence <= 0, slot.rule.start_sequence, slot.requires_depth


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


def for_request(
    cluster: Cluster, application: Application, names: Collection[str], cause: Cause
) -> list[Slot]:
    """Return the programs that a command starts or restarts, restricted to their future home."""
    slots = application.slots
    if places := occupied(cluster, application, [s for s in slots if s.namespec not in names]):
        confined = _at_home(cluster, application, slots, places[0])
    else:
        layout = _choose(cluster, application, slots, dict.fromkeys(names, cause))
        confined = _in_layout(cluster, application, slots, layout)
    return [slot for slot in confined if slot.namespec in names]
