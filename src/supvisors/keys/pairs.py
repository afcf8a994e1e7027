"""Key pairs: 40 characters in Z85 each, the secret one in a file of its owner alone.

Invariants: no file is overwritten. A secret key that others may read is refused.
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

from supvisors.shared.files import opened
from supvisors.system.atomic_file import write_file

#: Longest file that is looked at: a key with blanks around it is far shorter.
FILE_BYTES_MAX: Final = 1000

_Z85_KEY = re.compile(r"[0-9A-Za-z.:+=^!/*?&<>()\[\]{}@%$#-]{40}")


class KeysError(Exception):
    """A file of keys is not as it should be; the text is one line: file, what is wrong, cure."""

    def __init__(self, file: str, problem: str, hint: str) -> None:
        super().__init__(" ".join(f"{file}: {problem}. {hint}.".split()))
        self.file = file
        self.problem = problem
        self.hint = hint


def read_key(text: str) -> str:
    """Return a key without the blanks around it.

    Raises:
        ValueError: with what is wrong with it.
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
    """Return a public and a secret key; no command line takes the public one for an option."""
    while True:
        public, secret = (key.decode("ascii") for key in zmq.curve_keypair())
        if not public.startswith("-"):
            return public, secret


def read_secret(path: str, absent: str, none: str) -> str:
    """Return the secret key that a file holds.

    Args:
        absent: what to do where there is no file, after the problem.
        none: the same for a file that holds no key.

    Raises:
        KeysError: it is not there, it is no key, or others may read it.
    """
    with as_keys_error(path, "cannot be read", ACCESS):
        try:
            with opened(path) as stream:
                mode = stat.S_IMODE(os.fstat(stream.fileno()).st_mode)
                data = stream.read(FILE_BYTES_MAX)
        except FileNotFoundError:
            problem, _, hint = absent.partition(". ")
            raise KeysError(path, problem, hint) from None
    if mode & 0o077:
        raise KeysError(
            path,
            f"this secret key is accessible to other users (mode {mode:04o})",
            f"Run 'chmod 600 {path}', and create a new key if other users could have read this one",
        )
    try:
        return read_key(data.decode("ascii", "replace"))
    except ValueError as error:
        raise KeysError(path, f"invalid secret key: {error}", none) from None


def public_of(secret: str, path: str, none: str) -> str:
    """Return the public half of the secret key that a file holds; arguments as `read_secret`."""
    try:
        return zmq.curve_public(secret.encode("ascii")).decode("ascii")
    except zmq.ZMQError as error:
        raise KeysError(path, f"invalid secret key ({error})", none) from error


def make_pair_file(path: str) -> str:
    """Write the secret key of a new pair to a file of its owner alone; return the public one.

    Raises:
        KeysError: the file is there, or cannot be written.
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
    """Return the public half of what `make_pair_file` wrote.

    Raises:
        KeysError: there is none, it is no key, or others may read it.
    """
    hint = "Create a key file with 'supvisors keys client make FILE'"
    return public_of(read_secret(path, f"the file does not exist. {hint}", hint), path, hint)


# --- what the system refuses ---------------------------------------------------------------

ACCESS: Final = (
    "Run the command as root or as the agent's user, and make sure that the agent's user owns "
    "the key files and can read them"
)
WRITE: Final = "Run the command as root or as the agent's user, and check that the disk is not full"


@contextmanager
def as_keys_error(path: str, problem: str, hint: str) -> Iterator[None]:
    """Turn what the system refuses into the words of a `KeysError`."""
    try:
        yield
    except OSError as error:
        raise KeysError(path, f"{problem} ({error.strerror})", hint) from error
