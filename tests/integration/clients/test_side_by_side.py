"""The same messages, to the clients of all languages at once: they print the same lines.

`demo.jsonl` has the headers and the bodies of half a minute of `supvisors demo`:
three hosts, one of them killed and one frozen.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.support.client.builds import build_release
from tests.support.client.java import PRINT_EVENTS, jar
from tests.support.client.lines import (
    PYTHON_EXAMPLE,
    Program,
    differences,
    expected,
    listening,
    play,
    recorded,
    vectors,
    without_metadata,
)
from tests.support.live.harness import LiveHost, wait_for

pytestmark = [pytest.mark.slow, pytest.mark.needs("java", "cpp")]

RECORDING: Final = Path(__file__).with_name("demo.jsonl")


@pytest.fixture(scope="module")
def programs() -> list[Program]:
    cpp = build_release() / "examples" / "print_events"
    command = (sys.executable, "-m", "supvisors.cli", "events", "--json", "--port")
    return [
        Program("python", command),
        Program("java", ("java", "-cp", str(jar()), PRINT_EVENTS)),
        Program("cpp", (str(cpp),)),
    ]


def test_all_clients_print_the_same_lines_for_the_vectors(
    programs: Sequence[Program], tmp_path: Path
) -> None:
    messages = vectors()
    assert (
        differences(play(messages, [PYTHON_EXAMPLE, *programs[1:]], tmp_path), expected(messages))
        == ""
    )


def test_all_clients_reproduce_a_recording(programs: Sequence[Program], tmp_path: Path) -> None:
    messages = recorded(RECORDING)
    wanted = RECORDING.read_text("utf-8").splitlines()
    assert expected(messages) == wanted
    assert differences(play(messages, [PYTHON_EXAMPLE, *programs[1:]], tmp_path), wanted) == ""


def starts(lines: Sequence[str], pid: int) -> list[int]:
    """Where the process with this identity became RUNNING."""
    bodies = [json.loads(line)["body"] for line in lines]
    return [i for i, body in enumerate(bodies) if (body.get("pid"), body.get("state")) == (pid, 20)]


def changes(lines: Sequence[str], begin: int, end: int) -> list[str]:
    """Lines from one start to another.

    Those of `address` are left out: they are refreshed at any time.
    """
    (first,), (last,) = starts(lines, begin), starts(lines, end)
    return [line for line in lines[first : last + 1] if not line.startswith('{"header": "address"')]


def test_all_clients_print_the_same_lines_for_a_real_host(
    programs: Sequence[Program], camera_host: LiveHost, tmp_path: Path
) -> None:
    """Compares the lines from a start that all clients received to the last of several more."""
    supervisor = camera_host.rpc().supervisor

    def restarted() -> int:
        if camera_host.info("camera")["statename"] == "RUNNING":
            camera_host.wait_executed()
            supervisor.stopProcess("camera")
        supervisor.startProcess("camera")
        pid: int = camera_host.info("camera")["pid"]
        return pid

    with listening(programs, camera_host.event_port, tmp_path) as printed:
        pids: list[int] = []

        def pid_received_by_all() -> int:
            pids.append(restarted())
            received = (
                pid for pid in pids if all(starts(lines, pid) for lines in printed().values())
            )
            return next(received, 0)

        begin = wait_for(pid_received_by_all, "all clients connect", timeout_s=50, every_s=0.2)
        end = [restarted() for _ in range(5)][-1]
        wait_for(lambda: all(starts(lines, end) for lines in printed().values()), "the last start")
        found = {name: changes(lines, begin, end) for name, lines in printed().items()}
    assert len(found["python"]) > 5 * 3
    wanted = [without_metadata(line) for line in found["python"]]
    assert found["java"] == wanted
    assert found["cpp"] == wanted
