"""Planned changes to configuration files, and their atomic execution.

A file is complete at every moment, even if the command is killed or the disk is full. It keeps its
owner, mode and extended attributes, and a symbolic link to it stays a link.
"""

from __future__ import annotations

import difflib
import os
import shutil
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from supvisors.client.errors import CommandError
from supvisors.files.writing import new_version, sync_directory

#: supervisord and the agent may run as other users, and the files that we create hold no secrets.
NEW_FILE_MODE: Final = 0o644
_ANY_WRITE_BIT: Final = 0o222
_RUN_AS_OWNER_HINT: Final = "run this command as the owner, or as root"


def content_of(file: str) -> bytes | None:
    """Return the content of a file, or None if it does not exist.

    Raises:
        CommandError: the file cannot be read.
    """
    try:
        return Path(file).read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise CommandError(f"cannot read {file} ({error.strerror})", _RUN_AS_OWNER_HINT) from error


@dataclass(frozen=True)
class FileChange:
    """The content of one file before and after a change. None means that it does not exist.

    Attributes:
        copy_of: the file whose owner and mode this one gets, if not its own.
    """

    file: str
    before: bytes | None
    after: bytes | None
    copy_of: str = ""

    def added_lines(self) -> list[str]:
        """Return the lines that the change adds."""
        old = (self.before or b"").decode(errors="replace").splitlines()
        new = (self.after or b"").decode(errors="replace").splitlines()
        steps = difflib.SequenceMatcher(None, old, new, autojunk=False).get_opcodes()
        return [
            line for kind, _, _, start, end in steps if kind != "equal" for line in new[start:end]
        ]

    def check_writable(self) -> None:
        """Raise `CommandError` if this user cannot make the change, or the file is read-only."""
        path = os.path.realpath(self.file)
        directory = os.path.dirname(path)
        while not os.path.exists(directory):
            directory = os.path.dirname(directory)
        if os.statvfs(directory).f_flag & os.ST_RDONLY:
            problem = f"cannot write {self.file}, because its file system is read-only"
            raise CommandError(problem, "mount it read-write, then run this command again")
        # Root could replace such a file, but the mode shows that it is not meant to be edited.
        if self.before is not None and not os.stat(path).st_mode & _ANY_WRITE_BIT:
            fix = f"to allow the change, run 'chmod u+w {path}', then run this command again"
            raise CommandError(f"cannot write {self.file}, because it is read-only", fix)
        entries = [directory]
        if self.before is not None:
            entries.append(path)
        for entry in entries:
            if not os.access(entry, os.W_OK):
                problem = f"cannot write {self.file}, because {entry} is not writable for this user"
                raise CommandError(problem, _RUN_AS_OWNER_HINT)

    def apply(self) -> None:
        """Make the change in one atomic step.

        Raises:
            CommandError: the file is unchanged, because it cannot be written or has been edited.
        """
        if content_of(self.file) != self.before:
            problem = f"{self.file} was edited while this command was running"
            raise CommandError(problem, "run the command again")
        path = os.path.realpath(self.file)
        try:
            if self.after is None:
                os.unlink(path)
            else:
                _replace(path, self.after, self.copy_of or path)
        except OSError as error:
            fix = "check its permissions and the free disk space, then run this command again"
            raise CommandError(f"cannot write {self.file} ({error.strerror})", fix) from error
        with suppress(OSError):  # the change has taken effect, so this must not report a failure
            sync_directory(os.path.dirname(path))

    def revert(self) -> None:
        """Undo the change if it has been made, as far as that is possible."""
        with suppress(CommandError):
            FileChange(self.file, self.after, self.before).apply()


def _replace(path: str, content: bytes, template: str) -> None:
    """Replace a file atomically, with the owner and mode of `template` if that file exists."""
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with new_version(path) as stream:
        descriptor = stream.fileno()
        if os.path.exists(template):
            old = os.stat(template)
            # By descriptor, because the owner of the directory could swap the name for a link.
            shutil.copystat(template, f"/proc/self/fd/{descriptor}")
            # A user cannot assign a foreign group, which matters only if it has its own rights.
            can_assign = os.geteuid() == 0 or old.st_gid in (os.getegid(), *os.getgroups())
            matters = old.st_mode >> 3 & 0o7 != old.st_mode & 0o7
            os.fchown(descriptor, old.st_uid, old.st_gid if can_assign or matters else -1)
        else:
            os.fchmod(descriptor, NEW_FILE_MODE)
        stream.write(content)
