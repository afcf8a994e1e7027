"""`supvisors events`: what the event port publishes, as it is published.

Invariants: only the headers asked for are shown, although ZeroMQ filters by prefix. Each line
is flushed before the next message is received.
"""

from __future__ import annotations

import itertools
import math
import signal
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Annotated, Final

import typer
import zmq
from rich.text import Text
from zmq.utils.monitor import recv_monitor_message

from supvisors.cli.commands.history import InterleavedHistory
from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.event_port import (
    HostOption,
    KeyOption,
    PortOption,
    SecondsOption,
    ServerKeyOption,
    curve_of,
    port_of,
    tell,
)
from supvisors.cli.errors import CommandError, until_reader_leaves
from supvisors.cli.remote.names import as_namespec
from supvisors.cli.remote.reachability import HINT_DELAY_S, EventPortProbe
from supvisors.cli.show.console import EventConsole
from supvisors.cli.show.event_history import Emit as EmitPast
from supvisors.cli.show.event_history import EventQuery, show_past
from supvisors.cli.show.interrupt import Interrupt, interruptible
from supvisors.cli.show.missed import MissedEvents
from supvisors.cli.show.show import clock_text, line
from supvisors.cli.show.streaming import (
    AddressOption,
    ApplicationOption,
    ProcessOption,
    SinceOption,
    as_since,
)
from supvisors.cli.show.tables import date_text
from supvisors.client import Curve
from supvisors.client.event_filter import EventFilter, as_set
from supvisors.config import EVENT_HOST
from supvisors.model import Body
from supvisors.shared.plain_text import json_text
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import HEADERS, WireError, body_as_dict, decode, header_of
from supvisors.wire.sync.outputs import Event, Status

#: Messages that wait while standard output is slow; what comes after is lost.
QUEUE_LENGTH: Final = 100_000
#: The loop turns at least this often.
POLL_TIMEOUT_S: Final = 60.0
#: A restarted agent is found again within this time.
RECONNECT_MS: Final = 100
#: So many ends of a connection, before anything was heard, are no restart of an agent.
CUTS_MIN: Final = 3

Emit = Callable[[Body], None]


def events(
    headers: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="HEADER",
            show_default=False,
            autocompletion=lambda: list(HEADERS),
            help=f"The kinds of event to show: {', '.join(HEADERS)}. The default is all.",
        ),
    ] = None,
    host: HostOption = EVENT_HOST,
    port: PortOption = None,
    server_key: ServerKeyOption = None,
    key: KeyOption = None,
    as_json: Annotated[
        bool, typer.Option("--json", help='Print one {"header": ..., "body": ...} per line.')
    ] = False,
    count: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="Exit after N events.")
    ] = None,
    seconds: SecondsOption = None,
    since: SinceOption = None,
    follow: Annotated[
        bool, typer.Option("--follow", help="With --since, continue with live events.")
    ] = False,
    application: ApplicationOption = None,
    process: ProcessOption = None,
    address: AddressOption = None,
    conf: ConfOption = None,
) -> int:
    """Print state changes as they happen.

    When a process changes state, up to three kinds of event are published: 'event' for the change
    on one host, 'process' for its combined state on all hosts, and 'application' for its
    application. 'address' reports the state of a host, and 'supvisors' the state of the cluster.
    Lost process events are reported on standard error.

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
    chosen = _chosen(headers or [])
    process = process and [as_namespec(name) for name in process]
    deadline = None if seconds is None else time.monotonic() + seconds
    event_port = port or port_of(conf)
    curve = curve_of(server_key, key)
    if since is not None:
        past = EventQuery(
            host=host,
            port=event_port,
            curve=curve,
            headers=_with_events(chosen, follow=follow),
            since=as_since(since),
            application=application,
            process=process,
            address=address,
            follow=follow,
            count=count,
            seconds=seconds,
        )
        is_ours = host == EVENT_HOST and not (headers or port)
        if as_json or follow or count or not is_ours:
            return show_past(past, _print_json_of if as_json else _line_printer_of_past())
        about = [*(application or ()), *(process or ()), *(address or ())]
        return _show_all_past(past, conf, about)
    event_filter = EventFilter(
        applications=as_set(application), processes=as_set(process), addresses=as_set(address)
    )
    emit = _print_json if as_json else _line_printer()
    hearing = EventPortProbe(host, event_port, curve)
    was_asked = True
    with (
        interruptible(signal.SIGINT, signal.SIGTERM) as interrupt,
        until_reader_leaves(),
        _subscribed(host, event_port, curve, chosen, event_filter) as feed,
    ):
        was_asked = _listen(feed, hearing, emit, interrupt, count, deadline)
        # a connection that is cut again and again may be up at this very moment
        signs = (hearing.is_there, feed.line.is_up())
        hearing.is_there = all(signs) if feed.line.is_cut() else any(signs)
    return hearing.status(was_asked_to_end=was_asked)


@dataclass(frozen=True)
class _Feed:
    """A subscription.

    Attributes:
        headers: first frames of the messages to show.
        event_filter: what else decides which ones.
        line: the connection to the publisher.
    """

    address: str
    headers: frozenset[bytes]
    event_filter: EventFilter
    socket: zmq.Socket[bytes]
    line: _Line


class _Line:
    """The connection of a socket, as its monitor tells of it."""

    def __init__(self, socket: zmq.Socket[bytes]) -> None:
        events = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED
        self._socket = socket
        self._monitor = socket.get_monitor_socket(events)
        self._is_up = False
        self._ends = 0

    def is_up(self) -> bool:
        """Tell whether it was let in, and has not ended since."""
        while self._monitor.poll(0):
            event = recv_monitor_message(self._monitor)["event"]
            self._ends += self._is_up and event == zmq.EVENT_DISCONNECTED
            self._is_up = event == zmq.EVENT_HANDSHAKE_SUCCEEDED
        return self._is_up

    def is_cut(self) -> bool:
        """Tell whether it ends again and again, after it was let in."""
        self.is_up()
        return self._ends >= CUTS_MIN

    def close(self) -> None:
        self._socket.disable_monitor()
        self._monitor.close()


def _chosen(headers: Sequence[str]) -> frozenset[bytes]:
    unknown = [header for header in headers if header not in HEADERS]
    if unknown:
        raise typer.BadParameter(
            f"{unknown[0]!r} is not a kind of event. Choose from {', '.join(HEADERS)}"
        )
    return frozenset(header.encode() for header in headers or HEADERS)


@contextmanager
def _subscribed(
    host: str, port: int, curve: Curve | None, headers: frozenset[bytes], event_filter: EventFilter
) -> Iterator[_Feed]:
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    context = zmq.Context()
    socket = context.socket(zmq.SUB)
    socket.setsockopt(zmq.LINGER, 0)
    socket.setsockopt(zmq.RCVHWM, QUEUE_LENGTH)
    socket.setsockopt(zmq.RECONNECT_IVL, RECONNECT_MS)
    socket.setsockopt(zmq.IPV6, 1)
    for header in headers:
        socket.subscribe(header)
    connection = _Line(socket)
    try:
        if curve is not None:
            curve.apply(socket)
        socket.connect(f"tcp://{address}")
        yield _Feed(address, headers, event_filter, socket, connection)
    except ValueError as error:
        raise CommandError(str(error), "correct --key or --server-key") from error
    except zmq.ZMQError as error:
        raise CommandError(f"cannot subscribe to {address}: {error}", "correct --host") from error
    finally:
        connection.close()
        socket.close()
        context.term()


def _listen(
    feed: _Feed,
    hearing: EventPortProbe,
    emit: Emit,
    interrupt: Interrupt,
    count: int | None,
    deadline: float | None,
) -> bool:
    """Show messages until one of the ends that `events` documents.

    Returns:
        Whether it was asked to end, and did not do so by itself.
    """
    stdout = sys.stdout.fileno()
    poller = zmq.Poller()
    poller.register(feed.socket, zmq.POLLIN)
    poller.register(interrupt, zmq.POLLIN)
    poller.register(stdout, zmq.POLLERR)  # the reader of a pipe may leave while all is quiet
    hint_time = time.monotonic() + HINT_DELAY_S
    shown = 0
    malformed = itertools.count(1)
    watch = MissedEvents(feed.socket.subscribe, feed.event_filter.takes)
    while count is None or shown < count:
        now = time.monotonic()
        if deadline is not None and now >= deadline:
            break
        if now >= hint_time:
            _hint(feed, hearing)
            hint_time = math.inf
        wait_s = min(POLL_TIMEOUT_S, min(hint_time, deadline or math.inf) - now)
        ready = dict(poller.poll(math.ceil(wait_s * 1000)))
        if stdout in ready or interrupt.fileno() in ready:
            return True
        if feed.socket not in ready:
            continue
        hint_time = math.inf
        hearing.is_there = True
        frames = feed.socket.recv_multipart()
        if watch.take(frames) or frames[0] not in feed.headers:
            continue
        body = _body_of(feed, frames, malformed)
        if body is not None:
            emit(body)
            shown += 1
    return False


def _body_of(feed: _Feed, frames: list[bytes], malformed: Iterator[int]) -> Body | None:
    try:
        body = decode(frames)
    except WireError as error:
        tell(f"skipped malformed message number {next(malformed)}: {error}")
        return None
    return body if feed.event_filter.takes(Status(body, None, 0)) else None


def _hint(feed: _Feed, hearing: EventPortProbe) -> None:
    """Tell what may be the matter after a time without any message."""
    if feed.line.is_cut():
        hearing.was_cut()
    elif feed.line.is_up():
        tell(f"connected to {feed.address}; no matching event has arrived yet")
    else:
        hearing.look()


def _print_json(body: Body) -> None:
    message = {"header": header_of(body), "body": body_as_dict(body)}
    # whatever the locale is, JSON is UTF-8
    sys.stdout.buffer.write(json_text(message).encode() + b"\n")
    sys.stdout.buffer.flush()


def _line_printer() -> Emit:
    console = EventConsole()
    return lambda body: console.print(line(body, clock_text()))


def _print_json_of(notification: Status | Event) -> None:
    _print_json(notification.body)


def _line_printer_of_past() -> EmitPast:
    """Return what prints a line with the date of its publication."""
    console = EventConsole()

    def emit(notification: Status | Event) -> None:
        console.print(line(notification.body, date_text(notification.t)))

    return emit


def _show_all_past(past: EventQuery, conf: str | None, about: Sequence[str]) -> int:
    """Show what programs did, and between it what happened to hosts and by masters."""
    console = EventConsole()
    between = InterleavedHistory(conf, past.since, lambda text: console.print(Text(text)), about)

    def emit(notification: Status | Event) -> None:
        between.before(notification.t)
        console.print(line(notification.body, date_text(notification.t)))

    status = show_past(past, emit)
    with until_reader_leaves():
        between.before(math.inf)
    return status


def _with_events(chosen: frozenset[bytes], *, follow: bool) -> tuple[str, ...]:
    headers = tuple(header for header in HEADERS if header.encode() in chosen)
    if PROCESS_EVENT_HEADER not in headers:
        raise typer.BadParameter(
            f"--since shows only '{PROCESS_EVENT_HEADER}' messages. Hint: add "
            f"'{PROCESS_EVENT_HEADER}' to the kinds of event to show"
        )
    return headers if follow else (PROCESS_EVENT_HEADER,)
