"""`why_unreachable` diagnoses each way that an event port can fail, using real sockets."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest
import zmq

from supvisors.cli.remote.reachability import why_unreachable
from supvisors.client import Curve
from tests.support.live.harness import free_port
from tests.support.messages import assert_mentions

HOST = "127.0.0.1"


def pair() -> tuple[str, str]:
    public, secret = zmq.curve_keypair()
    return public.decode(), secret.decode()


SERVER_KEY, SERVER_SECRET = pair()
CLIENT = Curve(SERVER_KEY, pair()[1])


class Host:
    """A host with event ports."""

    def __init__(self) -> None:
        self.context: zmq.Context[Any] = zmq.Context()
        self._ports: list[zmq.Socket[Any]] = []

    def publish(self, secret: str | None = None) -> int:
        """Open an event port, in the clear or with keys; return its number."""
        publisher = self.context.socket(zmq.XPUB)
        self._ports.append(publisher)
        publisher.setsockopt(zmq.LINGER, 0)
        if secret is not None:
            publisher.curve_server = True
            publisher.curve_secretkey = secret.encode()
        return int(publisher.bind_to_random_port(f"tcp://{HOST}"))

    def close(self) -> None:
        for publisher in self._ports:
            publisher.close()
        self.context.term()


@pytest.fixture
def host() -> Iterator[Host]:
    host = Host()
    yield host
    host.close()


def test_a_reachable_port_gives_no_diagnosis(host: Host) -> None:
    assert why_unreachable(HOST, host.publish(), None) == ""
    assert why_unreachable(HOST, host.publish(SERVER_SECRET), CLIENT) == ""


def test_reports_a_host_name_that_does_not_resolve() -> None:
    message = why_unreachable("nowhere.invalid", 1, None)
    assert message.startswith("cannot resolve the host name 'nowhere.invalid' (")
    assert message.endswith("correct --connect")
    assert "cannot resolve the host name" in why_unreachable("a..b", 1, None)


def test_reports_a_closed_port() -> None:
    port = free_port()
    assert f"nothing is listening on {HOST}:{port}. Hint: check that the agent" in why_unreachable(
        HOST, port, None
    )
    assert "check --port" in why_unreachable("127.0.0.9", port, None)


def test_reports_an_unreachable_host() -> None:
    """Connecting to a broadcast address always fails."""
    assert why_unreachable("255.255.255.255", 1, None).startswith(
        "255.255.255.255:1 cannot be reached"
    )


def test_reports_a_wrong_server_key(host: Host) -> None:
    port = host.publish(pair()[1])
    message = why_unreachable(HOST, port, CLIENT)
    assert_mentions(message, f"{HOST}:{port}", "not match --server-key", "'supvisors keys show'")


def test_reports_encryption_on_one_side_only(host: Host) -> None:
    assert "does not use encryption" in why_unreachable(HOST, host.publish(), CLIENT)
    message = why_unreachable(HOST, host.publish(SERVER_SECRET), None)
    assert "pass --server-key and --key" in message


@pytest.mark.slow
@pytest.mark.parametrize("status", [b"300", b"400"])
def test_reports_a_client_key_that_is_not_authorized(host: Host, status: bytes) -> None:
    """The ZAP status (RFC 27) must not matter, although only one of them reaches the client."""
    with refusing(host, status):
        port = host.publish(SERVER_SECRET)
        message = why_unreachable(HOST, port, CLIENT)
    assert_mentions(message, f"{HOST}:{port}", "not authorized")
    public = zmq.curve_public(CLIENT.secret_key.encode()).decode()
    assert message.endswith(f"supvisors keys client add NAME '{public}'")


@contextmanager
def refusing(host: Host, status: bytes) -> Iterator[None]:
    """Reject every key with a ZAP status, as the agent does for unknown keys."""
    over = threading.Event()

    def answer() -> None:
        with closing(host.context.socket(zmq.REP)) as handler:
            handler.bind("inproc://zeromq.zap.01")
            ready.set()
            while not over.is_set():
                if handler.poll(10):
                    version, request, *_ = handler.recv_multipart()
                    handler.send_multipart([version, request, status, b"no", b"", b""])

    ready = threading.Event()
    thread = threading.Thread(target=answer)
    thread.start()
    ready.wait()
    try:
        yield
    finally:
        over.set()
        thread.join()


@pytest.mark.slow
def test_reports_a_server_that_is_not_an_event_port() -> None:
    """The server waits silently for a request in its own protocol, as supervisord does."""
    with socket.create_server((HOST, 0)) as server:
        assert "is not a Supvisors event port" in why_unreachable(
            HOST, server.getsockname()[1], None
        )
