"""Stores the tokens of HTTP clients in `state_dir/tokens`, as one file with a hash for each.

Every check reads the file, so changes take effect at once. A file that other users could have
written grants no access.

A token has 256 random bits, so plain SHA-256 is enough: a dictionary attack is not possible.
"""

from __future__ import annotations

import hashlib
import hmac
import os
import re
import secrets
import time
from dataclasses import dataclass
from typing import Final

from supvisors.api.roles import CALLER_NAME, Role
from supvisors.daemon.private_files import make_directory
from supvisors.files.reading import read_whole
from supvisors.files.writing import sync_directory, write_file

_TOKEN: Final = re.compile(rf"sv1_({CALLER_NAME.pattern})_[A-Za-z0-9_-]{{43}}")
_LINE: Final = re.compile(rf"sha256:([0-9a-f]{{64}}):({'|'.join(Role)}):([0-9]{{1,11}})")
FILE_BYTES_MAX: Final = 256


@dataclass(frozen=True, slots=True)
class TokenRecord:
    """The stored form of an HTTP access token: its hash and metadata, without the secret.

    Attributes:
        expires_s: POSIX time, 0 for never.
    """

    name: str
    digest: str
    role: Role
    expires_s: int = 0

    @property
    def line(self) -> str:
        """The content of the token's file, which can be copied to other hosts."""
        return f"sha256:{self.digest}:{self.role}:{self.expires_s}"

    @property
    def is_expired(self) -> bool:
        return 0 < self.expires_s <= time.time()


def new_token(name: str, role: Role, expires_s: int = 0) -> tuple[str, TokenRecord]:
    """Generate a secret token, and return it with the record of its hash for the store."""
    token = f"sv1_{name}_{secrets.token_urlsafe(32)}"
    return token, TokenRecord(name, digest_of(token), role, expires_s)


def digest_of(secret: str) -> str:
    """Return the SHA-256 of a secret, in hex."""
    return hashlib.sha256(secret.encode(errors="replace")).hexdigest()


def record_of(name: str, line: str) -> TokenRecord:
    """Parse the content of a token file.

    Raises:
        ValueError: the line has an invalid format.
    """
    match = _LINE.fullmatch(line.strip())
    if match is None:
        raise ValueError("the value is not a line printed by 'supvisors tokens show'")
    return TokenRecord(name, match[1], Role(match[2]), int(match[3]))


class TokenStore:
    """Stores and verifies the HTTP access tokens of one host.

    Methods raise `OSError`, or `ValueError` for an invalid name or file.
    """

    def __init__(self, state_dir: str) -> None:
        self.directory = os.path.join(state_dir, "tokens")

    def names(self) -> list[str]:
        try:
            return sorted(filter(CALLER_NAME.fullmatch, os.listdir(self.directory)))
        except FileNotFoundError:
            return []

    def read(self, name: str) -> TokenRecord:
        data = read_whole(self._path(name), FILE_BYTES_MAX, writers=[os.geteuid()])
        return record_of(name, data.decode())

    def add(self, record: TokenRecord) -> None:
        path = self._path(record.name)
        make_directory(self.directory)
        write_file(path, f"{record.line}\n".encode(), replace=False)

    def remove(self, name: str) -> None:
        os.unlink(self._path(name))
        sync_directory(self.directory)

    def verify(self, token: str) -> TokenRecord | None:
        """Return a token's record, or None if the token is unknown or expired. Never raises."""
        match = _TOKEN.fullmatch(token)
        if match is None:
            return None
        try:
            record = self.read(match[1])
        except (OSError, ValueError):  # 'supvisors tokens list' shows the cause
            return None
        fits = hmac.compare_digest(record.digest, digest_of(token))
        return record if fits and not record.is_expired else None

    def _path(self, name: str) -> str:
        if not CALLER_NAME.fullmatch(name):
            raise ValueError("a token name consists of up to 64 letters, digits and _.@-")
        return os.path.join(self.directory, name)
