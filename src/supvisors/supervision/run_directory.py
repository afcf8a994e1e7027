"""The runtime directory, which holds the plugin's socket and belongs to the agent's user.

supervisord may run as root, and the agent's user can change the directory between any two system
calls. The socket is therefore created in a private directory, gets its owner and mode there, and is
then moved in. Symbolic links in the runtime directory are never followed.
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
#: Passes the path of that socket to the agent.
TAP_VARIABLE: Final = "SUPVISORS_TAP"
#: The file in which the agent stores its position in the tap's records.
CURSOR_NAME: Final = "cursor"
#: The content of that file: supervisord's boot identity and a record number.
CURSOR_FORMAT: Final = struct.Struct("16sQ")
#: The agent's control socket, and the file in which the HTTP server writes its PID and the reason
#: for rejecting its configuration.
CONTROL_SOCKET_NAME: Final = "control.sock"
CONFIG_ERROR_NAME: Final = "config_error"
#: The environment variables with the path of the control socket and the HTTP server's options.
CONTROL_SOCKET_VARIABLE: Final = "SUPVISORS_CONTROL_SOCKET"
HTTP_VARIABLE: Final = "SUPVISORS_HTTP_OPTIONS"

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
        with _user_directory(directory, uid):
            return directory
    except OSError:
        if not os.path.lexists(directory):
            raise

    # The suffix is short because a socket's path is limited to 107 bytes.
    substitute = f"{directory}~{secrets.token_urlsafe(4)[:5]}"
    with _user_directory(substitute, uid):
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
    """Open the file with the agent's position in the event stream, and return its descriptor.

    Raises:
        OSError: it is missing, or is not a regular file of the directory's owner.
    """
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY | os.O_CLOEXEC
    with _open_directory(directory) as directory_fd:
        owner = os.fstat(directory_fd).st_uid
        fd = os.open(CURSOR_NAME, flags, dir_fd=directory_fd)
    info = os.fstat(fd)
    if not stat.S_ISREG(info.st_mode) or info.st_uid != owner:
        os.close(fd)
        raise PermissionError(
            errno.EPERM, "not a regular file owned by the agent's user", CURSOR_NAME
        )
    return fd


def read_cursor(fd: int) -> tuple[str, int] | None:
    """Return the agent's saved position in the event stream, or None if the file has none.

    The position is supervisord's boot ID and a record number.
    """
    data = os.pread(fd, CURSOR_FORMAT.size, 0)
    boot, number = CURSOR_FORMAT.unpack(data.ljust(CURSOR_FORMAT.size, b"\0"))
    return (boot.decode("ascii"), number) if boot.isalnum() else None


def listen(directory: str, uid: int, connections_max: int) -> socket.socket:
    """Return a listening unix socket in `directory`, accessible only to the user `uid`.

    The directory is created if necessary. A link or another user's file at its path is moved aside.

    Raises:
        OSError: the directory or the socket cannot be created.
    """
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        with (
            _staging_directory(os.path.dirname(directory)) as new_fd,
            _user_directory(directory, uid) as directory_fd,
        ):
            # Bind through the descriptor, because another user could redirect a path.
            sock.bind(f"/proc/self/fd/{new_fd}/{SOCKET_NAME}")
            os.chmod(SOCKET_NAME, 0o600, dir_fd=new_fd)
            if uid != os.geteuid():
                os.chown(SOCKET_NAME, uid, -1, dir_fd=new_fd, follow_symlinks=False)
            sock.listen(connections_max)
            os.rename(SOCKET_NAME, SOCKET_NAME, src_dir_fd=new_fd, dst_dir_fd=directory_fd)
    except OSError:
        sock.close()
        raise
    return sock


def remove_socket(directory: str) -> None:
    """Remove the socket file through which the agent connects to supervisord.

    Raises:
        OSError: the file is missing, or cannot be removed.
    """
    with _open_directory(directory) as directory_fd:
        os.unlink(SOCKET_NAME, dir_fd=directory_fd)


def remove(directory: str) -> None:
    """Remove our files and the directory, ignoring errors.

    The directory remains if it contains any other files.
    """
    with contextlib.suppress(OSError):
        with _open_directory(directory) as directory_fd:
            for name in (SOCKET_NAME, CURSOR_NAME, CONTROL_SOCKET_NAME, CONFIG_ERROR_NAME):
                _remove_from(directory_fd, name)
        os.rmdir(directory)


def _remove_from(directory_fd: int, name: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        try:
            os.unlink(name, dir_fd=directory_fd)
        except IsADirectoryError:
            os.rmdir(name, dir_fd=directory_fd)


@contextlib.contextmanager
def _staging_directory(parent: str) -> Iterator[int]:
    """Create a private temporary directory for the block, and yield its descriptor."""
    path = tempfile.mkdtemp(prefix="supvisors-", dir=parent)
    try:
        with _open_directory(path) as new_fd:
            try:
                if os.fstat(new_fd).st_uid != os.geteuid():
                    raise PermissionError(
                        errno.EPERM, "another user has replaced the directory", path
                    )
                yield new_fd
            finally:
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(SOCKET_NAME, dir_fd=new_fd)
    finally:
        os.rmdir(path)


@contextlib.contextmanager
def _user_directory(directory: str, uid: int) -> Iterator[int]:
    """Yield a descriptor of the directory, after creating it for `uid` if that user has none."""
    if not _belongs_to(directory, uid):
        remove(directory)
        with contextlib.suppress(FileNotFoundError):  # move aside what could not be removed
            os.rename(directory, f"{directory}.{secrets.token_hex(4)}")
        os.mkdir(directory, 0o700)
        with _open_directory(directory) as new_fd:
            if uid != os.geteuid() and not os.listdir(new_fd):
                os.fchown(new_fd, uid, -1)
    with _open_directory(directory) as directory_fd:
        if os.fstat(directory_fd).st_uid != uid:
            raise PermissionError(errno.EPERM, "another user has replaced the directory", directory)
        yield directory_fd


def _belongs_to(directory: str, uid: int) -> bool:
    try:
        with _open_directory(directory) as directory_fd:
            return os.fstat(directory_fd).st_uid == uid
    except OSError:
        return False


@contextlib.contextmanager
def _open_directory(directory: str) -> Iterator[int]:
    """Yield a descriptor of a directory, without following a symbolic link."""
    descriptor = os.open(directory, _DIRECTORY)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
