"""Parses the filters and the starting point of a stream request.

A gap or a removal passes a filter whenever the messages that it affects could have passed.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import (
    AddressState,
    AlarmState,
    ApplicationState,
    HealthState,
    ProcessState,
    SupvisorsState,
    filter_names,
)
from supvisors.web.feed.messages import StreamId, StreamMessage, Subject, parse_id
from supvisors.web.problems import HttpError
from supvisors.wire import HEADERS

#: The query parameters, with their help texts.
FILTER_KEYS: Final = {
    "header": "Return only these message types, separated by commas.",
    "application": "Return only messages about these applications.",
    "process": (
        "Return only messages about these processes: `group:name`, `group:*`, or only the name of "
        "a group or a process."
    ),
    "address": (
        "Return only messages about these hosts, including the status of a process that has "
        "stopped there or has left them."
    ),
    "state": "Return only messages with these state names, separated by commas.",
}
START_KEYS: Final = {
    "since": (
        "Include past process events from this time on. Use an age (90s, 30m, 2h, 7d), an ISO "
        "8601 date, or Unix time in milliseconds."
    ),
    "after": "Resume after the message with this id.",
}
_KINDS: Final = (
    ProcessState,
    ApplicationState,
    AddressState,
    SupvisorsState,
    HealthState,
    AlarmState,
)
STATES: Final = sorted({name for kind in _KINDS for name in kind.__members__})
_UNITS_MS: Final = {"s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}

Query = Mapping[str, Sequence[str]]


@dataclass(frozen=True, slots=True)
class StreamFilter:
    """Selects the messages of a stream. An empty set matches everything."""

    headers: frozenset[str] = frozenset()
    applications: frozenset[str] = frozenset()
    processes: frozenset[str] = frozenset()
    addresses: frozenset[str] = frozenset()
    states: frozenset[str] = frozenset()

    def passes(self, message: StreamMessage) -> bool:
        subject = message.subject
        if subject is None:
            return True
        if message.event == "gap":
            return self.wants(subject.header) and (
                not subject.addresses or self._matches_address(subject)
            )
        if message.event == "removed":
            return self.wants(subject.header) and self._matches_name(subject)
        return self.matches(subject)

    def matches(self, subject: Subject) -> bool:
        return (
            self.wants(subject.header)
            and (not self.states or subject.state in self.states)
            and self._matches_name(subject)
            and self._matches_address(subject)
        )

    def wants(self, header: str) -> bool:
        return not self.headers or header in self.headers

    def _matches_name(self, subject: Subject) -> bool:
        if self.applications and subject.application not in self.applications:
            return False
        names = filter_names(subject.process) if subject.process else ()
        return not self.processes or not self.processes.isdisjoint(names)

    def _matches_address(self, subject: Subject) -> bool:
        hosts = (*subject.addresses, *subject.last_hosts)
        return not self.addresses or not self.addresses.isdisjoint(hosts)


@dataclass(frozen=True, slots=True)
class ReaderRequest:
    """The parameters of one stream. A resumable `after` takes precedence over `since_ms`."""

    filter: StreamFilter = StreamFilter()
    after: StreamId | None = None
    since_ms: int | None = None
    snapshot: bool = True


def parse_request(
    query: Query, own_keys: Collection[str], own_header: str = "summary"
) -> ReaderRequest:
    """Parse the query parameters of a stream request.

    Args:
        own_keys, own_header: the additional parameters and header that the route accepts.

    Raises:
        HttpError: a parameter or a value is invalid. The message lists the valid ones.
    """
    check_known("filter", query, [*FILTER_KEYS, *START_KEYS, *own_keys])
    headers = [word for text in query.get("header", ()) for word in text.split(",")]
    states = [word.upper() for text in query.get("state", ()) for word in text.split(",")]
    check_known("header", headers, [*HEADERS, own_header])
    check_known("state", states, STATES)
    chosen = StreamFilter(
        frozenset(headers),
        frozenset(query.get("application", ())),
        frozenset(query.get("process", ())),
        frozenset(query.get("address", ())),
        frozenset(states),
    )
    after = parse_id(text) if (text := single(query, "after")) else None
    return ReaderRequest(chosen, after, time_ms(query, "since"), flag(query, "snapshot", "yes"))


def check_known(what: str, given: Collection[str], known: Collection[str]) -> None:
    """Raise `HttpError` if any value in `given` is not in `known`."""
    for word in given:
        if word not in known:
            unknown = f"unknown {what} '{word}'. Hint: use one of: {', '.join(known)}"
            raise HttpError("BAD_REQUEST", unknown)


def single(query: Query, key: str) -> str:
    """Return the value of a parameter, or '' if it is absent. Raise `HttpError` if it repeats."""
    values = query.get(key) or [""]
    if len(values) > 1:
        raise HttpError(
            "BAD_REQUEST", f"parameter '{key}' appears {len(values)} times. Hint: specify it once"
        )
    return values[0]


def flag(query: Query, key: str, default: str = "no") -> bool:
    """Return the value of a boolean parameter, or raise `HttpError` if it is invalid."""
    word = single(query, key).lower() or default
    check_known(f"value of {key}", [word], ["yes", "no", "true", "false", "1", "0"])
    return word in ("yes", "true", "1")


def time_ms(query: Query, key: str) -> int | None:
    """Return a parameter as Unix time in ms, or None if absent. Raise `HttpError` if invalid."""
    text = single(query, key)
    if match := re.fullmatch(r"([0-9]{1,15})([smhd]?)", text):
        count, unit = int(match[1]), match[2]
        return max(0, wall_clock_ms() - count * _UNITS_MS[unit]) if unit else count
    try:
        return max(0, int(datetime.fromisoformat(text).timestamp() * 1000)) if text else None
    except (ValueError, OverflowError):
        hint = "use an age (90s, 30m, 2h, 7d), a date (2026-01-31T12:00Z) or Unix time in ms"
        raise HttpError("BAD_REQUEST", f"invalid time '{text}' for '{key}'. Hint: {hint}") from None
