"""Plays a recording on an event port, so that clients can be tested without an agent.

Clients receive the same messages as from an agent, with or without sequence numbers. Events are
stored for replay requests in a temporary directory that is deleted afterwards.
"""

from __future__ import annotations

import asyncio
import random
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from supvisors.cli.recording.format import RecordingEntry
from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.log import Log
from supvisors.domain.model import (
    ApplicationState,
    ApplicationStatus,
    Body,
    ProcessState,
    ProcessStatus,
)
from supvisors.journal import Journal, JournalLimits
from supvisors.publisher import HOST, Port
from supvisors.publisher.service import EventService
from supvisors.wire import HEADERS
from supvisors.wire.requests import TOPICS
from supvisors.wire.sync.outputs import Event, Lost, Status, Survived, Vanished

#: Playback starts after this time even if no client has subscribed.
CLIENT_WAIT_S: Final = 3.0
_POLL_S: Final = 0.02
#: The delay after a client's first subscription, to let its other subscriptions arrive.
SETTLE_S: Final = 0.3
#: The limits of the player's temporary journal.
LIMITS: Final = JournalLimits(bytes_max=256_000_000, age_max_days=36_500)


@dataclass(frozen=True, slots=True)
class FaultRates:
    """The probabilities of simulated network faults. A `seed` makes them reproducible."""

    drop: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    seed: int | None = None
    _random: random.Random = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "_random", random.Random(self.seed))

    def occurs(self, probability: float) -> bool:
        return self._random.random() < probability


class FaultyPort(Port):
    """A publishing socket that drops, duplicates and reorders messages, to test clients.

    Responses to snapshot and replay requests are affected too.
    """

    def __init__(self, port: int, faults: FaultRates) -> None:
        super().__init__(HOST, port)
        self._faults = faults
        self._delayed: list[bytes] | None = None

    def send(self, frames: Sequence[bytes], *, copy: bool = True) -> None:
        if self._faults.occurs(self._faults.drop):
            return
        if self._delayed is None and self._faults.occurs(self._faults.reorder):
            self._delayed = list(frames)  # sent after the next message
            return
        super().send(frames)
        if self._faults.occurs(self._faults.duplicate):
            super().send(frames)
        if self._delayed is not None:
            delayed = self._delayed
            self._delayed = None
            super().send(delayed)


async def play(
    entries: Iterable[RecordingEntry], port: int, speed: float, faults: FaultRates, stay_s: float
) -> int:
    """Play a recording on `127.0.0.1:port`, and return the number of published messages.

    Args:
        speed: the playback speed, where 1 is real time.
        stay_s: how long to keep serving clients after the last message.

    Raises:
        EventPortInUseError: another process listens on the port.
        OSError: the port cannot be bound for another reason.
    """
    with tempfile.TemporaryDirectory(prefix="supvisors-replay-") as directory:
        socket = FaultyPort(port, faults)
        deliver = asyncio.get_running_loop().call_soon_threadsafe
        log = Log()
        events = EventService([socket], Journal(directory, LIMITS, log, deliver), None, log)
        try:
            return await _play(entries, socket, events, speed, stay_s)
        finally:
            events.close()


async def _play(
    entries: Iterable[RecordingEntry], port: Port, events: EventService, speed: float, stay_s: float
) -> int:
    loop = asyncio.get_running_loop()
    count = 0
    began_s: float | None = None
    for at_ms, output in _outputs(entries):
        if at_ms > 0:
            if began_s is None:
                await _wait_for_client(port)
                began_s = loop.time()
            # Sleep even when behind schedule, so that requests from clients are served.
            await asyncio.sleep(max(0.0, began_s + at_ms / 1000 / speed - loop.time()))
        events.publish(output)
        count += 1
    await asyncio.sleep(stay_s)
    return count


async def _wait_for_client(port: Port) -> None:
    topics = [*(header.encode() for header in HEADERS), *TOPICS.values()]
    for _ in range(round(CLIENT_WAIT_S / _POLL_S)):
        if any(port.wants(topic) for topic in topics):
            break
        await asyncio.sleep(_POLL_S)
    await asyncio.sleep(SETTLE_S)


def _outputs(entries: Iterable[RecordingEntry]) -> Iterator[tuple[int, Publish]]:
    """Yield each message to publish, with its time in ms since the start of the recording.

    The removal of a process or application is merged with the status that precedes it.
    """
    before: RecordingEntry | None = None
    for entry in entries:
        gone = entry.item
        if not isinstance(gone, Vanished):
            if before is not None:
                yield from _output(before)
            before = entry
            continue
        last = None if before is None else _last_status(before, gone)
        if last is None and before is not None:
            yield from _output(before)
        before = None
        yield entry.at_ms, Publish(last or _placeholder_status(gone), gone=True)
    if before is not None:
        yield from _output(before)


def _output(entry: RecordingEntry) -> Iterator[tuple[int, Publish]]:
    match entry.item:
        case Status(body, facts):
            yield entry.at_ms, Publish(body, facts=facts)
        case Event(body, source, facts) | Lost(body, source, facts) | Survived(body, source, facts):
            yield entry.at_ms, Publish(body, source, facts)


def _last_status(entry: RecordingEntry, gone: Vanished) -> Body | None:
    """Return the status in `entry` if it describes the removed process or application, or None."""
    match entry.item:
        case Status(body=ProcessStatus(application, process) as body):
            return body if (application, process) == (gone.application, gone.process) else None
        case Status(body=ApplicationStatus(application) as body):
            return body if (application, "") == (gone.application, gone.process) else None
    return None


def _placeholder_status(gone: Vanished) -> Body:
    if gone.process:
        return ProcessStatus(gone.application, gone.process, ProcessState.UNKNOWN)
    return ApplicationStatus(gone.application, ApplicationState.STOPPED)
