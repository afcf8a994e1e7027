"""A cluster in classic syntax, with a core of three servers and two consoles."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support import ports
from tests.support.cli.harness import run
from tests.support.live.harness import LiveHost, listen, wait_for

#: The consoles come first, so they would win an election in which they took part.
CONSOLES = ("console_1", "console_2")
SERVERS = ("server_1", "server_2", "server_3")

#: All hosts differ only in their port. The unix socket is for the test itself.
CONF = """
[inet_http_server]
port = 127.0.0.1:{port}
username = operator
password = secret

[unix_http_server]
file = %(here)s/supervisor.sock

[supervisord]
logfile = supervisord.log
pidfile = supervisord.pid
childlogdir = %(here)s
directory = /
nodaemon = true

[supervisorctl]
serverurl = http://127.0.0.1:{port}
username = operator
password = secret

[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface

[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface
supvisors_list = {instances}
core_identifiers = server_1, server_2, server_3
synchro_options = CORE, TIMEOUT
synchro_timeout = 600
rules_files = etc/rules_*.xml
stats_periods = 5, 60
logfile = AUTO

[ctlplugin:supvisors]
supervisor.ctl_factory = supvisors.supvisorsctl:make_supvisors_controller_plugin

[group:plant]
programs = control

[program:control]
command = sleep 1000
autostart = false
startsecs = 0
"""

RULES = """<root>
  <alias name="servers">server_1, server_2, server_3</alias>
  <application name="plant">
    <start_sequence>1</start_sequence>
    <programs>
      <program name="control">
        <identifiers>servers</identifiers>
        <start_sequence>1</start_sequence>
        <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
      </program>
    </programs>
  </application>
</root>
"""


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[dict[str, LiveHost]]:
    """The configured hosts by name. None of them is started."""
    http_ports = {name: ports.free_port(in_a_row=2) for name in (*CONSOLES, *SERVERS)}
    instances = ", ".join(
        f"<{name}>127.0.0.1:{port}:{ports.internal_port()}" for name, port in http_ports.items()
    )
    made = {name: LiveHost(tmp_path / name, port + 1) for name, port in http_ports.items()}
    for name, host in made.items():
        (host.directory / "etc").mkdir(parents=True)
        (host.directory / "etc" / "rules_plant.xml").write_text(RULES)
        host.conf.write_text(CONF.format(port=http_ports[name], instances=instances))
    try:
        yield made
    finally:
        for host in made.values():
            host.clean()


def master_of(host: LiveHost) -> str | None:
    """Return the master that a host follows, '' if it has none, or None if it does not respond."""
    try:
        return str(host.rpc().supvisors.get_status()["master"] or "")
    except (OSError, Fault):
        return None


def runs_control(host: LiveHost) -> bool:
    return ["sleep", "1000"] in host.processes().values()


def cut_power(host: LiveHost) -> None:
    host.end_processes()
    host.wait_ended()


@pytest.mark.long("live-long")
def test_three_servers_work_without_their_consoles_which_can_issue_commands_when_on(
    hosts: dict[str, LiveHost],
) -> None:
    first, second, third = (hosts[name] for name in SERVERS)
    console = hosts["console_1"]
    with listen(first.event_port) as received:
        for name in SERVERS:
            hosts[name].launch()
        received.wait("supvisors", statename="OPERATION")  # long before synchro_timeout
    wait_for(lambda: runs_control(first), first.agent_log)

    cut_power(first)  # two of five hosts are left
    wait_for(lambda: runs_control(second), second.agent_log)

    console.launch()
    wait_for(lambda: master_of(console) == "server_2", console.log)
    # Until the other server has connected too, the console has no quorum and shows Down.
    api = console.rpc().supvisors
    wait_for(lambda: api.get_status()["cluster_health"] == "Degraded", console.agent_log)
    stopped = run("stop", "plant", "-c", console.conf, cwd=console.directory)
    assert stopped.returncode == 0, stopped.stderr
    assert not runs_control(second)
    started = console.run_ctl("start_application", "CONFIG", "plant")
    assert started.returncode == 0, started.stdout
    assert runs_control(second)

    hosts["console_2"].launch()
    wait_for(lambda: master_of(hosts["console_2"]) == "server_2", hosts["console_2"].log)
    cut_power(second)  # three of five hosts are left, but only one of the core
    wait_for(lambda: "no quorum" in str(third.rpc().supvisors.get_warnings()), third.agent_log)
    wait_for(lambda: master_of(console) == "", console.agent_log)
    assert not runs_control(third)
