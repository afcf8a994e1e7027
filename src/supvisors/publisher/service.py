"""Connects the publisher and the journal to the agent's event loop.

An event is added to the journal just before it is published, in the same step. The published
message can therefore carry the sequence number from which a client can later request a replay.
"""

from __future__ import annotations

import asyncio
import functools
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, Protocol

from supvisors import wire
from supvisors.core.protocol.messages import EventHistory, HistoryQuery
from supvisors.core.protocol.outputs import (
    EventGap,
    EventOutput,
    EventsBegin,
    Publish,
    PublishRemoval,
)
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.log import Log
from supvisors.daemon.retry import Retry
from supvisors.daemon.tasks import start_task
from supvisors.domain.model import AddressState, AddressStatus
from supvisors.domain.notice import Notice
from supvisors.journal import Journal, PageRead
from supvisors.journal.availability import Availability
from supvisors.journal.pending_journal import PendingJournal
from supvisors.journal.period import PeriodEvents, read_period
from supvisors.journal.recall import EventRing, recall
from supvisors.journal.system_history import SystemHistory
from supvisors.publisher import ClientAuth, EventPort, Port, Publisher
from supvisors.publisher.held_statuses import HeldStatuses
from supvisors.publisher.publisher import ReplaySource
from supvisors.publisher.zmtp import Violation
from supvisors.wire.dialect2 import encode_record

#: Interval between the heartbeats that are sent to clients.
HEARTBEAT_PERIOD_S: Final = 1.0
#: Minimum interval between log reports of disconnected clients, and the duration of the warning.
DISCONNECT_LOG_PERIOD_S: Final = 60.0
#: The reasons for a warning in `status`. Port scans and health checks cause the other two.
_WARNING_REASONS: Final = frozenset(Violation) - {Violation.NO_GREETING, Violation.HANDSHAKE}


class RelaySource(ReplaySource, Protocol):
    """The statuses and events that a member receives from a director and publishes."""

    @property
    def is_ready(self) -> bool:
        """Whether the published statuses are up to date, so that snapshots can be served."""

    def want(self) -> None:
        """Start fetching statuses and events, because a client has subscribed."""


class EventService:
    """Publishes one agent's statuses and events to clients, and stores events in the journal.

    Requires a running event loop. Closing it also closes the ports, the journal and `auth`.

    Args:
        ports: the event ports that are open already.
        auth: authenticates the clients of the encrypted port; None if there is no such port.
    """

    def __init__(
        self,
        ports: Sequence[EventPort],
        journal: Journal | PendingJournal | None,
        auth: ClientAuth | None,
        log: Log,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._journal = journal if isinstance(journal, Journal) else None
        self._pending = journal if isinstance(journal, PendingJournal) else None
        self._auth = auth
        self._log = log
        self._ring = EventRing()
        self.history = SystemHistory(self._journal)
        self.availability = Availability(self._journal)
        self._publisher = Publisher(ports, self._journal)
        self.restore = self._publisher.restore
        self.describe_with = self._publisher.describe_with
        self._relay: RelaySource | None = None
        self._held: HeldStatuses | None = None
        self._has_lost_address = False
        self._is_drain_scheduled = False
        self._serve_timer: asyncio.TimerHandle | None = None
        self._reported_s = self._loop.time() - DISCONNECT_LOG_PERIOD_S
        self._unlogged_disconnects: Counter[str] = Counter()
        #: by reason: the number of disconnected clients, and the time of the latest one
        self._recent_disconnects: dict[str, tuple[int, float]] = {}
        self._filenos = [fileno for port in ports for fileno in port.filenos()]
        for fileno in self._filenos:
            self._loop.add_reader(fileno, self._drain)
        self._heartbeat_timer = self._loop.call_soon(self._send_heartbeat)
        self._port_retries: dict[Retry, asyncio.Task[None]] = {}
        if self._pending is not None:
            self._pending.start(self._attach)

    def add_port(self, open_port: Callable[[], EventPort], effect: str) -> None:
        """Open a port in the background. After a `ConfigError`, warn of `effect` and retry."""
        retry = Retry(effect, self._log)
        self._port_retries[retry] = start_task(self._add_port(retry, open_port))

    @property
    def has_local_port(self) -> bool:
        """Whether the unencrypted port is open."""
        return any(isinstance(port, Port) for port in self._publisher.ports)

    async def _add_port(self, retry: Retry, open_port: Callable[[], EventPort]) -> None:
        port = await retry.run(open_port)
        self._publisher.add_port(port)
        for fileno in port.filenos():
            self._filenos.append(fileno)
            self._loop.add_reader(fileno, self._drain)

    def _attach(self, journal: Journal) -> None:
        self._journal = journal
        self._pending = None
        self._ring = EventRing()
        self.history.attach(journal)
        self.availability.attach(journal)
        self._publisher.attach(journal)

    @property
    def stream(self) -> str:
        """The ID of this run of the publisher. Clients detect a restart by its change."""
        return self._publisher.stream

    def hold(self) -> None:
        """Send no snapshot, and no status of a process or application, until `release`."""
        self._held = HeldStatuses()

    def release(self) -> None:
        """Publish the latest of the statuses that were held back. Safe to repeat."""
        if (held := self._held) is not None:
            self._held = None
            for output in held.outputs():
                self.publish_only(output)
            self.serve_waiting()

    def publish(self, output: EventOutput) -> None:
        """Send a status, an event or a removal to the clients; store events in the journal."""
        if self._held is not None and self._held.add(output):
            return
        self._track(output)
        match output:
            case EventsBegin(address, boot, number):
                self._skip_to((address, boot, number))
            case EventGap(address, boot, _, number):
                self._skip_to((address, boot, number))
                self._publisher.announce_gap((address, boot, number))
                self._drain_soon()
            case Publish():
                self._publish(output)
            case PublishRemoval(body):
                self._publisher.remove(body)
                self._has_lost_address |= isinstance(body, AddressStatus)
                self._drain_soon()

    def _track(self, output: EventOutput) -> None:
        self.availability.track(output)
        self.history.track(output)

    def _skip_to(self, source: tuple[str, str, int]) -> None:
        """Stop expecting a host's events up to `source`, which is (address, boot ID, number)."""
        self._store_gap(source)
        self._publisher.skip_to(source)

    def _publish(self, output: Publish) -> None:
        store = functools.partial(self._store, output) if output.source is not None else None
        self._publisher.publish(output.body, output.source, output.facts, output.gone, store)
        self._drain_soon()

    def _store(self, event: Publish, t_ms: int, data: bytes) -> int | None:
        """Store a process event; return its number in the journal, or None if it has none yet."""
        source = event.source
        facts = event.facts
        assert source is not None, f"{event.body} has no number"

        def record(seq: int, record_ms: int) -> bytes:
            return encode_record(seq, record_ms, source, facts, data)

        if self._journal is not None:
            return self._journal.add(source, t_ms, record)
        self._ring.add(event)
        if self._pending is not None:
            self._pending.add(source, t_ms, record)
        return None

    def _store_gap(self, source: tuple[str, str, int]) -> None:
        (self._journal or self._ring).skip_to(source)
        if self._pending is not None:
            self._pending.skip_to(source)

    # --- on a member: the journal has local events, and clients get those of a director -----

    def relay_from(self, relay: RelaySource) -> None:
        """Serve snapshots and replays from a director's data.

        After this call, use `store_only` and `publish_only` instead of `publish`.
        """
        self._relay = relay
        self._publisher.replay_from(relay)

    def store_only(self, output: EventOutput) -> None:
        """Store a process event or a gap, without sending it to clients."""
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                self._store_gap((address, boot, number))
            case Publish(body, tuple()):
                self._store(output, wall_clock_ms(), wire.encode(body)[1])

    def publish_only(self, output: EventOutput) -> None:
        """Send a status, an event or a removal to the clients, without storing it."""
        if self._held is not None and self._held.add(output):
            return
        self._track(output)
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                self._publisher.skip_to((address, boot, number))
            case Publish(body, source, facts, gone):
                self._publisher.publish(body, source, facts, gone)
                self._drain_soon()
            case PublishRemoval(body):
                self._publisher.remove(body)
                # A host that was removed from the cluster is ISOLATED. Any other host is only
                # dropped together with the relay feed, and will return.
                is_removed = isinstance(body, AddressStatus) and body.state is AddressState.ISOLATED
                self._has_lost_address |= is_removed
                self._drain_soon()

    def has_clients(self) -> bool:
        """Return whether any client has a subscription."""
        return self._publisher.has_clients()

    def serve_waiting(self) -> None:
        """Serve the client requests that were waiting for the state to arrive from a director."""
        self._serve_later(self._publisher.due_s)

    # --- for peers and operators -----------------------------------------------------------

    @property
    def own_position(self) -> tuple[str, int] | None:
        """The local journal's ID and its last committed record number, or None without one."""
        return self._journal.safe if self._journal is not None else None

    def read_own(
        self,
        respond: Callable[[PageRead | None], None],
        count: int,
        after: tuple[str, int] | None,
        since_ms: int,
    ) -> None:
        """Pass up to `count` events from the local journal to `respond`; None without a journal."""
        if self._journal is None:
            respond(None)
        else:
            self._journal.read(respond, count, after=after, since_ms=since_ms)

    @property
    def journal_incarnations(self) -> Mapping[str, Sequence[tuple[str, int]]]:
        """Return the local journal's (boot ID, highest event number) pairs by host, or `{}`."""
        return self._journal.incarnations() if self._journal is not None else {}

    def recall(self, query: HistoryQuery, respond: Callable[[EventHistory], None]) -> None:
        """Pass the past events that a peer has requested to `respond`."""
        if self._journal is not None:
            recall(self._journal, query, respond)
        else:
            respond(self._ring.read(query))

    @property
    def is_flushed(self) -> bool:
        """Whether there is a journal, and it has committed the latest event."""
        return self._journal is not None and self._journal.safe[1] == self._journal.last

    async def read_period(self, since_ms: int, until_ms: int | None) -> PeriodEvents:
        """Read the newest events of a period from the journal, or from memory without one."""
        if self._journal is None:
            return PeriodEvents(functools.partial(self._ring.since, since_ms), is_truncated=True)
        return await read_period(self._journal, since_ms, until_ms)

    def journal_counts(self) -> tuple[int, int, int] | None:
        """Return the journal's size in bytes, last record number and lost event count, or None."""
        journal = self._journal
        if journal is None:
            return None
        return journal.size_bytes(), journal.last, journal.lost_count

    def warnings(self) -> list[Notice]:
        """Return the current warnings for the operator."""
        journal = self._journal or self._pending
        found = journal.warnings() if journal is not None else []
        disconnects = (
            Notice(
                "event_clients_closed",
                f"{count} event client connections were closed: {why}",
                "'ss -tnp' shows the programs that connect to event_port",
                why,
            )
            for why, (count, _) in sorted(self._recent_disconnects.items())
        )
        closed = (warning for retry in self._port_retries for warning in retry.warnings)
        return [*closed, *found, *self._publisher.warnings(), *disconnects]

    def close(self) -> None:
        """Send the queued messages, store the remaining events, and close everything."""
        self._heartbeat_timer.cancel()
        for task in self._port_retries.values():
            task.cancel()
        if self._serve_timer is not None:
            self._serve_timer.cancel()
        for fileno in self._filenos:
            self._loop.remove_reader(fileno)
        self._publisher.close()
        if self._auth is not None:
            self._auth.close()
        if self._pending is not None:
            self._pending.close()
        self.availability.save(wall_clock_ms())
        if self._journal is not None:
            self._journal.close()

    # --- event loop callbacks --------------------------------------------------------------

    def _drain_soon(self) -> None:
        """Schedule a check for client input, because a send can consume ZeroMQ's read signal.

        The first message of a loop iteration is sent at once, and the others in batches.
        """
        if not self._is_drain_scheduled:
            self._is_drain_scheduled = True
            self._publisher.batch()
            self._loop.call_soon(self._drain_due)

    def _drain_due(self) -> None:
        self._is_drain_scheduled = False
        self._drain()

    def _drain(self) -> None:
        if self._publisher.is_closed:
            return
        self._publisher.drain()
        if self._publisher.has_messages():
            self._drain_soon()
        if self._relay is not None and self._publisher.has_clients():
            self._relay.want()
        self._serve_later(self._publisher.due_s)

    def _serve_later(self, due_s: float | None) -> None:
        if self._held is not None or (self._relay is not None and not self._relay.is_ready):
            return
        if due_s is not None and self._serve_timer is None:
            self._serve_timer = self._loop.call_at(due_s, self._serve)

    def _serve(self) -> None:
        self._serve_timer = None
        if self._relay is not None and not self._relay.is_ready:
            return
        self._serve_later(self._publisher.serve(self._loop.time()))
        self._drain_soon()

    def _send_heartbeat(self) -> None:
        if self._auth is not None:
            self._publisher.disconnect_keys(self._auth.reload_keys())
        if self._has_lost_address:
            self._has_lost_address = False
            self._publisher.begin_stream()
        self._publisher.heartbeat()
        self._report_disconnects()
        self._drain_soon()
        self._heartbeat_timer = self._loop.call_later(HEARTBEAT_PERIOD_S, self._send_heartbeat)

    def _report_disconnects(self) -> None:
        now_s = self._loop.time()
        counts = self._publisher.pop_disconnect_counts()
        self._recent_disconnects = {
            why: entry
            for why, entry in self._recent_disconnects.items()
            if now_s - entry[1] < DISCONNECT_LOG_PERIOD_S
        }
        for why in counts.keys() & _WARNING_REASONS:
            self._recent_disconnects[why] = (
                self._recent_disconnects.get(why, (0, 0.0))[0] + counts[why],
                now_s,
            )
        self._unlogged_disconnects += counts
        if self._unlogged_disconnects and now_s - self._reported_s >= DISCONNECT_LOG_PERIOD_S:
            self._reported_s = now_s
            for why, count in sorted(self._unlogged_disconnects.items()):
                self._log.write(
                    "warn", "event clients were disconnected", [("why", str(why)), ("count", count)]
                )
            self._unlogged_disconnects.clear()
