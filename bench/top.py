"""`supvisors top` with 10,000 processes, beside a client that shows nothing."""

from __future__ import annotations

import sys
import time

from bench.hosts import cpu_ns, pss_mib
from bench.table import percentiles_ms, row
from tests.cli.top.harness import Terminal, terminal
from tests.cli.top.large_cluster import flood, large_cluster
from tests.web.harness import running

REFERENCE = """
import asyncio, sys
from supvisors.client import connect

async def main():
    async with connect(port=int(sys.argv[1])) as stream:
        async for _ in stream:
            pass

asyncio.run(main())
"""
VIEWS = {
    "Overview": ("go",),
    "Timeline": ("gt",),
    "Processes, all changes on the screen": ("gp", "End"),
}
KEYS = 100


def report(seconds: int) -> None:
    """Print the cost of each view, and the time of a key."""
    with large_cluster() as agent, terminal() as top:
        argv = [sys.executable, "-c", REFERENCE, str(agent.event_port)]
        began_s = time.monotonic()
        top.run_top("--port", agent.event_port)
        top.wait(" live ")
        print(f"From the command to a live screen: {time.monotonic() - began_s:.1f} s\n")

        def measure(name: str) -> None:
            time.sleep(2)
            pids = [*top.jobs(), reference]
            number = agent.number
            before_ns = {pid: cpu_ns(pid) for pid in pids}
            time.sleep(seconds)
            shares = [f"{(cpu_ns(pid) - before_ns[pid]) / seconds / 1e7:.1f}" for pid in pids]
            sizes = [f"{pss_mib(pid):.1f}" for pid in pids]
            row(name, round((agent.number - number) / seconds), *shares, *sizes)

        row("screen", "changes/s", "% of a core", "reference", "PSS, MiB", "reference")
        row(*["---"] * 6)
        with running(argv, agent.directory / "reference.log") as reference:
            measure("80 x 24, Overview")
            with flood(agent):
                for width, height in ((80, 24), (200, 60)):
                    top.resize(width, height)
                    for name, keys in VIEWS.items():
                        top.press(*keys)
                        measure(f"{width} x {height}, {name}")
                p50, p99, _ = percentiles_ms([_key_ns(top, 9_999 - n) for n in range(KEYS)])
        print(f"\nFrom a key to the screen: p50 {p50} ms, p99 {p99} ms")


def _key_ns(top: Terminal, number: int) -> int:
    time.sleep(0.1)
    began_ns = time.monotonic_ns()
    top.press("k")
    while f"row {number:,} " not in top.screen():
        pass
    return time.monotonic_ns() - began_ns
