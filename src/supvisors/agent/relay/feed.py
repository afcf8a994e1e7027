"""Sends this agent's events and statuses in batches to the members that follow it.

A follower receives a snapshot, and then every output once and in order. If it falls too far behind,
it receives a new snapshot. Each output is encoded only once. With more followers, batches become
larger and less frequent.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

import msgspec

from supvisors.agent.relay.messages import Batch, Follow, Raised, encode_item
from supvisors.agent.relay.mirror import PublishedState
from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.bus import ResponseCallback
from supvisors.core.protocol.outputs import EventOutput
from supvisors.wire.sync.watermarks import Incarnations

BATCH_ITEMS: Final = 1000
#: A follower with a longer backlog gets a new snapshot, and reads the missed events from the
#: journal.
BACKLOG_MAX: Final = 50_000
#: The longest delay of a response. An empty batch shows the follower that this agent is alive.
KEEP_ALIVE_S: Final = 1.0
#: A follower that sends no request for this long is removed.
FOLLOWER_TIMEOUT_S: Final = 30.0
#: Each follower adds this to the interval between batches. It is ten times the cost of one batch.
PAUSE_S: Final = 0.001


@dataclass(slots=True)
class _Follower:
    """The delivery state of one member host that subscribes to this agent's events and statuses.

    Attributes:
        snapshot: the statuses of the snapshot that were not sent yet.
        backlog: the encoded outputs after the snapshot that were not sent yet.
        incarnations: the event positions at which the snapshot was taken; None once they are sent.
        count: the number of batches that were sent.
        last: the last batch, in case it has to be sent again.
        waiting: the callback for the response, while a request is pending.
        summary, alarms: the last cluster summary and the last alarms that were sent.
        is_partial: the statuses that were sent lack the reports of some hosts.
    """

    session: str
    snapshot: deque[EventOutput] = field(default_factory=deque)
    backlog: deque[bytes] = field(default_factory=deque)
    incarnations: dict[str, list[tuple[str, int]]] | None = None
    count: int = 0
    last: bytes = b""
    waiting: ResponseCallback | None = None
    requested_s: float = 0.0
    wants_summary: bool = False
    summary: ClusterSummary | None = None
    alarms: Raised = None
    is_partial: bool = False


class ClusterFeed:
    """Sends this agent's events and statuses to members. It requires a running event loop.

    Args:
        journal: returns the journal's identity and last committed position, or None without one.
        summary: returns the cluster summary.
        incarnations: the positions of the events that previous agents have published.
        is_partial: returns whether this agent lacks the reports of some hosts.
        alarms: returns the current alarms.
        cluster_id: returns the ID of the cluster, or ''.
    """

    def __init__(
        self,
        journal: Callable[[], tuple[str, int] | None],
        summary: Callable[[], ClusterSummary],
        incarnations: Incarnations,
        is_partial: Callable[[], bool],
        alarms: Callable[[], Raised] = lambda: None,
        cluster_id: Callable[[], str] = lambda: "",
    ) -> None:
        self._cluster_id = cluster_id
        self._is_partial = is_partial
        self._alarms = alarms
        self._journal = journal
        self._summary = summary
        self._loop = asyncio.get_running_loop()
        self._state = PublishedState(incarnations)
        self._followers: dict[str, _Follower] = {}
        self._flush_timer: asyncio.TimerHandle | None = None
        self._flushed_s = 0.0

    def publish(self, output: EventOutput) -> None:
        """Queue an event or status for all subscribed member hosts."""
        self._state.apply(output)
        if not self._followers:
            return
        item = encode_item(output)
        for follower in self._followers.values():
            follower.backlog.append(item)
            if len(follower.backlog) > BACKLOG_MAX:
                self._start_snapshot(follower)
        self._flush_soon()

    def knows(self, member: str, request: Follow) -> bool:
        """Return whether a request continues an existing session, and so needs no new snapshot."""
        follower = self._followers.get(member)
        return follower is not None and follower.session == request.session

    def follow(self, member: str, request: Follow, respond: ResponseCallback) -> None:
        """Send a member its next batch of events and statuses, now or as soon as there is one."""
        if not self.knows(member, request):
            self._followers[member] = _Follower(request.session, count=request.number)
            self._start_snapshot(self._followers[member])
        follower = self._followers[member]
        follower.requested_s = self._loop.time()
        follower.wants_summary = request.wants_summary
        if request.number == follower.count - 1:  # the last response was lost
            respond(follower.last)
        elif request.number == follower.count:
            follower.waiting = respond
            if follower.snapshot or follower.incarnations is not None:
                self._send(follower)
        self._flush_soon(is_due=bool(follower.backlog))

    def close(self) -> None:
        """Drop all subscribed member hosts, without responding to their pending requests."""
        self._followers.clear()
        if self._flush_timer is not None:
            self._flush_timer.cancel()

    def _start_snapshot(self, follower: _Follower) -> None:
        statuses = self._state.statuses
        follower.snapshot = deque(statuses[key] for key in sorted(statuses))
        follower.backlog.clear()
        follower.is_partial = self._is_partial()
        follower.incarnations = self._state.marks.incarnations()

    def _flush_soon(self, *, is_due: bool = True) -> None:
        pause_s = PAUSE_S * len(self._followers) if is_due else KEEP_ALIVE_S / 4
        due_s = self._flushed_s + min(pause_s, KEEP_ALIVE_S)
        if self._flush_timer is None or due_s < self._flush_timer.when():
            if self._flush_timer is not None:
                self._flush_timer.cancel()
            self._flush_timer = self._loop.call_at(due_s, self._flush)

    def _flush(self) -> None:
        now = self._loop.time()
        self._flushed_s = now
        self._flush_timer = None
        for member, follower in list(self._followers.items()):
            is_due = follower.backlog or follower.incarnations is not None
            if follower.waiting is not None and (
                is_due or now >= follower.requested_s + KEEP_ALIVE_S
            ):
                self._send(follower)
            elif now >= follower.requested_s + FOLLOWER_TIMEOUT_S:
                del self._followers[member]
        if self._followers:
            self._flush_soon(is_due=False)

    def _send(self, follower: _Follower) -> None:
        respond = follower.waiting
        snapshot = follower.snapshot
        backlog = follower.backlog
        assert respond is not None, "only a follower that waits is sent a batch"

        is_snapshot = bool(snapshot) or follower.incarnations is not None
        if is_snapshot:
            count = min(BATCH_ITEMS, len(snapshot))
            items = [encode_item(snapshot.popleft()) for _ in range(count)]
        else:
            items = [backlog.popleft() for _ in range(min(BATCH_ITEMS, len(backlog)))]
        if not snapshot and not backlog and not self._is_partial():
            follower.is_partial = False

        summary = self._summary() if follower.wants_summary else None
        alarms = self._alarms()
        batch = Batch(
            msgspec.Raw(b"[%b]" % b",".join(items)),
            follower.incarnations,
            is_snapshot and not snapshot,
            None if backlog else self._journal(),
            summary if summary is not follower.summary else None,
            follower.is_partial,
            alarms if alarms is not follower.alarms else None,
            self._cluster_id(),
        )

        follower.incarnations = None
        follower.waiting = None
        follower.summary = summary
        follower.alarms = alarms
        follower.count += 1
        follower.last = as_json(batch)
        respond(follower.last)
