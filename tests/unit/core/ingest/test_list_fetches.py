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
    cluster = stage(*NAMES, met=False)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    return cluster


def has_voted(cluster: Stage) -> bool:
    return any(sent.heartbeat.vote for sent in of(SendHeartbeat, cluster.outputs))


def test_at_most_eight_snapshots_are_fetched_at_a_time() -> None:
    cluster = meeting()
    assert asked(cluster) == NAMES[:8]
    cluster.handle_input(cluster.peers[NAMES[3]].fetched())
    assert asked(cluster) == NAMES[:9]


def test_members_have_a_higher_fetch_limit_and_do_not_delay_directors() -> None:
    names = [f"h{n:03}" for n in range(MEMBER_FETCHES_MAX + 8)]
    assert asked(meeting_in_nats_mode(names)) == [*names[:MEMBER_FETCHES_MAX], names[-1]]


def test_inactivity_limit_doubles_when_many_checking_members_go_silent_together() -> None:
    cluster = meeting_in_nats_mode()
    for peer in cluster.peers.values():
        peer.heartbeats = False
    cluster.seconds(8)
    assert {cluster.state(name) for name in NAMES} == {A.CHECKING}
    cluster.seconds(4)
    assert {cluster.state(name) for name in NAMES} == {A.SILENT}


def test_checking_timeout_starts_when_the_snapshot_is_requested() -> None:
    cluster = meeting()
    cluster.seconds(4)
    for name in NAMES[:FETCHES_MAX]:
        cluster.handle_input(cluster.peers[name].fetched())
    cluster.seconds(4)
    assert {cluster.state(name) for name in NAMES[FETCHES_MAX:]} == {A.CHECKING}
    assert not any(
        fetch for fetch in of(FetchStream, cluster.outputs) if fetch.address in NAMES[16:]
    )
    assert "SILENT" not in {state for name in NAMES for state in published(cluster.outputs, name)}
    assert published(cluster.seconds(1), NAMES[FETCHES_MAX]) == ["SILENT", "CHECKING"]


def test_unresponsive_peers_do_not_block_fetches_from_other_peers() -> None:
    cluster = meeting()
    cluster.seconds(10)
    assert asked(cluster) == NAMES[: 3 * FETCHES_MAX]
    cluster.seconds(10)
    assert asked(cluster) == NAMES


def test_unresponsive_peer_does_not_keep_its_slot_for_another_attempt() -> None:
    """Each heartbeat follows the timeout so closely that no tick sees the peer as SILENT."""
    cluster = meeting()
    cluster.seconds(4)
    cluster.now += 1.0
    cluster.handle_input(Wake())
    for name in NAMES[:FETCHES_MAX]:
        cluster.handle_input(cluster.peers[name].ticked(1))
    assert asked(cluster) == NAMES[: 2 * FETCHES_MAX]


def test_startup_waits_beyond_its_timeout_for_snapshots_that_are_still_queued() -> None:
    """A master would otherwise start the programs that already run on those hosts."""
    cluster = meeting()
    for name in NAMES:
        assert not has_voted(cluster)
        cluster.handle_input(cluster.peers[name].fetched())
        if NAMES.index(name) % 2:
            cluster.seconds(1)
    assert has_voted(cluster)


def test_checking_host_outside_the_core_is_named_as_the_reason_for_having_no_master() -> None:
    options = CoreOptions(core=(LOCAL, "beta"))
    peers = stage("beta", "gamma", met=False).peers
    cluster = Stage(Core((LOCAL, *peers), LOCAL, options), peers)
    cluster.handle_input(Started())
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(peers["beta"].fetched())
    cluster.seconds(1)
    assert "waiting for gamma" in str(cluster.core.view().warnings)


def test_startup_ends_although_a_host_never_sends_its_snapshot() -> None:
    cluster = stage("beta", "gamma", met=False)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    cluster.seconds(20)
    assert has_voted(cluster)


def test_agent_that_keeps_restarting_delays_startup_only_for_a_limited_time() -> None:
    cluster = stage("beta", "gamma", met=False)
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    for incarnation in range(15):
        cluster.peers["gamma"].boot = f"incarnation {incarnation}"
        cluster.seconds(3)
    assert has_voted(cluster)


def test_flood_of_heartbeats_causes_few_snapshot_requests() -> None:
    cluster = meeting()
    cluster.forget()
    for _ in range(400):
        cluster.now += 0.01
        cluster.handle_input(cluster.peers[NAMES[0]].ticked(1))
    assert len(of(FetchStream, cluster.outputs)) < 20


def test_many_pending_snapshots_are_not_requested_again_at_the_next_heartbeat() -> None:
    cluster = meeting_in_nats_mode([f"h{n:03}" for n in range(MEMBER_FETCHES_MAX)])
    cluster.forget()
    cluster.seconds(1)
    assert asked(cluster) == []


def test_host_that_sends_heartbeats_is_not_lost_because_its_snapshot_is_late() -> None:
    cluster = stage("beta", "gamma")
    gamma = cluster.peers["gamma"]
    cluster.handle_input(changed(gamma, "web", S.RUNNING))
    cluster.seconds(6)
    gamma.heartbeats = False
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(6)  # without a quorum, no host is declared lost
    gamma.heartbeats = True
    cluster.peers["beta"].heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    vote = of(SendHeartbeat, cluster.seconds(1))[-1].heartbeat.vote
    cluster.peers["beta"].heartbeat = replace(cluster.peers["beta"].heartbeat, vote=vote)
    cluster.seconds(30)
    assert cluster.core.view().master == LOCAL
    assert published(cluster.outputs, "gamma").count("SILENT") > 3
    assert not [o for o in of(AppendRecord, cluster.outputs) if isinstance(o.record, HostLost)]
    assert cluster.process().state is S.RUNNING


def after_mass_loss() -> Stage:
    """Return the master alpha after it has lost all peers but the first."""
    cluster = stage(*NAMES, quorum=2)
    cluster.seconds(6)
    for name in NAMES[1:]:
        cluster.peers[name].heartbeats = False
    cluster.seconds(6)
    return cluster


def test_snapshot_paginates_lost_hosts_only_if_the_request_asks_for_pages() -> None:
    cluster = after_mass_loss()
    whole = cluster.core.peer_list(LOCAL)
    page = cluster.core.peer_list(LOCAL, HostSets())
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
    cluster = stage("beta", "gamma", met=False)
    cluster.seconds(1)
    outputs = cluster.handle_input(cluster.peers["beta"].fetched(left_out=HostSets("2", "2")))
    assert (of(FetchStream, outputs), cluster.state("beta")) == ([], A.RUNNING)


def test_snapshot_request_is_not_repeated_while_other_snapshots_are_arriving() -> None:
    cluster = meeting()
    cluster.forget()
    for name in NAMES[1:12]:
        cluster.now += 0.25
        cluster.handle_input(cluster.peers[name].fetched())
        cluster.handle_input(cluster.peers[NAMES[0]].ticked(1))
    assert NAMES[0] not in asked(cluster)
    cluster.seconds(2)
    assert NAMES[0] in asked(cluster)


def test_lost_request_is_retried_even_if_other_snapshots_keep_arriving() -> None:
    cluster = stage("beta", "gamma")
    beta = cluster.peers["beta"]
    gamma = cluster.peers["gamma"]
    beta.boot = "2"
    beta.number = 0
    for incarnation in range(20):
        cluster.forget()
        gamma.boot = f"incarnation {incarnation}"
        gamma.number = 0
        cluster.seconds(2)
        cluster.handle_input(gamma.fetched())
    cluster.seconds(4)
    assert "beta" in asked(cluster)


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
    cluster = stage("beta", "gamma", met=False)
    beta = cluster.peers["beta"]
    cluster.peers["gamma"].heartbeats = False
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    beta.heartbeat = replace(
        beta.heartbeat, late=("gamma",), reachable=(LOCAL, "gamma"), running=("gamma",)
    )
    assert of(FetchStream, cluster.seconds(1)) != []
    assert of(FetchStream, cluster.seconds(3)) != []
    cluster.handle_input(beta.fetched())
    assert of(FetchStream, cluster.seconds(10)) == []
