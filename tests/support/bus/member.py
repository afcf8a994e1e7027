"""A simulated member that sends random, well-typed envelopes with realistic names and numbers.

The messages pass through the codec and alpha's bus session, as if they came from the network.
Everything that alpha then publishes or sends must be valid for its clients and peers.
"""

from __future__ import annotations

import random
from dataclasses import fields, replace
from typing import Any, Final

import msgspec

from supvisors.bus.codec import (
    CallEnvelope,
    CallResultEnvelope,
    Codec,
    Directed,
    HeartbeatEnvelope,
    HistoryReply,
    NothingYet,
    PeerMessageError,
    RecordEnvelope,
    RecordsReply,
    SnapshotReply,
    StreamRequest,
    TablePart,
)
from supvisors.bus.session import BusSession
from supvisors.core.operators.command import Command
from supvisors.core.protocol.inputs import (
    BusInput,
    GroupAdded,
    GroupRemoved,
    Input,
    ProcessChanged,
    TapRecord,
)
from supvisors.core.protocol.messages import Call, Heartbeat, Request
from supvisors.core.protocol.outputs import (
    AppendRecord,
    EventGap,
    EventOutput,
    FetchHistory,
    FetchStream,
    Publish,
    PublishRemoval,
    SendCallResult,
    SendHeartbeat,
)
from supvisors.core.protocol.outputs import SendCall as Ask_
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.domain.model import ProcessEvent, ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ConciliationStrategy, ProcessRule
from supvisors.wire.dialect1 import decode, encode
from supvisors.wire.dialect2 import VERSION, Meta, Number
from tests.support.bus.anything import Anything
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL

NAME: Final = "gamma"
BOOT: Final = "1"
RULES: Final = {
    "shop:load": ProcessRule(required=True, start_sequence=1, wait_exit=True),
    "shop:web": ProcessRule(required=True, start_sequence=2),
    "shop:each": ProcessRule(start_sequence=2, single=False),
}
WORDS: Final = (
    *(LOCAL, "beta", NAME, NAME, NAME, "delta"),
    *("shop", "load", "web", "each", "plain", *RULES, "shop:each at gamma", "tool:plain"),
    *(BOOT, BOOT, BOOT, "2", "tap-1"),
    *("CONFIG", "SENICIDE", "stdout 100", "line\nend", "\x1b[31m", "x" * 300),
)
_HEARD: Final[tuple[type, ...]] = (
    HeartbeatEnvelope,
    HeartbeatEnvelope,
    RecordEnvelope,
    RecordEnvelope,
    RecordEnvelope,
    RecordEnvelope,
)
_ASKED: Final[tuple[type, ...]] = (CallEnvelope, CallEnvelope, CallResultEnvelope, StreamRequest)
_ANSWERS: Final[tuple[type, ...]] = (SnapshotReply, RecordsReply, NothingYet, HistoryReply)


def _read_as_a_client(output: EventOutput) -> None:
    """Raise if a client would reject the output; one invalid status breaks every snapshot."""
    if isinstance(output, Publish):
        decode(encode(output.body))
        meta = Meta(VERSION, "stream", 1, 0, output.source, output.facts)
        msgspec.json.decode(msgspec.json.encode(meta), type=Meta)
    elif not isinstance(output, PublishRemoval):
        msgspec.convert(output.last if isinstance(output, EventGap) else output.number, Number)


class Member:
    """Sends envelopes to the core of alpha and checks the core's outputs.

    Attributes:
        dropped: the number of rejected messages, by reason.
        sent: the most recent envelopes.
    """

    def __init__(self, seed: int) -> None:
        self._chance = random.Random(seed)
        self.cluster = ManagedCluster(RULES, plain=("tool:plain",))
        self.cluster.execute_all()
        self.cluster.peers[NAME].heartbeats = False
        self._codec = Codec()
        noticed = self._notice
        self._session = BusSession(
            LOCAL, BOOT, ["beta", NAME], self.cluster.core.peer_list, noticed=noticed
        )
        self._why_not = ""
        numbers = [0, 1, 1, 2, 3, 5, 10, 10**9, 10**12]
        self._any = Anything(self._chance, WORDS, numbers, self._fix_up)
        self._heartbeat_number = self.cluster.peers[NAME].number
        self._seq = 0
        self._alpha_heartbeat_number = 0
        self._asked: list[int] = []
        self.dropped: dict[str, int] = {}
        self.sent: list[Any] = []
        self._facts(HeartbeatEnvelope(BOOT, 0, self._now_ms, self.cluster.peers[NAME].heartbeat))
        self._perform([FetchStream(NAME, BOOT, whole=True)])

    def send(self) -> None:
        """Send one random envelope to alpha."""
        kind = self._chance.choice(self._chance.choice((_HEARD, _HEARD, _HEARD, _ASKED, _ANSWERS)))
        if self._asked and self._chance.random() < 0.8:
            kind = SnapshotReply  # alpha ignores the stream until it has a snapshot
        self.send_envelope(self._plausible(self._any.of(kind)))

    def send_envelope(self, envelope: Any) -> None:
        """Send the given envelope to alpha and process the outputs."""
        self.sent = [*self.sent[-50:], envelope]
        for fact in self._facts(envelope):
            self.handle_input(fact)

    def handle_input(self, input_: Input) -> None:
        """Give the core of alpha an input, and perform its outputs."""
        self._perform(self.cluster.handle_input(input_))

    def rest(self, seconds: int) -> None:
        """Advance the time while the member sends nothing."""
        for _ in range(seconds):
            self._perform(self.cluster.seconds(1))
            self.cluster.execute_all()

    def _fix_up(self, part: Any) -> Any:
        """Usually replace random process names and strategies with ones that exist."""
        if self._chance.random() < 0.1:
            return part
        group, _, name = self._chance.choice((*RULES, "tool:plain")).partition(":")
        if isinstance(part, ProcessInfo | ProcessChanged | ProcessEvent):
            is_exit = part.state is ProcessState.EXITED
            return replace(part, group=group, name=name, expected=part.expected or not is_exit)
        if isinstance(part, GroupAdded | GroupRemoved):
            return replace(part, group=group)
        if isinstance(part, Call) and part.action == "request":
            return replace(part, request=part.request or self._any.of(Request))
        if isinstance(part, Call):
            cause = Cause(0, CauseKind.START, f"{NAME}#1")
            return replace(part, request=None, namespec=f"{group}:{name}", command=cause)
        if isinstance(part, DesiredState):
            return replace(part, name=self._chance.choice((group, f"{group}:{name}", part.name)))
        if isinstance(part, Command):
            return _with_known_names(part, group, name)
        return part

    def _plausible(self, envelope: Any) -> Any:
        """Usually renumber the envelope so that it is the one that alpha expects next."""
        if self._chance.random() < 0.05 and not isinstance(envelope, HeartbeatEnvelope):
            return envelope
        match envelope:
            case HeartbeatEnvelope():
                self._heartbeat_number += 1
                return HeartbeatEnvelope(
                    BOOT, self._seq, self._now_ms, self._nearly_sane(envelope.heartbeat)
                )
            case RecordEnvelope():
                self._seq += 1
                record = envelope.record
                if isinstance(record, TapRecord):
                    tap = self.cluster.taps[NAME]
                    record = replace(record, address=NAME, boot=tap.boot, seq=tap.next())
                return RecordEnvelope(BOOT, self._seq, record)
            case SnapshotReply() | RecordsReply():
                return self._answer(envelope)
            case CallEnvelope():
                return CallEnvelope(
                    replace(envelope.call, agent_boot=BOOT, heartbeat=self._alpha_heartbeat_number)
                )
        return envelope

    def heartbeat(self, **fields: Any) -> None:
        """Send a valid heartbeat in which the given fields are replaced."""
        self._heartbeat_number += 1
        heartbeat = replace(
            self.cluster.peers[NAME].heartbeat, number=self._heartbeat_number, **fields
        )
        self.send_envelope(HeartbeatEnvelope(BOOT, self._seq, self._now_ms, heartbeat))

    def _nearly_sane(self, heartbeat: Heartbeat) -> Heartbeat:
        sane = replace(self.cluster.peers[NAME].heartbeat, number=self._heartbeat_number)
        names = [field.name for field in fields(Heartbeat) if field.name != "number"]
        odd = self._chance.sample(names, self._chance.choice((0, 1, 1, 2, 4)))
        return replace(sane, **{name: getattr(heartbeat, name) for name in odd})

    def _answer(self, envelope: SnapshotReply | RecordsReply) -> SnapshotReply | RecordsReply:
        number = self._asked.pop() if self._asked else envelope.number
        if isinstance(envelope, RecordsReply):
            return RecordsReply(number, NAME, BOOT, self._seq, envelope.records)
        tap = self.cluster.taps[NAME]
        peer_list = replace(envelope.peer_list, tap_boot=tap.boot, tap_seq=tap.seq)
        return SnapshotReply(number, NAME, BOOT, self._seq, peer_list)

    def _notice(self, _peer: str, reason: str, _total: int) -> None:
        self._why_not = reason

    @property
    def _now_ms(self) -> int:
        return round(self.cluster.now * 1000)

    def _facts(self, envelope: Any) -> list[BusInput]:
        try:
            decoded = self._codec.decode(self._codec.encode(envelope))
            if self._session.screen(NAME, decoded, self._now_ms) is None:
                raise PeerMessageError("invalid value", self._why_not)
        except PeerMessageError as error:
            self.dropped[str(error)] = self.dropped.get(str(error), 0) + 1
            self._seq -= isinstance(envelope, RecordEnvelope)
            return []
        if isinstance(decoded, TablePart):
            self._why_not = ""
            facts = self._session.handle_table_part(NAME, decoded, self._now_ms)
            if self._why_not:
                self.dropped[self._why_not] = self.dropped.get(self._why_not, 0) + 1
            return facts
        if isinstance(decoded, Directed):
            return [self._session.handle_directed(NAME, decoded)]
        if isinstance(decoded, HeartbeatEnvelope | RecordEnvelope):
            return self._session.handle_broadcast(NAME, decoded, self._now_ms)
        if isinstance(decoded, StreamRequest):
            self._session.handle_request(NAME, decoded)
            return []
        return self._session.handle_reply(NAME, decoded)

    def _perform(self, outputs: list[Any]) -> None:
        for output in outputs:
            if isinstance(output, EventOutput):
                _read_as_a_client(output)
            elif isinstance(output, FetchStream) and NAME in (output.address, output.via):
                asked = self._session.encode_fetch(
                    output.address, output.incarnation, output.whole, NAME
                )
                decoded = self._codec.decode(asked)
                assert isinstance(decoded, StreamRequest)
                self._asked.append(decoded.number)
            elif isinstance(output, FetchHistory):
                self._any.numbers.append(output.wanted.number)
            elif isinstance(output, SendHeartbeat):
                self._alpha_heartbeat_number = output.heartbeat.number
                self._codec.decode(self._session.encode_heartbeat(output.heartbeat, self._now_ms))
            elif isinstance(output, Ask_):
                self._codec.decode(self._codec.encode(CallEnvelope(output.call)))
            elif isinstance(output, SendCallResult):
                self._codec.decode(self._codec.encode(CallResultEnvelope(output.answer)))
            elif isinstance(output, AppendRecord):
                self._codec.decode(self._session.record(output.record) or b"")


def _with_known_names(command: Command, group: str, name: str) -> Command:
    action = str(command.__struct_config__.tag)
    names = (NAME,) if action == "drain" else (f"{group}:{name}",)
    known: dict[str, Any] = {
        "names": (group,) if action.endswith("application") else names,
        "strategy": ConciliationStrategy.SENICIDE if action == "conciliate" else "",
        "by": f"{NAME}#1",
    }
    fields = {key: value for key, value in known.items() if key in command.__struct_fields__}
    return msgspec.structs.replace(command, **fields)
