"""The outputs of the synchroniser: subscription changes, and notifications for the user."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from supvisors.domain.model import Body, ProcessEvent, ProcessFacts, ProcessState
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.dialect1 import header_of
from supvisors.wire.dialect2 import LOST_SUFFIX
from supvisors.wire.requests import REMOVED_NAME


@dataclass(frozen=True, slots=True)
class Subscribe:
    """Subscribe the socket to this topic."""

    topic: bytes


@dataclass(frozen=True, slots=True)
class Unsubscribe:
    """Unsubscribe the socket from this topic."""

    topic: bytes


@dataclass(frozen=True, slots=True)
class Joined:
    """The first snapshot has arrived, so the cluster state is complete."""


@dataclass(frozen=True, slots=True)
class Status:
    """A status has changed. The cluster state already includes it.

    Attributes:
        t: the time of publication, as Unix time in ms. For a change that was recovered from a
            snapshot, it is the time of the snapshot.
    """

    body: Body
    facts: ProcessFacts | None
    t: int

    @property
    def header(self) -> str:
        return header_of(self.body)


@dataclass(frozen=True, slots=True)
class _ProcessRecord:
    body: ProcessEvent
    id: tuple[str, str, int]
    facts: ProcessFacts | None
    t: int
    record: int | None = None

    @property
    def header(self) -> str:
        return PROCESS_EVENT_HEADER


@dataclass(frozen=True, slots=True)
class Event(_ProcessRecord):
    """A process changed state on one host.

    Attributes:
        id: the address, the boot ID of its supervisord, and a number that counts the events of that
            boot from 1. A gap in these numbers is reported as `Missed`.
        t: the time of publication, as Unix time in ms.
        record: the record number in the publisher's journal, or None if it is unknown.
    """

    kind: ClassVar[str] = "event"


@dataclass(frozen=True, slots=True)
class Lost(_ProcessRecord):
    """A process was lost with its host, whose supervisord could not report the end of the process.

    The last events of that host may be missing too.

    The attributes are those of `Event`. `body` has the lost host and the state FATAL, and `id` is
    unique and the same on every publisher.
    """

    kind: ClassVar[str] = "lost"


@dataclass(frozen=True, slots=True)
class Survived(_ProcessRecord):
    """A process that was reported as `Lost` has kept running, and its host is responding again.

    The attributes are those of `Event`. `body` has the current state, and `id` is unique and the
    same on every publisher.
    """

    kind: ClassVar[str] = "survived"


#: The notifications that a journal stores.
ProcessRecord = Event | Lost | Survived


def kind_of_record(address: str, body: ProcessEvent) -> type[ProcessRecord]:
    """Return the type of notification for a record whose ID has this address."""
    if not address.endswith(LOST_SUFFIX):
        return Event
    return Lost if body.state is ProcessState.FATAL else Survived


@dataclass(frozen=True, slots=True)
class Stale:
    """The cluster state may be out of date, because nothing has confirmed it for five seconds."""

    header: ClassVar[str] = "stale"


@dataclass(frozen=True, slots=True)
class Current:
    """The client has caught up after `Stale`."""

    header: ClassVar[str] = "current"


@dataclass(frozen=True, slots=True)
class ForeignCursor:
    """The initial cursor belongs to another cluster. The client must report an error and stop."""


@dataclass(frozen=True, slots=True)
class Vanished:
    """An application or a process was removed. `process` is '' for a whole application."""

    application: str
    process: str

    @property
    def header(self) -> str:
        return REMOVED_NAME


@dataclass(frozen=True, slots=True)
class Gap:
    """Published messages were lost and cannot be recovered.

    The client brings its cluster state up to date regardless.

    Attributes:
        header: one of the headers, or `removed`.
        first, last: the inclusive range of lost sequence numbers. `last` is 0 if it is unknown. For
            events that the journal no longer has, these are journal record numbers.
    """

    header: str
    first: int
    last: int


@dataclass(frozen=True, slots=True)
class Missed:
    """Process events of one host were lost and cannot be recovered.

    The events are identified by their numbers on that host, wherever they were lost. In contrast, a
    `Gap` refers to the publisher's messages, so the two must not be added up.

    After a kill or a power cut, the next supervisord skips the number 1. That number stands for the
    last events of its predecessor, of which any number may be lost, or none.

    Attributes:
        address: the host on which the events occurred.
        boot: the boot ID of that host's supervisord.
        first, last: the inclusive range of lost event numbers within that boot.
    """

    address: str
    boot: str
    first: int
    last: int

    @property
    def header(self) -> str:
        return PROCESS_EVENT_HEADER


#: The outputs that a client passes to its user.
Notification = Joined | Status | ProcessRecord | Vanished | Gap | Missed | Stale | Current
Output = Subscribe | Unsubscribe | ForeignCursor | Notification
