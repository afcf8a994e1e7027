"""The C++ examples in the documentation build as described, and receive events."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.client.builds import CMAKE_VERSION
from tests.support.client.program import running
from tests.support.docs.pages import chapter, read
from tests.support.live.harness import LiveHost, serving
from tests.support.tree import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.needs("cpp"), pytest.mark.long("live-long")]

PAGE = read("client-libraries.md")
STRICT_FLAGS = "-Wall -Wextra -Wpedantic -Werror"


def blocks(language: str, text: str = PAGE) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.M | re.S)


def run(line: str, cwd: Path, compiler_flags: str = "") -> None:
    done = subprocess.run(
        line.split(),
        cwd=cwd,
        env={**os.environ, "CXXFLAGS": compiler_flags},
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )
    assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"


@pytest.fixture(scope="module")
def prefix(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Install the package with the commands of the page, and return its prefix.

    `-Wpadded` stands for a newer compiler, whose new warnings must not fail a user's build.
    """
    folder = tmp_path_factory.mktemp("cpp")
    (lines,) = blocks("text", chapter("client-libraries.md", "C++"))
    for line in lines.splitlines():
        here = line.replace("build/cpp", str(folder / "build"))
        run(here.replace("/usr/local", str(folder / "prefix")), ROOT, "-Wpadded")
    return folder / "prefix"


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveHost]:
    """A host with a program that comes and goes."""
    with serving(
        tmp_path_factory.mktemp("cpp-docs"),
        "[program:camera]\ncommand = sleep 0.3\nstartsecs = 0\nautorestart = true\n",
    ) as host:
        yield host


def built(source: str, prefix: Path, folder: Path) -> Path:
    """Build a code block in a user's project as the page describes, and return the program."""
    (lists,) = blocks("cmake")
    preamble = (
        "cmake_minimum_required(VERSION 4.4)\nproject(watch CXX)\n"
        f"find_package(supvisors {CMAKE_VERSION} REQUIRED)\n"
    )
    (folder / "CMakeLists.txt").write_text(preamble + lists)
    (folder / "watch.cpp").write_text(source)
    run(f"cmake -S . -B build -DCMAKE_PREFIX_PATH={prefix}", folder, STRICT_FLAGS)
    run("cmake --build build", folder)
    return folder / "build" / "watch"


@pytest.mark.parametrize("source", [block for block in blocks("cpp") if "int main" in block])
def test_documented_cpp_program_receives_events(
    host: LiveHost, prefix: Path, tmp_path: Path, source: str
) -> None:
    with running(str(built(source, prefix, tmp_path)), str(host.event_port)) as program:
        while "camera" not in program.next_line():
            pass


@pytest.mark.parametrize("source", [block for block in blocks("cpp") if "int main" not in block])
def test_documented_cpp_function_compiles(prefix: Path, tmp_path: Path, source: str) -> None:
    built(f"{source}\nint main() {{}}\n", prefix, tmp_path)
