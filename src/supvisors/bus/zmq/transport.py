"""The transport that connects an agent to each of its peers with ZeroMQ.

An agent broadcasts on a PUB socket, and receives requests on a ROUTER socket. No socket operation
blocks, and a sending method never delivers a fact or a response before it returns. Without keys,
only the loopback network is used.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

import zmq

from supvisors.bus import Interest, LocalAgent
from supvisors.bus.codec import REQUEST_BYTES_MAX, Codec
from supvisors.bus.endpoint import Endpoint, Lookup, Resolver, system_lookup
from supvisors.bus.network_transport import Broadcast, NetworkTransport
from supvisors.bus.session import UNKNOWN
from supvisors.bus.zmq.peer_link import (
    REQUEST_QUEUE,
    RESPONSE_QUEUE,
    STREAM_QUEUE,
    LocalLinkConfig,
    MessageHandler,
    PeerLink,
)
from supvisors.bus.zmq.sockets import (
    LINGER_MS,
    Socket,
    SocketListener,
    SocketReader,
    create_socket,
    disconnect_sender,
)
from supvisors.core.protocol.messages import Heartbeat
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice

#: SUB sockets filter by prefix. Short heartbeats are marked by a leading space, which is valid
#: JSON.
_SHORT: Final = b" "
_TOPICS: Final = {Interest.ALL: b"", Interest.DIRECTOR: b"{", Interest.MEMBER: _SHORT}
#: Queued responses for one member, which may have several commands pending besides its events.
MEMBER_RESPONSE_QUEUE: Final = 16
#: The size limit of a message from a subscriber to the PUB socket, including its handshake.
SUBSCRIPTION_BYTES_MAX: Final = 512
#: Subscriptions of one connection that wait for libzmq to store them. A peer sends one.
SUBSCRIPTION_QUEUE: Final = 2
#: Links are opened in batches with a pause in between, because handshakes need extra descriptors.
LINKS_AT_ONCE: Final = 16
LINKS_PAUSE_S: Final = 0.05


class NotLoopbackError(Exception):
    """A host is outside the loopback network, but no keys are configured.

    Attributes:
        hosts: the host names and IP addresses that are not loopback addresses.
    """

    def __init__(self, hosts: Sequence[str]) -> None:
        super().__init__(hosts)
        self.hosts = tuple(hosts)

    def __str__(self) -> str:
        return f"keys are required for hosts outside the loopback network: {', '.join(self.hosts)}"


class ZmqTransport(NetworkTransport):
    """Sends and receives one agent's messages over direct ZeroMQ connections to its peers.

    Args:
        peers: the endpoints of the other agents. If there are none, no socket is opened.

    Raises:
        NotLoopbackError: a host is outside the loopback network, and `local.security` is None.
        BusPortInUseError: another process uses one of this agent's ports.
    """

    def __init__(
        self,
        local: LocalLinkConfig,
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
            self._requests = SocketListener(self._make_router, host, own.request_port, self._log)
        except Exception:
            self._publisher.close()
            self._publisher = None
            raise
        self._reader = SocketReader(self._requests.socket, self._handle_frames)
        for number, peer in enumerate(self._peers.values()):
            self._link(peer, number // LINKS_AT_ONCE * LINKS_PAUSE_S)

    def bind_warnings(self) -> list[Notice]:
        """Return a warning if our ports are not bound at the moment."""
        own = self._local.endpoint
        return [
            Notice(
                "bus_not_listening",
                "other hosts cannot connect to this agent (retrying automatically): it cannot "
                f"listen on {own.host}:{port} ({listener.problem})",
                f"check the address with 'ip address' and the port with 'ss -ltnp sport = :{port}'",
            )
            for listener, port in ((self._publisher, own.port), (self._requests, own.request_port))
            if listener is not None and listener.problem
        ][:1]

    def lookup_warnings(self) -> dict[str, Notice]:
        """Return, by address, a warning about each peer whose host name does not resolve."""
        return {
            name: Notice(
                "host_name_unresolved",
                f"cannot connect to {name} (retrying automatically): its host name "
                f"{self._peers[name].host} does not resolve ({link.lookup_error})",
                "add the name to DNS or /etc/hosts, or correct address_list",
                name,
            )
            for name, link in self._links.items()
            if link.lookup_error
        }

    # Bus operations

    def send_heartbeat(self, heartbeat: Heartbeat) -> None:
        super().send_heartbeat(heartbeat)
        self._wake()

    def set_directors(self, names: Sequence[str]) -> None:
        super().set_directors(names)
        self._directors = frozenset(names)

    def disconnect(self, address: str) -> None:
        super().disconnect(address)
        self._unlink(address)

    def join(self, address: str) -> None:
        super().join(address)
        if address not in self._links and not self._is_closed:
            self._link(self._peers[address])

    def add(self, peer: Endpoint) -> None:
        """Connect to a new peer, or to a known peer at a new endpoint.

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
        """Disconnect from a peer, and drop its further messages."""
        if self._peers.pop(address, None) is not None:
            self._session.disconnect(address)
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
        """Return at once, because terminating the ZeroMQ context sends the remaining messages."""

    def rebind_publisher(self) -> None:
        """Disconnect all subscribers. Only those with a valid key can reconnect."""
        if self._publisher is not None and not self._is_closed:
            self._publisher.rebind()

    def renew(self) -> None:
        """Reopen every socket, so that it uses this host's new key."""
        if self._publisher is None or self._requests is None or self._is_closed:
            return
        self._publisher.rebind()
        if self._reader is not None:
            self._reader.close()
        self._requests.rebind()
        self._reader = SocketReader(self._requests.socket, self._handle_frames)
        for link in self._links.values():
            link.reconnect()

    def _wake(self) -> None:
        """Check every socket for messages. This is called at each heartbeat.

        `SocketSecurity` also uses the sockets, and may consume their edge-triggered notification.
        """
        for link in self._links.values():
            link.poll()
        if self._reader is not None:
            self._reader.wake()

    def _broadcast(self, kind: Broadcast, data: bytes) -> None:
        if self._publisher is not None and not self._is_closed:
            frame = _SHORT + data if kind is Broadcast.SHORT_HEARTBEAT else data
            self._publisher.socket.send(frame, zmq.NOBLOCK)  # a PUB socket drops instead of raising

    def _send(self, peer: str, data: bytes) -> None:
        if peer in self._links:
            self._links[peer].send_request(data)

    # Sockets

    def _make_publisher(self) -> Socket:
        socket = create_socket(self._local.context, zmq.PUB, STREAM_QUEUE, SUBSCRIPTION_BYTES_MAX)
        socket.setsockopt(zmq.RCVHWM, SUBSCRIPTION_QUEUE)
        socket.setsockopt(zmq.LINGER, LINGER_MS)  # so that the leave notice is sent
        if self._security is not None:
            self._security.server(socket)
        return socket

    def _make_router(self) -> Socket:
        queue = (
            MEMBER_RESPONSE_QUEUE if self._agent.interest is Interest.DIRECTOR else RESPONSE_QUEUE
        )
        socket = create_socket(self._local.context, zmq.ROUTER, queue, REQUEST_BYTES_MAX)
        socket.setsockopt(zmq.RCVHWM, REQUEST_QUEUE)
        if self._security is not None:
            self._security.server(socket)
        else:  # a restarted agent reuses the routing ID of its predecessor
            socket.setsockopt(zmq.ROUTER_HANDOVER, 1)
        return socket

    def _link(self, peer: Endpoint, delay_s: float = 0.0) -> None:
        if peer.name in self._flood_limit.muted:
            return
        on_broadcast = partial(self._handle_if_allowed, self._on_broadcast)
        on_response = partial(self._handle_if_allowed, self._on_response)
        link = PeerLink(self._local, peer, self._resolver, on_broadcast, on_response, self._log)
        self._links[peer.name] = link
        self._loop.call_later(delay_s, link.open)

    # Receiving

    def _mute(self, peer: str) -> None:
        self._unlink(peer)

    def _unmute(self, peer: str) -> None:
        if (
            peer in self._peers
            and peer not in self._links
            and not self._session.is_disconnected(peer)
        ):
            self._link(self._peers[peer])

    def _is_allowed(self, peer: str, size: int) -> bool:
        is_member = peer in self._session and peer not in self._directors
        return not is_member or self._is_within_limit(peer, size)

    def _handle_if_allowed(self, handler: MessageHandler, peer: str, data: bytes) -> None:
        if self._is_allowed(peer, len(data)):
            handler(peer, data)

    def _handle_frames(self, frames: list[zmq.Frame]) -> None:
        routing_id = frames[0]
        data = frames[-1]
        peer = self._sender(routing_id, data)
        if not self._is_allowed(peer, sum(map(len, frames))):
            disconnect_sender(data, self._local.endpoint.request_port)
        elif len(frames) != 2:
            self._session.drop(UNKNOWN, "invalid message format")
        else:
            self._on_request(peer, data.bytes, partial(self._reply, routing_id.bytes))

    def _reply(self, routing_id: bytes, response: bytes) -> None:
        if self._requests is not None and not self._is_closed:
            self._requests.socket.send_multipart([routing_id, response], zmq.NOBLOCK)

    def _sender(self, routing_id: zmq.Frame, data: zmq.Frame) -> str:
        if self._security is not None:
            return self._security.sender(data) or UNKNOWN
        return routing_id.bytes.decode("utf-8", "replace")
