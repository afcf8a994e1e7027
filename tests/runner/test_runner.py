"""Runs the real runner on sample tests, with a PATH that has no tools."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.runner.requirements import (
    EXTENDED_FILES,
    LONG_TARGETS,
    PARTS,
    REQUIREMENTS,
    ROOT,
    part_of,
)

SAMPLE = """
import os
import pytest

def test_plain():
    print("noise from a passing test")

@pytest.mark.xfail
def test_known_fault():
    assert False

@pytest.fixture
def terminal():
    raise RuntimeError("the fixture of a skipped test was started")

@pytest.mark.needs("tmux")
def test_terminal(terminal):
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

    def row(self, part: str) -> tuple[str, list[int]]:
        """Return a part's result, and its numbers of passed, failed, xfailed and skipped tests."""
        (row,) = re.findall(rf"^{part} +(\D+?) +([\d ]+) \d+:\d\d$", self.output, re.M)
        return row[0], [int(number) for number in row[1].split()]


def run(folder: Path, source: str, *arguments: str, workers: int = 0, **variables: str) -> Run:
    sample = folder / "test_sample.py"
    sample.write_text(source)
    (folder / "nice").symlink_to(str(shutil.which("nice")))
    unset = {"CI", *LONG_TARGETS.values()}
    environment = {name: value for name, value in os.environ.items() if name not in unset}
    command = [sys.executable, "-m", "tests.runner", f"--logs={folder}", str(sample)]
    command += [f"--numprocesses={workers}", f"--rootdir={folder}", f"--confcutdir={folder}"]
    done = subprocess.run(
        [*command, *arguments],
        cwd=ROOT,
        env=environment | {"PATH": str(folder)} | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    return Run(done.returncode, done.stdout + done.stderr)


@pytest.mark.slow
def test_summary_lists_missing_tools_apart_from_long_tests(tmp_path: Path) -> None:
    done = run(tmp_path, SAMPLE)
    assert done.status == 0, done.output
    assert done.row("python") == ("passed", [1, 0, 1, 0])
    assert done.row("tools") == ("skipped", [0, 0, 0, 1])
    assert f"tmux (1 test in tools): {REQUIREMENTS['tmux'].fix}" in done.output
    assert "1 test: make live-long" in done.output
    assert REQUIREMENTS["java"].fix not in done.output
    assert "noise" not in done.output


@pytest.mark.slow
def test_missing_tool_fails_in_ci_but_long_test_does_not(tmp_path: Path) -> None:
    done = run(tmp_path, SAMPLE, CI="true")
    assert done.status == 1, done.output
    assert done.row("tools") == ("FAILED", [0, 1, 0, 0])
    assert done.row("java") == ("skipped", [0, 0, 0, 0])
    assert f"tmux (1 test in tools): {REQUIREMENTS['tmux'].fix}" in done.output


@pytest.mark.slow
def test_one_part_does_not_need_the_tools_of_other_parts_in_ci(tmp_path: Path) -> None:
    done = run(tmp_path, SAMPLE, "--part=python", CI="true")
    assert done.status == 0, done.output
    assert done.row("python") == ("passed", [1, 0, 1, 0])
    assert "tmux" not in done.output


@pytest.mark.slow
def test_failures_and_worker_crashes_are_reported_in_full(tmp_path: Path) -> None:
    source = (
        "import os\n"
        "def test_sum():\n    print('a clue')\n    assert 1 + 1 == 3\n"
        "def test_crash():\n    os._exit(1)\n"
    )
    done = run(tmp_path, source, "--dist=load", workers=1)
    assert done.status == 1
    assert done.row("python") == ("FAILED", [0, 2, 0, 0]), done.output
    assert "assert (1 + 1) == 3" in done.output
    assert "a clue" in done.output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("import no_such_module", "no_such_module"),
        (SAMPLE.replace("tmux", "tmuks"), "unknown requirement 'tmuks'"),
        ("", "no test"),
    ],
    ids=["import error", "unknown requirement", "empty"],
)
def test_run_fails_when_no_test_could_start(tmp_path: Path, source: str, expected: str) -> None:
    done = run(tmp_path, source)
    assert done.status == 1
    assert expected in done.output


@pytest.mark.parametrize(
    ("needs", "part"),
    [
        ((), "python"),
        (("root",), "python"),
        (("root", "openssl"), "tools"),
        (("java", "cpp"), "interop"),
        (("netns", "chromium"), "browser"),
    ],
)
def test_requirements_determine_the_part(needs: tuple[str, ...], part: str) -> None:
    assert part_of(needs) == part


def test_every_part_has_a_make_target_and_a_workflow_job() -> None:
    makefile = (ROOT / "Makefile").read_text()
    assert re.findall(r"^test-(\w+):.*\n\t.* --part \1 ", makefile, re.M) == list(PARTS)
    workflow = (ROOT / ".github/workflows/tests.yml").read_text()
    (others,) = re.findall(r"^ +part: \[(.*)\]$", workflow, re.M)
    assert ("python", *others.split(", ")) == PARTS


def test_workflow_covers_every_supported_python_version() -> None:
    classifiers = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["classifiers"]
    workflow = (ROOT / ".github/workflows/tests.yml").read_text()
    (versions,) = re.findall(r"^ +python: \[(.*)\]$", workflow, re.M)
    assert re.findall(r"3\.\d+", versions) == re.findall(r":: (3\.\d+)", " ".join(classifiers))


def test_extended_files_exist_and_keep_the_parts_of_their_tools() -> None:
    for file in EXTENDED_FILES:
        assert file.exists()
        assert part_of((), file) == "extended"
        assert part_of(("netns",), file) == "netns"
