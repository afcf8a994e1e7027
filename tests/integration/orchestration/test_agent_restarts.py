"""Agents are stopped, restarted or killed while their supervisords keep running."""

from __future__ import annotations

import signal
from contextlib import closing
from xmlrpc.client import ServerProxy

import pytest
from supervisor.xmlrpc import SupervisorTransport

from tests.integration.orchestration.scenario import Program, Scenario


def test_program_waits_for_init_job_after_agent_restart(scenario: Scenario) -> None:
    scenario.hold("shop:migrate")
    scenario.start(
        Program("shop:migrate", kind="init job"),
        Program("shop:web", start_sequence=2),
        names=["alpha"],
    )
    scenario.wait_running("shop:migrate")

    scenario.restart_agents()
    scenario.wait_master()

    assert scenario.running_on("shop:migrate") == ["alpha"]
    scenario.check_never(lambda: scenario.starts("shop:web"), "shop:web waits for the init job")
    scenario.release("shop:migrate")
    scenario.wait_running("shop:web")
    assert scenario.starts("shop:migrate") == 1


@pytest.mark.long("live-long")
def test_restart_finishes_after_all_agents_restart(scenario: Scenario) -> None:
    scenario.start(Program("shop:db", "beta"), Program("shop:web", "gamma", start_sequence=2))
    scenario.wait_running("shop:web")
    scenario.hold("shop:db")
    scenario.supvisors("alpha").restart_application("CONFIG", "shop", False)
    scenario.wait_recorded("stopping", "shop:db")

    scenario.restart_agents()
    scenario.wait_master()
    scenario.release("shop:db")
    scenario.wait_recorded("exited", "shop:db")

    scenario.check_eventually(
        lambda: all(
            scenario.starts(namespec) == 2 and scenario.running_on(namespec)
            for namespec in ("shop:db", "shop:web")
        ),
        "shop:db and shop:web run again",
    )


@pytest.mark.long("live-long")
def test_no_second_copy_starts_while_an_agent_is_down(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:db", "gamma,beta", failure_strategy="CONTINUE"), synchro_timeout_s=5
    )
    host = scenario.wait_running("shop:db")
    others = scenario.hosts.others(host)

    scenario.stop_agents(host)
    scenario.restart_agents(*others)
    scenario.wait_master(*others)

    scenario.check_never(lambda: scenario.starts("shop:db") > 1, "shop:db starts only once", 30)
    assert scenario.running_on("shop:db") == [host]


@pytest.mark.long("live-long")
def test_manually_started_program_survives_update_while_agents_are_down(scenario: Scenario) -> None:
    scenario.start(Program("lab:probe", "gamma", start_sequence=0))
    scenario.supervisor("gamma").startProcess("lab:probe")
    scenario.wait_running("lab:probe")
    hosts = scenario.hosts
    hosts.programs += "environment = RELEASE=2\n"  # extends the section of lab:probe
    hosts.write("gamma", hosts.names)

    scenario.stop_agents()
    hosts.by_name["gamma"].ctl("update")
    scenario.wait_recorded("exited", "lab:probe")
    scenario.start_agents()
    scenario.wait_master()

    scenario.check_eventually(
        lambda: scenario.starts("lab:probe") == 2 and scenario.running_on("lab:probe"),
        "lab:probe runs again",
    )


def test_program_returns_with_a_host_that_died_before_it_reported_an_update(
    scenario: Scenario,
) -> None:
    scenario.start(Program("shop:db", "gamma"))
    scenario.wait_running("shop:db")
    directory = scenario.hosts.by_name["gamma"].directory
    transport = SupervisorTransport(None, None, f"unix://{directory}/supervisor.sock")
    updater = ServerProxy("http://127.0.0.1", transport).supervisor  # an update uses one connection
    updater.stopProcessGroup("shop")
    assert transport.connection is not None
    with closing(transport.connection):
        scenario.wait_shown("shop:db", "STOPPED", "alpha", "beta")
        scenario.stop_agents("gamma")
        updater.removeProcessGroup("shop")
    scenario.wait((directory / "state/ended_runs.json").exists, "the end of the update is saved")
    scenario.hosts.kill_host("gamma")
    scenario.boot("gamma")
    scenario.wait_recorded("started", "shop:db", 2)


@pytest.mark.long("live-long")
def test_restart_limit_survives_change_of_master(scenario: Scenario) -> None:
    allowed_starts = 4  # the first start and three restarts
    scenario.start(Program("shop:web", "gamma", restart_limit=3))
    for count in range(1, allowed_starts + 1):
        scenario.wait_recorded("started", "shop:web", count)
        scenario.wait_running("shop:web")
        scenario.crash("shop:web")
    scenario.wait_shown("shop:web", "FATAL")
    assert scenario.starts("shop:web") == allowed_starts

    master = scenario.wait_master()
    assert master != "gamma"
    scenario.stop_agents(master)
    scenario.wait_master(*scenario.hosts.others(master))

    scenario.check_never(
        lambda: scenario.starts("shop:web") > allowed_starts, "shop:web is not started again"
    )


@pytest.mark.long("live-long")
def test_unreported_repair_is_not_repeated_by_next_master(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:db", "delta,epsilon"), names=["alpha", "beta", "gamma", "delta", "epsilon"]
    )
    hosts = scenario.hosts
    target = scenario.wait_running("shop:db")
    master = scenario.wait_master()
    assert master != target
    survivors = hosts.others(target, master)
    for name in (target, master):
        # supervisord restarts a killed agent, but the new one exits if its rules are invalid.
        (hosts.by_name[name].directory / "rules.xml").write_text("invalid")
    gate = hosts.by_name[target].directory / "shop:db.hold-spawn"
    gate.touch()
    scenario.crash("shop:db")
    scenario.wait(gate.with_suffix(".spawning").exists, f"{target} receives the start command")
    scenario.wait_shown("shop:db", "EXITED", *survivors)

    for name in (target, master):
        hosts.signal_agent(name, signal.SIGKILL)
    gate.unlink()
    scenario.wait_recorded("started", "shop:db", 2)
    scenario.wait_master(*survivors)

    # A new master may wait a minute for a host that has received a start command.
    scenario.check_never(lambda: len(scenario.running_on("shop:db")) > 1, "shop:db runs once", 75)
    assert scenario.running_on("shop:db") == [target]
