"""The statuses that a client receives during `cluster update`."""

from __future__ import annotations

import asyncio
from pathlib import Path

from supvisors.client import ProcessState, ProcessStatus, Status, connect
from tests.support.live.harness import TIMEOUT_S, LiveHost, serving

CAMERA = "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n"


async def event_times_during_an_update(host: LiveHost) -> list[int]:
    times = []
    async with (
        asyncio.timeout(TIMEOUT_S),
        connect(port=host.event_port, headers="process", process="camera") as stream,
    ):
        host.conf.write_text(host.conf.read_text().replace("sleep 1000", "sleep 2000"))
        host.rpc().supvisors.begin_deployment("", "", 1, 300, 0)
        is_restarted = False
        async for item in stream:
            if isinstance(item, Status) and isinstance(item.body, ProcessStatus):
                times.append(item.body.last_event_time_s)
                if is_restarted and item.body.state is ProcessState.RUNNING:
                    break
                is_restarted |= item.body.state is ProcessState.STOPPED
    return times


def test_last_event_time_never_goes_back_during_an_update(tmp_path: Path) -> None:
    with serving(tmp_path, CAMERA) as host:
        host.wait_state("camera", "RUNNING")
        host.wait_executed()
        times = asyncio.run(event_times_during_an_update(host))
    assert times[0] > 0
    assert times == sorted(times)
