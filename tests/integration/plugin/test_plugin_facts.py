"""The plugin handles each behaviour of supervisord that it depends on.

The facts are numbered as in `docs/internals/supervisor.md`. Facts 8 to 10 and 16 are in
test_agent_program.py, and 13 and 14 in test_process_facts.py. Fact 12 (ticks are late) concerns
only the agent.
"""

from __future__ import annotations

import os
import signal
import textwrap
import time
from collections.abc import Callable
from xmlrpc.client import Fault, ServerProxy

import pytest
from supervisor.xmlrpc import Faults

from supvisors.domain.model import ProcessState
from tests.support.live.harness import (
    BASE,
    LiveHost,
    OneCallTransport,
    alive,
    wait_for,
    wait_program,
)
from tests.support.live.probe import Probe
from tests.support.ports import free_port

STARTING = ProcessState.STARTING
RUNNING = ProcessState.RUNNING
BACKOFF = ProcessState.BACKOFF
STOPPED = ProcessState.STOPPED
EXITED = ProcessState.EXITED
FATAL = ProcessState.FATAL

#: It holds none of supervisord's pipes, whose end would wake supervisord as well.
SLEEPER = """
    [program:sleeper]
    command = sh -c "exec sleep 1000 >/dev/null 2>&1"
    startsecs = 0
    autorestart = true
"""

Broken = Callable[[str], None]


@pytest.fixture
def broken(host: LiveHost) -> Broken:
    """Return a function that makes plugin methods raise while the file `broken` exists.

    Its argument lists the methods as `module:Class.method`, separated by spaces.
    """

    def break_them(methods: str) -> None:
        host.module_path("breaker.py").write_text(BREAKER)
        host.environment["BREAK"] = methods
        host.directory.joinpath("broken").touch()

    return break_them


BREAKER = """
import functools, importlib, os

def fragile(method):
    @functools.wraps(method)
    def fails(*args, **kwargs):
        if os.path.exists("broken"):
            raise RuntimeError("broken on purpose")
        return method(*args, **kwargs)
    return fails

for path in os.environ["BREAK"].split():
    module, _, name = path.partition(":")
    owner = importlib.import_module("supvisors.plugin." + module)
    *classes, method = name.split(".")
    for attribute in classes:
        owner = getattr(owner, attribute)
    setattr(owner, method, fragile(getattr(owner, method)))

def make_rpcinterface(supervisord):
    return object()
"""

WITH_BREAKER = """
    [rpcinterface:breaker]
    supervisor.rpcinterface_factory = breaker:make_rpcinterface
"""


def assert_exits_are_reported_promptly(probe: Probe, started: int) -> None:
    """Kill the sleeper six times and check the delay. It has already started `started` times."""
    reported_after_s = 0.0
    for count in range(6):
        sleeper = {"group": "sleeper", "state": RUNNING}
        pid = probe.inputs.wait("ProcessChanged", started + count, **sleeper)["pid"]
        wait_program(pid, "sleep")
        killed_s = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        probe.inputs.wait("ProcessChanged", count + 1, group="sleeper", state=EXITED)
        reported_after_s += time.monotonic() - killed_s
    assert reported_after_s < 3, "without a wake-up each of six takes about a second"


def test_fact_01_an_exit_wakes_supervisord(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER)
    host.start()
    assert_exits_are_reported_promptly(probe, started=1)


def test_fact_02_forwarded_call_returns_without_a_polling_delay(
    host: LiveHost, probe: Probe
) -> None:
    host.write()
    host.start()
    began_s = time.monotonic()
    for number in range(20):
        answer = host.rpc().supvisors.get_process_info(f"process_{number}")
        assert answer == ["get_process_info", f"process_{number}"]
    assert time.monotonic() - began_s < 5, "each of twenty would take a second"


def test_fact_03_many_groups_stop_without_a_delay_per_group(host: LiveHost, probe: Probe) -> None:
    host.write(
        "".join(f"[program:idle_{n}]\ncommand = sleep 1000\nautostart = false\n" for n in range(15))
    )
    host.start()
    began_s = time.monotonic()
    assert host.stop() == 0
    assert time.monotonic() - began_s < 5, "each of fifteen would take a second"


ENTRIES = {
    "records": "tap.tap:Tap._on_state tap.tap:Tap._on_group_added tap.tap:Tap._on_group_removed",
    "stopping": "tap.tap:Tap._on_stopping assembly:Assembly._has_stopped_group",
    "agent": "own_programs.agent_program:AgentProgram._on_state "
    "own_programs.agent_program:AgentProgram._on_tick",
    "spawn": "own_programs.agent_program:AgentProgram.admit_spawn tap.tap:Tap._flush_starting",
    "causes": "control.causes:Causes.record_start control.causes:Causes.record_stop",
    "runs": "control.run_control:RunControl.admit_spawn control.run_control:RunControl.observe "
    "control.run_control:RunControl.poll control.families:Families.defers_exit "
    "control.run_control:RunControl.end",
    "intents": "recovery.run_files:RunFiles.instructions",
    "poll": "main_loop.wake:Wakeups.shorten main_loop.wake:Wakeups.at main_loop.wake:Wakeups.soon",
    "connections": "tap.server:TapConnection._read tap.server:TapConnection._write",
    "listener": "tap.server:TapListener._accept",
    "list": "tap.tap:Tap.processes assembly:Assembly._hello",
    "lines": "assembly:Assembly._handle_agent_message rpc.forwarding:PendingCalls.handle_response",
    "options": "config.config_hook:collect config.config_hook:add_agent_program",
}


@pytest.mark.parametrize("entry", ENTRIES)
def test_fact_04_plugin_exception_does_not_terminate_supervisord(
    host: LiveHost, probe: Probe, broken: Broken, entry: str
) -> None:
    broken(ENTRIES[entry])
    host.write(WITH_BREAKER + SLEEPER)
    host.start(ready=False)
    host.wait_state("sleeper", "RUNNING")
    host.write(WITH_BREAKER + SLEEPER.replace("sleeper", "dozer"))
    host.ctl("update")
    assert host.wait_state("dozer", "RUNNING")
    assert "sleeper:sleeper" not in host.states()
    host.ctl("stop", "all")
    assert host.info("dozer")["statename"] == "STOPPED"
    if entry != "stopping":  # some are used only once the agent has connected
        wait_for(lambda: "broken on purpose" in host.log(), "the entry is used")
    assert host.stop() == 0
    assert "broken on purpose" in host.log(), "the entry was used"


def test_fact_05_commands_work_while_the_event_stream_is_blocked(
    host: LiveHost, probe: Probe
) -> None:
    long_name = "n" * 4000  # so that few records fill what the kernel holds for a reader
    host.write(
        f"""
        [program:{long_name}]
        command = sleep 1000
        startsecs = 0
        autostart = false
        autorestart = false
        stdout_logfile = NONE
        stderr_logfile = NONE
        """
    )
    host.start()
    before = len(probe.inputs.numbered())
    probe.send({"order": "stop reading"})
    cycles = 40
    for _ in range(cycles):
        assert probe.do("start", namespec=long_name) == ("", "")
        os.kill(host.info(long_name)["pid"], signal.SIGKILL)
        host.wait_state(long_name, "EXITED")
    assert len(probe.inputs.numbered()) < before + cycles * 3, "the stream was blocked"
    probe.send({"order": "read again"})
    probe.inputs.wait("ProcessChanged", cycles, name=long_name, state=EXITED)
    assert probe.inputs.states(long_name) == [STARTING, RUNNING, EXITED] * cycles


def test_fact_06_two_http_servers_have_one_plugin(host: LiveHost, probe: Probe) -> None:
    port = free_port()
    inet = f"[inet_http_server]\nport = 127.0.0.1:{port}\n"
    host.write(inet + textwrap.dedent(SLEEPER))
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    assert probe.inputs.states("sleeper") == [STARTING, RUNNING], "not once for each server"
    over_tcp = ServerProxy(
        "http://127.0.0.1", transport=OneCallTransport(None, None, f"http://127.0.0.1:{port}")
    )
    assert over_tcp.supvisors.get_process_info("a") == ["get_process_info", "a"]
    assert host.rpc().supvisors.get_process_info("b") == ["get_process_info", "b"]


def test_fact_06_plugin_reports_events_after_supervisord_daemonises(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER, base=BASE.replace("nodaemon = true", "nodaemon = false"))
    host.launch()
    assert host.wait_ended() == 0, "the process that was started is not the daemon"
    daemon = probe.inputs.wait("HelloFrame")["supervisord_pid"]
    assert host.directory.joinpath("supervisord.pid").read_text() == f"{daemon}\n"
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.wait_executed(daemon)
    host.rpc().supervisor.shutdown()
    wait_for(lambda: not alive(daemon), "the daemon ends")


def test_fact_06_without_an_http_server_there_is_no_plugin(host: LiveHost, probe: Probe) -> None:
    unix_server = "[unix_http_server]\nfile = %(here)s/supervisor.sock\n"
    host.write(SLEEPER, base=BASE.replace(unix_server, ""))
    host.launch()
    wait_for(lambda: "success: sleeper" in host.log(), "the program runs")
    assert host.stop() == 0
    assert "spawned: 'supvisors'" not in host.log()
    assert "add a [unix_http_server] section" in host.log()


def test_fact_07_reloads_leak_no_descriptor_and_keep_wakeups_working(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()

    def reload(number: int) -> None:
        host.rpc().supervisor.restart()
        probe.inputs.wait("GroupsReset", number)
        probe.inputs.wait("HelloFrame", number + 1)
        host.wait_ready()
        host.wait_state("sleeper", "RUNNING")

    reload(1)
    count = len(host.fds())  # may include a test connection that is just closing
    for number in range(2, 5):
        reload(number)
    wait_for(lambda: len(host.fds()) <= count, lambda: f"no more than {count}: {host.fds()}")
    assert_exits_are_reported_promptly(probe, started=5)


def test_fact_11_every_fault_is_one_that_supervisorctl_knows(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER)
    host.start()
    with pytest.raises(Fault) as of_the_agent:
        host.rpc().supvisors.get_application_info("any")
    host.rpc().supervisor.stopProcess("supvisors")
    with pytest.raises(Fault) as of_the_plugin:
        host.rpc().supvisors.get_process_info("any")
    assert of_the_agent.value.faultCode == of_the_plugin.value.faultCode == Faults.FAILED
    assert of_the_agent.value.faultString == "FAILED: of no known code"
    assert "supervisorctl start supvisors" in of_the_plugin.value.faultString
    with pytest.raises(Fault) as unknown:
        host.rpc().supvisors.dance()
    assert unknown.value.faultCode == Faults.UNKNOWN_METHOD


def test_fact_15_boot_id_and_record_numbering_survive_a_supervisord_reload(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    for number in (1, 2):
        host.rpc().supervisor.restart()
        probe.inputs.wait("GroupsReset", number)
        probe.inputs.wait("ProcessChanged", number + 1, name="sleeper", state=RUNNING)
        host.wait_ready()
    assert len({hello["boot"] for hello in probe.inputs.lines("HelloFrame")}) == 1
    numbers = [record["seq"] for record in probe.inputs.numbered()]
    assert numbers == list(range(1, len(numbers) + 1))
    assert [leaving["mode"] for leaving in probe.inputs.lines("SupervisordLeaving")] == [
        "reload"
    ] * 2


@pytest.mark.parametrize(
    "method",
    ["assembly:Assembly.attach", "assembly:Assembly._on_running", "assembly:Assembly.next_access"],
)
@pytest.mark.parametrize("when", ["start", "reload"])
def test_fact_17_an_error_in_the_factory_stops_neither_start_nor_reload(
    host: LiveHost, probe: Probe, broken: Broken, method: str, when: str
) -> None:
    broken(method)
    flag = host.directory / "broken"
    if when == "reload":
        flag.unlink()
    host.write(WITH_BREAKER + SLEEPER)
    host.start(ready=when == "reload")
    host.wait_state("sleeper", "RUNNING")
    if when == "reload":
        flag.touch()
        pid = host.info("sleeper")["pid"]
        host.rpc().supervisor.restart()
        wait_for(lambda: not alive(pid), "the reload stops all")
        wait_for(lambda: "broken on purpose" in host.log(), "the error is logged")
        wait_for(host.responds, "supervisord responds")
        host.wait_state("sleeper", "RUNNING")
    assert "broken on purpose" in host.log()
    with pytest.raises(Fault, match="FAILED: "):
        host.rpc().supvisors.get_process_info("any")
    flag.unlink()
    host.rpc().supervisor.restart()
    host.wait_ready()
