"""Clients on a host that becomes unreachable are disconnected, whether they are busy or idle."""

from __future__ import annotations

from typing import Any

import pytest
import zmq

from supvisors.publisher import Port, port
from supvisors.wire import encode
from tests.support.live.harness import wait_for
from tests.support.live.netns import EVENT_PORT, Net
from tests.support.publisher.harness import event

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns")]


def test_clients_on_an_unreachable_host_are_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(port, "STANDSTILL_MS", 3_000)  # instead of 40 s
    monkeypatch.setattr(port, "KEEPALIVE_S", 1)  # instead of 10 s
    net = Net(("alpha", "beta"))
    theirs: zmq.Context[Any] = zmq.Context()
    url = f"tcp://{net.ip('alpha')}:{EVENT_PORT}"

    def subscribed(topic: bytes) -> zmq.Socket[Any]:
        client: zmq.Socket[Any] = theirs.socket(zmq.SUB)
        client.subscribe(topic)
        client.connect(url)
        return client

    def turn() -> int:
        opened.send(encode(event(1)))
        opened.poll()
        opened.drain()
        return len(opened._connections)

    try:
        net.open()
        opened = net.inside("alpha", lambda: Port(net.ip("alpha"), EVENT_PORT))
        busy = net.inside("beta", lambda: subscribed(b"event"))
        idle = net.inside("beta", lambda: subscribed(b"idle"))
        wait_for(lambda: turn() == 2 and busy.poll(0), "both are there")
        net.partition(["alpha"], ["beta"])
        wait_for(lambda: turn() == 0, "both are cut")
        busy.close()
        idle.close()
        opened.close()
    finally:
        net.close()
        theirs.destroy(0)
