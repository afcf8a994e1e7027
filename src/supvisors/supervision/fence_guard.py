"""The fence guard: a process through which the kernel kills self-fenced programs at a deadline.

A POSIX timer sends SIGKILL to the guard unless the permit is renewed. The guard holds one pipe for
each process group of the programs, and the kernel sends SIGKILL to that group when the pipe closes.
The programs therefore end even if supervisord, the agent and the guard are all frozen or killed.

The plugin runs this file as a script, so it imports only the standard library. It receives the
plugin's `Message`s on its standard input, and the renewals of the agent and the permit guard on its
standard output; both are datagram sockets. It writes `ARMED` or an error to its standard error.
"""

from __future__ import annotations

import fcntl
import os
import resource
import select
import signal
import socket
import struct
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from enum import IntEnum

#: The programs are dead at this multiple of `self_fence`. The master waits until `FENCE_MARGIN`.
KILL_FACTOR = 9 / 8
#: At this multiple the guard sends the stop signals, unless supervisord has done that.
STOP_FACTOR = 17 / 16
ARMED = b"armed"

#: How often the guard looks for descendants that have left their process group.
_SCAN_PERIOD_S = 0.5
#: The last scan begins this long before the timer expires.
_LAST_SCAN_S = 0.05
#: The program's number takes the place of padding, so a newer agent can renew an older guard.
_FORMAT = struct.Struct("BIdd")
_TIMER_ABSTIME = 1


class Message(IntEnum):
    """The kinds of datagram that a guard receives. Each has two values and a program's number."""

    #: Carries the arguments of `Permit.renew`.
    RENEW = 1
    #: Carries the PID and the stop signal of a program, and the result of `signalling_pipe`.
    ADD = 2
    #: supervisord is sending the stop signals.
    STOPPING = 3
    #: All runs have ended, so the guard exits without killing anything.
    RELEASE = 4
    #: One program has got another `self_fence`, so this guard must no longer kill it.
    REMOVE = 5

    def encode(self, first: float = 0, second: float = 0, *, program: int = 0) -> bytes:
        return _FORMAT.pack(self, program, first, second)


def socket_prefix(incarnation: str) -> str:
    """Return how the socket names of a supervisord's guards begin, in the PID table's directory."""
    return f"guard-{incarnation}-"


def renew_guards(directory: str, incarnation: str, since_s: float) -> None:
    """Pass a renewal from the agent to the guards, because supervisord may be blocked.

    This never blocks or raises. The plugin sends the same renewal when it can.
    """
    with suppress(OSError):
        names = [n for n in os.listdir(directory) if n.startswith(socket_prefix(incarnation))]
        send_renewal([os.path.join(directory, name) for name in names], since_s)


def send_renewal(paths: Iterable[str], since_s: float) -> None:
    """Renew the permit of the guards with these sockets. This never blocks or raises."""
    message = Message.RENEW.encode(since_s, now_s())
    with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        for path in paths:
            with suppress(OSError):
                sender.sendto(message, socket.MSG_DONTWAIT, path)


def signalling_pipe(target: int, number: int = signal.SIGKILL) -> tuple[int, ...]:
    """Return a pipe whose closing signals a process, or a group if `target` is negative.

    It never signals a later process or group with the same ID.
    """
    pipe = os.pipe()
    for end in pipe:  # the end that is closed last sends the signal, and that can be either
        with suppress(ProcessLookupError):
            fcntl.fcntl(end, fcntl.F_SETOWN, target)
        fcntl.fcntl(end, fcntl.F_SETSIG, number)
        fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)
    return pipe


def close_harmlessly(pipe: tuple[int, ...]) -> None:
    """Close a `signalling_pipe` without signalling its target."""
    for end in pipe:
        fcntl.fcntl(end, fcntl.F_SETFL, 0)
    for end in pipe:
        os.close(end)


def now_s() -> float:
    """Return the time on the clock of permits, which keeps counting during a suspend."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class GuardedProgram:
    """The processes of one program, which get the signal `number` when this process exits.

    A *target* is a PID, or the negated ID of a process group, as for kill(2).
    """

    def __init__(self, number: int = signal.SIGKILL) -> None:
        self.signal = number
        #: By target.
        self._pipes: dict[int, tuple[int, ...]] = {}
        self._stop_signals: dict[int, int] = {}
        self.members: set[int] = set()

    def __bool__(self) -> bool:
        return bool(self._pipes)

    @property
    def targets(self) -> set[int]:
        return set(self._pipes)

    def add(self, pid: int, stop_signal: int, pipe: tuple[int, ...]) -> None:
        close_harmlessly(self._pipes.get(-pid, ()))  # the plugin may have repeated a change
        self._pipes[-pid] = pipe
        self._stop_signals[pid] = stop_signal
        self.members.add(pid)

    def adopt(self, pids: Iterable[int]) -> None:
        """Add descendants of the program."""
        for pid in pids:
            self.members.add(pid)
            # It may have exited, and a lack of descriptors must not kill the programs.
            with suppress(OSError):
                target = self._target_of(pid)
                if target not in self._pipes:
                    self._pipes[target] = signalling_pipe(target, self.signal)

    def scan(self) -> bool:
        """Drop the empty targets, and add those of descendants; return whether there are new ones.

        PostgreSQL, for example, puts each of its children in a group of its own.
        """
        for target in [each for each in self._pipes if not send_signal(each, 0)]:
            self._stop_signals.pop(-target, None)
            for end in self._pipes.pop(target):
                os.close(end)

        count = len(self._pipes)
        # Known members are kept, because their parent may have exited.
        pending = [pid for pid in self.members if self._has_pipe(pid)]
        self.members = set(pending)
        while pending:
            children = set(_children(pending.pop())) - self.members
            self.members |= children
            pending += children
            self.adopt(children)
        return len(self._pipes) > count

    def _has_pipe(self, pid: int) -> bool:
        return pid in self._pipes or -group_of(pid) in self._pipes

    def _target_of(self, pid: int) -> int:
        """Return a descendant's group if that belongs to the program, and otherwise its PID."""
        # The session is read first, because a process can leave ours but never return to it.
        has_own_session = os.getsid(pid) != os.getsid(0)
        group_id = os.getpgid(pid)

        # Within supervisord's session, a process can join any group, such as that of another
        # program's daemon. Any other session contains only descendants of the programs.
        if has_own_session or group_id in self.members or -group_id in self._pipes:
            return -group_id
        return pid

    def stop(self) -> None:
        for pid, number in self._stop_signals.items():
            send_signal(pid, number)

    def send(self, number: int) -> None:
        for target in self._pipes:
            send_signal(target, number)

    def freeze(self, number: int = signal.SIGSTOP) -> None:
        """Suspend all groups, including those that are being created meanwhile."""
        has_new = True
        while has_new:
            self.send(number)
            has_new = self.scan()

    def release(self) -> None:
        for pipe in self._pipes.values():
            close_harmlessly(pipe)


def send_signal(pid: int, signal_number: int) -> bool:
    """Signal a process, or a group if `pid` is negative; return whether that was possible."""
    try:
        os.kill(pid, signal_number)
    except OSError:
        return False
    return True


def group_of(pid: int) -> int:
    """Return the ID of a process's group, or 0 if the process does not exist."""
    try:
        return os.getpgid(pid)
    except OSError:
        return 0


def _children(pid: int) -> Iterator[int]:
    """Yield a process's children. A scan of all of /proc could block on an unrelated process."""
    with suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with suppress(OSError), open(f"/proc/{pid}/task/{thread}/children", "rb") as stream:
                yield from map(int, stream.read().split())


def create_timer() -> Callable[[float], None]:
    """Return a function that sets the time at which the kernel kills this process, or 0."""
    import ctypes  # only here, because supervisord imports this module too

    library = ctypes.CDLL("librt.so.1", use_errno=True)
    timer = ctypes.c_void_p()
    event = struct.pack("Pi60x", 0, signal.SIGKILL)  # a `struct sigevent` with SIGEV_SIGNAL

    def check(result: int) -> None:
        if result:
            raise OSError(f"cannot set a timer: {os.strerror(ctypes.get_errno())}")

    def kill_at(time_s: float) -> None:
        setting = struct.pack("4l", 0, 0, *divmod(int(time_s * 1e9), 10**9))
        check(library.timer_settime(timer, _TIMER_ABSTIME, setting, None))

    check(library.timer_create(time.CLOCK_BOOTTIME, event, ctypes.byref(timer)))
    return kill_at


class _Guard:
    """Guards the programs with the `self_fence` `permit_s`. The permit counts from `renewed_s`."""

    def __init__(self, permit_s: float, renewed_s: float) -> None:
        self._permit_s = permit_s
        self._renewed_s = renewed_s
        self._plugin = socket.socket(fileno=0)
        self._agent = socket.socket(fileno=1)
        self._supervisord_pid = os.getppid()
        #: By the number that the plugin has given each.
        self._programs: dict[int, GuardedProgram] = {}
        self._is_stopping = False
        self._kill_at = create_timer()
        self._kill_at(self._time_s(KILL_FACTOR))

    def _time_s(self, factor: float) -> float:
        return self._renewed_s + factor * self._permit_s

    def run(self) -> None:
        """Return when the programs must be killed, or when none is left and none can follow."""
        scan_s = 0.0
        programs = self._programs.values()
        while any(programs) or not (self._is_stopping or os.getppid() != self._supervisord_pid):
            kill_s = self._time_s(KILL_FACTOR) - _LAST_SCAN_S
            due_s = kill_s if self._is_stopping else self._time_s(STOP_FACTOR)
            timeout_s = max(0, min(due_s, scan_s) - now_s())

            if ready := select.select([self._plugin, self._agent], [], [], timeout_s)[0]:
                self._receive(ready[0])
            elif now_s() < due_s:
                for program in programs:
                    program.scan()
                scan_s = now_s() + _SCAN_PERIOD_S
            elif self._is_stopping:
                for program in programs:
                    program.freeze()
                return
            else:
                for program in programs:
                    program.stop()
                self._is_stopping = True

    def _receive(self, sender: socket.socket) -> None:
        data, pipe, _, _ = socket.recv_fds(sender, _FORMAT.size, 2)
        match _FORMAT.unpack(data):
            # A permit that has expired stays expired, so that a fenced program cannot linger.
            case Message.RENEW, _, since_s, arrived_s if arrived_s < self._time_s(1):
                self._renewed_s = max(self._renewed_s, min(since_s, arrived_s))
                self._kill_at(self._time_s(KILL_FACTOR))
            case _ if sender is self._agent:
                pass  # it may have fewer privileges than supervisord, so it can only renew
            case Message.ADD, number, pid, stop_signal:
                program = self._programs.setdefault(number, GuardedProgram())
                program.add(int(pid), int(stop_signal), tuple(pipe))
            case Message.REMOVE, number, _, _ if number in self._programs:
                self._programs.pop(number).release()
            case Message.STOPPING, _, _, _:
                self._is_stopping = True
            case Message.RELEASE, _, _, _:
                for program in self._programs.values():
                    program.release()
                sys.exit()


def prepare_process(first_unused: int) -> None:
    """Close the descriptors that supervisord has leaked, and make room for the pipes."""
    os.closerange(first_unused, max(map(int, os.listdir("/proc/self/fd"))) + 1)
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))


def _main() -> None:
    prepare_process(first_unused=3)
    guard = _Guard(*map(float, sys.argv[1:]))
    os.write(2, ARMED)
    os.dup2(0, 2)  # this closes the stream, and keeps its descriptor from being used for a pipe
    guard.run()


if __name__ == "__main__":
    _main()
