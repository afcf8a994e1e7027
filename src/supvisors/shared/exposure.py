"""Whether another user of this host could change what lies at a path.

Invariants: root, whoever owns the root directory, and the users that are named count as no others.
Every directory counts in which a name of the path is looked up, those behind a link too.
"""

from __future__ import annotations

import grp
import os
import pwd
import stat
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final

#: As many links as the kernel follows.
_LINKS_MAX: Final = 40
_OTHERS: Final = "Run 'chmod o-w {}'"
_GROUP: Final = "Run 'chmod g-w {}'"


@dataclass(frozen=True, slots=True)
class Exposure:
    """A way for another user to change a path.

    Attributes:
        path: a directory, or a link, on the way.
    """

    path: str
    problem: str
    hint: str


def exposed(path: str, users: Collection[int], *, to_groups: bool = True) -> Exposure | None:
    """Return what lets somebody else change what lies at a path, None when nothing does.

    Parts that do not exist yet are passed over. A directory where all may write, and only remove
    what is theirs, as /tmp, may lie above.

    Args:
        path: absolute.
        users: the users that may change it, beside root.
        to_groups: whether the members of a group are others; else it was somebody's choice to let
            them write, as for /var/log.
    """
    trusted = {0, os.stat("/").st_uid, *users}
    last = os.path.realpath(path)
    for place in _passed(path):
        info = os.lstat(place)
        if info.st_uid not in trusted:
            owner = f"-R {_name_of(max(users, default=0))}" if place == last else "root"
            hint = f"Run 'chown {owner} {place}', or choose another directory"
            return Exposure(place, f"it is owned by {_name_of(info.st_uid)}", hint)
        if not stat.S_ISDIR(info.st_mode) or (info.st_mode & stat.S_ISVTX and place != last):
            continue
        mode = f"(mode {stat.S_IMODE(info.st_mode):04o})"
        if info.st_mode & stat.S_IWOTH:
            return Exposure(place, f"it is writable by all users {mode}", _OTHERS.format(place))
        if to_groups and info.st_mode & stat.S_IWGRP and not _members(info.st_gid) <= trusted:
            problem = f"it is writable by the group {_group_name(info.st_gid)} {mode}"
            return Exposure(place, problem, _GROUP.format(place))
    return None


def _passed(path: str) -> Iterator[str]:
    """Yield what the kernel passes on its way to a path, as far as that is there."""
    at = "/"
    links = 0
    names = path.split("/")[::-1]
    yield at
    while names:
        name = names.pop()
        if name in ("", "."):
            continue
        if name == "..":
            at = os.path.dirname(at)
            continue
        place = os.path.join(at, name)
        if not os.path.lexists(place):
            return
        yield place
        if not os.path.islink(place):
            at = place
            continue
        links += 1
        if links > _LINKS_MAX:
            return  # nothing can lie there
        target = os.readlink(place)
        at = "/" if target.startswith("/") else at
        names += target.split("/")[::-1]


def _members(group: int) -> set[int]:
    """Return the users that are in a group, as far as this host has names for them."""
    members = {user.pw_uid for user in pwd.getpwall() if user.pw_gid == group}
    try:
        names = grp.getgrgid(group).gr_mem
    except KeyError:
        return members
    return members | {user.pw_uid for user in pwd.getpwall() if user.pw_name in names}


def _name_of(user: int) -> str:
    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return str(user)


def _group_name(group: int) -> str:
    try:
        return grp.getgrgid(group).gr_name
    except KeyError:
        return str(group)
