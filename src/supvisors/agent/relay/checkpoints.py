"""When a member passed which record of a director's journal: a cursor goes on in another by that.

Invariants: the date of a cursor is never later than its record. At most `CHECKPOINTS_MAX` are
kept, and the older ones are thinned out.

Each director numbers the events in its own way. A client knows only the last lives of each
supervisord. If it read the next director's journal from its beginning, it would take old events for
new ones.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from supvisors.core.messages import Checkpoint

#: The least time between two checkpoints in one journal.
PERIOD_MS: Final = 10_000
CHECKPOINTS_MAX: Final = 200
#: How much earlier than one director another one may have heard of an event. A client is told that
#: it has missed the events beyond that.
MARGIN_MS: Final = 30_000


class Checkpoints:
    """Those of one member, the oldest first.

    Args:
        saved: by the agent before.
        save: has them outlive this agent.
    """

    def __init__(
        self, saved: Iterable[Checkpoint], save: Callable[[tuple[Checkpoint, ...]], None]
    ) -> None:
        self._all = list(saved)
        self._save = save

    @property
    def last_ms(self) -> int:
        """The date of the last one in POSIX ms, 0 without any."""
        return self._all[-1].at_ms if self._all else 0

    def take(self, journal: str, seq: int, now_ms: int) -> None:
        """Take note that a journal goes as far as a record now, in POSIX ms."""
        last = self._all[-1] if self._all else None
        is_same = last is not None and last.journal == journal
        if last and is_same and (seq == last.seq or 0 <= now_ms - last.at_ms < PERIOD_MS):
            return
        self._all.append(Checkpoint(journal, seq, now_ms))
        if len(self._all) > CHECKPOINTS_MAX:
            del self._all[1 : CHECKPOINTS_MAX // 2 : 2]
        self._save(tuple(self._all))

    def age_ms(self, journal: str, seq: int, now_ms: int) -> int | None:
        """Return how old the events after a record are at most; None when that is not known."""
        before = (each for each in self._all if each.journal == journal and each.seq <= seq)
        passed = max(before, key=lambda each: each.seq, default=None)
        if passed is None or passed.at_ms > now_ms:
            return None
        return now_ms - passed.at_ms + MARGIN_MS
