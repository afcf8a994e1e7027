"""Three simulated NATS servers, with agent connections, the lease bucket and the event stream.

Network faults break the links between hosts and servers. An agent notices the death of its server
at once, but a broken link only after some seconds. An agent that receives nothing from any director
tries another server.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Final

from supvisors.core.protocol.inputs import HistoryReceived, Input, LeaseResult, NatsLink
from supvisors.core.protocol.messages import EventHistory, HistoryQuery, LeaseValue
from supvisors.core.protocol.outputs import LeaseOutput, Publish, TableStreamOutput, WriteLease
from supvisors.journal.recall import EventRing
from tests.support.sim import storage
from tests.support.sim.faults import SERVERS
from tests.support.sim.host import JOURNAL_EVENTS, Agent, Host
from tests.support.sim.network_conditions import NetworkConditions
from tests.support.sim.scheduler import Scheduler

#: How long servers take to elect a leader of the bucket, at least and at most.
ELECTION_S: Final = (5.0, 9.0)
#: How long an agent takes to notice a broken link, and to reconnect.
NOTICE_S: Final = (1.5, 2.5)
RECONNECT_S: Final = (0.05, 1.5)
#: How long an agent waits for a director's message before it tries another server; this doubles.
DEAF_S: Final = 3.0
#: The delay with which a slow bucket applies an operation or responds.
LATE_S: Final = 4.0
#: How long an agent waits for a response of JetStream.
TIMEOUT_S: Final = 3.0
#: The interval at which the servers poll each other.
POLL_INTERVAL_S: Final = 0.25


class Bucket:
    """The key-value bucket that holds the master lease.

    Attributes:
        before: the revision and value before the last write, which a stale read returns.
        holder: the boot of the agent that last wrote the lease in any bucket; '' if it resigned.
        accepted_s: by boot, when an agent sent the last of its writes that was applied.
    """

    def __init__(self) -> None:
        self.revision = 0
        self.value: LeaseValue | None = None
        self.before: tuple[int, LeaseValue | None] = 0, None
        self.holder = ""
        self.accepted_s: dict[str, float] = {}

    def write(self, write: WriteLease, sent_s: float) -> LeaseResult:
        """Compare and set."""
        if write.revision != self.revision:
            return LeaseResult(write.number, "refused")
        self.before = self.revision, self.value
        self.revision, self.value, self.holder = self.revision + 1, write.value, write.value.boot
        self.accepted_s[self.holder] = sent_s
        return LeaseResult(write.number, "done", self.revision)

    def recreate(self) -> None:
        """Recreate the bucket, which loses the key and its revisions."""
        self.revision = 0
        self.value = None
        self.before = (0, None)


@dataclass
class _Connection:
    """The connection of one agent.

    Attributes:
        server: '' while the agent is disconnected.
        is_broken: the link is down, and the agent will notice that.
        director_s: when a director's message was last sent to the agent.
    """

    agent: Agent
    server: str = ""
    is_broken: bool = False
    director_s: float = 0.0
    patience_s: float = DEAF_S


class NatsServers:
    """The NATS servers of a cluster.

    Attributes:
        lateness: the probability that a bucket operation is late, loses its response or is stale.
    """

    def __init__(
        self,
        rng: Random,
        scheduler: Scheduler,
        conditions: NetworkConditions,
        hosts: Mapping[str, Host],
    ) -> None:
        self._rng = rng
        self._scheduler = scheduler
        self._conditions = conditions
        self._hosts = hosts
        self._dead: Counter[str] = Counter()
        self._connections: dict[str, _Connection] = {}
        self._leader = rng.choice(SERVERS)
        self._elected_s = 0.0
        self._stream = EventRing(JOURNAL_EVENTS)
        self._outboxes: dict[str, list[Publish]] = {}
        self.bucket = Bucket()
        self.table = storage.Stream()
        self.lateness = 0.0

    # --- what happens to servers -----------------------------------------------------------

    def kill(self, server: str) -> None:
        """Kill a server until each call has been matched by a `start`."""
        self._dead[server] += 1
        for connection in self._connections.values():
            if connection.server == server and not connection.is_broken:
                self._break(connection, self._rng.uniform(0.0, 0.05))
        self.poll()

    def start(self, server: str) -> None:
        """Undo one `kill`."""
        self._dead[server] = max(0, self._dead[server] - 1)

    def depose(self) -> None:
        """Let the bucket have no leader for the time of an election."""
        self._leader = ""
        self._elected_s = self._scheduler.now_s + self._rng.uniform(*ELECTION_S)

    def heal(self) -> None:
        """End all faults of the servers."""
        self._dead.clear()
        self.lateness = 0.0

    def poll(self) -> None:
        """Advance elections, let agents notice broken links, and flush the outboxes."""
        able = [s for s in SERVERS if sum(self._is_routed(s, other) for other in SERVERS) > 1]
        if not able or (self._leader and self._leader not in able):
            self.depose()
        elif not self._leader and self._scheduler.now_s >= self._elected_s:
            self._leader = self._rng.choice(able)
        for name, connection in self._connections.items():
            if connection.server and not connection.is_broken and connection.agent.alive:
                self._check(name, connection)

    def _check(self, name: str, connection: _Connection) -> None:
        agent = connection.agent
        now_s = self._scheduler.now_s
        if self._conditions.is_cut(name, connection.server):
            self._break(connection, self._rng.uniform(*NOTICE_S))
        elif agent.pause.frozen or (
            agent.last_heartbeat is not None and agent.last_heartbeat.leads
        ):
            connection.director_s = now_s
        elif now_s > connection.director_s + connection.patience_s:
            connection.patience_s *= 2
            self._break(connection, 0.0)
        if self._outboxes.get(name) and self._has_store(agent) and not agent.pause.frozen:
            for event in self._outboxes.pop(name):
                self._stream.add(event)

    # --- connections -----------------------------------------------------------------------

    def connect(self, agent: Agent) -> None:
        """Let an agent that has started look for a server."""
        connection = self._connections[agent.host.address] = _Connection(agent)
        agent.later(self._rng.uniform(0.0, 0.3), partial(self._try, connection, ""))

    def _try(self, connection: _Connection, left: str) -> None:
        agent = connection.agent
        living = [server for server in SERVERS if not self._dead[server]]
        near = [s for s in living if not self._conditions.is_cut(agent.host.address, s)]
        if not near:
            agent.later(self._rng.uniform(*RECONNECT_S), partial(self._try, connection, ""))
            return
        connection.server = self._rng.choice([s for s in near if s != left] or near)
        connection.director_s = self._scheduler.now_s
        agent.handle_input(NatsLink(True, connection.server))

    def confirm(self, name: str) -> None:
        """Report to a director that it has reopened its connection for the members."""
        connection = self._connections.get(name)
        if connection is None or not connection.agent.alive or connection.agent.pause.frozen:
            return
        if self._server_of(name):
            connection.agent.handle_input(NatsLink(True, connection.server))

    def _break(self, connection: _Connection, notice_s: float) -> None:
        def notice() -> None:
            left = connection.server
            connection.server = ""
            connection.is_broken = False
            connection.agent.handle_input(NatsLink(False, f"{left} is gone"))
            connection.agent.later(
                self._rng.uniform(0.0, 0.5), partial(self._try, connection, left)
            )

        connection.is_broken = True
        connection.agent.later(notice_s, notice)

    def _server_of(self, name: str) -> str:
        """Return the server through which messages of an address pass now, '' for none."""
        connection = self._connections.get(name)
        if connection is None or connection.is_broken:
            return ""
        return "" if self._conditions.is_cut(name, connection.server) else connection.server

    def _is_routed(self, one: str, other: str) -> bool:
        is_dead = not (one and other) or self._dead[one] or self._dead[other]
        return not is_dead and not self._conditions.is_cut(one, other)

    def is_joined(self, one: str, other: str) -> bool:
        """Return whether a message can pass between two addresses."""
        return self._is_routed(self._server_of(one), self._server_of(other))

    def delays_s(self, sender: str, receiver: str) -> Sequence[float]:
        """Return the delay of a message in seconds, or no delay if the message is lost."""
        if not self.is_joined(sender, receiver):
            return ()
        connection = self._connections[receiver]
        if not self._hosts[sender].setting.is_member:
            connection.director_s = self._scheduler.now_s
            connection.patience_s = DEAF_S
        return self._conditions.delays_s(connection.server, receiver)

    # --- the bucket and the stream ---------------------------------------------------------

    def _has_store(self, agent: Agent) -> bool:
        return self._is_routed(self._server_of(agent.host.address), self._leader)

    def _delay_s(self) -> float:
        is_late = self._rng.random() < self.lateness / 2
        return self._rng.uniform(0.001, LATE_S if is_late else 0.01)

    def lease(self, agent: Agent, operation: LeaseOutput) -> None:
        """Read or write the lease. A sent operation is applied even if its agent dies."""
        sent_s = self._scheduler.now_s
        failed = LeaseResult(operation.number, "failed")

        def apply() -> Input:
            if not self._leader:
                return failed
            if isinstance(operation, WriteLease):
                result = self.bucket.write(operation, sent_s)
            elif self._rng.random() < self.lateness / 2:
                result = LeaseResult(operation.number, "done", *self.bucket.before)
            else:
                result = LeaseResult(
                    operation.number, "done", self.bucket.revision, self.bucket.value
                )
            return failed if self._rng.random() < self.lateness / 2 else result

        if self._has_store(agent):
            self._scheduler.schedule(self._delay_s(), lambda: self._answer(agent, apply()))
        elif self._rng.random() < 0.5:  # otherwise there is no response
            self._deliver(agent, lambda: failed)

    def table_stream(self, agent: Agent, operation: TableStreamOutput) -> None:
        """Read or write the table. If the response is lost, the agent times out."""

        def time_out() -> None:
            agent.later(TIMEOUT_S, lambda: agent.handle_input(storage.failed(operation)))

        def apply() -> None:
            result = self.table.perform(operation) if self._leader else storage.failed(operation)
            if self._server_of(agent.host.address) and self._rng.random() >= self.lateness / 2:
                self._deliver(agent, lambda: result)
            else:
                time_out()

        if self._has_store(agent):
            self._scheduler.schedule(self._delay_s(), apply)
        else:
            time_out()

    def _answer(self, agent: Agent, answer: Input) -> None:
        if self._server_of(agent.host.address):
            self._deliver(agent, lambda: answer)

    def _deliver(self, agent: Agent, answer: Callable[[], Input]) -> None:
        arrive = partial(agent.pause.arrival, lambda: agent.handle_input(answer()))
        self._scheduler.schedule(self._delay_s(), arrive)

    def store(self, agent: Agent, event: Publish) -> None:
        """Put an event of a host into its outbox, which outlives its agents."""
        self._outboxes.setdefault(agent.host.address, []).append(event)

    def read_history(self, agent: Agent, wanted: HistoryQuery) -> None:
        """Respond as the agent's event outbox does. The stream knows of no later incarnation."""

        def read() -> Input:
            found = self._stream.read(wanted)
            if not found.events or not self._has_store(agent):
                return HistoryReceived(
                    agent.host.address, EventHistory(wanted.number, wanted.address)
                )
            incarnations = tuple(each for each in found.incarnations if each[0] == wanted.boot)
            past = EventHistory(wanted.number, wanted.address, incarnations, found.events)
            return HistoryReceived(agent.host.address, past)

        self._deliver(agent, read)
