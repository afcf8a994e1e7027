"""Checks that no agent sends a command in the name of another host.

Data that hosts pass on for each other may name any author. This applies to the desired state, to
the list of fenced hosts in a heartbeat, and to a master's commands for a forwarded request.
"""

from __future__ import annotations

from supvisors.bus.codec import CallEnvelope, Envelope
from supvisors.core.messages import Call


def has_valid_author(peer: str, envelope: Envelope) -> bool:
    """Return False if a peer's message names another host as the author of a command."""
    return not isinstance(envelope, CallEnvelope) or _is_own_call(peer, envelope.call)


def _is_own_call(peer: str, call: Call) -> bool:
    if call.request is not None:
        return call.request.by.startswith(f"{peer}#")
    if call.leader is not None:  # a master names the operator whose request it carries out
        return call.leader.address == peer
    return call.action not in ("start", "stop", "cancel") or call.cause.startswith(
        f"operator {peer}#"
    )
