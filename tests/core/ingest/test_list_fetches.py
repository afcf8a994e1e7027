"""Lists are fetched a few at a time and in pages, and a late one costs no host its programs."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core import Core, CoreOptions
from supvisors.core.ingest.list_fetches import FETCHES_MAX, MEMBER_FETCHES_MAX
from supvisors.core.inputs import NatsLink, Started
from supvisors.core.messages import HostLost, HostSets, PeerSets
from supvisors.core.outputs import AppendRecord, FetchStream, SendHeartbeat
from supvisors.core.report import PAGE_HOSTS
from supvisors.model import AddressState as A
from supvisors.model import ProcessState as S
from supvisors.model import Topology
from tests.core.stage import LOCAL, Stage, changed, of, published, stage
from tests.core.taps import tap

NAMES = [f"h{n:02}" for n in range(40)]


def meeting() -> Stage:
    """Return alpha, which has heard the first beats of forty peers."""
    it = stage(*NAMES, met=False)
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    return it


def meeting_on_a_hub(names: list[str] = NAMES) -> Stage:
    """Return the same of a director on a hub; the last peer is a director too."""
    options = CoreOptions(directors=(LOCAL, names[-1]), topology=Topology.HUB)
    it = Stage(Core((LOCAL, *names), LOCAL, options), stage(*names, met=False).peers)
    for input_ in (Started(), NatsLink(True), tap(LOCAL).loaded()):
        it.turn(input_)
    it.seconds(1)
    return it


def asked(it: Stage) -> list[str]:
    return list(dict.fromkeys(fetch.address for fetch in of(FetchStream, it.outputs)))


def test_sixteen_are_asked_and_each_list_makes_room_for_the_next() -> None:
    it = meeting()
    assert asked(it) == NAMES[:16]
    it.turn(it.peers[NAMES[3]].fetched())
    assert asked(it) == NAMES[:17]


def test_more_members_are_asked_at_a_time_and_no_director_waits_behind_them() -> None:
    names = [f"h{n:03}" for n in range(MEMBER_FETCHES_MAX + 8)]
    assert asked(meeting_on_a_hub(names)) == [*names[:MEMBER_FETCHES_MAX], names[-1]]


def test_members_that_fall_silent_together_before_their_lists_come_get_one_more_limit() -> None:
    it = meeting_on_a_hub()
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(8)
    assert {it.state(name) for name in NAMES} == {A.CHECKING}
    it.seconds(4)
    assert {it.state(name) for name in NAMES} == {A.SILENT}


def test_the_clock_of_checking_starts_when_the_list_is_asked_for() -> None:
    it = meeting()
    it.seconds(4)
    for name in NAMES[:FETCHES_MAX]:
        it.turn(it.peers[name].fetched())
    it.seconds(4)
    assert {it.state(name) for name in NAMES[FETCHES_MAX:]} == {A.CHECKING}
    assert not any(fetch for fetch in of(FetchStream, it.outputs) if fetch.address in NAMES[32:])
    assert "SILENT" not in {state for name in NAMES for state in published(it.outputs, name)}
    assert published(it.seconds(1), NAMES[FETCHES_MAX]) == ["SILENT", "CHECKING"]


def test_peers_that_never_answer_keep_no_other_waiting_for_ever() -> None:
    it = meeting()
    it.seconds(10)
    assert asked(it) == NAMES


def test_a_flood_of_beats_brings_few_requests() -> None:
    it = meeting()
    it.forget()
    for _ in range(400):
        it.now += 0.01
        it.turn(it.peers[NAMES[0]].ticked(1))
    assert len(of(FetchStream, it.outputs)) < 20


def test_many_lists_under_way_are_not_asked_for_again_at_the_next_beat() -> None:
    it = meeting_on_a_hub([f"h{n:03}" for n in range(MEMBER_FETCHES_MAX)])
    it.forget()
    it.seconds(1)
    assert asked(it) == []


def test_a_host_that_beats_is_not_lost_because_its_list_is_late() -> None:
    it = stage("beta", "gamma")
    gamma = it.peers["gamma"]
    it.turn(changed(gamma, "web", S.RUNNING))
    it.seconds(6)
    gamma.heartbeats = False
    it.peers["beta"].heartbeats = False
    it.seconds(6)  # without the quorum nobody is declared lost
    gamma.heartbeats = True
    it.peers["beta"].heartbeats = True
    it.seconds(1)
    it.turn(it.peers["beta"].fetched())
    vote = of(SendHeartbeat, it.seconds(1))[-1].heartbeat.vote
    it.peers["beta"].heartbeat = replace(it.peers["beta"].heartbeat, vote=vote)
    it.seconds(30)
    assert it.core.view().master == LOCAL
    assert published(it.outputs, "gamma").count("SILENT") > 3
    assert not [o for o in of(AppendRecord, it.outputs) if isinstance(o.record, HostLost)]
    assert it.process().state is S.RUNNING


def bereaved() -> Stage:
    """Return alpha, which leads and has lost all peers but the first."""
    it = stage(*NAMES, quorum=2)
    it.seconds(6)
    for name in NAMES[1:]:
        it.peers[name].heartbeats = False
    it.seconds(6)
    return it


def test_a_list_has_one_page_of_the_lost_and_an_old_asker_gets_all() -> None:
    it = bereaved()
    whole = it.core.peer_list(LOCAL)
    page = it.core.peer_list(LOCAL, HostSets())
    assert whole is not None
    assert page is not None
    assert (len(whole.lost), whole.left_out) == (39, None)
    assert page.lost == whole.lost[:PAGE_HOSTS]


def test_a_joiner_asks_for_page_after_page_until_it_knows_all_that_are_lost() -> None:
    master = bereaved()
    joiner = stage(*NAMES, met=False)
    for name in NAMES[1:]:
        joiner.peers[name].heartbeats = False
    teller = joiner.peers[NAMES[0]]
    teller.heartbeat = replace(teller.heartbeat, peers=PeerSets())
    joiner.turn(tap(LOCAL).loaded())
    outputs = joiner.seconds(1)
    pages = 0
    while fetches := of(FetchStream, outputs):
        assert joiner.state(teller.name) is A.CHECKING
        page = master.core.peer_list(LOCAL, fetches[0].had)
        assert page is not None
        outputs = joiner.turn(teller.fetched(lost=page.lost, left_out=page.left_out))
        pages = pages + 1
    assert (pages, joiner.state(teller.name)) == (3, A.RUNNING)
    known = joiner.core.peer_list(teller.name)
    assert known is not None
    assert [lost.address for lost in known.lost] == NAMES[1:]


def test_a_peer_that_promises_pages_and_sends_none_is_not_asked_for_ever() -> None:
    it = stage("beta", "gamma", met=False)
    it.seconds(1)
    outputs = it.turn(it.peers["beta"].fetched(left_out=HostSets("2", "2")))
    assert (of(FetchStream, outputs), it.state("beta")) == ([], A.RUNNING)


def test_a_list_is_not_asked_for_again_while_others_come_in() -> None:
    it = meeting()
    it.forget()
    for name in NAMES[1:12]:
        it.now += 0.25
        it.turn(it.peers[name].fetched())
        it.turn(it.peers[NAMES[0]].ticked(1))
    assert NAMES[0] not in asked(it)
    it.seconds(2)
    assert NAMES[0] in asked(it)


def test_a_request_that_was_lost_is_repeated_though_lists_of_others_never_end() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    beta.boot = "2"
    beta.number = 0
    for life in range(20):
        it.forget()
        gamma.boot = f"life {life}"
        gamma.number = 0
        it.seconds(2)
        it.turn(gamma.fetched())
    it.seconds(4)
    assert "beta" in asked(it)


def test_a_page_that_comes_twice_or_tells_nothing_new_brings_no_request() -> None:
    master = bereaved()
    joiner = stage(*NAMES, met=False)
    teller = joiner.peers[NAMES[0]]
    teller.heartbeat = replace(teller.heartbeat, peers=PeerSets())
    joiner.seconds(1)
    had = HostSets()
    counts = []
    for _ in range(3):
        page = master.core.peer_list(LOCAL, had)
        assert page is not None
        for _ in range(2):
            outputs = joiner.turn(teller.fetched(lost=page.lost, left_out=page.left_out))
            fetches = [f for f in of(FetchStream, outputs) if f.address == teller.name]
            counts.append(len(fetches))
            had = fetches[0].had if fetches else had
    assert (counts, joiner.state(teller.name)) == ([1, 0, 1, 0, 0, 0], A.RUNNING)


def test_a_list_that_is_wanted_for_another_host_is_asked_for_until_it_comes() -> None:
    """The bus holds the records of a peer back while its list is under way."""
    it = stage("beta", "gamma", met=False)
    beta = it.peers["beta"]
    it.peers["gamma"].heartbeats = False
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    it.turn(beta.fetched())
    beta.heartbeat = replace(
        beta.heartbeat, late=("gamma",), heard=(LOCAL, "gamma"), running=("gamma",)
    )
    assert of(FetchStream, it.seconds(1)) != []
    assert of(FetchStream, it.seconds(3)) != []
    it.turn(beta.fetched())
    assert of(FetchStream, it.seconds(10)) == []
