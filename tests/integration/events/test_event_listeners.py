"""Event listeners of Supervisor never see a state change of the agent or the HTTP server."""

from __future__ import annotations

import sys

from tests.support.live import eventlog
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.status_check import wait_check_fails
from tests.support.ports import free_port
from tests.support.web.harness import HTTP_PROGRAM

PROGRAMS = f"""
[eventlistener:all]
command = {sys.executable} {eventlog.__file__} %(here)s/events
events = PROCESS_STATE
buffer_size = 1000

[program:broken]
command = false
startsecs = 1000
startretries = 0
autostart = false
"""


def groups_seen(host: LiveHost) -> set[str]:
    """Let a user's program become FATAL, and return the groups of all events up to that one."""
    events = host.directory / "events"
    host.ctl("start", "broken")
    wait_for(lambda: events.exists() and "broken FATAL" in events.read_text(), host.log)
    return {line.split()[0] for line in events.read_text().splitlines()}


def test_agent_and_http_server_failures_reach_status_but_no_event_listener(host: LiveHost) -> None:
    options = f"event_port = {host.event_port}\nhttp_port = {free_port()}\nhttp_typo = 1\n"
    crash = host.module_path("msgspec.py")
    crash.write_text("raise SystemExit(1)")
    host.write(PROGRAMS, f"{options}loglevel = chatty")
    host.start(ready=False)
    wait_check_fails(host, "times in a row", "supervisorctl tail supvisors")

    crash.unlink()
    host.wait_state("supvisors", "FATAL")
    wait_check_fails(host, "loglevel = 'chatty'")

    host.write(PROGRAMS, options)
    host.ctl("reread")
    host.ctl("start", "supvisors")
    wait_check_fails(host, f"{HTTP_PROGRAM} is FATAL", "http_typo")
    host.ctl("stop", "supvisors")
    assert groups_seen(host) == {"all", "broken"}


def test_event_listener_started_before_the_plugin_is_loaded_gets_no_agent_failure(
    host: LiveHost,
) -> None:
    """`update` adds the agent, but it cannot run until supervisord is restarted."""
    host.write(PROGRAMS, base=BASE.replace("[rpcinterface:supvisors]", "[nothing]"))
    host.start(ready=False)
    host.write(f"{PROGRAMS}\n[program:supvisors]\ncommand = false\nstartretries = 0")
    host.ctl("update")
    host.wait_state("supvisors", "FATAL")
    assert groups_seen(host) == {"all", "broken"}


def test_failure_of_an_unused_http_server_section_reaches_no_event_listener(host: LiveHost) -> None:
    """Without `http_port`, a section that the user wrote for the HTTP server cannot run."""
    section = f"[program:{HTTP_PROGRAM}]\ncommand = {sys.executable} -m supvisors.web\n"
    section += "startsecs = 1000\nstartretries = 0\n"
    host.write(f"{PROGRAMS}\n{section}", f"event_port = {host.event_port}\nhttp_prot = 8080")
    host.start(ready=False)
    host.wait_state(HTTP_PROGRAM, "FATAL")
    assert groups_seen(host) == {"all", "broken"}
