"""A client of the servers that is no agent: it reads the stream, spoils things, forges an order."""

from __future__ import annotations

import asyncio
import base64
import json
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final, TypeVar

import nats
from nats.aio.client import Client

from supvisors.bus.codec import CallEnvelope, CallResultEnvelope, Codec, HeartbeatEnvelope
from supvisors.bus.nats.subjects import Subjects, api
from supvisors.cli.demo.servers import NatsServers
from supvisors.core.messages import Call, CallResult, PastEvent, Vote
from supvisors.journal.recall import event_of
from supvisors.wire.dialect2_decode import decode_records
from tests.live.harness import TIMEOUT_S

T = TypeVar("T")

SUBJECTS: Final = Subjects("supvisors")
_NO_MESSAGE = 10037
_NO_STREAM = 10059


class HubProbe:
    """Each method makes a connection of its own, to servers that let everybody in."""

    def __init__(self, hub: NatsServers) -> None:
        self._hub = hub

    def events(self, address: str) -> list[PastEvent]:
        """Return the events of a host in the order of the stream."""

        async def read(client: Client) -> list[PastEvent]:
            found: list[PastEvent] = []
            seq = 1
            while True:
                which = {"seq": seq, "next_by_subj": SUBJECTS.event(address, "*")}
                answer = await _ask(client, api("MSG.GET", SUBJECTS.event_stream), which)
                if "message" not in answer:
                    return found
                (record,) = decode_records(base64.b64decode(answer["message"]["data"]))
                event = event_of(record)
                assert event is not None, record
                found.append(event)
                seq = answer["message"]["seq"] + 1

        return self._run(read)

    def delete_bucket(self) -> None:
        self._run(lambda client: _ask(client, api("DELETE", SUBJECTS.lease_stream)))

    def make_full(self, is_full: bool) -> None:
        """Have the stream of events refuse all that is new, or take it again."""

        async def update(client: Client) -> None:
            info = await _ask(client, api("INFO", SUBJECTS.event_stream))
            most = info["state"]["messages"] if is_full else -1
            config = {**info["config"], "discard": "new", "max_msgs": most}
            await _ask(client, api("UPDATE", SUBJECTS.event_stream), config)

        self._run(update)

    def order_start(self, address: str, namespec: str, leader: Vote) -> CallResult:
        """Give a host an order as a master does, in time and for its agent; return the answer."""

        async def order(client: Client) -> CallResult:
            codec = Codec()
            call_id = secrets.token_hex(8)
            answers = await client.subscribe(SUBJECTS.ask(leader.address, address))
            last = await _next_beat(client, address)
            call = Call(call_id, "start", namespec, "", leader, last.boot, last.heartbeat.number, 5)
            data = codec.encode(CallEnvelope(call))
            await client.publish(SUBJECTS.ask(address, leader.address), data)
            while True:
                heard = codec.decode((await answers.next_msg(TIMEOUT_S)).data)
                if isinstance(heard, CallResultEnvelope) and heard.answer.call_id == call_id:
                    return heard.answer

        return self._run(order)

    def vote_of(self, address: str) -> Vote:
        """Return the mastership that the next beat of a host names."""
        vote = self._run(lambda client: _next_beat(client, address)).heartbeat.vote
        assert vote is not None
        return vote

    def _run(self, work: Callable[[Client], Awaitable[T]]) -> T:
        async def run() -> T:
            async with asyncio.timeout(TIMEOUT_S), await nats.connect(self._hub.urls) as client:
                return await work(client)

        return asyncio.run(run())


async def _next_beat(client: Client, address: str) -> HeartbeatEnvelope:
    said = await client.subscribe(SUBJECTS.say(address, "*"))
    while True:
        heard = Codec().decode((await said.next_msg(TIMEOUT_S)).data)
        if isinstance(heard, HeartbeatEnvelope):
            return heard


async def _ask(client: Client, subject: str, body: object = None) -> dict[str, Any]:
    """Ask JetStream until it has a leader that answers."""
    data = json.dumps(body).encode() if body else b""
    while True:
        with suppress(nats.errors.TimeoutError, nats.errors.NoRespondersError):
            answer: dict[str, Any] = json.loads((await client.request(subject, data, 2)).data)
            if "error" not in answer or answer["error"]["err_code"] in (_NO_MESSAGE, _NO_STREAM):
                return answer
        await asyncio.sleep(0.2)
