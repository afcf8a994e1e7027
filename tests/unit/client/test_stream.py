"""The asyncio client, on the publisher and the journal of an agent."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import zmq

from supvisors.client import Curve, Event, Gap, Missed, Status, connect
from supvisors.client.stream import as_posix_ms
from supvisors.domain.model import ProcessState
from supvisors.wire.sync.watermarks import Cursor
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.harness import (
    BODIES,
    TIMEOUT_S,
    Publisher,
    answer_second_snapshot,
    snapshots_requested_after_restart,
)

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED
MakeSite = Callable[..., AgentPublisher]


def run(scenario: Coroutine[Any, Any, None]) -> None:
    asyncio.run(asyncio.wait_for(scenario, TIMEOUT_S))


def test_stream_gives_the_state_and_then_every_change_in_order(make_agent: MakeSite) -> None:
    agent = make_agent()
    agent.change(RUNNING)

    async def scenario() -> None:
        async with connect(port=agent.port) as stream:
            assert stream.cluster.processes["web:nginx"].state is RUNNING
            agent.change(STOPPED)
            received = [await anext(stream) for _ in range(3)]
            assert [event.header for event in received] == ["event", "process", "application"]
            assert isinstance(received[0], Event)
            assert received[0].id == ("alpha", "b1", 2)
            assert stream.cluster.processes["web:nginx"].state is STOPPED
            assert stream.refused == 0
        with pytest.raises(StopAsyncIteration):
            await anext(stream)

    run(scenario())


@pytest.mark.slow
def test_no_event_is_lost_while_the_event_loop_is_blocked(make_agent: MakeSite) -> None:
    agent = make_agent()

    async def scenario() -> None:
        async with connect(port=agent.port, headers=["event"]) as stream:
            for _ in range(1_000):
                agent.change(RUNNING)  # this blocks the loop
            seen = []
            async for event in stream:
                assert isinstance(event, Event)
                seen.append(event.id)
                if len(seen) == 1_000:
                    break
            assert seen == agent.published

    run(scenario())


@pytest.mark.slow
def test_the_cluster_view_is_updated_without_iterating(make_agent: MakeSite) -> None:
    agent = make_agent()

    async def scenario() -> None:
        async with connect(port=agent.port) as stream:
            for _ in range(300):
                agent.change(RUNNING)
            agent.change(STOPPED)
            while "web:nginx" not in stream.cluster.processes or (
                stream.cluster.processes["web:nginx"].state is RUNNING
            ):
                await asyncio.sleep(0.001)

    run(scenario())


def test_stream_filters_by_application_process_and_host(make_agent: MakeSite) -> None:
    agent = make_agent()

    async def scenario() -> None:
        async with (
            connect(port=agent.port, application="db") as by_application,
            connect(port=agent.port, process="web:*", headers=["process"]) as by_process,
            connect(port=agent.port, address=["beta", "alpha"]) as by_address,
        ):
            agent.publish(BODIES["supvisors"])
            agent.change(RUNNING, "pg", "db")
            agent.change(RUNNING)
            received = [await anext(by_application) for _ in range(3)]
            assert [event.header for event in received] == ["event", "process", "application"]
            status = await anext(by_process)
            assert isinstance(status, Status)
            assert status.body == by_process.cluster.processes["web:nginx"]
            received = [await anext(by_address) for _ in range(4)]
            assert [event.header for event in received] == ["event", "process", "event", "process"]

    run(scenario())


def test_missed_last_events_are_reported_before_the_next_supervisords(make_agent: MakeSite) -> None:
    agent = make_agent()
    agent.change(RUNNING)

    async def scenario() -> None:
        async with connect(port=agent.port, headers=["event"]) as stream:
            agent.lose(2)
            agent.give_up()
            agent.publish(BODIES["event"], ("alpha", "b2", 1))
            assert await anext(stream) == Missed("alpha", "b1", 2, 3)

    run(scenario())


def test_missed_events_are_reported_once_across_a_restart(make_agent: MakeSite) -> None:
    agent = make_agent()
    agent.change(RUNNING)

    async def scenario() -> None:
        async with connect(port=agent.port, headers=["event"]) as stream:
            agent.lose(2)
            agent.change(RUNNING)
            # The snapshot gave alpha's position, although this client received no event from it.
            assert await anext(stream) == Missed("alpha", "b1", 2, 3)
            cursor = stream.cursor
        agent.lose(1)
        agent.give_up()
        async with connect(port=agent.port, cursor=cursor, headers=["event"]) as stream:
            received = [notification async for notification in stream.history()]
            assert [event.id for event in received if isinstance(event, Event)] == [
                agent.published[-1]
            ]
            assert received[1:] == [Missed("alpha", "b1", 5, 5)]

    run(scenario())


def test_a_cursor_resumes_the_stream_after_a_restart(make_agent: MakeSite) -> None:
    agent = make_agent()
    agent.change(RUNNING)
    agent.change(STOPPED)

    async def scenario() -> None:
        async with connect(port=agent.port, since=timedelta(hours=1), headers=["event"]) as stream:
            first = await anext(stream)
            cursor = stream.cursor
        assert isinstance(first, Event)
        assert first.id == agent.published[0]
        assert cursor is not None
        await asyncio.to_thread(agent.stop)
        await asyncio.to_thread(agent.start)
        agent.repeat(2)
        agent.change(RUNNING)
        async with connect(port=agent.port, cursor=cursor, headers=["event"]) as stream:
            seen = [await anext(stream) for _ in range(2)]
        assert [event.id for event in seen if isinstance(event, Event)] == agent.published[1:]

    run(scenario())


def test_connect_with_since_reports_a_gap_when_there_is_no_journal(make_agent: MakeSite) -> None:
    agent = make_agent(journal=False)

    async def scenario() -> None:
        async with connect(port=agent.port, since=0) as stream:
            assert await anext(stream) == Gap("event", 1, 0)
            assert stream.cursor is None

    run(scenario())


def test_connect_waits_for_a_publisher_and_can_be_cancelled(make_agent: MakeSite) -> None:
    agent = make_agent()
    agent.stop()

    async def scenario() -> None:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.1), connect(port=agent.port):
                pass
        waiting = asyncio.create_task(_joined(agent.port))
        await asyncio.sleep(0)
        await asyncio.to_thread(agent.start)
        await waiting

    run(scenario())


@pytest.mark.slow
def test_a_lost_snapshot_is_requested_again_until_it_arrives(publisher: Publisher) -> None:
    async def scenario() -> None:
        answer = asyncio.create_task(asyncio.to_thread(answer_second_snapshot, publisher))
        async with connect(port=publisher.port) as stream:
            assert stream.cluster.supvisors == BODIES["supvisors"]
            await answer
            assert len(await asyncio.to_thread(snapshots_requested_after_restart, publisher)) == 1

    run(scenario())


async def _joined(port: int) -> None:
    async with connect(port=port):
        pass


def test_connect_rejects_invalid_arguments() -> None:
    cases: list[dict[str, Any]] = [
        {"headers": ["weather"]},
        {"headers": []},
        {"port": 0},
        {"host": "a b"},
        {"cursor": "nonsense"},
        {"headers": ["process"], "since": 0},
    ]
    for arguments in cases:
        with pytest.raises(ValueError, match=r"\w"):
            connect(**arguments)


def test_since_as_text_is_rejected_with_the_valid_forms() -> None:
    arguments: dict[str, Any] = {"since": "1h"}
    with pytest.raises(ValueError, match=r"^since must be .* not '1h'.*timedelta\(hours=1\)$"):
        connect(**arguments)


def test_one_header_needs_no_list(make_agent: MakeSite) -> None:
    agent = make_agent()

    async def scenario() -> None:
        async with connect(port=agent.port, headers="event") as stream:
            agent.change(RUNNING)
            agent.change(STOPPED)
            assert [(await anext(stream)).header for _ in range(2)] == ["event", "event"]

    run(scenario())


def test_a_process_filter_that_selects_no_known_process_logs_a_warning(
    make_agent: MakeSite, caplog: pytest.LogCaptureFixture
) -> None:
    agent = make_agent()
    agent.change(RUNNING)

    async def scenario() -> None:
        async with connect(port=agent.port, process=["nginx", "web", "web:*", "ngnix"]):
            pass

    run(scenario())
    (warning,) = caplog.messages
    assert warning.startswith("no process matches 'ngnix'")


def test_as_posix_ms_converts_seconds_and_datetimes() -> None:
    assert as_posix_ms(12.5) == 12_500
    assert as_posix_ms(datetime(1970, 1, 2, tzinfo=UTC)) == 86_400_000
    assert as_posix_ms(datetime(1900, 1, 1, tzinfo=UTC)) == 0


def test_curve_validates_keys_and_hides_the_secret() -> None:
    public, secret = (key.decode() for key in zmq.curve_keypair())
    assert secret not in repr(Curve(public, secret))
    with pytest.raises(ValueError, match="40 characters"):
        Curve(public[1:], secret)
    with pytest.raises(ValueError, match="not the client's own"):
        Curve(secret, secret)

    async def scenario() -> None:
        with pytest.raises(ValueError, match="invalid CURVE key"):
            async with connect(port=1, curve=Curve(40 * "é", secret)):
                pass

    run(scenario())


def test_a_cursor_saved_before_the_first_event_misses_nothing(make_agent: MakeSite) -> None:
    """A client that is killed before its first event resumes from where it connected."""
    agent = make_agent()

    async def scenario() -> None:
        async with connect(port=agent.port, headers=["event"]) as stream:
            cursor = stream.cursor
        assert cursor is not None
        agent.change(STOPPED)
        async with connect(port=agent.port, cursor=cursor, headers=["event"]) as stream:
            event = await anext(stream)
            assert isinstance(event, Event)
            assert event.id == agent.published[0]

    run(scenario())


def test_the_cursor_advances_past_all_replayed_events(make_agent: MakeSite) -> None:
    """Events that were already delivered are neither requested again nor reported as lost."""
    agent = make_agent()
    for _ in range(5):
        agent.change(STOPPED)

    async def scenario() -> None:
        async with connect(port=agent.port, since=timedelta(hours=1), headers=["event"]) as stream:
            for _ in range(5):
                await anext(stream)
            cursor = stream.cursor
        assert cursor is not None
        assert Cursor.decode(cursor).seq == 5

    run(scenario())
