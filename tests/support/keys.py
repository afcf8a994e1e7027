"""Generates public keys."""

from __future__ import annotations

import zmq


def new_key() -> str:
    """Return a new random public key."""
    return zmq.curve_keypair()[0].decode()
