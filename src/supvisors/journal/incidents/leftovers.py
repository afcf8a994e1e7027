"""Describes the entries that belong to no incident, and omits those that are routine."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final, NamedTuple

from supvisors.domain.model import CauseCode
from supvisors.journal.incidents.model import SETTLING_MS, Entry, IncidentKind, Summary
from supvisors.journal.incidents.summaries import list_text

#: The steps by which hosts meet, elect a master and start programs.
_ROUTINE_CODES: Final = frozenset(
    "cluster_state_changed events_unconfirmed host_state_changed lease_acquired lease_released "
    "master_changed plan_began plan_ended plan_overridden process_presumed_ended "
    "retries_ended".split()
)
#: Sentences for the entries whose `who` and `what` do not form one.
_SENTENCES: Final = {
    "agent_restarted": "Supvisors restarted on {who}",
    "supervisord_ending": "the supervisord of {who} began a {state}",
    "supervisord_reloaded": "the supervisord of {who} was reloaded",
    "group_added": "{what} on {who}",
    "group_changed": "{what} on {who}",
    "group_removed": "{what} on {who}",
    "events_lost": "some events of {who} are missing",
    "job_failed": "{who}: {what}",
    "plan_failed": "{who}: {what}",
    "command_overridden": "{who}: {what}",
    "command_discarded": "{who}: {what}",
}


class _Text(NamedTuple):
    who: str
    what: str
    why: str = ""
    is_failure: bool = False


def describe_leftovers(entries: Iterable[Entry], local_host: str) -> list[Summary]:
    """Describe the notable entries. Those with the same text in quick succession are combined."""
    series: list[tuple[_Text, list[Entry]]] = []
    latest: dict[str, tuple[_Text, list[Entry]]] = {}
    for entry in entries:
        text = _event_text(entry) if entry.kind == "event" else _history_text(entry, local_host)
        if text is None:
            continue

        previous, alike = latest.get(entry.application, (text, []))
        is_same = (previous.what, previous.why) == (text.what, text.why)
        is_soon = alike and entry.date_ms <= alike[-1].date_ms + SETTLING_MS
        if is_same and is_soon and entry.kind != "address":
            alike.append(entry)
        else:
            latest[entry.application] = text, [entry]
            series.append(latest[entry.application])

    return [_summary(text, alike) for text, alike in series]


def _summary(text: _Text, entries: list[Entry]) -> Summary:
    counts = Counter(entry.who for entry in entries)
    last = entries[-1]

    # Of several outages with an unknown beginning, only the last end is news.
    repeats = 1 if last.code == "outage_ended" else max(counts.values())
    was_fetched = last.kind == "event" and last.first_ms
    return Summary(
        id=entries[0].id,
        date_ms=last.first_ms if was_fetched else last.date_ms,
        kind=IncidentKind.OTHER,
        who=list_text(counts) if text.who else "",
        what=f"{text.what}, {repeats} times" if repeats > 1 else text.what,
        why=text.why,
        is_failure=text.is_failure,
        entries=entries,
    )


def _event_text(event: Entry) -> _Text | None:
    if event.is_own:
        return None

    if event.state == "STOPPING" and event.cause == CauseCode.UNHEALTHY:
        return _Text(event.who, f"became unhealthy on {event.host}", event.why, is_failure=True)

    # This host was down during the failover, and has fetched its events later.
    if event.state == "RUNNING" and event.address:
        return _Text(event.who, f"started on {event.host}", event.why)

    # An operator has used supervisorctl, or one of two copies was stopped.
    if event.cause in (CauseCode.OPERATOR, CauseCode.CONFLICT):
        if event.state == "STOPPED":
            return _Text(event.who, f"stopped on {event.host}", event.why)
        if event.state == "RUNNING":
            return _Text(event.who, f"started on {event.host}", event.why)

    return None


def _history_text(entry: Entry, local_host: str) -> _Text | None:
    # This explains why a host that was down lists nothing about that time.
    if entry.code == "host_state_changed" and entry.state == "RUNNING" and entry.who == local_host:
        return _Text("", f"Supvisors started on {local_host}")

    if entry.code == "host_state_changed" and entry.state == "ISOLATED":
        return _Text(entry.who, "was isolated from the cluster", entry.why, is_failure=True)

    is_first_start = entry.cause == CauseCode.AUTOMATIC and not entry.address
    if entry.code == "plan_ended" and is_first_start and entry.who == entry.application:
        return _Text(entry.who, "was started automatically")

    # A supervisord that hangs reports the crash only when it resumes.
    is_recovery = entry.cause == CauseCode.RECOVERY and entry.who == entry.application
    if entry.code == "plan_began" and is_recovery:
        return _Text(entry.who, "was affected by a failure", entry.why, is_failure=True)

    # Its beginning is unknown if this host had no master then.
    if entry.code == "outage_ended":
        return None if entry.is_own else _Text(entry.who, "is no longer down")

    if entry.code in _ROUTINE_CODES:
        return None

    # Its reason is only a request number.
    if entry.code == "command_received":
        return _Text(entry.who, entry.what)

    if template := _SENTENCES.get(entry.code):
        sentence = template.format(who=entry.who, what=entry.what, state=entry.state)
        return _Text("", sentence, entry.why, entry.is_failure)
    return _Text(entry.who, entry.what, entry.why, entry.is_failure)
