"""10,000 synthetic processes on 300 hosts, with a real publisher, journal and HTTP server."""

from __future__ import annotations

import time
from collections.abc import Iterable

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
from tests.support.web.synthetic import SyntheticAgent

PROCESSES = 10_000
HOSTS = 300
GROUP_SIZE = 100


def host_of(number: int) -> str:
    return f"host{number % HOSTS}" if number % HOSTS else "alpha"


def status_of(number: int, state: ProcessState) -> ProcessStatus:
    places = () if state in (ProcessState.FATAL, ProcessState.STOPPED) else (host_of(number),)
    return ProcessStatus(
        f"app{number // GROUP_SIZE}", f"p{number}", state, True, int(time.time()), places
    )


def tick(
    agent: SyntheticAgent, numbers: Iterable[int], state: AddressState = AddressState.RUNNING
) -> None:
    now_ms = time.time_ns() // 1_000_000
    agent.publish(*(Publish(AddressStatus(host_of(n), state, now_ms, now_ms, 30)) for n in numbers))


def fill(agent: SyntheticAgent) -> None:
    groups = range(PROCESSES // GROUP_SIZE)
    tick(agent, range(HOSTS))
    agent.publish(
        Publish(SupvisorsStatus(SupvisorsState.OPERATION)),
        *(Publish(ApplicationStatus(f"app{n}", ApplicationState.RUNNING)) for n in groups),
        *(Publish(status_of(n, ProcessState.RUNNING)) for n in range(PROCESSES)),
    )
    agent.start_http_server()  # a new HTTP server is ready when it has all of them


def change(
    agent: SyntheticAgent, numbers: Iterable[int], state: ProcessState, reason: str = ""
) -> None:
    """Publish an event and a status for each of these processes, as an agent does."""
    outputs = []
    facts = ProcessFacts(reason=reason)
    for number in numbers:
        status = status_of(number, state)
        event = ProcessEvent(
            status.application_name,
            status.process_name,
            state,
            True,
            int(time.time()),
            int(state is ProcessState.RUNNING),
            "alpha",
        )
        agent.number += 1
        outputs += [
            Publish(event, ("alpha", "boot", agent.number), facts),
            Publish(status, facts=facts),
        ]
    agent.publish(*outputs)


def problem(title: str, reason: str = "") -> dict[str, object]:
    """Return a problem of the cluster summary that has no processes and no actions."""
    texts = {"id": title, "cause": "other", "subject": "", "title": title, "reason": reason}
    return {**texts, "processes": [], "more": 0, "actions": []}
