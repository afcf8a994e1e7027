"""Handles the requests of members for events, journal pages and commands.

Every member has the permissions of the role `watch`. Only the members in the option `consoles` may
change the cluster or read program output, and a command that was delayed is rejected. The requests
of a removed or fenced member are not served. Throttles limit the share of the agent's CPU time that
these requests use.
"""

from __future__ import annotations

import secrets
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection
from functools import partial
from typing import Final

import msgspec

from supvisors.agent.relay.feed import KEEP_ALIVE_S, ClusterFeed
from supvisors.agent.relay.messages import (
    AwaitCommand,
    Follow,
    Raised,
    RecallEvents,
    RelayCall,
    RelayedPage,
    ReplayPage,
    RunCommand,
    decode,
)
from supvisors.agent.serving.command_log import logged
from supvisors.agent.serving.command_runner import Invocation
from supvisors.agent.serving.control_socket import SUMMARY_SHARE
from supvisors.agent.serving.throttle import Throttle
from supvisors.api.control_socket import UNAVAILABLE, ClusterSummary, ControlResponse, as_json
from supvisors.api.roles import Role
from supvisors.api.table import ROUTED, Routing
from supvisors.bus import ResponseCallback
from supvisors.bus.codec import RESPONSE_BYTES_MAX
from supvisors.core.cluster.directors import Standing
from supvisors.core.protocol.messages import HistoryQuery
from supvisors.core.protocol.outputs import EventOutput, LogEntry
from supvisors.daemon.clock import wall_clock_ms
from supvisors.journal import PageRead
from supvisors.publisher.service import EventService
from supvisors.text.plain_text import printable
from supvisors.wire.requests import PAGE_RECORDS_MAX

#: The fraction of CPU time for snapshots and journal pages.
FEED_SHARE: Final = 0.25
#: The maximum number of queued requests from one member.
WAITING_MAX: Final = 16
#: A command is rejected if the heartbeat that it quotes is older than this many tick periods plus
#: the margin.
COMMAND_AGE_TICKS: Final = 2
COMMAND_AGE_MARGIN_MS: Final = 5000
#: A member passes on the name of its caller, which is not verified and is truncated to this length.
CALLER_LENGTH_MAX: Final = 100
UNKNOWN_OUTCOME: Final = (
    "the command may or may not have been executed. Hint: check 'supvisors status'"
)
#: The number of responses to completed commands that are kept for each member.
CACHED_RESPONSES_MAX: Final = 64
_ENVELOPE_BYTES: Final = 1024


class CommandCache:
    """Remembers the commands of member hosts, so that a lost response can be sent again.

    A command is identified by the member's name and a key that the member chose. A command in
    progress is never evicted.
    """

    def __init__(self) -> None:
        self._waiting: dict[tuple[str, str], ResponseCallback] = {}
        self._responses: defaultdict[str, dict[str, bytes]] = defaultdict(dict)

    def begin(self, member: str, key: str, respond: ResponseCallback) -> ResponseCallback:
        """Register a command, and return a callback that caches and sends its response."""
        self._waiting[member, key] = respond

        def complete(data: bytes) -> None:
            responses = self._responses[member]
            responses[key] = data
            if len(responses) > CACHED_RESPONSES_MAX:
                del responses[next(iter(responses))]
            self._waiting.pop((member, key), respond)(data)

        return complete

    def await_response(self, member: str, key: str, respond: ResponseCallback) -> bool:
        """Pass a command's response to `respond`, now or later; return False for an unknown key."""
        if (member, key) in self._waiting:
            self._waiting[member, key] = respond
        elif key in self._responses.get(member, ()):
            respond(self._responses[member][key])
        else:
            return False
        return True


class RelayService:
    """Serves the cluster's events, statuses and commands to member hosts.

    It requires a running event loop.

    Args:
        address: the name of this host.
        consoles: the members that may send commands.
        tick_s: the interval between two heartbeats.
        run: runs a command with the local core.
        summary: returns the cluster summary of the local core.
        write_log: writes an entry to the log and the history.
        is_partial: returns whether this agent lacks the reports of some hosts.
        standing: returns whether a member is admitted, unconfirmed, fenced or removed.
        is_member: this host is a member, which serves only itself. Its journal has the positions of
            other hosts, but not their events.
        alarms: returns the current alarms.
    """

    def __init__(
        self,
        address: str,
        consoles: Collection[str],
        tick_s: float,
        *,
        events: EventService,
        run: Callable[[Invocation], None],
        summary: Callable[[], ClusterSummary],
        write_log: Callable[[LogEntry], None],
        is_partial: Callable[[], bool],
        standing: Callable[[str], Standing],
        is_member: bool = False,
        alarms: Callable[[], Raised] = lambda: None,
        cluster_id: Callable[[], str] = lambda: "",
    ) -> None:
        self._address = address
        self._consoles = consoles
        self._events = events
        self._run_locally = run
        self._local_summary = summary
        self._write_log = write_log
        self._standing = standing
        self._command_age_max_ms = COMMAND_AGE_TICKS * tick_s * 1000 + COMMAND_AGE_MARGIN_MS

        journaled = events.journal_incarnations.items()
        self._feed = ClusterFeed(
            lambda: events.own_position,
            self._cached_summary,
            {host: runs for host, runs in journaled if host == address or not is_member},
            is_partial,
            alarms,
            cluster_id,
        )

        self._feeds = Throttle(FEED_SHARE)
        self._queries = Throttle()
        self._commands = Throttle()
        self._command_cache = CommandCache()
        self._waiting: Counter[str] = Counter()
        self._warned_members: set[str] = set()
        self._summary = ClusterSummary()
        self._summary_due_s = 0.0

    def publish(self, output: EventOutput) -> None:
        """Queue an event or status for the member hosts that subscribe to this host."""
        self._feed.publish(output)

    def serve(self, member: str, data: bytes, respond: ResponseCallback) -> None:
        """Handle a JSON request. An invalid or excess request may get no response."""
        try:
            request: RelayCall = decode(data, RelayCall)  # type: ignore[arg-type]
        except ValueError as error:
            if member not in self._warned_members:
                self._warned_members.add(member)
                facts = ("address", member), ("why", str(error)[:200])
                self._write_log(
                    LogEntry("cannot decode a request from another host", facts, "warn")
                )
            return

        if self._reject_if_excluded(member, request, respond):
            return

        if isinstance(request, Follow) and self._feed.knows(member, request):
            self._feed.follow(member, request, respond)
        elif not isinstance(request, AwaitCommand):
            self._queue(member, request, respond)
        elif not self._command_cache.await_response(member, request.key, respond):
            text = (
                f"the command was forwarded to {self._address}, which has no record of this "
                f"command: {UNKNOWN_OUTCOME}"
            )
            _reply(respond, fault="FAILED", text=text)

    def _reject_if_excluded(
        self, member: str, request: RelayCall, respond: ResponseCallback
    ) -> bool:
        """Reject the request and return True if the member was removed or fenced."""
        standing = self._standing(member)
        if standing is Standing.REMOVED:
            cause = "was removed from the cluster"
            fix = f"cluster add {member}"
        elif standing is Standing.FENCED:
            cause = "is fenced"
            fix = f"unfence {member}"
        else:
            return False
        if isinstance(request, RunCommand):
            text = f"{member} {cause}. Hint: run 'supvisors {fix}' on {self._address}"
            _reply(respond, fault="FAILED", text=text)
        return True

    def _queue(self, member: str, request: RelayCall, respond: ResponseCallback) -> None:
        throttle = self._throttle_for(member, request)
        if isinstance(request, RunCommand) and request.key and member in self._consoles:
            respond = self._command_cache.begin(member, request.key, respond)
        job = partial(self._execute, member, request, respond)
        if self._waiting[member] < WAITING_MAX and throttle.add(job):
            self._waiting[member] += 1
        elif isinstance(request, RunCommand):
            _reply(
                respond,
                fault=UNAVAILABLE,
                text=f"{self._address} is too busy. Hint: try again later",
            )

    def close(self) -> None:
        """Drop the subscribed member hosts and their queued requests."""
        self._feed.close()
        for throttle in (self._feeds, self._queries, self._commands):
            throttle.clear()

    def _throttle_for(self, member: str, request: RelayCall) -> Throttle:
        if not isinstance(request, RunCommand):
            return self._feeds
        acts = request.method in ROUTED and ROUTED[request.method].is_mutating
        return self._commands if acts and member in self._consoles else self._queries

    def _execute(self, member: str, request: RelayCall, respond: ResponseCallback) -> None:
        self._waiting[member] -= 1
        if self._reject_if_excluded(member, request, respond):  # while the request was queued
            return
        events = self._events
        match request:
            case Follow():
                self._feed.follow(member, request, respond)
            case RecallEvents(address, boot, after):
                events.recall(HistoryQuery(0, address, boot, after), lambda p: respond(as_json(p)))
            case ReplayPage(after, since_ms):
                events.read_own(partial(_send_page, respond), PAGE_RECORDS_MAX, after, since_ms)
            case RunCommand():
                self._run(member, request, respond)

    def _run(self, member: str, request: RunCommand, respond: ResponseCallback) -> None:
        spec = ROUTED.get(request.method)
        reply = partial(_reply, respond)
        is_admitted = self._standing(member) is Standing.ADMITTED

        if spec is None or spec.routing is Routing.LOCAL:
            text = (
                f"{self._address} does not accept '{request.method}' from hosts that cannot become "
                "master. Hint: check that both hosts run the same Supvisors version"
            )
            reply(fault="UNKNOWN_METHOD", text=text)
        elif (spec.is_mutating or spec.role is not Role.WATCH) and member not in self._consoles:
            text = (
                f"{member} is not allowed to send commands to other hosts or read their logs. "
                f"Hint: run the command on {self._address}, or add {member} to the 'consoles' "
                "option on the directors (the hosts that can become master)"
            )
            reply(fault="FAILED", text=text)
        elif (spec.is_mutating or spec.role is not Role.WATCH) and not is_admitted:
            text = (
                f"{self._address} has not confirmed yet that {member} belongs to the cluster. "
                "Hint: try again in a few seconds"
            )
            reply(fault=UNAVAILABLE, text=text)
        elif spec.is_mutating and wall_clock_ms() > request.heartbeat_ms + self._command_age_max_ms:
            reply(
                fault=UNAVAILABLE,
                text=(
                    f"the request timed out before {self._address} could execute it. "
                    "Hint: try again"
                ),
            )
        else:
            by = f"{printable(request.by[:CALLER_LENGTH_MAX])} at {member}".lstrip()
            role = request.role if member in self._consoles and is_admitted else Role.WATCH
            call = Invocation(
                secrets.token_hex(5),
                request.method,
                request.params,
                reply,
                by,
                role,
                console=member,
                is_from_supervisorctl=request.is_from_supervisorctl,
            )
            if spec.is_mutating:
                call = logged(call, "command received from a member", self._write_log)
            self._run_locally(call)

    def _cached_summary(self) -> ClusterSummary:
        """Return a recent cluster summary, reusing the same object while it is unchanged."""
        if time.monotonic() >= self._summary_due_s:
            began_s = time.thread_time()
            summary = self._local_summary()
            self._summary = self._summary if summary == self._summary else summary
            pause_s = max(KEEP_ALIVE_S / 2, (time.thread_time() - began_s) / SUMMARY_SHARE)
            self._summary_due_s = time.monotonic() + pause_s
        return self._summary


def _send_page(respond: ResponseCallback, page: PageRead | None) -> None:
    if page is None:
        respond(as_json(RelayedPage()))
        return
    records = msgspec.Raw(b"[%b]" % b",".join(page.records))
    relayed = RelayedPage(page.identity, page.safe, records, page.next, page.gone, page.boots)
    respond(as_json(relayed))


def _reply(
    respond: ResponseCallback, *, result: object = None, fault: str = "", text: str = ""
) -> None:
    data = as_json(result)
    if len(data) > RESPONSE_BYTES_MAX - _ENVELOPE_BYTES:
        data = b"null"
        fault = "FAILED"
        text = (
            "the response is too large to send between hosts. Hint: run the command on a "
            "director host (one that is listed in the 'directors' option)"
        )
    respond(as_json(ControlResponse(0, msgspec.Raw(data), fault, text)))
