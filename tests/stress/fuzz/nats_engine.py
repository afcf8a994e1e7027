"""Fuzzes the NATS engine with arbitrary messages and JetStream responses.

There must be no internal error, and the connection must stay up. Values read from the lease and the
stream must be valid, and a member's request must decode or raise `ValueError`. A real server would
reject much of this input, so the target simulates one.
"""

from __future__ import annotations

import asyncio
import base64
import json
import random
from pathlib import Path
from typing import Any, Final, get_args

from supvisors import wire
from supvisors.agent.network.event_outbox import read_history
from supvisors.agent.relay.messages import Batch, FeedItem, RelayCall, RelayedPage, decode
from supvisors.bus import Interest, LocalAgent, NatsFact, ResponseCallback
from supvisors.bus.codec import Envelope
from supvisors.bus.nats.connection import NatsOptions
from supvisors.bus.nats.engine import NatsEngine
from supvisors.bus.nats.subjects import Subjects
from supvisors.core.protocol.inputs import LeaseResult
from supvisors.core.protocol.messages import HistoryQuery, LeaseValue
from supvisors.core.protocol.outputs import ReadLease, WriteLease
from supvisors.domain.model import ProcessEvent, ProcessFacts, ProcessState
from supvisors.domain.runs import BY_NOTHING
from supvisors.wire.dialect2 import encode_record
from tests.stress.fuzz.envelopes import CODEC
from tests.stress.fuzz.target import WORDS, FuzzTarget, mutate
from tests.support.bus.anything import Anything
from tests.support.journal.harness import RecordingLog

SUBJECTS: Final = Subjects("s")
#: The number of steps after which the engine is recreated.
STEPS_PER_RESTART: Final = 5000
TIMEOUT_S: Final = 120.0
TOKENS: Final = (b"beta", b"m", b"alpha", b"a%2Eb", b"%41", b"*", b">", b"\f1", b"\xff", b"%")
HEADERS: Final = [
    *(b"NATS/1.0\r\nSv-Part: %b\r\n\r\n" % place for place in (b"0 9", b"0 99", b"9 99", b"-1")),
    b"NATS/1.0 503\r\n\r\n",
    b"NATS/1.0 100 Idle\r\nA: b\r\n\r\n",
]
CLAIMS: Final = [b'{"boot":"b2","host":"h","age_ms":0}']
LEASES: Final = [b'{"holder":"beta","boot":"b1","token":3}']
RELAYED: Final = [
    b'{"type":"follow","session":"s","number":1,"wants_summary":true}',
    b'{"type":"recall","address":"m","boot":"b1","after":3}',
    b'{"type":"replay","after":["j",4],"since_ms":0}',
    b'{"type":"command","method":"get_status","params":["a",1,true],"by":"ann","heartbeat_ms":5}',
    b'{"items":[{"source":["m","b1",2]}],"incarnations":{"m":[["b1",2]]},"journal":["j",4]}',
    b'{"identity":"j","safe":3,"records":[],"next":4,"gone":1}',
    b'{"source":["m","b1",2],"gone":true}',
]


def _record(number: int) -> bytes:
    _, body = wire.encode(ProcessEvent("shop", "web", ProcessState.RUNNING, True, 1, 7, "m"))
    return encode_record(
        number, 1000, ("m", "b1", number), ProcessFacts.of(None, 0, BY_NOTHING), body
    )


class NatsTarget(FuzzTarget):
    """Acts as a NATS server, and sends one message or serves one operation per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        anything = Anything(rng, ("alpha", "beta", "m", "b1"), range(9), lambda part: part)
        kinds = get_args(Envelope)
        self._envelopes = [CODEC.encode(anything.of(rng.choice(kinds))) for _ in range(300)]
        self._records = [_record(number) for number in range(1, 9)]
        self._runner = asyncio.Runner()
        self._turns = 0
        self._errors: list[dict[str, Any]] = []
        self._runner.get_loop().set_exception_handler(lambda _, error: self._errors.append(error))
        self._server = self._runner.run(asyncio.start_server(self._attend, "127.0.0.1", 0))
        self._engine: NatsEngine | None = None
        #: by subject: the connection that has subscribed, and the number of the subscription
        self._sids: dict[bytes, tuple[asyncio.StreamWriter, bytes]] = {}
        self._answers: list[bytes] = []

    def try_input(self) -> str:
        return self._runner.run(asyncio.wait_for(self._try_input(), TIMEOUT_S))

    def close(self) -> None:
        self._runner.run(self._end())
        self._server.close()
        self._runner.close()

    async def _try_input(self) -> str:
        # An older claim of our name is the one thing that may end the link.
        if self._engine is None or self._turns % STEPS_PER_RESTART == 0 or not self._engine.server:
            await self._end()
            await self._begin()
        assert self._engine is not None
        self._turns += 1
        self.last_input = self._answers = []
        acts = (*[self._message] * 5, self._lease, self._bucket, self._past, self._relayed)
        word = await self.rng.choice(acts)(self._engine)
        assert (self._errors, [x for x in self._log.lines if x.startswith("critical")]) == ([], [])
        assert self._engine.server or self._engine.warnings()[0].code == "nats_name_in_use"
        assert all(
            str(line).isprintable()
            for line in self._engine.shared_warnings() + self._engine.warnings()
        )
        return word

    async def _begin(self) -> None:
        self._facts: asyncio.Queue[NatsFact] = asyncio.Queue()
        self._pongs: asyncio.Queue[None] = asyncio.Queue()
        self._sids = {}
        self._log = RecordingLog()
        interest = Interest.DIRECTOR
        agent = LocalAgent(
            "b1",
            lambda *_: None,
            lambda _: None,
            serve=self._serve,
            handle_nats=self._facts.put_nowait,
            interest=interest,
        )
        url = f"nats://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        options = NatsOptions([url], SUBJECTS.cluster_name, inactivity_s=10 * TIMEOUT_S)
        self._engine = NatsEngine(options, "alpha", ["beta"], ["alpha", "beta"], agent, self._log)
        await self._facts.get()

    async def _end(self) -> None:
        if self._engine is not None:
            self._engine.close()
            await self._engine.bus.closed()

    def _serve(self, _peer: str, request: bytes, answer: ResponseCallback) -> None:
        answer(json.dumps(_read(request, RelayCall)).encode())

    def _mutated(self, seeds: list[bytes], share: float = 0.6) -> bytes:
        data = self.rng.choice(seeds)
        return mutate(data, seeds, self.rng) if self.rng.random() < share else data

    # --- what comes --------------------------------------------------------------------------

    async def _message(self, engine: NatsEngine) -> str:
        rng = self.rng
        pattern = rng.choice([each for each in self._sids if not each.startswith(b"sv.s.inbox")])
        subject = b".".join(self._token() if t == b"*" else t for t in pattern.split(b"."))
        data = self._mutated(CLAIMS if b".name." in pattern else self._envelopes)
        headers = self._mutated(HEADERS) if rng.random() < 0.3 else b""
        reply = b" " + self._token() if rng.random() < 0.2 else b""
        self.last_input = subject, reply, headers, data
        before = dict(engine.bus.counts)
        writer = self._send(subject, pattern, data, headers, reply)
        writer.write(b"PING\r\n")
        await self._pongs.get()
        dropped = (
            why for (peer, why), n in engine.bus.counts.items() if n != before.get((peer, why))
        )
        return next(dropped, "taken")

    def _token(self) -> bytes:
        """Return a token as servers pass them on."""
        token = self.rng.choice(TOKENS[:2] if self.rng.random() < 0.7 else TOKENS)
        if self.rng.random() < 0.1:
            token = mutate(token, TOKENS, self.rng, TOKENS)
        return token.translate(None, b" \t\r\n.") or b"x"

    async def _lease(self, engine: NatsEngine) -> str:
        write = WriteLease(1, 0, LeaseValue("alpha", "b1", 1))
        engine.lease(self.rng.choice((ReadLease(1), write)))
        result = await self._facts.get()
        assert isinstance(result, LeaseResult)
        assert result.value is None or 0 <= result.value.token < 2**53
        return f"lease {result.outcome}{' with a value' * bool(result.value)}"

    async def _bucket(self, engine: NatsEngine) -> str:
        assert engine._store is not None
        return "streams found" if await engine._store._check() else "streams not found"

    async def _past(self, engine: NatsEngine) -> str:
        past = await read_history(engine.events, HistoryQuery(1, "m", "b1", 2))
        numbers = [event.number for event in past.events]
        assert numbers == sorted({number for number in numbers if number > 2})
        return "past with events" if numbers else "past without events"

    async def _relayed(self, _engine: NatsEngine) -> str:
        self.last_input = data = self._mutated(RELAYED, 0.9)
        kinds = RelayCall, Batch, RelayedPage, FeedItem
        return "relayed " + max(_read(data, kind) for kind in kinds)

    # --- the server --------------------------------------------------------------------------

    async def _attend(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b'INFO {"version":"2.11.0","max_payload":1048576,"headers":true}\r\n')
        try:
            while words := (await reader.readline()).split():
                if words[0] in (b"PUB", b"HPUB"):
                    self._published(words, (await reader.readexactly(int(words[-1]) + 2))[:-2])
                elif words[0] == b"SUB":
                    self._sids[words[1]] = writer, words[-1]
                elif words[0] == b"PING":
                    writer.write(b"PONG\r\n")
                elif words[0] == b"PONG":
                    self._pongs.put_nowait(None)
        except (ConnectionError, asyncio.CancelledError):
            pass
        finally:
            writer.close()

    def _published(self, words: list[bytes], data: bytes) -> None:
        if words[1] in self._sids:
            self._send(words[1], words[1], data)
        elif words[2].startswith(b"sv.s.inbox."):
            self._answers.append(answer := self._mutated([self._answer(words[1])], 0.2))
            self._send(words[2], words[2].rpartition(b".")[0] + b".*", answer)

    def _answer(self, subject: bytes) -> bytes:
        """Return about what JetStream would answer."""
        rng = self.rng
        answer: dict[str, object] = {"seq": rng.randrange(9)}
        if rng.random() < 0.1:
            code = rng.choice((10037, 10059, 10071, 1))
            answer["error"] = {
                "err_code": code,
                "description": rng.choice(WORDS).decode("latin-1"),
            }
        if b"MSG.GET" in subject:
            data = self._mutated(LEASES if b"KV_" in subject else self._records, 0.3)
            answer["message"] = {
                "seq": rng.randrange(9),
                "data": base64.b64encode(data).decode(),
            }
        else:
            key = SUBJECTS.key(rng.choice(("master.1f", ">")))
            answer["config"] = {"storage": "file", "num_replicas": 3, "subjects": [key]}
        return json.dumps(answer).encode()

    def _send(
        self, subject: bytes, pattern: bytes, data: bytes, headers: bytes = b"", reply: bytes = b""
    ) -> asyncio.StreamWriter:
        """Send a message to the subscription for `pattern`, and return its connection."""
        writer, sid = self._sids[pattern]
        whole = headers + data
        operation, begin = (b"HMSG", b"%d " % len(headers)) if headers else (b"MSG", b"")
        writer.write(
            b"%b %b %b %b%d\r\n%b\r\n" % (operation, subject, sid + reply, begin, len(whole), whole)
        )
        return writer


def _read(data: bytes, kind: Any) -> str:
    try:
        decode(data, kind)
    except ValueError:
        return "refused"
    return "taken"
