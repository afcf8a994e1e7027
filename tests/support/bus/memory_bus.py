"""An in-memory transport for tests and the simulator, with configurable loss and delay.

It is deterministic: the same calls, delivery rule and schedule produce the same facts. Every
message is encoded to bytes, as on a real network. A sending method never delivers a fact or a
response before it returns.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, Protocol

from supvisors.bus import Interest, LocalAgent, ResponseCallback
from supvisors.bus.codec import (
    STREAM_BYTES_MAX,
    CallEnvelope,
    CallResultEnvelope,
    Codec,
    Directed,
    Envelope,
    HistoryRequest,
    PeerMessageError,
    RelayRequest,
    TablePart,
)
from supvisors.bus.session import BusSession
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
from supvisors.domain.notice import Notice

Schedule = Callable[[float, Callable[[], None]], None]
DeliveryRule = Callable[[str, str], Sequence[float]]

#: How many messages from one peer are queued for a frozen agent. Later ones are lost.
WAITING_MAX: Final = 1000

_CODEC: Final = Codec()


class Message:
    """An encoded message, which is decoded only once for all receivers that share a codec.

    Attributes:
        is_short: it is a director's short heartbeat for members.
    """

    def __init__(self, data: bytes, *, is_short: bool = False) -> None:
        self.data = data
        self.is_short = is_short
        self._codec: Codec | None = None
        self._result: Envelope | PeerMessageError = PeerMessageError(
            "invalid message format", "not read yet"
        )

    def read(self, codec: Codec) -> Envelope | PeerMessageError:
        """Return the decoded envelope, or the error that this codec raises."""
        if codec is not self._codec:
            self._codec = codec
            try:
                self._result = codec.decode(self.data)
            except PeerMessageError as error:
                self._result = error
        return self._result


class NetworkReceiver(Protocol):
    """A receiver of messages on a network."""

    def arrive(self, sender: str, deliver: Callable[[NetworkReceiver], None]) -> None:
        """Call `deliver` now or later, which passes the message to one of the `on_` methods."""

    def on_broadcast(self, sender: str, message: Message) -> None:
        """Handle a heartbeat or a record."""

    def on_request(self, sender: str, message: Message) -> None:
        """Handle a request."""

    def on_response(self, sender: str, message: Message) -> None:
        """Handle a response."""


class Network:
    """Carries messages between the attached agents.

    Args:
        schedule: runs an action after a delay in seconds. Actions that are due at the same time
            must run in the order in which they were scheduled.
        rule: given a sender and a receiver, returns the delay in seconds of each copy of a message.
            No copy means a loss, and two mean a duplicate.

    Attributes:
        wall_ms: returns the POSIX time on the clock of an address.
    """

    def __init__(self, schedule: Schedule, rule: DeliveryRule) -> None:
        self.wall_ms: Callable[[str], int] = lambda _address: 0
        self._schedule = schedule
        self._rule = rule
        self._attached: dict[str, NetworkReceiver] = {}

    def attach(
        self, address: str, peers: Sequence[str], agent: LocalAgent, codec: Codec = _CODEC
    ) -> MemoryTransport:
        """Return the transport of a new agent. That of its predecessor must have been closed."""
        session = BusSession(
            address,
            agent.incarnation,
            peers,
            agent.snapshots,
            codec,
            directors=agent.directors,
            names=agent.names,
        )
        bus = MemoryTransport(self, session, peers, agent)
        self.plug(address, bus)
        return bus

    def plug(self, address: str, end: NetworkReceiver) -> None:
        """Deliver all later messages for `address` to `end`."""
        assert address not in self._attached, f"{address} is still attached"
        self._attached[address] = end

    def detach(self, address: str) -> None:
        """Discard all later messages for `address`."""
        self._attached.pop(address, None)

    def later(self, action: Callable[[], None]) -> None:
        """Run an action as soon as the current one has finished."""
        self._schedule(0.0, action)

    def carry(self, sender: str, receiver: str, deliver: Callable[[NetworkReceiver], None]) -> None:
        """Schedule delivery to the agent now attached as `receiver`, by the delivery rule."""
        end = self._attached.get(receiver)
        if end is None:
            return
        for delay_s in self._rule(sender, receiver):
            self._schedule(delay_s, partial(end.arrive, sender, deliver))

    def broadcast(
        self, sender: str, receivers: Sequence[str], data: bytes, *, is_short: bool = False
    ) -> None:
        """Send a heartbeat or record to all receivers, which filter it by their `Interest`."""
        message = Message(data, is_short=is_short)
        for receiver in receivers:
            self.carry(sender, receiver, lambda end: end.on_broadcast(sender, message))

    def ask(self, sender: str, receiver: str, data: bytes) -> None:
        """Send a request."""
        message = Message(data)
        self.carry(sender, receiver, lambda end: end.on_request(sender, message))

    def answer(self, sender: str, receiver: str, data: bytes) -> None:
        """Send a response."""
        message = Message(data)
        self.carry(sender, receiver, lambda end: end.on_response(sender, message))


class MemoryTransport:
    """One agent's `Bus` on a `Network`. Create it with `Network.attach`."""

    bytes_max = STREAM_BYTES_MAX

    def __init__(
        self, network: Network, session: BusSession, peers: Sequence[str], agent: LocalAgent
    ) -> None:
        self._network = network
        self._session = session
        self._peers = tuple(peers)
        self._agent = agent
        self._is_closed = False
        self._is_frozen = False
        self._waiting: list[tuple[str, Callable[[NetworkReceiver], None]]] = []
        self._waiting_count = dict.fromkeys(self._peers, 0)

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

    # Sending

    def send_heartbeat(self, heartbeat: Heartbeat) -> None:
        wall_ms = self._network.wall_ms(self._session.address)
        self._broadcast(self._session.encode_heartbeat(heartbeat, wall_ms))
        if self._agent.interest is Interest.DIRECTOR:
            self._broadcast(self._session.short_heartbeat(heartbeat, wall_ms), is_short=True)

    def record(self, record: StreamRecord) -> None:
        data = self._session.record(record)
        if data is not None:
            self._broadcast(data)

    def fetch(
        self,
        address: str,
        boot: str,
        whole: bool,
        via: str | None = None,
        had: HostSets | None = None,
    ) -> None:
        peer = via or address
        data = self._session.encode_fetch(address, boot, whole, peer, had)
        if not self._is_closed and not self._session.is_disconnected(peer):
            self._network.ask(self._session.address, peer, data)

    def request_history(self, address: str, query: HistoryQuery) -> None:
        if not self._is_closed and not self._session.is_disconnected(address):
            self._network.ask(
                self._session.address, address, self._session.encode_history_request(query)
            )

    def call(self, address: str, call: Call) -> None:
        self._direct(address, CallEnvelope(call))

    def send_call_result(self, address: str, result: CallResult) -> None:
        self._direct(address, CallResultEnvelope(result))

    def _direct(self, address: str, envelope: Directed) -> None:
        if not self._is_closed and not self._session.is_disconnected(address):
            data = self._session.codec.encode(envelope)
            self._network.ask(self._session.address, address, data)

    def send_table(self, address: str | None, message: TableMessage) -> None:
        for data in self._session.table_parts(message, self.bytes_max):
            if address is None:
                self._broadcast(data)
            elif not self._is_closed and not self._session.is_disconnected(address):
                self._network.ask(self._session.address, address, data)

    def send_name_message(self, address: str, message: NameMessage) -> None:
        if self._is_closed or self._session.is_disconnected(address):
            return
        data = self._session.name_message(message)
        self._network.ask(self._session.address, address, data)
        if isinstance(message, NameResponse):
            self._reply(address, data)

    def request(self, address: str, request: bytes, on_response: ResponseCallback) -> None:
        if not self._is_closed and not self._session.is_disconnected(address):
            data = self._session.request(address, request, on_response)
            self._network.ask(self._session.address, address, data)

    def add(self, peer: str) -> None:
        """Add a new peer."""
        if peer not in self._session and peer != self._session.address:
            self._session.add(peer)
            self._peers = (*self._peers, peer)
            self._waiting_count[peer] = 0

    def set_directors(self, names: Sequence[str]) -> None:
        self._session.set_directors(names)

    def disconnect(self, address: str) -> None:
        self._session.disconnect(address)
        self._network.later(partial(self._deliver_facts, address, [LinkCut(address)]))

    def join(self, address: str) -> None:
        self._session.join(address)

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._network.detach(self._session.address)

    async def closed(self) -> None:
        """Return at once, because all sent messages are already scheduled."""

    def _broadcast(self, data: bytes, *, is_short: bool = False) -> None:
        if not self._is_closed:
            self._network.broadcast(self._session.address, self._peers, data, is_short=is_short)

    # Simulating a suspended process

    def freeze(self) -> None:
        """Queue incoming messages until `thaw`, as after SIGSTOP. The agent must not send."""
        self._is_frozen = True

    def thaw(self) -> None:
        """Deliver the queued messages in their order of arrival, and resume receiving."""
        self._network.later(self._thaw)

    def _thaw(self) -> None:
        self._is_frozen = False
        waiting = self._waiting
        self._waiting = []
        self._waiting_count = dict.fromkeys(self._peers, 0)
        for sender, deliver in waiting:
            self.arrive(sender, deliver)

    # Receiving

    def arrive(self, sender: str, deliver: Callable[[NetworkReceiver], None]) -> None:
        """Deliver a message, queue it while frozen, or drop it after `close`."""
        if self._is_closed:
            return
        if not self._is_frozen:
            deliver(self)
        elif self._waiting_count.get(sender, WAITING_MAX) < WAITING_MAX:
            self._waiting_count[sender] += 1
            self._waiting.append((sender, deliver))

    def on_broadcast(self, sender: str, message: Message) -> None:
        """Handle a heartbeat or a record."""
        if message.is_short != (self._agent.interest is Interest.MEMBER):
            return
        envelope = self._open(sender, message)
        if envelope is not None:
            local_ms = self._network.wall_ms(self._session.address)
            self._deliver_facts(sender, self._session.handle_broadcast(sender, envelope, local_ms))
        else:
            self._deliver_facts(sender, self._session.handle_rejected_broadcast(sender))

    def on_request(self, sender: str, message: Message) -> None:
        """Handle a request, and send the response."""
        envelope = self._open(sender, message)
        if isinstance(envelope, Directed):
            self._deliver_facts(sender, [self._session.handle_directed(sender, envelope)])
            return
        if isinstance(envelope, TablePart):
            local_ms = self._network.wall_ms(self._session.address)
            self._deliver_facts(sender, self._session.handle_table_part(sender, envelope, local_ms))
            return
        if isinstance(envelope, HistoryRequest):
            self._agent.recall(
                envelope.wanted,
                lambda past: self._reply(sender, self._session.encode_history_reply(past)),
            )
            return
        if isinstance(request := envelope, RelayRequest):
            self._agent.serve(
                sender,
                bytes(request.data),
                lambda answer: self._reply(sender, self._session.reply(request, answer)),
            )
            return
        answer = None if envelope is None else self._session.handle_request(sender, envelope)
        if answer is not None:
            self._reply(sender, answer)

    def _reply(self, receiver: str, data: bytes) -> None:
        if not self._is_closed:
            self._network.answer(self._session.address, receiver, data)

    def on_response(self, sender: str, message: Message) -> None:
        """Handle a response."""
        envelope = self._open(sender, message)
        if envelope is not None:
            self._deliver_facts(sender, self._session.handle_reply(sender, envelope))

    def _open(self, sender: str, message: Message) -> Envelope | None:
        if not self._session.admit(sender):
            return None
        result = message.read(self._session.codec)
        if isinstance(result, PeerMessageError):
            self._session.reject(sender, result)
            return None
        return self._session.screen(sender, result, self._network.wall_ms(self._session.address))

    def _deliver_facts(self, sender: str, facts: Sequence[BusInput]) -> None:
        """Pass facts to the agent, and stop if one of them causes the peer to be disconnected."""
        for fact in facts:
            gone = self._session.is_disconnected(fact.address) or self._session.is_disconnected(
                sender
            )
            if self._is_closed or (gone and not isinstance(fact, LinkCut)):
                return
            self._agent.handle_fact(fact)
