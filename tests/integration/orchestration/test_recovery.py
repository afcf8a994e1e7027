"""A service comes back without an operator, as its own processes record it."""

from __future__ import annotations

import os
import signal
from contextlib import suppress

import pytest

from tests.integration.orchestration.scenario import Program, Scenario

WEB = "shop:web"


def test_programs_survive_a_sigterm_to_all_processes_of_their_host(scenario: Scenario) -> None:
    """This is how systemd stops a service by default. The programs exit with 0."""
    scenario.start(
        Program(WEB, "gamma,beta"), Program("lab:logger", "gamma,beta", failure_strategy="CONTINUE")
    )
    assert scenario.wait_running(WEB) == scenario.wait_running("lab:logger") == "gamma"
    gamma = scenario.hosts.by_name["gamma"]

    # The worst order: supervisord finds the programs' exits before it handles its own signal.
    os.kill(gamma.pid, signal.SIGSTOP)
    for pid in (*gamma.children(), gamma.pid):
        with suppress(ProcessLookupError):  # such as the child that writes the state files
            os.kill(pid, signal.SIGTERM)
    scenario.wait(
        lambda: not scenario.running_on(WEB) + scenario.running_on("lab:logger"), "both exit"
    )
    os.kill(gamma.pid, signal.SIGCONT)
    gamma.wait_ended()
    scenario.wait_master("alpha", "beta")
    scenario.check_eventually(lambda: scenario.running_on(WEB) == ["beta"], "web moves")
    scenario.check(scenario.starts("lab:logger") == 1, "logger waits for its host")

    scenario.boot("gamma")
    scenario.wait_master()
    scenario.check_eventually(
        lambda: scenario.running_on("lab:logger") == ["gamma"], "logger starts again"
    )
    scenario.check(scenario.running_on(WEB) == ["beta"], "web does not move back")


def test_application_is_moved_off_a_host_that_is_shut_down(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:migrate", "gamma,beta", kind="init job", failure_strategy="CONTINUE"),
        Program(WEB, "gamma,beta", start_sequence=2, failure_strategy="CONTINUE"),
    )
    assert scenario.wait_running(WEB) == "gamma"
    scenario.hosts.by_name["gamma"].stop()
    master = scenario.wait_master("alpha", "beta")
    scenario.wait_shown(WEB, "STOPPED", master)

    scenario.supvisors(master).move_process("shop:*", "beta", True)

    scenario.check(scenario.wait_running(WEB) == "beta", "web runs on beta")


def test_expected_exit_is_a_failure_only_with_a_health_check(scenario: Scenario) -> None:
    scenario.start(Program(WEB, "gamma", within_s=60), Program("lab:batch", "gamma"))
    scenario.wait_running("lab:batch")
    scenario.wait_running(WEB)
    scenario.wait_health(WEB, "READY")

    for namespec in ("lab:batch", WEB):
        os.kill(scenario.recorded("started", namespec)[-1].pid, signal.SIGTERM)

    scenario.check_eventually(lambda: scenario.starts(WEB) == 2, "web starts again")
    scenario.check(scenario.starts("lab:batch") == 1, "batch has completed")


def test_service_leaves_a_host_on_which_supervisor_keeps_restarting_it(scenario: Scenario) -> None:
    scenario.start(Program(WEB, "gamma,beta", autorestart=True))
    gamma = scenario.hosts.by_name["gamma"]
    for count in (1, 2, 3):
        scenario.wait_recorded("started", WEB, count)
        gamma.wait_state(WEB, "RUNNING")
        assert scenario.wait_running(WEB) == "gamma"
        scenario.crash(WEB)

    scenario.check_eventually(lambda: scenario.running_on(WEB) == ["beta"], "web moves")
    scenario.check(not scenario.recorded("duplicate", WEB), "web never runs twice")


def replace_disconnected_copy(scenario: Scenario) -> None:
    scenario.start(Program(WEB, "gamma,beta"), namespaces=True)
    assert scenario.wait_running(WEB) == "gamma"
    scenario.disconnect("gamma")
    scenario.wait_silent("gamma")
    scenario.wait_shown(WEB, "RUNNING", "alpha", "beta")
    scenario.wait(lambda: scenario.running_on(WEB) == ["gamma", "beta"], "web is replaced")


@pytest.mark.needs("netns")
def test_replaced_copy_is_stopped_when_its_host_returns(scenario: Scenario) -> None:
    replace_disconnected_copy(scenario)

    scenario.reconnect()
    scenario.wait_master()

    scenario.check_eventually(lambda: scenario.running_on(WEB) == ["beta"], "one copy remains")
    scenario.check(scenario.starts(WEB) == 2, "the replacement is not restarted")


@pytest.mark.needs("netns")
def test_stop_of_a_replaced_copy_ends_only_that_copy(scenario: Scenario) -> None:
    replace_disconnected_copy(scenario)
    scenario.assert_never(lambda: scenario.running_on(WEB) != ["gamma", "beta"], "both run")

    scenario.supervisor("gamma").stopProcess(WEB)
    scenario.reconnect()
    scenario.wait_master()

    scenario.check_never(lambda: scenario.running_on(WEB) != ["beta"], "the service keeps running")
