"""Lets a command that root runs act as the user who owns `state_dir`.

That user can replace any of their files between two system calls, for example with a symbolic
link. Root therefore creates entries only in directories that only root can write to, and does
everything else with that user's permissions.
"""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from supvisors.config import Settings
from supvisors.files.exposure import account, exposed

_OPEN_DIRECTORY_FLAGS: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


@dataclass(frozen=True)
class Owner:
    """The numeric user ID, group ID and supplementary groups of a user."""

    uid: int
    gid: int
    groups: tuple[int, ...]

    @staticmethod
    def of(user: pwd.struct_passwd) -> Owner:
        """Return the IDs that an account has after a login."""
        return Owner(user.pw_uid, user.pw_gid, tuple(os.getgrouplist(user.pw_name, user.pw_gid)))


def owner_of(settings: Settings) -> Owner | None:
    """Return the agent's user, or None if there is no need or no permission to switch to it.

    The agent's user is given by the `user` option, or else is the owner of `state_dir`. The result
    is None unless this process runs as root and the agent does not.
    """
    if os.geteuid() != 0:
        return None
    if settings.user is not None:
        owner = Owner.of(account(settings.user))
    else:
        try:
            info = os.stat(settings.state_dir or "")
        except OSError:
            return None
        owner = Owner(info.st_uid, info.st_gid, (info.st_gid,))
    return owner if owner.uid != 0 else None


@contextmanager
def acting_as(owner: Owner | None) -> Iterator[None]:
    """Run the block with the effective user and groups of `owner`. With None, change nothing."""
    if owner is None:
        yield
        return
    uid = os.geteuid()
    gid = os.getegid()
    groups = os.getgroups()
    os.setgroups(owner.groups)
    os.setegid(owner.gid)
    os.seteuid(owner.uid)
    try:
        yield
    finally:
        os.seteuid(uid)
        os.setegid(gid)
        os.setgroups(groups)


def create_directory_for(owner: Owner, directory: str) -> None:
    """Create a directory for `owner` in a location that only root can write to.

    Missing parent directories are created too, and belong to root. Nothing is done if the directory
    exists, or if another user can write to the location.

    Raises:
        OSError: the directory cannot be created.
    """
    ancestor = directory
    missing = list[str]()
    while not os.path.lexists(ancestor):
        ancestor, name = os.path.split(ancestor)
        missing.append(name)
    if not missing or exposed(os.path.join(ancestor, missing[-1]), ()) is not None:
        return
    parent_fd = os.open(ancestor, _OPEN_DIRECTORY_FLAGS & ~os.O_NOFOLLOW)
    try:
        while missing:
            name = missing.pop()
            os.mkdir(name, 0o700, dir_fd=parent_fd)
            child_fd = os.open(name, _OPEN_DIRECTORY_FLAGS, dir_fd=parent_fd)
            os.close(parent_fd)
            parent_fd = child_fd
            if missing:
                os.fchmod(parent_fd, 0o755)  # the owner must be able to traverse the parents
        os.fchown(parent_fd, owner.uid, owner.gid)
    finally:
        os.close(parent_fd)
