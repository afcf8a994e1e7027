"""`supvisors plans`: what is being started and stopped, and how far it is."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from rich.console import Console
from rich.text import Text

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.names import JsonOption
from supvisors.cli.show.tables import Body, open_console, print_table
from supvisors.shared.plain_text import printable

#: A plan of a large application has hundreds of names.
LINE_WIDTH: Final = 48


def plans(as_json: JsonOption = False, conf: ConfOption = None) -> None:
    """Show the starts and stops that are in progress.

    A plan is a sequence of starts and stops that the master executes, for example to start an
    application or to recover from the failure of a program or a host.
    """
    found = server.call(conf, "get_plans")
    with until_reader_leaves():
        if as_json:
            print(json.dumps(found, indent=2))
        elif found:
            print_plans(open_console(), found, is_first=True)
        else:
            print("no starts or stops are in progress")


def print_plans(console: Console, found: Sequence[Body], *, is_first: bool = False) -> None:
    """Print plans as `supvisors.get_plans` gives them; nothing when there is none."""
    print_table(
        console,
        ("PLAN", "APPLICATION", "IN PROGRESS", "WAITING", "WHY"),
        (
            (
                plan["verb"],
                plan["application_name"],
                _folded(plan["active"]),
                _folded(plan["waiting"]),
                plan["why"],
            )
            for plan in found
        ),
        is_first=is_first,
    )


def _folded(names: Sequence[str]) -> Text:
    """Return names in lines that are no longer than `LINE_WIDTH`, unless a name is."""
    lines = [""]
    for name in map(printable, names):
        if lines[-1] and len(lines[-1]) + len(name) + 2 > LINE_WIDTH:
            lines[-1] += ","
            lines.append(name)
        else:
            lines[-1] += f", {name}" if lines[-1] else name
    return Text("\n".join(lines))


def plan_line(plan: Body) -> str:
    """Return a plan as a short line: what is under way, and how much waits."""
    doing = "starting" if plan["verb"] == "start" else "stopping"
    names = ", ".join(plan["active"]) or plan["application_name"] or "…"
    waiting = f" ({len(plan['waiting'])} waiting)" if plan["waiting"] else ""
    return printable(f"{doing} {names}{waiting}")
