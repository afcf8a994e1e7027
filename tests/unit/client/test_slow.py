"""A slow reader survives the publisher's exit and still receives the buffered messages.

With ZMTP heartbeats enabled, libzmq 4.3 aborts such a reader at the second heartbeat after the exit
("Assertion failed: !_io_error"). Heartbeats were sent every 5 s by clients and every 2 s between
agents, so the test must wait that long.
"""

from __future__ import annotations

import subprocess
import sys
import time

import pytest
import zmq

from tests.support.client.harness import TIMEOUT_S
from tests.support.tree import ROOT

pytestmark = pytest.mark.slow

#: More than any queue on the way takes, so that the reader's ZeroMQ stops reading.
MESSAGES = 400_000
HEARTBEATS_S = 12.0


def test_slow_clients_do_not_crash_when_the_publisher_closes() -> None:
    context = zmq.Context()
    publisher = context.socket(zmq.XPUB)
    publisher.setsockopt(zmq.XPUB_VERBOSE, 1)
    publisher.setsockopt(zmq.SNDHWM, 0)
    publisher.setsockopt(zmq.LINGER, 0)
    port = publisher.bind_to_random_port("tcp://127.0.0.1")
    readers = [
        subprocess.Popen(
            [sys.executable, "-m", "tests.unit.client.slow_program", kind, str(port)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=ROOT,
            text=True,
        )
        for kind in ("client", "bus")
    ]
    try:
        for _ in readers:
            assert publisher.poll(round(TIMEOUT_S * 1000)), "a reader did not subscribe"
            publisher.recv()
        for _ in range(MESSAGES):
            publisher.send(b"event" * 20)
        publisher.close()
        context.term()
        until_s = time.monotonic() + HEARTBEATS_S
        while time.monotonic() < until_s and all(r.poll() is None for r in readers):
            time.sleep(0.1)
        received = [reader.communicate("\n", timeout=TIMEOUT_S)[0].split() for reader in readers]
        assert [reader.returncode for reader in readers] == [0, 0]
        assert all(0 < int(words[-1]) < MESSAGES for words in received), "nothing was held up"
    finally:
        for reader in readers:
            reader.kill()
            reader.wait()
            for stream in (reader.stdin, reader.stdout):
                if stream is not None:
                    stream.close()
