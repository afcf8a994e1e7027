"""Finds out why programs would not start or not work on this host, without starting them.

A child process accesses the files and the user database, either of which may hang.
"""

from __future__ import annotations

import functools
import json
import mmap
import os
import pwd
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import islice
from typing import Final, NamedTuple

from supervisor.options import BadCommand, NotExecutable, NotFound, ProcessConfig, ProcessException
from supervisor.process import Subprocess

from supvisors import floating_ip
from supvisors.domain.runs import (
    DOUBTS_MAX,
    EXAMINATION_TIMEOUT_S,
    FINDING_LENGTH_MAX,
    Defect,
    Doubt,
    DoubtKind,
)
from supvisors.files.exposure import user_name
from supvisors.plugin.config.program_kind import floating_ip_arguments
from supvisors.plugin.control.checked_ports import Endpoint, PortState, state_of
from supvisors.plugin.control.command_line import shown_executable
from supvisors.plugin.environment.program_environment import environment_of
from supvisors.plugin.environment.reading import Content, read
from supvisors.plugin.logs.directories import log_files, new_directories
from supvisors.text.command_paths import command_paths
from supvisors.text.plain_text import printable

#: A disk counts as full with less than this left, unless that is still a hundredth of it.
FREE_BYTES_MIN: Final = 1024 * 1024
#: The average room for the findings about a program. Only the part that they fill takes up memory.
_RESULT_BYTES: Final = 16 * 1024

# Only the child calls the cached functions, so no result outlasts its examination.
_user_name = functools.cache(user_name)


class Subject(NamedTuple):
    """A definition to examine, and the port of its check if that should be free."""

    config: ProcessConfig
    endpoint: Endpoint | None = None


class Findings(NamedTuple):
    """What the examination of one program has found; see `ProgramReport`.

    Attributes:
        paths: those of its `command_paths` that exist.
    """

    defect: Defect = Defect.NONE
    detail: str = ""
    doubts: tuple[Doubt, ...] = ()
    paths: tuple[str, ...] = ()


class Examination:
    """One examination of some programs by namespec, whose results pass through shared memory."""

    def __init__(self, subjects: Mapping[str, Subject]) -> None:
        self.subjects = subjects
        self._shared = mmap.mmap(-1, (len(subjects) + DOUBTS_MAX) * _RESULT_BYTES)

    def run_as_child(self) -> None:
        """Write an empty line, and then one line for each program."""
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.alarm(EXAMINATION_TIMEOUT_S)  # the agent may have died, and no longer polls
        self._shared.write(b"\n")

        read_once = functools.cache(read)
        for subject in self.subjects.values():
            self._shared.write(f"{json.dumps(_examine(subject, read_once))}\n".encode())

    def results(self) -> dict[str, Findings]:
        """Return the findings so far. The program at which the child has stopped has timed out."""
        lines = self._shared[: self._shared.find(b"\0")].split(b"\n")[1:]
        found = [*map(_decoded, lines[:-1]), Findings(Defect.TIMEOUT)] if lines else []
        return dict(zip(self.subjects, found, strict=False))


def _decoded(line: bytes) -> Findings:
    defect, detail, doubts, paths = json.loads(line)
    doubts = tuple(Doubt(DoubtKind(kind), subject) for kind, subject in doubts)
    return Findings(Defect(defect), detail, doubts, tuple(paths))


def _examine(subject: Subject, read_file: Callable[[str], Content]) -> Findings:
    config = subject.config
    defect, detail = _defect(config, read_file)

    existing: list[str] = []
    missing: list[str] = []
    with suppress(KeyError, PermissionError, ValueError), _as_user(config.uid):
        existing, missing = _sorted_paths(config)

    doubts = [*_doubts(subject), *(Doubt(DoubtKind.MISSING_PATH, each) for each in missing)]
    shown = tuple(Doubt(kind, _shown(text)) for kind, text in doubts[:DOUBTS_MAX])
    return Findings(defect, _shown(detail), shown, tuple(existing[:DOUBTS_MAX]))


def _shown(text: str) -> str:
    return printable(text)[:FINDING_LENGTH_MAX]


# --- what would fail a spawn ---------------------------------------------------------------


def _defect(config: ProcessConfig, read_file: Callable[[str], Content]) -> tuple[Defect, str]:
    """Take the steps of Supervisor's spawn, and return the first that would fail, with a text."""
    user = _user_name(os.geteuid() if config.uid is None else config.uid)
    try:
        executable, problem = _executable(config)
        with _as_user(config.uid):
            directory = config.directory or os.curdir
            if config.directory and not (os.path.isdir(directory) and _may_execute(directory)):
                return Defect.DIRECTORY, _unusable("its directory", directory, user, "enter")

            # A relative path is executed from the program's directory.
            if executable and not _may_execute(path := os.path.join(directory, executable)):
                problem = _unusable("its executable", os.path.normpath(path), user, "execute")
    except KeyError:
        return Defect.USER, f"its user {user} has no account"
    except PermissionError:
        return Defect.USER, f"supervisord is not root, and cannot switch to its user {user}"
    except ValueError:
        return Defect.EXECUTABLE, "one of its paths has a null character"
    return (Defect.EXECUTABLE, problem) if problem else _file_defect(config, read_file)


def _file_defect(config: ProcessConfig, read_file: Callable[[str], Content]) -> tuple[Defect, str]:
    """Do the same for the files that supervisord opens as its own user."""
    for path in log_files(config):
        if (directory := _unusable_log_directory(path, config)) is not None:
            own_user = _user_name(os.geteuid())
            return Defect.LOG, _unusable("its log directory", directory, own_user, "write to")

    environment = environment_of(config)
    for content in map(read_file, environment.required_paths if environment else ()):
        if content.problem:
            return Defect.ENVIRONMENT, content.problem
    return Defect.NONE, ""


def _executable(config: ProcessConfig) -> tuple[str, str]:
    """Return the file that Supervisor would execute and '', or '' and why it would not."""
    try:
        return Subprocess(config).get_execv_args()[0], ""
    except BadCommand:
        return "", "its command is empty, or has a quote that is not closed"
    except ProcessException as error:
        name = f"its executable {shown_executable(config.command)}".rstrip()
        if isinstance(error, NotFound):
            return "", f"{name} was not found by the user {_user_name(os.geteuid())}"
        if isinstance(error, NotExecutable):
            return "", f"{name} is a directory, or lacks the permission to be executed"
        return "", f"the user {_user_name(os.geteuid())} cannot execute {name}"


def _unusable(what: str, path: str, user: str, action: str) -> str:
    """Return why the present user cannot use a file."""
    try:
        os.stat(path)
    except FileNotFoundError:
        return f"{what} {path} does not exist"
    except OSError:
        pass
    return f"the user {user} cannot {action} {what} {path}"


def _unusable_log_directory(path: str, config: ProcessConfig) -> str | None:
    # In a container, the log is often /dev/stdout. The child has closed that descriptor.
    target = os.path.realpath(path)
    if target.startswith("/proc/") or os.path.exists(target):
        return None

    directory = written_to = os.path.dirname(target)
    if os.path.dirname(path) in new_directories(config):
        written_to = os.path.dirname(directory)
    is_usable = os.path.isdir(written_to) and os.access(written_to, os.W_OK | os.X_OK)
    return None if is_usable else directory


def _may_execute(path: str) -> bool:
    return os.access(path, os.X_OK, effective_ids=True)


@contextmanager
def _as_user(uid: int | None) -> Iterator[None]:
    """Switch to the effective IDs of a user, if supervisord runs as another.

    Raises:
        KeyError: the user has no account.
        PermissionError: supervisord does not run as root.
    """
    account = None if uid is None else pwd.getpwuid(uid)
    if account is None or account.pw_uid == os.getuid():
        yield
        return

    own_groups = os.getgroups()
    os.initgroups(account.pw_name, account.pw_gid)
    os.setegid(account.pw_gid)
    os.seteuid(account.pw_uid)
    try:
        yield
    finally:
        os.seteuid(os.getuid())
        os.setegid(os.getgid())
        os.setgroups(own_groups)


# --- what may keep a program from working --------------------------------------------------


def _doubts(subject: Subject) -> Iterator[Doubt]:
    config, endpoint = subject
    logs = [os.path.dirname(each) or os.curdir for each in log_files(config)]
    full = filter(_is_full, filter(None, [config.directory, *logs]))
    yield from (Doubt(DoubtKind.DISK_FULL, each) for each in islice(full, 1))

    # `supvisors-ip` itself reports invalid arguments, on any host.
    with suppress(ValueError, OSError):
        address, *named = floating_ip_arguments(config)
        if named and named[0] not in floating_ip.interface_indexes():
            yield Doubt(DoubtKind.NO_INTERFACE, named[0])
        elif not named and not floating_ip.interfaces_for(address):
            yield Doubt(DoubtKind.NO_NETWORK, address)

    if endpoint is not None and state_of(endpoint) is PortState.TAKEN:
        yield Doubt(DoubtKind.PORT_TAKEN, str(endpoint.port))


@functools.cache
def _is_full(directory: str) -> bool:
    try:
        disk = os.statvfs(directory)
    except (OSError, ValueError):
        return False

    # An image such as that of a snap is always full. /proc has no size, and Btrfs has no inodes.
    if disk.f_flag & os.ST_RDONLY:
        return False
    needed_bytes = min(FREE_BYTES_MIN, disk.f_blocks * disk.f_frsize // 100)
    return disk.f_bavail * disk.f_frsize < needed_bytes or disk.f_favail == 0 < disk.f_files


def _sorted_paths(config: ProcessConfig) -> tuple[list[str], list[str]]:
    """Return the `command_paths` that the present user reaches, and those that it does not."""
    existing = []
    missing = []
    directory = config.directory or os.curdir
    for name, path in command_paths(config.command, config.options.here or "").items():
        top = "/".join(path.split("/")[: 2 if path.startswith("/") else 1])
        if os.path.exists(os.path.join(directory, path)):
            existing.append(name)
        elif os.path.isdir(os.path.join(directory, top)):  # otherwise it may be a password
            missing.append(name)
    return existing, missing
