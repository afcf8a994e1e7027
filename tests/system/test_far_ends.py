"""Whose a connection is, as the system says it, and which ones go when there are too many."""

from __future__ import annotations

import os
import resource
import socket
from collections.abc import Iterator
from contextlib import suppress

import pytest

from supvisors.system.far_ends import NOBODY_YET, FarEnds, surplus
from tests.intruder import NOBODY, connected_as_nobody

HOST = "127.0.0.1"


@pytest.fixture
def far() -> Iterator[FarEnds]:
    far = FarEnds()
    yield far
    far.close()


def test_the_user_of_a_connection_within_this_host(far: FarEnds) -> None:
    with (
        socket.create_server((HOST, 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        assert far.user(client) == NOBODY_YET
        there, _ = server.accept()
        with there:
            assert far.user(client) == far.user(there) == os.geteuid()
            assert far.whose(there) == f"uid {os.geteuid()}"
            client.close()
            assert far.user(there) is None, "whoever it was"


@pytest.mark.needs("root")
def test_another_user_is_told_from_us(far: FarEnds) -> None:
    with (
        socket.create_server((HOST, 0)) as server,
        connected_as_nobody(server.getsockname()[1]),
    ):
        there, _ = server.accept()
        with there:
            assert far.user(there) == NOBODY.pw_uid


def test_a_connection_ends_though_no_descriptor_is_left(far: FarEnds) -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with socket.create_server((HOST, 0)) as server:
        port = server.getsockname()[1]
        client = socket.create_connection((HOST, port))
        there, _ = server.accept()
        taken = []
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(client.fileno(), there.fileno()) + 9, hard))
        try:
            with suppress(OSError):
                while True:
                    taken.append(os.open(os.devnull, os.O_RDONLY))
            far.end(there.fileno(), {port + 1})
            far.end(taken[0], {port})
            client.setblocking(False)
            with pytest.raises(BlockingIOError):
                client.recv(1)
            far.end(there.fileno(), {port})
            client.settimeout(30)
            assert client.recv(1) == b""
        finally:
            for file in taken:
                os.close(file)
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
            client.close()
            there.close()


def test_who_has_the_most_makes_room() -> None:
    whose = {1: "a", 2: "b", 3: "b", 4: "b", 5: "a", 6: "c"}
    assert surplus(whose, 6) == []
    assert surplus(whose, 4) == [4, 5]
    assert surplus(whose, 2) == [4, 5, 3, 6], "of equal ones the latest goes"
    assert surplus(dict.fromkeys(range(500), "x") | {500: "y"}, 256) == list(range(499, 254, -1))
