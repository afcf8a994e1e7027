"""Programs that produce events for the tests of synchronised clients."""

from __future__ import annotations

from tests.support.live.harness import LiveHost

PROGRAMS = """
    [program:flip]
    command = sleep 0.2
    process_name = %(process_num)d
    numprocs = 10
    autostart = false
    autorestart = true
    startsecs = 0
    stdout_logfile = NONE
    stderr_logfile = NONE
    """


def section(host: LiveHost, *more: str) -> str:
    lines = (
        "address_list = alpha",
        f"event_port = {host.event_port}",
        "state_dir = %(here)s/state",
        *more,
    )
    return "\n".join(lines) + "\n"


def is_stopped(host: LiveHost) -> bool:
    """Stop all; one that is just between two runs goes on, and is stopped the next time."""
    host.ctl("stop", "flip:*")
    states = {state for name, state in host.states().items() if name.startswith("flip:")}
    return states == {"STOPPED"}
