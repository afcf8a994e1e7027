"""Allocates free ports, so that no two tests get the same one.

Tests run in several processes, and possibly in several runs at once, so each process reserves
blocks of ports. It locks a block by binding an abstract socket. Like ports, these sockets belong to
a network namespace, and the kernel releases them however the process exits.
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
    """Return an unused loopback port that no other test gets.

    Args:
        in_a_row: the number of consecutive ports to reserve, starting with the returned one.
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
    """Return a value for `internal_port`, and reserve the following ports that an agent uses."""
    return free_port(in_a_row=8)
