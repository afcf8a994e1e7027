"""Limits how much a director receives from each member.

`token_bucket.py` drops the excess of any peer after it has arrived. That is not enough against a
flood of small messages, because merely receiving them takes all of a director's time. A member that
exceeds this limit is therefore muted, which means that the transport stops receiving from it.
"""

from __future__ import annotations

from typing import Final

WINDOW_S: Final = 5.0
#: The limit for one window. It must be below what a director can process, or it would never apply.
MESSAGES_MAX: Final = 5000
#: This many bytes count as one more message, so the limit allows several of the largest snapshots.
BYTES_PER_MESSAGE: Final = 12_800
#: A member is first muted so briefly that a single burst does not make it SILENT.
MUTE_MIN_S: Final = 1
#: The time doubles up to this value, and is reset when the member has kept the limit for as long.
MUTE_MAX_S: Final = 60


class FloodLimit:
    """Limits the message rate of each member host, and mutes a member that exceeds it.

    Attributes:
        muted: the members whose messages are not received. The owner removes them after their time.
    """

    def __init__(self) -> None:
        self._counts: dict[str, float] = {}
        self._window_end_s = float("-inf")
        #: by member: the duration of its last mute, and when that is forgotten
        self._last_mutes: dict[str, tuple[int, float]] = {}
        self.muted: set[str] = set()

    def count(self, member: str, size: int, weight: float, now_s: float) -> int:
        """Count a message; return for how many seconds its sender is now muted, or 0."""
        if now_s >= self._window_end_s:
            self._counts.clear()
            self._window_end_s = now_s + WINDOW_S
        count = self._counts.get(member, 0) + weight + size / BYTES_PER_MESSAGE
        if count <= MESSAGES_MAX:
            self._counts[member] = count
            return 0
        self._counts.pop(member, None)
        last_s, forgotten_s = self._last_mutes.get(member, (0, now_s))
        muted_s = min(2 * last_s, MUTE_MAX_S) if now_s < forgotten_s else MUTE_MIN_S
        self._last_mutes[member] = muted_s, now_s + muted_s + MUTE_MAX_S
        self.muted.add(member)
        return muted_s
