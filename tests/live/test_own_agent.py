"""The agent is a program that operators may name: each word ends with what became of it."""

from __future__ import annotations

from xmlrpc.client import Fault

import pytest

from tests.cli.harness import check_one_line, run
from tests.live.harness import Site, wait_for

AGENT = "supvisors:supvisors"


@pytest.fixture
def host(site: Site) -> Site:
    site.write("[program:idle]\ncommand = sleep 1000\nstartsecs = 0\n")
    site.start()
    return site


def say(site: Site, *words: str) -> str:
    """Return what a command that ends well prints."""
    done = run(*words, "-c", site.conf)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_restart(host: Site) -> None:
    before = host.agent_pid()
    assert say(host, "restart", AGENT) == "the agent of this host is restarted\n"
    assert host.agent_pid() not in (0, before)


def test_stop_and_start(host: Site) -> None:
    assert f"is stopped, until 'supvisors start {AGENT}'" in say(host, "stop", AGENT)
    assert host.states() == {"idle:idle": "RUNNING", AGENT: "STOPPED"}
    assert "is already stopped" in say(host, "stop", "supvisors")
    assert say(host, "start", AGENT) == "the agent of this host is started\n"
    assert "is already running" in say(host, "start", "supvisors:*")


def test_stop_without_waiting(host: Site) -> None:
    assert "'supervisorctl status supvisors'" in say(host, "stop", AGENT, "--no-wait")
    host.wait_state(AGENT, "STOPPED")


def test_why_it_does_not_start(site: Site) -> None:
    site.write("", "event_port = sixty\n")
    site.start(ready=False)
    site.wait_state(AGENT, "FATAL")
    done = run("start", AGENT, "-c", site.conf)
    check_one_line(done, 1, "the agent of this host failed to start", "event_port = 'sixty'")


def test_start_is_accepted_while_the_agent_waits_for_a_retry(site: Site) -> None:
    site.write("", f"event_port = {site.event_port}\nrules_file = %(here)s/missing.xml\n")
    site.start(ready=False)
    site.wait_state(AGENT, "BACKOFF")
    # During an attempt, the command correctly reports that the agent is running.
    wait_for(lambda: "is being started" in say(site, "start", AGENT, "--no-wait"), site.log)


@pytest.fixture(scope="module")
def shared(module_site: Site) -> Site:
    module_site.write()
    module_site.start()
    return module_site


@pytest.mark.parametrize(
    ("method", "params"),
    [("stop_process", (AGENT,)), ("restart_process", ("", AGENT)), ("rolling_restart", (AGENT,))],
)
def test_no_agent_is_asked_to_end_itself(
    shared: Site, method: str, params: tuple[object, ...]
) -> None:
    """It would take those of all hosts with it."""
    with pytest.raises(Fault, match="the agent cannot be stopped or restarted through the cluster"):
        getattr(shared.rpc().supvisors, method)(*params)
    shared.wait_state(AGENT, "RUNNING")  # it answers before its startsecs are over
