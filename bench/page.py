"""Measures the web UI in Chromium: 10,000 processes on 300 hosts, at 500 changes a second.

`report_logs` measures the log viewer.
"""

from __future__ import annotations

import itertools
import random
import re
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from playwright.sync_api import BrowserContext, CDPSession

from bench.goals import Goal, Scorecard
from bench.table import percentiles_ms, row
from supvisors.domain.model import ProcessState
from tests.live.managed import managed
from tests.ui.browser import Tab, chromium, profile
from tests.ui.large import HOSTS, PROCESSES, change, fill, tick
from tests.ui.shop import OPTIONS, PROGRAMS, RULES, Shop
from tests.web.synthetic import SyntheticAgent, synthetic

RATE_PER_S = 500
TURNS_PER_S = 100
VISIBLE_ROWS = 17

MAIN_THREAD = Goal("main thread, %", 25)
COMPLETE = Goal("complete, ms", 1000)
CLICK = Goal("slowest click, ms", 100)
PAINTED_MEDIAN = Goal("painted, median, ms", 25)
PAINTED_P99 = Goal("painted, 99th percentile, ms", 100)
HEAP_GROWTH = Goal("web UI: growth of the heap, %", 20)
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

#: A task that is posted from an animation frame runs when that frame is painted. The cause of each
#: change is the date of its publication, so the delay is read from the very text that is shown.
PROBE = """
const afterPaint = (then) => requestAnimationFrame(() => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => { port1.close(); then(); };
    port2.postMessage(0);
});
Object.assign(window, { delays: [], clicks: [], completeMs: 0 });
new MutationObserver((_, observer) => {
    if (!document.querySelector("[aria-rowcount='10001'] [aria-rowindex='18']")) return;
    observer.disconnect();
    afterPaint(() => { completeMs = performance.now(); });
}).observe(document, { subtree: true, childList: true });
new MutationObserver((records) => {
    const dates = records.map(({ target }) => +target.data).filter((date) => date > 1e12);
    if (dates.length) afterPaint(() => delays.push(...dates.map((date) => Date.now() - date)));
}).observe(document, { subtree: true, characterData: true });
addEventListener("click", ({ timeStamp }) =>
    afterPaint(() => clicks.push(performance.now() - timeStamp)));
"""


@contextmanager
def _changing(agent: SyntheticAgent, among: int) -> Iterator[None]:
    """Change some of the first processes, none for 0. Every address ticks once a second."""
    is_over = threading.Event()
    began_s = time.monotonic()

    def work() -> None:
        for turn in itertools.count():
            if is_over.wait(began_s + turn / TURNS_PER_S - time.monotonic()):
                return
            numbers = random.sample(range(among), min(among, RATE_PER_S // TURNS_PER_S))
            state = random.choice((ProcessState.RUNNING, ProcessState.STARTING))
            change(agent, numbers, state, str(time.time_ns() // 1_000_000))
            tick(agent, range(turn % TURNS_PER_S, HOSTS, TURNS_PER_S))

    with ThreadPoolExecutor() as pool:
        working = pool.submit(work)
        try:
            yield
        finally:
            is_over.set()
        working.result()


def _session(tab: Tab) -> CDPSession:
    session = tab.page.context.new_cdp_session(tab.page)
    session.send("Performance.enable", {"timeDomain": "threadTicks"})
    return session


def _metrics(session: CDPSession) -> dict[str, float]:
    return {m["name"]: m["value"] for m in session.send("Performance.getMetrics")["metrics"]}


def report(score: Scorecard, seconds: int) -> None:
    """Print a row for each load; the first one is the reference."""
    titles = (
        "view, changes",
        "changes/s",
        "main thread, %",
        "complete, ms",
        "click p50 / max, ms",
        "painted p50 / p99, ms",
    )
    row(*titles)
    row(*["---"] * len(titles))
    loads = {
        "processes, none": 0,
        "processes, anywhere": PROCESSES,
        "processes, all on visible rows": VISIBLE_ROWS,
        "overview, anywhere": PROCESSES,
        "timeline, anywhere": PROCESSES,
    }
    with synthetic() as agent, chromium(is_whole=True) as browser, profile(browser) as context:
        fill(agent)
        change(agent, range(100), ProcessState.RUNNING, "a cause, whose text node then changes")
        context.add_init_script(PROBE)
        for title, among in loads.items():
            with _changing(agent, among):
                cells, measured = _measure(context, agent, title.partition(",")[0], seconds)
            row(title, *cells)
            for goal, value in measured.items():
                score.check(replace(goal, name=f"web UI, {title}: {goal.name}"), value)
            if among == VISIBLE_ROWS and PAINTED_MEDIAN not in measured:
                score.fail(f"web UI, {title}", "no change was painted")


def _measure(
    context: BrowserContext, agent: SyntheticAgent, view: str, seconds: int
) -> tuple[list[str], dict[Goal, float]]:
    """Return the cells of one table row, and the measured value for each goal."""
    tab = Tab(context, f"{agent.caller.url}/#/{view}")
    tab.wait_live()
    tab.wait_answered()
    session = _session(tab)
    tab.page.wait_for_timeout(3000)
    tab.page.evaluate("delays.length = 0")
    first = agent.number
    before = _metrics(session)
    tab.page.wait_for_timeout(1000 * seconds)
    after = _metrics(session)
    busy_s, took_s = (after[name] - before[name] for name in ("TaskDuration", "Timestamp"))
    cells = [f"{(agent.number - first) / took_s:.0f}", f"{100 * busy_s / took_s:.1f}"]
    time_cells, measured = _times(tab) if view == "processes" else ([""] * 3, {})
    tab.page.close()
    return cells + time_cells, {MAIN_THREAD: 100 * busy_s / took_s, **measured}


def _times(tab: Tab) -> tuple[list[str], dict[Goal, float]]:
    delays_ns = [1_000_000 * each for each in tab.page.evaluate("delays")]
    for number in range(20):
        tab.page.mouse.click(400, 270 + 32 * (number % 10))
        tab.page.wait_for_timeout(200)
    assert tab.detail.is_visible()
    clicks_ms = tab.page.evaluate("clicks")
    loads_ms = []
    tab.go("processes")
    for _ in range(5):
        tab.page.reload()
        tab.page.wait_for_timeout(2000)
        loads_ms.append(tab.page.evaluate("completeMs || Infinity"))
    measured = {COMPLETE: statistics.median(loads_ms), CLICK: max(clicks_ms)}
    painted = ""
    if delays_ns:
        median_ms, p99_ms, _ = percentiles_ms(delays_ns)
        measured |= {PAINTED_MEDIAN: median_ms, PAINTED_P99: p99_ms}
        painted = f"{median_ms:.0f} / {p99_ms:.0f} (of {len(delays_ns):,})"
    clicks = f"{statistics.median(clicks_ms):.0f} / {max(clicks_ms):.0f}"
    return [f"{measured[COMPLETE]:.0f}", clicks, painted], measured


def report_heap(score: Scorecard, minutes: int) -> None:
    """Print the heap size of one tab that cycles through the views without reloading."""
    row("minute", "changes", "heap, MiB", "nodes", "listeners")
    row(*["---"] * 5)
    heaps_mib = []
    with synthetic() as agent, chromium(is_whole=True) as browser, profile(browser) as context:
        fill(agent)
        tab = Tab(context, agent.caller, "processes")
        session = _session(tab)
        with _changing(agent, PROCESSES):
            for sixth in range(1, 7):
                for view in ("timeline", "hosts", "overview", "processes"):
                    tab.go(view)
                    tab.page.wait_for_timeout(minutes * 60_000 / 24)
                tab.wait_live()
                session.send("HeapProfiler.collectGarbage")
                now = _metrics(session)
                heaps_mib.append(now["JSHeapUsedSize"] / 2**20)
                row(
                    sixth * minutes // 6,
                    f"{agent.number:,}",
                    f"{heaps_mib[-1]:.1f}",
                    now["Nodes"],
                    now["JSEventListeners"],
                )
    score.check(HEAP_GROWTH, 100 * (heaps_mib[-1] / heaps_mib[0] - 1))


def report_logs(score: Scorecard, seconds: int) -> None:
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
                cells, measured, heap_mib = _measure_logs(tab, seconds)
                row(search or "none", *cells, f"{heap_mib:.1f}")
                heaps_mib.append(heap_mib)
                for goal, value in measured.items():
                    name = f"log viewer, search '{search}': {goal.name}"
                    score.check(replace(goal, name=name), value)
    growth = replace(HEAP_GROWTH, name="log viewer: growth of the heap, %")
    score.check(growth, 100 * (heaps_mib[-1] / heaps_mib[0] - 1))


def _newest_line(tab: Tab) -> tuple[int, int, int]:
    """Return the newest line's number and age in ms, and the count of all received lines."""
    text, now_ms = tab.main.evaluate("(main) => [main.textContent, Date.now()]")
    number, date_ms = map(int, re.findall(r"line (\d+) at (\d+)", text)[-1])
    counts = re.findall(r"(\d+) lines · (\d+) dropped", text.replace(",", ""))[0]
    return number, now_ms - date_ms, sum(map(int, counts))


def _measure_logs(tab: Tab, seconds: int) -> tuple[list[str], dict[Goal, float], float]:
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
