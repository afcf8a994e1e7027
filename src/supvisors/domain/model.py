"""The states, names and message bodies of the event interface, which the whole code shares.

State codes are part of the protocol: new ones may be added, but existing ones never change.
"Semantics" refers to docs/internals/semantics.md; see its section 1 for the codes.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum, StrEnum
from typing import Final

# The plugin needs these types and cannot import this module. Clients import all states from here.
from supvisors.domain.runs import CauseCode as CauseCode
from supvisors.domain.runs import HealthState as HealthState
from supvisors.domain.runs import ProcessCause


class SupvisorsState(IntEnum):
    """State of the whole cluster, as published in the `supvisors` status."""

    INITIALIZATION = 0
    DEPLOYMENT = 1
    OPERATION = 2
    CONCILIATION = 3
    RESTARTING = 4
    SHUTTING_DOWN = 5
    SHUTDOWN = 6


class AddressState(IntEnum):
    """State of one address, as the `address` status publishes it."""

    UNKNOWN = 0
    CHECKING = 1
    RUNNING = 2
    SILENT = 3
    ISOLATING = 4
    ISOLATED = 5


class ApplicationState(IntEnum):
    """State of one application, as the `application` status publishes it."""

    STOPPED = 0
    STARTING = 1
    RUNNING = 2
    STOPPING = 3


class HealthLevel(StrEnum):
    """The health status of the cluster or of an application, from the best to the worst."""

    HEALTHY = "Healthy"
    PROGRESSING = "Progressing"
    DEGRADED = "Degraded"
    DOWN = "Down"


class AlarmState(IntEnum):
    """The `HealthLevel` of an application in an `alarm` message. Progressing is not published."""

    HEALTHY = 0
    DEGRADED = 1
    DOWN = 2


class ProcessState(IntEnum):
    """State of one process: Supervisor's own names and codes."""

    STOPPED = 0
    STARTING = 10
    RUNNING = 20
    BACKOFF = 30
    STOPPING = 40
    EXITED = 100
    FATAL = 200
    UNKNOWN = 1000


#: States in which a process counts as present on its host (semantics, section 5).
PRESENT_STATES: Final = frozenset(
    {
        ProcessState.STARTING,
        ProcessState.RUNNING,
        ProcessState.BACKOFF,
        ProcessState.STOPPING,
    }
)

#: States in which the `event` message carries a pid (specification, "Process event").
PID_STATES: Final = frozenset({ProcessState.RUNNING, ProcessState.STOPPING})

#: The health states that count as a failure of the application, and that operators are warned of.
FAILED_HEALTH: Final = frozenset({HealthState.LATE, HealthState.UNHEALTHY})

#: The Supervisor group of the agent's own program.
AGENT_GROUP: Final = "supvisors"

#: Maximum length of a process's cause, reason or error, in characters. Longer texts are truncated.
TEXT_LENGTH_MAX: Final = 1_000
#: The event number that a supervisord leaves out if the last events of its predecessor may be lost.
#: See `supervision/event_marker.py`.
SKIPPED_EVENT: Final = 1

#: Maximum number of digits of a process index. A longer numeric suffix is not treated as an index.
INDEX_DIGITS_MAX: Final = 9
#: The index of an application whose name has none. `#` and `@` select no host for it.
NO_INDEX: Final = -1


def namespec(group: str, name: str) -> str:
    """Return the cluster-wide name of a process, `group:name`."""
    return f"{group}:{name}"


def filter_names(process: str) -> frozenset[str]:
    """Return the names by which a filter of events can select the process with this namespec.

    A name without a colon selects a group, and also the processes of that name in any group.
    """
    group, _, name = process.partition(":")
    return frozenset((process, namespec(group, "*"), group, name))


def application_of(name: str) -> str:
    """Return the application of a namespec, which is the part before its colon."""
    return name.partition(":")[0]


def process_index(name: str, number: int | None = None) -> int:
    """Return the index of a process, which `#` and `@` use to select its host.

    Args:
        number: `process_num` minus `numprocs_start`, or None if the name of the process does not
            use `process_num`. The index is then the number at the end of the name, or 0.
    """
    if number is not None:
        return number
    digits = name[len(name.rstrip("0123456789")) :]
    return int(digits) if 0 < len(digits) <= INDEX_DIGITS_MAX else 0


def application_index(name: str) -> int:
    """Return N - 1 for a name that ends in `_N` or `-N` with N >= 1, and otherwise `NO_INDEX`."""
    has_separator = name.rstrip("0123456789").endswith(("_", "-"))
    return process_index(name) - 1 if has_separator else NO_INDEX


# --- How a process has ended ---------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class ExitFacts:
    """How the last run of a process ended.

    Attributes:
        code: the exit code; None if the process was killed by a signal or was never spawned.
        signal: the signal that killed it; None if it exited by itself.
        run_time_ms: the time from its spawn to its exit.
        spawn_error: Supervisor's message if it could not be spawned or exited too quickly, a
            message from Supvisors if its exit status is unknown, and otherwise ''.
    """

    code: int | None = None
    signal: int | None = None
    run_time_ms: int | None = None
    spawn_error: str = ""


NO_EXIT: Final = ExitFacts()


@dataclass(frozen=True, slots=True)
class ProcessFacts:
    """The process details that dialect 2 sends in addition to the body (wire/README.md, "Meta").

    Attributes:
        exit_code, signal, run_time_ms, spawn_error: describe its last run, as in `ExitFacts`.
        restarts: the number of automatic restarts.
        reason: a human-readable reason for its state, or ''.
        cause: the value of a `CauseCode` for its state. Later versions may send other values.
        previous_address: if it was started in place of a copy on another host, that host; else ''.
    """

    exit_code: int | None = None
    signal: int | None = None
    run_time_ms: int | None = None
    spawn_error: str = ""
    restarts: int = 0
    reason: str = ""
    cause: str = ""
    previous_address: str = ""

    @classmethod
    def of(cls, last_exit: ExitFacts | None, restarts: int, cause: ProcessCause) -> ProcessFacts:
        """Build the facts of a process. `last_exit` is None if the process has never exited."""
        ended = last_exit or NO_EXIT
        return cls(
            ended.code,
            ended.signal,
            ended.run_time_ms,
            ended.spawn_error,
            restarts,
            cause.text,
            str(cause.code),
            cause.previous_address,
        )

    @property
    def exit(self) -> ExitFacts | None:
        """How the last run ended, or None if the process has never exited."""
        last_exit = ExitFacts(self.exit_code, self.signal, self.run_time_ms, self.spawn_error)
        return last_exit if last_exit != NO_EXIT else None


#: The most directors of a star or a NATS cluster. Each one receives the heartbeats of all members.
DIRECTORS_MAX: Final = 7


class Topology(StrEnum):
    """How the agents of a cluster are connected, as set by the option `cluster`."""

    #: Every agent connects to every other agent.
    MESH = "mesh"
    #: Directors connect to all agents, and members only to the directors.
    STAR = "star"
    #: NATS mode: the roles are those of a star, but each agent connects only to a NATS server.
    NATS = "nats"


# --- Bodies of the event interface ---------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SupvisorsStatus:
    """Body of a `supvisors` message: the state of the whole cluster."""

    state: SupvisorsState


@dataclass(frozen=True, slots=True)
class AddressStatus:
    """Body of an `address` message: the status of one host.

    Attributes:
        remote_time_ms: the POSIX time of the host's last TICK, on its own clock.
        local_time_ms: the POSIX time at which that TICK was received, on the local clock.
        loading: the sum of the expected loadings of its processes, from 0 to 100.
    """

    address_name: str
    state: AddressState
    remote_time_ms: int = 0
    local_time_ms: int = 0
    loading: int = 0


@dataclass(frozen=True, slots=True)
class ApplicationStatus:
    """Body of an `application` message: the status of one application."""

    application_name: str
    state: ApplicationState
    major_failure: bool = False
    minor_failure: bool = False


@dataclass(frozen=True, slots=True)
class ProcessStatus:
    """Body of a `process` message: the status of one process, combined over all hosts.

    Attributes:
        expected_exit: False only when EXITED with an unexpected exit code.
        last_event_time_s: the POSIX time of its last event.
        addresses: where it is STARTING, RUNNING, BACKOFF or STOPPING, in address list order.
    """

    application_name: str
    process_name: str
    state: ProcessState
    expected_exit: bool = True
    last_event_time_s: int = 0
    addresses: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ProcessEvent:
    """Body of an `event` message: one process changed state on one host.

    Attributes:
        now_s: the POSIX time of the event, on that host's clock.
        pid: the process ID; 0 in states other than RUNNING and STOPPING.
    """

    group: str
    name: str
    state: ProcessState
    expected: bool
    now_s: int
    pid: int
    address: str


@dataclass(frozen=True, slots=True)
class HealthStatus:
    """Body of a `health` message: the result of the health checks of one process on one host.

    NONE is published when the process stops being checked, and is never stored or listed.

    Attributes:
        reason: why the process is WAITING, LATE or UNHEALTHY, otherwise ''.
    """

    application_name: str
    process_name: str
    address: str
    state: HealthState
    reason: str = ""

    @property
    def namespec(self) -> str:
        return namespec(self.application_name, self.process_name)

    def cleared(self) -> HealthStatus:
        """Return the status NONE for the same process and host."""
        return HealthStatus(
            self.application_name, self.process_name, self.address, HealthState.NONE
        )


@dataclass(frozen=True, slots=True)
class AlarmStatus:
    """Body of an `alarm` message: an application has failed or recovered. HEALTHY is not stored."""

    application_name: str
    state: AlarmState

    def cleared(self) -> AlarmStatus:
        """Return the status HEALTHY for the same application."""
        return AlarmStatus(self.application_name, AlarmState.HEALTHY)


#: Any message of the event interface.
Body = (
    SupvisorsStatus
    | AddressStatus
    | ApplicationStatus
    | ProcessStatus
    | ProcessEvent
    | HealthStatus
    | AlarmStatus
)
