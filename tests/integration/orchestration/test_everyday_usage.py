"""Supervisor's own commands, options and plugins are used as on a host without a cluster."""

from __future__ import annotations

import pytest

from tests.integration.orchestration.scenario import Program, Scenario
from tests.support.live.harness import alive

pytestmark = pytest.mark.long("live-long")

TWO_HOSTS = ("alpha", "beta")


def test_restart_all_on_standby_host_starts_no_duplicate(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:db", "alpha,beta"),
        Program("shop:web", "beta"),
        Program("shop:cache", "alpha", instances="each"),
        names=TWO_HOSTS,
    )
    assert scenario.wait_running("shop:db") == "alpha"
    scenario.wait_running("shop:web")

    scenario.hosts.by_name["beta"].ctl("restart", "all")

    scenario.check_eventually(
        lambda: scenario.starts("shop:web") == 2 and scenario.running_on("shop:web") == ["beta"],
        "the host's own program is restarted",
    )
    scenario.check(scenario.starts("shop:db") == 1, "shop:db starts only once")
    assert scenario.running_on("shop:db") == ["alpha"]
    assert scenario.running_on("shop:cache") == ["alpha"]


def test_drain_waits_for_child_of_wrapper_script(scenario: Scenario) -> None:
    scenario.start(Program("shop:worker", "beta,alpha", has_wrapper=True), names=TWO_HOSTS)
    assert scenario.wait_running("shop:worker") == "beta"
    wrapper_pid = scenario.hosts.by_name["beta"].info("shop:worker")["pid"]
    scenario.hold("shop:worker")

    drain = scenario.background.submit(scenario.supvisors("alpha").drain, "beta", True)
    scenario.wait_recorded("stopping", "shop:worker")
    scenario.wait(lambda: not alive(wrapper_pid), "the wrapper exits before its child")

    scenario.check_never(
        lambda: scenario.starts("shop:worker") > 1, "no worker starts while the child is alive", 5
    )
    scenario.release("shop:worker")
    assert drain.result() is True
    assert scenario.wait_running("shop:worker") == "alpha"
    assert scenario.recorded("duplicate", "shop:worker") == []


def test_program_runs_again_after_update_by_another_plugin(scenario: Scenario) -> None:
    scenario.start(Program("shop:db"), names=("alpha",), plugin="dashboard")
    scenario.wait_running("shop:db")
    hosts = scenario.hosts
    hosts.programs += "environment = RELEASE=2\n"  # extends the section of shop:db
    hosts.write("alpha", hosts.names)

    request = hosts.by_name["alpha"].directory / "shop.update"
    request.touch()
    scenario.wait(lambda: not request.exists(), "the plugin finishes the update")

    scenario.check_eventually(
        lambda: scenario.starts("shop:db") == 2 and scenario.running_on("shop:db"),
        "shop:db runs again",
    )


def test_program_that_was_moved_by_hand_keeps_its_failover(scenario: Scenario) -> None:
    scenario.start(Program("shop:db", "beta,gamma"))
    assert scenario.wait_running("shop:db") == "beta"
    scenario.supervisor("beta").stopProcess("shop:db")
    scenario.supervisor("gamma").startProcess("shop:db")
    assert scenario.wait_running("shop:db") == "gamma"

    scenario.hosts.kill_host("gamma")
    scenario.wait_silent("gamma")

    scenario.check_eventually(
        lambda: scenario.running_on("shop:db") == ["beta"], "shop:db fails over to beta"
    )


def start_shop(scenario: Scenario, strategy: str) -> None:
    """Start an application whose `db` has a failure strategy and the default `autorestart`."""
    scenario.start(
        Program("shop:db", "beta", failure_strategy=strategy, autorestart=None),
        Program("shop:web", "alpha", start_sequence=2, autorestart=None),
        names=TWO_HOSTS,
    )
    scenario.wait_running("shop:db")
    scenario.wait_running("shop:web")


def test_stop_application_strategy_applies_to_a_crash_despite_default_autorestart(
    scenario: Scenario,
) -> None:
    start_shop(scenario, "STOP_APPLICATION")

    scenario.crash("shop:db")

    scenario.check_eventually(lambda: not scenario.running_on("shop:web"), "shop:web is stopped")
    scenario.check(scenario.starts("shop:db") == 1, "Supervisor does not restart shop:db")


def test_restart_application_strategy_applies_to_a_crash_despite_default_autorestart(
    scenario: Scenario,
) -> None:
    start_shop(scenario, "RESTART_APPLICATION")
    scenario.hold("shop:web")

    scenario.crash("shop:db")

    scenario.check_eventually(lambda: scenario.recorded("stopping", "shop:web"), "shop:web stops")
    scenario.check(scenario.starts("shop:db") == 1, "shop:db waits until shop:web has stopped")
    scenario.release("shop:web")
    scenario.check_eventually(
        lambda: all(
            scenario.starts(name) == 2 and scenario.running_on(name)
            for name in ("shop:db", "shop:web")
        ),
        "both programs are restarted once",
    )
