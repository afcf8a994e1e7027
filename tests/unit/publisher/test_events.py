"""Publisher, journal and event loop together, with a synchronised client.

The tests publish synthetic events, because real processes cannot change state fast enough.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import zmq

from supvisors.domain.model import ProcessFacts
from supvisors.journal import Journal
from supvisors.publisher import HOST, Port
from supvisors.publisher.registrations import SUBSCRIPTIONS_MAX
from supvisors.publisher.service import EventService
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.sync.watermarks import Cursor
from tests.support.journal.harness import LARGE, RecordingLog
from tests.support.ports import free_port
from tests.support.publisher.harness import TIMEOUT_S, Socket
from tests.support.publisher.synchronised import Client, Source
from tests.support.runner.scale import SOAK_SCALE

pytestmark = pytest.mark.also_in("soak")

#: The long form, of `make soak`.
UPDATES = 50_000 * SOAK_SCALE or 20_000


@contextmanager
def opened(port: int, journal: Journal | None) -> Iterator[EventService]:
    events = EventService([Port(HOST, port)], journal, None, RecordingLog())
    try:
        yield events
    finally:
        events.close()


async def until(condition: Any, client: Client) -> None:
    deadline = time.monotonic() + TIMEOUT_S * (1 + SOAK_SCALE)
    while not condition():
        assert time.monotonic() < deadline
        client.read()
        await asyncio.sleep(0.002)


def journal_in(directory: Path | None) -> Journal | None:
    if directory is None:
        return None
    deliver = asyncio.get_running_loop().call_soon_threadsafe
    return Journal(str(directory), LARGE, RecordingLog(), deliver)


async def flood(events: EventService, source: Source, count: int) -> None:
    for number in range(count):
        source.change(events)
        if number % 100 == 0:
            await asyncio.sleep(0)


def check_events(client: Client, published: int) -> None:
    """Check that each published event was either received once or reported in a gap."""
    assert len(client.events) == len(set(client.events))
    assert client.events == sorted(client.events)
    gaps = [gap for gap in client.gaps if gap.header == PROCESS_EVENT_HEADER]
    assert len(client.events) + sum(gap.last - gap.first + 1 for gap in gaps) == published


@pytest.mark.slow
@pytest.mark.parametrize("has_journal", [True, False])
def test_client_that_pauses_during_a_flood_reaches_the_correct_state(
    tmp_path: Path, has_journal: bool
) -> None:
    async def run() -> None:
        port = free_port()
        source = Source()
        with opened(port, journal_in(tmp_path if has_journal else None)) as events:
            client = Client(port, hwm=100)
            await until(lambda: client.has_joined, client)
            source.change(events)
            await until(lambda: client.events, client)
            await flood(events, source, UPDATES)  # the client does not read meanwhile
            await until(lambda: client.states() == source.states, client)
            await until(lambda: _is_settled(client, source), client)
            check_events(client, source.number)
            assert client.gaps, "the flood is larger than all queues on its way"
            if has_journal:
                assert not [gap for gap in client.gaps if gap.header == PROCESS_EVENT_HEADER]
            client.close()

    asyncio.run(run())


def _is_settled(client: Client, source: Source) -> bool:
    gaps = [gap for gap in client.gaps if gap.header == PROCESS_EVENT_HEADER]
    told = len(client.events) + sum(gap.last - gap.first + 1 for gap in gaps)
    return told >= source.number


async def run_incarnation(
    directory: Path, source: Source, had: list[tuple[str, str, int]], cursor: Cursor | None
) -> Cursor | None:
    """Run an agent and a client for a while, and return the client's cursor."""
    port = free_port()
    with opened(port, journal_in(directory)) as events:
        client = Client(port, cursor)
        await until(lambda: client.has_joined, client)
        await flood(events, source, 500)
        await until(lambda: len(had) + len(client.events) == source.number, client)
        had += client.events
        cursor = client.sync.cursor
        assert client.gaps == []
        client.close()
        await flood(events, source, 1500)  # nobody is there
        # the agent that follows publishes its predecessor's last records again
        source.number -= 5
    return cursor


@pytest.mark.slow
def test_cursor_resumes_across_restarts_of_client_and_agent(tmp_path: Path) -> None:
    async def run() -> None:
        source = Source()
        had = list[tuple[str, str, int]]()
        cursor = None
        for _ in range(3):
            cursor = await run_incarnation(tmp_path, source, had, cursor)
        assert [number for _, _, number in had] == list(range(1, len(had) + 1))

    asyncio.run(run())


def test_process_facts_are_included_in_the_snapshot() -> None:
    async def run() -> None:
        port = free_port()
        with opened(port, None) as events:
            Source().change(events)
            client = Client(port)
            await until(lambda: client.has_joined, client)
            assert client.sync.cluster.facts == {"g:p0": ProcessFacts(exit_code=1, restarts=1)}
            client.close()

    asyncio.run(run())


@pytest.mark.slow
def test_disconnect_for_exceeding_a_limit_produces_a_warning() -> None:
    async def run() -> None:
        port = free_port()
        with opened(port, None) as events, zmq.Context() as context:
            greedy: Socket = context.socket(zmq.SUB)
            greedy.setsockopt(zmq.LINGER, 0)
            for number in range(SUBSCRIPTIONS_MAX + 1):
                greedy.subscribe(b"%d" % number)
            greedy.connect(f"tcp://{HOST}:{port}")
            deadline = time.monotonic() + TIMEOUT_S
            while not any(
                (each.code, each.item) == ("event_clients_closed", "too many subscriptions")
                for each in events.warnings()
            ):
                assert time.monotonic() < deadline
                await asyncio.sleep(0.01)
            greedy.close()

    asyncio.run(run())
