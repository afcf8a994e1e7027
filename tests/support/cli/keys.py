"""Generates public keys that can be arguments of a command."""

from __future__ import annotations

import zmq


def new_key() -> str:
    """Return a public key that does not start with a dash, like those that `init` creates."""
    key = zmq.curve_keypair()[0].decode()
    return new_key() if key.startswith("-") else key
