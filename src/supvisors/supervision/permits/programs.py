"""Suspends, continues and kills the process trees of the programs under the permit guard."""

from __future__ import annotations

import fcntl
import os
import signal
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress

from supvisors.domain.remote_clients import REMOTE_CLIENTS
from supvisors.supervision.fence_guard import (
    GuardedProgram,
    close_harmlessly,
    send_signal,
    signalling_pipe,
)


class SuspendedPrograms:
    """The programs of one guard, by the PID of their main process. No method raises `OSError`.

    Args:
        lifeline: the reading end of a pipe that only supervisord can write to.

    Attributes:
        is_suspended: they have been suspended, and not continued since.
    """

    def __init__(self, lifeline: int) -> None:
        self.is_suspended = False
        self._lifeline = lifeline
        self._programs: dict[int, GuardedProgram] = {}
        #: By target, a reader of `lifeline` that kills it when supervisord dies.
        self._killers: dict[int, int] = {}

    def __bool__(self) -> bool:
        return any(self._programs.values())

    def members(self) -> dict[int, tuple[int, list[int]]]:
        """Return each program's suspending signal and processes, for a successor's `restore`."""
        return {pid: (each.signal, sorted(each.members)) for pid, each in self._programs.items()}

    def restore(self, members: Mapping[int, tuple[int, list[int]]]) -> None:
        """Take over the programs that the kernel has suspended at the death of the last guard."""
        for pid, (number, others) in members.items():
            self._add(pid, number)
            self._programs[pid].adopt(others)
        self.suspend()

    def update(self, signals: Mapping[int, int], doomed: Collection[int]) -> None:
        """Follow the plugin's list of main processes, each with the signal that suspends it.

        Args:
            doomed: those that were stopped during the suspension.
        """
        added = signals.keys() - self._programs.keys()
        for pid in added:
            self._add(pid, signals[pid])

        if not self.is_suspended:
            for pid in self._programs.keys() - signals.keys():
                self._programs.pop(pid).release()
            return

        # Nothing continues without a permit: neither a program that no longer needs one, which may
        # have been replaced before that, nor the children of a main process that was killed.
        if added:
            self.suspend()
        exited = (pid for pid in self._programs.keys() - signals.keys() if not send_signal(pid, 0))
        self._kill([*doomed, *exited])

    def _add(self, pid: int, number: int) -> None:
        self._programs[pid] = program = GuardedProgram(number)
        with suppress(OSError):  # a lack of descriptors leaves this program unprotected
            program.add(pid, 0, signalling_pipe(-pid, number))

    def scan(self) -> None:
        for program in self._programs.values():
            program.scan()

    def suspend(self) -> None:
        self.is_suspended = True

        # The search for descendants takes long with many programs, and the deadline is now.
        for program in self._programs.values():
            program.send(program.signal)

        for program in self._programs.values():
            program.freeze(program.signal)
            for target in program.targets - self._killers.keys():
                with suppress(OSError):
                    self._killers[target] = self._killer(target)

    def _killer(self, target: int) -> int:
        """Return a descriptor through which the kernel kills a target when supervisord dies.

        The kernel would otherwise continue the stopped groups, because they become orphaned.
        """
        reader = os.open(f"/proc/self/fd/{self._lifeline}", os.O_RDONLY | os.O_NONBLOCK)
        with suppress(ProcessLookupError):
            fcntl.fcntl(reader, fcntl.F_SETOWN, target)
        fcntl.fcntl(reader, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(reader, fcntl.F_SETFL, os.O_ASYNC)
        return reader

    def resume(self) -> None:
        self.is_suspended = False
        close_harmlessly(tuple(self._killers.values()))
        self._killers.clear()
        for program in self._programs.values():
            program.send(signal.SIGCONT)

    def close(self) -> None:
        """Kill the programs if they are suspended, and otherwise leave them running."""
        if self.is_suspended:
            self._kill(list(self._programs))
        while self._programs:
            self._programs.popitem()[1].release()

    def _kill(self, pids: Iterable[int]) -> None:
        for pid in pids:
            if (program := self._programs.pop(pid, None)) is not None:
                _kill(pid, program)
                program.release()


def _kill(main: int, program: GuardedProgram) -> None:
    """Kill a suspended program without letting it run again.

    A client such as `docker run` is told to stop instead, because its container would outlive it.
    """
    clients = {pid for pid in program.members if _command_of(pid) in REMOTE_CLIENTS}
    if not clients:
        # The exit of the main process tells the master that the whole program has ended.
        for target in sorted(program.targets, key=lambda each: each == -main):
            send_signal(target, signal.SIGKILL)
        return

    # They come first, because a stopped process gets SIGHUP when its wrapper dies.
    for pid in clients:
        send_signal(pid, signal.SIGTERM)
        send_signal(pid, signal.SIGCONT)
    for pid in sorted(program.members - clients, key=lambda each: each == main):
        send_signal(pid, signal.SIGKILL)


def _command_of(pid: int) -> str:
    with suppress(OSError), open(f"/proc/{pid}/comm", errors="replace") as stream:
        return stream.read().rstrip("\n")
    return ""
