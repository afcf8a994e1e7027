"""The liveness probe port, tested over real TCP with a loop like supervisord's.

Only a peer that knows the secret gets a response. No client can block the loop, make it spin or
exceed the connection limits.
"""

from __future__ import annotations

import json
import os
import resource
import secrets
import socket
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from supvisors.plugin.guard import Guard
from supvisors.supervision import liveness_probe as module
from supvisors.supervision.liveness_probe import (
    CHALLENGED_MAX,
    LINE_BYTES_MAX,
    PEERS_MAX,
    UNAUTHENTICATED_MAX,
    WHY_CHARACTERS_MAX,
    ProbePort,
    proof,
    request_proof,
)
from tests.support.plugin.tapserver import BOOT, Loop
from tests.support.ports import HOST, free_port

SECRET = "5e" * 32


class ProbeHarness:
    """A probe port with its loop and its clients."""

    def __init__(self) -> None:
        self.loop = Loop()
        self.guard = Guard()
        self.guard.log_to(self.loop.logger)
        self.agent_state = ("runs", "")
        self.probe = ProbePort(self.guard, BOOT, lambda: self.agent_state)
        self.probe.begin(self.loop.socket_map)
        self.port = free_port()
        self._callers: list[socket.socket] = []
        #: the challenge of each connection, and the requests that were sent on it
        self.challenges: dict[socket.socket, str] = {}
        self.sent: defaultdict[socket.socket, list[bytes]] = defaultdict(list)

    def open(self, host: str = HOST) -> str:
        return self.probe.configure(SECRET, host, self.port)

    def connect(self, host: str = HOST) -> socket.socket:
        sock = socket.create_connection((host, self.port))
        sock.setblocking(False)
        self._callers.append(sock)
        return sock

    def next_request(self, sock: socket.socket, nonce: str) -> bytes:
        """Return the next valid request of a connection."""
        mac = request_proof(SECRET, nonce, self.challenges.get(sock, ""), len(self.sent[sock]))
        return f"{nonce} {mac}\n".encode()

    def exchange(self, sock: socket.socket, speaker: str) -> str:
        """Send a request, check the proof of the response, and return its text."""
        nonce = secrets.token_hex(16)
        self.sent[sock].append(self.next_request(sock, nonce))
        sock.send(self.sent[sock][-1])
        given, _, words = self.read(sock).decode().rstrip("\n").partition(" ")
        assert given == proof(SECRET, speaker, nonce, words)
        return words

    def ask(self, sock: socket.socket) -> dict[str, Any]:
        """Ask, and return what was answered with the right proof."""
        if sock not in self.challenges:
            self.challenges[sock] = self.exchange(sock, "challenge")
        words = self.exchange(sock, "witness")
        answer: dict[str, Any] = json.loads(words)
        return answer

    def read(self, sock: socket.socket) -> bytes:
        """Return the next line, or what came before the end."""
        data = b""

        def is_whole() -> bool:
            nonlocal data
            try:
                more = sock.recv(65536)
            except BlockingIOError:
                return False
            except ConnectionResetError:
                return True
            data += more
            return not more or data.endswith(b"\n")

        self.loop.until(is_whole)
        return data

    def is_disconnected(self, sock: socket.socket) -> bool:
        self.loop.until_idle()
        try:
            return sock.recv(1) == b""
        except BlockingIOError:
            return False
        except ConnectionResetError:
            return True

    def clean(self) -> None:
        for sock in self._callers:
            sock.close()
        self.probe.close(reloads=False)


def question(secret: str, nonce: str) -> bytes:
    return f"{nonce} {proof(secret, 'peer', nonce)}\n".encode()


@pytest.fixture
def harness() -> Iterator[ProbeHarness]:
    harness = ProbeHarness()
    yield harness
    harness.clean()
    assert not harness.guard.failures, harness.loop.logger.getvalue()


# --- who knows the secret ------------------------------------------------------------------


@pytest.mark.parametrize(
    "agent_state", [("runs", ""), ("stopped", ""), ("refused", "größe = …\n"), ("dies", "exited")]
)
def test_response_has_the_boot_id_and_the_state_of_the_agent(
    harness: ProbeHarness, agent_state: tuple[str, str]
) -> None:
    assert harness.open() == ""
    sock = harness.connect()
    assert harness.ask(sock) == {"boot": BOOT, "agent": "runs", "why": ""}
    harness.agent_state = agent_state
    assert harness.ask(sock) == {"boot": BOOT, "agent": agent_state[0], "why": agent_state[1]}


def test_long_reason_is_truncated(harness: ProbeHarness) -> None:
    harness.open()
    harness.agent_state = ("refused", "x" * 1_000_000)
    assert len(harness.ask(harness.connect())["why"]) == WHY_CHARACTERS_MAX


@pytest.mark.parametrize(
    "host", ["127.0.0.1", pytest.param("::1", marks=pytest.mark.needs("ipv6"))]
)
def test_wildcard_host_listens_on_ipv4_and_ipv6(harness: ProbeHarness, host: str) -> None:
    assert harness.open("*") == ""
    assert harness.ask(harness.connect(host))["boot"] == BOOT


def test_reload_is_announced_to_peers_and_the_port_reopens(harness: ProbeHarness) -> None:
    harness.open()
    sock = harness.connect()
    harness.ask(sock)
    harness.probe.close(reloads=True)
    _, _, words = sock.recv(65536).decode().partition(" ")
    assert json.loads(words)["reloads"] is True
    assert sock.recv(1) == b""
    with pytest.raises(ConnectionRefusedError):
        harness.connect()
    harness.probe.begin(harness.loop.socket_map)
    assert harness.ask(harness.connect())["boot"] == BOOT


def test_shutdown_closes_the_port_and_all_connections(harness: ProbeHarness) -> None:
    harness.open()
    sock = harness.connect()
    harness.ask(sock)
    harness.probe.close(reloads=False)
    assert sock.recv(1) == b""
    assert harness.loop.socket_map == {}


def test_port_in_use_is_logged_once_and_retried(harness: ProbeHarness) -> None:
    with socket.create_server((HOST, harness.port)):
        for _ in range(3):
            assert f"port {harness.port}: Address already in use" in harness.open()
        harness.probe.poll()
        assert harness.loop.logger.getvalue().count(b"Address already in use") == 1
    harness.probe.poll()
    assert harness.probe.problem == ""
    assert harness.ask(harness.connect())["boot"] == BOOT


def test_inherited_port_is_retried_without_logging(harness: ProbeHarness) -> None:
    with socket.create_server((HOST, harness.port)):  # the agent of the supervisord before
        harness.probe.inherit(SECRET, HOST, harness.port)
        harness.probe.poll()
    harness.probe.poll()

    assert harness.ask(harness.connect())["boot"] == BOOT
    assert harness.loop.logger.getvalue() == b""


def test_changing_the_port_closes_the_old_connections(harness: ProbeHarness) -> None:
    harness.open()
    old = harness.connect()
    harness.ask(old)
    harness.port = free_port()
    harness.open()
    assert harness.is_disconnected(old)
    assert harness.ask(harness.connect())["boot"] == BOOT


def test_empty_secret_closes_the_port(harness: ProbeHarness) -> None:
    harness.open()
    assert harness.probe.configure("", HOST, harness.port) == ""
    assert harness.loop.socket_map == {}


def test_child_processes_do_not_inherit_the_sockets(harness: ProbeHarness) -> None:
    harness.open()
    harness.ask(harness.connect())
    assert not [fd for fd in harness.loop.socket_map if os.get_inheritable(fd)]


# --- who does not --------------------------------------------------------------------------


@pytest.mark.parametrize(
    "data",
    [
        question("other", "0" * 32),
        f"{'0' * 32} {proof(SECRET, 'witness', '0' * 32)}\n".encode(),  # an answer is no question
        b"\n",
        b"GET / HTTP/1.1\r\n\r\n",
        b"\x16\x03\x01" + b"\0" * 300,
        b"x" * (LINE_BYTES_MAX + 1),
        "é".encode() * 40 + b"\n",
    ],
)
def test_client_without_the_secret_is_disconnected_without_a_response(
    harness: ProbeHarness, data: bytes
) -> None:
    harness.open()
    sock = harness.connect()
    sock.send(data)
    assert harness.read(sock) == b""


def test_replayed_requests_get_only_a_challenge(harness: ProbeHarness) -> None:
    harness.open()
    peer = harness.connect()
    attacker = harness.connect()
    harness.ask(peer)
    first, second = harness.sent[peer]
    attacker.send(first)
    assert BOOT.encode() not in harness.read(attacker)
    attacker.send(second)
    assert harness.read(attacker) == b""


def test_a_request_cannot_be_repeated_on_its_own_connection(harness: ProbeHarness) -> None:
    harness.open()
    peer = harness.connect()
    harness.ask(peer)
    peer.send(harness.sent[peer][-1])
    assert harness.read(peer) == b""


def test_replayed_requests_do_not_evict_a_peer_and_expire(
    harness: ProbeHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness.open()
    peer = harness.connect()
    harness.ask(peer)
    for _ in range(PEERS_MAX + CHALLENGED_MAX):
        attacker = harness.connect()
        attacker.send(harness.sent[peer][0])
        harness.read(attacker)
    assert len(harness.loop.socket_map) == CHALLENGED_MAX + 2
    monkeypatch.setattr(module, "AUTHENTICATION_TIMEOUT_S", 0.0)
    harness.probe.poll()
    assert len(harness.loop.socket_map) == 2
    assert harness.ask(peer)["boot"] == BOOT


def test_idle_connections_do_not_evict_a_peer_during_its_challenge(harness: ProbeHarness) -> None:
    harness.open()
    peer = harness.connect()
    harness.challenges[peer] = harness.exchange(peer, "challenge")
    for _ in range(2 * UNAUTHENTICATED_MAX):
        harness.connect()
        harness.loop.until_idle()
    assert harness.ask(peer)["boot"] == BOOT


@pytest.mark.slow
@settings(max_examples=200, deadline=None)
@given(st.lists(st.binary(max_size=300), max_size=5))
def test_random_bytes_do_not_break_the_port(chunks: list[bytes]) -> None:
    harness = ProbeHarness()
    try:
        harness.open()
        sock = harness.connect()
        for chunk in chunks:
            try:
                sock.send(chunk)
            except (BrokenPipeError, ConnectionResetError):
                break
            harness.loop.until_idle()
        assert harness.ask(harness.connect())["boot"] == BOOT
        assert not harness.guard.failures
    finally:
        harness.clean()


def test_idle_client_is_disconnected_only_if_it_is_unauthenticated(
    harness: ProbeHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness.open()
    unauthenticated = harness.connect()
    peer = harness.connect()
    unauthenticated.send(question(SECRET, "0" * 32)[:-1])
    harness.ask(peer)
    harness.probe.poll()
    assert not harness.is_disconnected(unauthenticated)
    monkeypatch.setattr(module, "AUTHENTICATION_TIMEOUT_S", 0.0)
    harness.probe.poll()
    assert harness.is_disconnected(unauthenticated)
    assert not harness.is_disconnected(peer)


def test_many_unauthenticated_clients_do_not_lock_out_a_peer(harness: ProbeHarness) -> None:
    harness.open()
    peer = harness.connect()
    harness.ask(peer)
    for _ in range(10 * UNAUTHENTICATED_MAX):
        harness.connect()
        harness.loop.until_idle()
    assert len(harness.loop.socket_map) <= UNAUTHENTICATED_MAX + 2
    assert harness.ask(harness.connect())["boot"] == BOOT
    assert harness.ask(peer)["boot"] == BOOT


def test_longest_idle_peer_is_evicted_at_the_peer_limit(harness: ProbeHarness) -> None:
    harness.open()
    peers = [harness.connect()]
    harness.ask(peers[0])
    for _ in range(PEERS_MAX):
        peers.append(harness.connect())
        harness.ask(peers[-1])
    assert [harness.is_disconnected(peer) for peer in peers] == [True] + [False] * PEERS_MAX


@pytest.mark.slow
def test_peer_that_does_not_read_is_disconnected(harness: ProbeHarness) -> None:
    harness.open()
    harness.agent_state = ("refused", "x" * WHY_CHARACTERS_MAX)
    sock = harness.connect()
    harness.ask(sock)

    def ask_and_read_nothing() -> bool:
        try:
            request = harness.next_request(sock, "0" * 32)
            assert sock.send(request) == len(request)
            harness.sent[sock].append(request)
        except BlockingIOError:
            return False
        except (BrokenPipeError, ConnectionResetError):
            return True
        return False

    harness.loop.until(ask_and_read_nothing)


def test_without_a_descriptor_left_the_loop_does_not_spin(harness: ProbeHarness) -> None:
    harness.open()
    callers = [socket.socket() for _ in range(2)]
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    lowest_free = os.dup(0)
    os.close(lowest_free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (lowest_free, before[1]))
    try:
        for caller in callers:
            caller.connect((HOST, harness.port))
        harness.loop.until_idle()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
    harness.probe.poll()
    callers[0].setblocking(False)
    assert harness.ask(callers[0])["boot"] == BOOT
    for caller in callers:
        caller.close()
