"""Tests how the master declares a host lost and how followers apply that."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.messages import HostLost, HostRecovered, HostSets, Vote
from supvisors.core.protocol.outputs import (
    AppendRecord,
    LogEntry,
    MonitorProbes,
    ProbeTarget,
    Publish,
    PublishLoss,
    PublishSurvival,
)
from supvisors.core.state.process import LostHostState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.model import ProcessStatus
from supvisors.domain.runs import ProcessCause
from tests.support.core.stage import LOCAL, Stage, changed, of, stage
from tests.support.core.taps import tap


def follower() -> Stage:
    """Return alpha as a follower of beta, with web running on gamma."""
    cluster = stage("beta", "gamma")
    cluster.elect("beta", 2)
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, reachable=(LOCAL, "gamma")
    )
    cluster.handle_input(changed(cluster.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    cluster.seconds(1)
    assert cluster.core.view().master == "beta"
    return cluster


def loss_of(cluster: Stage, name: str, heartbeat: int = 100, **fields: Any) -> HostLost:
    known = tuple(cluster.peers[name].tap.known.values())
    return HostLost(name, "1", heartbeat, 10**19, known, **fields)


def test_master_declares_a_host_lost_with_its_last_known_processes() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(changed(cluster.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    last = cluster.peers["gamma"].number
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(6)
    (record,) = of(AppendRecord, cluster.outputs)
    assert (record.record.address, record.record.beat) == ("gamma", last)
    assert [(p.name, p.state) for p in record.record.processes] == [("web", S.RUNNING)]
    assert (cluster.process().state, cluster.process().addresses) == (S.FATAL, ())


def test_follower_waits_for_the_master_to_declare_a_loss() -> None:
    cluster = follower()
    cluster.peers["gamma"].heartbeats = False
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, reachable=(LOCAL,))
    cluster.seconds(6)
    assert cluster.process().state is S.RUNNING
    cluster.handle_input(cluster.peers["beta"].got(loss_of(cluster, "gamma")))
    cluster.seconds(1)
    assert cluster.process().state is S.FATAL


def test_follower_publishes_a_loss_once_even_if_a_second_record_arrives() -> None:
    cluster = follower()
    cluster.peers["gamma"].heartbeats = False
    lost = loss_of(cluster, "gamma")
    for record in (lost, replace(lost, at_ns=lost.at_ns + 1)):
        cluster.handle_input(cluster.peers["beta"].got(record))
        cluster.seconds(1)
    assert of(PublishLoss, cluster.outputs) == [PublishLoss(lost)]


def test_loss_record_is_ignored_after_a_newer_heartbeat_from_the_host() -> None:
    cluster = follower()
    cluster.handle_input(cluster.peers["beta"].got(loss_of(cluster, "gamma", heartbeat=1)))
    cluster.seconds(1)
    assert cluster.process().state is S.RUNNING


def test_loss_record_from_a_non_master_is_ignored() -> None:
    cluster = follower()
    cluster.peers["gamma"].heartbeats = False
    cluster.handle_input(cluster.peers["gamma"].got(loss_of(cluster, "beta")))
    cluster.seconds(1)
    assert cluster.core.view().processes == (cluster.process(),)
    assert cluster.process().state is S.RUNNING


def test_processes_are_shown_stopped_after_a_supervisord_leave_notice() -> None:
    cluster = stage("beta", quorum=1)
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING, wall_ns=5))
    cluster.peers["beta"].heartbeats = False
    cluster.handle_input(cluster.peers["beta"].ticked(1, leaving="supervisord"))
    (record,) = of(AppendRecord, cluster.outputs)
    assert record.record.left
    assert of(PublishLoss, cluster.outputs) == []
    assert cluster.process().state is S.STOPPED


def test_snapshot_of_a_returning_host_replaces_the_states_derived_from_its_loss() -> None:
    cluster = stage("beta", quorum=1)
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.RUNNING, wall_ns=5))
    beta.heartbeats = False
    cluster.seconds(6)
    beta.heartbeats = True
    cluster.seconds(1)
    cluster.forget()
    cluster.handle_input(beta.fetched())
    assert of(AppendRecord, cluster.outputs) == [AppendRecord(HostRecovered("beta"))]
    assert (cluster.process().state, cluster.process().addresses) == (S.RUNNING, ("beta",))


def survivors_after_return(cluster: Stage, name: str) -> list[tuple[HostLost, list[S]]]:
    """Let a lost host send its snapshot twice; return the states of each survival's processes."""
    peer = cluster.peers[name]
    peer.heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(peer.fetched())
    cluster.handle_input(peer.fetched())
    survivals = of(PublishSurvival, cluster.outputs)
    return [(each.lost, [info.state for info in each.survivors]) for each in survivals]


LATER_NS = 2 * 10**18


@pytest.mark.parametrize(
    ("lost_pid", "boot", "state", "pid", "event_ns", "has_survived"),
    [
        pytest.param(42, "b1", S.STARTING, 42, 5, True, id="unchanged"),
        pytest.param(42, "b1", S.RUNNING, 42, LATER_NS, True, id="start completed"),
        pytest.param(42, "b2", S.RUNNING, 42, 5, True, id="adopted by a new supervisord"),
        pytest.param(0, "b1", S.RUNNING, 42, 5, True, id="lost without a known PID"),
        pytest.param(0, "b1", S.RUNNING, 42, LATER_NS, False, id="started after the loss"),
        pytest.param(42, "b1", S.RUNNING, 43, 5, False, id="restarted"),
        pytest.param(42, "b2", S.RUNNING, 42, LATER_NS, False, id="same PID after a reboot"),
        pytest.param(0, "b1", S.STOPPED, 0, 5, False, id="stopped"),
    ],
)
def test_lost_process_has_survived_only_if_it_is_in_the_same_run(
    *, lost_pid: int, boot: str, state: S, pid: int, event_ns: int, has_survived: bool
) -> None:
    cluster = stage("beta", quorum=1)
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.STARTING, wall_ns=5, pid=lost_pid))
    beta.heartbeats = False
    cluster.seconds(6)
    (loss,) = of(PublishLoss, cluster.outputs)

    beta.tap.boot = boot
    changed(beta, "web", state, wall_ns=event_ns, pid=pid)
    changed(beta, "never_lost", S.RUNNING, wall_ns=5, pid=7)
    expected = [(loss.lost, [state])] if has_survived else []
    assert survivors_after_return(cluster, "beta") == expected


def test_survival_refers_to_the_published_loss_even_if_a_second_record_arrives() -> None:
    cluster = follower()
    gamma = cluster.peers["gamma"]
    cluster.handle_input(changed(gamma, "web", S.RUNNING, wall_ns=5, pid=42))
    gamma.heartbeats = False
    lost = loss_of(cluster, "gamma", heartbeat=gamma.number)
    for record in (lost, replace(lost, at_ns=lost.at_ns + 1)):
        cluster.handle_input(cluster.peers["beta"].got(record))
        cluster.seconds(1)
    assert survivors_after_return(cluster, "gamma") == [(lost, [S.RUNNING])]


def test_follower_clears_a_loss_when_the_master_reports_the_recovery() -> None:
    cluster = follower()
    beta = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,))
    cluster.handle_input(beta.got(loss_of(cluster, "gamma")))
    cluster.seconds(6)
    gamma.heartbeats = True
    cluster.handle_input(beta.got(HostRecovered("gamma")))
    cluster.seconds(1)
    cluster.handle_input(gamma.fetched())
    cluster.seconds(1)
    assert cluster.process().state is S.RUNNING


def test_joining_host_learns_of_lost_hosts_from_the_masters_snapshot() -> None:
    cluster = stage("beta", "gamma", met=False)
    beta = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    gamma.heartbeats = False
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(2, "beta", "1"), leads=True, followed_epoch=2
    )
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(beta.fetched(lost=(loss_of(cluster, "gamma"),)))
    cluster.seconds(1)
    assert cluster.process().state is S.FATAL


def test_new_master_republishes_earlier_loss_records() -> None:
    cluster = follower()
    gamma = cluster.peers["gamma"]
    beta = cluster.peers["beta"]
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,))
    lost = loss_of(cluster, "gamma")
    cluster.handle_input(beta.got(lost))
    cluster.seconds(6)
    cluster.forget()
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(3, LOCAL, "1"), leads=False)
    cluster.seconds(1)
    assert cluster.core.view().master == LOCAL
    assert AppendRecord(lost) in cluster.outputs


def test_master_accepts_a_followers_loss_record_for_a_host_it_never_reached() -> None:
    cluster = stage("beta", "gamma", met=False)
    beta = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    gamma.heartbeats = False
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    cluster.seconds(20)
    assert cluster.core.view().master == LOCAL
    lost = loss_of(cluster, "gamma")
    cluster.handle_input(beta.got(lost))
    cluster.seconds(1)
    assert AppendRecord(lost) in cluster.outputs
    assert cluster.process().state is S.FATAL


def test_follower_reports_a_lost_host_once_if_the_master_never_reached_it() -> None:
    cluster = follower()
    beta = cluster.peers["beta"]
    cluster.peers["gamma"].heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,), unknown=("gamma",))
    cluster.seconds(8)
    (record,) = of(AppendRecord, cluster.outputs)
    assert record.record.address == "gamma"
    assert [p.name for p in record.record.processes] == ["web"]


def test_joining_host_learns_the_processes_of_a_host_whose_agent_is_down() -> None:
    cluster = stage("beta", "gamma", met=False)
    beta = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    gamma.heartbeats = False
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(
        beta.fetched(silent=(replace(loss_of(cluster, "gamma"), witness="secret"),))
    )
    assert (cluster.process().state, cluster.process().addresses) == (S.RUNNING, ("gamma",))
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    for _ in range(30):
        cluster.seconds(1)
        cluster.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert cluster.core.view().master == LOCAL
    assert of(MonitorProbes, cluster.outputs)[-1].targets == (
        ProbeTarget("gamma", "secret", ask=True),
    )
    assert cluster.process().state is S.RUNNING
    listed = cluster.core.peer_list(LOCAL)
    assert listed is not None
    assert [last.address for last in listed.silent] == ["gamma"], "joining hosts receive it too"
    cluster.now += 0.1
    cluster.handle_input(ProbeReport("gamma", "gone"))
    assert cluster.process().state is S.FATAL


def test_history_and_status_name_the_lost_host_as_the_reason() -> None:
    """The reason appears in the history, the per-host state and the published status."""
    cluster = stage("beta", "gamma")
    cluster.handle_input(
        changed(
            cluster.peers["gamma"], "web", S.RUNNING, wall_ns=5, cause=ProcessCause(text="rank 1")
        )
    )
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(6)
    why = cluster.core.why("shop:web")
    assert why is not None
    lost = why.transitions[-1]
    assert (lost.address, lost.before, lost.after) == ("gamma", S.RUNNING, S.UNKNOWN)
    assert lost.why == "host gamma stopped responding"
    (there,) = (i for i in cluster.core.view().infos if i.address == "gamma")
    assert there.info.state is S.UNKNOWN
    assert there.lost == LostHostState(S.FATAL, 7 * 10**9, 7 * 10**9, lost.why)
    sent = [each for each in of(Publish, cluster.outputs) if isinstance(each.body, ProcessStatus)]
    assert (sent[-1].body.state, sent[-1].facts.reason) == (
        S.FATAL,
        "host gamma stopped responding",
    )


def test_history_names_the_supervisord_shutdown_as_the_reason_for_a_stop() -> None:
    cluster = stage("beta", quorum=1)
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING, wall_ns=5))
    cluster.peers["beta"].heartbeats = False
    cluster.handle_input(cluster.peers["beta"].ticked(1, leaving="supervisord"))
    why = cluster.core.why("shop:web")
    assert why is not None
    assert why.transitions[-1].why == "the supervisord of beta was shut down"


def test_follower_late_in_the_host_list_delays_reporting_a_lost_host_to_the_master() -> None:
    others = [f"h{number}" for number in range(8)]
    cluster = stage("beta", "gamma", *others, is_last=True, met=False)
    cluster.elect("beta", 2)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    for peer in cluster.peers.values():
        cluster.handle_input(peer.fetched())
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(8)
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, unknown=("gamma",))
    assert of(AppendRecord, cluster.seconds(4)) == []
    assert [sent.record.address for sent in of(AppendRecord, cluster.seconds(2))] == ["gamma"]


def test_followers_snapshot_lists_a_lost_host_only_while_the_master_is_unaware_of_it() -> None:
    def listed() -> list[str]:
        peer_list = cluster.core.peer_list(LOCAL, HostSets())
        assert peer_list is not None
        return [lost.address for lost in peer_list.lost]

    cluster = follower()
    beta = cluster.peers["beta"]
    cluster.peers["gamma"].heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,))
    cluster.seconds(8)
    cluster.handle_input(beta.got(loss_of(cluster, "gamma")))
    assert listed() == []
    beta.heartbeat = replace(beta.heartbeat, unknown=("gamma",))
    cluster.seconds(1)
    assert listed() == ["gamma"], "the master may miss the record, and fetch the list"
    beta.heartbeat = replace(beta.heartbeat, unknown=())
    cluster.seconds(1)
    assert listed() == []


def test_time_of_the_last_event_is_the_loss_until_the_host_reports_again() -> None:
    cluster = stage("beta", quorum=1)
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.RUNNING, wall_ns=2 * 10**9))
    beta.heartbeats = False
    cluster.seconds(6)
    assert (cluster.process().state, cluster.process().last_event_time_s) == (S.FATAL, 7)
    beta.heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    assert (cluster.process().state, cluster.process().last_event_time_s) == (S.RUNNING, 2)


def test_process_lost_with_its_host_is_logged_once_although_the_loss_is_declared_twice() -> None:
    cluster = follower()
    cluster.peers["gamma"].heartbeats = False
    for heartbeat in (100, 101):
        cluster.handle_input(cluster.peers["beta"].got(loss_of(cluster, "gamma", heartbeat)))
        cluster.seconds(1)
    logged = of(LogEntry, cluster.outputs)
    assert sum(each.code == "host_lost" for each in logged) == 2
    assert [dict(each.facts) for each in logged if each.code == "process_presumed_ended"] == [
        {"process": "shop:web", "to": "FATAL", "why": "host gamma stopped responding"}
    ]
