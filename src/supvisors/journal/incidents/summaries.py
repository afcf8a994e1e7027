"""Describes an incident in one sentence, which claims only what its entries show."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from supvisors.domain.model import application_of
from supvisors.domain.name_lists import first_names, with_verb
from supvisors.journal.incidents.model import EARLY_MS, Entry, Incident, Summary
from supvisors.journal.incidents.model import IncidentKind as Kind

NAMES_MAX: Final = 3


def summarize(incident: Incident, *, is_complete: bool) -> Summary:
    """Describe an incident. With `is_complete`, no event since its beginning is missing."""
    opening = incident.opening
    date_ms = opening.date_ms
    who = incident.subject
    why = ""

    match incident.kind:
        case Kind.CRASH:
            who = opening.who
            clauses = _crash_clauses(incident)
            why = opening.why
        case Kind.SELF_FENCE:
            date_ms = opening.first_ms or date_ms
            clauses = _self_fence_clauses(incident)
        case Kind.UPDATE:
            title, why = _update_result(incident)
            clauses = [title, *_downtime_clauses(incident)]
        case Kind.COMMAND | Kind.DRAIN:
            who = ""
            clauses = [opening.why, *_effect_clauses(incident)]
            why = _plan_failure(incident)
        case Kind.RETURN:
            clauses = [incident.title]
            if started := _starts(incident):
                why = f"started: {list_text(event.who for event in started)}"
        case _:
            clauses = [incident.title, *_effect_clauses(incident)]
            why = "; ".join(_host_notes(incident, is_complete=is_complete))

    return Summary(
        id=opening.id,
        date_ms=date_ms,
        kind=incident.kind,
        who=who,
        what="; ".join(filter(None, clauses)),
        why=why,
        is_failure=_has_failed(incident),
        entries=incident.entries,
    )


def list_text(names: Iterable[str]) -> str:
    """Join the first few distinct names, and count the others."""
    return first_names(sorted(set(names)), NAMES_MAX)


def duration_text(duration_ms: int) -> str:
    """Format a duration. It is rounded up, because it may be an upper bound."""
    if duration_ms < 120_000:
        return f"{max(1, math.ceil(duration_ms / 1000))} s"
    if duration_ms < 36_000_000:
        return f"{math.ceil(duration_ms / 60_000)} min"
    return f"{math.ceil(duration_ms / 3_600_000)} h"


def _starts(incident: Incident) -> list[Entry]:
    events = (entry for entry in incident.entries if entry.kind == "event" and not entry.is_own)
    return [event for event in events if event.state == "RUNNING"]


def _has_failed(incident: Incident) -> bool:
    if incident.kind in (Kind.LOSS, Kind.SELF_FENCE) or incident.down_now:
        return True

    # A host is also SILENT, and the cluster briefly has no master, after a clean shutdown.
    results = (entry for entry in incident.entries if entry.kind not in ("address", "master"))
    return any(entry.is_failure for entry in results) or _has_left_no_master(incident)


def _has_left_no_master(incident: Incident) -> bool:
    elections = [entry for entry in incident.entries if entry.code == "master_changed"]
    return bool(elections) and elections[-1].is_failure


# --- moves and downtime --------------------------------------------------------------------


def _moves(incident: Incident) -> list[Entry]:
    return [event for event in incident.recovered.values() if event.address not in ("", event.host)]


def _names(starts: Collection[Entry], stopped: set[str]) -> str:
    """Name the processes that have started, or their application if none of it was left behind."""
    left = stopped - {event.who for event in starts}
    incomplete = set(map(application_of, left))
    return list_text(
        event.who if event.application in incomplete else event.application for event in starts
    )


def _move_clause(names: str, moves: Collection[Entry]) -> str:
    return f"{names} moved to {list_text(event.host for event in moves)}" if moves else ""


def _effect_clauses(incident: Incident) -> list[str]:
    moves = _moves(incident)
    names = _names(moves, incident.stopped)

    # An operator may move a single process, while the others stay where they are.
    if incident.kind is Kind.COMMAND and len(moves) == 1:
        names = moves[0].who

    return [_move_clause(names, moves), *_downtime_clauses(incident, just_named=names)]


def _down_now_clause(incident: Incident) -> str:
    return f"{with_verb(incident.down_now, join=list_text)} down now" if incident.down_now else ""


def _downtime_clauses(incident: Incident, just_named: str = "") -> Iterator[str]:
    yield _down_now_clause(incident)

    needs_name = incident.down_now or list(incident.outages) != [just_named]
    for application in incident.outages:
        if application not in incident.down_now and (text := _downtime(incident, application)):
            yield f"{application} was {text}" if needs_name else text


def _downtime(incident: Incident, application: str) -> str:
    """Return how long an application was down, or '' if the beginning or the end is unknown."""
    outages = incident.outages[application]
    first, last = outages[0], outages[-1]

    # Its processes may have looked healthy on a host where they never served.
    if application in incident.diverted and first.began_ms is not None:
        began_ms = min(first.began_ms, incident.first_stops_ms[application])
        ended_ms = max(last.ended_ms, incident.last_start_ms(application))
        return f"down for up to {duration_text(ended_ms - began_ms)}"

    # The history omits frequent repeats, so a sum could be too small.
    if len(outages) > 1 and not first.follows_loss:
        return "down several times"

    # The status Down also ends when an operator stops the application.
    has_recovered = any(
        event.application == application and event.date_ms <= last.ended_ms + EARLY_MS
        for event in (*incident.recovered.values(), *_starts(incident))
    )
    if not has_recovered or first.began_ms is None or last.ended_ms <= first.began_ms:
        return ""

    accuracy = "up to" if first.follows_loss else "about"
    return f"down for {accuracy} {duration_text(last.ended_ms - first.began_ms)}"


# --- the kinds of incident -----------------------------------------------------------------


def _host_notes(incident: Incident, *, is_complete: bool) -> Iterator[str]:
    left = incident.stopped - {event.who for event in _moves(incident)}

    # The sentence already names an application that is down, and its failover may be in progress.
    left = {name for name in left if application_of(name) not in incident.down_now}
    if incident.kind is Kind.LOSS and is_complete and left:
        yield f"not moved: {list_text(left)}"

    if _has_left_no_master(incident):
        yield "this host then had no master, which a failover needs"


def _self_fence_clauses(incident: Incident) -> list[str]:
    stopped = list_text(map(application_of, incident.stopped))
    clauses = [f"lost contact with too many hosts, and stopped {stopped} to prevent a second copy"]

    starts = list(incident.recovered.values())
    if moves := _moves(incident):
        clauses.append(_move_clause(_names(moves, incident.stopped), moves))
    elif starts:
        # A host without a master records no outage, so only the events show how long it lasted.
        stop, start = incident.opening, starts[-1]
        pause_ms = (start.first_ms or start.date_ms) - (stop.first_ms or stop.date_ms)
        names = _names(starts, incident.stopped)
        clauses.append(f"{names} started again after {duration_text(pause_ms)}")

    return [*clauses, _down_now_clause(incident)]


def _crash_clauses(incident: Incident) -> list[str]:
    if incident.opening.count == 1:
        return [incident.title, _crash_result(incident), *_downtime_clauses(incident)]

    period = duration_text(incident.opening.date_ms - incident.began_ms)
    return [f"{incident.title} in {period}", _crash_result(incident), _down_now_clause(incident)]


def _crash_result(incident: Incident) -> str:
    crashes = incident.opening
    events = [entry for entry in incident.entries if entry.kind == "event"]
    last = next((event for event in reversed(events) if event.who == crashes.who), None)
    if last is None or last.state not in ("FATAL", "RUNNING"):
        return ""
    if last.state == "FATAL":
        return "became FATAL"

    # In a crash loop, the latest restart is probably not the end.
    if last.host == crashes.address:
        return "restarted" if crashes.count == 1 else ""

    moves = [event for event in _starts(incident) if event.host == last.host and event.address]
    if all(event.who == crashes.who for event in moves):
        return f"moved to {last.host}"

    # It has taken the rest of its application along.
    return _move_clause(_names(moves, {event.who for event in events}), moves)


def _plan_failure(incident: Incident) -> str:
    failures = [entry for entry in incident.entries if entry.code == "plan_failed"]
    return f"the {failures[-1].what}: {failures[-1].why}" if failures else ""


def _update_result(incident: Incident) -> tuple[str, str]:
    """Return an update's title, and the reason for its result followed by who has requested it."""
    milestones = [entry for entry in incident.entries if entry.kind == "update"]
    reasons = [entry.why for entry in reversed(milestones)]

    # The title of a failed update repeats its reason, which would then be shown twice.
    title = incident.title.replace(f" ({reasons[0]})", "")
    return title, "; ".join(filter(None, dict.fromkeys(reasons)))
