"""The transport on core NATS, which sends heartbeats, records, requests and responses.

Each subject contains the sender's name, which the server checks against its permissions. An unknown
host becomes a peer with its first broadcast. Responses that exceed the server's `max_payload` are
split into parts; other messages of that size are dropped.

A director subscribes to the members' subjects with wildcards, which cannot exclude a sender. As
soon as a fenced or muted member sends a message, the director subscribes to each other member
instead. From then on, it learns the names of new members from their `HELLO` messages.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from supvisors.bus import Interest, LocalAgent
from supvisors.bus.codec import REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, STREAM_BYTES_MAX, Codec
from supvisors.bus.nats.connection import NatsConnection, NatsIdentity, NatsOptions
from supvisors.bus.nats.member_connection import Subscriber
from supvisors.bus.nats.overrides import NatsMessage
from supvisors.bus.nats.subjects import Subjects, name_of, token_of
from supvisors.bus.network_transport import Broadcast, NetworkTransport
from supvisors.bus.session import UNKNOWN
from supvisors.bus.validation import ADDRESS_NAME
from supvisors.core.protocol.inputs import NatsLink
from supvisors.core.protocol.messages import Heartbeat
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice

#: The most peers that a director accepts.
PEERS_MAX: Final = 10_000
#: The header on each part of a long response: the part's offset and the total length, in bytes.
PART: Final = "Sv-Part"
_PART_VALUE: Final = re.compile(rb"\r\n%b: ?([^\r]*)" % PART.encode())
HEADER_BYTES: Final = 128
#: The last token of an empty message that a member sends with every tenth heartbeat.
HELLO: Final = "hello"
HELLO_TICKS: Final = 10
#: How many long responses can be reassembled at the same time.
PARTIAL_MAX: Final = 4
#: An agent that receives nothing from any director for this fraction of the inactivity timeout
#: tries another server, because its own may be partitioned from the others. The timeout doubles
#: with each attempt, up to `DIRECTOR_TIMEOUT_MAX_S`.
DIRECTOR_TIMEOUT_SHARE: Final = 0.6
DIRECTOR_TIMEOUT_MAX_S: Final = 120.0
#: Waking up for a message costs several times as much as processing it in a batch. A director
#: therefore pauses between reads of the members' messages: 5 ms for every 190 hosts, up to 25 ms.
READ_PAUSE_S: Final = 0.005
READ_PAUSE_PEERS: Final = 190
READ_PAUSES_MAX: Final = 5
#: The prefixes of the server's own responses. Any user can have one sent to any subject by using
#: that as a reply subject, so they are not attributed to the host that owns the subject.
_SERVER_RESPONSE_PREFIXES: Final = (b'{"type":', b'{"stream":', b'{"error":', b'{"server":')
#: A member can imitate such a response, so it counts as this share of a message towards the limit.
_SERVER_RESPONSE_WEIGHT: Final = 0.02


class NatsTransport(NetworkTransport):
    """Sends and receives one agent's messages to and from its peers through NATS servers.

    Args:
        directors: the peers whose heartbeats every agent receives.

    Attributes:
        connection: the connection to the NATS servers.
    """

    def __init__(
        self,
        options: NatsOptions,
        address: str,
        peers: Sequence[str],
        directors: Sequence[str],
        agent: LocalAgent,
        log: Log,
        codec: Codec | None = None,
    ) -> None:
        super().__init__(address, peers, agent, log, codec)
        subjects = Subjects(options.cluster_name)
        own = token_of(address)
        self._subjects = subjects
        self._own = own
        self._tokens = {peer: token_of(peer) for peer in peers}
        self._names = {token: peer for peer, token in self._tokens.items()}
        self._partial: dict[str, bytearray] = {}
        self._directors = frozenset(directors) - {address}
        self._uses_wildcards = True
        self._ticks_since_connected = 0
        self._min_director_timeout_s = DIRECTOR_TIMEOUT_SHARE * options.inactivity_s
        self._director_timeout_s = self._min_director_timeout_s
        self._ticked_s = self._loop.time()
        self._director_s = self._ticked_s
        is_member = agent.interest is Interest.MEMBER
        main = Subscriber(self._director_subjects, self._handle_director_message)
        members = None
        if not is_member:
            members = Subscriber(
                self._member_subjects, self._handle_member_message, self._read_pause_s
            )
        identity = NatsIdentity(
            address, agent.incarnation, subjects.claim(own), subjects.inbox(own), self._place
        )
        dropped = partial(self._session.drop, UNKNOWN)
        self.connection = NatsConnection(
            options, identity, main, members, self._changed, dropped, log
        )

    @property
    def bytes_max(self) -> int:
        """The size limit of a heartbeat or record."""
        return min(STREAM_BYTES_MAX, self.connection.bytes_max)

    def _place(self) -> str:
        machine = self._agent.names.machine
        return f"{machine.ip} {machine.port} {machine.hardware}" if machine is not None else ""

    def send_heartbeat(self, heartbeat: Heartbeat) -> None:
        super().send_heartbeat(heartbeat)
        if self._agent.interest is Interest.MEMBER:
            if self._ticks_since_connected % HELLO_TICKS == 0:
                self._publish(self._subjects.broadcast(self._own, HELLO), b"")
            self._ticks_since_connected += 1
        now = self._loop.time()
        has_choice = bool(self.connection.server) and self.connection.server_count > 1
        if heartbeat.leads or not self._directors or not has_choice:
            self._director_s = now
        elif now > self._ticked_s + self._min_director_timeout_s:  # this agent was suspended
            self._director_s = now
        elif now > self._director_s + self._director_timeout_s:
            self._director_timeout_s = min(2 * self._director_timeout_s, DIRECTOR_TIMEOUT_MAX_S)
            self.connection.switch_server(
                "no director can be reached through this server (directors are the hosts that "
                "can become master)"
            )
        self._ticked_s = now

    def set_directors(self, names: Sequence[str]) -> None:
        super().set_directors(names)
        self._directors = frozenset(names) - {self._session.address}
        self.connection.resubscribe()

    def add(self, peer: str) -> None:
        """Add a new peer."""
        if peer not in self._session:
            self._session.add(peer)
            self._tokens[peer] = token_of(peer)
            self._names[self._tokens[peer]] = peer
            self._resubscribe_members()

    def disconnect(self, address: str) -> None:
        super().disconnect(address)
        self.connection.resubscribe()

    def join(self, address: str) -> None:
        super().join(address)
        self.connection.resubscribe()

    def close(self) -> None:
        self._is_closed = True
        self.connection.close()

    async def closed(self) -> None:
        await self.connection.closed()

    # Subscriptions

    def _director_subjects(self) -> Iterator[str]:
        if self._agent.interest is Interest.MEMBER:
            yield self._subjects.lead("*")
            yield self._subjects.request(self._own, "*")
            yield self._subjects.response(self._own, "*")
            return
        for director in sorted(self._directors):
            if not self._session.is_disconnected(director):
                yield from self._subjects_of(token_of(director))

    def _member_subjects(self) -> Iterator[str]:
        if self._uses_wildcards:
            yield from self._subjects_of("*")
            return
        if not self._flood_limit.muted:  # else this subscription could bring the flood back
            yield self._subjects.broadcast("*", HELLO)
        for peer, token in list(self._tokens.items()):
            if peer not in self._directors and not self._is_excluded(peer):
                yield from self._subjects_of(token)

    def _read_pause_s(self) -> float:
        return READ_PAUSE_S * min(len(self._session) // READ_PAUSE_PEERS, READ_PAUSES_MAX)

    def _subjects_of(self, sender: str) -> tuple[str, ...]:
        subjects = self._subjects
        own = self._own
        return (
            subjects.broadcast(sender, "*"),
            subjects.request(own, sender),
            subjects.response(own, sender),
        )

    def _is_excluded(self, peer: str) -> bool:
        return self._session.is_disconnected(peer) or peer in self._flood_limit.muted

    def _resubscribe_members(self) -> None:
        if not self._uses_wildcards:
            self.connection.resubscribe()

    def _mute(self, peer: str) -> None:
        self._uses_wildcards = False
        self.connection.discard_member_backlog()

    def _unmute(self, peer: str) -> None:
        self._resubscribe_members()

    # Sending

    def _broadcast(self, kind: Broadcast, data: bytes) -> None:
        if kind is Broadcast.SHORT_HEARTBEAT:
            self._publish(self._subjects.lead(self._own), data)
        else:
            self._publish(self._subjects.broadcast(self._own, kind.value), data)

    def _send(self, peer: str, data: bytes) -> None:
        if not self._session.is_disconnected(peer):
            self._publish(self._subjects.request(self._tokens[peer], self._own), data)

    def _reply(self, peer: str, data: bytes) -> None:
        subject = self._subjects.response(self._tokens[peer], self._own)
        if len(data) <= self.connection.bytes_max:
            self._publish(subject, data)
            return
        size = self.connection.bytes_max - HEADER_BYTES
        for begin in range(0, len(data), size):
            self._publish(subject, data[begin : begin + size], {PART: f"{begin} {len(data)}"})

    def _publish(self, subject: str, data: bytes, headers: dict[str, str] | None = None) -> None:
        most = self.connection.bytes_max
        if len(data) > most:
            self._session.drop(self._session.address, "larger than the NATS server's max_payload")
            line = f"a message of {len(data)} bytes exceeds the NATS server's max_payload of {most}"
            self.connection.warnings.set(
                Notice("nats_payload_too_large", line, "raise max_payload, and restart the servers")
            )
        elif not self.connection.publish(subject, data, headers):
            self._session.drop(self._session.address, "the NATS server is too slow")

    # Receiving

    def _changed(self, link: NatsLink) -> None:
        if not link.is_up:
            self._partial.clear()
        self._ticks_since_connected = 0
        self._director_s = self._loop.time()
        self._agent.handle_nats(link)

    def _handle_director_message(self, message: NatsMessage) -> None:
        self._handle(message, *_kind_and_sender(message.subject))

    def _handle_member_message(self, message: NatsMessage) -> None:
        kind, token = _kind_and_sender(message.subject)
        peer = self._names.get(token) or name_of(token)
        if token == self._own or peer in self._directors:  # a wildcard matches their messages too
            return
        weight = (
            _SERVER_RESPONSE_WEIGHT if message.data.startswith(_SERVER_RESPONSE_PREFIXES) else 1
        )
        if not self._is_within_limit(peer, len(message.data) + len(message.headers), weight):
            return
        if self._uses_wildcards and self._session.is_disconnected(peer):
            self._uses_wildcards = False
            self.connection.resubscribe()
        self._handle(message, kind, token)

    def _handle(self, message: NatsMessage, kind: str, token: str) -> None:
        if kind == "ask":
            self._handle_request(message, token)
        elif kind == "ans":
            self._handle_response(message, token)
        elif kind == HELLO and not message.data:
            if token not in self._names:
                self._admit(token)
        else:
            self._handle_broadcast(message, token)

    def _handle_broadcast(self, message: NatsMessage, token: str) -> None:
        if token == self._own or not self._is_wanted(message, STREAM_BYTES_MAX, token):
            return
        peer = self._names.get(token) or self._admit(token)
        if peer in self._directors:
            self._director_s = self._loop.time()
            self._director_timeout_s = self._min_director_timeout_s
        self._on_broadcast(peer, message.data)

    def _admit(self, token: str) -> str:
        """Add a new sender as a peer and return its name, or `UNKNOWN` if it is rejected."""
        name = name_of(token)
        if len(self._session) >= PEERS_MAX or ADDRESS_NAME.fullmatch(name) is None:
            return UNKNOWN
        self.add(name)
        return name

    def _handle_request(self, message: NatsMessage, token: str) -> None:
        if self._is_wanted(message, REQUEST_BYTES_MAX, token):
            peer = self._names.get(token, UNKNOWN)
            self._on_request(peer, message.data, partial(self._reply, peer))

    def _handle_response(self, message: NatsMessage, token: str) -> None:
        if not self._is_wanted(message, RESPONSE_BYTES_MAX, token):
            return
        peer = self._names.get(token, UNKNOWN)
        place = _PART_VALUE.search(message.headers) if peer else None
        data = message.data if place is None else self._join(peer, place[1], message.data)
        if data is not None:
            self._on_response(peer, data)

    def _is_wanted(self, message: NatsMessage, bytes_max: int, token: str) -> bool:
        if message.data.startswith(_SERVER_RESPONSE_PREFIXES):
            self._session.drop(UNKNOWN, "a NATS server response meant for another client")
            return False
        if len(message.data) > bytes_max:
            self._session.drop(self._names.get(token, UNKNOWN), "message too long")
            return False
        return not self._is_closed and self.connection.server != ""

    def _join(self, peer: str, place: bytes, part: bytes) -> bytes | None:
        """Add a part of a long response, and return the whole response once it is complete."""
        begin, _, length = place.partition(b" ")
        held = self._partial.pop(peer, None)
        whole = bytearray() if begin == b"0" or held is None else held
        if begin != b"%d" % len(whole) or len(whole) + len(part) > RESPONSE_BYTES_MAX:
            self._session.drop(peer, "late response")
            return None
        whole += part
        if length == b"%d" % len(whole):
            return bytes(whole)
        self._partial[peer] = whole
        if len(self._partial) > PARTIAL_MAX:
            oldest = next(iter(self._partial))
            del self._partial[oldest]
            self._session.drop(
                oldest, "too many messages were waiting for an earlier message that has not arrived"
            )
        return None


def _kind_and_sender(subject: str) -> tuple[str, str]:
    """Parse a NATS subject, and return the kind of message and the sender's encoded name.

    The kind is `ask` for a request, `ans` for a response, and `HELLO` or another word for a
    broadcast.
    """
    _, _, kind, first, *rest = subject.split(".")
    if kind in ("ask", "ans"):
        return kind, rest[-1]
    return HELLO if rest == [HELLO] else kind, first
