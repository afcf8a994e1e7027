"""The sending and receiving logic that the ZeroMQ and NATS transports share.

An error in handling a message is only logged. Dropped messages are logged at the 1st, 10th, 100th
occurrence, and so on.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from typing import Final

from supvisors.bus import Interest, LocalAgent, ResponseCallback
from supvisors.bus.codec import (
    STREAM_BYTES_MAX,
    VERSION_MISMATCH,
    CallEnvelope,
    CallResultEnvelope,
    ClaimEnvelope,
    Codec,
    Directed,
    HistoryRequest,
    RelayRequest,
    TablePart,
)
from supvisors.bus.flood_limit import FloodLimit
from supvisors.bus.session import BusSession
from supvisors.bus.stream import INBOX_RECORDS_MAX, MEMBER_RECORDS_MAX
from supvisors.core.protocol.inputs import BusInput, LinkCut, StreamRecord
from supvisors.core.protocol.messages import (
    Call,
    CallResult,
    Heartbeat,
    HistoryQuery,
    HostSets,
    NameMessage,
    NameResponse,
    TableMessage,
)
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice

FLOODED: Final = (
    "the host exceeded the rate limit, and is ignored for up to a minute at a time. Hint: check "
    "that host, and remove its key from the cluster if it is compromised"
)


class Broadcast(Enum):
    """The kinds of broadcast messages. The values are used in NATS subjects."""

    HEARTBEAT = "beat"
    RECORD = "rec"
    SHORT_HEARTBEAT = "lead"
    TABLE = "table"


class NetworkTransport(ABC):
    """Base class of the transports; subclasses move the bytes. Requires a running event loop.

    Args:
        address: this host's address.
        peers: the other addresses.
    """

    def __init__(
        self, address: str, peers: Sequence[str], agent: LocalAgent, log: Log, codec: Codec | None
    ) -> None:
        self._agent = agent
        self._log = log
        self._loop = asyncio.get_running_loop()
        inbox_size = (
            MEMBER_RECORDS_MAX if agent.interest is Interest.DIRECTOR else INBOX_RECORDS_MAX
        )
        self._session = BusSession(
            address,
            agent.incarnation,
            peers,
            agent.snapshots,
            codec,
            self._dropped,
            inbox_size,
            agent.directors,
            agent.names,
        )
        self._flood_limit = FloodLimit()
        self._is_director = agent.interest is Interest.DIRECTOR
        #: by peer, the connection of its latest claim, until the decision is sent
        self._claim_replies: dict[str, Callable[[bytes], None]] = {}
        self._is_closed = False

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """The number of dropped messages, by peer ('' for an unknown sender) and reason."""
        return self._session.counts

    @property
    def version_errors(self) -> Mapping[str, Notice]:
        """An error message for each peer whose latest message had an incompatible bus version."""
        return self._session.version_errors

    @property
    def snapshot_error(self) -> str:
        """Why peers cannot accept this host's process snapshot, or '' if they can."""
        return self._session.snapshot_error

    @property
    def bytes_max(self) -> int:
        """The size limit of a heartbeat or record."""
        return STREAM_BYTES_MAX

    @abstractmethod
    def _broadcast(self, kind: Broadcast, data: bytes) -> None:
        """Send a message to all subscribers. It may be lost."""

    @abstractmethod
    def _send(self, peer: str, data: bytes) -> None:
        """Send a request or a call to one peer. It may be lost."""

    @abstractmethod
    def _mute(self, peer: str) -> None:
        """Stop receiving from a member that has exceeded its rate limit."""

    @abstractmethod
    def _unmute(self, peer: str) -> None:
        """Resume receiving from a rate-limited member, unless it is excluded from the cluster."""

    # Sending

    def send_heartbeat(self, heartbeat: Heartbeat) -> None:
        now_ms = wall_clock_ms()
        self._broadcast(Broadcast.HEARTBEAT, self._session.encode_heartbeat(heartbeat, now_ms))
        if self._agent.interest is Interest.DIRECTOR:
            self._broadcast(
                Broadcast.SHORT_HEARTBEAT, self._session.short_heartbeat(heartbeat, now_ms)
            )

    def record(self, record: StreamRecord) -> None:
        data = self._session.record(record)
        if data is not None:
            self._broadcast(Broadcast.RECORD, data)

    def fetch(
        self,
        address: str,
        boot: str,
        whole: bool,
        via: str | None = None,
        had: HostSets | None = None,
    ) -> None:
        # Each received snapshot triggers the next fetch. If that were sent at once, one loop
        # iteration could process the snapshots of all peers and delay every heartbeat.
        peer = via or address
        self._loop.call_soon(
            self._send, peer, self._session.encode_fetch(address, boot, whole, peer, had)
        )

    def request_history(self, address: str, query: HistoryQuery) -> None:
        self._send(address, self._session.encode_history_request(query))

    def call(self, address: str, call: Call) -> None:
        self._send(address, self._session.codec.encode(CallEnvelope(call)))

    def send_call_result(self, address: str, result: CallResult) -> None:
        self._send(address, self._session.codec.encode(CallResultEnvelope(result)))

    def send_table(self, address: str | None, message: TableMessage) -> None:
        for data in self._session.table_parts(message, self.bytes_max):
            if address is None:
                self._broadcast(Broadcast.TABLE, data)
            else:
                self._send(address, data)

    def send_name_message(self, address: str, message: NameMessage) -> None:
        data = self._session.name_message(message)
        self._send(address, data)
        if isinstance(message, NameResponse) and address in self._claim_replies:
            self._claim_replies.pop(address)(data)

    def request(self, address: str, request: bytes, on_response: ResponseCallback) -> None:
        self._send(address, self._session.request(address, request, on_response))

    def set_directors(self, names: Sequence[str]) -> None:
        self._session.set_directors(names)

    def disconnect(self, address: str) -> None:
        self._session.disconnect(address)
        self._loop.call_soon(self._deliver_facts, address, [LinkCut(address)])

    def join(self, address: str) -> None:
        self._session.join(address)

    # Receiving

    def _is_within_limit(self, peer: str, size: int, weight: float = 1) -> bool:
        """Count a member's message against its rate limit; mute it and return False if exceeded."""
        if not self._is_director or not peer:
            return True
        if peer in self._flood_limit.muted:
            return False
        if muted_s := self._flood_limit.count(peer, size, weight, self._loop.time()):
            facts = [("peer", peer), ("seconds", muted_s)]
            self._log.write("warn", "ignoring a host that exceeded the rate limit", facts)
            self._session.drop(peer, FLOODED)
            self._mute(peer)
            self._loop.call_later(muted_s, self._end_mute, peer)
        return not muted_s

    def _end_mute(self, peer: str) -> None:
        self._flood_limit.muted.discard(peer)
        if not self._is_closed:
            self._unmute(peer)

    def _on_broadcast(self, peer: str, data: bytes) -> None:
        now_ms = wall_clock_ms()
        envelope = self._session.open(peer, data, now_ms)
        if envelope is not None:
            self._deliver_facts(peer, self._session.handle_broadcast(peer, envelope, now_ms))
        else:
            self._deliver_facts(peer, self._session.handle_rejected_broadcast(peer))

    def _on_response(self, peer: str, data: bytes) -> None:
        envelope = self._session.open(peer, data, wall_clock_ms())
        if envelope is not None:
            self._guarded(
                peer, lambda: self._deliver_facts(peer, self._session.handle_reply(peer, envelope))
            )

    def _on_request(self, peer: str, data: bytes, reply: Callable[[bytes], None]) -> None:
        session = self._session
        agent = self._agent
        envelope = session.open(peer, data, wall_clock_ms())
        if isinstance(envelope, ClaimEnvelope):
            self._claim_replies[peer] = reply
        if isinstance(envelope, Directed):
            self._deliver_facts(peer, [session.handle_directed(peer, envelope)])
        elif isinstance(envelope, TablePart):
            self._deliver_facts(peer, session.handle_table_part(peer, envelope, wall_clock_ms()))
        elif isinstance(envelope, HistoryRequest):
            agent.recall(
                envelope.wanted, lambda history: reply(session.encode_history_reply(history))
            )
        elif isinstance(relayed := envelope, RelayRequest):
            self._guarded(
                peer,
                lambda: agent.serve(
                    peer,
                    bytes(relayed.data),
                    lambda response: reply(session.reply(relayed, response)),
                ),
            )
        elif envelope is not None and (response := session.handle_request(peer, envelope)):
            reply(response)

    def _deliver_facts(self, peer: str, facts: Sequence[BusInput]) -> None:
        """Pass the inputs received from a peer to the agent, until the peer is disconnected."""
        for fact in facts:
            gone = self._session.is_disconnected(fact.address) or self._session.is_disconnected(
                peer
            )
            if self._is_closed or (gone and not isinstance(fact, LinkCut)):
                return
            try:
                self._agent.handle_fact(fact)
            except Exception:  # noqa: BLE001 - a peer must not be able to crash the agent
                self._log_internal_error(peer)

    def _guarded(self, peer: str, action: Callable[[], None]) -> None:
        try:
            action()
        except Exception:  # noqa: BLE001 - a peer must not be able to crash the agent
            self._log_internal_error(peer)

    def _log_internal_error(self, peer: str) -> None:
        """Log the exception instead of exiting, since a restarted agent would fail again."""
        self._log.exception(
            "internal error while handling a message from another host; please report it",
            [("peer", peer)],
        )
        self._session.drop(peer, "they caused an internal error (see the agent's log)")

    def _dropped(self, peer: str, reason: str, total: int) -> None:
        if total != 10 ** (len(str(total)) - 1):
            return
        if reason == VERSION_MISMATCH:
            self._log.write("warn", str(self.version_errors[peer]), [("total", total)])
        else:
            facts = [("peer", peer or "unknown"), ("why", reason), ("total", total)]
            self._log.write("info", "message from another host dropped", facts)
