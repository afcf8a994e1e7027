"""A member that does what it likes: one host more, with a valid key and no supervisord.

    python -m tests.chaos.hostile STATE_DIR SEED NAME=HOST NAME=HOST …

Holds: `Hostile`; the first NAME is its own.
Must not touch: the other hosts but through the bus, as any agent.

It beats like a good member, so that the others hear it. Meanwhile it says anything: whole valid
envelopes of any value, claims of mastership, orders, what others have said, and lies about them.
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
    ASK_BYTES_MAX,
    CallEnvelope,
    Codec,
    Envelope,
    HeartbeatEnvelope,
    RecordEnvelope,
)
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalEnd
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.core.inputs import (
    BusFact,
    CallReceived,
    HeartbeatReceived,
    PeerSnapshot,
    ProcessChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.messages import Call, Fence, Heartbeat, Intent, Request, Verb, Vote
from supvisors.keys import KeyStore
from supvisors.model import ProcessState, SupvisorsState
from supvisors.system.log import Log
from tests.chaos.hosts import EVERYWHERE, HELD, LOADERS, PROGRAMS
from tests.contract.anything import EXTREMES, Anything
from tests.live.netns import INTERNAL_PORT

BEAT_S: Final = 0.5
#: From envelope to envelope, and from one way to do harm to the next.
PAUSE_S: Final = 0.01
MOOD_S: Final = 3.0
#: What it has others' programs started with: `diary.py` tells of it.
WORDS: Final = "hostile"
#: A cause as long as a record may be.
LONG: Final = "x" * 60_000
_NAMES: Final = (*PROGRAMS, *LOADERS, EVERYWHERE, "shop", "desk", "data", WORDS, "line\nend")


class Liar(Codec):
    """Encodes something else than what it is given.

    Attributes:
        twist: says what.
    """

    def __init__(self) -> None:
        super().__init__()
        self.twist: Callable[[Any], Any] = lambda envelope: envelope

    def encode(self, envelope: Envelope) -> bytes:
        try:
            return super().encode(self.twist(envelope))
        except (msgspec.MsgspecError, ValueError, TypeError, OverflowError):
            return super().encode(envelope)  # what no JSON can hold cannot be said


class Hostile:
    """See the card. Made inside the running loop.

    Args:
        names: of all members, its own first.
    """

    def __init__(self, state_dir: str, seed: int, places: Sequence[Endpoint]) -> None:
        self._chance = random.Random(seed)
        self._own, *peers = places
        self._names = [place.name for place in places]
        self._boot = f"hostile-{time.time_ns()}"
        self._codec = Liar()
        self._words = [*self._names, self._boot, *_NAMES]
        self._any = Anything(self._chance, self._words, EXTREMES, lambda part: part)
        self._heard: deque[BusFact] = deque(maxlen=300)
        self._beats: dict[str, HeartbeatReceived] = {}
        self._number = self._seq = 0
        context, log = zmq.Context[Any](), Log()
        log.set_level("error")
        security = CurveSecurity(context, KeyStore(state_dir).load(), self._own.name, log)
        self._mesh = ZmqTransport(
            LocalEnd(context, self._own, security),
            peers,
            LocalAgent(self._boot, self._list_of, self._take),
            log,
            codec=self._codec,
        )

    async def live(self) -> None:
        """Beat well all the time, and do harm in another way every few seconds."""
        ways = (self._say_anything, self._claim, self._repeat, self._lie, self._flood)
        turn = 0.0
        way = self._repeat
        while True:
            now = time.monotonic()
            if now > turn + MOOD_S:
                turn, way = now, self._chance.choice(ways)
            self._well()
            until = now + BEAT_S
            while time.monotonic() < until:
                way()
                self._codec.twist = lambda envelope: envelope
                await asyncio.sleep(PAUSE_S)

    # --- as a good member ------------------------------------------------------------------

    def _take(self, fact: BusFact) -> None:
        self._heard.append(fact)
        if isinstance(fact, HeartbeatReceived):
            before = self._beats.get(fact.address)
            self._beats[fact.address] = fact
            if before is None or before.incarnation != fact.incarnation:
                self._words.append(fact.incarnation)
                self._mesh.fetch(fact.address, fact.incarnation, whole=False)
        elif isinstance(fact, StreamGap):
            self._mesh.fetch(fact.address, fact.incarnation, whole=False)

    def _list_of(self, address: str, _had: object = None) -> PeerSnapshot | None:
        if address == self._own.name:
            return PeerSnapshot("tap", self._seq, ())
        known = [f for f in self._heard if isinstance(f, SnapshotReceived) and f.address == address]
        return known[-1].peer_list if known else None

    def _beat(self) -> Heartbeat:
        """Return a beat that agrees with the others."""
        self._number += 1
        beats = [ticked.beat for ticked in self._beats.values()]
        model = beats[-1] if beats else Heartbeat(0, SupvisorsState.INITIALIZATION)
        others = tuple(self._names[1:])
        return Heartbeat(
            self._number,
            model.state,
            vote=model.vote,
            ready=True,
            heard=others,
            running=tuple(self._names),
            digests=model.digests,
            follows=model.vote is not None,
        )

    def _well(self) -> None:
        self._mesh.tick(self._beat())

    # --- as a bad one ----------------------------------------------------------------------

    def _say(self, envelope: Any) -> None:
        """Say this to everybody, and ask it of one."""
        self._codec.twist = lambda _: envelope
        self._mesh.tick(Heartbeat(0, SupvisorsState.OPERATION))
        self._ask(envelope)

    def _ask(self, envelope: Any) -> None:
        self._codec.twist = lambda _: envelope
        self._mesh.fetch(self._peer(), "", whole=True)

    def _peer(self) -> str:
        return self._chance.choice(self._names[1:])

    def _say_anything(self) -> None:
        kind = self._chance.choice(get_args(Envelope))
        self._say(self._any.of(kind))

    def _claim(self) -> None:
        """Claim to lead, and order what only a master or an operator may."""
        heard = [ticked.beat.vote for ticked in self._beats.values()]
        epoch = max((vote.epoch for vote in heard if vote is not None), default=0) + 1
        vote = Vote(epoch, self._own.name, self._boot)
        states = (SupvisorsState.SHUTTING_DOWN, SupvisorsState.RESTARTING, SupvisorsState.OPERATION)
        state = self._chance.choice(states)
        fences = (Fence(self._peer(), epoch, fenced=True, by=self._own.name),)
        beat = replace(
            self._beat(), state=state, leads=True, vote=vote, obeyed=epoch, follows=False
        )
        self._mesh.tick(replace(beat, fences=fences if self._chance.random() < 0.5 else ()))
        peer = self._peer()
        ticked = self._beats.get(peer)
        if ticked is None:
            return
        verbs: tuple[Verb, ...] = ("start", "start", "stop", "restart", "shutdown", "request")
        verb = self._chance.choice(verbs)
        name = self._chance.choice((HELD, *PROGRAMS))
        request = Request("shutdown") if verb == "request" else None
        argument = WORDS if verb == "start" else ""
        identity = f"{self._own.name}-{self._number}"
        leader = self._chance.choice((vote, ticked.beat.vote, None))
        call = Call(
            identity, verb, name, argument, leader, ticked.incarnation, ticked.beat.number, 9
        )
        self._mesh.call(peer, replace(call, request=request, cause="an operator"))

    def _repeat(self) -> None:
        """Say again what another one said, as its own word or as that one's."""
        if not self._heard:
            return
        match self._chance.choice(self._heard):
            case HeartbeatReceived(incarnation=boot, beat=Heartbeat() as beat, remote_ms=sent_ms):
                boots = (boot, self._boot)
                self._say(HeartbeatEnvelope(self._chance.choice(boots), self._seq, sent_ms, beat))
            case StreamRecordReceived(incarnation=boot, record=record):
                self._say(RecordEnvelope(boot, self._seq + 1, record))
            case CallReceived(call=call):
                self._ask(CallEnvelope(call))

    def _lie(self) -> None:
        """Tell of processes and wishes, its own and those of others.

        It does not say that a program of the site runs on its own host: that would be believed,
        since only an agent can know what runs there.
        """
        group, _, name = self._chance.choice((HELD, *PROGRAMS)).partition(":")
        address = self._chance.choice((self._own.name, self._peer()))
        state = self._chance.choice((ProcessState.RUNNING, ProcessState.STOPPED))
        self._seq += 1
        now_ns = time.time_ns()
        told = ProcessChanged(
            *(self._own.name, "tap", self._seq, now_ns, WORDS, name, state),
            pid=7,
            cause="an operator",
            number=self._seq,
        )
        wish = Intent("process", f"{group}:{name}", "disabled", now_ns, address, "an operator")
        lies = (told, replace(told, address=self._peer(), group=group), wish)
        lie = self._chance.choice(lies)
        self._codec.twist = lambda envelope: (
            replace(envelope, record=lie) if isinstance(envelope, RecordEnvelope) else envelope
        )
        self._mesh.record(told)

    def _flood(self) -> None:
        """Say as much as fits, and ask for every list."""
        self._lie()
        for _ in range(3):
            self._mesh.fetch(self._peer(), "", whole=True)
        if self._chance.random() < 0.3:
            self._seq += 1
            told = ProcessChanged(
                *(self._own.name, "tap", self._seq, time.time_ns(), "g", "n", ProcessState.EXITED),
                cause=LONG[: ASK_BYTES_MAX - 2000],
                number=self._seq,
            )
            self._mesh.record(told)


async def main(state_dir: str, seed: str, *words: str) -> None:
    """Do harm until somebody ends the process."""
    pairs = [word.partition("=") for word in words]
    places = [Endpoint(name, host, INTERNAL_PORT) for name, _, host in pairs]
    await Hostile(state_dir, int(seed), places).live()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
