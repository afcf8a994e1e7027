"""The agent as a program of supervisord: facts 8 to 10 and 16 of test_plugin_facts.py.

The plugin adds the program, and most tests run a stub agent in it.
"""

from __future__ import annotations

import os
import pwd
import signal
import socket
import stat
import sys
import time
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.probe import Probe
from tests.support.messages import assert_mentions, internal_errors, phrase

STARTING = ProcessState.STARTING
RUNNING = ProcessState.RUNNING
STOPPING = ProcessState.STOPPING
STOPPED = ProcessState.STOPPED

SLEEPER = """
    [program:sleeper]
    command = sleep 1000
    startsecs = 0
"""

TWO = (
    SLEEPER
    + """
    [program:early]
    command = sleep 1000
    startsecs = 0
    priority = 0
"""
)


def tap_of(probe: Probe) -> Path:
    """Return the path of the tap's socket, once there is one."""
    probe.inputs.wait("HelloFrame")
    (path,) = probe.host.tmpdir.glob("*/tap.sock")
    return path


# --- fact 8: the program without a section ------------------------------------------------


def test_fact_08_reread_and_update_do_not_restart_the_agent(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER)
    host.start()
    pid = host.agent_pid()
    assert "No config updates" in host.ctl("reread")
    assert host.ctl("update") == ""
    host.write(TWO)
    assert host.ctl("update").strip() == "early: added process group"
    probe.inputs.wait("ProcessChanged", name="early", state=RUNNING)
    assert host.agent_pid() == pid


def test_fact_08_agent_program_is_added_again_after_a_reload(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER)
    host.start()
    before = host.agent_pid()
    host.rpc().supervisor.restart()
    probe.inputs.wait("HelloFrame", 2)
    host.wait_ready()
    assert host.agent_pid() != before
    assert sorted(host.states()) == ["sleeper:sleeper", "supvisors:supvisors"]
    assert "No config updates" in host.ctl("reread")


def test_fact_08_user_section_overrides_the_default_agent_program(
    host: LiveHost, probe: Probe
) -> None:
    host.write(
        f"""
        [program:supvisors]
        command = {sys.executable} -P -m supvisors.agent
        environment = MINE="yes",
        startsecs = 0
        priority = 7
        """
    )
    host.start()
    (config,) = host.rpc().supervisor.getAllConfigInfo()
    assert (config["startsecs"], config["group_prio"]) == (0, 7)
    environ = Path(f"/proc/{host.agent_pid()}/environ").read_bytes().split(b"\0")
    assert b"MINE=yes" in environ
    assert f"SUPVISORS_TAP={tap_of(probe)}".encode() in environ
    assert host.ctl("update") == ""


def test_fact_08_options_are_expanded_before_they_reach_the_agent(
    host: LiveHost, probe: Probe
) -> None:
    more = host.directory / "more"
    more.mkdir()
    more.joinpath("site.conf").write_text("[supvisors]\nstate_dir = %(here)s/state\n")
    host.environment["COLOUR"] = "blue"
    host.write(
        supvisors="""
        logfile = %(here)s/agent.log
        loglevel = %(ENV_COLOUR)s
        rules_file = %(nothing)s
        [include]
        files = more/*.conf
        """
    )
    host.start()
    hello = probe.inputs.wait("HelloFrame")
    assert hello["options"] == {
        "logfile": f"{host.directory}/agent.log",
        "loglevel": "blue",
        "rules_file": "%(nothing)s",
        "state_dir": f"{more}/state",
    }
    assert list(hello["problems"]) == ["rules_file"]
    assert "nothing" in hello["problems"]["rules_file"]


# --- fact 9: first started, last stopped ---------------------------------------------------


def test_fact_09_agent_starts_first_and_stops_last(host: LiveHost, probe: Probe) -> None:
    host.write(TWO)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.wait_state("supvisors", "RUNNING")
    assert host.stop() == 0
    changes = [(line["name"], line["state"]) for line in probe.inputs.lines("ProcessChanged")]
    assert [name for name, state in changes if state == STARTING] == [
        "supvisors",
        "early",
        "sleeper",
    ]
    assert changes[-5:] == [
        ("sleeper", STOPPING),
        ("sleeper", STOPPED),
        ("early", STOPPING),
        ("early", STOPPED),
        ("supvisors", STOPPING),
    ]


def test_fact_09_stop_all_does_not_stop_the_agent(host: LiveHost, probe: Probe) -> None:
    host.write(TWO)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.wait_executed()
    pid = host.agent_pid()
    assert sorted(host.ctl("stop", "all").split("\n")) == ["", "early: stopped", "sleeper: stopped"]
    for name in ("early", "sleeper"):
        probe.inputs.wait("ProcessChanged", name=name, state=STOPPED)
    assert host.agent_pid() == pid
    host.ctl("restart", "all")
    probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    assert host.agent_pid() == pid


def test_fact_09_an_agent_that_is_stopped_by_name_stays_stopped(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    assert host.ctl("stop", "supvisors") == "supvisors: stopped\n"
    for action in ("stop", "start"):  # so that supervisord has had something to do since
        host.ctl(action, "sleeper")
    assert host.info("supvisors")["statename"] == "STOPPED"
    assert host.ctl("start", "supvisors") == "supvisors: started\n"
    probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)


def test_startup_error_makes_the_agent_fatal_and_is_reported_everywhere(
    host: LiveHost, probe: Probe
) -> None:
    words = "event_port = sixty: it is no number: write one"
    host.write(SLEEPER, supvisors=f"refuse = {words}")
    host.start(ready=False)
    assert words in host.wait_state("supvisors", "FATAL")["spawnerr"]
    assert f"supvisors: {words}" in host.log()
    assert host.info("sleeper")["statename"] == "RUNNING"
    assert len(probe.inputs.lines("HelloFrame")) == 1, "it is not tried again and again"
    with pytest.raises(Fault, match="event_port = sixty") as fault:
        host.rpc().supvisors.get_supvisors_state()
    assert fault.value.faultString == f"FAILED: {words}"

    again = host.ctl("start", "supvisors")
    # On a busy machine, the agent may fail only after `startsecs`.
    assert again.startswith(("supvisors: ERROR", "supvisors: started"))
    assert "Traceback" not in again
    host.wait_state("supvisors", "FATAL")
    host.write(SLEEPER)
    assert host.ctl("update") == ""
    assert host.ctl("start", "supvisors") == "supvisors: started\n"
    host.wait_ready()


# --- fact 10: the agent's socket, user and lifetime - --------------------------------------


def test_fact_10_only_the_agent_may_connect_to_the_socket_of_the_plugin(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    path = tap_of(probe)
    for entry, mode in ((path, 0o600), (path.parent, 0o700)):
        status = entry.stat()
        assert stat.S_IMODE(status.st_mode) == mode
        assert status.st_uid == os.getuid()
    with socket.socket(socket.AF_UNIX) as other_client:
        other_client.connect(str(path))
        other_client.settimeout(10)
        assert other_client.recv(1) == b""
    assert_mentions(host.log(), "refused", f"process {os.getpid()}:", "only the agent")
    assert probe.do("stop", namespec="sleeper") == ("", "")


def test_fact_10_agent_runs_as_the_configured_user(host: LiveHost, probe: Probe) -> None:
    nobody = pwd.getpwnam("nobody").pw_uid
    host.tmpdir.chmod(0o711)
    host.write(SLEEPER, supvisors="user = nobody")
    host.start(ready=False)
    host.wait_state("sleeper", "RUNNING")
    if os.getuid() == 0:
        (path,) = host.tmpdir.glob("*/tap.sock")
        assert path.stat().st_uid == path.parent.stat().st_uid == nobody
        configs = {config["name"]: config for config in host.rpc().supervisor.getAllConfigInfo()}
        assert configs["supvisors"]["uid"] == nobody
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
    else:
        problem = probe.inputs.wait("HelloFrame")["problems"]["user"]
        assert "supervisord does not run as root" in problem


def test_fact_10_unknown_agent_user_does_not_stop_other_programs(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER, supvisors="user = nobody-of-this-name")
    host.start()
    host.wait_state("sleeper", "RUNNING")
    assert "nobody-of-this-name" in probe.inputs.wait("HelloFrame")["problems"]["user"]


#: Puts a directory where the socket is to be.
SPOIL = """
import os
from supvisors.plugin.config import config_hook

def make_rpcinterface(supervisord):
    os.makedirs(config_hook.PATHS.tap, exist_ok=True)
    return object()
"""

WITH_SPOIL = """
    [rpcinterface:spoil]
    supervisor.rpcinterface_factory = spoil:make_rpcinterface
"""


@pytest.mark.parametrize("reload", [False, True])
def test_a_socket_that_cannot_be_created_is_reported_and_retried(
    host: LiveHost, probe: Probe, reload: bool
) -> None:
    host.module_path("spoil.py").write_text(SPOIL)
    host.write(WITH_SPOIL + SLEEPER)
    host.start(ready=False)
    if reload:
        host.rpc().supervisor.restart()
        wait_for(lambda: host.log().count("cannot create the agent's socket") == 2, "it reloads")
        wait_for(host.responds, "supervisord responds")
    host.wait_state("sleeper", "RUNNING")
    with pytest.raises(Fault, match=f"make {host.tmpdir} writable"):
        host.rpc().supvisors.get_supvisors_state()
    os.kill(host.info("sleeper")["pid"], signal.SIGKILL)
    host.wait_state("sleeper", "RUNNING")
    (obstacle,) = host.tmpdir.glob("*/tap.sock")
    obstacle.rmdir()
    host.wait_ready()
    assert host.stop() == 0
    assert not internal_errors(host.log())
    assert list(host.tmpdir.iterdir()) == []


# --- fact 16: the watchdog -----------------------------------------------------------------


def test_an_agent_that_is_slow_to_start_is_not_replaced(host: LiveHost) -> None:
    """Every agent starts slowly on a host that starts all its programs at once."""
    host.write(
        f"""
    [program:supvisors]
    command = sh -c "sleep 25; exec {sys.executable} -P -m supvisors.agent"
    """
    )
    host.start()
    assert phrase("killed and restarted", "plugin/own_programs/agent_program.py") not in host.log()


@pytest.mark.parametrize(("startsecs", "state"), [(1, "RUNNING"), (600, "STARTING")])
def test_fact_16_a_hanging_agent_is_replaced(
    host: LiveHost, probe: Probe, startsecs: int, state: str
) -> None:
    host.write(
        f"""{SLEEPER}
    [program:supvisors]
    command = {sys.executable} -P -m supvisors.agent
    startsecs = {startsecs}
    """
    )
    host.start()
    host.wait_state("supvisors", state)
    agent = host.agent_pid()
    began_s = time.monotonic()
    os.kill(agent, signal.SIGSTOP)
    # Meanwhile supervisord keeps working, and calls to the agent time out with a fault.
    host.rpc().supervisor.stopProcess("sleeper")
    host.rpc().supervisor.startProcess("sleeper")
    with pytest.raises(Fault, match="the agent does not answer"):
        host.rpc().supvisors.get_process_info("sleeper")
    assert time.monotonic() - began_s < 15
    probe.inputs.wait("HelloFrame", 2)
    assert time.monotonic() - began_s < 30
    assert host.agent_pid() != agent
    probe.inputs.wait("ProcessChanged", 2, name="sleeper", state=RUNNING)
    assert f"the agent (pid {agent}) has not responded" in host.log()
