"""`supvisors history`: prints past incidents, or every entry of the history."""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta

import click

from supvisors.api.results import HistoryEntryBody, IncidentBody
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import print_notice, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import (
    as_namespec,
    check_names,
    expand,
    filter_argument,
    is_mentioned,
    json_option,
)
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.streaming import as_since
from supvisors.cli.show.tables import date_text
from supvisors.client.errors import CommandError
from supvisors.text.plain_text import json_text, printable


@top_level("Troubleshoot", 30)
@filter_argument
@click.option(
    "--since",
    metavar="TIME",
    help="How far to go back: a duration (90s, 30m, 8h, 7d) or a date (2026-01-31T12:00).",
)
@click.option("--verbose", "-v", is_flag=True, help="List every entry instead of the incidents.")
@json_option
@conf_option
def history(
    names: Sequence[str] = (),
    since: str = "8h",
    verbose: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Show past host failures, crashes, updates and commands.

    Each line is one incident, oldest first: what happened, where the programs went, and how long
    they were down. A crash loop is one line with a count, at the time of its latest crash and with
    the cause of its first. A run of ten minutes ends the loop.

    --verbose and --json list every entry, including the states of hosts, master elections and
    plans. An automatic restart that keeps recurring is listed at most five times. To include every
    state change of programs, use 'supvisors events --since 8h'.
    """
    agent = server.connect(conf)
    seconds = _age_s(as_since(since))

    incidents = None
    if not verbose and not as_json:
        try:
            incidents = agent.get_incidents(seconds=seconds)
        except CommandError as error:
            # An agent whose disk hangs still has the entries. Otherwise this raises.
            agent.get_history(0)
            print_notice(f"listing every entry, because the incidents are unavailable: {error}")

    expanded = expand(agent, names)
    wanted = [*names, *expanded]
    entries = []
    if incidents is None:
        entries = _mentioning(wanted, agent.get_history(seconds))
        lines = [line(entry) for entry in entries]
    else:
        lines = [_incident_text(incident) for incident in _involving(wanted, incidents)]

    if names and not lines:  # a name that is in the history need not exist any more
        check_names(agent.get_status(), either=expanded)

    with suppress_broken_pipe():
        if as_json:
            print(json_text(entries, indent=2))
        else:
            missing = "history entries" if incidents is None else "incidents"
            print("\n".join(lines) or f"no {missing} found (--since {since})")


def _incident_text(incident: IncidentBody) -> str:
    """Format an incident as one line in the local time zone, and its reason as a second one."""
    date = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(incident["date_ms"] // 1000))
    sentence = f"{incident['who']} {incident['what']}".lstrip()
    text = f"{date}  {printable(sentence)}"
    if incident["why"]:
        text += f"\n{' ' * len(date)}    {printable(incident['why'])}"
    return text


def _has_any(names: Collection[str], texts: Collection[str]) -> bool:
    """Return whether the texts have one of `names`, or `names` is empty."""
    subjects = (as_namespec(name).removesuffix(":*") for name in names)
    return not names or any(is_mentioned(subject, texts) for subject in subjects)


def _involving(names: Collection[str], incidents: list[IncidentBody]) -> list[IncidentBody]:
    return [
        incident
        for incident in incidents
        if _has_any(names, (incident["what"], incident["why"], *incident["names"]))
    ]


def _mentioning(names: Collection[str], entries: list[HistoryEntryBody]) -> list[HistoryEntryBody]:
    """Return the history entries whose text has one of `names`, or all if `names` is empty."""
    return [
        entry for entry in entries if _has_any(names, (entry["who"], entry["what"], entry["why"]))
    ]


def line(entry: HistoryEntryBody) -> str:
    """Format a history entry as one line, with its timestamp in the local time zone."""
    who = f"{entry['who']}: " if entry["who"] else ""
    why = f" ({entry['why']})" if entry["why"] else ""
    first = f" since {date_text(entry['first_ms'])}" if entry["count"] > 1 else ""
    return printable(f"{date_text(entry['date_ms'])}  {who}{entry['what']}{first}{why}")


class InterleavedHistory:
    """Prints history entries between the process events of `supvisors events --since`.

    Args:
        conf: the configuration of the supervisord to query, or None for the default.
        since: the start of the period, as a point in time or an age.
        write: prints a line.
        about: names of applications, processes and hosts. If there are any, only the entries that
            mention one of them are printed.
    """

    def __init__(
        self,
        conf: str | None,
        since: datetime | timedelta,
        write: Callable[[str], object],
        about: Collection[str] = (),
    ) -> None:
        self._write = write
        self._entries: deque[HistoryEntryBody] = deque()
        try:
            found = _mentioning(about, server.connect(conf).get_history(_age_s(since)))
            self._entries += (each for each in found if each["kind"] != "crash")  # these are events
        except CommandError as error:
            print_notice(
                f"showing only process events, because the cluster history is unavailable: {error}"
            )

    def before(self, t_ms: float) -> None:
        """Print the history entries up to `t_ms` (POSIX ms, inclusive) not yet printed."""
        while self._entries and self._entries[0]["date_ms"] <= t_ms:
            self._write(line(self._entries.popleft()))


def _age_s(since: datetime | timedelta) -> int:
    if isinstance(since, timedelta):
        return math.ceil(since.total_seconds())
    return max(0, math.ceil(time.time() - since.timestamp()))
