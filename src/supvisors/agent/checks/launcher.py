"""The launcher: a small process that starts and kills the check commands of one agent.

A command's directory and executable may be on a file system that hangs, and the program's user may
stop the command before it is executed. So nothing waits for these steps. The agent cannot use
`subprocess`, which does wait, and enters the directory before it changes the user. A fork of the
whole agent would cost several times as much as the command.

For each attempt, the agent sends two descriptors to the launcher's stdin: a channel, and the pipe
for the output. The channel is then used as follows:

1. The agent writes the request, which the forked child reads.
2. A line gives the outcome. The child writes it if it cannot execute the command, and the launcher
   writes one when the child has exited. The first line applies.
3. The agent may shut down its direction at any time, which cancels the attempt.
4. The launcher kills the command's session, and closes the channel when that session is empty.

This file runs as a script, and imports as little as possible to keep its forks cheap.
"""

from __future__ import annotations

import errno
import marshal
import os
import select
import signal
import socket
from contextlib import suppress

# An outcome is one of these words, followed by an exit code, a signal or an `errno`.
EXITED = b"exited"
KILLED = b"killed"
BAD_DIRECTORY = b"directory"
NOT_EXECUTED = b"failed"

#: The pause before killed processes are looked for again. It doubles for as long as some remain.
_PAUSE_MIN_S = 0.005
_PAUSE_MAX_S = 1.0
_KILL_PASSES_MAX = 10
#: The child's only descriptor besides the standard streams.
_CHANNEL = 3
#: Positions in /proc/PID/stat, after the name of the process.
_STATE_FIELD = 0
_THREADS_FIELD = 17


class _Launcher:
    """Serves the attempts of an agent until that agent closes the connection or dies."""

    def __init__(self) -> None:
        self._agent = socket.socket(fileno=0)
        self._exits, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        self._highest_descriptor = wakeup

        self._poller = select.poll()
        self._poller.register(self._agent, select.POLLIN)
        self._poller.register(self._exits, select.POLLIN)

        #: By the PID of each child, which is also the ID of its session.
        self._channels: dict[int, int] = {}
        #: The children that have not exited. The others are reaped only when their session is
        #: empty, so that its ID cannot be reused meanwhile.
        self._alive: set[int] = set()
        #: The sessions that are being killed, after an exit or a cancellation.
        self._ending: set[int] = set()
        self._pause_s = _PAUSE_MIN_S

    def run(self) -> None:
        is_connected = True
        while is_connected:
            timeout_ms = self._pause_s * 1000 if self._ending else None
            ready = dict(self._poller.poll(timeout_ms))
            self._pause_s = min(2 * self._pause_s, _PAUSE_MAX_S)

            for pid, channel in self._channels.items():
                if channel in ready:  # the agent has cancelled the attempt
                    self._end(pid)
            if self._exits in ready:
                self._report_exits()
            if self._ending:
                self._close_empty_sessions()
            if self._agent.fileno() in ready:
                is_connected = self._accept()

        for pid in self._channels:
            self._end(pid)
        for _ in range(_KILL_PASSES_MAX):
            if not _kill_sessions(self._ending):
                break

    def _accept(self) -> bool:
        """Begin an attempt; return False if the agent has closed the connection."""
        message, descriptors, _, _ = socket.recv_fds(self._agent, 1, 2)
        if not message:
            return False
        channel, output = descriptors
        self._highest_descriptor = max(self._highest_descriptor, channel, output)

        try:
            pid = os.fork()
        except OSError as error:
            _report(channel, NOT_EXECUTED, error.errno)
            os.close(channel)
        else:
            if pid == 0:
                _run_child(channel, output, self._highest_descriptor)
            self._channels[pid] = channel
            self._alive.add(pid)
            self._poller.register(channel, select.POLLRDHUP)
        os.close(output)
        return True

    def _report_exits(self) -> None:
        os.read(self._exits, 4096)
        for pid in list(self._alive):
            if ended := os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
                self._alive.remove(pid)
                self._end(pid)
                outcome = EXITED if ended.si_code == os.CLD_EXITED else KILLED
                _report(self._channels[pid], outcome, ended.si_status)

    def _end(self, pid: int) -> None:
        self._pause_s = _PAUSE_MIN_S
        if pid in self._ending:
            return
        self._ending.add(pid)
        self._poller.unregister(self._channels[pid])
        with suppress(OSError):
            os.kill(pid, signal.SIGKILL)  # it may not have created its session yet
            os.killpg(pid, signal.SIGKILL)

    def _close_empty_sessions(self) -> None:
        occupied = _kill_sessions(self._ending)
        for pid in self._ending - occupied - self._alive:
            os.waitpid(pid, 0)
            os.close(self._channels.pop(pid))
            self._ending.remove(pid)


def _report(channel: int, outcome: bytes, number: int | None) -> None:
    with suppress(OSError):  # the agent has died
        os.write(channel, b"%b %d\n" % (outcome, number or 0))


def _kill_sessions(sessions: set[int]) -> set[int]:
    """Kill the process groups of sessions; return those with a live process besides the leader.

    All sessions share one scan of /proc, because several hundred may end at the same time.
    """
    names = []
    with suppress(OSError):
        names = os.listdir("/proc")

    occupied = set()
    for pid in map(int, filter(str.isdigit, names)):
        try:
            session = os.getsid(pid)
            if session not in sessions or pid == session:
                continue
            if not _has_exited(pid):  # in a container, nothing may reap a zombie
                occupied.add(session)
            os.killpg(os.getpgid(pid), signal.SIGKILL)
        except OSError:  # it has exited, or belongs to another user
            continue
    return occupied


def _has_exited(pid: int) -> bool:
    with open(f"/proc/{pid}/stat", "rb", buffering=0) as stream:
        fields = stream.read(4096).rpartition(b")")[2].split()
    # A process is shown as a zombie once its main thread has exited, even if another one hangs.
    return not fields or (fields[_STATE_FIELD] == b"Z" and int(fields[_THREADS_FIELD]) <= 1)


# --- in the child --------------------------------------------------------------------------


def _run_child(channel: int, output: int, highest_descriptor: int) -> None:
    """Execute the requested command, or report why that is impossible and exit."""
    try:
        signal.set_wakeup_fd(-1)
        os.setsid()
        null = os.open(os.devnull, os.O_RDONLY)
        os.dup2(null, 0)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.dup2(channel, _CHANNEL, inheritable=False)
        os.closerange(_CHANNEL + 1, max(null, highest_descriptor) + 1)
        _report(_CHANNEL, *_execute())
    finally:
        os._exit(127)


def _execute() -> tuple[bytes, int | None]:
    """Change the user, enter the directory and execute the command. Return only on a failure."""
    stream = open(_CHANNEL, "rb", closefd=False)  # noqa: SIM115 - this process ends here
    paths, argv, variables, directory, user = marshal.load(stream)

    failure = NOT_EXECUTED
    try:
        if user:
            uid, gid, groups = user
            os.setgroups(groups)
            os.setgid(gid)
            os.setuid(uid)
        if directory:
            failure = BAD_DIRECTORY
            os.chdir(directory)

        # Python ignores these signals, which the command would inherit.
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
        return NOT_EXECUTED, _execute_first(paths, argv, variables)
    except OSError as error:
        return failure, error.errno
    except ValueError:  # a text has a null character
        return NOT_EXECUTED, errno.EINVAL


def _execute_first(
    paths: list[bytes], argv: list[bytes], variables: dict[bytes, bytes]
) -> int | None:
    """Try each path, as `execvp` does; return the `errno` that explains the failure best."""
    codes = []
    for path in paths:
        try:
            os.execve(path, argv, variables)
        except OSError as error:
            codes.append(error.errno)
    return next((each for each in codes if each not in (errno.ENOENT, errno.ENOTDIR)), codes[-1])


if __name__ == "__main__":
    _Launcher().run()
