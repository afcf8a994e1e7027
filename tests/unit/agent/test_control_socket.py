"""Tests the control socket against a misbehaving client, over a real socket."""

from __future__ import annotations

import asyncio
import json
import os
import socket
import time
from contextlib import suppress
from typing import Any

import pytest

from supvisors.agent.serving.command_runner import Invocation
from supvisors.agent.serving.control_socket import ControlSocket
from supvisors.agent.serving.throttle import BURST_S, TIME_SHARE
from supvisors.api.control_socket import (
    AgentMetrics,
    ClusterSummary,
    ControlRequest,
    SummaryUpdate,
    encode_line,
)
from tests.support.intruder import NOBODY, common_directory


def answers(data: bytes, count: int, cost_s: float = 0.0, uid: int | None = None) -> list[Any]:
    """Send `data` and return `count` responses, or fewer if the server disconnects."""

    def run(call: Invocation) -> None:
        end_s = time.thread_time() + cost_s
        while time.thread_time() < end_s:
            pass
        call.reply(result=call.method)

    async def talk(path: str) -> list[Any]:
        errors: list[object] = []
        asyncio.get_running_loop().set_exception_handler(lambda _, error: errors.append(error))
        update = SummaryUpdate(ClusterSummary(), 1)
        metrics = AgentMetrics([], None)
        server = ControlSocket(
            address="alpha",
            run=run,
            summary=lambda: update,
            metrics=lambda: metrics,
            write_log=print,
        )
        await server.open(path)
        assert os.stat(path).st_mode & 0o777 == 0o600
        reader, writer = await asyncio.open_unix_connection(sock=connected(path, uid))
        writer.write(data)
        found: list[Any] = []
        with suppress(ConnectionError):
            while len(found) < count and (line := await reader.readline()):
                found += [json.loads(line)] if b'"answer"' in line else []
        writer.transport.abort()
        server.close()
        await asyncio.sleep(0)
        assert errors == [], "each would end an agent"
        return found

    with common_directory() as directory:
        return asyncio.run(talk(str(directory / "desk")))


def connected(path: str, uid: int | None) -> socket.socket:
    sock = socket.socket(socket.AF_UNIX)
    own = os.geteuid()
    os.chmod(path, 0o666)
    os.seteuid(own if uid is None else uid)
    try:
        sock.connect(path)
    finally:
        os.seteuid(own)
    return sock


def call(method: str, until_s: float | None = None) -> bytes:
    return encode_line(ControlRequest(1, method, [], until_s=until_s))


def test_queries_are_throttled_and_do_not_delay_control_commands() -> None:
    began_s = time.monotonic()
    found = answers(call("get_status") * 9 + call("shutdown"), 10, cost_s=0.01)
    assert time.monotonic() - began_s >= (0.08 - BURST_S) / TIME_SHARE
    assert "shutdown" in [each["result"] for each in found[:2]]


def test_excess_expired_and_unknown_calls_are_rejected() -> None:
    assert answers(call("get_status") * 600, 1)[0]["fault"] == "UNAVAILABLE"
    assert answers(call("shutdown", until_s=0.0), 1)[0]["fault"] == "UNAVAILABLE"
    assert answers(call("open_session"), 1)[0]["fault"] == "UNKNOWN_METHOD"


@pytest.mark.parametrize(
    "line", [b"\xff", b"{}", b'{"x":' + b"[" * 99_999, b"x" * 5_000_000], ids=len
)
def test_malformed_line_closes_only_its_connection(line: bytes) -> None:
    assert answers(line + b"\n" + call("get_status"), 1) == []


@pytest.mark.needs("root")
def test_another_user_is_disconnected_even_if_the_socket_is_world_writable() -> None:
    assert answers(call("shutdown"), 1, uid=NOBODY.pw_uid) == []


def test_flush_sends_a_summary_that_waits_for_the_end_of_its_pause() -> None:
    sent: list[SummaryUpdate] = []

    def summary() -> SummaryUpdate:
        sent.append(SummaryUpdate(ClusterSummary(), len(sent)))
        return sent[-1]

    async def talk(path: str) -> None:
        server = ControlSocket(
            address="alpha",
            run=print,
            summary=summary,
            metrics=lambda: AgentMetrics([], None),
            write_log=print,
        )
        await server.open(path)
        reader, writer = await asyncio.open_unix_connection(path)
        await reader.readline()

        server.changed()
        server.flush_summary()
        assert len(sent) == 2
        assert await reader.readline() == encode_line(sent[1])
        writer.transport.abort()
        server.close()
        await asyncio.sleep(0)

    with common_directory() as directory:
        asyncio.run(talk(str(directory / "control")))
