"""The witness over real TCP, in a loop that treats it as supervisord's does: a peer that knows
the secret is answered, at any time of the agent's life and over a reload; nobody else is, and
nothing that anybody does blocks the loop, ends it, makes it spin or keeps more than its bounds.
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
from supvisors.shared import liveness_probe as module
from supvisors.shared.liveness_probe import (
    CHALLENGED_MAX,
    LINE_BYTES_MAX,
    PEERS_MAX,
    STRANGERS_MAX,
    WHY_CHARACTERS_MAX,
    ProbePort,
    proof,
    request_proof,
)
from tests.plugin.tapserver import BOOT, Loop
from tests.ports import HOST, free_port

SECRET = "5e" * 32


class Place:
    """A witness with its loop, on a port of its own, and who connects to it."""

    def __init__(self) -> None:
        self.loop = Loop()
        self.guard = Guard()
        self.guard.log_to(self.loop.logger)
        self.fate = ("runs", "")
        self.witness = ProbePort(self.guard, BOOT, lambda: self.fate)
        self.witness.begin(self.loop.socket_map)
        self.port = free_port()
        self._callers: list[socket.socket] = []
        #: the challenge of each connection, and the requests that were sent on it
        self.challenges: dict[socket.socket, str] = {}
        self.sent: defaultdict[socket.socket, list[bytes]] = defaultdict(list)

    def open(self, host: str = HOST) -> str:
        return self.witness.take(SECRET, host, self.port)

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

    def is_cut(self, sock: socket.socket) -> bool:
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
        self.witness.end(reloads=False)


def question(secret: str, nonce: str) -> bytes:
    return f"{nonce} {proof(secret, 'peer', nonce)}\n".encode()


@pytest.fixture
def place() -> Iterator[Place]:
    place = Place()
    yield place
    place.clean()
    assert not place.guard.failures, place.loop.logger.getvalue()


# --- who knows the secret ------------------------------------------------------------------


@pytest.mark.parametrize(
    "fate", [("runs", ""), ("stopped", ""), ("refused", "größe = …\n"), ("dies", "exited")]
)
def test_a_peer_hears_whose_life_it_is_and_what_became_of_the_agent(
    place: Place, fate: tuple[str, str]
) -> None:
    assert place.open() == ""
    sock = place.connect()
    assert place.ask(sock) == {"boot": BOOT, "agent": "runs", "why": ""}
    place.fate = fate
    assert place.ask(sock) == {"boot": BOOT, "agent": fate[0], "why": fate[1]}


def test_a_long_reason_is_cut(place: Place) -> None:
    place.open()
    place.fate = ("refused", "x" * 1_000_000)
    assert len(place.ask(place.connect())["why"]) == WHY_CHARACTERS_MAX


@pytest.mark.parametrize(
    "host", ["127.0.0.1", pytest.param("::1", marks=pytest.mark.needs("ipv6"))]
)
def test_all_addresses_of_the_host_are_served_where_none_is_named(place: Place, host: str) -> None:
    assert place.open("*") == ""
    assert place.ask(place.connect(host))["boot"] == BOOT


def test_it_survives_a_reload_and_says_that_one_is_no_end(place: Place) -> None:
    place.open()
    sock = place.connect()
    place.ask(sock)
    place.witness.end(reloads=True)
    _, _, words = sock.recv(65536).decode().partition(" ")
    assert json.loads(words)["reloads"] is True
    assert sock.recv(1) == b""
    with pytest.raises(ConnectionRefusedError):
        place.connect()
    place.witness.begin(place.loop.socket_map)
    assert place.ask(place.connect())["boot"] == BOOT


def test_it_ends_with_supervisord(place: Place) -> None:
    place.open()
    sock = place.connect()
    place.ask(sock)
    place.witness.end(reloads=False)
    assert sock.recv(1) == b""
    assert place.loop.socket_map == {}


def test_a_port_that_is_taken_is_said_once_and_tried_again(place: Place) -> None:
    with socket.create_server((HOST, place.port)):
        for _ in range(3):
            assert f"port {place.port}: Address already in use" in place.open()
        place.witness.look()
        assert place.loop.logger.getvalue().count(b"Address already in use") == 1
    place.witness.look()
    assert place.witness.problem == ""
    assert place.ask(place.connect())["boot"] == BOOT


def test_an_heir_waits_for_the_port_without_a_word(place: Place) -> None:
    with socket.create_server((HOST, place.port)):  # the agent of the supervisord before
        place.witness.inherit(SECRET, HOST, place.port)
        place.witness.look()
    place.witness.look()

    assert place.ask(place.connect())["boot"] == BOOT
    assert place.loop.logger.getvalue() == b""


def test_an_agent_with_another_port_moves_it(place: Place) -> None:
    place.open()
    old = place.connect()
    place.ask(old)
    place.port = free_port()
    place.open()
    assert place.is_cut(old)
    assert place.ask(place.connect())["boot"] == BOOT


def test_an_agent_without_peers_ends_it(place: Place) -> None:
    place.open()
    assert place.witness.take("", HOST, place.port) == ""
    assert place.loop.socket_map == {}


def test_no_program_inherits_it(place: Place) -> None:
    place.open()
    place.ask(place.connect())
    assert not [fd for fd in place.loop.socket_map if os.get_inheritable(fd)]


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
def test_who_does_not_know_the_secret_is_cut_without_a_word(place: Place, data: bytes) -> None:
    place.open()
    sock = place.connect()
    sock.send(data)
    assert place.read(sock) == b""


def test_replayed_requests_get_only_a_challenge(place: Place) -> None:
    place.open()
    peer = place.connect()
    attacker = place.connect()
    place.ask(peer)
    first, second = place.sent[peer]
    attacker.send(first)
    assert BOOT.encode() not in place.read(attacker)
    attacker.send(second)
    assert place.read(attacker) == b""


def test_a_request_cannot_be_repeated_on_its_own_connection(place: Place) -> None:
    place.open()
    peer = place.connect()
    place.ask(peer)
    peer.send(place.sent[peer][-1])
    assert place.read(peer) == b""


def test_replayed_requests_do_not_evict_a_peer_and_expire(
    place: Place, monkeypatch: pytest.MonkeyPatch
) -> None:
    place.open()
    peer = place.connect()
    place.ask(peer)
    for _ in range(PEERS_MAX + CHALLENGED_MAX):
        attacker = place.connect()
        attacker.send(place.sent[peer][0])
        place.read(attacker)
    assert len(place.loop.socket_map) == CHALLENGED_MAX + 2
    monkeypatch.setattr(module, "STRANGER_AGE_MAX_S", 0.0)
    place.witness.look()
    assert len(place.loop.socket_map) == 2
    assert place.ask(peer)["boot"] == BOOT


def test_idle_connections_do_not_evict_a_peer_during_its_challenge(place: Place) -> None:
    place.open()
    peer = place.connect()
    place.challenges[peer] = place.exchange(peer, "challenge")
    for _ in range(2 * STRANGERS_MAX):
        place.connect()
        place.loop.until_idle()
    assert place.ask(peer)["boot"] == BOOT


@settings(max_examples=200, deadline=None)
@given(st.lists(st.binary(max_size=300), max_size=5))
def test_any_bytes_are_lived_with(chunks: list[bytes]) -> None:
    place = Place()
    try:
        place.open()
        sock = place.connect()
        for chunk in chunks:
            try:
                sock.send(chunk)
            except (BrokenPipeError, ConnectionResetError):
                break
            place.loop.until_idle()
        assert place.ask(place.connect())["boot"] == BOOT
        assert not place.guard.failures
    finally:
        place.clean()


def test_a_silent_stranger_is_cut_and_a_silent_peer_is_not(
    place: Place, monkeypatch: pytest.MonkeyPatch
) -> None:
    place.open()
    stranger = place.connect()
    peer = place.connect()
    stranger.send(question(SECRET, "0" * 32)[:-1])
    place.ask(peer)
    place.witness.look()
    assert not place.is_cut(stranger)
    monkeypatch.setattr(module, "STRANGER_AGE_MAX_S", 0.0)
    place.witness.look()
    assert place.is_cut(stranger)
    assert not place.is_cut(peer)


def test_a_crowd_of_strangers_keeps_no_peer_out(place: Place) -> None:
    place.open()
    peer = place.connect()
    place.ask(peer)
    for _ in range(10 * STRANGERS_MAX):
        place.connect()
        place.loop.until_idle()
    assert len(place.loop.socket_map) <= STRANGERS_MAX + 2
    assert place.ask(place.connect())["boot"] == BOOT
    assert place.ask(peer)["boot"] == BOOT


def test_of_too_many_peers_the_most_idle_is_cut(place: Place) -> None:
    place.open()
    peers = [place.connect()]
    place.ask(peers[0])
    for _ in range(PEERS_MAX):
        peers.append(place.connect())
        place.ask(peers[-1])
    assert [place.is_cut(peer) for peer in peers] == [True] + [False] * PEERS_MAX


def test_a_peer_that_does_not_read_is_cut(place: Place) -> None:
    place.open()
    place.fate = ("refused", "x" * WHY_CHARACTERS_MAX)
    sock = place.connect()
    place.ask(sock)

    def ask_and_read_nothing() -> bool:
        try:
            request = place.next_request(sock, "0" * 32)
            assert sock.send(request) == len(request)
            place.sent[sock].append(request)
        except BlockingIOError:
            return False
        except (BrokenPipeError, ConnectionResetError):
            return True
        return False

    place.loop.until(ask_and_read_nothing)


def test_without_a_descriptor_left_the_loop_does_not_spin(place: Place) -> None:
    place.open()
    callers = [socket.socket() for _ in range(2)]
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    lowest_free = os.dup(0)
    os.close(lowest_free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (lowest_free, before[1]))
    try:
        for caller in callers:
            caller.connect((HOST, place.port))
        place.loop.until_idle()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
    place.witness.look()
    callers[0].setblocking(False)
    assert place.ask(callers[0])["boot"] == BOOT
    for caller in callers:
        caller.close()
