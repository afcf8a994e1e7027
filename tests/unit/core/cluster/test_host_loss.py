"""Tests how the master declares a host lost and how followers apply that."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.messages import HostLost, HostRecovered, HostSets, Vote
from supvisors.core.protocol.outputs import (
    AppendRecord,
    LogEntry,
    MonitorProbes,
    ProbeTarget,
    Publish,
    PublishLoss,
)
from supvisors.core.state.process import LostHostState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.model import ProcessStatus
from supvisors.domain.runs import ProcessCause
from tests.support.core.stage import LOCAL, Stage, changed, of, stage
from tests.support.core.taps import tap


def follower() -> Stage:
    """Return alpha as a follower of beta, with web running on gamma."""
    it = stage("beta", "gamma")
    it.elect("beta", 2)
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, reachable=(LOCAL, "gamma"))
    it.handle_input(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    it.seconds(1)
    assert it.core.view().master == "beta"
    return it


def loss_of(it: Stage, name: str, heartbeat: int = 100, **fields: Any) -> HostLost:
    known = tuple(it.peers[name].tap.known.values())
    return HostLost(name, "1", heartbeat, 10**19, known, **fields)


def test_master_declares_a_host_lost_with_its_last_known_processes() -> None:
    it = stage("beta", "gamma")
    it.handle_input(changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5))
    last = it.peers["gamma"].number
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    (record,) = of(AppendRecord, it.outputs)
    assert (record.record.address, record.record.beat) == ("gamma", last)
    assert [(p.name, p.state) for p in record.record.processes] == [("web", S.RUNNING)]
    assert (it.process().state, it.process().addresses) == (S.FATAL, ())


def test_follower_waits_for_the_master_to_declare_a_loss() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, reachable=(LOCAL,))
    it.seconds(6)
    assert it.process().state is S.RUNNING
    it.handle_input(it.peers["beta"].got(loss_of(it, "gamma")))
    it.seconds(1)
    assert it.process().state is S.FATAL


def test_follower_publishes_a_loss_once_even_if_a_second_record_arrives() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    lost = loss_of(it, "gamma")
    for record in (lost, replace(lost, at_ns=lost.at_ns + 1)):
        it.handle_input(it.peers["beta"].got(record))
        it.seconds(1)
    assert of(PublishLoss, it.outputs) == [PublishLoss(lost)]


def test_loss_record_is_ignored_after_a_newer_heartbeat_from_the_host() -> None:
    it = follower()
    it.handle_input(it.peers["beta"].got(loss_of(it, "gamma", heartbeat=1)))
    it.seconds(1)
    assert it.process().state is S.RUNNING


def test_loss_record_from_a_non_master_is_ignored() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    it.handle_input(it.peers["gamma"].got(loss_of(it, "beta")))
    it.seconds(1)
    assert it.core.view().processes == (it.process(),)
    assert it.process().state is S.RUNNING


def test_processes_are_shown_stopped_after_a_supervisord_leave_notice() -> None:
    it = stage("beta")
    it.handle_input(changed(it.peers["beta"], "web", S.RUNNING, wall_ns=5))
    it.peers["beta"].heartbeats = False
    it.handle_input(it.peers["beta"].ticked(1, leaving="supervisord"))
    (record,) = of(AppendRecord, it.outputs)
    assert record.record.left
    assert of(PublishLoss, it.outputs) == []
    assert it.process().state is S.STOPPED


def test_snapshot_of_a_returning_host_replaces_the_states_derived_from_its_loss() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.handle_input(changed(beta, "web", S.RUNNING, wall_ns=5))
    beta.heartbeats = False
    it.seconds(6)
    beta.heartbeats = True
    it.seconds(1)
    it.forget()
    it.handle_input(beta.fetched())
    assert of(AppendRecord, it.outputs) == [AppendRecord(HostRecovered("beta"))]
    assert (it.process().state, it.process().addresses) == (S.RUNNING, ("beta",))


def test_follower_clears_a_loss_when_the_master_reports_the_recovery() -> None:
    it = follower()
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,))
    it.handle_input(beta.got(loss_of(it, "gamma")))
    it.seconds(6)
    gamma.heartbeats = True
    it.handle_input(beta.got(HostRecovered("gamma")))
    it.seconds(1)
    it.handle_input(gamma.fetched())
    it.seconds(1)
    assert it.process().state is S.RUNNING


def test_joining_host_learns_of_lost_hosts_from_the_masters_snapshot() -> None:
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    gamma.heartbeats = False
    beta.heartbeat = replace(
        beta.heartbeat, vote=Vote(2, "beta", "1"), leads=True, followed_epoch=2
    )
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(beta.fetched(lost=(loss_of(it, "gamma"),)))
    it.seconds(1)
    assert it.process().state is S.FATAL


def test_new_master_republishes_earlier_loss_records() -> None:
    it = follower()
    gamma = it.peers["gamma"]
    beta = it.peers["beta"]
    gamma.heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,))
    lost = loss_of(it, "gamma")
    it.handle_input(beta.got(lost))
    it.seconds(6)
    it.forget()
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(3, LOCAL, "1"), leads=False)
    it.seconds(1)
    assert it.core.view().master == LOCAL
    assert AppendRecord(lost) in it.outputs


def test_master_accepts_a_followers_loss_record_for_a_host_it_never_reached() -> None:
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(beta.fetched())
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    it.seconds(20)
    assert it.core.view().master == LOCAL
    lost = loss_of(it, "gamma")
    it.handle_input(beta.got(lost))
    it.seconds(1)
    assert AppendRecord(lost) in it.outputs
    assert it.process().state is S.FATAL


def test_follower_reports_a_lost_host_once_if_the_master_never_reached_it() -> None:
    it = follower()
    beta = it.peers["beta"]
    it.peers["gamma"].heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,), unknown=("gamma",))
    it.seconds(8)
    (record,) = of(AppendRecord, it.outputs)
    assert record.record.address == "gamma"
    assert [p.name for p in record.record.processes] == ["web"]


def test_joining_host_learns_the_processes_of_a_host_whose_agent_is_down() -> None:
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    gamma.tap.change("shop", "web", S.RUNNING, wall_ns=5)
    gamma.heartbeats = False
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(beta.fetched(silent=(replace(loss_of(it, "gamma"), witness="secret"),)))
    assert (it.process().state, it.process().addresses) == (S.RUNNING, ("gamma",))
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    for _ in range(30):
        it.seconds(1)
        it.handle_input(ProbeReport("gamma", "lives", "1", "stopped"))
    assert it.core.view().master == LOCAL
    assert of(MonitorProbes, it.outputs)[-1].targets == (ProbeTarget("gamma", "secret", ask=True),)
    assert it.process().state is S.RUNNING
    listed = it.core.peer_list(LOCAL)
    assert listed is not None
    assert [last.address for last in listed.silent] == ["gamma"], "joining hosts receive it too"
    it.now += 0.1
    it.handle_input(ProbeReport("gamma", "gone"))
    assert it.process().state is S.FATAL


def test_history_and_status_name_the_lost_host_as_the_reason() -> None:
    """The reason appears in the history, the per-host state and the published status."""
    it = stage("beta", "gamma")
    it.handle_input(
        changed(it.peers["gamma"], "web", S.RUNNING, wall_ns=5, cause=ProcessCause(text="rank 1"))
    )
    it.peers["gamma"].heartbeats = False
    it.seconds(6)
    why = it.core.why("shop:web")
    assert why is not None
    lost = why.transitions[-1]
    assert (lost.address, lost.before, lost.after) == ("gamma", S.RUNNING, S.UNKNOWN)
    assert lost.why == "host gamma stopped responding"
    (there,) = (i for i in it.core.view().infos if i.address == "gamma")
    assert there.info.state is S.UNKNOWN
    assert there.lost == LostHostState(S.FATAL, 7 * 10**9, 7 * 10**9, lost.why)
    sent = [each for each in of(Publish, it.outputs) if isinstance(each.body, ProcessStatus)]
    assert (sent[-1].body.state, sent[-1].facts.reason) == (
        S.FATAL,
        "host gamma stopped responding",
    )


def test_history_names_the_supervisord_shutdown_as_the_reason_for_a_stop() -> None:
    it = stage("beta")
    it.handle_input(changed(it.peers["beta"], "web", S.RUNNING, wall_ns=5))
    it.peers["beta"].heartbeats = False
    it.handle_input(it.peers["beta"].ticked(1, leaving="supervisord"))
    why = it.core.why("shop:web")
    assert why is not None
    assert why.transitions[-1].why == "the supervisord of beta was shut down"


def test_follower_late_in_the_host_list_delays_reporting_a_lost_host_to_the_master() -> None:
    others = [f"h{number}" for number in range(8)]
    it = stage("beta", "gamma", *others, is_last=True, met=False)
    it.elect("beta", 2)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    for peer in it.peers.values():
        it.handle_input(peer.fetched())
    it.peers["gamma"].heartbeats = False
    it.seconds(8)
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, unknown=("gamma",))
    assert of(AppendRecord, it.seconds(4)) == []
    assert [sent.record.address for sent in of(AppendRecord, it.seconds(2))] == ["gamma"]


def test_followers_snapshot_lists_a_lost_host_only_while_the_master_is_unaware_of_it() -> None:
    def listed() -> list[str]:
        peer_list = it.core.peer_list(LOCAL, HostSets())
        assert peer_list is not None
        return [lost.address for lost in peer_list.lost]

    it = follower()
    beta = it.peers["beta"]
    it.peers["gamma"].heartbeats = False
    beta.heartbeat = replace(beta.heartbeat, reachable=(LOCAL,))
    it.seconds(8)
    it.handle_input(beta.got(loss_of(it, "gamma")))
    assert listed() == []
    beta.heartbeat = replace(beta.heartbeat, unknown=("gamma",))
    it.seconds(1)
    assert listed() == ["gamma"], "the master may miss the record, and fetch the list"
    beta.heartbeat = replace(beta.heartbeat, unknown=())
    it.seconds(1)
    assert listed() == []


def test_time_of_the_last_event_is_the_loss_until_the_host_reports_again() -> None:
    it = stage("beta")
    beta = it.peers["beta"]
    it.handle_input(changed(beta, "web", S.RUNNING, wall_ns=2 * 10**9))
    beta.heartbeats = False
    it.seconds(6)
    assert (it.process().state, it.process().last_event_time_s) == (S.FATAL, 7)
    beta.heartbeats = True
    it.seconds(1)
    it.handle_input(beta.fetched())
    assert (it.process().state, it.process().last_event_time_s) == (S.RUNNING, 2)


def test_process_lost_with_its_host_is_logged_once_although_the_loss_is_declared_twice() -> None:
    it = follower()
    it.peers["gamma"].heartbeats = False
    for heartbeat in (100, 101):
        it.handle_input(it.peers["beta"].got(loss_of(it, "gamma", heartbeat)))
        it.seconds(1)
    logged = of(LogEntry, it.outputs)
    assert sum(each.code == "host_lost" for each in logged) == 2
    assert [dict(each.facts) for each in logged if each.code == "process_presumed_ended"] == [
        {"process": "shop:web", "to": "FATAL", "why": "host gamma stopped responding"}
    ]
