"""The transport for real hosts: ZeroMQ between an agent and each of its peers.

Invariants: no socket is waited for; no fact is told and no request answered from within a
verb; without keys nothing listens and nothing is connected but on the loopback network.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

import zmq

from supvisors.bus import Interest, LocalAgent
from supvisors.bus.codec import ASK_BYTES_MAX, Codec
from supvisors.bus.endpoint import Endpoint, Lookup, Resolver, system_lookup
from supvisors.bus.network_transport import Broadcast, NetworkTransport
from supvisors.bus.session import UNKNOWN
from supvisors.bus.zmq.peer_link import (
    ANSWER_QUEUE,
    ASK_QUEUE,
    STREAM_QUEUE,
    LocalEnd,
    PeerLink,
    Take,
)
from supvisors.bus.zmq.sockets import (
    LINGER_MS,
    Socket,
    SocketListener,
    SocketReader,
    disconnect_sender,
    made,
)
from supvisors.core.messages import Heartbeat
from supvisors.system.log import Log

#: A SUB chooses by the first bytes. JSON may begin with a blank, and only short beats do.
_SHORT: Final = b" "
_TOPICS: Final = {Interest.ALL: b"", Interest.DIRECTOR: b"{", Interest.MEMBER: _SHORT}
#: Answers that wait for one member: it may have some commands under way beside its events.
MEMBER_ANSWER_QUEUE: Final = 16
#: Longest thing that a subscriber of our PUB says; its handshake counts as well.
SUBSCRIPTION_BYTES_MAX: Final = 512
#: Subscriptions of one connection that wait for libzmq to store them. A peer sends one.
SUBSCRIPTION_QUEUE: Final = 2
#: Links are opened so many at a time, and so far apart: a handshake takes more descriptors.
LINKS_AT_ONCE: Final = 16
LINKS_PAUSE_S: Final = 0.05


class NotLoopbackError(Exception):
    """Without keys the bus runs on the loopback network only.

    Attributes:
        hosts: those in the address list that are elsewhere, or are names.
    """

    def __init__(self, hosts: Sequence[str]) -> None:
        super().__init__(hosts)
        self.hosts = tuple(hosts)

    def __str__(self) -> str:
        return f"keys are required for hosts outside the loopback network: {', '.join(self.hosts)}"


class ZmqTransport(NetworkTransport):
    """One agent's end of the bus.

    Args:
        peers: where the other addresses listen. Without any, nothing is opened.

    Raises:
        NotLoopbackError: hosts elsewhere need `local.security`.
        BusPortInUseError: another process listens where we should.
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
        own = local.endpoint
        security = local.security
        elsewhere = [end.host for end in (own, *peers) if not end.is_loopback]
        if peers and security is None and elsewhere:
            raise NotLoopbackError(elsewhere)
        super().__init__(own.name, [peer.name for peer in peers], agent, log, codec)
        self._local = replace(local, topic=_TOPICS[agent.interest])
        self._peers = {peer.name: peer for peer in peers}
        self._directors = frozenset(agent.directors)
        self._security = security
        self._resolver = Resolver(lookup)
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
            self._publisher = None
            raise
        self._reader = SocketReader(self._requests.socket, self._take_frames)
        for number, peer in enumerate(self._peers.values()):
            self._link(peer, number // LINKS_AT_ONCE * LINKS_PAUSE_S)

    def bind_warnings(self) -> list[str]:
        """Return a warning if our ports are not bound at the moment."""
        own = self._local.endpoint
        return [
            f"other hosts cannot connect to this agent (retrying automatically): it cannot listen "
            f"on {own.host}:{port} ({listener.problem}). Hint: check the address with 'ip address' "
            f"and the port with 'ss -ltnp sport = :{port}'"
            for listener, port in ((self._publisher, own.port), (self._requests, own.ask_port))
            if listener is not None and listener.problem
        ][:1]

    def lookup_warnings(self) -> dict[str, str]:
        """Return, by address, a warning about each peer whose host name does not resolve."""
        return {
            name: f"cannot connect to {name} (retrying automatically): its host name "
            f"{self._peers[name].host} does not resolve ({link.lookup_error}). Hint: add the name "
            "to DNS or /etc/hosts, or correct address_list"
            for name, link in self._links.items()
            if link.lookup_error
        }

    # --- verbs -----------------------------------------------------------------------------

    def tick(self, heartbeat: Heartbeat) -> None:
        super().tick(heartbeat)
        self._wake()

    def set_directors(self, names: Sequence[str]) -> None:
        super().set_directors(names)
        self._directors = frozenset(names)

    def cut(self, address: str) -> None:
        super().cut(address)
        self._unlink(address)

    def join(self, address: str) -> None:
        super().join(address)
        if address not in self._links and not self._is_closed:
            self._link(self._peers[address])

    def add(self, peer: Endpoint) -> None:
        """Talk with an address that is new, or listens elsewhere now.

        Raises:
            NotLoopbackError, BusPortInUseError: as the constructor does.
        """
        if self._security is None and not (peer.is_loopback and self._local.endpoint.is_loopback):
            raise NotLoopbackError([peer.host])
        if self._is_closed or self._peers.get(peer.name) == peer:
            return
        if self._requests is None:
            self._open()
        self._unlink(peer.name)
        self._session.add(peer.name)
        self._peers[peer.name] = peer
        self._link(peer)

    def remove(self, address: str) -> None:
        """Talk with an address no more."""
        if self._peers.pop(address, None) is not None:
            self._session.cut(address)
            self._unlink(address)

    def _unlink(self, address: str) -> None:
        link = self._links.pop(address, None)
        if link is not None:
            link.close()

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

    async def closed(self) -> None:
        """Return at once: the end of the ZeroMQ context waits for the good-bye."""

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
        self._reader = SocketReader(self._requests.socket, self._take_frames)
        for link in self._links.values():
            link.reconnect()

    def _wake(self) -> None:
        """Look at every socket at every beat.

        The `SocketSecurity` uses our sockets too, and may consume the notice of a message for us.
        """
        for link in self._links.values():
            link.look()
        if self._reader is not None:
            self._reader.wake()

    def _broadcast(self, kind: Broadcast, data: bytes) -> None:
        if self._publisher is not None and not self._is_closed:
            frame = _SHORT + data if kind is Broadcast.SHORT_BEAT else data
            self._publisher.socket.send(frame, zmq.NOBLOCK)  # a PUB drops, and never refuses

    def _send(self, peer: str, data: bytes) -> None:
        if peer in self._links:
            self._links[peer].ask(data)

    # --- sockets ---------------------------------------------------------------------------

    def _make_publisher(self) -> Socket:
        socket = made(self._local.context, zmq.PUB, STREAM_QUEUE, SUBSCRIPTION_BYTES_MAX)
        socket.setsockopt(zmq.RCVHWM, SUBSCRIPTION_QUEUE)
        socket.setsockopt(zmq.LINGER, LINGER_MS)  # for the good-bye
        if self._security is not None:
            self._security.server(socket)
        return socket

    def _make_router(self) -> Socket:
        queue = MEMBER_ANSWER_QUEUE if self._agent.interest is Interest.DIRECTOR else ANSWER_QUEUE
        socket = made(self._local.context, zmq.ROUTER, queue, ASK_BYTES_MAX)
        socket.setsockopt(zmq.RCVHWM, ASK_QUEUE)
        if self._security is not None:
            self._security.server(socket)
        else:  # an agent that was started again has the name of its predecessor
            socket.setsockopt(zmq.ROUTER_HANDOVER, 1)
        return socket

    def _link(self, peer: Endpoint, delay_s: float = 0.0) -> None:
        if peer.name in self._flood_limit.muted:
            return
        heard = partial(self._take_if_allowed, self._heard)
        answered = partial(self._take_if_allowed, self._answered)
        link = PeerLink(self._local, peer, self._resolver, heard, answered, self._log)
        self._links[peer.name] = link
        self._loop.call_later(delay_s, link.open)

    # --- from peers ------------------------------------------------------------------------

    def _mute(self, peer: str) -> None:
        self._unlink(peer)

    def _unmute(self, peer: str) -> None:
        if peer in self._peers and peer not in self._links and not self._session.is_cut(peer):
            self._link(self._peers[peer])

    def _is_allowed(self, peer: str, size: int) -> bool:
        is_member = peer in self._session and peer not in self._directors
        return not is_member or self._is_within_limit(peer, size)

    def _take_if_allowed(self, take: Take, peer: str, data: bytes) -> None:
        if self._is_allowed(peer, len(data)):
            take(peer, data)

    def _take_frames(self, frames: list[zmq.Frame]) -> None:
        routing_id = frames[0]
        data = frames[-1]
        peer = self._sender(routing_id, data)
        if not self._is_allowed(peer, sum(map(len, frames))):
            disconnect_sender(data, self._local.endpoint.ask_port)
        elif len(frames) != 2:
            self._session.drop(UNKNOWN, "invalid message format")
        else:
            self._asked(peer, data.bytes, partial(self._reply, routing_id.bytes))

    def _reply(self, routing_id: bytes, answer: bytes) -> None:
        if self._requests is not None and not self._is_closed:
            self._requests.socket.send_multipart([routing_id, answer], zmq.NOBLOCK)

    def _sender(self, routing_id: zmq.Frame, data: zmq.Frame) -> str:
        if self._security is not None:
            return self._security.sender(data) or UNKNOWN
        return routing_id.bytes.decode("utf-8", "replace")
