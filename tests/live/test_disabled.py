"""What an operator has disabled is started by nobody: Supervisor's own commands say how to end
that, and a crash ends it for good. Supervisord knows it without its agent, too."""

from __future__ import annotations

import os
import signal
from xmlrpc.client import Fault

import pytest
from supervisor.supervisorctl import LSBInitExitStatuses
from supervisor.xmlrpc import Faults

from tests.live.harness import BASE, Site, wait_for
from tests.live.test_supervisorctl import PLUGIN, ctl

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
CURE = "disabled: run 'supvisors enable band:off' first"


def states(site: Site) -> tuple[str, str]:
    return site.info("band:off")["statename"], site.info("band:on")["statename"]


def test_supervisor_starts_it_only_when_it_is_enabled(site: Site) -> None:
    options = f"address_list = alpha\nevent_port = {site.event_port}\nstate_dir = %(here)s/state\n"
    site.write(PROGRAMS, options, BASE + PLUGIN)
    site.start()
    site.wait_executed()
    site.wait_state("band:off", "RUNNING")
    site.rpc().supvisors.disable("band:off")
    crashed(site)
    refused(site)
    site.ctl("stop", "supvisors")
    refused(site)
    reloaded(site)
    site.rpc().supvisors.enable("band:off")
    assert ctl(site, "start", "band:off") == "band:off: started\n"


def crashed(site: Site) -> None:
    """Its autorestart is a start, too; that of a program that crashes later comes."""
    os.kill(site.info("band:off")["pid"], signal.SIGKILL)
    site.wait_state("band:off", "EXITED")
    crashed = site.info("band:on")["pid"]
    os.kill(crashed, signal.SIGKILL)
    wait_for(lambda: site.info("band:on")["pid"] not in (0, crashed))
    assert states(site) == ("EXITED", "RUNNING")


def reloaded(site: Site) -> None:
    """Its autostart is held back, and then it is refused as before."""
    site.wait_executed()
    site.rpc().supervisor.restart()
    wait_for(lambda: site.log().count("autostart of band:off is skipped") == 1)
    site.wait_ready()
    site.wait_state("band:on", "RUNNING")
    assert states(site) == ("STOPPED", "RUNNING")
    with pytest.raises(Fault, match=CURE):
        site.rpc().supervisor.startProcess("band:off")


def refused(site: Site) -> None:
    """Each of Supervisor's own ways to start it says why not; the others of its group start."""
    rpc = site.rpc().supervisor
    with pytest.raises(Fault, match=CURE) as caught:
        rpc.startProcess("band:off")
    assert caught.value.faultCode == Faults.SPAWN_ERROR
    for start in (lambda: rpc.startProcessGroup("band"), rpc.startAllProcesses):
        rpc.stopProcess("band:on")
        told = {each["name"]: each["description"] for each in start()}
        assert CURE in told["off"]
        assert told["on"] == "OK"
        assert states(site) == ("EXITED", "RUNNING")
    said = ctl(site, "start", "band:off", status=LSBInitExitStatuses.NOT_RUNNING)
    assert said == f"band:off: ERROR ({CURE})\n"
    assert "rejected a start command: band:off is disabled" in site.log()
