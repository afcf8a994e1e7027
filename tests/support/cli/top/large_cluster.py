"""10,000 processes behind the real publisher and journal, and 500 changes a second."""

from __future__ import annotations

import itertools
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    ProcessEvent,
    ProcessFacts,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from tests.support.live.harness import wait_for
from tests.support.web.synthetic import SyntheticAgent

RATE_PER_S = 500
BATCH = 25
#: It reads as `3 h` for an hour.
AGE_S = 3 * 3600


def process(
    name: str,
    state: ProcessState = ProcessState.RUNNING,
    facts: ProcessFacts | None = None,
    on: tuple[str, ...] = ("alpha",),
    *,
    gone: bool = False,
) -> Publish:
    group, _, own = name.partition(":")
    is_expected = facts is None or state is not ProcessState.EXITED
    body = ProcessStatus(group, own, state, is_expected, int(time.time()) - AGE_S, on)
    return Publish(body, None, facts, gone)


def change(agent: SyntheticAgent, name: str, state: ProcessState) -> list[Publish]:
    """Return the event and the status of one change."""
    agent.number += 1
    group, _, own = name.partition(":")
    event = ProcessEvent(group, own, state, True, int(time.time()), 0, "alpha")
    return [Publish(event, ("alpha", "boot", agent.number)), process(name, state)]


@contextmanager
def large_cluster() -> Iterator[SyntheticAgent]:
    """Publish app0:p0 to app99:p99, with each kind of row among the first."""
    with (
        tempfile.TemporaryDirectory(prefix="sv-") as directory,
        closing(SyntheticAgent(Path(directory), 100_000_000)) as agent,
    ):
        wait_for((agent.directory / "desk").exists, "the publisher serves")
        running = ApplicationState.RUNNING
        agent.publish(
            Publish(SupvisorsStatus(SupvisorsState.OPERATION)),
            Publish(AddressStatus("alpha", AddressState.RUNNING, loading=45)),
            Publish(AddressStatus("node10", AddressState.SILENT, loading=10)),
            Publish(AddressStatus("node9", AddressState.RUNNING)),
            *(Publish(ApplicationStatus(f"app{n}", running, n == 0)) for n in range(100)),
            *(process(f"app{n % 100}:p{n // 100}") for n in range(10_000)),
            process("app0:p1", ProcessState.FATAL, ProcessFacts(reason="no address fits"), ()),
            process("app0:p2", ProcessState.EXITED, ProcessFacts(signal=9, restarts=2), ()),
            process("app0:p3", ProcessState.EXITED, on=()),
            process("app0:p4", ProcessState.STOPPED, on=()),
            process("app0:p5", ProcessState.STARTING, ProcessFacts(1, restarts=12)),
            process("app0:p6", on=("node10",)),
            process("app0:p7", on=("alpha", "node9")),
            process("app0:p8", ProcessState.UNKNOWN, on=()),
        )
        yield agent


@contextmanager
def flood(agent: SyntheticAgent) -> Iterator[None]:
    """Keep changing the processes of app99. On a busy machine the rate drops, without bursts."""
    is_over = threading.Event()
    states = (ProcessState.STARTING, ProcessState.RUNNING)
    changes = itertools.cycle((f"app99:p{n}", state) for state in states for n in range(100))

    def run() -> None:
        due_s = time.monotonic()
        while not is_over.wait(due_s - time.monotonic()):
            due_s = max(due_s + BATCH / RATE_PER_S, time.monotonic())
            batch = itertools.islice(changes, BATCH)
            agent.publish(*(output for each in batch for output in change(agent, *each)))

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
