"""Wakes supervisord's loop as soon as there is work to do.

supervisord polls for up to one second, and a SIGCHLD does not interrupt the poll (PEP 475). Timed
steps also wait for the next iteration: RUNNING after `startsecs`, a retry from BACKOFF, and SIGKILL
after `stopwaitsecs`. This module makes signals write to a polled pipe, and ends the poll at the
next deadline of a process.

The timeout is only ever shortened. After an internal error, Supervisor's own timeout is used.
"""

from __future__ import annotations

import heapq
import os
import signal
import time
from collections.abc import Callable

from supervisor.poller import BasePoller

from supvisors.plugin.guard import Guard
from supvisors.supervision.dispatcher import ReadDispatcher, SocketMap

#: Supervisor compares deadlines with `>`, so wake up slightly later.
AFTER_DEADLINE_S = 0.001


class Wakeups:
    """Schedules the wake-ups of one supervisord, until it exits or reloads.

    Args:
        guard: keeps exceptions from reaching supervisord's loop.
        has_pending_work: returns whether the next iteration should run without waiting.
    """

    def __init__(self, guard: Guard, has_pending_work: Callable[[], bool]) -> None:
        self._guard = guard
        self._has_pending_work = has_pending_work
        self._soon = False
        self._deadlines: list[float] = []
        self._pipe: SignalPipe | None = None

    def open(self, poller: BasePoller, socket_map: SocketMap) -> None:
        """Wrap `poller.poll`, and install the signal wake-up pipe."""
        original = poller.poll
        shorten = self._guard.wrap(self.shorten, None)

        def poll(timeout: float) -> tuple[list[int], list[int]]:
            shorter = shorten(timeout)
            return original(timeout if shorter is None else shorter)

        poller.poll = poll
        self._pipe = SignalPipe(self._guard)
        self._pipe.open(socket_map)

    def close(self) -> None:
        """Remove the signal wake-up pipe. The poller needs no cleanup, as a reload replaces it."""
        if self._pipe is not None:
            self._pipe.close()
            self._pipe = None

    def soon(self) -> None:
        """Make the next poll return without waiting."""
        self._soon = True

    def at(self, wall_s: float) -> None:
        """Schedule a wake-up at a `time.time` value, the clock of Supervisor's deadlines."""
        heapq.heappush(self._deadlines, wall_s + AFTER_DEADLINE_S)

    def shorten(self, timeout_s: float) -> float:
        """Return how long the poll may sleep, at most `timeout_s`, in seconds."""
        if self._soon or self._has_pending_work():
            self._soon = False
            return 0
        now = time.time()
        while self._deadlines and self._deadlines[0] <= now:
            heapq.heappop(self._deadlines)
            timeout_s = 0
        if self._deadlines:
            return min(timeout_s, self._deadlines[0] - now)
        return timeout_s


class SignalPipe(ReadDispatcher):
    """A pipe in supervisord's poll that every signal writes to."""

    def __init__(self, guard: Guard) -> None:
        self._guard = guard
        self._socket_map: SocketMap = {}
        self._read_fd = -1
        self._write_fd = -1

    def open(self, socket_map: SocketMap) -> None:
        self._read_fd, self._write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        others_fd = signal.set_wakeup_fd(self._write_fd, warn_on_full_buffer=False)
        if others_fd != -1:  # another plugin has already set one, so restore it
            signal.set_wakeup_fd(others_fd, warn_on_full_buffer=False)
        self._socket_map = socket_map
        socket_map[self._read_fd] = self

    def close(self) -> None:
        if self._read_fd == -1:
            return
        own_fd = signal.set_wakeup_fd(-1)
        if own_fd != self._write_fd:
            signal.set_wakeup_fd(own_fd, warn_on_full_buffer=False)
        self._socket_map.pop(self._read_fd, None)
        os.close(self._read_fd)
        os.close(self._write_fd)
        self._read_fd = -1
        self._write_fd = -1

    # supervisord's loop calls the following methods, which must not raise.

    def readable(self) -> bool:
        return True

    def handle_read_event(self) -> None:
        try:
            while os.read(self._read_fd, 4096):
                pass
        except OSError:
            pass  # the pipe is empty, or was closed in this iteration

    def handle_error(self) -> None:
        self._guard.report("SignalPipe")
