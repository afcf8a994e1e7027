"""The statuses and events that were published, so that another feed adds only what is new.

Must not touch: where a feed comes from; time.
Invariants: no event is told twice. After a snapshot the statuses are those of its feed and no
others, and only their differences were told.
Tests: tests/relay/test_relay.py.
"""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.outputs import EventGap, EventOutput, EventsBegin, Publish, PublishRemoval
from supvisors.model import (
    AddressState,
    AddressStatus,
    ApplicationStatus,
    Body,
    ProcessStatus,
    SupvisorsStatus,
)
from supvisors.relay.messages import FeedItem
from supvisors.wire.sync.watermarks import HighWatermarks, Lives

#: The place of a status in a snapshot: processes come before their applications.
StatusKey = tuple[int, str, str]


def key_of(body: Body) -> StatusKey:
    """Return what a status is about."""
    match body:
        case ProcessStatus(application_name, process_name):
            return 0, application_name, process_name
        case ApplicationStatus(application_name):
            return 1, application_name, ""
        case AddressStatus(address_name):
            return 2, address_name, ""
        case SupvisorsStatus():
            return 3, "", ""
    raise AssertionError(f"{body} is not a status")


class PublishedState:
    """All outputs of a core, folded.

    Args:
        lives: the events that were told before.

    Attributes:
        statuses: the last one of everything that exists.
        marks: how far the events of each address go.
    """

    def __init__(self, lives: Lives | None = None) -> None:
        self.statuses: dict[StatusKey, Publish] = {}
        self.marks = HighWatermarks(lives)

    def take(self, output: EventOutput) -> bool:
        """Take an output; return False for an event that was taken before."""
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                return self.marks.take((address, boot, number))
            case Publish(source=source) if source is not None:
                return self.marks.take(source)
            case Publish(gone=False):
                self.statuses[key_of(output.body)] = output
            case _:
                self.statuses.pop(key_of(output.body), None)
        return True


class SiteMirror:
    """The published state of a member, whichever feed it follows."""

    def __init__(self) -> None:
        self._state = PublishedState()
        #: during a snapshot, the statuses that it has not had yet
        self._unseen: set[StatusKey] | None = None

    @property
    def marks(self) -> HighWatermarks:
        """How far the events of each address were told."""
        return self._state.marks

    def begin_snapshot(self) -> None:
        """Take the next statuses as all that there are."""
        self._unseen = set(self._state.statuses)

    def take(self, item: FeedItem) -> EventOutput | None:
        """Return what clients are told of an item, None when they know it."""
        body, source = item.body, item.source
        output: EventOutput
        if body is None or (item.event is None) != (source is None):
            if source is None:  # of a later version
                return None
            output = EventsBegin(*source)
        else:
            output = (
                PublishRemoval(body)
                if item.removed
                else Publish(body, source, item.facts, item.gone)
            )
        if self._unseen is not None and isinstance(output, Publish) and source is None:
            self._unseen.discard(key := key_of(output.body))
            if self._state.statuses.get(key) == output:
                return None
        return output if self._state.take(output) else None

    def end_snapshot(self) -> list[EventOutput]:
        """Return the end of what the snapshot did not have; a host is UNKNOWN before it goes."""
        unseen, self._unseen = sorted(self._unseen or ()), None
        outputs: list[EventOutput] = []
        for body in (self._state.statuses.pop(key).body for key in unseen):
            if isinstance(body, AddressStatus):
                outputs.append(Publish(replace(body, state=AddressState.UNKNOWN, loading=0)))
            if not isinstance(body, SupvisorsStatus):
                outputs.append(PublishRemoval(body))
        return outputs
