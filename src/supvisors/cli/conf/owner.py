"""Working as the user to whom `state_dir` belongs, when root runs a command.

Invariants: that user may replace any of their files, between any two calls. So root makes
names where only root may, and all else is done with that user's rights.
"""

from __future__ import annotations

import os
import pwd
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from supvisors.config import Settings
from supvisors.shared.exposure import exposed

_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


@dataclass(frozen=True)
class Owner:
    """A user with their groups, as numbers."""

    uid: int
    gid: int
    groups: tuple[int, ...]


def owner_of(settings: Settings) -> Owner | None:
    """Return the agent's user, None when it is ourselves or we are not root."""
    if os.geteuid() != 0:
        return None
    if settings.user is not None:
        is_number = settings.user.isdigit()
        user = pwd.getpwuid(int(settings.user)) if is_number else pwd.getpwnam(settings.user)
        uid = user.pw_uid
        gid = user.pw_gid
        groups = os.getgrouplist(user.pw_name, user.pw_gid)
    else:
        try:
            info = os.stat(settings.state_dir or "")
        except OSError:
            return None
        uid = info.st_uid
        gid = info.st_gid
        groups = [info.st_gid]
    return Owner(uid, gid, tuple(groups)) if uid != 0 else None


@contextmanager
def acting_as(owner: Owner | None) -> Iterator[None]:
    """Have the rights of a user and no others; with None stay who we are."""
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


def make_for(owner: Owner, directory: str) -> None:
    """Make a directory for the user where only root may; those above it stay root's.

    Nothing is done when it is there, nor where the user can make it alone.

    Raises:
        OSError: it cannot be made.
    """
    above = directory
    missing = list[str]()
    while not os.path.lexists(above):
        above, name = os.path.split(above)
        missing.append(name)
    if not missing or exposed(os.path.join(above, missing[-1]), ()) is not None:
        return
    place = os.open(above, _DIRECTORY & ~os.O_NOFOLLOW)
    try:
        while missing:
            name = missing.pop()
            os.mkdir(name, 0o700, dir_fd=place)
            inner = os.open(name, _DIRECTORY, dir_fd=place)
            os.close(place)
            place = inner
            if missing:
                os.fchmod(place, 0o755)  # the user has to come through
        os.fchown(place, owner.uid, owner.gid)
    finally:
        os.close(place)
