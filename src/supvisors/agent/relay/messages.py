"""The JSON requests from a member to a director, and their responses.

Decoding arbitrary bytes either returns a message or raises `ValueError`. A new field needs a
default, so that hosts with different versions can communicate.
"""

from __future__ import annotations

from typing import Annotated, Final, TypeVar

import msgspec

from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.api.roles import Role
from supvisors.core.protocol.outputs import (
    EventGap,
    EventOutput,
    EventsBegin,
    Publish,
    PublishRemoval,
)
from supvisors.domain.model import (
    AddressStatus,
    AlarmStatus,
    ApplicationStatus,
    Body,
    HealthStatus,
    ProcessEvent,
    ProcessFacts,
    ProcessStatus,
    SupvisorsStatus,
)
from supvisors.wire.dialect2 import Boots
from supvisors.wire.requests import NUMBER_MAX

Number = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Name = Annotated[str, msgspec.Meta(max_length=1000)]
Source = tuple[str, str, int]
#: The alarms of all failed applications, or None if they are not known.
Raised = tuple[AlarmStatus, ...] | None
Message = TypeVar("Message")


class Follow(msgspec.Struct, frozen=True, tag="follow"):
    """A member's long-poll request for new events and statuses, which waits at most a second.

    Attributes:
        session: a random ID. A new session begins with a snapshot.
        number: how many batches of this session the member has received.
        wants_summary: the member has an HTTP server, which needs the cluster summary.
    """

    session: Name
    number: Number
    wants_summary: bool = False


class RecallEvents(msgspec.Struct, frozen=True, tag="recall"):
    """Requests the events after number `after` in one lifetime (`boot`) of a supervisord."""

    address: Name
    boot: Name
    after: Number


class ReplayPage(msgspec.Struct, frozen=True, tag="replay"):
    """Requests a page of past events from the director's journal. Returns a `RelayedPage`.

    Attributes:
        since_ms: POSIX time on the director's clock.
    """

    after: tuple[Name, Number] | None
    since_ms: Number


class RunCommand(msgspec.Struct, frozen=True, tag="command"):
    """A member's request that a director run a command. The response is a `ControlResponse`.

    Attributes:
        heartbeat_ms: the timestamp of the director's last heartbeat, on its own clock. The director
            uses it to reject a command that was delayed.
        key: identifies the command in `AwaitCommand`. It is empty for a query.
        role: the role of the member's caller, which applies only if the member is a console.
        is_from_supervisorctl: the command stands for Supervisor's own start command; see `Command`.
    """

    method: Name
    params: list[str | int | bool]
    by: Name
    heartbeat_ms: Number
    key: Name = ""
    role: Role = Role.ADMIN
    is_from_supervisorctl: bool = False


class AwaitCommand(msgspec.Struct, frozen=True, tag="await"):
    """Requests a command's response again in case it was lost, without repeating the command."""

    key: Name


RelayCall = Follow | RecallEvents | ReplayPage | RunCommand | AwaitCommand


class FeedItem(msgspec.Struct, frozen=True, omit_defaults=True):
    """One event or status that a director sends to a member. At most one body field is set.

    Attributes:
        source: the address, boot ID and number of an event. Without a body, it means that the
            events up to this one will never be sent.
        gone: the process or application no longer exists, and this is its last status.
        removed: the item announces the removal of a process, application or host.
    """

    supvisors: SupvisorsStatus | None = None
    address: AddressStatus | None = None
    application: ApplicationStatus | None = None
    process: ProcessStatus | None = None
    event: ProcessEvent | None = None
    source: Source | None = None
    facts: ProcessFacts | None = None
    gone: bool = False
    removed: bool = False
    health: HealthStatus | None = None

    @property
    def body(self) -> Body | None:
        about_process = self.event or self.process or self.health
        return about_process or self.application or self.address or self.supvisors


class Batch(msgspec.Struct, frozen=True, omit_defaults=True):
    """A director's response to `Follow`, with the next events and statuses for the member.

    Attributes:
        items: a JSON list of `FeedItem`.
        incarnations: set if a snapshot begins. For each host, it lists the runs of its supervisord
            as (boot ID, last event number), latest first.
        ends_snapshot: this batch completes the snapshot.
        journal: the identity and position of the director's journal. All events up to that position
            have been sent.
        summary: the cluster summary, if it was requested and has changed.
        is_partial: the statuses lack the reports of some hosts; see `agent/relay/last_known.py`.
        alarms: set if they have changed.
        cluster_id: the ID of the cluster, or '' if the director does not know it yet.
    """

    items: msgspec.Raw = msgspec.Raw(b"[]")
    incarnations: dict[str, list[tuple[str, int]]] | None = None
    ends_snapshot: bool = False
    journal: tuple[str, int] | None = None
    summary: ClusterSummary | None = None
    is_partial: bool = False
    alarms: Raised = None
    cluster_id: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{0,32}\Z")] = ""


class RelayedPage(msgspec.Struct, frozen=True):
    """A page of a director's journal, sent to a member; `identity` is None without a journal."""

    identity: str | None = None
    safe: int = 0
    records: msgspec.Raw = msgspec.Raw(b"[]")
    next: int | None = None
    gone: int | None = None
    boots: Boots | None = None


_FIELDS: Final = {
    SupvisorsStatus: "supvisors",
    AddressStatus: "address",
    ApplicationStatus: "application",
    ProcessStatus: "process",
    ProcessEvent: "event",
    HealthStatus: "health",
}


def encode_item(output: EventOutput) -> bytes:
    """Encode an event or status as JSON, in the form that a director sends to its members."""
    match output:
        case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
            return as_json(FeedItem(source=(address, boot, number)))
        case PublishRemoval(body):
            return as_json(FeedItem(**{_FIELDS[type(body)]: body}, removed=True))  # type: ignore[arg-type]
        case Publish(body, source, facts, gone):
            named = {_FIELDS[type(body)]: body}
            return as_json(FeedItem(**named, source=source, facts=facts, gone=gone))  # type: ignore[arg-type]


def decode(data: bytes | msgspec.Raw, kind: type[Message]) -> Message:
    """Decode a JSON message of the given type.

    Raises:
        ValueError: the data is not a valid message of that type.
    """
    try:
        return msgspec.json.decode(data, type=kind)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ValueError(str(error)) from None
