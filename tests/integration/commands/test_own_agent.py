"""`start`, `stop` and `restart` accept the local agent's name and report the outcome."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support.cli import harness
from tests.support.cli.harness import check_one_line
from tests.support.live.harness import LiveHost, wait_for

AGENT = "supvisors:supvisors"


@pytest.fixture
def running(host: LiveHost) -> LiveHost:
    host.write("[program:idle]\ncommand = sleep 1000\nstartsecs = 0\n")
    host.start()
    return host


def run(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Run a command, and remove the progress line that it prints only if the agent is slow."""
    done = harness.run(*arguments)
    done.stderr = re.sub(r"\Awaiting for the agent of this host to \w+\n", "", done.stderr)
    return done


def run_command(host: LiveHost, *arguments: str) -> str:
    """Run a command that must succeed, and return its output."""
    done = run(*arguments, "-c", host.conf)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_restart_command_restarts_the_local_agent(running: LiveHost) -> None:
    before = running.agent_pid()
    assert run_command(running, "restart", AGENT) == "the agent of this host is restarted\n"
    assert running.agent_pid() not in (0, before)


def test_stop_and_start_commands_control_the_local_agent(running: LiveHost) -> None:
    assert f"is stopped, until 'supvisors start {AGENT}'" in run_command(running, "stop", AGENT)
    assert running.states() == {"idle:idle": "RUNNING", AGENT: "STOPPED"}
    assert "is already stopped" in run_command(running, "stop", "supvisors")
    assert run_command(running, "start", AGENT) == "the agent of this host is started\n"
    assert "is already running" in run_command(running, "start", "supvisors:*")


def test_stop_with_no_wait_stops_the_local_agent(running: LiveHost) -> None:
    assert "'supervisorctl status supvisors'" in run_command(running, "stop", AGENT, "--no-wait")
    running.wait_state(AGENT, "STOPPED")


def test_start_command_shows_why_the_agent_failed_to_start(host: LiveHost) -> None:
    host.write("", "event_port = sixty\n")
    host.start(ready=False)
    host.wait_state(AGENT, "FATAL")
    done = run("start", AGENT, "-c", host.conf)
    check_one_line(done, 1, "the agent of this host failed to start", "event_port = 'sixty'")


def test_start_is_accepted_while_the_agent_waits_for_a_retry(host: LiveHost) -> None:
    # On a busy machine, the agent needs more than the default `startsecs` to find the error.
    agent = f"[program:supvisors]\ncommand = {sys.executable} -P -m supvisors.agent\nstartsecs = 60"
    host.write(agent, f"event_port = {host.event_port}\nrules_file = %(here)s/missing.xml\n")
    host.start(ready=False)
    host.wait_state(AGENT, "BACKOFF")
    # During an attempt, the command correctly reports that the agent is running.
    wait_for(lambda: "is being started" in run_command(host, "start", AGENT, "--no-wait"), host.log)


@pytest.fixture(scope="module")
def shared(module_host: LiveHost) -> LiveHost:
    module_host.write()
    module_host.start()
    return module_host


@pytest.mark.parametrize(
    ("method", "params"),
    [
        ("stop_process", (AGENT,)),
        ("restart_process", ("", AGENT)),
        ("restart_programs", (AGENT, "", "", "", 1)),
    ],
)
def test_cluster_commands_cannot_stop_or_restart_the_agent(
    shared: LiveHost, method: str, params: tuple[object, ...]
) -> None:
    """Such a command would stop the agents of all hosts."""
    with pytest.raises(Fault, match="agent cannot be stopped"):
        getattr(shared.rpc().supvisors, method)(*params)
    shared.wait_state(AGENT, "RUNNING")  # it answers before its startsecs are over
