"""One host is disconnected from the network for a while."""

from __future__ import annotations

import signal
from xmlrpc.client import Fault

import pytest

from tests.integration.orchestration.scenario import Program, Scenario

pytestmark = pytest.mark.needs("netns")


@pytest.mark.long("live-long")
def test_restart_reports_success_after_callers_host_reconnects(scenario: Scenario) -> None:
    scenario.start(Program("shop:web", "beta"), namespaces=True)
    scenario.wait_running("shop:web")
    master = scenario.wait_master()
    assert master != "gamma"
    scenario.hold("shop:web")
    restart = scenario.supvisors("gamma").restart_application
    result = scenario.background.submit(restart, "CONFIG", "shop", True)
    scenario.wait_recorded("stopping", "shop:web")
    # A later round trip to the master shows that gamma has received the master's acceptance.
    scenario.supvisors("gamma").get_versions(master)

    scenario.disconnect("gamma")
    scenario.wait_silent("gamma")
    scenario.wait(lambda: not scenario.hosts.status("gamma")["master"], "gamma has no master")
    scenario.release("shop:web")
    scenario.wait_recorded("started", "shop:web", 2)
    scenario.wait_running("shop:web")
    scenario.reconnect()
    scenario.wait_master()

    scenario.wait(result.done, "the restart command returns")
    try:
        assert result.result() is True
    except Fault as fault:
        scenario.check(False, f"the restart reports success, not {fault}")


def test_stop_on_disconnected_host_also_stops_the_replacement(scenario: Scenario) -> None:
    scenario.start(Program("shop:web", "gamma,beta"), namespaces=True)
    host = scenario.wait_running("shop:web")
    others = scenario.hosts.others(host)

    # The stop must precede the failover, however slow this machine is.
    for name in others:
        scenario.hosts.signal_agent(name, signal.SIGSTOP)
    scenario.disconnect(host)
    scenario.supervisor(host).stopProcess("shop:web")
    scenario.wait_shown("shop:web", "STOPPED", host)
    for name in others:
        scenario.hosts.signal_agent(name, signal.SIGCONT)
    scenario.wait_silent(host)
    assert scenario.wait_running("shop:web") != host
    scenario.reconnect()
    scenario.wait_master()

    scenario.check_eventually(lambda: not scenario.running_on("shop:web"), "shop:web is stopped")


def test_stop_reaches_program_that_autorestarted_on_disconnected_host(scenario: Scenario) -> None:
    scenario.start(
        Program("shop:web", "gamma", failure_strategy="CONTINUE", autorestart=True), namespaces=True
    )
    scenario.wait_running("shop:web")

    scenario.disconnect("gamma")
    scenario.wait_silent("gamma")
    alpha = scenario.supvisors("alpha")
    scenario.wait(
        lambda: not alpha.get_process_info("shop:web")[0]["addresses"], "shop:web counts as lost"
    )
    alpha.stop_process("shop:web", True)
    scenario.assert_never(lambda: not scenario.running_on("shop:web"), "gamma misses the stop")
    scenario.crash("shop:web")
    scenario.wait_recorded("started", "shop:web", 2)
    scenario.reconnect()
    scenario.wait_master()

    scenario.check_eventually(lambda: not scenario.running_on("shop:web"), "shop:web is stopped")
