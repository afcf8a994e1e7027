"""The agent is always restarted, however often it dies, unless an operator stops it.

By default, Supervisor would give up after four exits within `startsecs`.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable

import pytest

from tests.support.live.harness import LiveHost, wait_for
from tests.support.messages import assert_mentions

PACER = """
    [program:pacer]
    command = sleep 1000
    autostart = false
"""

OWN = f"""
    [program:supvisors]
    command = {sys.executable} -P -m supvisors.agent
"""

#: Lowers the maximum backoff, so that thirty kills take only seconds.
SHORT_BACKOFF = """
from supvisors.plugin.own_programs import own_program

assert own_program.BACKOFF_MAX_S > 0.3
own_program.BACKOFF_MAX_S = 0.3

def make_rpcinterface(supervisord):
    return object()
"""

WITH_SHORT_BACKOFF = """
    [rpcinterface:short_backoff]
    supervisor.rpcinterface_factory = short_backoff:make_rpcinterface
"""

#: Logged after five quick exits in a row.
LONG_BACKOFF = "retrying in 0.8 s"


def kill(host: LiveHost, number: int = signal.SIGKILL) -> int:
    """Send a signal to the agent once it has a process; wait until that has ended."""
    pid = wait_for(host.agent_pid, lambda: "the agent comes back\n" + host.log())
    os.kill(pid, number)
    wait_for(lambda: host.agent_pid() != pid, "the agent ends")
    return pid


def at_once(host: LiveHost) -> None:
    """Do not wait, so that the agent is killed before it has done anything."""


def once_running(host: LiveHost) -> None:
    """Wait until Supervisor reports the agent as RUNNING."""
    host.wait_state("supvisors", "RUNNING")


def once_serving(host: LiveHost) -> None:
    """Wait until the agent responds."""
    host.wait_ready()


@pytest.mark.parametrize(
    ("written", "is_running_soon"),
    [
        pytest.param("", True, marks=pytest.mark.long("live-long")),
        pytest.param(f"{OWN}    startsecs = 0\n", True, marks=pytest.mark.long("live-long")),
        (f"{OWN}    startsecs = 30\n    startretries = 0\n", False),
    ],
)
def test_agent_restarts_after_thirty_kills_at_varying_intervals(
    host: LiveHost, written: str, is_running_soon: bool
) -> None:
    host.module_path("short_backoff.py").write_text(SHORT_BACKOFF)
    host.write(WITH_SHORT_BACKOFF + written)
    host.start()
    rhythms: list[Callable[[LiveHost], None]] = [at_once] * 16
    rhythms += [once_serving] * 2
    if is_running_soon:
        rhythms += [once_running] * 4
    for wait in [*rhythms, *[at_once] * (30 - len(rhythms))]:
        wait(host)
        kill(host)
    host.wait_ready()
    assert "FATAL" not in host.log()
    assert LONG_BACKOFF not in host.log(), "the short back-off applies"


def test_agent_restarts_with_backoff_after_five_quick_kills(host: LiveHost) -> None:
    host.write()
    host.start()
    for _ in range(5):
        kill(host)
    host.wait_ready()
    assert_mentions(host.log(), "5 times", LONG_BACKOFF)
    assert "FATAL" not in host.log()


def test_agent_stays_stopped_if_stopped_manually_during_backoff(host: LiveHost) -> None:
    host.write(PACER)
    host.start()
    for _ in range(6):
        kill(host)
    waits = host.wait_state("supvisors", "BACKOFF")
    assert "6 times in a row" in waits["description"]
    assert host.ctl("stop", "supvisors") == "supvisors: stopped\n"
    for _ in range(2):  # more than a second each, and the agent was due in 1.6
        host.ctl("restart", "pacer")
    assert host.info("supvisors")["statename"] == "STOPPED"
    assert host.ctl("start", "supvisors") == "supvisors: started\n"
    host.wait_ready()


def test_agent_restarts_after_sigterm_from_another_process(host: LiveHost) -> None:
    host.write(OWN)
    host.start()
    host.wait_state("supvisors", "RUNNING")
    kill(host, signal.SIGTERM)
    wait_for(host.agent_pid, "the agent comes back")
    host.wait_ready()
