"""Takes the place of one agent and floods its peers at full speed.

Usage: flooder.py ADDRESS OWN_PORT PEER_PORT
"""

from __future__ import annotations

import itertools
import os
import select
import sys
import time
from collections.abc import Iterator

import zmq

from supvisors.bus.codec import Codec, HeartbeatEnvelope, RecordEnvelope
from supvisors.bus.endpoint import REQUEST_PORT_OFFSET
from supvisors.core.protocol.inputs import ProcessChanged
from supvisors.core.protocol.messages import Heartbeat
from supvisors.domain.model import ProcessState, SupvisorsState

HOST = "127.0.0.1"
BATCH = 100


def envelopes(address: str) -> Iterator[bytes]:
    """Yield random bytes, a heartbeat and a record in turn, forever."""
    encode = Codec().encode
    for number in itertools.count(1):
        yield os.urandom(200)
        heartbeat = Heartbeat(
            number, SupvisorsState.OPERATION, ready=True, reachable=("alpha", "beta")
        )
        yield encode(HeartbeatEnvelope("flood", number, time.time_ns() // 1_000_000, heartbeat))
        change = ProcessChanged(
            address, "boot", number, time.time_ns(), "group", f"p{number}", ProcessState.RUNNING
        )
        yield encode(RecordEnvelope("flood", number, change))


def main(address: str, own_port: int, peer_port: int) -> None:
    """Flood until standard input ends."""
    context = zmq.Context()
    publisher, router, caller = (context.socket(kind) for kind in (zmq.PUB, zmq.ROUTER, zmq.DEALER))
    publisher.bind(f"tcp://{HOST}:{own_port}")
    router.bind(f"tcp://{HOST}:{own_port + REQUEST_PORT_OFFSET}")
    caller.setsockopt(zmq.ROUTING_ID, b"stranger")
    caller.setsockopt(zmq.LINGER, 0)
    caller.connect(f"tcp://{HOST}:{peer_port + REQUEST_PORT_OFFSET}")
    reported = envelopes(address)
    while not select.select([sys.stdin], [], [], 0)[0]:
        for data in itertools.islice(reported, BATCH):
            publisher.send(data)
        try:
            caller.send(b"who are you", zmq.NOBLOCK)
        except zmq.Again:
            pass
    context.destroy(linger=0)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
