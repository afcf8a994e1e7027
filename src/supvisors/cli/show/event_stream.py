"""Prints the stored and live events for `supvisors events`.

Events are printed oldest first. Lost events are always reported.
"""

from __future__ import annotations

import asyncio
import os
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from supvisors.cli.errors import print_notice
from supvisors.cli.remote.reachability import HINT_DELAY_S, EventPortProbe
from supvisors.cli.show.cursor_file import CursorFile
from supvisors.cli.show.streaming import open_stream, streaming
from supvisors.client import (
    Current,
    CursorError,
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
from supvisors.utils import PROCESS_EVENT_HEADER

#: Prints a status or an event.
Emit = Callable[[Status | Event], None]
#: Prints a report of lost or surviving processes, or of lost messages.
EmitNotice = Callable[[Lost | Survived | Gap | Missed], None]
#: How often the cursor file is updated while no line is printed.
SAVE_PERIOD_S: Final = 1.0
#: How long the events are printed before the event loop gets a turn.
_BUSY_MAX_S: Final = 0.01


@dataclass(frozen=True, slots=True)
class EventQuery:
    """The events to show. Most attributes are passed to `supvisors.client.connect`.

    Attributes:
        curve: the CURVE keys, or None for an unencrypted connection.
        cursor_file: has the position to resume from, unless it is new.
        follow: continue with live events after the stored ones.
        count: exit after this many events; None means no limit.
        seconds: exit after this time; None means no limit.
    """

    host: str
    port: int
    curve: Curve | None
    headers: tuple[str, ...]
    since: datetime | timedelta | None
    cursor_file: CursorFile | None
    application: list[str] | None
    process: list[str] | None
    address: list[str] | None
    follow: bool
    count: int | None
    seconds: float | None


def show_events(
    query: EventQuery,
    emit: Emit,
    *,
    shows_losses: bool = True,
    emit_notice: EmitNotice | None = None,
) -> int:
    """Show the events, oldest first, and the processes that were lost; return the exit status.

    Args:
        emit_notice: prints a notice on standard output, in addition to its text on standard error.
    """
    probe = EventPortProbe(query.host, query.port, query.curve)

    def show_one(notification: StreamEvent) -> int:
        if isinstance(notification, Lost) and not shows_losses:
            return 0
        if emit_notice is not None and isinstance(notification, Lost | Survived | Gap | Missed):
            emit_notice(notification)
        return _show(notification, emit)

    async def show() -> None:
        async with open_stream(_connected(query), probe) as stream:
            with closing(_Progress(stream, query)) as progress:
                await _print_stream(stream, query, show_one, progress)

    try:
        return streaming(show, query.seconds, probe)
    except CursorError as error:
        assert query.cursor_file is not None
        raise CommandError(
            f"the cursor file {query.cursor_file.path} belongs to another cluster",
            "check --connect and --port, or delete the file to start again",
        ) from error
    except ValueError as error:
        raise CommandError(
            f"cannot subscribe to {query.host}:{query.port}: {error}",
            "correct --connect or the keys",
        ) from error


class _Progress:
    """Saves the position of a stream, if the query has a cursor file.

    The position is saved only after a line is flushed, so a kill can repeat a line but not lose it.
    """

    def __init__(self, stream: EventStream, query: EventQuery) -> None:
        self._stream = stream
        self._query = query
        self._output = os.fstat(sys.stdout.fileno())
        self._has_warned = False
        self._timer: asyncio.TimerHandle | None = None

    def save(self, printed: StreamEvent | None = None) -> None:
        """Save the current position. All notifications up to it must have been printed."""
        file = self._query.cursor_file
        if file is None:
            return

        # After SIGTERM, `interruptible` redirects a blocked output, and the line is discarded.
        if not os.path.samestat(self._output, os.fstat(sys.stdout.fileno())):
            return

        self._cancel_timer()
        self._timer = asyncio.get_running_loop().call_later(SAVE_PERIOD_S, self._save_unprinted)

        if (cursor := self._stream.cursor) is not None:
            file.save(cursor)
            return

        # A replay by time has no position before its first page, and a gap if there is no journal.
        is_event_gap = isinstance(printed, Gap) and printed.header == PROCESS_EVENT_HEADER
        if (self._query.since is None or is_event_gap) and not self._has_warned:
            self._has_warned = True
            print_notice(
                f"cannot save a position in {file.path}, because the agent has no journal; a "
                "restart of this command will miss events. Hint: check state_dir and "
                "journal_max_mb in [supvisors], and the warnings of `supvisors status`"
            )

    def close(self) -> None:
        """Stop saving."""
        self._cancel_timer()
        if self._query.cursor_file is not None:
            self._query.cursor_file.close()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _save_unprinted(self) -> None:
        # With a narrow filter, the journal could otherwise delete the saved position: a false gap.
        with suppress(CommandError):  # the save after the next line reports the error
            self.save()


async def _print_stream(
    stream: EventStream,
    query: EventQuery,
    show_one: Callable[[StreamEvent], int],
    progress: _Progress,
) -> None:
    silence = f"connected to {query.host}:{query.port}; no matching event has arrived yet"
    notice = asyncio.get_running_loop().call_later(HINT_DELAY_S, print_notice, silence)
    shown = 0
    malformed = 0
    yield_s = 0.0
    progress.save()
    notifications = stream if query.follow else stream.history()
    async for notification in notifications:
        notice.cancel()
        if stream.refused > malformed:
            malformed = stream.refused
            print_notice(f"malformed messages were skipped ({malformed} so far)")
        shown += show_one(notification)
        progress.save(notification)
        if shown == query.count:
            return
        if time.monotonic() >= yield_s:  # a flood of events must not delay Ctrl-C or --seconds
            await asyncio.sleep(0)
            yield_s = time.monotonic() + _BUSY_MAX_S
    progress.save()


def _connected(query: EventQuery) -> EventStream:
    return connect(
        query.host,
        query.port,
        headers=query.headers,
        application=query.application,
        process=query.process,
        address=query.address,
        since=query.since,
        cursor=query.cursor_file.cursor if query.cursor_file else None,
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
