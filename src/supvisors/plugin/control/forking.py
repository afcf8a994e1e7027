"""Forks a program's process so that a stop reaches it even before it has called `exec`.

Under plain Supervisor such a stop is lost, and the program runs until `stopwaitsecs` have passed.
That takes a script that stops a program right after its start. A cluster does the same whenever a
stop, a drain or a move overtakes a start, and everything that is ordered after the stop would wait.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable
from contextlib import suppress


def fork_stoppable(fork: Callable[[], int], stop_signal: int) -> int:
    """Call `fork`, and return its result: 0 in the child, and the child's PID in the parent.

    From then on, `stop_signal` has its default effect on the child, whether it is sent to its PID
    or to its process group. Other signals keep supervisord's handlers until `exec`, so that
    `pkill -USR2 supervisord` during a log rotation cannot kill a program that is just starting.

    Raises:
        OSError: `fork` has failed.
    """
    # Supervisor accepts `stopsignal = 0`, with which a stop only waits for the program.
    if stop_signal not in signal.valid_signals():
        return fork()

    # The child inherits supervisord's handler, which would discard the signal. The kernel keeps a
    # blocked signal until the child has removed that handler.
    has_handler = callable(signal.getsignal(stop_signal))
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, [stop_signal])
    try:
        pid = fork()
        if pid == 0 and has_handler:
            signal.signal(stop_signal, signal.SIG_DFL)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    # `stopasgroup` sends the signal to a group that the child may not have created yet.
    if pid != 0:
        with suppress(OSError):  # it has called `exec`, so it has created the group
            os.setpgid(pid, pid)
    return pid
