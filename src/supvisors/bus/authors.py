"""Authorship of messages: an intent is sent by the agent that took it from the operator.

Must not touch: what is done with the message; what an agent passes on of others.
Invariants: no agent sends an order or an intent in the name of another address. Stored values name
their authors, which may be others. These are the list of all intents, the fences in a heartbeat,
and a master's orders for a forwarded request.
Tests: tests/contract/test_member.py.
"""

from __future__ import annotations

from supvisors.bus.codec import CallEnvelope, Envelope, RecordEnvelope, RecordsReply
from supvisors.core.messages import Call, Intent


def is_own(peer: str, envelope: Envelope) -> bool:
    """Tell whether a message of a peer names no other address as its author."""
    match envelope:
        case CallEnvelope(call=call):
            return _is_own_call(peer, call)
        case RecordEnvelope(record=Intent(by=by)):
            return by == peer
        case RecordsReply(address=address, records=records):  # a stream is the same, whoever has it
            return all(each.by == address for each in records if isinstance(each, Intent))
    return True


def _is_own_call(peer: str, call: Call) -> bool:
    if any(intent.by != peer for intent in call.intents):
        return False
    if call.request is not None:
        return call.request.by.startswith(f"{peer}#")
    if call.leader is not None:  # a master names the operator whose request it carries out
        return call.leader.address == peer
    return call.verb not in ("start", "stop", "cancel") or call.cause.startswith(
        f"operator {peer}#"
    )
