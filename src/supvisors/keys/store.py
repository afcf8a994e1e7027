"""The key store: our own key pair, and the public keys of peers and clients.

Invariants: an existing own key is never overwritten. The secret half leaves its file only
inside `Keys`, which does not show it. One key belongs to one name. A file of another's key
that cannot be read gives that one no key and is told; it takes nobody else's.

`self` holds the own secret key, from which its public half is computed; `peers/<address>.pub`
and `clients/<name>.pub` hold a public key each. A key is a line of 40 characters in Z85.
`peers/<address>.next` holds the key to which that address changes. It counts beside the other one,
until the address uses it.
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
from supvisors.shared.files import opened
from supvisors.system.atomic_file import make_directory, sync_directory, write_file

KEYS_NAME: Final = "keys"
OWN_NAME: Final = "self"
SUFFIX: Final = ".pub"
COMING_SUFFIX: Final = ".next"
REMOVED_SUFFIX: Final = ".removed"

#: What addresses are called: a word or an IPv6 address, and so always a file name.
_NAME = re.compile(r"[\w:][\w.:-]*")
_NO_OWN: Final = "this host has no key yet. Run 'supvisors keys init'"
_BAD_OWN: Final = "Restore the file, or remove it and run 'supvisors keys init'"


class KeyKind(Enum):
    """The use of another's key: the bus, or the events. No key opens both."""

    PEER = "host"
    CLIENT = "client"


#: How an operator comes by a key, and what to do with it.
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
    """The contents of the store at an instant. Keys are in Z85.

    Attributes:
        public, secret: our own pair.
        peers: address -> public key, for the bus.
        clients: name -> public key, for the event interface.
        problems: what is wrong, and the cure, for each file that gives no key.
        coming: address -> the key to which it changes, and which counts beside the other one.
        removed: the keys of removed hosts. They grant no access.
    """

    public: str
    secret: str = field(repr=False)
    peers: Mapping[str, str]
    clients: Mapping[str, str]
    problems: tuple[tuple[str, str], ...] = ()
    coming: Mapping[str, str] = field(default_factory=dict)
    removed: frozenset[str] = frozenset()


class KeyStore:
    """The files under `state_dir/keys/`.

    Args:
        state_dir: the option.
    """

    def __init__(self, state_dir: str) -> None:
        self.directory = os.path.join(state_dir, KEYS_NAME)
        self.own_path = os.path.join(self.directory, OWN_NAME)
        self._peers = os.path.join(self.directory, "peers")
        self._clients = os.path.join(self.directory, "clients")
        self._stamp: object = None

    # --- our own key -----------------------------------------------------------------------

    def has_own(self) -> bool:
        """Tell whether there is an own key, or something in its place.

        Raises:
            KeysError: the directory may not be looked at.
        """
        with as_keys_error(self.own_path, "cannot be accessed", ACCESS):
            try:
                os.lstat(self.own_path)
            except FileNotFoundError:
                return False
        return True

    def init(self) -> str:
        """Make our own pair of keys; return the public one.

        Raises:
            KeysError: there is one already, or it cannot be written.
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
        """Return the public half of our own key.

        Raises:
            KeysError: there is none, it is no key, or others may read it.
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
        self._refuse_taken(path, name, key, kind)
        return key

    def add(
        self, name: str, text: str, kind: KeyKind = KeyKind.PEER, *, replace: bool = True
    ) -> None:
        """Store a public key, and discard a pending key of the same name.

        Args:
            replace: whether the key may differ from the key that is known for the name.

        Raises:
            KeysError: as `check`; a known key may not be replaced; or the write failed.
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
            self._forget_coming(name, kind)
            write_file(path, f"{key}\n".encode())
            with suppress(FileNotFoundError):
                os.unlink(path.removesuffix(SUFFIX) + REMOVED_SUFFIX)

    def revoke(self, name: str) -> None:
        """Revoke the key of a removed host. It is kept so that the host can be told the reason.

        Raises:
            KeysError: the file cannot be renamed.
        """
        path = self._path_of(name, KeyKind.PEER)
        with as_keys_error(path, "cannot be renamed", WRITE):
            self._forget_coming(name, KeyKind.PEER)
            os.rename(path, path.removesuffix(SUFFIX) + REMOVED_SUFFIX)
            sync_directory(self._peers)

    def forget_revoked(self) -> None:
        """Delete the keys of all removed hosts; raises `KeysError`."""
        for _, path in _key_files(self._peers, REMOVED_SUFFIX):
            with as_keys_error(path, "cannot be removed", WRITE):
                os.unlink(path)

    def remove(self, name: str, kind: KeyKind = KeyKind.PEER) -> None:
        """Forget a key.

        Raises:
            KeysError: there is none, or it cannot be removed.
        """
        path = self._path_of(name, kind)
        with as_keys_error(path, "cannot be removed", WRITE):
            self._forget_coming(name, kind)
            try:
                os.unlink(path)
            except FileNotFoundError:
                known = ", ".join(self.others(kind)) or "none"
                raise KeysError(
                    path, "no key is stored under this name", f"Keys are stored for: {known}"
                ) from None

    def stored_ns(self, name: str) -> int:
        """Return when the key of an address was written, in POSIX ns; 0 without one."""
        try:
            return os.stat(self._path_of(name, KeyKind.PEER)).st_mtime_ns
        except OSError:
            return 0

    def peers(self) -> dict[str, str]:
        """Return address -> public key; files that give no key are left out.

        Raises:
            KeysError: the directory cannot be read.
        """
        return self.others(KeyKind.PEER)

    def others(self, kind: KeyKind) -> dict[str, str]:
        """Return name -> public key of peers or of clients, as `peers` does."""
        return self._read_all(kind, [])

    # --- an address changes its key --------------------------------------------------------

    def expect(self, name: str, text: str) -> None:
        """Take the key to which an address changes, beside the one that is held.

        Raises:
            KeysError: as `check`, or the write failed.
        """
        key = self.check(name, text)
        path = self._coming_path(name)
        with as_keys_error(path, "cannot be written", WRITE):
            write_file(path, f"{key}\n".encode())

    def settle(self, name: str, key: str) -> None:
        """Let the key that was expected take the place of the other one: the address uses it.

        Raises:
            KeysError: it cannot be written.
        """
        path = self._coming_path(name)
        if self.coming().get(name) != key:
            return  # an operator was faster
        with as_keys_error(path, "cannot be renamed", WRITE):
            try:
                os.rename(path, self._path_of(name, KeyKind.PEER))
            except FileNotFoundError:
                return
            sync_directory(self._peers)

    def coming(self) -> dict[str, str]:
        """Return address -> the key to which it changes; files that give no key are left out."""
        return self._peer_keys(COMING_SUFFIX)

    def _peer_keys(self, suffix: str) -> dict[str, str]:
        keys = {}
        for name, path in _key_files(self._peers, suffix):
            try:
                with opened(path) as stream:
                    keys[name] = read_key(stream.read(FILE_BYTES_MAX).decode("ascii", "replace"))
            except (OSError, ValueError):
                continue
        return keys

    def _coming_path(self, name: str) -> str:
        return self._path_of(name, KeyKind.PEER).removesuffix(SUFFIX) + COMING_SUFFIX

    def _forget_coming(self, name: str, kind: KeyKind) -> None:
        if kind is KeyKind.PEER:
            with suppress(FileNotFoundError):
                os.unlink(self._coming_path(name))

    # --- for the agent ---------------------------------------------------------------------

    def load(self) -> Keys:
        """Return all that the store holds.

        Raises:
            KeysError: our own key is not as it must be, or a directory cannot be read.
        """
        self._refuse_exposure()
        secret = self._secret()
        return self._with_others(self._public_of(secret), secret)

    def reload(self, keys: Keys) -> Keys | None:
        """Return the keys in force now, None when they are those that are known.

        Our own pair stays what it was while its file holds none. While no file changes this costs
        one look at each.

        Raises:
            KeysError: a directory cannot be read.
        """
        stamp = self._look()
        if stamp == self._stamp:
            return None
        try:
            secret = self._secret()
            current = self._with_others(self._public_of(secret), secret)
        except KeysError:
            current = self._with_others(keys.public, keys.secret)
        self._stamp = stamp  # taken before the reading: what changes meanwhile is seen next time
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
        coming = {name: key for name, key in self.coming().items() if name in peers}
        uses.update(coming.values())
        coming = {name: key for name, key in coming.items() if uses[key] == 1}
        removed = frozenset(self._peer_keys(REMOVED_SUFFIX).values())
        return Keys(public, secret, peers, clients, tuple(problems), coming, removed)

    def _read_all(
        self, kind: KeyKind, problems: list[tuple[str, str]], own: str = ""
    ) -> dict[str, str]:
        """Return name -> key of a directory; a key that two files hold belongs to neither."""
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
            if twins := [other for other, its in keys.items() if its == key and other != name]:
                path = os.path.join(directory, f"{name}{SUFFIX}")
                problem = (
                    f"the key file {path} is ignored: the same key is also stored for "
                    f"{', '.join(twins)}"
                )
                problems.append((problem, "Remove the file that has the wrong key"))
        return {n: k for n, k in keys.items() if list(keys.values()).count(k) == 1}

    def _refuse_exposure(self) -> None:
        """A user that may write to these directories may let anybody in."""
        for directory in (self.directory, self._peers, self._clients):
            if os.path.isdir(directory) and (mode := os.stat(directory).st_mode) & 0o022:
                raise KeysError(
                    directory,
                    f"other users can write to this directory (mode {stat.S_IMODE(mode):04o})",
                    f"Run 'chmod 700 {directory}'",
                )

    def _refuse_taken(self, path: str, name: str, key: str, kind: KeyKind) -> None:
        hint = _SHOW_AND_ADD[kind].format(name=name)
        if self.has_own() and key in (self.public(), self._secret()):
            raise KeysError(path, "the given key is this host's own key", hint)
        for its_kind in KeyKind:
            for other, its in self.others(its_kind).items():
                if its == key and (other, its_kind) != (name, kind):
                    who = other if its_kind is kind else f"the {its_kind.value} {other}"
                    raise KeysError(path, f"the given key already belongs to {who}", hint)
        for other, its in self.coming().items():
            if its == key and (other, KeyKind.PEER) != (name, kind):
                raise KeysError(path, f"the given key is the pending new key of {other}", hint)

    def _directory(self, kind: KeyKind) -> str:
        return self._peers if kind is KeyKind.PEER else self._clients

    def _path_of(self, name: str, kind: KeyKind) -> str:
        directory = self._directory(kind)
        if not _NAME.fullmatch(name):
            whose, hint = _NAMES[kind]
            raise KeysError(directory, f"{name!r} is not a valid name for {whose}", hint)
        return os.path.join(directory, f"{name}{SUFFIX}")

    def _look(self) -> tuple[tuple[str, int, int, int], ...]:
        """Return what changes with any key: name, inode, size and date of every file."""
        paths = [self.own_path]
        paths += (path for _, path in _key_files(self._peers))
        paths += (path for _, path in _key_files(self._peers, COMING_SUFFIX))
        paths += (path for _, path in _key_files(self._clients))
        looks = []
        for path in paths:
            try:
                info = os.stat(path)
            except OSError:
                continue
            looks.append((path, info.st_ino, info.st_size, info.st_mtime_ns))
        return tuple(looks)


def _key_files(directory: str, suffix: str = SUFFIX) -> Iterator[tuple[str, str]]:
    """Yield name and path of every key in a directory, sorted; none when it is not there."""
    with as_keys_error(directory, "cannot be read", ACCESS):
        try:
            files = sorted(os.listdir(directory))
        except FileNotFoundError:
            return
    for file in files:
        name = file.removesuffix(suffix)
        if name != file and _NAME.fullmatch(name):
            yield name, os.path.join(directory, file)
