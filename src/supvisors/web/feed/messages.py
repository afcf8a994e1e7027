"""The messages of an event stream, and the IDs with which clients resume.

Bodies have the format of the event interface. Each is encoded once for all clients.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

import msgspec

from supvisors.api.control_socket import as_json
from supvisors.domain.model import (
    AddressStatus,
    AlarmStatus,
    ApplicationStatus,
    Body,
    HealthStatus,
    ProcessEvent,
    ProcessStatus,
    namespec,
)
from supvisors.web.feed.place import PLACE_PATTERN, Place
from supvisors.web.problems import HttpError
from supvisors.wire import dialect1
from supvisors.wire.sync.outputs import (
    Current,
    Event,
    Gap,
    Lost,
    Missed,
    ProcessRecord,
    Stale,
    Status,
    Survived,
    Vanished,
)

#: A placeholder for the stream in an ID that only the journal can resume, or for a missing journal.
NO_ID: Final = "0"
_ID: Final = re.compile(
    rf"([\w-]{{1,32}})-([0-9]{{1,15}})~([\w-]{{1,32}})-([0-9]{{1,15}})(?:~({PLACE_PATTERN}))?",
    re.ASCII,
)
#: The types of the messages that the agent's journal stores.
JOURNALED: Final = ("event", "lost", "survived")


class StreamId(NamedTuple):
    """The ID of a stream message, which a client sends back to resume after that message.

    It holds a position in the HTTP server's ring buffer, one in the agent's event journal, and a
    place for the HTTP servers of other hosts.
    """

    stream: str
    number: int
    journal: str
    record: int
    place: Place = Place()

    def __str__(self) -> str:
        text = f"{self.stream}-{self.number}~{self.journal}-{self.record}"
        return f"{text}~{self.place}" if self.place.t else text


def parse_id(text: str) -> StreamId:
    """Parse a message ID.

    Raises:
        HttpError: the text is not a valid ID.
    """
    match = _ID.fullmatch(text)
    if match is None:
        form = "STREAM-NUMBER~JOURNAL-RECORD~PLACE"
        raise HttpError(
            "BAD_REQUEST",
            f"invalid message id '{text}'. Hint: use the id of a received message ({form})",
        )
    place = Place.parse(match[5]) if match[5] else Place()
    return StreamId(match[1], int(match[2]), match[3], int(match[4]), place)


class Subject(NamedTuple):
    """The fields of a message that filters test. A field is empty if it does not apply.

    Attributes:
        last_hosts: for a process status, where the process ran last before it; see `LastHosts`.
    """

    header: str
    state: str = ""
    application: str = ""
    process: str = ""
    addresses: tuple[str, ...] = ()
    last_hosts: tuple[str, ...] = ()


class StreamMessage(NamedTuple):
    """One message of a stream.

    Attributes:
        event: the message type.
        data: one line of JSON.
        subject: None for a message that passes every filter.
        id: None if the message does not change the client's position.
    """

    event: str
    data: bytes
    subject: Subject | None = None
    id: StreamId | None = None

    def at(self, position: StreamId | None) -> StreamMessage:
        return StreamMessage(self.event, self.data, self.subject, position)


def subject_of(body: Body) -> Subject:
    """Return the fields of a status or an event that a client's filters are matched against."""
    header = dialect1.header_of(body)
    state = body.state.name
    match body:
        case ProcessEvent(group, name, address=address) | HealthStatus(group, name, address):
            return Subject(header, state, group, namespec(group, name), (address,))
        case ProcessStatus(group, name, addresses=addresses):
            return Subject(header, state, group, namespec(group, name), addresses)
        case ApplicationStatus(name) | AlarmStatus(name):
            return Subject(header, state, name)
        case AddressStatus(name):
            return Subject(header, state, addresses=(name,))
    return Subject(header, state)


def raw_body(body: Body) -> msgspec.Raw:
    """Return a status or an event as encoded JSON."""
    return msgspec.Raw(dialect1.encode(body)[1])


def message_of(
    notification: Status | ProcessRecord | Vanished | Gap | Missed | Stale | Current,
    last_hosts: tuple[str, ...] = (),
) -> StreamMessage:
    """Convert a notification from the event port to a stream message."""
    match notification:
        case Stale() | Current():
            return StreamMessage(notification.header, b"{}")
        case Event(body) | Lost(body) | Survived(body):
            data = {
                "t": notification.t,
                "source": notification.id,
                "body": raw_body(body),
                "facts": notification.facts,
            }
            return StreamMessage(notification.kind, as_json(data), subject_of(body))
        case Status(status, facts, t):
            data = {"t": t, "body": raw_body(status)}
            data |= {"facts": facts} if isinstance(status, ProcessStatus) else {}
            subject = subject_of(status)._replace(last_hosts=last_hosts)
            return StreamMessage(notification.header, as_json(data), subject)
        case Vanished(group, name):
            header = "process" if name else "application"
            subject = Subject(header, "", group, name and namespec(group, name))
            return StreamMessage(
                "removed", as_json({"application": group, "process": name}), subject
            )
        case Gap(header, first, last):
            data = {"header": header, "from": first or None, "to": last or None}
            return StreamMessage("gap", as_json(data), Subject(header))
        case Missed(address, boot, first, last):
            data = {"header": "event", "from": first, "to": last, "source": (address, boot)}
            return StreamMessage("gap", as_json(data), Subject("event", addresses=(address,)))
