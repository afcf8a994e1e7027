"""One real agent in a mesh of 300 with keys: its start, its idle cost, and a bad half minute.

    make bench ARGS=mesh            three minutes

The peers are those of `tests/support/live/mesh.py`.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_s, pss_mib, wait_until
from bench.table import row
from tests.support.live.harness import LiveHost, descriptors, wait_for
from tests.support.live.mesh import peers_of, running, write_mesh

SIZE = 300
FILES = 4096
#: Supervisord replaces an agent that is silent for 15 s, so it is frozen too.
FROZEN_S = 20
SNAPSHOT_LOADED = "process list loaded"

LAUNCH = Goal("mesh: launch to OPERATION, s", 10)
IDLE_CPU = Goal("mesh: idle, % of a core", 6)
DESCRIPTORS = Goal("mesh: descriptors per peer", 6)
STARVED_LAUNCH = Goal("mesh: all RUNNING after a launch with nice 19, s", 60)
STARVED_SNAPSHOTS = Goal("mesh: process snapshots loaded in a launch with nice 19", 900)


def report(score: Scorecard, directory: Path, seconds: int) -> None:
    """Start the host quietly, and once more with the lowest priority beside two busy loops."""
    print(f"One agent among {SIZE} addresses with keys, at a hard limit of {FILES} files\n")
    row("", "value")
    row("---", "---")
    (directory / "mesh").mkdir()
    host = LiveHost(directory / "mesh")
    write_mesh(host, SIZE, FILES)
    host.conf.write_text(host.conf.read_text().replace("loglevel = debug", "loglevel = warn"))
    with ExitStack() as stack:
        stack.callback(host.clean)
        stack.enter_context(peers_of(host))
        launch_s = _launch(host)
        row("launch to OPERATION with all RUNNING, s", launch_s)
        score.check(LAUNCH, launch_s)
        wait_until(seconds / 2)
        pid = host.agent_pid()
        before_s = cpu_s(pid)
        wait_until(seconds)
        idle_percent = round((cpu_s(pid) - before_s) / seconds * 100, 1)
        row("idle, % of a core", idle_percent)
        score.check(IDLE_CPU, idle_percent)
        row("PSS, MiB", round(pss_mib(pid)))
        open_files = len(descriptors(pid))
        row("descriptors", open_files)
        # Rounding down leaves out the few dozen descriptors that an agent needs without any peer.
        score.check(DESCRIPTORS, open_files // (SIZE - 1))
        _bad_times(score, host)
    print()


def _bad_times(score: Scorecard, host: LiveHost) -> None:
    with busy_loops():
        pids = [host.pid, host.agent_pid()]
        for number in (signal.SIGSTOP, signal.SIGCONT):
            for pid in pids:
                os.kill(pid, number)
            wait_until(FROZEN_S if number == signal.SIGSTOP else 10)
        _wait_all(host)
        _print_false_losses(f"frozen for {FROZEN_S} s beside two busy loops", host)
        host.stop()
        row("launch beside two busy loops, s", _launch(host))
        _print_false_losses("that launch", host)
        host.stop()
        host.prefix = ("nice", "-n", "19", *host.prefix)
        host.launch()
        wait_until(30)
    began_s = time.monotonic()
    _wait_all(host)
    launch_s = _since(began_s)
    row("launch with nice 19 beside them: all RUNNING after their end, s", launch_s)
    score.check(STARVED_LAUNCH, launch_s)
    _print_false_losses("that launch", host)
    snapshots = host.agent_log().count(SNAPSHOT_LOADED)
    # Without this, rewording the log message would make the goal impossible to miss.
    assert snapshots >= SIZE - 1, f"the log has too few {SNAPSHOT_LOADED!r} lines"
    score.check(STARVED_SNAPSHOTS, snapshots)


def _print_false_losses(when: str, host: LiveHost) -> None:
    log = host.agent_log()
    counts = [log.count(fragment) for fragment in ("to=SILENT", "host lost", SNAPSHOT_LOADED)]
    row(f"{when}: SILENT, lost, lists taken", ", ".join(map(str, counts)))


def _launch(host: LiveHost) -> float:
    began_s = time.monotonic()
    host.start(ready=False)
    _wait_all(host)
    return _since(began_s)


def _wait_all(host: LiveHost) -> None:
    wait_for(host.responds)
    host.wait_ready()
    wait_for(lambda: running(host) == SIZE, host.agent_log, every_s=0.2)


def _since(began_s: float) -> float:
    return round(time.monotonic() - began_s, 1)


@contextmanager
def busy_loops(*, own_sessions: bool = False) -> Iterator[None]:
    """Keep two processors busy."""
    command = [sys.executable, "-c", "while True: pass"]
    with ExitStack() as stack:
        for _ in range(2):
            loop = stack.enter_context(subprocess.Popen(command, start_new_session=own_sessions))
            stack.callback(loop.kill)
        yield
