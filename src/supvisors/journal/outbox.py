"""Writes the process events of this host into the durable stream of a hub, and reads them there.

Invariants: the stream gets the events of one life of a supervisord in order, each once. Whatever
becomes of the stream, events go on; an operator is told how far it is behind, and what it
will never get.

The journal is the outbox, so nothing waits in memory alone. One event is under way at a time: a
second one could overtake a first one that fails.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from supvisors import wire
from supvisors.bus import Recall, StoreError
from supvisors.bus.engine import EventStore
from supvisors.bus.recent import RECENT_S
from supvisors.core.messages import Past, PastEvent, PastWanted
from supvisors.journal.recall import PAGE_EVENTS, event_of
from supvisors.system.log import Log
from supvisors.system.mapped_position import BOOT_BYTES
from supvisors.system.position_file import PositionFile
from supvisors.system.tasks import start_task
from supvisors.wire.dialect2 import encode_record
from supvisors.wire.dialect2_decode import decode_records

RETRY_S: Final = 1.0
#: How long the stream may be behind before an operator is told.
PATIENCE_S: Final = 10.0
RECALL_TIMEOUT_S: Final = 5.0
#: Events that are at hand without a look into the journal.
RECENT_MAX: Final = 1000


class EventOutbox:
    """The events of one host on their way into the stream. Made inside the running loop.

    Args:
        lives: returns of each address the lives that the journal has; see `Journal.lives`.
        recall: reads the journal.
        mark: keeps the last event that the stream has taken; None without a `state_dir`.
    """

    def __init__(
        self,
        address: str,
        store: EventStore,
        lives: Callable[[], Mapping[str, Sequence[tuple[str, int]]]],
        recall: Recall,
        mark: PositionFile | None,
        log: Log,
    ) -> None:
        self._log = log
        self._is_logged = False
        self._address = address
        self._store = store
        self._recall = recall
        self._mark = mark
        marked = mark.read() if mark is not None else None
        known = list(reversed(lives().get(address, ())))
        boots = [boot for boot, _ in known]
        first = boots.index(marked[0]) if marked is not None and marked[0] in boots else 0
        #: by life, the oldest first: the last event there is, and the last that the stream has
        self._last = dict(known[first:])
        self._stored = dict([marked] if marked is not None else [])
        self._recent: deque[tuple[str, PastEvent]] = deque(maxlen=RECENT_MAX)
        self._work = asyncio.Event()
        self._trouble = ""
        self._trouble_s = 0.0
        #: events that neither the stream nor the journal has, and until when that is shown
        self._lacking = 0
        self._lacking_until_s = 0.0
        self._is_paused = False
        self._task = start_task(self._run())

    def set_paused(self, is_paused: bool) -> None:
        """Stop or resume writing. Meanwhile, the events wait in the journal."""
        if is_paused != self._is_paused:
            self._is_paused = is_paused
            self._work.set()

    def take(self, boot: str, event: PastEvent) -> None:
        """Have an event written that the journal has taken."""
        if event.number > self._last.get(boot, 0):
            self._last[boot] = event.number
            self._recent.append((boot, event))
            self._work.set()

    @property
    def behind(self) -> int:
        """How many events the stream lacks, at the most."""
        return sum(max(0, last - self._stored.get(boot, 0)) for boot, last in self._last.items())

    @property
    def lost_count(self) -> int:
        """How many events left the journal before the stream had stored them."""
        return self._lacking

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        return list(filter(None, (self._why_behind(), self._why_lacking())))

    def _why_behind(self) -> str:
        if not self._trouble or time.monotonic() < self._trouble_s + PATIENCE_S:
            return ""
        return (
            f"{self.behind} events of this host are not yet stored in the NATS event stream "
            f"({self._trouble}); clients still receive live events, and the backlog is sent when "
            "the servers accept it"
        )

    def _why_lacking(self) -> str:
        if time.monotonic() >= self._lacking_until_s:
            return ""
        return (
            f"the NATS event stream is missing {self._lacking} events of this host, which are no "
            "longer in the host's event journal either. Hint: raise journal_max_mb or "
            "journal_max_days to keep events for longer"
        )

    def close(self) -> None:
        """Write no more; the next agent goes on."""
        self._task.cancel()

    async def _run(self) -> None:
        is_sure: set[str] = set()  # else a write may have been applied without an answer
        while True:
            self._work.clear()
            boot = next((b for b, n in self._last.items() if n > self._stored.get(b, 0)), None)
            if boot is None or self._is_paused:
                self._end_trouble()
                await self._work.wait()
                continue
            try:
                if boot not in is_sure:
                    self._note(boot, _number_of(await self._store.last(self._address, boot)))
                    is_sure.add(boot)
                await self._write(boot)
            except (StoreError, TimeoutError) as error:
                self._trouble_s = self._trouble_s if self._trouble else time.monotonic()
                self._trouble = str(error) or "the journal does not respond"
                if not self._is_logged and (why := self._why_behind()):
                    self._log.write("warn", why)
                    self._is_logged = True
                is_sure.clear()
                await asyncio.sleep(RETRY_S)

    def _end_trouble(self) -> None:
        if self._is_logged:
            self._log.write("info", "the NATS event stream accepts events again")
        self._trouble = ""
        self._is_logged = False

    async def _write(self, boot: str) -> None:
        """Write the next events of one life; pass over those that the journal lacks."""
        after = self._stored.get(boot, 0)
        last = self._last[boot]
        while self._recent and self._recent[0][1].number <= self._stored.get(self._recent[0][0], 0):
            self._recent.popleft()
        events: Sequence[PastEvent] = [event for life, event in self._recent if life == boot]
        if not events or events[0].number != after + 1:
            events = await self._recalled(boot, after)
        for event in events:
            source = self._address, boot, event.number
            _, body = wire.encode(event.body)
            data = encode_record(event.number, event.body.now_s * 1000, source, event.facts, body)
            await self._store.append(source, data)
            self._pass_over(boot, event.number - 1)
            self._note(boot, event.number)
            self._end_trouble()
        if not events:
            self._pass_over(boot, last)

    def _pass_over(self, boot: str, number: int) -> None:
        """Give up the events up to this one that the stream has not taken."""
        if (count := number - self._stored.get(boot, 0)) > 0:
            self._lacking += count
            self._lacking_until_s = time.monotonic() + RECENT_S
            self._log.write("warn", self._why_lacking())
            self._note(boot, number)

    async def _recalled(self, boot: str, after: int) -> Sequence[PastEvent]:
        answer: asyncio.Future[Past] = asyncio.get_running_loop().create_future()

        def take(past: Past) -> None:
            if not answer.done():
                answer.set_result(past)

        self._recall(PastWanted(0, self._address, boot, after), take)
        async with asyncio.timeout(RECALL_TIMEOUT_S):
            return (await answer).events

    def _note(self, boot: str, number: int) -> None:
        if number > self._stored.get(boot, 0):
            self._stored[boot] = number
            if self._mark is not None and len(boot.encode()) == BOOT_BYTES:
                self._mark.write(boot, number)


async def read_past(store: EventStore, wanted: PastWanted) -> Past:
    """Return the first page of what is wanted, as far as the stream has it and answers."""
    address = wanted.address
    boot = wanted.boot
    events: list[PastEvent] = []
    lives: tuple[tuple[str, int], ...] = ()
    with contextlib.suppress(StoreError):
        last = await store.last(address, boot)
        if last is not None and (highest := _number_of(last)) > wanted.after:
            lives = ((boot, highest),)
            seq = await _first_after(store, wanted, last[0])
            while len(events) < PAGE_EVENTS and (
                found := await store.first_from(address, boot, seq)
            ):
                seq = found[0] + 1
                event = _event_in(found[1])
                before = events[-1].number if events else wanted.after
                if event is not None and event.number > before and event.body.address == address:
                    events.append(event)
    return Past(wanted.number, address, lives, tuple(events))


async def _first_after(store: EventStore, wanted: PastWanted, last_seq: int) -> int:
    """Return the place in the stream from which on the wanted events stand, by bisection."""
    low = 1
    high = last_seq
    while low < high:
        middle = (low + high) // 2
        found = await store.first_from(wanted.address, wanted.boot, middle)
        if found is not None and _number_of(found) <= wanted.after:
            low = found[0] + 1
        else:
            high = middle
    return low


def _event_in(data: bytes) -> PastEvent | None:
    """Return the event of a message; None for what no agent has written."""
    try:
        (record,) = decode_records(data)
    except (wire.WireError, ValueError):
        return None
    return event_of(record)


def _number_of(message: tuple[int, bytes] | None) -> int:
    event = _event_in(message[1]) if message is not None else None
    return event.number if event is not None else 0
