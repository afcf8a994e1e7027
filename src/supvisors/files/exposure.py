"""Checks whether another user of this host could change or replace a path.

Root, the owner of `/` and the users that the caller names are trusted. Every directory that the
kernel traverses to resolve the path is checked, including those behind symbolic links.
"""

from __future__ import annotations

import grp
import os
import pwd
import stat
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final

#: The kernel's limit on symbolic links in one path.
_LINKS_MAX: Final = 40
_OTHERS: Final = "Run 'chmod o-w {}'"
_GROUP: Final = "Run 'chmod g-w {}'"


@dataclass(frozen=True, slots=True)
class Exposure:
    """A way for another user to change a path.

    Attributes:
        path: the unsafe component, such as a parent directory or a symbolic link.
    """

    path: str
    problem: str
    hint: str


def exposed(path: str, users: Collection[int], *, to_groups: bool = True) -> Exposure | None:
    """Return the first component that lets another user change `path`, or None if it is safe.

    Components that do not exist yet are skipped. A parent directory with the sticky bit, such as
    /tmp, may be writable by all users.

    Args:
        path: an absolute path.
        users: the IDs of the trusted users, in addition to root.
        to_groups: whether write access for a group is unsafe. Pass False where it is deliberate, as
            in /var/log.
    """
    trusted = {0, os.stat("/").st_uid, *users}
    last = os.path.realpath(path)
    for component in _components(path):
        info = os.lstat(component)
        if info.st_uid not in trusted:
            owner = f"-R {user_name(max(users, default=0))}" if component == last else "root"
            hint = f"Run 'chown {owner} {component}', or choose another directory"
            return Exposure(component, f"it is owned by {user_name(info.st_uid)}", hint)
        if not stat.S_ISDIR(info.st_mode) or (info.st_mode & stat.S_ISVTX and component != last):
            continue
        mode = f"(mode {stat.S_IMODE(info.st_mode):04o})"
        if info.st_mode & stat.S_IWOTH:
            return Exposure(
                component, f"it is writable by all users {mode}", _OTHERS.format(component)
            )
        if to_groups and info.st_mode & stat.S_IWGRP and not _members(info.st_gid) <= trusted:
            problem = f"it is writable by the group {_group_name(info.st_gid)} {mode}"
            return Exposure(component, problem, _GROUP.format(component))
    return None


def _components(path: str) -> Iterator[str]:
    """Yield each component that the kernel visits to resolve a path, until one is missing."""
    directory = "/"
    links = 0
    names = path.split("/")[::-1]
    yield directory
    while names:
        name = names.pop()
        if name in ("", "."):
            continue
        if name == "..":
            directory = os.path.dirname(directory)
            continue
        component = os.path.join(directory, name)
        if not os.path.lexists(component):
            return
        yield component
        if not os.path.islink(component):
            directory = component
            continue
        links += 1
        if links > _LINKS_MAX:
            return  # the kernel cannot resolve this path
        target = os.readlink(component)
        directory = "/" if target.startswith("/") else directory
        names += target.split("/")[::-1]


def _members(group: int) -> set[int]:
    """Return the IDs of a group's members, as far as the user database lists them."""
    members = {user.pw_uid for user in pwd.getpwall() if user.pw_gid == group}
    try:
        names = grp.getgrgid(group).gr_mem
    except KeyError:
        return members
    return members | {user.pw_uid for user in pwd.getpwall() if user.pw_name in names}


def account(user: str) -> pwd.struct_passwd:
    """Look up a user by name or by number; raise KeyError if there is none."""
    return pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)


def user_name(user: int) -> str:
    """Return the name of a user, or the number if it has no account."""
    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return str(user)


def _group_name(group: int) -> str:
    try:
        return grp.getgrgid(group).gr_name
    except KeyError:
        return str(group)
