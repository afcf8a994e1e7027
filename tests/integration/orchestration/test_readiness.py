"""Starts wait for readiness checks and for `requires`, while agents restart and masters change.

The programs run on beta and gamma. Commands are given on gamma, whose agent is never restarted.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Final

import pytest

from tests.integration.orchestration.scenario import Program, Scenario
from tests.support.cli import harness
from tests.support.live.harness import TIMEOUT_S
from tests.support.messages import assert_mentions

DB: Final = Program("shop:db", "beta,gamma", within_s=600)
WEB: Final = Program("shop:web", "gamma", start_sequence=2)
REPLICAS: Final = replace(DB, instances="each")


@dataclass(frozen=True)
class Operation:
    """A command that starts two processes, the second only when the first is ready."""

    command: str
    programs: tuple[Program, ...]
    are_running: bool = True


OPERATIONS: Final = {
    "start": Operation("start shop", (DB, WEB), are_running=False),
    "rolling restart": Operation("restart shop:db --rolling 1 --healthy-time 0", (REPLICAS,)),
    "drain": Operation("drain beta", (DB, replace(DB, namespec="mail:queue"))),
    "update": Operation(
        "cluster update beta gamma --healthy-time 0 --no-revert --yes", (REPLICAS,)
    ),
}


def run(scenario: Scenario, line: str) -> subprocess.CompletedProcess[str]:
    return harness.run(*line.split(), "-c", scenario.hosts.by_name["gamma"].conf)


def wait_output(scenario: Scenario, line: str, *facts: str) -> None:
    """Wait until the output of a command contains all facts, wherever its lines are wrapped."""

    def output() -> str:
        return " ".join(run(scenario, line).stdout.split())

    try:
        scenario.wait(lambda: all(map(output().__contains__, facts)), f"'{line}' shows {facts}")
    except AssertionError as error:
        error.add_note(output())
        raise


def restart_agent_and_change_master(scenario: Scenario) -> None:
    master = scenario.wait_master()
    assert master == "alpha"
    scenario.restart_agents("beta")
    scenario.wait_master()
    scenario.stop_agents(master)
    scenario.wait_master("beta", "gamma")
    scenario.start_agents(master)
    scenario.wait_master()


def change_last_program(scenario: Scenario) -> None:
    hosts = scenario.hosts
    hosts.programs += "environment = RELEASE=2\n"
    for name in ("beta", "gamma"):
        hosts.write(name, hosts.names)


def progress(scenario: Scenario, operation: Operation) -> tuple[int, int]:
    """Return how many starts and stops the programs have recorded since the operation began."""
    names = [program.namespec for program in operation.programs]
    starts = sum(map(scenario.starts, names)) - (2 if operation.are_running else 0)
    return starts, sum(len(scenario.recorded("stopping", name)) for name in names)


@contextmanager
def held(scenario: Scenario, operation: Operation) -> Iterator[subprocess.Popen[str]]:
    """Run the command of an operation, whose first new process does not pass its check."""
    scenario.start(*operation.programs, application_sequence=int(operation.are_running))
    hosts = scenario.hosts
    for program in operation.programs:
        if operation.are_running:
            copies = 2 if program.instances == "each" else 1
            scenario.wait_health(program.namespec, *["READY"] * copies)
            scenario.wait_recorded("started", program.namespec, copies)
        scenario.hold_readiness(program.namespec)
    hosts.wait_operation()
    if "update" in operation.command:
        change_last_program(scenario)
    with harness.start(*operation.command.split(), "-c", hosts.by_name["gamma"].conf) as command:
        try:
            scenario.wait(lambda: progress(scenario, operation)[0], "the first process starts")
            yield command
        finally:
            command.kill()


def assert_second_process_waits(scenario: Scenario, operation: Operation) -> None:
    expected = (1, int(operation.are_running))
    scenario.assert_never(
        lambda: progress(scenario, operation) != expected, "the second process is left alone"
    )


@pytest.mark.long("live-long")
@pytest.mark.parametrize("name", OPERATIONS)
def test_operation_waits_for_readiness_across_agent_restart_and_master_change(
    scenario: Scenario, name: str
) -> None:
    operation = OPERATIONS[name]
    with held(scenario, operation) as command:
        wait_output(scenario, "status", "RUNNING (waiting)")
        restart_agent_and_change_master(scenario)
        wait_output(scenario, "status --plans", "to become ready (readiness exec ready")
        if name == "start":
            wait_output(scenario, "why shop:db", "its check (readiness exec ready")
            wait_output(scenario, "why shop:web", "shop:web waits for shop:db")
        assert_second_process_waits(scenario, operation)
        assert command.poll() is None, command.communicate()

        for program in operation.programs:
            scenario.release_readiness(program.namespec)
        output = command.communicate(timeout=TIMEOUT_S)
        assert command.returncode == 0, output
    assert {each["statename"] for each in scenario.hosts.status("gamma")["health"]} == {"READY"}
    scenario.check_eventually(
        lambda: progress(scenario, operation) == (2, 2 * operation.are_running),
        "each process has started once",
    )


@pytest.mark.long("live-long")
@pytest.mark.parametrize("name", ["rolling restart", "update"])
def test_operation_fails_at_a_late_process(scenario: Scenario, name: str) -> None:
    operation = replace(OPERATIONS[name], programs=(replace(REPLICAS, within_s=3),))
    with held(scenario, operation) as command:
        output = "".join(command.communicate(timeout=TIMEOUT_S))
    assert command.returncode == 1, output
    assert "shop:db" in output
    assert "readiness" in output
    restart_agent_and_change_master(scenario)
    scenario.wait_health("shop:db", "LATE", "READY")
    assert_second_process_waits(scenario, operation)

    scenario.release_readiness("shop:db")
    scenario.wait_health("shop:db", "READY", "READY")
    assert_second_process_waits(scenario, operation)


@pytest.mark.long("live-long")
def test_late_process_fails_its_start_and_blocks_later_programs_until_it_is_ready(
    scenario: Scenario,
) -> None:
    programs = (replace(DB, within_s=3, is_required=True), WEB)
    operation = replace(OPERATIONS["start"], programs=programs)
    with held(scenario, operation) as command:
        output = "".join(command.communicate(timeout=TIMEOUT_S))
    assert command.returncode == 1, output
    assert "shop:db" in output
    assert_mentions(output, "readiness", "exec ready", "within 3 s")
    assert output.splitlines()[-1].count("exec ready") == 1
    restart_agent_and_change_master(scenario)
    wait_output(scenario, "status --failed", "RUNNING (late)")
    wait_output(scenario, "why shop:db", "but readiness exec ready has not passed")
    assert_second_process_waits(scenario, operation)
    assert scenario.running_on("shop:db") == ["beta"]

    scenario.release_readiness("shop:db")
    scenario.wait_running("shop:web")
    assert scenario.starts("shop:db") == 1


@pytest.mark.long("live-long")
def test_unmet_requirement_rejects_commands_and_delays_a_recovery(scenario: Scenario) -> None:
    scenario.start(replace(DB, namespec="store:db"), replace(WEB, requires="store:db"))
    scenario.wait_running("shop:web")
    assert run(scenario, "stop store").returncode == 0

    def assert_rejected(line: str) -> None:
        done = run(scenario, line)
        assert done.returncode == 1, done
        for fact in ("shop:web", "requires store:db", "STOPPED", "supvisors start store:db"):
            assert fact in done.stderr

    for line in ("restart shop", "restart shop:web", "restart shop:web --rolling 1"):
        assert_rejected(line)
    scenario.assert_never(lambda: scenario.recorded("stopping", "shop:web"), "shop:web runs")

    scenario.crash("shop:web")
    restart_agent_and_change_master(scenario)
    for line in ("status", "why shop:web"):
        wait_output(scenario, line, "requires store:db, which is STOPPED")
    assert_rejected("start shop")
    assert scenario.starts("store:db") == 1

    scenario.hold_readiness("store:db")
    scenario.supvisors("gamma").start_application("", "store", False)
    wait_output(scenario, "status --plans", "shop:web requires store:db, which is RUNNING (WAITING")
    scenario.assert_never(lambda: scenario.starts("shop:web") > 1, "shop:web waits")
    scenario.release_readiness("store:db")
    scenario.wait_running("shop:web")
    assert scenario.starts("shop:web") == 2


@pytest.mark.long("live-long")
def test_update_does_not_pass_a_program_whose_requirement_is_unmet(scenario: Scenario) -> None:
    scenario.start(Program("store:db"), replace(REPLICAS, within_s=0, requires="store:db"))
    scenario.wait_recorded("started", "shop:db", 2)
    assert run(scenario, "stop store").returncode == 0
    change_last_program(scenario)

    done = run(scenario, f"{OPERATIONS['update'].command} --timeout 10")

    assert done.returncode == 1, done
    assert "requires store:db, which is down" in done.stderr
    assert sorted(scenario.running_on("shop:db")) == ["beta", "gamma"]
    assert not scenario.recorded("stopping", "shop:db")


@pytest.mark.long("live-long")
def test_rolling_restart_stays_ended_when_the_late_process_is_stopped(scenario: Scenario) -> None:
    operation = replace(OPERATIONS["rolling restart"], programs=(replace(REPLICAS, within_s=3),))
    with held(scenario, operation) as command:
        command.communicate(timeout=TIMEOUT_S)
    assert command.returncode == 1
    restart_agent_and_change_master(scenario)
    late = scenario.recorded("started", "shop:db")[-1].host

    assert run(scenario, f"stop shop:db --address {late}").returncode == 0

    scenario.assert_never(lambda: progress(scenario, operation) != (1, 2), "the other copy runs")
    wait_output(scenario, "why shop:db", "shop:db failed in the rolling restart")


@pytest.mark.long("live-long")
def test_stop_all_stops_a_dependent_application_first(scenario: Scenario) -> None:
    scenario.start(Program("store:db", "beta"), replace(WEB, requires="store:db"))
    scenario.wait_running("shop:web")
    scenario.hold("shop:web")

    scenario.supvisors("gamma").stop_all_applications(False)

    scenario.wait_recorded("stopping", "shop:web", 1)
    restart_agent_and_change_master(scenario)
    assert not scenario.recorded("stopping", "store:db")
    scenario.release("shop:web")
    scenario.wait_recorded("stopping", "store:db", 1)


def test_autorestart_waits_for_requires_while_there_is_a_master(scenario: Scenario) -> None:
    web = Program("shop:web", "gamma, beta", requires="store:db", autorestart=None)
    worker = replace(web, namespec="shop:worker", failure_strategy="CONTINUE")
    names = web.namespec, worker.namespec
    scenario.start(Program("store:db", "alpha"), web, worker)
    assert list(map(scenario.wait_running, names)) == ["gamma", "gamma"]
    assert run(scenario, "stop store").returncode == 0
    for name in names:
        scenario.crash(name)
    scenario.restart_agents("gamma")
    master = scenario.supvisors(scenario.wait_master())
    # gamma stays RUNNING while its agent restarts, but the master would start web elsewhere.
    available = {"address": "gamma", "refused": ""}
    scenario.wait(lambda: available in master.why("shop:web")["places"], "gamma accepts starts")
    for name in names:
        wait_output(scenario, f"why {name}", "requires store:db, which is STOPPED")
    assert list(map(scenario.starts, names)) == [1, 1]

    assert run(scenario, "start store").returncode == 0
    assert list(map(scenario.wait_running, names)) == ["gamma", "gamma"]
    facts = scenario.supvisors("gamma").get_process_facts("shop:web")
    assert max(each["restarts"] for each in facts) == 1
    assert run(scenario, "stop store").returncode == 0
    for name in names:
        scenario.crash(name)
        wait_output(scenario, f"why {name}", "requires store:db, which is STOPPED")
    scenario.supervisor("gamma").stopProcess("shop:worker")
    scenario.stop_agents("alpha", "beta")
    scenario.wait(lambda: scenario.running_on("shop:web"), "autorestart applies without a master")

    scenario.start_agents("alpha", "beta")
    scenario.wait_master()
    assert run(scenario, "start store").returncode == 0
    wait_output(scenario, "why shop:worker --verbose", "it was stopped on gamma")
    scenario.assert_never(lambda: list(map(scenario.starts, names)) != [3, 2], "no further start")
    assert scenario.running_on("shop:web") == ["gamma"]
