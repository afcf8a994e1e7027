"""The topics of dialect 2, and the requests that clients send by subscribing to them.

`parse` accepts any bytes, and `parse(request.topic) == request`. No topic is longer than
`TOPIC_BYTES_MAX`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from supvisors.utils import ALARM_STATUS_HEADER, HEALTH_STATUS_HEADER
from supvisors.wire.schema import HEADERS

#: The first byte of every topic of dialect 2. No header of dialect 1 starts with it.
MARK: Final = b"\x01"
#: The topic of each header, followed by the topics that exist only in dialect 2.
TOPICS: Final = {header: MARK + header.encode() for header in HEADERS}
REMOVED: Final = MARK + b"removed"
HEARTBEAT_TOPIC: Final = MARK + b"beat"
#: Each name in `SEQUENCED` has its own sequence numbers within a stream.
REMOVED_NAME: Final = "removed"
SEQUENCED: Final = (*HEADERS, REMOVED_NAME)
#: The names that every publisher position lists. `health` and `alarm` appear only after their first
#: message, so that a cluster without checks and failures never mentions them.
ALWAYS_SEQUENCED: Final = tuple(
    name for name in SEQUENCED if name not in (HEALTH_STATUS_HEADER, ALARM_STATUS_HEADER)
)

#: A longer subscription is not a valid request.
TOPIC_BYTES_MAX: Final = 200
#: The number of request slots that a client cycles through.
SLOTS: Final = 8
#: The maximum number of records in one page of a replay.
PAGE_RECORDS_MAX: Final = 1_000
#: The journal ID in a request by time, which matches any journal.
ANY_JOURNAL: Final = "*"

_CLIENT: Final = r"[A-Za-z0-9_-]{1,32}"
_NUMBER: Final = r"0|[1-9][0-9]{0,15}"
NUMBER_MAX: Final = 2**53 - 1

_SNAPSHOT: Final = re.compile(rf"\x01snap\|({_CLIENT})\|([0-7])\|([a-z,]+)".encode())
_REPLAY: Final = re.compile(
    rf"\x01replay\|({_CLIENT})\|([0-7])\|({_CLIENT}|\*)\|(t?)({_NUMBER})".encode()
)


@dataclass(frozen=True, slots=True)
class LiveRequest:
    """A subscription to all future messages of one topic.

    Attributes:
        name: a message type such as `process`, or `removed`, or `beat` for heartbeats.
    """

    name: str

    @property
    def topic(self) -> bytes:
        return MARK + self.name.encode()


@dataclass(frozen=True, slots=True)
class SnapshotRequest:
    """A request for the current statuses, which also subscribes to their changes and removals.

    Attributes:
        client: the client's name, with at most 32 characters from [A-Za-z0-9_-].
        slot: a number from 0 to 7, which lets the client match a response to its request.
        headers: the requested headers, without duplicates and in the order of `HEADERS`. `event`
            has no status and only subscribes to the live topic.
    """

    client: str
    slot: int
    headers: tuple[str, ...]

    @property
    def topic(self) -> bytes:
        return MARK + f"snap|{self.client}|{self.slot}|{','.join(self.headers)}".encode()


@dataclass(frozen=True, slots=True)
class ReplayRequest:
    """A request for one page of the journal, which also subscribes to live process events.

    Attributes:
        client, slot: as in `SnapshotRequest`.
        journal: the ID of the journal that `after` refers to; `ANY_JOURNAL` in a request by time.
        after: the number of the last record that the client has; None in a request by time.
        since_ms: the Unix time in ms of the earliest requested record.
    """

    client: str
    slot: int
    journal: str
    after: int | None = None
    since_ms: int | None = None

    @property
    def topic(self) -> bytes:
        where = f"t{self.since_ms}" if self.after is None else f"{self.after}"
        return MARK + f"replay|{self.client}|{self.slot}|{self.journal}|{where}".encode()


Request = LiveRequest | SnapshotRequest | ReplayRequest
_LIVE: Final = {
    request.topic: request for request in (LiveRequest(name) for name in (*SEQUENCED, "beat"))
}


def parse(topic: bytes) -> Request | None:
    """Parse a client's subscription topic as a request for live messages, a snapshot or a replay.

    Return None if the topic is none of these. The publisher must not register it in that case.
    """
    if len(topic) > TOPIC_BYTES_MAX:
        return None
    if topic in _LIVE:
        return _LIVE[topic]
    if match := _SNAPSHOT.fullmatch(topic):
        client, slot, names = (group.decode() for group in match.groups())
        return _snapshot(client, int(slot), tuple(names.split(",")))
    if match := _REPLAY.fullmatch(topic):
        client, slot, journal, by_time, number = (group.decode() for group in match.groups())
        return _replay(client, int(slot), journal, bool(by_time), int(number))
    return None


def _snapshot(client: str, slot: int, names: tuple[str, ...]) -> SnapshotRequest | None:
    is_canonical = names == tuple(header for header in HEADERS if header in names)
    return SnapshotRequest(client, slot, names) if is_canonical else None


def _replay(
    client: str, slot: int, journal: str, by_time: bool, number: int
) -> ReplayRequest | None:
    if number > NUMBER_MAX or (journal == ANY_JOURNAL) is not by_time:
        return None
    if by_time:
        return ReplayRequest(client, slot, journal, since_ms=number)
    return ReplayRequest(client, slot, journal, after=number)
