"""The WebSocket API, tested with a third-party client."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from websockets import ConnectionClosed, InvalidStatus
from websockets.sync.client import ClientConnection

from supvisors.api.roles import Role
from tests.support.live.harness import TIMEOUT_S
from tests.support.web.connections import opened
from tests.support.web.harness import Caller, Host, until


def received(socket: ClientConnection) -> Iterator[Any]:
    while True:
        yield from json.loads(socket.recv(TIMEOUT_S))


@contextmanager
def signed_in(caller: Caller) -> Iterator[tuple[ClientConnection, Iterator[Any]]]:
    with opened(caller) as socket:
        socket.send(json.dumps({"auth": caller.token} if caller.token else {"anonymous": True}))
        messages = received(socket)
        assert next(messages)["event"] == "hello"
        yield socket, messages


def close_code(socket: ClientConnection) -> int:
    with pytest.raises(ConnectionClosed) as closed:
        list(received(socket))
    assert closed.value.rcvd is not None
    return closed.value.rcvd.code


def test_watch_tail_and_commands_share_a_connection(host: Host) -> None:
    with signed_in(host.alice) as (socket, messages):
        socket.send('{"id":1,"watch":{"application":["radio"],"conflate":true}}')
        assert until(messages, "snapshot")[-1]["id"] == 1
        socket.send('{"id":2,"tail":{"namespec":"camera"}}')
        assert until(messages, "output", text="hello\n")[-1]["id"] == 2
        socket.send('{"id":3,"do":"start_process","params":{"namespec":"radio"},"by":"mallory"}')
        for_event, for_result = itertools.tee(messages)
        event = until(for_event, "event", state=20)[-1]
        assert "(alice by http)" in event["data"]["facts"]["reason"]
        assert until(for_result, "result", done=True)[-1]["id"] == 3
        socket.send('{"id":1,"end":true}')
        until(messages, "end", why="asked")
        host.alice.post("processes/radio/stop")
        socket.send(json.dumps({"id": 4, "watch": {"after": event["after"]}}))
        assert 1 not in [each["id"] for each in until(messages, "event", name="radio", state=0)]


@pytest.mark.parametrize(
    ("text", "number", "word"),
    [
        ('{"id":7,"dance":{}}', 7, "watch, tail, do, end"),
        ('{"id":7,"do":"open_session"}', 7, "unknown command 'open_session'"),
        ('{"id":7,"do":"stop_process","params":{"namespec":"camera"}}', 7, "role operate"),
        ('{"id":7,"tail":{"namespec":"camera"}}', 7, "role view"),
        ('{"id":7,"watch":{"colour":1}}', 7, "'colour'"),
        ('{"id":7,"watch":[]}', 7, "'watch'"),
        ('{"id":[],"end":true}', None, "'id'"),
        ("{", None, "not valid JSON"),
    ],
)
def test_a_bad_request_gets_an_error_with_its_id(
    host: Host, text: str, number: int, word: str
) -> None:
    with signed_in(host.anonymous) as (socket, messages):
        socket.send(text)
        error = next(messages)
        assert (error["id"], error["event"]) == (number, "error")
        assert word in error["data"]["detail"]
        socket.send('{"id":8,"do":"get_master_address"}')
        assert next(messages) == {"id": 8, "event": "result", "data": "alpha"}


def test_the_number_of_open_requests_per_socket_is_limited(host: Host) -> None:
    with signed_in(host.alice) as (socket, messages):
        for number in range(41):
            socket.send(json.dumps({"id": number, "watch": {}}))
        assert until(messages, "error", status=429)[-1]["id"] == 40


@pytest.mark.parametrize("first", [None, '{"auth":"wrong"}', '{"id":1,"watch":{}}'])
def test_an_unauthenticated_socket_is_closed(host: Host, first: str | None) -> None:
    with opened(host.anonymous) as socket:
        if first is not None:
            socket.send(first)
        assert close_code(socket) == (4408 if first is None else 4401)


@pytest.mark.parametrize("code", [1003, 1007, 1009])
def test_an_invalid_frame_closes_the_socket(host: Host, code: int) -> None:
    with signed_in(host.alice) as (socket, _):
        socket.send({1003: b"{}", 1007: b"\xff", 1009: b" " * 65_537}[code], text=code != 1003)
        assert close_code(socket) == code


def test_removing_the_token_closes_the_socket(host: Host) -> None:
    with signed_in(host.caller("bot", Role.WATCH)) as (socket, _):
        host.tokens.remove("bot")
        assert close_code(socket) == 4401


def test_a_socket_from_a_foreign_origin_is_rejected(host: Host) -> None:
    with pytest.raises(InvalidStatus) as refused, opened(host.alice, origin="https://evil.example"):
        pass
    assert refused.value.response.status_code == 403
    assert b"evil.example" in refused.value.response.body


def test_a_flood_of_frames_closes_the_socket(host: Host) -> None:
    with opened(host.anonymous) as socket:
        socket.socket.sendall(b"\x8a\x80\0\0\0\0" * 1000)
        assert close_code(socket) == 1008


def test_websocket_end_request_does_not_cancel_a_command_that_awaits_its_response(
    host: Host,
) -> None:
    with signed_in(host.anonymous) as (socket, messages):
        socket.send('{"id":1,"do":"get_process_statistics","params":{"name":"alpha"}}')
        socket.send('{"id":1,"end":true}')
        assert next(messages)["event"] != "end"
