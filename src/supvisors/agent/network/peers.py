"""Sends the core's messages and liveness probes to the other hosts."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Final

from supvisors.agent.network.event_outbox import read_history
from supvisors.agent.network.liveness_monitor import LivenessMonitor
from supvisors.bus import LocalAgent
from supvisors.bus.codec import VERSION_MISMATCH
from supvisors.bus.engine import Engine, EventStore
from supvisors.bus.recent import RecentCounts
from supvisors.bus.session import SUSPENDED
from supvisors.core import ClusterView
from supvisors.core.protocol.inputs import HistoryReceived
from supvisors.core.protocol.messages import EventHistory, HistoryQuery
from supvisors.core.protocol.outputs import (
    AppendRecord,
    BusOutput,
    CutLink,
    DirectorsChanged,
    FetchHistory,
    FetchStream,
    LeaseOutput,
    MonitorProbes,
    ProbeHolders,
    ReadTableStream,
    RestoreLink,
    RosterChanged,
    SendCall,
    SendCallResult,
    SendHeartbeat,
    SendNameMessage,
    SendTableMessage,
    TableStreamOutput,
    WriteTableStream,
)
from supvisors.domain.notice import Notice

#: Reasons for dropping a message that also occur in a healthy cluster, when agents restart or links
#: are slow. These drops are counted and logged, but cause no warning.
_HARMLESS_DROP_REASONS: Final = frozenset(
    {
        "the sender is isolated",
        "unconfirmed agent restart",
        "duplicate",
        SUSPENDED,
        "late response",
        "late heartbeat",
        "sent before the agent restarted",
        "from an unknown agent process",
    }
)
#: The maximum number of concurrent reads from the durable event stream.
READERS_MAX: Final = 4


class PeerBus:
    """The agent's connections to the other hosts.

    Args:
        address: the name of this host.
        store: the engine's durable event stream, or None if it has none.

    Attributes:
        engine: the bus engine, which is closed with this object.
        liveness: the liveness monitor, which is closed with this object.
    """

    def __init__(
        self,
        address: str,
        engine: Engine,
        store: EventStore | None,
        agent: LocalAgent,
        liveness: LivenessMonitor,
    ) -> None:
        self._address = address
        self._store = store
        self._handle_input = agent.handle_fact
        self.engine = engine
        self._bus = engine.bus
        self.liveness = liveness
        self._dropped = RecentCounts()
        self._readers: set[asyncio.Task[EventHistory]] = set()
        self._reading = asyncio.Semaphore(READERS_MAX)

    def perform(
        self,
        output: BusOutput
        | LeaseOutput
        | TableStreamOutput
        | MonitorProbes
        | ProbeHolders
        | RosterChanged,
    ) -> None:
        """Send a message to other hosts, or update the connections, as `output` specifies."""
        match output:
            case SendHeartbeat(heartbeat):
                self._bus.send_heartbeat(heartbeat)
            case AppendRecord(record):
                self._bus.record(record)
            case FetchStream(address, incarnation, whole, via, had):
                self._bus.fetch(address, incarnation, whole, via, had)
            case FetchHistory(address, query):
                self._fetch_history(address, query)
            case SendCall(address, call):
                self._bus.call(address, call)
            case SendCallResult(address, result):
                self._bus.send_call_result(address, result)
            case SendTableMessage(address, message):
                self._bus.send_table(address, message)
            case ReadTableStream() | WriteTableStream():
                self.engine.table_stream(output)
            case _:
                self._perform_link_action(output)

    def _perform_link_action(
        self,
        output: CutLink
        | RestoreLink
        | SendNameMessage
        | LeaseOutput
        | MonitorProbes
        | ProbeHolders
        | RosterChanged,
    ) -> None:
        match output:
            case CutLink(address):
                self._bus.disconnect(address)
            case RestoreLink(address):
                self._bus.join(address)
            case SendNameMessage(address, message):
                self._bus.send_name_message(address, message)
            case ProbeHolders(holders):
                self.liveness.probe_holders(holders)
            case MonitorProbes():
                self.liveness.monitor(output)
            case RosterChanged(changed=changed):
                self.engine.update_roster(changed)
                self.liveness.update_hosts(changed)
            case _:
                self.engine.lease(output)

    def change_directors(self, changed: DirectorsChanged) -> None:
        """Connect to a new set of directors, and accept their assignments."""
        self._bus.set_directors(changed.record.names)
        self.engine.update_roster(changed.added)
        self.liveness.update_hosts(changed.added)

    def _fetch_history(self, address: str, query: HistoryQuery) -> None:
        if address != self._address:
            self._bus.request_history(address, query)
        elif self._store is not None:
            task = asyncio.get_running_loop().create_task(self._read(self._store, query))
            self._readers.add(task)
            task.add_done_callback(self._on_read_done)

    async def _read(self, store: EventStore, query: HistoryQuery) -> EventHistory:
        async with self._reading:
            return await read_history(store, query)

    def _on_read_done(self, task: asyncio.Task[EventHistory]) -> None:
        self._readers.discard(task)
        if not task.cancelled():
            self._handle_input(HistoryReceived(self._address, task.result()))

    def poll(self) -> None:
        """Update the count of dropped messages, and run the transport's periodic work."""
        self._dropped.update(self._bus.counts)
        self.engine.poll()

    def host_warnings(self) -> Iterator[Notice]:
        """Yield the warnings about this host's connections that all hosts should show."""
        yield from self.engine.shared_warnings()
        if error := self._bus.snapshot_error:
            yield Notice(
                "snapshot_too_large",
                f"the cluster cannot see or control the programs of {self._address}, because "
                f"{error}",
                "change or remove programs in that host's Supervisor configuration, then restart "
                "its supervisord",
            )

    def warnings(self, view: ClusterView) -> list[Notice]:
        """Return the warnings about the connections to other hosts."""
        # The name of a host that is switched off on purpose need not resolve.
        absent = {each.address for each in view.absences if each.absent}
        version_errors = self._bus.version_errors
        return [
            *(
                version_errors[peer]
                for peer, reason, _ in self._dropped
                if reason == VERSION_MISMATCH and peer in version_errors
            ),
            *(line for name, line in self.engine.peer_warnings().items() if name not in absent),
            *self.liveness.warnings(),
            *self.engine.warnings(),
            *(
                Notice(
                    "messages_rejected",
                    f"{count} messages from {peer or 'an unknown sender'} were dropped: {reason}",
                    "run 'supervisorctl tail supvisors' on both hosts",
                    peer,
                )
                for peer, reason, count in self._dropped
                if reason not in _HARMLESS_DROP_REASONS and reason != VERSION_MISMATCH
            ),
        ]

    async def close(self) -> None:
        """Close all connections, after the last heartbeat has been sent."""
        for task in self._readers:
            task.cancel()
        self.liveness.close()
        self.engine.close()
        await self._bus.closed()
