"""`supvisors events --since`: what happened, and with `--follow` what happens.

Invariants: oldest first; every loss is reported.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

from supvisors.cli.conf.event_port import tell
from supvisors.cli.errors import CommandError
from supvisors.cli.remote.reachability import EventPortProbe
from supvisors.cli.show.missed import report_missed
from supvisors.cli.show.streaming import entered, streaming
from supvisors.client import Curve, Event, EventStream, Gap, Missed, Status, connect
from supvisors.client.stream import StreamEvent

#: Shows a status or an event.
Emit = Callable[[Status | Event], None]


@dataclass(frozen=True, slots=True)
class EventQuery:
    """What to show, as `connect` takes it.

    Attributes:
        curve: the keys, None in the clear.
        follow: go on with what happens.
        count, seconds: when to end, None for never.
    """

    host: str
    port: int
    curve: Curve | None
    headers: tuple[str, ...]
    since: datetime | timedelta
    application: list[str] | None
    process: list[str] | None
    address: list[str] | None
    follow: bool
    count: int | None
    seconds: float | None


def show_past(wanted: EventQuery, emit: Emit) -> int:
    """Show the process events since a time, oldest first; return the exit status."""
    hearing = EventPortProbe(wanted.host, wanted.port, wanted.curve)

    async def show() -> None:
        async with entered(_connected(wanted), hearing) as stream:
            shown = 0
            async for notification in _notifications(stream, follow=wanted.follow):
                shown += _show(notification, emit)
                if shown == wanted.count:
                    return

    try:
        return streaming(show, wanted.seconds, hearing)
    except ValueError as error:
        raise CommandError(
            f"cannot subscribe to {wanted.host}: {error}", "check --host and the keys"
        ) from error


def _connected(wanted: EventQuery) -> EventStream:
    return connect(
        wanted.host,
        wanted.port,
        headers=wanted.headers,
        application=wanted.application,
        process=wanted.process,
        address=wanted.address,
        since=wanted.since,
        curve=wanted.curve,
    )


async def _notifications(stream: EventStream, *, follow: bool) -> AsyncIterator[StreamEvent]:
    async for notification in stream if follow else stream.history():
        yield notification


def _show(notification: StreamEvent, emit: Emit) -> int:
    match notification:
        case Gap(header, first, 0):
            tell(
                f"an unknown number of '{header}' messages were lost, starting with number {first}"
            )
        case Gap(header, first, last):
            tell(f"'{header}' messages {first} to {last} were lost")
        case Missed():
            report_missed(notification)
        case Status() | Event():
            emit(notification)
            return 1
    return 0
