"""Failed programs are replaced while only the agent or only the supervisord of their host works."""

from __future__ import annotations

import os
import signal
from pathlib import Path
from typing import Any

from supvisors.domain.model import ProcessState
from tests.integration.orchestration.scenario import Program, Scenario

WEB = "shop:web"
MAILER = "mail:mailer"
CACHE = "store:cache"


def test_failed_services_leave_a_blocked_supervisord_and_do_not_return(scenario: Scenario) -> None:
    names = WEB, MAILER, CACHE
    scenario.start(
        *(Program(name, "gamma,beta", autorestart=True, self_fence_s=8) for name in names)
    )
    assert {scenario.wait_running(name) for name in names} == {"gamma"}
    # Opening a pipe without a reader blocks `autorestart` just before its fork.
    log = Path(scenario.supervisor("gamma").getProcessInfo(WEB)["stdout_logfile"])
    log.unlink()
    os.mkfifo(log)
    try:
        scenario.crash(WEB)
        scenario.wait(lambda: scenario.running_on(WEB) == ["beta"], "web moves")
        scenario.crash(MAILER)
        scenario.wait(lambda: scenario.running_on(MAILER) == ["beta"], "the mailer moves")
        scenario.wait_master("alpha", "beta")
        scenario.assert_never(lambda: not scenario.running_on(CACHE), "the permit is renewed", 6)
        for name in scenario.hosts.others("gamma"):
            status = scenario.hosts.status(name)
            assert status["cluster_health"] == "Degraded"
            assert "the supervisord on gamma does not respond" in str(status["warnings"])
            (slot,) = scenario.supvisors(name).why(CACHE)["slots"]
            assert "the supervisord on gamma does not respond" in slot["why"]
    finally:
        reader = os.open(log, os.O_RDONLY | os.O_NONBLOCK)
    with open(reader, "rb"):
        scenario.wait_master()
        scenario.check_eventually(
            lambda: scenario.hosts.status("alpha")["cluster_health"] == "Healthy", "recovery"
        )
    assert [scenario.starts(name) for name in names] == [2, 2, 1]
    # The cancelled fork of web must leave no pipe handlers that take over new connections.
    scenario.hosts.by_name["gamma"].check_many_connections()
    assert "ECANCELED" in scenario.supervisor("gamma").getProcessInfo(WEB)["spawnerr"]
    assert [scenario.wait_running(name) for name in names] == ["beta", "beta", "gamma"]


def test_resumed_supervisord_reports_no_crash_or_conflict_for_a_moved_service(
    scenario: Scenario,
) -> None:
    scenario.start(Program(WEB, "gamma,beta", autorestart=True))
    assert scenario.wait_running(WEB) == "gamma"
    scenario.hosts.signal_supervisord("gamma", signal.SIGSTOP)
    try:
        scenario.supvisors("alpha").restart_process("CONFIG", WEB, "", False)
        scenario.wait(lambda: scenario.running_on(WEB) == ["beta"], "web moves")
    finally:
        scenario.hosts.signal_supervisord("gamma", signal.SIGCONT)
    scenario.wait_master()
    scenario.check_eventually(
        lambda: scenario.hosts.status("alpha")["cluster_health"] == "Healthy", "recovery"
    )
    assert "stopped: web" in scenario.supervisor("gamma").readLog(0, 0)
    assert "CONCILIATION" not in scenario.hosts.supvisors_states("alpha")


def test_stall_raises_alarms_and_its_crashes_are_published_as_crashes(scenario: Scenario) -> None:
    scenario.start(
        Program(WEB, "gamma,beta", autorestart=True),
        Program(MAILER, "gamma", autorestart=True, failure_strategy="CONTINUE"),
        Program(CACHE, "gamma"),
    )
    assert {scenario.wait_running(name) for name in (WEB, MAILER, CACHE)} == {"gamma"}

    def received(header: str, **wanted: str) -> list[dict[str, Any]]:
        messages = list(scenario.hosts.received["alpha"].messages)
        return [
            body for name, body in messages if name == header and wanted.items() <= body.items()
        ]

    def alarm(application: str) -> list[str]:
        return [each["statename"] for each in received("alarm", application_name=application)][-1:]

    scenario.hosts.signal_supervisord("gamma", signal.SIGSTOP)
    try:
        scenario.crash(WEB)
        scenario.crash(MAILER)
        scenario.wait(lambda: scenario.running_on(WEB) == ["beta"], "web moves")
        scenario.wait(lambda: alarm("store") == ["DEGRADED"], "an alarm for the live program")
        scenario.wait_shown(MAILER, "FATAL", "alpha", "beta")
        scenario.wait(lambda: alarm("mail") == ["DOWN"], "an alarm for the dead program")
        status = scenario.hosts.status("alpha")
        assert [each["subject"] for each in status["problems"]] == ["host:gamma"]
        assert "was lost" not in str(status["warnings"])
    finally:
        scenario.hosts.signal_supervisord("gamma", signal.SIGCONT)

    assert scenario.wait_running(MAILER) == "gamma", "it keeps its autorestart"
    scenario.wait(lambda: alarm("store") == alarm("mail") == ["HEALTHY"], "the alarms end")
    last = received("event", name="web", address="gamma")[-1]
    assert (last["state"], last["expected"]) == (ProcessState.EXITED, False)
    assert all(len(each["addresses"]) < 2 for each in received("process", process_name="web"))
    assert [scenario.starts(name) for name in (WEB, MAILER, CACHE)] == [2, 2, 1]


def test_starts_and_stops_complete_on_a_member_with_a_frozen_supervisord(
    scenario: Scenario,
) -> None:
    scenario.start(
        Program(WEB, "gamma,beta"),
        Program(MAILER, "gamma,beta", start_sequence=0),
        options="cluster = star\ndirectors = alpha",
    )
    assert scenario.wait_running(WEB) == "gamma"
    scenario.hosts.signal_supervisord("gamma", signal.SIGSTOP)
    try:
        scenario.supvisors("alpha").start_process("CONFIG", MAILER, "", False)
        scenario.supvisors("alpha").stop_process(WEB, False)
        scenario.wait(lambda: scenario.running_on(MAILER) == ["beta"], "the mailer starts")
        scenario.wait_shown(WEB, "STOPPED", "alpha", "beta")
        assert not scenario.running_on(WEB)
    finally:
        scenario.hosts.signal_supervisord("gamma", signal.SIGCONT)
    scenario.check_eventually(
        lambda: scenario.starts(WEB) == scenario.starts(MAILER) == 1, "nothing else starts"
    )


def test_master_keeps_working_if_its_supervisord_stalls_in_a_reload(scenario: Scenario) -> None:
    scenario.start(
        Program(WEB, "alpha"),
        Program(MAILER, "beta"),
        names=("alpha", "beta"),
        options="cluster = star\ndirectors = alpha",
    )
    assert [scenario.wait_running(name) for name in (WEB, MAILER)] == ["alpha", "beta"]
    scenario.hold(WEB)
    scenario.hosts.signal_supervisord("alpha", signal.SIGHUP)
    scenario.wait_shown(WEB, "STOPPING", "beta")
    scenario.hosts.signal_supervisord("alpha", signal.SIGSTOP)
    try:
        scenario.crash(MAILER)
        scenario.wait_recorded("started", MAILER, 2)
    finally:
        scenario.hosts.signal_supervisord("alpha", signal.SIGCONT)


def test_master_acts_on_runs_that_end_while_their_agent_is_down(scenario: Scenario) -> None:
    scenario.hold("shop:migrate")
    scenario.start(
        Program("shop:migrate", "gamma", kind="init job"),
        Program(WEB, "beta", start_sequence=2),
        Program(MAILER, "gamma,beta"),
    )
    assert scenario.wait_running("shop:migrate") == scenario.wait_running(MAILER) == "gamma"
    scenario.stop_agents("gamma")
    scenario.release("shop:migrate")
    scenario.crash(MAILER)
    scenario.wait_silent("gamma")
    assert scenario.wait_running(WEB) == scenario.wait_running(MAILER) == "beta"

    scenario.start_agents("gamma")
    scenario.wait_master()
    scenario.check_eventually(
        lambda: [*map(scenario.starts, ("shop:migrate", WEB, MAILER))] == [1, 1, 2], "no repetition"
    )
