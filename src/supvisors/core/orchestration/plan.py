"""The parts of a plan: steps in order, and the jobs of the step under way.

Must not touch: how jobs are ordered and judged (`plan_executor.py`).
Invariants: ranks ascend in a start and descend in a stop; rank 0 and below is not started.
Tests: tests/core/orchestration/test_plan.py.

Source: semantics, section 7.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from dataclasses import dataclass, field, replace
from typing import Final, Literal

from supvisors.core.messages import CallResult, PlanStatus
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.model import ProcessInfo, StartingStrategy

#: Allowed beyond what a program's configuration says: calls, beats and records take their time.
MARGIN_S: Final = 5.0
#: How a job ends that ends well; else in words, or not yet.
DONE: Final = ""
#: What is said of a start that was taken; what is not spawned at once is tried again there.
_TAKEN: Final = frozenset({"", "ALREADY_STARTED", "SPAWN_ERROR"})
#: The end of the cause of what a plan stops after a failure.
GIVEN_UP: Final = ", since the start is given up"


@dataclass(frozen=True, slots=True)
class Step:
    """Starts or stops that go together; the next step begins when all of them are over.

    Attributes:
        names: namespecs.
        rank: of the rule by which they come together, None for none.
        where: for some of them, the only addresses that are meant.
    """

    verb: Literal["start", "stop"]
    names: tuple[str, ...]
    rank: int | None = None
    where: Mapping[str, tuple[Address, ...]] = field(default_factory=dict)

    def without(self, names: Set[str]) -> Step:
        """Return what is left of it without these namespecs."""
        return replace(self, names=tuple(name for name in self.names if name not in names))


@dataclass(slots=True, eq=False)
class Job:
    """One process that is started or stopped on one address.

    Attributes:
        placed: the address, None for a start that has none yet.
        since_ns: date of what the address said of it last before; only what is newer counts.
        deadline_s: when nothing more is waited for; infinite for who may take any time.
        seen_ns: date of what the address said of it last.
        ordered: its supervisord was asked, or it is under way by itself.
        answer: what its supervisord said, None before it did.
        moves: how often its address was lost, or did not obey, before it was done.
        avoided: an address that did not obey yet, which is chosen only when no other fits.
        refused_s: since when it does not obey, None when it does.
        again_s: not before then is it ordered again.
        is_given: it is meant for this address, and goes to no other.
        unable: what supervisords that cannot start it said.
        boot: identity of the supervisord that was asked.
        has_ended: it had ended before this master came to it.
        home: where the master before may have ordered it, None for nowhere.
        is_repeated: it is a stop that had no answer, and was ordered again.
        is_over: its plan has it no more.
    """

    process: Process
    verb: Literal["start", "stop"]
    placed: Address | None
    since_ns: int
    deadline_s: float
    seen_ns: int = 0
    ordered: bool = False
    answer: CallResult | None = None
    moves: int = 0
    avoided: Address | None = None
    refused_s: float | None = None
    again_s: float = 0.0
    is_given: bool = False
    unable: dict[Address, str] = field(default_factory=dict)
    boot: str | None = None
    has_ended: bool = False
    home: Address | None = None
    is_repeated: bool = False
    is_over: bool = False

    @property
    def address(self) -> Address:
        """The address of a job that is placed."""
        assert self.placed is not None, f"the start of {self.process.namespec} has no address yet"
        return self.placed

    @property
    def info(self) -> ProcessInfo | None:
        """The last info of its process on its address, None without one."""
        return self.process.infos.get(self.placed) if self.placed is not None else None

    @property
    def refusal(self) -> CallResult | None:
        """The answer by which a start was not taken, as far as is known; None without one."""
        return self.answer if self.answer is not None and self.answer.fault not in _TAKEN else None

    @property
    def due_s(self) -> float:
        """When it is looked at again whatever happens."""
        waits = self.verb == "start" and not self.ordered and self.again_s > 0
        return self.again_s if waits else self.deadline_s


class Jobs:
    """The jobs of a step that are not over, in the order of their beginnings."""

    def __init__(self) -> None:
        self._all: dict[Job, None] = {}
        #: by the address that a job is bound to; None for one that may move
        self._of: dict[Process, dict[Address | None, list[Job]]] = {}

    def __iter__(self) -> Iterator[Job]:
        return iter(self._all)

    def __len__(self) -> int:
        return len(self._all)

    def append(self, job: Job) -> None:
        """Take one more."""
        self._all[job] = None
        self._of.setdefault(job.process, {}).setdefault(_bound_to(job), []).append(job)

    def remove(self, *jobs: Job) -> None:
        """Let these be over."""
        for job in jobs:
            job.is_over = True
            del self._all[job]
            of_process, bound = self._of[job.process], _bound_to(job)
            of_process[bound].remove(job)
            if not of_process[bound]:
                del of_process[bound]
            if not of_process:
                del self._of[job.process]

    def has(self, process: Process) -> bool:
        """Tell whether a process has any."""
        return process in self._of

    def concerned(self, process: Process, address: Address) -> list[Job]:
        """Return those that a change of a process on an address concerns."""
        of_process = self._of.get(process, {})
        return [*of_process.get(None, ()), *of_process.get(address, ())]


def _bound_to(job: Job) -> Address | None:
    return job.placed if job.is_given or job.verb == "stop" else None


@dataclass(slots=True, eq=False)
class Plan:
    """One plan.

    Attributes:
        plan_id: unique.
        why: what it is made for; what it starts and stops has this as its cause.
        application: the one that it starts or stops as a whole, '' for single processes.
        strategy: how addresses are chosen, None for the rules' way.
        by_hand: single processes that an operator starts: `wait_exit` does not count.
        is_careful: any failure ends it, when what it has stopped is started again.
        is_automatic: nobody asked for it: what is started by itself later waits for its end.
        is_final: it is part of the end of everything, and of no other master's.
        homes: where a process should start again if it can, by namespec.
        placed: where single processes were ordered to start, until that is told; by namespec.
        subjects: namespecs for whose sake it was made, for `at_end`.
        at_end: called once, when it is over.
        backlog: the namespecs of `step` whose jobs are not begun yet.
        reserved: the namespecs that no other plan may concern.
        faults: what went wrong, in words.
        nowhere: namespecs for which no address fitted, or that are disabled.
        started: namespecs that it has started, in order.
        hosts: the addresses on which it had jobs, or by whose word it needed none.
        known: of one that another master began, what that knew of the loaders of its first step:
            dates in POSIX ns by namespec and address; None of all others.
        begun: the hybrid time of its begin, as stamps of intents have it; 0 when that is unknown.
        is_given_up: a failure ended the starts.
        is_cancelled: it was ended before its end.
        is_over: nothing of it is left to do.
        is_parked: it was taken over, and does not go on yet.
    """

    plan_id: str
    steps: deque[Step]
    why: str
    application: str = ""
    strategy: StartingStrategy | None = None
    by_hand: bool = False
    is_careful: bool = False
    is_automatic: bool = False
    is_final: bool = False
    homes: Mapping[str, str] = field(default_factory=dict)
    placed: dict[str, str] = field(default_factory=dict)
    subjects: tuple[str, ...] = ()
    at_end: Callable[[Plan], None] | None = None
    step: Step | None = None
    jobs: Jobs = field(default_factory=Jobs)
    backlog: dict[str, None] = field(default_factory=dict)
    reserved: set[str] = field(default_factory=set)
    faults: list[str] = field(default_factory=list)
    nowhere: list[str] = field(default_factory=list)
    started: list[str] = field(default_factory=list)
    hosts: set[Address] = field(default_factory=set)
    known: Mapping[tuple[str, str], int] | None = None
    begun: int = 0
    is_given_up: bool = False
    is_cancelled: bool = False
    is_over: bool = False
    is_parked: bool = False

    @property
    def is_requested(self) -> bool:
        """Whether an operator asked for it, and takes its end without a fault for a success."""
        return self.why.startswith("operator ")

    @property
    def names(self) -> set[str]:
        """Namespecs of all that it still concerns."""
        names = {name for step in self.steps for name in step.names}
        return names | self.backlog.keys() | {job.process.namespec for job in self.jobs}

    def cause_of(self, job: Job) -> str:
        """Return the cause with which a job of the step under way is ordered."""
        rank = self.step.rank if self.step is not None else None
        cause = self.why if rank is None else f"{self.why}, rank {rank}"
        if job.unable:
            cause += f", since it does not start on {[*job.unable.values()][-1]}"
        return cause + GIVEN_UP if self.is_given_up and job.verb == "stop" else cause

    def note_hosts(self, jobs: Iterable[Job]) -> None:
        """Remember where these jobs are placed now."""
        self.hosts.update(job.placed for job in jobs if job.placed is not None)

    def note_process(self, process: Process) -> None:
        """Remember the hosts by whose word a process may need no job."""
        self.hosts.update(process.alive)
        if process.newest is not None and process.newest_ns:
            self.hosts.add(process.newest)

    def leave_out(self, names: Set[str]) -> None:
        """Do nothing more with these; a step that had nothing else stays, and is empty."""
        self.jobs.remove(*[job for job in self.jobs if job.process.namespec in names])
        self.backlog = {name: None for name in self.backlog if name not in names}
        self.steps = deque(step.without(names) for step in self.steps)
        if self.step is not None:
            self.step = self.step.without(names)

    def end_after_batch(self, failed: Job) -> None:
        """A stop has failed: start what is stopped beside it again, and go no further."""
        start = self.steps[0] if self.steps and self.steps[0].verb == "start" else None
        self.steps.clear()
        if start is None:
            return
        name = failed.process.namespec
        others = tuple(each for each in start.where.get(name, ()) if each is not failed.address)
        names = tuple(each for each in start.names if each != name or others)
        if names:
            where = {**start.where, name: others} if others else start.where
            self.steps.append(replace(start, names=names, where=where))

    def status(self) -> PlanStatus:
        """Return how far it has come."""
        step = self.step
        waiting = [n for later in self.steps if later.verb == "start" for n in later.names]
        return PlanStatus(
            self.plan_id,
            step.verb if step is not None else "start",
            self.application,
            tuple(dict.fromkeys(waiting)),
            step.names if step is not None else (),
            self.why,
        )

    def end(self, fault: str) -> PlanStatus:
        """Return its last record."""
        verb = self.step.verb if self.step is not None else "start"
        text = "; ".join(self.faults)
        return PlanStatus(self.plan_id, verb, self.application, (), (), self.why, True, fault, text)


class Reservations(dict[str, Plan]):
    """By namespec, the only plan that may concern a process."""

    def reserve(self, plan: Plan) -> None:
        """Let no other plan concern the processes of this one, where none does yet."""
        free = {name for name in plan.names if name not in self}
        self.update(dict.fromkeys(free, plan))
        plan.reserved |= free

    def release(self, plan: Plan) -> None:
        """Let others concern the processes that this plan is done with."""
        done = plan.reserved - plan.names
        plan.reserved -= done
        for name in done:
            del self[name]


def start_steps(processes: Iterable[Process], unranked: Iterable[Process] = ()) -> list[Step]:
    """Return the steps that start processes by their ranks; rank 0 and below is left out.

    Args:
        unranked: those of them that start without a rank too, last of all.
    """
    ranked = ((p.rule.start_sequence, p.namespec) for p in processes)
    steps = _steps("start", (pair for pair in ranked if pair[0] > 0), descending=False)
    last = tuple(sorted(p.namespec for p in unranked if p.rule.start_sequence <= 0))
    return [*steps, Step("start", last)] if last else steps


def stop_steps(processes: Iterable[Process]) -> list[Step]:
    """Return the steps that stop processes by their stop ranks, the highest first."""
    return _steps("stop", ((p.rule.stop_rank, p.namespec) for p in processes), descending=True)


def _steps(
    verb: Literal["start", "stop"], ranked: Iterable[tuple[int, str]], *, descending: bool
) -> list[Step]:
    by_rank: dict[int, list[str]] = {}
    for rank, name in ranked:
        by_rank.setdefault(rank, []).append(name)
    ranks = sorted(by_rank, reverse=descending)
    return [Step(verb, tuple(sorted(by_rank[rank])), rank) for rank in ranks]
