"""Answers the requests of members: for events, for pages of the journal, for commands.

Invariants: a member may ask what the role `watch` may. Orders and output are for the members that
`consoles` names, and no order is done late. A removed or fenced member is served nothing. No member
takes more than a share of the agent's time, or keeps another one waiting.
"""

from __future__ import annotations

import secrets
import time
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from supvisors.agent.command_runner import Invocation
from supvisors.agent.control_socket import BOARD_SHARE, order_facts
from supvisors.agent.relay.command_cache import CommandCache
from supvisors.agent.relay.feed import KEEP_ALIVE_S, ClusterFeed
from supvisors.agent.relay.messages import (
    AwaitCommand,
    Follow,
    RecallEvents,
    RelayCall,
    RelayedPage,
    ReplayPage,
    RunCommand,
    decode,
)
from supvisors.agent.throttle import Throttle
from supvisors.api.control_socket import UNAVAILABLE, ClusterSummary, ControlResponse, as_json
from supvisors.api.roles import Role
from supvisors.api.table import ROUTED
from supvisors.bus import Answered
from supvisors.bus.codec import ANSWER_BYTES_MAX
from supvisors.core.cluster.directors import Standing
from supvisors.core.messages import PastWanted
from supvisors.core.outputs import EventOutput, LogEntry
from supvisors.journal import PageRead
from supvisors.publisher.service import EventService
from supvisors.shared.plain_text import printable
from supvisors.system.clock import wall_clock_ms
from supvisors.wire.requests import PAGE_RECORDS_MAX

#: The commands that concern the asked host alone: a member does them itself.
OWN_COMMANDS: Final = frozenset(
    {
        "get_api_version",
        "get_strategies",
        "start_args",
        "get_statistics_history",
        "get_hooks",
        "test_hook",
        "open_session",
    }
)
#: The share of the time for snapshots and pages.
FEED_SHARE: Final = 0.25
#: Requests of one member that may wait.
WAITING_MAX: Final = 16
#: How many tick periods an order may be older than the beat that dates it, and how much more.
ORDER_TICKS: Final = 2
ORDER_MS: Final = 5000
#: Of the name of a caller, which a member claims and nobody proves.
CALLER_LENGTH_MAX: Final = 100
UNKNOWN_OUTCOME: Final = (
    "the command may or may not have been executed. Hint: check 'supvisors status'"
)
_ENVELOPE_BYTES: Final = 1024


@dataclass(frozen=True, slots=True)
class RelayServices:
    """The parts of the agent that the relay uses.

    Attributes:
        note: takes a line for log and history.
        is_partial, standing: see `Core`.
    """

    events: EventService
    run: Callable[[Invocation], None]
    board: Callable[[], ClusterSummary]
    note: Callable[[LogEntry], None]
    is_partial: Callable[[], bool]
    standing: Callable[[str], Standing]
    #: The journal of a member has the positions of other hosts, but not their events.
    is_member: bool = False


class RelayService:
    """The answers of one agent. Made inside the running loop.

    Args:
        address: our own.
        consoles: the members whose orders are done.
        tick_s: time between two beats.
    """

    def __init__(
        self, address: str, consoles: Collection[str], tick_s: float, services: RelayServices
    ) -> None:
        self._address = address
        self._consoles = consoles
        self._services = services
        self._order_ms = ORDER_TICKS * tick_s * 1000 + ORDER_MS
        told = services.events.told.items()
        self._feed = ClusterFeed(
            lambda: services.events.own_position,
            self._recent_board,
            {host: lives for host, lives in told if host == address or not services.is_member},
            services.is_partial,
        )
        self._feeds = Throttle(FEED_SHARE)
        self._questions = Throttle()
        self._orders = Throttle()
        self._taken = CommandCache()
        self._waiting: Counter[str] = Counter()
        self._refused: set[str] = set()
        self._board = ClusterSummary()
        self._board_due_s = 0.0

    def take(self, output: EventOutput) -> None:
        """Take what the core has for its clients."""
        self._feed.take(output)

    def serve(self, member: str, request: bytes, answer: Answered) -> None:
        """Answer a request: at once, later, or never."""
        try:
            asked: RelayCall = decode(request, RelayCall)  # type: ignore[arg-type]
        except ValueError as error:
            if member not in self._refused:
                self._refused.add(member)
                facts = ("address", member), ("why", str(error)[:200])
                self._services.note(
                    LogEntry("cannot decode a request from another host", facts, "warn")
                )
            return
        if self._reject_if_excluded(member, asked, answer):
            return
        if isinstance(asked, Follow) and self._feed.knows(member, asked):
            self._feed.follow(member, asked, answer)
        elif not isinstance(asked, AwaitCommand):
            self._queue(member, asked, answer)
        elif not self._taken.ask(member, asked.key, answer):
            text = (
                f"the command was forwarded to {self._address}, which has no record of this "
                f"command: {UNKNOWN_OUTCOME}"
            )
            _reply(answer, fault="FAILED", text=text)

    def _reject_if_excluded(self, member: str, asked: RelayCall, answer: Answered) -> bool:
        """Reject the request of a removed or fenced member, and return whether it is one."""
        standing = self._services.standing(member)
        if standing is Standing.REMOVED:
            cause = "was removed from the cluster"
            fix = f"cluster add {member}"
        elif standing is Standing.FENCED:
            cause = "is fenced"
            fix = f"unfence {member}"
        else:
            return False
        if isinstance(asked, RunCommand):
            text = f"{member} {cause}. Hint: run 'supvisors {fix}' on {self._address}"
            _reply(answer, fault="FAILED", text=text)
        return True

    def _queue(self, member: str, asked: RelayCall, answer: Answered) -> None:
        lane = self._lane_of(member, asked)
        if isinstance(asked, RunCommand) and asked.key and member in self._consoles:
            answer = self._taken.begin(member, asked.key, answer)
        job = partial(self._perform, member, asked, answer)
        if self._waiting[member] < WAITING_MAX and lane.add(job):
            self._waiting[member] += 1
        elif isinstance(asked, RunCommand):
            _reply(
                answer,
                fault=UNAVAILABLE,
                text=f"{self._address} is too busy. Hint: try again later",
            )

    def close(self) -> None:
        """Answer no more."""
        self._feed.close()
        for lane in (self._feeds, self._questions, self._orders):
            lane.clear()

    def _lane_of(self, member: str, asked: RelayCall) -> Throttle:
        if not isinstance(asked, RunCommand):
            return self._feeds
        acts = asked.method in ROUTED and ROUTED[asked.method].acts
        return self._orders if acts and member in self._consoles else self._questions

    def _perform(self, member: str, asked: RelayCall, answer: Answered) -> None:
        self._waiting[member] -= 1
        if self._reject_if_excluded(member, asked, answer):  # while the request was queued
            return
        events = self._services.events
        match asked:
            case Follow():
                self._feed.follow(member, asked, answer)
            case RecallEvents(address, boot, after):
                events.recall(PastWanted(0, address, boot, after), lambda p: answer(as_json(p)))
            case ReplayPage(after, since_ms):
                events.read_own(partial(_send_page, answer), PAGE_RECORDS_MAX, after, since_ms)
            case RunCommand():
                self._run(member, asked, answer)

    def _run(self, member: str, asked: RunCommand, answer: Answered) -> None:
        spec = ROUTED.get(asked.method)
        reply = partial(_reply, answer)
        is_admitted = self._services.standing(member) is Standing.ADMITTED
        if spec is None or spec.name in OWN_COMMANDS:
            text = (
                f"{self._address} does not accept '{asked.method}' from hosts that cannot become "
                "master. Hint: check that both hosts run the same Supvisors version"
            )
            reply(fault="UNKNOWN_METHOD", text=text)
        elif (spec.acts or spec.role is not Role.WATCH) and member not in self._consoles:
            text = (
                f"{member} is not allowed to send commands to other hosts or read their logs. "
                f"Hint: run the command on {self._address}, or add {member} to the 'consoles' "
                "option on the directors (the hosts that can become master)"
            )
            reply(fault="FAILED", text=text)
        elif (spec.acts or spec.role is not Role.WATCH) and not is_admitted:
            text = (
                f"{self._address} has not confirmed yet that {member} belongs to the cluster. "
                "Hint: try again in a few seconds"
            )
            reply(fault=UNAVAILABLE, text=text)
        elif spec.acts and wall_clock_ms() > asked.heard_ms + self._order_ms:
            reply(
                fault=UNAVAILABLE,
                text=(
                    f"the request timed out before {self._address} could execute it. "
                    "Hint: try again"
                ),
            )
        else:
            by = f"{printable(asked.by[:CALLER_LENGTH_MAX])} at {member}".lstrip()
            # A console filters the result again, for the role of its own caller.
            role = Role.ADMIN if member in self._consoles and is_admitted else Role.WATCH
            call = Invocation(secrets.token_hex(5), asked.method, asked.params, reply, by, role)
            if spec.acts:
                self._services.note(LogEntry("command received from a member", order_facts(call)))
            self._services.run(call)

    def _recent_board(self) -> ClusterSummary:
        """Return the board; the same object while nothing has changed."""
        if time.monotonic() >= self._board_due_s:
            began_s = time.thread_time()
            board = self._services.board()
            self._board = self._board if board == self._board else board
            pause_s = max(KEEP_ALIVE_S / 2, (time.thread_time() - began_s) / BOARD_SHARE)
            self._board_due_s = time.monotonic() + pause_s
        return self._board


def _send_page(answer: Answered, page: PageRead | None) -> None:
    if page is None:
        answer(as_json(RelayedPage()))
        return
    records = msgspec.Raw(b"[%b]" % b",".join(page.records))
    answer(as_json(RelayedPage(page.identity, page.safe, records, page.next, page.gone)))


def _reply(answer: Answered, *, result: object = None, fault: str = "", text: str = "") -> None:
    data = as_json(result)
    if len(data) > ANSWER_BYTES_MAX - _ENVELOPE_BYTES:
        data = b"null"
        fault = "FAILED"
        text = (
            "the response is too large to send between hosts. Hint: run the command on a "
            "director host (one that is listed in the 'directors' option)"
        )
    answer(as_json(ControlResponse(0, msgspec.Raw(data), fault, text)))
