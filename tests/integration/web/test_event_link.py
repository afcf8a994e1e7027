"""The HTTP server's queue of events is limited in bytes."""

from __future__ import annotations

import asyncio

from supvisors.daemon.log import Log
from supvisors.web.feed.event_link import EventLink
from supvisors.wire.requests import HEARTBEAT_TOPIC
from supvisors.wire.sync.synchroniser import Synchroniser
from tests.support.publisher.harness import publisher_harness

MESSAGE_COUNT = 2000
MESSAGE_BYTES = 50_000


def test_large_events_stay_in_the_agent_while_the_reader_is_slow() -> None:
    async def run() -> None:
        with publisher_harness() as publisher:
            link = EventLink(publisher.clients, Synchroniser("slow"), Log(), 100_000)
            link.connect(publisher.port_number)
            try:
                publisher.until_wanted(HEARTBEAT_TOPIC)
                for number in range(MESSAGE_COUNT):
                    publisher.port.send((HEARTBEAT_TOPIC, bytes(MESSAGE_BYTES)))
                    publisher.run_once()
                    await asyncio.sleep(0.001)  # ZeroMQ's thread has time to receive it
                    if number % 100 == 0:
                        link.read_now()
                    if publisher.port._queued_bytes > 200 * MESSAGE_BYTES:
                        break
                assert number < MESSAGE_COUNT // 2
            finally:
                link.close()

    asyncio.run(run())
