"""Processes that a plan has stopped to start them again, and whose plan is lost.

Must not touch: how they are started (`vanished_runs.py`); plans that are passed on
(`plan_handover.py`); copies (`copies.py`); loaders, which may have done their work since.
Invariants: a restart that has failed is not tried again. So it is broken only for an agent that
lived at its stop. That agent has heard of no end of its plan, and has followed no master since.
Tests: tests/core/orchestration/test_broken_restarts.py, tests/sim/, tests/chaos/.

A master that is not heard can stop a program, and step down before it starts it. The next master
has never heard of that plan. All that is left of it is the cause of the stop.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Final

from supvisors.core.cluster.intent_scope import is_held
from supvisors.core.cluster.intents import Intents
from supvisors.core.orchestration.plan import GIVEN_UP
from supvisors.core.orchestration.plan_log import PlanLog
from supvisors.core.shared import Shared
from supvisors.core.state.process import Process
from supvisors.core.state.process_index import ProcessIndex
from supvisors.model import ProcessState

#: A master that is followed for so long has seen to it.
FOLLOWED_S: Final = 10.0
#: The requests that start what they stop (`requests.py`).
_VERBS: Final = ("restart_application ", "restart_process ", "rolling_restart ", "drain ")
#: Characters by which a cause is told from others; supervisord may have cut the rest.
_CAUSE_LENGTH: Final = 150
#: By so much the dates of a host are uncertain here: its beats may have been late.
_SKEW_S: Final = 10.0


class BrokenRestarts:
    """The processes whose restarts have stopped halfway; every agent looks for them.

    Attributes:
        processes: as `detect` has found them last.
    """

    def __init__(self, shared: Shared, intents: Intents, plans: PlanLog) -> None:
        self._clock, self._intents, self._plans = shared.clock, intents, plans
        self._processes = shared.processes
        self._halfway = ProcessIndex(shared.processes, _is_halfway)
        self._began_s = math.inf
        #: by process and date of its stop, since when a master is followed; None when it is settled
        self._followed_s: dict[tuple[Process, int], float | None] = {}
        self.processes: list[Process] = []

    def detect(self, *, follows: bool) -> None:
        """See which ones there are, at each tick.

        Args:
            follows: another agent is the master.
        """
        now, before = self._clock.now, self._followed_s
        self._began_s, self._followed_s, self.processes = min(self._began_s, now), {}, []
        halfway = self._halfway.answers()
        if not halfway:
            return
        under_way = {_short(plan.why) for plan in self._plans.shown}
        ended = {_short(plan.why) for plan in self._plans.ended.values()} - under_way
        for process, cause in halfway.items():
            stop = process, process.newest_ns
            since_s = before.get(stop, now)
            if since_s is None or cause in ended or not self._is_open(process):
                self._followed_s[stop] = None
            elif cause in under_way:
                self._followed_s[stop] = now
            elif follows:
                self._followed_s[stop] = since_s if now < since_s + FOLLOWED_S else None
            else:
                self._followed_s[stop] = now
                self.processes.append(process)
        groups = {process.group for process in self.processes}
        busy = {group: _first_busy_rank(self._processes.members(group)) for group in groups}
        self.processes = [p for p in self.processes if p.rule.start_sequence <= busy[p.group]]

    def _is_open(self, process: Process) -> bool:
        """Tell whether it was stopped in the life of this agent, and nobody wants it to stay so."""
        assert process.newest is not None, "some host has told of its stop"
        ago_s = process.newest.ago_s(process.newest_ns, self._clock.wall_ns)
        # a date that is still to come is one of a clock that was set back since
        is_recent = -_SKEW_S < ago_s <= self._clock.now - self._began_s
        return is_recent and not is_held(process, self._intents)


def _is_halfway(process: Process) -> str:
    """Return the cause of the stop of a process that is to start again; '' of any other."""
    info = process.newest_info
    if info is None or process.alive or process.forced or info.state is not ProcessState.STOPPED:
        return ""
    is_server = process.rule.single and not process.rule.wait_exit
    return _short(info.cause) if is_server and _is_restart(info.cause) else ""


def _is_restart(cause: str) -> bool:
    """Tell whether it is that of such a request, or of a strategy that restarts (`repair.py`)."""
    by, _, what = cause.partition(": ")
    is_asked = by.startswith("operator ") and what.startswith(_VERBS)
    return (is_asked or by.startswith("RESTART")) and not cause.endswith(GIVEN_UP)


def _first_busy_rank(members: Iterable[Process]) -> float:
    """Return the lowest rank of an application that is still on its way; infinite for none."""
    busy = (
        member.rule.start_sequence
        for member in members
        for address in member.alive
        if member.rule.wait_exit or member.infos[address].state is not ProcessState.RUNNING
    )
    return min((rank for rank in busy if rank > 0), default=math.inf)


def _short(cause: str) -> str:
    return cause.partition(", rank ")[0][:_CAUSE_LENGTH]
