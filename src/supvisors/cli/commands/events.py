"""`supvisors events`: prints the state changes that an agent publishes on its ZeroMQ port.

ZeroMQ matches subscriptions by prefix, so each message's type (its first frame) is compared again
here, and only the requested types are shown. Each line is flushed before the next message is
received.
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

from supvisors.base.plain_text import json_text
from supvisors.cli.commands.history import InterleavedHistory
from supvisors.cli.errors import print_notice, suppress_broken_pipe
from supvisors.cli.remote.names import as_namespec
from supvisors.cli.remote.reachability import HINT_DELAY_S, EventPortProbe
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.setup.event_port import (
    HostOption,
    KeyOption,
    PortOption,
    SecondsOption,
    ServerKeyOption,
    configured_event_port,
    curve_keys_of,
)
from supvisors.cli.show.console import EventConsole
from supvisors.cli.show.event_history import Emit as EmitPast
from supvisors.cli.show.event_history import EventQuery, show_history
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
from supvisors.client.errors import CommandError
from supvisors.client.event_filter import EventFilter, as_set
from supvisors.config import EVENT_HOST
from supvisors.domain.model import Body
from supvisors.utils import PROCESS_EVENT_HEADER
from supvisors.wire import HEADERS, WireError, body_as_dict, decode, header_of
from supvisors.wire.sync.outputs import Event, Status

#: The number of messages that are buffered while standard output is slow. Further ones are dropped.
QUEUE_LENGTH: Final = 100_000
#: The longest time that one poll may block.
POLL_TIMEOUT_S: Final = 60.0
#: The interval between attempts to reconnect, for example after the agent has restarted.
RECONNECT_MS: Final = 100
#: A restart of the agent cannot explain this many disconnections before the first message.
FLAPPING_DISCONNECTS_MIN: Final = 3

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
    application. 'address' reports the state of a host, 'supvisors' the state of the cluster,
    'health' the result of a process's health checks on one host, and 'alarm' the failure or
    recovery of an application. Lost process events are reported on standard error.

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
    chosen = _parse_headers(headers or [])
    process = process and [as_namespec(name) for name in process]
    deadline = None if seconds is None else time.monotonic() + seconds
    event_port = port or configured_event_port(conf)
    curve = curve_keys_of(server_key, key)
    if since is not None:
        query = EventQuery(
            host=host,
            port=event_port,
            curve=curve,
            headers=_headers_for_since(chosen, follow=follow),
            since=as_since(since),
            application=application,
            process=process,
            address=address,
            follow=follow,
            count=count,
            seconds=seconds,
        )
        is_default_query = host == EVENT_HOST and not (headers or port)
        if as_json or follow or count or not is_default_query:
            return show_history(query, _print_past_json if as_json else _past_line_printer())
        about = [*(application or ()), *(process or ()), *(address or ())]
        return _show_past_with_history(query, conf, about)
    event_filter = EventFilter(
        applications=as_set(application), processes=as_set(process), addresses=as_set(address)
    )
    emit = _print_json if as_json else _line_printer()
    probe = EventPortProbe(host, event_port, curve)
    was_interrupted = True
    with (
        interruptible(signal.SIGINT, signal.SIGTERM) as interrupt,
        suppress_broken_pipe(),
        _subscribed(host, event_port, curve, chosen, event_filter) as subscription,
    ):
        was_interrupted = _listen(subscription, probe, emit, interrupt, count, deadline)
        # A connection that is dropped repeatedly may be up by chance, so require both signs in that
        # case.
        signs = (probe.is_reachable, subscription.monitor.is_up())
        probe.is_reachable = all(signs) if subscription.monitor.is_flapping() else any(signs)
    return probe.status(was_interrupted=was_interrupted)


@dataclass(frozen=True)
class _Subscription:
    """A subscription to the event port.

    Attributes:
        address: `HOST:PORT`, for messages.
        headers: the headers (first frames) of the messages to show.
        event_filter: selects messages by application, process and host.
        monitor: tracks the state of the connection to the publisher.
    """

    address: str
    headers: frozenset[bytes]
    event_filter: EventFilter
    socket: zmq.Socket[bytes]
    monitor: _ConnectionMonitor


class _ConnectionMonitor:
    """Tracks the connection state of a ZeroMQ socket through its monitor socket."""

    def __init__(self, socket: zmq.Socket[bytes]) -> None:
        events = zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED
        self._socket = socket
        self._monitor = socket.get_monitor_socket(events)
        self._is_up = False
        self._disconnect_count = 0

    def is_up(self) -> bool:
        """Return whether the handshake has succeeded and the connection is still open."""
        while self._monitor.poll(0):
            event = recv_monitor_message(self._monitor)["event"]
            if self._is_up and event == zmq.EVENT_DISCONNECTED:
                self._disconnect_count += 1
            self._is_up = event == zmq.EVENT_HANDSHAKE_SUCCEEDED
        return self._is_up

    def is_flapping(self) -> bool:
        """Return whether the connection was repeatedly closed after a successful handshake."""
        self.is_up()
        return self._disconnect_count >= FLAPPING_DISCONNECTS_MIN

    def close(self) -> None:
        self._socket.disable_monitor()
        self._monitor.close()


def _parse_headers(headers: Sequence[str]) -> frozenset[bytes]:
    unknown = [header for header in headers if header not in HEADERS]
    if unknown:
        raise typer.BadParameter(
            f"{unknown[0]!r} is not a kind of event. Choose from {', '.join(HEADERS)}"
        )
    return frozenset(header.encode() for header in headers or HEADERS)


@contextmanager
def _subscribed(
    host: str, port: int, curve: Curve | None, headers: frozenset[bytes], event_filter: EventFilter
) -> Iterator[_Subscription]:
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    context = zmq.Context()
    socket = context.socket(zmq.SUB)
    socket.setsockopt(zmq.LINGER, 0)
    socket.setsockopt(zmq.RCVHWM, QUEUE_LENGTH)
    socket.setsockopt(zmq.RECONNECT_IVL, RECONNECT_MS)
    socket.setsockopt(zmq.IPV6, 1)
    for header in headers:
        socket.subscribe(header)
    connection = _ConnectionMonitor(socket)
    try:
        if curve is not None:
            curve.apply(socket)
        socket.connect(f"tcp://{address}")
        yield _Subscription(address, headers, event_filter, socket, connection)
    except ValueError as error:
        raise CommandError(str(error), "correct --key or --server-key") from error
    except zmq.ZMQError as error:
        raise CommandError(f"cannot subscribe to {address}: {error}", "correct --host") from error
    finally:
        connection.close()
        socket.close()
        context.term()


def _listen(
    subscription: _Subscription,
    probe: EventPortProbe,
    emit: Emit,
    interrupt: Interrupt,
    count: int | None,
    deadline: float | None,
) -> bool:
    """Print messages until `count` or `deadline` is reached, or the command is interrupted.

    Returns:
        True if a signal or a closed output pipe ended the loop.
    """
    stdout = sys.stdout.fileno()
    poller = zmq.Poller()
    poller.register(subscription.socket, zmq.POLLIN)
    poller.register(interrupt, zmq.POLLIN)
    poller.register(stdout, zmq.POLLERR)  # detects a closed pipe even when nothing is printed
    hint_time = time.monotonic() + HINT_DELAY_S
    shown = 0
    malformed = itertools.count(1)
    watch = MissedEvents(subscription.socket.subscribe, subscription.event_filter.matches)
    while count is None or shown < count:
        now = time.monotonic()
        if deadline is not None and now >= deadline:
            break
        if now >= hint_time:
            _explain_silence(subscription, probe)
            hint_time = math.inf
        wait_s = min(POLL_TIMEOUT_S, min(hint_time, deadline or math.inf) - now)
        ready = dict(poller.poll(math.ceil(wait_s * 1000)))
        if stdout in ready or interrupt.fileno() in ready:
            return True
        if subscription.socket not in ready:
            continue
        hint_time = math.inf
        probe.is_reachable = True
        frames = subscription.socket.recv_multipart()
        if watch.consume(frames) or frames[0] not in subscription.headers:
            continue
        if (body := _decode_and_filter(subscription, frames, malformed)) is not None:
            emit(body)
            shown += 1
    return False


def _decode_and_filter(
    subscription: _Subscription, frames: list[bytes], malformed: Iterator[int]
) -> Body | None:
    try:
        body = decode(frames)
    except WireError as error:
        print_notice(f"skipped malformed message number {next(malformed)}: {error}")
        return None
    return body if subscription.event_filter.matches(Status(body, None, 0)) else None


def _explain_silence(subscription: _Subscription, probe: EventPortProbe) -> None:
    """Print the likely reason why no message has arrived yet."""
    if subscription.monitor.is_flapping():
        probe.report_disconnects()
    elif subscription.monitor.is_up():
        print_notice(f"connected to {subscription.address}; no matching event has arrived yet")
    else:
        probe.diagnose()


def _print_json(body: Body) -> None:
    message = {"header": header_of(body), "body": body_as_dict(body)}
    # JSON is always UTF-8, regardless of the locale.
    sys.stdout.buffer.write(json_text(message).encode() + b"\n")
    sys.stdout.buffer.flush()


def _line_printer() -> Emit:
    console = EventConsole()
    return lambda body: console.print(line(body, clock_text()))


def _print_past_json(notification: Status | Event) -> None:
    _print_json(notification.body)


def _past_line_printer() -> EmitPast:
    """Return a function that prints a past event with the date and time of its publication."""
    console = EventConsole()

    def emit(notification: Status | Event) -> None:
        console.print(line(notification.body, date_text(notification.t)))

    return emit


def _show_past_with_history(query: EventQuery, conf: str | None, about: Sequence[str]) -> int:
    """Print stored process events, interleaved with host failures, elections and commands."""
    console = EventConsole()
    history_printer = InterleavedHistory(
        conf, query.since, lambda text: console.print(Text(text)), about
    )

    def emit(notification: Status | Event) -> None:
        history_printer.before(notification.t)
        console.print(line(notification.body, date_text(notification.t)))

    status = show_history(query, emit)
    with suppress_broken_pipe():
        history_printer.before(math.inf)
    return status


def _headers_for_since(chosen: frozenset[bytes], *, follow: bool) -> tuple[str, ...]:
    headers = tuple(header for header in HEADERS if header.encode() in chosen)
    if PROCESS_EVENT_HEADER not in headers:
        raise typer.BadParameter(
            f"--since shows only '{PROCESS_EVENT_HEADER}' messages. Hint: add "
            f"'{PROCESS_EVENT_HEADER}' to the kinds of event to show"
        )
    return headers if follow else (PROCESS_EVENT_HEADER,)
