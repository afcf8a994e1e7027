"""A counting SUB client: `sink.py PORT MESSAGES` prints when the first and last arrived."""

from __future__ import annotations

import sys
import time

import zmq


def main() -> None:
    """Subscribe to all headers, and count two-frame `event` messages up to the given number."""
    port = int(sys.argv[1])
    wanted = int(sys.argv[2])
    context = zmq.Context()
    sock = context.socket(zmq.SUB)
    sock.setsockopt(zmq.RCVHWM, 0)
    sock.setsockopt(zmq.RECONNECT_IVL, 10)
    sock.subscribe(b"")
    sock.connect(f"tcp://127.0.0.1:{port}")
    events = 0
    messages = 0
    first_ns = 0
    print("connected", flush=True)
    while events < wanted:
        header = sock.recv()
        _body = sock.recv()
        messages += 1
        if header == b"event":
            events += 1
            first_ns = first_ns or time.monotonic_ns()
    print(events, messages, (time.monotonic_ns() - first_ns) / 1e9, flush=True)


if __name__ == "__main__":
    main()
