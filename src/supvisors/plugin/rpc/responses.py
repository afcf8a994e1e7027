"""Answers that arrive whole, whatever text they hold.

Invariants: no text makes an answer that cannot be read.

Supervisor tells the length of a deferred answer in characters, and sends bytes: one `é` in it,
and its reader misses the end. All answers of `supvisors.*` are deferred ones, and so are those
of `supervisorctl stop all`, which are mended with them.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from supervisor.xmlrpc import DeferredXMLRPCResponse, RPCError

from supvisors.shared.plain_text import printable


def fault(code: int, text: object) -> RPCError:
    """Return a fault of Supervisor's whose text can be read, on one line."""
    return RPCError(code, None if text is None else printable(str(text)))


def count_bytes() -> None:
    """Make Supervisor tell the length of a deferred answer in bytes, as it does of any other."""
    original: Callable[..., Any] = DeferredXMLRPCResponse.getresponse
    if hasattr(original, "supvisors"):
        return

    @functools.wraps(original)
    def getresponse(self: Any, body: str | bytes) -> Any:
        # "replace", since a name of Supervisor's may hold half a character
        return original(self, body.encode("utf-8", "replace") if isinstance(body, str) else body)

    getresponse.supvisors = True  # type: ignore[attr-defined]
    DeferredXMLRPCResponse.getresponse = getresponse
