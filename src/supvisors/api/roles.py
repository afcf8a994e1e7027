"""The roles of HTTP callers, and the form of their names."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

#: A valid token name or user name. It is used as a file name and in the causes of events.
CALLER_NAME: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@-]{0,63}")


class Role(StrEnum):
    """The rights of a caller. Each role includes the roles before it."""

    WATCH = "watch"
    VIEW = "view"
    OPERATE = "operate"
    ADMIN = "admin"

    def includes(self, other: Role) -> bool:
        """Return whether this role has all the permissions of `other`."""
        order = list(Role)
        return order.index(self) >= order.index(other)
