"""Scripted deployments, in which something happens as soon as they reach a certain state.

Alpha is the first master. The application runs on beta, and gamma is its first standby.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from supvisors.core.deployment.deployments import Deployments
from supvisors.core.deployment.machine import DeploymentRecords
from supvisors.core.deployment.standbys import Standbys
from supvisors.domain.deployments import DeploymentState, StepState
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.plugin.update.trial import Trial
from tests.support.sim.faults import Fault
from tests.support.sim.health import READINESS
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Key, Program
from tests.support.sim.world import World

WEB: Final = "blog", "web"
DASHBOARD: Final = "blog", "dashboard"
_RULE: Final = ProcessRule(
    start_sequence=1,
    required=True,
    addresses=("beta", "gamma", "alpha"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    readiness=READINESS,
    has_failover=True,
)
_CLUSTER: Final = Scenario(
    rules={"blog:web": _RULE},
    programs={"blog:web": Program(autostart=1.0, autorestart="unexpected")},
    colocated=("blog",),
    released=(WEB,),
)
#: A state of a deployment may last only a little longer than this.
_POLL_S: Final = 0.02

Event = Callable[[World], None]


@dataclass(frozen=True)
class Script:
    """A deployment of one release that also changes the rules.

    Attributes:
        when: the state of the deployment, or of beta's step, in which `event` happens.
        defect: the symptom of the release, or ''.
        missed: the hosts that do not receive it.
        dashboard: an optional program of the group, which the release does not change.
        healed_s: how long after the beginning all faults end.
    """

    when: DeploymentState | StepState = DeploymentState.RUNNING
    event: Event = lambda _world: None
    defect: str = ""
    missed: tuple[str, ...] = ()
    dashboard: Program | None = None
    begins_s: float = 8.0
    healed_s: float = 25.0

    def world(self) -> World:
        """Return the simulation, ready to run."""
        cluster = replace(_CLUSTER, lasts_s=self.begins_s + self.healed_s)
        if self.dashboard is not None:
            optional = replace(_RULE, required=False, readiness=None)
            cluster = replace(
                cluster,
                rules={**cluster.rules, "blog:dashboard": optional},
                programs={**cluster.programs, "blog:dashboard": self.dashboard},
            )

        world = cluster.world()
        world.deployer.missed = self.missed
        release = partial(world.deployer.release, self.defect, changes_rules=True)
        world.scheduler.schedule(self.begins_s, release)
        world.scheduler.schedule(self.begins_s, partial(self._poll, world))
        return world

    def _poll(self, world: World) -> None:
        world.deployer.sample()
        if (progress := world.deployer.latest) is not None and self._is_due(progress):
            self.event(world)
        else:
            assert not world.is_healed, f"the deployment has not reached {self.when!r}"
            world.scheduler.schedule(_POLL_S, partial(self._poll, world))

    def _is_due(self, progress: DeploymentRecords) -> bool:
        return self.when is progress.deployment.state or self.when is progress.steps["beta"].state


def split_pair(updated: str, defect: str, healed_s: float) -> World:
    """Return two disconnected hosts, of which one deploys `healed_s` before they meet again."""
    (other,) = {"alpha", "beta"} - {updated}
    begins_s = 40.0
    cluster = replace(
        _CLUSTER,
        hosts=2,
        quorum=1,
        rules={
            "blog:web": replace(
                _RULE, addresses=("alpha", "beta"), single=False, has_failover=False
            )
        },
        colocated=(),
        faults=(Fault(8.0, "cut off", ("beta",), begins_s + healed_s - 8.0),),
    )

    world = cluster.world()
    world.deployer.missed = (other,)
    world.scheduler.schedule(begins_s, partial(world.deployer.release, defect, changes_rules=True))
    return world


def wandering_dashboard(released: tuple[Key, ...]) -> World:
    """Return a deployment that begins after an optional program has crashed and changed hosts."""
    crashing = Program(autorestart="unexpected", exits=True, success=0.0, runtime_s=(3.0, 3.0))
    cluster = replace(
        _CLUSTER,
        rules={"blog:web": _RULE, "blog:dashboard": replace(_RULE, required=False, readiness=None)},
        programs={"blog:dashboard": crashing},
        colocated=(),
        released=released,
        lasts_s=15.0,
    )

    world = cluster.world()
    world.scheduler.schedule(14.0, world.deployer.release)
    return world


def fault(kind: str, host: str, for_s: float = 60.0) -> Event:
    """Return an event that injects a fault. It ends with all others at the latest."""
    return lambda world: world.inject(Fault(world.scheduler.now_s, kind, (host,), for_s))


def together(*events: Event) -> Event:
    """Return an event that consists of several."""

    def happen(world: World) -> None:
        for event in events:
            event(world)

    return happen


def _do_nothing(*_arguments: object) -> None:
    pass


_GOOD: Final = Script(healed_s=1.0)
_BAD: Final = replace(_GOOD, defect="crashes soon")

#: The failure, the script, and the attribute that is replaced, with its value.
DEPLOYMENT_PATCHES: Final = {
    "ignores-failures": (
        "deployment/bad-release-succeeded",
        _BAD,
        (Trial, "_include", _do_nothing),
    ),
    "skips-the-healthy-time": (
        "deployment/too-early",
        _GOOD,
        (Trial, "working_for_less", _do_nothing),
    ),
    "keeps-the-new-rules": (
        "deployment/wrong-rules",
        _BAD,
        (Deployments, "_revert_rules", _do_nothing),
    ),
    "marks-no-outdated-host": (
        "deployment/unreported",
        replace(_GOOD, missed=("gamma",)),
        (Standbys, "record_deployment", _do_nothing),
    ),
}
