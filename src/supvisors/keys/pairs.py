"""Creates and reads CURVE key pairs. Each key is 40 characters in the Z85 encoding.

Only the secret key is stored, in a file that only its owner can read. An existing file is never
overwritten, and a secret key that other users can access is rejected.
"""

from __future__ import annotations

import os
import re
import stat
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import zmq
from zmq.utils import z85

from supvisors.files.reading import opened
from supvisors.files.writing import write_file

#: The most that is read from a key file. A key with surrounding whitespace is far shorter.
FILE_BYTES_MAX: Final = 1000

_Z85_KEY = re.compile(r"[0-9A-Za-z.:+=^!/*?&<>()\[\]{}@%$#-]{40}")


class KeysError(Exception):
    """A key or key file cannot be used. The message is one line: file, problem and hint."""

    def __init__(self, file: str, problem: str, hint: str) -> None:
        super().__init__(" ".join(f"{file}: {problem}. {hint}.".split()))
        self.file = file
        self.problem = problem
        self.hint = hint


def read_key(text: str) -> str:
    """Validate a Z85 key, and return it without surrounding whitespace.

    Raises:
        ValueError: the key is invalid.
    """
    key = text.strip()
    if len(key) != 40:
        raise ValueError(f"a key must have 40 characters, but this one has {len(key)}")
    if not _Z85_KEY.fullmatch(key):
        raise ValueError("the key contains characters that are not valid in the Z85 encoding")
    try:
        data = z85.decode(key)
    except (ValueError, struct.error):
        data = b""
    if len(data) != 32:
        raise ValueError("the key does not decode to 32 bytes")
    return key


def new_pair() -> tuple[str, str]:
    """Return a new public key and secret key.

    The public key never starts with `-`, which a command line would parse as an option.
    """
    while True:
        public, secret = (key.decode("ascii") for key in zmq.curve_keypair())
        if not public.startswith("-"):
            return public, secret


def read_secret(path: str, missing: tuple[str, str], invalid_hint: str) -> str:
    """Return the secret key in a file.

    Args:
        missing: the problem and the hint for a missing file.
        invalid_hint: the hint for a file that does not contain a valid key.

    Raises:
        KeysError: the file is missing, unreadable, invalid or accessible to other users.
    """
    with as_keys_error(path, "cannot be read", ACCESS):
        try:
            with opened(path) as stream:
                mode = stat.S_IMODE(os.fstat(stream.fileno()).st_mode)
                data = stream.read(FILE_BYTES_MAX)
        except FileNotFoundError:
            raise KeysError(path, *missing) from None
    if mode & 0o077:
        raise KeysError(
            path,
            f"this secret key is accessible to other users (mode {mode:04o})",
            f"Run 'chmod 600 {path}', and create a new key if other users could have read this one",
        )
    try:
        return read_key(data.decode("ascii", "replace"))
    except ValueError as error:
        raise KeysError(path, f"invalid secret key: {error}", invalid_hint) from None


def public_of(secret: str, path: str, invalid_hint: str) -> str:
    """Return the public key for a secret key.

    Raises:
        KeysError: the secret key is invalid. The message has `path` and `invalid_hint`.
    """
    try:
        return zmq.curve_public(secret.encode("ascii")).decode("ascii")
    except zmq.ZMQError as error:
        raise KeysError(path, f"invalid secret key ({error})", invalid_hint) from error


def make_pair_file(path: str) -> str:
    """Create a key pair, write the secret key to a private file, and return the public key.

    Raises:
        KeysError: the file already exists, or cannot be written.
    """
    public, secret = new_pair()
    with as_keys_error(
        path, "cannot be written", "Choose a file in a directory that you can write to"
    ):
        try:
            write_file(os.path.abspath(path), f"{secret}\n".encode(), replace=False)
        except FileExistsError:
            hint = "Choose another file name, or remove the file"
            raise KeysError(path, "the file already exists", hint) from None
    return public


def public_of_file(path: str) -> str:
    """Return the public key for a file that `make_pair_file` wrote.

    Raises:
        KeysError: the file is missing, unreadable, invalid or accessible to other users.
    """
    hint = "Create a key file with 'supvisors keys client make FILE'"
    return public_of(read_secret(path, ("the file does not exist", hint), hint), path, hint)


# --- file system errors --------------------------------------------------------------------

ACCESS: Final = (
    "Run the command as root or as the agent's user, and make sure that the agent's user owns "
    "the key files and can read them"
)
WRITE: Final = "Run the command as root or as the agent's user, and check that the disk is not full"


@contextmanager
def as_keys_error(path: str, problem: str, hint: str) -> Iterator[None]:
    """Convert an `OSError` in the block to a `KeysError`."""
    try:
        yield
    except OSError as error:
        raise KeysError(path, f"{problem} ({error.strerror})", hint) from error
