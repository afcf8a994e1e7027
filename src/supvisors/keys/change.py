"""Key rotation: the next key is made, waits until all peers know it, and replaces our own.

Invariants: the own key stays whole until the new one is in its place, whenever this is killed.

The file `next` beside `self` holds the secret half. The agent looks at `self` alone.
"""

from __future__ import annotations

import os
from contextlib import suppress
from typing import Final

from supvisors.keys.pairs import WRITE, as_keys_error, new_pair, public_of, read_secret
from supvisors.keys.store import KeyStore
from supvisors.system.atomic_file import sync_directory, write_file

NEXT_NAME: Final = "next"

_NONE: Final = "no key rotation is in progress. Run 'supvisors keys rotate' to create a new key"
_BAD: Final = "Remove the file, and run 'supvisors keys rotate' again"


class KeyRotation:
    """The rotation of the own key of a store."""

    def __init__(self, store: KeyStore) -> None:
        self._store = store
        self._path = os.path.join(store.directory, NEXT_NAME)

    def is_begun(self) -> bool:
        """Tell whether there is a new key, or something in its place."""
        return os.path.lexists(self._path)

    def begin(self) -> bool:
        """Make the new key; return whether there was none.

        Raises:
            KeysError: there is no own key that it could follow, or it cannot be written.
        """
        self._store.public()
        _, secret = new_pair()
        with as_keys_error(self._path, "cannot be written", WRITE), suppress(FileExistsError):
            write_file(self._path, f"{secret}\n".encode(), replace=False)
            return True
        return False

    def pair(self) -> tuple[str, str]:
        """Return the public and the secret half of the new key.

        Raises:
            KeysError: there is none, it is no key, or others may read it.
        """
        secret = read_secret(self._path, _NONE, _BAD)
        return public_of(secret, self._path, _BAD), secret

    def finish(self) -> None:
        """Put the new key in the place of the own one, which is gone then.

        Raises:
            KeysError: there is no new key, or it cannot be written.
        """
        self.pair()
        with as_keys_error(self._store.own_path, "cannot be replaced", WRITE):
            os.replace(self._path, self._store.own_path)
            sync_directory(self._store.directory)
