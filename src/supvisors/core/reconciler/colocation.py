"""The two extra steps of `reconcile()` for a colocated application. `homes.py` has the terms.

Before any slot gets its status, `confine()` restricts each to the application's home. After the
starts, `reserve()` holds the capacity there for the programs that wait for their turn.
"""

from __future__ import annotations

from collections.abc import Sequence

from supvisors.core.reconciler.attempts import next_attempt, start_cause
from supvisors.core.reconciler.homes import Homes
from supvisors.core.reconciler.model import Application, Cluster, Slot, SlotOutcome, State
from supvisors.core.reconciler.moves import keeps_home_while_down
from supvisors.core.reconciler.status import own_status, status_of_runs
from supvisors.domain.immutable import replace
from supvisors.domain.runs import Phase


def confine(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[Slot]:
    """Restrict each program to the application's home, which is chosen if necessary."""
    if home := _stranded_on(cluster, application, slots):
        slots = [replace(slot, returned_to=home) for slot in slots]

    confined = _in_home(cluster, application, slots)
    displaced = _displaced(cluster, application, [slot for slot in confined if not slot.live_runs])
    return [replace(slot, home=()) if slot.namespec in displaced else slot for slot in confined]


def _stranded_on(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> str:
    """Return the drained home of an application that has lost its room elsewhere halfway, or ''.

    Its slow programs have stopped, and other programs have filled the standbys in the meantime. A
    standby that is only down may come back, but a full one would keep these programs down for good.
    The drain has then failed, and they return; see `returns.py`.
    """
    active = {run.address for slot in slots for run in slot.active_runs}
    home = min(active, default="")
    drain = cluster.host(home).drain
    if drain is None or application.record.leaving or len(active) > 1:
        return ""

    stopped = [
        slot
        for slot in slots
        if slot.run is not None and not slot.active_runs
        if slot.run.stop_requested == drain and slot.run.round == application.record.round
        if not slot.desired.is_unwanted
    ]
    if not stopped:
        return ""

    moving = [*stopped, *(slot for slot in slots if slot.active_runs)]
    layout = Homes(cluster, application, slots).choose({slot.namespec: drain for slot in moving})
    has_next_home = any(cluster.host(name).drain is None for name in layout.values())
    hosts = map(cluster.host, stopped[0].candidates)
    has_standby = any(host.accepts_starts and host.drain is None for host in hosts)
    return home if has_standby and not has_next_home else ""


def _in_home(cluster: Cluster, application: Application, slots: Sequence[Slot]) -> list[Slot]:
    homes = Homes(cluster, application, slots)

    # A program runs and is not ending, so the others belong where it is.
    for slot in slots:
        if slot.live_runs and not own_status(cluster, application, slot).is_ending:
            return homes.confined_to(homes.occupied()[0])

    # Its jobs must not run elsewhere while its paused services may be alive on a silent host.
    for slot in slots:
        if slot.run is not None and slot.run.is_fence_suspended:
            return homes.confined_to(homes.place_of(slot.run.address))
        if slot.desired.is_paused and application.record.home:
            return homes.confined_to(application.record.home)

    # The application is down, or about to be.
    unconfined = [replace(slot, home=None) for slot in slots]
    starts = {}
    statuses = []
    for slot in unconfined:
        if status := status_of_runs(cluster, application, slot):
            statuses.append(status)
        else:
            starts[slot.namespec] = start_cause(cluster, application, slot)

    if keeps_home_while_down(application, homes, unconfined, starts=starts, statuses=statuses):
        return homes.confined_to(application.record.home)
    if not starts:
        return unconfined
    return homes.in_layout(homes.choose_for_start(starts))


def _displaced(cluster: Cluster, application: Application, down: Sequence[Slot]) -> set[str]:
    """Return the pinned programs that would take the capacity of a required one in the home.

    A home need not have room for the pinned programs, but they may start before the others.
    """
    homes = Homes(cluster, application, down)
    if not any(map(homes.is_pinned, down)):
        return set()

    due = [slot for slot in down if status_of_runs(cluster, application, slot) is None]
    starts = {slot.namespec: start_cause(cluster, application, slot) for slot in due}
    hosts = {name for slot in due for name in slot.home or ()}

    def fit(slots: Sequence[Slot]) -> bool:
        return bool(homes.lay_out(slots, starts, hosts))

    # A stage is a set of programs that need their capacity at the same time. Each init job is a
    # stage of its own, because it releases its capacity before the later programs start.
    long_running = [slot for slot in due if not slot.rule.wait_exit]
    stages = [[slot for slot in long_running if slot.rule.required]]
    stages += [[slot] for slot in due if slot.rule.wait_exit and slot.rule.required]
    stages = [stage for stage in stages if fit(stage)]

    displaced = set()
    for slot in filter(homes.is_pinned, long_running):
        if all(fit([*stage, slot]) for stage in stages):
            stages = [[*stage, slot] for stage in stages]
        elif fit([slot]):
            displaced.add(slot.namespec)
    return displaced


def reserve(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> list[SlotOutcome]:
    """Reserve loading for the programs that wait for their turn; return the changed outcomes."""
    is_home_in_use = _is_home_in_use(cluster, application, outcomes)
    may_add = _may_add_reservations(application, outcomes)

    # A program must not take the capacity of one that it waits for, so those come first.
    changed = []
    for outcome in sorted(outcomes, key=lambda each: each.slot.wait_order):
        slot = outcome.slot
        is_waiting = outcome.status.state in (State.WAITING, State.STARTABLE) and not slot.live_runs

        host = ""
        if is_home_in_use and is_waiting and slot.home and (may_add or slot.reserved_on):
            host = next_attempt(cluster, application, slot).host or ""

        if host != slot.reserved_on:
            cluster = cluster.with_runs(slot.reserved_on, slot.rule, -1)
            cluster = cluster.with_runs(host, slot.rule, 1)
            changed.append(replace(outcome, slot=replace(slot, reserved_on=host)))
    return changed


def _is_home_in_use(
    cluster: Cluster, application: Application, outcomes: Sequence[SlotOutcome]
) -> bool:
    """Return whether the programs are restricted to a home that is not still being chosen.

    A new home is chosen by the loadings, so a reservation there could reverse that choice.
    """
    live = [outcome.own_status for outcome in outcomes if outcome.slot.live_runs]
    if live:
        return not all(status.is_ending for status in live)

    homes = Homes(cluster, application, (outcome.slot for outcome in outcomes))
    places = {homes.place_of(name) for outcome in outcomes for name in outcome.slot.home or ()}
    return places == {application.record.home} and homes.has_begun_in_home()


def _may_add_reservations(application: Application, outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether programs that have no reservation may get one now.

    Suppose that `web` waits for the `db` of another application, and its reservation takes the room
    that `db` needs. `db` then fits nowhere, so `web` is blocked and releases the room. It must not
    reserve it again before `db` has started, or the two would alternate forever. While an entry is
    expected, reservations are therefore made only together with a new run.
    """
    slots = [outcome.slot for outcome in outcomes]
    for before, slot in zip(application.slots, slots, strict=True):
        has_new_run = slot.run is not None and slot.run.phase is Phase.PENDING
        if has_new_run and slot.run != before.run:
            return True

    unmet = (entry for slot in slots if not slot.live_runs for entry in slot.unmet_outside)
    return not any(entry.is_expected for entry in unmet)
