"""The example clients run and receive events."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from supvisors import wire
from supvisors.domain.model import ProcessState
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.harness import BODIES, Publisher
from tests.support.client.program import Program, running
from tests.support.tree import ROOT

EXAMPLES = ROOT / "examples"

#: Runs a script as `python SCRIPT PORT` does, with Ctrl-C as a terminal gives it.
RUN = "import runpy, signal, sys; signal.signal(signal.SIGINT, signal.default_int_handler); "
RUN += "sys.argv = sys.argv[1:]; runpy.run_path(sys.argv[0], run_name='__main__')"


def python(script: str, port: int) -> list[str]:
    return [sys.executable, "-X", "utf8", "-c", RUN, str(EXAMPLES / script), str(port)]


def check_prints_every_message(publisher: Publisher, program: Program) -> None:
    assert publisher.next_subscription() == b"\x01"
    for body in BODIES.values():
        publisher.publish(body)
        header, raw = wire.encode(body)
        printed_header, text = program.next_line().split(" ", 1)
        assert (printed_header, json.loads(text)) == (header.decode(), json.loads(raw))


@pytest.mark.parametrize("script", ["event_interface.py", "plain_sub.py"])
def test_plain_python_examples_print_every_message(publisher: Publisher, script: str) -> None:
    with running(*python(script, publisher.port)) as program:
        check_prints_every_message(publisher, program)


@pytest.mark.slow
def test_print_events_example_prints_every_message_as_json(publisher: Publisher) -> None:
    with running(*python("print_events.py", publisher.port)) as program:
        assert publisher.next_subscription() == b"\x01"
        for header, body in BODIES.items():
            publisher.publish(body)
            expected = {"header": header, "body": wire.body_as_dict(body)}
            assert json.loads(program.next_line()) == expected
        assert program.interrupt() == 0
        assert program.errors == ""


def next_nginx_line(program: Program) -> tuple[str, str]:
    """Return the kind and state from the next output line about the process."""
    while True:
        line = json.loads(program.next_line())
        if line.get("header") == "process":
            return "is", line["body"]["statename"]
        if line.get("status") == "process":
            return "status", line["body"]["statename"]
        if "event" in line:
            assert line["id"][0] == "alpha"
            return "event", ProcessState(line["event"]["state"]).name


@pytest.mark.slow
def test_follow_cluster_example_resumes_from_its_cursor(
    make_agent: Callable[..., AgentPublisher], tmp_path: Path
) -> None:
    agent = make_agent()
    cursor = tmp_path / "cursor"
    command = [*python("follow_cluster.py", agent.port), str(cursor)]
    agent.change(ProcessState.RUNNING)
    with running(*command) as program:
        assert next_nginx_line(program) == ("is", "RUNNING")
        agent.change(ProcessState.STOPPED)
        assert {next_nginx_line(program) for _ in range(2)} == {
            ("event", "STOPPED"),
            ("status", "STOPPED"),
        }
        assert program.interrupt() == 0
        assert program.errors == ""
    agent.change(ProcessState.RUNNING)
    agent.change(ProcessState.STOPPED)
    with running(*command) as program:
        assert next_nginx_line(program) == ("is", "STOPPED")
        assert next_nginx_line(program) == ("event", "RUNNING")
        assert next_nginx_line(program) == ("event", "STOPPED")


@pytest.mark.slow
@pytest.mark.needs("cpp")
def test_cpp_example_builds_with_its_documented_command_and_receives(
    publisher: Publisher, tmp_path: Path
) -> None:
    source = EXAMPLES / "cpp" / "plain_sub.cpp"
    build = re.search(r"^// Build: (.+)$", source.read_text(), re.M)
    assert build
    command = build[1].replace("plain_sub.cpp", str(source))
    subprocess.run(shlex.split(command), cwd=tmp_path, check=True)
    with running(str(tmp_path / "plain_sub"), str(publisher.port)) as program:
        check_prints_every_message(publisher, program)
    with running(str(tmp_path / "plain_sub")) as program:
        assert program.wait() == 2
        assert program.errors == "usage: plain_sub PORT\n"
