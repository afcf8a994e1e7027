"""The agent outlives a supervisord that was killed alone, as long as a program of it lives."""

from __future__ import annotations

import os
import signal

import pytest

from tests.live.harness import Heard, Site, alive, wait_for

TWO = """
    [program:camera]
    command = sleep 1000
    startsecs = 0
    [program:radio]
    command = sleep 2000
    startsecs = 0
"""


@pytest.fixture
def pids(site: Site, heard: Heard) -> dict[str, int]:
    """The pids of agent and programs of a supervisord that is dead."""
    site.write(TWO)
    site.start()
    heard.wait("event", name="radio", state=20)
    site.wait_executed()
    pids = {name.partition(":")[2]: site.info(name)["pid"] for name in site.states()}
    site.kill()
    heard.wait("address", statename="SILENT")
    return pids


def test_ends_of_orphans_are_told_and_the_last_one_ends_the_agent(
    site: Site, heard: Heard, pids: dict[str, int]
) -> None:
    assert all(map(alive, pids.values()))
    assert heard.state()["camera:camera"] == "RUNNING"
    os.kill(pids["camera"], signal.SIGTERM)
    end = heard.wait("event", name="camera", state=100)
    assert end["expected"] is False
    assert alive(pids["supvisors"])
    assert heard.state()["radio:radio"] == "RUNNING"
    os.kill(pids["radio"], signal.SIGTERM)
    heard.wait("event", name="radio", state=100)
    wait_for(lambda: not alive(pids["supvisors"]), "the agent ends")
    assert list(site.tmpdir.iterdir()) == []


def test_the_next_supervisord_finds_the_ports_free_at_once(
    site: Site, heard: Heard, pids: dict[str, int]
) -> None:
    site.start()
    assert not alive(pids["supvisors"])
    assert site.agent_pid() != pids["supvisors"]
    assert site.info("radio")["pid"] == pids["radio"]
    assert "another process is listening" not in site.log()
    status = site.rpc().supvisors.get_process_info("camera")
    assert status[0]["statename"] == "RUNNING"
    assert heard.bodies("event", name="camera", state=100) == []


def test_a_frozen_agent_is_replaced_too(site: Site, heard: Heard, pids: dict[str, int]) -> None:
    (left,) = site.tmpdir.iterdir()
    os.kill(pids["supvisors"], signal.SIGSTOP)
    site.start()
    assert not alive(pids["supvisors"])
    assert not left.exists(), "the next supervisord removes the old sockets"
