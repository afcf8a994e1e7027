"""Starts the guard of `supervision/permits/guard.py`, and tells it which processes to guard."""

from __future__ import annotations

import fcntl
import json
import os
import secrets
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import Any, Final

from supervisor.options import ServerOptions

import supvisors
from supvisors.plugin.guard import Guard
from supvisors.supervision.dispatcher import ReadDispatcher, SocketMap
from supvisors.supervision.permits.guard import Descriptor
from supvisors.supervision.permits.issuer import LAST_FAREWELL_S

#: A guard that keeps failing is started again at most this often.
RESPAWN_SPACING_S: Final = 1.0
_REPORT_BYTES_MAX: Final = 128
_SHARED_MEMORY: Final = "/dev/shm"
_PROGRAM: Final = (
    "import sys; sys.path.append(sys.argv.pop()); "
    "from supvisors.supervision.permits.guard import main; main()"
)


class _Watcher(ReadDispatcher):
    """Calls a function in supervisord's loop when a socket is readable."""

    def __init__(self, on_readable: Callable[[], None]) -> None:
        self._on_readable = on_readable

    def readable(self) -> bool:
        return True

    def handle_read_event(self) -> None:
        self._on_readable()

    def handle_error(self) -> None:
        """Do nothing, because `Guard` has already caught and logged the exception."""


class PermitGuard:
    """The permit guard of one supervisord, across its reloads.

    The guard starts when the agent first connects to it, so a host without `failover` has none.

    Args:
        on_change: called with True when the host's permit has expired, and False when it is back.
        on_renewal: called with the arguments of `Permit.renew`.

    Attributes:
        address: of the abstract Unix socket for the agent, or '' if it could not be created.
        is_started: a guard has been started, and is replaced whenever it exits.
    """

    def __init__(
        self,
        guard: Guard,
        on_change: Callable[[bool], None],
        on_renewal: Callable[[float, float], None],
    ) -> None:
        self.address = ""
        self._guard = guard
        self._on_change = on_change
        self._on_renewal = on_renewal
        self._options: ServerOptions  # set by `begin`
        self._socket_map: SocketMap = {}
        self._arguments: list[str] = []
        self._listener: socket.socket | None = None
        self._descriptors = ExitStack()
        self._memory = b""
        self._inherited: dict[Descriptor, int] = {}
        self._link: socket.socket | None = None
        self._pid = 0
        self.is_started = False
        self._has_reported = False
        self._spawned_s = -RESPAWN_SPACING_S
        self._wanted: dict[str, Any] = {}
        self._is_sent = False

    def begin(self, options: ServerOptions, state_dir: str, agent_uid: int) -> None:
        """Join the loop of a supervisord that starts or reloads."""
        self._options = options
        self._socket_map = options.get_socket_map()
        self._arguments = [state_dir, str(agent_uid)]
        self._listener = self._listen()
        if self.is_started:
            self._spawn()
        else:
            self._watch(self._listener, self._spawn)

    def _listen(self) -> socket.socket:
        address = self.address or f"supvisors-permits-{secrets.token_hex(16)}"
        listener = self._descriptors.enter_context(socket.socket(socket.AF_UNIX))
        listener.setblocking(False)
        listener.bind(f"\0{address}")
        listener.listen()

        # The writing end is never used. It closes when supervisord dies, which is its purpose.
        lifeline = os.pipe()
        for end in lifeline:
            self._descriptors.callback(os.close, end)

        # Some builds of Python lack `memfd_create`.
        directory = _SHARED_MEMORY if os.access(_SHARED_MEMORY, os.W_OK) else None
        memory = self._descriptors.enter_context(tempfile.TemporaryFile(dir=directory))  # noqa: SIM115
        os.pwrite(memory.fileno(), self._memory, 0)

        self._inherited = {
            Descriptor.LISTENER: listener.fileno(),
            Descriptor.LIFELINE: lifeline[0],
            Descriptor.MEMORY: memory.fileno(),
        }
        self.address = address
        return listener

    def _watch(self, sock: socket.socket, on_readable: Callable[[], None]) -> None:
        self._socket_map[sock.fileno()] = _Watcher(self._guard.wrap(on_readable, None))

    def _unwatch(self, sock: socket.socket) -> None:
        if self._socket_map.pop(sock.fileno(), None) is not None:
            with suppress(KeyError):  # the loop has not polled it yet
                self._options.poller.unregister_readable(sock.fileno())

    def end(self, *, is_last: bool) -> None:
        """End the guard, after supervisord has stopped all its programs.

        Supervisor closes every descriptor at a reload, so `begin` then starts another guard with
        the memory of this one.
        """
        listener, self._listener = self._listener, None
        if listener is None:
            return

        with self._descriptors:
            self._unwatch(listener)
            if (link := self._link) is not None:
                self.send({**self._wanted, "programs": [], "is_last": is_last})
                with suppress(OSError):
                    self._await_exit(link, is_last=is_last)
                self._close_link(link)

            memory = self._inherited[Descriptor.MEMORY]
            self._memory = os.pread(memory, os.fstat(memory).st_size, 0)

    def _await_exit(self, link: socket.socket, *, is_last: bool) -> None:
        # Before a shutdown, it exits by itself when it has taken leave of the other hosts.
        if not is_last:
            link.shutdown(socket.SHUT_WR)
        link.settimeout(LAST_FAREWELL_S + 1)
        while link.recv(_REPORT_BYTES_MAX):
            pass
        os.waitpid(self._pid, 0)

    def _close_link(self, link: socket.socket) -> None:
        self._unwatch(link)
        link.close()
        self._link = None

    def send(self, wanted: dict[str, Any]) -> None:
        """Replace the guard's list of programs; see `Suspension._wanted`."""
        self._wanted = wanted
        self._is_sent = False
        self.poll()

    def poll(self) -> None:
        """Replace a guard that has exited, and repeat a message that it could not take yet."""
        is_due = time.monotonic() >= self._spawned_s + RESPAWN_SPACING_S
        if self._link is None and self.is_started and is_due:
            self._spawn()
        if self._link is not None and not self._is_sent:
            with suppress(OSError):
                self._link.send(json.dumps(self._wanted).encode(), socket.MSG_DONTWAIT)
                self._is_sent = True

    def _spawn(self) -> None:
        if self._listener is None:
            return
        self._unwatch(self._listener)
        self.is_started = True
        self._spawned_s = time.monotonic()

        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        try:
            self._pid = _spawn(
                self._arguments, {Descriptor.PLUGIN: theirs.fileno(), **self._inherited}
            )
        except OSError as error:
            ours.close()
            self._guard.log(
                "error",
                f"cannot start the permit guard ({error}), so this host acknowledges no other, and "
                "its programs may stay suspended. Hint: check the limits on processes and files",
            )
            return
        finally:
            theirs.close()

        self._link = ours
        self._is_sent = False
        self._options.pidhistory[self._pid] = self
        self._watch(ours, self.read)
        self.poll()

    def read(self) -> None:
        """Apply all that the guard has sent, and replace it if it has exited."""
        while (link := self._link) is not None:
            try:
                data = link.recv(_REPORT_BYTES_MAX, socket.MSG_DONTWAIT)
            except BlockingIOError:
                return
            except OSError:
                data = b""
            if not data:
                self._handle_exit(link)
                return

            self._has_reported = True
            match json.loads(data):
                case [since_s, arrived_s]:
                    self._on_renewal(since_s, arrived_s)
                case has_expired:
                    self._on_change(has_expired)

    def _handle_exit(self, link: socket.socket) -> None:
        self._close_link(link)
        self._guard.log(
            "warn",
            f"the permit guard (pid {self._pid}) was killed or did not run in time, so the kernel "
            "has suspended its programs until the next guard has a permit. Hint: do not signal "
            "that process, and check the host's load and free memory",
        )
        if self._has_reported:  # a guard that cannot start at all has suspended nothing
            self._on_change(True)
        self.poll()

    def finish(self, _pid: int, _status: int) -> None:
        """Do nothing. Supervisor calls this for the children in its `pidhistory`."""


def _spawn(arguments: list[str], descriptors: dict[Descriptor, int]) -> int:
    root = os.path.dirname(os.path.dirname(supvisors.__file__))
    with ExitStack() as stack:
        # One of ours may have the number that another one must get.
        actions = []
        for target, source in descriptors.items():
            copy = fcntl.fcntl(source, fcntl.F_DUPFD_CLOEXEC, max(Descriptor) + 1)
            stack.callback(os.close, copy)
            actions.append((os.POSIX_SPAWN_DUP2, copy, target))

        return os.posix_spawn(
            sys.executable,
            [sys.executable, "-ISBc", _PROGRAM, *arguments, root],
            os.environ,
            file_actions=[*actions, (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)],
            setpgroup=0,
            # A service manager may send SIGTERM to all processes, and the programs stop later.
            setsigmask=signal.valid_signals(),
        )
