"""The options of the command, and one real host whose agent fails."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from xmlrpc.client import ServerProxy

import pytest

from supvisors.cli.remote.server import find_server
from supvisors.client.supervisord import AgentClient
from supvisors.keys import KeyKind, KeyStore
from tests.support.cli.harness import check_one_line, run
from tests.support.cli.top.harness import USER, terminal
from tests.support.live.harness import LiveHost, free_port

pytestmark = pytest.mark.slow

PROGRAMS = "[program:radio]\ncommand = sleep 1000\nstartsecs = 0\nautostart = false"
ELSEWHERE = "127.0.0.9"


@pytest.fixture(scope="module")
def inet_port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory, inet_port: int) -> Iterator[LiveHost]:
    host = LiveHost(tmp_path_factory.mktemp("top"))
    options = f"event_port = {host.event_port}\nevent_host = {ELSEWHERE}"
    inet = f"[inet_http_server]\nport = 127.0.0.1:{inet_port}\nusername = u\npassword = p\n"
    host.write(inet + PROGRAMS, f"address_list = alpha\nstate_dir = %(here)s/state\n{options}")
    (host.directory / "public").write_text(KeyStore(str(host.directory / "state")).init())
    try:
        host.start()
        yield host
    finally:
        host.clean()


def test_without_the_top_extra_the_install_command_is_suggested() -> None:
    """It also shows that the command is loaded without Textual."""
    program = "import sys; sys.modules['textual'] = None; from supvisors.cli import main; main()"
    done = subprocess.run([sys.executable, "-c", program, "top"], capture_output=True, text=True)
    check_one_line(done, 1, f"{sys.executable} -m pip install 'textual")


def test_without_a_terminal_status_is_suggested() -> None:
    check_one_line(run("top", "--port", str(free_port())), 1, "terminal", "supvisors status")


def test_the_caller_name_is_accepted_only_on_the_unix_socket_and_if_valid(
    host: LiveHost, inet_port: int
) -> None:
    unix = find_server(str(host.conf))
    AgentClient(replace(unix, caller="bob"), print).start_process("radio:radio")
    host.wait_executed()
    AgentClient(replace(unix, caller="mallory): x"), print).restart_process("radio:radio")
    host.wait_executed()
    with ServerProxy(f"http://u:p@127.0.0.1:{inet_port}", headers=[("From", "mallory")]) as inet:
        inet.supvisors.stop_process("radio:radio")
    history = str(AgentClient(unix, print).get_history(3600))
    assert ("(bob)" in history, "mallory" in history) == (True, False)


@pytest.mark.needs("tmux")
def test_a_remote_host_can_be_watched_with_keys_but_not_controlled(
    host: LiveHost, tmp_path: Path
) -> None:
    public = run("keys", "client", "make", tmp_path / "key").stdout.strip()
    keys = (f"--server-key={(host.directory / 'public').read_text()}", "--key", tmp_path / "key")
    with terminal() as top:
        top.run_top("-c", host.conf, "--host", ELSEWHERE, *keys)
        top.wait("Waiting for the agent", "has not authorized the key")
        KeyStore(str(host.directory / "state")).add("viewer", public, KeyKind.CLIENT)
        top.wait(f"live  data from {ELSEWHERE}")
        top.select("radio:radio")
        top.press("s")
        top.wait("Cannot start: with --host or --server-key, only events")
    assert host.info("radio")["statename"] == "STOPPED"


@pytest.mark.needs("tmux")
def test_top_with_the_watch_option_rejects_start_stop_and_restart(host: LiveHost) -> None:
    with terminal() as top:
        top.run_top("-c", host.conf, "--watch")
        top.wait("★ alpha.* live")
        top.select("radio:radio")
        for key, action in (("s", "start"), ("x", "stop"), ("r", "restart")):
            top.press(key)
            top.wait(f"Cannot {action}: --watch is read-only")
    assert host.info("radio")["statename"] == "STOPPED"


@pytest.mark.needs("tmux")
def test_top_recovers_after_the_agent_is_frozen_killed_or_restarted(host: LiveHost) -> None:
    supervisor = host.rpc().supervisor
    with terminal() as top:
        top.run_top("-c", host.conf)
        top.wait("★ alpha.* live", "No problems")
        host.wait_state("supvisors", "RUNNING")
        os.kill(pid := host.agent_pid(), signal.SIGSTOP)
        try:
            top.wait(r"no updates for \d+ s  data from alpha", without="No problems")
            top.select("radio:radio")
            top.wait("▸ radio:radio .* last known")
        finally:
            os.kill(pid, signal.SIGKILL)
        top.wait("★ alpha.* live", "the agent was restarted", "▸ radio", without="last known")
        top.press("r")
        top.wait(r"Restart radio:radio\?")
        supervisor.stopProcess("supvisors")
        top.wait(r"disconnected for \d+ s  data from alpha")
        top.press("y")
        top.wait("not sent: disconnected from the agent")
        supervisor.startProcess("radio")
        supervisor.startProcess("supvisors", False)
        top.wait("★ alpha.* live", r"▸ radio:radio +● RUNNING +alpha +\d")
        top.press("xy")
        top.wait("✓ radio:radio is stopped")
        top.press("gt")
        top.wait(f"{USER} +requested stop_programs radio:radio")
    assert host.info("radio")["statename"] == "STOPPED"
