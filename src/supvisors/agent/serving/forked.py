"""Runs the long computations of commands, such as dry runs, in a forked child process.

One child runs at a time. It closes the agent's files, and is killed after `TIMEOUT_S`. A failure of
the child never affects the agent.

A thread is not suitable, because the event loop would wait 5 ms for the interpreter lock after each
system call.
"""

from __future__ import annotations

import asyncio
import gc
import json
import os
import signal
import socket
import traceback
from collections import Counter
from collections.abc import Callable
from typing import Final, NoReturn

from supvisors.agent.handlers import CommandRejectedError
from supvisors.api.control_socket import UNAVAILABLE

#: This must be shorter than supervisord's timeout for a call.
TIMEOUT_S: Final = 9
#: Computations of one caller that may wait or run at the same time.
WAITING_MAX: Final = 8
NICENESS: Final = 5
_FIRST_OWN_FD: Final = 3


class ForkedWorker:
    """Runs one computation at a time. Callers take turns, so none can starve the others."""

    def __init__(self, timeout_s: float = TIMEOUT_S) -> None:
        self._timeout_s = timeout_s
        self._lock = asyncio.Lock()
        self._caller_locks: dict[str, asyncio.Lock] = {}
        self._waiting_counts: Counter[str] = Counter()

    async def compute(
        self, work: Callable[[], object], caller: str = "", name: str = "dry run"
    ) -> object:
        """Call `work` in a child process, and return its result, which must be JSON-serializable.

        Args:
            caller: the name of the caller. All callers without a name share one queue.
            name: what error messages call the work.

        Raises:
            CommandRejectedError: `work` raised it, failed or timed out, or the caller's queue is
                full.
        """
        if self._waiting_counts[caller] >= WAITING_MAX:
            text = (
                f"{WAITING_MAX} {name}s from this caller are already waiting. Hint: try again later"
            )
            raise CommandRejectedError(UNAVAILABLE, text)

        self._waiting_counts[caller] += 1
        caller_lock = self._caller_locks.setdefault(caller, asyncio.Lock())
        try:
            async with asyncio.timeout(self._timeout_s), caller_lock, self._lock:
                rejection, result = json.loads(await _in_fork(work))
        except TimeoutError:
            text = (
                f"the {name} timed out after {self._timeout_s:g} s. "
                "Hint: try it with fewer processes"
            )
            raise CommandRejectedError("FAILED", text) from None
        except (OSError, ValueError) as error:
            text = f"the {name} failed ({error}). Hint: see 'supervisorctl tail supvisors'"
            raise CommandRejectedError("FAILED", text) from error
        finally:
            self._waiting_counts[caller] -= 1
            if not self._waiting_counts[caller]:
                del self._waiting_counts[caller], self._caller_locks[caller]

        if rejection:
            raise CommandRejectedError(*rejection)
        return result


async def _in_fork(work: Callable[[], object]) -> bytes:
    parent_socket, child_socket = socket.socketpair()
    with parent_socket:
        with child_socket:
            if (pid := os.fork()) == 0:
                _run_child(work, child_socket)
        parent_socket.setblocking(False)
        chunks = []
        try:
            while chunk := await asyncio.get_running_loop().sock_recv(parent_socket, 1 << 16):
                chunks.append(chunk)
        finally:
            os.kill(pid, signal.SIGKILL)
            _reap(pid)
    return b"".join(chunks)


def _reap(pid: int) -> None:
    if os.waitpid(pid, os.WNOHANG)[0] == 0:
        asyncio.get_running_loop().call_later(0.05, _reap, pid)


def _run_child(work: Callable[[], object], result_socket: socket.socket) -> NoReturn:
    try:
        gc.disable()  # no finalizer of the agent's objects may run here
        signal.set_wakeup_fd(-1)
        signal.alarm(TIMEOUT_S + 1)  # the agent may be killed meanwhile
        for fd in map(int, os.listdir("/proc/self/fd")):
            if fd >= _FIRST_OWN_FD and fd != result_socket.fileno():
                os.closerange(fd, fd + 1)  # unlike close(), this ignores the closed fd of listdir()
        os.nice(NICENESS)

        try:
            outcome = json.dumps([None, work()])
        except CommandRejectedError as error:
            outcome = json.dumps([[error.fault, error.text], None])
        result_socket.sendall(outcome.encode())
    except Exception:  # noqa: BLE001 - it goes to the agent's log
        os.write(2, traceback.format_exc().encode(errors="replace"))
    finally:
        os._exit(0)
