"""Commands that affect other hosts: stopping remote processes, and rejected calls."""

from __future__ import annotations

from pathlib import Path
from xmlrpc.client import Fault, ServerProxy

import pytest

from tests.support.live.cluster import LiveCluster, cluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

PROGRAMS = """
[program:camera]
command = sleep 1000
startsecs = 0

[program:echo]
command = echo
startsecs = 0
autorestart = false
autostart = false
exitcodes = 0

[program:stubborn]
command = /bin/sh -c "trap '' TERM; while :; do sleep 0.1; done"
startsecs = 0
stopwaitsecs = 1
killasgroup = true
"""


@pytest.mark.parametrize("password", [False, True])
def test_inet_http_server_without_a_password_rejects_cluster_commands(
    host: LiveHost, password: bool
) -> None:
    port = free_port()
    users = "username = me\npassword = secret\n" if password else ""
    host.write(f"[inet_http_server]\nport = 127.0.0.1:{port}\n{users}\n{PROGRAMS}")
    host.start()
    login = "me:secret@" if password else ""
    with ServerProxy(f"http://{login}127.0.0.1:{port}") as proxy:
        assert proxy.supvisors.get_master_address() == "alpha"
        controls = {"stop_process": ("nobody", True), "fence": ("nobody",), "unfence": ("nobody",)}
        for method, params in controls.items():
            with pytest.raises(Fault, match="BAD_NAME" if password else "has no password"):
                getattr(proxy.supvisors, method)(*params)
    with pytest.raises(Fault, match="BAD_NAME"):  # through the unix socket
        host.rpc().supvisors.fence("nobody")


def running_on(hosts: LiveCluster, name: str) -> list[str]:
    (found,) = (p for p in hosts.shows("alpha")["processes"] if p["process_name"] == name)
    return list(found["addresses"])


def test_stop_reaches_all_hosts_and_start_args_runs_only_locally(tmp_path: Path) -> None:
    with cluster(tmp_path, programs=PROGRAMS) as hosts:
        hosts.start()
        wait_for(lambda: running_on(hosts, "camera") == [*hosts.names])
        hosts.wait_agreement()
        rpc = hosts.by_name["alpha"].rpc().supvisors

        assert rpc.stop_process("camera", True) is True
        assert {host.states()["camera:camera"] for host in hosts.by_name.values()} == {"STOPPED"}

        wait_for(lambda: running_on(hosts, "stubborn") == [*hosts.names])
        assert rpc.stop_process("stubborn:*", True) is True
        assert {host.states()["stubborn:stubborn"] for host in hosts.by_name.values()} == {
            "STOPPED"
        }

        with pytest.raises(Fault, match=r"NOT_RUNNING.*is not running on any host"):
            rpc.stop_process("camera", True)
        with pytest.raises(Fault, match=r"BAD_NAME.*known"):
            rpc.stop_process("nobody", False)

        assert rpc.start_args("echo", "one 'two three'", True) is True
        hosts.by_name["alpha"].wait_output("echo", "one two three")
        assert hosts.by_name["beta"].states()["echo:echo"] == "STOPPED"
        with pytest.raises(Fault, match=r"BAD_ARGUMENTS|INCORRECT_PARAMETERS"):
            rpc.start_args("echo", "an 'open quote", True)
