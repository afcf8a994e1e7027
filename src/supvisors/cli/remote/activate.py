"""`--reload` of `init` and `cluster join`: reload supervisord, then wait for the agent."""

from __future__ import annotations

import hashlib
import os
import signal
import socket
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final
from urllib.parse import urlsplit

from supervisor.states import ProcessStates

from supvisors.api.results import StatusBody
from supvisors.cli.errors import print_error
from supvisors.cli.remote import server
from supvisors.cli.remote.own_agent import AGENT
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.shell_command import shell_command
from supvisors.client.supervisord import AgentClient, Server

#: A reload waits for every program to stop, and the agent then waits for the other hosts.
READY_TIMEOUT_S: Final = 120.0
WEB_TIMEOUT_S: Final = 30.0
POLL_PERIOD_S: Final = 0.2
RELOAD_WARNING: Final = (
    "A reload stops all programs of this supervisord, and then starts those with autostart = true."
)


def is_agent_running(file: str) -> bool:
    """Return whether the agent of a configuration file responds."""
    try:
        server.connect(file).get_api_version()
    except CommandError:
        return False
    return True


def activation_step(file: str, pid: int) -> str:
    """Return text that tells the user how to make supervisord load a changed configuration.

    Args:
        pid: the PID of the running supervisord, or 0 if it is not running.
    """
    if not pid:
        start = shell_command("supervisord", "-c", file)
        return f"start supervisord, with its service or with '{start}'."
    if not _is_reachable(server.find_server(file), pid):
        return f"reload supervisord with 'kill -HUP {pid}'. {RELOAD_WARNING}"
    reload = shell_command("supervisorctl", "-c", file, "reload")
    return f"run '{reload}'. {RELOAD_WARNING}"


def update_step(file: str) -> str:
    """Return text that tells the user how to update only the agent and the HTTP server."""
    update = shell_command("supervisorctl", "-c", file, "update", "supvisors", "supvisors_http")
    return f"run '{update}'"


def check_reload(planned: ParsedConf, pid: int) -> None:
    """Raise `CommandError` unless we can reload supervisord, and connect to it afterwards."""
    client = planned.client()
    is_reachable = _is_reachable(client, pid)
    addressed = next((each for each in planned.servers if _is_at(each, client.url)), None)
    if addressed is None and not (is_reachable and client.url.startswith("http")):  # a proxy
        cause = f"it would not listen on {client.url}"
        fix = "set serverurl in [supervisorctl] to the address of its server section"
    elif addressed is not None and not _accepts(addressed, client):
        cause = f"[supervisorctl] lacks the username and password of [{addressed['section']}]"
        fix = "set serverurl, username and password there, with the password in plain text"
    elif not is_reachable and os.geteuid() != 0 and not os.access(f"/proc/{pid}/environ", os.R_OK):
        cause = "this user may neither connect to it nor send it a signal"
        fix = "run this command as root"
    else:
        return
    problem = f"--reload cannot control the supervisord of {planned.file}, because {cause}"
    raise CommandError(f"{problem}, so no file was changed", fix)


def _is_at(config: Mapping[str, Any], url: str) -> bool:
    """Return whether a URL leads to one of `ParsedConf.servers`."""
    if "file" in config:
        return bool(
            os.path.realpath(config["file"]) == os.path.realpath(url.removeprefix("unix://"))
        )
    with suppress(OSError, ValueError):
        parts = urlsplit(url)
        hosts = ("0.0.0.0", socket.gethostbyname(parts.hostname or ""))
        return parts.port == config["port"] and socket.gethostbyname(config["host"]) in hosts
    return False


def _accepts(config: Mapping[str, Any], client: Server) -> bool:
    password = client.password or ""
    if (config["password"] or "").startswith("{SHA}"):
        password = "{SHA}" + hashlib.sha1(password.encode(), usedforsecurity=False).hexdigest()
    expected = config["username"], config["password"]
    return not config["username"] or expected == (client.username, password)


def announce_web(planned: ParsedConf, conf_option: str, *, wait: bool) -> None:
    """Print how to open the web UI, if it is enabled. With `wait`, first let its server start."""
    if (port := planned.collected.options.get("http_port")) is None:
        return
    client = planned.client()
    has_socket = client.url.startswith("unix://")  # sign-in links require it
    deadline_s = time.monotonic() + WEB_TIMEOUT_S
    with waiting_for("the HTTP server to start"):
        while wait and has_socket and time.monotonic() < deadline_s:
            with suppress(CommandError):
                AgentClient(client, print_error).get_hooks()  # the HTTP server executes this query
                break
            time.sleep(POLL_PERIOD_S)
    command = "ui" if has_socket else "tokens add NAME --role operate"
    sign_in = f"{shell_command('supvisors')} {command}{conf_option}"
    print(f"To sign in to the web UI on port {port}, run '{sign_in}'.")


def reload_and_wait(
    planned: ParsedConf, pid: int, is_ready: Callable[[StatusBody], bool]
) -> StatusBody:
    """Reload supervisord; return the cluster's status once it has a master and `is_ready(status)`.

    Raises:
        CommandError: supervisord cannot be reloaded, or the agent is not ready in time.
    """
    _reload(planned.client(), pid)
    print("Reloading supervisord and waiting for Supvisors...", flush=True)
    return wait_until_ready(planned, is_ready)


def wait_until_ready(planned: ParsedConf, is_ready: Callable[[StatusBody], bool]) -> StatusBody:
    """After a reload, return the cluster's status once it has a master and `is_ready(status)`.

    Raises:
        CommandError: the agent cannot start, or is not ready within `READY_TIMEOUT_S`.
    """
    supervisord = planned.client()
    deadline_s = time.monotonic() + READY_TIMEOUT_S
    with waiting_for("supervisord to reload") as show:
        while True:
            time.sleep(POLL_PERIOD_S)
            agent_state = None
            try:
                # This fails until the reload is complete, so the previous agent is never asked.
                agent_state = server.call_supervisor(supervisord, "getProcessInfo", AGENT)["state"]
                status = AgentClient(supervisord, print_error).get_status()
            except CommandError as error:
                if agent_state == ProcessStates.FATAL:
                    problem = "supervisord was reloaded, but the agent cannot start"
                    raise CommandError(f"{problem}: {error}") from error
                progress = "its agent does not respond yet"
                reason = str(error)
            else:
                state = status["supvisors"]["statename"]
                if state in ("OPERATION", "CONCILIATION") and is_ready(status):
                    return status
                hosts = [each["statename"] for each in status["addresses"]]
                progress = f"{hosts.count('RUNNING')} of {len(hosts)} hosts are connected"
                reason = "; ".join([f"its state is {state}", *status["warnings"]])
            show([f"waiting for Supvisors ({progress})"])
            if time.monotonic() > deadline_s:
                raise CommandError(
                    f"supervisord was reloaded, but Supvisors is not ready after "
                    f"{READY_TIMEOUT_S:g} s ({reason})",
                    "see 'supvisors status' and 'supervisorctl tail supvisors'",
                )


def _reload(supervisord: Server, pid: int) -> None:
    if _is_reachable(supervisord, pid):
        server.call_supervisor(supervisord, "restart")
        return
    try:
        os.kill(pid, signal.SIGHUP)
    except OSError as error:
        problem = f"the files are written, but supervisord (pid {pid}) cannot be reloaded"
        raise CommandError(f"{problem} ({error.strerror})", "restart it as root") from error


def _is_reachable(supervisord: Server, pid: int) -> bool:
    """Return False if supervisord has no HTTP server yet, or `serverurl` leads to another one."""
    try:
        return bool(server.call_supervisor(supervisord, "getPID") == pid)
    except CommandError:
        return False
