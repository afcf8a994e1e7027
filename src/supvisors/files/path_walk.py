"""Open a file one path component at a time, and report who could have chosen the result.

supervisord often runs as root and reads logs and environment files in directories of other users,
who can replace any entry there at any time. Each component is therefore opened relative to the
descriptor of its parent and examined through its own, so no check can be overtaken by a rename.
"""

from __future__ import annotations

import errno
import os
import stat
from dataclasses import dataclass, field
from typing import IO, Final

from supvisors.files.reading import UnreadableFileError

#: Python builds for an old C library lack the name, although the kernel has the flag.
_O_PATH: Final[int] = getattr(os, "O_PATH", 0o10000000)
_EXAMINE: Final = _O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC
_READ: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC
#: The kernel's own limit.
_LINKS_MAX: Final = 40


@dataclass(slots=True)
class PathFacts:
    """The influence of other users on a path. Root and the effective user are trusted.

    Attributes:
        is_exposed: another user can replace a component of the path.
        is_redirected: the file has further hard links, or a symbolic link of another user led
            to a directory that this user does not own.
        is_private: the permissions below the first replaceable component keep the reader out.
    """

    is_exposed: bool = False
    is_redirected: bool = False
    is_private: bool = False


def open_walking(path: str, reader_uid: int | None) -> tuple[IO[bytes], PathFacts]:
    """Open a regular file for reading, without blocking. The caller closes it.

    Args:
        reader_uid: the user to whom `PathFacts.is_private` refers, None for any user.

    Raises:
        UnreadableFileError: the path leads to something other than a regular file.
        OSError: the file cannot be opened.
    """
    walk = _Walk(reader_uid)
    try:
        return walk.open(path), walk.facts
    finally:
        for descriptor in walk.descriptors:
            os.close(descriptor)


@dataclass(slots=True)
class _Walk:
    reader_uid: int | None
    facts: PathFacts = field(default_factory=PathFacts)
    #: The current directory, then the entry that is being examined.
    descriptors: list[int] = field(default_factory=list)
    trusted: set[int] = field(default_factory=lambda: {0, os.geteuid(), os.stat("/").st_uid})
    #: The owners of the untrusted links that were followed; -1 for an unknown user.
    link_owners: set[int] = field(default_factory=set)

    def open(self, path: str) -> IO[bytes]:
        names = _names(path if os.path.isabs(path) else os.path.join(os.getcwd(), path))
        links = 0
        self.descriptors.append(os.open("/", _EXAMINE))

        while names:
            name = names.pop()
            directory = self.descriptors[0]
            self.descriptors.append(os.open(name, _EXAMINE, dir_fd=directory))
            entry = os.fstat(self.descriptors[1])
            self._examine(os.fstat(directory), entry)

            if stat.S_ISLNK(entry.st_mode):
                if (links := links + 1) > _LINKS_MAX:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
                names += _names(os.readlink("", dir_fd=self.descriptors[1]))
                os.close(self.descriptors.pop())
            elif not names and stat.S_ISREG(entry.st_mode):
                return self._open_file(name, entry)
            else:
                os.close(self.descriptors.pop(0))
        raise UnreadableFileError(errno.EINVAL, "not a regular file", path)

    def _examine(self, directory: os.stat_result, entry: os.stat_result) -> None:
        is_directory = stat.S_ISDIR(entry.st_mode)
        # Any user may have created a hard link, regardless of the inode's owner.
        creator = entry.st_uid if is_directory or entry.st_nlink == 1 else -1
        is_shared = directory.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
        is_protected = directory.st_mode & stat.S_ISVTX and creator in self.trusted
        if directory.st_uid not in self.trusted or (is_shared and not is_protected):
            self.facts.is_exposed = True
        if not self.facts.is_exposed:
            return
        if stat.S_ISLNK(entry.st_mode):
            self.link_owners |= {creator} - self.trusted
        elif entry.st_uid != self.reader_uid or entry.st_uid in self.trusted:
            needed = stat.S_IXOTH if is_directory else stat.S_IROTH
            self.facts.is_private |= not entry.st_mode & needed

    def _open_file(self, name: str, entry: os.stat_result) -> IO[bytes]:
        directory = self.descriptors[0]
        leaves_owner = bool(self.link_owners - {os.fstat(directory).st_uid})
        self.facts.is_redirected = entry.st_nlink != 1 or leaves_owner
        self.descriptors.append(os.open(name, _READ, dir_fd=directory))
        if not os.path.samestat(entry, os.fstat(self.descriptors[-1])):
            raise OSError(
                errno.EAGAIN, "the file was replaced while it was being opened. Hint: try again"
            )
        return open(self.descriptors.pop(), "rb", buffering=0)


def _names(path: str) -> list[str]:
    """Return the components of a path in reverse order; the first of an absolute path is `/`."""
    names = [name for name in reversed(path.split("/")) if name]
    return [*names, "/"] if path.startswith("/") else names
