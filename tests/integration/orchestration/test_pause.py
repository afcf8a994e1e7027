"""A paused application stays on its host, and behaves there as under plain Supervisor."""

from __future__ import annotations

import signal
from typing import Final
from xmlrpc.client import Fault

import pytest

from supvisors.cli.remote.caller import user_name
from tests.integration.orchestration.scenario import Program, Scenario
from tests.support.cli.harness import run
from tests.support.live.cluster import pause
from tests.support.live.supervisorctl import PLUGIN
from tests.support.messages import assert_mentions

DB: Final = "shop:db"
#: A program of another application. When it is fenced, the paused one would have been too.
UNPAUSED: Final = "batch:writer"
SELF_FENCE_S: Final = 6


def start(scenario: Scenario) -> None:
    """Start two self-fenced applications on gamma."""
    programs = (
        Program(name, "gamma,beta,alpha", autorestart=True, self_fence_s=SELF_FENCE_S)
        for name in (DB, UNPAUSED)
    )
    scenario.start(*programs, synchro_timeout_s=20)
    assert scenario.wait_running(DB) == scenario.wait_running(UNPAUSED) == "gamma"


def warnings(scenario: Scenario, host: str) -> str:
    return "\n".join(scenario.hosts.status(host)["warnings"])


def hosts_of_starts(scenario: Scenario) -> list[str]:
    return [each.host for each in scenario.recorded("started", DB)]


def test_paused_program_needs_no_agent_and_is_fenced_again_after_resume(scenario: Scenario) -> None:
    start(scenario)
    scenario.supvisors("beta").pause("shop", "new switch")
    assert run("pause", "shop:*", "-c", scenario.hosts.by_name["beta"].conf).returncode == 0
    with scenario.without_permit("gamma"):
        scenario.wait(lambda: not scenario.running_on(UNPAUSED), f"{UNPAUSED} is fenced")
        pause(SELF_FENCE_S / 2)  # until their former guard would have killed both
        assert scenario.running_on(DB) == hosts_of_starts(scenario) == ["gamma"]

        # Autorestart and `supervisorctl restart` work, but only on its own host.
        scenario.crash(DB)
        scenario.wait_recorded("started", DB, 2)
        scenario.supervisor("gamma").stopProcess(DB)
        scenario.supervisor("gamma").startProcess(DB)
        with pytest.raises(Fault):
            scenario.supervisor("beta").startProcess(DB)

    scenario.wait_running(DB)
    assert_mentions(warnings(scenario, "alpha"), user_name(), "UTC", "beta", "new switch")
    assert "is paused" in str(scenario.supvisors("alpha").why(DB))
    scenario.supvisors("alpha").resume()
    assert hosts_of_starts(scenario) == ["gamma"] * 3
    assert "new switch" not in warnings(scenario, "alpha")

    scenario.hosts.signal_host("gamma", signal.SIGSTOP)
    scenario.wait(lambda: scenario.running_on(DB) == ["beta"], f"{DB} fails over")
    scenario.hosts.kill_host("gamma")
    assert scenario.recorded("duplicate", DB) == []


def test_paused_program_stays_through_a_drain_and_a_restart_of_supervisord(
    scenario: Scenario,
) -> None:
    start(scenario)
    alpha = scenario.supvisors("alpha")
    alpha.pause("shop")
    with pytest.raises(Fault, match="supvisors resume shop"):
        alpha.move_process(DB, "beta")
    with pytest.raises(Fault, match=r"shop stays on gamma.*supvisors resume shop"):
        alpha.drain("gamma", True)
    assert scenario.wait_running(UNPAUSED) == "beta"

    scenario.reboot("gamma")
    scenario.wait_master()
    scenario.wait_running(DB)
    alpha.restart_application("CONFIG", "shop", True)
    scenario.wait_running(DB)
    assert hosts_of_starts(scenario) == ["gamma"] * 3

    alpha.resume("shop")
    scenario.wait(lambda: scenario.running_on(DB) == ["beta"], f"{DB} leaves the drained host")
    assert scenario.recorded("duplicate", DB) == []


def test_resume_starts_no_second_copy_until_the_silent_host_is_confirmed_to_be_off(
    scenario: Scenario,
) -> None:
    start(scenario)
    alpha = scenario.supvisors("alpha")
    alpha.pause("shop")
    with pytest.raises(Fault, match="gamma still responds"):
        alpha.resume("shop", "gamma")

    scenario.hosts.signal_host("gamma", signal.SIGSTOP)
    scenario.wait_silent("gamma")
    with pytest.raises(Fault, match="--confirm-off gamma"):
        alpha.resume("shop")

    # A new master must know about the unfenced copy too.
    scenario.restart_agents("alpha", "beta")
    scenario.wait(lambda: "beta" in scenario.running_on(UNPAUSED), f"{UNPAUSED} fails over")
    scenario.assert_never(lambda: scenario.starts(DB) > 1, "no second copy")
    hint = "make sure that it is switched off and run 'supvisors resume shop --confirm-off gamma'"
    assert hint in warnings(scenario, "alpha")

    scenario.hosts.kill_host("gamma")
    conf = scenario.hosts.by_name["alpha"].conf
    assert run("resume", "shop", "--confirm-off", "gamma", "-c", conf).returncode == 0
    assert scenario.wait_running(DB) == "beta"
    assert scenario.recorded("duplicate", DB) == []

    # The first `resume` has already ended the pause, so this one has only added the confirmation.
    history = run("history", "-c", scenario.hosts.by_name["beta"].conf).stdout
    assert_mentions(" ".join(history.split()), user_name(), "confirmed that gamma is off")


def test_drain_and_stop_fail_while_a_lost_host_may_run_a_paused_program(scenario: Scenario) -> None:
    start(scenario)
    alpha = scenario.supvisors("alpha")
    alpha.pause("shop")
    scenario.hosts.signal_host("gamma", signal.SIGSTOP)
    scenario.wait(lambda: "beta" in scenario.running_on(UNPAUSED), "gamma is declared lost")

    with pytest.raises(Fault, match=r"shop may still be running on gamma.*--confirm-off gamma"):
        alpha.drain("gamma", True)
    with pytest.raises(Fault, match=f"{DB} may still be running on gamma"):
        alpha.stop_application("shop", True)

    scenario.hosts.signal_host("gamma", signal.SIGCONT)
    scenario.wait(lambda: not scenario.running_on(DB), "the recorded stop takes effect")
    assert scenario.starts(DB) == 1


def test_stop_fails_if_a_lost_host_could_have_started_the_paused_program_again(
    scenario: Scenario,
) -> None:
    start(scenario)
    alpha = scenario.supvisors("alpha")
    alpha.pause("shop")
    scenario.supervisor("gamma").stopProcess(DB)
    scenario.wait_shown(DB, "STOPPED")
    scenario.hosts.signal_host("gamma", signal.SIGSTOP)
    scenario.wait_silent("gamma")

    with pytest.raises(Fault, match=f"{DB} may still be running on gamma"):
        alpha.stop_all_applications(True)
    with pytest.raises(Fault, match=f"{DB} may still be running on gamma"):
        alpha.stop_application("shop", True)
    with pytest.raises(Fault, match=f"{DB} may still be running on gamma"):
        alpha.stop_process(DB, True)
    scenario.hosts.kill_host("gamma")


def test_a_pause_that_comes_too_late_changes_nothing(
    scenario: Scenario,
) -> None:
    start(scenario)
    gamma = scenario.supvisors("gamma")
    scenario.stop_agents("alpha", "beta")
    scenario.wait(lambda: not scenario.hosts.status("gamma")["master"], "gamma has no master")
    with pytest.raises(Fault, match="master"):
        gamma.pause("shop", "too late")

    scenario.start_agents("alpha", "beta")
    scenario.wait_master()
    scenario.wait_running(DB)
    assert "too late" not in warnings(scenario, "gamma")


def test_resume_waits_for_a_host_that_could_start_its_stopped_program(scenario: Scenario) -> None:
    start(scenario)
    alpha = scenario.supvisors("alpha")
    alpha.pause("shop")
    scenario.supervisor("gamma").stopProcess(DB)
    scenario.wait_shown(DB, "STOPPED")

    # For a few seconds, the master cannot know that gamma has missed the command.
    scenario.hosts.signal_host("gamma", signal.SIGSTOP)
    with pytest.raises(Fault, match="--confirm-off gamma"):
        alpha.resume("shop")
    scenario.hosts.kill_host("gamma")


def test_supervisorctl_update_starts_a_paused_program_without_a_master(scenario: Scenario) -> None:
    start(scenario)
    scenario.supvisors("alpha").pause("shop")
    scenario.stop_agents()

    hosts = scenario.hosts
    hosts.programs = hosts.programs.replace("[program:db]", "[program:db]\nenvironment = RELEASE=2")
    hosts.write("gamma", hosts.names)
    hosts.by_name["gamma"].ctl("update")
    scenario.wait_recorded("started", DB, 2)
    assert scenario.running_on(DB) == ["gamma"]


def test_pause_of_a_removed_application_ends_with_its_hint(scenario: Scenario) -> None:
    start(scenario)
    api = scenario.supvisors("alpha")
    api.pause("shop")
    api.stop_application("shop")
    for host in scenario.hosts.names:
        scenario.supervisor(host).removeProcessGroup("shop")
    scenario.wait(lambda: "shop" not in str(api.get_all_applications_info()), "shop is gone")

    assert "'supvisors resume shop'" in warnings(scenario, "alpha")
    api.resume("shop")
    assert "'supvisors resume shop'" not in warnings(scenario, "alpha")


def shut_down(scenario: Scenario, name: str) -> str:
    host = scenario.hosts.by_name[name]
    host.conf.write_text(host.conf.read_text() + PLUGIN)
    return host.ctl("shutdown")


def test_orderly_shutdown_of_both_standbys_needs_no_pause(scenario: Scenario) -> None:
    start(scenario)
    assert shut_down(scenario, "alpha") == "Shut down\n"
    scenario.wait_master("beta", "gamma")
    assert shut_down(scenario, "beta") == "Shut down\n"
    pause(SELF_FENCE_S + 2)
    assert scenario.running_on(DB) == hosts_of_starts(scenario) == ["gamma"]


def test_drain_and_shutdown_of_the_only_director_warn(scenario: Scenario) -> None:
    scenario.start(Program(DB, "gamma", self_fence_s=SELF_FENCE_S), options="core = alpha")
    scenario.wait_running(DB)
    (warning,) = scenario.supvisors("gamma").plan_drain("alpha")["warnings"]
    assert "supvisors pause shop" in warning
    assert_mentions(shut_down(scenario, "alpha"), "supvisors pause shop")


def test_program_that_was_adopted_during_a_pause_survives_the_resume(scenario: Scenario) -> None:
    start(scenario)
    scenario.supvisors("alpha").pause("shop")
    scenario.hosts.signal_supervisord("gamma", signal.SIGKILL)
    scenario.hosts.by_name["gamma"].wait_ended()
    scenario.boot("gamma")
    scenario.wait_master()

    scenario.supvisors("alpha").resume("shop")
    scenario.assert_never(lambda: not scenario.running_on(DB), "a guard kills it", SELF_FENCE_S + 3)
    assert hosts_of_starts(scenario) == ["gamma"]
