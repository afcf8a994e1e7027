"""Sends a command to the agent, shows its progress, and prints the result.

A successful command prints one line or one JSON object. A failed one raises `CommandError`.

Progress is only informative, so errors while polling it are ignored. Ctrl-C stops the
waiting, but the operation continues.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable
from concurrent import futures
from typing import Final, TypeVar

from supvisors.api.results import PlanBody
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.show.progress import waiting_for
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.name_lists import listed
from supvisors.text.plain_text import printable, printable_lines

#: How often the plans are polled.
POLL_PERIOD_S: Final = 0.3
#: The timeout of one poll. It is short, so that a poll does not delay the command's exit.
POLL_TIMEOUT_S: Final = 2.0
#: If a plan starts or stops more processes at once, they share a line.
LINES_MAX: Final = 5

#: Returns whether a plan belongs to the command that is being waited for.
PlanFilter = Callable[[PlanBody], bool]


_T = TypeVar("_T")


def requested(what: str) -> str:
    """Return the message that an operation, such as `start of web`, was not awaited."""
    return f"the {what} was requested; 'supvisors status --plans' shows the progress"


def print_result(method: str, result: object, text: str, as_json: bool) -> None:
    """Print the result of a successful command, either as `text` or as JSON."""
    body = {"command": method, "result": result}
    with suppress_broken_pipe():
        print(json.dumps(body) if as_json else printable_lines(text))


def with_progress(
    agent: AgentClient, call: Callable[[], _T], what: str, plan_filter: PlanFilter = bool
) -> _T:
    """Make a call that blocks until its operation is complete, and return its result.

    Args:
        what: the operation, such as `start of web`. It is shown while it has no plan.
        plan_filter: selects the plans whose progress is shown.

    Raises:
        CommandError: the call failed, or the user pressed Ctrl-C.
    """
    response = in_thread(call)
    try:
        with waiting_for(f"the {what}") as show:
            while not futures.wait([response], POLL_PERIOD_S).done:
                if lines := _poll_progress(agent, plan_filter):  # none between two steps
                    show(lines)
    except KeyboardInterrupt:
        hint = "'supvisors status --plans' shows the progress"
        raise CommandError("stopped waiting, but the operation continues", hint) from None
    return response.result()


def in_thread(call: Callable[[], _T]) -> futures.Future[_T]:
    """Make a call in a daemon thread, so that the program can exit before it has returned."""
    response: futures.Future[_T] = futures.Future()

    def run() -> None:
        try:
            response.set_result(call())
        except Exception as error:  # noqa: BLE001 - raised again by `Future.result`
            response.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return response


def _poll_progress(agent: AgentClient, plan_filter: PlanFilter) -> list[str]:
    try:
        plans = agent.with_timeout(POLL_TIMEOUT_S).get_plans()
    except CommandError:
        return []  # a lasting problem also fails the main call

    lines: list[str] = []
    for plan in filter(plan_filter, plans):
        # A drain that waits for a scheduled job is not starting anything yet.
        if plan["active"]:
            doing = "starting" if plan["verb"] == "start" else "stopping"
            names = plan["active"] if len(plan["active"]) <= LINES_MAX else [listed(plan["active"])]
            lines += (f"{doing} {name}" for name in names)
        lines += plan["waits"]
    return list(dict.fromkeys(map(printable, lines)))
