"""Drivers that run the same contract tests on every transport.

An `Agent` is a real transport that records what it delivers. A `Puppet` sends and receives raw
envelopes, so that a test can simulate a peer that misbehaves, crashes or is late.
"""

from __future__ import annotations

import asyncio
import heapq
import secrets
import time
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any, Protocol, TypeVar

import zmq

from supvisors.bus import Bus, Interest, LocalAgent, NatsFact, ResponseCallback
from supvisors.bus.codec import (
    Codec,
    Envelope,
    FetchReply,
    HeartbeatEnvelope,
    NothingYet,
    RecordEnvelope,
    RecordsReply,
    SnapshotReply,
    StreamRequest,
)
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.nats.connection import NatsOptions
from supvisors.bus.nats.subjects import Subjects
from supvisors.bus.nats.transport import HELLO, NatsTransport
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.sockets import BusPortInUseError
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.core.protocol.inputs import (
    BusInput,
    PeerSnapshot,
    ProcessChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecord,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import Call, EventHistory, Heartbeat, HistoryQuery, HostSets
from supvisors.core.protocol.messages import CallResult as Outcome
from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessState, SupvisorsState
from tests.support.bus.memory_bus import MemoryTransport, Message, Network, NetworkReceiver
from tests.support.bus.raw_user import RawUser
from tests.support.ports import internal_port

NAMES = ("alpha", "beta", "gamma")
CODEC = Codec()
T = TypeVar("T")
#: Far above what anything takes, since the machine is shared.
TIMEOUT_S = 120.0


def changed(address: str, number: int) -> ProcessChanged:
    """Return a tap record with the given sequence number."""
    return ProcessChanged(address, "tap", number, number, "g", "n", ProcessState.RUNNING, pid=1)


def make_snapshot(number: int) -> PeerSnapshot:
    """Return an empty snapshot with the given sequence number."""
    return PeerSnapshot("tap", number, ())


class Agent:
    """A transport and its delivered inputs. Snapshot requests are served from `lists`."""

    def __init__(self, name: str, run: Callable[[Callable[[], None]], None]) -> None:
        self.name = name
        self.facts: list[BusInput] = []
        self.lists: dict[str, PeerSnapshot] = {}
        self.fetches = 0
        self.had: HostSets | None = None
        self.bus: Bus
        self.run = run
        #: who has made which request, and the way to answer it
        self.requests: list[tuple[str, bytes, ResponseCallback]] = []
        self.nats_facts: list[NatsFact] = []
        self._heartbeats = 0

    def local(self, boot: str, interest: Interest) -> LocalAgent:
        """Return the callbacks that a transport needs from its agent."""
        nats_servers = self.nats_facts.append
        return LocalAgent(
            boot, self.list_of, self.take, self.recall, self.serve, nats_servers, interest
        )

    def serve(self, peer: str, request: bytes, answer: ResponseCallback) -> None:
        self.requests.append((peer, request, answer))

    def request(self, address: str, request: bytes, answered: ResponseCallback) -> None:
        self.run(lambda: self.bus.request(address, request, answered))

    def take(self, fact: BusInput) -> None:
        self.facts.append(fact)

    def list_of(self, address: str, had: HostSets | None = None) -> PeerSnapshot | None:
        self.had = had
        return self.lists.get(address)

    def recall(self, wanted: HistoryQuery, answer: Callable[[EventHistory], None]) -> None:
        answer(EventHistory(wanted.number, wanted.address, ((wanted.boot, wanted.after),)))

    def ask_past(self, address: str, wanted: HistoryQuery) -> None:
        self.run(lambda: self.bus.request_history(address, wanted))

    def of(self, kind: Any, address: str = "beta") -> list[Any]:
        """Return the delivered inputs of one type that concern one address."""
        return [f for f in self.facts if isinstance(f, kind) and f.address == address]

    def stream_summary(self, address: str = "beta") -> list[str]:
        """Summarise the stream of an address as strings such as `got 3` and `missed b1`.

        A fetch may be repeated, and its second response may arrive after later records. The same
        snapshot therefore counts once, until a gap calls for another.
        """
        words: list[str] = []
        last: BusInput | None = None
        snapshot: BusInput | None = None
        for fact in self.of(BusInput, address):
            if fact in (last, snapshot):
                continue
            match fact:
                case StreamRecordReceived(record=ProcessChanged(seq=seq)):
                    words.append(f"got {seq}")
                case SnapshotReceived(peer_list=PeerSnapshot(tap_seq=seq)):
                    words.append(f"list {seq}")
                    snapshot = fact
                case StreamGap(incarnation=boot):
                    words.append(f"missed {boot}")
                    snapshot = None
                case _:
                    continue
            last = fact if isinstance(fact, SnapshotReceived) else None
        return words

    def tick(self, **fields: Any) -> None:
        self._heartbeats += 1
        heartbeat = Heartbeat(self._heartbeats, SupvisorsState.OPERATION, **fields)
        self.run(lambda: self.bus.send_heartbeat(heartbeat))

    def record(self, *numbers: int) -> None:
        self.send_records(*(changed(self.name, number) for number in numbers))

    def send_records(self, *records: StreamRecord) -> None:
        for record in records:
            self.run(partial(self.bus.record, record))

    def fetch(self, address: str, boot: str, whole: bool = False, via: str | None = None) -> None:
        self.fetches += 1
        self.run(lambda: self.bus.fetch(address, boot, whole, via))

    def call(self, address: str, call: Call) -> None:
        self.run(lambda: self.bus.call(address, call))

    def answer(self, address: str, answer: Outcome) -> None:
        self.run(lambda: self.bus.send_call_result(address, answer))

    def cut(self, address: str) -> None:
        self.run(lambda: self.bus.disconnect(address))

    def join(self, address: str) -> None:
        self.run(lambda: self.bus.join(address))

    def close(self) -> None:
        self.run(lambda: self.bus.close())


class Puppet:
    """A fake peer whose messages are all written by the test."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.received: list[Envelope] = []
        self.asks: list[StreamRequest] = []
        self.answers: list[FetchReply] = []
        self._heartbeats = 0

    def broadcast(self, data: bytes) -> None:
        """Broadcast the data."""
        raise NotImplementedError

    def reply(self, data: bytes) -> None:
        """Answer the last request."""
        raise NotImplementedError

    def ask(self, peer: str, data: bytes) -> None:
        """Send a request."""
        raise NotImplementedError

    def listen(self, _peer: str) -> None:
        """Subscribe to the broadcasts of a peer, if the transport requires that."""

    def tick(self, boot: str = "b1", seq: int = 0, **fields: int) -> None:
        self._heartbeats += 1
        number = fields.get("number", self._heartbeats)
        sent_ms = fields.get("sent_ms", self._heartbeats)
        self.broadcast(
            CODEC.encode(
                HeartbeatEnvelope(boot, seq, sent_ms, Heartbeat(number, SupvisorsState.OPERATION))
            )
        )

    def record(self, *numbers: int, boot: str = "b1") -> None:
        for number in numbers:
            self.broadcast(CODEC.encode(RecordEnvelope(boot, number, changed(self.name, number))))

    def reply_with_snapshot(self, seq: int, boot: str = "b1", address: str | None = None) -> None:
        address = address or self.name
        self.reply(
            CODEC.encode(
                SnapshotReply(self.asks[-1].number, address, boot, seq, make_snapshot(seq))
            )
        )

    def reply_with_records(self, after: int, *numbers: int, boot: str = "b1") -> None:
        records: tuple[StreamRecord, ...] = tuple(changed(self.name, n) for n in numbers)
        number = self.asks[-1].number
        self.reply(CODEC.encode(RecordsReply(number, self.name, boot, after, records)))

    def reply_nothing_yet(self) -> None:
        self.reply(CODEC.encode(NothingYet(self.asks[-1].number, self.name)))

    def file(self, envelope: Envelope) -> None:
        if isinstance(envelope, StreamRequest):
            self.asks.append(envelope)
        elif isinstance(envelope, FetchReply):
            self.answers.append(envelope)
        else:
            self.received.append(envelope)


class Driver(Protocol):
    """The interface through which the tests control a transport."""

    def agent(
        self,
        name: str,
        boot: str = "b1",
        deaf_to: Collection[str] = (),
        interest: Interest = Interest.ALL,
    ) -> Agent:
        """Start an agent that has no network link to the hosts in `deaf_to`."""

    def puppet(self, name: str, *agents: Agent) -> Puppet:
        """Start a puppet and wait until the given agents are subscribed to it."""

    def request_as_unknown_host(self, data: bytes) -> None:
        """Send alpha a request from a host that is not one of its peers."""

    def until(
        self, condition: Callable[[], object], nudge: Callable[[], None] = lambda: None
    ) -> None:
        """Advance time until the condition holds, calling `nudge` at intervals."""

    def end(self, agent: Agent, condition: Callable[[], object]) -> None:
        """Close an agent and await that; then wait for the condition while no agent runs."""

    def close(self) -> None:
        """Close all agents and puppets."""


# --- memory ----------------------------------------------------------------------------------


class MemoryPuppet(Puppet):
    def __init__(self, name: str, network: Network) -> None:
        super().__init__(name)
        self.requester = ""
        self._network = network
        network.plug(name, _PuppetEnd(self))

    def broadcast(self, data: bytes) -> None:
        self._network.broadcast(self.name, [name for name in NAMES if name != self.name], data)

    def reply(self, data: bytes) -> None:
        self._network.answer(self.name, self.requester, data)

    def ask(self, peer: str, data: bytes) -> None:
        self._network.ask(self.name, peer, data)


class _PuppetEnd:
    """Delivers the messages of the in-memory network to a puppet."""

    def __init__(self, puppet: MemoryPuppet) -> None:
        self._puppet = puppet

    def arrive(self, _sender: str, deliver: Callable[[NetworkReceiver], None]) -> None:
        deliver(self)

    def on_broadcast(self, _sender: str, message: Message) -> None:
        self._puppet.file(CODEC.decode(message.data))

    def on_request(self, sender: str, message: Message) -> None:
        self._puppet.requester = sender
        self.on_broadcast(sender, message)

    def on_response(self, sender: str, message: Message) -> None:
        self.on_broadcast(sender, message)


class MemoryDriver:
    """Runs agents on the in-memory network with a virtual clock."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self._actions: list[tuple[float, int, Callable[[], None]]] = []
        self._number = 0
        self._deaf: set[frozenset[str]] = set()
        self.network = Network(self._schedule, self._rule)
        self.network.wall_ms = lambda _address: round(self.now_s * 1000)
        self._buses: list[MemoryTransport] = []

    def _schedule(self, delay_s: float, action: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._actions, (self.now_s + delay_s, self._number, action))

    def _rule(self, sender: str, receiver: str) -> list[float]:
        return [] if frozenset((sender, receiver)) in self._deaf else [0.01]

    def agent(
        self,
        name: str,
        boot: str = "b1",
        deaf_to: Collection[str] = (),
        interest: Interest = Interest.ALL,
    ) -> Agent:
        agent = Agent(name, lambda action: action())
        self._deaf |= {frozenset((name, other)) for other in deaf_to}
        peers = [other for other in NAMES if other != name]
        bus = self.network.attach(name, peers, agent.local(boot, interest))
        agent.bus = bus
        self._buses.append(bus)
        return agent

    def puppet(self, name: str, *_agents: Agent) -> Puppet:
        return MemoryPuppet(name, self.network)

    def request_as_unknown_host(self, data: bytes) -> None:
        self.network.ask("omega", "alpha", data)

    def until(
        self, condition: Callable[[], object], nudge: Callable[[], None] = lambda: None
    ) -> None:
        for _ in range(1000):
            while self._actions and not condition():
                self.now_s, _, action = heapq.heappop(self._actions)
                action()
            if condition():
                return
            nudge()
        raise AssertionError("nothing is on its way any more, and the condition does not hold")

    def end(self, agent: Agent, condition: Callable[[], object]) -> None:
        agent.close()
        asyncio.run(agent.bus.closed())
        self.until(condition)

    def close(self) -> None:
        for bus in self._buses:
            bus.close()


# --- real sockets ----------------------------------------------------------------------------


async def _call(action: Callable[[], T]) -> T:
    return action()


class LoopDriver:
    """Runs agents on an asyncio loop of its own."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self._errors: list[dict[str, Any]] = []
        self.loop.set_exception_handler(lambda _loop, context: self._errors.append(context))
        self._agents: list[Agent] = []
        self._puppets: list[MeshPuppet | NatsPuppet] = []
        self.log = Log()
        self.log.set_level("critical")

    def run(self, action: Callable[[], None]) -> None:
        """Run the action inside the event loop."""
        self.loop.run_until_complete(_call(action))

    def until(
        self, condition: Callable[[], object], nudge: Callable[[], None] = lambda: None
    ) -> None:
        end_s = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < end_s, "the condition does not come to hold"
            nudge()
            for puppet in self._puppets:
                puppet.pump()
            self.loop.run_until_complete(asyncio.sleep(0.005))

    def end(self, agent: Agent, condition: Callable[[], object]) -> None:
        agent.close()
        self.loop.run_until_complete(agent.bus.closed())
        end_s = time.monotonic() + TIMEOUT_S
        while not condition():
            assert time.monotonic() < end_s, "the condition does not come to hold"
            time.sleep(0.005)
            for puppet in self._puppets:
                puppet.pump()

    def close(self) -> None:
        for agent in self._agents:
            agent.close()
        for puppet in self._puppets:
            puppet.close()
        for agent in self._agents:
            self.loop.run_until_complete(agent.bus.closed())
        self.until(lambda: not asyncio.all_tasks(self.loop))
        self.loop.run_until_complete(asyncio.sleep(0))
        self.loop.close()
        assert self._errors == []


# --- mesh ------------------------------------------------------------------------------------


class MeshPuppet(Puppet):
    """A puppet that uses plain ZeroMQ sockets."""

    def __init__(self, endpoint: Endpoint, ends: Mapping[str, Endpoint], context: Any) -> None:
        super().__init__(endpoint.name)
        self._context = context
        self._ends = ends
        self.subscribers = 0
        self._publisher = self._made(zmq.XPUB)
        self._publisher.setsockopt(zmq.XPUB_VERBOSER, 1)  # reports every subscriber
        self._publisher.bind(f"tcp://127.0.0.1:{endpoint.port}")
        self._router = self._made(zmq.ROUTER)
        self._router.bind(f"tcp://127.0.0.1:{endpoint.request_port}")
        self._requester = b""
        self._dealers: dict[str, Any] = {}

    def _made(self, kind: int) -> Any:
        made = self._context.socket(kind)
        made.setsockopt(zmq.LINGER, 0)
        return made

    def broadcast(self, data: bytes) -> None:
        self._publisher.send(data)

    def reply(self, data: bytes) -> None:
        self._router.send_multipart([self._requester, data])

    def ask(self, peer: str, data: bytes) -> None:
        if peer not in self._dealers:
            dealer = self._dealers[peer] = self._made(zmq.DEALER)
            dealer.setsockopt(zmq.ROUTING_ID, self.name.encode())
            dealer.connect(f"tcp://127.0.0.1:{self._ends[peer].request_port}")
        self._dealers[peer].send(data)

    def listen(self, peer: str) -> None:
        receiver = self._dealers[f"of {peer}"] = self._made(zmq.SUB)
        receiver.subscribe(b"")
        receiver.connect(f"tcp://127.0.0.1:{self._ends[peer].port}")

    def pump(self) -> None:
        """Read all pending messages."""
        while self._publisher.poll(0):
            self.subscribers += 1 if self._publisher.recv().startswith(b"\x01") else -1
        while self._router.poll(0):
            self._requester, data = self._router.recv_multipart()
            self.file(CODEC.decode(data))
        for dealer in self._dealers.values():
            while dealer.poll(0):
                self.file(CODEC.decode(dealer.recv()))

    def close(self) -> None:
        """Close the sockets, which releases the ports."""
        for each in (self._publisher, self._router, *self._dealers.values()):
            each.close(linger=0)


class MeshDriver(LoopDriver):
    """Agents with sockets of ZeroMQ on loopback."""

    def __init__(self) -> None:
        super().__init__()
        self.context: zmq.Context[Any] = zmq.Context()
        ports = [internal_port() for _ in range(2 * len(NAMES))]
        self.ends = {n: Endpoint(n, "127.0.0.1", p) for n, p in zip(NAMES, ports, strict=False)}
        self._nowhere = ports[len(NAMES) :]

    def agent(
        self,
        name: str,
        boot: str = "b1",
        deaf_to: Collection[str] = (),
        interest: Interest = Interest.ALL,
    ) -> Agent:
        agent = Agent(name, self.run)
        peers = [
            Endpoint(n, e.host, self._nowhere[0] if n in deaf_to else e.port)
            for n, e in self.ends.items()
            if n != name
        ]

        def start() -> bool:
            try:
                agent.bus = ZmqTransport(
                    LocalLinkConfig(self.context, self.ends[name]),
                    peers,
                    agent.local(boot, interest),
                    self.log,
                )
            except BusPortInUseError:  # ZeroMQ releases a closed socket's ports asynchronously
                return False
            return True

        self.until(lambda: self.loop.run_until_complete(_call(start)))
        self._agents.append(agent)
        return agent

    def puppet(self, name: str, *agents: Agent) -> Puppet:
        puppet = MeshPuppet(self.ends[name], self.ends, self.context)
        self._puppets.append(puppet)
        self.until(lambda: puppet.subscribers >= len(agents))
        return puppet

    def request_as_unknown_host(self, data: bytes) -> None:
        dealer: zmq.Socket[Any] = self.context.socket(zmq.DEALER)
        dealer.connect(f"tcp://127.0.0.1:{self.ends['alpha'].request_port}")
        dealer.send(data)
        dealer.close(linger=10_000)  # until it has left

    def close(self) -> None:
        try:
            super().close()
        finally:
            self.context.destroy(linger=0)


# --- NATS ------------------------------------------------------------------------------------


class NatsPuppet(Puppet):
    """A puppet that uses a plain NATS connection."""

    def __init__(self, name: str, url: str, subjects: Subjects) -> None:
        super().__init__(name)
        self.user = RawUser(url)
        self._subjects = subjects
        self._requester = ""
        mine = subjects.request(name, "*"), subjects.response(name, "*")
        self.user.subscribe(*mine, *(subjects.broadcast(n, "*") for n in NAMES if n != name))

    def broadcast(self, data: bytes) -> None:
        self.user.publish(self._subjects.broadcast(self.name, "rec"), data)

    def reply(self, data: bytes) -> None:
        self.user.publish(self._subjects.response(self._requester, self.name), data)

    def ask(self, peer: str, data: bytes) -> None:
        self.user.publish(self._subjects.request(peer, self.name), data)

    def pump(self) -> None:
        """Read all pending messages."""
        self.user.pump()
        for subject, data in self.user.received:
            if subject.startswith(self._subjects.request(self.name, "")):
                self._requester = subject.rpartition(".")[2]
            if not subject.endswith(f".{HELLO}"):
                self.file(CODEC.decode(data))
        self.user.received.clear()

    def close(self) -> None:
        """Close the connection."""
        self.user.close()


class _PartlyDeaf(NatsTransport):
    """Simulates broken links by ignoring some peers, since the server delivers everything."""

    deaf_to: Collection[str] = ()

    def _on_broadcast(self, peer: str, data: bytes) -> None:
        if peer not in self.deaf_to:
            super()._on_broadcast(peer, data)


class NatsDriver(LoopDriver):
    """Runs agents under a unique cluster name on a NATS server without authentication."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self.options = NatsOptions([url], secrets.token_hex(4), inactivity_s=TIMEOUT_S)
        self.subjects = Subjects(self.options.cluster_name)

    def agent(
        self,
        name: str,
        boot: str = "b1",
        deaf_to: Collection[str] = (),
        interest: Interest = Interest.ALL,
    ) -> Agent:
        agent = Agent(name, self.run)
        peers = [other for other in NAMES if other != name]

        def start() -> None:
            local = agent.local(boot, interest)
            agent.bus = bus = _PartlyDeaf(self.options, name, peers, (), local, self.log)
            bus.deaf_to = deaf_to

        self.run(start)
        self._agents.append(agent)
        self.until(lambda: agent.nats_facts)
        return agent

    def puppet(self, name: str, *_agents: Agent) -> NatsPuppet:
        puppet = NatsPuppet(name, self.options.servers[0], self.subjects)
        self._puppets.append(puppet)
        return puppet

    def request_as_unknown_host(self, data: bytes) -> None:
        self.puppet("omega").ask("alpha", data)
