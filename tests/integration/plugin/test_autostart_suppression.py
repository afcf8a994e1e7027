"""`autostart` skips programs that an operator has stopped or disabled.

This applies when supervisord starts, after a reload and when a group is added. A stopped program
can still be started manually.
"""

from __future__ import annotations

import json
import re

import pytest

from supvisors.domain.model import ProcessState
from supvisors.domain.runs import BY_AUTORESTART, BY_COMMAND
from tests.support.live.harness import LiveHost
from tests.support.live.probe import Probe
from tests.support.ports import free_port

STARTING = ProcessState.STARTING
RUNNING = ProcessState.RUNNING

PROGRAMS = """
    [program:free]
    command = sleep 1000
    startsecs = 0

    [group:band]
    programs = stopped, disabled, other
    [program:stopped]
    command = sh -c "sleep 0.2; exit 3"
    startsecs = 0
    autorestart = true
    stopasgroup = true
    [program:disabled]
    command = sleep 1000
    startsecs = 0
    [program:other]
    command = sleep 1000
    startsecs = 0
"""


@pytest.fixture
def held(host: LiveHost, probe: Probe) -> Probe:
    """A host on which an operator has stopped one of four programs and disabled another."""
    state_dir = host.directory / "supervisord.state"  # the default
    state_dir.mkdir()
    programs = [
        {"namespec": "band:stopped", "stopped_at": 1},
        {"namespec": "band:disabled", "is_disabled": True},
        {"namespec": "band:other"},
        {"namespec": "supvisors:supvisors", "stopped_at": 1},
    ]
    content = {"v": 1, "instructions": [{"programs": programs}]}
    (state_dir / "instructions.json").write_text(json.dumps(content))
    options = f"address_list = alpha\nevent_port = {free_port()}\n"
    host.write(PROGRAMS, options)
    host.start()
    return probe


def wait_others(probe: Probe, count: int) -> None:
    for name in ("free", "other"):
        probe.inputs.wait("ProcessChanged", count, name=name, state=RUNNING)


def assert_held_back(host: LiveHost, probe: Probe) -> None:
    """Assert that both are still stopped. They would have started together with the others."""
    states = host.states()
    assert states["band:stopped"] == states["band:disabled"] == "STOPPED"
    assert host.info("band:stopped")["description"] == "Not started"
    for name in ("stopped", "disabled"):
        assert probe.inputs.states("band", name) == []


def test_autostart_skips_stopped_programs_when_supervisord_starts(
    host: LiveHost, held: Probe
) -> None:
    wait_others(held, 1)
    assert_held_back(host, held)
    assert re.search(r"band:stopped .*skipped.*operator.*stopped", host.log())
    assert host.log().count("is skipped") == 2, "the agent is not"


def test_autostart_skips_stopped_programs_after_a_reload(host: LiveHost, held: Probe) -> None:
    wait_others(held, 1)
    host.wait_executed()
    host.rpc().supervisor.restart()
    held.inputs.wait("GroupsReset")
    wait_others(held, 2)
    assert_held_back(host, held)


def test_autostart_skips_stopped_programs_when_their_group_is_added(
    host: LiveHost, held: Probe
) -> None:
    wait_others(held, 1)
    host.wait_executed()
    rpc = host.rpc().supervisor
    rpc.stopProcessGroup("band")
    rpc.removeProcessGroup("band")
    rpc.addProcessGroup("band")
    held.inputs.wait("GroupAdded")
    held.inputs.wait("ProcessChanged", 2, name="other", state=RUNNING)
    assert_held_back(host, held)


def test_a_manual_start_overrides_a_stop_but_not_a_disable(host: LiveHost, held: Probe) -> None:
    wait_others(held, 1)
    assert "is disabled" in held.do("start", namespec="band:disabled")[1]
    host.ctl("start", "band:stopped")  # reports a spawn error if the program has already exited
    assert held.inputs.wait("ProcessChanged", name="stopped", state=STARTING)["cause"] == BY_COMMAND
    again = held.inputs.wait("ProcessChanged", 2, name="stopped", state=STARTING)
    assert again["cause"] == BY_AUTORESTART, "an automatic restart is not held back"


def test_damaged_instructions_file_does_not_suppress_autostart(host: LiveHost, held: Probe) -> None:
    wait_others(held, 1)
    host.wait_executed()
    (host.directory / "supervisord.state" / "instructions.json").write_text("{")
    host.rpc().supervisor.restart()
    held.inputs.wait("GroupsReset")
    held.inputs.wait("ProcessChanged", name="disabled", state=RUNNING)
    assert "cannot read" in host.log()
    host.wait_ready()
