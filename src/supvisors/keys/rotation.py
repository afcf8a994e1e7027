"""Key rotation: create a new key, and switch to it once all peers know it.

The new secret key waits in the file `next`, beside `self`. The agent reads only `self`, which is
replaced atomically, so the host has a valid key even if the rotation is interrupted.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from supvisors.files.writing import sync_directory, write_file
from supvisors.keys.pairs import WRITE, as_keys_error, new_pair, public_of, read_secret
from supvisors.keys.store import KeyStore

NEXT_NAME: Final = "next"

_NO_ROTATION: Final = (
    "no key rotation is in progress",
    "Run 'supvisors keys rotate' to create a new key",
)
_INVALID_HINT: Final = "Remove the file, and run 'supvisors keys rotate' again"


class KeyRotation:
    """The rotation of this host's own key."""

    def __init__(self, store: KeyStore) -> None:
        self._store = store
        self._path = os.path.join(store.directory, NEXT_NAME)

    def is_begun(self) -> bool:
        """Return whether the file for the new key exists, even if it is invalid."""
        return os.path.lexists(self._path)

    def begin(self) -> bool:
        """Create the new key; return False if one already exists.

        Raises:
            KeysError: this host has no valid key yet, or the new key cannot be written.
        """
        self._store.public()
        _, secret = new_pair()
        with as_keys_error(self._path, "cannot be written", WRITE), suppress(FileExistsError):
            write_file(self._path, f"{secret}\n".encode(), replace=False)
            return True
        return False

    def pair(self) -> tuple[str, str]:
        """Return the new public key and secret key.

        Raises:
            KeysError: the new key is missing, invalid or accessible to other users.
        """
        secret = read_secret(self._path, _NO_ROTATION, _INVALID_HINT)
        return public_of(secret, self._path, _INVALID_HINT), secret

    def finish(self) -> None:
        """Replace this host's key with the new key. The old key is lost.

        Raises:
            KeysError: there is no valid new key, or the file cannot be replaced.
        """
        self.pair()
        with as_keys_error(self._store.own_path, "cannot be replaced", WRITE):
            os.replace(self._path, self._store.own_path)
            sync_directory(self._store.directory)
