"""The engine of the bus: a transport together with its security, as the agent uses it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from supvisors.bus import Bus
from supvisors.core.messages import RosterEntry
from supvisors.core.outputs import LeaseOutput, TableStreamOutput


class EventStore(Protocol):
    """The durable stream. A message is its number there and its bytes; errors are `StoreError`."""

    async def append(self, source: tuple[str, str, int], data: bytes) -> None: ...

    async def last(self, address: str, boot: str) -> tuple[int, bytes] | None: ...

    async def first_from(self, address: str, boot: str, seq: int) -> tuple[int, bytes] | None: ...


class NatsHealth(NamedTuple):
    """What an agent knows about its NATS servers, for metrics.

    Attributes:
        server: the URL of the connected server, '' without a connection.
        disconnect_count: connections lost since the agent started.
        replica_counts: by stream, the servers with a current copy. Only directors check this.
    """

    server: str
    disconnect_count: int
    replica_counts: Mapping[str, int]


class Engine(Protocol):
    """The links of one agent to all others."""

    @property
    def bus(self) -> Bus:
        """The transport."""

    @property
    def server(self) -> str:
        """The server of the hub that is connected; '' without a hub, and while none answers."""

    def nats_health(self) -> NatsHealth | None:
        """Return the state of the NATS servers, or None in the other topologies."""

    def look(self) -> None:
        """Do what is due at each beat."""

    def change(self, entries: Sequence[RosterEntry]) -> None:
        """Talk with the addresses that were added, and no more with those that were removed."""

    def lease(self, operation: LeaseOutput) -> None:
        """Read or write the lease; only an engine with a hub is asked."""

    def table_stream(self, operation: TableStreamOutput) -> None:
        """Read or write the assignment table in JetStream; only an engine with a hub is asked."""

    def troubles(self) -> Sequence[str]:
        """Return what is wrong on this host, for the operators of all."""

    def warnings(self) -> Sequence[str]:
        """Return what else an operator here should look at."""

    def peer_warnings(self) -> Mapping[str, str]:
        """Return, by address, why a peer cannot be connected to, if the engine knows."""

    def notes(self) -> Sequence[str]:
        """Return the facts that an operator should know and that need no cure."""

    def close(self) -> None:
        """Begin to let go of everything; `bus.closed` waits for the good-bye."""
