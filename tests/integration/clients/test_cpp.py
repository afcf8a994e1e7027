"""Tests the C++ client: its unit tests, example and package, and its decoder against Python's."""

from __future__ import annotations

import json
import random
import re
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from supvisors import wire
from tests.support.client.builds import CMAKE_VERSION, SOURCE, build_release, build_sanitized, run
from tests.support.client.harness import BODIES, Publisher
from tests.support.client.program import Program, running
from tests.support.wire.vectors import CASES, VALID

pytestmark = [pytest.mark.slow, pytest.mark.needs("cpp")]


@pytest.fixture(scope="session")
def plain() -> Path:
    return build_release()


@pytest.fixture(scope="session")
def sanitized() -> Path:
    return build_sanitized()


@pytest.fixture
def publisher() -> Iterator[Publisher]:
    publisher = Publisher()
    yield publisher
    publisher.close()


def line_of(frames: Sequence[bytes]) -> str:
    """Return the header and the body of a message, as `supvisors events --json` prints them."""
    body = wire.decode(frames)
    message = {"header": wire.header_of(body), "body": wire.body_as_dict(body)}
    return json.dumps(message, ensure_ascii=False)


def prints_all_vectors(publisher: Publisher, program: Program) -> None:
    assert publisher.next_subscription() == b"\x01"
    for case in VALID:
        publisher.send(*case.frames)
        assert program.next_line() == line_of(case.frames) + "\n", case.id


def test_cpp_unit_tests_pass(sanitized: Path) -> None:
    assert "Status: SUCCESS" in run(sanitized / "tests" / "event_tests")


def test_cpp_version_matches_the_package() -> None:
    written = re.search(
        r"project\(supvisors VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text()
    )
    assert written
    assert written[1] == CMAKE_VERSION


@pytest.mark.parametrize("kind", ["plain", "sanitized"])
def test_print_events_prints_all_vectors(
    publisher: Publisher, request: pytest.FixtureRequest, kind: str
) -> None:
    program_path = request.getfixturevalue(kind) / "examples" / "print_events"
    with running(str(program_path), str(publisher.port)) as program:
        prints_all_vectors(publisher, program)
        assert program.interrupt() == 0
        assert program.errors == ""


def test_print_events_continues_after_malformed_messages(publisher: Publisher, plain: Path) -> None:
    with running(str(plain / "examples" / "print_events"), str(publisher.port)) as program:
        assert publisher.next_subscription() == b"\x01"
        for case in CASES:
            if not case.valid and case.frames:
                publisher.send(*case.frames)
        frames = wire.encode(BODIES["event"])
        publisher.send(*frames)
        assert program.next_line() == line_of(frames) + "\n"
        assert program.interrupt() == 0
        refused = [case.reason for case in CASES if not case.valid and case.frames]
        assert [line.split(": ")[1] for line in program.errors.splitlines()] == refused


@pytest.mark.parametrize(
    ("arguments", "status", "error"),
    [
        ((), 2, "usage: print_events PORT [HOST]\n"),
        (("1", "2", "3"), 2, "usage: print_events PORT [HOST]\n"),
        (("x",), 1, "print_events: port must be 1 to 65535, not 0\n"),
        (("65002", "a b"), 1, "print_events: host must be a name or an address, not 'a b'\n"),
    ],
)
def test_print_events_rejects_invalid_arguments(
    plain: Path, arguments: Sequence[str], status: int, error: str
) -> None:
    with running(str(plain / "examples" / "print_events"), *arguments) as program:
        assert program.wait() == status
        assert program.errors == error


@pytest.mark.needs("valgrind")
def test_print_events_has_no_valgrind_errors(publisher: Publisher, plain: Path) -> None:
    command = ["valgrind", "--quiet", "--leak-check=full", "--error-exitcode=9"]
    command += [str(plain / "examples" / "print_events"), str(publisher.port)]
    with running(*command) as program:
        prints_all_vectors(publisher, program)
        assert program.interrupt() == 0
        assert program.errors == ""


def test_cmake_finds_the_installed_package(plain: Path, tmp_path: Path) -> None:
    prefix = tmp_path / "prefix"
    run("cmake", "--install", plain, "--prefix", prefix)
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 4.4)\nproject(watch CXX)\n"
        f"find_package(supvisors {CMAKE_VERSION} REQUIRED)\n"
        f"add_executable(watch {SOURCE}/examples/print_events.cpp)\n"
        "target_link_libraries(watch PRIVATE supvisors::event)\n"
    )
    run("cmake", "-S", tmp_path, "-B", tmp_path / "build", f"-DCMAKE_PREFIX_PATH={prefix}")
    assert (prefix / "include/supvisors/event.hpp").exists()


def test_add_subdirectory_builds_only_the_library(tmp_path: Path) -> None:
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 4.4)\nproject(watch CXX)\n"
        f"add_subdirectory({SOURCE} supvisors)\n"
        f"add_executable(watch {SOURCE}/examples/print_events.cpp)\n"
        "target_link_libraries(watch PRIVATE supvisors::event)\n"
    )
    run("cmake", "-S", tmp_path, "-B", tmp_path / "build")
    assert [folder.name for folder in (tmp_path / "build").rglob("*.dir")] == ["watch.dir"]


@pytest.mark.parametrize("standard", ["c++17", "c++20"])
def test_compilation_stops_with_a_hint_under_an_older_standard(standard: str) -> None:
    source = SOURCE / "examples" / "print_events.cpp"
    done = subprocess.run(
        ["c++", f"-std={standard}", "-fsyntax-only", "-I", SOURCE / "include", source],
        capture_output=True,
        text=True,
        check=False,
    )
    errors = [line for line in done.stderr.splitlines() if "error: " in line]
    assert done.returncode != 0
    assert "-std=c++23" in errors[0]
    assert all("C++23" in error for error in errors)


def corrupted(frames: Sequence[bytes], chance: random.Random) -> list[bytes]:
    """Return frames in which some bytes of the body are changed, removed or inserted."""
    raw = bytearray(frames[-1])
    for _ in range(chance.randint(1, 3)):
        at = chance.randrange(len(raw) + 1)
        match chance.randrange(4):
            case 0:
                raw[at : at + 1] = bytes([chance.randrange(256)])
            case 1:
                del raw[at : at + chance.randint(1, 4)]
            case 2:
                raw[at:at] = chance.choice(b'",:{}[]0-\\ e.\0').to_bytes(1, "big")
            case 3:
                other = bytes(raw)
                start = chance.randrange(len(other) + 1)
                raw[at:at] = other[start : start + chance.randint(1, 30)]
    return [*frames[:-1], bytes(raw)]


def test_cpp_and_python_decoders_agree_on_corrupted_messages(sanitized: Path) -> None:
    """Both decoders reject a corrupted message, or both give the same result."""
    chance = random.Random(6)
    messages = [corrupted(chance.choice(VALID).frames, chance) for _ in range(20_000)]
    lines = [" ".join(frame.hex() or "-" for frame in frames) for frames in messages]
    answers = run(sanitized / "tests" / "decode_lines", stdin="\n".join(lines) + "\n").split("\n")
    assert answers.pop() == ""
    assert len(answers) == len(messages)
    valid = 0
    for frames, answer in zip(messages, answers, strict=True):
        expected = line_or_nothing(frames)
        assert (answer if answer.startswith("{") else "") == expected, (frames, answer)
        valid += bool(expected)
    assert 0 < valid < len(messages)


def line_or_nothing(frames: Sequence[bytes]) -> str:
    try:
        return line_of(frames)
    except wire.WireError:
        return ""
