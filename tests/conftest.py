"""Settings for all tests: which tests are slow, and how Hypothesis searches.

By default Hypothesis draws the same examples in every run, so that no test fails by chance.
`pytest --hypothesis-profile=search` draws new examples, and many more of them.
The other markers are defined in tests/support/runner/plugin.py.
"""

from __future__ import annotations

import gc
import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import hypothesis
import pytest

from tests.support.runner.recorded import DEFAULT_S, recorded_durations_s
from tests.support.runner.suites import INTEGRATION

_OWN_BASETEMP = pytest.StashKey[str]()

# A shell lets what it runs in the background ignore Ctrl-C, and every program that a test starts
# would inherit that: then none of them could be ended by it.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

# `supvisors check` examines the first supervisord on the PATH, which must be the one under test.
if shutil.which("supervisord"):
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"

hypothesis.settings.register_profile(
    "same", deadline=None, derandomize=True, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.register_profile("search", deadline=None, max_examples=5000)
hypothesis.settings.load_profile("same")


@pytest.fixture(autouse=True)
def _signals_restored() -> Iterator[None]:
    """Restore the signal handlers after a test.

    A command that ran in this process leaves signals ignored, and children would inherit that.
    """
    before = {n: signal.getsignal(n) for n in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Give the tests a short temporary directory, which is kept only after a failure.

    The default contains the user's name, and the path of supervisord's Unix socket below it may
    have at most 107 characters.
    """
    if config.option.basetemp is None:
        config.option.basetemp = tempfile.mkdtemp(prefix="sv-")
        config.stash[_OWN_BASETEMP] = config.option.basetemp


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    if _OWN_BASETEMP in session.config.stash and not session.testsfailed:
        shutil.rmtree(session.config.stash[_OWN_BASETEMP], ignore_errors=True)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the integration tests as slow, and run the longest files first.

    Files are handed to workers one by one, so a long file at the end would run alone. Files without
    a recorded time come first among the rest if they have slow tests.
    """
    for item in items:
        if item.path.is_relative_to(INTEGRATION):
            item.add_marker(pytest.mark.slow)
    long = {item.path for item in items if item.get_closest_marker("slow")}
    durations_s = recorded_durations_s()
    items.sort(key=lambda item: (item.path not in long, -durations_s.get(item.path, DEFAULT_S)))
    gc.freeze()  # else every collection walks through thousands of tests
