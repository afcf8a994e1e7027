"""The agent's end of a witness, against the plugin's own over real TCP: what lives is told as
living, what is dead as gone within moments, and nothing but a death is ever told as one.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Literal

import pytest

from supvisors.agent import liveness_monitor as module
from supvisors.agent.liveness_monitor import REFUSALS, PeerProber
from supvisors.agent.orphan_keeper import OrphanProbeServer
from supvisors.bus.endpoint import Resolver
from supvisors.config import PROBE_PORT_OFFSET, AddressEntry
from supvisors.core.inputs import ProbeReport
from supvisors.core.outputs import ProbeTarget
from supvisors.plugin.guard import Guard
from supvisors.shared.liveness_probe import ProbePort
from supvisors.system.log import Log
from tests.agent.tapserver import TIMEOUT_S, story
from tests.plugin.tapserver import BOOT, Loop
from tests.ports import HOST, internal_port

SECRET = "5e" * 32
LIVES = ProbeReport("beta", "lives", BOOT, "runs", "")
GONE = ProbeReport("beta", "gone")
SILENT = ProbeReport("beta", "silent")


class Supervisord:
    """A witness in a loop of its own thread, which can be frozen, reloaded and killed."""

    def __init__(self, port: int, host: str = HOST) -> None:
        self.fate = ("runs", "")
        self._loop = Loop()
        self._witness = ProbePort(Guard(), BOOT, lambda: self.fate)
        self._witness.begin(self._loop.socket_map)
        assert self._witness.take(SECRET, host, port + PROBE_PORT_OFFSET) == ""
        self.resume()

    def resume(self) -> None:
        self._is_frozen = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def freeze(self) -> None:
        self._is_frozen.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._is_frozen.is_set():
            self._loop.turn(0.01)

    def kill(self) -> None:
        self.freeze()
        self._witness.end(reloads=False)

    def stop_to_reload(self) -> None:
        self.freeze()
        self._witness.end(reloads=True)

    def go_on(self) -> None:
        self._witness.begin(self._loop.socket_map)
        self.resume()


class Peer:
    """An attendant whose ticks the test makes, and what it told."""

    def __init__(self, port: int, host: str = HOST, names: Resolver | None = None) -> None:
        self.told: list[ProbeReport] = []
        entry = AddressEntry("beta", host, port)
        self.attendant = PeerProber(entry, names or Resolver(), self.told.append)

    def attend(self, *, ask: bool = True, secret: str = SECRET) -> None:
        self.attendant.attend(ProbeTarget("beta", secret, ask))

    async def until(self, condition: Callable[[], object]) -> None:
        """Let ticks pass until a condition holds."""
        async with asyncio.timeout(TIMEOUT_S):
            while not condition():
                await asyncio.sleep(0.01)
                self.attendant.look()

    async def until_told(self, told: ProbeReport) -> None:
        """Forget what was told, and wait until it is this."""
        self.told.clear()
        await self.until(lambda: told in self.told)

    async def settle(self) -> None:
        """Wait, without a tick, until no connection and no question is under way."""
        attendant = self.attendant
        while attendant._connecting or (attendant._line and attendant._line.waits):
            await asyncio.sleep(0.001)


@contextlib.asynccontextmanager
async def two(host: str = HOST) -> AsyncIterator[tuple[Supervisord, Peer]]:
    port = internal_port()
    supervisord = Supervisord(port, host)
    peer = Peer(port, host)
    try:
        yield supervisord, peer
    finally:
        peer.attendant.close()
        supervisord.kill()


# --- what is told --------------------------------------------------------------------------


@pytest.mark.parametrize("host", [HOST, "::1", "localhost"])
@story
async def test_one_that_lives_says_so_and_what_became_of_its_agent(host: str) -> None:
    async with two("*" if host == "localhost" else host) as (supervisord, peer):
        peer.attendant._host = host
        peer.attend()
        await peer.until_told(LIVES)
        supervisord.fate = ("refused", "event_port = 'sixty'")
        refused = ProbeReport("beta", "lives", BOOT, "refused", "event_port = 'sixty'")
        await peer.until_told(refused)
        # a tick of this test is 10 ms, and an answer may take longer
        assert set(peer.told) <= {LIVES, refused, SILENT}


@pytest.mark.parametrize(
    ("name", "reported_ip"), [("-beta.invalid", HOST), ("127.0.0.2", HOST), (HOST, "127.0.0.2")]
)
@story
async def test_the_probe_tries_the_reported_ip_address_and_the_name(
    name: str, reported_ip: str
) -> None:
    port = internal_port()
    supervisord = Supervisord(port)
    clone = Supervisord(port, "127.0.0.2")
    clone._witness.secret = "another"
    peer = Peer(port, name)
    try:
        peer.attendant.attend(ProbeTarget("beta", SECRET, True, reported_ip, port))
        await peer.until_told(LIVES)
    finally:
        peer.attendant.close()
        supervisord.kill()
        clone.kill()


@story
async def test_one_that_is_only_held_says_nothing_until_it_dies() -> None:
    async with two() as (supervisord, peer):
        peer.attend(ask=False)
        await peer.until(lambda: peer.attendant._proven_ip)
        for _ in range(20):
            peer.attendant.look()
            await asyncio.sleep(0)
        assert peer.told == []
        supervisord.kill()
        async with asyncio.timeout(TIMEOUT_S):
            while not peer.told:  # without a tick
                await asyncio.sleep(0.001)
        assert peer.told == [GONE]


@story
async def test_a_port_that_never_answers_is_tried_rarely_until_the_core_asks() -> None:
    peer = Peer(internal_port())
    tries = 0
    peer.attend(ask=False)
    for _ in range(60):
        await peer.settle()
        peer.attendant.look()
        tries += peer.attendant._connecting is not None
    assert 3 <= tries <= 8
    await peer.settle()
    peer.attend()
    await peer.settle()
    assert peer.told == [SILENT]


@story
async def test_one_that_is_back_lives_even_where_nobody_asks() -> None:
    async with two() as (supervisord, peer):
        peer.attend(ask=False)
        await peer.until(lambda: peer.attendant._proven_ip)
        supervisord.kill()
        await peer.until_told(GONE)
        supervisord.go_on()
        await peer.until_told(LIVES)


@story
async def test_a_frozen_one_is_silent_and_no_answer_is_lost() -> None:
    async with two() as (supervisord, peer):
        peer.attend()
        await peer.until_told(LIVES)
        supervisord.freeze()
        await peer.until_told(SILENT)
        await peer.until_told(SILENT)
        assert GONE not in peer.told
        supervisord.resume()
        await peer.until_told(LIVES)


@story
async def test_a_question_that_got_lost_is_asked_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "ANSWER_TIMEOUT_S", 0.1)
    async with two() as (supervisord, peer):
        peer.attend()
        await peer.until_told(LIVES)
        supervisord.freeze()
        line = peer.attendant._line
        await peer.until(lambda: peer.attendant._line not in (line, None))
        assert GONE not in peer.told
        supervisord.resume()
        await peer.until_told(LIVES)


@pytest.mark.parametrize(
    ("fate", "agent", "why"),
    [(("sleeps", "a\nb"), "runs", "a b"), (("stopped", ""), "stopped", "")],
)
@story
async def test_words_of_a_later_version(
    fate: tuple[str, str], agent: Literal["runs", "stopped"], why: str
) -> None:
    async with two() as (supervisord, peer):
        supervisord.fate = fate
        peer.attend()
        await peer.until_told(ProbeReport("beta", "lives", BOOT, agent, why))


@story
async def test_an_answer_in_another_form_ends_nothing() -> None:
    async with two() as (supervisord, peer):
        supervisord.fate = (7, [])  # type: ignore[assignment]
        peer.attend()
        await peer.until_told(SILENT)
        supervisord.fate = ("runs", "")
        await peer.until_told(LIVES)


@pytest.mark.parametrize("hands_over", [False, True])
@story
async def test_an_agent_answers_for_a_supervisord_that_died(
    monkeypatch: pytest.MonkeyPatch, hands_over: bool
) -> None:
    monkeypatch.setattr(module, "STAND_IN_S", TIMEOUT_S)
    async with two() as (supervisord, peer):
        peer.attend()
        await peer.until_told(LIVES)
        supervisord.kill()
        await peer.until(lambda: peer.attendant._refusals > REFUSALS)  # the agent is slow
        stand_in = OrphanProbeServer(BOOT, (SECRET, HOST, peer.attendant._port), Log())
        await peer.until(lambda: ProbeReport("beta", "lives", BOOT, "orphaned") in peer.told)
        await peer.settle()
        assert GONE not in peer.told

        stand_in.close(hands_over=hands_over)

        await peer.until(lambda: peer.attendant._refusals > REFUSALS)
        assert (GONE in peer.told) is not hands_over


@story
async def test_an_agent_that_is_heard_again_has_its_time_too(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "STAND_IN_S", TIMEOUT_S)
    async with two() as (supervisord, peer):
        supervisord.fate = ("dies", "")
        peer.attend()
        await peer.until(lambda: ProbeReport("beta", "lives", BOOT, "dies") in peer.told)
        await peer.settle()
        peer.attendant.attend(ProbeTarget("beta", SECRET, ask=False))
        supervisord.kill()
        await peer.until(lambda: peer.attendant._refusals > REFUSALS or GONE in peer.told)
        assert GONE not in peer.told


@story
async def test_one_that_reloads_is_not_gone() -> None:
    async with two() as (supervisord, peer):
        peer.attend()
        await peer.until_told(LIVES)
        await peer.settle()  # its last word has the proof for the last question that it read
        peer.told.clear()
        supervisord.stop_to_reload()
        await peer.until(lambda: peer.attendant._refusals > REFUSALS)
        assert GONE not in peer.told
        supervisord.go_on()
        await peer.until_told(LIVES)


@story
async def test_one_that_reloads_and_never_comes_back_is_gone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "RELOAD_S", 0.5)
    async with two() as (supervisord, peer):
        peer.attend()
        await peer.until_told(LIVES)
        supervisord.stop_to_reload()
        await peer.until_told(GONE)


# --- what is no death ----------------------------------------------------------------------


@story
async def test_a_port_that_never_answered_may_refuse_as_a_firewall_does(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "UNREACHED_S", 0.0)
    peer = Peer(internal_port())
    peer.attend()
    for _ in range(REFUSALS + 1):
        await peer.until_told(SILENT)
    assert GONE not in peer.told
    assert peer.attendant.warning() == "", "a host that is not heard is told of by the core"
    peer.attend(ask=False)
    assert (
        "(liveness probe). Hint: open the port in that host's firewall"
    ) in peer.attendant.warning()
    peer.attendant.close()


@story
async def test_the_warning_names_a_failed_lookup_instead_of_the_firewall(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "UNREACHED_S", 0.0)
    peer = Peer(internal_port(), "-beta.invalid")  # rejected without a DNS query
    peer.attend()
    await peer.until_told(SILENT)
    peer.attend(ask=False)
    assert "-beta.invalid does not resolve" in peer.attendant.warning()
    peer.attendant.close()


@story
async def test_another_life_with_another_secret_says_nothing_of_this_one() -> None:
    async with two() as (_, peer):
        peer.attend(secret="0" * 64)
        for _ in range(3):
            await peer.until_told(SILENT)
        assert set(peer.told) == {SILENT}


@pytest.mark.parametrize("words", [b"", b"\n", b"0 {}\n", b"\xff" * 100_000, b"HTTP/1.1 400\r\n"])
@story
async def test_a_stranger_on_the_port_is_no_witness(words: bytes) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(words)
        writer.close()

    port = internal_port()
    async with await asyncio.start_server(answer, HOST, port + PROBE_PORT_OFFSET):
        peer = Peer(port)
        peer.attend()
        for _ in range(3):
            await peer.until_told(SILENT)
        assert set(peer.told) == {SILENT}
        await peer.settle()  # else the stranger's end of a connection stays open
        peer.attendant.close()


@story
async def test_a_host_name_may_be_known_late() -> None:
    known: list[str] = []

    def lookup(host: str) -> Sequence[str]:
        assert host == "beta.example"
        if not known:
            raise OSError("no such host")
        return known

    port = internal_port()
    supervisord = Supervisord(port)
    peer = Peer(port, "beta.example", Resolver(lookup))
    try:
        peer.attend()
        await peer.until_told(SILENT)
        known += ["127.0.0.9", HOST]
        await peer.until_told(LIVES)
    finally:
        peer.attendant.close()
        supervisord.kill()
