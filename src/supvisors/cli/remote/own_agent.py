"""Starting and stopping the agent itself, which is a program of its supervisord like any other.

Invariants: supervisord is asked, since an agent that ends cannot say what became of it, and one
that is down cannot be asked to start. Nobody stops the agents of all hosts with one word.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import Any, Final, Literal

from supervisor.states import RUNNING_STATES, ProcessStates

from supvisors.cli.errors import CommandError
from supvisors.cli.remote import server
from supvisors.cli.remote.invoke import confirm
from supvisors.cli.remote.names import as_namespec

AGENT: Final = "supvisors:supvisors"
RpcAction = Literal["start", "stop", "restart"]
Ask = Callable[..., Any]
_DONE: Final = {"start": "started", "stop": "stopped", "restart": "restarted"}


#: How long an agent may take to serve, and how often that is asked.
SERVES_S: Final = 30.0
LOOK_PERIOD_S: Final = 0.1


def is_own_agent(name: str) -> bool:
    """Tell whether a name of processes means the agent."""
    return as_namespec(name) in (AGENT, "supvisors:*")


def carry_out(verb: RpcAction, conf: str | None, *, wait: bool, as_json: bool) -> None:
    """Start or stop the agent of this host.

    Raises:
        CommandError: it failed.
    """
    ask = partial(server.ask, server.find_server(conf), timeout_s=server.WAIT_TIMEOUT_S)
    while (state := ask("supervisor.getProcessInfo", AGENT)["state"]) == ProcessStates.STOPPING:
        time.sleep(LOOK_PERIOD_S)  # supervisord kills it after stopwaitsecs
    runs = state in RUNNING_STATES
    # A start during BACKOFF retries at once.
    is_running = verb == "start" and runs and state != ProcessStates.BACKOFF
    if runs and not is_running:
        ask("supervisor.stopProcess", AGENT, wait or verb == "restart")
    if verb != "stop" and not is_running:
        ask("supervisor.startProcess", AGENT, False)
    if verb != "stop" and wait:
        _wait_served(ask)
    text = f"the agent of this host is {_DONE[verb]}"
    if is_running or (verb == "stop" and not runs):
        text = f"the agent of this host is already {'running' if runs else 'stopped'}"
    elif not wait:
        text = f"{text.replace(' is ', ' is being ')}; see 'supervisorctl status supvisors'"
    elif verb == "stop":
        text += f", until 'supvisors start {AGENT}'; the other programs keep running"
    confirm(f"{verb}_process", True, text, as_json)


def _wait_served(ask: Ask) -> None:
    """Return when the agent answers.

    Raises:
        CommandError: it does not, with the words of its refusal if it refused its options.
    """
    ends_s = time.monotonic() + SERVES_S
    while True:
        try:
            ask("get_api_version")
        except CommandError as error:
            state = ask("supervisor.getProcessInfo", AGENT)["state"]
            if state in (ProcessStates.FATAL, ProcessStates.STOPPED) or time.monotonic() > ends_s:
                problem = f"the agent of this host failed to start: {error}"
                raise CommandError(problem) from error
        else:
            return
        time.sleep(LOOK_PERIOD_S)
