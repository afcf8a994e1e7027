"""A removed group disappears from a synchronised client's state and from later snapshots."""

from __future__ import annotations

import asyncio

from supvisors.client import Vanished, connect
from tests.live.harness import TIMEOUT_S, LiveHost


def test_client_is_notified_when_a_stopped_application_is_removed(host: LiveHost) -> None:
    host.write("[program:idle]\ncommand = sleep 1000\nautostart = false\n")
    host.start()
    host.rpc().supvisors.get_application_info("idle")

    async def receive() -> None:
        async with asyncio.timeout(TIMEOUT_S), connect(port=host.event_port) as stream:
            host.rpc().supervisor.removeProcessGroup("idle")
            while await anext(stream) != Vanished("idle", ""):
                pass
            async with connect(port=host.event_port) as later:
                assert list(later.cluster.applications) == ["supvisors"]

    asyncio.run(receive())
