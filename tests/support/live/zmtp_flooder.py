"""Floods one ZeroMQ port until its standard input closes, and reconnects when it is disconnected.

It implements ZMTP and CURVE (RFC 23 and 26) itself, because libzmq never sends an unfinished
multi-part message.

Usage: zmtp_flooder.py KIND SOCKET_TYPE HOST PORT [SERVER_KEY SECRET_KEY]
With the socket type PUB it listens, like a peer. KIND is a key of `FRAMES`, or "connections".
"""

from __future__ import annotations

import itertools
import os
import resource
import socket
import struct
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from nacl.public import Box, PrivateKey, PublicKey
from zmq.utils import z85

MORE = 1
LONG = 2
COMMAND = 4
SENDERS = 8
CONNECTIONS = 5000

#: By kind of flood: the flags and the body of each frame, from its number.
FRAMES: dict[str, Callable[[int], tuple[int, bytes]]] = {
    "empty-parts": lambda _: (MORE, b""),
    "parts": lambda _: (MORE, b"\x01" * 250),
    "large-parts": lambda _: (MORE, b"\x01" * 60_000),
    "large-messages": lambda _: (0, b"\x01" * 60_000),
    "subscriptions": lambda number: (0, b"\x01" + b"%d" % number + b"x" * 400),
    "snapshots": lambda number: (0, b"%c\x01snap|c%d|0|process" % (1 - number % 2, number // 2)),
}


def frame(flags: int, body: bytes) -> bytes:
    if len(body) < 256:
        return bytes([flags, len(body)]) + body
    return struct.pack("!BQ", flags | LONG, len(body)) + body


def receive(sock: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (more := sock.recv(size - len(data))):
            raise ConnectionError
        data += more
    return data


def receive_frame(sock: socket.socket) -> bytes:
    flags = receive(sock, 1)[0]
    return receive(sock, int.from_bytes(receive(sock, 8 if flags & LONG else 1)))


def handshake(sock: socket.socket, kind: str, keys: list[str]) -> Callable[[int, bytes], bytes]:
    """Complete the handshake, and return the function that encodes a frame."""
    mechanism = b"CURVE" if keys else b"NULL"
    sock.sendall(b"\xff" + bytes(8) + b"\x7f\x03\x00" + mechanism.ljust(52, b"\0"))
    receive(sock, 64)
    metadata = b"\x0bSocket-Type" + struct.pack("!I", len(kind)) + kind.encode()
    if not keys:
        sock.sendall(frame(COMMAND, b"\x05READY" + metadata))
        receive_frame(sock)
        return frame
    server = PublicKey(z85.decode(keys[0]))
    own = PrivateKey(z85.decode(keys[1]))
    transient = PrivateKey.generate()
    nonces = itertools.count(1)

    def sealed(box: Box, prefix: bytes, data: bytes) -> bytes:
        nonce = next(nonces).to_bytes(8)
        return nonce + box.encrypt(data, prefix + nonce).ciphertext

    first = Box(transient, server)
    hello = bytes(transient.public_key) + sealed(first, b"CurveZMQHELLO---", bytes(64))
    sock.sendall(frame(COMMAND, b"\x05HELLO\x01\x00" + bytes(72) + hello))
    welcome = receive_frame(sock)
    opened = first.decrypt(welcome[24:], b"WELCOME-" + welcome[8:24])
    theirs = PublicKey(opened[:32])
    cookie = opened[32:]
    box = Box(transient, theirs)
    nonce = os.urandom(16)
    vouch = Box(own, theirs).encrypt(
        bytes(transient.public_key) + bytes(server), b"VOUCH---" + nonce
    )
    initiate = bytes(own.public_key) + nonce + vouch.ciphertext + metadata
    sock.sendall(
        frame(COMMAND, b"\x08INITIATE" + cookie + sealed(box, b"CurveZMQINITIATE", initiate))
    )
    receive_frame(sock)
    return lambda flags, body: frame(
        0, b"\x07MESSAGE" + sealed(box, b"CurveZMQMESSAGEC", bytes([flags]) + body)
    )


def send_frames(
    connect: Callable[[], socket.socket], flood: str, kind: str, keys: list[str]
) -> None:
    numbers = itertools.count()
    while True:
        with suppress(OSError), connect() as sock:
            sock.settimeout(10)
            encode = handshake(sock, kind, keys)
            count = 1 if flood.startswith("large") else 100
            # Unencrypted parts can be repeated, which reaches the full speed of the receiver.
            repeat = 100 if not keys and flood.endswith("parts") else 1
            while True:
                frames = (encode(*FRAMES[flood](next(numbers))) for _ in range(count))
                sock.sendall(b"".join(frames) * repeat)
        time.sleep(0.01)


def hold_connections(place: tuple[str, int]) -> None:
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    held: deque[socket.socket] = deque()
    while True:
        with suppress(OSError):
            held.append(socket.create_connection(place, 0.05))
            held[-1].sendall(b"\xff" + bytes(8) + b"\x7f\x03")
        if len(held) > min(CONNECTIONS, hard // 2):
            held.popleft().close()


def main(flood: str, kind: str, host: str, port: str, *keys: str) -> None:
    place = host, int(port)
    server = socket.create_server(place) if kind == "PUB" else None

    def connect() -> socket.socket:
        return server.accept()[0] if server else socket.create_connection(place, 10)

    def run() -> None:
        if flood == "connections":
            hold_connections(place)
        send_frames(connect, flood, kind, list(keys))

    for _ in range(SENDERS):
        threading.Thread(target=run, daemon=True).start()
    sys.stdin.read()
    os._exit(0)


if __name__ == "__main__":
    main(*sys.argv[1:])
