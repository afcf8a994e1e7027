"""Invalid commands fail with a reason and change nothing, in XML-RPC and on the command line."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.interfaces import (
    Call,
    Interface,
    call_ignoring_fault,
    command_test_cluster,
    through,
    wait_alone,
)
from tests.support.live.managed import changes, wait_copies

pytestmark = pytest.mark.slow

IDLE = "other:idle"
HEAVY = "app:heavy"
NOBODY = "no:body"


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    """Three hosts; beta is asked, and alpha is the master.

    `IDLE` is held down already, so that a stop of it has nothing to do.
    """
    with command_test_cluster(tmp_path_factory.mktemp("errors")) as hosts:
        hosts.start()
        # An agent works before its startsecs are over, and its RUNNING would count as a change.
        facts = hosts.by_name["beta"].rpc().supvisors.get_process_facts
        wait_for(lambda: {each["statename"] for each in facts("supvisors")} == {"RUNNING"})
        wait_copies(hosts, "app:base", ["alpha"])
        assert hosts.by_name["beta"].rpc().supvisors.stop_process(IDLE, True)
        yield hosts


NAMES: Final = [
    Call("get_address_info", ("nobody",), "supervisorctl saddresses nobody"),
    Call("get_application_info", ("nobody",), "supervisorctl sapplications nobody"),
    Call("get_process_info", (NOBODY,), f"supervisorctl sprocesses {NOBODY}"),
    Call("get_application_rules", ("nobody",), "rules show nobody"),
    Call("get_process_rules", (NOBODY,), f"rules show {NOBODY}"),
    Call("get_process_facts", (NOBODY,), f"why {NOBODY}"),
    Call("why", (NOBODY,), f"why {NOBODY}"),
    Call("tail_process", (NOBODY, "", "stdout", 100), f"tail {NOBODY}"),
    Call("tail_process", ("app:base", "nobody", "stdout", 9), "tail app:base --address nobody"),
    Call("start_application", ("CONFIG", "nobody", True), "start nobody"),
    Call("stop_application", ("nobody", True), "stop nobody"),
    Call("restart_application", ("CONFIG", "nobody", True), "restart nobody"),
    Call("start_args", (NOBODY, "", True), f"start {NOBODY} --here"),
    Call("start_process", ("CONFIG", NOBODY, "", True), f"start {NOBODY}"),
    Call("stop_process", (NOBODY, True), f"stop {NOBODY}"),
    Call("restart_process", ("CONFIG", "no:*", "", True), "restart no:*"),
    Call("restart_programs", ("no:*", "", "", "", 1, True, 0), "restart no --rolling 1"),
    Call("enable", (NOBODY,), f"enable {NOBODY}"),
    Call("disable", (NOBODY,), f"disable {NOBODY}"),
    Call("drain", ("nobody", True), "drain nobody"),
    Call("undrain", ("nobody",), "undrain nobody"),
    Call("fence", ("nobody",), "fence nobody"),
    Call("unfence", ("nobody",), "unfence nobody"),
]
REFUSED: Final = [
    *((call, "is named '") for call in NAMES),
    # no such strategy
    (Call("start_process", ("ANY", IDLE, "", True), f"start {IDLE} --strategy ANY"), "'ANY'"),
    (Call("conciliate", ("ANY",), "conciliate ANY"), "'ANY'"),
    # no host fits
    (Call("start_process", ("CONFIG", HEAVY, "", True), f"start {HEAVY}"), "has reserved 10 %"),
    # nothing to do
    (
        Call("restart_programs", (IDLE, "", "", "", 1, True, 0), f"restart {IDLE} --rolling 1"),
        "is not running on any host",
    ),
    (Call("conciliate", ("STOP",), "conciliate STOP"), "there is no conflict to resolve"),
    (Call("conciliate", ("USER",), "conciliate USER"), "USER strategy does not resolve conflicts"),
    (Call("enable", (HEAVY,), f"enable {HEAVY}"), "nothing to enable"),
    (Call("undrain", ("gamma",), "undrain gamma"), "is not drained"),
    (Call("accept_outdated", ("gamma", ""), "cluster accept gamma"), "is not outdated"),
    (Call("unfence", ("gamma",), "unfence gamma"), "is not fenced"),
    (Call("fence", ("beta",), "fence beta"), "is this host"),
]


@pytest.mark.parametrize("interface", Interface)
@pytest.mark.parametrize(("call", "why"), REFUSED, ids=[str(call) for call, _ in REFUSED])
def test_invalid_command_fails_with_a_reason_and_changes_nothing(
    hosts: LiveCluster, interface: Interface, call: Call, why: str
) -> None:
    begin = now()
    outcome = through(interface, hosts.by_name["beta"], call)
    assert not outcome.is_done
    assert why in outcome.text
    assert not changes(hosts, "beta", begin)


#: XML-RPC reports a fault for these, but the command line succeeds.
NOTHING_TO_DO: Final = [
    (Call("start_application", ("CONFIG", "app", True), "start app"), "is already running"),
    (Call("start_application", ("CONFIG", "ntp", True), "start ntp"), "is not managed"),
    (Call("stop_application", ("other", True), "stop other"), "nothing to stop"),
    (Call("stop_process", (IDLE, True), f"stop {IDLE}"), "is not running on any host"),
    (
        Call("start_process", ("CONFIG", "app:base", "", True), "start app:base"),
        "is already running",
    ),
]


@pytest.mark.parametrize(("call", "why"), NOTHING_TO_DO, ids=[str(c) for c, _ in NOTHING_TO_DO])
def test_redundant_start_or_stop_faults_in_xml_rpc_but_succeeds_in_the_cli(
    hosts: LiveCluster, call: Call, why: str
) -> None:
    begin = now()
    fault = through(Interface.XML_RPC, hosts.by_name["beta"], call)
    assert not fault.is_done
    assert why in fault.text
    outcome = through(Interface.COMMAND_LINE, hosts.by_name["beta"], call)
    assert outcome.is_done
    assert "is already" in outcome.text
    assert not changes(hosts, "beta", begin)


#: Commands that need a master.
ASKS: Final = [
    Call("start_application", ("CONFIG", "other", True), "start other"),
    Call("restart_application", ("CONFIG", "app", True), "restart app"),
    Call("start_process", ("CONFIG", "app:base", "", True), "start app:base"),
    Call("restart_process", ("CONFIG", IDLE, "", True), f"restart {IDLE}"),
    Call("restart_programs", (IDLE, "", "", "", 1, True, 0), f"restart {IDLE} --rolling 1"),
    Call("drain", ("gamma", True), "drain gamma"),
    Call("restart", (), "cluster restart --yes"),
    Call("shutdown", (), "cluster shutdown --yes"),
]


@pytest.mark.timers({"agent.serving.command_runner.MASTER_SHORT_WAIT_S": 1})
@pytest.mark.parametrize(
    ("options", "missing"),
    [
        # The host waits for the other two, so no master is elected.
        ("synchro_timeout = 1000", "no master"),
        ("inactivity_ticks = 3\nsynchro_timeout = 1", "no quorum"),
    ],
    ids=["master", "quorum"],
)
def test_cluster_commands_fail_without_a_master_or_a_quorum(
    tmp_path: Path, options: str, missing: str
) -> None:
    with command_test_cluster(tmp_path, options) as hosts:
        host = hosts.by_name["alpha"]
        wait_alone(host, missing)
        call_ignoring_fault(host, "start_args", IDLE, "", True)  # needs neither
        hosts.received["alpha"].wait("process", process_name="idle", statename="RUNNING")
        begin = now()
        for call in ASKS:
            for interface in Interface:
                outcome = through(interface, host, call)
                assert (call.method, outcome.is_done) == (call.method, False)
                assert missing in outcome.text
        assert {name for name, _, _ in changes(hosts, "alpha", begin)} <= {"supvisors:supvisors"}
