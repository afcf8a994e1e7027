"""Plans under way: each step's jobs are ordered, watched and judged, then the next step begins.

Must not touch: why a plan is made; what becomes of a process that fails outside of a plan.
Invariants: a step begins when every job of the one before is over. Every job is over by its
deadline, but for a process that is waited for to exit and runs; a start that a newer wish of an
operator forbids is not done; nothing is started where it runs already.
Tests: tests/core/orchestration/test_plan_executor.py, tests/sim/, tests/live/.

Source: semantics, section 7.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Set
from typing import Final

from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.peer_rpc import FOREVER_S, MANY_CALLS, PeerCalls
from supvisors.core.messages import PlanStatus, Vote
from supvisors.core.orchestration.placement import Placement, Placer
from supvisors.core.orchestration.plan import DONE, Job, Plan, Reservations, Step, stop_steps
from supvisors.core.orchestration.plan_handover import PlanHandover
from supvisors.core.orchestration.plan_jobs import JobRunner
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.model import ProcessState, StartingFailureStrategy

#: While so many calls wait for their answers, no further process of a step is begun. One turn
#: stays short by that, and no flood of answers keeps beats waiting.
CALLS_MAX: Final = 2 * MANY_CALLS
#: Up to so many jobs and plans, all are judged at every turn.
FEW: Final = 64
#: Of more, each one adds this to the time until all are judged again. A job is still judged at once
#: when its process changes, or its order is refused.
SCAN_PAUSE_S: Final = 0.0002


class PlanExecutor:
    """The plans that this agent carries out.

    Args:
        leader: the mastership by which orders are given, None for an operator's.

    Attributes:
        ended_count: how many plans have come to their end.
        is_paced: `CALLS_MAX` and `FEW` hold; a dry run shows each step as a whole.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        statuses: PlanLog,
        calls: PeerCalls,
        placer: Placer,
        detector: FailureDetector,
        leader: Callable[[], Vote | None],
    ) -> None:
        self._clock, self._processes, self._outbox = shared.clock, shared.processes, shared.outbox
        self._intents = intents
        self._plans = statuses
        self._placer = placer
        self._handover = PlanHandover(shared)
        self._calls = calls
        self._jobs = JobRunner(shared, intents, calls, placer, detector, leader)
        #: the plans that have a backlog, in the order of their turns
        self._queued: dict[Plan, None] = {}
        self._scan_s: float | None = None
        self._active: dict[str, Plan] = {}
        self._of = Reservations()
        self._left: list[tuple[Plan, Job]] = []
        self.ended_count, self.is_paced = 0, True

    @property
    def due_s(self) -> float | None:
        """When `advance` is wanted, None for never."""
        if self._scan_s is not None:
            return self._scan_s
        jobs = (job for plan in self._active.values() for job in plan.jobs)
        due_s = min((job.due_s for job in jobs), default=FOREVER_S)
        return due_s if due_s < FOREVER_S else None

    def has_place(self, process: Process) -> bool:
        """Tell whether a process could start somewhere, with what is on its way already."""
        return self._placer.place(None, process, self._jobs.ordered()).address is not None

    def plan_for(self, namespec: str) -> Plan | None:
        """Return the plan under way that concerns a process, None without one."""
        return self._of.get(namespec)

    def starting_on(self, address: Address) -> list[Process]:
        """Return the processes whose starts are placed on an address, shown there or not yet."""
        jobs = (job for plan in self._active.values() for job in plan.jobs)
        return [job.process for job in jobs if job.verb == "start" and job.placed is address]

    def has_job(self, namespec: str) -> bool:
        """Tell whether a process is being started or stopped right now."""
        plan = self._of.get(namespec)
        if plan is None:
            return False
        if plan.is_parked:
            return namespec in plan.steps[0].names
        process = self._processes.find(namespec)
        return namespec in plan.backlog or (process is not None and plan.jobs.has(process))

    @property
    def parked(self) -> list[Plan]:
        """The plans that were taken over from the master before, and do not go on yet."""
        return [plan for plan in self._active.values() if plan.is_parked]

    def begin(self, plan: Plan) -> None:
        """Carry out a plan. None that is under way may concern the same processes."""
        for name in plan.names:
            assert name not in self._of, f"{name} is in {self._of[name].plan_id} already"
        self._of.reserve(plan)
        self._active[plan.plan_id], plan.begun = plan, self._intents.stamp_at(self._clock.wall_ns)
        self._outbox.note("plan begins", ("plan", plan.plan_id), ("why", plan.why))
        self._next_steps(plan)

    def take_over(self, statuses: Iterable[PlanStatus]) -> None:
        """Keep the plans of the master before from being overwritten, until they go on."""
        for status in statuses:
            plan = self._handover.plan_of(status)
            self._active[status.plan_id] = plan
            if not plan.names or any(name in self._of for name in plan.names):
                self.cancel(plan, "another plan concerns the same processes")
                continue
            self._of.reserve(plan)

    def go_on(self, plan: Plan) -> None:
        """Go on with a plan that was taken over, with the step that was under way."""
        plan.is_parked = False
        self._outbox.note("plan goes on", ("plan", plan.plan_id), ("why", plan.why))
        self._next_steps(plan)

    def cancel(self, plan: Plan, why: str) -> None:
        """End a plan where it stands; what it has ordered goes its way, but against a wish."""
        plan.is_cancelled = True
        self._leave(plan, plan.jobs)
        plan.faults.append(why)
        self._finish(plan)

    def withdraw(self, plan: Plan, names: Set[str], why: str) -> None:
        """End a plan for these processes alone: what else it has stopped still starts again."""
        if plan.names <= names:
            self.cancel(plan, why)
            return
        self._leave(plan, (job for job in plan.jobs if job.process.namespec in names))
        plan.faults += [f"{name}: {why}" for name in sorted(plan.names & names)]
        plan.leave_out(names)
        self._of.release(plan)
        if not plan.is_parked:
            self._plans.tell(self._handover.status_of(plan))
            self._judge(plan, [])

    def _leave(self, plan: Plan, jobs: Iterable[Job]) -> None:
        starts = (job for job in jobs if job.verb == "start" and job.ordered)
        self._left += [(plan, job) for job in starts if not job.process.present]

    def cancel_all(self, why: str) -> None:
        """End all plans where they stand."""
        for plan in list(self._active.values()):
            self.cancel(plan, why)

    def drop(self) -> None:
        """End all plans without a word: this agent leads no more."""
        for plan in self._active.values():
            plan.is_cancelled = plan.is_over = True
            plan.jobs.remove(*plan.jobs)
        self._scan_s = None
        self._queued.clear()
        self._left.clear()
        self._active.clear()
        self._of.clear()

    def changed(self, address: Address, process: Process) -> None:
        """An address said something new of a process."""
        self._call_off()
        plan = self._of.get(process.namespec)
        if plan is not None:
            self._judge(plan, plan.jobs.concerned(process, address))

    def advance(self) -> None:
        """Judge what time, an answer or the loss of an address has changed."""
        self._call_off()
        refused, self._jobs.refused = self._jobs.refused, []
        for plan, job in refused if self._scan_s is not None else ():
            self._judge(plan, [job])
        if self._scan_s is None or self._clock.now >= self._scan_s:
            for plan in list(self._active.values()):
                self._judge(plan, list(plan.jobs))
            count = sum(1 + len(plan.jobs) for plan in self._active.values())
            is_many = self.is_paced and count > FEW
            self._scan_s = self._clock.now + count * SCAN_PAUSE_S if is_many else None
        while self._queued and self._has_room:
            plan = next(iter(self._queued))
            self._queued[plan] = self._queued.pop(plan)  # the plans take turns
            self._next_steps(plan)

    def _call_off(self) -> None:
        """Stop what a plan had ordered that is over, when it starts against an operator's wish."""
        if self._left:
            held = [each for each in self._left if self._jobs.is_held(each[1])]
            self._left = [each for each in held if self._jobs.advance(*each) is None]

    # --- steps -----------------------------------------------------------------------------

    def _next_steps(self, plan: Plan) -> None:
        """Begin the next step, and the next, until there is something to wait for."""
        self._begin_backlog(plan)
        while not (plan.jobs or plan.backlog or plan.is_cancelled) and plan.steps:
            plan.step = plan.steps.popleft()
            # before the orders, so that peers hear of the plan before they hear what it does
            self._plans.tell(self._handover.status_of(plan))
            plan.backlog = dict.fromkeys(plan.step.names)
            self._queued[plan] = None
            self._begin_backlog(plan)
        if not (plan.jobs or plan.backlog or plan.is_cancelled):
            self._finish(plan)
        self._plans.tell_homes(plan)

    @property
    def _has_room(self) -> bool:
        return not self.is_paced or self._calls.load < CALLS_MAX

    def _begin_backlog(self, plan: Plan) -> None:
        """Begin the jobs of the step under way, as far as there is room for their calls."""
        if plan not in self._queued:
            return
        assert plan.step is not None, "only a step has a backlog"
        # an operator's plan or a repair always has one job, however many hosts hang
        while plan.backlog and (self._has_room or not (plan.is_automatic or plan.jobs)):
            name = next(iter(plan.backlog))
            del plan.backlog[name]
            if not plan.is_given_up or plan.step.verb == "stop":
                self._begin_job(plan, plan.step, name)
        if not plan.backlog:
            self._queued.pop(plan, None)
            plan.known = None
            self._of.release(plan)

    def _finish(self, plan: Plan) -> None:
        plan.note_hosts(plan.jobs)
        for member in self._processes.members(plan.application) if plan.application else ():
            plan.note_process(member)
        plan.jobs.remove(*plan.jobs)
        plan.backlog.clear()
        plan.steps.clear()
        self._queued.pop(plan, None)
        self._of.release(plan)
        self._active.pop(plan.plan_id, None)
        plan.is_over = True
        self.ended_count += 1
        fault = "ABNORMAL_TERMINATION" if plan.faults else ""
        self._outbox.note(
            "plan is over", ("plan", plan.plan_id), ("faults", "; ".join(plan.faults) or None)
        )
        self._plans.tell(plan.end(fault), plan.hosts)
        if plan.at_end is not None:
            plan.at_end(plan)

    def _begin_job(self, plan: Plan, step: Step, name: str) -> None:
        process = self._processes.find(name)
        if process is None:
            if step.verb == "start":
                plan.faults.append(f"{name} is no longer configured on any host")
            return
        plan.note_process(process)
        only = step.where.get(name)
        if step.verb == "stop":
            meant = set(process.alive if only is None else only)
            for address in list(process.alive):
                if address in meant:
                    self._jobs.stops.order(plan, process, address)
        elif self._intents.is_held(name):
            self._outbox.note(
                "process not started because an operator stopped or disabled it", ("process", name)
            )
            disabled = self._intents.why_no_start([name])
            if disabled and not process.alive and plan.application:
                plan.faults.append(disabled)
                plan.nowhere.append(name)
                self._heed_failure(plan, process)
            elif plan.is_requested and not process.alive:
                plan.faults.append(disabled or f"{name}: an operator stopped it")
        else:
            self._begin_start(plan, process, only)

    def _begin_start(self, plan: Plan, process: Process, only: tuple[Address, ...] | None) -> None:
        """Order a start, or watch what the master before has begun of it."""
        is_one = process.rule.single and (process.managed or only is None)
        begun = []
        if plan.known is not None:
            begun = self._jobs.begun(plan, process, is_given=not is_one)
            if is_one and not begun and self._plans.has_loaded(plan.plan_id, process.namespec):
                self._note_start(plan, process)
                return
        jobs = begun or ([self._jobs.start_one(plan, process)] if is_one else [])
        for job in jobs:
            plan.jobs.append(job)
        self._judge(plan, jobs, advances=False)
        if is_one:
            return
        if begun:
            there = {job.address for job in begun}
            only = tuple(address for address in only or process.infos if address not in there)
        placement = self._jobs.start_each(plan, process, only)
        is_held = bool(self._intents.held_copies(process.namespec))
        if placement.address is None and not (process.alive or begun or is_held):
            self._no_place(plan, process, placement)

    # --- jobs ------------------------------------------------------------------------------

    def _judge(self, plan: Plan, jobs: list[Job], *, advances: bool = True) -> None:
        """Take note of jobs that are over; go on with the plan when that was all."""
        for job in jobs:
            if job.is_over:
                continue  # what came of another one ended the plan
            plan.note_hosts([job])
            end = self._jobs.advance(plan, job)
            if end is None:
                continue
            plan.jobs.remove(job)
            if end != DONE:
                self._fail(plan, job, end)
            elif job.verb == "start":
                self._note_start(plan, job.process)
        if advances and plan.placed:
            self._plans.tell_homes(plan)
        is_idle = not (plan.jobs or plan.is_parked)
        if advances and is_idle and plan.plan_id in self._active:
            self._next_steps(plan)

    # --- outcomes --------------------------------------------------------------------------

    def _note_start(self, plan: Plan, process: Process) -> None:
        name = process.namespec
        plan.started.append(name)
        before = self._intents.get("process", name)
        if (
            not process.rule.single
            and before
            and (before.wanted, before.why) == ("started", plan.why)
        ):
            return  # one register stands for all copies
        if process.managed and not self._intents.is_held(name):  # its date counts too
            wall_ns, begun = self._clock.wall_ns, plan.begun
            self._intents.write("process", [name], "started", plan.why, wall_ns, begun=begun)

    def _fail(self, plan: Plan, job: Job, why: str) -> None:
        process = job.process
        self._outbox.note("failed", ("plan", plan.plan_id), ("why", why), level="warn")
        plan.faults.append(why)
        held = self._jobs.is_held(job)
        if job.verb == "stop":
            if plan.is_careful:
                plan.end_after_batch(job)
            return
        info = job.info
        is_told = info is not None and info.state is ProcessState.EXITED
        if not process.alive and not held and not is_told:
            self._plans.decide(process, why)
        if not held or process.rule.wait_exit:  # what a loader was to do is not done
            self._heed_failure(plan, process)

    def _no_place(self, plan: Plan, process: Process, placement: Placement) -> None:
        plan.nowhere.append(process.namespec)
        plan.faults.append(f"{process.namespec}: {placement.text}")
        self._plans.decide(process, placement.text)
        self._heed_failure(plan, process)

    def _heed_failure(self, plan: Plan, process: Process) -> None:
        """Apply the starting failure strategy of a process (semantics, section 7)."""
        if plan.is_careful:
            plan.steps.clear()
            return
        if not process.rule.required or not plan.application:
            return
        strategy = process.rule.starting_failure_strategy
        if strategy is StartingFailureStrategy.CONTINUE:
            return
        self._outbox.note(
            "start given up",
            ("application", plan.application),
            ("because", process.namespec),
            ("strategy", strategy.value),
            level="warn",
        )
        plan.steps.clear()
        plan.is_given_up = True
        if plan.step is not None and plan.step.verb == "start":
            plan.backlog.clear()
        if strategy is StartingFailureStrategy.STOP:
            members = self._processes.members(plan.application)
            # what was ordered and is not shown yet is stopped when it is
            plan.jobs.remove(*[j for j in plan.jobs if not j.ordered or j.process.alive])
            coming = {job.process for job in plan.jobs}
            plan.steps.extend(stop_steps(p for p in members if p.alive or p in coming))
            self._of.reserve(plan)
