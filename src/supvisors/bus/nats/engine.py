"""The engine for NATS mode, which combines the transport, the lease and the streams.

Creating it does not wait for a server, so the agent starts even if all servers are down.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Sequence
from dataclasses import replace
from typing import Any, Final

from supvisors.bus import Interest, LocalAgent, NatsFact
from supvisors.bus.engine import NatsHealth
from supvisors.bus.nats.connection import NatsOptions
from supvisors.bus.nats.jetstream import CHECK_PERIOD_S, DurableStream, LeaseStore
from supvisors.bus.nats.subjects import Subjects
from supvisors.bus.nats.table_stream import TableStream
from supvisors.bus.nats.transport import NatsTransport
from supvisors.core.protocol.inputs import NatsLink, TableStreamLost
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import LeaseOutput, TableStreamOutput
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice

_ANONYMOUS: Final = Notice(
    "nats_anonymous",
    "this host connects to NATS without a credential, so the servers cannot authenticate it",
    "set cluster_credentials, and add the output of 'supvisors keys nats' to the servers' "
    "configuration",
)
_UNENCRYPTED: Final = (
    "the connection to the NATS servers is not encrypted. "
    "Hint: use tls:// URLs in the 'cluster' option"
)


class NatsEngine:
    """Connects an agent to its peers through NATS, and stores the lease and events there.

    Requires a running event loop.

    Args:
        address: this host's address.
        peers: the other addresses that are known so far.

    Attributes:
        events: the durable stream of process events.
    """

    def __init__(
        self,
        options: NatsOptions,
        address: str,
        peers: Sequence[str],
        directors: Sequence[str],
        agent: LocalAgent,
        log: Log,
    ) -> None:
        self._options = options
        self._address = address
        self._handle = agent.handle_nats
        self.bus = NatsTransport(
            options, address, peers, directors, replace(agent, handle_nats=self._changed), log
        )
        self._connection = self.bus.connection
        subjects = Subjects(options.cluster_name)
        self.events = DurableStream(self._connection, subjects)
        is_director = agent.interest is Interest.DIRECTOR
        self._store = LeaseStore(self._connection, subjects) if is_director else None
        self._table = TableStream(self._connection, subjects)
        self._checked_s = 0.0
        self._disconnect_count = 0
        self._tasks: set[asyncio.Task[NatsFact | None]] = set()

    @property
    def server(self) -> str:
        """The URL of the connected server, or '' if there is none."""
        return self._connection.server

    def host_keys(self) -> None:
        """Return None, because hosts authenticate with NATS credentials."""

    def nats_health(self) -> NatsHealth:
        """Return the state of the connection and, on a connected director, of the streams."""
        replica_counts = self._store.replica_counts if self._store and self.server else {}
        return NatsHealth(self.server, self._disconnect_count, replica_counts)

    def poll(self) -> None:
        """Periodically check that the assignment table which this agent wrote is still in NATS."""
        now_s = asyncio.get_running_loop().time()
        if self._table.has_written and now_s >= self._checked_s + CHECK_PERIOD_S:
            self._checked_s = now_s
            self._start(self._check_table())

    async def _check_table(self) -> NatsFact | None:
        return TableStreamLost() if await self._table.is_lost() else None

    def update_roster(self, entries: Sequence[RosterEntry]) -> None:
        """Add new peers. A removed host is excluded by deleting its user on the servers."""
        for entry in entries:
            if entry.name != self._address:
                self.bus.add(entry.name)

    def lease(self, operation: LeaseOutput) -> None:
        """Start a background read or write of the lease that determines which host is master."""
        assert self._store is not None, "a member has nothing to do with the lease"
        self._start(self._store.perform(operation))

    def table_stream(self, operation: TableStreamOutput) -> None:
        """Start a background read or write of the process-to-host assignments in JetStream."""
        self._start(self._table.perform(operation))

    def _start(self, operation: Coroutine[Any, Any, NatsFact | None]) -> None:
        task = asyncio.get_running_loop().create_task(operation)
        self._tasks.add(task)
        task.add_done_callback(self._performed)

    def shared_warnings(self) -> list[Notice]:
        """Return the warnings about the servers, such as missing permissions or replicas."""
        return self._connection.warnings.current()

    def warnings(self) -> list[Notice]:
        """Return warnings if this host is disconnected or has no credential."""
        outage = self._connection.outage
        warnings = [outage] if outage else []
        if self._options.credentials is None and self._options.cert is None:
            warnings.append(_ANONYMOUS)
        return warnings

    def peer_warnings(self) -> dict[str, Notice]:
        """Return no warnings, because agents connect only to the NATS servers."""
        return {}

    def notes(self) -> list[str]:
        """Return a note if the connection is not encrypted."""
        return [_UNENCRYPTED] if self.server and not self._connection.is_encrypted else []

    def close(self) -> None:
        """Disconnect after sending the queued lease release and leave notice."""
        if self._store is not None:
            self._store.close()
        self.bus.close()

    def _changed(self, link: NatsFact) -> None:
        if isinstance(link, NatsLink) and not link.is_up:
            self._disconnect_count += 1
        if self._store is not None:
            self._store.check_soon()
        self._handle(link)

    def _performed(self, task: asyncio.Task[NatsFact | None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (result := task.result()) is not None:
            self._handle(result)
