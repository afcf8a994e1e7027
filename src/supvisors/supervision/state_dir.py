"""The default of `state_dir`, and which supervisord owns a given directory.

The plugin and the command line both use this module. It only reads. A directory that exists is
chosen for any user, regardless of its permissions: silently switching to an empty one would
forget which programs were stopped, whereas the agent reports a directory that it cannot use.
"""

from __future__ import annotations

import hashlib
import os
import re
import stat
from typing import Final

from supvisors.files.exposure import exposed
from supvisors.files.releases import stable_path
from supvisors.supervision.instance import OWNER_NAME, Instance, owner_of

SYSTEM_DIRECTORY: Final = "/var/lib/supvisors"
#: The value that switches the directory off.
NONE: Final = "none"
SEPARATE_DIRECTORIES: Final = "Set a different state_dir for each supervisord"


def default_state_dir(
    conf_file: str, identifier: str, uid: int, system_directory: str = SYSTEM_DIRECTORY
) -> str | None:
    """Return the default `state_dir`, or None if no possible location is usable.

    An existing directory is preferred. Otherwise it is the first that the agent can create.

    Args:
        conf_file: supervisord's main file. Each file has its own possible locations.
        identifier: supervisord's `identifier` option.
        uid: the user that the agent runs as.
    """
    conf = os.path.abspath(conf_file)
    candidates = _candidates(conf, identifier, system_directory)
    # The file may be a link to the one that supervisord was started with.
    aliased = _candidates(os.path.realpath(conf), identifier, system_directory)
    existing = (candidate for candidate in (*candidates, *aliased) if _exists_for(candidate, conf))
    return next(existing, None) or next((p for p in candidates if _can_create(p, uid)), None)


def _candidates(conf: str, identifier: str, system_directory: str) -> tuple[str, str]:
    path, link = stable_path(conf)
    beside = os.path.splitext(path)[0] + ".state"
    if link:  # outside the release: beside the link, with the rest of the path in the name
        beside = link + beside.removeprefix(link).replace(os.sep, "-")
    name = re.sub(r"^\.|[^\w.-]", "_", identifier)
    digest = hashlib.sha256(os.fsencode(path)).hexdigest()[:8]
    return beside, os.path.join(system_directory, f"{name}-{digest}")


def _exists_for(candidate: str, conf: str) -> bool:
    """Return whether the directory exists and can be trusted.

    In a world-writable parent, it must belong to root or to the owner of the file `conf`.
    """
    try:
        is_public = os.stat(os.path.dirname(candidate)).st_mode & stat.S_IWOTH
        is_planted = is_public and os.lstat(candidate).st_uid not in (0, os.stat(conf).st_uid)
    except OSError:
        return False
    return os.path.isdir(candidate) and not is_planted


def _can_create(candidate: str, uid: int) -> bool:
    nearest = candidate
    while not os.path.lexists(nearest):
        nearest = os.path.dirname(nearest)
    try:
        info = os.stat(nearest)
        is_writable = uid in (0, info.st_uid) and not os.statvfs(nearest).f_flag & os.ST_RDONLY
        # In a world-writable directory, another user could create it first.
        is_own = stat.S_ISDIR(info.st_mode) and not info.st_mode & stat.S_IWOTH
        return is_writable and is_own and exposed(candidate, {uid}) is None
    except OSError:
        return False


def other_owner(directory: str, instance: Instance) -> tuple[str, str] | None:
    """Return the problem and its fix if another supervisord owns the directory, otherwise None.

    An owner that is not running and whose configuration file is gone has been moved or removed, so
    its directory is free.
    """
    owner = owner_of(directory)
    if owner is None or owner.is_same_process(instance):
        return None
    problem = f"this directory belongs to the supervisord of {owner.conf[0]}"
    is_same = owner.is_same(instance)
    if owner.is_running() and (instance.pid or not is_same):
        return f"{problem}, which is running as pid {owner.pid}", SEPARATE_DIRECTORIES
    if is_same or all(map(_is_gone, owner.conf)):
        return None
    record = os.path.join(directory, OWNER_NAME)
    return problem, (
        f"{SEPARATE_DIRECTORIES}. If this supervisord replaces the one that used the directory "
        f"before, remove {record} instead"
    )


def _is_gone(path: str) -> bool:
    try:
        os.stat(path)
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False
