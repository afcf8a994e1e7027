"""Prints the stored and live events for `supvisors events`.

Events are printed oldest first. Lost events are always reported.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

from supvisors.cli.errors import print_notice
from supvisors.cli.remote.reachability import HINT_DELAY_S, EventPortProbe
from supvisors.cli.show.streaming import open_stream, streaming
from supvisors.client import (
    Current,
    Curve,
    Event,
    EventStream,
    Gap,
    Lost,
    Missed,
    Stale,
    Status,
    Survived,
    connect,
)
from supvisors.client.errors import CommandError
from supvisors.client.stream import StreamEvent
from supvisors.domain.model import SKIPPED_EVENT, namespec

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
    since: datetime | timedelta | None
    application: list[str] | None
    process: list[str] | None
    address: list[str] | None
    follow: bool
    count: int | None
    seconds: float | None


def show_events(query: EventQuery, emit: Emit, *, shows_losses: bool = True) -> int:
    """Show the events, oldest first, and the processes that were lost; return the exit status."""
    probe = EventPortProbe(query.host, query.port, query.curve)

    async def show() -> None:
        async with open_stream(_connected(query), probe) as stream:
            await _print_stream(stream, query, emit, shows_losses)

    try:
        return streaming(show, query.seconds, probe)
    except ValueError as error:
        raise CommandError(
            f"cannot subscribe to {query.host}:{query.port}: {error}",
            "correct --connect or the keys",
        ) from error


async def _print_stream(
    stream: EventStream, query: EventQuery, emit: Emit, shows_losses: bool
) -> None:
    silence = f"connected to {query.host}:{query.port}; no matching event has arrived yet"
    notice = asyncio.get_running_loop().call_later(HINT_DELAY_S, print_notice, silence)
    shown = 0
    malformed = 0
    notifications = stream if query.follow else stream.history()
    async for notification in notifications:
        notice.cancel()
        if stream.refused > malformed:
            malformed = stream.refused
            print_notice(f"malformed messages were skipped ({malformed} so far)")
        if shows_losses or not isinstance(notification, Lost):
            shown += _show(notification, emit)
        if shown == query.count:
            return
        await asyncio.sleep(0)  # a flood of events must not delay Ctrl-C or --seconds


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


def print_freshness(notification: Stale | Current) -> None:
    """Report that the agent has stopped or resumed sending the state of the cluster."""
    is_stale = isinstance(notification, Stale)
    print_notice("no updates from the cluster; waiting" if is_stale else "receiving updates again")


def _show(notification: StreamEvent, emit: Emit) -> int:
    """Print a notification, and return the number of events printed (0 or 1)."""
    match notification:
        case Gap(header, first, 0):
            print_notice(
                f"an unknown number of '{header}' messages were lost, starting with number {first}"
            )
        case Gap(header, first, last):
            print_notice(f"'{header}' messages {first} to {last} were lost")
        case Missed(address, last=last) if last == SKIPPED_EVENT:
            print_notice(
                f"process events from {address} may have been lost before its supervisord restarted"
            )
        case Missed(address, _, first, last) if first == last:
            print_notice(f"process event {first} from {address} was lost")
        case Missed(address, _, first, last):
            print_notice(f"process events {first} to {last} from {address} were lost")
        case Lost(body):
            print_notice(f"{namespec(body.group, body.name)} was lost with the host {body.address}")
        case Survived(body):
            print_notice(f"{namespec(body.group, body.name)} has survived on {body.address}")
        case Stale() | Current():
            print_freshness(notification)
        case Status() | Event():
            emit(notification)
            return 1
    return 0
