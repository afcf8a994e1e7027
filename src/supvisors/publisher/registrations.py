"""Maps the subscriptions of clients to the topics that the socket must register for them.

A connection that subscribes to a header, or to a prefix of it, is registered for that header.
Connections do not affect each other, and the memory for each one is bounded by the limits below.

ZeroMQ does not count how often a connection is registered for a topic. A prefix is therefore
expanded to the headers that it matches, and a header is removed only when none of the connection's
subscriptions matches it any more.

Connections are identified by their descriptors, which can be reused. Until `forget` is called for
the old connection, the new one may receive more topics than it requested, but never fewer.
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

#: Maximum number of subscriptions per connection. The Supvisors clients need 16.
SUBSCRIPTIONS_MAX: Final = 256
#: Total length of these subscriptions. libzmq needs about 32 bytes of memory for each byte.
SUBSCRIBED_BYTES_MAX: Final = 2048

_NAMES: Final = tuple(header.encode() for header in HEADERS)
#: The topics that a connection can be registered for without subscribing to exactly that topic.
LIVE_TOPICS: Final = (*_NAMES, *TOPICS.values(), REMOVED)


@dataclass(frozen=True, slots=True)
class SubscriptionChange:
    """The actions that a port must perform for one subscription or cancellation.

    Attributes:
        add: the topics to register.
        remove: the topics to unregister.
        request: a request to respond to.
        withdrawn: the topic of a cancelled request, or b"".
        disconnect: the client has exceeded a limit and must be disconnected.
    """

    add: tuple[bytes, ...] = ()
    remove: tuple[bytes, ...] = ()
    request: SnapshotRequest | ReplayRequest | None = None
    withdrawn: bytes = b""
    disconnect: bool = False


_NOTHING: Final = SubscriptionChange()
_DISCONNECT: Final = SubscriptionChange(disconnect=True)


class Registrations:
    """Tracks which topics each client connection of one port has subscribed to."""

    def __init__(self) -> None:
        self._topics: dict[int, set[bytes]] = {}
        self._counts: Counter[bytes] = Counter()
        self._implied: set[bytes] = set()
        self._implied_before: set[bytes] = set()

    @property
    def is_empty(self) -> bool:
        """Whether there are no subscriptions."""
        return not self._counts

    def wants(self, topic: bytes) -> bool:
        """Return whether any client subscribes to a topic, directly or through a request."""
        if topic in self._implied or topic in self._implied_before:
            return True
        lengths = [len(topic)] if topic.startswith(MARK) else range(len(topic) + 1)
        prefixes = [topic[:length] for length in lengths]
        return any(prefix in self._counts for prefix in prefixes)

    def subscribe(self, connection: int, topic: bytes) -> SubscriptionChange:
        """Add a subscription, and return the resulting actions."""
        subscribed = self._topics.setdefault(connection, set())
        if topic not in subscribed:
            size = len(topic) + sum(map(len, subscribed))
            if len(subscribed) >= SUBSCRIPTIONS_MAX or size > SUBSCRIBED_BYTES_MAX:
                return _DISCONNECT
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
                self._implied.update(topics)
                return SubscriptionChange(add=(topic, *topics), request=request)
            case ReplayRequest() as request:
                self._implied.add(TOPICS[PROCESS_EVENT_HEADER])
                return SubscriptionChange(
                    add=(topic, TOPICS[PROCESS_EVENT_HEADER]), request=request
                )
        return _NOTHING

    def unsubscribe(self, connection: int, topic: bytes) -> SubscriptionChange:
        """Remove a subscription, and return the resulting actions."""
        subscribed = self._topics.get(connection, set())
        if topic not in subscribed:
            return _NOTHING
        subscribed.discard(topic)
        self._decrement(topic)
        if topic.startswith(MARK):
            return SubscriptionChange(remove=(topic,), withdrawn=topic)
        covered = [name for name in _NAMES if name.startswith(topic)]
        rest = [other for other in subscribed if not other.startswith(MARK)]
        return SubscriptionChange(
            remove=tuple(n for n in covered if not any(n.startswith(other) for other in rest))
        )

    def end_topic(self, topic: bytes) -> SubscriptionChange:
        """Return the actions for an unsubscription whose connection is closed and so unknown.

        If the topic was a snapshot or replay request, that request is withdrawn.
        """
        return SubscriptionChange(withdrawn=topic) if topic.startswith(MARK) else _NOTHING

    def forget(self, connection: int) -> set[bytes]:
        """Remove the subscriptions of a closed connection, and return their topics."""
        topics = self._topics.pop(connection, set())
        for topic in topics:
            self._decrement(topic)
        return topics

    def tick(self) -> None:
        """Expire the temporary subscriptions that were added before the previous call.

        A snapshot or replay request temporarily subscribes to the related live topics. This bridges
        the short time until the client's own subscriptions to those topics arrive.
        """
        self._implied_before = self._implied
        self._implied = set()

    def _decrement(self, topic: bytes) -> None:
        if self._counts[topic] > 1:
            self._counts[topic] -= 1
        else:
            del self._counts[topic]
