"""A deployment ends with one release and its rules, whatever happens in any of its states."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.orchestration.cleanup import MISSING_S
from supvisors.domain.deployments import DeploymentState, StepState
from tests.support.checker.history import NEVER
from tests.support.sim.deployment_scenarios import (
    DASHBOARD,
    DEPLOYMENT_PATCHES,
    WEB,
    Script,
    fault,
    split_pair,
    together,
    wandering_dashboard,
)
from tests.support.sim.generator import TOPOLOGIES, find_world
from tests.support.sim.releases import Version
from tests.support.sim.runs import run_world
from tests.support.sim.workload import Key, Program
from tests.support.sim.world import World

pytestmark = pytest.mark.slow

SUCCEEDED = DeploymentState.SUCCEEDED
REVERTED = DeploymentState.REVERTED


def play(script: Script, result: DeploymentState) -> World:
    """Run a script, and check the history and the result of its last deployment."""
    world = script.world()
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert world.history.deployments[-1].state == result, world.history.deployments[-1]
    return world


def releases(world: World) -> list[int]:
    """Return the releases that alpha, beta and gamma have loaded."""
    latest = {load.host: load.release for load in world.history.loads}
    return [latest[host] for host in world.hosts]


def serving(world: World) -> list[str]:
    return [run.host for run in world.history.runs if run.end_s == NEVER]


def reported(world: World) -> list[str]:
    return [host for host, state in world.history.host_states.items() if state.is_reported]


def outdated_warnings(world: World) -> list[str]:
    alpha = world.hosts["alpha"].agent
    assert alpha is not None
    return [each.title for each in alpha.view.notices if each.code == "host_outdated"]


def cancel_after_the_failover(world: World) -> None:
    world.scheduler.schedule(8.0, lambda: world.deployer.cancel("alpha"))


def crash(world: World) -> None:
    world.hosts["beta"].when_awake(lambda supervisord: supervisord.crash(WEB))


def test_good_release_reaches_all_hosts_without_a_move() -> None:
    world = play(Script(begins_s=28.0, healed_s=1.0), SUCCEEDED)
    assert releases(world) == [2, 2, 2]
    assert [run.host for run in world.history.runs] == ["beta", "beta"]

    # The standbys load side by side, without the healthy time.
    _, first, second = (load for load in world.history.loads if load.release == 2)
    assert second.at_s < first.at_s + 0.1
    assert world.history.deployments[0].ended_s < first.at_s + 2.0


def test_records_outlast_the_cleanup_of_removed_programs() -> None:
    world = play(Script(defect="cannot start", healed_s=1.5 * MISSING_S), REVERTED)
    assert reported(world) == ["alpha", "beta", "gamma"]


def test_host_that_misses_a_release_is_reported() -> None:
    world = play(Script(missed=("gamma",), healed_s=1.0), SUCCEEDED)
    assert releases(world) == [2, 2, 1]
    assert reported(world) == ["gamma"]


def test_broken_optional_program_that_is_starting_at_the_beginning_causes_no_reversal() -> None:
    dashboard = Program(start_failures=1.0)
    world = play(Script(dashboard=dashboard, begins_s=3.0, healed_s=1.0), SUCCEEDED)
    first = next(run for run in world.history.runs if run.program == "blog:dashboard")
    assert first.is_alive(world.history.deployments[0].began_s)


@pytest.mark.parametrize(
    ("released", "result"), [((WEB, DASHBOARD), SUCCEEDED), ((DASHBOARD,), REVERTED)]
)
def test_optional_program_that_crashes_from_host_to_host_reverts_only_its_own_repair(
    released: tuple[Key, ...], result: DeploymentState
) -> None:
    world = wandering_dashboard(released)
    assert not run_world(world).failures
    assert world.history.deployments[-1].state == result


@pytest.mark.parametrize("defect", ["cannot start", "never ready"])
def test_bad_release_is_reverted_before_it_reaches_a_standby(defect: str) -> None:
    world = play(Script(defect=defect, healed_s=1.0), REVERTED)
    assert {load.host for load in world.history.loads if load.release == 2} == {"beta"}
    assert serving(world) == ["beta"]


@pytest.mark.parametrize(
    "state", [StepState.PENDING, StepState.LOADING, StepState.TESTING, DeploymentState.CONFIRMING]
)
def test_new_master_completes_the_deployment(state: DeploymentState | StepState) -> None:
    world = play(Script(state, fault("lose power", "alpha")), SUCCEEDED)
    assert releases(world) == [2, 2, 2]
    assert serving(world) == ["beta"]


def test_new_master_completes_the_reversal_and_reports_the_host_that_boots_into_it() -> None:
    script = Script(DeploymentState.REVERTING, fault("lose power", "alpha"), "crashes soon")
    world = play(script, REVERTED)
    assert releases(world) == [2, 1, 1]
    assert "alpha" in reported(world)


def test_application_fails_over_with_the_old_release_when_the_host_under_test_dies() -> None:
    world = play(Script(StepState.TESTING, fault("lose power", "beta"), healed_s=35.0), REVERTED)
    assert {load.host for load in world.history.loads if load.release == 2} == {"beta"}
    assert serving(world) == ["gamma"]


def test_standby_that_has_booted_with_a_release_is_outdated_after_its_reversal() -> None:
    def boot_with_the_release() -> None:
        world.hosts["gamma"].files.written = Version(2, "cannot start", "options-2")
        fault("lose power", "gamma", 2.0)(world)

    world = Script(defect="cannot start", begins_s=25.0, healed_s=1.0).world()
    world.scheduler.schedule(8.0, boot_with_the_release)
    world.scheduler.schedule(40.0, lambda: outdated.extend(outdated_warnings(world)))
    outdated: list[str] = []
    run_world(world)

    assert outdated == ["gamma has loaded the release of blog that update 1 reverted"]


@pytest.mark.parametrize("state", [StepState.PENDING, StepState.TESTING])
def test_standbys_wait_for_an_active_host_whose_agent_is_silent(state: StepState) -> None:
    event = fault("kill agent", "beta", 90.0)
    world = play(Script(state, event, "crashes soon", healed_s=75.0), REVERTED)
    assert {load.host for load in world.history.loads if load.release == 2} == {"beta"}


def test_host_that_was_cut_off_and_has_reverted_is_reported_after_the_success() -> None:
    event = together(fault("cut off", "beta"), crash)
    world = play(Script(StepState.PASSED, event, healed_s=35.0), SUCCEEDED)
    assert releases(world) == [2, 1, 2]
    assert reported(world) == ["beta"]


def test_host_that_was_cut_off_keeps_the_release_after_the_success() -> None:
    world = play(Script(StepState.PASSED, fault("cut off", "beta"), healed_s=35.0), SUCCEEDED)
    assert world.history.deployments[0].skipped == ("beta",)
    assert releases(world) == [2, 2, 2]
    assert reported(world) == []


def test_host_that_was_cut_off_reverts_when_it_returns_after_the_reversal() -> None:
    event = together(fault("cut off", "beta"), cancel_after_the_failover)
    world = play(Script(StepState.TESTING, event), REVERTED)
    assert world.history.deployments[0].ended_s < world.plan.heal_s
    assert releases(world) == [1, 1, 1]


@pytest.mark.parametrize("healed_s", [10.0, 25.0], ids=["running", "ended"])
@pytest.mark.parametrize(("updated", "other"), [("alpha", "beta"), ("beta", "alpha")])
def test_deployment_survives_the_meeting_of_two_masters(
    updated: str, other: str, healed_s: float
) -> None:
    world = split_pair(updated, "", healed_s)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert [each.state for each in world.history.deployments] == [SUCCEEDED]
    assert reported(world) == [other]


@pytest.mark.parametrize("updated", ["alpha", "beta"])
def test_rules_of_a_bad_release_are_reverted_after_two_masters_have_met(updated: str) -> None:
    world = split_pair(updated, "never ready", healed_s=10.0)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert releases(world) == [1, 1]
    assert {state.rules for state in world.history.host_states.values()} == {""}


def test_host_that_reverts_a_failed_release_after_missing_its_repair_is_reported() -> None:
    def repair_without_beta(world: World) -> None:
        world.deployer.missed = ("beta",)
        world.scheduler.schedule(16.0, world.deployer.release)

    event = together(fault("cut off", "beta"), cancel_after_the_failover, repair_without_beta)
    world = play(Script(StepState.TESTING, event, healed_s=50.0), SUCCEEDED)
    assert releases(world) == [3, 1, 3]

    alpha = world.hosts["alpha"].agent
    assert alpha is not None
    assert "host_outdated" in {each.code for each in alpha.view.notices}


def test_host_that_reverts_just_before_the_confirmation_reverts_the_deployment() -> None:
    def crash_at_the_last_load(world: World) -> None:
        if releases(world) == [2, 2, 2]:
            # The master still has the report that beta has passed.
            fault("freeze agent", "beta", 2.0)(world)
            crash(world)
        else:
            world.scheduler.schedule(0.01, lambda: crash_at_the_last_load(world))

    world = play(Script(StepState.PASSED, crash_at_the_last_load), REVERTED)
    assert releases(world) == [1, 1, 1]


def test_release_is_tested_on_the_standby_to_which_the_application_has_moved() -> None:
    script = Script(StepState.STARTING, lambda world: world.deployer.move("gamma"), healed_s=10.0)
    world = play(script, SUCCEEDED)
    assert serving(world) == ["gamma"]

    world = play(replace(script, defect="never ready"), REVERTED)
    assert serving(world) == ["gamma"]
    assert releases(world) == [1, 1, 1]


def test_repair_replaces_a_deployment_that_waits_for_its_release() -> None:
    script = Script(StepState.STARTING, lambda world: world.deployer.release(), "never ready")
    world = play(script, SUCCEEDED)
    assert world.history.deployments[0].state == DeploymentState.REPLACED
    assert releases(world) == [3, 3, 3]


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_random_seed_deploys_without_a_violation(name: str) -> None:
    world = find_world(name, lambda world: world.workload.released and not world.plan.is_storm)
    outcome = run_world(world)
    assert not outcome.failures, outcome
    assert world.history.deployments


@pytest.mark.parametrize("name", DEPLOYMENT_PATCHES)
def test_checker_rejects_deliberately_broken_deployments(
    name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The tests above show that the real code passes such scripts."""
    failure, script, (owner, attribute, value) = DEPLOYMENT_PATCHES[name]
    monkeypatch.setattr(owner, attribute, value)
    assert failure in run_world(script.world()).failures
