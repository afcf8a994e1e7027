"""The limit of open files: how many addresses fit into it, and warnings near it."""

from __future__ import annotations

import contextlib
import os
import resource
import sys
from collections.abc import Sequence
from typing import Final

from supvisors.config import ConfigProblem, Where

#: A limit is near when this part of it is taken.
FULL: Final = 0.8
#: Descriptors of an agent without peers: journal, log, ports, and some dozen clients.
BASE_FILES: Final = 128
#: With keys a peer takes two sockets of ZeroMQ, four connections, and one to its witness. One that
#: does not answer takes two connections and four descriptors for their monitors instead.
PEER_FILES: Final = 8
#: Without keys the monitors stay.
PEER_FILES_WITHOUT_KEYS: Final = 11
#: On a hub it takes the connection to its witness alone.
PEER_FILES_ON_HUB: Final = 1
_FILES: Final = "/proc/self/fd"


def hard_limit() -> int:
    """Return up to how many open files this process may raise its limit."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if hard == resource.RLIM_INFINITY else hard


def raise_limit() -> int:
    """Raise the soft limit to the hard one; return the limit that is in force."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(OSError, ValueError):  # above `fs.nr_open`: the limit stays as it is
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft


def too_many_addresses(
    count: int, limit: int, where: Where, *, has_keys: bool, uses_nats: bool = False
) -> list[ConfigProblem]:
    """Return the mistake of an address list whose agent needs more than `limit` files, or none."""
    each = PEER_FILES if has_keys else PEER_FILES_WITHOUT_KEYS
    each = PEER_FILES_ON_HUB if uses_nats else each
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
    """Return the descriptors of this process; to look takes one, and if none is left, all are."""
    try:
        return [int(name) for name in os.listdir(_FILES)]
    except OSError:
        return range(resource.getrlimit(resource.RLIMIT_NOFILE)[0])


def near_limits() -> list[str]:
    """Return what an operator should look at. At the limit of files no peer can be connected."""
    most, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = open_count()
    if most == resource.RLIM_INFINITY or count < FULL * most:
        return []
    return [
        f"the agent has {count} of {most} allowed files open, and each additional host needs "
        "about eight. Hint: raise minfds in [supervisord], and restart supervisord"
    ]


def open_count() -> int:
    """Return how many descriptors this process has."""
    with contextlib.suppress(OSError):
        if count := os.stat(_FILES).st_size:  # 0 before Linux 6.2
            return count
    return len(open_files()) - 1  # the directory itself is open meanwhile
