"""The bus between agents: the interface that every transport implements.

Each agent broadcasts heartbeats and a numbered stream of records, such as process events. A peer
that joins late or misses records fetches them, or a process snapshot that replaces them. The bus
passes what it receives to the core as inputs, which are called facts here.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from supvisors.core.inputs import (
    BusInput,
    LeaseResult,
    NatsLink,
    PeerSnapshot,
    StreamRecord,
    TableStreamResult,
)
from supvisors.core.messages import (
    Call,
    CallResult,
    EventHistory,
    Heartbeat,
    HistoryQuery,
    HostSets,
    NameMessage,
    TableMessage,
)
from supvisors.core.records import Machine


class StoreError(Exception):
    """A JetStream read or write failed. The message explains the cause to an operator."""


class Interest(Enum):
    """Selects the broadcasts that an agent subscribes to, according to its role."""

    #: an agent in a mesh receives all heartbeats and records
    ALL = "all"
    #: a director receives the same, and also sends a short form of its heartbeat to members
    DIRECTOR = "director"
    #: a member receives only the directors' short heartbeats
    MEMBER = "member"


class SnapshotSource(Protocol):
    """Provides the process snapshots that peers fetch from this agent."""

    def __call__(self, address: str, had: HostSets | None = None, /) -> PeerSnapshot | None:
        """Return the current snapshot of an address, or None if there is none yet.

        Args:
            had: the hosts that the requester already knows, which the snapshot may omit.
        """


class ReplaySource(Protocol):
    """Provides past process events to peers that have missed them."""

    def __call__(self, wanted: HistoryQuery, answer: Callable[[EventHistory], None], /) -> None:
        """Call `answer` on the event loop with the stored events: now, later or never."""


class NameGuard(Protocol):
    """Decides which messages the bus accepts when two machines use the same host name."""

    @property
    def machine(self) -> Machine | None:
        """The identity of this machine, such as its IP address, or None while it is not known."""

    @property
    def is_suspended(self) -> bool:
        """Whether another machine is using this host's name.

        The bus then drops all messages except the directors' decisions about that name.
        """

    def admits(self, name: str, machine: Machine, /) -> bool:
        """Return whether a machine is accepted as the peer whose name its heartbeats carry."""


@dataclass(frozen=True, slots=True)
class _NoGuard:
    machine: Machine | None = None
    is_suspended: bool = False

    def admits(self, _name: str, _machine: Machine, /) -> bool:
        return True


#: Admits every machine.
NO_GUARD: NameGuard = _NoGuard()


def recall_nothing(wanted: HistoryQuery, answer: Callable[[EventHistory], None]) -> None:
    """Respond that no past events are stored."""
    answer(EventHistory(wanted.number, wanted.address))


#: Receives a response as JSON.
ResponseCallback = Callable[[bytes], None]
#: Receives a peer's name, its JSON request, and a callback that it may call now, later or never.
RequestHandler = Callable[[str, bytes, ResponseCallback], None]


def serve_nothing(_peer: str, _request: bytes, _answer: ResponseCallback) -> None:
    """Ignore a peer's request. This is the default for an agent that serves no requests."""


NatsFact = NatsLink | LeaseResult | TableStreamResult


def _ignore(_fact: NatsFact) -> None:
    """Ignore a fact that only NATS mode produces. This is the default for `handle_nats`."""


@dataclass(frozen=True, slots=True)
class LocalAgent:
    """The identity and callbacks of the agent that a transport serves.

    Attributes:
        incarnation: the unique ID of this run of the agent.
        lists: returns a process snapshot when a peer fetches one.
        handle_fact: receives each fact on the event loop. Once it has returned, the snapshots from
            `lists` must include that fact.
        recall: handles a peer's request for past events.
        serve: handles a peer's `Bus.request`.
        handle_nats: receives the facts that only NATS mode produces, on the event loop.
        directors: the hosts that may change the assignment table; empty for all hosts.
    """

    incarnation: str
    lists: SnapshotSource
    handle_fact: Callable[[BusInput], None]
    recall: ReplaySource = recall_nothing
    serve: RequestHandler = serve_nothing
    handle_nats: Callable[[NatsFact], None] = _ignore
    interest: Interest = Interest.ALL
    directors: Sequence[str] = ()
    names: NameGuard = NO_GUARD


class Bus(Protocol):
    """One agent's interface for sending messages to its peers."""

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """The number of dropped messages, by peer ('' for an unknown sender) and reason."""

    @property
    def version_errors(self) -> Mapping[str, str]:
        """An error message for each peer whose latest message had an incompatible bus version."""

    @property
    def bytes_max(self) -> int:
        """The size limit of a heartbeat or record. Longer ones are dropped and counted."""

    def tick(self, heartbeat: Heartbeat) -> None:
        """Broadcast a heartbeat, together with the number of this agent's last record."""

    def record(self, record: StreamRecord) -> None:
        """Append a record to this agent's stream, and broadcast it."""

    def fetch(
        self,
        address: str,
        boot: str,
        whole: bool,
        via: str | None = None,
        had: HostSets | None = None,
    ) -> None:
        """Request the records after the last delivered one, or a process snapshot.

        The response is a snapshot if `whole` is set, if nothing of that stream has been delivered
        yet, or if the records are no longer buffered. The response may be lost, in which case the
        core repeats the request.

        A third host responds for the incarnation that it knows. It forwards neither heartbeats nor
        later records, so these must be requested again.

        Args:
            address: the owner of the stream.
            boot: the incarnation of the owner's agent.
            whole: request a snapshot. New records of the stream are held back until it arrives.
            via: the peer to send the request to, if that is not the owner.
            had: the hosts that the snapshot may omit; passed to the peer's `SnapshotSource`.
        """

    def ask_past(self, address: str, wanted: HistoryQuery) -> None:
        """Request past events from a peer. The response arrives as a fact, or is lost."""

    def call(self, address: str, call: Call) -> None:
        """Send a remote procedure call to a peer. It may be lost.

        The peer's core gets a `CallReceived` each time that the call arrives, even for a repeat.
        """

    def answer(self, address: str, answer: CallResult) -> None:
        """Send the result of a call to the caller, where it arrives as `CallResultReceived`."""

    def send_table(self, address: str | None, message: TableMessage) -> None:
        """Send a message about the assignment table, of any length. It may be lost.

        If `address` is None, it is sent to all peers except those with the role of member.
        """

    def send_name_message(self, address: str, message: NameMessage) -> None:
        """Send a request to use a host name (a claim), or a director's decision. It may be lost.

        A decision is also sent on the connection from which the claim came, because the claimant
        may not be the machine that the transport connects to under that name.
        """

    def request(self, address: str, request: bytes, answered: ResponseCallback) -> None:
        """Send a JSON request to a peer, and call `answered` with the response if one arrives."""

    def set_directors(self, names: Sequence[str]) -> None:
        """Set the hosts that may change the assignment table."""

    def cut(self, address: str) -> None:
        """Drop all messages and requests from a peer until `join` is called.

        The peer may still receive this agent's broadcasts, including fences, because not every
        transport can exclude a subscriber. After `join`, no record of the peer is delivered until
        its snapshot has been fetched again.
        """

    def join(self, address: str) -> None:
        """Reconnect to a peer after `cut`."""

    def close(self) -> None:
        """Begin to release all resources. A leave notice passed to `tick` is still sent."""

    async def closed(self) -> None:
        """Wait up to half a second for the last messages to be sent; the loop may then stop."""
