"""A plain NATS client that reads the event stream, injects faults and forges commands."""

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
from supvisors.core.protocol.messages import Call, CallResult, PublishedEvent, Vote
from supvisors.journal.recall import event_of
from supvisors.wire.dialect2_decode import decode_records
from tests.support.live.harness import TIMEOUT_S

T = TypeVar("T")

SUBJECTS: Final = Subjects("supvisors")
_NO_MESSAGE = 10037
_NO_STREAM = 10059


class NatsProbe:
    """Accesses NATS servers without authentication, on a new connection for each call."""

    def __init__(self, nats_servers: NatsServers) -> None:
        self._nats_servers = nats_servers

    def events(self, address: str) -> list[PublishedEvent]:
        """Return the events of a host in the order of the stream."""

        async def read(client: Client) -> list[PublishedEvent]:
            found: list[PublishedEvent] = []
            seq = 1
            while True:
                which = {"seq": seq, "next_by_subj": SUBJECTS.event(address, "*")}
                answer = await _request_with_retries(
                    client, api("MSG.GET", SUBJECTS.event_stream), which
                )
                if "message" not in answer:
                    return found
                (record,) = decode_records(base64.b64decode(answer["message"]["data"]))
                event = event_of(record)
                assert event is not None, record
                found.append(event)
                seq = answer["message"]["seq"] + 1

        return self._run(read)

    def delete_bucket(self) -> None:
        self._run(
            lambda client: _request_with_retries(client, api("DELETE", SUBJECTS.lease_stream))
        )

    def make_full(self, is_full: bool) -> None:
        """Make the event stream reject new messages, or accept them again."""

        async def update(client: Client) -> None:
            info = await _request_with_retries(client, api("INFO", SUBJECTS.event_stream))
            most = info["state"]["messages"] if is_full else -1
            config = {**info["config"], "discard": "new", "max_msgs": most}
            await _request_with_retries(client, api("UPDATE", SUBJECTS.event_stream), config)

        self._run(update)

    def send_start_command(self, address: str, namespec: str, leader: Vote) -> CallResult:
        """Send a start command as the master `leader` would, and return the result.

        The command refers to the host's latest heartbeat, so that it is not rejected as outdated.
        """

        async def order(client: Client) -> CallResult:
            codec = Codec()
            call_id = secrets.token_hex(8)
            answers = await client.subscribe(SUBJECTS.request(leader.address, address))
            last = await _next_heartbeat(client, address)
            call = Call(call_id, "start", namespec, "", leader, last.boot, last.heartbeat.number, 5)
            data = codec.encode(CallEnvelope(call))
            await client.publish(SUBJECTS.request(address, leader.address), data)
            while True:
                received = codec.decode((await answers.next_msg(TIMEOUT_S)).data)
                if isinstance(received, CallResultEnvelope) and received.answer.call_id == call_id:
                    return received.answer

        return self._run(order)

    def vote_of(self, address: str) -> Vote:
        """Return the master and epoch in the next heartbeat of a host."""
        vote = self._run(lambda client: _next_heartbeat(client, address)).heartbeat.vote
        assert vote is not None
        return vote

    def _run(self, work: Callable[[Client], Awaitable[T]]) -> T:
        async def run() -> T:
            async with (
                asyncio.timeout(TIMEOUT_S),
                await nats.connect(self._nats_servers.urls) as client,
            ):
                return await work(client)

        return asyncio.run(run())


async def _next_heartbeat(client: Client, address: str) -> HeartbeatEnvelope:
    output = await client.subscribe(SUBJECTS.broadcast(address, "*"))
    while True:
        received = Codec().decode((await output.next_msg(TIMEOUT_S)).data)
        if isinstance(received, HeartbeatEnvelope):
            return received


async def _request_with_retries(
    client: Client, subject: str, body: object = None
) -> dict[str, Any]:
    """Send a JetStream request, and retry until a leader responds."""
    data = json.dumps(body).encode() if body else b""
    while True:
        with suppress(nats.errors.TimeoutError, nats.errors.NoRespondersError):
            answer: dict[str, Any] = json.loads((await client.request(subject, data, 2)).data)
            if "error" not in answer or answer["error"]["err_code"] in (_NO_MESSAGE, _NO_STREAM):
                return answer
        await asyncio.sleep(0.2)
