"""Identifying the user behind a local connection, and choosing which connections to evict."""

from __future__ import annotations

import os
import resource
import socket
from collections.abc import Iterator
from contextlib import suppress

import pytest

from supvisors.daemon.connection_inspector import NOT_ACCEPTED_UID, ConnectionInspector, surplus
from tests.support.intruder import NOBODY, connected_as_nobody

HOST = "127.0.0.1"


@pytest.fixture
def far() -> Iterator[ConnectionInspector]:
    far = ConnectionInspector()
    yield far
    far.close()


def test_peer_uid_identifies_the_user_of_a_local_connection(far: ConnectionInspector) -> None:
    with (
        socket.create_server((HOST, 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        assert far.peer_uid(client) == NOT_ACCEPTED_UID
        there, _ = server.accept()
        with there:
            assert far.peer_uid(client) == far.peer_uid(there) == os.geteuid()
            assert far.describe_peer(there) == f"uid {os.geteuid()}"
            client.close()
            assert far.peer_uid(there) is None, "whoever it was"


@pytest.mark.needs("root")
def test_peer_uid_identifies_another_user(far: ConnectionInspector) -> None:
    with (
        socket.create_server((HOST, 0)) as server,
        connected_as_nobody(server.getsockname()[1]),
    ):
        there, _ = server.accept()
        with there:
            assert far.peer_uid(there) == NOBODY.pw_uid


def test_disconnect_works_when_no_file_descriptor_is_free(far: ConnectionInspector) -> None:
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
            far.disconnect(there.fileno(), {port + 1})
            far.disconnect(taken[0], {port})
            client.setblocking(False)
            with pytest.raises(BlockingIOError):
                client.recv(1)
            far.disconnect(there.fileno(), {port})
            client.settimeout(30)
            assert client.recv(1) == b""
        finally:
            for file in taken:
                os.close(file)
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
            client.close()
            there.close()


def test_the_user_with_the_most_connections_is_evicted_first() -> None:
    whose = {1: "a", 2: "b", 3: "b", 4: "b", 5: "a", 6: "c"}
    assert surplus(whose, 6) == []
    assert surplus(whose, 4) == [4, 5]
    assert surplus(whose, 2) == [4, 5, 3, 6], "of equal ones the latest goes"
    assert surplus(dict.fromkeys(range(500), "x") | {500: "y"}, 256) == list(range(499, 254, -1))
