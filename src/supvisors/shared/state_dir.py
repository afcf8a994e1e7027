"""The default of `state_dir`: beside the configuration file, else in a directory of the system.

Must not touch: what lies there; it only looks, and makes nothing.
Invariants: plugin, agent, door and command line find the same directory. The default is never a
place that other users could change, so it never makes an agent refuse its options.
Tests: tests/shared/test_state_dir.py.
"""

from __future__ import annotations

import os
import re
import stat
from typing import Final

from supvisors.shared.exposure import exposed

SYSTEM_DIRECTORY: Final = "/var/lib/supvisors"
#: The value that switches the directory off.
NONE: Final = "none"


def default_state_dir(
    conf_file: str, identifier: str, uid: int, system_directory: str = SYSTEM_DIRECTORY
) -> str | None:
    """Return the first place that is there, else the first that the agent can make; or None.

    Args:
        conf_file: supervisord's main file. Two of them in one directory get a place each.
        identifier: supervisord's.
        uid: as whom the agent runs.
    """
    beside = os.path.splitext(os.path.abspath(conf_file))[0] + ".state"
    places = (beside, os.path.join(system_directory, re.sub(r"^\.|[^\w.-]", "_", identifier)))
    usable = [place for place in places if _is_usable(place, uid)]
    return next(filter(os.path.isdir, usable), usable[0] if usable else None)


def _is_usable(place: str, uid: int) -> bool:
    nearest = place
    while not os.path.lexists(nearest):
        nearest = os.path.dirname(nearest)
    try:
        info = os.stat(nearest)
        is_writable = uid in (0, info.st_uid) and not os.statvfs(nearest).f_flag & os.ST_RDONLY
        # in a directory for all, somebody else could make it first
        is_own = stat.S_ISDIR(info.st_mode) and not info.st_mode & stat.S_IWOTH
        return is_writable and is_own and exposed(place, {uid}) is None
    except OSError:
        return False
