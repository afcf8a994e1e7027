"""Tests programs that run one replica on each host."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import SetFence
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.model import ApplicationRule, ProcessRule, StartingFailureStrategy
from supvisors.domain.model import ProcessState as S
from supvisors.domain.model import RunningFailureStrategy as F
from supvisors.domain.runs import BY_AUTOSTART, BY_COMMAND, BY_SHUTDOWN
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL

EACH = ProcessRule(start_sequence=1, single=False)
HOSTS = (LOCAL, "beta", "gamma")
E = "e:e"


def three(rule: ProcessRule = EACH, *, rank: int = 1) -> ManagedCluster:
    """Return `e:e`, RUNNING on all three hosts."""
    it = ManagedCluster({E: rule}, {"e": ApplicationRule(rank)})
    if not rank:
        it.ask_master("start_application", "e")
    it.execute_all()
    assert it.where(E) == HOSTS
    return it


def stop_at(it: ManagedCluster, host: str) -> None:
    """Let an operator stop the copy of a host with supervisorctl there."""
    it.report_states(E, host, S.STOPPING, S.STOPPED, cause=BY_COMMAND)


def failures(it: ManagedCluster) -> tuple[bool, bool]:
    status = it.application("e")
    return status.major_failure, status.minor_failure


def warnings(it: ManagedCluster) -> list[str]:
    return [line for line in it.core.view().warnings if E in line]


# --- missing replicas ----------------------------------------------------------------------


def test_replica_starts_on_a_host_that_joins_late() -> None:
    it = ManagedCluster({E: EACH}, waits=True)
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    it.meet()
    it.seconds(16)
    assert it.execute_all() == ["start e:e at alpha", "start e:e at beta"]
    gamma.heartbeats = True
    it.seconds(1)
    it.handle_input(gamma.fetched())
    it.seconds(1)
    assert it.execute_all() == ["start e:e at gamma"]
    it.seconds(10)
    assert it.pending() == []


@pytest.mark.parametrize("rank", [0, 1])
@pytest.mark.parametrize("is_shut_down", [False, True])
def test_replica_starts_again_when_its_host_returns(rank: int, is_shut_down: bool) -> None:
    it = three(rank=rank)
    if is_shut_down:
        it.deliver("gamma", it.taps["gamma"].leaving("shutdown"))
        it.report_states(E, "gamma", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    it.lose("gamma")
    it.come_back("gamma")
    assert it.execute_all() == ["start e:e at gamma"]


@pytest.mark.parametrize("host", [LOCAL, "beta"])
def test_replica_starts_again_after_its_group_is_updated_on_its_host(host: str) -> None:
    it = three()
    it.update(host, ["e"], "e")
    it.seconds(1)
    assert it.execute_all() == [f"start e:e at {host}"]


def test_replica_starts_again_after_each_of_two_updates_in_quick_succession() -> None:
    it = three()
    for _ in range(2):
        it.update("beta", ["e"], "e")
        it.seconds(1)
        assert it.execute_all() == ["start e:e at beta"]


def test_failed_replica_start_on_a_returning_host_does_not_stop_other_replicas() -> None:
    it = three(replace(EACH, required=True, starting_failure_strategy=StartingFailureStrategy.STOP))
    it.lose("gamma")
    it.answers[E] = (S.STARTING, S.FATAL)
    it.come_back("gamma")
    assert it.execute_all() == ["start e:e at gamma"]
    it.seconds(5)
    assert (it.execute_all(), it.where(E)) == ([], (LOCAL, "beta"))


def test_drain_keeps_a_running_replica_and_undrain_starts_a_missing_one() -> None:
    it = three()
    request = it.ask_master("drain", "gamma")
    assert it.execute_all() == []
    response = it.response(request)
    assert response is not None
    stays = "e:e stays on gamma: each host runs its own copy"
    assert response.text == (f"gamma is drained, but not everything has moved; {stays}")
    it.lose("gamma")
    it.come_back("gamma")
    it.seconds(5)
    assert it.execute_all() == []
    assert (failures(it), warnings(it)) == ((False, False), [])
    it.set_intent("auto", "gamma")
    it.seconds(1)
    assert it.execute_all() == ["start e:e at gamma"]


def test_replica_starts_only_once_its_host_follows_the_master() -> None:
    it = three()
    it.set_intent("drained", "gamma")
    it.come_back("gamma")
    gamma = it.peers["gamma"]
    obedient = gamma.heartbeat
    gamma.heartbeat = replace(gamma.heartbeat, vote=None)
    it.seconds(1)
    it.set_intent("auto", "gamma")
    it.seconds(5)
    assert it.execute_all() == []
    gamma.heartbeat = obedient
    it.seconds(2)
    assert it.execute_all() == ["start e:e at gamma"]


def test_a_copy_that_cannot_start_is_tried_once_until_it_is_updated() -> None:
    it = three()
    it.refuses["e:e at gamma"] = "NO_FILE"
    it.lose("gamma")
    it.come_back("gamma")
    assert it.execute_all() == ["start e:e at gamma"]
    it.seconds(60)
    assert it.execute_all() == []
    it.refuses.clear()
    it.update("gamma", ["e"], "e")
    it.seconds(1)
    assert it.execute_all() == ["start e:e at gamma"]


def test_warning_gives_the_loading_when_a_replica_does_not_fit() -> None:
    rules = {E: replace(EACH, expected_loading=60), "f:f": replace(EACH, expected_loading=60)}
    it = ManagedCluster(rules, only={"f:f": ["beta"]})
    assert "start f:f at beta" not in it.execute_all()
    stop_at(it, "beta")
    assert it.execute_all() == ["start f:f at beta"]
    it.ask_master("start_application", "e")
    assert it.run_for(5) == []
    assert failures(it) == (False, True)
    (line,) = warnings(it)
    assert "beta has reserved 60 % of its capacity, and 60 % more is needed" in line


def test_manual_start_of_one_replica_does_not_start_the_others() -> None:
    it = ManagedCluster({E: EACH}, {"e": ApplicationRule(0)})
    it.report_states(E, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.seconds(10)
    assert it.pending() == []


@pytest.mark.parametrize("is_required", [False, True])
def test_missing_replica_is_an_application_failure_with_a_warning(is_required: bool) -> None:
    it = three(replace(EACH, required=is_required))
    it.report_states(E, "beta", S.EXITED, expected=False)  # CONTINUE
    it.seconds(5)
    assert it.execute_all() == []
    assert failures(it) == (is_required, not is_required)
    (line,) = warnings(it)
    assert line.startswith("e:e is EXITED on beta for ")
    it.report_states(E, "beta", S.STARTING, S.RUNNING)
    it.seconds(1)
    assert (failures(it), warnings(it)) == ((False, False), [])


def test_replica_that_crashes_twice_is_restarted_even_while_another_replica_restarts() -> None:
    it = three(replace(EACH, running_failure_strategy=F.RESTART_PROCESS))
    for _ in range(2):
        it.report_states(E, "beta", S.EXITED, expected=False)
        it.report_states(E, LOCAL, S.STOPPING, S.STOPPED, S.STARTING, S.RUNNING, cause=BY_COMMAND)
        it.seconds(3)
        assert "start e:e at beta" in it.execute_all()
    assert it.where(E) == HOSTS


def test_a_copy_that_crashes_while_another_one_starts_is_repaired() -> None:
    it = three(replace(EACH, running_failure_strategy=F.RESTART_PROCESS))
    it.report_states(E, LOCAL, S.STOPPING, S.STOPPED, S.STARTING, cause=BY_COMMAND)
    it.report_states(E, "beta", S.EXITED, expected=False)
    it.report_states(E, LOCAL, S.RUNNING)
    it.seconds(3)
    assert it.execute_all() == ["start e:e at beta"]


# --- operators -----------------------------------------------------------------------------


@pytest.mark.parametrize("host", [LOCAL, "beta"])
def test_stop_of_one_replica_affects_only_that_host(host: str) -> None:
    it = three()
    stop_at(it, host)
    it.seconds(10)
    assert it.pending() == []
    it.lose("gamma")
    it.come_back("gamma")
    assert it.execute_all() == ["start e:e at gamma"]
    if host != LOCAL:
        it.lose(host)
        it.come_back(host)
        it.seconds(10)
        assert it.execute_all() == []


@pytest.mark.parametrize("action", ["start_application", "start_process"])
def test_start_command_starts_only_the_missing_replicas(action: str) -> None:
    it = three()
    stop_at(it, LOCAL)
    stop_at(it, "beta")
    name = "e" if action == "start_application" else E
    request = it.ask_master(action, name)  # type: ignore[arg-type]
    assert it.execute_all() == ["start e:e at alpha", "start e:e at beta"]
    assert it.response(request) == CompleteRequest(request)
    stop_at(it, "beta")
    it.seconds(5)
    assert it.execute_all() == []
    again = it.ask_master("start_application", "e")
    assert it.execute_all() == ["start e:e at beta"]
    assert it.response(again) == CompleteRequest(again)
    last = it.ask_master("start_application", "e")
    refused = it.response(last)
    assert refused is not None
    assert refused.text == "e is already running"


def test_individually_stopped_replicas_stay_stopped_until_a_start_command() -> None:
    it = three()
    for host in HOSTS:
        stop_at(it, host)
    it.seconds(10)
    assert (it.execute_all(), it.where(E), warnings(it)) == ([], (), [])
    request = it.ask_master("start_process", E)
    assert it.execute_all() == [f"start e:e at {name}" for name in HOSTS]
    assert it.response(request) == CompleteRequest(request)


def test_supervisorctl_start_resumes_only_the_local_replica() -> None:
    it = three()
    it.set_intent("stopped", E)
    it.execute_all()
    assert it.where(E) == ()
    it.report_states(E, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.seconds(10)
    assert it.execute_all() == []
    it.ask_master("start_process", E)
    assert it.execute_all() == ["start e:e at beta", "start e:e at gamma"]


def test_stop_on_a_host_that_fenced_its_peers_affects_only_its_own_replica() -> None:
    it = three()
    for name in ("beta", "gamma"):
        it.handle_input(SetFence(name, fenced=True))
    it.seconds(5)
    request = it.ask_master("stop_process", E)
    assert it.execute_all() == ["stop e:e at alpha"]
    assert it.response(request) == CompleteRequest(request)
    held = {(i.name, i.address) for i in it.core.view().intents if i.wanted == "stopped"}
    assert held == {("e:e", "alpha")}


# --- restarts ------------------------------------------------------------------------------


def test_restart_affects_only_the_replicas_that_were_running() -> None:
    it = three()
    it.ask_master("drain", "beta")
    stop_at(it, "gamma")
    for action, name in (("restart_process", E), ("restart_application", "e")):
        request = it.ask_master(action, name)  # type: ignore[arg-type]
        places = ("alpha", "beta")
        assert it.execute_all() == [
            f"{v} e:e at {place}" for v in ("stop", "start") for place in places
        ]
        assert it.response(request) == CompleteRequest(request)
    request = it.ask_master("rolling_restart", E)
    assert it.execute_all() == [
        f"{v} e:e at {place}" for place in places for v in ("stop", "start")
    ]
    assert it.response(request) == CompleteRequest(request)


def test_stopped_replica_is_stopped_again_after_supervisor_autostarts_it() -> None:
    it = three()
    stop_at(it, "beta")
    it.come_back("beta")
    it.report_states(E, "beta", S.STARTING, S.RUNNING, cause=BY_AUTOSTART)
    assert it.run_for(5) == ["stop e:e at beta"]
