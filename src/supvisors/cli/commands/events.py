"""`supvisors events`: prints the state changes that an agent publishes on its event port."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.commands.history import InterleavedHistory
from supvisors.cli.errors import print_notice, suppress_broken_pipe
from supvisors.cli.parsing import PATH, complete_from
from supvisors.cli.remote.names import as_namespec, expand, namespec_of
from supvisors.cli.remote.server import connect
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.event_port import (
    configured_event_port,
    curve_keys_of,
    key_option,
    port_option,
    seconds_option,
    server_key_option,
)
from supvisors.cli.show.console import EventConsole
from supvisors.cli.show.cursor_file import CursorFile
from supvisors.cli.show.event_stream import Emit, EventQuery, show_events
from supvisors.cli.show.json_lines import print_json
from supvisors.cli.show.show import clock_text, columns
from supvisors.cli.show.streaming import (
    address_option,
    application_option,
    as_since,
    process_option,
    since_option,
)
from supvisors.cli.show.tables import date_text
from supvisors.client.errors import CommandError
from supvisors.config import EVENT_HOST
from supvisors.config.mistyped_filters import unknown_names
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import HEADERS
from supvisors.wire.sync.outputs import Event, Status


@top_level("Monitor", 40)
@click.argument(
    "headers",
    nargs=-1,
    metavar="HEADER",
    help=f"The kinds of event to show: {', '.join(HEADERS)}. The default is all.",
    shell_complete=complete_from(list(HEADERS)),
)
@click.option(
    "--connect",
    "publisher",
    metavar="MACHINE",
    help="Read the event port of this machine instead of the local one.",
)
@port_option
@server_key_option
@key_option
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="Print one JSON object per line, with header, body, time and details.",
)
@click.option(
    "--cursor-file",
    type=PATH,
    metavar="FILE",
    help="Save the position in this file, and continue from it at the next start. "
    "A saved position replaces the time of --since.",
)
@click.option("--count", type=click.IntRange(min=1), metavar="N", help="Exit after N events.")
@seconds_option
@since_option
@click.option("--follow", is_flag=True, help="With --since, continue with live events.")
@application_option
@process_option
@address_option
@conf_option
def events(
    headers: Sequence[str] = (),
    publisher: str | None = None,
    port: int | None = None,
    server_key: str | None = None,
    key: str | None = None,
    as_json: bool = False,
    cursor_file: str | None = None,
    count: int | None = None,
    seconds: float | None = None,
    since: str | None = None,
    follow: bool = False,
    application: Sequence[str] = (),
    process: Sequence[str] = (),
    address: Sequence[str] = (),
    conf: str | None = None,
) -> int:
    """Print state changes as they happen.

    When a process changes state, up to three kinds of event are published: 'event' for the change
    on one host, 'process' for its combined state on all hosts, and 'application' for its
    application. 'address' reports the state of a host, 'supvisors' the state of the cluster,
    'health' the result of a process's health checks on one host, and 'alarm' the failure or
    recovery of an application. Lost events are reported on standard error, and with --json also
    as lines of the output.

    \b
      supvisors events                       all events, until Ctrl-C
      supvisors events process application   only these two kinds
      supvisors events event --json | jq .   JSON for scripts
      supvisors events --since 2h            the last two hours
      supvisors events --since 2h --follow   the same, then live events

    The exit status is 0 after --count, --seconds, Ctrl-C or SIGTERM, or when the output pipe is
    closed. If the command cannot connect to the event port, it prints the reason and exits with
    status 1.
    """
    chosen = _parse_headers(headers)
    host = publisher or EVENT_HOST

    # Only the configured event port is known to belong to the supervisord of the configuration.
    is_configured_port = not port and host == EVENT_HOST
    process = [as_namespec(name) if ":" in name else name for name in process]
    if is_configured_port and (application or process or address):
        with suppress(CommandError):  # the event port needs no configuration file
            process = _checked_filters(application, process, address, conf)

    start = None if since is None else as_since(since)
    saved = None if cursor_file is None else _open_cursor_file(cursor_file, chosen)
    if saved is not None and saved.cursor is not None:
        start = None

    query = EventQuery(
        host=host,
        port=port or configured_event_port(conf),
        curve=curve_keys_of(server_key, key),
        headers=chosen if since is None else _headers_for_since(chosen, follow=follow),
        since=start,
        cursor_file=saved,
        application=list(application) or None,
        process=list(process) or None,
        address=list(address) or None,
        follow=follow or since is None,
        count=count,
        seconds=seconds,
    )

    if as_json:
        return show_events(query, print_json, emit_notice=print_json)
    if saved is not None:
        return show_events(query, _past_line_printer())
    if query.since is None:
        return show_events(query, _line_printer())

    # A plain `--since` also shows the cluster's history, which comes from supervisord.
    wants_only_events = follow or count or headers
    if wants_only_events or not is_configured_port:
        return show_events(query, _past_line_printer())
    about = [*application, *process, *address]
    return _show_past_with_history(query, conf, about)


def _checked_filters(
    application: Sequence[str], process: Sequence[str], address: Sequence[str], conf: str | None
) -> list[str]:
    """Warn about the names that select nothing, and return the filter `process`.

    Its names of programs and processes are resolved, because the history mentions only namespecs.
    """
    agent = connect(conf)
    infos = agent.get_all_process_info()
    with suppress(CommandError):  # the warning below is about such a name
        named = (each for each in infos if each["process_name"] in process)
        process = [*expand(agent, process), *map(namespec_of, named)]

    hosts = [each["address_name"] for each in agent.get_all_addresses_info()] if address else []
    filters = {"application": application, "process": process, "address": address}
    for each in unknown_names(filters, list(map(namespec_of, infos)), hosts):
        print_notice(f"--{each.option} selects nothing at present, because {each.text}")
    return list(process)


def _parse_headers(headers: Sequence[str]) -> tuple[str, ...]:
    unknown = [header for header in headers if header not in HEADERS]
    if unknown:
        raise click.BadParameter(
            f"{unknown[0]!r} is not a kind of event. Choose from {', '.join(HEADERS)}"
        )
    return tuple(headers or HEADERS)


def _open_cursor_file(path: str, headers: tuple[str, ...]) -> CursorFile:
    if PROCESS_EVENT_HEADER not in headers:
        raise click.BadParameter(
            f"--cursor-file resumes only '{PROCESS_EVENT_HEADER}' messages. Hint: add "
            f"'{PROCESS_EVENT_HEADER}' to the kinds of event to show"
        )
    return CursorFile(path)


def _line_printer() -> Emit:
    console = EventConsole()
    return lambda notification: console.print_line(
        *columns(notification.body, clock_text(), notification.facts)
    )


def _past_line_printer() -> Emit:
    """Return a function that prints a past event with the date and time of its publication."""
    console = EventConsole()

    def emit(notification: Status | Event) -> None:
        console.print_line(
            *columns(notification.body, date_text(notification.t), notification.facts)
        )

    return emit


def _show_past_with_history(query: EventQuery, conf: str | None, about: Sequence[str]) -> int:
    """Print stored process events, interleaved with host failures, elections and commands."""
    assert query.since is not None
    console = EventConsole()
    history_printer = InterleavedHistory(
        conf, query.since, lambda text: console.print_line((text, "")), about
    )

    def emit(notification: Status | Event) -> None:
        history_printer.before(notification.t)
        console.print_line(
            *columns(notification.body, date_text(notification.t), notification.facts)
        )

    status = show_events(query, emit, shows_losses=False)  # the history lists them
    with suppress_broken_pipe():
        history_printer.before(math.inf)
    return status


def _headers_for_since(headers: tuple[str, ...], *, follow: bool) -> tuple[str, ...]:
    if PROCESS_EVENT_HEADER not in headers:
        raise click.BadParameter(
            f"--since shows only '{PROCESS_EVENT_HEADER}' messages. Hint: add "
            f"'{PROCESS_EVENT_HEADER}' to the kinds of event to show"
        )
    return headers if follow else (PROCESS_EVENT_HEADER,)
