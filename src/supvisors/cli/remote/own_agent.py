"""Starts and stops the local agent, which is an ordinary program of its supervisord.

These requests go directly to supervisord, because an agent can neither report its own exit nor
start itself. They affect only the local host, so a single command cannot stop all agents.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final, Literal

from supervisor.states import RUNNING_STATES, ProcessStates

from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import as_namespec
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import WAIT_TIMEOUT_S, AgentClient

AGENT: Final = "supvisors:supvisors"
RpcAction = Literal["start", "stop", "restart"]
RpcCall = Callable[..., Any]
_PARTICIPLES: Final = {"start": "started", "stop": "stopped", "restart": "restarted"}


#: How long a started agent may take to respond, and how often it is polled.
START_TIMEOUT_S: Final = 30.0
POLL_PERIOD_S: Final = 0.1


def is_own_agent(name: str) -> bool:
    """Return whether a process or group name refers to the agent."""
    return as_namespec(name) in (AGENT, "supvisors:*")


def control_agent(action: RpcAction, agent: AgentClient, *, wait: bool, as_json: bool) -> None:
    """Start, stop or restart the agent of this host, and print the result.

    Raises:
        CommandError: supervisord rejected the request, or the agent failed to start.
    """
    call = partial(server.call_supervisor, agent.server, timeout_s=WAIT_TIMEOUT_S)
    with waiting_for(f"the agent of this host to {action}"):
        while (state := call("getProcessInfo", AGENT)["state"]) == ProcessStates.STOPPING:
            time.sleep(POLL_PERIOD_S)  # supervisord kills it after stopwaitsecs
        was_running = state in RUNNING_STATES
        # A start during BACKOFF retries at once.
        is_already_started = action == "start" and was_running and state != ProcessStates.BACKOFF
        if was_running and not is_already_started:
            call("stopProcess", AGENT, wait or action == "restart")
        if action != "stop" and not is_already_started:
            call("startProcess", AGENT, False)
        if action != "stop" and wait:
            _wait_until_ready(agent, call)
    text = f"the agent of this host is {_PARTICIPLES[action]}"
    if is_already_started or (action == "stop" and not was_running):
        text = f"the agent of this host is already {'running' if was_running else 'stopped'}"
    elif not wait:
        text = f"{text.replace(' is ', ' is being ')}; see 'supervisorctl status supvisors'"
    elif action == "stop":
        text += f", until 'supvisors start {AGENT}'; the other programs keep running"
    print_result(f"{action}_process", True, text, as_json)


def _wait_until_ready(agent: AgentClient, call: RpcCall) -> None:
    """Wait until the agent responds.

    Raises:
        CommandError: the agent failed to start or timed out. If its options are invalid, the
            message includes the configuration error.
    """
    deadline_s = time.monotonic() + START_TIMEOUT_S
    while True:
        try:
            agent.get_api_version()
        except CommandError as error:
            state = call("getProcessInfo", AGENT)["state"]
            if (
                state in (ProcessStates.FATAL, ProcessStates.STOPPED)
                or time.monotonic() > deadline_s
            ):
                problem = f"the agent of this host failed to start: {error}"
                raise CommandError(problem) from error
        else:
            return
        time.sleep(POLL_PERIOD_S)
