"""The pytest plugin that selects and skips tests by their markers, and reports to the runner."""

from __future__ import annotations

import argparse
import gc
import os
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.forked import run_forked, run_pytest, start_fork_server
from tests.support.runner import results
from tests.support.runner.recorded import count_within, divide, recorded_durations_s
from tests.support.runner.requirements import LONG_TARGETS, REQUIREMENTS, is_available, is_ci
from tests.support.runner.scale import LIVE_SCALE
from tests.support.runner.suites import SUITES, has_only_extra_tests, suite_of
from tests.support.timers.environment import variables_for
from tests.support.tree import ROOT

ERROR_LINES_MAX = 5
ERROR_COLUMNS_MAX = 200

#: The outcome of these tests depends on no clock and no other process, so they can run at the
#: lowest priority. All other tests form the group "timed".
CPU_FOLDERS = [
    ROOT / "tests" / name for name in ("architecture", "simulation", "unit/core", "unit/wire")
]
#: In a long target, these tests and those marked `saturates` form the group "load".
LOAD_FOLDERS = [ROOT / "tests" / name for name in ("integration/load", "stress/soak")]


def _shard(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not found or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError(f"{text!r} is not K/N with K from 1 to N, such as 2/3")
    return int(found[1]), int(found[2])


def pytest_addoption(parser: pytest.Parser) -> None:
    options = parser.getgroup("supvisors")
    options.addoption("--suite", choices=SUITES, help="run only this suite")
    options.addoption("--target", choices=LONG_TARGETS, help="run only the tests of this target")
    options.addoption(
        "--group", choices=("cpu", "timed", "load", "alone"), help="run only this group"
    )
    options.addoption(
        "--shard",
        type=_shard,
        default=(1, 1),
        metavar="K/N",
        help="divide the selected files into N parts of similar duration, and run only part K",
    )
    options.addoption(
        "--seconds-per-file",
        type=float,
        metavar="S",
        help="of each file that is recorded as slower, run only the first tests",
    )
    options.addoption("--results", type=Path, help="append the results to this JSON Lines file")
    options.addoption(
        "--in-place",
        action="store_true",
        help="run the tests that are marked `forks` in this process, for example to debug them",
    )
    options.addoption(
        "--rewrite",
        action="store_true",
        help="record the expected results of the stories or the golden cases again",
    )


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "needs(*names): requires tools or privileges from tests/support/runner/requirements.py",
        "long(target): runs only in this make target, not in `make test-all`",
        "also_in(target): runs in this make target too, which makes the test longer",
        "timers(values): shortens timers of the product, except in `make live-long`",
        "forks: calls os.fork(), so it runs in a process of its own that has no other threads",
        "saturates: uses all CPU time that it gets, so a long target runs it after the timed tests",
        "alone: measures what an overloaded machine distorts, so a long target runs it by itself",
    ):
        config.addinivalue_line("markers", marker)

    # A simulation makes millions of short-lived objects, and hardly any reference cycles.
    if config.option.group == "cpu":
        gc.set_threshold(50_000)

    # With xdist, the controller receives the reports of all workers.
    if config.option.results and not hasattr(config, "workerinput"):
        config.pluginmanager.register(ResultWriter(config.option.results))


def _needs(item: pytest.Item) -> list[str]:
    names = sorted({name for marker in item.iter_markers("needs") for name in marker.args})
    if unknown := [name for name in names if name not in REQUIREMENTS]:
        raise pytest.UsageError(
            f"{item.nodeid}: unknown requirement {unknown[0]!r}; "
            "add it to tests/support/runner/requirements.py"
        )
    return names


def _is_below(path: Path, folders: list[Path]) -> bool:
    return any(path.is_relative_to(folder) for folder in folders)


def _group(item: pytest.Item) -> str:
    if _is_below(item.path, CPU_FOLDERS):
        return "cpu"
    if not item.config.option.target:
        return "timed"
    if item.get_closest_marker("alone"):
        return "alone"
    saturates = _is_below(item.path, LOAD_FOLDERS) or item.get_closest_marker("saturates")
    return "load" if saturates else "timed"


def _is_in_target(item: pytest.Item, config: pytest.Config) -> bool:
    targets = {mark.args[0] for name in ("long", "also_in") for mark in item.iter_markers(name)}
    if unknown := targets - LONG_TARGETS.keys():
        raise pytest.UsageError(f"{item.nodeid}: unknown make target {min(unknown)!r}")

    # Once a week, these tests wait for the real timers.
    if item.get_closest_marker("timers"):
        targets.add("live-long")
    return config.option.target in (None, *targets)


def _is_selected(item: pytest.Item, config: pytest.Config) -> bool:
    suite = suite_of(item.path, _needs(item), is_slow=bool(item.get_closest_marker("slow")))
    return (
        config.option.suite in (None, suite)
        and config.option.group in (None, _group(item))
        and _is_in_target(item, config)
    )


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Save the time that importing the modules of another group or suite would take."""
    if collection_path.suffix != ".py":
        return None
    is_other = _is_below(collection_path, CPU_FOLDERS) != (config.option.group == "cpu")
    if config.option.group and is_other:
        return True
    if config.option.suite == "main" and has_only_extra_tests(collection_path):
        return True
    return None


@pytest.hookimpl(trylast=True)  # tests/conftest.py first adds the `slow` markers
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    selected = [item for item in items if _is_selected(item, config)]

    # The tests of a file may share a cluster or depend on their order, so they stay together.
    number, count = config.option.shard
    files = divide((item.path for item in selected), recorded_durations_s(), count)[number - 1]
    selected = [item for item in selected if item.path in files]

    if limit_s := config.option.seconds_per_file:
        selected = _first_of_each_file(selected, limit_s)

    kept = set(selected)
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = selected


def _first_of_each_file(items: list[pytest.Item], limit_s: float) -> list[pytest.Item]:
    """Shorten the slow files. A test may depend on earlier ones, but on no later one."""
    by_file: defaultdict[Path, list[pytest.Item]] = defaultdict(list)
    for item in items:
        if not item.get_closest_marker("long"):
            by_file[item.path].append(item)

    omitted = {
        item
        for file, own in by_file.items()
        for item in own[count_within(file, len(own), limit_s) :]
    }
    return [item for item in items if item not in omitted]


def pytest_collection_finish(session: pytest.Session) -> None:
    # Every xdist worker collects the same tests, and the controller collects none.
    worker = getattr(session.config, "workerinput", {}).get("workerid", "gw0")
    if session.config.option.results and worker == "gw0":
        results.append(session.config.option.results, results.Selection(len(session.items)))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip a test that cannot run here, before any of its fixtures starts. In CI, fail it."""
    for marker in item.iter_markers("long"):
        (target,) = marker.args
        if not os.environ.get(LONG_TARGETS[target]):
            item.user_properties.append(("long", target))
            pytest.skip(f"runs only in 'make {target}'")
    missing = [name for name in _needs(item) if not is_available(name)]
    if not missing:
        return
    item.user_properties.extend(("missing", name) for name in missing)
    message = "; ".join(f"needs {name}: {REQUIREMENTS[name].fix}" for name in missing)
    if is_ci() and any(REQUIREMENTS[name].required_in_ci for name in missing):
        pytest.fail(f"cannot be skipped because CI is set; {message}", pytrace=False)
    pytest.skip(message)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a test that is marked `forks` in a new pytest, which the fork server starts.

    Every xdist worker has a second thread, and earlier tests may have left more. A child of such a
    process deadlocks if one of them held a lock during the fork.
    """
    config = pyfuncitem.config
    if config.option.in_place or not pyfuncitem.get_closest_marker("forks"):
        return None
    timeout_s = float(config.option.timeout or config.getini("timeout"))
    command = ["pytest", "--in-place", "--quiet", f"--timeout={timeout_s}", pyfuncitem.nodeid]
    done = run_forked(run_pytest, command, timeout_s=timeout_s, cwd=ROOT)
    if done.returncode:
        pytest.fail(done.stdout + done.stderr, pytrace=False)
    return True


@pytest.fixture(autouse=True, scope="module")
def _timers_of_module(request: pytest.FixtureRequest) -> Iterator[None]:
    """Apply the `timers` of a file's `pytestmark` before its shared cluster starts."""
    yield from _with_timers(request)


@pytest.fixture(autouse=True)
def _timers_of_test(request: pytest.FixtureRequest) -> Iterator[None]:
    yield from _with_timers(request)


def _with_timers(request: pytest.FixtureRequest) -> Iterator[None]:
    # The markers of the test itself come first, and override those of its file.
    markers = reversed(list(request.node.iter_markers("timers")))
    timers = {name: value for marker in markers for name, value in marker.args[0].items()}
    with pytest.MonkeyPatch.context() as patch:
        if timers and not LIVE_SCALE:
            start_fork_server()  # it would keep these timers for all later tests
            for name, value in variables_for(timers).items():
                patch.setenv(name, value)
        yield


def _error(report: pytest.TestReport | pytest.CollectReport) -> list[str]:
    """Return the places in the test's file where it failed, and both ends of the error."""
    text = report.longreprtext
    places = re.findall(rf"^\S*{re.escape(Path(report.fspath).name)}:\d+(?=:)", text, re.M)
    statement = re.findall(r"^> +(.*)", text, re.M)[:1]
    errors = re.findall(r"^E +(\S.*)", text, re.M) or text.splitlines()

    # An error often quotes the output of a command, which gives its reason last.
    if len(errors) > 2 * ERROR_LINES_MAX:
        errors = [*errors[:ERROR_LINES_MAX], "...", *errors[-ERROR_LINES_MAX:]]
    lines = [" ".join([*places[:2], *statement]), *errors]
    return [line[:ERROR_COLUMNS_MAX] for line in lines if line]


class ResultWriter:
    """Merges the reports of a test's set-up, call and teardown into one record."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._running: dict[str, results.Result] = {}

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            result = results.Result(report.nodeid, "failed", error=_error(report))
            results.append(self._path, result)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        result = self._running.setdefault(report.nodeid, results.Result(report.nodeid))
        result.duration_s += report.duration
        properties = report.user_properties
        result.reasons = [str(value) for key, value in properties if key in {"long", "missing"}]
        if report.failed:
            result.outcome = "failed"
            result.error = result.error or _error(report)
        elif report.skipped and hasattr(report, "wasxfail"):
            result.outcome = "xfailed"
        elif report.skipped:
            result.outcome = "long" if "long" in dict(properties) else "skipped"
        # The report of a crashed worker has a phase of its own, and no teardown follows it.
        if report.when not in {"setup", "call"}:
            results.append(self._path, self._running.pop(report.nodeid))
