"""Tests that missed events are fetched and published once and in order, or reported as a gap."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from supvisors.core.ingest.event_sequencer import HELD_MAX, RETURN_S, TIMEOUT_S, TRIES_MAX
from supvisors.core.protocol.inputs import HistoryReceived, Started
from supvisors.core.protocol.limits import PUBLISHED_MAX
from supvisors.core.protocol.messages import EventHistory, PublishedEvent
from supvisors.core.protocol.outputs import EventGap, EventsBegin, FetchHistory, Output, Publish
from supvisors.domain.model import AddressState, ProcessEvent
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_AUTOSTART, ProcessCause
from tests.support.core.stage import Stage, changed, of, stage


def numbers(outputs: Sequence[Output], address: str = "beta") -> list[int]:
    """Return the numbers of the published events of an address."""
    sources = [output.source for output in outputs if isinstance(output, Publish) and output.source]
    return [number for name, _, number in sources if name == address]


def asked(outputs: Sequence[Output]) -> list[tuple[str, str, str, int]]:
    """Return each history request as (peer, address, boot, last known event number)."""
    wanted = [(o.address, o.wanted) for o in of(FetchHistory, outputs)]
    return [(peer, w.address, w.boot, w.after) for peer, w in wanted]


def answer(
    cluster: Stage, *events: int, incarnations: tuple[tuple[str, int], ...] = ()
) -> list[Output]:
    """Respond to the last history request with the given event numbers."""
    last = of(FetchHistory, cluster.outputs)[-1]
    wanted = last.wanted
    events_seen = tuple(
        PublishedEvent(n, ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, wanted.address))
        for n in events
    )
    past = EventHistory(wanted.number, wanted.address, incarnations, events_seen)
    return cluster.handle_input(HistoryReceived(last.address, past))


def miss(cluster: Stage, count: int, peer: str = "beta") -> None:
    """Produce events on a peer without delivering them."""
    for _ in range(count):
        cluster.peers[peer].tap.change("shop", "web", S.RUNNING)


def load(cluster: Stage, peer: str = "beta") -> list[Output]:
    """Deliver a new process snapshot of a peer."""
    return cluster.handle_input(cluster.peers[peer].fetched())


def test_missed_events_are_fetched_from_their_host_and_published_before_newer_ones() -> None:
    cluster = stage("beta", "gamma")
    beta = cluster.peers["beta"]
    assert numbers(cluster.handle_input(changed(beta, "web", S.RUNNING))) == [1]
    miss(cluster, 2)
    outputs = cluster.handle_input(changed(beta, "web", S.RUNNING))
    assert asked(outputs) == [("beta", "beta", "b1", 1)]
    assert numbers(outputs) == []
    assert numbers(cluster.handle_input(changed(beta, "web", S.RUNNING))) == []
    assert numbers(answer(cluster, 2, 3)) == [2, 3, 4, 5]
    assert numbers(cluster.handle_input(changed(beta, "web", S.RUNNING))) == [6]


def test_process_state_is_updated_without_waiting_for_missed_events() -> None:
    cluster = stage("beta")
    miss(cluster, 1)
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.FATAL))
    assert cluster.process().state is S.FATAL


def test_overlapping_history_response_publishes_each_event_once() -> None:
    cluster = stage("beta")
    miss(cluster, 3)
    load(cluster)
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING))
    assert numbers(answer(cluster, 1, 2, 3, 4)) == [1, 2, 3, 4]
    assert numbers(cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING))) == [5]


def test_missed_events_are_fetched_page_by_page() -> None:
    cluster = stage("beta")
    miss(cluster, 4)
    load(cluster)
    outputs = answer(cluster, 1, 2)
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [("beta", "beta", "b1", 2)])
    assert asked(answer(cluster, 3, 4)) == []


def test_other_peers_are_queried_for_events_that_the_origin_no_longer_has() -> None:
    cluster = stage("beta", "gamma")
    miss(cluster, 4)
    load(cluster)
    assert asked(answer(cluster, 3, 4)) == [("gamma", "beta", "b1", 0)]
    outputs = answer(cluster, 1, 2)
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [("gamma", "beta", "b1", 2)])
    assert asked(answer(cluster)) == [("beta", "beta", "b1", 2)]
    assert numbers(answer(cluster, 3, 4)) == [3, 4]


def test_events_that_no_host_has_are_reported_as_a_gap() -> None:
    cluster = stage("beta", "gamma")
    miss(cluster, 4)
    load(cluster)
    answer(cluster, 4)
    outputs = answer(cluster, 3)
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 1, 2)]
    assert numbers(answer(cluster, 4)) == []
    assert numbers(answer(cluster, 3)) == [3]


def test_gap_ends_at_the_first_buffered_live_event() -> None:
    cluster = stage("beta")
    miss(cluster, 2)
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING))
    outputs = answer(cluster)
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 1, 2)]
    assert numbers(outputs) == [3]


def test_history_request_is_retried_before_a_gap_is_reported() -> None:
    cluster = stage("beta")
    miss(cluster, 1)
    load(cluster)
    count = 0
    while not of(EventGap, cluster.outputs):
        cluster.seconds(1)
        count += 1
    assert count >= TRIES_MAX * TIMEOUT_S
    assert len(of(FetchHistory, cluster.outputs)) == TRIES_MAX


def test_history_response_from_the_wrong_peer_or_request_is_ignored() -> None:
    cluster = stage("beta", "gamma")
    miss(cluster, 1)
    load(cluster)
    question = of(FetchHistory, cluster.outputs)[-1].wanted
    event = PublishedEvent(1, ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, "beta"))
    for peer, number in (("gamma", question.number), ("beta", question.number + 1)):
        assert (
            cluster.handle_input(HistoryReceived(peer, EventHistory(number, "beta", (), (event,))))
            == []
        )
    assert numbers(answer(cluster, 1)) == [1]


def test_missed_supervisord_incarnations_are_published_in_order() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.RUNNING))
    beta.tap.boot = "b3"
    beta.tap.seq = 0
    beta.tap.number = 0
    miss(cluster, 1)
    assert asked(load(cluster)) == [("beta", "beta", "b1", 1)]
    cluster.handle_input(changed(beta, "web", S.STOPPED))
    incarnations = (("b3", 2), ("b2", 1), ("b1", 2))
    outputs = answer(cluster, 2, incarnations=incarnations)
    assert asked(outputs) == [("beta", "beta", "b2", 0)]
    assert asked(answer(cluster, 1, incarnations=incarnations)) == [("beta", "beta", "b3", 0)]
    answer(cluster, 1, incarnations=incarnations)
    events_seen = [o.source for o in cluster.outputs if isinstance(o, Publish) and o.source]
    assert events_seen == [("beta", boot, n) for boot, n in [("b1", 1), ("b1", 2), ("b2", 1)]] + [
        ("beta", "b3", 1),
        ("beta", "b3", 2),
    ]


def test_events_of_many_missed_incarnations_are_all_published() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    cluster.handle_input(changed(beta, "web", S.RUNNING))
    beta.tap.boot = "b9"
    beta.tap.seq = 0
    beta.tap.number = 0
    miss(cluster, 1)
    load(cluster)
    incarnations = tuple((f"b{n}", 1) for n in range(9, 0, -1))
    outputs = answer(cluster, incarnations=incarnations)
    while asked(outputs):
        outputs = answer(cluster, 1, incarnations=incarnations)
    events_seen = [o.source for o in cluster.outputs if isinstance(o, Publish) and o.source]
    assert events_seen == [("beta", f"b{n}", 1) for n in range(1, 10)]


def reboot(cluster: Stage, last_number: int) -> None:
    """Deliver the snapshot of a new supervisord of beta."""
    tap = cluster.peers["beta"].tap
    tap.boot = "b2"
    tap.seq = 0
    tap.number = last_number
    load(cluster)


def test_number_that_a_new_supervisord_has_skipped_is_announced_without_asking_others() -> None:
    cluster = stage("beta", "gamma")
    reboot(cluster, 3)
    answer(cluster, incarnations=(("b2", 3), ("b1", 0)))
    outputs = answer(cluster, 2, 3)
    assert of(EventGap, outputs) == [EventGap("beta", "b2", 1, 1)]
    assert (numbers(outputs), asked(outputs)) == ([2, 3], [])


def test_peer_that_is_behind_too_does_not_decide_where_the_run_before_a_reboot_ended() -> None:
    cluster = stage("beta", "gamma")
    reboot(cluster, 0)
    cluster.seconds(int(TIMEOUT_S) + 1)
    assert asked(cluster.outputs)[-1] == ("gamma", "beta", "b1", 0)
    assert asked(answer(cluster, incarnations=(("b1", 0),))) == [("beta", "beta", "b1", 0)]
    outputs = answer(cluster, 1, 2, incarnations=(("b1", 2),))
    assert (numbers(outputs), asked(outputs)) == ([1, 2], [])


def test_loss_is_announced_if_no_host_knows_where_the_run_before_a_reboot_ended() -> None:
    """The state_dir of beta was erased, with its journal and its marker."""
    cluster = stage("beta")
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING))
    reboot(cluster, 0)
    outputs = answer(cluster, incarnations=(("b2", 0),))
    assert of(EventGap, outputs) == [EventGap("beta", "b1", 2, 2)]


def test_no_loss_is_announced_after_the_highest_number_that_clients_accept() -> None:
    """Clients would reject every snapshot that contains the next number."""
    cluster = stage("beta", journal_incarnations={"beta": [("b0", PUBLISHED_MAX)]})
    load(cluster)
    answer(cluster, incarnations=(("b1", 0),))
    assert of(EventGap, cluster.outputs) == []


def test_last_events_before_a_reboot_are_fetched_after_the_host_was_silent_again() -> None:
    cluster = stage("beta")
    reboot(cluster, 0)
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(20)
    cluster.peers["beta"].heartbeats = True
    cluster.seconds(2)
    assert asked(load(cluster)) == [("beta", "beta", "b1", 0)]


def test_last_events_of_a_lost_host_are_fetched_from_other_peers() -> None:
    cluster = stage("beta", "gamma")
    cluster.handle_input(changed(cluster.peers["beta"], "web", S.RUNNING))
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(20)
    assert asked(cluster.outputs)[0] == ("gamma", "beta", "b1", 1)
    assert numbers(answer(cluster, 2, 3, incarnations=(("b1", 3),))) == [2, 3]
    cluster.forget()
    cluster.seconds(20)
    assert asked(cluster.outputs) == []


def lose(cluster: Stage) -> None:
    """Make beta silent, with two missed events that no other host has."""
    miss(cluster, 2)
    load(cluster)
    cluster.peers["beta"].heartbeats = False
    while cluster.state("beta") is not AddressState.SILENT:
        cluster.seconds(1)
    answer(cluster)
    cluster.seconds(60)


def test_events_that_only_a_lost_host_has_are_published_when_it_returns() -> None:
    cluster = stage("beta", "gamma")
    lose(cluster)
    cluster.peers["beta"].heartbeats = True
    cluster.seconds(2)
    assert of(EventGap, cluster.outputs) == []
    assert asked(load(cluster)) == [("beta", "beta", "b1", 0)]
    assert numbers(answer(cluster, 1, 2)) == [1, 2]


@pytest.mark.slow
def test_gap_is_reported_if_a_lost_host_does_not_return_in_time() -> None:
    cluster = stage("beta", "gamma")
    lose(cluster)
    cluster.seconds(int(RETURN_S))
    assert of(EventGap, cluster.outputs) == [EventGap("beta", "b1", 1, 2)]


def test_restarted_agent_resumes_after_the_last_event_in_its_journal() -> None:
    cluster = stage("beta", met=False)
    cluster = stage("beta", journal_incarnations={"beta": [("b1", 3), ("b0", 9)]})
    miss(cluster, 5)
    assert asked(load(cluster)) == [("beta", "beta", "b1", 3)]
    assert numbers(answer(cluster, 4, 5)) == [4, 5]


@pytest.mark.parametrize(
    ("cause", "ago_s", "is_ours"),
    [
        (ProcessCause(text="automatic start of shop"), 1, True),
        (ProcessCause(text="an operator"), 60, False),
        (BY_AUTOSTART, 1, False),
    ],
)
def test_first_snapshot_fetches_past_events_only_for_starts_commanded_in_this_agent_run(
    cause: ProcessCause, ago_s: int, is_ours: bool
) -> None:
    """The master may reach a host and start its programs before this agent reaches it."""
    cluster = stage("beta", met=False)
    beta = cluster.peers["beta"]
    cluster.seconds(2)
    miss(cluster, 1)
    (shown,) = (a for a in cluster.core.view().addresses if a.address_name == "beta")
    wall_ns = shown.remote_time_ms * 1_000_000 - ago_s * 10**9
    beta.tap.track(ProcessInfo("shop", "web", S.STOPPED))
    if cause != BY_AUTOSTART:
        assert beta.tap.command("start", "shop:web", None)
    ordered = beta.tap.change("shop", "web", S.STARTING, wall_ns=wall_ns, cause=cause)
    outputs = cluster.handle_input(beta.fetched(recent=(ordered,)))
    assert asked(outputs) == ([("beta", "beta", "b1", 1)] if is_ours else [])
    assert of(EventsBegin, outputs) == [EventsBegin("beta", "b1", 1 if is_ours else 2)]


def test_event_buffer_is_bounded_and_the_overflow_is_fetched_later() -> None:
    cluster = stage("beta")
    beta = cluster.peers["beta"]
    miss(cluster, 1)
    for _ in range(HELD_MAX + 5):
        cluster.handle_input(changed(beta, "web", S.RUNNING))
    outputs = answer(cluster, 1)
    assert numbers(outputs) == list(range(1, HELD_MAX + 2))
    assert asked(outputs) == [("beta", "beta", "b1", HELD_MAX + 1)]


def test_started_input_has_no_journal_incarnations_by_default() -> None:
    assert Started().journal_incarnations == {}
