"""`supvisors events --since` against the publisher and the journal of an agent."""

from __future__ import annotations

import json
import re
import select
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any

import pytest

from supvisors.domain.model import ProcessEvent, ProcessState
from tests.support.cli.harness import TIMEOUT_S, check_one_line, run, start
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.fixtures import make_agent
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow  # each test runs the command
__all__ = ["make_agent"]

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED
MakeAgent = Callable[..., AgentPublisher]


@pytest.fixture
def agent(make_agent: MakeAgent) -> AgentPublisher:
    agent = make_agent()
    agent.change(RUNNING)
    agent.change(STOPPED)
    agent.change(RUNNING, "pg", "db")
    return agent


def events_of(done: subprocess.CompletedProcess[str]) -> list[tuple[str, int]]:
    assert done.returncode == 0, done.stderr
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    assert all(line["header"] == "event" for line in lines)
    return [(line["body"]["name"], line["body"]["now"]) for line in lines]


def test_since_prints_past_events_oldest_first_and_exits(agent: AgentPublisher) -> None:
    done = run("events", "--since", "2h", "--json", "--port", str(agent.port))
    assert events_of(done) == [("nginx", 1), ("nginx", 2), ("pg", 3)]
    assert done.stderr == ""


def test_since_applies_filters_and_count(agent: AgentPublisher) -> None:
    port = str(agent.port)
    done = run("events", "--since", "2h", "--json", "--port", port, "--application", "db")
    assert events_of(done) == [("pg", 3)]
    done = run("events", "--since", "2h", "--json", "--port", port, "--process", "web:*")
    assert events_of(done) == [("nginx", 1), ("nginx", 2)]
    done = run("events", "--since", "2h", "--json", "--port", port, "--address", "beta")
    assert events_of(done) == []
    done = run("events", "--since", "2h", "--json", "--port", port, "--count", "2")
    assert events_of(done) == [("nginx", 1), ("nginx", 2)]
    done = run("events", "--since", "2999-01-01", "--json", "--port", port)
    assert events_of(done) == []


@pytest.mark.parametrize("name", ["db", "db:", "pg"])
def test_process_option_accepts_the_name_of_a_group_or_a_process(
    agent: AgentPublisher, name: str
) -> None:
    done = run("events", "--since", "2h", "--json", "--port", str(agent.port), "--process", name)
    assert events_of(done) == [("pg", 3)]


def test_a_past_event_is_shown_with_its_publication_time(agent: AgentPublisher) -> None:
    done = run("events", "--since", "1d", "--port", str(agent.port))
    date, clock, header, name, state, *_ = done.stdout.splitlines()[0].split()
    assert re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}[+-]\d\d:\d\d", f"{date} {clock}")
    assert (header, name, state) == ("event", "web:nginx", "RUNNING")


def test_follow_continues_with_live_events_after_the_history(agent: AgentPublisher) -> None:
    args = ["events", "--since", "2h", "--follow", "--json", "--port", str(agent.port)]
    process = start(*args)
    try:
        assert process.stdout is not None
        assert [header_of(process) for _ in range(3)] == ["event"] * 3
        agent.change(STOPPED)
        assert [header_of(process) for _ in range(3)] == ["event", "process", "application"]
        process.send_signal(signal.SIGINT)
        _, stderr = process.communicate(timeout=TIMEOUT_S)
        assert (process.returncode, stderr) == (0, "")
    finally:
        if process.poll() is None:
            process.kill()
            process.communicate(timeout=TIMEOUT_S)


def header_of(process: subprocess.Popen[Any]) -> str:
    assert process.stdout is not None
    header: str = json.loads(process.stdout.readline())["header"]
    return header


def test_lost_events_are_reported_in_the_history(agent: AgentPublisher) -> None:
    agent.lose(2)
    agent.change(RUNNING)
    agent.lose(1)
    agent.give_up()
    done = run("events", "--since", "2h", "--json", "--port", str(agent.port))
    assert done.returncode == 0, done.stderr
    lines = [json.loads(line) for line in done.stdout.splitlines()]
    assert [line["header"] for line in lines] == [*["event"] * 3, "missed", "event", "missed"]
    assert [line["body"]["now"] for line in lines if line["header"] == "event"] == [1, 2, 3, 6]
    assert lines[3]["body"] == {"address": "alpha", "boot": "b1", "first": 4, "last": 5}
    first, second = done.stderr.splitlines()
    assert_mentions(first, "events 4 to 5 ", "alpha", "lost")
    assert_mentions(second, "event 7 ", "alpha", "lost")


def test_lost_and_surviving_processes_are_json_lines(make_agent: MakeAgent) -> None:
    agent = make_agent()
    for number, state in enumerate((ProcessState.FATAL, RUNNING), 1):
        body = ProcessEvent("web", "nginx", state, True, 1, 0, "beta")
        agent.publish(body, ("beta/lost", "17", number))
    done = run("events", "--since", "2h", "--json", "--port", str(agent.port))
    lines = map(json.loads, done.stdout.splitlines())
    assert [(line["header"], line["body"]["state"], line["source"]) for line in lines] == [
        ("lost", 200, ["beta/lost", "17", 1]),
        ("survived", 20, ["beta/lost", "17", 2]),
    ]


def test_lost_events_are_reported_in_the_live_stream(agent: AgentPublisher) -> None:
    """The client knows the event numbers from the second event on, so it detects later losses."""
    process = start("events", "event", "--json", "--address", "alpha", "--port", str(agent.port))
    assert process.stderr is not None
    try:
        deadline = time.monotonic() + TIMEOUT_S
        while not select.select([process.stderr], [], [], 0)[0]:
            assert time.monotonic() < deadline
            agent.lose(1)
            agent.change(RUNNING)
        words = process.stderr.readline().split()
        assert words[:3] + words[4:] == "supvisors: process event from alpha was lost".split()
    finally:
        process.kill()
        process.communicate(timeout=TIMEOUT_S)


def test_since_reports_lost_events_when_there_is_no_journal(make_agent: MakeAgent) -> None:
    agent = make_agent(journal=False)
    done = run("events", "--since", "2h", "--port", str(agent.port))
    assert (done.returncode, done.stdout) == (0, "")
    assert "lost" in done.stderr


def test_since_fails_when_nothing_listens_on_the_port(make_agent: MakeAgent) -> None:
    agent = make_agent()
    agent.stop()
    done = run("events", "--since", "2h", "--seconds", "0.2", "--port", str(agent.port))
    check_one_line(done, 1, f"nothing is listening on 127.0.0.1:{agent.port}")


def test_filters_apply_to_live_events_without_since(agent: AgentPublisher) -> None:
    args = ["events", "--json", "--application", "db", "--port", str(agent.port)]
    process = start(*args, "--count", "3")
    try:
        while process.poll() is None:
            agent.change(RUNNING)
            agent.change(RUNNING, "pg", "db")
        stdout, _ = process.communicate(timeout=TIMEOUT_S)
        lines = [json.loads(line)["body"] for line in stdout.splitlines()]
        assert len(lines) == 3
        assert {line.get("application_name", line.get("group")) for line in lines} == {"db"}
    finally:
        if process.poll() is None:
            process.kill()
            process.communicate(timeout=TIMEOUT_S)
