"""Run parts of the test suite, print the progress, and end with one summary.

Two pytest sessions run at the same time. The "timed" session has the tests with real processes and
sockets. They mostly wait, so it has more workers than the machine has cores. The "cpu" session has
the tests that only compute. It runs at the lowest priority, so that it never delays a heartbeat.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from tests.runner import results
from tests.runner.requirements import PARTS, ROOT, is_available
from tests.runner.summary import format_time, summarize

CORES = len(os.sched_getaffinity(0))
PYTEST_OPTIONS = {
    "timed": f"--numprocesses {2 * CORES + 1} --dist loadfile --no-loadscope-reorder",
    "cpu": f"--numprocesses {CORES} --dist worksteal --timeout 1800",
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
        self.activity = "collecting"
        self.is_interrupted = False
        self._arguments = arguments
        self.log.write_text("")
        self.results.write_text("")

    def run(self, *, builds_cpp: bool) -> bool:
        """Run the tests and return whether pytest succeeded.

        Args:
            builds_cpp: first build the C++ client, so that its tests need not wait for that.
        """
        if builds_cpp:
            self.activity = "building the C++ client"
            self._python("-m", "tests.clients.builds")  # the C++ tests report a failed build
            self.activity = "collecting"
        if self.is_interrupted:
            return False
        status = self._python(
            *("-m", "pytest", "--quiet", "-rfE", "--config-file=pyproject.toml"),
            *(f"--group={self.group}", f"--results={self.results}"),
            *PYTEST_OPTIONS[self.group].split(),
            *self._arguments,
        )
        self.activity = "no tests"
        return status in {0, _NO_TESTS_COLLECTED}

    def _python(self, *arguments: str) -> int:
        prefix = LOWEST_PRIORITY if self.group == "cpu" else ()
        with self.log.open("ab") as log:
            command = [*prefix, sys.executable, *arguments]
            return subprocess.call(command, cwd=ROOT, stdout=log, stderr=log)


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
            state = f"{len(finished)}/{len(selected)}" if selected else session.activity
            states.append(f"{session.group} tests: {state}")
            for result in finished:
                if result.outcome == "failed" and result.test not in self._failed:
                    self._failed.add(result.test)
                    print(f"FAILED {result.test}")
        print(f"[{self.elapsed():>5}] {', '.join(states)}, {len(self._failed)} failed", flush=True)


def run_sessions(sessions: Sequence[Session], progress: Progress, *, builds_cpp: bool) -> bool:
    """Run the sessions in parallel, print the log of each failed one, and return success."""

    def on_interrupt(*_: object) -> None:
        # The terminal sends Ctrl-C to pytest too. Wait for its teardown, then print the summary.
        for session in sessions:
            session.is_interrupted = True

    signal.signal(signal.SIGINT, on_interrupt)
    with ThreadPoolExecutor() as pool:
        runs = [
            pool.submit(session.run, builds_cpp=builds_cpp and session.group == "cpu")
            for session in sessions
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
        prog="python -m tests.runner",
        description="Run the test suite. All other arguments are passed to pytest.",
        allow_abbrev=False,
    )
    parser.add_argument("--part", action="append", choices=PARTS, help="default: all parts")
    parser.add_argument("--logs", type=Path, default=ROOT / "build" / "test-logs", metavar="DIR")
    options, arguments = parser.parse_known_args()
    parts = options.part or PARTS
    logs = options.logs.resolve()
    logs.mkdir(parents=True, exist_ok=True)

    print(f"Running the tests of: {', '.join(parts)}. Logs are in {logs}.", flush=True)
    builds_cpp = "cpp" in parts and not arguments and is_available("cpp")
    arguments += [f"--part={part}" for part in parts]
    sessions = [Session(group, logs, arguments) for group in PYTEST_OPTIONS]
    progress = Progress(sessions)
    has_passed = run_sessions(sessions, progress, builds_cpp=builds_cpp)

    selected: dict[str, str] = {}
    finished: list[results.Result] = []
    for session in sessions:
        own_selected, own_finished = results.read(session.results)
        selected |= own_selected
        finished += own_finished
    print(f"\n{summarize(parts, selected, finished)}\n")
    if has_passed and not selected:
        print("FAILED: the arguments select no test.")
        return 1
    print(f"{'PASSED' if has_passed else 'FAILED'} in {progress.elapsed()} (minutes:seconds).")
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
