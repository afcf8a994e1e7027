"""Keeps the result of `reconcile()` up to date at a cost that does not grow with the cluster.

The outcome of a slot depends on its own input, and on whether the other slots of its application
include one of a certain kind. Slots of the same kind form a *class*, and are interchangeable in
that question. So `reconcile()` is given the slots whose input has changed, and a sample of each
class. If a sample changes, further members of its class follow. The simulator checks that the
result equals that of a call with all slots.

A slot is a single-instance program, or one replica of a program.
"""

from __future__ import annotations

import heapq
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, filterfalse, islice
from typing import Final, NamedTuple

from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.jobs import reconcile_with_jobs
from supvisors.core.control_loop.requirements import RequirementTracker
from supvisors.core.control_loop.slots import Slots
from supvisors.core.protocol.records import (
    Assignment,
    Cause,
    CauseKind,
    DesiredState,
    Key,
    RunRecord,
)
from supvisors.core.reconciler.gate import AUTOMATIC_STARTS
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    PENDING_MAX,
    PENDING_PER_HOST_MAX,
    UNSETTLED,
    Application,
    HostState,
    Reason,
    Result,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.core.reconciler.move_order import MOVES_MAX, MoveOrder, is_moving
from supvisors.core.reconciler.moves import EVACUATIONS
from supvisors.core.reconciler.placement import LOADING_MAX, pending_reserve
from supvisors.core.reconciler.requires import ITERATIONS_MAX, without_planned_stops
from supvisors.core.reconciler.runs import is_same_run
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of
from supvisors.domain.rules import ConciliationStrategy
from supvisors.domain.runs import HOST_FAILURES_MAX, Phase

#: After this many slots, the other applications wait one loop iteration, so that heartbeats go out.
SLOTS_PER_ITERATION: Final = 200
#: The same before an operator's command, which is checked against the outcomes.
SLOTS_PER_COMMAND: Final = 5_000
#: An application with at most this many slots starts and stops them in the order of their names.
ORDERED_SLOTS_MAX: Final = 64

_STARTING: Final = "starting"
_STOPPING: Final = "stopping"
_MOVING: Final = "moving"
#: The activity of an application, and its place in the start or stop order.
_Activity = tuple[str, int, int]


@dataclass(slots=True)
class _Group:
    """The cached outcomes of one application's slots (its programs and replicas).

    Attributes:
        classes: the keys in each class, in the order in which they joined it.
        dirty: the slots whose input has changed.
        sample_sizes: for the next call, twice the number of samples that have left each class.
        held_up: the applications to evaluate again when this one's activities change.
        deadline_s: that of the last `Result`.
        evaluations: how often the application has been evaluated.
    """

    outcomes: dict[Key, SlotOutcome] = field(default_factory=dict)
    classes: dict[Hashable, OrderedDict[Key, None]] = field(default_factory=dict)
    dirty: dict[Key, None] = field(default_factory=dict)
    sample_sizes: Mapping[Hashable, int] = field(default_factory=dict)
    is_queued: bool = False
    activities: frozenset[_Activity] = frozenset()
    held_up: dict[str, None] = field(default_factory=dict)
    deadline_s: float | None = None
    evaluations: int = 0


class _Prediction(NamedTuple):
    """The result of an application without its planned stops, and whether it changed an entry."""

    application: Application
    result: Result
    has_changed: bool

    def is_result_of(self, keys: Sequence[Key]) -> bool:
        """Return whether an evaluation of these slots would have the same input."""
        slots = self.application.slots
        return self.application.may_leave == () and [slot.key for slot in slots] == keys


class ControlLoop:
    """Calls `reconcile()` for the programs whose input has changed, and caches the outcomes.

    On the master it also writes the new assignments to the table. A slot is a single-instance
    program, or one replica of a program.

    Attributes:
        may_act: see `Cluster`. The caller marks everything when it sets this.
        requirements: the state of the entries of `requires`.
    """

    def __init__(self, shared: Shared, table: Table, hosts: Hosts, slots: Slots) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._table = table
        self._hosts = hosts
        self._slots = slots

        self._groups: defaultdict[str, _Group] = defaultdict(_Group)
        self._programs: dict[str, dict[str, SlotOutcome]] = {}
        self._queue: list[tuple[_Activity, str]] = []
        self._is_queue_sorted = True
        self._unpredicted: set[str] = set()
        self._deadlines: list[tuple[float, Key]] = []
        self._busy: dict[_Activity, dict[str, None]] = {}
        self._move_order = MoveOrder()
        #: The applications that wait until a drain moves fewer than `MOVES_MAX`.
        self._next_moves: OrderedDict[str, None] = OrderedDict()

        #: By host: the slots whose runs are there, and those of them that are pending.
        self._on_host: defaultdict[str, dict[Key, None]] = defaultdict(dict)
        self._pending: dict[str, dict[Key, RunRecord]] = {}
        #: By host, the slots that wait for it to report.
        self._awaiting: defaultdict[str, dict[Key, None]] = defaultdict(dict)
        #: The applications that wait for fewer pending runs, by their `pending_reserve` and by
        #: host or '' for the cluster.
        self._throttled: dict[tuple[int, str], OrderedDict[str, None]] = {}
        #: By expected loading, the slots whose status depends on whether a host has room.
        self._placed_by_load: defaultdict[int, set[Key]] = defaultdict(set)
        #: By application, its start sequence, if an earlier one would hold it up by starting.
        self._not_held_up: dict[str, int] = {}
        #: By host, the loading that is reserved for the programs of colocated applications.
        self._reserved: defaultdict[str, dict[Key, int]] = defaultdict(dict)
        #: The colocated applications whose status can change with the loading of any host.
        self._unplaced: dict[str, None] = {}

        self._endings: list[Cause] = []
        self._changed: dict[Key, SlotOutcome] = {}
        self.may_act = False
        self.requirements = RequirementTracker(shared, slots, self.of_application)

    # --- the result ------------------------------------------------------------------------

    def get(self, key: Key) -> SlotOutcome | None:
        """Return the cached `reconcile()` result for a program or replica, or None."""
        return self._programs.get(key[1], {}).get(key[2])

    def of_program(self, namespec: str) -> Mapping[str, SlotOutcome]:
        """Return the cached `reconcile()` results for a program, by the host of each replica.

        A single-instance program has the key ''.
        """
        return self._programs.get(namespec, {})

    def of_application(self, name: str) -> Iterator[SlotOutcome]:
        """Yield the cached `reconcile()` result for each program and replica of an application."""
        if name in self._groups:
            yield from self._groups[name].outcomes.values()

    def of_host(self, name: str) -> Iterator[SlotOutcome]:
        """Yield the cached results for the programs that run, or last ran, on a host."""
        return filter(None, map(self.get, self._on_host.get(name, ())))

    def samples(self, name: str) -> Iterator[SlotOutcome]:
        """Yield one cached result for each group of equivalent programs in an application."""
        if name in self._groups:
            group = self._groups[name]
            yield from (group.outcomes[next(iter(keys))] for keys in group.classes.values())

    def evaluations(self, name: str) -> int:
        """Return a number that changes whenever the input of an application may have changed."""
        return self._groups[name].evaluations

    def describe(self, *namespecs: str) -> list[SlotOutcome]:
        """Run `reconcile()` for programs of one application, and return the results uncached.

        Unlike the cached results, these always name the program that each is currently waiting for.
        """
        keys = [o.slot.key for each in namespecs for o in self.of_program(each).values()]
        name = application_of(namespecs[0])
        sampled = self._sample(name, {}, None) if name in self._groups else ()
        if self._slots.application_rule(name).is_colocated:
            keys = sorted(outcome.slot.key for outcome in self.of_application(name))
        application = self.application(name, dict.fromkeys([*keys, *sampled]))
        outcomes = reconcile_with_jobs(self._slots.cluster(may_act=False), application).outcomes
        named = set(namespecs)
        return [outcome for outcome in outcomes if outcome.slot.namespec in named]

    def take_endings(self) -> list[Cause]:
        """Return and forget the crashes for which the cluster must shut down or restart."""
        endings = self._endings
        self._endings = []
        return endings

    @property
    def applications(self) -> list[str]:
        """The sorted names of the applications that have programs to reconcile."""
        return sorted(name for name, group in self._groups.items() if group.outcomes)

    @property
    def queued(self) -> Iterator[str]:
        """The names of the applications that the next call of `advance` evaluates."""
        return (name for _, name in self._queue)

    def application(
        self, name: str, keys: Iterable[Key], extra: Sequence[DesiredState] = ()
    ) -> Application:
        """Return the input of `reconcile()` for the given programs of an application."""
        application = Application(
            self._slots.record(name),
            self._slots.application_rule(name),
            tuple(self.slot(key, extra) for key in keys),
            self._slots.is_managed(name),
            self._earlier_application(name),
        )
        if awaited := self._move_order.awaited(application, self._moving, self.requirements.index):
            application = replace(application, moving_application=awaited)
        return self._move_order.complete(application, self.requirements.index)

    @property
    def _moving(self) -> Collection[str]:
        return self._busy.get((_MOVING, 0, 0), ())

    @property
    def has_slots(self) -> bool:
        """Whether there has been any program to reconcile. Until then hosts need no tracking."""
        return bool(self._programs)

    @property
    def is_starting(self) -> bool:
        """Whether the automatic start of an application is in progress."""
        return any(activity == _STARTING for activity, _, _ in self._busy)

    @property
    def is_stopping(self) -> bool:
        """Whether an application is still stopping for a cluster restart or shutdown."""
        return any(activity == _STOPPING for activity, _, _ in self._busy)

    @property
    def is_up_to_date(self) -> bool:
        """Whether all changes have been evaluated, so that the cached outcomes are current."""
        return not self._queue and not self.requirements.changed

    @property
    def due_s(self) -> float | None:
        """The monotonic time at which `advance` must next be called, or None if never."""
        if self._queue or self.requirements.changed:
            return self._clock.now
        while self._deadlines:
            deadline_s, key = self._deadlines[0]
            outcome = self.get(key)
            group = self._groups[application_of(key[1])]
            if deadline_s in (group.deadline_s, outcome and outcome.deadline_s):
                return deadline_s
            heapq.heappop(self._deadlines)
        return None

    # --- changes of the input --------------------------------------------------------------

    def mark(self, key: Key) -> None:
        """Mark a program or replica for re-evaluation, even if it is new or has been removed."""
        name = application_of(key[1])
        if name in self.requirements.index.applications:
            self.requirements.changed[key] = None
        if self.get(key) is None:
            if not self._slots.exists(key):
                return
            self.requirements.add_program(key[1])
        self._groups[name].dirty[key] = None
        self._enqueue(name)

    def mark_program(self, namespec: str) -> None:
        """Mark a program and all its replicas for re-evaluation."""
        known = [outcome.slot.key for outcome in self.of_program(namespec).values()]
        for key in (*known, *self._slots.keys(namespec)):
            self.mark(key)

    def follow_start_mode(self, namespec: str) -> None:
        """Mark all replicas of a program, if the section of one host has changed their rule."""
        cached = next(iter(self.of_program(namespec).values()), None)
        mode = self._processes.program_rule(namespec).start_mode
        if cached is not None and cached.slot.rule.start_mode is not mode:
            self.mark_program(namespec)

    def mark_application(self, name: str) -> None:
        """Mark all programs of an application for re-evaluation."""
        self._is_queue_sorted = False  # a command can change the application's place in the queue
        for outcome in list(self.of_application(name)):
            self.mark(outcome.slot.key)

    def mark_all(self) -> None:
        """Mark all programs for re-evaluation, including those that new rules have just added."""
        self.requirements.follow_rules()
        self._queue = []  # the order of the applications may have changed
        for name, group in list(self._groups.items()):
            group.is_queued = False
            self._enqueue(name)
            self.mark_application(name)
        for process in self._processes:
            self._slots.forget_candidates(process.namespec)
            self.mark_program(process.namespec)
        for record in self._table:
            if record.key[0] == "slot":
                self.mark(record.key)

    def mark_host(self, name: str) -> None:
        """Mark the programs that have a run on a host, or could have one, for re-evaluation."""
        address = self._addresses.get(name)
        if address is not None:
            for process in self._processes.known_to(address):
                self.mark(self._slots.key_at(process.namespec, name))
        for namespec in self._reports.of_host(name):  # the host may no longer have the program
            self.mark(self._slots.key_at(namespec, name))
        for key in (*self._on_host.get(name, ()), *self._awaiting.get(name, ())):
            self.mark(key)
        self.update_load(name)

    def update_load(self, name: str) -> None:
        """Recompute a host's load, and mark the programs that it may affect for re-evaluation."""
        address = self._addresses.get(name)
        if address is None:
            return

        pending = self._pending.get(name, {})
        planned = list(self._reserved[name].values())
        for _, namespec, _ in pending:
            due = self._processes.find(namespec)
            if due is not None and due.managed and not due.is_alive_at(address):
                planned.append(due.rule.expected_loading)

        before = self._hosts.set_load(address, len(pending), planned)
        low, high = sorted((before, self._hosts.get(name).loading))
        if low < high:
            for application in self._unplaced:
                self._enqueue(application)

        # The host has crossed the loading at which these programs would no longer fit.
        for needed, keys in self._placed_by_load.items():
            if low + needed <= LOADING_MAX < high + needed:
                for process in self._processes.known_to(address):
                    if (key := self._slots.key_at(process.namespec, name)) in keys:
                        self.mark(key)

    def _enqueue(self, name: str) -> None:
        group = self._groups[name]
        self._unpredicted.add(name)
        if not group.is_queued:
            group.is_queued = True
            heapq.heappush(self._queue, (self._queue_order(name), name))

    def _queue_order(self, name: str) -> _Activity:
        """Return a sort key that puts an application after those that it may have to wait for."""
        if self._slots.stops_in_sequence(name):
            rank, depth = self.requirements.index.stop_order(name)
            return _STOPPING, -rank, -depth
        return _STARTING, self._slots.application_rule(name).start_sequence, 0

    # --- evaluation ------------------------------------------------------------------------

    def advance(
        self, budget: int, conciliation: ConciliationStrategy | None = None
    ) -> list[SlotOutcome]:
        """Re-evaluate marked and timed-out programs; return the changed and removed outcomes.

        Args:
            budget: after this many slots, the other applications stay queued.
            conciliation: replaces the configured strategy during this call.
        """
        while self._deadlines and self._deadlines[0][0] <= self._clock.now:
            _, key = heapq.heappop(self._deadlines)
            self.mark(key)
            self._enqueue(application_of(key[1]))  # even if that slot has been removed

        if self.requirements.index.applications:
            self._update_requirements()

        if not self._is_queue_sorted:
            self._queue = sorted((self._queue_order(name), name) for _, name in self._queue)
            self._is_queue_sorted = True

        while self._fill_queue() and budget > 0:
            _, name = heapq.heappop(self._queue)
            prediction = self._update_own_requirements(name)
            self._groups[name].is_queued = False
            self._groups[name].evaluations += 1
            budget -= 1 + self._evaluate(name, conciliation, prediction)

        changed = list(self._changed.values())
        self._changed = {}
        return changed

    def _fill_queue(self) -> bool:
        """Return whether an application can be evaluated, after requeuing one that has waited."""
        return bool(self._queue) or (
            self._plan_moves() or self._release_throttled() or self._release_move()
        )

    def _update_requirements(self) -> None:
        """Bring the entries of `requires` up to date before any program starts because of them.

        The loss of a host changes a dependent and its entry at once, and the dependent may come
        first in the queue. So the required applications are evaluated beforehand, without effect.
        """
        requirements = self.requirements
        for key in requirements.take_outdated():
            self._mark_dirty(key)
        changed = requirements.changed
        requirements.changed = {}
        for key in changed:
            if key not in self._groups[application_of(key[1])].dirty:
                self._update_standing(key, self.get(key))

        # An application that the budget has left in the queue was predicted in an earlier call.
        shared = requirements.index.shared
        names = {name for name in self._unpredicted & shared if self._groups[name].is_queued}
        for _ in range(ITERATIONS_MAX):
            if not sum(self._predict(name).has_changed for name in sorted(names)):
                break
            names = {name for _, name in self._queue} & shared
        self._unpredicted.clear()

    def _update_own_requirements(self, name: str) -> _Prediction | None:
        """Do the same for the entries that only the application itself has, just before its turn.

        Return the prediction that has changed no entry.
        """
        index = self.requirements.index
        if name in index.applications and name not in index.shared:
            for _ in range(ITERATIONS_MAX):
                if not (prediction := self._predict(name)).has_changed:
                    return prediction
        return None

    def _predict(self, name: str) -> _Prediction:
        """Update an application's standings from its next result, which has no other effect."""
        group = self._groups[name]
        dirty = {key: None for key in group.dirty if self._slots.exists(key)}
        cluster = self._slots.cluster(may_act=self.may_act, pending=self._pending_count())
        application = self.application(name, sorted([*dirty, *self._sample(name, dirty, None)]))
        result = reconcile_with_jobs(cluster, without_planned_stops(application))

        # A change of the record can affect every slot, so a sample is not enough.
        if result.record != application.record and (keys := _all_keys(group, dirty, application)):
            application = self.application(name, keys)
            result = reconcile_with_jobs(cluster, without_planned_stops(application))

        has_changed = False
        for outcome in result.outcomes:
            key = outcome.slot.key
            if key not in dirty and outcome.status != group.outcomes[key].status:
                group.dirty[key] = None  # the real evaluation must confirm or correct the standing
            has_changed |= self._update_standing(key, outcome)
        return _Prediction(application, result, has_changed)

    def _confirm_standings(self, name: str, keys: Iterable[Key]) -> None:
        """Pass on the new outcomes of an application's slots, if an entry names the application."""
        if name in self.requirements.index.applications:
            for key in keys:
                self._update_standing(key, self.get(key))

    def _update_standing(self, key: Key, outcome: SlotOutcome | None) -> bool:
        """Pass on the outcome of a required slot; return whether an entry has changed."""
        dependents = self.requirements.update(key, outcome)
        for each in dependents or ():
            self._mark_dirty(each)
        return dependents is not None

    def _mark_dirty(self, key: Key) -> None:
        name = application_of(key[1])
        self._groups[name].dirty[key] = None
        self._enqueue(name)

    def _plan_moves(self) -> bool:
        """Requeue the applications whose place in a drain has changed; return whether any has.

        The queue must be empty, because the plan needs the current outcomes of all applications.
        """
        for name in self._move_order.plan(self.requirements.index):
            for outcome in self.of_application(name):
                if is_moving(outcome.status):
                    self._mark_dirty(outcome.slot.key)
        return bool(self._queue)

    def _release_move(self) -> bool:
        """Requeue the application whose turn in a drain has come; return whether there is one."""
        if self._next_moves and len(self._moving) < MOVES_MAX:
            self._enqueue(self._next_moves.popitem(last=False)[0])
        return bool(self._queue)

    def _pending_count(self) -> int:
        return sum(
            len(runs)
            for name, runs in self._pending.items()
            if self._hosts.get(name).state is HostState.REPORTING
        )

    def _room(self, pending: int, reserve: int, host: str) -> int:
        """Return how many more starts may be pending on a host, or for '' on any host.

        Args:
            pending: the number of pending runs in the cluster.
        """
        on_host = PENDING_PER_HOST_MAX - len(self._pending.get(host, ())) if host else PENDING_MAX
        return min(on_host, PENDING_MAX - pending) + reserve

    def _release_throttled(self) -> bool:
        """Requeue one application that waited for the limit on pending starts, if it can go on.

        Return whether an application was requeued.
        """
        if not self._throttled or not self.may_act:
            return False
        pending = self._pending_count()
        for limit, names in self._throttled.items():
            if self._room(pending, *limit) > 0:
                self._enqueue(names.popitem(last=False)[0])
                if not names:
                    del self._throttled[limit]
                return True
        return False

    def _evaluate(
        self, name: str, conciliation: ConciliationStrategy | None, prediction: _Prediction | None
    ) -> int:
        """Call `reconcile()` for one application, and return the number of slots it was given."""
        group = self._groups[name]
        dirty = {key: None for key in group.dirty if self._slots.exists(key)}
        removed = [key for key in group.dirty if key not in dirty]
        for key in removed:
            self._store(group, key, None)
        group.dirty = {}
        cluster = self._slots.cluster(may_act=self.may_act, pending=self._pending_count())
        sampled = self._sample(name, dirty, cluster.pending)
        if conciliation is not None:
            cluster = replace(cluster, conciliation_strategy=conciliation)

        keys = sorted([*dirty, *sampled])
        if prediction and conciliation is None and not removed and prediction.is_result_of(keys):
            application, result, _ = prediction
        else:
            application = self.application(name, keys)
            result = reconcile_with_jobs(cluster, application)

        is_new_round = result.record != application.record  # that concerns every slot
        needs_all = is_new_round or _depends_on_order(group, result.outcomes)
        if needs_all and (keys := _all_keys(group, dirty, application)):
            application = self.application(name, keys)
            result = reconcile_with_jobs(cluster, application)
        if result.record != application.record:
            self._table.write(result.record)
        self._note_placement(application, result)
        self._store_result(application, result, sampled)
        self._confirm_standings(name, chain(removed, (slot.key for slot in application.slots)))
        if group.sample_sizes or group.dirty:
            self._enqueue(name)
        self._update_activities(name, application)
        return len(application.slots)

    def _store_result(
        self, application: Application, result: Result, sampled: Mapping[Key, Hashable]
    ) -> None:
        """Cache and write the outcomes, and enlarge the samples of the classes that lost one."""
        group = self._groups[application.record.name]
        moved: Counter[Hashable] = Counter()
        for before, outcome in zip(application.slots, result.outcomes, strict=True):
            key = before.key
            is_sample = key in sampled and not _is_dequeued(group.outcomes[key], outcome)
            if self._store(group, key, outcome) and is_sample:
                moved[sampled[key]] += 2
            self._write(group, before, outcome.slot.assignment)
        group.sample_sizes = moved

    def _note_placement(self, application: Application, result: Result) -> None:
        """Record the crashes that end the cluster, and what an application's home waits for."""
        group = self._groups[application.record.name]
        if result.deadline_s is not None and result.deadline_s != group.deadline_s:
            heapq.heappush(self._deadlines, (result.deadline_s, application.slots[0].key))
        group.deadline_s = result.deadline_s
        if application.record.leaving and not result.record.leaving:
            # The move may have ended after the statuses were derived.
            self.mark_application(application.record.name)
        self._endings += result.endings
        self._unplaced.pop(application.record.name, None)
        if application.rule.is_colocated and any(map(_may_need_room, result.outcomes)):
            self._unplaced[application.record.name] = None

    def _write(self, group: _Group, slot: Slot, after: Assignment | None) -> None:
        """Write a changed assignment to the table, and mark it for re-evaluation if necessary."""
        if self.may_act and after is not None and after != slot.assignment:
            self._table.write(after)
            if slot.assignment is None and not slot.reports:  # a first run has nothing to observe
                self._enqueue(application_of(slot.namespec))
            elif not _has_same_active_run(slot.assignment, after):
                group.dirty[after.key] = None

    def _sample(
        self, name: str, dirty: Mapping[Key, None], pending: int | None
    ) -> dict[Key, Hashable]:
        """Return a few unchanged programs to represent each group of equivalent programs.

        The result maps their keys to their groups. The sample is large enough to reach the limit of
        a rolling restart, and to fill the room that `pending` runs leave for starts, unless that is
        None. For a colocated application it has all programs, because its home depends on them.
        It also has all programs with `apart`, and those that a drain moves side by side.
        """
        group = self._groups[name]
        rule = self._slots.application_rule(name)
        firsts = list(self.samples(name))
        limit = max((first.status.cause.at_a_time for first in firsts), default=0)
        sampled: dict[Key, Hashable] = {}
        for (class_, keys), first in zip(group.classes.items(), firsts, strict=True):
            is_drained = first.status.cause.kind in EVACUATIONS and first.status.state in UNSETTLED
            is_all = rule.is_colocated or first.slot.rule.apart or (is_drained and rule.is_spread)
            size = len(keys) if is_all else max(limit, group.sample_sizes.get(class_, 1))
            if pending is not None and first.status.reason is Reason.THROTTLED:
                size = max(size, self._room(pending, *_limit_of(first)))
            for key in islice(filterfalse(dirty.__contains__, keys), size):
                sampled[key] = class_
        return sampled

    def slot(self, key: Key, extra: Sequence[DesiredState] = ()) -> Slot:
        """Return the input of `reconcile()` for a slot, including what other slots contribute."""
        previous = self.get(key)
        is_unchanged = previous and previous.slot.assignment == self._slots.assignment(key)
        changed_s = previous.slot.changed_s if previous and is_unchanged else self._clock.now
        slot = self._slots.slot(key, extra, changed_s)
        reserved_on = previous.slot.reserved_on if previous else ""
        if reserved_on and self._slots.application_rule(application_of(key[1])).is_colocated:
            slot = replace(slot, reserved_on=reserved_on)
        if previous and slot.rule.apart:
            slot = replace(slot, occupants=previous.slot.occupants)
        return self.requirements.index.complete(slot) if slot.rule.requires else slot

    def _store(self, group: _Group, key: Key, outcome: SlotOutcome | None) -> bool:
        """Cache or remove a program's result; return whether its equivalence class changed."""
        previous = group.outcomes.get(key)
        if outcome == previous:
            if outcome is not None and outcome.commands:  # the sender may have been cleared
                self._changed[key] = outcome
            return False
        _, namespec, replica = key
        if outcome is not None:
            group.outcomes[key] = outcome
            self._changed[key] = outcome
            self._programs.setdefault(namespec, {})[replica] = outcome
            deadline_s = outcome.deadline_s
            known = previous and (previous.status, previous.deadline_s)
            if deadline_s is not None and known != (outcome.status, deadline_s):
                heapq.heappush(self._deadlines, (deadline_s, key))
        elif previous is not None:
            del group.outcomes[key], self._programs[namespec][replica]
            self._changed[key] = replace(previous, commands=())
        self._index(key, previous, outcome)

        before = class_of(previous) if previous is not None else None
        after = class_of(outcome) if outcome is not None else None
        if before == after:
            return False
        if before is not None:
            members = group.classes[before]
            del members[key]
            if not members:
                del group.classes[before]
        if after is not None:
            group.classes.setdefault(after, OrderedDict())[key] = None
        return True

    def _index(self, key: Key, previous: SlotOutcome | None, outcome: SlotOutcome | None) -> None:
        self.requirements.track_dependent(key, previous, outcome)
        if previous is not None:
            self._placed_by_load[previous.slot.rule.expected_loading].discard(key)
            self._awaiting.get(previous.own_status.subject, {}).pop(key, None)
        if outcome is not None and outcome.own_status.reason in _AWAITS_REPORT:
            self._awaiting[outcome.own_status.subject][key] = None
        if outcome is not None and _depends_on_load(outcome):
            self._placed_by_load[outcome.slot.rule.expected_loading].add(key)

        reserving = self._update_reservation(previous, outcome)
        before = _runs(previous)
        after = _runs(outcome)
        if before == after and not reserving:
            return

        for run in before:
            self._on_host[run.address].pop(key, None)
            pending = self._pending.get(run.address, {})
            if pending.pop(key, None) and not pending:
                del self._pending[run.address]
        for run in after:
            self._on_host[run.address][key] = None
            if run.phase is Phase.PENDING:
                self._pending.setdefault(run.address, {})[key] = run

        for name in sorted({*reserving, *(run.address for run in (*before, *after))}):
            self.update_load(name)

    def _update_reservation(
        self, previous: SlotOutcome | None, outcome: SlotOutcome | None
    ) -> list[str]:
        """Replace the loading that is reserved for a program, and return the hosts concerned."""
        names = []
        if previous is not None and (name := previous.slot.reserved_on):
            del self._reserved[name][previous.slot.key]
            names.append(name)
        if outcome is not None and (name := outcome.slot.reserved_on):
            self._reserved[name][outcome.slot.key] = outcome.slot.rule.expected_loading
            names.append(name)
        return names

    # --- dependencies between applications -------------------------------------------------

    def _update_activities(self, name: str, application: Application) -> None:
        group = self._groups[name]
        statuses = [outcome.status for outcome in self.samples(name)]
        self._note_dependencies(name, application, statuses)
        if name in self._move_order or any(map(is_moving, statuses)):
            outcomes = group.outcomes.values()
            self._move_order.record(name, application.rule, outcomes, self.requirements.index)

        activities = set(filter(None, (self._activity(application, each) for each in statuses)))
        if activities == group.activities:
            return

        for activity in group.activities - activities:
            del self._busy[activity][name]
            if not self._busy[activity]:
                del self._busy[activity]
        for activity in sorted(activities):
            if activity[0] == _STARTING and activity not in self._busy:
                for other, sequence in self._not_held_up.items():
                    if sequence > activity[1]:
                        self._enqueue(other)
            self._busy.setdefault(activity, {})[name] = None

        group.activities = frozenset(activities)
        for other in group.held_up:
            self._enqueue(other)
        group.held_up = {}

    def _note_dependencies(
        self, name: str, application: Application, statuses: Sequence[Status]
    ) -> None:
        """Record which changes elsewhere call for another evaluation of an application."""
        for outcome in self.samples(name):
            if outcome.status.reason is Reason.THROTTLED:
                self._throttled.setdefault(_limit_of(outcome), OrderedDict())[name] = None
        states = {each.state for each in statuses}
        if application.earlier_application and not states.isdisjoint(UNSETTLED):
            self._groups[application.earlier_application].held_up[name] = None
        if application.moving_application and State.OUTDATED in states:
            if len(self._moving) >= MOVES_MAX:
                self._next_moves[name] = None
            else:
                self._groups[application.moving_application].held_up[name] = None
        self._not_held_up.pop(name, None)
        due = (each for each in statuses if each.state in _DUE or each.reason is Reason.REQUIREMENT)
        if any(each.cause.kind in AUTOMATIC_STARTS for each in due):
            self._not_held_up[name] = application.rule.start_sequence

    def _activity(self, application: Application, status: Status) -> _Activity | None:
        rule = application.rule
        if status.state not in IN_PROGRESS:
            return None
        if self._slots.ending is not None or status.cause.kind is CauseKind.STOP_ALL:
            return _STOPPING, *self.requirements.index.stop_order(application.record.name)
        # A start continues in the next home, until a required program has failed in all of them.
        is_continued = status.cause.kind is CauseKind.HOME_FAILED and not any(
            each.slot.rule.required and each.status.reason in (Reason.BACK_OFF, Reason.RETRYING)
            for each in self.samples(application.record.name)
        )
        if (status.cause.kind in AUTOMATIC_STARTS or is_continued) and rule.start_sequence > 0:
            return _STARTING, rule.start_sequence, 0
        return (_MOVING, 0, 0) if status.cause.kind in EVACUATIONS else None

    def _earlier_application(self, name: str) -> str:
        rule = self._slots.application_rule(name)
        stops = bool(self._busy) and self._slots.stops_in_sequence(name)
        stop_order = self.requirements.index.stop_order
        for (activity, order, depth), names in self._busy.items():
            if activity == _STOPPING and stops and (order, depth) > stop_order(name):
                return next(reversed(names))
            if activity == _STARTING and order < rule.start_sequence and not stops:
                return next(reversed(names))
        return ""


_DUE: Final = (State.STARTABLE, State.UNSCHEDULABLE)
#: The reasons of running slots that may wait to be replaced.
_KEPT_RUNNING: Final = (Reason.NOT_READY, Reason.REQUIREMENT)
_AWAITS_REPORT: Final = (Reason.HOST_UNREACHABLE, Reason.AGENT_DOWN)
#: The reasons that can change when a host gains or loses room for a slot.
_BY_ROOM: Final = (
    Reason.NO_HOST_FITS,
    Reason.START_FAILED,
    Reason.BACK_OFF,
    Reason.HOST_UNREACHABLE,
    Reason.HOST_SHUT_DOWN,
    Reason.APPLICATION_RESTARTS,
)


def _all_keys(group: _Group, dirty: Mapping[Key, None], application: Application) -> list[Key]:
    """Return the keys of all slots of an application, or none if its input has them already."""
    keys = dirty.keys() | group.outcomes.keys()
    return sorted(keys) if len(keys) > len(application.slots) else []


def _limit_of(throttled: SlotOutcome) -> tuple[int, str]:
    """Return the reserve of a start that is queued, and the host that is busy or ''."""
    return pending_reserve(throttled.slot, throttled.status.cause), throttled.status.subject


def _is_dequeued(before: SlotOutcome, after: SlotOutcome) -> bool:
    """Return whether a queued start has begun. The room decides how many more are sampled."""
    return before.status.reason is Reason.THROTTLED and after.status.state is State.STARTING


def _depends_on_order(group: _Group, outcomes: Sequence[SlotOutcome]) -> bool:
    """Return whether a small application must be evaluated in full, because of a new command.

    Each start changes the loadings for the next one. With all slots in order, programs go where a
    dry run has predicted, and not where the choice of samples would put them.
    """
    if not len(outcomes) < len(group.outcomes) <= ORDERED_SLOTS_MAX:
        return False
    for outcome in outcomes:
        previous = group.outcomes.get(outcome.slot.key, outcome)
        is_new = outcome.commands and outcome.commands != previous.commands
        if is_new and previous.status.reason is not Reason.THROTTLED:
            return True
    return False


def _has_same_active_run(before: Assignment | None, after: Assignment) -> bool:
    """Return whether a program's only run has merely progressed, as from starting to running.

    The outcome already reflects that, so the write needs no further call of `reconcile()`.
    """
    if before is None or before.others or after.others:
        return False

    # A failed rolling restart has released the run, which may now satisfy a later start too.
    if after.run.skipped_for and after.run.generation != before.run.generation:
        return False
    return before.run.is_active and after.run.is_active and is_same_run(before.run, after.run)


def _depends_on_load(outcome: SlotOutcome) -> bool:
    status = outcome.own_status
    is_placed = status.state in (State.STARTABLE, State.OUTDATED)
    has_failed = outcome.slot.run is not None and outcome.slot.run.failures >= HOST_FAILURES_MAX
    return is_placed or has_failed or status.reason in _BY_ROOM or status.reason in _KEPT_RUNNING


def _may_need_room(outcome: SlotOutcome) -> bool:
    return outcome.own_status.state is State.WAITING or _depends_on_load(outcome)


def _runs(outcome: SlotOutcome | None) -> tuple[RunRecord, ...]:
    assignment = outcome.slot.assignment if outcome is not None else None
    return (assignment.run, *assignment.others) if assignment is not None else ()


def class_of(outcome: SlotOutcome) -> Hashable:
    """Return a program's equivalence class, as a hashable key.

    Programs with equal keys have the same effect on the other programs of their application.
    """
    slot = outcome.slot
    status = outcome.status
    own = outcome.own_status
    rule = slot.rule
    assignment = slot.assignment
    run = slot.run

    return (
        (rule.start_sequence, slot.stop_order, rule.required, rule.wait_exit, slot.replica != ""),
        (rule.starting_failure_strategy, rule.running_failure_strategy, slot.requires_depth),
        (slot.desired.generation, slot.desired.restart.timestamp),
        (rule.apart, slot.program, slot.desired.is_stopped, slot.desired.is_disabled),
        (own.state, own.reason, own.cause.kind, own.cause.timestamp),
        (status.state, status.reason, status.subject if status.reason is Reason.THROTTLED else ""),
        run and (run.phase, run.is_alive, run.is_active, run.generation, run.round),
        run and (run.has_started, run.awaits_readiness, run.was_late, run.is_retry),
        run and run.cause.at_a_time and (run.cause.timestamp, run.probation_s, run.failures),
        (slot.update, bool(rule.schedule), slot.excuse),
        assignment and (assignment.halted_at, bool(slot.live_runs)),
    )
