"""Compares `supvisors events --since` with the Python client, on a journal with many events."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from bench.programs.meter import run
from supvisors.journal.database import JournalLimits
from supvisors.journal.journal import Journal
from supvisors.wire.dialect2 import encode_record
from tests.support.journal.harness import RecordingLog
from tests.support.live.harness import LiveHost

#: A journal is reopened after this many events, so that its write buffer never overflows.
_BATCH: Final = 5_000
_CLIENT: Final = """
import asyncio, datetime, sys
from supvisors.client import connect

async def main():
    async with connect(port=int(sys.argv[1]), since=datetime.timedelta(hours=1)) as stream:
        async for _ in stream.history():
            print(end="\\n")

asyncio.run(main())
"""


def cpu_times_s(directory: Path, count: int) -> tuple[float, float]:
    """Return the CPU time of the command and of the Python client, for `count` events."""
    directory.mkdir()
    host = LiveHost(directory)
    state = directory / "state"
    state.mkdir(0o700)
    host.write("", f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = {state}")
    _fill_journal(state, count)

    client = [sys.executable, "-c", _CLIENT, str(host.event_port)]
    try:
        host.start()
        return (
            _cpu_s(partial(run, host, "supvisors", "events --since 1h"), count),
            _cpu_s(partial(subprocess.check_output, client, text=True), count),
        )
    finally:
        host.clean()


def _fill_journal(state: Path, count: int) -> None:
    now_ms = time.time_ns() // 1_000_000
    for first in range(1, count + 1, _BATCH):
        journal = Journal(str(state), JournalLimits(2**30, 1), RecordingLog(), lambda _: None)
        for number in range(first, min(first + _BATCH, count + 1)):
            source = "alpha", "0123456789abcdef", number
            body = {"name": f"worker{number % 500}", "group": "shop", "state": 20, "pid": number}
            body |= {"now": now_ms // 1000, "expected": True, "address": "alpha"}
            data = json.dumps(body).encode()
            journal.add(
                source, now_ms, partial(encode_record, source=source, facts=None, data=data)
            )
        journal.close()


def _cpu_s(read: Callable[[], str], count: int) -> float:
    before = os.times()
    lines = read().count("\n")
    after = os.times()
    assert lines >= count, f"only {lines} of {count} events were replayed"
    return sum(after[2:4]) - sum(before[2:4])
