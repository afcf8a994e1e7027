"""Long computations of commands, each in a fork of the agent.

Invariants: one fork runs at a time, with none of the agent's files, and ends by `TIMEOUT_S`.
Whatever becomes of it, the agent goes on.

A thread would not do: it takes the interpreter's lock from the loop, 5 ms at each system call.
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

#: Below the time that supervisord gives a call.
TIMEOUT_S: Final = 9
#: Computations of one caller that may wait or run at the same time.
WAITING_MAX: Final = 8
NICENESS: Final = 5
_FIRST_OWN_FD: Final = 3


class ForkedWorker:
    """Computes one result after the other. Callers take turns, so none can starve the others."""

    def __init__(self, timeout_s: float = TIMEOUT_S) -> None:
        self._timeout_s = timeout_s
        self._turn = asyncio.Lock()
        self._caller_turns: dict[str, asyncio.Lock] = {}
        self._waiting_counts: Counter[str] = Counter()

    async def compute(self, work: Callable[[], object], caller: str = "") -> object:
        """Return the result of a function, in values that JSON has.

        Args:
            caller: the name of the caller. All callers without a name share one queue.

        Raises:
            CommandRejectedError: by the function; or it failed, took too long, or could not begin.
        """
        if self._waiting_counts[caller] >= WAITING_MAX:
            text = (
                f"{WAITING_MAX} dry runs from this caller are already waiting. "
                "Hint: try again later"
            )
            raise CommandRejectedError(UNAVAILABLE, text)
        self._waiting_counts[caller] += 1
        caller_turn = self._caller_turns.setdefault(caller, asyncio.Lock())
        try:
            async with asyncio.timeout(self._timeout_s), caller_turn, self._turn:
                refusal, result = json.loads(await _in_fork(work))
        except TimeoutError:
            text = (
                f"the dry run timed out after {self._timeout_s:g} s. "
                "Hint: try it with fewer processes"
            )
            raise CommandRejectedError("FAILED", text) from None
        except (OSError, ValueError) as error:
            text = f"the dry run failed ({error}). Hint: see 'supervisorctl tail supvisors'"
            raise CommandRejectedError("FAILED", text) from error
        finally:
            self._waiting_counts[caller] -= 1
            if not self._waiting_counts[caller]:
                del self._waiting_counts[caller], self._caller_turns[caller]
        if refusal:
            raise CommandRejectedError(*refusal)
        return result


async def _in_fork(work: Callable[[], object]) -> bytes:
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            if (pid := os.fork()) == 0:
                _be_fork(work, theirs)
        ours.setblocking(False)
        chunks = []
        try:
            while chunk := await asyncio.get_running_loop().sock_recv(ours, 1 << 16):
                chunks.append(chunk)
        finally:
            os.kill(pid, signal.SIGKILL)
            _reap(pid)
    return b"".join(chunks)


def _reap(pid: int) -> None:
    if os.waitpid(pid, os.WNOHANG)[0] == 0:
        asyncio.get_running_loop().call_later(0.05, _reap, pid)


def _be_fork(work: Callable[[], object], answer: socket.socket) -> NoReturn:
    try:
        gc.disable()  # no finalizer of the agent's objects may run here
        signal.set_wakeup_fd(-1)
        signal.alarm(TIMEOUT_S + 1)  # the agent may be killed meanwhile
        for fd in map(int, os.listdir("/proc/self/fd")):
            if fd >= _FIRST_OWN_FD and fd != answer.fileno():
                os.closerange(fd, fd + 1)  # that of the listing is closed already
        os.nice(NICENESS)
        try:
            outcome = json.dumps([None, work()])
        except CommandRejectedError as refused:
            outcome = json.dumps([[refused.fault, refused.text], None])
        answer.sendall(outcome.encode())
    except Exception:  # noqa: BLE001 - it goes to the agent's log
        os.write(2, traceback.format_exc().encode(errors="replace"))
    finally:
        os._exit(0)
