"""Runs the real runner on sample tests, with a PATH that has no tools."""

from __future__ import annotations

import itertools
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.support.runner.recorded import divide
from tests.support.runner.requirements import LONG_TARGETS, REQUIREMENTS
from tests.support.runner.suites import INTEGRATION, SMOKE, SUITES
from tests.support.timers.environment import variables_for
from tests.support.tree import ROOT

SAMPLE = """
import os
import pytest

def test_plain():
    print("noise from a passing test")

@pytest.mark.xfail
def test_known_fault():
    assert False

@pytest.fixture
def memcheck():
    raise RuntimeError("the fixture of a skipped test was started")

@pytest.mark.needs("valgrind")
def test_memcheck(proxy):
    pass

@pytest.mark.long("live-long")
@pytest.mark.needs("java")
def test_endurance():
    pass
"""


@dataclass
class Run:
    status: int
    output: str
    summary: str


def run(folder: Path, source: str, *arguments: str, workers: int = 0, **variables: str) -> Run:
    sample = folder / "test_sample.py"
    sample.write_text(source)
    (folder / "nice").symlink_to(str(shutil.which("nice")))
    unset = {"CI", *LONG_TARGETS.values()}
    environment = {name: value for name, value in os.environ.items() if name not in unset}
    command = [sys.executable, "-m", "tests.support.runner", f"--logs={folder}", str(sample)]
    command += [f"--numprocesses={workers}", f"--rootdir={folder}", f"--confcutdir={folder}"]
    done = subprocess.run(
        [*command, *arguments],
        cwd=ROOT,
        env=environment | {"PATH": str(folder)} | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    return Run(done.returncode, done.stdout + done.stderr, (folder / "summary.txt").read_text())


@pytest.mark.slow
def test_summary_lists_missing_tools_apart_from_long_tests(tmp_path: Path) -> None:
    done = run(tmp_path, SAMPLE)
    assert done.status == 0, done.output
    assert "\n1 passed, 1 skipped, 1 xfailed\n" in done.summary
    assert f"valgrind (1 test): {REQUIREMENTS['valgrind'].fix}" in done.output
    assert "1 test: make live-long" in done.output
    assert REQUIREMENTS["java"].fix not in done.output
    assert "noise" not in done.output
    assert re.search(r"\d test_sample.py::test_plain", (tmp_path / "durations.txt").read_text())


@pytest.mark.slow
def test_missing_tool_fails_in_ci_but_long_test_does_not(tmp_path: Path) -> None:
    done = run(tmp_path, SAMPLE, CI="true")
    assert done.status == 1, done.output
    assert "\n1 failed, 1 passed, 1 xfailed\n" in done.summary
    assert f"valgrind (1 test): {REQUIREMENTS['valgrind'].fix}" in done.output


@pytest.mark.slow
def test_main_suite_does_not_need_the_tools_of_the_extra_suite_in_ci(tmp_path: Path) -> None:
    done = run(tmp_path, SAMPLE, "--suite=main", CI="true")
    assert done.status == 0, done.output
    assert "\n1 passed, 1 xfailed\n" in done.summary
    assert "valgrind" not in done.output


@pytest.mark.slow
def test_failures_and_worker_crashes_are_reported_in_full(tmp_path: Path) -> None:
    source = (
        "import os\n"
        "def test_sum():\n    print('a clue')\n    assert 1 + 1 == 3\n"
        "def test_crash():\n    os._exit(1)\n"
    )
    done = run(tmp_path, source, "--dist=load", workers=1)
    assert done.status == 1
    assert done.output.endswith(done.summary)
    assert "\n2 failed\n" in done.summary
    assert "test_sample.py:4 assert 1 + 1 == 3\n    assert (1 + 1) == 3" in done.summary
    assert "crashed" in done.summary
    assert "a clue" in done.output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("import no_such_module", "    ModuleNotFoundError: No module named 'no_such_module'"),
        (SAMPLE.replace("valgrind", "valgrint"), "unknown requirement 'valgrint'"),
        ("", "no test"),
    ],
    ids=["import error", "unknown requirement", "empty"],
)
def test_run_fails_when_no_test_could_start(tmp_path: Path, source: str, expected: str) -> None:
    done = run(tmp_path, source)
    assert done.status == 1
    assert expected in done.output


@pytest.mark.slow
def test_long_target_has_its_scale_and_runs_saturating_tests_last(tmp_path: Path) -> None:
    source = (
        "import pathlib, pytest\n"
        "from tests.support.runner.scale import SOAK_SCALE\n"
        "pytestmark = pytest.mark.long('soak')\n"
        "DONE = pathlib.Path(__file__).with_name('done')\n"
        "@pytest.mark.saturates\n"
        "def test_flood():\n    assert DONE.read_text() == '3'\n"
        "def test_timed():\n    DONE.write_text(str(SOAK_SCALE))\n"
    )
    done = run(tmp_path, source, "--target=soak", SUPVISORS_SOAK="3")
    assert done.status == 0, done.output
    assert done.summary.startswith("2 passed\n")


@pytest.mark.slow
def test_long_target_runs_a_test_marked_alone_after_the_saturating_tests(tmp_path: Path) -> None:
    source = (
        "import pathlib, pytest\n"
        "pytestmark = [pytest.mark.long('soak'), pytest.mark.saturates]\n"
        "DONE = pathlib.Path(__file__).with_name('done')\n"
        "@pytest.mark.alone\n"
        "def test_memory():\n    assert DONE.exists()\n"
        "def test_flood():\n    DONE.touch()\n"
    )
    done = run(tmp_path, source, "--target=soak", SUPVISORS_SOAK="1")
    assert done.status == 0, done.output
    assert done.summary.startswith("2 passed\n")


TIMERS = """
import subprocess, sys
import pytest

pytestmark = pytest.mark.timers({"core.cluster.lease.TTL_S": 6})

def hold_s():
    script = "from supvisors.core.cluster.lease import HOLD_S; print(round(HOLD_S))"
    return int(subprocess.check_output([sys.executable, "-c", script]))

@pytest.fixture(scope="module")
def shared_s():
    return hold_s()

@pytest.mark.timers({"core.cluster.lease.TTL_S": 3})
def test_own(shared_s):
    assert (hold_s(), shared_s) == EXPECTED[:2]

def test_of_file():
    assert hold_s() == EXPECTED[2]
"""


@pytest.mark.slow
def test_timers_and_derived_constants_are_shorter_in_new_processes(tmp_path: Path) -> None:
    done = run(tmp_path, f"{TIMERS}EXPECTED = 2, 4, 4")
    assert done.summary.startswith("2 passed\n"), done.output


@pytest.mark.slow
def test_live_long_runs_the_tests_with_timers_with_the_real_values(tmp_path: Path) -> None:
    source = f"{TIMERS}EXPECTED = 7, 7, 7"
    done = run(tmp_path, source, "--target=live-long", SUPVISORS_LIVE_LONG="1")
    assert done.summary.startswith("2 passed\n"), done.output


@pytest.mark.slow
def test_timers_do_not_reach_later_tests_through_the_fork_server(tmp_path: Path) -> None:
    source = (
        "import pytest\n"
        "from tests.support.cli.harness import run\n"
        "@pytest.mark.timers({'api.table.HEALTHY_TIME_S': 77})\n"
        "def test_first():\n    run('version')\n"
        "def test_later():\n    assert '77' not in run('restart', '--help').stdout\n"
    )
    done = run(tmp_path, source)
    assert done.summary.startswith("2 passed\n"), done.output


def test_a_timer_that_does_not_exist_is_an_error() -> None:
    with pytest.raises(LookupError, match=r"lease\.TLL_S"):
        variables_for({"core.cluster.lease.TLL_S": 1})


def test_shards_take_about_the_same_time_in_any_order_of_the_files() -> None:
    a, b, c, d, new = map(Path, ("a", "b", "c", "d", "new"))
    durations_s = {a: 20.0, b: 30.0, c: 100.0, d: 50.0}
    for files in itertools.permutations([a, b, c, d, new]):
        assert divide(files, durations_s, 2) == [{c, new}, {a, b, d}]


@pytest.mark.slow
def test_each_test_is_in_one_shard() -> None:
    folder = "tests/unit/storage"
    first, second = (collect(folder, f"--shard={number}/2") for number in (1, 2))
    assert first
    assert second
    assert sorted(first + second) == sorted(collect(folder))


@pytest.mark.slow
def test_limit_per_file_leaves_out_the_last_tests_of_slow_files_only() -> None:
    slow = "tests/integration/failover/test_releases.py"
    others = ("tests/integration/docs/test_shop_guides.py", "tests/unit/text")
    whole = collect(slow, *others)
    of_slow = [test for test in whole if test.startswith(slow)]
    omitted = set(whole).difference(collect(slow, *others, "--seconds-per-file=10"))
    assert omitted == set(of_slow[2:])


def test_workflow_runs_every_shard() -> None:
    jobs = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_text())["jobs"]
    for name in "test-extra", "supervisor-4-2":
        shards = jobs[name]["strategy"]["matrix"]["shard"]
        assert shards == [f"{number}/{len(shards)}" for number in range(1, len(shards) + 1)]
        assert "SHARD=${{ matrix.shard }}" in jobs[name]["steps"][-1]["run"]


def collect(*arguments: str) -> list[str]:
    command = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", *arguments]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    return [line for line in lines if line.startswith("tests/")]


@pytest.mark.slow
def test_each_test_is_in_one_suite_and_the_main_suite_covers_each_component() -> None:
    main, extra = (
        collect(f"--suite={suite}", "--group=cpu") + collect(f"--suite={suite}", "--group=timed")
        for suite in SUITES
    )
    assert sorted(main + extra) == sorted(collect())
    files = {ROOT / test.partition("::")[0] for test in main}
    smoke_tests = set(SMOKE.rglob("test_*.py"))
    assert smoke_tests
    assert {file for file in files if file.is_relative_to(INTEGRATION)} == smoke_tests


@pytest.mark.parametrize("failing", ["", "test", "test-extra", "test-debian-python", "lint"])
def test_ci_runs_each_target_once_and_ends_with_all_results(tmp_path: Path, failing: str) -> None:
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "Makefile").write_text(
        "test: main\ntest-extra: extra\ntest-debian-python: debian-python\n"
        f"test test-extra test-debian-python lint:\n\t@echo ran $@; test $@ != '{failing}'\n"
        "main extra debian-python:\n"
        "\t@cd build/test-logs && mkdir $@ && echo summary $@ >$@/summary.txt\n"
    )
    done = subprocess.run(tmp_path / ".ci/run", capture_output=True, text=True, check=False)
    assert done.returncode == bool(failing), done.stderr
    steps = re.findall(r"^(?:ran|summary) (.*)", done.stdout, re.M)
    assert steps == ["test", "test-extra", "test-debian-python", "lint", *SUITES, "debian-python"]


def test_workflows_and_instructions_name_only_the_default_python() -> None:
    files = [*ROOT.glob(".github/**/*.yml"), ROOT / "examples/compose/Dockerfile"]
    text = "".join(file.read_text() for file in [*files, ROOT / "docs/install.md"])
    named = re.findall(r"(?:python:|--python |python-version: .)(3\.\d+)", text)
    assert set(named) == {(ROOT / ".python-version").read_text().strip()}


@pytest.mark.parametrize(
    ("step", "program", "output", "message"),
    [
        ("dev", "python3.15", "Python 3.14.2", "Python 3.15 or later is required"),
        ("java", "javac", "javac 17.0.9", "JDK 25 or later is required, but 'javac' is 17.0.9"),
        ("java", "mvn", "Apache Maven 3.9.11", "Maven 3.10 or later is required"),
        ("cpp", "g++", "12.2.0", "GCC 16 or later is required"),
        ("cpp", "cmake", "", "CMake 4.4 or later is required, but 'cmake' is missing"),
        ("go", "go", "go version go1.9.7 linux/amd64", "Go 1.27 or later is required"),
    ],
)
def test_setup_names_a_toolchain_that_is_too_old_and_how_to_get_it(
    tmp_path: Path, step: str, program: str, output: str, message: str
) -> None:
    for name, version in {"javac": "25.0.1", "g++": "16.1.0", program: output}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{version}'\n")
        (tmp_path / name).chmod(0o755)
    done = subprocess.run(
        ["sh", "tools/setup.sh", step],
        cwd=ROOT,
        env={"PATH": f"{tmp_path}:{os.defpath}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert re.search(f"{re.escape(message)}.*Hint: ", done.stderr)
    assert "installing" not in done.stderr
