"""A subscriber that reads nothing until signalled: `slow_program.py client|bus PORT`."""

from __future__ import annotations

import sys

import zmq

from supvisors.bus.zmq.sockets import create_socket
from supvisors.client.eventsocket import connected


def main(kind: str, port: str) -> None:
    context = zmq.Context()
    endpoint = f"tcp://127.0.0.1:{port}"
    if kind == "client":
        socket = connected(context, endpoint)
    else:
        socket = create_socket(context, zmq.SUB, 100, 1_000)
        socket.connect(endpoint)
    socket.setsockopt(zmq.SUBSCRIBE, b"")
    print("asleep", flush=True)
    sys.stdin.readline()
    count = 0
    while socket.poll(500):
        socket.recv()
        count += 1
    print(count, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
