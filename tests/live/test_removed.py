"""A group that is removed leaves the mirror of a synchronised client, and later snapshots."""

from __future__ import annotations

import asyncio

from supvisors.client import Vanished, connect
from tests.live.harness import TIMEOUT_S, Site


def test_a_stopped_application_is_told_to_be_removed(site: Site) -> None:
    site.write("[program:idle]\ncommand = sleep 1000\nautostart = false\n")
    site.start()
    site.rpc().supvisors.get_application_info("idle")

    async def hear() -> None:
        async with asyncio.timeout(TIMEOUT_S), connect(port=site.event_port) as stream:
            site.rpc().supervisor.removeProcessGroup("idle")
            while await anext(stream) != Vanished("idle", ""):
                pass
            async with connect(port=site.event_port) as later:
                assert list(later.cluster.applications) == ["supvisors"]

    asyncio.run(hear())
