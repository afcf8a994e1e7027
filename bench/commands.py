"""Measures whether clients that send requests continuously delay the event subscribers."""

from __future__ import annotations

import bisect
import sys
import time
from contextlib import ExitStack, nullcontext
from pathlib import Path

import zmq

from bench.hosts import TimedEvents, supvisors_host
from bench.latency import CHILD, Callback
from bench.table import percentiles_ms, row
from tests.live.harness import LiveHost, wait_for
from tests.live.pollers import ResponseCount, polling

CONNECTIONS = 16
#: The number of programs that restart about five times a second, and of those that keep running.
CHILDREN = 4
IDLE = 20
CHILD_RUN_S = 0.15


def report(directory: Path, samples: int) -> None:
    """Measure the latency of exit events without and with a continuous request load."""
    print(
        f"Exit → EXITED in ms ({samples} samples each), {CHILDREN + IDLE + 1} processes: "
        "median, 99th percentile, maximum\n"
    )
    row("connections that ask get_all_process_info", "delay", "answers per second")
    row("---", "---", "---")
    with ExitStack() as stack:
        context = stack.enter_context(zmq.Context())
        host = _started_host(stack, directory)
        callback = Callback(context, host.event_port)
        callback.start()
        stack.callback(callback.stop)
        host.start()
        for count in (0, CONNECTIONS, 0, CONNECTIONS):
            delays, per_s = _measure(host, callback, samples, count)
            row(count, percentiles_ms(delays), round(per_s))
    print()


def _started_host(stack: ExitStack, directory: Path) -> LiveHost:
    script = directory / "child-commands.py"
    script.write_text(CHILD)
    quiet = "stdout_logfile = NONE\nstderr_logfile = NONE\nstartsecs = 0\n"
    programs = (
        f"[program:child]\nprocess_name = child_%(process_num)d\nnumprocs = {CHILDREN}\n"
        f"autorestart = true\n{quiet}"
        f"command = {sys.executable} -I -S {script} %(here)s/exits-%(process_num)d {CHILD_RUN_S}\n"
        f"[program:idle]\nprocess_name = idle_%(process_num)d\nnumprocs = {IDLE}\n"
        f"command = sleep 100000\n{quiet}"
    )
    host = supvisors_host(directory / "commands", programs)
    stack.callback(host.clean)
    return host


def _measure(
    host: LiveHost, callback: Callback, samples: int, count: int
) -> tuple[list[int], float]:
    """Return the latencies in ns, and the number of responses per second."""
    with polling(host, count) if count else nullcontext(ResponseCount()) as responses:
        first = len(callback.events_seen)
        begin = time.monotonic()
        wait_for(lambda: len(_exits(callback.events_seen[first:])) > samples, timeout_s=3600)
        received = _exits(callback.events_seen[first:])
        duration_s = time.monotonic() - begin
    causes = {
        f"child_{number}": [
            int(line) for line in (host.directory / f"exits-{number}").read_text().split()
        ]
        for number in range(CHILDREN)
    }
    delays = []
    for at, name in received:
        index = bisect.bisect_right(causes[name], at)
        delays.append(at - causes[name][index - 1])
    return delays[-samples:], responses.count / duration_s


def _exits(events_seen: TimedEvents) -> list[tuple[int, str]]:
    return [
        (at, name)
        for at, state, name in events_seen
        if state == "EXITED" and name.startswith("child")
    ]
