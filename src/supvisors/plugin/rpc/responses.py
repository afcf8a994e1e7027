"""Makes XML-RPC responses safe for non-ASCII text and control characters.

Supervisor computes the Content-Length of a deferred response in characters, but sends bytes. A
single `é` therefore makes the client miss the end of the response. All responses of `supvisors.*`
are deferred. The fix also applies to Supervisor's own, such as that of `supervisorctl stop all`.
"""

from __future__ import annotations

import functools

from supervisor.xmlrpc import DeferredXMLRPCResponse, RPCError, getFaultDescription

from supvisors.text.plain_text import printable


def fault(code: int, text: object) -> RPCError:
    """Return an `RPCError` whose text is one line without control characters."""
    return RPCError(code, None if text is None else printable(str(text)))


def fault_text(error: RPCError) -> str:
    """Return the text of a fault without the name that Supervisor puts in front of it."""
    return str(error.text).removeprefix(f"{getFaultDescription(error.code)}: ")


def fix_content_length() -> None:
    """Patch Supervisor to compute the length of a deferred response in bytes."""
    original = DeferredXMLRPCResponse.getresponse
    if hasattr(original, "supvisors"):
        return

    @functools.wraps(original)
    def getresponse(self: DeferredXMLRPCResponse, body: str | bytes) -> None:
        # "replace" is needed because a process name may contain a lone surrogate.
        original(self, body.encode("utf-8", "replace") if isinstance(body, str) else body)

    getresponse.supvisors = True  # type: ignore[attr-defined]
    DeferredXMLRPCResponse.getresponse = getresponse
