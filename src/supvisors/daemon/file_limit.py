"""Checks the limit on open files against the cluster's size and the current usage."""

from __future__ import annotations

import contextlib
import os
import resource
import sys
from collections.abc import Sequence
from typing import Final

from supvisors.config import ConfigProblem, Where
from supvisors.domain.notice import Notice

#: A warning is shown when this fraction of the limit is in use.
FULL: Final = 0.8
#: Descriptors of an agent without peers: journal, log, ports, and some dozen clients.
BASE_FILES: Final = 128
#: With keys, each peer needs two ZeroMQ sockets, four connections and one liveness probe
#: connection. An unreachable peer needs two connections and four monitor descriptors instead.
PEER_FILES: Final = 8
#: Without keys, the socket monitors stay open too.
PEER_FILES_WITHOUT_KEYS: Final = 11
#: In NATS mode, each peer needs only its liveness probe connection.
PEER_FILES_WITH_NATS: Final = 1
_FILES: Final = "/proc/self/fd"


def hard_limit() -> int:
    """Return the hard limit on open files for this process."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if hard == resource.RLIM_INFINITY else hard


def raise_limit() -> int:
    """Try to raise the soft limit to the hard limit; return the resulting soft limit."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):  # above `fs.nr_open`: the limit stays as it is
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft


def too_many_addresses(
    count: int, limit: int, where: Where, *, has_keys: bool, uses_nats: bool = False
) -> list[ConfigProblem]:
    """Return a configuration error in a list if `count` hosts need over `limit` open files."""
    each = PEER_FILES if has_keys else PEER_FILES_WITHOUT_KEYS
    each = PEER_FILES_WITH_NATS if uses_nats else each
    needed = BASE_FILES + each * (count - 1)
    if count == 1 or needed <= limit:
        return []
    fitting = 1 + max(0, limit - BASE_FILES) // each
    problem = (
        f"{count} hosts need {needed} open files, but the agent's limit is {limit}, which is "
        f"enough for {fitting}"
    )
    hint = (
        f"If supervisord runs as root, set minfds = {needed} in [supervisord]; otherwise raise "
        f"its hard limit (LimitNOFILE={needed} in systemd). Then restart supervisord"
    )
    return [ConfigProblem(*where("address_list"), "address_list", "", problem, hint)]


def open_files() -> Sequence[int]:
    """Return this process's descriptors, or all possible numbers if they cannot be listed.

    Listing them needs a free descriptor, so a failure usually means that all are in use.
    """
    try:
        return [int(name) for name in os.listdir(_FILES)]
    except OSError:
        return range(resource.getrlimit(resource.RLIMIT_NOFILE)[0])


def near_limits() -> list[Notice]:
    """Return a warning if the agent has nearly run out of descriptors for connecting to peers."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = open_count()
    if limit == resource.RLIM_INFINITY or count < FULL * limit:
        return []
    return [
        Notice(
            "open_files_low",
            f"the agent has {count} of {limit} allowed files open, and each additional host needs "
            "about eight",
            "raise minfds in [supervisord], and restart supervisord",
        )
    ]


def has_spare_files() -> bool:
    """Return whether the next descriptor is within the fraction `FULL` of the limit.

    The kernel always assigns the lowest free number, so this needs no count of the open files.
    """
    try:
        number = os.open("/", os.O_PATH)
    except OSError:
        return False
    os.close(number)
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return limit == resource.RLIM_INFINITY or number < FULL * limit


def open_count() -> int:
    """Return how many descriptors this process has."""
    with contextlib.suppress(OSError):
        if count := os.stat(_FILES).st_size:  # 0 before Linux 6.2
            return count
    return len(open_files()) - 1  # the directory itself is open meanwhile
