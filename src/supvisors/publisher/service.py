"""The event interface: the publisher and the journal, driven by the loop.

Invariants: an event is offered to the journal just before it is published, in the same step. So a
client knows by which number it can have it again.
"""

from __future__ import annotations

import asyncio
import functools
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, Protocol

from supvisors import wire
from supvisors.core.messages import Past, PastWanted
from supvisors.core.outputs import EventGap, EventOutput, EventsBegin, Publish, PublishRemoval
from supvisors.journal import Journal, PageRead
from supvisors.journal.directory import size_of
from supvisors.journal.pending_journal import PendingJournal
from supvisors.journal.recall import EventRing, recall
from supvisors.journal.system_history import SystemHistory
from supvisors.model import AddressState, AddressStatus
from supvisors.publisher import ClientAuth, EventPort, Publisher
from supvisors.publisher.publisher import ReplaySource
from supvisors.publisher.zmtp import Violation
from supvisors.system.clock import wall_clock_ms
from supvisors.system.log import Log
from supvisors.system.retry import Retry
from supvisors.system.tasks import start_task
from supvisors.wire.dialect2 import encode_record

#: From beat to beat, for clients.
HEARTBEAT_PERIOD_S: Final = 1.0
#: How long the log is silent about clients that are cut, after it has told of some.
TELL_PERIOD_S: Final = 60.0
#: The reasons for a warning in `status`. Port scans and health checks cause the other two.
_WARNED: Final = frozenset(Violation) - {Violation.NO_GREETING, Violation.HANDSHAKE}


class Relayed(ReplaySource, Protocol):
    """The source of all that a member publishes."""

    @property
    def is_ready(self) -> bool:
        """Whether the published statuses are true, so that snapshots may be given."""

    def want(self) -> None:
        """Begin to bring statuses and events: a client is there."""


class EventService:
    """The event interface of one agent.

    Made inside the running loop.

    Args:
        ports: in the clear first; closed by this object, as are `journal` and `auth`.
        auth: of the port for other hosts, None without one.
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
        self._publisher = Publisher(ports, self._journal)
        self._relayed: Relayed | None = None
        self._has_lost_address = False
        self._is_due = False
        self._serving: asyncio.TimerHandle | None = None
        self._reported_s = self._loop.time() - TELL_PERIOD_S
        self._unlogged_cuts: Counter[str] = Counter()
        #: by reason: the number of disconnected clients, and the time of the latest one
        self._cuts: dict[str, tuple[int, float]] = {}
        self._filenos = [fileno for port in ports for fileno in port.filenos()]
        for fileno in self._filenos:
            self._loop.add_reader(fileno, self._drain)
        self._beating = self._loop.call_soon(self._beat)
        self._retry = Retry("event clients on other hosts cannot connect", log)
        self._adding: asyncio.Task[None] | None = None
        if self._pending is not None:
            self._pending.start(self._attach)

    def add_port(self, open_port: Callable[[], EventPort]) -> None:
        """Open the port for other hosts in the background, retrying after each `ConfigError`."""
        self._adding = start_task(self._add_port(open_port))

    async def _add_port(self, open_port: Callable[[], EventPort]) -> None:
        port = await self._retry.run(open_port)
        self._publisher.add_port(port)
        for fileno in port.filenos():
            self._filenos.append(fileno)
            self._loop.add_reader(fileno, self._drain)

    def _attach(self, journal: Journal) -> None:
        self._journal = journal
        self._pending = None
        self._ring = EventRing()
        self.history.attach(journal)
        self._publisher.attach(journal)

    @property
    def stream(self) -> str:
        """The identity of the publisher."""
        return self._publisher.stream

    def publish(self, output: EventOutput) -> None:
        """Tell the clients and the journal."""
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                self._pass_over((address, boot, number))
            case Publish():
                self._publish(output)
            case PublishRemoval(body):
                self._publisher.remove(body)
                self._has_lost_address |= isinstance(body, AddressStatus)
                self._drain_soon()

    def _pass_over(self, source: tuple[str, str, int]) -> None:
        """Take note that events up to this one were told, or never will be; clients hear of it."""
        self._store_gap(source)
        self._publisher.pass_over(source)

    def _publish(self, output: Publish) -> None:
        keep = functools.partial(self._store, output) if output.source is not None else None
        self._publisher.publish(output.body, output.source, output.facts, output.gone, keep)
        self._drain_soon()

    def _store(self, event: Publish, t_ms: int, data: bytes) -> int | None:
        """Store a process event; return its number in the journal, or None if it has none yet."""
        source = event.source
        facts = event.facts
        assert source is not None, f"{event.body} has no number"

        def record(seq: int, record_ms: int) -> bytes:
            return encode_record(seq, record_ms, source, facts, data)

        if self._journal is not None:
            return self._journal.take(source, t_ms, record)
        self._ring.take(event)
        if self._pending is not None:
            self._pending.take(source, t_ms, record)
        return None

    def _store_gap(self, source: tuple[str, str, int]) -> None:
        (self._journal or self._ring).pass_over(source)
        if self._pending is not None:
            self._pending.pass_over(source)

    # --- at a member: the journal has our own events, and clients hear those of a director -----

    def relay_from(self, relayed: Relayed) -> None:
        """Give snapshots and replays as another source has them; use `keep` and `tell` then."""
        self._relayed = relayed
        self._publisher.replay_from(relayed)

    def keep(self, output: EventOutput) -> None:
        """Tell the journal alone."""
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                self._store_gap((address, boot, number))
            case Publish(body, tuple()):
                self._store(output, wall_clock_ms(), wire.encode(body)[1])

    def tell(self, output: EventOutput) -> None:
        """Tell the clients alone."""
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                self._publisher.pass_over((address, boot, number))
            case Publish(body, source, facts, gone):
                self._publisher.publish(body, source, facts, gone)
                self._drain_soon()
            case PublishRemoval(body):
                self._publisher.remove(body)
                # a host that was removed is ISOLATED; one that only goes with its feed comes back
                is_removed = isinstance(body, AddressStatus) and body.state is AddressState.ISOLATED
                self._has_lost_address |= is_removed
                self._drain_soon()

    def has_clients(self) -> bool:
        """Tell whether anybody has subscribed to anything."""
        return self._publisher.has_clients()

    def serve_waiting(self) -> None:
        """Answer the clients that have waited for the relay."""
        self._serve_later(self._publisher.due_s)

    # --- for peers and operators -----------------------------------------------------------

    @property
    def own_position(self) -> tuple[str, int] | None:
        """Identity and safe position of our own journal, None without one."""
        return self._journal.safe if self._journal is not None else None

    def read_own(
        self,
        answer: Callable[[PageRead | None], None],
        count: int,
        after: tuple[str, int] | None,
        since_ms: int,
    ) -> None:
        """Read a page of our own journal, as `Journal.read` does; None stands for no journal."""
        if self._journal is None:
            answer(None)
        else:
            self._journal.read(answer, count, after=after, since_ms=since_ms)

    @property
    def told(self) -> Mapping[str, Sequence[tuple[str, int]]]:
        """Which events the journal has; see `Started.told`."""
        return self._journal.lives() if self._journal is not None else {}

    def recall(self, wanted: PastWanted, answer: Callable[[Past], None]) -> None:
        """Have `answer` called with what a peer wants of the past; see `bus.Recall`."""
        if self._journal is not None:
            recall(self._journal, wanted, answer)
        else:
            answer(self._ring.answer(wanted))

    def journal_counts(self) -> tuple[int, int, int] | None:
        """Return the journal's size in bytes, its last record and its lost events, or None."""
        journal = self._journal
        if journal is None:
            return None
        return size_of(journal.directory), journal.last, journal.lost_count

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        journal = self._journal or self._pending
        found = journal.warnings() if journal is not None else []
        cuts = (
            f"{count} event client connections were closed: {why}; 'ss -tnp' shows the programs "
            "that connect to event_port"
            for why, (count, _) in sorted(self._cuts.items())
        )
        return [*self._retry.warnings, *found, *self._publisher.warnings(), *cuts]

    def close(self) -> None:
        """Let the last messages leave and the last events be kept, and close everything."""
        self._beating.cancel()
        if self._adding is not None:
            self._adding.cancel()
        if self._serving is not None:
            self._serving.cancel()
        for fileno in self._filenos:
            self._loop.remove_reader(fileno)
        self._publisher.close()
        if self._auth is not None:
            self._auth.close()
        if self._pending is not None:
            self._pending.close()
        if self._journal is not None:
            self._journal.close()

    # --- the loop --------------------------------------------------------------------------

    def _drain_soon(self) -> None:
        """Look for messages of clients in this turn: sending may have taken note of them.

        The first message of a loop iteration is sent at once, and the others in batches.
        """
        if not self._is_due:
            self._is_due = True
            self._publisher.batch()
            self._loop.call_soon(self._drain_due)

    def _drain_due(self) -> None:
        self._is_due = False
        self._drain()

    def _drain(self) -> None:
        if self._publisher.is_closed:
            return
        self._publisher.drain()
        if self._publisher.has_messages():
            self._drain_soon()
        if self._relayed is not None and self._publisher.has_clients():
            self._relayed.want()
        self._serve_later(self._publisher.due_s)

    def _serve_later(self, due_s: float | None) -> None:
        if self._relayed is not None and not self._relayed.is_ready:
            return
        if due_s is not None and self._serving is None:
            self._serving = self._loop.call_at(due_s, self._serve)

    def _serve(self) -> None:
        self._serving = None
        if self._relayed is not None and not self._relayed.is_ready:
            return
        self._serve_later(self._publisher.serve(self._loop.time()))
        self._drain_soon()

    def _beat(self) -> None:
        if self._auth is not None:
            self._publisher.cut_keys(self._auth.look())
        if self._has_lost_address:
            self._has_lost_address = False
            self._publisher.begin_stream()
        self._publisher.heartbeat()
        self._tell_of_cuts()
        self._drain_soon()
        self._beating = self._loop.call_later(HEARTBEAT_PERIOD_S, self._beat)

    def _tell_of_cuts(self) -> None:
        now_s = self._loop.time()
        counts = self._publisher.take_cuts()
        self._cuts = {why: cut for why, cut in self._cuts.items() if now_s - cut[1] < TELL_PERIOD_S}
        for why in counts.keys() & _WARNED:
            self._cuts[why] = self._cuts.get(why, (0, 0.0))[0] + counts[why], now_s
        self._unlogged_cuts += counts
        if self._unlogged_cuts and now_s - self._reported_s >= TELL_PERIOD_S:
            self._reported_s = now_s
            for why, count in sorted(self._unlogged_cuts.items()):
                self._log.write(
                    "warn", "event clients were disconnected", [("why", str(why)), ("count", count)]
                )
            self._unlogged_cuts.clear()
