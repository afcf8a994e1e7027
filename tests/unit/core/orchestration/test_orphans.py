"""Tests that programs that outlive their supervisord move by their rule and never run twice."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import AgentLeaving, ProbeReport, SupervisordDied
from supvisors.core.protocol.outputs import AppendRecord, RunLocal, SendHeartbeat
from supvisors.domain.model import AddressState, ProcessRule, RunningFailureStrategy
from supvisors.domain.model import ProcessState as S
from tests.support.core.managed import ManagedCluster
from tests.support.core.notices import warned
from tests.support.core.stage import LOCAL, of, stage

F = RunningFailureStrategy


def make_cluster(
    strategy: F = F.RESTART_PROCESS, *addresses: str, started: bool = True
) -> ManagedCluster:
    """Return a master whose `shop:web` runs on beta, and whose `shop:db` runs here."""
    rule = ProcessRule(
        start_sequence=1,
        addresses=addresses or ("beta", "gamma"),
        running_failure_strategy=strategy,
    )
    it = ManagedCluster({"shop:web": rule, "shop:db": ProcessRule(start_sequence=2)})
    if started:
        assert it.execute_all() == ["start shop:web at beta", "start shop:db at alpha"]
    it.forget()
    return it


def orphan(it: ManagedCluster, address: str = "beta") -> None:
    """Simulate the death of a host's supervisord while its agent keeps running."""
    peer = it.peers[address]
    peer.heartbeat = replace(peer.heartbeat, orphaned=True, leads=False, vote=None)
    it.handle_input(peer.ticked(1))


def come_back(it: ManagedCluster, address: str = "beta") -> None:
    """Start a new supervisord on that host, which adopts the running programs."""
    peer = it.peers[address]
    it.handle_input(peer.ticked(1, leaving="agent", grace_s=15))
    peer.heartbeat = replace(peer.heartbeat, orphaned=False)
    peer.boot = "2"
    peer.tap.boot = "new"
    it.seconds(1)
    it.handle_input(peer.fetched())
    it.seconds(1)


def test_orphan_is_shown_as_running_on_a_silent_host_with_a_warning() -> None:
    it = make_cluster(F.CONTINUE)
    orphan(it)
    it.seconds(60)
    assert it.pending() == []
    assert it.state("beta") is AddressState.SILENT
    assert (it.status("shop:web").state, it.where("shop:web")) == (S.RUNNING, ("beta",))
    assert dict(it.why("shop:web").places)["beta"] == "is SILENT"
    (warning,) = [w for w in it.core.view().warnings if "beta" in w]
    assert warning.startswith(
        "the supervisord on beta died without stopping its programs (still running: shop:web)"
    )


def test_orphan_is_stopped_before_it_is_started_elsewhere() -> None:
    it = make_cluster()
    orphan(it)
    it.seconds(3)
    assert it.pending() == ["stop shop:web at beta"]
    it.taps["beta"].runs.stop_by_command("shop:web")
    it.report_states("shop:web", "beta", S.STOPPING)
    it.seconds(3)
    assert it.execute_all() == ["stop shop:web at beta"], "its end is not known"
    it.report_states("shop:web", "beta", S.STOPPED)
    assert it.execute_all() == ["start shop:web at gamma"]
    assert it.where("shop:web") == ("gamma",)


@pytest.mark.parametrize(
    ("strategy", "commands"),
    [
        (F.STOP_APPLICATION, []),
        (F.RESTART_APPLICATION, ["stop shop:web at beta", "start shop:web at gamma"]),
    ],
)
def test_moving_an_orphan_does_not_count_as_an_application_failure(
    strategy: F, commands: list[str]
) -> None:
    it = make_cluster(strategy)
    orphan(it)
    it.seconds(3)
    assert it.execute_all() == commands


def test_orphan_keeps_running_if_no_other_host_can_run_it() -> None:
    it = make_cluster(F.RESTART_PROCESS, "beta")
    orphan(it)
    it.seconds(60)
    assert it.pending() == []


def test_orphan_that_cannot_be_stopped_is_not_started_elsewhere() -> None:
    it = make_cluster()
    it.refuses["shop:web"] = "FAILED"
    orphan(it)
    it.seconds(60)
    assert set(it.execute_all()) == {"stop shop:web at beta"}
    it.seconds(60)
    assert set(it.execute_all()) == {"stop shop:web at beta"}
    assert it.where("shop:web") == ("beta",)


def test_a_supervisord_that_comes_back_at_once_keeps_its_programs() -> None:
    it = make_cluster()
    orphan(it)
    come_back(it)
    it.seconds(60)
    assert it.pending() == []
    assert (it.state("beta"), it.where("shop:web")) == (AddressState.RUNNING, ("beta",))


def test_orphan_that_exits_is_started_elsewhere_immediately() -> None:
    it = make_cluster()
    orphan(it)
    it.report_states("shop:web", "beta", S.EXITED, expected=False)
    assert it.execute_all() == ["start shop:web at gamma"]


def test_leave_notice_of_an_orphaned_agent_is_not_a_host_loss() -> None:
    it = make_cluster(F.RESTART_PROCESS, "beta")
    orphan(it)
    it.report_states("shop:web", "beta", S.STOPPING, S.STOPPED)
    peer = it.peers["beta"]
    peer.heartbeats = False
    it.handle_input(peer.ticked(1, leaving="supervisord"))
    it.seconds(10)
    assert (it.state("beta"), it.status("shop:web").state) == (AddressState.SILENT, S.STOPPED)
    assert not {"supervisord_died", "programs_abandoned"} & {w.code for w in it.core.view().notices}


def test_host_is_lost_when_its_orphaned_agent_also_dies() -> None:
    it = make_cluster()
    orphan(it)
    it.mute.add("shop:web")
    it.lose("beta")
    it.mute.clear()
    assert it.pending() == ["start shop:web at gamma"]
    warnings = it.core.view().warnings
    assert [w[:44] for w in warnings] == ["the supervisord on beta died and its agent i"]


def test_warns_when_supervisord_and_agent_die_together() -> None:
    it = make_cluster()
    peer = it.peers["beta"]
    peer.heartbeat = replace(peer.heartbeat, probe_secret="secret")
    it.seconds(1)
    peer.heartbeats = False
    it.seconds(2)
    it.handle_input(ProbeReport("beta", "gone"))
    it.seconds(1)
    assert it.execute_all() == ["start shop:web at gamma"]
    assert warned(it.core.view(), "programs_abandoned")
    peer.boot = "2"
    peer.heartbeats = True
    it.seconds(1)
    assert not {"supervisord_died", "programs_abandoned"} & {w.code for w in it.core.view().notices}


def test_starting_orphan_is_not_started_a_second_time() -> None:
    it = make_cluster(started=False)
    it.mute.add("shop:web")
    it.report_states("shop:web", "beta", S.STARTING)
    orphan(it)
    it.report_states("shop:web", "beta", S.RUNNING)
    assert [words for words in it.execute_all() if "web" in words] == []
    assert it.where("shop:web") == ("beta",)


def test_start_that_never_began_before_supervisord_died_moves_to_another_host() -> None:
    it = make_cluster(started=False)
    assert it.pending() == ["start shop:web at beta"]
    orphan(it)
    it.refuses["shop:web"] = "FAILED"
    assert it.execute_first() == "start shop:web at beta"
    it.refuses.clear()
    assert it.run_for(1) == ["start shop:web at gamma", "start shop:db at alpha"]


def test_stop_interrupted_by_the_death_of_supervisord_is_sent_again() -> None:
    it = make_cluster()
    it.ask_master("restart_process", "shop:web")
    assert it.pending() == ["stop shop:web at beta"]
    orphan(it)
    it.refuses["shop:web"] = "FAILED"
    assert it.execute_first() == "stop shop:web at beta"
    it.refuses.clear()
    it.seconds(1)
    assert it.execute_all() == ["stop shop:web at beta", "start shop:web at gamma"]


def test_stop_that_races_with_an_autorestart_is_sent_again() -> None:
    """This happens when a new supervisord adopts a process that is being stopped."""
    it = make_cluster()
    orphan(it)
    it.seconds(3)
    assert it.pending() == ["stop shop:web at beta"]
    it.refuses["shop:web"] = "NOT_RUNNING"
    it.report_states("shop:web", "beta", S.EXITED, expected=False, again=True)
    assert it.execute_all() == ["stop shop:web at beta"]
    it.refuses.clear()
    it.report_states("shop:web", "beta", S.STARTING)
    assert it.run_for(1) == ["stop shop:web at beta", "start shop:web at gamma"]


def test_operator_can_stop_an_orphan() -> None:
    it = make_cluster(F.CONTINUE)
    orphan(it)
    it.ask_master("stop_application", "shop")
    assert "stop shop:web at beta" in it.execute_all()
    assert it.where("shop:web") == ()
    it.seconds(10)
    assert it.execute_all() == []


# --- on the host itself --------------------------------------------------------------------


def test_orphaned_agent_reports_its_state_and_steps_down() -> None:
    it = stage("beta", "gamma")
    it.handle_input(SupervisordDied())
    it.seconds(1)
    heartbeat = of(SendHeartbeat, it.outputs)[-1].heartbeat
    assert (heartbeat.orphaned, heartbeat.leads) == (True, False)
    assert it.state(LOCAL) is AddressState.SILENT
    assert it.core.view().master != LOCAL
    it.handle_input(it.peers["beta"].got(it.peers["beta"].tap.change("shop", "web", S.RUNNING)))
    assert it.process().state is S.RUNNING


def test_agent_finishes_the_shutdown_if_supervisord_dies_during_it() -> None:
    it = make_cluster()
    it.handle_input(it.taps[LOCAL].leaving("shutdown"))
    it.handle_input(SupervisordDied())
    assert it.execute_all() == ["stop shop:db at alpha"]
    assert it.where("shop:db") == ()


@pytest.mark.parametrize(("with_supervisord", "leaving"), [(False, "agent"), (True, "supervisord")])
def test_leave_notice_of_an_orphaned_agent_states_whether_supervisord_is_leaving_too(
    with_supervisord: bool, leaving: str
) -> None:
    it = stage("beta")
    it.handle_input(SupervisordDied())
    it.handle_input(AgentLeaving(with_supervisord))
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.leaving == leaving
    assert of(RunLocal, it.outputs) == of(AppendRecord, it.outputs) == []
