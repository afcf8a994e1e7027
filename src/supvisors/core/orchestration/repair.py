"""Repairs processes that failed while they ran, and resolves conflicts.

Must not touch: how plans are carried out (`plan_executor.py`); processes that a plan concerns.
Invariants: only a process of a managed application is repaired, never one that an operator
wants stopped; every agent knows the failures, and only the master acts on them; what was lost with
its host did not fail by itself, and its restart counts towards no limit.
Tests: tests/core/orchestration/test_repair.py, tests/sim/, tests/live/.

Source: semantics, sections 7 (running failures) and 8 (conciliation).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.intent_scope import left_running
from supvisors.core.cluster.intents import Intents
from supvisors.core.orchestration.plan import Plan, Step, start_steps, stop_steps
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.orchestration.prerequisites import loaders_of
from supvisors.core.orchestration.restart_limit import TRIES_MAX, WINDOW_S, RestartLimiter
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.history import has_failed
from supvisors.core.state.process import Process
from supvisors.model import ConciliationStrategy, ProcessInfo, ProcessState, RunningFailureStrategy

#: The strongest of the strategies of what failed together is applied.
_STRENGTH: Final = (
    RunningFailureStrategy.CONTINUE,
    RunningFailureStrategy.RESTART_PROCESS,
    RunningFailureStrategy.RESTART_APPLICATION,
    RunningFailureStrategy.STOP_APPLICATION,
)


class _Failure(NamedTuple):
    """A failure that was not handled yet.

    Attributes:
        where: the addresses, when there are several copies.
        why: in words.
        is_own: the process failed, and not its host.
    """

    where: frozenset[Address]
    why: str
    is_own: bool = True


class Repair:
    """Failures and conflicts, as this agent knows them.

    Args:
        new_id: returns the identity of a plan.
        leave_alone: is told of those that no automatic start concerns any more; what was lost
            with its host starts at its return (`host_return.py`).

    Attributes:
        due_s: when `advance` is wanted, None for never.
        failure_count: how many failures of processes were heard.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        plans: PlanLog,
        executor: PlanExecutor,
        detector: FailureDetector,
        new_id: Callable[[], str],
        leave_alone: Callable[[Iterable[str]], None],
    ) -> None:
        self._clock = shared.clock
        self._processes = shared.processes
        self._intents = intents
        self._plans = plans
        self._executor = executor
        self._detector = detector
        self._publisher = shared.publisher
        self._new_id = new_id
        self._leave_alone = leave_alone
        self._failures: dict[str, _Failure] = {}
        #: those for which a restart is under way, and has started nothing yet
        self._handled: dict[str, _Failure] = {}
        self._nowhere: dict[str, str] = {}
        self._limiter = RestartLimiter()
        self.due_s: float | None = None
        self.failure_count = 0

    # --- as anybody ------------------------------------------------------------------------

    def changed(self, process: Process, address: Address, info: ProcessInfo) -> None:
        """Take note of a change: perhaps a failure, perhaps the end of one."""
        name = process.namespec
        if process.managed and has_failed(process, address, info) and not self._is_planned(name):
            if not process.alive or not process.rule.single:
                before = self._failures.get(name)
                failed = (before.where if before is not None else frozenset()) | {address}
                reason = process.history[-1].why if process.history else info.state.name
                self._failures[name] = _Failure(failed, f"{name} failed: {reason}")
                self.failure_count += 1
        elif process.present:
            self._handled.pop(name, None)
            self._nowhere.pop(name, None)
            failure = self._failures.pop(name, None)
            if failure is None or process.rule.single:
                return
            if others := failure.where - {address}:  # copies on other addresses
                self._failures[name] = failure._replace(where=others)

    def lost(self, address: Address, process: Process) -> None:
        """Take note that a process was lost with its host."""
        if not process.managed or process.alive or self._is_planned(process.namespec):
            return
        status = process.status
        if status is not None and status.state is ProcessState.FATAL and process.rule.single:
            why = f"{process.namespec} was lost with {address.name}"
            self._failures[process.namespec] = _Failure(frozenset(), why, is_own=False)

    def outlived(self, address: Address, process: Process) -> None:
        """Take note that a process, which runs, is to be treated as lost with its supervisord."""
        why = f"{process.namespec} outlived the supervisord of {address.name}"
        self._failures[process.namespec] = _Failure(frozenset(), why, is_own=False)

    def _is_planned(self, name: str) -> bool:
        """Tell whether a plan has to see to it what becomes of a process now."""
        if self._executor.plan_for(name) is None:
            # whether its start is over for another agent is not known; else it ran, and counts
            process = self._processes.find(name)
            return process is not None and process.rule.wait_exit and self._plans.covers(name)
        return self._executor.has_job(name)

    def forget(self, names: list[str]) -> None:
        """An operator looks after these: their tries begin anew."""
        for name in names:
            self._failures.pop(name, None)
            self._nowhere.pop(name, None)
            self._limiter.reset(name)

    # --- as the master ---------------------------------------------------------------------

    def reset(self) -> None:
        """Our term is over: what it has not repaired has failed still, for the next one."""
        self._failures, self._handled = self._handled | self._failures, {}

    def advance(self, strategy: ConciliationStrategy) -> None:
        """Do what the rules say about all that has failed, or runs too often.

        Args:
            strategy: the option `conciliation_strategy`.
        """
        self.due_s = None
        if self._failures or self._nowhere:
            self._repair()
        if strategy is not ConciliationStrategy.USER:
            self.conciliate(strategy)

    def _repair(self) -> None:
        by_application: dict[str, list[Process]] = {}
        for name in sorted(self._failures):
            process = self._processes.find(name)
            if process is None or self._intents.is_held(name):
                del self._failures[name]
            elif (
                self._executor.plan_for(name) is None
                and self._detector.awaited_for(process) is None
            ):
                by_application.setdefault(process.group, []).append(process)
        for application, failed in by_application.items():
            self._apply_strategy(application, failed)
        for name, why in sorted(self._nowhere.items()):
            self._look_again(name, why)

    def _apply_strategy(self, application: str, failed: list[Process]) -> None:
        strategies = [p.rule.running_failure_strategy for p in failed]
        strategy = max(strategies, key=_STRENGTH.index)
        why = self._failures[failed[strategies.index(strategy)].namespec].why
        match strategy:
            case RunningFailureStrategy.CONTINUE:
                self._give_up(failed)
            case RunningFailureStrategy.RESTART_PROCESS:
                self._restart_processes(failed)
            case _ if self._has_plan(application):
                pass  # the plan under way comes first
            case RunningFailureStrategy.STOP_APPLICATION:
                self._stop_application(application, failed, why)
            case RunningFailureStrategy.RESTART_APPLICATION:
                self._restart_application(application, failed, why)

    def _has_plan(self, application: str) -> bool:
        members = self._processes.members(application)
        return any(self._executor.plan_for(member.namespec) is not None for member in members)

    def _give_up(self, failed: list[Process]) -> None:
        self._clear(failed)
        self._leave_alone(process.namespec for process in failed)

    def _restart_processes(self, failed: list[Process]) -> None:
        for process in failed:
            if process.rule.running_failure_strategy is RunningFailureStrategy.RESTART_PROCESS:
                self._restart(process)
            else:
                self._give_up([process])

    def _stop_application(self, application: str, failed: list[Process], why: str) -> None:
        members = self._processes.members(application)
        self._clear(failed)
        self._leave_alone(member.namespec for member in members)
        stops = stop_steps(member for member in members if member.alive)
        self._begin(deque(stops), f"STOP_APPLICATION: {why}", application)

    def _restart_application(self, application: str, failed: list[Process], why: str) -> None:
        if not self._take_try(application, failed):
            return
        self._clear(failed)
        members = self._processes.members(application)
        free = [m for m in members if not self._intents.is_disabled(m.namespec)]
        stops = stop_steps(member for member in free if member.alive)
        ran = [member for member in free if member.alive or member in failed]
        steps = deque([*stops, *start_steps(free, ran)])
        left = left_running(members, self._intents)
        self._begin(steps, f"RESTART_APPLICATION: {why}", application, left=left)

    def _restart(self, process: Process) -> None:
        name = process.namespec
        if self._awaits_loader(process) or not self._take_try(name, [process]):
            return
        self._handled[name] = where, why, _ = self._failures.pop(name)
        only = {name: tuple(sorted(where))} if where and not process.rule.single else {}
        steps = deque([Step("start", (name,), where=only)])
        if process.present and process.rule.single:  # it outlived its supervisord: end it first
            steps.appendleft(Step("stop", (name,)))
        self._begin(steps, f"RESTART_PROCESS: {why}", "", (name,))

    def _awaits_loader(self, process: Process) -> bool:
        """Tell whether a plan is about to run, or runs, a loader that the process needs."""
        loaders = loaders_of(process, self._processes.members(process.group))
        return any(self._executor.plan_for(each.namespec) is not None for each in loaders)

    def _take_try(self, name: str, failed: list[Process]) -> bool:
        """Count a restart if it is due, and return whether it is; give up at the limit."""
        if self._is_own(failed) and self._limiter.is_spent(name, self._clock.now):
            why = f"{name} was restarted {TRIES_MAX} times within {WINDOW_S:.0f} s: given up"
            for process in failed:
                if not process.alive:
                    self._plans.decide(process, why)
            self._give_up(failed)
            return False
        due_s = self._limiter.due_s(name, self._clock.now)
        if due_s > self._clock.now:
            self.due_s = due_s if self.due_s is None else min(self.due_s, due_s)
            return False
        if self._is_own(failed):
            self._limiter.spend(name, self._clock.now)
        return True

    def _is_own(self, failed: list[Process]) -> bool:
        """Tell whether any of these failed by itself."""
        return any(self._failures[process.namespec].is_own for process in failed)

    def _begin(
        self,
        steps: deque[Step],
        why: str,
        application: str,
        subjects: tuple[str, ...] = (),
        left: Iterable[str] = (),
    ) -> None:
        if not steps:
            return
        plan = Plan(self._new_id(), steps, why, application, subjects=subjects, at_end=self._ended)
        plan.faults += left
        self._executor.begin(plan)

    def _ended(self, plan: Plan) -> None:
        """A restart that found no address waits for one; one that failed is tried again."""
        for name in plan.subjects:
            self._handled.pop(name, None)
        if plan.is_cancelled or plan.application:
            return
        for name in plan.nowhere:
            self._nowhere[name] = plan.why
        for name in plan.subjects:
            if name not in plan.nowhere and name not in plan.started:
                self._failures[name] = _Failure(frozenset(), plan.why.partition(": ")[2])

    def _look_again(self, name: str, why: str) -> None:
        process = self._processes.find(name)
        if process is None or process.alive or self._intents.is_held(name):
            del self._nowhere[name]
        elif self._detector.awaited_for(process) is not None or self._awaits_loader(process):
            return  # its lost host tells of itself again, or its loader is not done
        elif self._executor.plan_for(name) is None and self._executor.has_place(process):
            del self._nowhere[name]
            self._begin(deque([Step("start", (name,))]), why, "", (name,))

    def _clear(self, failed: list[Process]) -> None:
        for process in failed:
            self._failures.pop(process.namespec, None)

    # --- conflicts -------------------------------------------------------------------------

    @property
    def has_conflicts(self) -> bool:
        """Whether a process runs more often than its rule wants."""
        return bool(self._processes.conflicts)

    def conciliate(self, strategy: ConciliationStrategy) -> int:
        """Resolve every conflict that no plan has to do with; return how many those are."""
        free = [p for p in self._processes.conflicts if self._executor.plan_for(p.namespec) is None]
        for process in sorted(free, key=lambda p: p.namespec):
            self._resolve(process, strategy)
        return len(free)

    def _resolve(self, process: Process, strategy: ConciliationStrategy) -> None:
        name = process.namespec
        awake = process.awake
        ages = sorted(awake, key=lambda a: (self._began_ms(process, a), a))
        starts = (ConciliationStrategy.RESTART, ConciliationStrategy.RUNNING_FAILURE)
        if strategy in starts and self._intents.is_disabled(name):
            strategy = ConciliationStrategy.INFANTICIDE  # nobody may start it: one has to stay
        if strategy is ConciliationStrategy.SENICIDE:
            stopped = ages[:-1]
        elif strategy is ConciliationStrategy.INFANTICIDE:
            stopped = ages[1:]
        else:
            stopped = awake
        where = ", ".join(a.name for a in awake)
        why = f"{strategy.value}: {name} runs on {where}"
        steps = deque([Step("stop", (name,), where={name: tuple(stopped)})])
        plan = Plan(self._new_id(), steps, why, subjects=(name,))
        if strategy is ConciliationStrategy.RESTART:
            steps.append(Step("start", (name,)))
            plan.subjects = ()  # it is passed on: the next master would find no conflict
        elif strategy is ConciliationStrategy.RUNNING_FAILURE:
            plan.at_end = self._fail_after_stop
        self._executor.begin(plan)

    def _fail_after_stop(self, plan: Plan) -> None:
        if not plan.is_cancelled:
            for name in plan.subjects:
                self._failures[name] = _Failure(frozenset(), plan.why)

    def _began_ms(self, process: Process, address: Address) -> int:
        """Return when a copy began, on a clock that all copies share.

        Each host's own clock says how long it runs; the last beat says how that clock stands.
        """
        return address.here_ms(process.infos[address].event_ns)
