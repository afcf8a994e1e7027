"""A host's events reach a real NATS stream once and in order, despite outages and restarts."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import nats
import pytest

from supvisors.agent.network import event_outbox
from supvisors.agent.network.event_outbox import EventOutbox, read_history
from supvisors.bus import Interest, LocalAgent
from supvisors.bus.nats import jetstream
from supvisors.bus.nats.connection import NatsOptions
from supvisors.bus.nats.engine import NatsEngine
from supvisors.cli.demo.servers import NatsServers
from supvisors.core.protocol.messages import HistoryQuery, PublishedEvent
from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.log import Log
from supvisors.daemon.position_file import PositionFile
from supvisors.domain.model import ProcessEvent, ProcessState
from supvisors.journal.recall import EventRing
from tests.support.journal.harness import RecordingLog, until
from tests.support.live.nats_setup import servers
from tests.support.messages import assert_mentions

FIRST = "a" * 16
SECOND = "b" * 16
BODY = ProcessEvent("shop", "web", ProcessState.RUNNING, True, 1, 7, "d.1")


class Host:
    """The journal of one host, and its outbox while its agent runs."""

    def __init__(self, engine: NatsEngine, mark: Path) -> None:
        self.store = engine.events
        self._mark = mark
        self.ring = EventRing()
        self.log = RecordingLog()
        self.start()

    def start(self) -> None:
        self.outbox = EventOutbox(
            "d.1",
            self.store,
            lambda: self.ring.incarnations,
            lambda wanted, answer: answer(self.ring.read(wanted)),
            PositionFile(str(self._mark)),
            self.log,
        )

    def happen(self, boot: str, first: int, last: int) -> None:
        for number in range(first, last + 1):
            self.ring.add(Publish(BODY, ("d.1", boot, number)))
            self.outbox.add(boot, PublishedEvent(number, BODY))


@asynccontextmanager
async def host_on(nats_servers: NatsServers) -> AsyncIterator[Host]:
    agent = LocalAgent("1", lambda *_: None, lambda _: None, interest=Interest.DIRECTOR)
    engine = NatsEngine(NatsOptions(nats_servers.urls, "t"), "d.1", [], ["d.1"], agent, Log())
    host = Host(engine, nats_servers.directory / "mark")
    try:
        yield host
    finally:
        host.outbox.close()
        engine.close()
        await engine.bus.closed()


async def stored(nats_servers: NatsServers) -> list[tuple[str, int]]:
    """Return what the stream holds, as any client of NATS reads it."""
    async with await nats.connect(nats_servers.urls) as client:
        stream = client.jetstream(timeout=60)
        state = (await stream.stream_info("sv_t_ev")).state
        found = [await stream.get_msg("sv_t_ev", n + 1) for n in range(state.last_seq)]
    ids = [json.loads(message.data or b"")["id"] for message in found]
    return [(boot, number) for _, boot, number in ids]


async def story(nats_servers: NatsServers) -> None:
    async with host_on(nats_servers) as host:
        host.happen(FIRST, 1, 20)  # no server yet
        assert host.outbox.behind == 20
        nats_servers.start()
        await until(lambda: host.outbox.behind == 0)
        nats_servers.kill()
        host.happen(FIRST, 21, 300)
        host.happen(SECOND, 1, 5)
        host.outbox.close()  # the agent ends, and its successor has only the journal
        host.start()
        nats_servers.start()
        host.happen(SECOND, 6, 9)
        await until(lambda: host.outbox.behind == 0)
        host.outbox.close()  # and one that has lost its mark asks the stream
        (nats_servers.directory / "mark").unlink()
        host.start()
        host.happen(SECOND, 10, 10)
        await until(lambda: host.outbox.behind == 0)
        lives = ((FIRST, 300), (SECOND, 10))
        assert await stored(nats_servers) == [
            (boot, n + 1) for boot, last in lives for n in range(last)
        ]

        past = await read_history(host.store, HistoryQuery(7, "d.1", FIRST, 293))
        assert (past.number, past.incarnations) == (7, ((FIRST, 300),))
        assert past.events == tuple(PublishedEvent(number, BODY) for number in range(294, 301))
        assert (await read_history(host.store, HistoryQuery(8, "other", FIRST, 0))).events == ()


@pytest.mark.slow
def test_each_event_is_stored_once_over_outages_and_restarts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # as after a long outage: the server has forgotten which messages it has had
    monkeypatch.setattr(jetstream, "DUPLICATE_WINDOW_NS", 100_000_000)
    with servers(tmp_path, 1, started=False) as nats_servers:
        asyncio.run(story(nats_servers))


def test_backlog_and_recovery_are_each_logged_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(event_outbox, "WARN_AFTER_S", 0.0)
    monkeypatch.setattr(event_outbox, "RETRY_S", 0.01)

    async def behind(nats_servers: NatsServers) -> None:
        async with host_on(nats_servers) as host:
            host.happen(FIRST, 1, 3)
            await until(host.outbox.warnings)
            nats_servers.start()
            await until(lambda: host.outbox.behind == 0 and not host.outbox.warnings())
            await stored(nats_servers)
            began, ended = host.log.lines
            assert_mentions(began, "3 events", "not yet stored")
            assert "the NATS event stream accepts events again" in ended

    with servers(tmp_path, 1, started=False) as nats_servers:
        asyncio.run(behind(nats_servers))


@pytest.mark.slow
@pytest.mark.parametrize("kept", [0, 4])
def test_warns_about_events_evicted_before_they_were_stored(tmp_path: Path, kept: int) -> None:
    async def lacking(nats_servers: NatsServers) -> None:
        async with host_on(nats_servers) as host:
            host.ring = EventRing(kept)
            host.happen(FIRST, 1, 10)
            host.outbox.close()
            host.start()
            await until(lambda: host.outbox.behind == 0)
            assert len(await stored(nats_servers)) == kept
            (warning,) = map(str, host.outbox.warnings())
            assert f"the NATS event stream is missing {10 - kept} events of this host" in warning
            assert sum(warning in line for line in host.log.lines) == 1

    with servers(tmp_path, 1) as nats_servers:
        asyncio.run(lacking(nats_servers))


@pytest.mark.slow
def test_number_that_supervisord_has_skipped_causes_no_warning(tmp_path: Path) -> None:
    async def after_power_cut(nats_servers: NatsServers) -> None:
        async with host_on(nats_servers) as host:
            host.happen(FIRST, 2, 3)
            await until(lambda: host.outbox.behind == 0)
            assert await stored(nats_servers) == [(FIRST, 2), (FIRST, 3)]
            assert host.outbox.warnings() == []

    with servers(tmp_path, 1) as nats_servers:
        asyncio.run(after_power_cut(nats_servers))
