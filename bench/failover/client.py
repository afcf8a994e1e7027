"""The client, whose responses are the source of all measured times."""

from __future__ import annotations

import itertools
import math
import socket
import threading
import time
from contextlib import suppress
from typing import NamedTuple

from bench.failover.lab import poll, require
from bench.failover.service import PORT

PERIOD_S = 0.02


class Copy(NamedTuple):
    """One process of the service."""

    host: str
    started_s: float


class Client:
    """Sends a request to each of some IP addresses every 20 ms.

    The service puts a timestamp in each response. All hosts share the monotonic clock.
    """

    def __init__(self, *ips: str) -> None:
        self._responses_s: dict[Copy, list[float]] = {}
        threading.Thread(target=self._run, args=ips, daemon=True).start()

    def _run(self, *ips: str) -> None:
        udp = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        while True:
            for ip in ips:
                with suppress(OSError):
                    udp.sendto(b"?", (ip, PORT))
            time.sleep(PERIOD_S)
            with suppress(BlockingIOError):
                while True:
                    host, started, sent = udp.recv(100).decode().split()
                    self._responses_s.setdefault(Copy(host, float(started)), []).append(float(sent))

    def since(self, moment_s: float) -> dict[Copy, list[float]]:
        """Return the times of each copy's responses after a moment."""
        return {
            copy: [at_s for at_s in times_s if at_s > moment_s]
            for copy, times_s in self._responses_s.copy().items()
            if times_s and times_s[-1] > moment_s
        }

    def copies(self) -> list[Copy]:
        """Return the copies that responded in the last second."""
        return list(self.since(time.monotonic() - 1))

    def only_copy(self) -> Copy:
        """Wait until exactly one copy responds, and return it."""
        return require(
            "exactly one copy responds", lambda: found if len(found := self.copies()) == 1 else []
        )[0]

    def gap_s(self, old: Copy, fault_s: float, timeout_s: float) -> float:
        """Return the time from the last response of `old` to the first of its replacement.

        The result is negative if the copies overlapped, and infinite if there was no replacement.
        """
        if not poll(lambda: self.since(fault_s).keys() - {old}, timeout_s):
            return math.inf
        first_s = min(times_s[0] for copy, times_s in self.since(fault_s).items() if copy != old)
        return first_s - self._responses_s[old][-1]

    def longest_silence_s(self, began_s: float) -> float:
        times_s = sorted(itertools.chain(*self.since(began_s).values()))
        return max(b - a for a, b in itertools.pairwise([began_s, *times_s, time.monotonic()]))
