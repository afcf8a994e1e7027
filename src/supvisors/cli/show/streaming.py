"""Options and the main loop for commands that follow the event stream of `supvisors.client`.

Ctrl-C, SIGTERM, the `--seconds` limit and a closed output pipe are normal ways to exit.
"""

from __future__ import annotations

# `supvisors history` uses only the parser of times.
__lazy_modules__ = ["asyncio", "supvisors.cli.remote.reachability", "supvisors.client"]

import asyncio
import contextlib
import re
import select
import signal
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import datetime, timedelta
from typing import Final

import click

from supvisors.cli.errors import SUCCESS, suppress_broken_pipe
from supvisors.cli.remote.reachability import HINT_DELAY_S, EventPortProbe
from supvisors.cli.show.interrupt import Interrupt, interruptible
from supvisors.client import EventStream

_UNITS: Final = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}
_DURATION: Final = re.compile(r"(\d{1,9})([smhd])")

since_option = click.option(
    "--since",
    metavar="TIME",
    help="Show the stored process events since this time, and exit. Give a duration "
    "(90s, 30m, 2h, 7d) or a date (2026-01-31T12:00).",
)
application_option = click.option(
    "--application",
    multiple=True,
    metavar="NAME",
    help="Show only this application. Can be repeated.",
)
process_option = click.option(
    "--process",
    multiple=True,
    metavar="NAME",
    help="Show only this program, process ('group:name') or group. Can be repeated.",
)
address_option = click.option(
    "--host",
    "--address",
    "address",
    multiple=True,
    metavar="HOST",
    help="Show only the named host. Can be repeated.",
)


def as_duration(text: str) -> timedelta | None:
    """Parse a duration such as `30m`; return None if the text is not a duration."""
    match = _DURATION.fullmatch(text)
    return timedelta(**{_UNITS[match[2]]: int(match[1])}) if match else None


def as_since(text: str) -> datetime | timedelta:
    """Parse the value of `--since`: a duration or an ISO 8601 date.

    Raises:
        click.BadParameter: the text is neither.
    """
    if (duration := as_duration(text)) is not None:
        return duration
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        raise click.BadParameter(
            f"{text!r} is not a valid time. Use 90s, 30m, 2h, 7d or a date like 2026-01-31T12:00"
        ) from None


def streaming(
    work: Callable[[], Awaitable[None]],
    seconds: float | None,
    probe: EventPortProbe | None = None,
) -> int:
    """Run a coroutine until it returns, times out or is interrupted; return the exit status.

    Args:
        seconds: the time limit, or None for no limit.
        probe: the probe of the event port, if the command connects to one.
    """
    was_interrupted = True  # stays true if the output pipe is closed
    with interruptible(signal.SIGINT, signal.SIGTERM) as interrupt, suppress_broken_pipe():
        was_interrupted = asyncio.run(_run_interruptibly(work, interrupt, seconds))
    return SUCCESS if probe is None else probe.status(was_interrupted=was_interrupted)


@contextlib.asynccontextmanager
async def open_stream(stream: EventStream, probe: EventPortProbe) -> AsyncIterator[EventStream]:
    """Connect an event stream. If that takes longer than `HINT_DELAY_S`, print the reason."""
    hint = asyncio.get_running_loop().call_later(HINT_DELAY_S, probe.diagnose)
    try:
        async with stream:
            probe.is_reachable = True
            hint.cancel()
            yield stream
    finally:
        hint.cancel()


async def _run_interruptibly(
    work: Callable[[], Awaitable[None]], interrupt: Interrupt, seconds: float | None
) -> bool:
    """Run `work`, and return whether a signal or a closed output pipe interrupted it."""
    loop = asyncio.get_running_loop()
    task = asyncio.ensure_future(work())
    stops = select.epoll()
    stops.register(interrupt, select.EPOLLIN)
    with contextlib.suppress(PermissionError):  # a regular file cannot be polled
        # Only errors count, because a working socket may be readable, as journald's always is.
        stops.register(sys.stdout, select.EPOLLERR)
    loop.add_reader(stops, task.cancel)
    try:
        async with asyncio.timeout(seconds):
            await task
    except asyncio.CancelledError:
        return True
    except TimeoutError:
        return False
    else:
        return False
    finally:
        loop.remove_reader(stops)
        stops.close()
