"""The thread-based Python client that the event interface specification defines.

`SupvisorsEventInterface` calls one method for each message. A star import of this module provides
all names that the specification's example uses. Neither a malformed message nor an exception in a
callback stops the thread.
"""

from __future__ import annotations

import atexit
import logging
import math
import sys
import threading
import time
from collections import Counter
from collections.abc import Mapping
from contextlib import closing
from types import MappingProxyType
from typing import Any, Final

import zmq

from supvisors import wire
from supvisors.client.event_filter import EventFilter
from supvisors.client.eventsocket import LOCALHOST, Curve, EventSubscriber, Subscriptions
from supvisors.client.sync_session import SyncSession
from supvisors.domain.model import ProcessFacts
from supvisors.text.plain_text import json_text
from supvisors.utils import (
    ADDRESS_STATUS_HEADER,
    ALARM_STATUS_HEADER,
    APPLICATION_STATUS_HEADER,
    HEALTH_STATUS_HEADER,
    PROCESS_EVENT_HEADER,
    PROCESS_STATUS_HEADER,
    SUPVISORS_STATUS_HEADER,
)
from supvisors.wire import HEADERS
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import (
    Current,
    Event,
    Gap,
    Joined,
    Lost,
    Missed,
    Notification,
    ProcessRecord,
    Stale,
    Status,
    Survived,
    Vanished,
)
from supvisors.wire.sync.watermarks import CursorError

__all__ = ["EventSubscriber", "SupvisorsEventInterface", "create_logger", "zmq"]

#: The name of the callback method for each header.
CALLBACKS: Final = {
    SUPVISORS_STATUS_HEADER: "on_supvisors_status",
    ADDRESS_STATUS_HEADER: "on_address_status",
    APPLICATION_STATUS_HEADER: "on_application_status",
    PROCESS_STATUS_HEADER: "on_process_status",
    PROCESS_EVENT_HEADER: "on_process_event",
    HEALTH_STATUS_HEADER: "on_health_status",
    ALARM_STATUS_HEADER: "on_alarm_status",
}

#: An attribute that marks the log records of messages that are also printed.
PRINTED: Final = "supvisors_printed"
_JOIN_STEP_S: Final = 0.25
#: A shorter time without a connection, as during a quick restart of the agent, is not logged.
_OUTAGE_WARNING_S: Final = 2.0


def create_logger(level: int = logging.INFO) -> logging.Logger:
    """Return a logger that writes timestamped lines to stderr.

    It omits the messages that the default callbacks print. Each call creates a new logger outside
    the hierarchy of `logging.getLogger`, so it never duplicates your program's log lines. If your
    program configures logging, pass its own logger to the client instead.
    """
    logger = logging.Logger("supvisors.client", level)
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(message)s"))
    # A terminal shows both stdout and stderr, so each message would appear twice.
    handler.addFilter(lambda record: not hasattr(record, PRINTED))
    logger.addHandler(handler)
    return logger


def _main_thread_was_interrupted() -> bool:
    """Return whether Ctrl-C has ended the main thread.

    Without this check, the interpreter would wait for the client's thread until a second Ctrl-C.
    """
    if getattr(sys, "last_type", None) is not KeyboardInterrupt:
        return False
    return not threading.main_thread().is_alive()


class _FilteredSubscriber(EventSubscriber):
    """Implements `subscribe` and `unsubscribe` for a client with `synchronised=True`.

    Such a client needs all messages to keep its copy of the cluster state, so its subscriptions
    only select which callbacks are called. Prefixes are counted as in ZeroMQ. Until the first
    subscription change, every notification passes.
    """

    _KIND = zmq.XSUB

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._lock = threading.Lock()
        self._prefixes: Counter[str] = Counter()
        self._filter = EventFilter()

    def subscribe(self, prefix: str) -> None:
        with self._lock:
            self._prefixes[prefix] += 1
            self._update_filter()

    def unsubscribe(self, prefix: str) -> None:
        with self._lock:
            if self._prefixes[prefix]:
                self._prefixes[prefix] -= 1
            self._update_filter()

    def matches(self, notification: Notification) -> bool:
        """Return whether a notification matches the subscriptions."""
        return self._filter.matches(notification)

    def _update_filter(self) -> None:
        prefixes = tuple(prefix for prefix, count in self._prefixes.items() if count)
        self._filter = EventFilter(frozenset(h for h in HEADERS if h.startswith(prefixes)))


class SupvisorsEventInterface(Subscriptions, threading.Thread):
    """A thread that connects to Supvisors and receives the events published.

    Select messages with the `subscribe_…` methods of this object or of its `subscriber`, then call
    `start()`. The thread calls an `on_…` method for each message; override the ones that you need.
    By default they print the message to stdout and log it. The client reconnects automatically when
    the agent restarts, and logs a warning after two seconds without a connection.

    The thread is not a daemon, so the program keeps running after its main thread ends. Call
    `stop()` to end the thread. Ctrl-C closes the socket and ends the program within
    `_Poll_timeout`, even if the main thread has already ended. To avoid Python's KeyboardInterrupt
    traceback, wait in `join()`, catch the exception and call `stop()`.

    With `synchronised=True`, the client keeps the current state in `cluster`. It calls
    `on_snapshot` once, and then reports each change in order. After an agent restart or lost
    messages, it fetches the state again and reports the differences through the same methods.
    `on_gap` and `on_missed` report anything that cannot be recovered, and `on_stale` that the
    state may be out of date. In this mode the `subscribe_…` methods only select the callbacks; if
    you call none of them, all callbacks are called.

    Args:
        zmq_context: a context that the caller owns, and may terminate after `stop()`.
        event_port: the `event_port` option in the `[supvisors]` section.
        logger: the logger for received messages, malformed messages and callback errors.
        host: the host of the agent.
        synchronised: keep the cluster state and recover lost messages (wire/README.md, dialect 2).
        cursor: the saved `cursor` of an earlier run. The process events since then are replayed
            after the snapshot.
        curve: the keys for a connection to another host.

    Attributes:
        logger: the reference to the logger.
        subscriber: the wrapper of the ZeroMQ socket connected to Supvisors.
        stop_event: when set, breaks the loop of the thread within `_Poll_timeout`.
        facts: in a synchronised client's callback about a process, details such as the exit code
            and the cause. Otherwise None.
        event_id: in a synchronised client's `on_process_event`, `on_lost` and `on_survived`, the
            unique ID of the event. Otherwise None.

    Raises:
        CursorError: `cursor` is damaged.
        ValueError: `event_port` or `host` is invalid.

    The specification of the event interface defines this class in its section "Python Client".
    """

    #: The maximum time that the thread waits for a message before it checks `stop_event`, in ms.
    _Poll_timeout = 500

    def __init__(
        self,
        zmq_context: zmq.Context[Any],
        event_port: int,
        logger: logging.Logger,
        *,
        host: str = LOCALHOST,
        synchronised: bool = False,
        cursor: str | None = None,
        curve: Curve | None = None,
    ) -> None:
        if cursor is not None and not synchronised:
            raise ValueError(
                "cursor requires synchronised=True: only a synchronised client can resume from a "
                "saved position in the event stream"
            )
        threading.Thread.__init__(self, name="supvisors-events", daemon=False)
        self.logger = logger
        kind = _FilteredSubscriber if synchronised else EventSubscriber
        self.subscriber: EventSubscriber = kind(zmq_context, event_port, host, curve)
        self._session: SyncSession | None = None
        if synchronised:
            self._session = SyncSession(
                self.subscriber.request, self._count_malformed, cursor=cursor
            )
        self.stop_event = threading.Event()
        self._ended = threading.Event()
        self._has_logged_outage = False
        self._received = 0
        self._malformed_counts = dict.fromkeys(wire.Reason, 0)
        self._callback_errors = 0
        self.facts: ProcessFacts | None = None
        self.event_id: tuple[str, str, int] | None = None
        self._has_failed_event = False
        self._failed_cursor: str | None = None

    @property
    def cluster(self) -> Cluster:
        """The current state of the cluster. It is empty unless the client is synchronised.

        In another thread, copy `addresses`, `applications`, `processes`, `facts` or `health`
        before you iterate over it.
        """
        return self._session.cluster if self._session is not None else Cluster()

    @property
    def cursor(self) -> str | None:
        """A string that a later client can use to resume after the most recent callback.

        Inside a callback, it includes the current event. Once the callback for an event has raised
        an exception, it stays before that event. It is None before the first snapshot, and if the
        agent does not store past events.
        """
        if self._has_failed_event:
            return self._failed_cursor
        return self._session.cursor if self._session is not None else None

    @property
    def is_stale(self) -> bool:
        """Whether a synchronised client's `cluster` may be out of date."""
        return self._session is not None and self._session.is_stale

    @property
    def received(self) -> int:
        """The number of messages that were passed to the `on_…` methods."""
        return self._received

    @property
    def refused(self) -> Mapping[wire.Reason, int]:
        """The number of dropped messages for each reason. wire/README.md lists the reasons."""
        return MappingProxyType(self._malformed_counts)

    @property
    def callback_errors(self) -> int:
        """The number of calls of an `on_…` method that raised an exception."""
        return self._callback_errors

    def subscribe(self, prefix: str) -> None:
        self.subscriber.subscribe(prefix)

    def unsubscribe(self, prefix: str) -> None:
        self.subscriber.unsubscribe(prefix)

    def start(self) -> None:
        """Start the thread, which connects and receives messages until `stop()` is called."""
        # At exit the interpreter waits for this thread, and Ctrl-C only interrupts that wait.
        atexit.register(self.stop)
        super().start()

    def stop(self) -> None:
        """Stop the thread and close the socket. Any thread can call this, also repeatedly.

        The call returns when the thread has ended. Inside an `on_…` method it returns at once, and
        the thread ends when that method returns.
        """
        self.stop_event.set()
        self.subscriber.wake()
        if self.ident is not None and threading.current_thread() is not self:
            # Up to Python 3.12, a `join` that Ctrl-C interrupts marks the thread as ended.
            self._ended.wait()
            self.join()

    def join(self, timeout: float | None = None) -> None:
        """Wait until the thread ends, for at most `timeout` seconds. Ctrl-C interrupts the wait."""
        # Python handles a signal that arrives just before a wait only after it, so use short waits.
        end_s = math.inf if timeout is None else time.monotonic() + timeout
        while True:
            super().join(min(end_s - time.monotonic(), _JOIN_STEP_S))
            if not self.is_alive() or time.monotonic() >= end_s:
                return

    def run(self) -> None:
        """Receive messages until `stop_event` is set. Call `start()` instead of this method."""
        try:
            if self._session is not None:
                self._session.start()
            with closing(self.subscriber.messages(self._should_stop, self._wait_ms)) as messages:
                for frames in messages:
                    if frames is None:
                        self._log_outage()
                    self._handle(frames)
        except CursorError as error:
            self._call("on_cursor_error", error)
        except zmq.ContextTerminated:
            self.logger.info("the event client stops because its ZeroMQ context was terminated")
        finally:
            atexit.unregister(self.stop)
            self._ended.set()

    def on_supvisors_status(self, data: dict[str, Any]) -> None:
        """Print and log a Supvisors Status message."""
        self._print_and_log(SUPVISORS_STATUS_HEADER, data)

    def on_address_status(self, data: dict[str, Any]) -> None:
        """Print and log an Address Status message."""
        self._print_and_log(ADDRESS_STATUS_HEADER, data)

    def on_application_status(self, data: dict[str, Any]) -> None:
        """Print and log an Application Status message."""
        self._print_and_log(APPLICATION_STATUS_HEADER, data)

    def on_process_status(self, data: dict[str, Any]) -> None:
        """Print and log a Process Status message."""
        self._print_and_log(PROCESS_STATUS_HEADER, data)

    def on_process_event(self, data: dict[str, Any]) -> None:
        """Print and log a Process Event message."""
        self._print_and_log(PROCESS_EVENT_HEADER, data)

    def on_health_status(self, data: dict[str, Any]) -> None:
        """Print and log a change in the health of a process on one host."""
        self._print_and_log(HEALTH_STATUS_HEADER, data)

    def on_alarm_status(self, data: dict[str, Any]) -> None:
        """Print and log that an application has failed or recovered."""
        self._print_and_log(ALARM_STATUS_HEADER, data)

    def on_snapshot(self, cluster: Cluster) -> None:
        """Print and log the size of the cluster. A synchronised client calls this once, first."""
        sizes = {
            "addresses": len(cluster.addresses),
            "applications": len(cluster.applications),
            "processes": len(cluster.processes),
        }
        self._print_and_log("snapshot", sizes)

    def on_removed(self, application: str, process: str) -> None:
        """Print and log the removal of an application or a process. Synchronised mode only.

        Args:
            process: '' if the whole application was removed.
        """
        self._print_and_log("removed", {"application": application, "process": process})

    def on_lost(self, data: dict[str, Any]) -> None:
        """Print and log that a process was lost with its host. Synchronised mode only.

        Args:
            data: a Process Event message with the lost host and the state FATAL.
        """
        self._print_and_log("lost", data)

    def on_survived(self, data: dict[str, Any]) -> None:
        """Print and log that a process reported as lost has kept running. Synchronised mode only.

        Args:
            data: a Process Event message with the current state of the process.
        """
        self._print_and_log("survived", data)

    def on_stale(self) -> None:
        """Print and log that `cluster` may be out of date. Synchronised mode only."""
        self._print_and_log("stale", {})

    def on_current(self) -> None:
        """Print and log that the client has caught up after `on_stale`."""
        self._print_and_log("current", {})

    def on_cursor_error(self, error: CursorError) -> None:
        """Log that the initial cursor belongs to another cluster. The thread then ends."""
        self.logger.error("the event client stops: %s", error)

    def on_gap(self, header: str, first: int, last: int) -> None:
        """Print and log a range of messages that cannot be recovered. Synchronised mode only.

        The client still brings `cluster` up to date.

        Args:
            header: a message type, or `removed`.
            first: the sequence number of the first lost message. If the events are no longer in the
                agent's journal, `first` and `last` are journal record numbers.
            last: the number of the last lost message, or 0 if it is unknown.
        """
        self._print_and_log("gap", {"header": header, "first": first, "last": last})

    def on_missed(self, address: str, boot: str, first: int, last: int) -> None:
        """Print and log a range of lost process events. Synchronised mode only.

        Args:
            address: the host on which the events occurred.
            boot: the ID of that run of the host's supervisord.
            first: the number of the first lost event within that run.
            last: the number of the last lost event.
        """
        missed = {"address": address, "boot": boot, "first": first, "last": last}
        self._print_and_log("missed", missed)

    def _should_stop(self) -> bool:
        return self.stop_event.is_set() or _main_thread_was_interrupted()

    def _print_and_log(self, header: str, data: dict[str, Any]) -> None:
        text = json_text(data)
        self.logger.info("got %s %s", header, text, extra={PRINTED: True})
        print(header, text, flush=True)  # flush, because stdout may be a pipe

    def _log_outage(self) -> None:
        """Log once that there is no connection, and once that there is one again."""
        endpoint = self.subscriber.endpoint
        outage_s = self.subscriber.outage_s
        if outage_s is None:
            if self._has_logged_outage:
                self.logger.info("connected to Supvisors at %s", endpoint)
            self._has_logged_outage = False
        elif outage_s >= _OUTAGE_WARNING_S and not self._has_logged_outage:
            self.logger.warning(
                "cannot connect to Supvisors at %s; still trying. Hint: check that supervisord is "
                "running, that this is its event_port, and for another host also the keys",
                endpoint,
            )
            self._has_logged_outage = True

    def _wait_ms(self) -> int:
        due_s = self._session.due_s if self._session is not None else None
        if due_s is None:
            return self._Poll_timeout
        return min(self._Poll_timeout, math.ceil(due_s * 1000))

    def _handle(self, frames: list[bytes] | None) -> None:
        session = self._session
        if session is None:
            if frames is not None:
                self._handle_dialect1(frames)
            return
        if frames is None:
            session.wake()
        else:
            session.handle(frames)
        while not self._should_stop() and (notification := session.pop_notification()) is not None:
            self._dispatch(notification)

    def _handle_dialect1(self, frames: list[bytes]) -> None:
        try:
            body = wire.decode(frames)
        except wire.WireError as error:
            self._count_malformed(error)
            return
        self._received += 1
        self._call(CALLBACKS[wire.header_of(body)], wire.body_as_dict(body))

    def _dispatch(self, notification: Notification) -> None:
        assert isinstance(self.subscriber, _FilteredSubscriber)
        if not self.subscriber.matches(notification):
            return
        self._received += 1
        errors = self._callback_errors
        self.facts = getattr(notification, "facts", None)
        self.event_id = getattr(notification, "id", None)
        self._call_for(notification)
        self.facts = None
        self.event_id = None
        if self._callback_errors > errors and isinstance(notification, ProcessRecord | Missed):
            self._hold_cursor()

    def _hold_cursor(self) -> None:
        """Keep `cursor` before the first event whose callback has failed."""
        assert self._session is not None
        if not self._has_failed_event:
            self._failed_cursor = self._session.previous_cursor
            self._has_failed_event = True
            self.logger.warning("the cursor stays before this event, so that you can resume there")

    def _call_for(self, notification: Notification) -> None:
        match notification:
            case Joined():
                self._call("on_snapshot", self.cluster)
            case Status(body) | Event(body):
                self._call(CALLBACKS[notification.header], wire.body_as_dict(body))
            case Lost(body):
                self._call("on_lost", wire.body_as_dict(body))
            case Survived(body):
                self._call("on_survived", wire.body_as_dict(body))
            case Vanished(application, process):
                self._call("on_removed", application, process)
            case Gap(header, first, last):
                self._call("on_gap", header, first, last)
            case Missed(address, boot, first, last):
                self._call("on_missed", address, boot, first, last)
            case Stale():
                self._call("on_stale")
            case Current():
                self._call("on_current")

    def _call(self, callback: str, *arguments: Any) -> None:
        try:
            getattr(self, callback)(*arguments)
        except Exception:
            self._callback_errors += 1
            self.logger.exception("%s failed; continuing with the next message", callback)

    def _count_malformed(self, error: wire.WireError) -> None:
        """Count a dropped message, and log only the 1st, 2nd, 4th, 8th … for each reason.

        This keeps the log short if a newer agent keeps sending unknown headers.
        """
        self._malformed_counts[error.reason] += 1
        count = self._malformed_counts[error.reason]
        if count & (count - 1) == 0:
            self.logger.warning("dropped a malformed message (%s so far): %.300s", count, error)
