"""Groups history entries and process events into incidents, for `supvisors history` and the web UI.

`grouping.py` decides which entries belong together, `summaries.py` describes each incident, and
`leftovers.py` describes the other entries that matter to an operator. All of it is a pure function
of the entries. docs/internals/incidents.md lists the evidence that each claim needs.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from operator import attrgetter

from supvisors.journal.incidents.grouping import Grouping
from supvisors.journal.incidents.leftovers import describe_leftovers
from supvisors.journal.incidents.model import Entry, Summary
from supvisors.journal.incidents.summaries import summarize

__all__ = ["Entry", "Summary", "find_incidents"]


def find_incidents(
    entries: Iterable[Entry], *, local_host: str, down_now: Collection[str], complete_ms: float
) -> list[Summary]:
    """Return the incidents and the other notable entries, the oldest first.

    Args:
        local_host: the host that has recorded the entries.
        down_now: the applications that are known to be Down at present.
        complete_ms: the events from this time to the present were read. It is infinite for a
            period in the past.
    """
    ordered = sorted(entries, key=attrgetter("date_ms"))
    for entry in ordered:
        if entry.code in ("events_lost", "events_unconfirmed"):
            complete_ms = max(complete_ms, entry.date_ms)

    grouping = Grouping(ordered)
    for application in down_now:
        if suspect := grouping.suspects.get(application):
            suspect.down_now.append(application)

    summaries = [
        summarize(incident, is_complete=complete_ms < incident.began_ms)
        for incident in grouping.incidents
    ]
    leftovers = (entry for entry in ordered if entry not in grouping.owners)
    summaries += describe_leftovers(leftovers, local_host)
    return sorted(summaries, key=attrgetter("date_ms"))
