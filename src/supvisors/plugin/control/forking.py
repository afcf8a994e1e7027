"""Forks a program's process so that a stop reaches it even before it has called `exec`.

Under plain Supervisor such a stop is lost, and the program runs until `stopwaitsecs` have passed.
On a single host, this happens only if a script stops a program right after its start. In a cluster,
it can happen whenever a stop, a drain or a move overtakes a start, and everything that is ordered
after the stop would then wait.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from contextlib import suppress
from typing import Final

#: The stop signals for which the child drops supervisord's handler at once. Two others keep it
#: until `exec`. SIGQUIT would dump a core of supervisord's memory, with the secrets of all
#: programs. SIGUSR2 would let a log rotation's `pkill -USR2 supervisord` kill the new process.
_SAFE_STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


def fork_stoppable(fork: Callable[[], int], stop_signal: int) -> int:
    """Call `fork`, and return its result: 0 in the child, and the child's PID in the parent.

    Args:
        stop_signal: the program's `stopsignal`. Supervisor also accepts 0, which is no signal.

    Raises:
        OSError: `fork` has failed.
    """
    if stop_signal in _SAFE_STOP_SIGNALS:
        pid = _fork_without_handler(fork, stop_signal)
    else:
        pid = fork()

    # `stopasgroup` sends the signal to a group that the child may not have created yet.
    if pid != 0:
        with suppress(OSError):  # it has called `exec`, so it has created the group
            os.setpgid(pid, pid)
    return pid


def _fork_without_handler(fork: Callable[[], int], number: int) -> int:
    # The child inherits supervisord's handler, which would discard the signal. The kernel keeps a
    # blocked signal until the child has removed that handler.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, [number])
    try:
        pid = fork()
        if pid == 0:
            signal.signal(number, signal.SIG_DFL)
        return pid
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
