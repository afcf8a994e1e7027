"""Creates and checks nkeys, the Ed25519 key pairs with which NATS authenticates users.

The secret half is called the seed. A key is the base32 encoding of its type, 32 key bytes and a
CRC-16. The `nkeys` library is an optional extra, so it is imported only when it is needed.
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
    """Return the public key of a seed.

    Raises:
        ImportError: the extra `nats` is not installed.
        ValueError: the seed is invalid.
    """
    nkeys = import_module("nkeys")
    try:
        return str(nkeys.from_seed(seed).public_key.decode())
    except nkeys.NkeysError as error:
        raise ValueError("the value is not a valid NATS nkey seed") from error


def is_nkey(text: str) -> bool:
    """Return whether `text` is a user's public nkey with a valid checksum."""
    if _PUBLIC.fullmatch(text) is None:
        return False
    raw = base64.b32decode(text)
    return binascii.crc_hqx(raw[:-2], 0) == int.from_bytes(raw[-2:], "little")
