"""The directory of the tap's socket, which belongs to the agent's user.

Invariants: supervisord may be root, and that user may change the directory between any two calls.
So a name in it is only ever given to a file that is ready, or taken away; owner and mode are set
where nobody but ourselves comes in. The target of a link is never touched.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import glob
import os
import secrets
import socket
import stat
import struct
import tempfile
from collections.abc import Iterator
from typing import Final

SOCKET_NAME: Final = "tap.sock"
#: Where the agent stands in the tap: its own file beside the socket.
CURSOR_NAME: Final = "cursor"
#: The content of that file: supervisord's boot identity and a record number.
CURSOR_FORMAT: Final = struct.Struct("16sQ")
#: The agent's socket for the door, and the file in which a door leaves its pid and its refusal.
CONTROL_SOCKET_NAME: Final = "desk.sock"
REFUSAL_NAME: Final = "refusal"
#: The variables that tell both where the desk is, and the door its options.
CONTROL_SOCKET_VARIABLE: Final = "SUPVISORS_DESK"
HTTP_VARIABLE: Final = "SUPVISORS_DOOR"

_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


def locate(path: str, uid: int | None = None) -> str:
    """Return the current path of a file in the runtime directory.

    Once a cleaner has removed the directory from /tmp, any user can take its name. The plugin then
    creates a substitute, and the other user's directory must not be used.

    Args:
        uid: the directory's owner; by default the user of this process.

    Raises:
        FileNotFoundError: the user has no runtime directory at the moment.
    """
    directory, name = os.path.split(path)
    if (found := _find(directory, os.geteuid() if uid is None else uid)) is not None:
        return os.path.join(found, name)
    if not os.stat(os.path.dirname(directory)).st_mode & stat.S_IWOTH:
        return path
    raise FileNotFoundError(errno.ENOENT, "the runtime directory is missing", directory)


def claim(directory: str, uid: int) -> str:
    """Create the runtime directory for user `uid` if it is missing, and return its path.

    The path is that of a substitute if another user has taken the name.

    Raises:
        OSError: the directory cannot be created.
    """
    if (found := _find(directory, uid)) is not None:
        return found
    umask = os.umask(0o022)  # supervisord's own could keep the agent's user out
    try:
        os.makedirs(os.path.dirname(directory), 0o755, exist_ok=True)
    finally:
        os.umask(umask)
    try:
        with _of_user(directory, uid):
            return directory
    except OSError:
        if not os.path.lexists(directory):
            raise
    # The suffix is short because a socket's path is limited to 107 bytes.
    substitute = f"{directory}~{secrets.token_urlsafe(4)[:5]}"
    with _of_user(substitute, uid):
        return substitute


def _find(directory: str, uid: int) -> str | None:
    if _belongs_to(directory, uid):
        return directory
    substitutes = glob.iglob(f"{glob.escape(directory)}~*")
    return next((path for path in substitutes if _belongs_to(path, uid)), None)


def protect(directory: str) -> int:
    """Lock the directory, so that `systemd-tmpfiles --clean` skips it; return the descriptor.

    Raises:
        OSError: the directory cannot be opened.
    """
    fd = os.open(directory, _DIRECTORY)
    with contextlib.suppress(OSError):  # without the lock, the directory is recreated if necessary
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
    return fd


def open_cursor(directory: str) -> int:
    """Return a descriptor of the agent's cursor file.

    Raises:
        OSError: it is missing, or is not a regular file of the directory's owner.
    """
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC
    with _entered(directory) as place:
        owner = os.fstat(place).st_uid
        fd = os.open(CURSOR_NAME, flags, dir_fd=place)
    info = os.fstat(fd)
    if not stat.S_ISREG(info.st_mode) or info.st_uid != owner:
        os.close(fd)
        raise PermissionError(
            errno.EPERM, "not a regular file owned by the agent's user", CURSOR_NAME
        )
    return fd


def read_cursor(fd: int) -> tuple[str, int] | None:
    """Return the boot identity and record number in a cursor file, or None if it has none."""
    data = os.pread(fd, CURSOR_FORMAT.size, 0)
    boot, number = CURSOR_FORMAT.unpack(data.ljust(CURSOR_FORMAT.size, b"\0"))
    return (boot.decode("ascii"), number) if boot.isalnum() else None


def listen(directory: str, uid: int, connections_max: int) -> socket.socket:
    """Return a socket that listens in `directory`, for user `uid` alone.

    The directory is made if need be. A link there, or anything of another user, makes room.

    Raises:
        OSError: one of them cannot be made.
    """
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        with _workshop(os.path.dirname(directory)) as made, _of_user(directory, uid) as place:
            # a descriptor has no name that somebody could give to another directory
            sock.bind(f"/proc/self/fd/{made}/{SOCKET_NAME}")
            os.chmod(SOCKET_NAME, 0o600, dir_fd=made)
            if uid != os.geteuid():
                os.chown(SOCKET_NAME, uid, -1, dir_fd=made, follow_symlinks=False)
            sock.listen(connections_max)
            os.rename(SOCKET_NAME, SOCKET_NAME, src_dir_fd=made, dst_dir_fd=place)
    except OSError:
        sock.close()
        raise
    return sock


def remove_socket(directory: str) -> None:
    """Remove the socket: nobody listens any more.

    Raises:
        OSError: it cannot be removed, or is not there.
    """
    with _entered(directory) as place:
        os.unlink(SOCKET_NAME, dir_fd=place)


def remove(directory: str) -> None:
    """Remove the directory with all that belongs there: nobody comes back to it.

    Other files that a user has put there stay, and so does the directory then.
    """
    with contextlib.suppress(OSError):
        with _entered(directory) as place:
            for name in (SOCKET_NAME, CURSOR_NAME, CONTROL_SOCKET_NAME, REFUSAL_NAME):
                _remove_from(place, name)
        os.rmdir(directory)


def _remove_from(place: int, name: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        try:
            os.unlink(name, dir_fd=place)
        except IsADirectoryError:
            os.rmdir(name, dir_fd=place)


@contextlib.contextmanager
def _workshop(parent: str) -> Iterator[int]:
    """Give a directory that only we may enter, for as long as a file is made there."""
    path = tempfile.mkdtemp(prefix="supvisors-", dir=parent)
    try:
        with _entered(path) as made:
            try:
                if os.fstat(made).st_uid != os.geteuid():
                    raise PermissionError(
                        errno.EPERM, "another user has replaced the directory", path
                    )
                yield made
            finally:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(SOCKET_NAME, dir_fd=made)
    finally:
        os.rmdir(path)


@contextlib.contextmanager
def _of_user(directory: str, uid: int) -> Iterator[int]:
    """Give the directory, made for that user unless it is there."""
    if not _belongs_to(directory, uid):
        remove(directory)
        with contextlib.suppress(FileNotFoundError):  # what is still there is not ours to remove
            os.rename(directory, f"{directory}.{secrets.token_hex(4)}")
        os.mkdir(directory, 0o700)
        with _entered(directory) as made:
            if uid != os.geteuid() and not os.listdir(made):
                os.fchown(made, uid, -1)
    with _entered(directory) as place:
        if os.fstat(place).st_uid != uid:
            raise PermissionError(errno.EPERM, "another user has replaced the directory", directory)
        yield place


def _belongs_to(directory: str, uid: int) -> bool:
    try:
        with _entered(directory) as place:
            return os.fstat(place).st_uid == uid
    except OSError:
        return False


@contextlib.contextmanager
def _entered(directory: str) -> Iterator[int]:
    """Give a descriptor of a directory, of no link to one."""
    descriptor = os.open(directory, _DIRECTORY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
