"""A host is shut down in an orderly way and boots again."""

from __future__ import annotations

import pytest

from tests.integration.orchestration.scenario import Program, Scenario


def test_job_is_not_repeated_after_reboot(scenario: Scenario) -> None:
    scenario.start(
        Program("pay:salaries", "gamma", kind="job", failure_strategy="CONTINUE"),
        application_sequence=0,
    )
    scenario.hold("pay:salaries")
    scenario.supvisors("alpha").start_process("CONFIG", "pay:salaries", "", True)
    scenario.wait_running("pay:salaries")
    scenario.release("pay:salaries")
    scenario.wait_shown("pay:salaries", "EXITED")
    scenario.assert_never(lambda: scenario.starts("pay:salaries") > 1, "the job runs once")

    scenario.reboot("gamma")
    scenario.wait_master()

    scenario.check_never(lambda: scenario.starts("pay:salaries") > 1, "the job does not run again")


@pytest.mark.long("live-long")
def test_init_job_is_not_repeated_after_reboot_and_agent_restarts(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:migrate", "gamma", kind="init job"),
        Program("shop:web", "beta", start_sequence=2),
    )
    scenario.wait_running("shop:web")
    scenario.reboot("gamma")
    scenario.wait_master()
    scenario.assert_never(lambda: scenario.starts("shop:migrate") > 1, "the init job runs once")

    scenario.restart_agents()
    scenario.wait_master()

    scenario.check_never(
        lambda: scenario.starts("shop:migrate") > 1, "the init job does not run again"
    )
    assert scenario.running_on("shop:web") == ["beta"]


def test_stop_while_agent_is_down_survives_reboot(scenario: Scenario) -> None:
    # Only the rebooting host knows of the stop, so it must return before it counts as lost.
    scenario.start(Program("shop:web", "gamma,beta"), inactivity_ticks=60)
    host = scenario.wait_running("shop:web")
    scenario.stop_agents(host)
    scenario.supervisor(host).stopProcess("shop:web")
    assert scenario.running_on("shop:web") == []

    scenario.reboot(host)
    scenario.wait_master()

    scenario.check_never(lambda: scenario.starts("shop:web") > 1, "shop:web stays stopped")
