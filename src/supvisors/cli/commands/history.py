"""`supvisors history`: prints past crashes, host failures, elections and commands, one per line."""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable, Collection
from datetime import datetime, timedelta
from typing import Annotated

import typer

from supvisors.api.results import HistoryEntryBody
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import print_notice, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import (
    FilterArgument,
    JsonOption,
    as_namespec,
    check_names,
    expand,
    is_mentioned,
)
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.show.streaming import as_since
from supvisors.cli.show.tables import date_text
from supvisors.client.errors import CommandError
from supvisors.text.plain_text import json_text, printable


@top_level("Troubleshoot", 30)
def history(
    names: FilterArgument = None,
    since: Annotated[
        str,
        typer.Option(
            metavar="TIME",
            help="How far to go back: a duration (90s, 30m, 8h, 7d) or a date (2026-01-31T12:00).",
        ),
    ] = "8h",
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Show past crashes, host failures, elections and commands.

    Each line shows the time, the subject, the event and its cause, oldest first. The history covers
    hosts, master elections, plans, conflicts, operator commands, updates and crashes. A crash loop
    is one entry with a count, at the time of its latest crash. An automatic restart that keeps
    recurring is listed at most five times. To include every state change of programs, use
    'supvisors events --since 8h'.
    """
    agent = server.connect(conf)
    entries = agent.get_history(_age_s(as_since(since)))
    expanded = expand(agent, names or ())
    found = _mentioning([*(names or ()), *expanded], entries)
    if names and not found:  # a name that is in the history need not exist any more
        check_names(agent.get_status(), either=expanded)
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
            return
        for entry in found:
            print(line(entry))
        if not found:
            print(f"no history entries found (--since {since})")


def _mentioning(names: Collection[str], entries: list[HistoryEntryBody]) -> list[HistoryEntryBody]:
    """Return the history entries whose text has one of `names`, or all if `names` is empty."""
    subjects = [as_namespec(name).removesuffix(":*") for name in names]
    return [
        entry
        for entry in entries
        if not subjects
        or any(is_mentioned(name, (entry["who"], entry["what"], entry["why"])) for name in subjects)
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
