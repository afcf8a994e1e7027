"""`supvisors status --plans`: shows the starts and stops that are in progress."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from rich.console import Console
from rich.text import Text

from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.show.causes import plan_cause
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.supervisord import AgentClient
from supvisors.domain.name_lists import listed
from supvisors.text.plain_text import printable

if TYPE_CHECKING:
    from supvisors.api.results import PlanBody

#: Lists of names are wrapped at this width, because a plan can have hundreds of them.
LINE_WIDTH: Final = 48


def show_plans(agent: AgentClient, as_json: bool) -> None:
    """Print the starts and stops in progress."""
    found = agent.get_plans()
    with suppress_broken_pipe():
        if as_json:
            print(json.dumps(found, indent=2))
        elif found:
            print_plans(open_console(), found, is_first=True)
        else:
            print("no starts or stops are in progress")


def print_plans(console: Console, found: Sequence[PlanBody], *, is_first: bool = False) -> None:
    """Print a table of the start and stop sequences in progress, or nothing if there are none."""
    print_table(
        console,
        ("PLAN", "APPLICATION", "IN PROGRESS", "WAITING", "WHY"),
        (
            (
                plan["verb"],
                plan["application_name"],
                _wrap_names(plan["active"]),
                _wrap_names(plan["waiting"]),
                plan["why"],
            )
            for plan in found
        ),
        is_first=is_first,
    )


def print_plan_summary(console: Console, found: Sequence[PlanBody]) -> None:
    """Print a line for the starts or stops that have one cause, followed by what they wait for."""
    by_cause: dict[tuple[str, str], list[PlanBody]] = {}
    for plan in found:
        by_cause.setdefault((plan["verb"], plan_cause(plan)), []).append(plan)

    console.print()
    for (verb, cause), plans in by_cause.items():
        names = listed(name for plan in plans for name in (*plan["active"], *plan["waiting"]))
        doing = "starting" if verb == "start" else "stopping"
        console.print(Text(printable(f"{doing} {names}: {cause}")))
        for wait in dict.fromkeys(wait for plan in plans for wait in plan["waits"]):
            console.print(Text(printable(f"  {wait}")))


def _wrap_names(names: Sequence[str]) -> Text:
    """Join names with commas, and wrap the text between names at `LINE_WIDTH`."""
    lines = [""]
    for name in map(printable, names):
        if lines[-1] and len(lines[-1]) + len(name) + 2 > LINE_WIDTH:
            lines[-1] += ","
            lines.append(name)
        else:
            lines[-1] += f", {name}" if lines[-1] else name
    return Text("\n".join(lines))


def plan_line(plan: PlanBody) -> str:
    """Summarize a start or stop sequence in one line, such as `starting web, db (3 waiting)`."""
    doing = "starting" if plan["verb"] == "start" else "stopping"
    names = ", ".join(plan["active"]) or plan["application_name"] or "…"
    waiting = f" ({len(plan['waiting'])} waiting)" if plan["waiting"] else ""
    return printable(f"{doing} {names}{waiting}")
