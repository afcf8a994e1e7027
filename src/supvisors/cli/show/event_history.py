"""`supvisors events --since`: prints stored events and, with `--follow`, then live ones.

Events are printed oldest first. Lost events are always reported.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

from supvisors.cli.errors import print_notice
from supvisors.cli.remote.reachability import EventPortProbe
from supvisors.cli.show.missed import report_missed
from supvisors.cli.show.streaming import open_stream, streaming
from supvisors.client import Curve, Event, EventStream, Gap, Missed, Status, connect
from supvisors.client.errors import CommandError
from supvisors.client.stream import StreamEvent

#: Prints a status or an event.
Emit = Callable[[Status | Event], None]


@dataclass(frozen=True, slots=True)
class EventQuery:
    """The events to show. Most attributes are passed to `supvisors.client.connect`.

    Attributes:
        curve: the CURVE keys, or None for an unencrypted connection.
        follow: continue with live events after the stored ones.
        count: exit after this many events; None means no limit.
        seconds: exit after this time; None means no limit.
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


def show_history(query: EventQuery, emit: Emit) -> int:
    """Show the process events since a time, oldest first; return the exit status."""
    probe = EventPortProbe(query.host, query.port, query.curve)

    async def show() -> None:
        async with open_stream(_connected(query), probe) as stream:
            shown = 0
            async for notification in _notifications(stream, follow=query.follow):
                shown += _show(notification, emit)
                if shown == query.count:
                    return

    try:
        return streaming(show, query.seconds, probe)
    except ValueError as error:
        raise CommandError(
            f"cannot subscribe to {query.host}: {error}", "check --host and the keys"
        ) from error


def _connected(query: EventQuery) -> EventStream:
    return connect(
        query.host,
        query.port,
        headers=query.headers,
        application=query.application,
        process=query.process,
        address=query.address,
        since=query.since,
        curve=query.curve,
    )


async def _notifications(stream: EventStream, *, follow: bool) -> AsyncIterator[StreamEvent]:
    async for notification in stream if follow else stream.history():
        yield notification


def _show(notification: StreamEvent, emit: Emit) -> int:
    """Print a notification, and return the number of events printed (0 or 1)."""
    match notification:
        case Gap(header, first, 0):
            print_notice(
                f"an unknown number of '{header}' messages were lost, starting with number {first}"
            )
        case Gap(header, first, last):
            print_notice(f"'{header}' messages {first} to {last} were lost")
        case Missed():
            report_missed(notification)
        case Status() | Event():
            emit(notification)
            return 1
    return 0
