"""Remembers the commands that members have sent, so that a lost response can be sent again.

A command in progress is never evicted. Of the completed commands, the last `ANSWERS_MAX` of each
member are kept.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from supvisors.bus import ResponseCallback

ANSWERS_MAX: Final = 64


class CommandCache:
    """The commands of all members, identified by the member's name and the key that it chose."""

    def __init__(self) -> None:
        self._waiting: dict[tuple[str, str], ResponseCallback] = {}
        self._responses: defaultdict[str, dict[str, bytes]] = defaultdict(dict)

    def begin(self, member: str, key: str, respond: ResponseCallback) -> ResponseCallback:
        """Register a command, and return a callback that caches and sends its response."""
        self._waiting[member, key] = respond

        def complete(data: bytes) -> None:
            responses = self._responses[member]
            responses[key] = data
            if len(responses) > ANSWERS_MAX:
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
