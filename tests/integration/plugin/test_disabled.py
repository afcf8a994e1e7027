"""A disabled program is not started by Supervisor's commands, `autostart` or `autorestart`.

The error explains how to enable the program. This also works while the agent is stopped.
"""

from __future__ import annotations

import os
import signal
from xmlrpc.client import Fault

import pytest
from supervisor.supervisorctl import LSBInitExitStatuses
from supervisor.xmlrpc import Faults

from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.supervisorctl import PLUGIN, ctl

PROGRAMS = """
    [group:band]
    programs = off, on
    [program:off]
    command = sleep 1000
    startsecs = 0
    autorestart = true
    [program:on]
    command = sleep 1000
    startsecs = 0
"""
HINT = "disabled: run 'supvisors enable band:off' first"


def states(host: LiveHost) -> tuple[str, str]:
    return host.info("band:off")["statename"], host.info("band:on")["statename"]


def test_supervisor_cannot_start_a_disabled_program_until_it_is_enabled(host: LiveHost) -> None:
    options = f"address_list = alpha\nevent_port = {host.event_port}\nstate_dir = %(here)s/state\n"
    host.write(PROGRAMS, options, BASE + PLUGIN)
    host.start()
    host.wait_executed()
    host.wait_state("band:off", "RUNNING")
    host.rpc().supvisors.disable("band:off")
    crashed(host)
    refused(host)
    host.ctl("stop", "supvisors")
    refused(host)
    reloaded(host)
    host.rpc().supvisors.enable("band:off")
    assert ctl(host, "start", "band:off") == "band:off: started\n"


def crashed(host: LiveHost) -> None:
    """Check that `autorestart` skips the disabled program, but restarts another one."""
    os.kill(host.info("band:off")["pid"], signal.SIGKILL)
    host.wait_state("band:off", "EXITED")
    crashed = host.info("band:on")["pid"]
    os.kill(crashed, signal.SIGKILL)
    wait_for(lambda: host.info("band:on")["pid"] not in (0, crashed))
    assert states(host) == ("EXITED", "RUNNING")


def reloaded(host: LiveHost) -> None:
    """Check that a reload skips its `autostart`, and that a start is still rejected."""
    host.wait_executed()
    host.rpc().supervisor.restart()
    wait_for(lambda: host.log().count("autostart of band:off is skipped") == 1)
    host.wait_ready()
    host.wait_state("band:on", "RUNNING")
    assert states(host) == ("STOPPED", "RUNNING")
    with pytest.raises(Fault, match=HINT):
        host.rpc().supervisor.startProcess("band:off")


def refused(host: LiveHost) -> None:
    """Check that each Supervisor start command rejects it, but starts the rest of its group."""
    rpc = host.rpc().supervisor
    with pytest.raises(Fault, match=HINT) as caught:
        rpc.startProcess("band:off")
    assert caught.value.faultCode == Faults.SPAWN_ERROR
    for start in (lambda: rpc.startProcessGroup("band"), rpc.startAllProcesses):
        rpc.stopProcess("band:on")
        reported = {each["name"]: each["description"] for each in start()}
        assert HINT in reported["off"]
        assert reported["on"] == "OK"
        assert states(host) == ("EXITED", "RUNNING")
    output = ctl(host, "start", "band:off", status=LSBInitExitStatuses.NOT_RUNNING)
    assert output == f"band:off: ERROR ({HINT})\n"
    assert "rejected a start command: band:off is disabled" in host.log()
