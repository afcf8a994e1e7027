"""The jobs of a plan that stop something: ordered, watched, judged.

Must not touch: starts (`plan_jobs.py`); what a plan makes of a job's end (`plan_executor.py`).
Invariants: a stop is over when its process is, and is not about to be started again by its
supervisord; or by its deadline.
Tests: tests/core/orchestration/test_plan_executor.py, tests/core/orchestration/test_requests.py,
tests/sim/.
"""

from __future__ import annotations

from collections.abc import Callable

from supvisors.core.cluster.peer_rpc import TIMEOUT_S
from supvisors.core.messages import CallResult
from supvisors.core.orchestration.plan import DONE, MARGIN_S, Job, Plan
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.model import PRESENT_STATES, AddressState, ProcessState


class StopJobs:
    """The stops of all plans.

    Args:
        ask: has a supervisord do a job of a plan.
    """

    def __init__(self, shared: Shared, ask: Callable[[Plan, Job], None]) -> None:
        self._clock = shared.clock
        self._ask = ask

    def order(self, plan: Plan, process: Process, address: Address) -> None:
        """Order the stop of a process on an address."""
        info = process.infos[address]
        deadline_s = self._clock.now + TIMEOUT_S + info.timing.stopwaitsecs + MARGIN_S
        job = Job(process, "stop", address, info.event_ns, deadline_s, ordered=True)
        plan.jobs.append(job)
        if info.again:  # its supervisord refuses to stop what is not running: `advance` does it
            job.seen_ns = info.event_ns
        elif info.state is not ProcessState.STOPPING:
            self._ask(plan, job)

    def advance(self, plan: Plan, job: Job) -> str | None:
        """Order a stop again as needed; return its end, `DONE` for well, else None."""
        info = job.info
        if info is None or (info.state not in PRESENT_STATES and not info.again):
            return DONE
        if info.again:  # it ended by itself, and its supervisord is about to start it again
            job.seen_ns = info.event_ns
            return None if self._clock.now < job.deadline_s else DONE
        if job.seen_ns and info.state is not ProcessState.STOPPING:
            job.seen_ns, job.answer = 0, None
            self._ask(plan, job)
            return None
        fault = job.answer.fault if job.answer is not None else ""
        where = job.address.name
        if fault and job.address.is_orphaned and not job.moves:
            # its supervisord died with the order: now its agent does it
            job.moves, job.answer = 1, None
            self._ask(plan, job)
            return None
        if job.answer is not None and fault not in ("", "NOT_RUNNING"):
            return self._refused(plan, job, job.answer)
        return (
            f"{info.namespec} did not stop in time on {where}"
            if self._clock.now >= job.deadline_s
            else None
        )

    def _refused(self, plan: Plan, job: Job, answer: CallResult) -> str | None:
        # it may be done all the same, and would stay down if its start did not follow
        is_in_doubt = answer.unheard and any(step.verb == "start" for step in plan.steps)
        if self._clock.now < job.deadline_s:
            if is_in_doubt and job.info is not None and job.info.state is ProcessState.STOPPING:
                return None
            if answer.not_yet or (is_in_doubt and not job.is_repeated):
                job.answer, job.is_repeated = None, job.is_repeated or is_in_doubt
                self._ask(plan, job)
                return None
        return f"{job.process.namespec} on {job.address.name}: {answer.text or answer.fault}"


def is_stale(plan: Plan, job: Job) -> bool:
    """Tell whether the order of a stop would meet another run than the one it was meant for.

    On a host that is not heard the process may run on. What a cancelled plan has ordered goes on.
    """
    return job.is_over and not plan.is_cancelled and job.address.state is AddressState.RUNNING
