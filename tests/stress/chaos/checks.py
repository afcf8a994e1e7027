"""The checks of a chaos run that are not about orchestration, which the checker covers.

They apply to a cluster that has recovered from its faults. Times are monotonic, in seconds.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import pairwise
from typing import Any, Final, NamedTuple

from supvisors.domain.model import SKIPPED_EVENT
from tests.stress.chaos.health import Usage
from tests.stress.chaos.processes import Process

#: A program may take this long to log its start.
STARTUP_S: Final = 2.0
#: An event may take this long to leave its host.
DELIVERY_S: Final = 2.0
#: The limits for the agent of a small cluster, and for `state_dir` (docs/event-interface.md).
MEMORY_MB_MAX: Final = 300
DISK_MB_MAX: Final = 120


class Check(StrEnum):
    """What must be true."""

    #: Every agent responds, sees every host as RUNNING, has the same master, and has no plan.
    MEMBERSHIP = "membership"
    #: The processes that exist are those that the supervisords know of.
    PROCESSES = "processes"
    #: No process has arguments that no operator gave.
    ARGUMENTS = "arguments"
    #: Every client received each event once and in order, or was notified that it is missing.
    EVENTS = "events"
    #: Every client knows where each program runs.
    CLIENT_STATE = "client-state"
    #: No warning remains after operators have restored the initial state.
    WARNINGS = "warnings"
    INTERNAL_ERRORS = "internal-errors"
    RESOURCES = "resources"


class Finding(NamedTuple):
    check: Check
    detail: str

    def __str__(self) -> str:
        return f"{self.check}: {self.detail}"


@dataclass(frozen=True)
class ProcessEvent:
    """An event that a client received.

    Attributes:
        boot: identifies the supervisord that numbered the event.
        ran_s: the run time of the process, if the event reports its exit.
    """

    host: str
    boot: str
    number: int
    program: str
    state: str
    pid: int
    ran_s: float | None = None


@dataclass
class ClientLog:
    """What one client received.

    Attributes:
        since_s: from when it had to receive every event.
        missed: the host, boot and number of each event that was reported to it as lost.
        hosts: for each program, where it runs according to the client.
    """

    name: str
    since_s: float
    events: list[ProcessEvent] = field(default_factory=list)
    missed: set[tuple[str, str, int]] = field(default_factory=set)
    hosts: dict[str, tuple[str, ...]] = field(default_factory=dict)


class Blackout(NamedTuple):
    """A period that ended with the death of a supervisord, in which no event left its host."""

    host: str
    start_s: float
    end_s: float


@dataclass(kw_only=True)
class Observation:
    """The input of the checks.

    Attributes:
        supervised: the host and program of each run that has not ended.
        statuses: the result of `get_status` on each host, None if there was none.
        warnings: the warnings that are not expected, for each host.
    """

    processes: Sequence[Process] = ()
    supervised: Sequence[tuple[str, str]] = ()
    statuses: Mapping[str, Mapping[str, Any] | None] = field(default_factory=dict)
    warnings: Mapping[str, Sequence[str]] = field(default_factory=dict)
    clients: Sequence[ClientLog] = ()
    blackouts: Sequence[Blackout] = ()
    errors: Sequence[str] = ()
    usages: Sequence[Usage] = ()

    @property
    def alive(self) -> list[Process]:
        return [process for process in self.processes if process.exit is None]


def findings(seen: Observation) -> list[Finding]:
    """Return everything that fails a check."""
    details = {
        Check.MEMBERSHIP: _membership(seen),
        Check.PROCESSES: _processes(seen),
        Check.ARGUMENTS: (
            f"{each.program} was started on {each.host} at {each.start_s:.2f} s with the "
            f"arguments {list(each.arguments)}"
            for each in seen.processes
            if each.arguments
        ),
        Check.EVENTS: _events(seen),
        Check.CLIENT_STATE: _client_state(seen),
        Check.WARNINGS: (
            f"{host}: {warning}" for host, warnings in seen.warnings.items() for warning in warnings
        ),
        Check.INTERNAL_ERRORS: iter(seen.errors),
        Check.RESOURCES: (
            f"the agent of {each.host} used {each.memory_mb} MB, and {each.disk_mb} MB on disk"
            for each in seen.usages
            if each.memory_mb > MEMORY_MB_MAX or each.disk_mb > DISK_MB_MAX
        ),
    }
    return [Finding(check, detail) for check in Check for detail in details[check]]


def _membership(seen: Observation) -> Iterator[str]:
    masters = {host: status["master"] for host, status in seen.statuses.items() if status}
    if "" in masters.values() or len(set(masters.values())) > 1:
        yield f"the hosts do not follow one master: {masters}"
    for host, status in seen.statuses.items():
        if status is None:
            yield f"the agent of {host} does not respond"
            continue
        addresses = status["addresses"]
        running = {each["address_name"] for each in addresses if each["statename"] == "RUNNING"}
        if running != seen.statuses.keys():
            yield f"{host} shows these hosts as RUNNING: {sorted(running)}"
        if status["plans"]:
            yield f"{host} shows unfinished plans: {status['plans']}"


def _processes(seen: Observation) -> Iterator[str]:
    existing = Counter((process.host, process.program) for process in seen.alive)
    supervised = Counter(seen.supervised)
    for host, program in existing - supervised:
        yield f"{program} has a process on {host} that supervisord does not know of"
    for host, program in supervised - existing:
        yield f"{program} has no process on {host}, although supervisord has started it"


def _client_state(seen: Observation) -> Iterator[str]:
    for program in sorted({process.program for process in seen.processes}):
        hosts = sorted(process.host for process in seen.alive if process.program == program)
        for client in seen.clients:
            if (shown := sorted(client.hosts.get(program, ()))) != hosts:
                yield f"{client.name} shows {program} on {shown}, but it runs on {hosts}"


def _events(seen: Observation) -> Iterator[str]:
    for client in seen.clients:
        yield from _gaps(client)
        yield from _unreported_starts(client, seen)
        yield from _invented_starts(client, seen)


def _gaps(client: ClientLog) -> Iterator[str]:
    sources: defaultdict[tuple[str, str], list[int]] = defaultdict(list)
    for event in client.events:
        sources[event.host, event.boot].append(event.number)
    for (host, boot), numbers in sources.items():
        for before, after in pairwise(numbers):
            if after <= before:
                yield f"{client.name} received event {after} of {host} {boot} after event {before}"
            gap = [n for n in range(before + 1, after) if (host, boot, n) not in client.missed]
            if gap:
                yield f"{client.name} lacks the events {gap} of {host} {boot} without a notice"


def _unreported_starts(client: ClientLog, seen: Observation) -> Iterator[str]:
    """Find processes without an event.

    A process that fails to start has no event with its pid, so a BACKOFF event accounts for one
    process of its program. An event that was reported as lost accounts for one of its host.
    """
    reported = {(event.host, event.program, event.pid) for event in client.events}
    failed = Counter((each.host, each.program) for each in client.events if each.state == "BACKOFF")
    missed = Counter(host for host, _, number in client.missed if number != SKIPPED_EVENT)
    for process in seen.processes:
        if (
            process.start_s < client.since_s
            or (process.host, process.program, process.pid) in reported
            or _is_announced_by_successor(process, client, seen)
        ):
            continue
        if process.exit is not None and failed[process.host, process.program] > 0:
            failed[process.host, process.program] -= 1
            continue
        missed[process.host] -= 1
        if missed[process.host] < 0:
            yield (
                f"{client.name} received no event for {process.program}, which was started on "
                f"{process.host} at {process.start_s:.2f} s (pid {process.pid})"
            )


def _is_announced_by_successor(process: Process, client: ClientLog, seen: Observation) -> bool:
    """Return whether a process's events were lost with a supervisord, and that was announced."""
    is_in_blackout = any(
        host == process.host and start_s - DELIVERY_S < process.start_s < end_s + DELIVERY_S
        for host, start_s, end_s in seen.blackouts
    )
    # A notice from a supervisord that ran a process which had ended by then is about an older loss.
    ended = {
        (each.host, each.pid)
        for each in seen.processes
        if each.exit is not None and each.end_s < process.start_s - DELIVERY_S
    }
    earlier_boots = {each.boot for each in client.events if (each.host, each.pid) in ended}
    return is_in_blackout and any(
        host == process.host and number == SKIPPED_EVENT and boot not in earlier_boots
        for host, boot, number in client.missed
    )


def _invented_starts(client: ClientLog, seen: Observation) -> Iterator[str]:
    """A process may have logged nothing if it was stopped at once, or died with its host."""
    died = {blackout.host for blackout in seen.blackouts}
    programs = {process.program for process in seen.processes}
    real = {(process.host, process.program, process.pid) for process in seen.processes}
    for index, event in enumerate(client.events):
        is_start = event.state == "RUNNING" and event.program in programs
        if not is_start or (event.host, event.program, event.pid) in real:
            continue
        ran_s = _run_time_s(event, client.events[index + 1 :])
        if ran_s > STARTUP_S and not (math.isinf(ran_s) and event.host in died):
            yield (
                f"{client.name} received an event for {event.program} on {event.host} with pid "
                f"{event.pid}, which never ran"
            )


def _run_time_s(start: ProcessEvent, later: Sequence[ProcessEvent]) -> float:
    source = (start.host, start.boot, start.program)
    exits = (each for each in later if (each.host, each.boot, each.program) == source)
    return next((each.ran_s for each in exits if each.ran_s is not None), math.inf)
