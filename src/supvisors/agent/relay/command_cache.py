"""The orders of members that a director has taken, so that a lost answer can be had again.

Invariants: an order that is under way is never forgotten; of those that are over, the last
`ANSWERS_MAX` of each member are kept.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from supvisors.bus import Answered

ANSWERS_MAX: Final = 64


class CommandCache:
    """The orders of all members, each by the key that its member has given it."""

    def __init__(self) -> None:
        self._waiting: dict[tuple[str, str], Answered] = {}
        self._answers: defaultdict[str, dict[str, bytes]] = defaultdict(dict)

    def begin(self, member: str, key: str, answer: Answered) -> Answered:
        """Take note of an order; return the way to answer it."""
        self._waiting[member, key] = answer

        def end(data: bytes) -> None:
            answers = self._answers[member]
            answers[key] = data
            if len(answers) > ANSWERS_MAX:
                del answers[next(iter(answers))]
            self._waiting.pop((member, key), answer)(data)

        return end

    def ask(self, member: str, key: str, answer: Answered) -> bool:
        """Answer this way, now or when the order is over; return False for an unknown one."""
        if (member, key) in self._waiting:
            self._waiting[member, key] = answer
        elif key in self._answers.get(member, ()):
            answer(self._answers[member][key])
        else:
            return False
        return True
