"""Measures the latency from a child's exit to a client."""

from __future__ import annotations

import bisect
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import zmq

from bench.hosts import TimedEvents, listener_events, stock_host, supvisors_host
from bench.table import percentiles_ms, row
from supvisors.client.subscriber import SupvisorsEventInterface, create_logger
from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, wait_for

#: A child that records the time just before it exits.
CHILD = """
import os, sys, time
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
time.sleep(float(sys.argv[2]))
os.write(fd, f"{time.monotonic_ns()}\\n".encode())
os._exit(0)
"""

#: For each case, the run time of the child in seconds.
CASES = {"1/s": 0.95, "5/s": 0.15}


class Callback(SupvisorsEventInterface):
    """Records the time and the argument of each callback."""

    def __init__(self, context: Any, port: int) -> None:
        super().__init__(context, port, create_logger())
        self.events_seen: TimedEvents = []
        self.subscribe_process_event()

    def on_process_event(self, data: dict[str, Any]) -> None:
        self.events_seen.append(
            (time.monotonic_ns(), ProcessState(data["state"]).name, data["name"])
        )


def report(directory: Path, samples: int) -> None:
    """Measure all cases at once, each with Supvisors and with a stock listener.

    The stock listener receives an exit at least a second late, so each sample takes three times as
    long. It therefore collects only a third of the samples, which is enough for a median.
    """
    stock_samples = max(5, samples // 3)
    print(
        f"Latency in ms ({samples} samples, {stock_samples} of the stock listener): "
        "median, 99th percentile, maximum\n"
    )
    row("case", "Supvisors client", "stock event listener", "ratio of medians")
    row("---", "---", "---", "---")
    with ExitStack() as stack:
        context = stack.enter_context(zmq.Context())
        pairs = {case: _start(stack, context, directory, case) for case in CASES}
        for case, (ours, callback, stock) in pairs.items():
            _wait(callback.events_seen.copy, samples)
            _wait(partial(listener_events, stock), stock_samples)
            a = percentiles_ms(_delays(ours, callback.events_seen, samples))
            b = percentiles_ms(_delays(stock, listener_events(stock), stock_samples))
            row(f"exit → EXITED, {case}", a, b, round(a[0] / b[0], 3))
    print()


def _start(
    stack: ExitStack, context: Any, directory: Path, case: str
) -> tuple[LiveHost, Callback, LiveHost]:
    name = case.replace("/", "")
    script = directory / f"child-{name}.py"
    script.write_text(CHILD)
    program = (
        "[program:child]\nautorestart = true\nstdout_logfile = NONE\nstderr_logfile = NONE\n"
        "startsecs = 0\n"
        f"command = {sys.executable} -I -S {script} %(here)s/exits {CASES[case]}\n"
    )
    ours = supvisors_host(directory / f"ours-{name}", program)
    stock = stock_host(directory / f"stock-{name}", program)
    stack.callback(ours.clean)
    stack.callback(stock.clean)
    callback = Callback(context, ours.event_port)
    callback.start()
    stack.callback(callback.stop)
    ours.start()
    stock.start(ready=False)
    return ours, callback, stock


def _wait(events_seen: Callable[[], TimedEvents], samples: int) -> None:
    wait_for(lambda: len(_samples(events_seen(), "EXITED")) > samples, timeout_s=3600)


def _samples(events_seen: TimedEvents, state: str) -> list[int]:
    return [at for at, event_state, name in events_seen if event_state == state and name == "child"]


def _delays(host: LiveHost, events_seen: TimedEvents, samples: int) -> list[int]:
    """Return the latencies in ns of the last `samples` changes.

    A child is restarted only after its exit was published, so each event belongs to the latest
    cause before it. A client that connected late misses the first events.
    """
    causes = list(map(int, (host.directory / "exits").read_text().split()))
    effects = _samples(events_seen, "EXITED")
    newest = [(bisect.bisect_right(causes, at), at) for at in effects]
    return [at - causes[index - 1] for index, at in newest if index][-samples:]
