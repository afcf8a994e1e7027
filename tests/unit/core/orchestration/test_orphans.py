"""Tests that programs that outlive their supervisord move by their rule and never run twice."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import AgentLeaving, ProbeReport, SupervisordDied
from supvisors.core.protocol.outputs import AppendRecord, RunLocal, SendHeartbeat
from supvisors.domain.model import AddressState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.core.managed import ManagedCluster
from tests.support.core.notices import assert_only_warning, warned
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
    cluster = ManagedCluster({"shop:web": rule, "shop:db": ProcessRule(start_sequence=2)})
    if started:
        assert cluster.execute_all() == ["start shop:web at beta", "start shop:db at alpha"]
    cluster.forget()
    return cluster


def orphan(cluster: ManagedCluster, address: str = "beta") -> None:
    """Simulate the death of a host's supervisord while its agent keeps running."""
    peer = cluster.peers[address]
    peer.heartbeat = replace(peer.heartbeat, orphaned=True, leads=False, vote=None)
    cluster.handle_input(peer.ticked(1))


def come_back(cluster: ManagedCluster, address: str = "beta") -> None:
    """Start a new supervisord on that host, which adopts the running programs."""
    peer = cluster.peers[address]
    cluster.handle_input(peer.ticked(1, leaving="agent", grace_s=15))
    peer.heartbeat = replace(peer.heartbeat, orphaned=False)
    peer.boot = "2"
    peer.tap.boot = "new"
    cluster.seconds(1)
    cluster.handle_input(peer.fetched())
    cluster.seconds(1)


def test_orphan_is_shown_as_running_on_a_silent_host_with_a_warning() -> None:
    cluster = make_cluster(F.CONTINUE)
    orphan(cluster)
    cluster.seconds(60)
    assert cluster.pending() == []
    assert cluster.state("beta") is AddressState.SILENT
    assert (cluster.status("shop:web").state, cluster.where("shop:web")) == (S.RUNNING, ("beta",))
    assert dict(cluster.why("shop:web").places)["beta"] == "is SILENT"
    (warning,) = (each for each in cluster.core.view().notices if "beta" in str(each))
    assert warning.code == "supervisord_died"
    assert "running: shop:web)" in warning.title


def test_orphan_is_stopped_before_it_is_started_elsewhere() -> None:
    cluster = make_cluster()
    orphan(cluster)
    cluster.seconds(3)
    assert cluster.pending() == ["stop shop:web at beta"]
    cluster.taps["beta"].runs.stop_by_command("shop:web")
    cluster.report_states("shop:web", "beta", S.STOPPING)
    cluster.seconds(3)
    assert cluster.execute_all() == ["stop shop:web at beta"], "its end is not known"
    cluster.report_states("shop:web", "beta", S.STOPPED)
    assert cluster.execute_all() == ["start shop:web at gamma"]
    assert cluster.where("shop:web") == ("gamma",)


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
    cluster = make_cluster(strategy)
    orphan(cluster)
    cluster.seconds(3)
    assert cluster.execute_all() == commands


def test_orphan_keeps_running_if_no_other_host_can_run_it() -> None:
    cluster = make_cluster(F.RESTART_PROCESS, "beta")
    orphan(cluster)
    cluster.seconds(60)
    assert cluster.pending() == []


def test_orphan_that_cannot_be_stopped_is_not_started_elsewhere() -> None:
    cluster = make_cluster()
    cluster.refuses["shop:web"] = "FAILED"
    orphan(cluster)
    cluster.seconds(60)
    assert set(cluster.execute_all()) == {"stop shop:web at beta"}
    cluster.seconds(60)
    assert set(cluster.execute_all()) == {"stop shop:web at beta"}
    assert cluster.where("shop:web") == ("beta",)


def test_a_supervisord_that_comes_back_at_once_keeps_its_programs() -> None:
    cluster = make_cluster()
    orphan(cluster)
    come_back(cluster)
    cluster.seconds(60)
    assert cluster.pending() == []
    assert (cluster.state("beta"), cluster.where("shop:web")) == (AddressState.RUNNING, ("beta",))


def test_orphan_that_exits_is_started_elsewhere_immediately() -> None:
    cluster = make_cluster()
    orphan(cluster)
    cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
    assert cluster.execute_all() == ["start shop:web at gamma"]


def test_leave_notice_of_an_orphaned_agent_is_not_a_host_loss() -> None:
    cluster = make_cluster(F.RESTART_PROCESS, "beta")
    orphan(cluster)
    cluster.report_states("shop:web", "beta", S.STOPPING, S.STOPPED)
    peer = cluster.peers["beta"]
    peer.heartbeats = False
    cluster.handle_input(peer.ticked(1, leaving="supervisord"))
    cluster.seconds(10)
    assert (cluster.state("beta"), cluster.status("shop:web").state) == (
        AddressState.SILENT,
        S.STOPPED,
    )
    assert not {"supervisord_died", "programs_abandoned"} & {
        w.code for w in cluster.core.view().notices
    }


def test_host_is_lost_when_its_orphaned_agent_also_dies() -> None:
    cluster = make_cluster()
    orphan(cluster)
    cluster.mute.add("shop:web")
    cluster.lose("beta")
    cluster.mute.clear()
    assert cluster.pending() == ["start shop:web at gamma"]
    assert_only_warning(cluster.core.view(), "programs_abandoned", "beta")


def test_warns_when_supervisord_and_agent_die_together() -> None:
    cluster = make_cluster()
    peer = cluster.peers["beta"]
    peer.heartbeat = replace(peer.heartbeat, probe_secret="secret")
    cluster.seconds(1)
    peer.heartbeats = False
    cluster.seconds(2)
    cluster.handle_input(ProbeReport("beta", "gone"))
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:web at gamma"]
    assert warned(cluster.core.view(), "programs_abandoned")
    peer.boot = "2"
    peer.heartbeats = True
    cluster.seconds(1)
    assert not {"supervisord_died", "programs_abandoned"} & {
        w.code for w in cluster.core.view().notices
    }


def test_starting_orphan_is_not_started_a_second_time() -> None:
    cluster = make_cluster(started=False)
    cluster.mute.add("shop:web")
    cluster.report_states("shop:web", "beta", S.STARTING)
    orphan(cluster)
    cluster.report_states("shop:web", "beta", S.RUNNING)
    assert [words for words in cluster.execute_all() if "web" in words] == []
    assert cluster.where("shop:web") == ("beta",)


def test_start_that_never_began_before_supervisord_died_moves_to_another_host() -> None:
    cluster = make_cluster(started=False)
    assert cluster.pending() == ["start shop:web at beta"]
    orphan(cluster)
    cluster.refuses["shop:web"] = "FAILED"
    assert cluster.execute_first() == "start shop:web at beta"
    cluster.refuses.clear()
    assert cluster.run_for(1) == ["start shop:web at gamma", "start shop:db at alpha"]


def test_stop_interrupted_by_the_death_of_supervisord_is_sent_again() -> None:
    cluster = make_cluster()
    cluster.ask_master("restart_process", "shop:web")
    assert cluster.pending() == ["stop shop:web at beta"]
    orphan(cluster)
    cluster.refuses["shop:web"] = "FAILED"
    assert cluster.execute_first() == "stop shop:web at beta"
    cluster.refuses.clear()
    cluster.seconds(1)
    assert cluster.execute_all() == ["stop shop:web at beta", "start shop:web at gamma"]


def test_stop_that_races_with_an_autorestart_is_sent_again() -> None:
    """This happens when a new supervisord adopts a process that is being stopped."""
    cluster = make_cluster()
    orphan(cluster)
    cluster.seconds(3)
    assert cluster.pending() == ["stop shop:web at beta"]
    cluster.refuses["shop:web"] = "NOT_RUNNING"
    cluster.report_states("shop:web", "beta", S.EXITED, expected=False, again=True)
    assert cluster.execute_all() == ["stop shop:web at beta"]
    cluster.refuses.clear()
    cluster.report_states("shop:web", "beta", S.STARTING)
    assert cluster.run_for(1) == ["stop shop:web at beta", "start shop:web at gamma"]


def test_operator_can_stop_an_orphan() -> None:
    cluster = make_cluster(F.CONTINUE)
    orphan(cluster)
    cluster.ask_master("stop_application", "shop")
    assert "stop shop:web at beta" in cluster.execute_all()
    assert cluster.where("shop:web") == ()
    cluster.seconds(10)
    assert cluster.execute_all() == []


# --- on the host itself --------------------------------------------------------------------


def test_orphaned_agent_reports_its_state_and_steps_down() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(SupervisordDied())
    cluster.seconds(1)
    heartbeat = of(SendHeartbeat, cluster.outputs)[-1].heartbeat
    assert (heartbeat.orphaned, heartbeat.leads) == (True, False)
    assert cluster.state(LOCAL) is AddressState.SILENT
    assert cluster.core.view().master != LOCAL
    cluster.handle_input(
        cluster.peers["beta"].got(cluster.peers["beta"].tap.change("shop", "web", S.RUNNING))
    )
    assert cluster.process().state is S.RUNNING


def test_agent_finishes_the_shutdown_if_supervisord_dies_during_it() -> None:
    cluster = make_cluster()
    cluster.handle_input(cluster.taps[LOCAL].leaving("shutdown"))
    cluster.handle_input(SupervisordDied())
    assert cluster.execute_all() == ["stop shop:db at alpha"]
    assert cluster.where("shop:db") == ()


@pytest.mark.parametrize(("with_supervisord", "leaving"), [(False, "agent"), (True, "supervisord")])
def test_leave_notice_of_an_orphaned_agent_states_whether_supervisord_is_leaving_too(
    with_supervisord: bool, leaving: str
) -> None:
    cluster = stage("beta")
    cluster.handle_input(SupervisordDied())
    cluster.handle_input(AgentLeaving(with_supervisord))
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.leaving == leaving
    assert of(RunLocal, cluster.outputs) == of(AppendRecord, cluster.outputs) == []
