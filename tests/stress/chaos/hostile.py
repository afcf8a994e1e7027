"""A hostile member: an additional host with a valid key and no supervisord.

    python -m tests.stress.chaos.hostile STATE_DIR SEED NAME=HOST NAME=HOST ...

The first NAME is its own. It sends valid heartbeats, so that the other hosts accept it. In between
it sends well-formed envelopes with arbitrary values, claims to be the master, issues commands,
writes to the assignment table, replays the messages of other hosts, and forges reports about them.
It uses only the bus.
"""

from __future__ import annotations

import asyncio
import random
import sys
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, Final, get_args

import msgspec
import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.codec import (
    REQUEST_BYTES_MAX,
    CallEnvelope,
    Codec,
    Envelope,
    HeartbeatEnvelope,
    RecordEnvelope,
)
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.core.protocol.inputs import (
    BusInput,
    CallReceived,
    HeartbeatReceived,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import (
    Batch,
    Call,
    Fence,
    Heartbeat,
    RpcAction,
    TableProbe,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessState, SupvisorsState
from supvisors.domain.runs import (
    Origin,
    Phase,
    ProcessCause,
    ProgramReport,
    Run,
    RunCommand,
)
from supvisors.keys import KeyStore
from tests.stress.chaos.workload import APPLICATIONS, PROGRAMS, STOPPED_PROGRAM
from tests.support.bus.anything import EXTREMES, Anything
from tests.support.core.commands import command_for
from tests.support.live.netns import INTERNAL_PORT

HEARTBEAT_S: Final = 0.5
#: The time between two attacks, and between two changes of the kind of attack.
PAUSE_S: Final = 0.01
ATTACK_S: Final = 3.0
#: The extra argument of its start requests. `program.py` logs it if one is accepted.
ARGUMENT: Final = "hostile"
#: Long enough to fill a record.
LONG: Final = "x" * 60_000
_NAMES: Final = (*PROGRAMS, *APPLICATIONS, ARGUMENT, "line\nend")


class ForgingCodec(Codec):
    """A codec that replaces the envelopes that it encodes.

    Attributes:
        forge: returns the replacement.
    """

    def __init__(self) -> None:
        super().__init__()
        self.forge: Callable[[Any], Any] = lambda envelope: envelope

    def encode(self, envelope: Envelope) -> bytes:
        try:
            return super().encode(self.forge(envelope))
        except (msgspec.MsgspecError, ValueError, TypeError, OverflowError):
            return super().encode(envelope)  # the forgery cannot be encoded as JSON


class Hostile:
    """The hostile member. Requires a running event loop.

    Args:
        places: the endpoints of all members, its own first.
    """

    def __init__(self, state_dir: str, seed: int, places: Sequence[Endpoint]) -> None:
        self._random = random.Random(seed)
        self._own, *peers = places
        self._names = [place.name for place in places]
        self._boot = f"hostile-{time.time_ns()}"
        self._codec = ForgingCodec()
        self._strings = [*self._names, self._boot, *_NAMES]
        self._any = Anything(self._random, self._strings, EXTREMES, lambda part: part)
        self._received: deque[BusInput] = deque(maxlen=300)
        self._heartbeats: dict[str, HeartbeatReceived] = {}
        #: The incarnation of each host's supervisord, which a command for a run must name.
        self._supervisords: dict[str, str] = {}
        self._number = 0
        self._seq = 0
        context = zmq.Context[Any]()
        log = Log()
        log.set_level("error")
        security = CurveSecurity(context, KeyStore(state_dir).load(), self._own.name, log)
        self._mesh = ZmqTransport(
            LocalLinkConfig(context, self._own, security),
            peers,
            LocalAgent(self._boot, self._snapshot_of, self._receive),
            log,
            codec=self._codec,
        )

    async def run(self) -> None:
        """Send valid heartbeats, and choose another attack every few seconds."""
        attacks = (self._send_anything, self._claim, self._replay, self._forge_reports, self._flood)
        turn = 0.0
        attack = self._replay
        while True:
            now = time.monotonic()
            if now > turn + ATTACK_S:
                turn = now
                attack = self._random.choice(attacks)
            self._send_heartbeat()
            until = now + HEARTBEAT_S
            while time.monotonic() < until:
                attack()
                self._codec.forge = lambda envelope: envelope
                await asyncio.sleep(PAUSE_S)

    # --- valid behaviour -------------------------------------------------------------------

    def _receive(self, fact: BusInput) -> None:
        self._received.append(fact)
        if isinstance(fact, HeartbeatReceived):
            before = self._heartbeats.get(fact.address)
            self._heartbeats[fact.address] = fact
            if before is None or before.incarnation != fact.incarnation:
                self._strings.append(fact.incarnation)
                self._mesh.fetch(fact.address, fact.incarnation, whole=False)
        elif isinstance(fact, SnapshotReceived):
            self._supervisords[fact.address] = fact.peer_list.tap_boot
        elif isinstance(fact, StreamGap):
            self._mesh.fetch(fact.address, fact.incarnation, whole=False)

    def _snapshot_of(self, address: str, _had: object = None) -> PeerSnapshot | None:
        if address == self._own.name:
            return PeerSnapshot("tap", self._seq, ())
        known = [
            f for f in self._received if isinstance(f, SnapshotReceived) and f.address == address
        ]
        return known[-1].peer_list if known else None

    def _heartbeat(self) -> Heartbeat:
        """Return a heartbeat that agrees with those of the other hosts."""
        self._number += 1
        heartbeats = [ticked.heartbeat for ticked in self._heartbeats.values()]
        model = heartbeats[-1] if heartbeats else Heartbeat(0, SupvisorsState.INITIALIZATION)
        others = tuple(self._names[1:])
        return Heartbeat(
            self._number,
            model.state,
            vote=model.vote,
            ready=True,
            reachable=others,
            running=tuple(self._names),
            digests=model.digests,
            follows=model.vote is not None,
        )

    def _send_heartbeat(self) -> None:
        self._mesh.send_heartbeat(self._heartbeat())

    # --- attacks ---------------------------------------------------------------------------

    def _send(self, envelope: Any) -> None:
        """Broadcast an envelope, and send it to one host as a request."""
        self._codec.forge = lambda _: envelope
        self._mesh.send_heartbeat(Heartbeat(0, SupvisorsState.OPERATION))
        self._request(envelope)

    def _request(self, envelope: Any) -> None:
        self._codec.forge = lambda _: envelope
        self._mesh.fetch(self._peer(), "", whole=True)

    def _peer(self) -> str:
        return self._random.choice(self._names[1:])

    def _send_anything(self) -> None:
        kind = self._random.choice(get_args(Envelope))
        self._send(self._any.of(kind))

    def _claim(self) -> None:
        """Claim to be the master, and send commands that only a master or an operator may."""
        votes = [ticked.heartbeat.vote for ticked in self._heartbeats.values()]
        epoch = max((vote.epoch for vote in votes if vote is not None), default=0) + 1
        vote = Vote(epoch, self._own.name, self._boot)
        states = (SupvisorsState.SHUTTING_DOWN, SupvisorsState.RESTARTING, SupvisorsState.OPERATION)
        state = self._random.choice(states)
        fences = (Fence(self._peer(), epoch, fenced=True, by=self._own.name),)
        heartbeat = replace(
            self._heartbeat(),
            state=state,
            leads=True,
            vote=vote,
            followed_epoch=epoch,
            follows=False,
        )
        self._mesh.send_heartbeat(
            replace(heartbeat, fences=fences if self._random.random() < 0.5 else ())
        )
        self._write_table(vote)
        peer = self._peer()
        ticked = self._heartbeats.get(peer)
        if ticked is None:
            return
        actions: tuple[RpcAction, ...] = (
            "start",
            "stop",
            "cancel",
            "restart",
            "shutdown",
            "request",
            "desired",
        )
        action = self._random.choice(actions)
        name = self._random.choice((STOPPED_PROGRAM, *PROGRAMS))
        request = command_for("shutdown") if action == "request" else None
        argument = ARGUMENT if action == "start" else ""
        identity = f"{self._own.name}-{self._number}"
        leader = self._random.choice((vote, ticked.heartbeat.vote, None))
        call = Call(
            identity, action, name, argument, leader, ticked.incarnation, ticked.heartbeat.number, 9
        )
        desired = (self._desired_state(),) if action == "desired" else ()
        call = replace(
            call, request=request, desired=desired, cause=ProcessCause(text="an operator")
        )
        if action in ("start", "stop", "cancel") and peer in self._supervisords:
            run = RunCommand(self._supervisords[peer], self._random.randint(1, 9), time.time_ns())
            call = replace(call, run=self._random.choice((run, None)))
        self._mesh.call(peer, call)

    def _write_table(self, vote: Vote) -> None:
        """Ask for a promise, replace the whole table, or claim to have a newer one."""
        version = Version(vote.epoch, 1, vote.address, vote.boot)
        messages = (
            TableProbe(vote),
            TableUpdate(vote, Batch(None, version, (self._desired_state(),))),
            TableState(vote, version, self._boot),
        )
        self._mesh.send_table(self._peer(), self._random.choice(messages))

    def _desired_state(self) -> DesiredState:
        """Return a record that would start the stopped program, or stop or disable another."""
        cause = Cause(time.time_ns(), CauseKind.START, f"{self._random.choice(self._names)}#1")
        name = self._random.choice(tuple(PROGRAMS))
        records = (
            DesiredState(STOPPED_PROGRAM, start=cause),
            DesiredState(name, stop=replace(cause, kind=CauseKind.STOP)),
            DesiredState(name, disable=replace(cause, kind=CauseKind.DISABLE)),
        )
        return self._random.choice(records)

    def _replay(self) -> None:
        """Replay a message of another host, under that host's incarnation or its own."""
        if not self._received:
            return
        match self._random.choice(self._received):
            case HeartbeatReceived(
                incarnation=boot, heartbeat=Heartbeat() as heartbeat, remote_ms=sent_ms
            ):
                boots = (boot, self._boot)
                self._send(
                    HeartbeatEnvelope(self._random.choice(boots), self._seq, sent_ms, heartbeat)
                )
            case StreamRecordReceived(incarnation=boot, record=record):
                self._send(RecordEnvelope(boot, self._seq + 1, record))
            case CallReceived(call=call):
                self._request(CallEnvelope(call))

    def _forge_reports(self) -> None:
        """Send forged process events, runs and desired state, about itself and about other hosts.

        It reports no run of a managed program on its own host. The other hosts would have to
        accept that, because only an agent can know what runs on its host.
        """
        group, _, name = self._random.choice((STOPPED_PROGRAM, *PROGRAMS)).partition(":")
        state = self._random.choice((ProcessState.RUNNING, ProcessState.STOPPED))
        self._seq += 1
        now_ns = time.time_ns()
        change = ProcessChanged(
            *(self._own.name, "tap", self._seq, now_ns, ARGUMENT, name, state),
            pid=7,
            cause=ProcessCause(text="an operator"),
            number=self._seq,
        )
        peer = self._peer()
        boot = self._supervisords.get(peer, "tap")
        run = Run(boot, self._seq, Origin.MANUAL, now_ns, 0, Phase.STOPPED_LOCALLY, False)
        run = self._random.choice(
            (replace(run, stopped_at=now_ns), replace(run, phase=Phase.CRASHED))
        )
        forgeries = (
            change,
            replace(change, address=peer, group=group),
            ReportsChanged(
                peer, boot, self._seq, (ProgramReport(f"{group}:{name}", self._seq, run),)
            ),
            self._desired_state(),
        )
        forgery = self._random.choice(forgeries)
        self._codec.forge = lambda envelope: (
            replace(envelope, record=forgery) if isinstance(envelope, RecordEnvelope) else envelope
        )
        self._mesh.record(change)

    def _flood(self) -> None:
        """Send the largest possible records, and request full process snapshots."""
        self._forge_reports()
        for _ in range(3):
            self._mesh.fetch(self._peer(), "", whole=True)
        if self._random.random() < 0.3:
            self._seq += 1
            change = ProcessChanged(
                *(self._own.name, "tap", self._seq, time.time_ns(), "g", "n", ProcessState.EXITED),
                cause=ProcessCause(text=LONG[: REQUEST_BYTES_MAX - 2000]),
                number=self._seq,
            )
            self._mesh.record(change)


async def main(state_dir: str, seed: str, *words: str) -> None:
    """Attack the cluster until the process is killed."""
    pairs = [word.partition("=") for word in words]
    places = [Endpoint(name, host, INTERNAL_PORT) for name, _, host in pairs]
    await Hostile(state_dir, int(seed), places).run()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
