"""Decides whether a check may run as root although its section does not allow that."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from supvisors.files.exposure import exposed

ROOT_HINT: Final = (
    "set user in the program's section, or limit the rule to the intended programs. If the "
    "command is safe for root, add allow_root = true to [supvisors_check:{}]"
)


def why_not_as_root(
    argv: Sequence[str], directory: str, search_path: str, *, has_other_users: bool
) -> str:
    """Return why root must not run a command, or '' if no other user is involved.

    Args:
        has_other_users: a program of this supervisord, for which the command may be meant, does
            not run as root.
    """
    if has_other_users:
        return "the command would run as root, but may be meant for a program of another user"
    words = re.findall(r"""[^\s'"=;&|<>()]+""", " ".join(argv))  # also those after `sh -c`
    commands = filter(None, (shutil.which(word, path=search_path) for word in words))
    for word in {*commands, *argv, *words}:
        with contextlib.suppress(OSError, ValueError):  # the word is no file
            path = str(Path(directory, word).absolute())
            if exposed(path, ()) or (os.path.isfile(path) and _is_shared(os.stat(path))):
                return "the command would run as root, but another user can change its files"
    return ""


def _is_shared(file: os.stat_result) -> bool:
    return bool(file.st_mode & stat.S_IWOTH or (file.st_gid and file.st_mode & stat.S_IWGRP))
