"""Measures the delay and the heap of the web UI's log viewer, at 5,000 lines per second."""

from __future__ import annotations

import re
import statistics
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from playwright.sync_api import CDPSession

from bench.goals import Goal, Scorecard
from bench.table import row
from tests.support.live.managed import managed
from tests.support.ui.browser import Tab, chromium, profile
from tests.support.ui.shop import OPTIONS, PROGRAMS, RULES, Shop

MAIN_THREAD = Goal("main thread, %", 25)
HEAP_GROWTH = Goal("log viewer: growth of the heap, %", 20)
LOG_DELAY = Goal("age of the newest line, ms", 1000)
LOG_MISSING = Goal("missing lines", 0)

LINES_PER_S = 5000
#: Writes lines of about 130 bytes with a number and a timestamp; every second one is JSON.
LOG_WRITER = f"""
import itertools, json, time
began_s = time.monotonic()
for number in itertools.count(1):
    text = f"line {{number}} at {{time.time_ns() // 1_000_000}} GET /basket/items?page=7 answered"
    if number % 2:
        print(f"\\x1b[2m2026-01-01 12:00:00\\x1b[0m \\x1b[32mINFO\\x1b[0m {{text}} 200")
    else:
        print(json.dumps(dict(level="info", msg=text, status=200, took_ms=1.5)))
    if number % 50 == 0:
        print(end="", flush=True)
        time.sleep(max(0, began_s + number / {LINES_PER_S} - time.monotonic()))
"""


def _session(tab: Tab) -> CDPSession:
    session = tab.page.context.new_cdp_session(tab.page)
    session.send("Performance.enable", {"timeDomain": "threadTicks"})
    return session


def _metrics(session: CDPSession) -> dict[str, float]:
    return {m["name"]: m["value"] for m in session.send("Performance.getMetrics")["metrics"]}


def report(score: Scorecard, seconds: int) -> None:
    """Print how the log viewer keeps up with a program on another host of a real cluster."""
    row("search", "lines/s", "missing", "age p50 / max, ms", "main thread, %", "heap, MiB")
    row(*["---"] * 6)
    with tempfile.TemporaryDirectory() as directory:
        (script := Path(directory, "writer.py")).write_text(LOG_WRITER)
        writer = f"\n[program:writer]\ncommand = {sys.executable} {script}\nautostart = false"
        with (
            managed(Path(directory), RULES, OPTIONS, PROGRAMS + writer) as cluster,
            chromium(is_whole=True) as browser,
            profile(browser) as context,
        ):
            shop = Shop(cluster)
            tab = Tab(context, shop.admin, "logs?of=writer:writer&on=beta&channel=stdout")
            tab.wait_answered()
            shop.supervisords["beta"].rpc().supervisor.startProcess("writer")
            tab.page.wait_for_timeout(12_000)  # until the viewer's buffer is full
            tab.button("Regular expression").click()
            heaps_mib = []
            for search in ("", r"page=\d+"):
                tab.main.get_by_label("Search the output").fill(search)
                tab.page.wait_for_timeout(3000)
                cells, measured, heap_mib = _measure(tab, seconds)
                row(search or "none", *cells, f"{heap_mib:.1f}")
                heaps_mib.append(heap_mib)
                for goal, value in measured.items():
                    name = f"log viewer, search '{search}': {goal.name}"
                    score.check(replace(goal, name=name), value)
    score.check(HEAP_GROWTH, 100 * (heaps_mib[-1] / heaps_mib[0] - 1))


def _newest_line(tab: Tab) -> tuple[int, int, int]:
    """Return the newest line's number and age in ms, and the count of all received lines."""
    text, now_ms = tab.main.evaluate("(main) => [main.textContent, Date.now()]")
    number, date_ms = map(int, re.findall(r"line (\d+) at (\d+)", text)[-1])
    counts = re.findall(r"(\d+) lines · (\d+) dropped", text.replace(",", ""))[0]
    return number, now_ms - date_ms, sum(map(int, counts))


def _measure(tab: Tab, seconds: int) -> tuple[list[str], dict[Goal, float], float]:
    """Return the cells of one table row, the value for each goal, and the heap size in MiB."""
    session = _session(tab)
    before = _metrics(session)
    samples = [_newest_line(tab)]
    for _ in range(seconds):
        tab.page.wait_for_timeout(1000)
        samples.append(_newest_line(tab))
    after = _metrics(session)
    session.send("HeapProfiler.collectGarbage")
    busy_s, took_s = (after[name] - before[name] for name in ("TaskDuration", "Timestamp"))
    ages_ms = [age_ms for _, age_ms, _ in samples]
    missing = max(0, *(number - received for number, _, received in samples))
    cells = [
        f"{(samples[-1][2] - samples[0][2]) / took_s:.0f}",
        str(missing),
        f"{statistics.median(ages_ms):.0f} / {max(ages_ms)}",
        f"{100 * busy_s / took_s:.1f}",
    ]
    measured = {LOG_MISSING: missing, LOG_DELAY: max(ages_ms), MAIN_THREAD: 100 * busy_s / took_s}
    return cells, measured, _metrics(session)["JSHeapUsedSize"] / 2**20
