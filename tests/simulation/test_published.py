"""Scenarios in which an agent could publish a false status, and cores that do."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

import pytest

from supvisors.core import Core, PeerLimits
from supvisors.core.explain import progress
from supvisors.domain.model import ProcessState
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import Action
from tests.support.sim import mutants
from tests.support.sim.faults import Fault
from tests.support.sim.runs import run_world
from tests.support.sim.scenarios import Scenario
from tests.support.sim.workload import Program

pytestmark = pytest.mark.slow

FALSE_STATUS: Final = "invariant/a-published-status-was-true-recently"

#: `huge` fits on no host, and so blocks `last`.
SHOP: Final = Scenario(
    rules={
        "shop:db": ProcessRule(
            start_sequence=1, addresses=("gamma",), required=True, expected_loading=60
        ),
        "shop:tool": ProcessRule(start_sequence=1, addresses=("beta",)),
        "shop:huge": ProcessRule(
            start_sequence=2, addresses=("gamma",), required=True, expected_loading=60
        ),
        "shop:last": ProcessRule(start_sequence=3, addresses=("beta",)),
    },
    programs={"shop:tool": Program(stop_time_s=(8.0, 8.0))},
)


def restart(name: str, for_s: float = 1.0, kind: str = "restart agent") -> Fault:
    return Fault(40.0, kind, (name,), for_s)


class ConfirmsAtOnce(Core):
    """Publishes its statuses before the other hosts have reported."""

    is_confirmed = True


class NeverConfirms(Core):
    """Withholds its statuses."""

    is_confirmed = False


class ForgetsFailuresWithoutMaster(Core):
    """Shows the state from before a failure while there is no master."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        progress: Any = self._orchestrator.views._progress
        override = progress._override
        progress._override = lambda cluster, name, marked, is_current: override(
            cluster, name, marked if is_current else {}, is_current
        )


class ForgetsFailuresWhileWaiting(Core):
    """Shows the state from before a failure while the program waits for another one."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        views: Any = self._orchestrator.views
        views._progress.is_still_failed = lambda _outcome: False
        views._as_shown = lambda outcome: outcome


CASES: Final[dict[str, tuple[Scenario, type[Core]]]] = {
    "a follower restarts": (replace(SHOP, faults=(restart("beta"),)), ConfirmsAtOnce),
    "a host reboots": (replace(SHOP, faults=(restart("beta", kind="reboot"),)), ConfirmsAtOnce),
    "the only agent restarts": (
        Scenario(
            hosts=1,
            rules={
                name: ProcessRule(start_sequence=1, expected_loading=60)
                for name in ("shop:db", "shop:huge")
            },
            faults=(restart("alpha"),),
        ),
        ConfirmsAtOnce,
    ),
    "the master restarts": (
        replace(SHOP, faults=(restart("alpha"),)),
        ForgetsFailuresWithoutMaster,
    ),
    "an agent restarts while another stays down": (
        replace(
            SHOP,
            limits=PeerLimits(synchro_timeout_s=600.0),
            faults=(
                restart("alpha", kind="kill agent"),
                restart("beta", kind="kill agent"),
                restart("gamma", 60.0, kind="kill agent"),
            ),
        ),
        mutants.without("show_last_known"),
    ),
    "an optional program restarts": (
        replace(SHOP, commands=((40.0, "alpha", Action.RESTART, "shop:tool"),)),
        ForgetsFailuresWhileWaiting,
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_every_published_status_is_true(name: str) -> None:
    scenario, _ = CASES[name]
    outcome = run_world(scenario.world())
    assert not outcome.failures, outcome


def test_stop_of_an_optional_program_publishes_no_false_status() -> None:
    scenario = replace(SHOP, commands=((40.0, "alpha", Action.STOP, "shop:tool"),))
    assert not run_world(scenario.world()).failures


def test_a_drained_program_is_no_failure_while_it_waits_for_the_one_that_it_requires() -> None:
    rule = ProcessRule(start_sequence=1, required=True, addresses=("alpha", "beta"))
    world = Scenario(
        rules={
            "shop:db": rule,
            "shop:web": replace(rule, requires=("shop:db",)),
            "shop:log": replace(rule, addresses=("gamma",)),
        },
        programs={"shop:db": Program(stop_time_s=(4.0, 4.0))},
        commands=((30.0, "alpha", Action.DRAIN, "alpha"),),
    ).world()
    assert run_world(world).failures == {}


def test_an_earlier_drain_does_not_excuse_a_hidden_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    rule = ProcessRule(start_sequence=1, required=True, addresses=("alpha",))
    scenario = Scenario(
        rules={
            "shop:db": rule,
            "shop:web": replace(rule, requires=("shop:db",)),
            "shop:log": replace(rule, addresses=("gamma",)),
        },
        programs={"shop:db": Program(stop_time_s=(4.0, 4.0))},
        commands=(
            (30.0, "alpha", Action.DRAIN, "alpha"),
            (50.0, "alpha", Action.UNDRAIN, "alpha"),
            (90.0, "alpha", Action.RESTART, "shop:db"),
            (90.0, "alpha", Action.RESTART, "shop:web"),
        ),
    )
    assert run_world(scenario.world()).failures == {}

    marks = progress._marks
    monkeypatch.setattr(progress, "_marks", lambda *args: (*marks(*args), progress._Mark.REPLACED))
    assert FALSE_STATUS in run_world(scenario.world()).failures


def test_new_agent_shows_a_program_as_fatal_while_an_earlier_one_restarts() -> None:
    scenario = replace(
        SHOP,
        rules={**SHOP.rules, "shop:tool": replace(SHOP.rules["shop:tool"], addresses=("alpha",))},
        commands=((38.0, "alpha", Action.RESTART, "shop:tool"),),
        faults=(restart("beta"),),
    )
    outcome = run_world(scenario.world())
    assert not outcome.failures, outcome


@pytest.mark.parametrize(
    "faults",
    [
        pytest.param([Fault(70.0, "restart agent", ("beta",), 1.0)], id="new agent"),
        pytest.param([Fault(70.0, "kill agent", ("gamma",), 20.0)], id="its host is silent"),
        pytest.param(
            [
                *(Fault(70.0, "kill agent", (name,), 35.0) for name in ("alpha", "delta", "omega")),
                *(Fault(at_s, "restart agent", ("gamma",), 1.0) for at_s in (85.0, 95.0)),
            ],
            id="its host is late twice without a master",
        ),
    ],
)
def test_program_that_a_reload_removed_from_its_only_host_stays_fatal(faults: list[Fault]) -> None:
    world = Scenario(
        hosts=5,
        rules={"shop:db": SHOP.rules["shop:db"]},
        faults=(Fault(20.0, "reload", ("gamma",), 1.0), *faults),
    ).world()

    def remove_groups_from_configuration() -> None:
        supervisord = world.hosts["gamma"].supervisord
        assert supervisord is not None
        supervisord._workload = replace(world.workload, has_group=0.0)

    world.scheduler.schedule(19.0, remove_groups_from_configuration)
    outcome = run_world(world)
    assert not outcome.failures, outcome


def test_program_stays_fatal_while_an_earlier_replica_starts_on_an_undrained_host() -> None:
    world = replace(
        SHOP,
        rules={**SHOP.rules, "shop:tool": ProcessRule(start_sequence=1, single=False)},
        manual=("shop",),
        commands=(
            (20.0, "alpha", Action.DRAIN, "beta"),
            (25.0, "alpha", Action.START_APPLICATION, "shop"),
            (40.0, "alpha", Action.UNDRAIN, "beta"),
        ),
    ).world()
    shown = {}

    def look() -> None:
        agent = world.hosts["alpha"].agent
        assert agent is not None
        shown.update({each.process_name: each.state for each in agent.core.statuses().processes})

    world.scheduler.schedule(40.5, look)
    assert not run_world(world).failures
    assert shown["huge"] is ProcessState.FATAL


@pytest.mark.parametrize("name", CASES)
def test_simulator_rejects_a_core_that_publishes_a_false_status(name: str) -> None:
    scenario, mutant = CASES[name]
    assert FALSE_STATUS in run_world(scenario.world(mutant)).failures


def test_simulator_rejects_a_core_that_withholds_its_statuses() -> None:
    scenario, _ = CASES["a follower restarts"]
    failures = run_world(scenario.world(NeverConfirms)).failures
    assert "invariant/statuses-are-published-in-time" in failures


def test_program_that_only_a_lost_host_has_stays_known_after_a_change_of_master() -> None:
    """Alpha's new agent declares gamma lost again, with only its table and beta's record."""
    rule = ProcessRule(
        start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
    )
    world = Scenario(
        rules={"blog:store": rule, "blog:web": rule},
        programs={"blog:store": Program(missing_on=("alpha", "beta"))},
        limits=PeerLimits(tick_period_s=0.25, auto_fence=True),
        faults=(
            Fault(15.0, "cut off", ("gamma",), 3.3),
            Fault(41.77, "restart agent", ("alpha",), 4.3),
        ),
        lasts_s=55.0,
    ).world()
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert [loss.host for loss in world.history.losses] == ["gamma", "gamma"]


def test_outdated_loss_record_of_a_follower_does_not_replace_newer_states() -> None:
    """Delta is cut off while omega is lost for the first time, and misses omega's return."""
    on_omega = ProcessRule(start_sequence=1, addresses=("omega",))
    world = Scenario(
        hosts=5,
        rules={"shop:web": on_omega, "pay:job": on_omega},
        manual=("pay",),
        commands=(
            (75.0, "alpha", Action.STOP, "shop:web"),
            (77.0, "alpha", Action.START, "pay:job"),
        ),
        faults=(
            Fault(20.0, "cut off", ("omega",), 40.0),
            Fault(55.0, "cut off", ("delta",), 32.0),
            Fault(85.0, "lose power", ("omega",), 100.0),
            *(Fault(86.0, "restart agent", (name,), 2.0) for name in ("alpha", "beta", "gamma")),
        ),
    ).world()
    shown = set()

    def look() -> None:
        for host in world.hosts.values():
            for each in host.agent.core.statuses().processes if host.agent else ():
                shown.add((each.process_name, each.state))

    world.scheduler.schedule(170.0, look)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert shown == {("web", ProcessState.STOPPED), ("job", ProcessState.FATAL)}
