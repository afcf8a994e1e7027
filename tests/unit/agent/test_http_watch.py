"""The agent's warning about an HTTP server that does not answer."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Sequence

import pytest

from supvisors.agent.serving.command_runner import Reply
from supvisors.agent.serving.http_watch import FAILURES_MAX, HttpWatch
from supvisors.web.http.probe import probe


class Server:
    """The agent's view of an HTTP server. The test sends its replies."""

    def __init__(self) -> None:
        self.replies: list[Reply] = []
        self.is_connected = True
        self.is_running = True
        self.watch = HttpWatch(self._call, lambda: self.is_connected, lambda: self.is_running)

    def _call(self, _method: str, _params: Sequence[str], reply: Reply) -> None:
        self.replies.append(reply)


def test_warns_about_failing_requests_until_one_succeeds() -> None:
    server = Server()
    for _ in range(FAILURES_MAX + 1):
        assert not server.watch.warnings()
        server.watch.probe()
        server.replies.pop()(result="it responded with 500")
    (warning,) = server.watch.warnings()
    assert "it responded with 500" in warning.title

    server.watch.probe()
    server.replies.pop()(result="")
    assert not server.watch.warnings()


def test_warns_about_a_server_that_never_connects_until_it_is_stopped() -> None:
    server = Server()
    server.is_connected = False
    for _ in range(FAILURES_MAX + 1):
        server.watch.probe()
    assert server.watch.warnings()
    server.is_running = False
    assert not server.watch.warnings()


def test_does_not_warn_about_a_server_that_exits_during_each_probe() -> None:
    server = Server()
    for _ in range(2 * FAILURES_MAX):
        server.watch.probe()
        server.replies.pop()(fault="FAILED", text="the HTTP server has exited")
    assert not server.watch.warnings()


@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (b"HTTP/1.1 200 OK\r\n\r\nok", ""),
        (b"HTTP/1.1 500 Error\r\n\r\n", "it responded with HTTP/1.1 500 Error"),
        (b"", "it closed the connection without a response"),
    ],
)
def test_probe_returns_why_a_request_has_failed(response: bytes, reason: str) -> None:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(response)
        writer.close()

    async def run() -> str:
        port = socket.create_server(("127.0.0.1", 0))
        async with await asyncio.start_server(respond, sock=port):
            return await probe(port, has_tls=False)

    assert asyncio.run(run()) == reason
