"""The agent and the HTTP server retry after temporary failures, and `status` explains the wait."""

from __future__ import annotations

import socket
import subprocess
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.cli.harness import run
from tests.live.harness import BASE, Site, wait_for
from tests.ports import internal_port
from tests.web.harness import DOOR, hosted, make_certificate

RETRYING = "retrying automatically"
#: Runs a command in a new network namespace that has only the loopback addresses.
NO_NETWORK = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")


def status_check(site: Site) -> tuple[int, str]:
    done = run("status", "--check", "-c", site.conf)
    return done.returncode, done.stdout + done.stderr


def wait_check_fails(site: Site, *words: str) -> str:
    """Wait until `status --check` fails with all `words` in one line, and return its output."""

    def output() -> str:
        code, text = status_check(site)
        is_found = any(all(word in line for word in words) for line in text.splitlines())
        return text if code == 1 and is_found else ""

    return wait_for(output, lambda: f"{words}: {status_check(site)}", every_s=0.2)


def wait_check_passes(site: Site) -> None:
    wait_for(lambda: status_check(site)[0] == 0, lambda: str(status_check(site)), every_s=0.2)


def test_the_agent_starts_once_its_files_exist_and_its_ports_are_free(site: Site) -> None:
    port = internal_port()
    logs = site.directory / "logs"
    rules = site.directory / "rules.xml"
    site.write(
        supvisors=f"""
        address_list = <alpha>127.0.0.1:{port}, <beta>127.0.0.1:{internal_port()}
        event_port = {site.event_port}
        logfile = {logs}/agent.log
        rules_file = {rules}
        """
    )
    with socket.create_server(("127.0.0.1", port)):
        with socket.create_server(("127.0.0.1", site.event_port)):
            site.start(ready=False)
            wait_check_fails(site, RETRYING, "logfile", "No such file")
            logs.mkdir(0o700)
            wait_check_fails(site, RETRYING, "rules_file", "No such file")
            rules.write_text("<root/>")
            wait_check_fails(site, RETRYING, "event_port", f"sport = :{site.event_port}")
        wait_check_fails(site, RETRYING, "internal_port", f"sport = :{port}")
        wait_for(lambda: f"sport = :{port}" in site.info("supvisors")["description"], site.log)
    wait_for(lambda: "agent ready" in site.agent_log(), site.agent_log)
    assert RETRYING not in status_check(site)[1]
    assert "event_port" in site.log()


@pytest.mark.long("live-long")
@pytest.mark.parametrize("has_run_before", [False, True])
def test_a_wait_that_is_over_is_not_reported_as_a_crash_loop(
    site: Site, has_run_before: bool
) -> None:
    site.write()
    if has_run_before:
        site.start()
        site.ctl("stop", "supvisors")
    with socket.create_server(("127.0.0.1", site.event_port)):
        if has_run_before:
            site.rpc().supervisor.startProcess("supvisors", False)
        else:
            site.start(ready=False)
        wait_for(lambda: site.agent_log().count("cannot start yet") >= 3, site.agent_log)
    site.wait_ready()
    assert "crash loop" not in status_check(site)[1]


def test_the_http_server_listens_once_its_port_is_free(tmp_path: Path) -> None:
    with hosted(tmp_path) as host:
        host.write("")
        with socket.create_server(("127.0.0.1", host.port)):
            host.site.start()
            wait_check_fails(host.site, RETRYING, "http_port", f"sport = :{host.port}")
            with pytest.raises(Fault, match="not listening"):  # no sign-in link to that process
                host.site.rpc().supvisors.open_session()
        host.anonymous.wait_ready()
        wait_check_passes(host.site)


@pytest.mark.needs("netns", "openssl")
def test_a_host_recovers_when_its_addresses_and_its_certificate_arrive_late(site: Site) -> None:
    def in_namespace(*command: str) -> str:
        return subprocess.check_output(
            ["nsenter", f"--target={site.pid}", "--net", *command], text=True
        )

    site.prefix = NO_NETWORK
    site.write(
        supvisors="""
        address_list = <one>192.0.2.7, <two>two.invalid
        synchro_timeout = 1
        state_dir = %(here)s/state
        event_port = 4000
        event_host = 192.0.2.8
        http_port = 4080
        http_host = 192.0.2.9
        http_certificate = %(here)s/door.crt
        http_key = %(here)s/door.key
        """,
        base=BASE.replace("identifier = alpha", "identifier = one"),
    )
    assert run("keys", "init", "-c", site.conf).returncode == 0
    site.conf.write_text(site.conf.read_text().replace("identifier = one", ""))
    site.start(ready=False)
    wait_check_fails(site, RETRYING, "no entry matches this host")
    in_namespace("ip", "address", "add", "192.0.2.7/32", "dev", "lo")
    site.wait_ready()  # the cluster does not wait for event_host

    wait_check_fails(site, RETRYING, "two.invalid does not resolve")
    assert run("absent", "two", "-c", site.conf).returncode == 0
    assert "does not resolve" not in wait_check_fails(site, RETRYING, "event_host", "192.0.2.8")
    wait_check_fails(site, RETRYING, "http_certificate", "No such file")
    make_certificate(site.directory, "door")
    wait_check_fails(site, RETRYING, "http_host", "192.0.2.9")

    pids = site.agent_pid(), site.info(DOOR)["pid"]
    for address in ("192.0.2.8", "192.0.2.9"):
        in_namespace("ip", "address", "add", f"{address}/32", "dev", "lo")
    wait_for(lambda: RETRYING not in status_check(site)[1], site.agent_log, every_s=0.2)
    listening = in_namespace("ss", "-ltn")
    assert "192.0.2.8:4000" in listening
    assert "192.0.2.9:4080" in listening
    assert (site.agent_pid(), site.info(DOOR)["pid"]) == pids
