"""Situations in which random simulations found a fault, reduced to their essential steps."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Core
from supvisors.core.protocol.inputs import AgentLeaving, MasterRequest
from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.outputs import (
    AppendRecord,
    CompleteRequest,
    Output,
    Publish,
    SendHeartbeat,
)
from supvisors.core.protocol.records import DesiredState
from supvisors.core.reconciler.model import Reason
from supvisors.domain.model import ApplicationState, ApplicationStatus
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import (
    ApplicationRule,
    Check,
    CheckKind,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from supvisors.domain.runs import BY_COMMAND
from supvisors.supervision.runs.conditions import Rejection
from tests.support.core.commands import command_for
from tests.support.core.executing import ExecutingCluster
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, S
from tests.support.core.stage import of

HOSTS = ("alpha", "beta", "gamma")
ON_GAMMA = ProcessRule(start_sequence=1, addresses=("gamma",))
REPLICATED = ProcessRule(start_sequence=1, single=False, addresses=("beta", "gamma"))


def running(rule: ProcessRule) -> ManagedCluster:
    cluster = ManagedCluster({"shop:web": rule})
    cluster.run_for(2)
    assert cluster.where("shop:web") == rule.addresses
    return cluster


def warns_about(cluster: ManagedCluster, name: str) -> bool:
    return any(name in str(each) for each in cluster.core.view().warnings)


def reasons(core: Core, name: str) -> list[Reason]:
    outcomes = core._orchestrator.control_loop.of_program(name)
    return [each.status.reason for each in outcomes.values()]


def published_states(cluster: ExecutingCluster, host: str) -> set[ApplicationState]:
    bodies = (each.body for each in cluster.nodes[host].outputs if isinstance(each, Publish))
    return {each.state for each in bodies if isinstance(each, ApplicationStatus)}


@pytest.mark.parametrize("reason", [Reason.HOST_DRAINED, Reason.HOST_UNREACHABLE])
def test_warns_when_the_only_host_of_a_replica_is_gone_before_its_start(reason: Reason) -> None:
    web = replace(ON_GAMMA, single=False, start_sequence=2)
    cluster = ManagedCluster({"shop:db": ProcessRule(start_sequence=1), "shop:web": web})
    if reason is Reason.HOST_DRAINED:
        cluster.set_intent("drained", "gamma")
    else:
        cluster.lose("gamma")
    cluster.run_for(30)
    assert reasons(cluster.core, "shop:web") == [reason]
    assert warns_about(cluster, "shop:web")


def test_restart_succeeds_when_it_ends_a_copy_on_an_excluded_host() -> None:
    cluster = running(REPLICATED)
    cluster.apply_rules(
        FixedRules({"shop:web": replace(ON_GAMMA, single=False)}, {"shop": ApplicationRule(1)})
    )
    assert cluster.run_for(2) == []
    request = cluster.ask_master("restart_application", "shop")
    assert "stop shop:web at beta" in cluster.run_for(2)
    assert cluster.where("shop:web") == ("gamma",)
    assert cluster.response(request) == CompleteRequest(request)


def test_rolling_restart_fails_when_a_shutdown_keeps_a_replica_from_starting() -> None:
    cluster = running(REPLICATED)
    request = cluster.ask_master("rolling_restart", "shop:web")
    assert cluster.pending() == ["stop shop:web at beta"]
    cluster.ask_master("shutdown")
    cluster.run_for(2)
    assert cluster.where("shop:web") == ()
    response = cluster.response(request)
    assert response is not None
    assert response.fault == "ABNORMAL_TERMINATION"


def test_member_instructs_its_plugin_not_to_autostart_new_managed_programs() -> None:
    cluster = ExecutingCluster(*HOSTS, directors=("alpha",), is_star=True)
    assert cluster.nodes["gamma"].tap.runs.autostart("shop:new") is Rejection.UNCHECKED
    assert cluster.nodes["alpha"].tap.runs.autostart("shop:new") is None


def test_follower_keeps_showing_a_start_while_it_lacks_the_latest_batch() -> None:
    rules = {
        "shop:migrate": replace(ON_GAMMA, wait_exit=True),
        "shop:web": replace(ON_GAMMA, start_sequence=2),
        "shop:tool": ProcessRule(),
    }
    cluster = ExecutingCluster(*HOSTS, rules=rules)
    cluster.seconds(2)
    beta = cluster.nodes["beta"]
    beta.outputs.clear()
    beta.receives_table = False
    cluster.request("alpha", "disable", "shop:tool")
    cluster.seconds(2)
    assert not beta.core._coordinator.table.is_current
    assert cluster.view("beta").applications[0].state is ApplicationState.STARTING
    assert published_states(cluster, "beta") <= {ApplicationState.STARTING}


def test_follower_does_not_show_a_start_for_free_room_before_it_has_the_assignment() -> None:
    large = replace(ON_GAMMA, expected_loading=60)
    cluster = ExecutingCluster(*HOSTS, rules={"shop:db": large, "shop:web": large})
    cluster.seconds(2)
    assert cluster.commands() == ["start shop:db at gamma"]
    assert reasons(cluster.nodes["beta"].core, "shop:web") == [Reason.NO_HOST_FITS]
    cluster.nodes["beta"].outputs.clear()
    for name in ("beta", "gamma"):
        cluster.nodes[name].receives_table = False
    cluster.report_states("shop:db", "gamma", S.EXITED)
    cluster.seconds(1)
    assert reasons(cluster.nodes["beta"].core, "shop:web") != [Reason.NO_HOST_FITS]
    assert published_states(cluster, "beta") == {ApplicationState.STOPPED}


@pytest.mark.slow
def test_missing_replica_is_a_failure_while_the_other_replica_is_a_retry() -> None:
    rule = replace(
        REPLICATED,
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        readiness=Check(CheckKind.TCP, "127.0.0.1:80"),
    )
    cluster = ExecutingCluster(*HOSTS, rules={"shop:web": rule})
    cluster.seconds(2)
    cluster.report_states("shop:web", "gamma", S.STOPPING, S.STOPPED)
    for _ in range(3):
        cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
        cluster.seconds(10)
    assert cluster.where("shop:web") == ["beta"]
    assert Reason.RETRYING in reasons(cluster.nodes["alpha"].core, "shop:web")
    assert cluster.view("alpha").applications[0].minor_failure


@pytest.mark.slow
def test_starting_failure_strategy_stop_does_not_end_the_retries_after_crashes() -> None:
    rule = replace(
        ON_GAMMA,
        required=True,
        starting_failure_strategy=StartingFailureStrategy.STOP,
        running_failure_strategy=RunningFailureStrategy.RESTART_APPLICATION,
    )
    cluster = ExecutingCluster(*HOSTS, rules={"shop:web": rule})
    for _ in range(5):
        cluster.seconds(10)
        assert cluster.where("shop:web") == ["gamma"]
        cluster.report_states("shop:web", "gamma", S.EXITED, expected=False)


class WithoutStartRecords(ExecutingCluster):
    """The record of a start reaches the other hosts only with the table."""

    def _perform(self, name: str, output: Output) -> None:
        match output:
            case AppendRecord(DesiredState(start=start)) if start.timestamp:
                pass
            case _:
                super()._perform(name, output)


def test_follower_responds_to_a_start_only_after_the_last_record_of_the_request() -> None:
    cluster = WithoutStartRecords(*HOSTS, rules={"shop:job": ON_GAMMA})
    cluster.seconds(2)
    cluster.report_states("shop:job", "gamma", S.EXITED)
    cluster.seconds(2)
    cluster.nodes["beta"].receives_table = False
    request = command_for("start_process", ("shop:job",), argument="--again")
    cluster.handle_input("beta", MasterRequest(1, request))
    cluster.seconds(1)
    assert (cluster.where("shop:job"), cluster.responses("beta")) == (["gamma"], [])
    cluster.nodes["beta"].receives_table = True
    cluster.seconds(5)
    assert (cluster.where("shop:job"), cluster.responses("beta")) == (
        ["gamma"],
        [CompleteRequest(1)],
    )


@pytest.mark.parametrize(
    ("states", "leaving"), [((S.STOPPING,), "agent"), ((S.STOPPING, S.STOPPED), "supervisord")]
)
def test_exiting_agent_announces_a_shutdown_only_after_the_programs_have_stopped(
    states: tuple[S, ...], leaving: str
) -> None:
    cluster = running(replace(ON_GAMMA, addresses=("alpha",)))
    cluster.handle_input(cluster.taps["alpha"].leaving("shutdown"))
    cluster.report_states("shop:web", "alpha", *states)
    assert of(SendHeartbeat, cluster.handle_input(AgentLeaving()))[-1].heartbeat.leaving == leaving


def test_exiting_agent_announces_no_shutdown_while_an_unmanaged_program_is_stopping() -> None:
    cluster = ManagedCluster({}, plain=["yard:gate", "supvisors:supvisors"])
    for name in ("yard:gate", "supvisors:supvisors"):
        cluster.report_states(name, "alpha", S.STARTING, S.RUNNING)
    cluster.handle_input(cluster.taps["alpha"].leaving("shutdown"))
    cluster.report_states("yard:gate", "alpha", S.STOPPING)
    assert of(SendHeartbeat, cluster.handle_input(AgentLeaving()))[-1].heartbeat.leaving == "agent"


def test_program_with_an_unmet_requirement_waits_when_an_earlier_application_starts() -> None:
    cluster = ManagedCluster(
        {
            "base:db": ON_GAMMA,
            "early:job": ON_GAMMA,
            "shop:web": replace(ON_GAMMA, requires=("base",)),
        },
        {"base": ApplicationRule(0), "shop": ApplicationRule(2)},
        only={"early:job": ()},
    )
    assert cluster.run_for(2) == []
    assert reasons(cluster.core, "shop:web") == [Reason.REQUIREMENT]
    added = cluster.taps["gamma"].add("early", [ProcessInfo("early", "job", S.STOPPED)])
    cluster.deliver("gamma", added)
    assert cluster.pending() == ["start early:job at gamma"]
    assert reasons(cluster.core, "shop:web") == [Reason.EARLIER_APPLICATION]


def test_program_that_only_the_record_of_a_silent_host_lists_gets_that_candidate() -> None:
    cluster = ManagedCluster({"shop:web": ON_GAMMA}, only={"shop:web": ("alpha",)}, waits=True)
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    cluster.seconds(30)
    control_loop = cluster.core._orchestrator.control_loop
    assert not control_loop.of_program("shop:web")[""].slot.candidates
    lost = HostLost("gamma", "1", 100, 10**19, (ProcessInfo("shop", "web", S.STOPPED),))
    cluster.handle_input(cluster.peers["beta"].fetched(silent=(lost,)))
    assert "gamma" in control_loop.of_program("shop:web")[""].slot.candidates


def test_report_of_a_removed_program_is_read_when_its_host_begins_to_report() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule()})
    cluster.lose("gamma")
    tap = cluster.taps["gamma"]
    for state in (S.STARTING, S.RUNNING):
        tap.change("shop", "web", state, cause=BY_COMMAND)
    tap.runs.stop_locally("shop:web", "update")
    for state in (S.STOPPING, S.STOPPED):
        tap.change("shop", "web", state, cause=BY_COMMAND)
    tap.remove("shop", caller="update")
    gamma = cluster.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, vote=None)
    cluster.reconnect("gamma")
    cluster.seconds(1)
    control_loop = cluster.core._orchestrator.control_loop
    assert control_loop.of_program("shop:web")[""].slot.run is None
    gamma.heartbeat = replace(gamma.heartbeat, vote=cluster.peers["beta"].heartbeat.vote)
    cluster.seconds(2)
    assert control_loop.of_program("shop:web")[""].slot.run is not None
