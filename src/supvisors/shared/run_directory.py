"""The directory of the tap's socket, which belongs to the agent's user.

Must not touch: anything but the standard library, since it runs inside supervisord too; what is
said over the socket.
Invariants: supervisord may be root, and that user may change the directory between any two calls.
So a name in it is only ever given to a file that is ready, or taken away; owner and mode are set
where nobody but ourselves comes in. The target of a link is never touched.
Tests: tests/plugin/test_rundirectory.py, tests/live/test_agent_program.py.
"""

from __future__ import annotations

import contextlib
import errno
import os
import secrets
import socket
import tempfile
from collections.abc import Iterator
from typing import Final

SOCKET_NAME: Final = "tap.sock"
#: Where the agent stands in the tap: its own file beside the socket.
CURSOR_NAME: Final = "cursor"
#: The agent's socket for the door, and the file in which a door leaves its pid and its refusal.
DESK_NAME: Final = "desk.sock"
REFUSAL_NAME: Final = "refusal"
#: The variables that tell both where the desk is, and the door its options.
DESK_VARIABLE: Final = "SUPVISORS_DESK"
DOOR_VARIABLE: Final = "SUPVISORS_DOOR"

_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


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
            for name in (SOCKET_NAME, CURSOR_NAME, DESK_NAME, REFUSAL_NAME):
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
                    raise PermissionError(errno.EPERM, "another user has replaced it", path)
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
            raise PermissionError(errno.EPERM, "another user has replaced it", directory)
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
