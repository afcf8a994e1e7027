"""Tests heartbeats, host checks, leave notices and fences (semantics, section 3)."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import PeerLimits
from supvisors.core.cluster.reachability import ONE_AGAINST_TWO_S
from supvisors.core.protocol.inputs import LinkCut, LocalTick, SetFence
from supvisors.core.protocol.messages import Absence, Fence, HostLost
from supvisors.core.protocol.outputs import (
    AppendRecord,
    CutLink,
    FetchStream,
    PersistFences,
    RestoreLink,
    SendHeartbeat,
)
from supvisors.domain.model import AddressState
from supvisors.domain.model import ProcessState as S
from tests.support.core.notices import warned
from tests.support.core.stage import (
    LOCAL,
    Stage,
    changed,
    history_codes,
    of,
    published,
    reasons,
    stage,
)

FENCED = Fence("beta", 0, True, LOCAL)


def silent(stage: Stage, *names: str) -> None:
    """Stop the heartbeats of the given peers."""
    for name in names:
        stage.peers[name].heartbeats = False


def test_peer_goes_from_checking_to_running_once_its_snapshot_is_loaded() -> None:
    cluster = stage("beta", met=False)
    beta = cluster.peers["beta"]
    outputs = cluster.handle_input(beta.ticked(1_000))
    assert published(outputs, "beta") == ["CHECKING"]
    assert of(FetchStream, outputs) == [FetchStream("beta", "1", whole=True)]
    assert published(cluster.handle_input(beta.fetched()), "beta") == ["RUNNING"]
    assert of(FetchStream, cluster.handle_input(beta.ticked(2_000))) == []


def test_snapshot_is_not_requested_from_a_peer_that_is_not_ready() -> None:
    cluster = stage("beta", met=False)
    assert (
        of(FetchStream, cluster.handle_input(cluster.peers["beta"].ticked(1_000, ready=False)))
        == []
    )
    assert of(FetchStream, cluster.handle_input(cluster.peers["beta"].ticked(2_000))) != []


def test_check_fails_and_is_retried_if_the_snapshot_does_not_arrive() -> None:
    cluster = stage("beta", met=False)
    assert published(cluster.seconds(7), "beta")[:4] == ["CHECKING", "SILENT", "CHECKING"][:4]


def test_host_that_never_connects_is_silent_after_the_synchro_timeout() -> None:
    cluster = stage("beta", "gamma", limits=PeerLimits(synchro_timeout_s=3.0), met=False)
    silent(cluster, "beta")
    outputs = cluster.seconds(2)
    assert "SILENT" not in published(outputs, "beta")
    assert published(cluster.seconds(2), "beta") == ["SILENT"]


@pytest.mark.parametrize("ticks", [3, 5])
def test_a_peer_is_silent_after_the_inactivity_limit(ticks: int) -> None:
    cluster = stage("beta", limits=PeerLimits(inactivity_ticks=ticks))
    silent(cluster, "beta")
    assert "SILENT" not in published(cluster.seconds(ticks - 1), "beta")
    assert published(cluster.seconds(1), "beta")[-1] == "SILENT"


def test_core_schedules_a_wake_up_for_the_inactivity_limit() -> None:
    cluster = stage("beta")
    received_s = cluster.now
    silent(cluster, "beta")
    cluster.seconds(1)
    due_s = cluster.core.deadline()
    assert due_s is not None
    assert due_s <= received_s + 5


def test_state_of_an_unreachable_peer_is_received_through_a_host_that_can_reach_it() -> None:
    cluster = stage("beta", "gamma")
    silent(cluster, "beta")
    cluster.peers["gamma"].heartbeat = replace(
        cluster.peers["gamma"].heartbeat, reachable=(LOCAL, "beta")
    )
    outputs = cluster.seconds(9)
    assert "SILENT" not in published(outputs, "beta")
    assert sum("not directly reachable" in reason for reason in reasons(outputs)) == 1
    assert of(FetchStream, outputs)[-1] == FetchStream("beta", "1", whole=False, via="gamma")
    assert warned(cluster.core.view(), "host_relayed", "host:beta")

    cluster.peers["gamma"].heartbeat = replace(cluster.peers["gamma"].heartbeat, reachable=(LOCAL,))
    assert published(cluster.seconds(1), "beta")[-1] == "SILENT"


@pytest.mark.slow
def test_outvoted_peer_can_keep_an_unreachable_host_alive_only_for_a_limited_time() -> None:
    cluster = stage("beta", "gamma", "delta")
    silent(cluster, "beta")
    cluster.peers["gamma"].heartbeat = replace(
        cluster.peers["gamma"].heartbeat, reachable=(LOCAL, "beta", "delta")
    )
    assert "SILENT" not in published(cluster.seconds(int(ONE_AGAINST_TWO_S) - 2), "beta")
    assert any(" will be declared lost in" in warning for warning in cluster.core.view().warnings)
    assert published(cluster.seconds(4), "beta")[-1] == "SILENT"
    assert [
        lost.record.address
        for lost in of(AppendRecord, cluster.outputs)
        if isinstance(lost.record, HostLost)
    ]


@pytest.mark.slow
def test_unreachable_host_stays_alive_as_long_as_two_peers_can_reach_it() -> None:
    cluster = stage("beta", "gamma", "delta")
    silent(cluster, "beta")
    for name in ("gamma", "delta"):
        cluster.peers[name].heartbeat = replace(
            cluster.peers[name].heartbeat, reachable=(LOCAL, "beta")
        )
    assert "SILENT" not in published(cluster.seconds(int(ONE_AGAINST_TWO_S) + 60), "beta")
    cluster.peers["delta"].heartbeat = replace(cluster.peers["delta"].heartbeat, reachable=(LOCAL,))
    assert "SILENT" not in published(cluster.seconds(60), "beta"), (
        "the time begins when one is left"
    )


def test_relayed_snapshot_of_a_restarted_peer_is_accepted() -> None:
    cluster = stage("beta", "gamma")
    silent(cluster, "beta")
    cluster.peers["gamma"].heartbeat = replace(
        cluster.peers["gamma"].heartbeat, reachable=(LOCAL, "beta")
    )
    cluster.seconds(7)
    beta = cluster.peers["beta"]
    beta.boot = "2"
    cluster.handle_input(beta.fetched())
    cluster.handle_input(changed(beta, "web", S.RUNNING, wall_ns=9))
    assert cluster.process().addresses == ("beta",)


def test_local_pause_does_not_mark_peers_as_silent() -> None:
    cluster = stage("beta")
    cluster.now += 60.0
    outputs = cluster.handle_input(LocalTick(LOCAL, 1, 1))
    assert "agent_paused" in history_codes(outputs)
    assert cluster.state("beta") is AddressState.RUNNING
    silent(cluster, "beta")
    assert published(cluster.seconds(6), "beta")[-1] == "SILENT"


def test_leaving_agent_is_not_marked_silent_during_its_grace_period() -> None:
    cluster = stage("beta")
    silent(cluster, "beta")
    cluster.handle_input(cluster.peers["beta"].ticked(1, leaving="agent", grace_s=15))
    assert "SILENT" not in published(cluster.seconds(14), "beta")
    assert published(cluster.seconds(2), "beta")[-1] == "SILENT"


def test_agent_that_leaves_before_it_sends_its_snapshot_has_the_same_grace_period() -> None:
    cluster = stage("beta", met=False)
    silent(cluster, "beta")
    assert published(cluster.handle_input(cluster.peers["beta"].ticked(1)), "beta") == ["CHECKING"]
    cluster.handle_input(cluster.peers["beta"].ticked(2, leaving="agent", grace_s=15))
    assert "SILENT" not in published(cluster.seconds(14), "beta")
    assert published(cluster.seconds(2), "beta")[-1] == "SILENT"


def test_grace_period_in_a_leave_notice_is_capped() -> None:
    cluster = stage("beta")
    silent(cluster, "beta")
    cluster.handle_input(cluster.peers["beta"].ticked(1, leaving="agent", grace_s=2**63 - 1))
    assert published(cluster.seconds(65), "beta")[-1] == "SILENT"


def test_leaving_agent_is_reported_as_reachable_during_its_grace_period() -> None:
    """The leave notice may have reached only one of the hosts."""
    cluster = stage("beta", "gamma")
    silent(cluster, "beta")
    cluster.handle_input(cluster.peers["beta"].ticked(1, leaving="agent", grace_s=15))
    cluster.seconds(9)
    assert "beta" in of(SendHeartbeat, cluster.outputs)[-1].heartbeat.reachable
    cluster.seconds(9)
    assert "beta" not in of(SendHeartbeat, cluster.outputs)[-1].heartbeat.reachable


def test_host_is_silent_from_its_supervisord_leave_notice_until_it_restarts() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    late = beta.ticked(1)
    assert published(cluster.handle_input(beta.ticked(1, leaving="supervisord")), "beta") == [
        "SILENT"
    ]
    assert cluster.handle_input(late) == []
    assert cluster.handle_input(beta.ticked(2)) == []
    beta.boot = "2"
    assert published(cluster.handle_input(beta.ticked(3)), "beta") == ["CHECKING"]


def test_late_or_duplicate_heartbeats_are_ignored() -> None:
    cluster = stage("beta")
    late = cluster.peers["beta"].ticked(1_000)
    newer = cluster.peers["beta"].ticked(2_000)
    cluster.handle_input(newer)
    assert cluster.handle_input(late) == []
    assert cluster.handle_input(newer) == []


def test_peer_stays_running_and_its_snapshot_is_refetched_when_its_agent_restarts() -> None:
    cluster = stage("beta")
    cluster.peers["beta"].boot = "2"
    cluster.peers["beta"].number = 0
    outputs = cluster.handle_input(cluster.peers["beta"].ticked(1))
    assert of(FetchStream, outputs) == [FetchStream("beta", "2", whole=True)]
    cluster.handle_input(cluster.peers["beta"].fetched())
    assert published(cluster.outputs, "beta") == []
    assert cluster.state("beta") is AddressState.RUNNING


# --- fences ----------------------------------------------------------------------------------


def test_manual_fence_is_saved_closes_the_link_and_is_propagated() -> None:
    cluster = stage("beta", "gamma")
    outputs = cluster.handle_input(SetFence("beta", True))
    assert [o for o in outputs if isinstance(o, PersistFences | CutLink)] == [
        PersistFences((FENCED,)),
        CutLink("beta"),
    ]
    assert published(outputs, "beta") == ["ISOLATING"]
    assert published(cluster.handle_input(LinkCut("beta")), "beta") == ["ISOLATED"]
    cluster.seconds(1)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.fences == (FENCED,)


def test_messages_from_an_isolated_host_are_dropped_and_counted() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(SetFence("beta", True))
    cluster.handle_input(LinkCut("beta"))
    before = cluster.core.view()
    beta = cluster.peers["beta"]
    for input_ in (beta.ticked(1), beta.fetched(), changed(beta, "web", S.RUNNING)):
        cluster.handle_input(input_)
    after = cluster.core.view()
    assert (after.addresses, after.processes) == (before.addresses, before.processes)
    assert dict(after.dropped)["beta"] == 3


def test_fence_reported_by_a_peer_is_applied_and_saved() -> None:
    cluster = stage("beta", "gamma")
    fence = Fence("beta", 3, True, "gamma")
    outputs = cluster.handle_input(cluster.peers["gamma"].ticked(1, fences=(fence,)))
    assert of(PersistFences, outputs) == [PersistFences((fence,))]
    assert of(CutLink, outputs) == [CutLink("beta")]


def test_a_fence_outlives_a_restart() -> None:
    cluster = stage("beta", fences=[FENCED], met=False)
    assert of(CutLink, cluster.outputs) == [CutLink("beta")]
    assert cluster.state("beta") is AddressState.ISOLATING


def test_unfence_restores_the_link_and_readmits_the_peer() -> None:
    cluster = stage("beta", fences=[FENCED], met=False)
    cluster.handle_input(LinkCut("beta"))
    outputs = cluster.handle_input(SetFence("beta", False))
    assert of(RestoreLink, outputs) == [RestoreLink("beta")]
    assert published(outputs, "beta") == ["UNKNOWN"]
    assert published(cluster.handle_input(cluster.peers["beta"].ticked(1)), "beta") == ["CHECKING"]


def test_isolation_is_mutual_and_ends_when_the_other_side_lifts_its_fence() -> None:
    cluster = stage("beta")
    naming = (Fence(LOCAL, 0, True, "beta"),)
    beta = cluster.peers["beta"]
    assert published(cluster.handle_input(beta.ticked(1, fences=naming)), "beta") == ["ISOLATED"]
    assert published(cluster.handle_input(beta.ticked(2, fences=naming)), "beta") == []
    silent(cluster, "beta")
    cluster.seconds(1)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.fences == ()
    lifted = (Fence(LOCAL, 1, False, "beta"),)
    outputs = cluster.handle_input(beta.ticked(3, fences=lifted))
    assert published(outputs, "beta") == ["UNKNOWN", "CHECKING"]


def test_host_cannot_fence_itself() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(SetFence(LOCAL, True))
    assert cluster.state(LOCAL) is AddressState.RUNNING
    assert cluster.core.view().fences == ()


def test_auto_fence_fences_silent_hosts_but_not_hosts_that_shut_down() -> None:
    cluster = stage("beta", "gamma", "delta", limits=PeerLimits(auto_fence=True))
    silent(cluster, "beta", "gamma")
    absent = Absence("gamma", True, 1, "gamma")
    cluster.handle_input(
        cluster.peers["gamma"].ticked(1, leaving="supervisord", absences=(absent,))
    )
    cluster.seconds(6)
    assert cluster.core.view().fences == (replace(FENCED, auto=True),)
    assert cluster.state("gamma") is AddressState.SILENT


def test_automatic_fence_from_a_peer_is_ignored_while_the_host_is_running() -> None:
    cluster = stage("beta", "gamma")
    auto = Fence("beta", 0, True, "gamma", auto=True)
    cluster.handle_input(cluster.peers["gamma"].ticked(1, fences=(auto,)))
    assert cluster.state("beta") is AddressState.RUNNING
    silent(cluster, "beta")
    cluster.seconds(6)
    cluster.handle_input(cluster.peers["gamma"].ticked(9_000, fences=(auto,)))
    assert cluster.state("beta") is AddressState.ISOLATING
