"""What is built once for all tests, which run in several processes.

`make test` runs this module beside the first tests, so that the later ones find their programs.
"""

from __future__ import annotations

import fcntl
import functools
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).parents[2]
FOLDER = ROOT / "build"
SOURCE = ROOT / "clients" / "cpp"


@contextmanager
def alone(name: str) -> Iterator[None]:
    """Wait until nobody else builds this; then nobody else does."""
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


def build(name: str, *options: str) -> Path:
    """Build the C++ client as we do, with warnings as errors, in a folder that is kept."""
    folder = FOLDER / name
    with alone(name):
        run("cmake", "-S", SOURCE, "-B", folder, "-DSUPVISORS_WERROR=ON", *options)
        run("cmake", "--build", folder, "--parallel", "2")
    return folder


@functools.cache
def build_release() -> Path:
    """Build the examples as they are used: optimised, by the compiler of this machine."""
    return build("cpp-release", "-DCMAKE_BUILD_TYPE=Release")


def build_sanitized() -> Path:
    """Build all with the sanitizers, and with the other compiler where it is here."""
    compiler = "clang++" if shutil.which("clang++") else "c++"
    return build(
        "cpp-sanitized",
        f"-DCMAKE_CXX_COMPILER={compiler}",
        "-DCMAKE_BUILD_TYPE=Debug",
        "-DSUPVISORS_TESTS=ON",
        "-DSUPVISORS_SANITIZERS=address,undefined",
    )


if __name__ == "__main__":
    build_release()
    build_sanitized()
