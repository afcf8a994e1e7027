"""Polls a supervisord continuously over several connections, from a separate process."""

from __future__ import annotations

import selectors
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final
from xmlrpc.client import dumps

from tests.support.live.harness import LiveHost
from tests.support.tree import ROOT

METHOD: Final = "supvisors.get_all_process_info"
_BLOCK: Final = 1 << 16
_END_OF_HEAD: Final = b"\r\n\r\n"
_LENGTH: Final = b"content-length:"


def request(method: str) -> bytes:
    """Return the HTTP keep-alive request for an XML-RPC call without parameters."""
    body = dumps((), method).encode()
    head = (
        "POST /RPC2 HTTP/1.1\r\nHost: localhost\r\nContent-Type: text/xml\r\n"
        f"Content-Length: {len(body)}\r\n\r\n"
    )
    return head.encode() + body


class Connection:
    """One connection, which always has one request pending.

    Attributes:
        responses: the number of complete responses.
    """

    def __init__(self, path: str, encoded_request: bytes) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(path)
        self.responses = 0
        self._request = encoded_request
        self._read = b""
        self.sock.sendall(encoded_request)

    def receive(self) -> None:
        """Read the available data, and send the next request if the response is complete."""
        block = self.sock.recv(_BLOCK)
        assert block, f"supervisord closed the connection: {self._read!r}"
        self._read += block
        head, end, body = self._read.partition(_END_OF_HEAD)
        if not end:
            return
        assert b" 200 " in head, head
        assert b"<fault>" not in body, body
        (length,) = (
            int(line.partition(b":")[2])
            for line in head.split(b"\r\n")
            if line.lower().startswith(_LENGTH)
        )
        if len(body) == length:
            self.responses += 1
            self._read = b""
            self.sock.sendall(self._request)


def poll_until_stopped(path: str, method: str, count: int) -> None:
    """Poll until SIGTERM, then print the number of responses."""
    encoded_request = request(method)
    connections = [Connection(path, encoded_request) for _ in range(count)]
    selector = selectors.DefaultSelector()
    for connection in connections:
        selector.register(connection.sock, selectors.EVENT_READ, connection)
    ended: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _frame: ended.append(number))
    print("asking", flush=True)
    while not ended:
        for key, _ in selector.select(0.1):
            key.data.receive()
    print(sum(connection.responses for connection in connections), flush=True)


@dataclass
class ResponseCount:
    """The number of responses, available once polling has stopped."""

    count: int = 0


@contextmanager
def polling(host: LiveHost, count: int) -> Iterator[ResponseCount]:
    """Poll a host continuously over `count` connections."""
    path = f"{host.directory}/supervisor.sock"
    caller = subprocess.Popen(
        [sys.executable, "-m", "tests.support.live.pollers", path, METHOD, str(count)],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert caller.stdout is not None
    responses = ResponseCount()
    try:
        assert caller.stdout.readline() == "asking\n"
        yield responses
        assert caller.poll() is None, "the connections were closed"
        caller.terminate()
        responses.count = int(caller.stdout.readline())
    finally:
        caller.kill()
        caller.wait()
        caller.stdout.close()


if __name__ == "__main__":
    poll_until_stopped(sys.argv[1], sys.argv[2], int(sys.argv[3]))
