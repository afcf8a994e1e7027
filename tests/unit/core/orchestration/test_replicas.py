"""Tests programs that run one replica on each host."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import SetFence
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ApplicationRule, ProcessRule, StartingFailureStrategy
from supvisors.domain.rules import RunningFailureStrategy as F
from supvisors.domain.runs import BY_AUTOSTART, BY_COMMAND, BY_SHUTDOWN
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL
from tests.support.messages import assert_mentions

EACH = ProcessRule(start_sequence=1, single=False)
HOSTS = (LOCAL, "beta", "gamma")
E = "e:e"


def three(rule: ProcessRule = EACH, *, rank: int = 1) -> ManagedCluster:
    """Return `e:e`, RUNNING on all three hosts."""
    cluster = ManagedCluster({E: rule}, {"e": ApplicationRule(rank)})
    if not rank:
        cluster.ask_master("start_application", "e")
    cluster.execute_all()
    assert cluster.where(E) == HOSTS
    return cluster


def stop_at(cluster: ManagedCluster, host: str) -> None:
    """Let an operator stop the copy of a host with supervisorctl there."""
    cluster.report_states(E, host, S.STOPPING, S.STOPPED, cause=BY_COMMAND)


def failures(cluster: ManagedCluster) -> tuple[bool, bool]:
    status = cluster.application("e")
    return status.major_failure, status.minor_failure


def warnings(cluster: ManagedCluster) -> list[str]:
    return [line for line in cluster.core.view().warnings if E in line]


# --- missing replicas ----------------------------------------------------------------------


def test_replica_starts_on_a_host_that_joins_late() -> None:
    cluster = ManagedCluster({E: EACH}, waits=True)
    gamma = cluster.peers["gamma"]
    gamma.heartbeats = False
    cluster.meet()
    cluster.seconds(16)
    assert cluster.execute_all() == ["start e:e at alpha", "start e:e at beta"]
    gamma.heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(gamma.fetched())
    cluster.seconds(1)
    assert cluster.execute_all() == ["start e:e at gamma"]
    cluster.seconds(10)
    assert cluster.pending() == []


@pytest.mark.parametrize("rank", [0, 1])
@pytest.mark.parametrize("is_shut_down", [False, True])
def test_replica_starts_again_when_its_host_returns(rank: int, is_shut_down: bool) -> None:
    cluster = three(rank=rank)
    if is_shut_down:
        cluster.deliver("gamma", cluster.taps["gamma"].leaving("shutdown"))
        cluster.report_states(E, "gamma", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    cluster.lose("gamma")
    cluster.come_back("gamma")
    assert cluster.execute_all() == ["start e:e at gamma"]


@pytest.mark.parametrize("host", [LOCAL, "beta"])
def test_replica_starts_again_after_its_group_is_updated_on_its_host(host: str) -> None:
    cluster = three()
    cluster.update(host, ["e"], "e")
    cluster.seconds(1)
    assert cluster.execute_all() == [f"start e:e at {host}"]


def test_replica_starts_again_after_each_of_two_updates_in_quick_succession() -> None:
    cluster = three()
    for _ in range(2):
        cluster.update("beta", ["e"], "e")
        cluster.seconds(1)
        assert cluster.execute_all() == ["start e:e at beta"]


def test_failed_replica_start_on_a_returning_host_does_not_stop_other_replicas() -> None:
    cluster = three(
        replace(EACH, required=True, starting_failure_strategy=StartingFailureStrategy.STOP)
    )
    cluster.lose("gamma")
    cluster.answers[E] = (S.STARTING, S.FATAL)
    cluster.come_back("gamma")
    assert cluster.execute_all() == ["start e:e at gamma"]
    cluster.seconds(5)
    assert (cluster.execute_all(), cluster.where(E)) == ([], (LOCAL, "beta"))


def test_drain_keeps_a_running_replica_and_undrain_starts_a_missing_one() -> None:
    cluster = three()
    request = cluster.ask_master("drain", "gamma")
    assert cluster.execute_all() == []
    response = cluster.response(request)
    assert response is not None
    assert not response.fault
    cluster.lose("gamma")
    cluster.come_back("gamma")
    cluster.seconds(5)
    assert cluster.execute_all() == []
    assert (failures(cluster), warnings(cluster)) == ((False, False), [])
    cluster.set_intent("auto", "gamma")
    cluster.seconds(1)
    assert cluster.execute_all() == ["start e:e at gamma"]


def test_replica_starts_only_once_its_host_follows_the_master() -> None:
    cluster = three()
    cluster.set_intent("drained", "gamma")
    cluster.come_back("gamma")
    gamma = cluster.peers["gamma"]
    obedient = gamma.heartbeat
    gamma.heartbeat = replace(gamma.heartbeat, vote=None)
    cluster.seconds(1)
    cluster.set_intent("auto", "gamma")
    cluster.seconds(5)
    assert cluster.execute_all() == []
    gamma.heartbeat = obedient
    cluster.seconds(2)
    assert cluster.execute_all() == ["start e:e at gamma"]


def test_a_copy_that_cannot_start_is_tried_once_until_it_is_updated() -> None:
    cluster = three()
    cluster.refuses["e:e at gamma"] = "NO_FILE"
    cluster.lose("gamma")
    cluster.come_back("gamma")
    assert cluster.execute_all() == ["start e:e at gamma"]
    cluster.seconds(60)
    assert cluster.execute_all() == []
    cluster.refuses.clear()
    cluster.update("gamma", ["e"], "e")
    cluster.seconds(1)
    assert cluster.execute_all() == ["start e:e at gamma"]


def test_warning_gives_the_loading_when_a_replica_does_not_fit() -> None:
    rules = {E: replace(EACH, expected_loading=60), "f:f": replace(EACH, expected_loading=60)}
    cluster = ManagedCluster(rules, only={"f:f": ["beta"]})
    start = "start f:f at beta"
    assert start not in cluster.execute_all()
    stop_at(cluster, "beta")
    assert cluster.execute_all() == [start]
    cluster.ask_master("start_application", "e")
    assert cluster.run_for(5) == []
    assert failures(cluster) == (False, True)
    (line,) = warnings(cluster)
    assert_mentions(line, "beta", "reserved 60 %", "60 % more")


def test_manual_start_of_one_replica_does_not_start_the_others() -> None:
    cluster = ManagedCluster({E: EACH}, {"e": ApplicationRule(0)})
    cluster.report_states(E, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.seconds(10)
    assert cluster.pending() == []


@pytest.mark.parametrize("is_required", [False, True])
def test_missing_replica_is_an_application_failure_with_a_warning(is_required: bool) -> None:
    cluster = three(replace(EACH, required=is_required))
    cluster.report_states(E, "beta", S.EXITED, expected=False)  # CONTINUE
    cluster.seconds(5)
    assert cluster.execute_all() == []
    assert failures(cluster) == (is_required, not is_required)
    (line,) = warnings(cluster)
    assert line.startswith("e:e is EXITED on beta for ")
    cluster.report_states(E, "beta", S.STARTING, S.RUNNING)
    cluster.seconds(1)
    assert (failures(cluster), warnings(cluster)) == ((False, False), [])


def test_replica_that_crashes_twice_is_restarted_even_while_another_replica_restarts() -> None:
    cluster = three(replace(EACH, running_failure_strategy=F.RESTART_PROCESS))
    for _ in range(2):
        cluster.report_states(E, "beta", S.EXITED, expected=False)
        cluster.report_states(
            E, LOCAL, S.STOPPING, S.STOPPED, S.STARTING, S.RUNNING, cause=BY_COMMAND
        )
        cluster.seconds(3)
        assert "start e:e at beta" in cluster.execute_all()
    assert cluster.where(E) == HOSTS


def test_a_copy_that_crashes_while_another_one_starts_is_repaired() -> None:
    cluster = three(replace(EACH, running_failure_strategy=F.RESTART_PROCESS))
    cluster.report_states(E, LOCAL, S.STOPPING, S.STOPPED, S.STARTING, cause=BY_COMMAND)
    cluster.report_states(E, "beta", S.EXITED, expected=False)
    cluster.report_states(E, LOCAL, S.RUNNING)
    cluster.seconds(3)
    assert cluster.execute_all() == ["start e:e at beta"]


# --- operators -----------------------------------------------------------------------------


@pytest.mark.parametrize("host", [LOCAL, "beta"])
def test_stop_of_one_replica_affects_only_that_host(host: str) -> None:
    cluster = three()
    stop_at(cluster, host)
    cluster.seconds(10)
    assert cluster.pending() == []
    cluster.lose("gamma")
    cluster.come_back("gamma")
    assert cluster.execute_all() == ["start e:e at gamma"]
    if host != LOCAL:
        cluster.lose(host)
        cluster.come_back(host)
        cluster.seconds(10)
        assert cluster.execute_all() == []


@pytest.mark.parametrize("action", ["start_application", "start_process"])
def test_start_command_starts_only_the_missing_replicas(action: str) -> None:
    cluster = three()
    stop_at(cluster, LOCAL)
    stop_at(cluster, "beta")
    name = "e" if action == "start_application" else E
    request = cluster.ask_master(action, name)
    assert cluster.execute_all() == ["start e:e at alpha", "start e:e at beta"]
    assert cluster.response(request) == CompleteRequest(request)
    stop_at(cluster, "beta")
    cluster.seconds(5)
    assert cluster.execute_all() == []
    again = cluster.ask_master("start_application", "e")
    assert cluster.execute_all() == ["start e:e at beta"]
    assert cluster.response(again) == CompleteRequest(again)
    last = cluster.ask_master("start_application", "e")
    refused = cluster.response(last)
    assert refused is not None
    assert refused.text == "e is already running"


def test_individually_stopped_replicas_stay_stopped_until_a_start_command() -> None:
    cluster = three()
    for host in HOSTS:
        stop_at(cluster, host)
    cluster.seconds(10)
    assert (cluster.execute_all(), cluster.where(E), warnings(cluster)) == ([], (), [])
    request = cluster.ask_master("start_process", E)
    assert cluster.execute_all() == [f"start e:e at {name}" for name in HOSTS]
    assert cluster.response(request) == CompleteRequest(request)


def test_supervisorctl_start_resumes_only_the_local_replica() -> None:
    cluster = three()
    cluster.set_intent("stopped", E)
    cluster.execute_all()
    assert cluster.where(E) == ()
    cluster.report_states(E, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.seconds(10)
    assert cluster.execute_all() == []
    cluster.ask_master("start_process", E)
    assert cluster.execute_all() == ["start e:e at beta", "start e:e at gamma"]


def test_stop_on_a_host_that_fenced_its_peers_affects_only_its_own_replica() -> None:
    cluster = three()
    for name in ("beta", "gamma"):
        cluster.handle_input(SetFence(name, fenced=True))
    cluster.seconds(5)
    request = cluster.ask_master("stop_process", E)
    assert cluster.execute_all() == ["stop e:e at alpha"]
    assert cluster.response(request) == CompleteRequest(request)
    held = {(i.name, i.address) for i in cluster.core.view().intents if i.wanted == "stopped"}
    assert held == {("e:e", "alpha")}


# --- restarts ------------------------------------------------------------------------------


def test_restart_affects_only_the_replicas_that_were_running() -> None:
    cluster = three()
    cluster.ask_master("drain", "beta")
    stop_at(cluster, "gamma")
    for action, name in (("restart_process", E), ("restart_application", "e")):
        request = cluster.ask_master(action, name)
        places = ("alpha", "beta")
        assert cluster.execute_all() == [
            f"{v} e:e at {place}" for v in ("stop", "start") for place in places
        ]
        assert cluster.response(request) == CompleteRequest(request)
    request = cluster.ask_master("rolling_restart", E)
    assert cluster.execute_all() == [
        f"{v} e:e at {place}" for place in places for v in ("stop", "start")
    ]
    assert cluster.response(request) == CompleteRequest(request)


def test_stopped_replica_is_stopped_again_after_supervisor_autostarts_it() -> None:
    cluster = three()
    stop_at(cluster, "beta")
    cluster.come_back("beta")
    cluster.report_states(E, "beta", S.STARTING, S.RUNNING, cause=BY_AUTOSTART)
    assert cluster.run_for(5) == ["stop e:e at beta"]
