"""Process events that nobody will tell any more, in the words of `supvisors events`.

Invariants: a plain message says nothing of what came before it. So the same events are heard a
second time, as dialect 2 numbers them: these are not shown.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from supvisors.cli.conf.event_port import tell
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import WireError
from supvisors.wire.dialect2 import HeartbeatMessage, Live
from supvisors.wire.dialect2_decode import decode
from supvisors.wire.requests import BEAT, TOPICS
from supvisors.wire.sync.outputs import Missed
from supvisors.wire.sync.watermarks import HighWatermarks

_PLAIN: Final = PROCESS_EVENT_HEADER.encode()
_TOPICS: Final = (TOPICS[PROCESS_EVENT_HEADER], BEAT)


def report_missed(missed: Missed) -> None:
    """Say which process events are lost, on standard error."""
    if missed.first == missed.last:
        tell(f"process event {missed.first} from {missed.address} was lost")
    else:
        tell(f"process events {missed.first} to {missed.last} from {missed.address} were lost")


class MissedEvents:
    """Looks for holes in the numbers of the process events that a publisher tells.

    Args:
        subscribe: adds a topic to the subscriptions of the socket.
        is_wanted: whether something missed is to be said.
    """

    def __init__(
        self, subscribe: Callable[[bytes], object], is_wanted: Callable[[Missed], bool]
    ) -> None:
        self._subscribe = subscribe
        self._is_wanted = is_wanted
        self._has_begun = False
        self._watermarks = HighWatermarks()

    def take(self, frames: Sequence[bytes]) -> bool:
        """Look at a message; return whether it was one of those that are not shown.

        These are asked for when the first process event comes.
        """
        if frames[0] not in _TOPICS:
            if frames[0] == _PLAIN and not self._has_begun:
                self._has_begun = True
                for topic in _TOPICS:
                    self._subscribe(topic)
            return False
        try:
            message = decode(frames)
        except WireError:
            return True  # its plain twin is told to be malformed
        match message:
            case Live(meta=meta) if meta.id is not None:
                self._reach(*meta.id, is_heard=True)
            case HeartbeatMessage(positions) if positions.sources:
                # It comes behind all events that it knows of.
                for address, (boot, last) in sorted(positions.sources.items()):
                    self._reach(address, boot, last, is_heard=False)
        return True

    def _reach(self, address: str, boot: str, number: int, *, is_heard: bool) -> None:
        numbers = self._watermarks.missing((address, boot, number if is_heard else number + 1))
        self._watermarks.take((address, boot, number))
        if numbers is not None:
            missed = Missed(address, boot, *numbers)
            if self._is_wanted(missed):
                report_missed(missed)
