"""`--reload` of `init` and `cluster join`: reload supervisord, then wait for the agent."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from typing import Any, Final

from supervisor.states import ProcessStates

from supvisors.cli.remote import server
from supvisors.cli.remote.own_agent import AGENT
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import Server

#: A reload waits for every program to stop, and the agent then waits for the other hosts.
READY_TIMEOUT_S: Final = 120.0
POLL_PERIOD_S: Final = 0.2
RELOAD_WARNING: Final = (
    "A reload stops all programs of this supervisord, and then starts those with autostart = true."
)


def is_agent_running(file: str) -> bool:
    """Return whether the agent of a configuration file responds."""
    try:
        server.call(file, "get_api_version")
    except CommandError:
        return False
    return True


def activation_step(file: str, pid: int) -> str:
    """Return text that tells the user how to make supervisord load a changed configuration.

    Args:
        pid: the PID of the running supervisord, or 0 if it is not running.
    """
    if not pid:
        return f"start supervisord, with its service or with 'supervisord -c {file}'."
    if not _is_reachable(server.find_server(file), pid):
        return f"reload supervisord with 'kill -HUP {pid}'. {RELOAD_WARNING}"
    return f"run 'supervisorctl -c {file} reload'. {RELOAD_WARNING}"


def reload_and_wait(file: str, pid: int, is_ready: Callable[[Any], bool]) -> Any:
    """Reload supervisord; return the cluster's status once it has a master and `is_ready(status)`.

    Raises:
        CommandError: supervisord cannot be reloaded, or the agent is not ready in time.
    """
    supervisord = server.find_server(file)
    _reload(supervisord, pid)
    print("Reloading supervisord and waiting for Supvisors...", flush=True)
    deadline_s = time.monotonic() + READY_TIMEOUT_S
    while True:
        time.sleep(POLL_PERIOD_S)
        agent_state = None
        try:
            # This fails until the reload is complete, so the previous agent is never asked.
            agent_state = server.call_rpc(supervisord, "supervisor.getProcessInfo", AGENT)["state"]
            status = server.call_rpc(supervisord, "get_status")
        except CommandError as error:
            if agent_state == ProcessStates.FATAL:
                problem = "supervisord was reloaded, but the agent cannot start"
                raise CommandError(f"{problem}: {error}") from error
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


def _reload(supervisord: Server, pid: int) -> None:
    if _is_reachable(supervisord, pid):
        server.call_rpc(supervisord, "supervisor.restart")
        return
    try:
        os.kill(pid, signal.SIGHUP)
    except OSError as error:
        problem = f"the files are written, but supervisord (pid {pid}) cannot be reloaded"
        raise CommandError(f"{problem} ({error.strerror})", "restart it as root") from error


def _is_reachable(supervisord: Server, pid: int) -> bool:
    """Return False if supervisord has no HTTP server yet, or `serverurl` leads to another one."""
    try:
        return bool(server.call_rpc(supervisord, "supervisor.getPID") == pid)
    except CommandError:
        return False
