"""Hosts lose power while programs are running, starting or restarting."""

from __future__ import annotations

import pytest

from tests.integration.orchestration.scenario import Program, Scenario

#: Longer than a new master waits before it starts a program that it finds down.
TAKEOVER_S = 8.0


def cut_power_of_master(scenario: Scenario) -> None:
    """Kill the master's host once gamma knows the current plan, and wait for the next master."""
    scenario.wait(scenario.supvisors("gamma").get_plans, "gamma knows the plan")
    master = scenario.wait_master()
    assert master != "gamma"
    scenario.hosts.kill_host(master)
    scenario.wait_silent(master)


def test_program_waits_for_init_job_after_master_loses_power(scenario: Scenario) -> None:
    scenario.hold("shop:migrate")
    scenario.start(
        Program("shop:migrate", "gamma", kind="init job"), Program("shop:web", start_sequence=2)
    )
    scenario.wait_running("shop:migrate")

    cut_power_of_master(scenario)

    scenario.assert_never(
        lambda: scenario.starts("shop:web"), "shop:web waits for the init job", TAKEOVER_S
    )
    scenario.release("shop:migrate")
    scenario.wait_running("shop:web")
    scenario.assert_never(
        lambda: scenario.starts("shop:migrate") > 1 or scenario.starts("shop:web") > 1,
        "each program starts once",
    )
    assert len(scenario.recorded("exited", "shop:migrate")) == 1


def test_rolling_restart_continues_after_master_loses_power(scenario: Scenario) -> None:
    first, second, third = namespecs = [f"shop:web_{number}" for number in range(3)]
    scenario.start(*(Program(namespec, "gamma") for namespec in namespecs))
    for namespec in namespecs:
        scenario.wait_running(namespec)
    scenario.hold(second)
    result = scenario.background.submit(
        scenario.supvisors("gamma").restart_programs, "shop:*", "", "", "", 1, True, 0
    )
    scenario.wait_recorded("stopping", second)
    scenario.wait_recorded("started", first, 2)
    # A later round trip to the master shows that gamma has received the master's acceptance.
    scenario.supvisors("gamma").get_versions(scenario.wait_master())

    cut_power_of_master(scenario)

    scenario.assert_never(
        lambda: scenario.recorded("stopping", third) or not scenario.running_on(first),
        "only one program is down at a time",
        TAKEOVER_S,
    )
    scenario.release(second)
    scenario.wait(result.done, "the restart command returns")
    assert result.result()["changed"]
    for namespec in namespecs:
        scenario.wait_recorded("started", namespec, 2)
    scenario.assert_never(
        lambda: any(scenario.starts(n) != 2 or not scenario.running_on(n) for n in namespecs),
        "each program is restarted once",
    )


def test_stop_drain_and_restart_survive_power_cut_of_all_hosts(scenario: Scenario) -> None:
    scenario.start(Program("shop:db"), Program("office:mail"), synchro_timeout_s=5)
    hosts = scenario.hosts
    scenario.wait_running("shop:db")
    scenario.wait_running("office:mail")
    hosts.kill_host("gamma")
    scenario.wait_silent("gamma")
    scenario.wait_running("shop:db")
    scenario.wait_running("office:mail")
    alpha = scenario.supvisors("alpha")
    alpha.stop_process("office:mail", True)
    alpha.drain("beta", True)
    assert scenario.wait_running("shop:db") == "alpha"
    mail_starts = scenario.starts("office:mail")
    db_stops = len(scenario.recorded("stopping", "shop:db"))
    scenario.hold("shop:db")
    alpha.restart_application("CONFIG", "shop", False)
    scenario.wait_recorded("stopping", "shop:db", db_stops + 1)
    scenario.wait(
        lambda: hosts.status("beta")["intents"] == hosts.status("alpha")["intents"],
        "beta knows the stop and the drain",
    )
    # This also gives beta time to save them, which it does in the background.
    scenario.assert_never(lambda: scenario.running_on("shop:db") != ["alpha"], "the restart waits")

    hosts.kill_host("alpha", "beta")
    scenario.release("shop:db")
    scenario.boot("beta", "gamma")  # alpha, which received the commands, stays off
    scenario.wait_master("beta", "gamma")

    assert scenario.wait_running("shop:db") == "gamma"
    scenario.assert_never(
        lambda: (
            scenario.starts("office:mail") > mail_starts
            or scenario.running_on("shop:db") != ["gamma"]
        ),
        "office:mail stays stopped, and shop:db stays on gamma",
        TAKEOVER_S,
    )


@pytest.mark.long("live-long")
def test_failover_of_whole_application_runs_its_init_job_first(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:mount", "gamma,beta", kind="init job"),
        Program("shop:db", "gamma,beta", start_sequence=2),
    )
    assert scenario.wait_running("shop:db") == "gamma"
    scenario.hold("shop:mount")

    scenario.hosts.kill_host("gamma")
    scenario.wait_silent("gamma")

    scenario.check_never(lambda: scenario.starts("shop:db") > 1, "shop:db waits for the init job")
    assert scenario.wait_running("shop:mount") == "beta"
    scenario.release("shop:mount")
    assert scenario.wait_running("shop:db") == "beta"


@pytest.mark.long("live-long")
def test_application_starts_from_the_beginning_if_a_member_never_returns(
    scenario: Scenario,
) -> None:
    scenario.start(
        Program("shop:mount", "alpha", kind="init job"),
        Program("shop:db", "member,alpha", start_sequence=2, failure_strategy="CONTINUE"),
        Program("shop:web", "alpha", start_sequence=3),
        names=("alpha", "member"),
        synchro_timeout_s=15,
        options="cluster = star\ndirectors = alpha",
    )
    scenario.wait_running("shop:web")
    assert scenario.running_on("shop:db") == ["member"]

    scenario.hosts.kill_host("alpha", "member")
    scenario.boot("alpha")
    scenario.wait_recorded("started", "shop:web", 2)

    scenario.check(scenario.starts("shop:mount") == 2, "the init job runs before shop:web")
    scenario.wait(lambda: scenario.running_on("shop:db") == ["alpha"], "shop:db starts on alpha")
