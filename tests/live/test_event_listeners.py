"""Event listeners of Supervisor never see a state change of the agent or the HTTP server."""

from __future__ import annotations

import sys

from tests.live import eventlog
from tests.live.harness import BASE, Site, wait_for
from tests.live.test_temporary_failures import wait_check_fails
from tests.ports import free_port
from tests.web.harness import DOOR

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


def groups_seen(site: Site) -> set[str]:
    """Let a user's program become FATAL, and return the groups of all events up to that one."""
    events = site.directory / "events"
    site.ctl("start", "broken")
    wait_for(lambda: events.exists() and "broken FATAL" in events.read_text(), site.log)
    return {line.split()[0] for line in events.read_text().splitlines()}


def test_errors_and_crashes_of_our_programs_reach_status_but_no_listener(site: Site) -> None:
    options = f"event_port = {site.event_port}\nhttp_port = {free_port()}\nhttp_typo = 1\n"
    crash = site.module_path("msgspec.py")
    crash.write_text("raise SystemExit(1)")
    site.write(PROGRAMS, f"{options}loglevel = chatty")
    site.start(ready=False)
    wait_check_fails(site, "times in a row", "supervisorctl tail supvisors")

    crash.unlink()
    site.wait_state("supvisors", "FATAL")
    wait_check_fails(site, "loglevel = 'chatty'")

    site.write(PROGRAMS, options)
    site.ctl("reread")
    site.ctl("start", "supvisors")
    wait_check_fails(site, f"{DOOR} is FATAL", "http_typo")
    site.ctl("stop", "supvisors")
    assert groups_seen(site) == {"all", "broken"}


def test_a_listener_that_is_older_than_the_plugin_sees_no_failure_of_the_agent(site: Site) -> None:
    """`update` adds the agent, but it cannot run until supervisord is restarted."""
    site.write(PROGRAMS, base=BASE.replace("[rpcinterface:supvisors]", "[nothing]"))
    site.start(ready=False)
    site.write(f"{PROGRAMS}\n[program:supvisors]\ncommand = false\nstartretries = 0")
    site.ctl("update")
    site.wait_state("supvisors", "FATAL")
    assert groups_seen(site) == {"all", "broken"}


def test_a_typo_that_leaves_a_section_of_ours_unused_reaches_no_listener(site: Site) -> None:
    """Without `http_port`, a section that the user wrote for the HTTP server cannot run."""
    section = f"[program:{DOOR}]\ncommand = {sys.executable} -m supvisors.web\n"
    section += "startsecs = 1000\nstartretries = 0\n"
    site.write(f"{PROGRAMS}\n{section}", f"event_port = {site.event_port}\nhttp_prot = 8080")
    site.start(ready=False)
    site.wait_state(DOOR, "FATAL")
    assert groups_seen(site) == {"all", "broken"}
