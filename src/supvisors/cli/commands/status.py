"""`supvisors status`: what the agent of this host knows of all hosts, at one instant.

Must not touch: the way to the agent (`cli/remote/server.py`); which part is shown (`selection.py`).
Invariants: warnings come last, where they are seen; nothing is cut when the output is no
terminal.
Tests: tests/cli/test_status.py, tests/live/test_status.py.
"""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Mapping
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.text import Text

from supvisors.cli.commands.plans import print_plans
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import FAILURE, SUCCESS, until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.names import complete_address, complete_any
from supvisors.cli.show.console import BAD, BUSY, QUIET
from supvisors.cli.show.selection import namespec_of, select
from supvisors.cli.show.tables import MS_PER_S, Body, open_console, print_table, state_text
from supvisors.cli.show.watch import watch
from supvisors.shared.plain_text import printable

#: What `--check` prints when there is no warning: Nagios wants a line.
ALL_WELL: Final = "OK: no warnings"
#: What an operator wants of a process, as it is told.
_HELD: Final = {"stopped": "stopped by an operator", "disabled": "disabled"}
#: From these ages in s on an age is told in another unit: seconds in it, and its name.
UNITS: Final = ((7200, 3600, "h"), (120, 60, "min"), (10, 1, "s"))


def status(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[NAME]...",
            show_default=False,
            help="Only these: applications, processes 'group:name', or addresses.",
            autocompletion=complete_any,
        ),
    ] = None,
    failed: Annotated[
        bool, typer.Option("--failed", help="Only what is not as it should be.")
    ] = False,
    address: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ADDRESS",
            show_default=False,
            help="Only what is on this address.",
            autocompletion=complete_address,
        ),
    ] = None,
    check: Annotated[
        bool,
        typer.Option("--check", help="Print the warnings alone, and end with 1 if there is one."),
    ] = False,
    watched: Annotated[
        bool, typer.Option("--watch", help="Show it anew every second, until Ctrl-C.")
    ] = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print one JSON object, with the bodies of the events.")
    ] = False,
    conf: ConfOption = None,
) -> int:
    """Show the state of all hosts and programs, and any warnings.

    The agent of one host is asked, through its supervisord, what it knows of all. It tells the
    state of Supvisors and its master, addresses, applications and processes, and the plans under
    way. What an operator should look at, and why, stands last, as warnings.

    It ends with 0, also when there are warnings, and with 1 when the status cannot be had. With
    --check it is for cron and Nagios: one line for each warning, or one that begins with 'OK:'.
    """
    if watched and (check or as_json):
        raise typer.BadParameter("--watch goes without --check and --json")
    where = server.find_server(conf)

    def look() -> Body:
        found = server.ask(where, "get_status")
        return select(found, names or (), address or (), failed=failed)

    def draw(console: Console) -> None:
        show_status(console, look(), time.time_ns() // 1_000_000)

    if watched:
        watch(draw)
        return SUCCESS
    if not (check or as_json):
        with until_reader_leaves():
            draw(open_console())
        return SUCCESS
    found = look()
    with until_reader_leaves():
        if as_json:
            print(json.dumps(found, indent=2))
        else:
            print(*(map(printable, found["warnings"] or [ALL_WELL])), sep="\n")
    return FAILURE if check and found["warnings"] else SUCCESS


def show_status(console: Console, found: Body, now_ms: int) -> None:
    """Print a status as `supvisors.get_status` gives it.

    Args:
        now_ms: date of now on the clock of the agent that was asked, in POSIX ms.
    """
    master = found["master"]
    leader = (f"master {printable(master)}", "bold") if master else ("no master", BAD)
    console.print(Text.assemble("Supvisors  ", state_text(found["supvisors"]), "  ", leader))
    if "cluster" in found:
        console.print(Text(printable(_cluster(found["cluster"])), QUIET))
    intents = {(each["kind"], each["name"]): each["wanted"] for each in found["intents"]}
    rules, copies = found.get("rules", {}), _held_copies(intents)
    has_rules = any(rules.values())
    print_table(
        console,
        ("ADDRESS", "STATE", "LOADING", "LAST TICK", *(["RULES"] if has_rules else []), ""),
        (
            (
                printable(name := body["address_name"]),
                state_text(body),
                f"{body['loading']} %",
                _age(body["local_time"], now_ms),
                *([_digest(rules.get(name))] if has_rules else []),
                _marks(name, master, intents, found.get("absent", ())),
            )
            for body in found["addresses"]
        ),
    )
    print_table(
        console,
        ("APPLICATION", "STATE", "FAILURES"),
        (
            (printable(body["application_name"]), state_text(body), _failures(body))
            for body in found["applications"]
        ),
    )
    print_table(
        console,
        ("PROCESS", "STATE", "ON", ""),
        (
            (
                printable(name := namespec_of(body)),
                state_text(body, is_bad=not body["expected_exit"]),
                _where(body),
                _held(intents.get(("process", name), ""), copies.get(name, ())),
            )
            for body in found["processes"]
        ),
    )
    print_plans(console, found["plans"])
    notes = found.get("notes", ())
    if notes or found["warnings"]:
        console.print()
    for note in notes:
        console.print(Text(f"note: {printable(note)}", QUIET))
    for warning in found["warnings"]:
        console.print(Text.assemble(("warning: ", f"bold {BUSY}"), (printable(warning), BUSY)))


def _cluster(cluster: Body) -> str:
    """Return role, server and lease of the agent that was asked, in one line."""
    is_hub = cluster["topology"] == "hub"
    parts = [f"{cluster['role']} {'on a hub' if is_hub else 'in a star'}"]
    parts += [f"shown through {cluster['through']}"] if cluster["through"] else []
    parts += [f"server {cluster['server']}" if cluster["server"] else "no server"] if is_hub else []
    if (lease := cluster.get("lease")) is not None:
        renewed = f"token {lease['token']}, renewed {lease['age_ms'] / MS_PER_S:.1f} s ago"
        parts.append(f"lease of {lease['holder']}, {renewed}" if lease["holder"] else "lease free")
    return "; ".join(parts)


def _marks(
    address: str, master: str, intents: Mapping[tuple[str, str], str], absent: Collection[str]
) -> Text:
    """Return what is special about an address."""
    is_drained = intents.get(("address", address)) == "drained"
    marks = [("master", "bold")] if address == master else []
    marks += [("drained", BUSY)] if is_drained else []
    marks += [("absent on purpose", QUIET)] if address in absent else []
    return Text(", ").join(Text(*mark) for mark in marks)


def _held_copies(intents: Mapping[tuple[str, str], str]) -> dict[str, list[str]]:
    """Return by namespec the addresses whose copies operators hold back."""
    copies: dict[str, list[str]] = {}
    for (kind, name), wanted in intents.items():
        process, _, address = name.partition(" at ")
        if kind == "process" and address and wanted in _HELD:
            copies.setdefault(process, []).append(address)
    return copies


def _held(wanted: str, copies: Collection[str]) -> Text:
    """Return what operators hold back of a process: all of it, or its copies on some hosts."""
    places = f"stopped by an operator on {printable(', '.join(copies))}" if copies else ""
    return Text(_HELD.get(wanted, places), QUIET)


def _digest(digest: str | None) -> Text:
    """Return which rules an address has; None stands for one that does not tell."""
    return Text("") if digest is None else Text(printable(digest) or "none")


def _age(date_ms: int, now_ms: int) -> Text:
    """Return how long ago a date is; 0 stands for never."""
    if not date_ms:
        return Text("never", QUIET)
    age_s = max(0, now_ms - date_ms) / MS_PER_S
    for least_s, unit_s, unit in UNITS:
        if age_s >= least_s:
            return Text(f"{age_s / unit_s:.0f} {unit} ago")
    return Text(f"{age_s:.1f} s ago")


def _failures(body: Body) -> Text:
    if body["major_failure"]:
        return Text("major, minor" if body["minor_failure"] else "major", BAD)
    return Text("minor" if body["minor_failure"] else "", BUSY)


def _where(body: Body) -> Text:
    places = ", ".join(map(printable, body["addresses"]))
    return Text(places) if body["expected_exit"] else Text("unexpected exit", BAD)
