"""The agent and the HTTP server retry after temporary failures, and `status` explains the wait."""

from __future__ import annotations

import select
import socket
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from supvisors.cli.top.port_reader import LIVE, PortReader
from tests.support.cli.harness import run
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.status_check import status_check, wait_check_fails
from tests.support.messages import phrase
from tests.support.ports import internal_port
from tests.support.web.harness import HTTP_PROGRAM, PROGRAMS, hosted, make_certificate, receiving

RETRYING = "retrying automatically"
#: Runs a command in a new network namespace that has only the loopback addresses.
NO_NETWORK = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")


def wait_check_passes(host: LiveHost) -> None:
    wait_for(lambda: status_check(host)[0] == 0, lambda: str(status_check(host)), every_s=0.2)


def test_the_agent_starts_once_its_files_exist_and_its_ports_are_free(host: LiveHost) -> None:
    port = internal_port()
    logs = host.directory / "logs"
    rules = host.directory / "rules.xml"
    host.write(
        supvisors=f"""
        address_list = <alpha>127.0.0.1:{port}, <beta>127.0.0.1:{internal_port()}
        event_port = {host.event_port}
        logfile = {logs}/agent.log
        rules_file = {rules}
        """
    )
    with socket.create_server(("127.0.0.1", port)):
        host.start(ready=False)
        wait_check_fails(host, RETRYING, "logfile", "No such file")
        logs.mkdir(0o700)
        wait_check_fails(host, RETRYING, "rules_file", "No such file")
        rules.write_text("<root/>")
        wait_check_fails(host, RETRYING, "internal_port", f"sport = :{port}")
        wait_for(lambda: f"sport = :{port}" in host.info("supvisors")["description"], host.log)
    wait_for(lambda: "agent ready" in host.agent_log(), host.agent_log)
    assert RETRYING not in status_check(host)[1]
    assert "internal_port" in host.log()


@pytest.mark.long("live-long")
@pytest.mark.parametrize("has_run_before", [False, True])
def test_earlier_start_retries_on_a_busy_port_are_not_reported_as_a_crash_loop(
    host: LiveHost, has_run_before: bool
) -> None:
    port = internal_port()
    hosts = f"<alpha>127.0.0.1:{port}, <beta>127.0.0.1:{internal_port()}"
    host.write("", f"address_list = {hosts}\nevent_port = {host.event_port}\nsynchro_timeout = 1")
    if has_run_before:
        host.start()
        host.ctl("stop", "supvisors")
    with socket.create_server(("127.0.0.1", port)):
        if has_run_before:
            host.rpc().supervisor.startProcess("supvisors", False)
        else:
            host.start(ready=False)
        wait_for(lambda: host.agent_log().count("cannot start yet") >= 3, host.agent_log)
    host.wait_ready()
    assert phrase("crash loop", "core/explain/processes/failing.py") not in status_check(host)[1]


def test_programs_are_managed_while_the_event_port_is_held_and_its_clients_recover(
    tmp_path: Path,
) -> None:
    rules = tmp_path / "rules.xml"
    start = "<start_sequence>1</start_sequence>"
    radio = (
        f'<application name="radio">{start}<program name="radio">{start}</program></application>'
    )
    rules.write_text(f"<root>{radio}</root>")
    with hosted(tmp_path) as host, receiving() as receiver, ExitStack() as stack:
        port = host.supervisord.event_port
        hook = f"[supvisors_hook:chat]\nurl = {receiver.url}/chat\nstate = FATAL"
        host.write(PROGRAMS + hook, f"rules_file = {rules}")
        with socket.create_server(("127.0.0.1", port)) as holder:
            top = stack.enter_context(closing(PortReader("127.0.0.1", port, None)))
            host.supervisord.start()
            wait_for(lambda: host.supervisord.info("radio")["pid"], host.supervisord.agent_log)
            wait_check_fails(host.supervisord, RETRYING, "event_port", f"sport = :{port}")
            wait_for(lambda: host.anonymous.status_of("applications") == 200, host.log)
            # After invalid data, ZeroMQ never connects again by itself.
            while select.select([holder], [], [], 0)[0]:
                stack.enter_context(holder.accept()[0]).sendall(
                    b"\xff" + bytes(8) + b"\x7f\x03" * 40
                )

        wait_check_passes(host.supervisord)
        wait_for(lambda: host.anonymous.metric("agent_up") == 1, host.log)
        host.spawn("crash")
        assert "crash:crash is FATAL" in receiver.wait("/chat")[0]["text"]
        wait_for(lambda: top.read() is not None and top.freshness() == LIVE, top.freshness)


def test_the_http_server_listens_once_its_port_is_free(tmp_path: Path) -> None:
    with hosted(tmp_path) as host:
        host.write("")
        with socket.create_server(("127.0.0.1", host.port)):
            host.supervisord.start()
            wait_check_fails(host.supervisord, RETRYING, "http_port", f"sport = :{host.port}")
            with pytest.raises(Fault, match="not listening"):  # no sign-in link to that process
                host.supervisord.rpc().supvisors.open_session()
        host.anonymous.wait_ready()
        wait_check_passes(host.supervisord)


@pytest.mark.needs("netns", "openssl")
def test_a_host_recovers_when_its_addresses_and_its_certificate_arrive_late(host: LiveHost) -> None:
    def in_namespace(*command: str) -> str:
        return subprocess.check_output(
            ["nsenter", f"--target={host.pid}", "--net", *command], text=True
        )

    host.prefix = NO_NETWORK
    host.write(
        supvisors="""
        address_list = <one>192.0.2.7, <two>two.invalid
        synchro_timeout = 1
        state_dir = %(here)s/state
        event_port = 4000
        event_host = 192.0.2.8
        http_port = 4080
        http_host = 192.0.2.9
        http_certificate = %(here)s/server.crt
        http_key = %(here)s/server.key
        """,
        base=BASE.replace("identifier = alpha", "identifier = one"),
    )
    assert run("keys", "init", "-c", host.conf).returncode == 0
    host.conf.write_text(host.conf.read_text().replace("identifier = one", ""))
    host.start(ready=False)
    wait_check_fails(host, RETRYING, "no entry matches this host")
    in_namespace("ip", "address", "add", "192.0.2.7/32", "dev", "lo")
    host.wait_ready()  # the cluster does not wait for event_host

    unresolved = "does not resolve"
    wait_check_fails(host, RETRYING, f"two.invalid {unresolved}")
    assert run("absent", "two", "-c", host.conf).returncode == 0
    assert unresolved not in wait_check_fails(host, RETRYING, "event_host", "192.0.2.8")
    wait_check_fails(host, RETRYING, "http_certificate", "No such file")
    make_certificate(host.directory, "server")
    wait_check_fails(host, RETRYING, "http_host", "192.0.2.9")

    pids = host.agent_pid(), host.info(HTTP_PROGRAM)["pid"]
    for address in ("192.0.2.8", "192.0.2.9"):
        in_namespace("ip", "address", "add", f"{address}/32", "dev", "lo")
    wait_for(lambda: RETRYING not in status_check(host)[1], host.agent_log, every_s=0.2)
    listening = in_namespace("ss", "-ltn")
    assert "192.0.2.8:4000" in listening
    assert "192.0.2.9:4080" in listening
    assert (host.agent_pid(), host.info(HTTP_PROGRAM)["pid"]) == pids
