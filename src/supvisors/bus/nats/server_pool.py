"""Chooses the NATS server for the next connection attempt."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Iterator, Sequence


class ServerPool:
    """The configured servers, and the servers that the NATS cluster has announced.

    An announced server is tried only after all configured servers have failed. Most announced URLs
    are the IP addresses of configured servers, and trying a dead server twice would delay the
    reconnection.
    """

    def __init__(self, configured: Sequence[str]) -> None:
        self._configured = deque(random.sample(list(configured), len(configured)))
        self._announced: deque[str] = deque()
        self._tried: set[str] = set()

    def __iter__(self) -> Iterator[str]:
        return iter((*self._configured, *self._announced))

    @property
    def is_exhausted(self) -> bool:
        """Whether every server has been tried since the last successful connection."""
        return self._tried.issuperset(self)

    def choose(self, preferred: str = "") -> str:
        """Return the URL for the next attempt."""
        if self.is_exhausted:
            self._tried.clear()
        url = preferred or next(each for each in self if each not in self._tried)
        self._tried.add(url)
        for servers in (self._configured, self._announced):
            if url in servers:
                servers.remove(url)
                servers.append(url)
        return url

    def connected(self, url: str) -> None:
        """Record a successful connection, so that all other servers are tried before this one."""
        self._tried = {url}

    def announce(self, url: str, others: Sequence[str]) -> None:
        """Replace the announced servers with the server at `url` and those that it announced."""
        shuffled = random.sample(list(others), len(others))
        self._announced = deque(each for each in (*shuffled, url) if each not in self._configured)
