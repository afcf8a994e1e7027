"""Hosts accept commands from a director, but not from a peer that merely claims to be master."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest
import zmq

from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.core.protocol.inputs import BusInput, HeartbeatReceived, PeerSnapshot
from supvisors.core.protocol.messages import Heartbeat, Vote
from supvisors.daemon.log import Log
from supvisors.domain.model import SupvisorsState
from tests.support.live.cluster import QUICK, LiveCluster, now
from tests.support.live.harness import alive
from tests.support.live.managed import managed, programs, wait_copies

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="shop">
    <program name="db"><addresses>gamma</addresses></program>
  </application>
</root>
"""


def test_only_a_director_may_start_and_stop_programs_on_other_hosts(tmp_path: Path) -> None:
    options = f"{QUICK}\ndirectors = beta"
    with managed(tmp_path, RULES, options, programs({"shop": ("db",)})) as hosts:
        hosts.start()
        hosts.wait_consistent()
        assert {name: hosts.status(name)["master"] for name in hosts.names} == dict.fromkeys(
            hosts.names, "beta"
        )
        alpha, beta = (hosts.by_name[name].rpc().supvisors for name in ("alpha", "beta"))
        with pytest.raises(Fault, match=r"alpha is not a director.*Hint: .*beta"):
            alpha.start_process("CONFIG", "shop:db", "", True)
        assert beta.start_process("CONFIG", "shop:db", "", True) is True
        wait_copies(hosts, "shop:db", ["gamma"])
        with pytest.raises(Fault, match=r"alpha is not a director.*Hint: .*beta"):
            alpha.stop_process("shop:db", True)
        wait_copies(hosts, "shop:db", ["gamma"])


def test_peer_that_falsely_claims_to_be_master_cannot_shut_down_the_cluster(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, QUICK, programs({"shop": ("db",)})) as hosts:
        hosts.start("alpha", "beta")
        hosts.wait_operation("alpha", "beta")
        asyncio.run(claim_and_end(hosts))
        end = now()
        hosts.wait_address("gamma", "SILENT", "alpha", "beta", since=end)
        for name in ("alpha", "beta"):
            assert hosts.status(name)["master"] == "alpha"
            assert hosts.supvisors_states(name)[-1] == "OPERATION"
            assert alive(hosts.by_name[name].pid)


async def claim_and_end(hosts: LiveCluster) -> None:
    """Join as gamma, then claim to be the master and announce a shutdown of the cluster."""
    own, *peers = (Endpoint(n, "127.0.0.1", hosts.port(n)) for n in ("gamma", "alpha", "beta"))
    received: dict[str, Heartbeat] = {}

    def take(fact: BusInput) -> None:
        if isinstance(fact, HeartbeatReceived):
            received[fact.address] = fact.heartbeat

    context = zmq.Context[zmq.Socket[bytes]]()
    number = 0
    tap = PeerSnapshot("tap", 0, (), tap_number=0)
    mesh = ZmqTransport(
        LocalLinkConfig(context, own), peers, LocalAgent("1", lambda *_: tap, take), Log()
    )

    async def send_heartbeat(**fields: object) -> None:
        nonlocal number
        number += 1
        heartbeat = Heartbeat(
            number, SupvisorsState.OPERATION, ready=True, reachable=("alpha", "beta")
        )
        mesh.send_heartbeat(replace(heartbeat, **fields))  # type: ignore[arg-type]
        await asyncio.sleep(0.2)

    def is_met() -> bool:
        return len(received) == 2 and all(
            "gamma" in heartbeat.running for heartbeat in received.values()
        )

    async with asyncio.timeout(60):
        while not is_met():
            await send_heartbeat(vote=next((b.vote for b in received.values()), None))
    claim = {"leads": True, "vote": Vote(99, "gamma", "1"), "followed_epoch": 99}
    for state in (SupvisorsState.OPERATION, SupvisorsState.SHUTTING_DOWN):
        for _ in range(3):
            await send_heartbeat(state=state, **claim)
    mesh.close()
    context.destroy(linger=100)
