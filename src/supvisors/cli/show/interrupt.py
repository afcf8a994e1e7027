"""Turns Ctrl-C and other termination signals into a readable file descriptor.

The signals raise no exception, so they cannot leave an operation half done. A signal takes effect
even if it arrives just before a wait begins, or while a write to a full pipe is blocked.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

#: After a signal, output is discarded once it has been blocked for this long.
BLOCKED_OUTPUT_TIMEOUT_S: Final = 1.0
#: How often the outputs are checked and a blocked write is interrupted.
POLL_PERIOD_S: Final = 0.05
#: The file descriptors of standard output and standard error.
OUTPUTS: Final = (1, 2)


class Interrupt:
    """A file descriptor that becomes readable at the first signal and stays readable."""

    def __init__(self, reader: socket.socket) -> None:
        self._reader = reader

    def fileno(self) -> int:
        return self._reader.fileno()

    @property
    def is_set(self) -> bool:
        """Whether one of the signals has arrived."""
        return _ready(self.fileno(), select.POLLIN, 0)


@contextmanager
def interruptible(*numbers: signal.Signals) -> Iterator[Interrupt]:
    """Catch signals and report them through an `Interrupt`. Call this only in the main thread.

    The signals are caught even if they were ignored before, because a shell without job control
    starts background commands with SIGINT ignored. On exit from the block they are ignored, so that
    a second Ctrl-C cannot change the exit status of a command that is already finishing.
    """
    reader, writer = socket.socketpair()
    writer.setblocking(False)
    finished = threading.Event()
    # The interpreter's C-level handler writes to the socket immediately. Unlike a flag or an
    # exception, this also wakes a wait that begins after the signal but before the Python handler
    # runs.
    previous_fd = signal.set_wakeup_fd(writer.fileno(), warn_on_full_buffer=False)
    for number in numbers:
        signal.signal(number, _empty_handler)
    interrupt = Interrupt(reader)
    unblocker = threading.Thread(
        target=_unblock_output, args=(interrupt, finished, numbers[0]), name="output", daemon=True
    )
    unblocker.start()
    try:
        yield interrupt
    finally:
        for number in numbers:
            signal.signal(number, signal.SIG_IGN)
        signal.set_wakeup_fd(previous_fd)
        finished.set()
        writer.close()  # wakes the thread, because the other end becomes readable
        unblocker.join()
        reader.close()


def _empty_handler(_number: int, _frame: object) -> None:
    """Do nothing. The interpreter writes to the wakeup descriptor only if a handler is set."""


def _unblock_output(
    interrupt: Interrupt, finished: threading.Event, number: signal.Signals
) -> None:
    """After a signal, unblock the main thread if it is stuck writing to a full output.

    The interpreter retries a write that a signal has interrupted. The descriptor is therefore
    redirected to /dev/null before the write is interrupted.
    """
    _ready(interrupt.fileno(), select.POLLIN, None)
    is_redirected = False
    while not finished.wait(POLL_PERIOD_S):
        for output in OUTPUTS:
            if not _ready(output, select.POLLOUT, BLOCKED_OUTPUT_TIMEOUT_S):
                null_fd = os.open(os.devnull, os.O_WRONLY)
                os.dup2(null_fd, output)
                os.close(null_fd)
                is_redirected = True
        if (
            is_redirected
        ):  # Repeat the signal, because a write may begin just after the previous one.
            signal.pthread_kill(threading.main_thread().ident or 0, number)


def _ready(descriptor: int, events: int, timeout_s: float | None) -> bool:
    poll = select.poll()
    poll.register(descriptor, events)
    return bool(poll.poll(None if timeout_s is None else timeout_s * 1000))
