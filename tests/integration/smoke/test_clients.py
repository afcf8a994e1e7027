"""The example clients receive events from a real agent, using pyzmq, libzmq or the library."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.client.harness import Publisher
from tests.support.client.program import Program, running
from tests.support.live.harness import LiveHost
from tests.support.tree import ROOT

EXAMPLES = ROOT / "examples"
CAMERA = "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n"


def cpp_client(directory: Path) -> str:
    """Build the C++ example with the command in its header, and return the program."""
    source = EXAMPLES / "cpp" / "plain_sub.cpp"
    build = re.search(r"^// Build: (.+)$", source.read_text(), re.M)
    assert build
    command = build[1].replace("plain_sub.cpp", str(source))
    subprocess.run(shlex.split(command), cwd=directory, check=True)
    return str(directory / "plain_sub")


@contextmanager
def listening(host: LiveHost, command: list[str]) -> Iterator[Program]:
    """Run a client and wait until it has subscribed, so that it misses no later event."""
    publisher = Publisher(host.event_port)
    try:
        with running(*command, str(host.event_port)) as program:
            publisher.next_subscription()
            publisher.close()
            yield program
    finally:
        publisher.close()


@pytest.mark.parametrize(
    "form",
    [
        "plain_sub.py",
        "event_interface.py",
        "print_events.py",
        pytest.param("cpp", marks=pytest.mark.needs("cpp")),
    ],
)
def test_example_client_receives_the_start_of_a_program(
    host: LiveHost, tmp_path: Path, form: str
) -> None:
    if form == "cpp":
        command = [cpp_client(tmp_path)]
    else:
        command = [sys.executable, "-u", str(EXAMPLES / form)]
    host.write(CAMERA)
    with listening(host, command) as program:
        host.start()
        wanted = [
            r"INITIALIZATION",
            r'"?address_name.*RUNNING',
            r"camera.*STARTING",
            r"camera.*RUNNING",
        ]
        received = []
        while wanted:
            received.append(program.next_line())
            if re.search(wanted[0], received[-1]):
                wanted.pop(0)


def test_the_subscriber_reconnects_to_a_new_agent(host: LiveHost) -> None:
    host.write(CAMERA)
    command = [sys.executable, "-u", str(EXAMPLES / "print_events.py")]
    with listening(host, command) as program:
        host.start()
        for _ in range(2):
            while "OPERATION" not in program.next_line():
                pass
            host.rpc().supervisor.signalProcess("supvisors", "KILL")
        while "OPERATION" not in program.next_line():
            pass
