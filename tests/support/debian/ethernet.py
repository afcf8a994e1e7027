"""A simulated Ethernet switch. Hosts find each other with ARP, so an IP address can move."""

from __future__ import annotations

import os
from collections.abc import Sequence

from tests.support.live.netns import PACKET_BYTES_MAX, Net

_IFF_TAP = 0x0002


class Ethernet(Net):
    """A network of TAP devices. Of the faults of `Net`, it has only `cut`."""

    DEVICE_TYPE = _IFF_TAP

    def __init__(self, names: Sequence[str]) -> None:
        super().__init__(names)
        self._by_mac: dict[bytes, list[str]] = {}

    def _take(self, sender: str, fd: int) -> None:
        for _ in range(100):
            try:
                frame = os.read(fd, PACKET_BYTES_MAX)
            except OSError:  # no more frames
                return
            self._by_mac[frame[6:12]] = [sender]
            for receiver in self._by_mac.get(frame[:6], self.names):
                if receiver != sender and (sender, receiver) not in self.cut:
                    self._give(receiver, frame)
