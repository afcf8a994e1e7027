"""Streams over a network that loses, duplicates, delays and reorders messages.

The receiver gets a snapshot, then each later record once and in order, and eventually catches up.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.bus import LocalAgent
from supvisors.bus.stream import StreamOutbox
from supvisors.core.protocol.inputs import (
    BusInput,
    HeartbeatReceived,
    PeerSnapshot,
    ProcessChanged,
    SnapshotReceived,
    StreamGap,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import Heartbeat
from supvisors.domain.model import SupvisorsState
from tests.support.bus.drivers import MemoryDriver, changed, make_snapshot
from tests.support.bus.memory_bus import WAITING_MAX, MemoryTransport

HEARTBEAT_S = 1.0


class StreamSimulation:
    """Beta sends records and restarts; alpha fetches like a core and records its inputs."""

    def __init__(self, rng: random.Random, faults: float) -> None:
        self.driver = MemoryDriver()
        self.rng = rng
        self.faults = faults
        self.network = self.driver.network
        self.network._rule = self.rule
        self.facts: list[BusInput] = []
        self.boots = 0
        self.seq = 0
        self.number = 0
        self.records = 0
        self.received_boot = ""
        self.wants = False
        self.alpha = self.network.attach(
            "alpha", ["beta"], LocalAgent("a", lambda *_: None, self.take)
        )
        self.restart()
        self.heartbeat()

    def rule(self, _sender: str, _receiver: str) -> Sequence[float]:
        copies = self.rng.choices((0, 1, 2), (self.faults, 1, self.faults))[0]
        return [self.rng.uniform(0, 3 * self.faults) for _ in range(copies)]

    # --- beta ------------------------------------------------------------------------------

    def restart(self) -> None:
        if self.boots:
            self.beta.close()
        self.boots += 1
        self.number = 0
        self.seq = 0
        boot = f"b{self.boots}"
        self.beta: MemoryTransport = self.network.attach(
            "beta",
            ["alpha"],
            LocalAgent(boot, lambda *_: make_snapshot(self.records), lambda _: None),
        )

    def record(self) -> None:
        self.records += 1
        self.beta.record(changed("beta", self.records))

    def heartbeat(self) -> None:
        self.number += 1
        self.beta.send_heartbeat(Heartbeat(self.number, SupvisorsState.OPERATION))
        if self.wants:
            self.fetch()
        self.network._schedule(HEARTBEAT_S, self.heartbeat)

    # --- alpha -----------------------------------------------------------------------------

    def take(self, fact: BusInput) -> None:
        self.facts.append(fact)
        match fact:
            case HeartbeatReceived(incarnation=boot):
                if boot != self.received_boot:
                    self.received_boot = boot
                    self.fetch()
            case StreamGap():
                self.fetch()
            case StreamRecordReceived() | SnapshotReceived():
                self.wants = False

    def fetch(self) -> None:
        self.wants = True
        self.alpha.fetch("beta", self.received_boot, whole=self.rng.random() < 0.2)

    def shown(self) -> int | None:
        """Return the number of the last record that alpha knows of."""
        for fact in reversed(self.facts):
            if isinstance(fact, StreamRecordReceived) and isinstance(fact.record, ProcessChanged):
                return fact.record.seq
            if isinstance(fact, SnapshotReceived):
                return fact.peer_list.tap_seq
        return None

    def check(self) -> None:
        """Check the order of heartbeats, snapshots and records in each incarnation."""
        boot = ""
        heartbeat = 0
        shown = None
        for fact in self.facts:
            match fact:
                case HeartbeatReceived(incarnation=ticked, heartbeat=Heartbeat(number=number)):
                    if ticked != boot:
                        assert int(ticked[1:]) > int(boot[1:] or "0"), "a dead agent came back"
                        boot = ticked
                        heartbeat = 0
                        shown = None
                    assert number > heartbeat
                    heartbeat = number
                case SnapshotReceived(incarnation=fetched, peer_list=PeerSnapshot(tap_seq=seq)):
                    assert fetched == boot
                    assert shown is None or seq >= shown
                    shown = seq
                case StreamRecordReceived(incarnation=got, record=ProcessChanged(seq=seq)):
                    assert got == boot
                    assert shown is not None, "a record came before the list"
                    assert seq == shown + 1
                    shown = seq


@pytest.mark.slow
@given(st.integers(0, 2**32), st.sampled_from([0.0, 0.1, 0.5]))
def test_receiver_catches_up_in_order_on_an_unreliable_network(seed: int, faults: float) -> None:
    rng = random.Random(seed)
    simulation = StreamSimulation(rng, faults)
    driver = simulation.driver
    for _ in range(rng.randrange(60)):
        for _ in range(rng.randrange(4)):
            simulation.record()
        if rng.random() < 0.03:
            simulation.restart()
        end_s = driver.now_s + rng.uniform(0, 1)
        driver.until(lambda end_s=end_s: driver.now_s >= end_s)  # type: ignore[misc]
    simulation.faults = 0.0
    end_s = driver.now_s + 20 * HEARTBEAT_S
    driver.until(lambda: driver.now_s >= end_s)
    assert simulation.received_boot == f"b{simulation.boots}"
    assert simulation.shown() == simulation.records
    simulation.check()


def test_in_memory_network_is_deterministic_for_a_seed() -> None:
    def facts() -> list[BusInput]:
        simulation = StreamSimulation(random.Random(7), 0.5)
        for _ in range(50):
            simulation.record()
            end_s = simulation.driver.now_s + 0.5
            simulation.driver.until(lambda end_s=end_s: simulation.driver.now_s >= end_s)  # type: ignore[misc]
        return simulation.facts

    assert facts() == facts()
    assert len(facts()) > 50


def test_an_outbox_keeps_the_last_records() -> None:
    outbox = StreamOutbox("b1", size=3)
    records = [changed("beta", number) for number in range(5)]
    assert outbox.after("b1", 0) == ()
    assert [outbox.append(record) for record in records] == [1, 2, 3, 4, 5]
    assert outbox.after("b1", 2) == tuple(records[2:])
    assert outbox.after("b1", 4) == tuple(records[4:])
    assert outbox.after("b1", 5) == ()
    assert outbox.after("b1", 9) == ()
    assert outbox.after("b1", 1) is None
    assert outbox.after("b0", 4) is None


# --- an agent that is frozen -----------------------------------------------------------------


def test_frozen_agent_receives_buffered_records_in_order_when_it_resumes() -> None:
    driver = MemoryDriver()
    alpha = driver.agent("alpha")
    beta = driver.agent("beta")
    beta.lists["beta"] = make_snapshot(0)
    driver.until(lambda: alpha.of(HeartbeatReceived), beta.tick)
    alpha.fetch("beta", "b1")
    driver.until(lambda: alpha.of(SnapshotReceived))
    bus = alpha.bus
    assert isinstance(bus, MemoryTransport)
    bus.freeze()
    beta.record(*range(1, WAITING_MAX + 11))
    end_s = driver.now_s + 5
    driver.network._schedule(5, lambda: None)
    driver.until(lambda: driver.now_s >= end_s)
    assert alpha.stream_summary() == ["list 0"]
    bus.thaw()
    driver.until(
        lambda: len(alpha.of(StreamRecordReceived)) == WAITING_MAX
    )  # the rest was lost: it is bounded
    assert alpha.stream_summary()[1:] == [f"got {n}" for n in range(1, WAITING_MAX + 1)]
    driver.until(lambda: alpha.of(StreamGap), beta.tick)


@pytest.mark.parametrize("address", ["alpha", "beta"])
def test_attaching_an_address_twice_is_an_error(address: str) -> None:
    driver = MemoryDriver()
    driver.agent(address)
    with pytest.raises(AssertionError, match="still attached"):
        driver.agent(address)
