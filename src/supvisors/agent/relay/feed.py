"""The outputs of this agent for the members that follow it, in batches.

Invariants: a follower gets a snapshot, then every output in order and once, or another snapshot.
An output is encoded once. The more followers there are, the rarer and longer their batches.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

import msgspec

from supvisors.agent.relay.messages import Batch, Follow, encode_item
from supvisors.agent.relay.mirror import PublishedState
from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.bus import Answered
from supvisors.core.outputs import EventOutput
from supvisors.wire.sync.watermarks import Incarnations

BATCH_ITEMS: Final = 1000
#: A follower that is so far behind gets a snapshot, and recalls the events from the journal.
BACKLOG_MAX: Final = 50_000
#: The longest wait for an answer, by which a follower knows that we live.
KEEP_ALIVE_S: Final = 1.0
#: A follower that has not asked for so long is forgotten.
GONE_S: Final = 30.0
#: What each follower adds to the time between two batches: ten times the cost of one.
PAUSE_S: Final = 0.001


@dataclass(slots=True)
class _Follower:
    """One member's place in the feed.

    Attributes:
        snapshot, backlog: what it has not had yet.
        lives: where its snapshot stands, until it was told that.
        count, last: how many batches it was sent, and the last of them.
        waiting: the way to answer, while it waits.
        is_partial: the statuses that it has had lack the reports of some hosts.
    """

    session: str
    snapshot: deque[EventOutput] = field(default_factory=deque)
    backlog: deque[bytes] = field(default_factory=deque)
    lives: dict[str, list[tuple[str, int]]] | None = None
    count: int = 0
    last: bytes = b""
    waiting: Answered | None = None
    asked_s: float = 0.0
    wants_summary: bool = False
    board: ClusterSummary | None = None
    is_partial: bool = False


class ClusterFeed:
    """The feed of one agent. Made inside the running loop.

    Args:
        journal: returns identity and safe position of the journal, None without one.
        board: returns the board.
        lives: the events that earlier agents have told, which a follower may lack.
        is_partial: returns whether this agent lacks the reports of some hosts.
    """

    def __init__(
        self,
        journal: Callable[[], tuple[str, int] | None],
        board: Callable[[], ClusterSummary],
        lives: Incarnations,
        is_partial: Callable[[], bool],
    ) -> None:
        self._is_partial = is_partial
        self._journal = journal
        self._board = board
        self._loop = asyncio.get_running_loop()
        self._state = PublishedState(lives)
        self._followers: dict[str, _Follower] = {}
        self._flushing: asyncio.TimerHandle | None = None
        self._flushed_s = 0.0

    def take(self, output: EventOutput) -> None:
        """Take what the core has for its clients."""
        self._state.take(output)
        if not self._followers:
            return
        item = encode_item(output)
        for follower in self._followers.values():
            follower.backlog.append(item)
            if len(follower.backlog) > BACKLOG_MAX:
                self._restart(follower)
        self._flush_soon()

    def knows(self, member: str, asked: Follow) -> bool:
        """Tell whether a request goes on with a session, so that it costs no snapshot."""
        follower = self._followers.get(member)
        return follower is not None and follower.session == asked.session

    def follow(self, member: str, asked: Follow, answer: Answered) -> None:
        """Answer with the next batch: at once, or when there is one."""
        if not self.knows(member, asked):
            self._followers[member] = _Follower(asked.session, count=asked.number)
            self._restart(self._followers[member])
        follower = self._followers[member]
        follower.asked_s = self._loop.time()
        follower.wants_summary = asked.board
        if asked.number == follower.count - 1:  # the last answer was lost
            answer(follower.last)
        elif asked.number == follower.count:
            follower.waiting = answer
            if follower.snapshot or follower.lives is not None:
                self._send(follower)
        self._flush_soon(is_due=bool(follower.backlog))

    def close(self) -> None:
        """Answer no more."""
        self._followers.clear()
        if self._flushing is not None:
            self._flushing.cancel()

    def _restart(self, follower: _Follower) -> None:
        statuses = self._state.statuses
        follower.snapshot = deque(statuses[key] for key in sorted(statuses))
        follower.backlog.clear()
        follower.is_partial = self._is_partial()
        follower.lives = self._state.marks.lives()

    def _flush_soon(self, *, is_due: bool = True) -> None:
        pause_s = PAUSE_S * len(self._followers) if is_due else KEEP_ALIVE_S / 4
        due_s = self._flushed_s + min(pause_s, KEEP_ALIVE_S)
        if self._flushing is None or due_s < self._flushing.when():
            if self._flushing is not None:
                self._flushing.cancel()
            self._flushing = self._loop.call_at(due_s, self._flush)

    def _flush(self) -> None:
        now = self._flushed_s = self._loop.time()
        self._flushing = None
        for member, follower in list(self._followers.items()):
            is_due = follower.backlog or follower.lives is not None
            if follower.waiting is not None and (is_due or now >= follower.asked_s + KEEP_ALIVE_S):
                self._send(follower)
            elif now >= follower.asked_s + GONE_S:
                del self._followers[member]
        if self._followers:
            self._flush_soon(is_due=False)

    def _send(self, follower: _Follower) -> None:
        answer = follower.waiting
        snapshot = follower.snapshot
        backlog = follower.backlog
        assert answer is not None, "only a follower that waits is sent a batch"
        is_snapshot = bool(snapshot) or follower.lives is not None
        if is_snapshot:
            count = min(BATCH_ITEMS, len(snapshot))
            items = [encode_item(snapshot.popleft()) for _ in range(count)]
        else:
            items = [backlog.popleft() for _ in range(min(BATCH_ITEMS, len(backlog)))]
        if not snapshot and not backlog and not self._is_partial():
            follower.is_partial = False
        board = self._board() if follower.wants_summary else None
        batch = Batch(
            msgspec.Raw(b"[%b]" % b",".join(items)),
            follower.lives,
            is_snapshot and not snapshot,
            None if backlog else self._journal(),
            board if board is not follower.board else None,
            follower.is_partial,
        )
        follower.lives = None
        follower.waiting = None
        follower.board = board
        follower.count = follower.count + 1
        follower.last = as_json(batch)
        answer(follower.last)
