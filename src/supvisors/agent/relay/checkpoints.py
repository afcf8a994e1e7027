"""Maps positions in a director's event log (journal) to times, for switching between directors.

Each director numbers its events differently, so a client's cursor is valid in only one journal.
When the member switches directors, the checkpoints convert the cursor to a time, from which the
replay continues in the new journal. Replaying from the beginning would be wrong: a client remembers
only the latest runs of each supervisord, and would treat older events as new.

A cursor is never converted to a time later than that of its record, so no event is skipped. At most
`CHECKPOINTS_MAX` checkpoints are kept, and the older ones are thinned out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from supvisors.core.protocol.messages import Checkpoint

#: The minimum interval between two checkpoints in one journal.
PERIOD_MS: Final = 10_000
CHECKPOINTS_MAX: Final = 200
#: How much earlier one director may have received an event than another. If the difference is
#: larger, the client is notified that it has missed events.
MARGIN_MS: Final = 30_000


class Checkpoints:
    """Maps positions in other hosts' event journals to the times at which this host reached them.

    Args:
        saved: the checkpoints that the previous agent has saved.
        save: saves all checkpoints for the next agent.
    """

    def __init__(
        self, saved: Iterable[Checkpoint], save: Callable[[tuple[Checkpoint, ...]], None]
    ) -> None:
        self._checkpoints = list(saved)
        self._save = save

    @property
    def last_ms(self) -> int:
        """The time of the latest checkpoint in POSIX ms, or 0 if there is none."""
        return self._checkpoints[-1].at_ms if self._checkpoints else 0

    def add(self, journal: str, seq: int, now_ms: int) -> None:
        """Record that `journal` has reached record `seq` at `now_ms`, which is in POSIX ms."""
        last = self._checkpoints[-1] if self._checkpoints else None
        is_same = last is not None and last.journal == journal
        if last and is_same and (seq == last.seq or 0 <= now_ms - last.at_ms < PERIOD_MS):
            return
        self._checkpoints.append(Checkpoint(journal, seq, now_ms))
        if len(self._checkpoints) > CHECKPOINTS_MAX:
            del self._checkpoints[1 : CHECKPOINTS_MAX // 2 : 2]
        self._save(tuple(self._checkpoints))

    def age_ms(self, journal: str, seq: int, now_ms: int) -> int | None:
        """Return an upper bound on how long ago the events after record `seq` happened.

        Return None if no checkpoint of `journal` provides one.
        """
        before = (each for each in self._checkpoints if each.journal == journal and each.seq <= seq)
        passed = max(before, key=lambda each: each.seq, default=None)
        if passed is None or passed.at_ms > now_ms:
            return None
        return now_ms - passed.at_ms + MARGIN_MS
