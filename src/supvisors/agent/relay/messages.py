"""The requests of a member to a director, and the answers, as JSON.

Invariants: any bytes give a message or `ValueError`. New fields have defaults, as in envelopes.
"""

from __future__ import annotations

from typing import Annotated, Final, TypeVar

import msgspec

from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.core.outputs import EventGap, EventOutput, EventsBegin, Publish, PublishRemoval
from supvisors.model import (
    AddressStatus,
    ApplicationStatus,
    Body,
    ProcessEvent,
    ProcessFacts,
    ProcessStatus,
    SupvisorsStatus,
)
from supvisors.wire.requests import NUMBER_MAX

Number = Annotated[int, msgspec.Meta(ge=0, le=NUMBER_MAX)]
Name = Annotated[str, msgspec.Meta(max_length=1000)]
Source = tuple[str, str, int]
Message = TypeVar("Message")


class Follow(msgspec.Struct, frozen=True, tag="follow"):
    """Asks for the next `Batch`; the director answers when it has one, and within a second.

    Attributes:
        session: another one begins with a snapshot.
        number: how many batches of this session the member has.
        board: the member has a door, which wants the board.
    """

    session: Name
    number: Number
    board: bool = False


class RecallEvents(msgspec.Struct, frozen=True, tag="recall"):
    """Asks for the events of one life of a supervisord after a number; the answer is a `Past`."""

    address: Name
    boot: Name
    after: Number


class ReplayPage(msgspec.Struct, frozen=True, tag="replay"):
    """Asks for a page of the journal, as `Journal.read` does; the answer is a `RelayedPage`.

    Attributes:
        since_ms: by the director's clock.
    """

    after: tuple[Name, Number] | None
    since_ms: Number


class RunCommand(msgspec.Struct, frozen=True, tag="command"):
    """Asks for a command; the answer is a `ControlResponse`.

    Attributes:
        heard_ms: date of the director's last beat by its own clock, so that no order is done late.
        key: of an order, by which `AwaitCommand` asks for its answer.
    """

    method: Name
    params: list[str | int | bool]
    by: Name
    heard_ms: Number
    key: Name = ""


class AwaitCommand(msgspec.Struct, frozen=True, tag="await"):
    """Asks again for the answer to an order, which may be lost; it does not repeat the order."""

    key: Name


RelayCall = Follow | RecallEvents | ReplayPage | RunCommand | AwaitCommand


class FeedItem(msgspec.Struct, frozen=True, omit_defaults=True):
    """One output of a core for its clients: one of the five bodies, or a `source` alone.

    Attributes:
        source: of an event; without a body, the events up to it will never be told.
        gone, removed: as `Publish.gone`, and as `PublishRemoval`.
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

    @property
    def body(self) -> Body | None:
        return self.event or self.process or self.application or self.address or self.supvisors


class Batch(msgspec.Struct, frozen=True, omit_defaults=True):
    """The next outputs of a director.

    Attributes:
        items: JSON, a list of `FeedItem`.
        lives: a snapshot begins, at these events; of each address its lives, the latest first.
        ends_snapshot: the member has had every status with this batch.
        journal: identity and position of the director's journal; all up to there was in a batch.
        board: when it is wanted, and another one than before.
        is_partial: the statuses lack the reports of some hosts; see `agent/relay/last_known.py`.
    """

    items: msgspec.Raw = msgspec.Raw(b"[]")
    lives: dict[str, list[tuple[str, int]]] | None = None
    ends_snapshot: bool = False
    journal: tuple[str, int] | None = None
    board: ClusterSummary | None = None
    is_partial: bool = False


class RelayedPage(msgspec.Struct, frozen=True):
    """A `PageRead`, with its records as one JSON list; `identity` is None without a journal."""

    identity: str | None = None
    safe: int = 0
    records: msgspec.Raw = msgspec.Raw(b"[]")
    next: int | None = None
    gone: int | None = None


_FIELDS: Final = {
    SupvisorsStatus: "supvisors",
    AddressStatus: "address",
    ApplicationStatus: "application",
    ProcessStatus: "process",
    ProcessEvent: "event",
}


def encode_item(output: EventOutput) -> bytes:
    """Return an output as a `FeedItem`."""
    match output:
        case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
            return as_json(FeedItem(source=(address, boot, number)))
        case PublishRemoval(body):
            return as_json(FeedItem(**{_FIELDS[type(body)]: body}, removed=True))  # type: ignore[arg-type]
        case Publish(body, source, facts, gone):
            named = {_FIELDS[type(body)]: body}
            return as_json(FeedItem(**named, source=source, facts=facts, gone=gone))  # type: ignore[arg-type]


def decode(data: bytes | msgspec.Raw, kind: type[Message]) -> Message:
    """Return the message that some bytes are.

    Raises:
        ValueError: they are none of this kind.
    """
    try:
        return msgspec.json.decode(data, type=kind)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ValueError(str(error)) from None
