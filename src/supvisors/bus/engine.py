"""The interface of a bus engine, which combines a transport with its security and storage."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from supvisors.bus import Bus
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import LeaseOutput, TableStreamOutput
from supvisors.domain.notice import Notice
from supvisors.keys import Keys


class EventStore(Protocol):
    """The durable stream of process events.

    Reads return a message as its sequence number in the stream and its bytes. All methods raise
    `StoreError` on failure.
    """

    async def append(self, source: tuple[str, str, int], data: bytes) -> None: ...

    async def last(self, address: str, boot: str) -> tuple[int, bytes] | None: ...

    async def first_from(self, address: str, boot: str, seq: int) -> tuple[int, bytes] | None: ...


class NatsHealth(NamedTuple):
    """The state of the NATS servers as seen by one agent, for metrics.

    Attributes:
        server: the URL of the connected server, '' without a connection.
        disconnect_count: connections lost since the agent started.
        replica_counts: by stream, the servers with a current copy. Only directors check this.
    """

    server: str
    disconnect_count: int
    replica_counts: Mapping[str, int]


class Engine(Protocol):
    """Manages the connections of one agent to its peers."""

    @property
    def bus(self) -> Bus:
        """The interface on which this agent sends messages to its peers."""

    @property
    def server(self) -> str:
        """The URL of the connected NATS server; '' if there is none, or outside NATS mode."""

    def host_keys(self) -> Keys | None:
        """Return the keys with which hosts authenticate, or None if they use none."""

    def nats_health(self) -> NatsHealth | None:
        """Return the state of the NATS servers, or None in the other topologies."""

    def poll(self) -> None:
        """Do the periodic work. The agent calls this at each heartbeat."""

    def update_roster(self, entries: Sequence[RosterEntry]) -> None:
        """Apply a new list of cluster hosts: connect to added ones, disconnect removed ones."""

    def lease(self, operation: LeaseOutput) -> None:
        """Read or write the master lease. This is called only in NATS mode."""

    def table_stream(self, operation: TableStreamOutput) -> None:
        """Read or write the assignment table in JetStream. This is called only in NATS mode."""

    def shared_warnings(self) -> Sequence[Notice]:
        """Return the warnings about this host that are shown on all hosts."""

    def warnings(self) -> Sequence[Notice]:
        """Return the warnings that are shown only on this host."""

    def peer_warnings(self) -> Mapping[str, Notice]:
        """Return, by address, why a peer cannot be connected to, if the engine knows."""

    def notes(self) -> Sequence[str]:
        """Return informational messages that require no action."""

    def close(self) -> None:
        """Begin to release all resources. `bus.closed` waits until the leave notice is sent."""
