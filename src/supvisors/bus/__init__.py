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

from supvisors.core.protocol.inputs import (
    BusInput,
    LeaseResult,
    NatsLink,
    PeerSnapshot,
    StreamRecord,
    TableStreamResult,
)
from supvisors.core.protocol.messages import (
    Call,
    CallResult,
    EventHistory,
    Heartbeat,
    HistoryQuery,
    HostSets,
    NameMessage,
    TableMessage,
)
from supvisors.core.protocol.records import Machine
from supvisors.domain.notice import Notice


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
        """Return the current state of all processes on host `address`, or None if it is unknown.

        Args:
            had: the hosts that the requester already knows, which the snapshot may omit.
        """


class ReplaySource(Protocol):
    """Provides past process events to peers that have missed them."""

    def __call__(self, query: HistoryQuery, respond: Callable[[EventHistory], None], /) -> None:
        """Look up the requested past events and pass them to `respond`: now, later or never.

        `respond` must be called on the event loop.
        """


class NameGuard(Protocol):
    """Decides which messages the bus accepts when two machines use the same host name."""

    @property
    def machine(self) -> Machine | None:
        """The identity of this machine, such as its IP address, or None while it is not known."""

    @property
    def is_suspended(self) -> bool:
        """Whether another machine is using this host's name.

        The bus then delivers only claims to host names, including heartbeats, and the decisions.
        """

    def admits(self, name: str, machine: Machine, /) -> bool:
        """Return whether to accept the heartbeats that `machine` sends as the host `name`."""


@dataclass(frozen=True, slots=True)
class _NoGuard:
    machine: Machine | None = None
    is_suspended: bool = False

    def admits(self, _name: str, _machine: Machine, /) -> bool:
        return True


#: Admits every machine.
NO_GUARD: NameGuard = _NoGuard()


def recall_nothing(query: HistoryQuery, respond: Callable[[EventHistory], None]) -> None:
    """Respond to a peer's request for past process events with an empty result."""
    respond(EventHistory(query.number, query.address))


#: Receives a response as JSON.
ResponseCallback = Callable[[bytes], None]
#: Receives a peer's name, its JSON request, and a callback that it may call now, later or never.
RequestHandler = Callable[[str, bytes, ResponseCallback], None]


def serve_nothing(_peer: str, _request: bytes, _respond: ResponseCallback) -> None:
    """Ignore a peer's request. This is the default for an agent that serves no requests."""


NatsFact = NatsLink | LeaseResult | TableStreamResult


def _ignore(_fact: NatsFact) -> None:
    """Discard a NATS connection change or storage result. This is the default for `handle_nats`."""


@dataclass(frozen=True, slots=True)
class LocalAgent:
    """The identity and callbacks of the agent that a transport serves.

    Attributes:
        incarnation: the unique ID of this run of the agent.
        snapshots: returns a process snapshot when a peer fetches one.
        handle_fact: receives each fact on the event loop. Once it has returned, the snapshots from
            `snapshots` must include that fact.
        recall: handles a peer's request for past events.
        serve: handles a peer's `Bus.request`.
        handle_nats: receives the facts that only NATS mode produces, on the event loop.
        directors: the hosts that may change the assignment table; empty for all hosts.
    """

    incarnation: str
    snapshots: SnapshotSource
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
    def version_errors(self) -> Mapping[str, Notice]:
        """An error message for each peer whose latest message had an incompatible bus version."""

    @property
    def snapshot_error(self) -> str:
        """Why peers cannot accept this host's process snapshot, or '' if they can."""

    @property
    def bytes_max(self) -> int:
        """The size limit of a heartbeat or record. Longer ones are dropped and counted."""

    def send_heartbeat(self, heartbeat: Heartbeat) -> None:
        """Broadcast a heartbeat, with this agent's last record number so that peers detect gaps."""

    def record(self, record: StreamRecord) -> None:
        """Number a record, such as a process event, buffer it for resending, and broadcast it."""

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

    def request_history(self, address: str, query: HistoryQuery) -> None:
        """Request missed process events from a peer; a response arrives as `HistoryReceived`."""

    def call(self, address: str, call: Call) -> None:
        """Send a remote procedure call to a peer. It may be lost.

        The peer's core gets a `CallReceived` each time that the call arrives, even for a repeat.
        """

    def send_call_result(self, address: str, result: CallResult) -> None:
        """Send the result of a call to the caller, where it arrives as `CallResultReceived`."""

    def send_table(self, address: str | None, message: TableMessage) -> None:
        """Send a message that replicates the assignment table (which process runs on which host).

        The message may have any length, and may be lost. If `address` is None, it is sent to all
        peers except those with the role of member.
        """

    def send_name_message(self, address: str, message: NameMessage) -> None:
        """Send a request to use a host name (a claim), or a director's decision. It may be lost.

        A decision is also sent on the connection from which the claim came, because the claimant
        may not be the machine that the transport connects to under that name.
        """

    def request(self, address: str, request: bytes, on_response: ResponseCallback) -> None:
        """Send a JSON request to a peer, and pass the response, if any, to `on_response`."""

    def set_directors(self, names: Sequence[str]) -> None:
        """Set the hosts whose changes to the table of process assignments are accepted."""

    def disconnect(self, address: str) -> None:
        """Drop all messages and requests from a peer until `join` is called.

        The peer may still receive this agent's broadcasts, including the notice that it is
        isolated, because not every transport can exclude a subscriber. After `join`, no record of
        the peer is delivered until its snapshot has been fetched again.
        """

    def join(self, address: str) -> None:
        """Reconnect to a peer after `disconnect`."""

    def close(self) -> None:
        """Begin to release all resources. A last heartbeat with a leave notice is still sent."""

    async def closed(self) -> None:
        """Wait up to half a second for the last messages to be sent; the loop may then stop."""
