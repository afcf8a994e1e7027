"""Every method works through both XML-RPC and the command line."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

import pytest

from tests.support.live.cluster import EVERY_S, LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.interfaces import (
    Call,
    Interface,
    call_ignoring_fault,
    command_test_cluster,
    through,
)
from tests.support.live.managed import copies, pid_of, wait_copies

pytestmark = pytest.mark.slow

IDLE: Final = "other:idle"


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    """Three hosts; beta is asked, alpha is the master."""
    with command_test_cluster(tmp_path_factory.mktemp("methods")) as hosts:
        hosts.start()
        hosts.by_name["alpha"].wait_output("app:base", "written")
        wait_copies(hosts, "app:base", ["alpha"])
        yield hosts


# --- queries -------------------------------------------------------------------------------

INFORMS: Final = [
    (Call("get_api_version", (), "supervisorctl sversion"), "3"),
    (Call("get_supvisors_state", (), "status --json"), "OPERATION"),
    (Call("get_master_address", (), "supervisorctl smaster"), "alpha"),
    (Call("get_strategies", (), "supervisorctl sstrategies"), "LESS_LOADED"),
    (Call("get_address_info", ("gamma",), "supervisorctl saddresses gamma"), "RUNNING"),
    (Call("get_all_addresses_info", (), "supervisorctl saddresses"), "gamma"),
    (Call("get_application_info", ("app",), "supervisorctl sapplications app"), "RUNNING"),
    (Call("get_all_applications_info", (), "supervisorctl sapplications"), "late"),
    (Call("get_process_info", ("app:*",), "supervisorctl sprocesses app:*"), "heavy"),
    (Call("get_all_process_info", (), "supervisorctl sprocesses"), "ntp"),
    (Call("get_status", (), "status --json"), '"master": "alpha"'),
    (Call("get_application_rules", ("app",), "rules show app"), "app"),
    (Call("get_process_rules", ("app:heavy",), "rules show app:heavy"), "100"),
    (Call("get_conflicts", (), "status --conflicts --json"), "[]"),
    (Call("get_plans", (), "status --plans --json"), "[]"),
    (Call("get_history", (28800,), "history --verbose"), "became the master"),
    (Call("get_incidents", (28800,), "history"), "Supvisors started on beta"),
    (Call("get_availability", ("app",), "status --availability app"), "app"),
    (Call("get_process_facts", ("app:base",), "why app:base"), "started automatically with app"),
    (Call("why", ("app:base",), "why app:base"), "started automatically with app"),
    (Call("why_application", ("app",), "why app --brief"), "app:base"),
    (Call("tail_process", ("app:base", "", "stdout", 100), "tail app:base"), "written"),
    (
        Call("read_output", ("app:base", "", "stdout", 0, 100, ""), "tail app:base"),
        "written",
    ),
    (Call("plan_start", (IDLE, "CONFIG"), f"what-if start {IDLE}"), "alpha"),
    (Call("plan_stop", ("app:base",), "what-if stop app:base"), "alpha"),
    (Call("plan_start_all", (), "what-if start --all --json"), "steps"),
    (Call("plan_stop_all", (), "what-if stop --all"), "app:base"),
    (Call("plan_start_any", ("idle", "CONFIG"), "what-if start --any idle"), IDLE),
    (Call("plan_restart", ("app", "CONFIG"), "what-if restart app"), "app:base"),
    (Call("plan_restart", ("app:*", "", "", "", 1), "what-if restart app --rolling 1"), "app:base"),
    (Call("plan_drain", ("alpha",), "what-if drain alpha"), "app:base"),
    (Call("plan_loss", ("alpha",), "what-if loss alpha"), "is the master"),
    (Call("get_dependencies", ("app:base,app",), "start app:base app:base"), "app:base"),
    (Call("get_dump", (), "debug dump"), "app:base"),
    (Call("get_host_statistics", ("alpha",), "stats alpha --json"), "memory_total_bytes"),
    (Call("get_process_statistics", ("alpha",), "stats alpha"), "app:base"),
]


@pytest.mark.parametrize("interface", Interface)
@pytest.mark.parametrize(("call", "text"), INFORMS, ids=[call.method for call, _ in INFORMS])
def test_query_returns_its_result_through_each_interface(
    hosts: LiveCluster, interface: Interface, call: Call, text: str
) -> None:
    outcome = through(interface, hosts.by_name["beta"], call)
    assert outcome.is_done, outcome.text
    assert text in outcome.text


# --- control commands ----------------------------------------------------------------------

Check = Callable[[LiveCluster], object]


@dataclass(frozen=True)
class Case:
    """A call that changes the cluster.

    Attributes:
        given: prepares the cluster so that the call has an effect.
        then: waits for the expected effect.
        renews: the call restarts the process `IDLE`.
    """

    call: Call
    given: Check
    then: Check
    renews: bool = False


def runs(where: str) -> Check:
    """Return a check that `IDLE` runs on this host only."""
    return lambda hosts: wait_copies(hosts, IDLE, [where])


def rests(hosts: LiveCluster) -> None:
    wait_copies(hosts, IDLE, [])


def started(hosts: LiveCluster) -> None:
    """Have `IDLE` run on alpha alone."""
    if copies(hosts, IDLE) != ["alpha"]:
        stopped(hosts)
        call_ignoring_fault(hosts.by_name["beta"], "start_process", "CONFIG", IDLE, "", True)
    wait_copies(hosts, IDLE, ["alpha"])


def stopped(hosts: LiveCluster) -> None:
    call_ignoring_fault(hosts.by_name["beta"], "enable", IDLE)
    call_ignoring_fault(hosts.by_name["beta"], "stop_process", IDLE, True)
    rests(hosts)


def doubled(hosts: LiveCluster) -> None:
    started(hosts)
    begin = now()
    hosts.by_name["gamma"].rpc().supervisor.startProcess(IDLE)
    wait_copies(hosts, IDLE, ["alpha", "gamma"])
    wait_for(lambda: "CONCILIATION" in hosts.supvisors_states("beta", begin), hosts.logs)


def conciliated(hosts: LiveCluster) -> None:
    wait_copies(hosts, IDLE, ["gamma"])
    hosts.wait_operation()


def wanted(kind: str, name: str, wanted: str) -> Check:
    """Return a check that all agents have this intent, or none if it is `auto`."""

    def known(hosts: LiveCluster, host: str) -> bool:
        intents: list[dict[str, Any]] = hosts.status(host)["intents"]
        found = {(i["kind"], i["name"]): i["wanted"] for i in intents}
        return bool(found.get((kind, name), "auto") == wanted)

    return lambda hosts: wait_for(
        lambda: all(known(hosts, name) for name in hosts.names), every_s=EVERY_S
    )


def asked(method: str, *params: object) -> Check:
    return lambda hosts: call_ignoring_fault(hosts.by_name["beta"], method, *params)


def paused(is_paused: bool) -> Check:
    """Return a check that the status warns about a pause, or that it does not."""

    def check(hosts: LiveCluster) -> None:
        codes = [each["code"] for each in hosts.status("beta")["warning_details"]]
        assert ("application_paused" in codes) == is_paused

    return check


def fenced(hosts: LiveCluster) -> None:
    call_ignoring_fault(hosts.by_name["beta"], "fence", "gamma")
    hosts.wait_address("gamma", "ISOLATED", "alpha", "beta")
    shown(hosts, "ISOLATED")


def joined(hosts: LiveCluster) -> None:
    call_ignoring_fault(hosts.by_name["beta"], "unfence", "gamma")
    shown(hosts, "RUNNING")


def gone(hosts: LiveCluster) -> None:
    begin = now()
    hosts.kill_host("gamma")
    hosts.wait_address("gamma", "SILENT", "alpha", "beta", since=begin)


def forgotten(hosts: LiveCluster) -> None:
    """Wait until gamma is marked as absent, then start it and check that the mark is cleared."""
    absent(hosts, ["gamma"])
    hosts.start("gamma")
    hosts.wait_operation()
    shown(hosts, "RUNNING")
    absent(hosts, [])


def absent(hosts: LiveCluster, names: list[str]) -> None:
    """Wait until alpha and beta list exactly these addresses as absent."""
    wait_for(
        lambda: all(hosts.status(name)["absent"] == names for name in ("alpha", "beta")),
        hosts.logs,
        every_s=EVERY_S,
    )


def shown(hosts: LiveCluster, state: str) -> None:
    """Wait until alpha and beta show gamma in a state."""
    for name in ("alpha", "beta"):
        wait_for(
            lambda n=name: hosts.shows(n)["addresses"]["gamma"] == state,  # type: ignore[misc]
            hosts.logs,
            every_s=EVERY_S,
        )


CONTROLS: Final = [
    Case(
        Call("start_application", ("CONFIG", "other", True), "start other"), stopped, runs("alpha")
    ),
    Case(Call("stop_application", ("other", True), "stop other"), started, rests),
    Case(
        Call("restart_application", (0, "other", True), "restart other --strategy CONFIG"),
        started,
        runs("alpha"),
        renews=True,
    ),
    Case(Call("start_args", (IDLE, "", True), f"start {IDLE} --here"), stopped, runs("beta")),
    Case(
        Call("start_process", ("LESS_LOADED", IDLE, "", True), f"start {IDLE} --strategy 1"),
        stopped,
        runs("beta"),
    ),
    Case(Call("stop_process", ("other:*", True), "stop other:*"), started, rests),
    Case(
        Call("restart_process", ("", IDLE, "", True), f"restart {IDLE}"),
        started,
        runs("alpha"),
        renews=True,
    ),
    Case(
        Call(
            "restart_programs",
            ("other:*", "", "", "", 1, True, 0),
            "restart other --rolling 1 --healthy-time 0",
        ),
        started,
        runs("alpha"),
        renews=True,
    ),
    Case(
        Call("plan_conciliate", ("SENICIDE",), "what-if conciliate SENICIDE"),
        doubled,
        lambda hosts: wait_copies(hosts, IDLE, ["alpha", "gamma"]),
    ),
    Case(Call("conciliate", ("SENICIDE",), "conciliate SENICIDE"), doubled, conciliated),
    Case(
        Call("disable", (IDLE,), f"disable {IDLE}"),
        asked("enable", IDLE),
        wanted("process", IDLE, "disabled"),
    ),
    Case(
        Call("enable", (IDLE,), f"enable {IDLE}"),
        asked("disable", IDLE),
        wanted("process", IDLE, "auto"),
    ),
    Case(
        Call("drain", ("gamma", True), "drain gamma"),
        asked("undrain", "gamma"),
        wanted("address", "gamma", "drained"),
    ),
    Case(
        Call("undrain", ("gamma",), "undrain gamma"),
        asked("drain", "gamma", True),
        wanted("address", "gamma", "auto"),
    ),
    Case(Call("pause", ("app",), "pause app"), asked("resume"), paused(True)),
    Case(Call("resume", ("app",), "resume app"), asked("pause", "app"), paused(False)),
    Case(Call("fence", ("gamma",), "fence gamma"), joined, fenced),
    Case(Call("unfence", ("gamma",), "unfence gamma"), fenced, joined),
    Case(Call("absent", ("gamma",), "absent gamma"), gone, forgotten),
    Case(Call("apply_rules", (), "rules apply --yes"), lambda _: None, lambda _: None),
]


@pytest.mark.parametrize("interface", Interface)
@pytest.mark.parametrize("case", CONTROLS, ids=[case.call.method for case in CONTROLS])
def test_control_command_takes_effect_through_each_interface(
    hosts: LiveCluster, interface: Interface, case: Case
) -> None:
    case.given(hosts)
    before = pid_of(hosts, IDLE, "alpha")
    outcome = through(interface, hosts.by_name["beta"], case.call)
    assert outcome.is_done, outcome.text
    case.then(hosts)
    if case.renews:
        assert pid_of(hosts, IDLE, "alpha") != before


def test_every_rpc_method_is_covered_by_a_live_test(hosts: LiveCluster) -> None:
    offered = hosts.by_name["beta"].rpc().system.listMethods()
    methods = {name.removeprefix("supvisors.") for name in offered if name.startswith("supvisors.")}
    tried_here = {call.method for call, _ in INFORMS} | {case.call.method for case in CONTROLS}
    # `restart` and `shutdown` are covered by tests/integration/control/test_control_shutdown.py.
    in_tests_of_http = set(
        "get_hooks test_hook open_session get_statistics_history get_warnings get_summary".split()
    )
    tried_here |= {"promote", "demote"}  # tests/integration/membership/test_director_changes.py
    tried_here |= {"replace_address"}  # tests/integration/network/test_clones.py
    tried_here |= {
        "add_address",
        "remove_address",
        "invite",
    }  # tests/integration/membership/test_roster.py
    tried_here |= {
        "remove_addresses",
        "preview_removal",
    }  # tests/integration/membership/test_removal.py
    # tests/integration/commands/test_one_host.py
    tried_here |= {"plan_on_host", "move_process", "keep_copy"}
    tried_here |= {"get_backup", "restore_backup"}  # tests/integration/storage/test_backup.py
    # tests/integration/failover/test_releases.py
    tried_here |= {"cancel_deployment", "get_failure_output"}
    tried_here.add("accept_outdated")  # tests/integration/commands/test_interfaces_errors.py
    tried_here.add("examine_host")  # tests/integration/failover/test_unfit_standby.py
    tried_here.add("scale")  # tests/integration/control/test_scale.py
    tried_here.add("recover_quorum")  # tests/integration/storage/test_recovery.py
    # tests/unit/cli/top/test_same_outcome.py
    tried_here |= {"signal_programs"}  # in commands/test_all_copies.py
    tried_here |= {"start_programs", "stop_programs", "restart_programs"}
    # tests/integration/commands/test_member_commands.py
    tried_here |= {"restart_sequence", "stop_all_applications"}
    tried_here |= {"start_any_process", "change_log_level"}
    # tests/integration/setup/test_fleet.py
    methods -= {
        "get_versions",
        "check_configuration",
        "reread_configuration",
        "preview_deployment",
        "begin_deployment",
        "get_deployment",
    }
    assert methods - tried_here == {"restart", "shutdown"} | in_tests_of_http
