"""Works out which entries of the rule `requires` are met, as an input of `reconcile()`.

An *entry* is the name of an application or a namespec. A *dependent* is a program that has entries.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final

from supvisors.core.protocol.records import CauseKind, RunRecord
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    Application,
    Cluster,
    HostState,
    Slot,
    SlotOutcome,
    State,
    Unmet,
)
from supvisors.domain.immutable import replace
from supvisors.domain.model import FAILED_HEALTH, application_of
from supvisors.domain.rules import ApplicationRule, ProcessRule
from supvisors.domain.runs import HealthState, Run

#: How often entries are computed again from results that depend on other entries. Each iteration
#: follows a chain of `requires` one step further.
ITERATIONS_MAX: Final = 32

#: The causes of stops after which a program stays down, although no stop is in its desired state.
_FINAL_STOPS: Final = frozenset(
    {
        CauseKind.MANUAL_STOP,
        CauseKind.CLUSTER_END,
        CauseKind.FAILURE_STOPS_APPLICATION,
        CauseKind.START_FAILURE_STOPS_APPLICATION,
    }
)


class Standing(IntEnum):
    """How close a process, a program or an application is to being met."""

    DOWN = 0
    #: Its start is in progress and has no process yet, or its host is about to report.
    QUEUED = 1
    #: It has a process that is not ready yet.
    STARTING = 2
    MET = 3


def entries_of(namespec: str, rule: ProcessRule) -> list[str]:
    """Return the entries of a program, with each `:name` completed to a namespec.

    The program itself is left out, because an application's entries apply to all its programs.
    """
    application = application_of(namespec)
    entries = (application + each if each.startswith(":") else each for each in rule.requires)
    return [entry for entry in entries if entry != namespec]


def without_planned_stops(application: Application) -> Application:
    """Return the input from which the standings of an application are predicted.

    A program leaves its host only while its entries are met. A predicted move would make the
    entries within its own application unmet, and thereby prevent itself. The stops of a drain or a
    `move` therefore count only once the master has requested them.
    """
    return replace(application, may_leave=())


def process_standing(host: HostState, run: Run | None, *, is_running: bool) -> Standing:
    """Return the standing of a process that was alive, and not stopping, at its last report."""
    health = run.health if run is not None else HealthState.NONE
    if host is HostState.LATE:
        return Standing.QUEUED  # the host may have been lost
    if host in (HostState.LOST, HostState.SHUT_DOWN) or health in FAILED_HEALTH:
        return Standing.DOWN
    if run is not None and run.is_unchecked:
        return Standing.DOWN  # only an operator can make its check run
    if is_running and health is not HealthState.WAITING:
        return Standing.MET
    return Standing.STARTING if host is HostState.REPORTING else Standing.DOWN


def slot_standing(
    cluster: Cluster, outcome: SlotOutcome, processes: Mapping[str, Standing]
) -> Standing | None:
    """Return the standing of a slot, given the `process_standing` on each host that runs it."""
    slot = outcome.slot
    status = outcome.status

    # Its application is met without it.
    if slot.desired.is_surplus or (slot.is_omitted and not slot.live_runs):
        return None

    # A program that stops for a restart is about to come back.
    if status.state is State.STOPPING:
        is_final = slot.desired.is_stopped or status.cause.kind in _FINAL_STOPS
        return Standing.DOWN if is_final else Standing.QUEUED
    if status.state is State.WAITING:
        return Standing.QUEUED

    # A later stop or `disable` does not undo what a job has done.
    is_done = slot.rule.completes_once and slot.completed_run
    if is_done and status.state in (State.READY, State.STOPPED, State.DISABLED):
        return Standing.MET

    # Any copy that works meets the entry, even a duplicate.
    best = Standing.QUEUED if status.state in IN_PROGRESS else Standing.DOWN
    for run in slot.active_runs:
        has_failed = run is slot.run and status.state is State.FAILED
        if not has_failed:
            best = max(best, _run_standing(cluster, slot, run, processes))
    return best


def _run_standing(
    cluster: Cluster, slot: Slot, run: RunRecord, processes: Mapping[str, Standing]
) -> Standing:
    standing = processes.get(run.address)

    # Without a process, the run is between two of them, or the report is on its way.
    if standing is None:
        is_expected = cluster.host(run.address).state in (HostState.REPORTING, HostState.LATE)
        return Standing.QUEUED if is_expected else Standing.DOWN

    # The process of an init job is RUNNING long before the job has done its work.
    return standing if slot.is_ready(run) else min(standing, Standing.STARTING)


@dataclass(slots=True)
class _Program:
    """The standings of the slots of one program, by replica, and how many slots have each."""

    slots: dict[str, Standing] = field(default_factory=dict)
    counts: Counter[Standing] = field(default_factory=Counter)
    #: Under `spread`, the processes of its `numprocs` that are met; one is enough for the
    #: application. All these processes share the same set object.
    ready_peers: set[str] = field(default_factory=set)
    #: Its last `_importance`, which changes with the `autostart` of its section.
    importance: int = 0

    @property
    def standing(self) -> Standing | None:
        """The best standing of its slots, or None if it has none."""
        return max((standing for standing, count in self.counts.items() if count), default=None)

    def put(self, replica: str, standing: Standing | None) -> None:
        """Store the standing of one slot, or remove the slot if the standing is None."""
        if replica in self.slots:
            self.counts[self.slots.pop(replica)] -= 1
        if standing is not None:
            self.slots[replica] = standing
            self.counts[standing] += 1


class Requirements:
    """The standing of every entry, which follows from the standings of the slots.

    The cost of a change does not depend on the number of slots. The rules must not change.

    Attributes:
        applications: those that an entry names, as a whole or through one of their programs.
        shared: those of them that an entry of another application names.
        dependents: by entry, the programs that have it.
    """

    def __init__(
        self,
        program_rule: Callable[[str], ProcessRule],
        application_rule: Callable[[str], ApplicationRule],
    ) -> None:
        self._program_rule = program_rule
        self._application_rule = application_rule
        self.applications: set[str] = set()
        self.shared: set[str] = set()
        self.dependents: dict[str, list[str]] = {}
        #: By application and namespec, the entries of each dependent.
        self._entries: dict[str, dict[str, list[str]]] = {}
        self._programs: dict[str, _Program] = {}
        #: By application, its programs, grouped by `_importance` and by standing.
        self._members: dict[str, dict[tuple[int, Standing], dict[str, None]]] = {}
        self._ready: dict[tuple[str, str], set[str]] = {}
        #: By application and section, the same processes whatever their standing, except DOWN.
        self._peers: dict[tuple[str, str], set[str]] = {}
        self._awaited: dict[str, set[str]] = {}
        self._depths: dict[str, int] = {}

    def add_dependent(self, namespec: str) -> bool:
        """Register the entries of a program; return whether it has any that were not known."""
        application = application_of(namespec)
        entries = entries_of(namespec, self._program_rule(namespec))
        if not entries or namespec in self._entries.get(application, ()):
            return False

        self._entries.setdefault(application, {})[namespec] = entries
        for entry in entries:
            self.dependents.setdefault(entry, []).append(namespec)
            self.applications.add(application_of(entry))
        self.shared |= set(map(application_of, entries)) - {application}

        # Both are caches of what the entries imply.
        self._awaited.clear()
        self._depths.clear()
        return True

    def involves(self, application: str) -> bool:
        """Return whether an application has entries, or is named by one."""
        return application in self._entries or application in self.applications

    def put(
        self, namespec: str, replica: str, standing: Standing | None, section: str
    ) -> dict[str, Standing]:
        """Store the standing of a slot, or None if it does not exist. `section` is `Slot.program`.

        Return the entries whose standing has changed, each with its previous standing.
        """
        program = self._programs.setdefault(namespec, _Program())
        importance = _importance(self._program_rule(namespec))
        if program.slots.get(replica) is standing and program.importance == importance:
            return {}

        application = application_of(namespec)
        entries = [entry for entry in (namespec, application) if entry in self.dependents]
        before = {entry: self.of(entry) for entry in entries}

        self._leave_group(namespec, program)
        program.put(replica, standing)
        program.importance = importance
        self._join_group(namespec, program)

        program.ready_peers.discard(namespec)
        if section and self._application_rule(application).is_spread:
            program.ready_peers = self._ready.setdefault((application, section), set())
            if program.standing is Standing.MET:
                program.ready_peers.add(namespec)
            peers = self._peers.setdefault((application, section), set())
            if program.standing in (None, Standing.DOWN):
                peers.discard(namespec)
            else:
                peers.add(namespec)

        return {entry: old for entry, old in before.items() if self.of(entry) is not old}

    def _leave_group(self, namespec: str, program: _Program) -> None:
        """Remove a program from `_members`, before its standing or importance changes."""
        if (standing := program.standing) is None:
            return
        groups = self._members[application_of(namespec)]
        del groups[program.importance, standing][namespec]
        if not groups[program.importance, standing]:
            del groups[program.importance, standing]

    def _join_group(self, namespec: str, program: _Program) -> None:
        if (standing := program.standing) is None:
            return
        groups = self._members.setdefault(application_of(namespec), {})
        groups.setdefault((program.importance, standing), {})[namespec] = None

    def of(self, entry: str) -> Standing:
        """Return the best standing among a program's slots, or the worst in an application."""
        standings = (self._programs[name].standing for name in self.deciding(entry))
        return next(standings, None) or Standing.DOWN

    def deciding(self, entry: str) -> Iterable[str]:
        """Return the programs that give an entry its standing; none if no host has the entry."""
        if ":" in entry:
            return [entry] if entry in self._programs and self._programs[entry].slots else []

        # The first group has the most important programs with the worst standing. Under `spread`,
        # it is skipped if each of them has another process of its section that is met.
        for (_, standing), names in sorted(self._members.get(entry, {}).items()):
            if standing is Standing.MET or not all(self._programs[n].ready_peers for n in names):
                return names
        return []

    def entries_met_by(self, slot: Slot) -> list[str]:
        """Return the entries that are unmet while a single-instance program is down."""
        application = application_of(slot.namespec)
        entries = [slot.namespec]

        lowest, _ = min(self._members.get(application) or [(0, Standing.DOWN)])
        has_peers = len(self._peers.get((application, slot.program), ())) > 1
        if _importance(self._program_rule(slot.namespec)) == lowest and not has_peers:
            entries.append(application)
        return [entry for entry in entries if entry in self.dependents]

    def complete(self, slot: Slot) -> Slot:
        """Return the slot of a dependent with its `unmet` entries and its `requires_depth`."""
        name = slot.namespec
        unmet = [
            Unmet(entry, self._is_expected(name, entry))
            for entry in entries_of(name, slot.rule)
            if self.of(entry) is not Standing.MET
        ]
        return replace(slot, unmet=tuple(unmet), requires_depth=self.depth(name))

    def depth(self, name: str) -> int:
        """Return a number that is higher for a dependent than for anything that it requires.

        For a program, this is how many programs of its application it requires, directly or not.
        For an application, it is the same number for applications.
        """
        if name not in self._depths:
            step = self._required_programs if ":" in name else self.required_applications
            self._depths[name] = len(reachable(name, step) - {name})
        return self._depths[name]

    def stop_order(self, application: str) -> tuple[int, int]:
        """Return an application's place in the stop order. The highest value stops first."""
        return self._application_rule(application).stop_rank, self.depth(application)

    def _required_programs(self, namespec: str) -> Iterator[str]:
        prefix = application_of(namespec) + ":"
        entries = entries_of(namespec, self._program_rule(namespec))
        return (entry for entry in entries if entry.startswith(prefix))

    def required_applications(self, application: str) -> Iterator[str]:
        """Yield the application of each entry that the programs of an application have."""
        for entries in self._entries.get(application, {}).values():
            yield from map(application_of, entries)

    def _is_expected(self, dependent: str, entry: str) -> bool:
        """Return whether an entry is about to be met without the dependent having to start first.

        Suppose that `web` requires `db`, but comes first in the start sequence. `db` is queued
        behind `web`, so waiting for it would be a deadlock. `web` is blocked instead, which lets
        `db` start. The search collects all dependents that an entry waits for, directly or through
        their own entries.
        """
        standing = self.of(entry)
        if standing is not Standing.QUEUED:
            return standing is Standing.STARTING

        if entry not in self._awaited:
            self._awaited[entry] = {
                name for each in reachable(entry, self._entries_ahead) for name in self._ahead(each)
            }
        return dependent not in self._awaited[entry]

    def _entries_ahead(self, entry: str) -> Iterator[str]:
        for name in self._ahead(entry):
            yield from self._entries[application_of(name)][name]

    def _ahead(self, entry: str) -> Iterator[str]:
        """Yield the dependents that are part of an entry, or come before it in a start sequence."""
        application = application_of(entry)
        rule = self._program_rule
        for name in self._entries.get(application, ()):
            if entry in (name, application) or rule(name).start_order < rule(entry).start_order:
                yield name

        sequence = self._application_rule(application).start_sequence
        for other, names in self._entries.items():
            if 0 < self._application_rule(other).start_sequence < sequence:
                yield from names


def _importance(rule: ProcessRule) -> int:
    """Return 0 for a required program, 1 for another sequenced one, and otherwise 2.

    Only the programs with the lowest value in an application decide whether it is met.
    """
    if rule.required:
        return 0
    return 1 if rule.start_sequence > 0 else 2


def reachable(start: str, step: Callable[[str], Iterable[str]]) -> set[str]:
    """Return `start`, and all names to which `step` leads from there in any number of steps."""
    found = {start}
    pending = [start]
    while pending:
        new = set(step(pending.pop())) - found
        found |= new
        pending += new
    return found
