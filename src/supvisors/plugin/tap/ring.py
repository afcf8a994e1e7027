"""A ring buffer of the changes (records) that the plugin sends to the agent, as lines of JSON.

Records have consecutive sequence numbers, and the ring holds a contiguous range of them. Process
events also have an event number, which counts only events and is the number that clients see.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Iterator, Mapping

#: The version of the protocol between plugin and agent. After an upgrade, the old plugin starts the
#: new agent until supervisord restarts. With another version that agent cannot start, and a reload
#: would leave all programs with `failover` stopped. So a published version must not change in 3.x.
TAP_VERSION = 5

#: The number of records kept for a slow, disconnected or restarted agent: about 10 MiB at most.
RING_RECORDS = 20_000

_encode = json.JSONEncoder(
    ensure_ascii=False, separators=(",", ":"), check_circular=False, allow_nan=False
).encode


def frame(content: Mapping[str, object]) -> bytes:
    """Encode `content` as one line of JSON, which is one frame of the protocol.

    The result is always valid UTF-8. Lone surrogates, which can come from a configuration file in
    another encoding, are replaced.

    Raises:
        TypeError, ValueError: `content` has a value that JSON cannot represent.
    """
    return _encode(content).encode("utf-8", "replace") + b"\n"


class RecordRing:
    """Buffers supervisord's most recent changes (records), so that the agent can catch up.

    Attributes:
        last: the sequence number of the newest record, or 0 before the first.
        events: the last event number that was used or skipped.
    """

    def __init__(self, capacity: int = RING_RECORDS) -> None:
        self._lines: deque[bytes] = deque(maxlen=capacity)
        self.last = 0
        self.events = 0

    @property
    def first(self) -> int:
        """The sequence number of the oldest record in the ring, or `last + 1` if it is empty."""
        return self.last - len(self._lines) + 1

    def append(self, kind: str, content: Mapping[str, object]) -> int:
        """Encode and store a record; return its sequence number."""
        self.last += 1
        head: dict[str, object] = {"type": kind, "seq": self.last}
        if kind == "event":
            self.events += 1
            head["number"] = self.events
        self._lines.append(frame({**head, **content}))
        return self.last

    def skip_event(self) -> None:
        """Leave out an event number, so that clients are notified of a loss."""
        self.events += 1

    def from_number(self, seq: int, max_bytes: int) -> Iterator[bytes]:
        """Yield the records from number `seq` on, until `max_bytes` are exceeded."""
        assert self.first <= seq <= self.last + 1, "asked for records that are not held"
        for index in range(seq - self.first, len(self._lines)):
            line = self._lines[index]
            yield line
            max_bytes -= len(line)
            if max_bytes <= 0:
                return
