"""The lines on the desk, which is the unix socket between an agent and its door.

Invariants: one JSON object a line; either side may call, and each call has one answer.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from supvisors.api.roles import Role
from supvisors.wire.dialect1 import utf8_able

#: The fault of a call that nobody could take, so that nothing was done.
UNAVAILABLE: Final = "UNAVAILABLE"
#: The fault of a command that was applied but could not be saved. It is Supervisor's code for
#: "no error", because an XML-RPC result of `true` has no place for a warning.
NOT_SAVED: Final = "SUCCESS"
#: The one call that is no command; its result is `AgentMetrics`.
GET_METRICS: Final = "get_metrics"


class ControlRequest(msgspec.Struct, frozen=True, tag="call"):
    """A command with its parameters.

    Attributes:
        by: the caller, as causes name it.
        until_s: on `time.monotonic`; an agent that reads the call later refuses it.
        role: of the caller; the agent removes from the result what this role may not see.
    """

    id: int
    method: str
    params: list[str | int | bool]
    by: str = ""
    until_s: float | None = None
    role: Role = Role.WATCH


class ControlResponse(msgspec.Struct, frozen=True, tag="answer"):
    """The outcome of a call.

    Attributes:
        result: JSON, which the door passes on unread.
        fault, text: the name of a refusal and its sentence; '' for none.
        request: the identity of an order, as causes name it.
    """

    id: int
    result: msgspec.Raw = msgspec.Raw(b"null")
    fault: str = ""
    text: str = ""
    request: str = ""


class ClusterSummary(msgspec.Struct, frozen=True):
    """The state of the site that the bodies of the event interface do not have.

    Attributes:
        address: the host whose agent sees it so.
        agent: the door hears that agent; else all is as it was heard last.
        stream: the identity of that agent's publisher; another one tells of a restart.
        rules: digest of the rules in force there, '' without any.
    """

    address: str = ""
    agent: bool = False
    master: str = ""
    quorum: bool = False
    plans: tuple[dict[str, Any], ...] = ()
    intents: tuple[dict[str, Any], ...] = ()
    conflicts: tuple[str, ...] = ()
    fenced: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    stream: str = ""
    rules: str = ""


class SummaryUpdate(msgspec.Struct, frozen=True, tag="board"):
    """The first line of an agent, and a further one for each change of the board."""

    board: ClusterSummary
    event_port: int


class HttpWarnings(msgspec.Struct, frozen=True, tag="warnings"):
    """The troubles of the door, for `supvisors status` on every host."""

    warnings: tuple[str, ...]


class NatsMetrics(msgspec.Struct, frozen=True):
    """The numbers of one host in NATS mode.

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
    """The numbers for `/metrics` that the event port does not tell.

    Attributes:
        processes: of this host: application, name, whether it runs, restarts, last exit code.
        journal: its size in bytes, its last record, and its lost events; None without one.
        nats: None except in NATS mode.
    """

    processes: list[tuple[str, str, bool, int, int | None]]
    journal: tuple[int, int, int] | None
    nats: NatsMetrics | None = None


ControlMessage = ControlRequest | ControlResponse | SummaryUpdate | HttpWarnings
decode_line = msgspec.json.Decoder(ControlMessage).decode


def as_json(value: object) -> bytes:
    """Return a value as JSON; half a character is written as its escape."""
    try:
        return msgspec.json.encode(value)
    except UnicodeEncodeError:
        return msgspec.json.encode(
            utf8_able(msgspec.to_builtins(value, builtin_types=[msgspec.Raw]))
        )


def encode_line(line: ControlMessage) -> bytes:
    """Return a line with its end."""
    return as_json(line) + b"\n"
