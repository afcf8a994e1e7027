"""A minimal NATS client that can send arbitrary bytes."""

from __future__ import annotations

import base64
import json
import select
import socket
import ssl
import time
from importlib import import_module
from pathlib import Path
from typing import NamedTuple

from supvisors.bus.nats.nkey import public_nkey

TIMEOUT_S = 120.0


class ReceivedMessage(NamedTuple):
    """A message that the NATS server delivered."""

    subject: str
    data: bytes


class RawUser:
    """A connection to a NATS server. The constructor waits until the server listens.

    Attributes:
        received: the messages received so far.
        errors: the `-ERR` lines received so far.
    """

    def __init__(self, url: str, seed: Path | None = None) -> None:
        self.received: list[ReceivedMessage] = []
        self.errors: list[str] = []
        self.is_open = True
        self._pongs = 0
        self._held = b""
        self._socket = _connected(url)
        while not self._held.endswith(b"\r\n"):
            self._held += self._socket.recv(1)
        info = json.loads(self._held[len("INFO") :])
        self._held = b""
        if url.startswith("tls:"):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            self._socket = context.wrap_socket(self._socket)
        hello: dict[str, object] = {"verbose": False, "headers": True}
        if seed is not None:
            pair = import_module("nkeys").from_seed(seed.read_bytes())
            signature = base64.b64encode(pair.sign(info["nonce"].encode())).decode()
            hello |= {"nkey": public_nkey(seed.read_bytes()), "sig": signature}
        self.send(b"CONNECT %b\r\n" % json.dumps(hello).encode())
        self.settle()

    def send(self, data: bytes) -> None:
        try:
            self._socket.sendall(data)
        except (ConnectionError, ssl.SSLError):
            self.pump()

    def publish(
        self, subject: str, data: bytes, reply: str = "", headers: bytes | None = None
    ) -> None:
        """Send a message; the characters of its subjects are taken as bytes."""
        names = f"{subject} {reply}".strip(" ").encode("latin-1")
        if headers is None:
            self.send(b"PUB %b %d\r\n%b\r\n" % (names, len(data), data))
        else:
            lengths = b"%d %d" % (len(headers), len(headers + data))
            self.send(b"HPUB %b %b\r\n%b\r\n" % (names, lengths, headers + data))

    def subscribe(self, *subjects: str) -> None:
        for subject in subjects:
            self.send(f"SUB {subject} {subject}\r\n".encode())
        self.settle()

    def request(self, subject: str, body: object, inbox: str = "answers") -> bytes:
        """Send a request and return the response, which is empty after a timeout of one second."""
        self.subscribe(inbox)
        self.received.clear()
        self.publish(subject, b"" if body is None else json.dumps(body).encode(), inbox)
        end_s = time.monotonic() + 1
        while not self.received and time.monotonic() < end_s:
            self.pump(0.1)
        return self.received.pop().data if self.received else b""

    def settle(self) -> None:
        """Wait until the server has processed all sent data, or has closed the connection."""
        pongs = self._pongs
        end_s = time.monotonic() + TIMEOUT_S
        self.send(b"PING\r\n")
        while self.is_open and self._pongs == pongs:
            assert time.monotonic() < end_s, "the server does not answer"
            self.pump(1)

    def pump(self, wait_s: float = 0) -> None:
        """Read and parse all pending data."""
        while self.is_open and select.select([self._socket], [], [], wait_s)[0]:
            try:
                data = self._socket.recv(1 << 20)
            except (ConnectionError, ssl.SSLError):
                data = b""
            self.is_open = bool(data)
            self._held = self._held + data
            wait_s = 0
        while b"\r\n" in self._held and self._take():
            pass

    def close(self) -> None:
        self._socket.close()

    def _take(self) -> bool:
        line, _, rest = self._held.partition(b"\r\n")
        words = line.decode("latin-1").split(" ")
        if words[0] in ("MSG", "HMSG"):
            begin = int(words[-2]) if words[0] == "HMSG" else 0
            end = int(words[-1])
            if len(rest) < end + 2:
                return False
            self.received.append(ReceivedMessage(words[1], rest[begin:end]))
            rest = rest[end + 2 :]
        elif line == b"PING":
            self._socket.sendall(b"PONG\r\n")
        self.errors += [line.decode("latin-1")] * (words[0] == "-ERR")
        self._pongs += line == b"PONG"
        self._held = rest
        return True


def _connected(url: str) -> socket.socket:
    host, _, port = url.partition("://")[2].rpartition(":")
    end_s = time.monotonic() + TIMEOUT_S
    while True:
        try:
            made = socket.create_connection((host, int(port)), TIMEOUT_S)
        except ConnectionRefusedError:
            assert time.monotonic() < end_s, "the server does not listen"
            time.sleep(0.01)
        else:
            made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return made
