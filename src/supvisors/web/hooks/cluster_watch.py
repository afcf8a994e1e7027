"""The happenings of the whole site, and the one host that tells them.

Invariants: every door notices each happening, and only the speaker's door tells it. A new speaker
tells what the one before may have missed. The half state of an agent that starts is no happening.

The speaker is the master. A site without a master needs its alarms most, so the first RUNNING
address speaks then.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Collection, Iterator
from typing import Final

from supvisors.api.control_socket import ClusterSummary
from supvisors.config.hooks import HOOK_STATES
from supvisors.model import AddressState, AddressStatus, ApplicationStatus, Body, ProcessStatus
from supvisors.web.feed.messages import Subject, subject_of
from supvisors.web.hooks.notification import Notification, id_of
from supvisors.wire import body_as_dict
from supvisors.wire.sync.cluster import Cluster

#: How long an election may take, until an address speaks without being the master.
ELECTION_MS: Final = 10_000
#: A speaker that is lost may not have delivered what happened so long before its last beat.
OVERLAP_MS: Final = 5_000
#: The board, which names the master, comes later than the statuses.
BOARD_LAG_MS: Final = 1_000
#: A warning counts when it stands so long, and is over when it stays away so long. The restart of
#: an agent or of a door is shorter.
RAISE_MS: Final = 3_000
CLEAR_MS: Final = 10_000
HELD_MAX: Final = 1000
#: A warning stays the same one while its counts and durations change.
_NUMBERS: Final = re.compile(r"(?<![^\s(])[0-9]+(?:\.[0-9]+)?(?![^\s),;:])")
_WARNING: Final = "warnings "


class ClusterWatch:
    """Turns statuses and boards into happenings. Times are POSIX ms.

    Args:
        headers: those that any hook wants.

    Attributes:
        known: the last sentence about each object, to be kept over a restart of the door.
        was_speaker: the last speaker is this host; nobody has told what its door then missed.
    """

    def __init__(
        self,
        cluster: Cluster,
        headers: Collection[str],
        known: dict[str, str],
        *,
        was_speaker: bool = False,
    ) -> None:
        self.was_speaker = was_speaker
        self._owes_difference = was_speaker
        self._raised_ms: dict[str, int] = {}
        #: of each object, the date of its last change and the number of changes with that date
        self._changes: dict[str, tuple[int, int]] = {}
        self._cluster = cluster
        self._headers = headers
        self.known = known
        self._local = ""
        self._speaker = ""
        self._is_watching = False
        self._led_ms: int | None = None
        self._missing_ms: dict[str, int] = {}
        #: each with whether other hosts give it the same id
        self._held: deque[tuple[Notification, bool]] = deque(maxlen=HELD_MAX)

    def take_status(self, now_ms: int, body: Body) -> list[Notification]:
        """Return what this host has to tell after a status."""
        if self._is_watching:
            self._compare(now_ms, body)
        return self._release()

    def handle_summary(self, now_ms: int, board: ClusterSummary) -> list[Notification]:
        """Return what this host has to tell after a board; it is given every second, too."""
        self._local = board.address
        if board.master or not board.agent or self._led_ms is None:
            self._led_ms = now_ms
        speaker = board.master or (self._first() if now_ms >= self._led_ms + ELECTION_MS else "")
        self._change_speaker(now_ms, speaker if board.agent else "")
        self._is_watching &= board.agent
        if self._speaker and not self._is_watching:
            self._is_watching = True
            for body, _ in self._cluster.statuses():
                self._compare(now_ms, body, tells_new=False)
        if self._is_watching and "warnings" in self._headers:
            self._held.extend((each, False) for each in self._warnings(now_ms, board))
        return self._release()

    def _first(self) -> str:
        """Return the first RUNNING address, once this agent waits for none any more."""
        states = {name: status.state for name, status in self._cluster.addresses.items()}
        running = [name for name, state in states.items() if state is AddressState.RUNNING]
        return "" if AddressState.UNKNOWN in states.values() else min(running, default="")

    def _change_speaker(self, now_ms: int, speaker: str) -> None:
        before = self._cluster.addresses.get(self._speaker) if speaker != self._speaker else None
        self._speaker = speaker
        if before is None:
            return
        end_ms = (
            now_ms - BOARD_LAG_MS if before.state is AddressState.RUNNING else before.local_time_ms
        )
        untold = (
            (happening, is_shared)
            for happening, is_shared in self._held
            if happening.t >= end_ms - (OVERLAP_MS if is_shared else 0)
        )
        self._held = deque(untold, HELD_MAX)

    def _release(self) -> list[Notification]:
        if not self._speaker:
            return []
        owes = self._owes_difference
        self._owes_difference = False
        self.was_speaker = self._speaker == self._local
        if not self.was_speaker and not owes:
            return []
        return [self._held.popleft()[0] for _ in range(len(self._held))]

    def _compare(self, now_ms: int, body: Body, *, tells_new: bool = True) -> None:
        subject = subject_of(body)
        if subject.header not in self._headers or subject.state not in HOOK_STATES[subject.header]:
            return
        name = subject.process or subject.application or "".join(subject.addresses) or "Supvisors"
        key = f"{subject.header} {name}"
        text = f"{name} is {subject.state}{_details(body)}"
        before = self.known.get(key)
        self.known[key] = text
        if text != before and (tells_new or before is not None):
            date = self._shared_date(body)
            last_date, count = self._changes.get(key, (0, 0))
            self._changes[key] = date, count + 1 if date == last_date else 1
            mark = id_of(
                subject.header, text, self._changes[key] if date else (self._local, now_ms)
            )
            data = {"t": now_ms, "body": body_as_dict(body)}
            self._held.append((Notification(mark, now_ms, subject, text, data), bool(date)))

    def _shared_date(self, body: Body) -> int:
        """Return a date of a change that all hosts know alike, 0 without one."""
        match body:
            case ProcessStatus():
                return body.last_event_time_s
            case ApplicationStatus(name):
                members = (
                    p for p in self._cluster.processes.values() if p.application_name == name
                )
                return max((each.last_event_time_s for each in members), default=0)
            case AddressStatus(state=AddressState.SILENT):
                return body.remote_time_ms
        return 0

    def _warnings(self, now_ms: int, board: ClusterSummary) -> Iterator[Notification]:
        present = {_WARNING + _NUMBERS.sub("N", text): text for text in board.warnings}
        missing = (key for key in self.known if key.startswith(_WARNING) and key not in present)
        self._missing_ms = {key: self._missing_ms.get(key, now_ms) for key in missing}
        over = [key for key, since_ms in self._missing_ms.items() if now_ms >= since_ms + CLEAR_MS]
        changes = [("CLEARED", f"resolved: {self.known.pop(key)}") for key in over]
        self._raised_ms = {key: self._raised_ms.get(key, now_ms) for key in present}
        for key, text in present.items():
            is_new = key not in self.known and now_ms >= self._raised_ms[key] + RAISE_MS
            changes += [("RAISED", text)] if is_new else []
            if is_new or key in self.known:
                self.known[key] = text
        for state, text in changes:
            mark = id_of("warnings", text, self._local, now_ms)
            yield Notification(mark, now_ms, Subject("warnings", state), text)


def _details(body: Body) -> str:
    match body:
        case ProcessStatus(addresses=addresses) if addresses:
            return f" on {', '.join(addresses)}"
        case ApplicationStatus() if body.major_failure or body.minor_failure:
            return f", with a {'major' if body.major_failure else 'minor'} failure"
    return ""
