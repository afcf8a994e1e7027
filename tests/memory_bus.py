"""The transport for tests and simulation: a network with a given delivery rule.

Invariants: the same calls, the same rule and the same schedule give the same facts; every message
is bytes on its way; no fact is told and no request answered from within a verb.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, Protocol

from supvisors.bus import Answered, Interest, LocalAgent
from supvisors.bus.codec import (
    STREAM_BYTES_MAX,
    CallEnvelope,
    CallResultEnvelope,
    Codec,
    Directed,
    Envelope,
    PastRequest,
    PeerMessageError,
    RelayRequest,
    TablePart,
)
from supvisors.bus.session import BusSession
from supvisors.core.inputs import BusFact, LinkCut, StreamRecord
from supvisors.core.messages import (
    Call,
    CallResult,
    Heartbeat,
    HostSets,
    NameMessage,
    NameVerdict,
    PastWanted,
    TableMessage,
)

Schedule = Callable[[float, Callable[[], None]], None]
DeliveryRule = Callable[[str, str], Sequence[float]]

#: Messages that wait for an agent that is frozen, from one peer; then the newest are lost.
WAITING_MAX: Final = 1000

_CODEC: Final = Codec()


class Message:
    """A message: encoded once, and decoded once however many get it.

    Attributes:
        is_short: it is a beat for members.
    """

    def __init__(self, data: bytes, *, is_short: bool = False) -> None:
        self.data = data
        self.is_short = is_short
        self._codec: Codec | None = None
        self._result: Envelope | PeerMessageError = PeerMessageError(
            "invalid message format", "not read yet"
        )

    def read(self, codec: Codec) -> Envelope | PeerMessageError:
        """Return what it says to a reader with this codec."""
        if codec is not self._codec:
            self._codec = codec
            try:
                self._result = codec.decode(self.data)
            except PeerMessageError as error:
                self._result = error
        return self._result


class NetworkEnd(Protocol):
    """A receiver of messages on a network."""

    def arrive(self, sender: str, deliver: Callable[[NetworkEnd], None]) -> None:
        """Take what `deliver` hands to one of the others, now or later."""

    def heard(self, sender: str, message: Message) -> None:
        """Take a tick or a record."""

    def asked(self, sender: str, message: Message) -> None:
        """Take a request."""

    def answered(self, sender: str, message: Message) -> None:
        """Take an answer."""


class Network:
    """Carries messages between the agents that are attached.

    Args:
        schedule: runs an action after a delay in s; actions of one instant in their order.
        rule: for a message from one address to another, the delay in s of each copy of it that
            arrives: none is a loss, two are a duplicate.

    Attributes:
        wall_ms: the wall clock of an address, in POSIX ms.
    """

    def __init__(self, schedule: Schedule, rule: DeliveryRule) -> None:
        self.wall_ms: Callable[[str], int] = lambda _address: 0
        self._schedule = schedule
        self._rule = rule
        self._attached: dict[str, NetworkEnd] = {}

    def attach(
        self, address: str, peers: Sequence[str], agent: LocalAgent, codec: Codec = _CODEC
    ) -> MemoryTransport:
        """Return the end of a new agent; that of its predecessor was closed."""
        session = BusSession(
            address,
            agent.incarnation,
            peers,
            agent.lists,
            codec,
            directors=agent.directors,
            names=agent.names,
        )
        bus = MemoryTransport(self, session, peers, agent)
        self.plug(address, bus)
        return bus

    def plug(self, address: str, end: NetworkEnd) -> None:
        """Bring to `end` what is sent to `address` from now on."""
        assert address not in self._attached, f"{address} is still attached"
        self._attached[address] = end

    def detach(self, address: str) -> None:
        """Let what is on its way to `address` vanish."""
        self._attached.pop(address, None)

    def later(self, action: Callable[[], None]) -> None:
        """Run an action as soon as what runs now is over."""
        self._schedule(0.0, action)

    def carry(self, sender: str, receiver: str, deliver: Callable[[NetworkEnd], None]) -> None:
        """Bring a message to the agent that is `receiver` now, as the delivery rule says."""
        end = self._attached.get(receiver)
        if end is None:
            return
        for delay_s in self._rule(sender, receiver):
            self._schedule(delay_s, partial(end.arrive, sender, deliver))

    def tell(
        self, sender: str, receivers: Sequence[str], data: bytes, *, is_short: bool = False
    ) -> None:
        """Bring a tick or a record to every receiver; each takes what is of its interest."""
        message = Message(data, is_short=is_short)
        for receiver in receivers:
            self.carry(sender, receiver, lambda end: end.heard(sender, message))

    def ask(self, sender: str, receiver: str, data: bytes) -> None:
        """Bring a request."""
        message = Message(data)
        self.carry(sender, receiver, lambda end: end.asked(sender, message))

    def answer(self, sender: str, receiver: str, data: bytes) -> None:
        """Bring an answer."""
        message = Message(data)
        self.carry(sender, receiver, lambda end: end.answered(sender, message))


class MemoryTransport:
    """One agent's end of a `Network`. Made by `Network.attach`."""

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
        self._waiting: list[tuple[str, Callable[[NetworkEnd], None]]] = []
        self._waiting_count = dict.fromkeys(self._peers, 0)

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """Counts of dropped messages, by peer ('' for a stranger) and reason."""
        return self._session.counts

    @property
    def version_errors(self) -> Mapping[str, str]:
        """An error message for each peer whose latest message had an incompatible bus version."""
        return self._session.version_errors

    # --- verbs -----------------------------------------------------------------------------

    def tick(self, heartbeat: Heartbeat) -> None:
        wall_ms = self._network.wall_ms(self._session.address)
        self._tell(self._session.tick(heartbeat, wall_ms))
        if self._agent.interest is Interest.DIRECTOR:
            self._tell(self._session.short_tick(heartbeat, wall_ms), is_short=True)

    def record(self, record: StreamRecord) -> None:
        data = self._session.record(record)
        if data is not None:
            self._tell(data)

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
        if not self._is_closed and not self._session.is_cut(peer):
            self._network.ask(self._session.address, peer, data)

    def ask_past(self, address: str, wanted: PastWanted) -> None:
        if not self._is_closed and not self._session.is_cut(address):
            self._network.ask(self._session.address, address, self._session.ask_past(wanted))

    def call(self, address: str, call: Call) -> None:
        self._direct(address, CallEnvelope(call))

    def answer(self, address: str, answer: CallResult) -> None:
        self._direct(address, CallResultEnvelope(answer))

    def _direct(self, address: str, envelope: Directed) -> None:
        if not self._is_closed and not self._session.is_cut(address):
            data = self._session.codec.encode(envelope)
            self._network.ask(self._session.address, address, data)

    def send_table(self, address: str | None, message: TableMessage) -> None:
        for data in self._session.table_parts(message, self.bytes_max):
            if address is None:
                self._tell(data)
            elif not self._is_closed and not self._session.is_cut(address):
                self._network.ask(self._session.address, address, data)

    def send_name_message(self, address: str, message: NameMessage) -> None:
        if self._is_closed or self._session.is_cut(address):
            return
        data = self._session.name_message(message)
        self._network.ask(self._session.address, address, data)
        if isinstance(message, NameVerdict):
            self._reply(address, data)

    def request(self, address: str, request: bytes, answered: Answered) -> None:
        if not self._is_closed and not self._session.is_cut(address):
            data = self._session.request(address, request, answered)
            self._network.ask(self._session.address, address, data)

    def add(self, peer: str) -> None:
        """Exchange messages with an address that is new."""
        if peer not in self._session and peer != self._session.address:
            self._session.add(peer)
            self._peers = (*self._peers, peer)
            self._waiting_count[peer] = 0

    def set_directors(self, names: Sequence[str]) -> None:
        self._session.set_directors(names)

    def cut(self, address: str) -> None:
        self._session.cut(address)
        self._network.later(partial(self._tell_facts, address, [LinkCut(address)]))

    def join(self, address: str) -> None:
        self._session.join(address)

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._network.detach(self._session.address)

    async def closed(self) -> None:
        """Return at once: what was sent is on its way."""

    def _tell(self, data: bytes, *, is_short: bool = False) -> None:
        if not self._is_closed:
            self._network.tell(self._session.address, self._peers, data, is_short=is_short)

    # --- what becomes of the process that holds this end --------------------------------------

    def freeze(self) -> None:
        """Take nothing until `thaw`, as a process that is stopped does; it must use no verb."""
        self._is_frozen = True

    def thaw(self) -> None:
        """Take what waits, in the order in which it came, then what comes."""
        self._network.later(self._thaw)

    def _thaw(self) -> None:
        self._is_frozen = False
        waiting = self._waiting
        self._waiting = []
        self._waiting_count = dict.fromkeys(self._peers, 0)
        for sender, deliver in waiting:
            self.arrive(sender, deliver)

    # --- from the network ------------------------------------------------------------------

    def arrive(self, sender: str, deliver: Callable[[NetworkEnd], None]) -> None:
        """Take a message, or keep it while frozen; nothing after `close`."""
        if self._is_closed:
            return
        if not self._is_frozen:
            deliver(self)
        elif self._waiting_count.get(sender, WAITING_MAX) < WAITING_MAX:
            self._waiting_count[sender] += 1
            self._waiting.append((sender, deliver))

    def heard(self, sender: str, message: Message) -> None:
        """Take a tick or a record."""
        if message.is_short != (self._agent.interest is Interest.MEMBER):
            return
        envelope = self._open(sender, message)
        if envelope is not None:
            local_ms = self._network.wall_ms(self._session.address)
            self._tell_facts(sender, self._session.take_broadcast(sender, envelope, local_ms))

    def asked(self, sender: str, message: Message) -> None:
        """Take a request, and answer it."""
        envelope = self._open(sender, message)
        if isinstance(envelope, Directed):
            self._tell_facts(sender, [self._session.take_directed(sender, envelope)])
            return
        if isinstance(envelope, TablePart):
            local_ms = self._network.wall_ms(self._session.address)
            self._tell_facts(sender, self._session.take_table_part(sender, envelope, local_ms))
            return
        if isinstance(envelope, PastRequest):
            self._agent.recall(
                envelope.wanted, lambda past: self._reply(sender, self._session.past(past))
            )
            return
        if isinstance(request := envelope, RelayRequest):
            self._agent.serve(
                sender,
                bytes(request.data),
                lambda answer: self._reply(sender, self._session.reply(request, answer)),
            )
            return
        answer = None if envelope is None else self._session.take_request(sender, envelope)
        if answer is not None:
            self._reply(sender, answer)

    def _reply(self, receiver: str, data: bytes) -> None:
        if not self._is_closed:
            self._network.answer(self._session.address, receiver, data)

    def answered(self, sender: str, message: Message) -> None:
        """Take an answer."""
        envelope = self._open(sender, message)
        if envelope is not None:
            self._tell_facts(sender, self._session.take_reply(sender, envelope))

    def _open(self, sender: str, message: Message) -> Envelope | None:
        if not self._session.admit(sender):
            return None
        result = message.read(self._session.codec)
        if isinstance(result, PeerMessageError):
            self._session.reject(sender, result)
            return None
        return self._session.screen(sender, result, self._network.wall_ms(self._session.address))

    def _tell_facts(self, sender: str, facts: Sequence[BusFact]) -> None:
        """Tell facts, as long as those told before have not ended the link."""
        for fact in facts:
            gone = self._session.is_cut(fact.address) or self._session.is_cut(sender)
            if self._is_closed or (gone and not isinstance(fact, LinkCut)):
                return
            self._agent.take(fact)
