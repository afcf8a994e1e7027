"""Scripted simulations of difficult cases, including all of `tests/integration/orchestration/`.

Random seeds reach these only by chance.
In all of them alpha is the first master, and a program starts on the first host of its rule.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from supvisors.core import Core, PeerLimits
from supvisors.domain.model import Topology
from supvisors.domain.rules import (
    MOVE_AFTER_S,
    ApplicationRule,
    Distribution,
    Failover,
    ProcessRule,
    RunningFailureStrategy,
    StartingStrategy,
)
from supvisors.domain.runs import ProgramKind
from tests.support.checker.history import NEVER, Action, application_of
from tests.support.sim.faults import NAMES, Fault, Plan
from tests.support.sim.health import LIVENESS
from tests.support.sim.operators import ALL
from tests.support.sim.star_world import StarWorld
from tests.support.sim.workload import Key, Program, Workload
from tests.support.sim.world import World


@dataclass(frozen=True, kw_only=True)
class Scenario:
    """A cluster, and what happens to it.

    Attributes:
        programs: how the programs behave that are not plain services. One without a rule is
            unmanaged.
        manual: the applications with start sequence 0.
        sequences: the start sequences of the other applications, where they are not 1.
        colocated: the applications that must stay on one host.
        strategies: the starting strategies of the applications that have their own.
        commands: each with its time, its host and its target.
        waits: the commands wait for their results.
        topology: in a star and with NATS, the first three hosts are the directors.
        absent: a host that stays down once the faults have ended.
        is_absence_orderly, is_storm, edited_rules, released: as in `Plan` and in `Workload`.
        lasts_s: the faults end no earlier, because the test injects further ones.
    """

    rules: Mapping[str, ProcessRule]
    faults: tuple[Fault, ...] = ()
    programs: Mapping[str, Program] = field(default_factory=dict)
    manual: tuple[str, ...] = ()
    sequences: Mapping[str, int] = field(default_factory=dict)
    colocated: tuple[str, ...] = ()
    strategies: Mapping[str, StartingStrategy] = field(default_factory=dict)
    commands: tuple[tuple[float, str, Action, str], ...] = ()
    waits: bool = True
    hosts: int = 3
    quorum: int | None = None
    topology: Topology = Topology.MESH
    limits: PeerLimits = field(default_factory=PeerLimits)
    absent: str = ""
    is_absence_orderly: bool = False
    is_storm: bool = False
    edited_rules: Mapping[str, ProcessRule] = field(default_factory=dict)
    released: tuple[Key, ...] = ()
    lasts_s: float = 0.0

    def world(self, make_core: type[Core] = Core) -> World:
        """Return the simulation, ready to run."""
        names = NAMES[: self.hosts]
        times_s = [at_s for f in self.faults for at_s in (f.at_s, f.at_s + f.for_s) if at_s < NEVER]
        heal_s = 1.0 + max([self.lasts_s, *times_s, *(command[0] for command in self.commands)])
        lists = dict.fromkeys(names, names)
        starts_s = dict.fromkeys(names, 0.0)
        plan = Plan(False, lists, starts_s, self.limits, self.faults, heal_s, self.absent)
        plan = replace(plan, is_absence_orderly=self.is_absence_orderly, is_storm=self.is_storm)
        if self.topology is not Topology.MESH:
            plan = replace(plan, topology=self.topology, directors=names[:3])

        applications = dict.fromkeys(map(application_of, self.rules))
        workload = Workload(
            programs={
                (application_of(name), name.partition(":")[2]): self.programs.get(name, Program())
                for name in {**self.rules, **self.programs}
            },
            process_rules=self.rules,
            edited_rules=self.edited_rules,
            released=self.released,
            quorum=self.quorum,
            application_rules={name: self._application_rule(name) for name in applications},
        )

        kind = StarWorld if plan.directors else World
        world = kind(plan, workload, make_core=make_core)
        for at_s, host, action, target in self.commands:
            issue = partial(world.operators.issue, host, action, target, waits=self.waits)
            world.scheduler.schedule(at_s, issue)
        return world

    def _application_rule(self, name: str) -> ApplicationRule:
        rule = ApplicationRule(self.sequences.get(name, int(name not in self.manual)))
        own = [each for program, each in self.rules.items() if application_of(program) == name]
        rule = replace(
            rule, starting_strategy=self.strategies.get(name), move_after=own[0].move_after
        )
        if name in self.colocated:
            if any(each.has_failover for each in own):
                rule = replace(rule, failover=Failover.TOGETHER)
            return replace(rule, distribution=Distribution.SINGLE_INSTANCE)
        return rule


def _service(*hosts: str, sequence: int = 1) -> ProcessRule:
    return ProcessRule(
        start_sequence=sequence,
        addresses=hosts,
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )


def _pinned(*hosts: str) -> ProcessRule:
    return ProcessRule(start_sequence=1, addresses=hosts)  # with CONTINUE, the default


def _init_job(host: str) -> ProcessRule:
    return replace(_pinned(host), required=True, wait_exit=True)


_SIDE: Final = replace(
    _service("*"), has_failover=True, infers_required=True, is_wait_explicit=True
)
_SPARING: Final = replace(_SIDE, move_after=15, is_wait_explicit=False)
_JOB: Final = Program(exits=True, runtime_s=(1.0, 1.0))
_LONG_JOB: Final = Program(exits=True, runtime_s=(50.0, 50.0))
_SLOW_TO_STOP: Final = Program(stop_time_s=(8.0, 8.0))

SCENARIOS: Final = {
    "second-copy-while-an-agent-is-down": Scenario(
        rules={"shop:db": _pinned("gamma", "beta")},
        faults=(
            Fault(30.0, "restart agent", ("gamma",), 50.0),
            Fault(32.0, "restart agent", ("alpha",), 1.0),
            Fault(32.0, "restart agent", ("beta",), 1.0),
        ),
    ),
    "unreported-repair-is-repeated": Scenario(
        hosts=5,
        rules={"shop:db": _service("delta", "omega")},
        commands=((30.0, "alpha", Action.DRAIN, "delta"), (36.0, "alpha", Action.UNDRAIN, "delta")),
        faults=(
            Fault(40.0, "freeze supervisord", ("delta",), 2.5),
            Fault(40.1, "crash", ("omega", "shop:db")),
            Fault(42.0, "kill agent", ("delta",), 40.0),
            Fault(42.0, "kill agent", ("alpha",), 40.0),
        ),
    ),
    "job-is-repeated-after-a-reboot": Scenario(
        rules={"pay:salaries": _pinned("gamma")},
        programs={"pay:salaries": _JOB},
        manual=("pay",),
        commands=((30.0, "alpha", Action.START, "pay:salaries"),),
        faults=(Fault(40.0, "reboot", ("gamma",), 3.0),),
    ),
    "init-job-is-repeated-after-agent-restarts": Scenario(
        rules={"shop:migrate": _init_job("gamma"), "shop:web": _service("beta", sequence=2)},
        programs={"shop:migrate": _JOB},
        faults=(Fault(30.0, "reboot", ("gamma",), 3.0), Fault(45.0, "restart all agents", (), 1.0)),
    ),
    "init-job-is-overtaken-after-an-agent-restart": Scenario(
        hosts=1,
        rules={"shop:migrate": _init_job("alpha"), "shop:web": _service("alpha", sequence=2)},
        programs={"shop:migrate": _LONG_JOB},
        faults=(Fault(30.0, "restart all agents", (), 1.0),),
    ),
    "stop-is-forgotten-while-the-agent-is-down": Scenario(
        rules={"shop:web": _service("gamma", "beta")},
        faults=(
            Fault(30.0, "restart agent", ("gamma",), 20.0),
            Fault(31.0, "stop manually", ("gamma", "shop:web")),
            Fault(35.0, "reboot", ("gamma",), 3.0),
        ),
    ),
    "failover-undoes-a-stop-on-a-disconnected-host": Scenario(
        rules={"shop:web": _service("gamma", "beta")},
        faults=(
            Fault(30.0, "cut off", ("gamma",), 15.0),
            Fault(30.5, "stop manually", ("gamma", "shop:web")),
        ),
    ),
    "autorestart-undoes-a-missed-stop": Scenario(
        rules={"shop:web": _pinned("gamma")},
        programs={"shop:web": Program(autorestart="always")},
        commands=((42.0, "alpha", Action.STOP, "shop:web"),),
        faults=(
            Fault(30.0, "cut off", ("gamma",), 25.0),
            Fault(50.0, "crash", ("gamma", "shop:web")),
        ),
    ),
    "new-master-forgets-the-restart-limit": Scenario(
        rules={"shop:web": replace(_service("gamma"), restart_limit=5)},
        programs={"shop:web": replace(_JOB, success=0.0)},
        faults=(Fault(50.0, "restart agent", ("alpha",), 30.0),),
    ),
    "restart-is-abandoned-when-all-agents-restart": Scenario(
        rules={"shop:db": _service("beta"), "shop:web": _service("gamma", sequence=2)},
        programs={"shop:db": _SLOW_TO_STOP},
        commands=((30.0, "alpha", Action.RESTART_APPLICATION, "shop"),),
        faults=(Fault(33.0, "restart all agents", (), 1.0),),
    ),
    "manually-started-program-stays-down-after-an-update": Scenario(
        rules={"lab:probe": _service("gamma", sequence=0)},
        faults=(
            Fault(30.0, "start manually", ("gamma", "lab:probe")),
            Fault(35.0, "restart all agents", (), 6.0),
            Fault(36.0, "update", ("gamma", "lab:probe")),
        ),
    ),
    "successful-restart-is-reported-as-failed": Scenario(
        rules={"shop:web": _service("beta")},
        programs={"shop:web": _SLOW_TO_STOP},
        commands=((30.0, "gamma", Action.RESTART_APPLICATION, "shop"),),
        faults=(Fault(32.0, "cut off", ("gamma",), 10.0),),
    ),
    "failover-skips-the-init-job": Scenario(
        rules={
            "shop:mount": replace(_init_job("gamma"), addresses=("gamma", "beta")),
            "shop:db": _service("gamma", "beta", sequence=2),
        },
        programs={"shop:mount": _JOB},
        faults=(Fault(40.0, "lose power", ("gamma",), 20.0),),
    ),
    "job-is-repeated-when-clocks-differ": Scenario(
        rules={"pay:salaries": _pinned("alpha"), "shop:web": _service("gamma")},
        programs={"pay:salaries": _JOB},
        manual=("pay",),
        commands=(
            (28.0, "gamma", Action.STOP, "shop:web"),
            (35.0, "alpha", Action.START, "pay:salaries"),
        ),
        faults=(Fault(0.0, "clock", ("gamma",), value=60.0),),
    ),
    "manually-started-init-job-is-overtaken": Scenario(
        rules={"shop:migrate": _init_job("gamma"), "shop:web": _service("beta", sequence=2)},
        programs={"shop:migrate": _LONG_JOB},
        faults=(Fault(0.1, "start manually", ("gamma", "shop:migrate")),),
    ),
    "disable-stops-a-starting-program": Scenario(
        rules={"shop:migrate": _init_job("gamma"), "shop:web": _service("beta", sequence=2)},
        programs={"shop:migrate": _LONG_JOB},
        commands=((30.0, "alpha", Action.DISABLE, "shop:migrate"),),
    ),
    "crash-is-missed-when-all-agents-restart": Scenario(
        rules={"shop:db": _service("gamma")},
        faults=(
            Fault(30.0, "restart all agents", (), 5.0),
            Fault(32.0, "crash", ("gamma", "shop:db")),
        ),
    ),
    "init-job-survives-the-loss-of-the-master": Scenario(
        rules={"shop:migrate": _init_job("gamma"), "shop:web": _service("beta", sequence=2)},
        programs={"shop:migrate": _LONG_JOB},
        faults=(Fault(30.0, "lose power", ("alpha",), 40.0),),
    ),
    "rolling-restart-survives-the-loss-of-the-master": Scenario(
        rules={f"shop:web_{number}": _service("gamma") for number in range(3)},
        programs={"shop:web_1": _SLOW_TO_STOP},
        commands=((30.0, "gamma", Action.ROLLING_RESTART, "shop:*"),),
        faults=(Fault(34.0, "lose power", ("alpha",), 40.0),),
    ),
    "stop-all-survives-the-loss-of-the-master": Scenario(
        rules={
            "base:db": _service("beta"),
            "mid:api": _service("beta"),
            "top:web": _service("gamma"),
        },
        sequences={"mid": 2, "top": 3},
        programs={"mid:api": _SLOW_TO_STOP, "top:web": _SLOW_TO_STOP},
        commands=((30.0, "gamma", Action.STOP_APPLICATION, ALL),),
        faults=(Fault(32.0, "lose power", ("alpha",), 40.0),),
    ),
    "start-all-survives-the-loss-of-the-master": Scenario(
        rules={
            "top:web": _service("beta"),
            "work:migrate": replace(_pinned("gamma", "beta"), wait_exit=True),
        },
        sequences={"top": 2},
        programs={"work:migrate": replace(_JOB, runtime_s=(20.0, 20.0))},
        commands=(
            (35.0, "beta", Action.STOP_APPLICATION, ALL),
            (45.0, "gamma", Action.START_APPLICATION, ALL),
        ),
        faults=(Fault(48.0, "lose power", ("alpha",), 40.0),),
    ),
    "stop-and-drain-survive-a-power-cut-of-all-hosts": Scenario(
        rules={"shop:db": _service(*NAMES[:3]), "office:mail": _service(*NAMES[:3])},
        programs={"shop:db": _SLOW_TO_STOP},
        commands=(
            (42.0, "alpha", Action.STOP, "office:mail"),
            (45.0, "alpha", Action.DRAIN, "beta"),
            (48.0, "alpha", Action.RESTART_APPLICATION, "shop"),
        ),
        faults=(
            Fault(30.0, "lose power", ("gamma",), 25.0),
            Fault(50.0, "lose power", ("alpha",), 50.0),
            Fault(50.0, "lose power", ("beta",), 5.0),
        ),
    ),
    "service-leaves-a-host-that-is-shut-down": Scenario(
        rules={"shop:db": _service("gamma", "beta")},
        faults=(Fault(30.0, "shut down", ("gamma",), 5.0),),
        absent="gamma",
        is_absence_orderly=True,
    ),
    "service-returns-after-an-outage": Scenario(
        rules={"shop:worker": _service("gamma", "beta")},
        faults=(Fault(30.0, "crashes soon", ("shop:worker", "gamma", "beta"), 120.0),),
    ),
    "service-with-autorestart-leaves-a-sick-host": Scenario(
        rules={"shop:web": _service("gamma", "beta")},
        programs={"shop:web": Program(autorestart="always")},
        faults=(Fault(30.0, "crashes soon", ("shop:web", "gamma"), NEVER),),
    ),
    "unhealthy-service-leaves-a-sick-host": Scenario(
        rules={"shop:web": replace(_service("gamma", "beta"), liveness=LIVENESS)},
        faults=(Fault(30.0, "hangs", ("shop:web", "gamma"), NEVER),),
    ),
    "service-waits-before-it-leaves-a-sick-host": Scenario(
        rules={"shop:web": replace(_service("gamma", "beta"), move_after=60)},
        faults=(Fault(30.0, "crashes soon", ("shop:web", "gamma"), NEVER),),
    ),
    "restarted-application-waits-before-it-leaves-a-sick-host": Scenario(
        rules={
            "shop:web": replace(_SIDE, required=True, liveness=LIVENESS, move_after=MOVE_AFTER_S),
            "shop:store": replace(_SIDE, move_after=MOVE_AFTER_S),
        },
        colocated=("shop",),
        commands=((30.0, "alpha", Action.RESTART, "shop:web"),),
        faults=(Fault(31.0, "hangs", ("shop:web", "alpha"), NEVER),),
    ),
    "replaced-copy-is-stopped-after-a-pause": Scenario(
        rules={"shop:web": _service("gamma", "beta")},
        faults=(Fault(30.0, "freeze host", ("gamma",), 10.0),),
    ),
    "stop-holds-during-the-back-off": Scenario(
        rules={"shop:web": _service("gamma")},
        faults=(Fault(30.0, "cannot start", ("shop:web", "gamma"), 120.0),),
        commands=((100.0, "alpha", Action.STOP, "shop:web"),),
    ),
    "colocated-service-returns-after-a-drain-during-the-back-off": Scenario(
        hosts=4,
        rules={"shop:db": replace(_service("gamma", "beta", "delta"), required=True)},
        colocated=("shop",),
        faults=(Fault(30.0, "crashes soon", ("shop:db", "gamma", "beta", "delta"), 150.0),),
        commands=((168.0, "alpha", Action.DRAIN, "delta"),),
    ),
    "drain-reports-a-program-that-a-rolling-restart-cannot-move": Scenario(
        rules={"shop:db": _service("beta"), "shop:web": _service("gamma", sequence=2)},
        programs={"shop:db": _SLOW_TO_STOP},
        commands=(
            (30.0, "alpha", Action.ROLLING_RESTART, "shop:*"),
            (32.0, "alpha", Action.DRAIN, "gamma"),
        ),
    ),
    "application-rests-after-it-has-tried-each-host": Scenario(
        hosts=2,
        rules={"shop:web": replace(_SIDE, required=True), "shop:store": _SIDE},
        colocated=("shop",),
        faults=(
            Fault(30.0, "cannot start", ("shop:web", "alpha"), NEVER),
            Fault(30.0, "cannot start", ("shop:web", "beta"), 90.0),
        ),
    ),
    "failing-service-leaves-a-working-one-alone": Scenario(
        rules={"shop:web": replace(_SPARING, required=True), "shop:store": _SPARING},
        colocated=("shop",),
        faults=(Fault(30.0, "cannot start", ("shop:web", "alpha"), 90.0),),
    ),
    "side-program-fails-a-while-after-a-failover": Scenario(
        rules={"shop:web": _SIDE, "shop:worker": _SIDE},
        colocated=("shop",),
        faults=(
            Fault(30.0, "lose power", ("alpha",), 20.0),
            Fault(120.0, "cannot start", ("shop:worker", "beta"), NEVER),
        ),
    ),
    "application-leaves-a-host-on-which-no-service-works": Scenario(
        rules={"shop:web": _SIDE, "shop:assets": _SIDE},
        programs={"shop:assets": replace(_JOB, kind=ProgramKind.ONE_SHOT)},
        colocated=("shop",),
        faults=(Fault(30.0, "cannot start", ("shop:web", "alpha"), NEVER),),
    ),
    "program-that-fails-everywhere-does-not-prolong-a-move": Scenario(
        rules={"shop:dashboard": _SIDE, "shop:web": _SIDE},
        programs={"shop:dashboard": Program(start_failures=1.0)},
        colocated=("shop",),
        faults=(Fault(0.0, "cannot start", ("shop:web", "alpha"), NEVER),),
    ),
    "stopped-required-program-keeps-its-application-on-a-sick-host": Scenario(
        rules=dict.fromkeys(("shop:web", "shop:store"), replace(_SIDE, required=True)),
        colocated=("shop",),
        commands=((30.0, "alpha", Action.STOP, "shop:store"),),
        faults=(Fault(35.0, "cannot start", ("shop:web", "alpha"), NEVER),),
    ),
    "omitted-program-is-not-fatal-while-the-agent-of-its-home-is-down": Scenario(
        rules={"shop:web": _SIDE, "shop:cron": _SIDE},
        programs={"shop:cron": Program(missing_on=("beta", "gamma"))},
        colocated=("shop",),
        commands=((10.0, "alpha", Action.DRAIN, "alpha"),),
        faults=(Fault(40.0, "restart agent", ("beta",), 8.0),),
    ),
    "new-rules-do-not-act-on-an-old-failure": Scenario(
        rules={"shop:db": _pinned("gamma"), "shop:web": _service("beta")},
        faults=(Fault(30.0, "crash", ("gamma", "shop:db")),),
        edited_rules={
            "shop:db": replace(
                _pinned("gamma"),
                running_failure_strategy=RunningFailureStrategy.RESTART_APPLICATION,
            )
        },
    ),
}
