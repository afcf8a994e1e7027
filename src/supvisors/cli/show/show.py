"""Formats an event as one line of text."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from rich.console import Console
from rich.text import Text

from supvisors.cli.show.console import BAD, BUSY, QUIET, STYLES
from supvisors.domain.model import (
    AddressStatus,
    AlarmStatus,
    ApplicationStatus,
    Body,
    CauseCode,
    HealthStatus,
    ProcessEvent,
    ProcessFacts,
    ProcessStatus,
    SupvisorsStatus,
    namespec,
)
from supvisors.text.plain_text import printable
from supvisors.wire import HEADERS, WireError, decode, header_of

_HEADER_WIDTH: Final = max(map(len, HEADERS))
_SUBJECT_WIDTH: Final = 24
_STATE_WIDTH: Final = len("ISOLATED")


def clock_text() -> str:
    """Return the current local time with its UTC offset, such as `14:05:09+01:00`."""
    return datetime.now().astimezone().timetz().isoformat("seconds")


def show(console: Console, frames: Sequence[bytes]) -> None:
    """Print a message as one line, or print the error if the message is malformed."""
    try:
        body = decode(frames)
    except WireError as error:
        console.print(Text(printable(f"malformed message: {error}"), BAD))
    else:
        console.print(line(body, clock_text()))


def line(body: Body, clock: str, facts: ProcessFacts | None = None) -> Text:
    """Format an event in columns: the time `clock`, message type, subject, state and details."""
    return Text.assemble(*columns(body, clock, facts))


def columns(body: Body, clock: str, facts: ProcessFacts | None) -> tuple[tuple[str, str], ...]:
    """Return the parts of `line`, each with its style."""
    subject = _subject(body)
    details = _details(body)
    if isinstance(body, ProcessEvent) and facts is not None and facts.cause == CauseCode.CRASH:
        details += f": {facts.reason}"
    style = BAD if _is_failure(body) else STYLES.get(body.state.name, BUSY)
    return (
        (f"{clock}  ", QUIET),
        (f"{header_of(body):{_HEADER_WIDTH}}  {printable(subject):{_SUBJECT_WIDTH}}  ", ""),
        (f"{body.state.name:{_STATE_WIDTH if details else 0}}", style),
        (f"  {printable(details)}" if details else "", ""),
    )


def _subject(body: Body) -> str:
    match body:
        case SupvisorsStatus():
            return ""
        case AddressStatus():
            return body.address_name
        case ApplicationStatus() | AlarmStatus():
            return body.application_name
        case ProcessStatus():
            return namespec(body.application_name, body.process_name)
        case ProcessEvent():
            return namespec(body.group, body.name)
        case HealthStatus():
            return body.namespec


def _details(body: Body) -> str:
    match body:
        case SupvisorsStatus() | AlarmStatus():
            return ""
        case AddressStatus():
            return f"{body.loading} % reserved" if body.loading else ""
        case ApplicationStatus():
            failures = (("major", body.major_failure), ("minor", body.minor_failure))
            return ", ".join(f"{name} failure" for name, happened in failures if happened)
        case ProcessStatus():
            hosts = f"on {', '.join(body.addresses)}" if body.addresses else ""
            return ", ".join(filter(None, (hosts, "" if body.expected_exit else "unexpected")))
        case ProcessEvent():
            pid = f"pid {body.pid}" if body.pid else ""
            unexpected = "" if body.expected else "unexpected"
            return ", ".join(filter(None, (f"on {body.address}", pid, unexpected)))
        case HealthStatus():
            return ": ".join(filter(None, (f"on {body.address}", body.reason)))


def _is_failure(body: Body) -> bool:
    match body:
        case ApplicationStatus():
            return body.major_failure
        case ProcessStatus():
            return not body.expected_exit
        case ProcessEvent():
            return not body.expected
    return False
