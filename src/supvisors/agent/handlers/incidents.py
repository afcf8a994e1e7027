"""The command that returns the history as incidents."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Sequence
from functools import partial
from itertools import pairwise
from typing import Final

from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Computation,
    FromDisk,
)
from supvisors.api.results import IncidentBody
from supvisors.core.clock import NS_PER_MS
from supvisors.journal.period import PeriodEvents
from supvisors.wire.dialect2 import RecordMessage

READ_TIMEOUT_S: Final = 5.0


def get_incidents(
    context: CommandContext, seconds: int, skip_seconds: int, with_entries: bool
) -> FromDisk[list[IncidentBody]]:
    """Read the events of a period in the journal's thread, and group them in a child process."""
    now_ms = time.time_ns() // NS_PER_MS
    since_ms = max(0, now_ms - 1000 * max(0, seconds))
    until_ms = now_ms - 1000 * skip_seconds if skip_seconds > 0 else None

    async def read() -> Computation[list[IncidentBody]]:
        try:
            async with asyncio.timeout(READ_TIMEOUT_S):
                events = await context.read_events(since_ms, until_ms)
        except TimeoutError:
            text = "the event journal does not respond. Hint: see 'supvisors status'"
            raise CommandRejectedError("FAILED", text) from None

        work = partial(_incidents, context, events, since_ms, until_ms, with_entries=with_entries)
        return Computation(work, "history request")

    return FromDisk(read)


def _incidents(
    context: CommandContext,
    events: PeriodEvents,
    since_ms: int,
    until_ms: int | None,
    *,
    with_entries: bool,
) -> list[IncidentBody]:
    # Only the child process imports this, so it takes none of the agent's memory.
    from supvisors.journal.incidents import Entry, find_incidents

    records = events.decode()
    entries = [*map(Entry.of_history, context.history(since_ms)), *Entry.of_events(records)]
    down_now = context.down_now
    complete_ms = _complete_ms(records, is_truncated=events.is_truncated)

    # A period in the past does not show how its incidents ended.
    if until_ms is not None:
        entries = [entry for entry in entries if entry.date_ms <= until_ms]
        down_now = ()
        complete_ms = math.inf

    summaries = find_incidents(
        entries, local_host=context.local_host, down_now=down_now, complete_ms=complete_ms
    )

    bodies = []
    for summary in summaries:
        names = {name for entry in summary.entries for name in (entry.who, entry.host) if name}
        body = IncidentBody(
            id=summary.id,
            date_ms=summary.date_ms,
            kind=summary.kind.value,
            who=summary.who,
            what=summary.what,
            why=summary.why,
            failure=summary.is_failure,
            names=sorted(names),
            entries=[entry.id for entry in summary.entries] if with_entries else [],
        )
        bodies.append(body)
    return bodies


def _complete_ms(records: Sequence[RecordMessage], *, is_truncated: bool) -> float:
    """Return the time from which no event is missing."""
    for later, earlier in pairwise(reversed(records)):
        if later.seq != earlier.seq + 1:
            return later.t

    if not is_truncated:
        return 0
    return records[0].t if records else math.inf
