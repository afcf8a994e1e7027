"""`--reload` of `init` and `cluster join`: reload supervisord, then wait for the agent."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Final

from supervisor.states import ProcessStates

from supvisors.cli.errors import CommandError
from supvisors.cli.remote import server
from supvisors.cli.remote.own_agent import AGENT
from supvisors.cli.remote.server import Server

#: A reload waits for every program to stop, and the agent then waits for the other hosts.
READY_TIMEOUT_S: Final = 120.0
POLL_PERIOD_S: Final = 0.2
RELOAD_WARNING: Final = (
    "A reload stops all programs of this supervisord, and then starts those with autostart = true."
)


def is_agent_running(file: str) -> bool:
    """Return whether the agent of a configuration answers."""
    try:
        server.call(file, "get_api_version")
    except CommandError:
        return False
    return True


def is_supervisord_running(file: str) -> bool:
    """Return whether the supervisord of a configuration answers."""
    try:
        server.call(file, "supervisor.getPID")
    except CommandError:
        return False
    return True


def activation_step(file: str) -> str:
    """Return the instruction that makes supervisord load a changed configuration."""
    if is_supervisord_running(file):
        return f"run 'supervisorctl -c {file} reload'. {RELOAD_WARNING}"
    return (
        f"start supervisord with 'systemctl start supervisor' or 'supervisord -c {file}'. "
        "If it is running, restart it."
    )


def reload_and_wait(file: str, is_ready: Callable[[Any], bool]) -> Any:
    """Reload supervisord; return the cluster's status once it has a master and `is_ready(status)`.

    Raises:
        CommandError: supervisord does not answer, or the agent is not ready in time.
    """
    where = server.find_server(file)
    try:
        server.ask(where, "supervisor.restart")
    except CommandError as error:
        problem = "the configuration is written, but supervisord could not be reloaded"
        raise CommandError(problem, str(error)) from error
    print("Reloading supervisord and waiting for Supvisors...", flush=True)
    deadline_s = time.monotonic() + READY_TIMEOUT_S
    while True:
        time.sleep(POLL_PERIOD_S)
        try:
            status = server.ask(where, "get_status")
        except CommandError as error:
            if _has_agent_failed(where):
                problem = "supervisord was reloaded, but the agent cannot start"
                raise CommandError(problem, str(error)) from error
            reason = str(error)
        else:
            state = status["supvisors"]["statename"]
            if state in ("OPERATION", "CONCILIATION") and is_ready(status):
                return status
            reason = "; ".join([f"its state is {state}", *status["warnings"]])
        if time.monotonic() > deadline_s:
            raise CommandError(
                f"supervisord was reloaded, but Supvisors is not ready after {READY_TIMEOUT_S:g} s "
                f"({reason})",
                "see 'supvisors status' and 'supervisorctl tail supvisors'",
            )


def _has_agent_failed(where: Server) -> bool:
    try:
        return bool(
            server.ask(where, "supervisor.getProcessInfo", AGENT)["state"] == ProcessStates.FATAL
        )
    except CommandError:  # supervisord is still reloading
        return False
