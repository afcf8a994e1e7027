"""How a supervisord and its peers prove to each other that they know one secret.

Must not touch: anything but the standard library.
Tests: tests/plugin/test_witness.py, tests/agent/test_witness_monitor.py.
"""

from __future__ import annotations

import hmac


def proof(secret: str, speaker: str, nonce: str, words: str = "") -> str:
    """Return the HMAC-SHA-256 of what is said, in hexadecimal digits.

    Args:
        speaker: `peer` or `witness`, so that what one of them says is no proof of the other.
        nonce: of the question, so that an answer is one to this question alone.
    """
    text = f"{speaker} {nonce} {words}".encode()
    return hmac.new(secret.encode(), text, "sha256").hexdigest()
