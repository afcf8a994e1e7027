"""Implements `subscribe` and `unsubscribe` for a client with `synchronised=True`.

Such a client needs all messages to keep its copy of the cluster state, so its subscriptions only
select which callbacks are called. Prefixes are counted as in ZeroMQ. Until the first subscription
change, every notification passes.
"""

from __future__ import annotations

import threading
from collections import Counter
from typing import Any

import zmq

from supvisors.client.event_filter import EventFilter
from supvisors.client.eventsocket import EventSubscriber
from supvisors.wire import HEADERS
from supvisors.wire.sync.outputs import Notification


class FilteredSubscriber(EventSubscriber):
    """An `EventSubscriber` that applies its subscriptions when a notification is delivered."""

    _KIND = zmq.XSUB

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._lock = threading.Lock()
        self._prefixes: Counter[str] = Counter()
        self._filter = EventFilter()

    def subscribe(self, prefix: str) -> None:
        with self._lock:
            self._prefixes[prefix] += 1
            self._update_filter()

    def unsubscribe(self, prefix: str) -> None:
        with self._lock:
            if self._prefixes[prefix]:
                self._prefixes[prefix] -= 1
            self._update_filter()

    def wants(self, notification: Notification) -> bool:
        """Return whether a notification matches the subscriptions."""
        return self._filter.matches(notification)

    def _update_filter(self) -> None:
        prefixes = tuple(prefix for prefix, count in self._prefixes.items() if count)
        self._filter = EventFilter(frozenset(h for h in HEADERS if h.startswith(prefixes)))
