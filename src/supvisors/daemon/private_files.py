"""Creates private directories, and sets damaged files aside."""

from __future__ import annotations

import contextlib
import os

from supvisors.files.writing import sync_directory
from supvisors.supervision.state_dir import SYSTEM_DIRECTORY

PRIVATE_DIRECTORY = 0o700
DAMAGED_SUFFIX = ".damaged"


def make_directory(path: str) -> None:
    """Create a private directory and its missing parents, unless it already exists.

    Raises:
        OSError: a directory cannot be created.
    """
    if os.path.isdir(path):
        return
    parent = os.path.dirname(path)
    if parent and parent != path:
        is_shared = parent == SYSTEM_DIRECTORY and not os.path.lexists(parent)
        make_directory(parent)
        if is_shared:  # the command line of every user must see which defaults exist
            os.chmod(parent, 0o755)
    with contextlib.suppress(FileExistsError):
        os.mkdir(path, PRIVATE_DIRECTORY)


def set_aside(path: str) -> str:
    """Rename a file that cannot be read to `NAME.damaged`, and return its new name.

    If that name is taken, it gets a number from 2. The earlier copy may be the only one from which
    an operator can repair the state.

    Raises:
        OSError: the file cannot be renamed.
    """
    target = path + DAMAGED_SUFFIX
    number = 1
    while os.path.lexists(target):
        number += 1
        target = f"{path}{DAMAGED_SUFFIX}.{number}"

    os.rename(path, target)
    sync_directory(os.path.dirname(path))
    return os.path.basename(target)
