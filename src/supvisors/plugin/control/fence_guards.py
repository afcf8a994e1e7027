"""Starts, renews and releases the guards of `supervision/fence_guard.py`."""

from __future__ import annotations

import array
import itertools
import os
import secrets
import signal
import socket
import sys
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import Final

from supervisor.options import ServerOptions

from supvisors.plugin.control.notify_socket import bind_for_user
from supvisors.plugin.guard import Guard
from supvisors.supervision import fence_guard
from supvisors.supervision.fence_guard import Message
from supvisors.supervision.runs.tracker import RunTracker

#: How long supervisord waits for a new guard, which normally needs 20 ms.
ARM_TIMEOUT_S: Final = 3


class FenceGuard:
    """One guard process, which is armed when the constructor returns.

    Args:
        path: the socket on which the agent, which runs as `agent_uid`, can renew the permit.

    Attributes:
        namespecs: the programs under this guard, each with its number in the messages.

    Raises:
        OSError: the guard cannot be started or armed.
    """

    def __init__(self, permit_s: int, renewed_s: float, path: str, agent_uid: int) -> None:
        self.namespecs: dict[str, int] = {}
        self._numbers = itertools.count()
        self.has_exited = False
        self.path = path
        self._socket, from_plugin = socket.socketpair(type=socket.SOCK_DGRAM)
        try:
            with from_plugin, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as from_agent:
                with suppress(OSError):  # the plugin's renewals suffice unless supervisord blocks
                    bind_for_user(from_agent, path, agent_uid)
                self.pid = _spawn(permit_s, renewed_s, from_plugin, from_agent)
        except OSError:
            self.close(Message.RELEASE)
            raise

    def register(self, namespec: str) -> None:
        """Give a program its number, before any of its processes is added."""
        self.namespecs.setdefault(namespec, next(self._numbers))

    def add_this_process(self, namespec: str, stop_signal: int) -> None:
        """Put a forked child under the guard before `exec`; raise OSError if the guard is dead.

        No response is needed, because the pipe also closes if the guard dies before it reads it.
        """
        os.setpgrp()
        self._add(namespec, os.getpid(), stop_signal, flags=0)

    def add_running(self, namespec: str, pid: int, stop_signal: int) -> None:
        """Put a running group leader under the guard; raise OSError if that is dead or frozen."""
        self._add(namespec, pid, stop_signal, flags=socket.MSG_DONTWAIT)

    def _add(self, namespec: str, pid: int, stop_signal: int, *, flags: int) -> None:
        message = Message.ADD.encode(pid, stop_signal, program=self.namespecs[namespec])
        pipe = fence_guard.signalling_pipe(-pid)
        rights = socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", pipe)
        try:
            self._socket.sendmsg([message], [rights], flags)  # `send_fds` ignores the flags
        except OSError:
            fence_guard.close_harmlessly(pipe)
            raise

        for end in pipe:
            os.close(end)

    def remove(self, namespec: str) -> None:
        """Spare a program's processes from now on, unless the guard is frozen or dead."""
        self.send(Message.REMOVE.encode(program=self.namespecs.pop(namespec)))

    def send(self, message: bytes) -> None:
        with suppress(OSError):  # a guard that is frozen or dead kills its programs
            self._socket.send(message, socket.MSG_DONTWAIT)

    def close(self, last: Message) -> None:
        """Send a last message. Unless it is RELEASE, the guard kills at its deadline."""
        self.send(last.encode())
        self._socket.close()
        with suppress(OSError):
            os.unlink(self.path)

    def finish(self, _pid: int, _status: int) -> None:
        """Record the guard's exit. Supervisor calls this for the children in its `pidhistory`."""
        self.has_exited = True


def _spawn(permit_s: int, renewed_s: float, *inboxes: socket.socket) -> int:
    command = [sys.executable, "-ISB", fence_guard.__file__, str(permit_s), str(renewed_s)]
    with ExitStack() as stack:
        ours, theirs = map(stack.enter_context, socket.socketpair())
        streams = enumerate((*inboxes, theirs))
        pid = os.posix_spawn(
            sys.executable,
            command,
            os.environ,
            file_actions=[(os.POSIX_SPAWN_DUP2, each.fileno(), fd) for fd, each in streams],
            setpgroup=0,
            # A service manager may send SIGTERM to all processes, which must not kill the programs.
            setsigmask=signal.valid_signals(),
        )

        theirs.close()
        ours.settimeout(ARM_TIMEOUT_S)
        lines = stack.enter_context(ours.makefile("rb")).readlines() or [b"it exited at once"]

    if lines[-1] != fence_guard.ARMED:
        raise OSError(lines[-1].decode(errors="replace").strip())
    return pid


class FenceGuards:
    """The guards of one supervisord. Runs with the same `self_fence` share one.

    Args:
        directory: returns the directory of the PID table, or '' if there is none.
    """

    def __init__(self, guard: Guard, tracker: RunTracker, directory: Callable[[], str]) -> None:
        self._log = guard.log
        self._tracker = tracker
        self._directory = directory
        self._guards: dict[int, FenceGuard] = {}

    def for_program(
        self, namespec: str, permit_s: int, options: ServerOptions, agent_uid: int
    ) -> FenceGuard:
        """Return the armed guard to which a program's process can be added.

        Raises:
            OSError: the guard cannot be started or armed.
        """
        if permit_s not in self._guards:
            name = fence_guard.socket_prefix(self._tracker.incarnation) + secrets.token_hex(4)
            path = os.path.join(self._directory() or os.devnull, name)
            started = FenceGuard(permit_s, self._tracker.permit.renewed_s, path, agent_uid)
            options.pidhistory[started.pid] = started
            self._guards[permit_s] = started
        self._guards[permit_s].register(namespec)
        return self._guards[permit_s]

    def remove(self, namespec: str, *, except_permit_s: int) -> None:
        """Take a program from all guards but that of its new `self_fence`."""
        for permit_s, each in self._guards.items():
            if permit_s != except_permit_s and namespec in each.namespecs:
                each.remove(namespec)

    @property
    def paths(self) -> list[str]:
        """The sockets on which the guards accept renewals."""
        return [each.path for each in self._guards.values()]

    @property
    def is_overdue(self) -> bool:
        """Whether the permit of a guard has expired, unless a renewal is waiting to be read."""
        has_expired = self._tracker.permit.has_expired
        return any(has_expired(permit_s, fence_guard.now_s()) for permit_s in self._guards)

    def renew(self, since_s: float, arrived_s: float) -> None:
        """Renew the permit in the tracker and in the guards; see `Permit.renew`."""
        self.close_finished(arrived_s)
        self._tracker.permit.renew(since_s, arrived_s)
        for each in self._guards.values():
            each.send(Message.RENEW.encode(since_s, arrived_s))

    def close_finished(self, now_s: float) -> None:
        """Drop the guards whose permit had expired at `now_s`, and those without a live run."""
        for permit_s, each in list(self._guards.items()):
            runs = filter(None, map(self._tracker.run, each.namespecs))
            if self._tracker.permit.has_expired(permit_s, now_s):
                self._guards.pop(permit_s).close(Message.STOPPING)
            elif each.has_exited:
                self._guards.pop(permit_s).close(Message.RELEASE)
                self._log(
                    "error",
                    f"the fence guard (pid {each.pid}) was killed or did not run in time, so the "
                    f"kernel has killed {', '.join(sorted(each.namespecs))}. Hint: do not signal "
                    "that process, and check the host's load and free memory",
                )
            elif not any(run.is_alive and run.self_fence_s == permit_s for run in runs):
                self._guards.pop(permit_s).close(Message.RELEASE)
