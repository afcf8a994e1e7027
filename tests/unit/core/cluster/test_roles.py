"""Tests the roles of directors and members in a star and in NATS mode."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.bus.codec import Codec
from supvisors.bus.session import BusSession
from supvisors.core import PeerLimits
from supvisors.core.protocol.inputs import (
    CallReceived,
    MasterRequest,
    PeerSnapshot,
    ProbeReport,
    SetAbsence,
    SetFence,
    SnapshotReceived,
)
from supvisors.core.protocol.messages import Absence, Call, Fence, HostLost, HostSets, Vote
from supvisors.core.protocol.outputs import (
    AppendRecord,
    FetchStream,
    Output,
    PersistDesiredState,
    ReadLease,
    RunLocal,
    SendCallResult,
    SendHeartbeat,
    WriteLease,
)
from supvisors.core.protocol.records import Cause, DesiredState
from supvisors.domain.model import AddressState, ProcessState, Topology
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.commands import command_for
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.roles import DOWN, UP, RoleStage, director, member
from tests.support.core.stage import LOCAL, of, published, reasons

NATS = Topology.NATS
STAR = Topology.STAR
A = AddressState
both = pytest.mark.parametrize("topology", [STAR, NATS])
all_three = pytest.mark.parametrize("topology", Topology)


def lost(outputs: list[Output]) -> list[str]:
    records = [output.record for output in of(AppendRecord, outputs)]
    return [record.address for record in records if isinstance(record, HostLost)]


def respond(stage: RoleStage, *records: DesiredState, version: int = 0, behind: int = 0) -> None:
    snapshot = PeerSnapshot(stage.own.boot, stage.own.seq - behind, (), desired=records)
    stage.handle_input(SnapshotReceived("beta", "1", replace(snapshot, tap_number=version)))


def saved(stage: RoleStage) -> tuple[DesiredState, ...]:
    last: PersistDesiredState = of(PersistDesiredState, stage.outputs)[-1]
    return last.records


# --- a member ------------------------------------------------------------------------------


@both
def test_member_tracks_only_the_directors_and_fetches_no_snapshots(topology: Topology) -> None:
    stage = member(topology)
    stage.handle_input(replace(stage.peers["beta"].ticked(1), address="m7"))
    shown = {a.address_name: a.state for a in stage.core.view().addresses}
    assert shown == dict.fromkeys(("beta", "gamma", "delta", LOCAL), A.RUNNING)
    assert of(FetchStream, stage.outputs) == []


@both
def test_a_member_never_leads_and_declares_no_loss(topology: Topology) -> None:
    stage = member(topology)
    stage.elect("beta", 3)
    stage.seconds(1)
    assert stage.core.view().master == "beta"
    stage.silence(*stage.peers)
    stage.seconds(40)
    assert (stage.core.view().master, stage.state("beta")) == (None, A.SILENT)
    assert not any(sent.heartbeat.leads for sent in of(SendHeartbeat, stage.outputs))
    assert lost(stage.outputs) + of(ReadLease, stage.outputs) == []


@both
def test_member_rejects_commands_with_an_old_fencing_token(topology: Topology) -> None:
    stage = member(topology)

    def order(by: str, epoch: int) -> list[Output]:
        number = of(SendHeartbeat, stage.outputs)[-1].heartbeat.number
        call = Call(f"{by}-{number}", "start", "shop:web", "", Vote(epoch, by, "1"), "1", number, 5)
        return stage.handle_input(CallReceived(by, call))

    stage.elect("beta", 3)
    stage.seconds(1)
    assert len(of(RunLocal, order("beta", 3))) == 1
    stage.set_heartbeat(
        "gamma", vote=Vote(4, "gamma", "1"), leads=True
    )  # beta still claims its epoch
    stage.seconds(1)
    assert "its master is gamma (epoch 4)" in of(SendCallResult, order("beta", 3))[0].answer.text
    assert len(of(RunLocal, order("gamma", 4))) == 1
    stage.silence("gamma")
    stage.seconds(10)
    assert of(RunLocal, order("beta", 3)) == []
    assert of(SendHeartbeat, stage.outputs)[-1].heartbeat.followed_epoch == 4


@pytest.mark.slow
@both
def test_heartbeats_to_and_from_members_do_not_grow_with_the_cluster(topology: Topology) -> None:
    def sizes(count: int) -> tuple[int, int]:
        stage = director(topology, count)
        stage.silence(*(f"m{number}" for number in range(0, count, 2)))
        stage.handle_input(SetAbsence("m0"))
        heartbeat = replace(of(SendHeartbeat, stage.seconds(12))[-1].heartbeat, number=1)
        session = BusSession(LOCAL, "1", (), stage.core.peer_list, Codec())
        return len(session.short_heartbeat(heartbeat, 1)), len(
            session.encode_heartbeat(heartbeat, 1)
        )

    (short, whole), (short_of_many, whole_of_many) = sizes(2), sizes(100)
    assert short == short_of_many
    assert whole < whole_of_many
    sent = of(SendHeartbeat, member(topology).outputs)[-1].heartbeat
    assert (sent.reachable, sent.peers) == (("beta", "gamma", "delta"), None)


# --- desired state -------------------------------------------------------------------------


@both
def test_master_sends_a_member_only_the_desired_state_of_its_own_processes(
    topology: Topology,
) -> None:
    stage = director(topology)
    m0 = stage.peers["m0"]
    m1 = stage.peers["m1"]
    stage.handle_input(
        m1.got(m1.tap.add("lab", [ProcessInfo("lab", "probe", ProcessState.STOPPED)]))
    )
    before = of(SendHeartbeat, stage.seconds(1))[-1].heartbeat.desired_version
    stage.handle_input(MasterRequest(1, command_for("disable", ("shop:web", "lab:probe"))))
    version = of(SendHeartbeat, stage.seconds(1))[-1].heartbeat.desired_version
    assert version > before
    for peer, names in ((m0, ["shop:web"]), (m1, ["lab:probe", "shop:web"])):
        snapshot = stage.core.peer_list(LOCAL, HostSets(member=peer.name))
        assert snapshot is not None
        assert sorted(record.name for record in snapshot.desired) == names
        assert snapshot.timestamp == max(record.timestamp for record in snapshot.desired)
        assert (snapshot.processes, snapshot.tap_seq, snapshot.tap_number) == (
            (),
            peer.tap.seq,
            version,
        )


def test_member_requests_the_desired_state_until_it_arrives_and_saves_it() -> None:
    stage = member(NATS)
    stage.elect("beta", 3)
    stage.set_heartbeat("beta", desired_version=2)
    assert [asked.had for asked in of(FetchStream, stage.seconds(8))] == [
        HostSets(member=LOCAL)
    ] * 2
    respond(stage, version=1)  # the response to an earlier request
    assert len(of(FetchStream, stage.seconds(1))) == 1
    stop = DesiredState("shop:web", stop=Cause(5))
    respond(stage, stop, version=2)
    assert saved(stage) == (stop,)
    assert of(FetchStream, stage.seconds(10)) == []


def test_member_saves_desired_state_from_a_director_even_if_the_master_lacks_it() -> None:
    stage = member(NATS)
    stage.elect("beta", 3)
    stage.seconds(2)
    number = of(SendHeartbeat, stage.outputs)[-1].heartbeat.number
    disable = DesiredState("shop:web", disable=Cause(5))
    call = Call("gamma-1", "desired", "", "", None, "1", number, 5, desired=(disable,))
    stage.handle_input(CallReceived("gamma", call))
    respond(stage)
    assert saved(stage) == (disable,)


def test_member_refetches_the_desired_state_until_the_master_knows_its_new_group() -> None:
    stage = member(NATS)
    stage.elect("beta", 3)
    stage.seconds(2)
    respond(stage)
    stage.handle_input(stage.own.add("lab", [ProcessInfo("lab", "probe", ProcessState.STOPPED)]))
    for behind in (1, 0):
        assert len(of(FetchStream, stage.seconds(1))) == 1
        respond(stage, behind=behind)
    assert of(FetchStream, stage.seconds(10)) == []


# --- who may lead --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("topology", "silent", "master"),
    [
        (STAR, ["beta"], LOCAL),
        (STAR, ["beta", "gamma"], None),
        (NATS, ["beta", "gamma"], LOCAL),
        (Topology.MESH, ["beta", "gamma"], None),
    ],
)
def test_only_directors_count_for_the_quorum(
    topology: Topology, silent: list[str], master: str | None
) -> None:
    stage = director(topology, 9, quorum=None)
    stage.silence(*silent)
    stage.seconds(12)
    assert stage.core.view().master == master


@all_three
def test_a_member_cannot_raise_the_epoch_again_and_again(topology: Topology) -> None:
    stage = director(topology)
    for claimed_epoch in range(100, 2100, 100):
        stage.set_heartbeat(
            "m0", followed_epoch=claimed_epoch, leads=True, vote=Vote(claimed_epoch, "m0", "1")
        )
        stage.seconds(1)
    assert (stage.core.view().master, stage.core.view().epoch) == (LOCAL, 101)


@all_three
def test_epoch_reported_by_a_member_is_accepted_again_after_a_director_was_unreachable(
    topology: Topology,
) -> None:
    stage = director(topology)
    stage.set_heartbeat("m0", followed_epoch=5)
    stage.seconds(4)
    stage.set_heartbeat("m0", followed_epoch=9)  # of a master that this host never reached
    stage.silence("gamma")
    stage.seconds(10)
    assert (stage.core.view().master, stage.core.view().epoch) == (LOCAL, 10)


def test_new_fencing_token_exceeds_every_epoch_that_another_director_has_followed() -> None:
    stage = director(NATS)
    stage.set_heartbeat(
        "beta", followed_epoch=7, vote=None
    )  # its master is gone, and so is the lease bucket
    stage.seconds(15)
    assert (stage.core.view().master, stage.core.view().epoch) == (LOCAL, 8)


@pytest.mark.parametrize("action", ["start", "stop"])
def test_next_sequence_step_waits_while_nats_is_down(action: str) -> None:
    ranks = {"shop": ApplicationRule(1), "lab": ApplicationRule(2)}
    rule = ProcessRule(start_sequence=1, addresses=(LOCAL,))
    stage = director(NATS, rules=FixedRules({"shop:db": rule, "lab:db": rule}, ranks))
    for group in ranks:
        stage.handle_input(stage.own.add(group, [ProcessInfo(group, "db", ProcessState.STOPPED)]))
        if action == "stop":
            stage.handle_input(stage.own.change(group, "db", ProcessState.RUNNING))
    if action == "stop":
        stage.seconds(2)
        stage.forget()
        stage.handle_input(MasterRequest(1, command_for("shutdown"), wait=False))
    stage.seconds(2)
    (first,) = of(RunLocal, stage.outputs)
    stage.handle_input(DOWN)
    assert stage.own.command(action, first.namespec, first.run)
    after = ProcessState.RUNNING if action == "start" else ProcessState.STOPPED
    stage.handle_input(stage.own.change(first.namespec.partition(":")[0], "db", after, wall_ns=5))
    stage.seconds(2)
    assert len(of(RunLocal, stage.outputs)) == 1
    stage.handle_input(UP)
    stage.seconds(1)
    assert [order.action for order in of(RunLocal, stage.outputs)] == [action] * 2


# --- failure detection in NATS mode --------------------------------------------------------


def test_no_host_is_marked_silent_during_or_just_after_a_nats_outage() -> None:
    stage = director(NATS)
    stage.handle_input(DOWN)
    stage.silence(*stage.peers)
    stage.seconds(60)
    stage.handle_input(UP)
    stage.seconds(4)
    assert not any("SILENT" in published(stage.outputs, name) for name in stage.peers)
    assert lost(stage.outputs) == []
    stage.seconds(1)
    assert {stage.state(name) for name in stage.peers} == {A.SILENT}


@pytest.mark.parametrize(
    ("topology", "count", "silent_s"), [(NATS, 5, 5), (NATS, 6, 10), (STAR, 6, 5)]
)
def test_inactivity_limit_doubles_in_nats_mode_when_many_hosts_go_silent_together(
    topology: Topology, count: int, silent_s: int
) -> None:
    stage = director(topology, 8)
    stage.silence(*(f"m{number}" for number in range(count)))
    stage.seconds(silent_s - 1)
    assert stage.state("m0") is A.RUNNING
    stage.seconds(1)
    assert stage.state("m0") is A.SILENT
    assert any("at once" in reason for reason in reasons(stage.outputs)) == (silent_s == 10)


@both
def test_member_with_heartbeats_may_send_its_snapshot_until_the_synchro_timeout(
    topology: Topology,
) -> None:
    stage = director(topology)
    stage.silence("m0")
    stage.seconds(6)
    stage.peers["m0"].heartbeats = True  # it is back, but responds to no request
    stage.seconds(15)
    assert stage.state("m0") is A.CHECKING
    assert "its process list was not received in time" in str(stage.seconds(1))


@pytest.mark.parametrize("is_accepted", [True, False])
def test_loss_is_declared_only_after_a_later_lease_renewal_succeeds(is_accepted: bool) -> None:
    stage = director(NATS, limits=PeerLimits(auto_fence=True))
    stage.silence("m0")
    stage.seconds(3)
    stage.answers = False
    while not stage.unanswered:  # a renewal is pending when the host is marked silent
        stage.core._lease.renew_soon()  # type: ignore[union-attr]
        stage.seconds(1)
    stage.seconds(1)
    assert stage.state("m0") is A.SILENT
    stage.handle_input(stage.key.perform(stage.unanswered.pop()))
    assert lost(stage.outputs) == []
    assert stage.core.view().fences == ()
    (renewal,) = of(WriteLease, list(stage.unanswered))
    if is_accepted:
        stage.handle_input(stage.key.perform(renewal))
    stage.seconds(20)
    assert lost(stage.outputs) == ["m0"] * is_accepted
    assert [fence.address for fence in stage.core.view().fences] == ["m0"] * is_accepted


@both
def test_member_that_responds_to_probes_is_not_lost(topology: Topology) -> None:
    stage = director(topology)
    stage.set_heartbeat("m0", probe_secret="secret")
    stage.seconds(1)
    stage.silence("m0")
    for _ in range(20):
        stage.seconds(1)
        stage.handle_input(ProbeReport("m0", "lives", "b1", "stopped"))
    assert (stage.state("m0"), lost(stage.outputs)) == (A.SILENT, [])
    stage.handle_input(ProbeReport("m0", "gone"))
    stage.seconds(2)
    assert lost(stage.outputs) == ["m0"]


# --- absences and fences -------------------------------------------------------------------


@both
def test_absent_mark_of_a_member_is_cleared_when_the_member_returns(topology: Topology) -> None:
    stage = director(topology, 3, quorum=None)
    quorum = stage.core.view().quorum
    stage.silence("m0")
    stage.seconds(7)
    stage.handle_input(SetAbsence("m0"))
    stage.seconds(1)
    assert [(a.address, a.absent) for a in stage.core.view().absences] == [("m0", True)]
    assert stage.core.view().quorum == quorum
    stage.peers["m0"].heartbeats = True
    stage.seconds(1)
    stage.handle_input(stage.peers["m0"].fetched())
    stage.seconds(2)
    assert [(a.address, a.absent) for a in stage.core.view().absences] == [("m0", False)]


@both
def test_member_cannot_fence_other_hosts_or_mark_them_absent(topology: Topology) -> None:
    stage = director(topology)
    stage.set_heartbeat(
        "m0", fences=(Fence("m1", 1, True, "m0"),), absences=(Absence("m1", True, 5, "m0"),)
    )
    stage.seconds(2)
    assert (stage.core.view().fences, stage.core.view().absences) == ((), ())
    stage.handle_input(SetFence("m0", True))
    stage.seconds(1)
    assert lost(stage.outputs) == ["m0"]


@both
def test_fenced_member_follows_no_master(topology: Topology) -> None:
    stage = member(topology)
    stage.elect("beta", 3)
    for fence, master in (
        (Fence("m7", 1, True, "beta"), "beta"),
        (Fence(LOCAL, 1, True, "beta"), None),
        (Fence(LOCAL, 1, False, "beta"), "beta"),
    ):
        for name in stage.peers:
            stage.set_heartbeat(name, fences=(fence,))
        stage.seconds(2)
        assert stage.core.view().master == master
        assert stage.core.view().fences == ()  # it stores no fences of other members
