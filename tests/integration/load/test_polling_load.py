"""Clients that poll continuously delay neither events nor each other for long.

The limit also holds on a busy machine.
"""

from __future__ import annotations

import os
import signal
import statistics
from typing import Final

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live.cluster import now
from tests.support.live.harness import LiveHost, ReceivedEvents, wait_for, wait_program
from tests.support.live.pollers import polling

pytestmark = pytest.mark.slow

CONNECTIONS: Final = 16
KILLS: Final = 40
#: The limit for the median. It is far below supervisord's poll timeout of one second.
DELAY_MAX_S: Final = 0.2

PROGRAMS: Final = """
[program:idle]
process_name = idle_%(process_num)d
numprocs = 20
command = sleep 1000
startsecs = 0

[program:victim]
command = sleep 1000
startsecs = 0
autorestart = true
"""


@pytest.mark.long("live-long")
def test_pollers_do_not_delay_events(host: LiveHost, received: ReceivedEvents) -> None:
    host.write(PROGRAMS)
    host.start()
    with polling(host, CONNECTIONS) as responses:
        delays_s = [killed(received, count) for count in range(1, KILLS + 1)]
    print(f"{responses.count} answers; delays {sorted(round(each, 4) for each in delays_s)} s")
    assert statistics.median(delays_s) < DELAY_MAX_S
    assert responses.count > CONNECTIONS


def killed(received: ReceivedEvents, count: int) -> float:
    """Kill run number `count` of the victim; return the seconds until a client gets the event."""
    running = received.wait("event", count, name="victim", state=ProcessState.RUNNING)
    wait_program(running["pid"], "sleep")
    begin = now()
    os.kill(running["pid"], signal.SIGKILL)

    def ends() -> list[float]:
        pairs = zip(list(received.times), list(received.messages), strict=False)
        return [
            at
            for at, (header, body) in pairs
            if header == "event"
            and body["name"] == "victim"
            and body["state"] == ProcessState.EXITED
        ]

    wait_for(lambda: len(ends()) >= count, f"exit {count} of the victim is received")
    return ends()[count - 1] - begin
