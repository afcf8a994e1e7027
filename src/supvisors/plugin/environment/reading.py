"""Reads and parses one environment file. No message quotes any part of its content."""

from __future__ import annotations

import errno
import functools
import io
import mmap
import os
import re
import signal
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple

from supervisor.options import ServerOptions

import supvisors
from supvisors.files.exposure import user_name
from supvisors.files.path_walk import open_walking
from supvisors.plugin.main_loop.child_process import ChildProcess

if TYPE_CHECKING:
    from dotenv.parser import Binding

FILE_BYTES_MAX: Final = 1024 * 1024
#: The kernel's limit for one `NAME=value`.
VARIABLE_BYTES_MAX: Final = 128 * 1024 - 1
#: A child that hangs is replaced after this time, because the file system may be mounted again.
HANG_S: Final = 60

_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]*")
#: By the code with which a read fails, the problem and its repair.
_ERRORS: Final = {
    errno.ENOENT: ("does not exist", "create the file, or correct the path"),
    errno.EACCES: ("cannot be read by the user {user}", "let supervisord's user read it"),
    errno.EINVAL: ("is not a regular file", "name a regular file"),
    errno.EFBIG: ("is larger than 1 MiB", "name a file that has only variables"),
    errno.EPERM: (
        "is private, and is reached through a link that another user may have made",
        "name the file itself, and remove any hard link to it",
    ),
    errno.ETIMEDOUT: ("could not be read in time", "check for a file system that hangs"),
}


class Content(NamedTuple):
    """The variables of a file, or why it has none.

    Attributes:
        problem: a sentence that names the file, and the line if there is one.
        version: changes whenever the file is written. Unlike a digest, it reveals no value.
    """

    values: Mapping[str, str] = {}
    problem: str = ""
    hint: str = ""
    version: str = ""

    def __repr__(self) -> str:
        return f"Content({len(self.values)} variables, {self.problem!r})"

    def is_same(self, other: Content) -> bool:
        """Return whether two readings differ at most in comments, order and quoting."""
        return (self.values, self.problem) == (other.values, other.problem)


#: By path, the children that hang.
_hanging: dict[str, ChildProcess] = {}


def read(path: str) -> Content:
    """Return the content of a file. This waits for a file system that hangs."""
    return _content(path, _fetch)


def read_in_child(options: ServerOptions, path: str) -> Content:
    """Do the same within supervisord, which waits only briefly, and only once while it hangs."""
    return _content(path, functools.partial(_fetch_in_child, options))


def _content(path: str, fetch: Callable[[str], bytes]) -> Content:
    if not os.path.isabs(path) or "\0" in path:
        problem = f"the environment file '{path}' has no valid absolute path"
        return Content(problem=problem, hint="begin it with / or %(here)s/")

    try:
        version, _, data = fetch(path).partition(b"\n")
        return Content(_parse(data), version=version.decode())
    except OSError as error:
        other = f"cannot be read ({os.strerror(error.errno or errno.EIO)})", "correct the path"
        problem, hint = _ERRORS.get(error.errno or 0, other)
        problem = f"{path} {problem.format(user=user_name(os.geteuid()))}"
    except _LineError as error:
        line, problem, hint = error.args
        problem = f"{path} {problem} in line {line}"
    except ImportError:
        problem = f"{path} cannot be parsed, because python-dotenv is missing"
        hint = "install Supvisors again, with its dependencies"
    return Content(problem=f"the environment file {problem}", hint=hint)


def _fetch(path: str) -> bytes:
    """Return a line with the version of a file, followed by its content."""
    stream, facts = open_walking(path, None)
    with stream:
        # The owner of the directory could otherwise have root pass it any secret of the host.
        if facts.is_private and facts.is_redirected:
            raise OSError(errno.EPERM, path)
        changed_ns = os.fstat(stream.fileno()).st_ctime_ns
        data = stream.read(FILE_BYTES_MAX + 1)

    if len(data) > FILE_BYTES_MAX:
        raise OSError(errno.EFBIG, path)
    return b"%d\n%b" % (changed_ns, data)


def _fetch_in_child(options: ServerOptions, path: str) -> bytes:
    if path in _hanging and not _hanging[path].has_exited(0):
        raise OSError(errno.ETIMEDOUT, path)
    _hanging.pop(path, None)

    with mmap.mmap(-1, 2 * FILE_BYTES_MAX) as shared:

        def fetch() -> None:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            signal.alarm(HANG_S)
            data = _fetch(path)
            shared.write(len(data).to_bytes(4) + data)

        codes: list[int] = []
        child = ChildProcess(codes.append)
        child.attach(options)
        child.start(fetch)
        if not child.has_exited():
            _hanging[path] = child
            raise OSError(errno.ETIMEDOUT, path)

        if codes != [0]:
            raise OSError(codes[0], path)
        return shared.read(int.from_bytes(shared.read(4)))


# --- parsing -------------------------------------------------------------------------------


class _LineError(Exception):
    """A line is invalid. The arguments are its number, the problem and the repair."""


@functools.lru_cache(maxsize=16)  # the programs of a group start with the same file
def _parse(data: bytes) -> dict[str, str]:
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise _LineError(line, "is not UTF-8", "save it as UTF-8") from None

    values = {}
    for name, value, (written, first_line), is_invalid in _bindings(text):
        line = first_line + written.removesuffix(written.lstrip()).count("\n")
        if "\0" in written:
            raise _LineError(line, "has a null character", "save it as UTF-8")
        if is_invalid or (name is not None and value is None):
            hint = "write NAME=value, close each quote, and begin a comment with #"
            raise _LineError(line, "has no valid assignment", hint)
        if name is None or value is None:
            continue  # a comment

        if not _NAME.fullmatch(name):
            raise _LineError(line, "has an invalid name", "use only letters, digits and _")
        if len(f"{name}={value}".encode()) > VARIABLE_BYTES_MAX:
            raise _LineError(line, "has a value of more than 128 KiB", "pass it as a file")
        values[name] = os.fsdecode(value.encode())  # the same bytes in any locale
    return values


def _bindings(text: str) -> Iterator[Binding]:
    # With the Debian package, supervisord reaches only Supvisors, through a symbolic link.
    libraries = os.path.dirname(os.path.realpath(supvisors.__path__[0]))
    sys.path.insert(0, libraries)
    try:
        from dotenv.parser import parse_stream
    finally:
        sys.path.remove(libraries)
    return parse_stream(io.StringIO(text, newline=None))
