"""The other hosts, as this one reaches them: an engine of the bus, its stream, the witnesses."""

from __future__ import annotations

import asyncio
from typing import Final

from supvisors.agent.liveness_monitor import LivenessMonitor
from supvisors.bus import LocalAgent
from supvisors.bus.codec import VERSION_MISMATCH
from supvisors.bus.engine import Engine, EventStore
from supvisors.bus.recent import RecentCounts
from supvisors.bus.session import SUSPENDED
from supvisors.core import ClusterView
from supvisors.core.inputs import PastReceived
from supvisors.core.messages import Past, PastWanted
from supvisors.core.outputs import (
    AppendRecord,
    BusOutput,
    CutLink,
    DirectorsChanged,
    FetchPast,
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

#: Why messages are dropped in a healthy system too: agents start again, and lines are slow.
#: They are counted and logged, and are nothing to look at.
_USUAL: Final = frozenset(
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
#: Readers of the durable stream at a time.
READERS_MAX: Final = 4


class PeerBus:
    """The bus of one agent.

    Args:
        address: our own.
        engine, witnesses: closed with this object.
        store: the durable stream of the engine, None without one.

    Attributes:
        engine: for its words to operators, and for the requests of members.
        witnesses: for the place of our own.
    """

    def __init__(
        self,
        address: str,
        engine: Engine,
        store: EventStore | None,
        agent: LocalAgent,
        witnesses: LivenessMonitor,
    ) -> None:
        self._address = address
        self._store = store
        self._take = agent.take
        self.engine = engine
        self._bus = engine.bus
        self.witnesses = witnesses
        self._dropped = RecentCounts()
        self._readers: set[asyncio.Task[Past]] = set()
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
        """Do what the core asks of the bus and of the witnesses."""
        match output:
            case SendHeartbeat(heartbeat):
                self._bus.tick(heartbeat)
            case AppendRecord(record):
                self._bus.record(record)
            case FetchStream(address, incarnation, whole, via, had):
                self._bus.fetch(address, incarnation, whole, via, had)
            case FetchPast(address, wanted):
                self._ask_past(address, wanted)
            case SendCall(address, call):
                self._bus.call(address, call)
            case SendCallResult(address, answer):
                self._bus.answer(address, answer)
            case SendTableMessage(address, message):
                self._bus.send_table(address, message)
            case ReadTableStream() | WriteTableStream():
                self.engine.table_stream(output)
            case _:
                self._arrange(output)

    def _arrange(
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
                self._bus.cut(address)
            case RestoreLink(address):
                self._bus.join(address)
            case SendNameMessage(address, message):
                self._bus.send_name_message(address, message)
            case ProbeHolders(holders):
                self.witnesses.probe_holders(holders)
            case MonitorProbes():
                self.witnesses.attend(output)
            case RosterChanged(changed=changed):
                self.engine.change(changed)
                self.witnesses.change(changed)
            case _:
                self.engine.lease(output)

    def change_directors(self, changed: DirectorsChanged) -> None:
        """Link to the new directors, and accept their table messages."""
        self._bus.set_directors(changed.record.names)
        self.engine.change(changed.added)
        self.witnesses.change(changed.added)

    def _ask_past(self, address: str, wanted: PastWanted) -> None:
        if address != self._address:
            self._bus.ask_past(address, wanted)
        elif self._store is not None:
            task = asyncio.get_running_loop().create_task(self._read(self._store, wanted))
            self._readers.add(task)
            task.add_done_callback(self._has_read)

    async def _read(self, store: EventStore, wanted: PastWanted) -> Past:
        from supvisors.journal.outbox import read_past  # only an agent on a hub loads it

        async with self._reading:
            return await read_past(store, wanted)

    def _has_read(self, task: asyncio.Task[Past]) -> None:
        self._readers.discard(task)
        if not task.cancelled():
            self._take(PastReceived(self._address, task.result()))

    def look(self) -> None:
        """Take note of what was dropped since. Called at every beat."""
        self._dropped.take(self._bus.counts)
        self.engine.look()

    def warnings(self, view: ClusterView) -> list[str]:
        """Return what an operator should look at, beside the troubles of the engine."""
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
            *self.witnesses.warnings(),
            *self.engine.warnings(),
            *(
                f"{count} messages from {peer or 'an unknown sender'} were dropped: {reason}"
                for peer, reason, count in self._dropped
                if reason not in _USUAL and reason != VERSION_MISMATCH
            ),
        ]

    async def close(self) -> None:
        """Let go of everything; the last beat still leaves."""
        for task in self._readers:
            task.cancel()
        self.witnesses.close()
        self.engine.close()
        await self._bus.closed()
