"""Detects and reports the process events that `supvisors events` has lost.

Plain event messages have no sequence numbers. The command therefore also subscribes to the same
events in the numbered message format (dialect 2). Those copies are used only to find gaps and are
not shown.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from supvisors.cli.errors import print_notice
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import WireError
from supvisors.wire.dialect2 import HeartbeatMessage, Live
from supvisors.wire.dialect2_decode import decode
from supvisors.wire.requests import HEARTBEAT_TOPIC, TOPICS
from supvisors.wire.sync.outputs import Missed
from supvisors.wire.sync.watermarks import HighWatermarks

_PLAIN: Final = PROCESS_EVENT_HEADER.encode()
_TOPICS: Final = (TOPICS[PROCESS_EVENT_HEADER], HEARTBEAT_TOPIC)


def report_missed(missed: Missed) -> None:
    """Print on standard error which process events were lost."""
    if missed.first == missed.last:
        print_notice(f"process event {missed.first} from {missed.address} was lost")
    else:
        print_notice(
            f"process events {missed.first} to {missed.last} from {missed.address} were lost"
        )


class MissedEvents:
    """Finds gaps in the sequence numbers of the process events from a publisher.

    Args:
        subscribe: subscribes the socket to a topic.
        passes_filter: returns whether a gap passes the user's filter and should be reported.
    """

    def __init__(
        self, subscribe: Callable[[bytes], object], passes_filter: Callable[[Missed], bool]
    ) -> None:
        self._subscribe = subscribe
        self._passes_filter = passes_filter
        self._is_subscribed = False
        self._watermarks = HighWatermarks()

    def consume(self, frames: Sequence[bytes]) -> bool:
        """Check a message for lost events; return True if it must be hidden from the user.

        Messages with sequence numbers (dialect 2) are hidden, because they repeat the plain ones.
        Their topics are subscribed to when the first plain process event arrives.
        """
        if frames[0] not in _TOPICS:
            if frames[0] == _PLAIN and not self._is_subscribed:
                self._is_subscribed = True
                for topic in _TOPICS:
                    self._subscribe(topic)
            return False
        try:
            message = decode(frames)
        except WireError:
            return True  # the plain copy is already reported as malformed
        match message:
            case Live(meta=meta) if meta.id is not None:
                self._advance(*meta.id, is_received=True)
            case HeartbeatMessage(positions) if positions.sources:
                # A heartbeat is sent after all the events that it covers.
                for address, (boot, last) in sorted(positions.sources.items()):
                    self._advance(address, boot, last, is_received=False)
        return True

    def _advance(self, address: str, boot: str, number: int, *, is_received: bool) -> None:
        numbers = self._watermarks.missing((address, boot, number if is_received else number + 1))
        self._watermarks.advance((address, boot, number))
        if numbers is not None:
            missed = Missed(address, boot, *numbers)
            if self._passes_filter(missed):
                report_missed(missed)
