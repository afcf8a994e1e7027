"""The input, the intermediate state and the result of the grouping. Times are POSIX ms."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

from supvisors.domain.model import ProcessFacts, application_of, namespec
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.journal.records import CRASH_KIND, HistoryEntry
from supvisors.journal.system_history import FETCHED_AFTER_MS
from supvisors.wire.dialect2 import RecordMessage
from supvisors.wire.sync.outputs import Survived, kind_of_record

#: Hosts report independently, so an effect can be recorded this long before its cause.
EARLY_MS: Final = 1000
#: An election or an outage that begins within this time of a failure belongs to it.
SOON_MS: Final = 5000
#: For this long after a failure or a host's return, automatic starts and stops belong to it.
SETTLING_MS: Final = 60_000


@dataclass(slots=True, eq=False)
class Entry:
    """A history entry, with the fields of `HistoryEntry`, or a process event of the kind `event`.

    Attributes:
        date_ms: when this host recorded it.
        host: for an event, where it happened. Its `address` is the host that the process has left.
        first_ms: for an event that was fetched after a disconnection, when it happened.
        id: see `IncidentBody`.
    """

    date_ms: int
    kind: str
    who: str
    what: str = ""
    why: str = ""
    code: str = ""
    state: str = ""
    cause: str = ""
    host: str = ""
    address: str = ""
    count: int = 1
    first_ms: int = 0
    is_failure: bool = False
    command: str = ""
    targets: tuple[str, ...] = ()
    id: str = ""

    @classmethod
    def of_history(cls, entry: HistoryEntry) -> Entry:
        """Convert a history entry."""
        entry_id = f"{entry.t_ms} {entry.who} {entry.what} {entry.why}"

        # A crash loop keeps its ID while its count grows.
        if entry.kind == CRASH_KIND:
            entry_id = f"{entry.first_ms} {entry.who} {entry.address}"

        return cls(
            date_ms=entry.t_ms,
            kind=entry.kind,
            who=entry.who,
            what=entry.what,
            why=entry.why,
            code=entry.code,
            state=entry.state,
            cause=entry.cause,
            address=entry.address,
            count=entry.crashes or 1,
            first_ms=entry.first_ms,
            is_failure=entry.is_failure,
            command=entry.command,
            targets=tuple(entry.targets.split()),
            id=entry_id,
        )

    @classmethod
    def of_events(cls, records: Iterable[RecordMessage]) -> list[Entry]:
        """Convert the records of a journal, except those of surviving processes.

        A copy that returns while its replacement is starting would otherwise hide that move.
        """
        return [
            cls.of_event(record)
            for record in records
            if kind_of_record(record.id[0], record.body) is not Survived
        ]

    @classmethod
    def of_event(cls, record: RecordMessage) -> Entry:
        """Convert a process event."""
        event = record.body
        facts = record.facts or ProcessFacts()
        happened_ms = 1000 * event.now_s
        return cls(
            date_ms=record.t,
            kind="event",
            who=namespec(event.group, event.name),
            why=facts.reason,
            state=event.state.name,
            cause=facts.cause,
            host=event.address,
            address=facts.previous_address,
            first_ms=happened_ms if record.t > happened_ms + FETCHED_AFTER_MS else 0,
            id=" ".join(map(str, record.id)),
        )

    @property
    def application(self) -> str:
        return application_of(self.who)

    @property
    def is_own(self) -> bool:
        """Whether it is about the agent or the HTTP server."""
        return self.application in OWN_GROUPS


class IncidentKind(StrEnum):
    """How an incident began."""

    LOSS = "loss"
    SHUTDOWN = "shutdown"
    DRAIN = "drain"
    RETURN = "return"
    SELF_FENCE = "self_fence"
    CRASH = "crash"
    COMMAND = "command"
    UPDATE = "update"
    #: Notable entries that belong to no incident.
    OTHER = "other"


class Outage(NamedTuple):
    """A completed period in which an application was Down.

    Attributes:
        began_ms: its detection, or the last heartbeat of a lost host. None if that is unknown.
    """

    began_ms: int | None
    ended_ms: int
    follows_loss: bool


@dataclass(slots=True, eq=False)
class Incident:
    """One cause, with the entries that it explains.

    Attributes:
        subject: a host, a process or an application; '' for an update.
        opening: the first entry, or the one that counts the crashes.
        last_heartbeat_ms: that of a lost host, if it is known.
        stopped: the processes that the incident has ended.
        recovered: by process, the event with which it was RUNNING again.
        outages: by application.
        first_stops_ms: by application, when the incident first ended one of its processes.
        diverted: the applications that failed on their first new host, and went on to another.
        down_now: the applications that are still Down because of it.
    """

    kind: IncidentKind
    subject: str
    title: str
    opening: Entry
    began_ms: int
    ended_ms: float = math.inf
    last_heartbeat_ms: int | None = None
    stopped: set[str] = field(default_factory=set)
    recovered: dict[str, Entry] = field(default_factory=dict)
    outages: dict[str, list[Outage]] = field(default_factory=dict)
    first_stops_ms: dict[str, int] = field(default_factory=dict)
    diverted: set[str] = field(default_factory=set)
    down_now: list[str] = field(default_factory=list)
    entries: list[Entry] = field(default_factory=list)

    @property
    def is_silent_loss(self) -> bool:
        """Whether a host has failed some time before that was noticed, unlike its supervisord."""
        return self.kind is IncidentKind.LOSS and self.opening.cause != "orphaned"

    def last_start_ms(self, application: str) -> int:
        """Return when the last of an application's processes was RUNNING again, or 0."""
        starts = (each for each in self.recovered.values() if each.application == application)
        return max((each.date_ms for each in starts), default=0)


class Summary(NamedTuple):
    """The description of an incident. `who` and `what` form a sentence, and `why` adds to it."""

    id: str
    date_ms: int
    kind: IncidentKind
    who: str
    what: str
    why: str
    is_failure: bool
    entries: Sequence[Entry]
