"""The agent always comes back, whatever the rhythm in which it dies; but for an operator's stop.

Supervisor's own rule gave it up after four deaths within `startsecs`.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable

import pytest

from tests.live.harness import Site, wait_for

PACER = """
    [program:pacer]
    command = sleep 1000
    autostart = false
"""

OWN = f"""
    [program:supvisors]
    command = {sys.executable} -P -m supvisors.agent
"""

#: Lets thirty deaths take seconds: the back-off ends earlier.
SHORT_BACKOFF = """
from supvisors.plugin import own_program

assert own_program.BACKOFF_MAX_S > 0.3
own_program.BACKOFF_MAX_S = 0.3

def make_rpcinterface(supervisord):
    return object()
"""

WITH_SHORT_BACKOFF = """
    [rpcinterface:short_backoff]
    supervisor.rpcinterface_factory = short_backoff:make_rpcinterface
"""


def kill(site: Site, number: int = signal.SIGKILL) -> int:
    """Send a signal to the agent once it has a process; wait until that has ended."""
    pid = wait_for(site.agent_pid, lambda: "the agent comes back\n" + site.log())
    os.kill(pid, number)
    wait_for(lambda: site.agent_pid() != pid, "the agent ends")
    return pid


def at_once(site: Site) -> None:
    """Kill it before it has done anything."""


def once_running(site: Site) -> None:
    """Kill it as soon as Supervisor says that it runs."""
    site.wait_state("supvisors", "RUNNING")


def once_serving(site: Site) -> None:
    """Kill it as soon as it answers."""
    site.wait_ready()


@pytest.mark.parametrize(
    ("written", "is_running_soon"),
    [
        pytest.param("", True, marks=pytest.mark.long("live-long")),
        pytest.param(f"{OWN}    startsecs = 0\n", True, marks=pytest.mark.long("live-long")),
        (f"{OWN}    startsecs = 30\n    startretries = 0\n", False),
    ],
)
def test_killed_thirty_times_in_several_rhythms_it_comes_back(
    site: Site, written: str, is_running_soon: bool
) -> None:
    site.module_path("short_backoff.py").write_text(SHORT_BACKOFF)
    site.write(WITH_SHORT_BACKOFF + written)
    site.start()
    rhythms: list[Callable[[Site], None]] = [at_once] * 16
    rhythms += [once_serving] * 2
    if is_running_soon:
        rhythms += [once_running] * 4
    for wait in [*rhythms, *[at_once] * (30 - len(rhythms))]:
        wait(site)
        kill(site)
    site.wait_ready()
    assert "FATAL" not in site.log()
    assert "retrying in 0.8 s" not in site.log(), "the short back-off is in force"


def test_killed_five_times_within_two_seconds_it_comes_back(site: Site) -> None:
    site.write()
    site.start()
    for _ in range(5):
        kill(site)
    site.wait_ready()
    assert "5 times in a row, retrying in 0.8 s" in site.log()
    assert "FATAL" not in site.log()


def test_stopped_by_an_operator_while_it_waits_it_stays_stopped(site: Site) -> None:
    site.write(PACER)
    site.start()
    for _ in range(6):
        kill(site)
    waits = site.wait_state("supvisors", "BACKOFF")
    assert "6 times in a row" in waits["description"]
    assert site.ctl("stop", "supvisors") == "supvisors: stopped\n"
    for _ in range(2):  # more than a second each, and the agent was due in 1.6
        site.ctl("restart", "pacer")
    assert site.info("supvisors")["statename"] == "STOPPED"
    assert site.ctl("start", "supvisors") == "supvisors: started\n"
    site.wait_ready()


def test_ended_by_a_stranger_with_sigterm_it_comes_back(site: Site) -> None:
    site.write(OWN)
    site.start()
    site.wait_state("supvisors", "RUNNING")
    kill(site, signal.SIGTERM)
    wait_for(site.agent_pid, "the agent comes back")
    site.wait_ready()
