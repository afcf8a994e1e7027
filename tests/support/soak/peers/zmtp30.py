"""A SUB socket of ZMTP 3.0 over plain TCP, which does what libzmq 4.0 and 4.1 do.

It hands each message to its user, commands that it does not know included, and answers none.
When its connection ends it ends.

Usage: zmtp30.py PORT TOPIC...
Prints each message as a line of JSON: the list of its frames.
"""

from __future__ import annotations

import json
import socket
import struct
import sys

Stream = socket.SocketIO

SIGNATURE = b"\xff" + bytes(8) + b"\x7f"
GREETING = SIGNATURE + b"\x03\x00" + b"NULL".ljust(20, b"\0") + bytes(32)
READY = b"\x05READY\x0bSocket-Type\0\0\0\x03SUB\x08Identity\0\0\0\0"
MORE = 1
LONG = 2
COMMAND = 4


def frame(data: bytes, flags: int = 0) -> bytes:
    return bytes([flags, len(data)]) + data


def connected(port: int, *topics: bytes) -> Stream:
    """Return a connection that subscribed; to be closed by the caller."""
    with socket.create_connection(("127.0.0.1", port)) as sock:
        stream = sock.makefile("rwb", buffering=0)
    stream.write(GREETING)
    assert read(stream, len(GREETING)).startswith(b"\xff")
    stream.write(frame(READY, COMMAND))
    assert read_frame(stream)[1].startswith(b"\x05READY")
    for topic in topics:
        stream.write(frame(b"\x01" + topic))
    return stream


def read(stream: Stream, size: int) -> bytes:
    data = b""
    while len(data) < size:
        more = stream.read(size - len(data))
        assert more, "the connection was ended"
        data += more
    return data


def read_frame(stream: Stream) -> tuple[int, bytes]:
    flags, size = read(stream, 2)
    if flags & LONG:
        (size,) = struct.unpack("!Q", bytes([size]) + read(stream, 7))
    return flags, read(stream, size)


def read_message(stream: Stream) -> list[str]:
    """Return the frames of the next message, or of what a user of libzmq 4.1 takes for one."""
    frames = []
    flags = MORE
    while flags & MORE:
        flags, data = read_frame(stream)
        frames.append(data.decode("latin-1"))
    return frames


def main(port: str, *topics: str) -> None:
    with connected(int(port), *map(str.encode, topics)) as stream:
        while True:
            frames = read_message(stream)
            if frames[0].startswith(topics):
                print(json.dumps(frames), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
