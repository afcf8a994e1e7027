"""The transport for real hosts: ZeroMQ between every two agents.

Holds: `ZmqTransport`, with one PUB for our broadcasts, one ROUTER for the requests of peers, and a
link to each peer.
Must not touch: liveness and meaning.
Invariants: no socket is waited for; no fact is told and no request answered from within a
verb; without keys nothing listens and nothing is connected but on the loopback network.
Tests: tests/contract/.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.codec import (
    ASK_BYTES_MAX,
    CallEnvelope,
    CallResultEnvelope,
    Codec,
    Directed,
    PastRequest,
)
from supvisors.bus.endpoint import Endpoint, Lookup, Resolver, system_lookup
from supvisors.bus.session import UNKNOWN, BusSession
from supvisors.bus.zmq.peer_link import ANSWER_QUEUE, ASK_QUEUE, STREAM_QUEUE, LocalEnd, PeerLink
from supvisors.bus.zmq.sockets import (
    LINGER_MS,
    Socket,
    SocketListener,
    SocketReader,
    made,
)
from supvisors.core.inputs import BusFact, LinkCut, StreamRecord
from supvisors.core.messages import Call, CallResult, Heartbeat, HostSets, PastWanted
from supvisors.system.clock import wall_clock_ms
from supvisors.system.log import Log

#: Longest thing that a subscriber of our PUB says; its handshake counts as well.
SUBSCRIPTION_BYTES_MAX: Final = 4096
#: Links are opened so many at a time, and so far apart: a handshake takes more descriptors.
LINKS_AT_ONCE: Final = 16
LINKS_PAUSE_S: Final = 0.05


class NotLoopback(Exception):
    """Without keys the bus runs on the loopback network only.

    Attributes:
        hosts: those in the address list that are elsewhere, or are names.
    """

    def __init__(self, hosts: Sequence[str]) -> None:
        super().__init__(hosts)
        self.hosts = tuple(hosts)

    def __str__(self) -> str:
        return f"no keys, and not on the loopback network: {', '.join(self.hosts)}"


class ZmqTransport:
    """One agent's end of the bus.

    Args:
        peers: where the other addresses listen. Without any, nothing is opened.

    Raises:
        NotLoopback: hosts elsewhere need `local.security`.
        BusPortTaken: another process listens where we should.
    """

    def __init__(
        self,
        local: LocalEnd,
        peers: Sequence[Endpoint],
        agent: LocalAgent,
        log: Log,
        lookup: Lookup = system_lookup,
        codec: Codec | None = None,
    ) -> None:
        own, security = local.endpoint, local.security
        elsewhere = [end.host for end in (own, *peers) if not end.is_loopback]
        if peers and security is None and elsewhere:
            raise NotLoopback(elsewhere)
        self._local = local
        self._peers = {peer.name: peer for peer in peers}
        self._agent = agent
        self._log = log
        self._security = security
        self._loop = asyncio.get_running_loop()
        self._resolver = Resolver(lookup)
        self._session = BusSession(
            own.name, agent.incarnation, list(self._peers), agent.lists, codec, self._dropped
        )
        self._is_closed = False
        self._links: dict[str, PeerLink] = {}
        self._publisher: SocketListener | None = None
        self._requests: SocketListener | None = None
        self._reader: SocketReader | None = None
        if peers:
            self._open()

    def _open(self) -> None:
        own = self._local.endpoint
        host = own.bind_host
        self._publisher = SocketListener(self._make_publisher, host, own.port, self._log)
        try:
            self._requests = SocketListener(self._make_router, host, own.ask_port, self._log)
        except Exception:
            self._publisher.close()
            raise
        self._reader = SocketReader(self._requests.socket, self._asked)
        for number, peer in enumerate(self._peers.values()):
            self._link(peer, number // LINKS_AT_ONCE * LINKS_PAUSE_S)

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """Counts of dropped messages, by peer ('' for a stranger) and reason."""
        return self._session.counts

    # --- verbs -----------------------------------------------------------------------------

    def tick(self, beat: Heartbeat) -> None:
        self._publish(self._session.tick(beat, wall_clock_ms()))
        self._wake()

    def record(self, record: StreamRecord) -> None:
        data = self._session.record(record)
        if data is not None:
            self._publish(data)

    def fetch(
        self,
        address: str,
        boot: str,
        whole: bool,
        via: str | None = None,
        had: HostSets | None = None,
    ) -> None:
        peer = via or address
        data = self._session.ask(address, boot, whole, peer, had)
        if peer in self._links:
            self._links[peer].ask(data)

    def ask_past(self, address: str, wanted: PastWanted) -> None:
        if address in self._links:
            self._links[address].ask(self._session.ask_past(wanted))

    def call(self, address: str, call: Call) -> None:
        self._direct(address, CallEnvelope(call))

    def answer(self, address: str, answer: CallResult) -> None:
        self._direct(address, CallResultEnvelope(answer))

    def _direct(self, address: str, envelope: Directed) -> None:
        if address in self._links:
            self._links[address].ask(self._session.codec.encode(envelope))

    def cut(self, address: str) -> None:
        self._session.cut(address)
        link = self._links.pop(address, None)
        if link is not None:
            link.close()
        self._loop.call_soon(self._tell, address, [LinkCut(address)])

    def join(self, address: str) -> None:
        self._session.join(address)
        if address not in self._links and not self._is_closed:
            self._link(self._peers[address])

    def close(self) -> None:
        self._is_closed = True
        for link in self._links.values():
            link.close()
        self._links.clear()
        if self._reader is not None:
            self._reader.close()
        for listener in (self._requests, self._publisher):
            if listener is not None:
                listener.close()

    def rebind_publisher(self) -> None:
        """Disconnect all our subscribers; those with a key in force connect again."""
        if self._publisher is not None and not self._is_closed:
            self._publisher.rebind()

    def renew(self) -> None:
        """Open every socket anew, with another key of ours."""
        if self._publisher is None or self._requests is None or self._is_closed:
            return
        self._publisher.rebind()
        if self._reader is not None:
            self._reader.close()
        self._requests.rebind()
        self._reader = SocketReader(self._requests.socket, self._asked)
        for link in self._links.values():
            link.connect_anew()

    def _wake(self) -> None:
        """Look at every socket at every beat.

        The `SocketSecurity` uses our sockets too, and may consume the notice of a message for us.
        """
        for link in self._links.values():
            link.look()
        if self._reader is not None:
            self._reader.wake()

    def _publish(self, data: bytes) -> None:
        if self._publisher is not None and not self._is_closed:
            self._publisher.socket.send(data, zmq.NOBLOCK)  # a PUB drops, and never refuses

    # --- sockets ---------------------------------------------------------------------------

    def _make_publisher(self) -> Socket:
        socket = made(self._local.context, zmq.PUB, STREAM_QUEUE, SUBSCRIPTION_BYTES_MAX)
        socket.setsockopt(zmq.LINGER, LINGER_MS)  # for the good-bye
        if self._security is not None:
            self._security.server(socket)
        return socket

    def _make_router(self) -> Socket:
        socket = made(self._local.context, zmq.ROUTER, ANSWER_QUEUE, ASK_BYTES_MAX)
        socket.setsockopt(zmq.RCVHWM, ASK_QUEUE)
        if self._security is not None:
            self._security.server(socket)
        else:  # an agent that was started again has the name of its predecessor
            socket.setsockopt(zmq.ROUTER_HANDOVER, 1)
        return socket

    def _link(self, peer: Endpoint, delay_s: float = 0.0) -> None:
        link = PeerLink(self._local, peer, self._resolver, self._heard, self._answered, self._log)
        self._links[peer.name] = link
        self._loop.call_later(delay_s, link.open)

    # --- from peers ------------------------------------------------------------------------

    def _heard(self, peer: str, data: bytes) -> None:
        now_ms = wall_clock_ms()
        envelope = self._session.open(peer, data, now_ms)
        if envelope is not None:
            self._tell(peer, self._session.take_broadcast(peer, envelope, now_ms))

    def _answered(self, peer: str, data: bytes) -> None:
        envelope = self._session.open(peer, data, wall_clock_ms())
        if envelope is not None:
            self._tell(peer, self._session.take_reply(peer, envelope))

    def _asked(self, frames: list[zmq.Frame]) -> None:
        if len(frames) != 2:
            self._session.drop(UNKNOWN, "not an envelope")
            return
        sender, data = frames
        peer = self._sender(sender, data)
        envelope = self._session.open(peer, data.bytes, wall_clock_ms())
        if isinstance(envelope, Directed):
            self._tell(peer, [self._session.take_directed(peer, envelope)])
            return
        if isinstance(envelope, PastRequest):
            answer_to = sender.bytes
            self._agent.recall(
                envelope.wanted, lambda past: self._reply(answer_to, self._session.past(past))
            )
            return
        answer = None if envelope is None else self._session.take_request(peer, envelope)
        if answer is not None:
            self._reply(sender.bytes, answer)

    def _reply(self, routing_id: bytes, answer: bytes) -> None:
        if self._requests is not None and not self._is_closed:
            self._requests.socket.send_multipart([routing_id, answer], zmq.NOBLOCK)

    def _sender(self, routing_id: zmq.Frame, data: zmq.Frame) -> str:
        if self._security is not None:
            return self._security.sender(data) or UNKNOWN
        return routing_id.bytes.decode("utf-8", "replace")

    def _tell(self, peer: str, facts: Sequence[BusFact]) -> None:
        """Tell facts, as long as those told before have not ended the link."""
        for fact in facts:
            gone = self._session.is_cut(fact.address) or self._session.is_cut(peer)
            if self._is_closed or (gone and not isinstance(fact, LinkCut)):
                return
            try:
                self._agent.take(fact)
            except Exception:  # noqa: BLE001 - whatever it is
                # what one peer says must not end an agent: its successor would hear it again
                self._log.exception("a message of a peer caused an error of ours", [("peer", peer)])
                self._session.drop(peer, "they caused an error of ours, which is in the log")

    def _dropped(self, peer: str, reason: str, total: int) -> None:
        """Say the first of each kind, then each time that there are ten times as many."""
        if total == 10 ** (len(str(total)) - 1):
            facts = [("peer", peer or "unknown"), ("why", reason), ("total", total)]
            self._log.write("info", "message of a peer dropped", facts)
