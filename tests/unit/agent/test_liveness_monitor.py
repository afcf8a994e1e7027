"""Tests the agent's liveness prober against the plugin's probe port, over real TCP.

A live supervisord must be reported as alive and a dead one as gone. No other fault may be reported
as a death.
"""

from __future__ import annotations

import asyncio
import contextlib
import select
import threading
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Literal

import pytest

from supvisors.agent.network import liveness_monitor as module
from supvisors.agent.network.liveness_monitor import REFUSALS, PeerProber
from supvisors.agent.supervisord.orphan_keeper import OrphanProbeServer
from supvisors.bus.endpoint import Resolver
from supvisors.config import PROBE_PORT_OFFSET, AddressEntry
from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.outputs import ProbeTarget
from supvisors.daemon.log import Log
from supvisors.plugin.guard import Guard
from supvisors.supervision.liveness_probe import ProbePort
from tests.support.agent.tapserver import TIMEOUT_S, async_test
from tests.support.plugin.tapserver import BOOT, Loop
from tests.support.ports import HOST, internal_port

SECRET = "5e" * 32
ALIVE = ProbeReport("beta", "lives", BOOT, "runs", "")
GONE = ProbeReport("beta", "gone")
SILENT = ProbeReport("beta", "silent")


class Supervisord:
    """A probe port in its own thread, which the test can freeze, reload and kill."""

    def __init__(self, port: int, host: str = HOST) -> None:
        self.fate = ("runs", "")
        self._loop = Loop()
        self._probe_port = ProbePort(Guard(), BOOT, lambda: self.fate)
        self._probe_port.begin(self._loop.socket_map)
        assert self._probe_port.configure(SECRET, host, port + PROBE_PORT_OFFSET) == ""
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
            self._loop.run_once(0.01)

    def kill(self) -> None:
        self.freeze()
        self._probe_port.close(reloads=False)

    async def kill_during_reconnection(self) -> None:
        """Close the connections first, and the port when the kernel has queued a new connection.

        The kernel closes the sockets of a dying process one by one, and a peer can be faster.
        """
        self.freeze()
        for client in list(self._probe_port._clients):
            client.close()

        listener = self._probe_port._sock
        assert listener is not None
        async with asyncio.timeout(TIMEOUT_S):
            while not select.select([listener], [], [], 0)[0]:
                await asyncio.sleep(0)
        self.kill()

    def stop_to_reload(self) -> None:
        self.freeze()
        self._probe_port.close(reloads=True)

    def go_on(self) -> None:
        self._probe_port.begin(self._loop.socket_map)
        self.resume()


class Peer:
    """A prober that the test polls by hand, with the reports that it has produced."""

    def __init__(self, port: int, host: str = HOST, names: Resolver | None = None) -> None:
        self.reports: list[ProbeReport] = []
        entry = AddressEntry("beta", host, port)
        self.prober = PeerProber(entry, names or Resolver(), self.reports.append)

    def set_target(self, *, ask: bool = True, secret: str = SECRET) -> None:
        self.prober.set_target(ProbeTarget("beta", secret, ask))

    async def until(self, condition: Callable[[], object]) -> None:
        """Poll the prober until a condition holds."""
        async with asyncio.timeout(TIMEOUT_S):
            while not condition():
                await asyncio.sleep(0.01)
                self.prober.poll()

    async def until_reported(self, reports: ProbeReport) -> None:
        """Clear the reports, then poll until the given report arrives."""
        self.reports.clear()
        await self.until(lambda: reports in self.reports)

    async def settle(self) -> None:
        """Wait, without polling, until no connection attempt or probe is pending."""
        prober = self.prober
        while prober._connecting or (prober._connection and prober._connection.is_waiting):
            await asyncio.sleep(0.001)


@contextlib.asynccontextmanager
async def two(host: str = HOST) -> AsyncIterator[tuple[Supervisord, Peer]]:
    port = internal_port()
    supervisord = Supervisord(port, host)
    peer = Peer(port, host)
    try:
        yield supervisord, peer
    finally:
        peer.prober.close()
        supervisord.kill()


# --- reports -------------------------------------------------------------------------------


@pytest.mark.parametrize("host", [HOST, "::1", "localhost"])
@async_test
async def test_probe_reports_a_live_supervisord_and_the_state_of_its_agent(host: str) -> None:
    async with two("*" if host == "localhost" else host) as (supervisord, peer):
        peer.prober._host = host
        peer.set_target()
        await peer.until_reported(ALIVE)
        supervisord.fate = ("refused", "event_port = 'sixty'")
        refused = ProbeReport("beta", "lives", BOOT, "refused", "event_port = 'sixty'")
        await peer.until_reported(refused)
        # This test polls every 10 ms, and a response may take longer.
        assert set(peer.reports) <= {ALIVE, refused, SILENT}


@pytest.mark.parametrize(
    ("name", "reported_ip"), [("-beta.invalid", HOST), ("127.0.0.2", HOST), (HOST, "127.0.0.2")]
)
@async_test
async def test_the_probe_tries_the_reported_ip_address_and_the_name(
    name: str, reported_ip: str
) -> None:
    port = internal_port()
    supervisord = Supervisord(port)
    clone = Supervisord(port, "127.0.0.2")
    clone._probe_port.secret = "another"
    peer = Peer(port, name)
    try:
        peer.prober.set_target(ProbeTarget("beta", SECRET, True, reported_ip, port))
        await peer.until_reported(ALIVE)
    finally:
        peer.prober.close()
        supervisord.kill()
        clone.kill()


@pytest.mark.slow
@async_test
async def test_idle_probe_connection_reports_nothing_until_supervisord_dies() -> None:
    async with two() as (supervisord, peer):
        peer.set_target(ask=False)
        await peer.until(lambda: peer.prober._proven_ip)
        for _ in range(20):
            peer.prober.poll()
            await asyncio.sleep(0)
        assert peer.reports == []
        supervisord.kill()
        async with asyncio.timeout(TIMEOUT_S):
            while not peer.reports:  # without polling
                await asyncio.sleep(0.001)
        assert peer.reports == [GONE]


@async_test
async def test_supervisord_that_resets_a_new_connection_as_it_dies_is_reported_gone() -> None:
    async with two() as (supervisord, peer):
        supervisord.fate = ("stopped", "")  # no agent can take over the port
        peer.set_target()
        await peer.until_reported(ProbeReport("beta", "lives", BOOT, "stopped"))
        await peer.settle()

        await supervisord.kill_during_reconnection()

        await peer.until_reported(GONE)


@async_test
async def test_unresponsive_probe_port_is_retried_rarely_until_the_core_requests_a_probe() -> None:
    peer = Peer(internal_port())
    tries = 0
    peer.set_target(ask=False)
    for _ in range(60):
        await peer.settle()
        peer.prober.poll()
        tries += peer.prober._connecting is not None
    assert 3 <= tries <= 8
    await peer.settle()
    peer.set_target()
    await peer.settle()
    assert peer.reports == [SILENT]


@pytest.mark.slow
@async_test
async def test_returning_supervisord_is_reported_alive_without_a_probe_request() -> None:
    async with two() as (supervisord, peer):
        peer.set_target(ask=False)
        await peer.until(lambda: peer.prober._proven_ip)
        supervisord.kill()
        await peer.until_reported(GONE)
        supervisord.go_on()
        await peer.until_reported(ALIVE)


@async_test
async def test_frozen_supervisord_is_reported_silent_until_it_resumes() -> None:
    async with two() as (supervisord, peer):
        peer.set_target()
        await peer.until_reported(ALIVE)
        supervisord.freeze()
        await peer.until_reported(SILENT)
        await peer.until_reported(SILENT)
        assert GONE not in peer.reports
        supervisord.resume()
        await peer.until_reported(ALIVE)


@async_test
async def test_probe_reconnects_after_a_response_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "RESPONSE_TIMEOUT_S", 0.1)
    async with two() as (supervisord, peer):
        peer.set_target()
        await peer.until_reported(ALIVE)
        supervisord.freeze()
        line = peer.prober._connection
        await peer.until(lambda: peer.prober._connection not in (line, None))
        assert GONE not in peer.reports
        supervisord.resume()
        await peer.until_reported(ALIVE)


@pytest.mark.parametrize(
    ("fate", "agent", "why"),
    [(("sleeps", "a\nb"), "runs", "a b"), (("stopped", ""), "stopped", "")],
)
@async_test
async def test_probe_sanitises_unknown_agent_states_and_multiline_reasons(
    fate: tuple[str, str], agent: Literal["runs", "stopped"], why: str
) -> None:
    async with two() as (supervisord, peer):
        supervisord.fate = fate
        peer.set_target()
        await peer.until_reported(ProbeReport("beta", "lives", BOOT, agent, why))


@async_test
async def test_malformed_probe_response_counts_as_silent() -> None:
    async with two() as (supervisord, peer):
        supervisord.fate = (7, [])  # type: ignore[assignment]
        peer.set_target()
        await peer.until_reported(SILENT)
        supervisord.fate = ("runs", "")
        await peer.until_reported(ALIVE)


@pytest.mark.parametrize("hands_over", [False, True])
@async_test
async def test_agent_responds_to_probes_after_its_supervisord_died(
    monkeypatch: pytest.MonkeyPatch, hands_over: bool
) -> None:
    monkeypatch.setattr(module, "TAKEOVER_S", TIMEOUT_S)
    async with two() as (supervisord, peer):
        peer.set_target()
        await peer.until_reported(ALIVE)
        supervisord.kill()
        await peer.until(lambda: peer.prober._refused_count > REFUSALS)  # the agent is slow
        stand_in = OrphanProbeServer(BOOT, (SECRET, HOST, peer.prober._port), Log())
        await peer.until(lambda: ProbeReport("beta", "lives", BOOT, "orphaned") in peer.reports)
        await peer.settle()
        assert GONE not in peer.reports

        stand_in.close(hands_over=hands_over)

        await peer.until(lambda: peer.prober._refused_count > REFUSALS)
        assert (GONE in peer.reports) is not hands_over


@async_test
async def test_recovered_agent_gets_the_takeover_grace_period_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "TAKEOVER_S", TIMEOUT_S)
    async with two() as (supervisord, peer):
        supervisord.fate = ("dies", "")
        peer.set_target()
        await peer.until(lambda: ProbeReport("beta", "lives", BOOT, "dies") in peer.reports)
        await peer.settle()
        peer.prober.set_target(ProbeTarget("beta", SECRET, ask=False))
        supervisord.kill()
        await peer.until(lambda: peer.prober._refused_count > REFUSALS or GONE in peer.reports)
        assert GONE not in peer.reports


@async_test
async def test_reloading_supervisord_is_not_reported_gone() -> None:
    async with two() as (supervisord, peer):
        peer.set_target()
        await peer.until_reported(ALIVE)
        await peer.settle()  # the reload notice is signed for the last probe that the port has read
        peer.reports.clear()
        supervisord.stop_to_reload()
        await peer.until(lambda: peer.prober._refused_count > REFUSALS)
        assert GONE not in peer.reports
        supervisord.go_on()
        await peer.until_reported(ALIVE)


@pytest.mark.slow
@async_test
async def test_supervisord_that_never_finishes_reloading_is_reported_gone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "RELOAD_S", 0.5)
    async with two() as (supervisord, peer):
        peer.set_target()
        await peer.until_reported(ALIVE)
        supervisord.stop_to_reload()
        await peer.until_reported(GONE)


# --- faults that are not a death -----------------------------------------------------------


@async_test
async def test_refused_connection_is_not_a_death_if_the_port_never_responded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "UNREACHED_S", 0.0)
    peer = Peer(internal_port())
    peer.set_target()
    for _ in range(REFUSALS + 1):
        await peer.until_reported(SILENT)
    assert GONE not in peer.reports
    assert peer.prober.warning() is None, "the core warns about unreachable hosts"
    peer.set_target(ask=False)
    warning = peer.prober.warning()
    assert warning is not None
    assert warning.code == "probe_port_unreachable"
    assert "firewall" in warning.hint
    peer.prober.close()


@async_test
async def test_outage_of_the_network_is_not_blamed_on_a_firewall_afterwards() -> None:
    peer = Peer(internal_port())
    peer.set_target()
    for _ in range(5):
        await peer.until_reported(SILENT)
    peer.prober._unreached_since_s -= module.UNREACHED_S

    peer.set_target(ask=False)
    assert peer.prober.warning() is None
    peer.prober.close()


@async_test
async def test_the_warning_names_a_failed_lookup_instead_of_the_firewall(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "UNREACHED_S", 0.0)
    peer = Peer(internal_port(), "-beta.invalid")  # rejected without a DNS query
    peer.set_target()
    await peer.until_reported(SILENT)
    peer.set_target(ask=False)
    assert "-beta.invalid does not resolve" in str(peer.prober.warning())
    peer.prober.close()


@async_test
async def test_supervisord_with_another_secret_counts_as_silent() -> None:
    async with two() as (_, peer):
        peer.set_target(secret="0" * 64)
        for _ in range(3):
            await peer.until_reported(SILENT)
        assert set(peer.reports) == {SILENT}


@pytest.mark.parametrize("words", [b"", b"\n", b"0 {}\n", b"\xff" * 100_000, b"HTTP/1.1 400\r\n"])
@async_test
async def test_foreign_server_on_the_probe_port_counts_as_silent(words: bytes) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(words)
        writer.close()

    port = internal_port()
    async with await asyncio.start_server(answer, HOST, port + PROBE_PORT_OFFSET):
        peer = Peer(port)
        peer.set_target()
        for _ in range(3):
            await peer.until_reported(SILENT)
        assert set(peer.reports) == {SILENT}
        await peer.settle()  # otherwise the server's end of a connection stays open
        peer.prober.close()


@async_test
async def test_probe_succeeds_once_the_host_name_resolves() -> None:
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
        peer.set_target()
        await peer.until_reported(SILENT)
        known += ["127.0.0.9", HOST]
        await peer.until_reported(ALIVE)
    finally:
        peer.prober.close()
        supervisord.kill()
