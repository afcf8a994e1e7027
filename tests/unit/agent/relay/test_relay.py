"""Tests the events that a member receives while directors change and responses are lost."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from supvisors.agent.relay import feed, follower
from supvisors.agent.relay.messages import Follow, RunCommand
from supvisors.api.control_socket import as_json
from supvisors.api.roles import Role
from supvisors.core.cluster.directors import Standing
from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import AddressState, AddressStatus, ProcessEvent, ProcessState
from supvisors.journal import PageRead
from tests.support.agent.relay import TICK_S, RelayCluster, application, run_scenario
from tests.support.journal.harness import until


def event(number: int, boot: str = "b1") -> Publish:
    body = ProcessEvent("shop", "web", ProcessState.RUNNING, True, 1, 7, "far")
    return Publish(body, ("far", boot, number))


@pytest.mark.slow
def test_switching_directors_delivers_missed_events_without_duplicates(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        await cluster.follow("d1")
        cluster.publish_all(*map(event, range(1, 11)))
        await until(lambda: len(cluster.numbers) == 10)
        cluster.reachable = []
        cluster.outputs_seen[:] = []
        cluster.sources["d2"].publish_all(
            *map(event, range(11, 601)), event(1, "b2"), application("new")
        )
        await cluster.follow("d2")
        assert cluster.numbers == [*range(11, 601), 1]
        assert cluster.outputs_seen[-1] == application("new")  # `shop` is unchanged
        assert application("shop") not in cluster.outputs_seen

    run_scenario(scenario, tmp_path)


@pytest.mark.slow
def test_restarted_director_delivers_the_missed_events(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        await cluster.follow("d1")
        d2 = cluster.sources["d2"]
        d2.publish_all(event(1), event(2))
        d2.relay.close()
        d2.relay = d2.new_relay()
        await cluster.follow("d2")
        assert cluster.numbers == [1, 2]

    run_scenario(scenario, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("last", ["d1", ""])
def test_cursor_of_another_journal_gets_the_index_of_the_director(
    tmp_path: Path, last: str
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        cluster.publish_all(*(event(1, f"run-{number}") for number in range(6)))
        await cluster.follow(last)
        cursor = cluster.follower.safe
        await cluster.follow("d2")
        pages = list[PageRead | None]()
        cluster.follower.read(pages.append, 10, after=cursor)
        await until(lambda: pages)
        assert pages[0] is not None
        assert pages[0].boots is not None
        runs = [(run.id, run.record) for run in pages[0].boots["far"] if run.last]
        assert runs == [(f"run-{number}", number + 1) for number in range(6)]

    run_scenario(scenario, tmp_path)


@pytest.mark.slow
def test_member_is_current_only_while_a_director_responds(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        await cluster.follow("d1")
        await until(lambda: cluster.follower.is_current)
        cluster.lose = 1_000_000
        await until(lambda: not cluster.follower.is_current)
        cluster.lose = 0
        await cluster.follow("")
        assert not cluster.follower.is_current
        await cluster.follow("d2")
        await until(lambda: cluster.follower.is_current)

    run_scenario(scenario, tmp_path)


@pytest.mark.slow
def test_switching_directors_delivers_the_first_loss_of_a_host(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        await cluster.follow("d1")
        lost = Publish(event(1).body, ("d1/lost", "1700", 1))
        cluster.sources["d2"].publish_all(lost)
        await cluster.follow("d2")
        assert lost.source in [
            each.source for each in cluster.outputs_seen if isinstance(each, Publish)
        ]

    run_scenario(scenario, tmp_path)


@pytest.mark.slow
def test_switching_to_a_lagging_director_repeats_no_events(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        await cluster.follow("d1")
        cluster.sources["d1"].publish_all(event(1), event(2))
        await until(lambda: cluster.numbers == [1, 2])
        await cluster.follow("d2")
        cluster.sources["d2"].publish_all(event(1), event(2), event(3))
        await until(lambda: 3 in cluster.numbers)
        assert cluster.numbers == [1, 2, 3]

    run_scenario(scenario, tmp_path)


@pytest.mark.slow
def test_without_a_director_other_hosts_are_silent_and_no_event_is_lost(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        far = AddressStatus("far", AddressState.RUNNING, 1, 1, 0)
        cluster.publish_all(Publish(far))
        await cluster.follow("d1")
        cluster.outputs_seen.clear()
        await cluster.follow("")
        assert cluster.outputs_seen == [Publish(AddressStatus("far", AddressState.SILENT, 1, 1, 0))]
        cluster.publish_all(event(1), event(2))
        await cluster.follow("d1")
        assert cluster.numbers == [1, 2]
        assert Publish(far) in cluster.outputs_seen

    run_scenario(scenario, tmp_path)


def test_no_event_is_lost_after_a_lost_response_or_a_long_backlog(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(feed, "BACKLOG_MAX", 50)
    monkeypatch.setattr(follower, "RETRY_S", follower.POLL_S)

    async def scenario(cluster: RelayCluster) -> None:
        await cluster.follow("d1")
        cluster.lose = 1
        cluster.publish_all(event(1))
        await until(lambda: cluster.numbers == [1])
        cluster.publish_all(*map(event, range(2, 200)))
        await until(lambda: 199 in cluster.numbers)
        assert cluster.numbers == list(range(1, 200))

    run_scenario(scenario, tmp_path)


def test_member_without_clients_sends_no_requests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follower, "LINGER_S", 0.1)

    async def scenario(cluster: RelayCluster) -> None:
        await asyncio.sleep(4 * TICK_S)
        assert cluster.requests == 0
        await cluster.follow("d1")
        cluster.has_clients = False
        await until(lambda: cluster.follower.source is None)
        requests = cluster.requests
        await asyncio.sleep(4 * TICK_S)
        assert cluster.requests == requests
        cluster.publish_all(event(1))
        cluster.has_clients = True
        await cluster.follow("d1")
        cluster.publish_all(event(2))
        await until(lambda: cluster.numbers)
        assert cluster.numbers == [2]  # a client can still replay the first event

    run_scenario(scenario, tmp_path)


@pytest.mark.parametrize(
    ("member", "method", "age_ms", "words"),
    [
        ("m", "get_status", 60_000, ""),
        ("m", "stop_application", 0, "m is not allowed to send commands to other hosts"),
        ("m", "tail_process", 0, "add m to the 'consoles' option"),
        ("desk", "stop_application", 0, ""),
        ("desk", "stop_application", 60_000, "timed out before"),
        ("desk", "start_args", 0, "does not accept 'start_args' from hosts that cannot"),
        ("desk", "open_session", 0, "does not accept 'open_session' from hosts that cannot"),
    ],
)
def test_members_may_query_but_only_consoles_may_send_commands(
    tmp_path: Path, member: str, method: str, age_ms: int, words: str
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        director = cluster.sources["d1"]
        answers = list[bytes]()
        request = RunCommand(method, ["shop", True], "ann", wall_clock_ms() - age_ms)
        director.relay.serve(member, as_json(request), answers.append)
        await until(lambda: answers or director.calls)
        assert [call.by for call in director.calls] == [f"ann at {member}"] * (not words)
        assert [call.console for call in director.calls] == [member] * (not words)
        assert [words in json.loads(each)["text"] for each in answers] == [True] * bool(words)

    run_scenario(scenario, tmp_path)


@pytest.mark.parametrize("is_queued", [False, True])
@pytest.mark.parametrize(
    ("standing", "words"),
    [
        (Standing.REMOVED, "desk was removed"),
        (Standing.FENCED, "desk is fenced"),
        (Standing.UNCONFIRMED, "has not confirmed"),
    ],
)
def test_a_console_that_is_not_admitted_issues_no_command(
    tmp_path: Path, standing: Standing, words: str, is_queued: bool
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        director = cluster.sources["d1"]
        answers = list[bytes]()
        request = RunCommand("stop_application", ["shop", True], "ann", wall_clock_ms(), "key")
        director.standing = Standing.ADMITTED if is_queued else standing
        director.relay.serve("desk", as_json(request), answers.append)
        director.standing = standing
        await until(lambda: answers or director.calls)
        assert director.calls == []
        assert words in json.loads(answers[0])["text"]

    run_scenario(scenario, tmp_path)


def test_a_removed_member_receives_no_events(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        director = cluster.sources["d1"]
        refused = list[bytes]()
        served = list[bytes]()
        director.standing = Standing.REMOVED
        director.relay.serve("gone", as_json(Follow("1", 0)), refused.append)
        director.standing = Standing.ADMITTED
        director.relay.serve("m", as_json(Follow("2", 0)), served.append)
        await until(lambda: served)
        assert refused == []

    run_scenario(scenario, tmp_path)


@pytest.mark.parametrize(("member", "shown"), [("m", ""), ("desk", "--password x")])
def test_a_director_sends_extra_arguments_only_to_a_console(
    tmp_path: Path, member: str, shown: str
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        director = cluster.sources["d1"]
        answers = list[bytes]()
        request = RunCommand("why", ["shop:db"], "ann", wall_clock_ms())
        director.relay.serve(member, as_json(request), answers.append)
        await until(lambda: director.calls)
        director.calls[0].reply(result={"arguments": "--password x"})
        assert json.loads(answers[0])["result"] == {"arguments": shown}

    run_scenario(scenario, tmp_path)


def test_a_director_applies_the_role_of_a_consoles_caller(tmp_path: Path) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        director = cluster.sources["d1"]
        request = RunCommand("why", ["shop:db"], "ann", wall_clock_ms(), role=Role.OPERATE)
        director.relay.serve("desk", as_json(request), lambda _: None)
        await until(lambda: director.calls)
        assert director.calls[0].role is Role.OPERATE

    run_scenario(scenario, tmp_path)
