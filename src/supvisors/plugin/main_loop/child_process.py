"""Runs file operations in a forked child of supervisord.

A disk that hangs then cannot block supervisord, and supervisord stays free of threads.
"""

from __future__ import annotations

import errno
import gc
import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, NoReturn

from supervisor.options import ServerOptions

from supvisors.supervision.process_tree import FILE_HELPER_NAME

#: How long supervisord waits for a child while it starts or exits.
WAIT_TIMEOUT_S: Final = 2.0


class ChildProcess:
    """Runs one function at a time in a child, which supervisord's loop reaps.

    Args:
        on_exit: receives 0 after a success, and otherwise an `errno` code. It must not raise.

    Attributes:
        pid: that of the running child, or 0.
    """

    def __init__(self, on_exit: Callable[[int], None]) -> None:
        self.pid = 0
        self._on_exit = on_exit
        self._pid_history: dict[int, Any] = {}

    def attach(self, options: ServerOptions) -> None:
        """Use the `ServerOptions` of a supervisord that has started or reloaded."""
        self._pid_history = options.pidhistory
        if self.pid:
            self._pid_history[self.pid] = self

    def start(self, work: Callable[[], None]) -> None:
        """Call `work` in a child that has no open files. The previous child must have exited."""
        try:
            self.pid = os.fork()
        except OSError as error:
            self._on_exit(error.errno or errno.EAGAIN)
            return
        if not self.pid:
            _run_as_child(work)
        self._pid_history[self.pid] = self

    def finish(self, _pid: int, status: int) -> None:
        """Handle the exit of the child. Supervisor calls this method."""
        self.pid = 0
        self._on_exit(os.WEXITSTATUS(status) if os.WIFEXITED(status) else errno.EINTR)

    def kill(self) -> None:
        """Send SIGKILL to the child, if there is one."""
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)

    def wait(self) -> bool:
        """Wait for the child to exit. If that takes too long, kill it and return False."""
        if self.has_exited():
            return True
        self.kill()  # otherwise it could overwrite a file of the next supervisord
        self._on_exit(errno.ETIMEDOUT)
        return False

    def has_exited(self, timeout_s: float = WAIT_TIMEOUT_S) -> bool:
        """Wait for the child to exit; return False if it is still running after the timeout."""
        deadline_s = time.monotonic() + timeout_s
        while self.pid:
            try:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
            except ChildProcessError:  # it was reaped after a reload, or this is its sibling
                pid, status = self.pid, signal.SIGKILL
            if pid:
                self._pid_history.pop(pid, None)
                self.finish(pid, status)
            elif time.monotonic() >= deadline_s:
                return False
            else:
                time.sleep(0.0005)
        return True


def _run_as_child(work: Callable[[], None]) -> NoReturn:
    code = errno.EIO
    try:
        gc.disable()  # a finalizer could close a descriptor whose number has been reused
        # A child that hangs must not keep supervisord's ports and pipes open.
        signal.set_wakeup_fd(-1)
        os.closerange(0, max(map(int, os.listdir("/proc/self/fd"))) + 1)

        # Unlike /proc/self/comm, this stays writable when supervisord has changed its user.
        with suppress(OSError), open("/proc/thread-self/comm", "wb") as name:
            name.write(FILE_HELPER_NAME)

        work()
        code = 0
    except OSError as error:
        code = error.errno or code
    finally:
        os._exit(code)
