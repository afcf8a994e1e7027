"""Runs a ZeroMQ transport in its own process, sends heartbeats and prints what it receives.

    mesh_program.py NAME PORT PEER PORT [PEER PORT …]

All hosts are on 127.0.0.1. Besides log lines it prints `heard PEER`, `got PEER NUMBER` and `bye
PEER`.
"""

from __future__ import annotations

import asyncio
import sys

import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.core.protocol.inputs import (
    BusInput,
    HeartbeatReceived,
    PeerSnapshot,
    ProcessChanged,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import Heartbeat
from supvisors.daemon.log import Log
from supvisors.domain.model import SupvisorsState

HEARTBEAT_S = 0.05


async def main(names: list[str], ports: list[int]) -> None:
    """Run until the process is terminated."""
    own, *peers = (
        Endpoint(*end) for end in zip(names, ["127.0.0.1"] * len(names), ports, strict=True)
    )
    received: dict[str, str] = {}

    def take(fact: BusInput) -> None:
        if isinstance(fact, HeartbeatReceived) and fact.heartbeat.leaving:
            print("bye", fact.address, flush=True)
        match fact:
            case HeartbeatReceived(address=address, incarnation=boot) if (
                received.get(address) != boot
            ):
                received[address] = boot
                print("heard", address, flush=True)
                mesh.fetch(address, boot, whole=False)
            case StreamGap(address=address, incarnation=boot):
                mesh.fetch(address, boot, whole=False)
            case StreamRecordReceived(address=address, record=ProcessChanged(seq=seq)):
                print("got", address, seq, flush=True)

    def list_of(address: str, _had: object = None) -> PeerSnapshot:
        return PeerSnapshot(address, 0, ())

    mesh = ZmqTransport(
        LocalLinkConfig(zmq.Context(), own), peers, LocalAgent("child", list_of, take), Log()
    )
    number = 0
    while True:
        number += 1
        mesh.send_heartbeat(Heartbeat(number, SupvisorsState.OPERATION))
        await asyncio.sleep(HEARTBEAT_S)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1::2], [int(port) for port in sys.argv[2::2]]))
