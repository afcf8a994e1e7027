"""Sends a command to the agent, shows its progress, and prints the result.

A successful command prints one line or one JSON object. A failed one raises `CommandError`.

Progress is only informative, so errors while polling it are ignored. On a terminal it is a single
line that disappears at the end; otherwise each change is printed on its own line. Ctrl-C stops the
waiting, but the operation continues.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent import futures
from contextlib import contextmanager
from typing import Any, Final

from rich.console import Console
from rich.text import Text

from supvisors.cli.commands.plans import plan_line
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.show.tables import Body, open_console
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import WAIT_TIMEOUT_S, Server

#: The subcommands that show the progress of an operation. Only the master runs plans. Stopping a
#: process, or starting one on the local host, needs no plan and is visible only in the status.
PLANS: Final = "status --plans"
STATUS: Final = "status"
#: How often the plans are polled.
POLL_PERIOD_S: Final = 0.3
#: The timeout of one poll. It is short, so that a poll does not delay the command's exit.
POLL_TIMEOUT_S: Final = 2.0

#: Returns whether a plan belongs to the command that is being waited for.
PlanFilter = Callable[[Body], bool]


def send_command(
    supervisord: Server,
    method: str,
    params: Sequence[object],
    *,
    plan_filter: PlanFilter,
    wait: bool,
    as_json: bool,
) -> object:
    """Call a method whose last parameter is `wait`, show its progress, and return its result.

    Args:
        params: the parameters before `wait`.
        plan_filter: selects the plans whose progress is shown.

    Raises:
        CommandError: the call failed, or the user pressed Ctrl-C.
    """
    if not wait:
        return server.call_rpc(supervisord, method, *params, False)
    console = None if as_json else open_console()
    return call_with_progress(supervisord, method, [*params, True], console, plan_filter)


def requested(what: str, shown_by: str = PLANS) -> str:
    """Return the message that an operation was requested but not awaited (`--no-wait`).

    Args:
        what: the operation, such as `start of web`.
        shown_by: the subcommand with which the user can follow its progress.
    """
    return f"the {what} was requested; 'supvisors {shown_by}' shows the progress"


def print_result(method: str, result: object, text: str, as_json: bool) -> None:
    """Print the result of a successful command, either as `text` or as JSON."""
    with suppress_broken_pipe():
        print(json.dumps({"command": method, "result": result}) if as_json else text)


def call_with_progress(
    supervisord: Server,
    method: str,
    params: Sequence[object],
    console: Console | None,
    plan_filter: PlanFilter,
) -> Any:
    """Call a method that blocks until the operation is complete, and return its result.

    Args:
        console: where to show the progress, or None to show nothing.
        plan_filter: selects the plans whose progress is shown.

    Raises:
        CommandError: the call failed, or the user pressed Ctrl-C.
    """
    response: futures.Future[Any] = futures.Future()
    # A daemon thread, so that the program can exit on Ctrl-C before the response arrives.
    threading.Thread(
        target=_call_into, args=(response, supervisord, method, params), name=method, daemon=True
    ).start()
    try:
        with _progress_display(console) as show:
            while not futures.wait([response], POLL_PERIOD_S).done:
                if console is not None:
                    show(_poll_progress(supervisord, plan_filter))
    except KeyboardInterrupt:
        hint = "'supvisors status --plans' shows the progress"
        raise CommandError("stopped waiting, but the operation continues", hint) from None
    return response.result()


def _call_into(
    response: futures.Future[Any], supervisord: Server, method: str, params: Sequence[object]
) -> None:
    try:
        response.set_result(server.call_rpc(supervisord, method, *params, timeout_s=WAIT_TIMEOUT_S))
    except Exception as error:  # noqa: BLE001 - raised again by `Future.result`
        response.set_exception(error)


def _poll_progress(supervisord: Server, plan_filter: PlanFilter) -> list[str]:
    try:
        plans = server.call_rpc(supervisord, "get_plans", timeout_s=POLL_TIMEOUT_S)
    except CommandError:
        return []  # a lasting problem also fails the main call
    return [plan_line(plan) for plan in plans if plan_filter(plan)]


@contextmanager
def _progress_display(console: Console | None) -> Iterator[Callable[[list[str]], None]]:
    """Yield a function that displays the current progress lines."""
    if console is None or not console.is_terminal:
        yield _ProgressPrinter(console)
        return
    with console.status("") as status:
        yield lambda lines: status.update(Text("; ".join(lines)))


class _ProgressPrinter:
    """Prints the progress lines that are new since the previous call."""

    def __init__(self, console: Console | None) -> None:
        self._console = console
        self._previous: list[str] = []

    def __call__(self, lines: list[str]) -> None:
        for line in lines:
            if line not in self._previous and self._console is not None:
                self._console.print(Text(line))
        self._previous = lines
