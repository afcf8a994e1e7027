"""Dry runs: `reconcile()` is repeated on a snapshot, with hosts that execute every command.

Every start and stop succeeds, and all take equally long.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Final

from supvisors.core.control_loop.jobs import reconcile_with_jobs
from supvisors.core.control_loop.loop import ORDERED_SLOTS_MAX, class_of
from supvisors.core.explain import command_texts, texts
from supvisors.core.explain.predicted_requires import PredictedRequirements
from supvisors.core.explain.predicted_update import PlannedUpdate, UpdatedSlots
from supvisors.core.explain.unfitness import explain_unfit_hosts
from supvisors.core.protocol.records import CauseKind, Key
from supvisors.core.reconciler.model import (
    DOWN_FOR_NOW,
    FAILURES,
    IN_PROGRESS,
    OWN_FAILURES,
    UNSETTLED,
    Application,
    Cluster,
    Host,
    HostState,
    LostPermit,
    PermitWait,
    Reason,
    Result,
    Slot,
    SlotOutcome,
    State,
    Status,
    Unmet,
)
from supvisors.core.reconciler.move_order import MoveOrder
from supvisors.core.reconciler.moves import EVACUATIONS
from supvisors.core.reconciler.permits import depends_on_master
from supvisors.core.reconciler.placement import drawbacks_of
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.view import ClusterView
from supvisors.domain.immutable import replace
from supvisors.domain.model import FAILED_HEALTH, HealthState, namespec
from supvisors.domain.notice import with_details
from supvisors.domain.permits import Fencing, needed_of
from supvisors.domain.runs import ACTIVE_PHASES, Origin, Phase, ProgramReport, Run

#: Returns the input of `reconcile()` after a request, if one is given; see `Core.snapshot`.
SnapshotSource = Callable[[], tuple[Cluster, Sequence[Application]]]

#: The reasons that a change in another application can remove.
_OBSTACLES: Final = (Reason.NO_HOST_FITS, Reason.REQUIREMENT, Reason.OTHER_DISABLED)
#: The limits on pending runs only pace the starts, so a dry run never reaches them.
_UNTHROTTLED: Final = -(2**62)


@dataclass(frozen=True, slots=True)
class PlannedCommand:
    """A start or stop that a dry run predicts. Commands with the same `step` are sent together."""

    step: int
    action: str
    namespec: str
    address: str


@dataclass(frozen=True, slots=True)
class DryRunOutcome:
    """The result of a dry run.

    Attributes:
        commands: the starts and stops that the master would send, in order.
        down: the namespecs of the processes that run now, and would run nowhere.
        problems: messages about the actions that would fail.
        notes: why the rules would leave a process down, or delay its failover.
        risks: messages about the programs that would move to an outdated or unfit host.
    """

    commands: tuple[PlannedCommand, ...] = ()
    down: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    risks: tuple[str, ...] = ()


def predict(
    cluster: Cluster,
    applications: Sequence[Application],
    is_affected: Callable[[Status], bool],
    *,
    order: Mapping[str, tuple[int, ...]] | None = None,
    why_skipped: Callable[[Slot], str] = lambda _slot: "",
) -> DryRunOutcome:
    """Return what the master would do with this input; see `DesiredCommand.preview`."""
    simulation = _Simulation(cluster, applications, order)
    outcome = simulation.run(is_affected)
    left = filter(None, map(why_skipped, simulation.managed_slots()))
    return replace(outcome, problems=(*outcome.problems, *dict.fromkeys(left)))


def try_update(snapshot: SnapshotSource, update: PlannedUpdate) -> DryRunOutcome:
    """Return the starts that would follow a deployment's stops, and the programs left down."""
    cluster, applications = snapshot()
    builder = UpdatedSlots(cluster, applications, update)
    updated = [builder.application(each) for each in applications]
    simulation = _Simulation(cluster, updated)

    # A program that the update has stopped must not compete with its own next start for room.
    for old, new in zip(applications, updated, strict=True):
        for before, after in zip(old.slots, new.slots, strict=True):
            simulation.update_loadings(before, after)
    outcome = simulation.run(lambda _status: False)

    cluster = replace(cluster, hosts=simulation.hosts)
    problems = []
    for each in simulation.outcomes():
        slot = each.slot
        hosts = sorted(host for host in slot.reports if (slot.namespec, host) in update.stopped)
        is_left_down = each.status.state in DOWN_FOR_NOW and not slot.live_runs
        if hosts and is_left_down and slot.namespec in update.working and not slot.rule.schedule:
            problems.append(command_texts.would_stay_down(cluster, each, hosts[0]))
    return DryRunOutcome(outcome.commands, problems=tuple(problems))


def try_loss(view: ClusterView, snapshot: SnapshotSource, host: str) -> DryRunOutcome:
    """Return the predicted result of a power failure on a RUNNING host."""
    cluster, applications = snapshot()
    only_there = {
        namespec(status.application_name, status.process_name)
        for status in view.processes
        if status.addresses == (host,)
    }
    only_there -= {s.namespec for each in applications for s in each.slots if s.rule.wait_exit}
    if problem := _why_no_master(view, {host}):
        return DryRunOutcome(down=tuple(sorted(only_there)), problems=(problem,))

    def is_affected(status: Status) -> bool:
        is_lost = status.reason is Reason.HOST_LOST and status.subject == host
        # No program crashes or fails to start in a dry run, so those failures came before it.
        return is_lost or (status.cause.address == host and status.reason not in OWN_FAILURES)

    simulation = _Simulation(cluster, [_without(only_there, each) for each in applications])
    before = cluster.host(host)
    permit = LostPermit(PermitWait.STANDING) if cluster.fencing is Fencing.CONFIRMATION else None
    simulation.hosts[host] = Host(
        HostState.LOST, before.incarnation, node=before.node, permit=permit
    )
    fenced: dict[tuple[float, int], list[str]] = {}
    for slot in simulation.managed_slots():
        for run in slot.live_runs:
            if run.self_fence_s and run.address == host and not slot.replica:
                fenced.setdefault((run.fence_wait_s, run.self_fence_s), []).append(slot.namespec)
    delays = [
        f"{', '.join(names)}: a failover would take about {wait_s:.0f} s, until each old copy "
        f"has certainly stopped, because self_fence is {self_fence_s} s"
        for (wait_s, self_fence_s), names in fenced.items()
    ]
    outcome = simulation.run(is_affected)
    down = {*outcome.down, *(only_there - simulation.running())}
    return replace(outcome, down=tuple(sorted(down)), notes=(*outcome.notes, *delays))


def _without(lost: Collection[str], application: Application) -> Application:
    """Return an application whose entries of `requires` are unmet if they include a lost process.

    This matters for unmanaged processes, which the simulation does not follow.
    """
    if not any(slot.rule.requires for slot in application.slots):
        return application
    names = {*lost, *(name.partition(":")[0] for name in lost)}
    slots = []
    for slot in application.slots:
        entries = [entry for entry in entries_of(slot.namespec, slot.rule) if entry in names]
        slots.append(replace(slot, unmet=(*slot.unmet, *map(Unmet, entries))))
    return replace(application, slots=tuple(slots))


def fencing_warning(view: ClusterView, snapshot: SnapshotSource, off: Set[str]) -> str:
    """Return a warning if applications would fence themselves without these hosts, or ''."""
    running = view.running_hosts
    if not _why_no_master(view, off) or running <= off:
        return ""

    cluster, applications = snapshot()
    names = [
        each.record.name
        for each in applications
        if any(depends_on_master(cluster, run) for slot in each.slots for run in slot.live_runs)
    ]
    if not names:
        return ""
    return (
        f"without {' and '.join(sorted(running & off))}, too few hosts are left for a master, so "
        f"self-fencing would stop {', '.join(names)}. Hint: before you switch off another host, "
        f"run 'supvisors pause {' '.join(names)}'"
    )


def suspension_note(view: ClusterView, snapshot: SnapshotSource, lost: str) -> str:
    """Return a note if the remaining hosts would fence programs after a sudden loss, or ''.

    An orderly shutdown needs none, because it leaves those hosts a standing permit.
    """
    left = view.running_hosts - {lost}
    if len(left.intersection(view.voters)) >= needed_of(len(view.voters)):
        return ""

    cluster, applications = snapshot()
    names: dict[str, dict[str, None]] = {}
    for each in applications if cluster.has_permits else ():
        for slot in each.slots:
            if effect := _effect_without_permit(cluster, slot, left):
                names.setdefault(effect, {})[each.record.name] = None
    if not names:
        return ""

    effects = (f"{', '.join(each)} would be {effect}" for effect, each in names.items())
    return (
        f"if {lost} fails, too few directors are left, so {' and '.join(effects)} until one "
        "returns. An orderly shutdown interrupts nothing"
    )


def _effect_without_permit(cluster: Cluster, slot: Slot, hosts: Set[str]) -> str:
    """Return what these hosts would do to a program without the directors' permit, or ''."""
    runs = [run for run in slot.live_runs if run.address in hosts]
    if any(run.self_fence_s and not depends_on_master(cluster, run) for run in runs):
        return "stopped"

    can_move = any(set(slot.candidates) - {run.address} for run in runs)
    return "suspended" if can_move and slot.rule.suspends and not slot.desired.is_paused else ""


def _why_no_master(view: ClusterView, lost: Set[str]) -> str:
    left = view.running_hosts - lost
    voters = left.intersection(view.voters or left)
    if view.directors and not voters:
        return "no failover, because no director (a host that can become master) would be left"
    if len(voters) < view.quorum:
        return (
            f"no failover, because there would be no quorum: {view.quorum} hosts needed, "
            f"{len(voters)} left"
        )
    return ""


class _IdleSlots:
    """The idle slots of a large application, of which `reconcile()` gets only a sample."""

    def __init__(self) -> None:
        self._heaps: dict[Hashable, list[tuple[Key, SlotOutcome]]] = {}

    def add(self, outcome: SlotOutcome) -> bool:
        """Take a slot whose input has not changed, if it is idle; return whether it is."""
        status = outcome.status
        is_idle = status.state in (State.READY, State.OUTDATED, State.STOPPED)
        if not is_idle or status.reason in _OBSTACLES or status.deadline_s:
            return False
        heapq.heappush(self._heaps.setdefault(class_of(outcome), []), (outcome.slot.key, outcome))
        return True

    def reconcile(self, cluster: Cluster, application: Application) -> tuple[Application, Result]:
        """Return the input and the result of a call that includes all slots that may change."""
        samples: list[tuple[Key, SlotOutcome]] = []
        last = []
        for heap in filter(None, self._heaps.values()):
            # A rolling restart leaves the last of these alone. If it changes, all others may.
            count = min(len(heap), heap[0][1].status.cause.at_a_time + 2)
            samples += (heapq.heappop(heap) for _ in range(count))
            if heap:
                last.append(samples[-1][1])
        application = _with_slots(application, samples)
        result = reconcile_with_jobs(cluster, application)
        if result.record != application.record or any(o not in result.outcomes for o in last):
            application = self.restore(application)
            result = reconcile_with_jobs(cluster, application)
        return application, result

    def restore(self, application: Application) -> Application:
        """Move all idle slots back into the application."""
        heaps, self._heaps = self._heaps, {}
        return _with_slots(application, [each for heap in heaps.values() for each in heap])


def _with_slots(application: Application, more: Sequence[tuple[Key, SlotOutcome]]) -> Application:
    slots = (*application.slots, *(outcome.slot for _, outcome in more))
    return replace(application, slots=tuple(sorted(slots, key=lambda slot: slot.key)))


class _Simulation:
    """An in-memory model of a master and its hosts.

    Args:
        order: the sort key of each application, for a command that takes them in sequence.
    """

    def __init__(
        self,
        cluster: Cluster,
        applications: Sequence[Application],
        order: Mapping[str, tuple[int, ...]] | None = None,
    ) -> None:
        self._order = order or {}
        self.hosts = {
            name: replace(host, pending=_UNTHROTTLED) for name, host in cluster.hosts.items()
        }
        # Only a master has `inherited_s`, without which no permit would ever expire.
        self._cluster = replace(
            cluster, hosts=self.hosts, pending=_UNTHROTTLED, inherited_s=cluster.now_s
        )

        self._applications = {each.record.name: each for each in applications}
        self._outcomes: dict[str, Sequence[SlotOutcome]] = {}
        #: The applications in progress, and those of them that a drain is moving.
        self._busy: set[str] = set()
        self._moving: dict[str, None] = {}
        #: Those that are in progress for `start --all` or `stop --all`.
        self._in_sequence: set[str] = set()
        #: The applications that may still change, and those of them that only wait for a drain.
        self._unsettled: set[str] = set()
        self._queued: set[str] = set()
        self._was_running = self.running()
        #: The single-instance programs that have an outdated or unfit host, before any command.
        self._with_drawbacks = {
            slot.namespec: (each, slot)
            for each in applications
            for slot in each.slots
            if not slot.replica and drawbacks_of(each, slot)
        }

        self._requirements = PredictedRequirements(applications, reconcile_with_jobs)
        self._move_order = MoveOrder()

        # Both need all slots of the applications on either side of a `requires`.
        self._idle = {
            name: _IdleSlots()
            for name, each in self._applications.items()
            if len(each.slots) > ORDERED_SLOTS_MAX
            if not each.rule.is_colocated and not self._requirements.index.involves(name)
        }

    def managed_slots(self) -> Iterator[Slot]:
        for application in self._applications.values():
            if application.is_managed:
                yield from application.slots

    def outcomes(self) -> Iterator[SlotOutcome]:
        """Yield the last outcome of each slot, apart from the idle ones of large applications."""
        for outcomes in self._outcomes.values():
            yield from outcomes

    def running(self) -> set[str]:
        """Return the managed programs that run on some host, except init and scheduled jobs."""
        slots = (s for s in self.managed_slots() if not s.rule.wait_exit and not s.rule.schedule)
        return {slot.namespec for slot in slots if self._hosts_of(slot)}

    def run(self, is_affected: Callable[[Status], bool]) -> DryRunOutcome:
        """Simulate until nothing changes.

        Args:
            is_affected: returns whether the simulated event has caused a status.
        """
        commands = tuple(self._commands())
        for name, idle in self._idle.items():
            self._applications[name] = idle.restore(self._applications[name])

        problems = []
        notes = []
        for outcome in self.outcomes():
            status = outcome.status
            has_failed = status.state in FAILURES or status.reason in _OBSTACLES
            if is_affected(status) and (has_failed or status.state in IN_PROGRESS):
                text = f"{outcome.slot.namespec}: {texts.explain(self._cluster, outcome)}"
                text = with_details(text, texts.status_details(outcome))
                if status.reason is Reason.HOST_LOST:
                    notes.append(text)
                else:
                    problems.append(text if has_failed else f"cannot be predicted further: {text}")

        down = sorted(self._was_running - self.running())
        risks = tuple(dict.fromkeys(self._risks(commands)))
        return DryRunOutcome(
            commands, tuple(down), tuple(dict.fromkeys(problems)), tuple(notes), risks
        )

    def _risks(self, commands: Sequence[PlannedCommand]) -> Iterator[str]:
        """Yield a message for each start on a host that is only the last choice."""
        for command in commands:
            if command.action != "start" or command.namespec not in self._with_drawbacks:
                continue

            application, slot = self._with_drawbacks[command.namespec]
            host = command.address
            if unfitness := explain_unfit_hosts(application, slot).get(host):
                problem = unfitness.problem
                yield f"{slot.namespec} would probably fail to start on {host}, because {problem}"
            elif host in slot.outdated_hosts:
                yield f"{application.record.name} would start on {host}, which is outdated"

    def _commands(self) -> Iterator[PlannedCommand]:
        step = 1
        changed = set(self._applications)
        while changed or self._unsettled:
            # A drain can have hundreds of applications, which would each be evaluated in each step.
            due = changed | (self._unsettled - self._queued)
            due |= self._requirements.update(self._cluster, self._applications, due)

            busy = set(self._busy), set(self._moving)
            changed = set()
            commands = []
            for name in self._evaluation_order(due):
                before = self._applications[name]
                commands += self._reconcile(name, step)
                if self._applications[name] != before:
                    changed.add(name)
            yield from commands
            step += bool(commands)

            changed.update(self._plan_moves())
            is_stable = not changed and busy == (self._busy, set(self._moving))
            if is_stable:
                if not self._skip_to_deadline():
                    return
                changed = set(self._unsettled)

    def _evaluation_order(self, due: Set[str]) -> Iterator[str]:
        """Yield the applications of one step. A queued one may begin during that step."""

        def place(name: str) -> tuple[tuple[int, ...], str]:
            return self._order.get(name, ()), name

        def drain_place(name: str) -> tuple[int, str]:
            return self._applications[name].rule.start_sequence, name

        queued = sorted(self._queued, key=drain_place)
        yield from sorted(due - self._queued, key=place)
        for name in queued:
            if name in due or not self._awaited_move(name):
                yield name

    def _awaited_move(self, name: str) -> str:
        index = self._requirements.index
        return self._move_order.awaited(self._applications[name], self._moving, index)

    def _plan_moves(self) -> list[str]:
        """Give the applications their places in a drain; return those whose input has changed."""
        index = self._requirements.index
        names = self._move_order.plan(index)
        for name in names:
            self._applications[name] = self._move_order.complete(self._applications[name], index)
        return names

    def _skip_to_deadline(self) -> bool:
        statuses = (each.status for outcomes in self._outcomes.values() for each in outcomes)
        # A program that keeps failing would not start at its next attempt either.
        deadlines_s = (each.deadline_s for each in statuses if each.reason is not Reason.BACK_OFF)
        deadline_s = min(filter(None, deadlines_s), default=0.0)
        if deadline_s <= self._cluster.now_s:
            return False
        self._cluster = replace(self._cluster, now_s=deadline_s)
        return True

    def _reconcile(self, name: str, step: int) -> list[PlannedCommand]:
        """Call `reconcile()` for an application, and let the hosts execute its commands."""
        application = self._with_other_applications(name)
        if idle := self._idle.get(name):
            application, result = idle.reconcile(self._cluster, application)
        else:
            result = reconcile_with_jobs(self._cluster, application)
        self._record_progress(name, result.outcomes)

        # A slot that has not changed may join the idle ones, of which only samples are evaluated.
        slots = []
        for before, outcome in zip(application.slots, result.outcomes, strict=True):
            slot = self._execute(before, outcome)
            if idle and slot is before and not slot.rule.apart and idle.add(outcome):
                continue
            slots.append(slot)
        self._applications[name] = replace(
            self._applications[name], record=result.record, slots=tuple(slots)
        )

        return [
            PlannedCommand(step, command.action, outcome.slot.namespec, command.run.address)
            for outcome in result.outcomes
            for command in outcome.commands
            if command.action in ("start", "stop")
        ]

    def _with_other_applications(self, name: str) -> Application:
        """Return an application with the others that it has to wait for at this step."""
        application = self._applications[name]

        # The application that it waited for at the beginning of the dry run may have finished.
        earlier = application.earlier_application
        if earlier in self._outcomes and earlier not in self._busy:
            earlier = ""

        # `start --all` and `stop --all` follow the sequence of the applications.
        if self._order:
            ahead = (each for each in self._in_sequence if self._order[each] < self._order[name])
            earlier = min(ahead, default=earlier)

        moving = self._awaited_move(name)
        return replace(application, earlier_application=earlier, moving_application=moving)

    def _record_progress(self, name: str, outcomes: tuple[SlotOutcome, ...]) -> None:
        """Store the outcomes of an application, and whether others have to wait for it."""
        self._outcomes[name] = outcomes
        causes = {each.status.cause.kind for each in outcomes if each.status.state in IN_PROGRESS}

        if causes.isdisjoint(EVACUATIONS):
            self._moving.pop(name, None)
        else:
            self._moving[name] = None

        unsettled = [each.status for each in outcomes if _may_change(each.status)]
        is_queued = all(each.cause.kind in EVACUATIONS for each in unsettled)
        for names, is_member in (
            (self._busy, bool(causes)),
            (self._in_sequence, CauseKind.START_ALL in causes or CauseKind.STOP_ALL in causes),
            (self._unsettled, bool(unsettled)),
            (self._queued, bool(unsettled) and is_queued and not causes),
        ):
            if is_member:
                names.add(name)
            else:
                names.discard(name)

        rule = self._applications[name].rule
        self._move_order.record(name, rule, outcomes, self._requirements.index)

    def _execute(self, before: Slot, outcome: SlotOutcome) -> Slot:
        """Simulate the commands for one program or replica, and return it with the new reports.

        The loadings of its hosts are updated too.
        """
        slot = outcome.slot
        reports = dict(slot.reports)
        for command in outcome.commands:
            record = command.run
            report = reports.get(record.address, ProgramReport(slot.namespec))
            run = report.run
            if command.action == "start":
                run = Run(
                    record.incarnation,
                    record.run_id,
                    Origin.MASTER,
                    record.generation,
                    record.round,
                    failures=record.failures,
                )
            elif command.action == "stop" and run is not None and run.run_id == record.run_id:
                run = replace(run, phase=Phase.STOPPED_BY_COMMAND)
            highest_run_id = max(report.highest_run_id, record.run_id)
            reports[record.address] = ProgramReport(slot.namespec, highest_run_id, run)

        for host, report in reports.items():
            if (
                report.run is not None
                and (run := _after_success(slot, report.run)) is not report.run
            ):
                reports[host] = replace(report, run=run)

        if reports == slot.reports and slot.reserved_on == before.reserved_on:
            return slot

        slot = replace(slot, reports=reports)
        self.update_loadings(before, slot)
        return slot

    def update_loadings(self, before: Slot, after: Slot) -> None:
        """Move the loading of a program or replica to the hosts that it has after a change."""
        if after is before:
            return
        for sign, each in ((-1, before), (1, after)):
            for host in {*self._hosts_of(each), each.reserved_on} & self.hosts.keys():
                self.hosts[host] = self.hosts[host].with_runs(after.rule, sign)

    def _hosts_of(self, slot: Slot) -> set[str]:
        """Return the hosts on which a program or replica runs or is about to start."""
        hosts = set()
        for host, report in slot.reports.items():
            is_reporting = self._cluster.host(host).state is HostState.REPORTING
            if is_reporting and report.run is not None and report.run.is_alive:
                hosts.add(host)
        for run in slot.live_runs:
            state = self._cluster.host(run.address).state
            known = slot.reports.get(run.address)
            is_unreported = known is None or known.highest_run_id < run.run_id
            if state in (HostState.LATE, HostState.UNREACHABLE) or (
                state is HostState.REPORTING and run.phase is Phase.PENDING and is_unreported
            ):
                hosts.add(run.address)
        return hosts


def _may_change(status: Status) -> bool:
    """Return whether a program is still starting or stopping, or waits for room or `requires`."""
    return status.state in UNSETTLED or status.reason in _OBSTACLES


def _after_success(slot: Slot, run: Run) -> Run:
    """Return the state that a simulated process has after its start or stop has succeeded."""
    if run.phase not in ACTIVE_PHASES:
        return replace(run, is_alive=False) if run.is_alive else run
    if slot.rule.wait_exit or slot.rule.schedule:
        return replace(run, phase=Phase.COMPLETED, is_alive=False, has_started=True)
    if run.health is HealthState.WAITING or (run.awaits_readiness and not run.health):
        run = replace(run, health=HealthState.READY, health_reason="", awaits_readiness=False)
    if run.phase is Phase.RUNNING:
        return run
    is_late = run.health in FAILED_HEALTH
    return replace(run, phase=Phase.RUNNING, has_started=True, awaits_readiness=is_late)
