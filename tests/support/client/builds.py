"""Builds the C++ client once for all test processes.

`make` runs this module while it installs other tools, so that the tests need not wait.
"""

from __future__ import annotations

import fcntl
import functools
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from packaging.version import Version

from supvisors import __version__
from tests.support.tree import ROOT

FOLDER = ROOT / "build"
SOURCE = ROOT / "clients" / "cpp"
#: CMake accepts no suffix such as "b1".
CMAKE_VERSION = Version(__version__).base_version


@contextmanager
def build_lock(name: str) -> Iterator[None]:
    """Hold a lock, so that only one process runs this build at a time."""
    FOLDER.mkdir(exist_ok=True)
    with (FOLDER / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def run(*command: str | Path, stdin: str | None = None) -> str:
    done = subprocess.run(
        [str(word) for word in command],
        input=stdin,
        capture_output=True,
        text=True,
        encoding="utf-8",
        timeout=1800,
        check=False,
    )
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


def build(name: str, *options: str, targets: Sequence[str] = ("all",)) -> Path:
    """Build the C++ client with warnings as errors, in a folder that is reused between runs."""
    folder = FOLDER / name
    with build_lock(name):
        run("cmake", "-S", SOURCE, "-B", folder, "-DSUPVISORS_WERROR=ON", *options)
        run("cmake", "--build", folder, "--parallel", "2", "--target", *targets)
    return folder


@functools.cache
def build_release() -> Path:
    """Build the optimised examples with this machine's default compiler."""
    return build("cpp-release", "-DCMAKE_BUILD_TYPE=Release")


def build_sanitized() -> Path:
    """Build the programs that the tests run under the sanitizers."""
    return build(
        "cpp-sanitized",
        "-DCMAKE_BUILD_TYPE=Debug",
        "-DSUPVISORS_TESTS=ON",
        # In GCC, "undefined" does not include float-cast-overflow.
        "-DSUPVISORS_SANITIZERS=address,undefined,float-cast-overflow",
        targets=("event_tests", "decode_lines", "print_events"),
    )


if __name__ == "__main__":
    if sys.argv[1] == "sanitized":
        build_sanitized()
    else:
        build_release()
