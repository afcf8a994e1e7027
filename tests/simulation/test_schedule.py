"""A year of a nightly job. The wall clocks jump by half a day, so that it takes only seconds."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from random import Random
from typing import Final
from zoneinfo import ZoneInfo

import pytest

from supvisors.core.protocol.records import ApplicationRecord, Assignment, JobRecord, slot_key
from supvisors.domain.rules import ProcessRule
from tests.support.sim.faults import Fault
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Program
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

JOB: Final = "shop:report"
#: 02:30 is missing on one day of the year, and occurs twice on another.
RULE: Final = ProcessRule(has_failover=True, schedule="30 2 * * *", timezone="Europe/Paris")
HALF_DAY_S: Final = 43_200


def day_of(time_s: int) -> date:
    return datetime.fromtimestamp(time_s, ZoneInfo(RULE.timezone)).date()


class Observer:
    """Records the runs that the supervisords began, and the due times that were stored for them."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.begun: set[tuple[str, int]] = set()
        self.assigned: dict[tuple[str, int], date] = {}
        self.masters: list[str] = []
        self.job = JobRecord(JOB)

    def run(self, duration_s: int) -> None:
        for _ in range(4 * duration_s):
            self._world.scheduler.run(self._world.scheduler.now_s + 0.25)
            self._world.probes.poll()
            self._sample()

    def _sample(self) -> None:
        for name, host in self._world.hosts.items():
            if host.supervisord and (run := host.supervisord.runs.run(JOB)):
                self.begun.add((run.incarnation, run.run_id))
            if not (host.agent and host.agent.last_heartbeat and host.agent.last_heartbeat.leads):
                continue
            self.masters.append(name)
            stored = host.agent.core.table.stored
            if isinstance(slot := stored.get(slot_key(JOB)), Assignment):
                self.assigned[slot.run.incarnation, slot.run.run_id] = day_of(slot.run.cause.count)
            if isinstance(record := stored.get(ApplicationRecord("shop").key), ApplicationRecord):
                self.job = record.job(JOB)


def test_each_day_of_a_year_runs_once_or_is_accounted_for() -> None:
    programs = {JOB: Program(exits=True, runtime_s=(1.0, 1.0))}
    end = Fault(10_000.0, "clock", ("alpha",))
    world = Scenario(rules={JOB: RULE}, programs=programs, faults=(end,)).world()
    for host in world.hosts.values():
        host.start_supervisord()
    observer = Observer(world)
    observer.run(20)
    first = day_of(observer.job.due_s)
    rng = Random(1)
    for step in range(2 * 366):
        for host in world.hosts.values():
            host.skew_s += HALF_DAY_S
        master = observer.masters[-1]
        if step % 23 == 0:
            kind = rng.choice(["partition", "reboot", "restart agent"])
            world.inject(Fault(world.scheduler.now_s, kind, (master,), rng.uniform(2.0, 15.0)))
        error_s = rng.choice([-HALF_DAY_S, HALF_DAY_S]) if step % 7 == 0 else 0
        observer.run(1)
        world.hosts[master].skew_s += error_s
        observer.run(1)
        world.hosts[master].skew_s -= error_s
    observer.run(60)

    days = [observer.assigned[run] for run in observer.begun]
    assert len(days) == len(set(days)) > 200
    assert len(set(observer.masters)) > 1
    accounted = len(set(observer.assigned.values())) + observer.job.skipped
    assert timedelta(accounted) == day_of(observer.job.due_s) - first >= timedelta(365)
    assert observer.job.skipped
