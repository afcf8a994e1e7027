"""Three hundred processes started and stopped at once: time to the last event, CPU, memory."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from pathlib import Path

from bench.hosts import (
    TimedEvents,
    cpu_s,
    listener_events,
    pss_mib,
    rpc,
    stock_host,
    supvisors_host,
)
from bench.table import row
from supvisors.domain.model import ProcessState
from tests.live.harness import LiveHost, ReceivedEvents, listen, wait_for

PROCESSES = 300
PROGRAM = f"""
[program:burst]
command = sleep 100000
process_name = p%(process_num)d
numprocs = {PROCESSES}
autostart = false
startsecs = 0
stdout_logfile = NONE
stderr_logfile = NONE
"""


def report(directory: Path, rounds: int) -> None:
    """Measure Supvisors and a stock supervisord alternately, `rounds` times each."""
    ours = supvisors_host(directory / "ours-burst", PROGRAM)
    stock = stock_host(directory / "stock-burst", PROGRAM)
    try:
        with listen(ours.event_port) as received:
            ours.start()
            stock.start(ready=False)
            wait_for(lambda: rpc(stock).getProcessInfo("stock")["statename"] == "RUNNING")
            figures: dict[str, list[tuple[float, ...]]] = {"ours": [], "stock": []}
            for _ in range(rounds):
                figures["ours"].append(_round(ours, lambda: _of(received), "supvisors"))
                figures["stock"].append(_round(stock, lambda: listener_events(stock), "stock"))
    finally:
        ours.clean()
        stock.clean()
    a, b = (
        [statistics.median(column) for column in zip(*figures[which], strict=True)]
        for which in ("ours", "stock")
    )
    print(f"{PROCESSES} processes started and stopped at once, medians of {rounds}\n")
    row("", "Supvisors", "stock with a listener", "ratio")
    row("---", "---", "---", "---")
    labels = (
        "start to last RUNNING received, s",
        "stop to last STOPPED received, s",
        "CPU of supervisord, s",
        "CPU of agent or listener, s",
        "PSS of supervisord, MiB",
        "PSS of agent or listener, MiB",
    )
    for label, mine, theirs in zip(labels, a, b, strict=True):
        row(label, round(mine, 3), round(theirs, 3), round(mine / theirs, 2) if theirs else "")
    print()


def _of(received: ReceivedEvents) -> TimedEvents:
    return [
        (int(at * 1e9), ProcessState(body["state"]).name, body["name"])
        for at, (header, body) in zip(list(received.times), list(received.messages), strict=False)
        if header == "event"
    ]


def _round(
    host: LiveHost, events_seen: Callable[[], TimedEvents], program: str
) -> tuple[float, ...]:
    helper_pid = rpc(host).getProcessInfo(program)["pid"]
    cpu = cpu_s(host.pid), cpu_s(helper_pid)
    start_s = _phase(events_seen, "RUNNING", lambda: rpc(host).startProcessGroup("burst"))
    stop_s = _phase(events_seen, "STOPPED", lambda: rpc(host).stopProcessGroup("burst"))
    return (
        start_s,
        stop_s,
        cpu_s(host.pid) - cpu[0],
        cpu_s(helper_pid) - cpu[1],
        pss_mib(host.pid),
        pss_mib(helper_pid),
    )


def _phase(events_seen: Callable[[], TimedEvents], state: str, call: Callable[[], object]) -> float:
    def arrival_times() -> list[int]:
        return [at for at, s, name in events_seen() if s == state and name.startswith("p")]

    before = len(arrival_times())
    began = time.monotonic_ns()
    call()
    wait_for(lambda: len(arrival_times()) >= before + PROCESSES, timeout_s=120)
    return (arrival_times()[-1] - began) / 1e9
