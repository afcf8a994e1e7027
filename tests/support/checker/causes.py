"""Lists the causes for which the cluster may start or stop a slot, and matches starts to them.

A cause justifies at most one start of each slot. It also expires once a run has satisfied it,
so that an old command cannot excuse a start that happens much later.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import pairwise
from typing import Final

from supvisors.domain.rules import (
    ConciliationStrategy,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from tests.support.checker.desired import Write
from tests.support.checker.failures import (
    HOST_ENDINGS,
    Failure,
    cleared_s,
    conciliations,
    departures,
    failures_of,
    idle_s,
    lasting_hangs,
    late_arrivals,
    leaves_hung,
    may_restart,
    rivals,
    rules_changes_s,
    updates_s,
)
from tests.support.checker.history import (
    NEVER,
    Action,
    Command,
    Ending,
    FaultKind,
    Origin,
    Run,
    application_of,
)
from tests.support.checker.report import Exemption
from tests.support.checker.slots import RESTART_ACTIONS, HistoryView, Slot


class Kind(Enum):
    """Why the cluster acts."""

    RULE = auto()
    #: A command that names the program.
    PROGRAM_COMMAND = auto()
    #: A command for the whole application, or for the whole cluster.
    APPLICATION_COMMAND = auto()
    #: RESTART_APPLICATION or STOP_APPLICATION.
    APPLICATION_STRATEGY = auto()
    #: The application lost its last process, and starts again in order.
    ORDERED_FAILOVER = auto()
    #: The previous run crashed, was lost or interrupted, or failed to start.
    REPLACEMENT = auto()
    #: The agent stopped the previous run, and the program may still be wanted.
    RESUMPTION = auto()
    #: The following only stop programs.
    DRAIN = auto()
    CONFLICT = auto()
    START_TIMEOUT = auto()
    STARTING_FAILURE = auto()


#: The causes that act on a whole application, in the order of its sequences.
ORDERED: Final = (Kind.RULE, Kind.APPLICATION_COMMAND, Kind.APPLICATION_STRATEGY)

_ANY: Final = frozenset({None, *Ending})
_OWN_ENDINGS: Final = (Ending.CRASHED, Ending.COMPLETED)
_HAS_RUN: Final = frozenset(Ending)
_UNFINISHED: Final = _HAS_RUN - {Ending.COMPLETED}


@dataclass(frozen=True, eq=False)
class Cause:
    """A reason to start or stop a slot, valid from `at_s` on.

    Attributes:
        known_s: by when the master has acted on it, if it could.
        restarts: it also justifies stopping the runs that began before `known_s`.
        after: the endings of the previous run after which it applies; None stands for no run.
        is_retry: the program itself has failed, so the back-off applies.
    """

    kind: Kind
    at_s: float
    known_s: float = NEVER
    source: Command | Run | None = None
    restarts: bool = False
    after: frozenset[Ending | None] = _ANY
    is_retry: bool = False
    exemption: Exemption | None = None


class Causes:
    """The causes of all starts and stops that agents requested for the managed programs.

    Attributes:
        failures: by slot.
        failovers: by application, the events after which it may start again as a whole.
        of_start: by run, the causes that were still unused at its start. Empty for a start
            without a cause.
        of_stop: by run, the causes that can explain why an agent stopped it.
    """

    def __init__(self, cluster: HistoryView) -> None:
        self._cluster = cluster
        self._calm_after = cluster.timeline.calm_after
        self.failures = {slot: list(failures_of(cluster, slot)) for slot in cluster.slots}
        self.of_start: dict[Run, list[Cause]] = {}
        self.of_stop: dict[Run, list[Cause]] = {}
        self._all: dict[Slot, list[Cause]] = {}
        self._used: set[Cause] = set()
        names = cluster.configuration.applications
        self.failovers = {name: list(self._failovers(name)) for name in names}
        self._departures = {name: list(departures(cluster, name)) for name in names}
        self._failed_checks = {
            name: [*late_arrivals(cluster, name), *lasting_hangs(cluster, name)] for name in names
        }
        for slot in cluster.slots:
            causes = [*self._requests(slot), *self._replacements(slot), *self._strategies(slot)]
            causes += [_for_slot(cause, slot) for cause in self.failovers[slot.application]]
            self._all[slot] = causes
            self._match(slot)

    def is_moved(self, run: Run) -> bool:
        """Return whether a drain or a `move` can explain why an agent stopped a run."""
        # The move away from a dead supervisord has the kind of a drain, but no command.
        return any(
            isinstance(cause.source, Command) and (cause.kind is Kind.DRAIN or cause.source.is_move)
            for cause in self.of_stop.get(run, ())
        )

    def current(self, slot: Slot, at_s: float) -> list[Cause]:
        """Return the causes of a slot that have not expired at a time, whether used or not."""
        previous = slot.last_ended(at_s)
        ending = previous.ending if previous else None
        if any(run.start_s < at_s for run in slot.alive(at_s)):
            ending = Ending.POWER_LOST  # a live run is replaced only if its host seems dead
        return [
            cause
            for cause in self._all[slot]
            if cause.at_s <= at_s
            and ending in cause.after
            and not self._has_expired(cause, slot, at_s)
        ]

    def unused(self, slot: Slot, at_s: float) -> list[Cause]:
        """Return the causes for which a slot may start at a time."""
        return [cause for cause in self.current(slot, at_s) if cause not in self._used]

    def is_retry(self, run: Run) -> bool:
        """Return whether a run has no other cause than a failure of its own program."""
        found = self.of_start.get(run, [])
        return bool(found) and all(cause.is_retry for cause in found)

    def application_failures(self, slot: Slot, strategy: RunningFailureStrategy) -> list[Failure]:
        """Return the failures with one strategy in the application of a slot."""
        members = self._cluster.members(slot.application)
        return [f for member in members for f in self.failures[member] if f.strategy is strategy]

    # --- matching ---------------------------------------------------------------------------

    def _match(self, slot: Slot) -> None:
        starts = [(run.start_s, False, run) for run in slot.runs if run.origin is Origin.AGENT]
        stops = [(r.stopping_s, True, r) for r in slot.runs if r.ending is Ending.STOPPED_BY_AGENT]
        for at_s, is_stop, run in sorted(starts + stops, key=lambda event: event[:2]):
            if is_stop:
                self._explain_stop(slot, run)
                continue
            causes = self.unused(slot, at_s)
            self.of_start[run] = causes
            self._use(slot, run, causes)

    def _use(self, slot: Slot, run: Run, causes: list[Cause]) -> None:
        """Mark the causes that a start has certainly used up, choosing the weakest."""
        previous = slot.last_ended(run.start_s)
        own = [cause for cause in causes if previous is not None and cause.source is previous]
        if own and previous is not None:
            self._used.update(own)
            stop_causes = self.of_stop.get(previous, [])
            self._used.update(stop_causes if len(stop_causes) == 1 else ())
        elif causes:
            self._used.add(min(causes, key=lambda c: (bool(c.exemption), c.restarts, c.at_s)))

    def _has_expired(self, cause: Cause, slot: Slot, at_s: float) -> bool:
        for run in slot.runs:
            is_ordered = run.origin is Origin.AGENT
            seen_s = run.start_s if is_ordered else self._cluster.reported_s(run, run.start_s)
            if cause.restarts:
                is_satisfied = cause.known_s < run.start_s and seen_s < at_s
            else:
                seen_s = max(seen_s, cause.known_s)
                is_satisfied = seen_s < min(run.stopping_s, run.end_s, at_s)
            if is_satisfied and cause.source is not run:
                return True
        return False

    # --- causes of starts -------------------------------------------------------------------

    def _cause(self, kind: Kind, at_s: float, source: Command | Run | None) -> Cause:
        return Cause(kind, at_s, self._calm_after(at_s), source)

    def _requests(self, slot: Slot) -> Iterator[Cause]:
        if slot.is_automatic:
            yield self._cause(Kind.RULE, 0.0, None)
        for command in slot.commands:
            named = self._cause(Kind.PROGRAM_COMMAND, command.issued_s, command)
            match command.action:
                case Action.RESTART if command.is_move:
                    yield replace(named, restarts=True, known_s=self._after_trials(named))
                case Action.START | Action.START_HERE | Action.RESTART:
                    yield replace(named, restarts=command.action in RESTART_ACTIONS)
                case Action.ROLLING_RESTART:
                    yield replace(named, restarts=True, after=_HAS_RUN)
                case Action.SCALE if _may_release(slot, command):
                    # It changes the order of a start that is due, but requests none by itself.
                    is_wanted = any(w.issued_s <= named.known_s for w in slot.stopped.clears)
                    is_raised = slot.surplus.possibly_set(named.at_s, named.known_s)
                    ends = _UNFINISHED if is_raised else frozenset({Ending.STOPPED_BY_AGENT})
                    yield replace(named, after=ends | {None} if is_wanted else ends)
                case Action.ENABLE:
                    yield replace(named, after=_UNFINISHED)
                case Action.START_APPLICATION | Action.RESTART_APPLICATION:
                    yield self._application_request(slot, command)
                case Action.END_CLUSTER:
                    after = _ANY if slot.is_automatic else _UNFINISHED
                    yield replace(named, kind=Kind.APPLICATION_COMMAND, restarts=True, after=after)

    def _after_trials(self, move: Cause) -> float:
        """Return by when the master has acted on a `move`, which may wait for a deployment."""
        known_s = move.known_s
        for deployment in self._cluster.history.deployments:
            if deployment.began_s <= known_s:
                known_s = max(known_s, self._calm_after(deployment.ended_s))
        return known_s

    def _application_request(self, slot: Slot, command: Command) -> Cause:
        """Return one slot's share of the start or restart of its application."""
        cause = self._cause(Kind.APPLICATION_COMMAND, command.issued_s, command)
        cause = replace(cause, restarts=command.action is Action.RESTART_APPLICATION)
        if slot.rule.start_sequence > 0:
            is_done = not cause.restarts and slot.runs_once and self._is_in_service(slot, cause)
            return replace(cause, after=_ANY - {Ending.COMPLETED}) if is_done else cause
        if cause.restarts and self._cluster.possibly_alive(slot, command):
            return replace(cause, after=_HAS_RUN)  # it may complete before it is stopped
        # Starting an application that has no process is a restart too.
        is_idle = idle_s(self._cluster, slot.application, cause.at_s, cause.known_s) < NEVER
        return replace(cause, after=_UNFINISHED if cause.restarts or is_idle else frozenset())

    def _is_in_service(self, slot: Slot, cause: Cause) -> bool:
        """Return whether a program that depends on an init job ran while a start was handled."""
        return any(
            self._cluster.reported_s(run, run.start_s) <= cause.at_s
            and cause.known_s < min(run.stopping_s, run.end_s)
            and not self._cluster.timeline.is_disturbed(run.host, cause.at_s, cause.known_s)
            for other in self._cluster.members(slot.application)
            if other.rule.start_sequence > 0 and not other.runs_once
            for run in other.runs
        )

    def _replacements(self, slot: Slot) -> Iterator[Cause]:
        for run in slot.runs:
            cause = self._cause(Kind.REPLACEMENT, run.end_s, run)
            boot_s = self._cluster.timeline.next_boot(run.host, run.end_s)
            if run.ending in (Ending.START_FAILED, Ending.UPDATED, Ending.UNFINISHED_UPDATE):
                yield replace(cause, is_retry=run.has_failed)
            elif run.ending is Ending.RESTART_DUE and slot.rule.requires:
                yield cause
            elif run.ending in HOST_ENDINGS:
                is_free = (
                    may_restart(self._cluster, slot, run.end_s) or slot.ready_s(run) > run.end_s
                )
                drains = self._cluster.drained[run.host].possibly_set(run.end_s, boot_s)
                at_s = max(run.end_s, min([boot_s, *(drain.issued_s for drain in drains)]))
                yield cause if is_free else self._cause(Kind.REPLACEMENT, at_s, run)
            elif run.ending is Ending.FENCED:
                # A program that may not move starts again only when the fault is over.
                faults = self._cluster.history.faults
                ends_s = [f.end_s for f in faults if f.start_s <= run.stopping_s <= f.end_s]
                yield self._cause(Kind.REPLACEMENT, min(ends_s, default=run.end_s), run)
            elif run.ending is Ending.CRASHED:
                for update_s in updates_s(self._cluster, run)[:1]:
                    yield self._cause(Kind.REPLACEMENT, update_s, run)
            yield from self._autostart(slot, run, boot_s)
            yield from self._new_release(run)
            yield from self._new_rules(slot, run)
            yield from self._unrecorded_ends(run)
        for failure in self.failures[slot]:
            yield from self._after_failure(failure)

    def _autostart(self, slot: Slot, run: Run, boot_s: float) -> Iterator[Cause]:
        """Yield a cause if the next supervisord of its host starts a program that has exited."""
        is_crashed_server = run.ending is Ending.CRASHED and slot.rule.keeps_running
        if is_crashed_server or (run.ending is Ending.COMPLETED and slot.section.is_exit_final):
            yield self._cause(Kind.REPLACEMENT, boot_s, run)

            # Only supervisord may have died, and its successor has adopted the other programs.
            faults = self._cluster.timeline.faults(FaultKind.ORPHANED, run.host)
            adopted_s = min(
                (each.end_s for each in faults if each.end_s >= run.end_s), default=NEVER
            )
            if adopted_s < boot_s:
                yield self._cause(Kind.REPLACEMENT, adopted_s, run)

    def _new_release(self, run: Run) -> Iterator[Cause]:
        """Yield a cause if a deployment has changed a completed job or a failed program."""
        history = self._cluster.history
        is_changed = any(run.program in each.programs for each in history.releases)
        if not is_changed or not (run.ending is Ending.COMPLETED or run.has_failed):
            return

        # A reversal repeats no job, and a later run has used up the chance of the new definition.
        later = (
            each for each in history.runs if (each.program, each.host) == (run.program, run.host)
        )
        next_s = min((each.start_s for each in later if each.start_s > run.end_s), default=NEVER)
        for before, load in pairwise(each for each in history.loads if each.host == run.host):
            if run.has_failed and load.at_s > next_s:
                return
            if load.is_by_deployment and load.release > before.release and load.at_s >= run.end_s:
                yield self._cause(Kind.REPLACEMENT, load.at_s, run)
                return

    def _new_rules(self, slot: Slot, run: Run) -> Iterator[Cause]:
        """Yield a cause for each change of the rules that may make a failed program a service."""
        for at_s in rules_changes_s(self._cluster, slot, run):
            if run.ending is not Ending.COMPLETED and may_restart(self._cluster, slot, at_s):
                yield self._cause(Kind.REPLACEMENT, at_s, run)

    def _unrecorded_ends(self, run: Run) -> Iterator[Cause]:
        """Yield a cause if a run ended without a supervisord, and no master had to record that."""
        timeline = self._cluster.timeline
        others = set(self._cluster.history.voters_at(run.end_s)) - {run.host}
        for fault in timeline.faults(FaultKind.ORPHANED, run.host):
            is_orphaned = run.ending in _OWN_ENDINGS and fault.start_s <= run.end_s <= fault.end_s
            had_master = len(others) > 1 and not any(
                timeline.is_disturbed(host, run.end_s, fault.end_s) for host in others
            )
            if is_orphaned and not had_master:
                cause = self._cause(Kind.REPLACEMENT, fault.end_s, run)
                yield replace(cause, exemption=Exemption.UNREPORTED_END)

    def _after_failure(self, failure: Failure) -> Iterator[Cause]:
        slot = failure.slot
        run = failure.run
        cause = self._cause(Kind.REPLACEMENT, failure.at_s, run)
        cause = replace(cause, exemption=failure.exemption, is_retry=not failure.is_loss)
        ready_s = slot.ready_s(run)
        if failure.strategy is RunningFailureStrategy.RESTART_APPLICATION:
            yield replace(cause, kind=Kind.APPLICATION_STRATEGY, restarts=True)
        elif failure.strategy is RunningFailureStrategy.RESTART_PROCESS:
            yield cause
        if failure.is_loss and ready_s > failure.at_s:
            yield cause  # an interrupted start begins again, whatever the strategy
        elif failure.is_loss and self._cluster.reported_s(run, ready_s) > failure.at_s:
            yield replace(cause, exemption=failure.exemption or Exemption.UNREPORTED_START)

    def _strategies(self, slot: Slot) -> Iterator[Cause]:
        """Yield the causes that come from failures anywhere in the application."""
        failures = self.application_failures(slot, RunningFailureStrategy.RESTART_APPLICATION)
        late = self._failed_checks[slot.application]
        for failure in [*failures, *self._departures[slot.application], *late]:
            if failure.slot is not slot or failure in late:
                known_s = self._acted_s(failure)
                cause = Cause(Kind.APPLICATION_STRATEGY, failure.at_s, known_s, failure.run)
                yield _for_slot(replace(cause, restarts=True, exemption=failure.exemption), slot)
        yield from self._delayed_moves(slot)
        for failure in self.application_failures(slot, RunningFailureStrategy.STOP_APPLICATION):
            cause = self._cause(Kind.ORDERED_FAILOVER, cleared_s(self._cluster, failure), None)
            yield _for_slot(replace(cause, restarts=True, exemption=failure.exemption), slot)
        # The starting failure strategy STOP acts like STOP_APPLICATION.
        for other in filter(stops_application, self._cluster.members(slot.application)):
            for run in (run for run in other.runs if run.ending is Ending.START_FAILED):
                at_s = cleared_s(self._cluster, Failure(other, run, run.end_s, is_loss=False))
                cause = self._cause(Kind.ORDERED_FAILOVER, at_s, None)
                yield _for_slot(replace(cause, after=frozenset({Ending.COMPLETED})), slot)

    def _acted_s(self, failure: Failure) -> float:
        """Return by when the master has begun to restart or move an application for a failure."""
        pause_s = failure.slot.longest_pause_s(failure.at_s)
        lasting_s = max(pause_s + 1.0, self._cluster.deadlines.recovery_s)
        return self._calm_after(failure.at_s, lasting_s=lasting_s)

    def _delayed_moves(self, slot: Slot) -> Iterator[Cause]:
        """Yield a cause for each move that continues after a slow stop, which is its source.

        Programs are retried in place until then, so the move also ends runs that began later.
        """
        failures = self._departures[slot.application] + self._failed_checks[slot.application]
        for slow in self._cluster.history.slow_stops(self._cluster.now_s):
            if application_of(slow.program) == slot.application and any(
                each.at_s <= slow.end_s and slow.stopping_s <= self._acted_s(each)
                for each in failures
            ):
                cause = self._cause(Kind.APPLICATION_STRATEGY, slow.end_s, slow)
                yield _for_slot(replace(cause, restarts=True), slot)

    def _failovers(self, application: str) -> Iterator[Cause]:
        """Yield a cause for each event that may leave an application without a live process."""
        cluster = self._cluster
        members = cluster.members(application)
        is_automatic = any(slot.is_automatic for slot in members)
        times_s = self._updates_s(members, is_automatic=is_automatic)
        times_s += self._cold_starts_s() if is_automatic else []
        events = [self._cause(Kind.ORDERED_FAILOVER, at_s, None) for at_s in times_s]
        # These repeat init jobs, but they leave failed and lost CONTINUE programs down.
        after = frozenset({Ending.COMPLETED, Ending.STOPPED_BY_AGENT})
        events += [replace(event, after=after) for slot in members for event in self._moves(slot)]
        events += [replace(event, after=after) for s in members for event in self._new_homes(s)]
        for event in events:
            at_s = idle_s(cluster, application, event.at_s, event.known_s)
            if at_s < NEVER:
                yield replace(event, at_s=at_s, restarts=True)

    def _moves(self, slot: Slot) -> Iterator[Cause]:
        """Yield an event for each run that must start again because of its host."""
        lost = {failure.run for failure in self.failures[slot] if failure.is_loss}
        latest_first = sorted(self._replacements(slot), key=lambda cause: -cause.at_s)
        incidents = {(c.source, c.exemption, c.known_s): c for c in latest_first}
        for (run, _, _), cause in incidents.items():
            if isinstance(run, Run) and (run in lost or run.ending is Ending.SHUT_DOWN):
                known_s = self._calm_after(max(cause.at_s, self._back_s(run, cause.at_s)))
                yield Cause(Kind.ORDERED_FAILOVER, cause.at_s, known_s, exemption=cause.exemption)
        for run in (run for run in slot.runs if run.ending is Ending.STOPPED_BY_AGENT):
            for drain in self._drains(slot, run, run.stopping_s):
                at_s = max(drain.issued_s, run.start_s)
                yield Cause(Kind.ORDERED_FAILOVER, at_s, self._calm_after(run.end_s))

    def _new_homes(self, slot: Slot) -> Iterator[Cause]:
        """Yield an event for each time that a colocated job is repeated after a change of home."""
        cluster = self._cluster
        runs = [run for member in cluster.members(slot.application) for run in member.runs]
        for before, run in pairwise(slot.runs if slot.runs_once else ()):
            hosts = (each.host for each in runs if before.end_s < each.start_s <= run.start_s)
            is_new = any(cluster.place(slot, h) != cluster.place(slot, before.host) for h in hosts)
            if is_new and cluster.is_colocated(slot) and before.ending is Ending.COMPLETED:
                yield Cause(Kind.ORDERED_FAILOVER, before.end_s, run.start_s)

    def _back_s(self, run: Run, at_s: float) -> float:
        boot_s = self._cluster.timeline.next_boot(run.host, run.end_s)
        return boot_s if run.ending in HOST_ENDINGS and boot_s < NEVER else at_s

    def _updates_s(self, members: list[Slot], *, is_automatic: bool) -> list[float]:
        """Return the times of the updates that may start an application again."""
        times_s = set()
        for run in (run for slot in members for run in slot.runs):
            if is_automatic or run.ending is not Ending.COMPLETED:
                times_s.update(updates_s(self._cluster, run)[:1])
        return sorted(times_s)

    def _cold_starts_s(self) -> list[float]:
        """Return when a director came back from an incident that no director has outlived."""
        outages = [
            fault
            for fault in self._cluster.history.faults
            if fault.kind in (FaultKind.HOST_DOWN, FaultKind.ORPHANED)
        ]
        times_s = []
        for at_s in sorted(f.end_s for f in outages if f.start_s > 0.0 and f.end_s < NEVER):
            recent = [f for f in outages if f.start_s <= at_s <= self._calm_after(f.end_s)]
            voters = set(self._cluster.history.voters_at(at_s))
            is_director = any(f.end_s == at_s and f.hosts[0] in voters for f in recent)
            down = {f.hosts[0] for f in recent if f.start_s > 0.0 or f.end_s > at_s}
            if is_director and voters <= down:
                times_s.append(at_s)
                outages = [f for f in outages if f.end_s > at_s]
        return times_s

    # --- causes of stops --------------------------------------------------------------------

    def _explain_stop(self, slot: Slot, run: Run) -> None:
        halts = list(self._halts(slot, run))
        others = [*self._stop_requests(slot, run), *self._other_stops(slot, run)]
        self.of_stop[run] = halts + others
        if others or not halts:
            self._all[slot].append(self._cause(Kind.RESUMPTION, run.end_s, run))

    def _halts(self, slot: Slot, run: Run) -> Iterator[Cause]:
        """Yield the causes that stop a run and leave its program down."""
        delay_s = self._cluster.deadlines.recovery_s
        for failure in self.application_failures(slot, RunningFailureStrategy.STOP_APPLICATION):
            known_s = self._calm_after(failure.at_s, lasting_s=delay_s)
            if failure.at_s <= run.stopping_s and run.start_s <= known_s:
                yield Cause(Kind.APPLICATION_STRATEGY, failure.at_s, source=failure.run)
        if conciliations(self._cluster, slot, run) == {ConciliationStrategy.STOP}:
            yield Cause(Kind.CONFLICT, run.stopping_s)

    def _stop_requests(self, slot: Slot, run: Run) -> Iterator[Cause]:
        at_s = run.stopping_s
        for write in slot.stopped.possibly_set(at_s):
            source = write.source
            is_ordered = (
                isinstance(source, Command)
                and source.action is not Action.STOP
                and source.had_master
            )
            kind = Kind.APPLICATION_COMMAND if is_ordered else Kind.PROGRAM_COMMAND
            yield Cause(kind, write.issued_s, source=source)
        for write in slot.surplus.possibly_set(at_s):
            yield Cause(Kind.PROGRAM_COMMAND, write.issued_s, source=write.source)
        for cause in self._all[slot]:
            is_due = cause.restarts and cause.at_s <= at_s and run.start_s <= cause.known_s
            if is_due and cause not in self._used:
                yield cause
        for command in slot.commands if self._cluster.is_manual(slot, run) else ():
            if self._is_ending(command, run.host, at_s):
                yield Cause(Kind.PROGRAM_COMMAND, command.issued_s, source=command)
        for write in self._drains(slot, run, run.start_s):
            yield Cause(Kind.DRAIN, write.issued_s, source=write.source)

    def _is_ending(self, command: Command, host: str, at_s: float) -> bool:
        """Return whether a command ends the cluster, and has yet to end a host's supervisord."""
        since_s = command.issued_s
        slow_s = (run.end_s for run in self._cluster.history.slow_stops(at_s))
        return (
            command.action is Action.END_CLUSTER
            and since_s <= at_s <= max([since_s, *slow_s]) + self._cluster.deadlines.settle_s
            and any(
                each.host == host and each.start_s <= since_s and at_s <= each.end_s
                for each in self._cluster.history.installations
            )
        )

    def _drains(self, slot: Slot, run: Run, since_s: float) -> list[Write]:
        """Return the drains that may have moved a run, which takes a second allowed host."""
        cluster = self._cluster
        hosts = {run.host}
        if cluster.is_colocated(slot):  # the drain of any of its hosts moves the whole application
            runs = (each for member in cluster.members(slot.application) for each in member.runs)
            hosts.update(r.host for r in runs if r.start_s <= run.stopping_s and since_s <= r.end_s)
        switches = (cluster.drained[host] for host in sorted(hosts) if set(slot.hosts) - {host})
        return [drain for each in switches for drain in each.possibly_set(since_s, run.stopping_s)]

    def _follows_kept_copies(self, slot: Slot, run: Run) -> set[ConciliationStrategy]:
        """Return the strategies that have just chosen a home for a run's colocated application."""
        cluster = self._cluster
        return {
            strategy
            for member in (cluster.members(slot.application) if cluster.is_colocated(slot) else ())
            for other in member.runs
            if abs(other.stopping_s - run.stopping_s) <= cluster.deadlines.message_s
            for strategy in conciliations(cluster, member, other)
            if strategy in (ConciliationStrategy.SENICIDE, ConciliationStrategy.INFANTICIDE)
        }

    def _other_stops(self, slot: Slot, run: Run) -> Iterator[Cause]:
        cluster = self._cluster
        at_s = run.stopping_s
        is_chosen = conciliations(cluster, slot, run) - {ConciliationStrategy.STOP}
        is_chosen = is_chosen or self._follows_kept_copies(slot, run)
        if is_chosen or any(self._gives_way(slot, run, o) for o in rivals(cluster, slot, run)):
            yield Cause(Kind.CONFLICT, at_s)
        if leaves_hung(cluster, slot, run) or self._arrives_late(slot, run):
            yield Cause(Kind.REPLACEMENT, at_s)
        for fault in cluster.timeline.faults(FaultKind.ORPHANED, run.host):
            if run.start_s <= fault.start_s <= at_s <= self._calm_after(fault.start_s):
                yield Cause(Kind.DRAIN, fault.start_s)  # programs move away from a dead supervisord
        # A start can time out only if a fault of its host hides it, and only until that has passed.
        message_s = cluster.deadlines.message_s
        ready_s = min(slot.ready_s(run), at_s) + message_s
        if cluster.timeline.has_fault(
            run.host, run.start_s + message_s, ready_s
        ) and not cluster.timeline.is_calm(at_s - message_s, at_s):
            yield Cause(Kind.START_TIMEOUT, at_s)
        if any(self._may_fail_start(other, run) for other in cluster.members(slot.application)):
            yield Cause(Kind.STARTING_FAILURE, at_s)

    def _arrives_late(self, slot: Slot, run: Run) -> bool:
        """Return whether a run has missed its readiness deadline after a drain or a `move`."""
        if slot.overdue_s(run) > run.stopping_s or self._is_known_to_run(slot, run, run.stopping_s):
            return False

        worked = [e for e in slot.runs if e.end_s <= run.start_s and slot.ready_s(e) < NEVER]
        return any(origin.host != run.host and self.is_moved(origin) for origin in worked[-1:])

    def _gives_way(self, slot: Slot, run: Run, other: Run) -> bool:
        """Return whether, without a strategy, a replaced copy or its replacement may stop."""
        cluster = self._cluster
        is_older = run.start_s < other.start_s
        replacement = other if is_older else run
        if cluster.configuration.conciliation is not None or replacement.origin is not Origin.AGENT:
            return False
        return is_older or (
            cluster.is_colocated(slot) and not self._is_known_to_run(slot, run, run.stopping_s)
        )

    def _may_fail_start(self, slot: Slot, stopped: Run) -> bool:
        """Return whether a slot may have stopped its application by failing to start."""
        if not stops_application(slot):
            return False
        at_s = stopped.stopping_s
        runs = [run for run in slot.runs if run.start_s <= at_s]
        if any(
            (slot.ready_s(run) == NEVER or slot.overdue_s(run) <= at_s)
            and stopped.start_s <= self._calm_after(min(run.end_s, slot.ready_s(run)))
            for run in runs
        ):
            return True
        # It may also have failed without a run, because it is disabled or fits nowhere.
        is_done = slot.rule.wait_exit and any(stopped.start_s <= run.end_s <= at_s for run in runs)
        return not (is_done or any(self._is_known_to_run(slot, run, at_s) for run in runs))

    def _is_known_to_run(self, slot: Slot, run: Run, at_s: float) -> bool:
        return self._cluster.reported_s(run, slot.ready_s(run)) <= at_s and (
            run.is_alive(at_s) or run.ending is Ending.STOPPED_BY_AGENT
        )


def _may_release(slot: Slot, scale: Command) -> bool:
    """Return whether a `scale` includes a slot that has been above the count."""
    known_s = slot.surplus.timeline.calm_after(scale.issued_s)
    was_surplus = any(write.issued_s <= known_s for write in slot.surplus.sets)
    return was_surplus and slot.program in scale.targets[: scale.count]


def stops_application(slot: Slot) -> bool:
    """Return whether a failed start of a slot stops its application."""
    rule = slot.rule
    return rule.required and rule.starting_failure_strategy is StartingFailureStrategy.STOP


def _for_slot(cause: Cause, slot: Slot) -> Cause:
    """Return one slot's share of an application's restart.

    A program with start sequence 0 is only restarted. It is neither started for the first time
    nor repeated.
    """
    after = cause.after if slot.rule.start_sequence > 0 else cause.after & _UNFINISHED
    return replace(cause, after=after)
