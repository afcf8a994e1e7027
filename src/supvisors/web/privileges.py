"""Lets the HTTP server give up the rights of root before it accepts a connection.

A few operations still need those rights, such as reading a token's hash. Components register them
while they are constructed. `drop` then forks a helper that stays root and performs only these
operations. Their paths and commands are fixed before the fork, so the server cannot choose others.

Each call has its own socket pair. The helper does not trust the server, so a request is plain
bytes, and only the response is a pickle.
"""

from __future__ import annotations

import array  # noqa: F401 - `socket.send_fds` may import it, and `imports.py` needs that function
import asyncio
import contextlib
import os
import pickle
import pwd
import signal
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, TypeVar, cast

_Result = TypeVar("_Result")


class Privileges:
    """The operations that need the agent's rights. Until `drop`, they run in this process."""

    def __init__(self) -> None:
        self._operations: list[Callable[[bytes], Awaitable[object]]] = []
        self._channel: socket.socket | None = None
        self._helper_pid = 0

    def keep(self, operation: Callable[[bytes], _Result]) -> Callable[[bytes], _Result]:
        """Return a function that performs a blocking operation, also after `drop`."""
        number = self._register(partial(_in_thread, operation))

        def call(data: bytes) -> _Result:
            if self._channel is None:
                return operation(data)
            with _request(self._channel, number, data) as connection:
                return cast(_Result, _response(connection))

        return call

    def keep_async(
        self, operation: Callable[[bytes], Awaitable[_Result]]
    ) -> Callable[[bytes], Awaitable[_Result]]:
        """Like `keep`, for a coroutine function."""
        number = self._register(operation)

        async def call(data: bytes) -> _Result:
            if self._channel is None:
                return await operation(data)
            with _request(self._channel, number, data) as connection:
                await _readable(connection)
                return cast(_Result, _response(connection))

        return call

    def drop(self, user: pwd.struct_passwd, port: socket.socket | None) -> None:
        """Start the helper, and become `user` for good. No event loop may be running.

        Args:
            port: the listening socket, which the helper closes.

        Raises:
            OSError: the helper cannot be started, or the user cannot be changed.
        """
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._helper_pid = os.fork()
        if not self._helper_pid:
            try:
                for each in filter(None, (ours, port)):
                    each.close()
                asyncio.run(self._serve(theirs))
            finally:
                os._exit(0)
        theirs.close()
        self._channel = ours
        os.setgroups([])
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)

    def has_lost_helper(self) -> bool:
        """Return whether the helper has exited."""
        flags = os.WEXITED | os.WNOHANG | os.WNOWAIT
        return bool(self._helper_pid and os.waitid(os.P_PID, self._helper_pid, flags))

    def _register(self, operation: Callable[[bytes], Awaitable[object]]) -> int:
        assert self._channel is None, "the helper would not know this operation"
        self._operations.append(operation)
        return len(self._operations) - 1

    async def _serve(self, channel: socket.socket) -> None:
        """Perform calls until the server has exited, which cancels the unfinished ones."""
        for stop in (signal.SIGTERM, signal.SIGINT):  # a stopping server still saves its hooks
            signal.signal(stop, lambda *_: None)
        async with asyncio.TaskGroup() as calls:
            while True:
                await _readable(channel)
                number, descriptors, _, _ = socket.recv_fds(channel, 16, 1)
                if not descriptors:
                    raise EOFError
                os.set_inheritable(descriptors[0], False)
                calls.create_task(_perform(self._operations[int(number)], descriptors[0]))


async def _in_thread(operation: Callable[[bytes], object], data: bytes) -> object:
    try:
        done = asyncio.get_running_loop().run_in_executor(None, operation, data)
    except RuntimeError:  # the host has reached its limit on tasks
        return operation(data)
    return await done


async def _perform(operation: Callable[[bytes], Awaitable[object]], descriptor: int) -> None:
    with socket.socket(fileno=descriptor) as connection, contextlib.suppress(ConnectionError):
        try:
            result = await operation(_read_all(connection))
        except Exception as error:  # noqa: BLE001 - the server raises it
            result = error
        if isinstance(result, socket.socket):
            with result:
                socket.send_fds(connection, [b"S"], [result.fileno()])
        else:
            connection.sendall(b"P" + pickle.dumps(result))


def _request(channel: socket.socket, number: int, data: bytes) -> socket.socket:
    ours, theirs = socket.socketpair()
    with theirs:
        socket.send_fds(channel, [b"%d" % number], [theirs.fileno()])
    ours.sendall(data)
    ours.shutdown(socket.SHUT_WR)
    return ours


def _response(connection: socket.socket) -> Any:
    kind, descriptors, _, _ = socket.recv_fds(connection, 1, 1)
    if descriptors:
        return socket.socket(fileno=descriptors[0])
    if kind != b"P":
        raise ConnectionError("the helper of the HTTP server has not responded")
    result = pickle.loads(_read_all(connection))
    if isinstance(result, Exception):
        raise result
    return result


def _read_all(connection: socket.socket) -> bytes:
    with connection.makefile("rb") as stream:
        return stream.read()


async def _readable(connection: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    is_readable = asyncio.Event()
    loop.add_reader(connection, is_readable.set)
    try:
        await is_readable.wait()
    finally:
        loop.remove_reader(connection)
