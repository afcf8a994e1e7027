"""The messages on the control socket, the Unix socket between an agent and its HTTP server.

Each message is one line of JSON. Either side may send requests, and each request gets one response.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from supvisors.api.results import SuspensionBody, WarningBody
from supvisors.api.roles import Role
from supvisors.domain.notice import Notice
from supvisors.wire.dialect1 import escape_surrogates

#: The fault code of a request that could not be delivered, and therefore had no effect.
UNAVAILABLE: Final = "UNAVAILABLE"
#: The fault of a command that was applied but could not be saved. It is Supervisor's code for
#: "no error", because an XML-RPC result of `true` has no place for a warning.
NOT_SAVED: Final = "SUCCESS"
#: The only method of the agent that is not a public command. It returns `AgentMetrics`.
GET_METRICS: Final = "get_metrics"
#: Makes the HTTP server send a request to its own port. It returns why that has failed, or ''.
PROBE_HTTP: Final = "probe_http"


class ControlRequest(msgspec.Struct, frozen=True, tag="call"):
    """A request to run a command.

    Attributes:
        by: the caller's name, as it appears in the history and in the causes of events.
        until_s: a deadline on `time.monotonic`. The agent rejects a request that it reads later.
        role: the caller's role. The agent removes from the result what this role may not see.
    """

    id: int
    method: str
    params: list[str | int | bool]
    by: str = ""
    until_s: float | None = None
    role: Role = Role.WATCH


class ControlResponse(msgspec.Struct, frozen=True, tag="answer"):
    """The response to the `ControlRequest` with the same `id`.

    Attributes:
        result: JSON, which the HTTP server forwards without parsing it.
        fault, text: the error code and the error message; '' on success.
        request: the ID of the command, as it appears in the causes of events.
    """

    id: int
    result: msgspec.Raw = msgspec.Raw(b"null")
    fault: str = ""
    text: str = ""
    request: str = ""


class ClusterSummary(msgspec.Struct, frozen=True):
    """A `SummaryBody` in transit. The defaults apply until an agent has reported the values.

    Attributes:
        agent: the HTTP server is connected to the agent. If false, these are the last known values.
    """

    address: str = ""
    agent: bool = False
    master: str = ""
    quorum: bool = False
    plans: tuple[dict[str, Any], ...] = ()
    intents: tuple[dict[str, Any], ...] = ()
    jobs: tuple[dict[str, Any], ...] = ()
    conflicts: tuple[str, ...] = ()
    fenced: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    stream: str = ""
    rules: str = ""
    cluster_health: str = ""
    application_health: dict[str, str] = {}
    problems: list[dict[str, Any]] = []
    warning_details: list[WarningBody] = []
    suspensions: list[SuspensionBody] = []
    managed: tuple[str, ...] = ()
    copies: dict[str, Any] = {}
    application_copies: dict[str, Any] = {}
    standbys: dict[str, Any] = {}
    floating_addresses: dict[str, str] = {}
    deployments: list[dict[str, Any]] = []


class SummaryUpdate(msgspec.Struct, frozen=True, tag="summary"):
    """Sends the HTTP server the cluster summary, on connection and whenever it changes."""

    summary: ClusterSummary
    #: None while another process holds the port, which could publish false statuses there.
    event_port: int | None
    ips: dict[str, str] = {}


class HttpWarnings(msgspec.Struct, frozen=True, tag="warnings"):
    """The HTTP server's warnings, which `supvisors status` shows on every host."""

    warnings: tuple[Notice, ...]


class NatsMetrics(msgspec.Struct, frozen=True):
    """One host's metrics about its NATS connection, its event stream and the master lease.

    Attributes:
        server: the URL of the connected server, '' without a connection.
        replica_counts: by stream, the servers with a current copy; empty on a member.
        lag_events: this host's events that the event stream has not stored yet.
        lost_events: this host's events that the event stream will never get.
        lease: its token, and the seconds since its renewal; None if this host has not read it.
    """

    server: str
    disconnect_count: int
    replica_counts: dict[str, int]
    lag_events: int
    lost_events: int
    lease: tuple[int, float] | None


class AgentMetrics(msgspec.Struct, frozen=True):
    """The values for `/metrics` that the event port does not publish.

    Attributes:
        processes: for each process of this host, its application, its name, whether it is running,
            its restart count and its last exit code.
        journal: the size in bytes, the last sequence number and the number of lost events; None
            without a journal.
        nats: None except in NATS mode.
        health: for each process of this host that has checks, its application, its name, the name
            of its health state, and how often it was restarted because of a check.
    """

    processes: list[tuple[str, str, bool, int, int | None]]
    journal: tuple[int, int, int] | None
    nats: NatsMetrics | None = None
    health: list[tuple[str, str, str, int]] = []


ControlMessage = ControlRequest | ControlResponse | SummaryUpdate | HttpWarnings
decode_line = msgspec.json.Decoder(ControlMessage).decode


def as_json(value: object) -> bytes:
    """Encode a value as JSON, replacing lone surrogates with their escape sequences."""
    try:
        return msgspec.json.encode(value)
    except UnicodeEncodeError:
        return msgspec.json.encode(
            escape_surrogates(msgspec.to_builtins(value, builtin_types=[msgspec.Raw]))
        )


def encode_line(line: ControlMessage) -> bytes:
    """Encode a message, including its terminating newline."""
    return as_json(line) + b"\n"
