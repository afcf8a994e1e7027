"""A simulated operator who deploys releases, and the workload of the seeds that have one.

These seeds have few applications, so that most faults and commands concern the deployed one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final
from unittest import mock

from supvisors.core import ClusterView, Policy
from supvisors.core.deployment.machine import DeploymentRecords
from supvisors.domain.deployments import DeploymentState, StepState
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER, Deployment, History, HostState, Release
from tests.support.sim.faults import CALM_S, FIRST_FAULT_S, Plan
from tests.support.sim.groups import GROUP
from tests.support.sim.host import Agent, Host
from tests.support.sim.operators import Operators
from tests.support.sim.releases import Version
from tests.support.sim.scheduler import Action, Scheduler
from tests.support.sim.workload import BASIC_STRATEGIES, Program, Workload

#: The default of `--healthy-time`, and a short `--timeout` within which a silent host is skipped.
HEALTHY_TIME_S: Final = 10
TIMEOUT_S: Final = 70
#: The operator repeats a command that has begun nothing at this interval, and this often.
RETRY_S: Final = 4.0
ATTEMPTS_MAX: Final = 12
#: How long a run waits for a deployment, before it leaves the decision to the checker.
WAIT_S: Final = 400.0
#: This outlasts the time after which a silent host is skipped.
OUTAGE_MAX_S: Final = 70.0

#: A replica on each host.
REPLICA: Final = "office", "clock"
_REPLICA_RULE: Final = ProcessRule(
    single=False, start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)
_WEB: Final = GROUP, "web"
_WORKERS: Final = (GROUP, "worker_0"), (GROUP, "worker_1")
_SERVER: Final = Program(autostart=1.0, autorestart="unexpected")


def with_releases(workload: Workload, rng: Random) -> Workload:
    """Return a workload that has only the group of `groups.py`, and releases."""
    # A worker that takes minutes to stop would make the seed several times as long.
    programs = {key: each for key, each in workload.programs.items() if key[0] == GROUP}
    for key in _WORKERS:
        programs[key] = replace(_SERVER, missing_on=programs[key].missing_on)
    rules = {":".join(key): workload.process_rules[":".join(key)] for key in programs}
    applications = {GROUP: workload.application_rules[GROUP]}

    released = rng.choice([(_WEB,), (_WEB, *_WORKERS), tuple(programs), (REPLICA,)])
    if REPLICA in released:
        programs[REPLICA] = replace(_SERVER, autostart=rng.choice([0.0, 1.0]))
        rules[":".join(REPLICA)] = _REPLICA_RULE
        applications[REPLICA[0]] = ApplicationRule(start_sequence=1)

    return Workload(
        programs=programs,
        process_rules=rules,
        application_rules=applications,
        indexes={name: index for name, index in workload.indexes.items() if name in rules},
        policy=Policy(rng.choice(BASIC_STRATEGIES), None),
        crashes=rng.choice([0.0, 0.0, 0.0, 0.02]),
        manual_actions=rng.choice([0.0, 0.0, 0.0, 0.02]),
        command_interval_s=rng.choice([0.0, 0.0, 20.0]),
        exits_on_shutdown=workload.exits_on_shutdown,
        released=released,
    )


def with_short_outages(plan: Plan) -> Plan:
    """Return a plan without the outages that would go on for minutes after the deployment."""
    faults = tuple(
        replace(each, for_s=min(each.for_s, OUTAGE_MAX_S)) if each.for_s < NEVER else each
        for each in plan.faults
    )
    final_event = "crash" if plan.final_event == "outage" else plan.final_event
    return replace(plan, faults=faults, final_event=final_event)


class Deployer:
    """Copies releases to the hosts, calls the real handlers, and records the results.

    Attributes:
        missed: the hosts that receive no release.
        latest: the records of the latest deployment, as a master has last shown them.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        hosts: Mapping[str, Host],
        operators: Operators,
        history: History,
    ) -> None:
        self.missed: Collection[str] = ()
        self.latest: DeploymentRecords | None = None
        self._scheduler = scheduler
        self._hosts = hosts
        self._operators = operators
        self._history = history
        self._rng = Random(0)
        self._version = Version()
        self._restores_files = False
        self._busy_until_s = 0.0
        self._by_timestamp: dict[int, Deployment] = {}

    # --- the plan of a seed ----------------------------------------------------------------

    def schedule(self, rng: Random, plan: Plan, workload: Workload) -> None:
        """Schedule a release, mostly just before a fault, and what the operator does next."""
        self._rng = rng
        at_s = CALM_S + rng.uniform(0.0, 5.0)
        if plan.faults and rng.random() < 0.8:
            at_s = max(FIRST_FAULT_S, rng.choice(plan.faults).at_s + rng.uniform(-16.0, 2.0))
        if len(plan.lists) > 1 and rng.random() < 0.3:
            self.missed = [rng.choice(list(plan.lists))]

        defects = ["cannot start", "crashes soon"]
        if workload.process_rules[":".join(workload.released[0])].readiness:
            defects += ["never ready"] * 2
        defect = rng.choice(defects) if rng.random() < _bad_share(plan) else ""
        self._later(at_s, partial(self.release, defect, changes_rules=rng.random() < 0.5))

        self._restores_files = rng.random() < 0.7
        if rng.random() < 0.15:
            self._later(at_s + rng.uniform(0.5, 16.0), self.cancel)
        if rng.random() < 0.3:
            target = rng.choice(list(plan.lists))
            self._later(at_s + rng.uniform(-2.0, 16.0), partial(self.move, target))
        if rng.random() < (0.6 if defect else 0.15):
            repair = partial(self.release, changes_rules=rng.random() < 0.5)
            self._later(at_s + rng.choice([5.0, 12.0, 30.0]) * rng.uniform(0.1, 1.0), repair)

    def _later(self, delay_s: float, action: Action) -> None:
        self._busy_until_s = max(self._busy_until_s, self._scheduler.now_s + delay_s)
        self._scheduler.schedule(delay_s, action)

    # --- commands --------------------------------------------------------------------------

    def release(self, defect: str = "", *, changes_rules: bool = False) -> None:
        """Copy the next release to the hosts' files, and run `cluster update`."""
        number = self._version.number + 1
        rules = f"options-{number}" if changes_rules else self._version.rules
        self._version = Version(number, defect, rules)
        for name, host in self._hosts.items():
            if name not in self.missed:
                host.files.written = self._version

        workload = next(iter(self._hosts.values())).setting.workload
        programs = tuple(map(":".join, workload.released))
        bad_program = programs[0] if defect else ""
        release = Release(number, self._scheduler.now_s, programs, bad_program, rules)
        self._history.releases.append(release)

        without = self.missed if self._rng.random() < 0.5 else ()
        self._update(release, without, ATTEMPTS_MAX)

    def _update(self, release: Release, without: Collection[str], attempts: int) -> None:
        """Run the command until it has begun a deployment, without the hosts that were silent."""
        has_begun = any(each.release is release for each in self._history.deployments)
        if has_begun or not attempts or release is not self._history.releases[-1]:
            return

        errors: Collection[str] = ()
        if (agent := self._director()) is not None:
            excluded = " ".join(name for name in without if name != agent.host.address)
            at_a_time = self._rng.choice([1, 2])
            options = at_a_time, TIMEOUT_S, HEALTHY_TIME_S, True, ""

            # The random key for the digests of environment files would make two runs differ.
            with mock.patch("secrets.token_hex", return_value="key"):
                errors = self._operators.call(agent, "begin_deployment", "", excluded, *options)
        self._later(RETRY_S, lambda: self._update(release, [*without, *errors], attempts - 1))

    def cancel(self, host: str = "") -> None:
        """Run `cluster update --cancel`, by default at a random director."""
        agent = self._hosts[host].agent if host else self._director()
        if agent is not None:
            self._operators.call(agent, "cancel_deployment")

    def move(self, target: str) -> None:
        """Run `supvisors move` for the application with `failover`."""
        if (agent := self._director()) is not None:
            self._operators.move(agent.host.address, GROUP, target)

    def _director(self) -> Agent | None:
        """Return the agent of a director that has the release, and that an operator can call."""
        agents = [
            host.agent
            for name, host in self._hosts.items()
            if host.agent is not None and host.agent.connected and not host.frozen
            if not host.setting.is_member and name not in self.missed
        ]
        return self._rng.choice(agents) if agents else None

    # --- the history -----------------------------------------------------------------------

    def _masters(self) -> list[Agent]:
        agents = (host.agent for host in self._hosts.values() if host.agent is not None)
        return [each for each in agents if _is_master(each)]

    def sample(self) -> None:
        """Record the deployments that a master has committed."""
        for agent in self._masters():
            for progress in agent.core._orchestrator.deployments.stored():
                self.latest = progress
                self._record(progress)

    def _record(self, progress: DeploymentRecords) -> None:
        record = progress.deployment
        now_s = self._scheduler.now_s
        if record.timestamp not in self._by_timestamp:
            self._by_timestamp[record.timestamp] = self._begun(progress)
            self._history.deployments.append(self._by_timestamp[record.timestamp])

        # A former master may still show an earlier state.
        deployment = self._by_timestamp[record.timestamp]
        if deployment.ended_s < NEVER and not record.state.has_ended:
            return
        if record.state.has_ended:
            deployment.ended_s = min(deployment.ended_s, now_s)
        deployment.has_succeeded = record.state is DeploymentState.SUCCEEDED
        deployment.state = record.state
        deployment.reason = record.reason
        deployment.is_cancelled = record.is_cancelled
        deployment.skipped = tuple(step.host for step in progress.in_state(StepState.SKIPPED))

    def _begun(self, progress: DeploymentRecords) -> Deployment:
        steps = [step for step in progress.steps.values() if step.changes]
        releases = self._history.releases
        number = max((int(step.changes[0].new) for step in steps), default=releases[-1].number)
        return Deployment(
            number=progress.deployment.number,
            release=next(each for each in releases if each.number == number),
            hosts=tuple(step.host for step in steps),
            healthy_time_s=progress.deployment.healthy_time_s,
            began_s=self._scheduler.now_s,
        )

    def wait(self) -> None:
        """Run until the deployments have ended. After a reversal, the files may be restored."""
        scheduler = self._scheduler
        until_s = scheduler.now_s + WAIT_S
        while scheduler.now_s < until_s and (
            scheduler.now_s < self._busy_until_s
            or any(each.ended_s == NEVER for each in self._history.deployments)
        ):
            scheduler.run(scheduler.now_s + 1.0)

        deployments = self._history.deployments
        has_failed = bool(deployments) and not any(each.has_succeeded for each in deployments)
        if self._restores_files and has_failed:
            for host in self._hosts.values():
                host.files.written = Version()

    def record_hosts(self) -> None:
        """Record what the deployments have left on the hosts, if a master can warn about it."""
        states = self._history.host_states
        states.clear()
        if not self._history.deployments or not (masters := self._masters()):
            return

        view = masters[0].view
        for name, host in self._hosts.items():
            if host.supervisord is not None:
                states[name] = HostState(
                    rules=host.stored_rules.sections,
                    is_pinned=any(each.update for each in host.supervisord.runs.programs.reports()),
                    is_reported=_is_reported(view, name),
                    files=host.files.written.number,
                )


def _bad_share(plan: Plan) -> float:
    """Return the probability of a bad release, which only a storm combines with other faults."""
    if plan.is_storm:
        return 0.45
    return 0.9 if plan.has_broken_programs else 0.0


def _is_master(agent: Agent) -> bool:
    master = agent.core._coordinator.leadership.master
    return master is not None and master.name == agent.host.address


def _is_reported(view: ClusterView, host: str) -> bool:
    """Return whether a warning names a host as outdated, or as having a failed release."""
    if any(each.code == "host_outdated" and host in each.title for each in view.notices):
        return True

    failed = {each.item for each in view.notices if each.code == "update_failed"}
    steps = (each.steps[host] for each in view.deployments if host in each.steps)
    return any(str(step.number) in failed and not step.is_closed for step in steps)
