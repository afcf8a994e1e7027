"""Run the tests, print the progress, and end with one summary.

Two pytest sessions run at the same time. The "timed" session has the tests with real processes and
sockets. They mostly wait, so it has more workers than the machine has cores. The "cpu" session has
the tests that only compute. It runs at the lowest priority, so that it never delays a heartbeat.

The long targets have a third session, "load", whose tests saturate the machine. It follows the
"timed" session, because the hosts of other tests would miss their heartbeats beside it. The last
session, "alone", runs one test at a time.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from tests.support.runner import results
from tests.support.runner.requirements import LONG_TARGETS
from tests.support.runner.suites import SUITES
from tests.support.runner.summary import durations, format_time, summarize
from tests.support.tree import ROOT

CORES = len(os.sched_getaffinity(0))
PYTEST_OPTIONS = {
    "timed": f"--numprocesses {3 * CORES} --dist loadfile --no-loadscope-reorder",
    "cpu": f"--numprocesses {CORES} --dist worksteal --timeout 1800",
}
#: A long target begins with the files that have the most tests, because those take longest.
LONG_PYTEST_OPTIONS = {
    **PYTEST_OPTIONS,
    "timed": f"--numprocesses {2 * CORES + 1} --dist loadfile",
    "load": f"--numprocesses {CORES} --dist loadfile",
    "alone": "--numprocesses 1",
}
LOWEST_PRIORITY = ("nice", "-n", "19")
PROGRESS_INTERVAL_S = 15

_NO_TESTS_COLLECTED = 5
_PROGRESS_DOTS = re.compile(r"^[.sxXFE]+ *(\[ *\d+%\])?\n", re.M)


class Session:
    """One pytest process, with its output in a log file."""

    def __init__(self, group: str, logs: Path, arguments: Sequence[str]) -> None:
        self.group = group
        self.log = logs / f"{group}.log"
        self.results = logs / f"{group}.jsonl"
        self.activity = "waiting"
        self._arguments = arguments
        self.log.write_text("")
        self.results.write_text("")

    def run(self) -> bool:
        """Run the tests and return whether pytest succeeded."""
        self.activity = "collecting"
        command = (
            *(LOWEST_PRIORITY if self.group == "cpu" else ()),
            *(sys.executable, "-m", "pytest", "--quiet", "-rfE", "--config-file=pyproject.toml"),
            *(f"--group={self.group}", f"--results={self.results}"),
            *self._arguments,
        )
        with self.log.open("ab") as log:
            status = subprocess.call(command, cwd=ROOT, stdout=log, stderr=log)
        self.activity = "no tests"
        return status in {0, _NO_TESTS_COLLECTED}


class Progress:
    """Prints how far each session is, and the name of each test soon after it fails."""

    def __init__(self, sessions: Sequence[Session]) -> None:
        self._sessions = sessions
        self._started_s = time.monotonic()
        self._failed: set[str] = set()

    def elapsed(self) -> str:
        return format_time(time.monotonic() - self._started_s)

    def show(self) -> None:
        states = []
        for session in self._sessions:
            selected, finished = results.read(session.results)
            state = f"{len(finished)}/{selected}" if selected else session.activity
            states.append(f"{session.group} tests: {state}")
            for result in finished:
                if result.outcome == "failed" and result.test not in self._failed:
                    self._failed.add(result.test)
                    print(f"FAILED {result.test}")
        print(f"[{self.elapsed():>5}] {', '.join(states)}, {len(self._failed)} failed", flush=True)


def run_sessions(sessions: Sequence[Session], progress: Progress) -> bool:
    """Run the sessions, print the log of each failed one, and return success."""
    # The terminal sends Ctrl-C to pytest too. Wait for its teardown, then print the summary.
    interrupted = threading.Event()
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())

    def run_unless_interrupted(session: Session) -> bool:
        return not interrupted.is_set() and session.run()

    with ThreadPoolExecutor(1) as foreground, ThreadPoolExecutor(1) as background:
        runs = [
            (background if each.group == "cpu" else foreground).submit(run_unless_interrupted, each)
            for each in sessions
        ]
        while wait(runs, timeout=PROGRESS_INTERVAL_S).not_done:
            progress.show()
    for session, run in zip(sessions, runs, strict=True):
        if not run.result():
            print(f"\nOutput of the {session.group} tests ({session.log}):")
            print(_PROGRESS_DOTS.sub("", session.log.read_text(errors="replace")))
    return all(run.result() for run in runs)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.support.runner",
        description="Run the test suite. All other arguments are passed to pytest.",
        allow_abbrev=False,
    )
    parser.add_argument("--suite", choices=SUITES, help="default: both")
    parser.add_argument("--target", choices=LONG_TARGETS, help="run the tests of a long target")
    parser.add_argument("--logs", type=Path, metavar="DIR", help="default: build/test-logs/SUITE")
    options, arguments = parser.parse_known_args()
    if options.suite:
        arguments.append(f"--suite={options.suite}")
    if options.target:
        arguments.append(f"--target={options.target}")
    name = options.target or options.suite or "all"
    logs = (options.logs or ROOT / "build/test-logs" / name).resolve()
    logs.mkdir(parents=True, exist_ok=True)

    print(f"Running the tests. Logs are in {logs}.", flush=True)
    groups = LONG_PYTEST_OPTIONS if options.target else PYTEST_OPTIONS
    sessions = [Session(group, logs, [*own.split(), *arguments]) for group, own in groups.items()]
    progress = Progress(sessions)
    has_passed = run_sessions(sessions, progress)

    records = [results.read(session.results) for session in sessions]
    selected = sum(count for count, _ in records)
    finished = [result for _, own in records for result in own]
    has_passed = has_passed and selected > 0
    summary = (
        f"{summarize(selected, finished)}\n"
        f"{'PASSED' if has_passed else 'FAILED'} in {progress.elapsed()} (minutes:seconds).\n"
    )
    (logs / "durations.txt").write_text(durations(finished))
    (logs / "summary.txt").write_text(summary)
    print(f"\n{summary}", end="")
    if options.suite == "main":
        print("'make test-all' also runs the remaining slow tests.")
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
