"""Lets a program with `failover` log to a directory that does not exist yet.

Supervisor rejects the whole configuration for such a path, so a standby that has never run the
program would have no supervisord after its next boot. The parsing creates nothing, because
`supvisors check` and the preview of an update parse the files too.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from supervisor import datatypes
from supervisor.options import ProcessConfig

DIRECTORY_MODE = 0o755


@contextmanager
def accepting_new_directories() -> Iterator[None]:
    """Make Supervisor's parser accept a log file whose directory is missing, but not its parent."""
    original = datatypes.existing_dirpath

    def existing_dirpath(v: str) -> str:
        path = os.path.expanduser(v)
        return path if can_be_created(os.path.dirname(path)) else original(v)

    datatypes.existing_dirpath = existing_dirpath
    try:
        yield
    finally:
        datatypes.existing_dirpath = original


def can_be_created(directory: str) -> bool:
    """Return whether a directory is missing, and its parent exists."""
    parent = os.path.dirname(directory) or os.curdir
    return bool(directory) and not os.path.lexists(directory) and os.path.isdir(parent)


def log_files(config: ProcessConfig) -> list[str]:
    """Return the paths of a process's logs. NONE and a pending AUTO are no strings."""
    return [
        each for each in (config.stdout_logfile, config.stderr_logfile) if isinstance(each, str)
    ]


def new_directories(config: ProcessConfig) -> set[str]:
    """Return the log directories that supervisord would create for a process."""
    if not getattr(config, "supvisors_creates_directories", False):
        return set()
    return set(filter(can_be_created, map(os.path.dirname, log_files(config))))


def create_directories(config: ProcessConfig, *, is_start: bool) -> None:
    """Create the `new_directories`, when a process is loaded or started.

    They belong to supervisord's user. If they were the program's, it could make root write to any
    file through a link. An error is reported by the examination of the standby, or by the start.
    """
    for directory in new_directories(config):
        # An empty directory in the place of a missing release would make the standby look ready.
        if is_start or directory not in f"{config.directory} {config.command}":
            with suppress(OSError):
                os.mkdir(directory, DIRECTORY_MODE)
