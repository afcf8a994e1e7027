"""`supvisors status`: what the agent of this host knows of all hosts, at one instant.

Invariants: warnings come last, where they are seen; nothing is cut when the output is no
terminal.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from datetime import timedelta
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.text import Text

from supvisors.cli.commands.plans import print_plans
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.errors import FAILURE, SUCCESS, until_reader_leaves
from supvisors.cli.remote import server
from supvisors.cli.remote.names import FilterArgument, complete_address, namespec_of
from supvisors.cli.show.console import BAD, BUSY, QUIET
from supvisors.cli.show.selection import select
from supvisors.cli.show.tables import MS_PER_S, Body, open_console, print_table, state_text
from supvisors.cli.show.watch import watch
from supvisors.shared.plain_text import printable

#: What `--check` prints when there is no warning: Nagios wants a line.
ALL_WELL: Final = "OK: no warnings"
#: What an operator wants of a process, as it is told.
_HELD: Final = {"stopped": "stopped by an operator", "disabled": "disabled"}
#: The groups of the agent and of the HTTP server.
OWN_GROUPS: Final = frozenset({"supvisors", "supvisors_http"})
#: The hosts of a process with more copies are only counted.
HOSTS_LISTED_MAX: Final = 5
#: From these ages in s on an age is told in another unit: seconds in it, and its name.
UNITS: Final = ((7200, 3600, "h"), (120, 60, "min"), (10, 1, "s"))


def status(
    names: FilterArgument = None,
    show_all: Annotated[
        bool,
        typer.Option(
            "--all", "-a", help="Also show Supvisors' own programs and the checksum of the rules."
        ),
    ] = False,
    failed: Annotated[
        bool, typer.Option("--failed", help="Show only hosts and programs that have a problem.")
    ] = False,
    address: Annotated[
        list[str] | None,
        typer.Option(
            metavar="HOST",
            show_default=False,
            help="Show only the named host and the programs that run on it. Can be repeated.",
            autocompletion=complete_address,
        ),
    ] = None,
    check: Annotated[
        bool,
        typer.Option(
            "--check", help="Print only the warnings, and exit with status 1 if there are any."
        ),
    ] = False,
    watched: Annotated[
        bool, typer.Option("--watch", help="Refresh the output every second, until Ctrl-C.")
    ] = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print the complete status as one JSON object.")
    ] = False,
    conf: ConfOption = None,
) -> int:
    """Show the state of all hosts and programs, and any warnings.

    The output lists the hosts, applications and processes, then the starts and stops in progress,
    then the warnings. COPIES is the number of running copies of a process, followed by the expected
    number if the rules determine one. A process has one line for each copy, unless it has more than
    five; 'supvisors facts NAME' lists them all.

    Supvisors' own programs are shown only if they are not running, and the checksum of the rules
    only if it differs between hosts.

    The exit status is 0 even if there are warnings, and 1 if the status is unavailable. For cron or
    Nagios, use --check, which prints one line for each warning, or a line that starts with 'OK:'.
    """
    if watched and (check or as_json):
        raise typer.BadParameter("--watch cannot be combined with --check or --json")
    where = server.find_server(conf)

    def look() -> Body:
        found = server.ask(where, "get_status")
        return select(found, names or (), address or (), failed=failed)

    def draw(console: Console) -> None:
        found = look()
        # The agent's clock may differ from ours.
        now_ms = found["now_ms"]
        named = {name.partition(":")[0] for name in names or ()}
        show_status(console, found, now_ms, show_all=show_all, named=named)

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


def show_status(
    console: Console,
    found: Body,
    now_ms: int,
    *,
    show_all: bool = False,
    named: Collection[str] = (),
) -> None:
    """Print a status as `supvisors.get_status` gives it.

    Args:
        now_ms: date of now on the clock of the agent that was asked, in POSIX ms.
        show_all: include our own programs and the rules digest even if they are as expected.
        named: the applications that the user asked for, which are never hidden.
    """
    master = found["master"]
    leader = (f"master {printable(master)}", "bold") if master else ("no master", BAD)
    console.print(Text.assemble("Supvisors  ", state_text(found["supvisors"]), "  ", leader))
    if "cluster" in found:
        console.print(Text(printable(_cluster(found["cluster"])), QUIET))
    intents = {(each["kind"], each["name"]): each["wanted"] for each in found["intents"]}
    rules = found.get("rules", {})
    copies = _held_copies(intents)
    has_rules = any(rules.values()) if show_all else len(set(rules.values())) > 1
    hidden = set() if show_all else _healthy_own_groups(found).difference(named)
    # A host that has just joined or returned is RUNNING shortly before its absence is cleared.
    running = {b["address_name"] for b in found["addresses"] if b["statename"] == "RUNNING"}
    absent = set(found.get("absent", ())) - running
    print_table(
        console,
        ("HOST", "STATE", "LOADING", "LAST SEEN", *(["RULES"] if has_rules else []), ""),
        (
            (
                printable(name := body["address_name"]),
                state_text(body),
                f"{body['loading']} %",
                _age(body["local_time"], now_ms),
                *([_digest(rules.get(name))] if has_rules else []),
                _marks(name, master, intents, absent),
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
            if body["application_name"] not in hidden
        ),
    )
    print_table(
        console,
        ("PROCESS", "STATE", "COPIES", "HOST", "PID", "UPTIME", ""),
        (
            (
                printable(name := namespec_of(body)),
                *cells,
                _remark(body, intents.get(("process", name), ""), copies.get(name, ())),
            )
            for body in found["processes"]
            if body["application_name"] not in hidden
            for cells in _process_cells(body, _copies_of(found, body), now_ms)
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


def _copies_of(found: Body, process: Body) -> Body:
    """Return the entry of a process in `copies`."""
    copies: Body = found["copies"].get(namespec_of(process), {})
    return copies


def _healthy_own_groups(found: Body) -> set[str]:
    """Return those of our own groups that are running wherever they should."""
    healthy = set(OWN_GROUPS)
    for body in found["processes"]:
        if body["application_name"] in OWN_GROUPS:
            copies = _copies_of(found, body)
            if body["statename"] != "RUNNING" or copies.get("running") != copies.get("expected"):
                healthy.discard(body["application_name"])
    return healthy


def _process_cells(body: Body, copies: Body, now_ms: int) -> Iterator[tuple[str | Text, ...]]:
    """Yield state, count, host, pid and uptime: for each copy, or once for the whole process."""
    count = Text(str(copies.get("running", "")))
    if "expected" in copies:
        style = "" if copies["running"] == copies["expected"] else BUSY
        count = Text(f"{copies['running']}/{copies['expected']}", style)
    for copy in copies.get("hosts", ()):
        uptime = _uptime(now_ms - copy["started_ms"]) if copy["started_ms"] else ""
        yield state_text(copy), count, copy["address"], str(copy["pid"] or ""), uptime
    if not copies.get("hosts"):
        hosts = body["addresses"]
        where = f"{len(hosts)} hosts" if len(hosts) > HOSTS_LISTED_MAX else ", ".join(hosts)
        yield state_text(body, is_bad=not body["expected_exit"]), count, where, "", ""


def _uptime(duration_ms: int) -> str:
    """Return a duration as supervisorctl shows an uptime, such as `2 days, 3:04:05`."""
    return str(timedelta(seconds=max(0, duration_ms) // MS_PER_S))


def _cluster(cluster: Body) -> str:
    """Return role, server and lease of the agent that was asked, in one line."""
    is_hub = cluster["topology"] == "hub"
    parts = [f"this host is a {cluster['role']} in {'NATS' if is_hub else 'star'} mode"]
    parts += [f"status from {cluster['through']}"] if cluster["through"] else []
    if is_hub:
        parts.append(f"server {cluster['server']}" if cluster["server"] else "no server connected")
    if (lease := cluster.get("lease")) is not None:
        renewed = f"token {lease['token']}, renewed {lease['age_ms'] / MS_PER_S:.1f} s ago"
        holder = f"{lease['holder']}, {renewed}" if lease["holder"] else "no host"
        parts.append(f"master lease held by {holder}")
    parts.append(f"directors {', '.join(cluster['directors'])}")
    return "; ".join(parts)


def _marks(
    address: str, master: str, intents: Mapping[tuple[str, str], str], absent: Collection[str]
) -> Text:
    """Return what is special about an address."""
    is_drained = intents.get(("address", address)) == "drained"
    marks = [("master", "bold")] if address == master else []
    marks += [("drained", BUSY)] if is_drained else []
    marks += [("switched off (absent)", QUIET)] if address in absent else []
    return Text(", ").join(Text(*mark) for mark in marks)


def _held_copies(intents: Mapping[tuple[str, str], str]) -> dict[str, list[str]]:
    """Return by namespec the addresses whose copies operators hold back."""
    copies: dict[str, list[str]] = {}
    for (kind, name), wanted in intents.items():
        process, _, address = name.partition(" at ")
        if kind == "process" and address and wanted in _HELD:
            copies.setdefault(process, []).append(address)
    return copies


def _remark(body: Body, wanted: str, copies: Collection[str]) -> Text:
    """Return whether a process has crashed, and where operators have stopped or disabled it."""
    places = f"stopped by an operator on {printable(', '.join(copies))}" if copies else ""
    marks = [] if body["expected_exit"] else [Text("unexpected exit", BAD)]
    marks += [Text(held, QUIET)] if (held := _HELD.get(wanted, places)) else []
    return Text(", ").join(marks)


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
