"""The outputs of the synchroniser: subscription changes, and notifications for the user."""

from __future__ import annotations

from dataclasses import dataclass

from supvisors.domain.model import Body, ProcessEvent, ProcessFacts
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire.dialect1 import header_of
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
class Event:
    """A process changed state on one host.

    Attributes:
        id: the address, the boot ID of its supervisord, and a number that counts the events of that
            boot from 1, without gaps.
        t: the time of publication, as Unix time in ms.
        record: the record number in the publisher's journal, or None if it is unknown.
    """

    body: ProcessEvent
    id: tuple[str, str, int]
    facts: ProcessFacts | None
    t: int
    record: int | None = None

    @property
    def header(self) -> str:
        return PROCESS_EVENT_HEADER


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
Notification = Joined | Status | Event | Vanished | Gap | Missed
Output = Subscribe | Unsubscribe | Notification
