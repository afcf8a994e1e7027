"""The automatic starts of the master, application after application.

Must not touch: what operators ask for (`requests.py`), failures and conflicts (`repair.py`); the
end of everything (`system_stop.py`).
Invariants: nothing is started by itself against an operator's wish, or twice in
the life of its hosts; a start that failed is not tried again by itself while this agent leads.
Tests: tests/core/orchestration/test_deployment.py, tests/sim/, tests/live/.

Source: semantics, sections 4 and 7.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from supvisors.core.cluster.intent_scope import is_held, is_last_word
from supvisors.core.cluster.intents import Intents
from supvisors.core.messages import Vote
from supvisors.core.orchestration.plan import Plan, start_steps
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.prerequisites import awaited
from supvisors.core.orchestration.restart_limit import TRIES_MAX
from supvisors.core.orchestration.rollout import ApplicationMembers, Rollout, start_waves
from supvisors.core.orchestration.update_recovery import UpdateRecovery
from supvisors.core.orchestration.vanished_runs import VanishedRuns
from supvisors.core.shared import Shared
from supvisors.core.state.process import Process
from supvisors.core.state.process_index import ProcessIndex
from supvisors.model import ApplicationRule

#: How long the others may take to vote for the master; their beats come every second.
FOLLOW_S: Final = 3.0


class Deployment:
    """The automatic starts.

    Args:
        leader: the mastership by which orders are given.
        new_id: returns the identity of a plan.

    Attributes:
        recovery: what an update or a reload has ended.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        executor: PlanExecutor,
        vanished_runs: VanishedRuns,
        leader: Callable[[], Vote | None],
        new_id: Callable[[], str],
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._intents = intents
        self._executor = executor
        self._vanished_runs = vanished_runs
        self._leader = leader
        self._new_id = new_id
        self._starts: Rollout | None = None
        self._early: list[Rollout] = []
        self._tried: set[str] = set()
        #: how often the start of each process was given up for another one
        self._put_off: dict[str, int] = {}
        self._left_alone: set[str] = set()
        self._given_up: dict[str, frozenset[str]] = {}
        self._is_heir = False
        self._heed_by_s: float | None = None
        self.recovery = UpdateRecovery(shared, self._begin_anew)
        self._idle = ProcessIndex(shared.processes, self._is_idle)

    @property
    def is_starting(self) -> bool:
        """Whether automatic starts are under way."""
        return self._starts is not None

    def reset(self) -> None:
        """Another master, or another term of ours, begins afresh."""
        self._starts = None
        self._early.clear()
        self._is_heir = False
        self._tried.clear()
        self._put_off.clear()
        self._left_alone.clear()
        self._given_up.clear()
        self._heed_by_s = None

    # --- starts ----------------------------------------------------------------------------

    def start(self, *, may_act: bool) -> bool:
        """Go on with the automatic starts; return whether none is left.

        What has come since the last time, with a host that was late, is started too.
        """
        if self._starts is not None and not may_act:  # no further rank begins
            return False
        if self._starts is None and self._executor.parked:
            if not may_act or not self._is_heeded():
                return False
            self._starts, self._is_heir = Rollout([self._taken_over()], self._go_on), True
        if self._is_heir and self._starts is not None and self._starts.go_on():
            self._starts, self._is_heir = None, False  # what was not begun yet follows at once
        if self._starts is None:
            due = self._due()
            if not due:
                return True
            if not may_act or not self._is_heeded():
                return False
            for _, processes in due.values():
                self._tried.update(process.namespec for process in processes)
            self._starts = Rollout(self._waves(due), self._begin)
        self._early += self._renew() if self.recovery.is_due else []
        self._early = [rollout for rollout in self._early if not rollout.go_on()]
        if not self._early and self._starts.go_on():
            self._starts = None
        return self._starts is None

    def _renew(self) -> list[Rollout]:
        """Return the starts of what an update has ended, when no lower rank is under way.

        They do not wait for the loaders of other applications; later ranks wait for them.
        """
        due = {
            group: (rule, processes)
            for group, (rule, processes) in self._due().items()
            if any(self.recovery.home(process.namespec) is not None for process in processes)
            and not self._is_behind_a_plan(group, processes)
        }
        rollouts = [self._starts, *self._early] if self._starts is not None else self._early
        plans = [plan for rollout in rollouts for plan in rollout.under_way if plan.application]
        ranks = [self._processes.rule_of(plan.application).start_sequence for plan in plans]
        rank = min((rule.start_sequence for rule, _ in due.values()), default=0)
        if not due or any(under_way < rank for under_way in ranks):
            return []
        first = {group: each for group, each in due.items() if each[0].start_sequence == rank}
        self._tried.update(p.namespec for _, processes in first.values() for p in processes)
        return [Rollout(self._waves(first), self._begin)]

    def _is_behind_a_plan(self, application: str, due: list[Process]) -> bool:
        """Tell whether a plan has still to do with an earlier rank of an application than these."""
        members = self._processes.members(application)
        planned = (m for m in members if self._executor.plan_for(m.namespec) is not None)
        first = min(process.rule.start_sequence for process in due)
        return any(0 < member.rule.start_sequence < first for member in planned)

    def _taken_over(self) -> list[Plan]:
        """Go on with what the master before has begun; return what later starts wait for."""
        automatic = []
        for plan in self._executor.parked:
            self._tried |= plan.names
            if plan.is_automatic:
                automatic.append(plan)
            else:
                self._executor.go_on(plan)
        return automatic

    def _go_on(self, plan: Plan) -> None:
        """Go on with an automatic start of the master before, as if it were ours."""
        if plan.is_over:  # an operator ended it meanwhile
            return
        plan.at_end = partial(self._ended, frozenset(plan.names))
        self._executor.go_on(plan)

    def leave_alone(self, names: Iterable[str]) -> None:
        """Do not start these by themselves: their failure was dealt with."""
        self._left_alone.update(names)

    def _begin_anew(self, names: Iterable[str]) -> None:
        """Their groups come anew: what became of these before does not matter any more."""
        self._tried.difference_update(names)
        for name in names:
            self._put_off.pop(name, None)
        self._left_alone.difference_update(names)

    def _due(self) -> ApplicationMembers:
        """Return the applications, and of each the processes, that are still to be started."""
        self._look_again()
        due: dict[str, tuple[ApplicationRule, list[Process]]] = {}
        idle = (process.namespec for process in self._idle)
        renewed = (*self.recovery.names, *self._vanished_runs.names)
        for process in self._processes.find_all({*idle, *renewed, *self._tried, *self._left_alone}):
            name = process.namespec
            is_renewed = self.recovery.home(name) is not None or self._vanished_runs.has(name)
            is_freed = self._is_freed(process)
            if process.present or is_freed:
                self._left_alone.discard(name)
            if process.present or not (is_renewed or is_freed or not _has_events(process)):
                self._tried.discard(name)
                continue
            if name in self._tried or name in self._left_alone:
                continue
            rule = self._processes.rule_of(process.group)
            is_due = is_renewed or (rule.start_sequence > 0 and self._is_wanted(process))
            if is_due and self._is_free(process):
                due.setdefault(process.group, (rule, []))[1].append(process)
        due = {name: (rule, self._ordered(name, found)) for name, (rule, found) in due.items()}
        may_begin = {name: each for name, each in due.items() if self._may_begin(each[1])}
        return self.recovery.complete(may_begin, self._is_free)

    def _is_idle(self, process: Process) -> bool:
        """Tell whether its rules may start a process that no update and no lost run makes due."""
        if process.present or process.rule.start_sequence <= 0:
            return False
        if self._processes.rule_of(process.group).start_sequence <= 0:
            return False
        intent = self._intents.get("process", process.namespec)
        is_enabled = intent is not None and intent.wanted == "auto"
        return is_enabled or not _has_events(process)

    def _ordered(self, application: str, due: list[Process]) -> list[Process]:
        """Leave out what follows a required process that is down and not due itself.

        What was interrupted had begun without it. It has its application tried `TRIES_MAX` times.
        """
        are_due = set(due)
        members = self._processes.members(application)
        others = [m for m in members if m.rule.required and not m.alive and m not in are_due]
        return [
            process
            for process in due
            if (
                self.recovery.home(process.namespec) is not None
                and self._put_off.get(process.namespec, 0) < TRIES_MAX
            )
            or not any(awaited(process, others, self._intents))
        ]

    def _is_freed(self, process: Process) -> bool:
        """Tell whether the last word on what is down is an operator's: that its rules decide."""
        intent = self._intents.get("process", process.namespec)
        if intent is None or intent.wanted != "auto" or process.present:
            return False
        if process.rule.wait_exit or process.decision or not _has_events(process):
            return False
        return is_last_word(intent, process, self._addresses)

    def _is_free(self, process: Process) -> bool:
        """Tell whether nothing speaks against its start: no wish, and no plan under way."""
        name = process.namespec
        if self._executor.plan_for(name) is not None:
            return False
        if self._intents.is_disabled(name):
            return process.rule.required  # what follows it waits until it is enabled
        return not is_held(process, self._intents)

    def _waves(self, due: ApplicationMembers) -> list[list[Plan]]:
        """Return the plans of the starts: by ranks, and what ran without one last."""
        waves = start_waves(due, self._new_id, "automatic start of")
        ranked = {name for wave in waves for plan in wave for name in plan.names}
        for group, (_, processes) in due.items():
            rest = [process for process in processes if process.namespec not in ranked]
            if rest:
                steps = deque(start_steps(rest, rest))
                waves.append([Plan(self._new_id(), steps, f"automatic start of {group}")])
        for plan in (plan for wave in waves for plan in wave):
            homes = {name: self.recovery.home(name) for name in plan.names}
            plan.homes = {n: a.name for n, a in homes.items() if a is not None}
        return waves

    def _may_begin(self, processes: Iterable[Process]) -> bool:
        """Tell whether anything of an application may start: not where all of it is disabled."""
        return any(not self._intents.is_disabled(process.namespec) for process in processes)

    def _is_heeded(self) -> bool:
        """Tell whether all vote for us, so that they show our plans; or do not in time."""
        if self._heed_by_s is None:
            self._heed_by_s = self._clock.now + FOLLOW_S
        beats = [address.beat for address in self._addresses.running_peers()]
        are_ours = all(beat is not None and beat.vote == self._leader() for beat in beats)
        return are_ours or self._clock.now >= self._heed_by_s

    def _look_again(self) -> None:
        """What found no address is due again when one fits, and so is what was given up for it.

        The same is so of what was disabled, once it is enabled.
        """
        for name, others in list(self._given_up.items()):
            process = self._processes.find(name)
            if self._intents.is_disabled(name):
                continue
            if process is None or self._executor.has_place(process):
                del self._given_up[name]
                self._tried -= others

    def _is_wanted(self, process: Process) -> bool:
        if not process.managed or process.rule.start_sequence <= 0:
            return False
        if self._vanished_runs.possible_host(process) is not None:
            return False
        # a loader that has done its work in the life of some agent is not run again
        has_started = self._intents.wanted(process.namespec) == "started"
        return not (has_started and process.rule.wait_exit)

    def _begin(self, plan: Plan) -> None:
        if any(self._executor.plan_for(name) is not None for name in plan.names):
            plan.is_over = True  # an operator was faster with some of it: the rest is due again
            self._tried -= plan.names
            return
        plan.at_end = partial(self._ended, frozenset(plan.names))
        self._executor.begin(plan)

    def _ended(self, names: frozenset[str], plan: Plan) -> None:
        for name in plan.nowhere:
            self._given_up[name] = names
        for name in filter(self._follows_a_failure, names):
            self._tried.discard(name)
            self._put_off[name] = self._put_off.get(name, 0) + 1

    def _follows_a_failure(self, name: str) -> bool:
        """Tell whether a process was given up for another one: it is due when that runs."""
        process = self._processes.find(name)
        if process is None or process.present:
            return False
        members = self._processes.members(process.group)
        return any(_has_events(other) for other in awaited(process, members, self._intents))


def _has_events(process: Process) -> bool:
    """Tell whether anything was heard of it in the life of its supervisords."""
    return any(info.event_ns for info in process.infos.values())
