"""The nkey of a host, by which the servers know it: a secret seed, and its public half.

Invariants: the library is loaded only when a key is made or derived, since it is an extra.

Source: the nkeys of NATS. A key is base 32 of a kind, 32 bytes of Ed25519, and a CRC-16.
"""

from __future__ import annotations

import base64
import binascii
import os
import re
from importlib import import_module
from typing import Final

_PUBLIC: Final = re.compile(r"U[A-D][A-Z2-7]{54}")
SEED_BYTES: Final = 32


def new_seed() -> bytes:
    """Return the seed of a new user.

    Raises:
        ImportError: the extra `nats` is not installed.
    """
    nkeys = import_module("nkeys")
    return bytes(nkeys.encode_seed(os.urandom(SEED_BYTES), nkeys.PREFIX_BYTE_USER))


def public_nkey(seed: bytes) -> str:
    """Return the public half of what has the form of a seed.

    Raises:
        ImportError: the extra `nats` is not installed.
        ValueError: it is no seed.
    """
    nkeys = import_module("nkeys")
    try:
        return str(nkeys.from_seed(seed).public_key.decode())
    except nkeys.NkeysError as error:
        raise ValueError("the value is not a valid NATS nkey seed") from error


def is_nkey(text: str) -> bool:
    """Tell whether a text is the public nkey of a user, with the right checksum."""
    if _PUBLIC.fullmatch(text) is None:
        return False
    raw = base64.b32decode(text)
    return binascii.crc_hqx(raw[:-2], 0) == int.from_bytes(raw[-2:], "little")
