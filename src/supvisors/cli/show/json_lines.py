"""The lines of `supvisors events --json`. Each has the keys `header`, `body` and `t`."""

from __future__ import annotations

import sys
from dataclasses import asdict

from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import ProcessStatus
from supvisors.text.plain_text import json_text
from supvisors.wire import body_as_dict
from supvisors.wire.sync.outputs import Gap, Missed, ProcessRecord, Status


def print_json(notification: Status | ProcessRecord | Gap | Missed) -> None:
    """Print a notification as one line, and flush it."""
    # JSON is always UTF-8, regardless of the locale.
    sys.stdout.buffer.write(json_text(_line(notification)).encode() + b"\n")
    sys.stdout.buffer.flush()


def _line(item: Status | ProcessRecord | Gap | Missed) -> dict[str, object]:
    # No agent has published these two, so they have the time at which the loss was noticed.
    if isinstance(item, Gap):
        return {"header": "gap", "body": asdict(item), "t": wall_clock_ms()}
    if isinstance(item, Missed):
        return {"header": "missed", "body": asdict(item), "t": wall_clock_ms()}

    body = body_as_dict(item.body)
    facts = asdict(item.facts) if item.facts is not None else None
    if not isinstance(item, Status):
        return {"header": item.kind, "body": body, "t": item.t, "source": item.id, "facts": facts}
    if isinstance(item.body, ProcessStatus):
        return {"header": item.header, "body": body, "t": item.t, "facts": facts}
    return {"header": item.header, "body": body, "t": item.t}
