"""Ports for tests: free, and never given to two of them.

Many tests run at once: in several processes, of several runs perhaps. So each process takes blocks
of ports for itself. A block is held by the name of an abstract socket: the system knows those names
per network, as it does ports, and forgets them when the process has ended, however it ends.
"""

from __future__ import annotations

import random
import socket
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from typing import Final

HOST: Final = "127.0.0.1"
#: Between the ports of `supvisors demo` and those that Linux gives to outgoing connections
#: (`ip_local_port_range`): a client that tries and tries to reach a free port of those is
#: connected to itself one day.
PORTS: Final = range(16_000, 32_700)
BLOCK: Final = 100


def _blocks() -> Iterator[range]:
    firsts = list(PORTS[::BLOCK])
    random.Random().shuffle(firsts)  # what a killed run left behind may still ask at its ports
    for first in firsts:
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0supvisors-tests-{first}")
        except OSError:  # it is another process's
            claim.close()
            continue
        claim.detach()  # open until this process ends
        yield range(first, first + BLOCK)
    raise AssertionError(f"all ports of {PORTS} are given to tests")


_ours: Final = _blocks()
_left = range(0)


def free_port(in_a_row: int = 1) -> int:
    """Return a port of loopback that nobody uses, and that no test was or will be given.

    Args:
        in_a_row: so many ports from this one on are meant.
    """
    global _left
    while True:
        if len(_left) < in_a_row:
            _left = next(_ours)
        row = _left[:in_a_row]
        _left = _left[in_a_row:]
        with suppress(OSError), ExitStack() as tried:
            for port in row:
                tried.enter_context(socket.socket()).bind((HOST, port))
            return row.start


def internal_port() -> int:
    """Return a port for `internal_port`, from which on an agent uses several."""
    return free_port(in_a_row=8)
