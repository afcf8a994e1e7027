"""`supvisors availability`: prints how long applications had each health status."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Final

import typer

from supvisors.base.plain_text import json_text
from supvisors.cli.commands.status import OWN_GROUPS
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import JsonOption
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.show.tables import open_console, print_table

_COLUMNS: Final = {
    "HEALTHY": "healthy_ms",
    "PROGRESSING": "progressing_ms",
    "DEGRADED": "degraded_ms",
    "DOWN": "down_ms",
    "STOPPED": "stopped_ms",
    "NO DATA": "unknown_ms",
}


def availability(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[APPLICATION]...", help="The applications. The default is all of yours."
        ),
    ] = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show the availability of applications over the last 24 hours.

    The percentage is the part of the time in which an application was not Down. It leaves out the
    time in which the application was stopped on purpose, and the time without data. A host collects
    data only while its HTTP server runs. Durations are shown as hours, minutes and seconds.
    """
    supervisord = server.find_server(conf)
    listed = names or [
        each["application_name"]
        for each in server.call_rpc(supervisord, "get_all_applications_info")
        if each["application_name"] not in OWN_GROUPS
    ]
    found = server.call_for_each(supervisord, "get_availability", listed, is_strict=bool(names))
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
        else:
            titles = ("APPLICATION", "AVAILABLE", *_COLUMNS)
            print_table(open_console(), titles, list(map(_row, found)), is_first=True)


def _row(body: Mapping[str, Any]) -> tuple[str, ...]:
    percent = f"{body['percent']:.2f} %" if "percent" in body else "-"
    seconds = (round(body["total"][key] / 1000) for key in _COLUMNS.values())
    durations = (f"{each // 3600}:{each // 60 % 60:02}:{each % 60:02}" for each in seconds)
    return (body["application_name"], percent, *durations)
