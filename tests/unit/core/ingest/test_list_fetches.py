"""Tests that snapshot fetches are limited and paged, and that a late one causes no failover."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core import Core, CoreOptions
from supvisors.core.ingest.list_fetches import FETCHES_MAX, MEMBER_FETCHES_MAX
from supvisors.core.protocol.inputs import Started, Wake
from supvisors.core.protocol.messages import HostLost, HostSets, PeerSets
from supvisors.core.protocol.outputs import AppendRecord, FetchStream, SendHeartbeat
from supvisors.core.report import PAGE_HOSTS
from supvisors.domain.model import AddressState as A
from supvisors.domain.model import ProcessState as S
from tests.support.core.list_fetches import NAMES, asked, meeting_in_nats_mode
from tests.support.core.stage import LOCAL, Stage, changed, of, published, stage
from tests.support.core.taps import tap


def meeting() -> Stage:
    """Return alpha after it has received the first heartbeats of forty peers."""
    it = stage(*NAMES, met=False)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    return it


def has_voted(it: Stage) -> bool:
    return any(sent.heartbeat.vote for sent in of(SendHeartbeat, it.outputs))


def test_at_most_eight_snapshots_are_fetched_at_a_time() -> None:
    it = meeting()
    assert asked(it) == NAMES[:8]
    it.handle_input(it.peers[NAMES[3]].fetched())
    assert asked(it) == NAMES[:9]


def test_members_have_a_higher_fetch_limit_and_do_not_delay_directors() -> None:
    names = [f"h{n:03}" for n in range(MEMBER_FETCHES_MAX + 8)]
    assert asked(meeting_in_nats_mode(names)) == [*names[:MEMBER_FETCHES_MAX], names[-1]]


def test_inactivity_limit_doubles_when_many_checking_members_go_silent_together() -> None:
    it = meeting_in_nats_mode()
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(8)
    assert {it.state(name) for name in NAMES} == {A.CHECKING}
    it.seconds(4)
    assert {it.state(name) for name in NAMES} == {A.SILENT}


def test_checking_timeout_starts_when_the_snapshot_is_requested() -> None:
    it = meeting()
    it.seconds(4)
    for name in NAMES[:FETCHES_MAX]:
        it.handle_input(it.peers[name].fetched())
    it.seconds(4)
    assert {it.state(name) for name in NAMES[FETCHES_MAX:]} == {A.CHECKING}
    assert not any(fetch for fetch in of(FetchStream, it.outputs) if fetch.address in NAMES[16:])
    assert "SILENT" not in {state for name in NAMES for state in published(it.outputs, name)}
    assert published(it.seconds(1), NAMES[FETCHES_MAX]) == ["SILENT", "CHECKING"]


def test_unresponsive_peers_do_not_block_fetches_from_other_peers() -> None:
    it = meeting()
    it.seconds(10)
    assert asked(it) == NAMES[: 3 * FETCHES_MAX]
    it.seconds(10)
    assert asked(it) == NAMES


def test_unresponsive_peer_does_not_keep_its_slot_for_another_attempt() -> None:
    """Each heartbeat follows the timeout so closely that no tick sees the peer as SILENT."""
    it = meeting()
    it.seconds(4)
    it.now += 1.0
    it.handle_input(Wake())
    for name in NAMES[:FETCHES_MAX]:
        it.handle_input(it.peers[name].ticked(1))
    assert asked(it) == NAMES[: 2 * FETCHES_MAX]


def test_startup_waits_beyond_its_timeout_for_snapshots_that_are_still_queued() -> None:
    """A master would otherwise start the programs that already run on those hosts."""
    it = meeting()
    for name in NAMES:
        assert not has_voted(it)
        it.handle_input(it.peers[name].fetched())
        if NAMES.index(name) % 2:
            it.seconds(1)
    assert has_voted(it)


def test_checking_host_outside_the_core_is_named_as_the_reason_for_having_no_master() -> None:
    options = CoreOptions(core=(LOCAL, "beta"))
    peers = stage("beta", "gamma", met=False).peers
    it = Stage(Core((LOCAL, *peers), LOCAL, options), peers)
    it.handle_input(Started())
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(peers["beta"].fetched())
    it.seconds(1)
    assert "waiting for gamma" in str(it.core.view().warnings)


def test_startup_ends_although_a_host_never_sends_its_snapshot() -> None:
    it = stage("beta", "gamma", met=False)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    it.seconds(20)
    assert has_voted(it)


def test_agent_that_keeps_restarting_delays_startup_only_for_a_limited_time() -> None:
    it = stage("beta", "gamma", met=False)
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    for incarnation in range(15):
        it.peers["gamma"].boot = f"incarnation {incarnation}"
        it.seconds(3)
    assert has_voted(it)


def test_flood_of_heartbeats_causes_few_snapshot_requests() -> None:
    it = meeting()
    it.forget()
    for _ in range(400):
        it.now += 0.01
        it.handle_input(it.peers[NAMES[0]].ticked(1))
    assert len(of(FetchStream, it.outputs)) < 20


def test_many_pending_snapshots_are_not_requested_again_at_the_next_heartbeat() -> None:
    it = meeting_in_nats_mode([f"h{n:03}" for n in range(MEMBER_FETCHES_MAX)])
    it.forget()
    it.seconds(1)
    assert asked(it) == []


def test_host_that_sends_heartbeats_is_not_lost_because_its_snapshot_is_late() -> None:
    it = stage("beta", "gamma")
    gamma = it.peers["gamma"]
    it.handle_input(changed(gamma, "web", S.RUNNING))
    it.seconds(6)
    gamma.heartbeats = False
    it.peers["beta"].heartbeats = False
    it.seconds(6)  # without a quorum, no host is declared lost
    gamma.heartbeats = True
    it.peers["beta"].heartbeats = True
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    vote = of(SendHeartbeat, it.seconds(1))[-1].heartbeat.vote
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, vote=vote)
    it.seconds(30)
    assert it.core.view().master == LOCAL
    assert published(it.outputs, "gamma").count("SILENT") > 3
    assert not [o for o in of(AppendRecord, it.outputs) if isinstance(o.record, HostLost)]
    assert it.process().state is S.RUNNING


def after_mass_loss() -> Stage:
    """Return the master alpha after it has lost all peers but the first."""
    it = stage(*NAMES, quorum=2)
    it.seconds(6)
    for name in NAMES[1:]:
        it.peers[name].heartbeats = False
    it.seconds(6)
    return it


def test_snapshot_paginates_lost_hosts_only_if_the_request_asks_for_pages() -> None:
    it = after_mass_loss()
    whole = it.core.peer_list(LOCAL)
    page = it.core.peer_list(LOCAL, HostSets())
    assert whole is not None
    assert page is not None
    assert (len(whole.lost), whole.left_out) == (39, None)
    assert page.lost == whole.lost[:PAGE_HOSTS]


def test_joining_host_fetches_pages_until_it_knows_all_lost_hosts() -> None:
    master = after_mass_loss()
    joiner = stage(*NAMES, met=False)
    for name in NAMES[1:]:
        joiner.peers[name].heartbeats = False
    source_peer = joiner.peers[NAMES[0]]
    source_peer.heartbeat = replace(source_peer.heartbeat, peers=PeerSets())
    joiner.handle_input(tap(LOCAL).loaded())
    outputs = joiner.seconds(1)
    pages = 0
    while fetches := of(FetchStream, outputs):
        assert joiner.state(source_peer.name) is A.CHECKING
        page = master.core.peer_list(LOCAL, fetches[0].had)
        assert page is not None
        outputs = joiner.handle_input(source_peer.fetched(lost=page.lost, left_out=page.left_out))
        pages = pages + 1
    assert (pages, joiner.state(source_peer.name)) == (3, A.RUNNING)
    known = joiner.core.peer_list(source_peer.name)
    assert known is not None
    assert [lost.address for lost in known.lost] == NAMES[1:]


def test_paging_stops_when_a_peer_sends_an_empty_page() -> None:
    it = stage("beta", "gamma", met=False)
    it.seconds(1)
    outputs = it.handle_input(it.peers["beta"].fetched(left_out=HostSets("2", "2")))
    assert (of(FetchStream, outputs), it.state("beta")) == ([], A.RUNNING)


def test_snapshot_request_is_not_repeated_while_other_snapshots_are_arriving() -> None:
    it = meeting()
    it.forget()
    for name in NAMES[1:12]:
        it.now += 0.25
        it.handle_input(it.peers[name].fetched())
        it.handle_input(it.peers[NAMES[0]].ticked(1))
    assert NAMES[0] not in asked(it)
    it.seconds(2)
    assert NAMES[0] in asked(it)


def test_lost_request_is_retried_even_if_other_snapshots_keep_arriving() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    beta.boot = "2"
    beta.number = 0
    for incarnation in range(20):
        it.forget()
        gamma.boot = f"incarnation {incarnation}"
        gamma.number = 0
        it.seconds(2)
        it.handle_input(gamma.fetched())
    it.seconds(4)
    assert "beta" in asked(it)


def test_duplicate_or_redundant_page_triggers_no_new_request() -> None:
    master = after_mass_loss()
    joiner = stage(*NAMES, met=False)
    source_peer = joiner.peers[NAMES[0]]
    source_peer.heartbeat = replace(source_peer.heartbeat, peers=PeerSets())
    joiner.seconds(1)
    had = HostSets()
    counts = []
    for _ in range(3):
        page = master.core.peer_list(LOCAL, had)
        assert page is not None
        for _ in range(2):
            outputs = joiner.handle_input(
                source_peer.fetched(lost=page.lost, left_out=page.left_out)
            )
            fetches = [f for f in of(FetchStream, outputs) if f.address == source_peer.name]
            counts.append(len(fetches))
            had = fetches[0].had if fetches else had
    assert (counts, joiner.state(source_peer.name)) == ([1, 0, 1, 0, 0, 0], A.RUNNING)


def test_peers_snapshot_with_data_on_an_unreachable_host_is_requested_until_it_arrives() -> None:
    """The bus buffers a peer's records while its snapshot is being fetched."""
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    it.peers["gamma"].heartbeats = False
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    it.handle_input(beta.fetched())
    beta.heartbeat = replace(
        beta.heartbeat, late=("gamma",), reachable=(LOCAL, "gamma"), running=("gamma",)
    )
    assert of(FetchStream, it.seconds(1)) != []
    assert of(FetchStream, it.seconds(3)) != []
    it.handle_input(beta.fetched())
    assert of(FetchStream, it.seconds(10)) == []
