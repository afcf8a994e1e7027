"""`supvisors status`: shows a snapshot of the cluster, as this host's agent sees it.

Warnings are printed last, so that they stay on the screen. Lines are not truncated if the output
is not a terminal.
"""

from __future__ import annotations

import json
import math
import signal
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING, Final

import click
from rich.console import Console
from rich.text import Text

from supvisors.cli.command_table import top_level
from supvisors.cli.errors import FAILURE, SUCCESS, suppress_broken_pipe
from supvisors.cli.remote import server
from supvisors.cli.remote.names import (
    complete_address,
    expand,
    filter_argument,
    json_option,
    namespec_of,
)
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.causes import (
    OWN_GROUPS,
    CauseWarning,
    ago,
    headline,
    is_last_known,
    missing_hosts,
    warning_lines,
    warnings_by_cause,
)
from supvisors.cli.show.console import BAD, BUSY, QUIET, STYLES
from supvisors.cli.show.health import (
    copies_text,
    health_text,
    is_health_shown,
    last_known_text,
    least_healthy_host,
    others_text,
    ready_text,
    suspended_text,
)
from supvisors.cli.show.tables import MS_PER_S, open_console, print_table, state_text
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.text.plain_text import printable

if TYPE_CHECKING:
    from supvisors.api.results import (
        ApplicationBody,
        ClusterBody,
        CopiesBody,
        DeploymentStatusBody,
        HealthBody,
        ProcessBody,
        StandbysBody,
        StatusBody,
    )

#: Printed by `--check` if there are no warnings, because Nagios requires a line of output.
NO_WARNINGS_TEXT: Final = "OK: no warnings"
#: The labels of the intents that keep a process from running.
_INTENT_LABELS: Final = {
    "stopped": "stopped by an operator",
    "disabled": "disabled",
    "surplus": "scaled down",
}
#: If a process runs on more hosts than this, only the number of hosts is shown.
HOSTS_LISTED_MAX: Final = 5
#: A smaller age is shown with tenths of a second.
RECENT_S: Final = 10
#: The pause between two refreshes of `--watch`.
WATCH_PERIOD_S: Final = 1.0


@top_level("Monitor", 10)
@filter_argument
@click.option(
    "--all",
    "-a",
    "--verbose",
    "show_all",
    is_flag=True,
    help="Show every warning, the states of the event interface, Supvisors' own programs "
    "and the checksum of the rules.",
)
@click.option("--failed", is_flag=True, help="Show only hosts and programs that have a problem.")
@click.option(
    "--host",
    "--address",
    "address",
    multiple=True,
    metavar="HOST",
    help="Show only the named host and the programs that run on it. Can be repeated.",
    shell_complete=complete_address,
)
@click.option(
    "--check",
    is_flag=True,
    help="Print only the warnings, and exit with status 1 if there are any.",
)
@click.option(
    "--watch", "watched", is_flag=True, help="Refresh the output every second, until Ctrl-C."
)
@click.option("--plans", is_flag=True, help="Show only the starts and stops in progress.")
@click.option("--conflicts", is_flag=True, help="Show only programs that run on too many hosts.")
@click.option(
    "--availability", is_flag=True, help="Show the last 24 hours of all or the named applications."
)
@json_option
@conf_option
def status(
    names: Sequence[str] = (),
    show_all: bool = False,
    failed: bool = False,
    address: Sequence[str] = (),
    check: bool = False,
    watched: bool = False,
    plans: bool = False,
    conflicts: bool = False,
    availability: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> int:
    """Show the state of all hosts and programs, and any warnings.

    The first line describes the worst problem. The column HEALTH shows Healthy, Progressing,
    Degraded or Down, or Stopped for an application that need not run. There is one warning for each
    cause, followed by its effects.

    The output lists the hosts, applications and processes, then the starts and stops in progress,
    then the warnings. COPIES is the number of running copies of a process, followed by the expected
    number if the rules determine one. A process has one line for each copy, unless it has more than
    five; 'supvisors why NAME' lists them all.

    A line before the warnings shows the progress of 'supvisors cluster update', and for ten minutes
    its result.

    STANDBYS lists the hosts that could take over an application with failover now, and why other
    hosts could not.

    A process that has not passed its health checks is shown as RUNNING (waiting), RUNNING (late) or
    RUNNING (unhealthy), with the reason. The last two cause a warning and match --failed. One whose
    host does not respond is shown as RUNNING (last known), unless a master has given up that host.

    Supvisors' own programs are shown only if they are not running, and the checksum of the rules
    only if it differs between hosts.

    The percentage of --availability is the part of the time in which an application was not Down.
    It leaves out the time in which the application was stopped on purpose, and the time without
    data. A host collects data only while its HTTP server runs.

    The exit status is 0 even if there are warnings, and 1 if the status is unavailable. For cron or
    Nagios, use --check, which prints one line for each warning, or a line that starts with 'OK:'.
    """
    if plans or conflicts or availability:
        options = {
            "--plans": plans,
            "--conflicts": conflicts,
            "--availability": availability,
            "NAME": names and not availability,
            "--all": show_all,
            "--failed": failed,
            "--host": address,
            "--check": check,
            "--watch": watched,
        }
        part, *others = (option for option, value in options.items() if value)
        if others:
            raise click.BadParameter(f"{part} cannot be combined with {others[0]}")
        _show_part(server.connect(conf), part, names, as_json)
        return SUCCESS
    if watched and (check or as_json):
        raise click.BadParameter("--watch cannot be combined with --check or --json")
    agent = server.connect(conf)

    def selected(found: StatusBody) -> StatusBody:
        if not (names or address or failed):
            return found
        from supvisors.cli.show.selection import select

        return select(found, expand(agent, names), address, failed=failed)

    def draw(console: Console) -> None:
        whole = agent.get_status()
        found = selected(whole)
        style = STYLES.get(whole["cluster_health"], BUSY) if found["problems"] else ""
        console.print(Text(printable(headline(whole, found)), style))

        # The agent's clock may differ from ours.
        now_ms = found["now_ms"]
        named = {name.partition(":")[0] for name in names}
        show_status(console, found, now_ms, show_all=show_all, named=named)

    if watched:
        _watch(draw)
        return SUCCESS
    if not (check or as_json):
        with suppress_broken_pipe():
            draw(open_console())
        return SUCCESS
    return _print_for_script(selected(agent.get_status()), check=check, as_json=as_json)


def _print_for_script(found: StatusBody, *, check: bool, as_json: bool) -> int:
    """Print the output of `--check` or `--json`, and return the exit status."""
    from supvisors.domain.notice import WITNESS_NOTE  # plain `status` needs nothing of `domain`

    with suppress_broken_pipe():
        if as_json:
            print(json.dumps(found, indent=2))
        else:
            lines = warning_lines(found) or [NO_WARNINGS_TEXT]
            # Monitoring that only says OK would suggest that two hosts can fail over.
            if WITNESS_NOTE in found["notes"]:
                lines = [*lines, f"note: {WITNESS_NOTE}"]
            print(*map(printable, lines), sep="\n")
    return FAILURE if check and found["warnings"] else SUCCESS


def _show_part(agent: AgentClient, option: str, names: Sequence[str], as_json: bool) -> None:
    from supvisors.cli.commands import availability, conflicts, plans  # slow to import

    if option == "--plans":
        plans.show_plans(agent, as_json)
    elif option == "--conflicts":
        conflicts.show_conflicts(agent, as_json)
    else:
        availability.show_availability(agent, names, as_json)


def show_status(
    console: Console,
    found: StatusBody,
    now_ms: int,
    *,
    show_all: bool = False,
    named: Collection[str] = (),
) -> None:
    """Print the hosts, applications, processes, starts and stops in progress, and warnings.

    Args:
        found: the result of `supvisors.get_status`.
        now_ms: the current POSIX time in milliseconds, by the clock of the responding agent.
        show_all: as the option `--all`.
        named: the applications that the user asked for, which are never hidden.
    """
    master = found["master"]
    if show_all:
        leader = (f"master {printable(master)}", "bold") if master else ("no master", BAD)
        summary = _level_text(found["cluster_health"]), "  ", state_text(found["supvisors"])
        console.print(Text.assemble("Supvisors  ", *summary, "  ", leader))
    if "cluster" in found:
        console.print(Text(printable(_describe_cluster(found["cluster"])), QUIET))
    intents = {
        (each["kind"], each["name"]): each["wanted"]
        for each in found["intents"]
        if not each["address"]
    }
    rules = found["rules"]
    copies = _stopped_copies(found)
    has_rules = any(rules.values()) if show_all else len(set(rules.values())) > 1
    health = _health_by_process(found)
    hidden = set() if show_all else _healthy_own_groups(found).difference(named)
    missing = set(missing_hosts(found["addresses"]))
    # A host that has just joined or returned is RUNNING shortly before its absence is cleared.
    absent = missing.intersection(found["absent"])
    reserved = ["RESERVED"] if any(body["loading"] for body in found["addresses"]) else []
    print_table(
        console,
        ("HOST", "STATE", *reserved, "LAST SEEN", *(["RULES"] if has_rules else []), ""),
        (
            (
                printable(name := body["address_name"]),
                state_text(body),
                *([f"{body['loading']} %"] if reserved else []),
                _age(body["local_time"], now_ms),
                *([_digest(rules.get(name))] if has_rules else []),
                _host_labels(name, master, intents, absent),
            )
            for body in found["addresses"]
        ),
    )
    _print_applications(console, found, hidden, show_all=show_all)

    suspended: dict[str, dict[str, int]] = {}
    for each in found.get("suspensions", []):
        suspended.setdefault(each["namespec"], {})[each["address"]] = each["since_ms"]
    print_table(
        console,
        ("PROCESS", "STATE", "COPIES", "HOST", "PID", "UPTIME", ""),
        (
            (
                printable(name := namespec_of(body)),
                *cells,
                _remark(body, intents.get(("process", name), ""), copies.get(name, ()), reason),
            )
            for body in found["processes"]
            if body["application_name"] not in hidden
            for cells, reason in _process_cells(
                body,
                found["copies"].get(namespec_of(body)),
                health.get(namespec_of(body), {}),
                suspended.get(namespec_of(body), {}),
                missing,
                now_ms,
            )
        ),
    )
    _print_footer(console, found, now_ms, show_all=show_all)


def _print_applications(
    console: Console, found: StatusBody, hidden: Collection[str], *, show_all: bool
) -> None:
    standbys = found.get("standbys", {})
    headers = ["APPLICATION", "HEALTH", "COPIES"]
    if show_all:
        headers += ["STATE", "FAILURES"]
    if standbys:
        headers.append("STANDBYS")

    scheduled = {each["namespec"].partition(":")[0] for each in found["jobs"] if each["next_ms"]}
    is_table_incomplete = any(each["code"] == "table_incomplete" for each in found["problems"])
    rows = []
    for body in found["applications"]:
        name = body["application_name"]
        if name in hidden:
            continue

        level = found["application_health"].get(name, "")
        is_stopped = level == "Healthy" and body["statename"] == "STOPPED" and name not in scheduled
        row: list[str | Text] = [
            printable(name),
            Text("Stopped", QUIET) if is_stopped else _level_text(level),
            copies_text(found["application_copies"].get(name)),
        ]
        if show_all:
            row += [state_text(body), _failures(body)]
        if name in standbys and not found["master"]:
            row.append(Text("none without a master", BUSY))
        elif name in standbys and is_table_incomplete:
            row.append(Text("none until the state is restored", BUSY))
        elif standbys:
            row.append(_standbys_text(standbys.get(name)))
        rows.append(tuple(row))
    print_table(console, headers, rows)


def _standbys_text(body: StandbysBody | None) -> Text:
    """Return the ready standbys of an application, followed by why other hosts are not ready."""
    if body is None:
        return Text("")
    text = Text(printable(ready_text(body)), "" if body["ready_count"] else BUSY)
    if others := others_text(body):
        text.append(f" ({printable(others)})", QUIET)
    return text


def _print_footer(console: Console, found: StatusBody, now_ms: int, *, show_all: bool) -> None:
    jobs = ((each["namespec"], each["why"]) for each in found["jobs"])
    print_table(console, ("SCHEDULED JOB", "RUNS"), jobs)
    if found["plans"]:
        from supvisors.cli.commands.plans import print_plan_summary, print_plans

        if show_all:
            print_plans(console, found["plans"])
        else:
            print_plan_summary(console, found["plans"])

    notes = found["notes"] + sorted(
        {each["why"] for each in found["intents"] if each["wanted"] == "surplus"}
    )
    updates = [each for each in found.get("deployments", []) if not each["has_warning"]]
    if updates or notes or found["warnings"]:
        console.print()
    for update in updates:
        console.print(_update_text(update, now_ms))
    for note in notes:
        console.print(Text(f"note: {printable(note)}", QUIET))

    warnings = map(CauseWarning, warning_lines(found)) if show_all else warnings_by_cause(found)
    for text, effects in warnings:
        console.print(Text.assemble(("warning: ", f"bold {BUSY}"), (printable(text), BUSY)))
        for effect in effects:
            console.print(Text(f"  {printable(effect)}"))


def _update_text(body: DeploymentStatusBody, now_ms: int) -> Text:
    """Return the progress of an update, or its result with the age."""
    if not body["has_ended"]:
        return Text(printable(body["summary"]), BUSY)
    age = _age(body["ended_at"] * MS_PER_S, now_ms)
    return Text(f"{printable(body['summary'])} ({age})", QUIET)


def _level_text(level: str) -> Text:
    """Return a health status, such as Degraded, in its colour."""
    return Text(printable(level), STYLES.get(level, BUSY))


def _healthy_own_groups(found: StatusBody) -> set[str]:
    """Return Supvisors' own process groups that are running on every host where they should."""
    healthy = set(OWN_GROUPS)
    for body in found["processes"]:
        if body["application_name"] in OWN_GROUPS:
            copies = found["copies"].get(namespec_of(body))
            is_incomplete = copies and copies["running"] < copies.get("expected", math.inf)
            if body["statename"] != "RUNNING" or is_incomplete:
                healthy.discard(body["application_name"])
    return healthy


def _health_by_process(found: StatusBody) -> dict[str, dict[str, HealthBody]]:
    """Return the health in the status `found`, by namespec and host."""
    health: dict[str, dict[str, HealthBody]] = {}
    for body in found["health"]:
        health.setdefault(namespec_of(body), {})[body["address"]] = body
    return health


def _process_cells(
    body: ProcessBody,
    copies: CopiesBody | None,
    health: Mapping[str, HealthBody],
    suspended_ms: Mapping[str, int],
    missing: Set[str],
    now_ms: int,
) -> Iterator[tuple[tuple[str | Text, ...], str]]:
    """Yield state, count, host, pid and uptime: for each copy, or once for the whole process.

    Each row comes with the reason for the health that its state shows, or ''.

    Args:
        suspended_ms: by host, since when the process is suspended there.
        missing: the hosts that do not respond.
    """
    count = copies_text(copies)
    names = {host: each["statename"] for host, each in health.items()}
    listed = copies["hosts"] if copies else []
    for copy in listed:
        uptime = _uptime(now_ms - copy["started_ms"]) if copy["started_ms"] else ""
        host = copy["address"]
        state = state_text(copy)
        reason = ""
        if host in suspended_ms:
            state = suspended_text(copy["statename"])
            reason = f"suspended {_age(suspended_ms[host], now_ms)}"
        elif host in missing:
            state = last_known_text(copy["statename"])
            uptime = ""
        elif is_health_shown(copy["statename"], names.get(host, "NONE")):
            state = health_text(copy["statename"], names[host])
            reason = health[host]["reason"]
        yield (state, count, host, str(copy["pid"] or ""), uptime), reason
    if not listed:
        hosts = body["addresses"]
        location = f"{len(hosts)} hosts" if len(hosts) > HOSTS_LISTED_MAX else ", ".join(hosts)
        state, reason = _overall_state(body, health, suspended_ms, missing, now_ms)
        yield (state, count, location, "", ""), reason


def _overall_state(
    body: ProcessBody,
    health: Mapping[str, HealthBody],
    suspended_ms: Mapping[str, int],
    missing: Set[str],
    now_ms: int,
) -> tuple[Text, str]:
    """Return the state of a process whose copies share one row, and the reason for it or ''."""
    statename = body["statename"]
    if suspended_ms:
        return suspended_text(statename), f"suspended {_age(min(suspended_ms.values()), now_ms)}"
    if is_last_known(body["addresses"], missing):
        return last_known_text(statename), ""

    names = {host: each["statename"] for host, each in health.items()}
    if host := least_healthy_host(statename, names):
        reason = ": ".join(filter(None, (f"on {host}", health[host]["reason"])))
        return health_text(statename, names[host]), reason
    return state_text(body, is_bad=not body["expected_exit"]), ""


def _uptime(duration_ms: int) -> str:
    """Return a duration as supervisorctl shows an uptime, such as `2 days, 3:04:05`."""
    return str(timedelta(seconds=max(0, duration_ms) // MS_PER_S))


def _describe_cluster(cluster: ClusterBody) -> str:
    """Return a line with this host's role, its NATS server and the directors.

    In NATS mode, the line also names the holder of the master lease.
    """
    uses_nats = cluster["topology"] == "nats"
    parts = [f"this host is a {cluster['role']} in {'NATS' if uses_nats else 'star'} mode"]
    parts += [f"status from {cluster['through']}"] if cluster["through"] else []
    if uses_nats:
        parts.append(f"server {cluster['server']}" if cluster["server"] else "no server connected")
    if (lease := cluster.get("lease")) is not None:
        renewed = f"token {lease['token']}, renewed {lease['age_ms'] / MS_PER_S:.1f} s ago"
        holder = f"{lease['holder']}, {renewed}" if lease["holder"] else "no host"
        parts.append(f"master lease held by {holder}")
    parts.append(f"directors {', '.join(cluster['directors'])}")
    return "; ".join(parts)


def _host_labels(
    address: str, master: str, intents: Mapping[tuple[str, str], str], absent: Collection[str]
) -> Text:
    """Return a host's labels: master, drained (takes no programs) or absent (switched off)."""
    is_drained = intents.get(("address", address)) == "drained"
    marks = [("master", "bold")] if address == master else []
    marks += [("drained", BUSY)] if is_drained else []
    marks += [("switched off", QUIET)] if address in absent else []
    return Text(", ").join(Text(*mark) for mark in marks)


def _stopped_copies(found: StatusBody) -> dict[str, list[str]]:
    """Return the hosts on which an operator has stopped or disabled a copy, by namespec."""
    copies: dict[str, list[str]] = {}
    for intent in found["intents"]:
        if intent["address"] and intent["wanted"] in _INTENT_LABELS:
            copies.setdefault(intent["name"], []).append(intent["address"])
    return copies


def _remark(body: ProcessBody, intent: str, copies: Collection[str], health_reason: str) -> Text:
    """Return the remark for a process: an unexpected exit, its health, or an operator's stop."""
    places = f"stopped by an operator on {printable(', '.join(copies))}" if copies else ""
    marks = [] if body["expected_exit"] else [Text("unexpected exit", BAD)]
    marks += [Text(printable(health_reason))] if health_reason else []
    marks += [Text(label, QUIET)] if (label := _INTENT_LABELS.get(intent, places)) else []
    return Text(", ").join(marks)


def _digest(digest: str | None) -> Text:
    """Format the checksum of a host's rules. None means that the host has not reported it."""
    return Text("") if digest is None else Text(printable(digest) or "none")


def _age(timestamp_ms: int, now_ms: int) -> Text:
    """Format the age of a timestamp, such as `5 min ago`. A timestamp of 0 means never."""
    if not timestamp_ms:
        return Text("never", QUIET)
    age_s = max(0, now_ms - timestamp_ms) / MS_PER_S
    if age_s >= RECENT_S:
        return Text(ago(timestamp_ms, now_ms))
    return Text(f"{age_s:.1f} s ago")


def _failures(body: ApplicationBody) -> Text:
    if body["major_failure"]:
        return Text("major, minor" if body["minor_failure"] else "major", BAD)
    return Text("minor" if body["minor_failure"] else "", BUSY)


def _watch(draw: Callable[[Console], None]) -> None:
    """Redraw the output on the alternate screen until Ctrl-C or SIGTERM, then restore the terminal.

    Args:
        draw: prints the whole output. If a later call fails, its error is shown instead.

    Raises:
        CommandError: the first call of `draw` failed.
        click.BadParameter: standard output is not a terminal.
    """
    console = open_console()
    if not console.is_terminal:
        raise click.BadParameter("--watch requires standard output to be a terminal")
    console.soft_wrap = False  # long lines would push the first lines off the screen
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        shown = _capture_screen(console, draw)
        with console.screen() as screen:
            try:
                while True:
                    screen.update(shown)
                    time.sleep(WATCH_PERIOD_S)
                    try:
                        shown = _capture_screen(console, draw)
                    except CommandError as error:
                        shown = Text(str(error), BAD)
            finally:  # a second Ctrl-C must not interrupt restoring the terminal
                signal.signal(signal.SIGINT, signal.SIG_IGN)


def _capture_screen(console: Console, draw: Callable[[Console], None]) -> Text:
    """Capture the output of `draw`, omitting the middle lines if it does not fit on the screen."""
    with console.capture() as capture:
        draw(console)
    lines = capture.get().splitlines()
    excess = len(lines) - console.height
    if excess > 0:
        half = (console.height - 1) // 2
        note = console.render_str(
            f"… {excess + 1} more lines: pass names to show fewer", style=QUIET
        )
        head = lines[: console.height - 1 - half]
        tail = lines[len(lines) - half :]
        return Text("\n").join([*map(Text.from_ansi, head), note, *map(Text.from_ansi, tail)])
    return Text.from_ansi("\n".join(lines))
