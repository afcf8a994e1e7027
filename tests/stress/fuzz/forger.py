"""A member with a real core and a real connection, whose messages get arbitrary field values.

Most changes are chosen so that the message still passes validation, because a rejected message
reaches nothing but the decoder. The fields are found by their type annotations, so a new field
needs no code here.
"""

from __future__ import annotations

import random
import time
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final, get_args, get_origin

import msgspec
import zmq

from supvisors.agent.network.engines import make_engine
from supvisors.agent.network.event_outbox import EventOutbox
from supvisors.agent.relay.messages import Follow, RecallEvents, ReplayPage, RunCommand
from supvisors.api.table import ROUTED
from supvisors.bus import Bus, LocalAgent
from supvisors.bus.codec import Codec, Envelope, HeartbeatEnvelope, PeerMessageError, SnapshotReply
from supvisors.bus.network_transport import NetworkTransport
from supvisors.bus.session import BusSession
from supvisors.config import Settings
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    LocalTick,
    ReportsChanged,
)
from supvisors.core.protocol.messages import Call, CallResult, HistoryQuery, HostSets, NameClaim
from supvisors.core.protocol.records import Machine
from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import Origin, Phase, ProgramReport, Run
from tests.support.bus.anything import Anything, fields_of
from tests.support.live.members import Member

#: Names that pass validation, and that mean something to a terminal, a format or a command.
NAMES: Final = (
    *("*", "/shop/", "a/b", "..", "-x", "a b", " ", "%s{0}", "a,b", "a#1", "(", "'\"\\", "[/b]"),
    *("<&]]>", "\0", "\x01", "\x1b[31m", "a\nb", "\r", "\x7f\x85", "\u2028", "\uffff", "é😀"),
    "x" * 1000,
)
#: Texts that resemble an address or a number.
ADDRESSES: Final = (
    *("..", ".", "a..b", ":", ":::", "::", "::1", "0.0.0.0", "255.255.255.255", "1.2.3", "f" * 64),
    *("127.0.0.9", "::ffff:127.0.0.1", "fe80::1%lo", "0", "0,1,2", "99999", "x7", "x" + "f" * 99),
)
NUMBERS: Final = (-1, 0, 1, 2, 3, 100, 600, 3600, 65_531, 2**31 - 1, 10**12, 10**15)
#: Changes to these fields mostly make a director ignore the later messages, so they are rare.
_POSITIONS: Final = frozenset(
    {"boot", "tap_boot", "seq", "tap_seq", "reports_seq", "after", "number", "address", "sent_ms"}
    | {"leaving", "ready", "orphaned", "run"}
)
#: The path from a message to one of its fields, and the type or the new value of that field.
_Field = tuple[tuple[str | int, ...], Any]


def all_fields(value: Any, kind: Any, path: tuple[str | int, ...] = ()) -> Iterator[_Field]:
    """Yield all fields of a message at any depth. Of a sequence, only the first items count."""
    value_type: Any = type(value)
    for name, hint in fields_of(value_type).items():
        if hint not in (bytes, msgspec.Raw) and not name.startswith("_"):
            yield (*path, name), hint
            yield from all_fields(getattr(value, name), hint, (*path, name))
    if get_origin(kind) is tuple and get_args(kind)[-1] is Ellipsis:
        for index, item in enumerate(value[:2]):
            yield from all_fields(item, get_args(kind)[0], (*path, index))


def with_field(value: Any, path: tuple[str | int, ...], new: Any) -> Any:
    """Return a copy of a message in which the field at `path` has a new value."""
    if not path:
        return new
    step = path[0]
    if isinstance(step, int):
        return (*value[:step], with_field(value[step], path[1:], new), *value[step + 1 :])
    inner = with_field(getattr(value, step), path[1:], new)
    return value.__replace__(**{step: inner})


class ForgingCodec(Codec):
    """Changes fields of the envelopes that it encodes.

    Attributes:
        words: the strings to choose from.
        snapshot_count: how many snapshots it has encoded.
        sent: the latest changes, for the report of a failure.
    """

    def __init__(self, rng: random.Random, words: list[str]) -> None:
        super().__init__()
        self._receiver = BusSession("receiver", "boot", ["sender"], lambda *_: None)
        self._rng = rng
        self.words = words
        self._heartbeat: HeartbeatEnvelope | None = None
        self._heartbeat_changes: list[_Field] = []
        self.snapshot_count = 0
        self.sent: deque[str] = deque(maxlen=40)

    def anything(self) -> Anything:
        """Return a generator of values, with one randomly chosen set of strings."""
        rng = self._rng
        now_ns = time.time_ns()
        numbers = (*NUMBERS, now_ns // 10**9, now_ns // 10**6, now_ns, 2 * now_ns)
        words = rng.choice((self.words, self.words, NAMES, ADDRESSES))
        return Anything(rng, words, numbers, lambda part: part)

    def change_heartbeats(self, count: int) -> None:
        """Change up to `count` fields of each heartbeat, in the same way until the next call.

        The changes must last for a while, because a director uses only the latest values.
        """
        self._heartbeat_changes = []
        if self._heartbeat is not None:
            self._heartbeat_changes = list(self._choose(self._heartbeat, count))

    def encode(self, envelope: Envelope) -> bytes:
        self.snapshot_count += isinstance(envelope, SnapshotReply)
        if isinstance(envelope, HeartbeatEnvelope):
            self._heartbeat = envelope
            changes = self._heartbeat_changes
        else:
            changes = list(self._choose(envelope, self._rng.choice((0, 0, 1, 2, 5, 10))))
        for path, new in changes:
            with suppress(AttributeError, IndexError):  # this heartbeat lacks the part
                envelope = with_field(envelope, path, new)
        return super().encode(envelope)

    def _choose(self, envelope: Envelope, count: int) -> Iterator[_Field]:
        """Yield up to `count` fields with new values."""
        rng = self._rng
        for _ in range(count):
            path, kind = rng.choice(list(all_fields(envelope, None)))
            if path[-1] in _POSITIONS and rng.random() < 0.9:
                continue
            new = self.anything().of(kind)
            changed = with_field(envelope, path, new)
            if self._is_valid(changed) or rng.random() < 0.01:
                self.sent.append(f"{type(envelope).__name__} {path} = {new!r:.300}")
                envelope = changed
                yield path, new

    def _is_valid(self, envelope: Envelope) -> bool:
        try:
            self.decode(super().encode(envelope))
        except PeerMessageError:
            return False
        return self._receiver.screen("sender", envelope, time.time_ns() // 1_000_000) is not None


class Forger(Member):
    """One run of the member's agent and supervisord. It requires a running event loop.

    Args:
        namespecs: the programs that the rules manage. It claims to have them, among others.
    """

    def __init__(
        self,
        settings: Settings,
        codec: ForgingCodec,
        rng: random.Random,
        namespecs: tuple[str, ...],
        log: Log,
    ) -> None:
        self._codec = codec
        self._rng = rng
        self._namespecs = namespecs
        self._machine = Machine("run", "127.0.0.1", settings.internal_port)
        self._context: zmq.Context[Any] = zmq.Context()
        super().__init__(settings, None, log, True, ProcessState.STOPPED)
        self._reset()
        self.send_heartbeat()

    def _join_nats(self, agent: LocalAgent, log: Log) -> Bus:
        """Connect without keys, in either topology."""
        self._engine, store = make_engine(self._settings, self._context, None, agent, log)
        if store is not None:
            self._outbox = EventOutbox(self.name, store, dict, self._recall, None, log)
        assert isinstance(self._engine.bus, NetworkTransport)
        self._engine.bus._session.codec = self._codec
        return self._engine.bus

    def _tick(self) -> None:
        if not self.is_dead:
            self.send_heartbeat()
            self._loop.call_later(0.2, self._tick)

    def send_heartbeat(self) -> None:
        now_ms = time.time_ns() // 1_000_000
        self._step(LocalTick(self.name, now_ms, now_ms, (), self._machine))

    async def power_off(self) -> None:
        """Disconnect without a leave notice, and release the ports."""
        self.is_dead = True
        if self._outbox is not None:
            self._outbox.close()
        self._engine.close()
        await self._bus.closed()
        self._context.destroy(linger=0)

    def act(self) -> str:
        """Send something, and return what it was."""
        actions = (self._event, self._report, self._group, self._reset, self._request, self._relay)
        (action,) = self._rng.choices(actions, (8, 8, 2, 1, 3, 3))
        action()
        return action.__name__.lstrip("_")

    def _name(self) -> tuple[str, str]:
        group, _, name = self._rng.choice(self._namespecs).partition(":")
        odd = self._rng.choice(NAMES)
        return self._rng.choice(((group, name), (group, name), (group, odd), (odd, odd)))

    def _source(self) -> tuple[str, str, int]:
        self._seq += 1
        return self.name, self._boot, self._seq

    def _event(self) -> None:
        self._publish(*self._name(), self._rng.choice(list(ProcessState)))

    def _report(self) -> None:
        rng = self._rng
        phase = rng.choice(
            [p for p in Phase if p not in (Phase.PENDING, Phase.CANCELLED, Phase.LOST)]
        )
        is_alive = phase in (Phase.STARTING, Phase.RUNNING) or rng.random() < 0.2
        run = Run(self._boot, self._seq, rng.choice(list(Origin)), phase=phase, is_alive=is_alive)
        report = ProgramReport(":".join(self._name()), self._seq, run)
        self._step(ReportsChanged(*self._source(), (report,)))

    def _group(self) -> None:
        group, name = self._name()
        if self._rng.random() < 0.5:
            self._step(GroupRemoved(*self._source(), group))
        else:
            info = ProcessInfo(group, name, self._rng.choice(list(ProcessState)))
            self._step(GroupAdded(*self._source(), group, (info,)))

    def _reset(self) -> None:
        names = dict.fromkeys(self._name() for _ in range(8))
        infos = tuple(ProcessInfo(*name, ProcessState.STOPPED) for name in names)
        self._step(GroupsReset(*self._source(), infos))

    def _request(self) -> None:
        director = self._rng.choice(self._settings.directors)
        of = self._codec.anything().of
        match self._rng.randrange(5):
            case 0:
                self._bus.call(director, of(Call))
            case 1:
                self._bus.send_call_result(director, of(CallResult))
            case 2:
                self._bus.request_history(director, of(HistoryQuery))
            case 3:
                self._bus.fetch(director, "", True, None, of(HostSets))
            case 4:
                self._bus.send_name_message(director, NameClaim(self._machine))

    def _relay(self) -> None:
        rng = self._rng
        of = self._codec.anything().of
        spec = rng.choice(list(ROUTED.values()))
        params = [of(parameter.kind) for parameter in spec.parameters]
        command = RunCommand(spec.name, params, of(str), of(int), of(str))
        requests = (
            Follow(of(str), of(int), of(bool)),
            RecallEvents(of(str), of(str), of(int)),
            ReplayPage(of(tuple[str, int] | None), of(int)),
        )
        data = msgspec.json.encode(rng.choice((command, command, command, *requests)))
        self._codec.sent.append(f"{data!r:.300}")
        self._bus.request(rng.choice(self._settings.directors), data, lambda _: None)
