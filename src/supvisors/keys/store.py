"""The key store: this host's key pair, and the public keys of peers and clients.

Each file in `state_dir/keys/` holds one key, as a line of 40 Z85 characters:

- `self`: this host's secret key, from which the public key is derived.
- `peers/<address>.pub` and `clients/<name>.pub`: the public key of a peer or client.
- `peers/<address>.next`: the pending key of a peer that is rotating its key. Both keys are valid
  until the peer starts to use the new one.
- `peers/<address>.removed`: the revoked key of a removed host.

The store never overwrites this host's key, and returns the secret key only inside `Keys`, whose
`repr` omits it. A key belongs to only one name. An unreadable public key file is reported, and
affects only that peer or client.
"""

from __future__ import annotations

import os
import re
import stat
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from supvisors.daemon.private_files import make_directory
from supvisors.files.reading import opened
from supvisors.files.writing import sync_directory, write_file
from supvisors.keys.pairs import (
    ACCESS,
    FILE_BYTES_MAX,
    WRITE,
    KeysError,
    as_keys_error,
    new_pair,
    public_of,
    read_key,
    read_secret,
)

KEYS_NAME: Final = "keys"
OWN_NAME: Final = "self"
SUFFIX: Final = ".pub"
PENDING_SUFFIX: Final = ".next"
REMOVED_SUFFIX: Final = ".removed"

#: A valid name is a word or an IPv6 address, and is therefore safe as a file name.
_NAME = re.compile(r"[\w:][\w.:-]*")
_NO_OWN: Final = "this host has no key yet", "Run 'supvisors keys init'"
_BAD_OWN: Final = "Restore the file, or remove it and run 'supvisors keys init'"


class KeyKind(Enum):
    """Whether a public key belongs to another host or to a client that only receives events."""

    PEER = "host"
    CLIENT = "client"


#: Hints for error messages, by kind of key.
_SHOWN: Final = {
    KeyKind.PEER: "Run 'supvisors keys show' on that host to print its public key",
    KeyKind.CLIENT: "Use the public key that 'supvisors keys client make' printed",
}
_SHOW_AND_ADD: Final = {
    KeyKind.PEER: "Run 'supvisors keys show' on {name}, and add the key that it prints",
    KeyKind.CLIENT: "Run 'supvisors keys client make' for {name}, and add the key that it prints",
}
_ADD: Final = {KeyKind.PEER: "add", KeyKind.CLIENT: "client add"}
_NAMES: Final = {
    KeyKind.PEER: ("a host", "Use the name from address_list"),
    KeyKind.CLIENT: ("a client", "Use only letters, digits, '.', '_' and '-'"),
}


@dataclass(frozen=True, slots=True)
class Keys:
    """A snapshot of the key store. All keys are in Z85.

    Attributes:
        public, secret: this host's key pair.
        peers: address -> public key, for connections between hosts.
        clients: name -> public key, for the event interface.
        problems: a problem and a hint for each key file that is ignored.
        pending: address -> the key that the peer is rotating to. It is valid beside the current
            key.
        removed: the keys of removed hosts. They grant no access.
    """

    public: str
    secret: str = field(repr=False)
    peers: Mapping[str, str]
    clients: Mapping[str, str]
    problems: tuple[tuple[str, str], ...] = ()
    pending: Mapping[str, str] = field(default_factory=dict)
    removed: frozenset[str] = frozenset()


class KeyStore:
    """Reads and writes the files in `state_dir/keys/`."""

    def __init__(self, state_dir: str) -> None:
        self.directory = os.path.join(state_dir, KEYS_NAME)
        self.own_path = os.path.join(self.directory, OWN_NAME)
        self._peers = os.path.join(self.directory, "peers")
        self._clients = os.path.join(self.directory, "clients")
        self._stamp: object = None

    # --- our own key -----------------------------------------------------------------------

    def has_own(self) -> bool:
        """Return whether this host's key file exists, even if it is invalid.

        Raises:
            KeysError: the directory cannot be accessed.
        """
        with as_keys_error(self.own_path, "cannot be accessed", ACCESS):
            try:
                os.lstat(self.own_path)
            except FileNotFoundError:
                return False
        return True

    def init(self) -> str:
        """Create this host's key pair, and return the public key.

        Raises:
            KeysError: the host already has a key, or the file cannot be written.
        """
        public, secret = new_pair()
        with as_keys_error(self.own_path, "cannot be written", WRITE):
            make_directory(self._peers)
            try:
                write_file(self.own_path, f"{secret}\n".encode(), replace=False)
            except FileExistsError:
                raise KeysError(
                    self.own_path,
                    "this host already has a key, which is never overwritten",
                    "Run 'supvisors keys show' to print the public key, or 'supvisors keys "
                    "rotate' to replace the key",
                ) from None
        return public

    def public(self) -> str:
        """Return this host's public key.

        Raises:
            KeysError: the secret key is missing, invalid or accessible to other users.
        """
        return self._public_of(self._secret())

    # --- the keys of others ----------------------------------------------------------------

    def check(self, name: str, text: str, kind: KeyKind = KeyKind.PEER) -> str:
        """Return the public key in `text` if it can be stored for `name`.

        Raises:
            KeysError: the name or the key is invalid, or the key belongs to another name.
        """
        path = self._path_of(name, kind)
        try:
            key = read_key(text)
        except ValueError as error:
            raise KeysError(path, str(error), _SHOWN[kind]) from None
        self._check_unused(path, name, key, kind)
        return key

    def add(
        self, name: str, text: str, kind: KeyKind = KeyKind.PEER, *, replace: bool = True
    ) -> None:
        """Store a public key, and discard a pending key of the same name.

        Args:
            replace: whether the key may differ from the key that is known for the name.

        Raises:
            KeysError: the name or the key is invalid, the key belongs to another name, a known key
                may not be replaced, or the write failed.
        """
        key = self.check(name, text, kind)
        path = self._path_of(name, kind)
        if not replace and (known := self.others(kind).get(name)) not in (None, key):
            raise KeysError(
                path,
                f"the key was not stored, because {name} already has the key '{known}'",
                f"If you have verified the new key on {name}, add --replace",
            )
        with as_keys_error(path, "cannot be written", WRITE):
            make_directory(os.path.dirname(path))
            self._delete_pending(name, kind)
            write_file(path, f"{key}\n".encode())
            with suppress(FileNotFoundError):
                os.unlink(path.removesuffix(SUFFIX) + REMOVED_SUFFIX)

    def revoke(self, name: str) -> None:
        """Revoke the key of a removed host.

        The key file is renamed, not deleted, so that the host can be sent why it is rejected.

        Raises:
            KeysError: the file cannot be renamed.
        """
        path = self._path_of(name, KeyKind.PEER)
        with as_keys_error(path, "cannot be renamed", WRITE):
            self._delete_pending(name, KeyKind.PEER)
            os.rename(path, path.removesuffix(SUFFIX) + REMOVED_SUFFIX)
            sync_directory(self._peers)

    def forget_revoked(self) -> None:
        """Delete the keys of all removed hosts; raises `KeysError`."""
        for _, path in _key_files(self._peers, REMOVED_SUFFIX):
            with as_keys_error(path, "cannot be removed", WRITE):
                os.unlink(path)

    def remove(self, name: str, kind: KeyKind = KeyKind.PEER) -> None:
        """Delete the public key of a peer or client, and any pending key.

        Raises:
            KeysError: no key is stored for the name, or the file cannot be removed.
        """
        path = self._path_of(name, kind)
        with as_keys_error(path, "cannot be removed", WRITE):
            self._delete_pending(name, kind)
            try:
                os.unlink(path)
            except FileNotFoundError:
                known = ", ".join(self.others(kind)) or "none"
                raise KeysError(
                    path, "no key is stored under this name", f"Keys are stored for: {known}"
                ) from None

    def stored_ns(self, name: str) -> int:
        """Return when a peer's key was written, in POSIX ns, or 0 if there is no key."""
        try:
            return os.stat(self._path_of(name, KeyKind.PEER)).st_mtime_ns
        except OSError:
            return 0

    def peers(self) -> dict[str, str]:
        """Return address -> public key, omitting invalid and duplicate keys.

        Raises:
            KeysError: the directory cannot be read.
        """
        return self.others(KeyKind.PEER)

    def others(self, kind: KeyKind) -> dict[str, str]:
        """Return name -> public key of peers or clients, omitting invalid and duplicate keys."""
        return self._read_all(kind, [])

    # --- key rotation of a peer ------------------------------------------------------------

    def add_pending(self, name: str, text: str) -> None:
        """Store the key that a peer is rotating to, in addition to its current key.

        Raises:
            KeysError: the name or the key is invalid, the key is in use, or the write failed.
        """
        key = self.check(name, text)
        path = self._pending_path(name)
        with as_keys_error(path, "cannot be written", WRITE):
            write_file(path, f"{key}\n".encode())

    def activate_pending(self, name: str, key: str) -> None:
        """Replace a peer's current key with its pending key, if the pending key is still `key`.

        Raises:
            KeysError: the file cannot be renamed.
        """
        path = self._pending_path(name)
        if self.pending_keys().get(name) != key:
            return  # an operator has changed the key in the meantime
        with as_keys_error(path, "cannot be renamed", WRITE):
            try:
                os.rename(path, self._path_of(name, KeyKind.PEER))
            except FileNotFoundError:
                return
            sync_directory(self._peers)

    def pending_keys(self) -> dict[str, str]:
        """Return address -> the key that the peer is rotating to, omitting invalid files."""
        return self._peer_keys(PENDING_SUFFIX)

    def _peer_keys(self, suffix: str) -> dict[str, str]:
        keys = {}
        for name, path in _key_files(self._peers, suffix):
            try:
                with opened(path) as stream:
                    keys[name] = read_key(stream.read(FILE_BYTES_MAX).decode("ascii", "replace"))
            except (OSError, ValueError):
                continue
        return keys

    def _pending_path(self, name: str) -> str:
        return self._path_of(name, KeyKind.PEER).removesuffix(SUFFIX) + PENDING_SUFFIX

    def _delete_pending(self, name: str, kind: KeyKind) -> None:
        if kind is KeyKind.PEER:
            with suppress(FileNotFoundError):
                os.unlink(self._pending_path(name))

    # --- for the agent ---------------------------------------------------------------------

    def load(self) -> Keys:
        """Read all keys.

        Raises:
            KeysError: this host's key is missing or invalid, or a directory is unreadable or
                writable by other users.
        """
        self._check_permissions()
        secret = self._secret()
        return self._with_others(self._public_of(secret), secret)

    def reload(self, keys: Keys) -> Keys | None:
        """Return the current keys, or None if they have not changed from `keys`.

        The previous key pair is kept while this host's key file is invalid. If no file has changed,
        the call costs one `stat` per file.

        Raises:
            KeysError: a directory cannot be read.
        """
        stamp = self._fingerprint()
        if stamp == self._stamp:
            return None
        try:
            secret = self._secret()
            current = self._with_others(self._public_of(secret), secret)
        except KeysError:
            current = self._with_others(keys.public, keys.secret)
        self._stamp = stamp  # taken before reading, so a concurrent change is seen next time
        return current if current != keys else None

    # --- reading ---------------------------------------------------------------------------

    def _secret(self) -> str:
        return read_secret(self.own_path, _NO_OWN, _BAD_OWN)

    def _public_of(self, secret: str) -> str:
        return public_of(secret, self.own_path, _BAD_OWN)

    def _with_others(self, public: str, secret: str) -> Keys:
        problems: list[tuple[str, str]] = []
        peers = self._read_all(KeyKind.PEER, problems, public)
        clients = self._read_all(KeyKind.CLIENT, problems, public)
        uses = Counter([public, *peers.values(), *clients.values()])
        pending = {name: key for name, key in self.pending_keys().items() if name in peers}
        uses.update(pending.values())
        pending = {name: key for name, key in pending.items() if uses[key] == 1}
        removed = frozenset(self._peer_keys(REMOVED_SUFFIX).values())
        return Keys(public, secret, peers, clients, tuple(problems), pending, removed)

    def _read_all(
        self, kind: KeyKind, problems: list[tuple[str, str]], own: str = ""
    ) -> dict[str, str]:
        """Return name -> key for one directory. A key that is in several files is omitted."""
        directory = self._directory(kind)
        keys: dict[str, str] = {}
        for name, path in _key_files(directory):
            try:
                with opened(path) as stream:
                    key = read_key(stream.read(FILE_BYTES_MAX).decode("ascii", "replace"))
                if key == own:
                    raise ValueError("it contains this host's own key")
                keys[name] = key
            except (OSError, ValueError) as error:
                reason = error.strerror if isinstance(error, OSError) else error
                hint = f"Run 'supvisors keys {_ADD[kind]} {name} KEY' again"
                problems.append((f"the key file {path} is ignored: {reason}", hint))
        for name, key in list(keys.items()):
            if duplicates := [
                other for other, other_key in keys.items() if other_key == key and other != name
            ]:
                path = os.path.join(directory, f"{name}{SUFFIX}")
                problem = (
                    f"the key file {path} is ignored: the same key is also stored for "
                    f"{', '.join(duplicates)}"
                )
                problems.append((problem, "Remove the file that has the wrong key"))
        return {n: k for n, k in keys.items() if list(keys.values()).count(k) == 1}

    def _check_permissions(self) -> None:
        """Raise `KeysError` if other users can write to a directory, and so authorise any key."""
        for directory in (self.directory, self._peers, self._clients):
            if os.path.isdir(directory) and (mode := os.stat(directory).st_mode) & 0o022:
                raise KeysError(
                    directory,
                    f"other users can write to this directory (mode {stat.S_IMODE(mode):04o})",
                    f"Run 'chmod 700 {directory}'",
                )

    def _check_unused(self, path: str, name: str, key: str, kind: KeyKind) -> None:
        hint = _SHOW_AND_ADD[kind].format(name=name)
        if self.has_own() and key in (self.public(), self._secret()):
            raise KeysError(path, "the given key is this host's own key", hint)
        for other_kind in KeyKind:
            for other, other_key in self.others(other_kind).items():
                if other_key == key and (other, other_kind) != (name, kind):
                    owner = other if other_kind is kind else f"the {other_kind.value} {other}"
                    raise KeysError(path, f"the given key already belongs to {owner}", hint)
        for other, other_key in self.pending_keys().items():
            if other_key == key and (other, KeyKind.PEER) != (name, kind):
                raise KeysError(path, f"the given key is the pending new key of {other}", hint)

    def _directory(self, kind: KeyKind) -> str:
        return self._peers if kind is KeyKind.PEER else self._clients

    def _path_of(self, name: str, kind: KeyKind) -> str:
        directory = self._directory(kind)
        if not _NAME.fullmatch(name):
            description, hint = _NAMES[kind]
            raise KeysError(directory, f"{name!r} is not a valid name for {description}", hint)
        return os.path.join(directory, f"{name}{SUFFIX}")

    def _fingerprint(self) -> tuple[tuple[str, int, int, int], ...]:
        """Return the path, inode, size and mtime of each key file, to detect changes."""
        paths = [self.own_path]
        paths += (path for _, path in _key_files(self._peers))
        paths += (path for _, path in _key_files(self._peers, PENDING_SUFFIX))
        paths += (path for _, path in _key_files(self._clients))
        entries = []
        for path in paths:
            try:
                info = os.stat(path)
            except OSError:
                continue
            entries.append((path, info.st_ino, info.st_size, info.st_mtime_ns))
        return tuple(entries)


def _key_files(directory: str, suffix: str = SUFFIX) -> Iterator[tuple[str, str]]:
    """Yield the name and path of each key file, sorted. A missing directory yields nothing."""
    with as_keys_error(directory, "cannot be read", ACCESS):
        try:
            files = sorted(os.listdir(directory))
        except FileNotFoundError:
            return
    for file in files:
        name = file.removesuffix(suffix)
        if name != file and _NAME.fullmatch(name):
            yield name, os.path.join(directory, file)
