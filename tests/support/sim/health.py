"""Adds health checks and `requires` to a random workload, and runs the checks of all hosts.

Only the attempts are modelled. The real `RunTracker` derives the health from their outcomes, and
decides whether and when a process is restarted.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from random import Random
from typing import Final

from supvisors.domain.model import HealthState
from supvisors.domain.rules import Check, CheckKind, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import CheckOutcome, Run
from tests.support.checker.history import NEVER
from tests.support.sim.host import Agent, Host
from tests.support.sim.scheduler import Scheduler
from tests.support.sim.workload import Key, Workload

CHECK_PERIOD_S: Final = 0.5
READINESS: Final = Check(CheckKind.TCP, "127.0.0.1:80", within_s=10)
LIVENESS: Final = Check(CheckKind.TCP, "127.0.0.1:80")

#: In time, in time or late, and never.
_READY_AFTER_S: Final = ((0.0, 4.0), (0.0, 4.0), (2.0, 9.0), (3.0, 20.0), (3.0, 20.0), None)
_CLUSTER_STRATEGIES: Final = (RunningFailureStrategy.SHUTDOWN, RunningFailureStrategy.RESTART)
#: The possible entries of each program. No choice among them has a cycle or starts too late.
_ENTRIES: Final = {
    "shop:db": (":load", "yard:gate"),
    "shop:web": (":db", ":load"),
    "office:desk": ("shop:db", "shop"),
    "office:mail": (":desk", "shop:web", "shop:load"),
    "office:clock": (":desk", "shop:db"),
    "lab:bench": ("office:clock", "office", "shop"),
    "lab:probe": (":bench", "office:mail"),
    "batch:report": ("shop:db", "office:clock"),
}


def with_health(workload: Workload, rng: Random) -> Workload:
    """Return a workload in which some programs have checks, and some require others."""
    if rng.random() < 0.3:
        return workload
    rules = dict(workload.process_rules)
    programs = dict(workload.programs)
    requires = rng.choice([0.0, 0.2, 0.5])
    for key, program in workload.programs.items():
        name = ":".join(key)
        if name not in rules:
            continue
        rule = rules[name]
        if name in _ENTRIES and rng.random() < requires:
            rule = replace(rule, requires=tuple(rng.sample(_ENTRIES[name], rng.choice([1, 1, 2]))))
        if not program.exits and rng.random() < 0.4:
            rule = replace(rule, readiness=READINESS)
            programs[key] = replace(program, ready_after_s=rng.choice(_READY_AFTER_S))
        if not program.exits and rng.random() < 0.35:
            rule = replace(rule, liveness=LIVENESS)
            # A program that always hangs would end the cluster again after each start.
            if rule.running_failure_strategy not in _CLUSTER_STRATEGIES and rng.random() < 0.25:
                programs[key] = replace(programs[key], hangs_after_s=(2.0, 8.0))
        rules[name] = rule
    return replace(
        workload, process_rules=rules, programs=programs, hangs=rng.choice([0.0, 0.005, 0.02])
    )


@dataclass
class _Process:
    """How one process behaves, and what its host's agent has counted.

    Attributes:
        ready_s: from when it passes its readiness check.
        hangs_s, recovers_s: the period in which it fails its liveness check.
        failures: the consecutive failed attempts that `agent` has made.
    """

    spawned_s: float
    ready_s: float
    hangs_s: float
    recovers_s: float = NEVER
    failures: int = 0
    agent: Agent | None = None


class Checks:
    """Makes the attempts of each host's agent, while that agent and its supervisord work.

    Attributes:
        busy_until_s: until when a process is expected to change its health.
    """

    def __init__(
        self, seed: int, scheduler: Scheduler, hosts: Mapping[str, Host], workload: Workload
    ) -> None:
        self.busy_until_s = 0.0
        self._rng = Random(f"checks of {seed}")
        self._scheduler = scheduler
        self._hosts = hosts
        self._workload = workload
        self._rules = {
            name: rule
            for name, rule in workload.process_rules.items()
            if rule.readiness or rule.liveness
        }
        self._processes: dict[tuple[str, Key, int], _Process] = {}

    def poll(self, *, may_hang: bool) -> None:
        """Make one attempt for each process that has a check.

        Args:
            may_hang: processes begin to hang at random.
        """
        for host in self._hosts.values():
            supervisord = host.supervisord
            if supervisord is None or not self._rules:
                continue
            for key, info in list(supervisord.tap.known.items()):
                rule = self._rules.get(info.namespec)
                if rule is None or not info.pid:
                    continue
                process = self._process(host, key, info.pid)
                if may_hang and rule.liveness and self._rng.random() < self._workload.hangs:
                    process.hangs_s = self._scheduler.now_s
                    process.recovers_s = process.hangs_s + self._rng.choice([1.0, 4.0, NEVER])
                self._attempt(host, key, rule, process)

    def _process(self, host: Host, key: Key, pid: int) -> _Process:
        if (host.address, key, pid) not in self._processes:
            now_s = self._scheduler.now_s
            program = self._workload.program(key)
            ready_s = now_s + self._draw_s(program.ready_after_s)
            if "never ready" in host.symptoms.get(key, ()):
                ready_s = NEVER
            hangs_s = min(ready_s, now_s + READINESS.within_s) + self._draw_s(program.hangs_after_s)
            self._processes[host.address, key, pid] = _Process(now_s, ready_s, hangs_s)
        return self._processes[host.address, key, pid]

    def _draw_s(self, range_s: tuple[float, float] | None) -> float:
        return NEVER if range_s is None else self._rng.uniform(*range_s)

    def _attempt(self, host: Host, key: Key, rule: ProcessRule, process: _Process) -> None:
        supervisord = host.supervisord
        agent = host.agent
        assert supervisord is not None, "the caller has found the process there"
        name = ":".join(key)
        run = supervisord.runs.run(name)
        is_idle = host.frozen or (run is not None and (run.suspended_ns or not run.health))
        if agent is None or not agent.connected or run is None or is_idle:
            process.failures = 0
            return
        if process.agent is not agent:
            process.agent = agent
            process.failures = 0
        if rule.readiness and not run.has_passed:
            supervisord.record_check(key, self._readiness(rule.readiness, process))
        if rule.liveness and run.health is not HealthState.WAITING:
            hangs = self._hangs(process) or "hangs" in host.symptoms.get(key, ())
            is_counted = hangs and not agent.core.has_unmet_requires(name)
            process.failures = process.failures + 1 if is_counted else 0
            if process.failures >= rule.liveness.failures:
                supervisord.record_check(key, CheckOutcome.FAILED)
                supervisord.restart_unhealthy(key)
            elif not hangs:
                supervisord.record_check(key, CheckOutcome.RECOVERED)
                supervisord.runs.health.record_evidence(name, run.execution_id, "")
        elif not rule.liveness:
            supervisord.runs.health.record_evidence(name, run.execution_id, "")
        self._note_changes(process, run, has_changed=supervisord.runs.run(name) != run)

    def _readiness(self, check: Check, process: _Process) -> CheckOutcome:
        now_s = self._scheduler.now_s
        if now_s >= process.ready_s:
            return CheckOutcome.PASSED
        is_late = now_s >= process.spawned_s + check.within_s
        return CheckOutcome.LATE if is_late else CheckOutcome.PENDING

    def _hangs(self, process: _Process) -> bool:
        return process.hangs_s <= self._scheduler.now_s < process.recovers_s

    def _note_changes(self, process: _Process, run: Run, *, has_changed: bool) -> None:
        now_s = self._scheduler.now_s
        if has_changed or run.health is HealthState.WAITING:
            times_s = (now_s, process.ready_s, process.hangs_s)
            self.busy_until_s = max(self.busy_until_s, *(at_s for at_s in times_s if at_s < NEVER))
