"""Commands that follow a synchronised stream of events.

Invariants: Ctrl-C, SIGTERM, the end of a time and a reader that leaves are good ends.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import signal
import stat
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import datetime, timedelta
from typing import Annotated, Final

import typer

from supvisors.cli.errors import SUCCESS, until_reader_leaves
from supvisors.cli.remote.reachability import HINT_DELAY_S, EventPortProbe
from supvisors.cli.show.interrupt import Interrupt, interruptible
from supvisors.client import EventStream

_UNITS: Final = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}
_AGO: Final = re.compile(r"(\d{1,9})([smhd])")

SinceOption = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Show the stored process events since this time, and exit. Give a duration "
        "(90s, 30m, 2h, 7d) or a date (2026-01-31T12:00).",
    ),
]
ApplicationOption = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME", help="Show only this application. Can be repeated."),
]
ProcessOption = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="Show only this program, process ('group:name') or group. Can be repeated.",
    ),
]
AddressOption = Annotated[
    list[str] | None,
    typer.Option(metavar="HOST", help="Show only the named host. Can be repeated."),
]


def as_duration(text: str) -> timedelta | None:
    """Return the duration that a text such as `30m` means, or None if it is none."""
    match = _AGO.fullmatch(text)
    return timedelta(**{_UNITS[match[2]]: int(match[1])}) if match else None


def as_since(text: str) -> datetime | timedelta:
    """The time that an option means.

    Raises:
        typer.BadParameter: it is no time.
    """
    if (duration := as_duration(text)) is not None:
        return duration
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        raise typer.BadParameter(
            f"{text!r} is not a valid time. Use 90s, 30m, 2h, 7d or a date like 2026-01-31T12:00"
        ) from None


def streaming(
    work: Callable[[], Awaitable[None]],
    seconds: float | None,
    hearing: EventPortProbe | None = None,
) -> int:
    """Run until it ends by itself or is asked to; return the exit status.

    Args:
        seconds: for how long at the most, None for ever.
        hearing: the probe of the event port, if the command listens to one.
    """
    was_asked = True  # as by a reader that leaves
    with interruptible(signal.SIGINT, signal.SIGTERM) as interrupt, until_reader_leaves():
        was_asked = asyncio.run(_until(work, interrupt, seconds))
    return SUCCESS if hearing is None else hearing.status(was_asked_to_end=was_asked)


@contextlib.asynccontextmanager
async def entered(stream: EventStream, hearing: EventPortProbe) -> AsyncIterator[EventStream]:
    """Enter a stream, and tell why when nobody is heard for a while."""
    hint = asyncio.get_running_loop().call_later(HINT_DELAY_S, hearing.look)
    try:
        async with stream:
            hearing.is_there = True
            hint.cancel()
            yield stream
    finally:
        hint.cancel()


async def _until(
    work: Callable[[], Awaitable[None]], interrupt: Interrupt, seconds: float | None
) -> bool:
    """Return whether it was asked to end, and did so neither by itself nor after its time."""
    loop = asyncio.get_running_loop()
    task = asyncio.ensure_future(work())
    ends = [interrupt.fileno()]
    stdout = sys.stdout.fileno()
    kind = os.fstat(stdout).st_mode
    if stat.S_ISFIFO(kind) or stat.S_ISSOCK(kind):
        ends.append(stdout)  # its reader may leave while all is quiet
    for descriptor in ends:
        loop.add_reader(descriptor, task.cancel)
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
        for descriptor in ends:
            loop.remove_reader(descriptor)
