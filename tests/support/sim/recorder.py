"""Writes what happens on one simulated host into the checker's history."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from supvisors.domain.model import HealthState, ProcessState
from tests.support.checker.history import (
    Breakdown,
    Ending,
    Fault,
    FaultKind,
    History,
    Load,
    Origin,
    SupervisordRecorder,
)
from tests.support.sim.scheduler import Scheduler
from tests.support.sim.workload import Key


class HostRecorder:
    """Records the runs, the configuration changes and the downtimes of one host."""

    def __init__(self, history: History, host: str, scheduler: Scheduler) -> None:
        self._history = history
        self._host = host
        self._scheduler = scheduler
        self._runs = SupervisordRecorder(history, host)
        self._faults: dict[FaultKind, Fault] = {}
        self.begin(FaultKind.HOST_DOWN)

    def begin(self, kind: FaultKind) -> None:
        """Record the start of a downtime, unless one of this kind is in progress."""
        if kind not in self._faults:
            self._faults[kind] = Fault(kind, (self._host,), self._scheduler.now_s)
            self._history.faults.append(self._faults[kind])

    def end(self, *kinds: FaultKind) -> None:
        """Record the end of the downtimes of some kinds."""
        for kind in kinds:
            if fault := self._faults.pop(kind, None):
                fault.end_s = self._scheduler.now_s

    def agent_down(self) -> None:
        """Record that the agent is unavailable, unless the whole host is down."""
        if FaultKind.HOST_DOWN not in self._faults:
            self.begin(FaultKind.AGENT_DOWN)
        if FaultKind.ORPHANED in self._faults:  # nothing is left to show that its programs run
            self.begin(FaultKind.UNREACHABLE)

    def booted(self) -> None:
        """Record the start of a supervisord, whose agent follows a moment later."""
        self.end(FaultKind.HOST_DOWN, FaultKind.ORPHANED, FaultKind.UNREACHABLE)
        self.begin(FaultKind.AGENT_DOWN)

    def shutting_down(self) -> None:
        """Record that an orderly shutdown has begun."""
        self._runs.shutting_down()

    def exited(self, ending: Ending) -> None:
        """Record that nothing runs on the host any more."""
        self._runs.exited(self._scheduler.now_s, ending)
        self.end(FaultKind.AGENT_DOWN, FaultKind.ORPHANED, FaultKind.UNREACHABLE)
        self.begin(FaultKind.HOST_DOWN)

    def installed(self, keys: Iterable[Key]) -> None:
        """Record that supervisord has loaded programs."""
        self._runs.installed(self._scheduler.now_s, map(":".join, keys))

    def removed(self, keys: Iterable[Key], stopped: Collection[Key] = ()) -> None:
        """Record that an update or a reload has removed programs, after stopping some of them."""
        names = [":".join(key) for key in stopped]
        self._runs.removed(self._scheduler.now_s, map(":".join, keys), names)

    def loaded(self, release: int, *, is_by_deployment: bool) -> Load:
        """Record that supervisord has loaded a release of the deployed group."""
        load = Load(self._host, release, self._scheduler.now_s, is_by_deployment)
        self._history.loads.append(load)
        return load

    def broken(self, key: Key) -> Breakdown:
        """Record that a program cannot work on this host, until the caller sets the end."""
        breakdown = Breakdown(":".join(key), (self._host,), self._scheduler.now_s)
        self._history.breakdowns.append(breakdown)
        return breakdown

    def confirmed(self, load: Load) -> None:
        """Record that the host has reported a release as proven."""
        load.confirmed_s = min(load.confirmed_s, self._scheduler.now_s)

    def repaired(self, breakdown: Breakdown) -> None:
        breakdown.end_s = self._scheduler.now_s

    def checked(self, key: Key, health: HealthState) -> None:
        """Record the current health of a program that has a check."""
        self._runs.checked(self._scheduler.now_s, ":".join(key), health)

    def stopped_unhealthy(self, key: Key) -> None:
        """Record the stop with which a health restart begins."""
        self._runs.stopped_unhealthy(self._scheduler.now_s, ":".join(key))

    def respawned_unhealthy(self, key: Key) -> None:
        """Record the spawn with which a health restart ends."""
        self._runs.respawned_unhealthy(self._scheduler.now_s, ":".join(key))

    def crashed(self, key: Key) -> None:
        """Record an unexpected exit, before its state change."""
        self._runs.crashed(self._scheduler.now_s, ":".join(key))

    def changed(self, key: Key, state: ProcessState, origin: Origin, ending: Ending | None) -> None:
        """Record a state change.

        Args:
            ending: why the run ends; None if it continues, for example by `autorestart`.
        """
        now_s = self._scheduler.now_s
        program = ":".join(key)
        if state is ProcessState.STARTING:
            self._runs.started(now_s, program, origin)
        elif state is ProcessState.RUNNING:
            self._runs.running(now_s, program)
        if ending is None:
            return
        if state in (ProcessState.STOPPING, ProcessState.STOPPED):
            self._runs.stopping(now_s, program, ending)
        if state is not ProcessState.STOPPING:
            self._runs.ended(now_s, program, ending)
