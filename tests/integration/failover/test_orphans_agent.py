"""The agent outlives a killed supervisord for as long as one of its programs is running."""

from __future__ import annotations

import os
import shutil
import signal

import pytest

from tests.support.live.harness import LiveHost, ReceivedEvents, alive, wait_for
from tests.support.messages import phrase

TWO = """
    [program:camera]
    command = sleep 1000
    startsecs = 0
    [program:radio]
    command = sleep 2000
    startsecs = 0
"""


@pytest.fixture
def pids(host: LiveHost, received: ReceivedEvents) -> dict[str, int]:
    """The pids of agent and programs of a supervisord that is dead."""
    host.write(TWO)
    host.start()
    received.wait("event", name="radio", state=20)
    host.wait_executed()
    pids = {name.partition(":")[2]: host.info(name)["pid"] for name in host.states()}
    host.kill()
    received.wait("address", statename="SILENT")
    return pids


def test_agent_reports_orphan_exits_and_exits_after_the_last_one(
    host: LiveHost, received: ReceivedEvents, pids: dict[str, int]
) -> None:
    assert all(map(alive, pids.values()))
    assert received.state()["camera:camera"] == "RUNNING"
    os.kill(pids["camera"], signal.SIGTERM)
    end = received.wait("event", name="camera", state=100)
    assert end["expected"] is False
    assert alive(pids["supvisors"])
    assert received.state()["radio:radio"] == "RUNNING"
    os.kill(pids["radio"], signal.SIGTERM)
    received.wait("event", name="radio", state=100)
    wait_for(lambda: not alive(pids["supvisors"]), "the agent ends")
    assert list(host.tmpdir.iterdir()) == []


def test_next_supervisord_replaces_the_old_agent_and_adopts_its_programs(
    host: LiveHost, received: ReceivedEvents, pids: dict[str, int]
) -> None:
    host.start()
    assert not alive(pids["supvisors"])
    assert host.agent_pid() != pids["supvisors"]
    assert host.info("radio")["pid"] == pids["radio"]
    assert phrase("another process is listening", "agent/startup.py") not in host.log()
    status = host.rpc().supvisors.get_process_info("camera")
    assert status[0]["statename"] == "RUNNING"
    assert received.bodies("event", name="camera", state=100) == []


def test_next_supervisord_replaces_a_frozen_old_agent(
    host: LiveHost, received: ReceivedEvents, pids: dict[str, int]
) -> None:
    (left,) = host.tmpdir.iterdir()
    os.kill(pids["supvisors"], signal.SIGSTOP)
    host.start()
    assert not alive(pids["supvisors"])
    assert not left.exists(), "the next supervisord removes the old sockets"


def test_programs_are_adopted_after_the_pid_table_was_deleted_without_a_supervisord(
    host: LiveHost, received: ReceivedEvents, pids: dict[str, int]
) -> None:
    """systemd-logind empties a user's part of /dev/shm when that user logs out."""
    (directory,) = host.pid_tables()
    shutil.rmtree(directory)
    wait_for(host.pid_tables, "the agent restores the table", 5, every_s=0.1)
    host.start()
    assert host.info("radio")["pid"] == pids["radio"]
    assert host.pid_tables() == [directory]
