"""Makes single attempts of `exec` checks, through the process in `launcher.py`."""

from __future__ import annotations

import asyncio
import marshal
import os
import pwd
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import Final
from weakref import WeakValueDictionary

from supvisors.agent.checks import launcher
from supvisors.agent.checks.probes import AttemptError, describe_error
from supvisors.daemon.tasks import in_thread
from supvisors.supervision.process_tree import ProcessTree

#: How much of the end of a command's output is kept.
OUTPUT_BYTES: Final = 200
#: The pause after each read of a command's output, and while the launcher's queue is full.
_POLL_S: Final = 0.04
_PIPE_BYTES: Final = 64 * 1024
_OUTCOME_BYTES: Final = 64
#: How long an exiting agent waits until the launcher has killed the commands.
_CLOSE_TIMEOUT_S: Final = 1

#: A user ID, its primary group and all its groups.
_User = tuple[int, int, list[int]]


class CommandProbe:
    """Runs check commands. It starts the launcher when the first one needs it."""

    def __init__(self) -> None:
        self._launcher: subprocess.Popen[bytes] | None = None
        self._connection: socket.socket  # set together with `_launcher`
        self._users: dict[int, asyncio.Future[_User | Exception]] = {}
        #: Each is held from the start of a command until its last process has ended.
        self._locks: WeakValueDictionary[Hashable, asyncio.Lock] = WeakValueDictionary()

    async def probe(
        self,
        check: Hashable,
        argv: Sequence[str],
        *,
        variables: Mapping[str, str],
        directory: str,
        uid: int,
        output: bytearray,
    ) -> str:
        """Run a command in a new session, which is killed when the command ends or is cancelled.

        A process that hangs on a network file system may survive SIGKILL. So that such processes
        do not pile up, an attempt first waits until the previous one of the same check and command
        has left none.

        Args:
            check: identifies the check, across restarts of its program.
            variables: the command's environment, whose PATH is used to find it.
            directory: '' for the agent's directory, which is also that of supervisord.
            uid: the program's user, which applies if the agent runs as root.
            output: receives the end of its stdout and stderr.

        Raises:
            AttemptError: the command cannot be executed.
        """
        lock = self._locks.setdefault((check, directory, *argv), asyncio.Lock())
        try:
            request = _request(argv, variables, directory, await self._user(uid))
            outcome = await self._run(request, lock, output)
        except OSError as error:
            raise _not_executed(describe_error(error)) from error
        except (ValueError, KeyError) as error:
            raise _not_executed("invalid command or user") from error
        return _failure(outcome)

    def close(self) -> None:
        """Make the launcher kill all commands and exit."""
        if self._launcher is None:
            return
        self._connection.close()
        with suppress(subprocess.TimeoutExpired):
            self._launcher.wait(_CLOSE_TIMEOUT_S)
        self._launcher = None

    async def _user(self, uid: int) -> _User | None:
        """Return the user to change to, if any. The user database may be on a server that hangs."""
        if os.geteuid() != 0 or uid == 0:
            return None

        if uid not in self._users:
            self._users[uid] = in_thread(lambda: _look_up(uid))
        user = await asyncio.shield(self._users[uid])
        if isinstance(user, Exception):
            self._users.pop(uid, None)
            raise _not_executed("no thread can start") if isinstance(user, RuntimeError) else user
        return user

    async def _run(self, request: bytes, lock: asyncio.Lock, output: bytearray) -> bytes:
        """Return the outcome of a command, or b'' if the launcher has died."""
        loop = asyncio.get_running_loop()
        await lock.acquire()
        try:
            channel, pipe = await self._begin()
        except BaseException:
            lock.release()
            raise

        reader = _OutputReader(pipe, output)
        try:
            with suppress(ConnectionError):  # the launcher has reported that it cannot fork
                await loop.sock_sendall(channel, request)
            outcome = await loop.sock_recv(channel, _OUTCOME_BYTES)
            if not outcome:  # the launcher has died, so nothing else would end the command
                inode = os.fstat(pipe).st_ino
                await in_thread(lambda: _kill_writers(inode))
            return outcome
        finally:
            reader.close()
            os.close(pipe)
            channel.shutdown(socket.SHUT_WR)
            _after_end_of_channel(channel.detach(), lock.release)

    async def _begin(self) -> tuple[socket.socket, int]:
        """Make the launcher fork; return our ends of the channel and of the output."""
        with ExitStack() as theirs, ExitStack() as ours:
            channel, their_channel = socket.socketpair()
            ours.enter_context(channel).setblocking(False)
            theirs.enter_context(their_channel)
            pipe, their_pipe = os.pipe()
            ours.callback(os.close, pipe)
            theirs.callback(os.close, their_pipe)

            while True:
                try:
                    socket.send_fds(self._connect(), [b"."], [their_channel.fileno(), their_pipe])
                    break
                except BlockingIOError:  # hundreds of checks are due at the same time
                    await asyncio.sleep(_POLL_S)

            ours.pop_all()
            return channel, pipe

    def _connect(self) -> socket.socket:
        """Return the connection to the launcher, which is started unless it is running."""
        if self._launcher is not None and self._launcher.poll() is None:
            return self._connection

        self.close()
        self._connection, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._connection.setblocking(False)
        with theirs:
            # In its own session, it survives a kill of the agent's group, and ends the commands.
            command = (sys.executable, "-ISB", launcher.__file__)
            self._launcher = subprocess.Popen(
                command, stdin=theirs.fileno(), start_new_session=True
            )
        return self._connection


def _look_up(uid: int) -> _User:
    user = pwd.getpwuid(uid)
    return uid, user.pw_gid, os.getgrouplist(user.pw_name, user.pw_gid)


def _request(
    argv: Sequence[str], variables: Mapping[str, str], directory: str, user: _User | None
) -> bytes:
    """Encode a request. Its texts are bytes, because the launcher may have another encoding."""
    encode = os.fsencode
    paths = [argv[0]]
    if "/" not in argv[0]:
        paths = [os.path.join(each, argv[0]) for each in os.get_exec_path(variables)]

    environment = {encode(name): encode(value) for name, value in variables.items()}
    return marshal.dumps(
        ([*map(encode, paths)], [*map(encode, argv)], environment, encode(directory), user)
    )


def _kill_writers(pipe_inode: int) -> None:
    """Kill the process groups that have a pipe as their output."""
    for pid in ProcessTree().attached_to([pipe_inode]):
        with suppress(OSError):
            os.killpg(os.getpgid(pid), signal.SIGKILL)


def _after_end_of_channel(channel: int, callback: Callable[[], None]) -> None:
    """Close a channel when the launcher has closed its end, and then call a function."""
    loop = asyncio.get_running_loop()

    def read() -> None:
        with suppress(ConnectionResetError):  # the child was killed before it read the request
            if os.read(channel, _OUTCOME_BYTES):
                return
        loop.remove_reader(channel)
        os.close(channel)
        callback()

    loop.add_reader(channel, read)


def _failure(outcome: bytes) -> str:
    """Return why a command failed, or ''; raise `AttemptError` if it was not executed."""
    match outcome.split()[:2]:
        case launcher.EXITED, b"0":
            return ""
        case launcher.EXITED, code:
            return f"exit code {int(code)}"
        case launcher.KILLED, number:
            return f"killed by signal {int(number)}"
        case launcher.BAD_DIRECTORY, code:
            raise _not_executed(f"the program's directory: {os.strerror(int(code)).lower()}")
        case launcher.NOT_EXECUTED, code:
            raise _not_executed(os.strerror(int(code)).lower())
    raise _not_executed("the agent's launcher process has died")


def _not_executed(why: str) -> AttemptError:
    return AttemptError(f"cannot execute the command ({why})")


class _OutputReader:
    """Keeps the end of a command's output. It pauses after each read to slow down a flood."""

    def __init__(self, pipe: int, output: bytearray) -> None:
        os.set_blocking(pipe, False)
        self._pipe = pipe
        self._output = output
        self._loop = asyncio.get_running_loop()
        self._pause: asyncio.TimerHandle | None = None
        self._resume()

    def close(self) -> None:
        """Read what is left in the pipe, and stop watching it."""
        self._loop.remove_reader(self._pipe)
        if self._pause is not None:
            self._pause.cancel()
        self._read()

    def _resume(self) -> None:
        self._loop.add_reader(self._pipe, self._read_and_pause)

    def _read_and_pause(self) -> None:
        self._loop.remove_reader(self._pipe)
        if self._read():
            self._pause = self._loop.call_later(_POLL_S, self._resume)

    def _read(self) -> bool:
        """Read once; return False at the end of the output."""
        try:
            data = os.read(self._pipe, _PIPE_BYTES)
        except BlockingIOError:
            return True
        self._output[:] = (self._output + data[-OUTPUT_BYTES:])[-OUTPUT_BYTES:]
        return bool(data)
