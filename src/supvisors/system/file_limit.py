"""Warnings of an agent that is near its limit of open files.

Must not touch: what takes them; places for clients, of which `publisher/port.py` tells.
Tests: tests/system/test_file_limit.py, tests/publisher/test_hostile.py.
"""

from __future__ import annotations

import os
import resource
from collections.abc import Sequence
from typing import Final

#: A limit is near when this part of it is taken.
FULL: Final = 0.8
_FILES: Final = "/proc/self/fd"


def open_files() -> Sequence[int]:
    """Return the descriptors of this process; to look takes one, and if none is left, all are."""
    try:
        return [int(name) for name in os.listdir(_FILES)]
    except OSError:
        return range(resource.getrlimit(resource.RLIMIT_NOFILE)[0])


def near_limits() -> list[str]:
    """Return what an operator should look at. At the limit of files no peer can be connected."""
    most, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = len(open_files()) - 1  # the directory itself is open meanwhile
    if most == resource.RLIM_INFINITY or count < FULL * most:
        return []
    return [
        f"the agent has {count} of {most} files open, and each further address takes about ten: "
        "raise minfds of [supervisord], and restart it"
    ]
