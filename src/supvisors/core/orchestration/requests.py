"""Checks a request of an operator against the plans under way, and makes a plan of it.

Must not touch: how a request reached the master (`core/operators/forwarding.py`), how a plan goes
on.
Invariants: a request is taken whole or refused with the reason; no plan overwrites another, but
for a stop, which ends the starts of what it stops; an operator's start clears the wishes that
forbid it, except `disabled`.
Tests: tests/core/orchestration/test_requests.py, tests/live/.

Source: semantics, sections 4 (commands), 7 and 8.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final

from supvisors.core import refusals
from supvisors.core.cluster.intent_scope import has_loaded, left_running, stopped
from supvisors.core.cluster.intents import Intents
from supvisors.core.messages import CallResult, Request
from supvisors.core.orchestration.copies import copies_of, homes_of
from supvisors.core.orchestration.placement import Placer
from supvisors.core.orchestration.plan import Plan, Step, start_steps, stop_steps
from supvisors.core.orchestration.plan_executor import PlanExecutor
from supvisors.core.orchestration.prerequisites import behind_disabled_loaders
from supvisors.core.orchestration.repair import Repair
from supvisors.core.orchestration.vanished_runs import VanishedRuns
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.model import ConciliationStrategy, StartingStrategy

#: What is done while two masters meet too: it starts nothing.
_ALWAYS: Final = frozenset({"stop_application", "restart", "shutdown"})
_NOT_ALL: Final = "some processes were not restarted"


class _RequestRejectedError(Exception):
    """A request that is not done: the fault among Supervisor's `Faults`, and why."""

    def __init__(self, fault: str, text: str) -> None:
        super().__init__(text)
        self.fault = fault


class Requests:
    """The requests that this agent takes while it leads."""

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        placer: Placer,
        executor: PlanExecutor,
        repair: Repair,
        vanished_runs: VanishedRuns,
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._intents = intents
        self._placer = placer
        self._executor = executor
        self._repair = repair
        self._vanished_runs = vanished_runs
        self._table: dict[str, Callable[[Request, str], Plan | None]] = {
            "start_application": self._start_application,
            "stop_application": self._stop_application,
            "restart_application": self._restart_application,
            "start_process": self._start_process,
            "restart_process": self._restart_process,
            "rolling_restart": self._rolling_restart,
            "drain": self._drain,
        }

    def take(self, request: Request, plan_id: str, *, may_act: bool) -> CallResult:
        """Make a plan of a request; return that it is taken, or why it is not.

        `restart` and `shutdown` are the affair of the core. What needs no plan has one that is
        over at once, so that whoever waits for it hears of it.

        Args:
            plan_id: of the plan, should there be one.
            may_act: no other master has been met that may stay in our place.
        """
        try:
            if not may_act and request.verb not in _ALWAYS:
                raise _RequestRejectedError(
                    "FAILED",
                    "two hosts are both acting as master and are deciding which one remains: try "
                    "again",
                )
            self._check_arguments(request)
            if request.verb == "conciliate":
                self._conciliate(request)
                plan = None
            else:
                plan = self._table[request.verb](request, plan_id)
        except _RequestRejectedError as refused:
            return CallResult(plan_id, refused.fault, str(refused))
        self._executor.begin(plan or Plan(plan_id, deque(), _cause(request)))
        return CallResult(plan_id)

    # --- applications ----------------------------------------------------------------------

    def _start_application(self, request: Request, plan_id: str) -> Plan:
        (application,) = request.names
        members = self._processes.members(application)
        due = self._without_done(members)
        steps = self._starts_of(application, due)
        if all(self._runs(self._find(name)) for step in steps for name in step.names):
            raise _RequestRejectedError("ALREADY_STARTED", f"{application} is already running")
        # these stay held: an automatic start would take an earlier run of the loader for enough
        blocked = behind_disabled_loaders(due, self._intents)
        self._clear([p for p in members if p not in blocked], _cause(request))
        return self._plan(request, plan_id, steps, application)

    def _stop_application(self, request: Request, plan_id: str) -> Plan:
        (application,) = request.names
        members = self._processes.members(application)
        self._check_stoppable(members)
        alive = [process for process in members if process.alive]
        names = [process.namespec for process in members]
        is_idle = not alive and all(self._executor.plan_for(name) is None for name in names)
        if is_idle and all(map(self._intents.is_held, names)):
            raise _RequestRejectedError("NOT_RUNNING", f"{application} is already stopped")
        for plan in self._plans_of(members):
            self._executor.withdraw(plan, set(names), f"ended by {_cause(request)}")
        held = [name for process in members for name in stopped(process, self._addresses)]
        self._intents.write("process", held, "stopped", _cause(request), self._clock.wall_ns)
        return self._plan(request, plan_id, stop_steps(alive), application)

    def _restart_application(self, request: Request, plan_id: str) -> Plan:
        (application,) = request.names
        members = self._processes.members(application)
        steps = self._starts_of(application, members, [p for p in members if p.alive])
        for name in [name for step in steps for name in step.names]:
            if self._intents.is_disabled(name) and not self._find(name).alive:
                text = f"{self._intents.why_no_start([name])}; nothing of {application} was stopped"
                raise _RequestRejectedError("FAILED", text)
        self._clear(members, _cause(request), is_restart=True)
        alive = [process for process in members if process.alive]
        stops = stop_steps(p for p in alive if not self._intents.is_disabled(p.namespec))
        where = homes_of(alive, self._placer, self._addresses)
        steps = [replace(step, where=where) for step in steps]
        plan = self._plan(request, plan_id, [*stops, *steps], application)
        left = left_running(alive, self._intents)
        plan.faults += _in_part(_NOT_ALL, left)
        return plan

    # --- processes -------------------------------------------------------------------------

    def _start_process(self, request: Request, plan_id: str) -> Plan:
        processes = [self._find(name) for name in request.names]
        self._check_free(processes)
        self._check_enabled(processes)
        if all(process.awake and process.rule.single for process in processes):
            raise _RequestRejectedError(
                "ALREADY_STARTED", f"{', '.join(request.names)} is already running"
            )
        self._check_places(processes, request)
        self._clear(processes, _cause(request))
        self._run_with(request)
        return self._plan(request, plan_id, [Step("start", request.names)])

    def _restart_process(self, request: Request, plan_id: str) -> Plan:
        processes, left = self._restartable(request)
        names = tuple(process.namespec for process in processes)
        self._clear(processes, _cause(request), is_restart=True)
        if request.argument:
            self._run_with(replace(request, names=names))
        stops = [Step("stop", names)] if any(p.alive for p in processes) else []
        where = homes_of(processes, self._placer, self._addresses)
        plan = self._plan(request, plan_id, [*stops, Step("start", names, where=where)])
        plan.faults += _in_part(_NOT_ALL, left)
        return plan

    def _rolling_restart(self, request: Request, plan_id: str) -> Plan:
        """A few at a time, each where it was, and no further after a failure."""
        enabled, left = self._restartable(request)
        processes = [process for process in enabled if process.alive]
        if not processes:
            raise _RequestRejectedError(
                "NOT_RUNNING", f"none of {', '.join(request.names)} is running"
            )
        copies = [(process, address) for process in processes for address in copies_of(process)]
        count = max(1, request.at_a_time)
        steps = []
        for first in range(0, len(copies), count):
            where: dict[str, tuple[Address, ...]] = {}
            for process, address in copies[first : first + count]:
                if address is not None:
                    where[process.namespec] = (*where.get(process.namespec, ()), address)
            some = tuple(dict.fromkeys(p.namespec for p, _ in copies[first : first + count]))
            steps += [Step("stop", some, where=where), Step("start", some, where=where)]
        homes = {p.namespec: p.alive[0].name for p in processes}
        self._intents.renew_starts(homes)
        plan = self._plan(request, plan_id, steps)
        plan.is_careful, plan.homes = True, homes
        plan.faults += _in_part(_NOT_ALL, left)
        return plan

    # --- addresses, conflicts --------------------------------------------------------------

    def _drain(self, request: Request, plan_id: str) -> Plan | None:
        """Nothing is placed there any more; what runs there by a rule is moved, one by one."""
        (name,) = request.names
        address = self._addresses.get(name)
        if address is None:
            raise _RequestRejectedError(
                "BAD_NAME", f"the master does not know a host named '{name}'"
            )
        there = [p for p in self._processes if p.managed and address in p.alive]
        self._check_free([*there, *self._executor.starting_on(address)])
        stays = left_running(there, self._intents)
        self._intents.write("address", [name], "drained", _cause(request), self._clock.wall_ns)
        steps = []
        for process in sorted(there, key=lambda p: (p.rule.start_sequence, p.namespec)):
            if self._intents.is_disabled(process.namespec):
                continue
            stop = Step("stop", (process.namespec,), where={process.namespec: (address,)})
            if not process.rule.single:
                stays.append(f"{process.namespec} stays on {name}: each host runs its own copy")
                continue
            placement = self._placer.place(None, process)
            if placement.address is None:
                stays.append(f"{process.namespec} stays on {name}: {placement.text}")
            else:
                steps += [stop, Step("start", (process.namespec,))]
        plan = self._plan(request, plan_id, steps)
        plan.faults += _in_part(f"{name} is drained, but some processes still run there", stays)
        return plan

    def _conciliate(self, request: Request) -> None:
        strategy = ConciliationStrategy(request.strategy)
        if not self._repair.has_conflicts:
            raise _RequestRejectedError("FAILED", refusals.NO_CONFLICT)
        if strategy is ConciliationStrategy.USER:
            raise _RequestRejectedError("INCORRECT_PARAMETERS", refusals.USER_STRATEGY)
        if not self._repair.conciliate(strategy):
            raise _RequestRejectedError("FAILED", "all conflicts are already being resolved")

    # --- checks ----------------------------------------------------------------------------

    def _find(self, name: str) -> Process:
        process = self._processes.find(name)
        if process is None:
            raise _RequestRejectedError(
                "BAD_NAME", f"the master does not know a process named '{name}'"
            )
        return process

    def _plans_of(self, processes: Iterable[Process]) -> Iterator[Plan]:
        found = [self._executor.plan_for(process.namespec) for process in processes]
        yield from dict.fromkeys(plan for plan in found if plan is not None)

    def _check_free(self, processes: list[Process]) -> None:
        for process in processes:
            if (host := self._vanished_runs.possible_host(process)) is not None:
                raise _RequestRejectedError(
                    "FAILED",
                    f"{process.namespec} may be running on {host.name}, which other hosts can "
                    "reach but the master cannot: try again, or check the network between the "
                    f"master and {host.name}",
                )
        for plan in self._plans_of(processes):
            raise _RequestRejectedError(
                "FAILED",
                f"a conflicting request is in progress ({plan.why}): wait for it to finish, or "
                "stop the processes to cancel it",
            )

    def _check_stoppable(self, processes: Iterable[Process]) -> None:
        for plan in self._plans_of(processes):
            if plan.step is not None and plan.step.verb == "stop" and not plan.status().waiting:
                raise _RequestRejectedError("FAILED", f"a stop is already in progress ({plan.why})")

    def _check_arguments(self, request: Request) -> None:
        for name in request.names if request.argument else ():
            refused = refusals.extra_arguments(name, self._intents.allowed(name))
            if refused:
                raise _RequestRejectedError("FAILED", refused)

    def _check_enabled(self, processes: Iterable[Process]) -> None:
        refused = self._intents.why_no_start(process.namespec for process in processes)
        if refused:
            raise _RequestRejectedError("FAILED", refused)

    def _restartable(self, request: Request) -> tuple[list[Process], list[str]]:
        """Return what is meant and not disabled, and a line for each other one that runs on."""
        processes = [self._find(name) for name in request.names]
        self._check_free(processes)
        enabled = [p for p in processes if not self._intents.is_disabled(p.namespec)]
        if not enabled:
            self._check_enabled(processes)
        return enabled, left_running(processes, self._intents)

    def _check_places(self, processes: Iterable[Process], request: Request) -> None:
        for process in processes:
            placement = self._placer.place(self._plan(request, "", []), process)
            is_held = bool(self._intents.held_copies(process.namespec))  # which this start ends
            if placement.address is None and not process.alive and not is_held:
                raise _RequestRejectedError("FAILED", f"{process.namespec}: {placement.text}")

    def _runs(self, process: Process) -> bool:
        """Tell whether a start would change nothing, be it of one copy."""
        if process.rule.single or not process.awake:
            return process.awake != []
        is_held = bool(self._intents.held_copies(process.namespec))
        return not is_held and self._placer.place(None, process).address is None

    def _without_done(self, members: list[Process]) -> list[Process]:
        """Leave out the loaders of an application that runs: they have done their work for it."""
        runs = any(p.awake and not p.rule.wait_exit and p.rule.start_sequence > 0 for p in members)
        return [p for p in members if not (runs and has_loaded(p, self._intents))]

    def _starts_of(
        self, application: str, members: list[Process], running: Iterable[Process] = ()
    ) -> list[Step]:
        """Return the steps that start an application, at least one.

        Args:
            running: what starts again, whether it has a rank or not.

        Raises:
            _RequestRejectedError: a plan has to do with it, or nothing of it may be started.
        """
        self._check_free(members)
        # one that is required and disabled stops what follows it
        steps = start_steps(
            (p for p in members if p.rule.required or not self._intents.is_disabled(p.namespec)),
            (p for p in running if not self._intents.is_disabled(p.namespec)),
        )
        if not steps:
            raise _RequestRejectedError(
                "FAILED",
                f"{application} has no process that can be started: each one is disabled or has "
                "no start_sequence above 0 in the rules; see 'supvisors rules show' and "
                "'supvisors why'",
            )
        return steps

    # --- what follows ----------------------------------------------------------------------

    def _clear(self, processes: list[Process], why: str, *, is_restart: bool = False) -> None:
        """An operator wants these to run: wishes and limits that forbid it are over.

        A restart of what runs leaves the copies alone that were stopped by themselves.
        """
        names = [process.namespec for process in processes]
        self._repair.forget(names)
        self._intents.renew_starts(names)
        held = [name for name in names if self._intents.wanted(name) == "stopped"]
        whole = [p.namespec for p in processes if not (is_restart and p.alive)]
        held += [copy for name in whole for copy in self._intents.held_copies(name)]
        self._intents.write("process", held, "auto", why, self._clock.wall_ns)

    def _run_with(self, request: Request) -> None:
        """Let every later start of these use the extra arguments of this request."""
        why = _cause(request)
        self._intents.run_with(request.names, request.argument, why, self._clock.wall_ns)

    def _plan(
        self, request: Request, plan_id: str, steps: Iterable[Step], application: str = ""
    ) -> Plan:
        starts = request.verb != "drain" and request.strategy
        return Plan(
            plan_id,
            deque(steps),
            _cause(request),
            application,
            StartingStrategy(request.strategy) if starts else None,
            by_hand=not application,
        )


def _cause(request: Request) -> str:
    return f"operator {request.by}: {request.verb} {', '.join(request.names)}".rstrip()


def _in_part(done: str, left: list[str]) -> list[str]:
    """Return what was left undone, after a word that the rest was done; nothing for nothing."""
    return [done, *left] if left else []
