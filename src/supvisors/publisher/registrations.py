"""The subscriptions of clients, and the topics that are registered for them.

Invariants: a subscriber of a header or of its prefix is registered for it, whatever else subscribes
and unsubscribes; `wants` is true of every topic that anybody subscribed to and still may want. One
connection changes nothing of another one. Memory is bounded by the numbers below and that of
connections.

ZeroMQ registers one pipe at most once for one topic and does not count. So a prefix is registered
as the headers that it matches. A header is only removed when none of the connection's topics
matches it any more. A connection is known by its descriptor, which another one may have later.
Until it is forgotten, that one may get more topics than it asked for, never fewer.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Final

from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.requests import (
    MARK,
    REMOVED,
    TOPICS,
    LiveRequest,
    ReplayRequest,
    SnapshotRequest,
    parse,
)
from supvisors.wire.schema import HEADERS

#: Subscriptions that one connection may hold at once; ours need 16.
SUBSCRIPTIONS_MAX: Final = 256
#: Total length of these subscriptions. libzmq needs about 32 bytes of memory for each byte.
SUBSCRIBED_BYTES_MAX: Final = 2048

_NAMES: Final = tuple(header.encode() for header in HEADERS)
#: The topics that a connection can be registered for without subscribing to exactly that topic.
LIVE_TOPICS: Final = (*_NAMES, *TOPICS.values(), REMOVED)


@dataclass(frozen=True, slots=True)
class SubscriptionChange:
    """The socket's next step for the connection that it heard last.

    Attributes:
        add: topics to register.
        remove: topics to register no longer.
        request: to be answered.
        withdrawn: topic of a request that nobody waits for any more, b"" for none.
        cut: the connection is to be ended.
    """

    add: tuple[bytes, ...] = ()
    remove: tuple[bytes, ...] = ()
    request: SnapshotRequest | ReplayRequest | None = None
    withdrawn: bytes = b""
    cut: bool = False


_NOTHING: Final = SubscriptionChange()
_CUT: Final = SubscriptionChange(cut=True)


class Registrations:
    """The subscriptions of one socket."""

    def __init__(self) -> None:
        self._topics: dict[int, set[bytes]] = {}
        self._counts: Counter[bytes] = Counter()
        self._lent: set[bytes] = set()
        self._lent_before: set[bytes] = set()

    @property
    def is_empty(self) -> bool:
        """Whether nobody wants anything."""
        return not self._counts

    def wants(self, topic: bytes) -> bool:
        """Tell whether anybody wants what is published under a topic."""
        if topic in self._lent or topic in self._lent_before:
            return True
        lengths = [len(topic)] if topic.startswith(MARK) else range(len(topic) + 1)
        prefixes = [topic[:length] for length in lengths]
        return any(prefix in self._counts for prefix in prefixes)

    def subscribe(self, connection: int, topic: bytes) -> SubscriptionChange:
        """Take note of a subscription."""
        subscribed = self._topics.setdefault(connection, set())
        if topic not in subscribed:
            size = len(topic) + sum(map(len, subscribed))
            if len(subscribed) >= SUBSCRIPTIONS_MAX or size > SUBSCRIBED_BYTES_MAX:
                return _CUT
            subscribed.add(topic)
            self._counts[topic] += 1
        return self._register(topic)

    def _register(self, topic: bytes) -> SubscriptionChange:
        if not topic.startswith(MARK):
            return SubscriptionChange(add=tuple(name for name in _NAMES if name.startswith(topic)))
        match parse(topic):
            case LiveRequest():
                return SubscriptionChange(add=(topic,))
            case SnapshotRequest(headers=headers) as request:
                topics = (*(TOPICS[header] for header in headers), REMOVED)
                self._lent.update(topics)
                return SubscriptionChange(add=(topic, *topics), request=request)
            case ReplayRequest() as request:
                self._lent.add(TOPICS[PROCESS_EVENT_HEADER])
                return SubscriptionChange(
                    add=(topic, TOPICS[PROCESS_EVENT_HEADER]), request=request
                )
        return _NOTHING

    def unsubscribe(self, connection: int, topic: bytes) -> SubscriptionChange:
        """Take note that a connection does not want a topic any more."""
        subscribed = self._topics.get(connection, set())
        if topic not in subscribed:
            return _NOTHING
        subscribed.discard(topic)
        self._uncount(topic)
        if topic.startswith(MARK):
            return SubscriptionChange(remove=(topic,), withdrawn=topic)
        covered = [name for name in _NAMES if name.startswith(topic)]
        rest = [other for other in subscribed if not other.startswith(MARK)]
        return SubscriptionChange(
            remove=tuple(n for n in covered if not any(n.startswith(other) for other in rest))
        )

    def end_topic(self, topic: bytes) -> SubscriptionChange:
        """Take note of the end of a topic; ZeroMQ does not say of which connection."""
        return SubscriptionChange(withdrawn=topic) if topic.startswith(MARK) else _NOTHING

    def forget(self, connection: int) -> set[bytes]:
        """Remove the subscriptions of a closed connection, and return their topics."""
        topics = self._topics.pop(connection, set())
        for topic in topics:
            self._uncount(topic)
        return topics

    def age(self) -> None:
        """Forget what was wanted for a request only, the second time.

        The client of a request subscribes to the same topics itself, a moment before or after.
        """
        self._lent_before = self._lent
        self._lent = set()

    def _uncount(self, topic: bytes) -> None:
        if self._counts[topic] > 1:
            self._counts[topic] -= 1
        else:
            del self._counts[topic]
