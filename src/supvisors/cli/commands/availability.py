"""`supvisors status --availability`: prints how long applications had each health status."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

from supvisors.api.results import AvailabilityBody
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.supervisord import AgentClient
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.text.plain_text import json_text

_Duration = Literal[
    "healthy_ms", "progressing_ms", "degraded_ms", "down_ms", "stopped_ms", "unknown_ms"
]
_COLUMNS: Final[dict[str, _Duration]] = {
    "HEALTHY": "healthy_ms",
    "PROGRESSING": "progressing_ms",
    "DEGRADED": "degraded_ms",
    "DOWN": "down_ms",
    "STOPPED": "stopped_ms",
    "NO DATA": "unknown_ms",
}


def show_availability(agent: AgentClient, names: Sequence[str], as_json: bool) -> None:
    """Print the last 24 hours of the named applications, or of all except Supvisors' own."""
    if names:
        found = [agent.get_availability(name) for name in names]
    else:
        every = (each["application_name"] for each in agent.get_all_applications_info())
        listed = [name for name in every if name not in OWN_GROUPS]
        found = server.query_listed(agent.get_availability, listed)
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
        else:
            titles = ("APPLICATION", "AVAILABLE", *_COLUMNS)
            print_table(open_console(), titles, list(map(_row, found)), is_first=True)


def _row(body: AvailabilityBody) -> tuple[str, ...]:
    percent = f"{body['percent']:.2f} %" if "percent" in body else "-"
    seconds = (round(body["total"][key] / 1000) for key in _COLUMNS.values())
    durations = (f"{each // 3600}:{each // 60 % 60:02}:{each % 60:02}" for each in seconds)
    return (body["application_name"], percent, *durations)
