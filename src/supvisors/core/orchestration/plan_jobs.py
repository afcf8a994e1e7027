"""One job of a plan: ordered, watched, judged.

Must not touch: what a plan makes of a job's end (`plan_executor.py`).
Invariants: a job is over by its deadline, but for a process that is waited for to exit and runs;
nothing is started where it runs already, or may run, or against an operator's wish; a start whose
host is lost is placed anew.
Tests: tests/core/orchestration/test_plan_executor.py, tests/sim/.

Source: semantics, section 7.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from typing import Final

from supvisors.core.cluster.failure_detector import FailureDetector
from supvisors.core.cluster.intents import Intents
from supvisors.core.cluster.peer_rpc import AGAIN_S, FOREVER_S, TIMEOUT_S, PeerCalls, ignore_result
from supvisors.core.messages import CallResult, Vote
from supvisors.core.orchestration.placement import Placement, Placer
from supvisors.core.orchestration.plan import DONE, MARGIN_S, Job, Plan
from supvisors.core.orchestration.plan_handover import PlanHandover
from supvisors.core.orchestration.stop_jobs import StopJobs, is_stale
from supvisors.core.shared import Shared
from supvisors.core.state import history
from supvisors.core.state.address import Address
from supvisors.core.state.history import has_ended_with_supervisord
from supvisors.core.state.process import Process, date_ns
from supvisors.model import PRESENT_STATES, USUAL_TIMING, AddressState, ProcessInfo, ProcessState

#: How long an address may take to obey a new master, until another one is chosen; and how long
#: after a call's deadline its supervisord may still begin what the agent took in the last moment.
OBEY_S: Final = float(TIMEOUT_S)
#: How long a host is waited for at which the master before may have ordered a start.
HOME_S: Final = 60.0
#: Faults of a supervisord that has started nothing, nor will: another one may be able to.
_UNABLE: Final = frozenset({"BAD_NAME", "NO_FILE", "NOT_EXECUTABLE"})
_HELD: Final = "an operator stopped it"
#: Date of a job for which what an address says already counts.
_ANY_NS: Final = -1


class JobRunner:
    """The jobs of all plans.

    Args:
        leader: the mastership by which orders are given.

    Attributes:
        stops: the jobs that stop something.
        refused: those whose orders have had a fault, until somebody clears this.
    """

    def __init__(
        self,
        shared: Shared,
        intents: Intents,
        calls: PeerCalls,
        placer: Placer,
        detector: FailureDetector,
        leader: Callable[[], Vote | None],
    ) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._intents = intents
        self._calls = calls
        self._placer = placer
        self._detector = detector
        self._leader = leader
        self._unshown: dict[Job, None] = {}
        self._handover = PlanHandover(shared)
        self.refused: list[tuple[Plan, Job]] = []
        self.stops = StopJobs(shared, self._ask)

    def ordered(self) -> Collection[Job]:
        """Return the starts that take room on addresses which do not show them yet."""
        self._unshown = {
            job: None
            for job in self._unshown
            if job.ordered and not (job.is_over or job.address in job.process.present)
        }
        return self._unshown

    def _take_room(self, job: Job) -> None:
        if job.process.rule.expected_loading:
            self._unshown[job] = None

    # --- how they begin --------------------------------------------------------------------

    def start_one(self, plan: Plan, process: Process) -> Job:
        """Return the job that starts a process which runs once; `advance` orders it."""
        job = Job(process, "start", None, 0, self._clock.now + _patience_s(process))
        if process.awake:
            self._watch(job, process.awake[0])
        elif plan.known is not None and (home := plan.homes.get(process.namespec)):
            job.home, job.deadline_s = self._addresses.get(home), job.deadline_s + HOME_S
        return job

    def begun(self, plan: Plan, process: Process, *, is_given: bool) -> list[Job]:
        """Return the starts of a process that the master before has begun, as they stand now.

        Args:
            is_given: each of them belongs to its address.
        """
        jobs = []
        found = list(self._handover.begun(plan, process))
        unable = {} if is_given else self._handover.unable(process, found)
        for address, has_ended in (each for each in found if each[0] not in unable):
            is_settled = has_ended or process.infos[address].state is ProcessState.RUNNING
            patience_s = _patience_s(process, address if is_given else None)
            deadline_s = FOREVER_S if is_settled else self._clock.now + patience_s
            job = Job(process, "start", address, 0, deadline_s, is_given=is_given)
            job.unable.update(unable)
            job.has_ended = has_ended
            self._watch(job, address)
            jobs.append(job)
        return jobs

    def _watch(self, job: Job, address: Address) -> None:
        """Let a job be what somebody else has begun on an address."""
        job.placed, job.ordered, job.since_ns = address, True, _ANY_NS
        job.boot = address.stream.boot
        self._take_room(job)

    def start_each(
        self, plan: Plan, process: Process, only: tuple[Address, ...] | None
    ) -> Placement:
        """Order copies of a process, one for each address where it fits and does not run.

        Args:
            only: the addresses that are meant, None for all.

        Returns:
            where it fits: no address means that there is no job.
        """
        placement = self._placer.place(plan, process, self.ordered(), back=set(only or ()))
        refused, meant = placement.refused, set(self._addresses if only is None else only)
        for address in self._addresses:
            if address not in meant:
                continue
            if address not in refused:
                job = Job(process, "start", address, 0, 0.0, is_given=True)
                plan.jobs.append(job)
                self._order_start(plan, job)
            elif only is not None and address not in process.alive:
                why = f"{address.name} {refused[address]}"
                plan.faults.append(f"{process.namespec} was not started again: {why}")
        return placement

    # --- how they end ----------------------------------------------------------------------

    def advance(self, plan: Plan, job: Job) -> str | None:
        """Place, order or move a job as needed; return its end, `DONE` for well, else None."""
        if job.verb == "stop":
            return self.stops.advance(plan, job)
        return self._follow(plan, job) if job.ordered else self._place(plan, job)

    def _follow(self, plan: Plan, job: Job) -> str | None:
        """React to the news of a start that was ordered; return its end as `advance` does."""
        info = job.info
        if self.is_held(job):
            return self._call_off(plan, job, info)
        if self._is_gone(job, info):
            return self._without_host(plan, job, info)
        refusal = job.refusal
        if refusal is not None and not (refusal.unheard and date_ns(info) != job.since_ns):
            return self._refused(plan, job, refusal)
        if info is not None and info.event_ns != job.since_ns:
            end = self._follow_run(plan, job, info)
            if end is not None or job.deadline_s == FOREVER_S:
                return end
        elif job.deadline_s == FOREVER_S:  # it ran, and its address knows no more of that
            where = job.address.name
            return (
                f"{job.process.namespec}: the start was interrupted because supervisord on "
                f"{where} restarted"
            )
        if self._clock.now >= job.deadline_s:
            where = job.address.name
            return f"{job.process.namespec}: timed out waiting for the process to start on {where}"
        return None

    def is_held(self, job: Job) -> bool:
        """Tell whether an operator forbids what is started, perhaps on its address alone."""
        name = job.process.namespec
        if job.process.rule.single or job.placed is None:
            return self._intents.is_held(name)
        return self._intents.is_held_at(name, job.address.name)

    def _is_gone(self, job: Job, info: ProcessInfo | None) -> bool:
        """Tell whether a start has lost its supervisord, which may be back without it."""
        address, is_there = job.address, job.address in job.process.present
        if job.has_ended or (is_there and (address.is_orphaned or job.boot != address.stream.boot)):
            return False  # what began there may outlive its supervisord
        if address.state is not AddressState.RUNNING or job.boot != address.stream.boot:
            return True
        was_there = job.seen_ns > 0 or job.deadline_s == FOREVER_S
        return was_there and info is not None and has_ended_with_supervisord(info)

    def _follow_run(self, plan: Plan, job: Job, info: ProcessInfo) -> str | None:
        """Judge a start by what its address says since."""
        waits = job.process.rule.wait_exit and not plan.by_hand
        state, name = info.state, info.namespec
        if state is ProcessState.RUNNING:
            job.deadline_s = FOREVER_S
            return None if waits else DONE
        if state in PRESENT_STATES or info.again:
            if info.event_ns != job.seen_ns:
                job.seen_ns, job.deadline_s = (
                    info.event_ns,
                    self._clock.now + _job_patience_s(job),
                )
            return None
        if not _is_of_this_start(job, info, self._clock.now):
            return None
        if state is ProcessState.EXITED and info.expected:
            return DONE
        if state is ProcessState.FATAL and not job.address.bit & job.process.ran:
            return self._try_next(plan, job, history.why(info))
        return f"{name} is {state.name} on {job.address.name}"

    def _place(self, plan: Plan, job: Job) -> str | None:
        process = job.process
        if self.is_held(job):
            return f"{process.namespec}: {_HELD}"
        if self._clock.now < job.again_s:
            return None
        job.again_s = 0.0
        if job.is_given:
            self._order_start(plan, job)
            return None
        if process.alive:  # it is stopping; or it was started by somebody else meanwhile
            if process.awake:
                self._watch(job, process.awake[0])
                return self._follow(plan, job)
            return (
                f"{process.namespec} did not stop in time"
                if self._clock.now >= job.deadline_s
                else None
            )
        awaited = self._detector.awaited_for(process)
        if job.home is not None and self._detector.is_in_doubt(job.home):
            awaited = job.home
        if awaited is not None:
            if self._clock.now < job.deadline_s:
                return None
            return (
                f"{process.namespec} may already be running on {awaited.name}, which has not "
                "reported its state yet"
            )
        placement = self._placer.place(plan, process, self.ordered(), job.avoided, job.unable)
        if placement.address is None:
            plan.nowhere.append(process.namespec)
            return placement.text
        job.placed, job.home = placement.address, None
        plan.placed[process.namespec] = placement.address.name
        self._order_start(plan, job)
        return None

    def _order_start(self, plan: Plan, job: Job) -> None:
        job.ordered, job.since_ns = True, date_ns(job.info)
        job.boot, job.seen_ns = job.address.stream.boot, 0
        job.deadline_s = self._clock.now + TIMEOUT_S + _job_patience_s(job)
        self._take_room(job)
        self._ask(plan, job)

    def _ask(self, plan: Plan, job: Job) -> None:
        name, address = job.process.namespec, job.address
        argument = self._intents.argument_at(name, address.name) if job.verb == "start" else ""
        self._calls.ask(
            address,
            job.verb,
            name,
            argument,
            partial(self._answered, plan, job, job.address, job.moves),
            self._leader(),
            cause=plan.cause_of(job),
            is_void=lambda: self.is_held(job) if job.verb == "start" else is_stale(plan, job),
        )

    def _answered(
        self, plan: Plan, job: Job, address: Address, moves: int, answer: CallResult
    ) -> None:
        if (job.placed, job.moves) == (address, moves):  # else it was placed anew meanwhile
            job.answer = answer
            self.refused += [(plan, job)] if answer.fault else []

    def _call_off(self, plan: Plan, job: Job, info: ProcessInfo | None) -> str | None:
        """An operator stopped what is being started: see to it that it does not run."""
        late = self._clock.now >= job.deadline_s
        if info is not None and info.state in PRESENT_STATES:
            if info.state is not ProcessState.STOPPING and date_ns(info) != job.since_ns:
                self._calls.ask(
                    job.address,
                    "stop",
                    info.namespec,
                    "",
                    ignore_result,
                    self._leader(),
                    cause=f"{plan.why}: {_HELD}",
                )
            return f"{info.namespec}: {_HELD}"
        # the order may still be on its way
        return f"{job.process.namespec}: {_HELD}" if late or job.refusal is not None else None

    def _without_host(self, plan: Plan, job: Job, info: ProcessInfo | None) -> str | None:
        """Judge a start whose address is not RUNNING: only of one that is lost is it placed anew.

        What was RUNNING when it was heard last goes on, for all that is known.
        """
        address = job.address
        is_back = address.state is AddressState.RUNNING
        if is_back or self._detector.is_lost(address) or address.is_orphaned:
            return self._move(plan, job)
        runs = info is not None and info.state is ProcessState.RUNNING
        if runs and (plan.by_hand or not job.process.rule.wait_exit):
            return DONE
        if self._clock.now < job.deadline_s:
            return None
        return (
            f"{job.process.namespec}: not started elsewhere because {address.name} is "
            f"{address.state.name} but has not been declared lost"
        )

    def _refused(self, plan: Plan, job: Job, answer: CallResult) -> str | None:
        """Judge a start that was refused.

        Where its address does not obey this master yet, it is tried again, and after a while on
        another address if one fits. So it is at once where its supervisord ends, and where no
        answer came, as soon as it cannot begin there any more. Where its supervisord cannot start
        it, the next one is tried.
        """
        is_ending = answer.fault == "SHUTDOWN_STATE"
        if not (answer.not_yet or answer.unheard or is_ending):
            said = answer.text or answer.fault
            if answer.fault in _UNABLE:
                return self._try_next(plan, job, said)
            return f"{job.process.namespec} was refused by {job.address.name}: {said}"
        if job.refused_s is None:
            job.refused_s = self._clock.now
        is_late = self._clock.now >= job.refused_s + OBEY_S
        if answer.unheard and not is_late:
            job.deadline_s = max(job.deadline_s, job.refused_s + OBEY_S)  # else it is due at once
            return None
        if is_late or is_ending:
            job.moves, job.avoided, job.refused_s = job.moves + 1, job.address, None
            if job.moves > len(self._addresses):
                return f"{job.process.namespec}: {answer.text}"
        job.ordered, job.answer, job.again_s = False, None, self._clock.now + AGAIN_S
        return None

    def _try_next(self, plan: Plan, job: Job, said: str) -> str | None:
        """Order a start from the next address that fits, or say why it starts on none.

        Args:
            said: why it cannot start where it was ordered.
        """
        process = job.process
        job.unable[job.address] = f"{job.address.name} ({said})"
        why = f"{process.namespec} does not start on {', '.join(job.unable.values())}"
        if plan.is_careful or job.is_given or process.alive:
            return why
        placement = self._placer.place(plan, process, self.ordered(), job.avoided, job.unable)
        if placement.address is None:
            return why
        job.moves, job.ordered, job.answer, job.seen_ns = job.moves + 1, False, None, 0
        return self._place(plan, job)

    def _move(self, plan: Plan, job: Job) -> str | None:
        """The address is gone: that is no failure of the process, so it is placed anew."""
        job.moves += 1
        if job.moves > len(self._addresses):
            return f"{job.process.namespec}: every host that was chosen for it became unavailable"
        if job.is_given:
            if job.address.state is not AddressState.RUNNING:
                return f"{job.process.namespec}: {job.address.name} became unavailable"
            self._order_start(plan, job)
            return None
        job.placed, job.ordered, job.answer = None, False, None
        job.deadline_s = self._clock.now + _job_patience_s(job)
        return self._place(plan, job)


def _is_of_this_start(job: Job, info: ProcessInfo, now: float) -> bool:
    """Tell whether a state at rest is what came of a start, and not what a late list tells.

    Its run was seen, or was known before. Where records were lost that is known when no more is
    waited for.
    """
    if job.seen_ns or job.since_ns == _ANY_NS or job.deadline_s == FOREVER_S:
        return True
    return now >= job.deadline_s and info.event_ns > job.since_ns


def _job_patience_s(job: Job) -> float:
    """Return how long nothing may be heard of a job."""
    return _patience_s(job.process, job.placed if job.is_given else None)


def _patience_s(process: Process, only: Address | None = None) -> float:
    """Return how long nothing may be heard of a start, anywhere or on one address."""
    infos = [process.infos[only]] if only in process.infos else process.infos.values()
    timings = [info.timing for info in infos] or [USUAL_TIMING]
    return MARGIN_S + max(t.startsecs + t.startretries + t.stopwaitsecs for t in timings)
