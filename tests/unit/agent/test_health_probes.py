"""The counting of failures, and single attempts against real servers."""

from __future__ import annotations

import asyncio
import ssl
import subprocess
from pathlib import Path

import pytest

from supvisors.agent.checks.probes import AttemptError, probe_http, probe_tcp
from supvisors.agent.checks.schedule import (
    FailureCounts,
    PauseDetector,
    aligned_delay_s,
    first_delay_s,
)
from supvisors.domain.runs import CheckOutcome
from tests.support.ports import free_port


def fail(
    counts: FailureCounts, began_s: float = 10, resumed_s: float = 0, *, is_unmet: bool = False
) -> CheckOutcome | None:
    return counts.fail(
        "liveness", began_s=began_s, resumed_s=resumed_s, has_unmet_requires=is_unmet
    )


def test_only_consecutive_failures_reach_the_limit() -> None:
    counts = FailureCounts({"liveness": 2, "memory_limit": 2})
    assert fail(counts) is None
    assert counts.succeed("liveness") is None
    assert [fail(counts), fail(counts)] == [None, CheckOutcome.FAILED]
    assert counts.succeed("memory_limit") is None
    assert counts.succeed("liveness") is CheckOutcome.RECOVERED


def test_pause_and_unmet_requires_reset_the_failure_count() -> None:
    counts = FailureCounts({"liveness": 2})
    assert [fail(counts), fail(counts, is_unmet=True), fail(counts)] == [None] * 3
    pauses = PauseDetector(9)
    assert [pauses.observe(at_s) for at_s in (9.5, 10, 20, 20.5)] == [9, 9, 20, 20]
    assert [fail(counts, 10, 20), fail(counts, 21, 20)] == [None, None]
    assert fail(counts, 22, 20) is CheckOutcome.FAILED


def test_restart_needs_failures_since_the_last_pause_or_unmet_requires() -> None:
    for resumed_s, is_unmet in ((20, False), (0, True)):
        counts = FailureCounts({"liveness": 1})
        assert not counts.has_failed(resumed_s=0, has_unmet_requires=False)
        fail(counts)
        assert counts.has_failed(resumed_s=0, has_unmet_requires=False)
        assert not counts.has_failed(resumed_s=resumed_s, has_unmet_requires=is_unmet)
        assert not counts.has_failed(resumed_s=resumed_s, has_unmet_requires=False)


def test_element_that_cannot_be_checked_prevents_a_recovery_only_if_it_has_failed() -> None:
    counts = FailureCounts({"liveness": 1, "memory_limit": 2})
    fail(counts)
    counts.skip("liveness")
    counts.skip("memory_limit")
    assert not counts.is_satisfied
    assert counts.succeed("liveness") is CheckOutcome.RECOVERED


def test_first_attempts_are_spread_over_the_period() -> None:
    seconds = [int(first_delay_s(f"shop:web_{number}", 10)) for number in range(500)]
    assert all(25 <= seconds.count(second) <= 75 for second in range(10))


def test_attempts_that_are_due_at_about_the_same_time_begin_together() -> None:
    begins_s = [now_s + aligned_delay_s(now_s, 10) for now_s in (99.96, 100.0, 100.04, 100.06)]
    assert begins_s == pytest.approx([110.0, 110.0, 110.0, 110.1])


def ask_http(response: bytes, context: ssl.SSLContext | None = None) -> str:
    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if (await reader.readuntil(b"\r\n\r\n")).startswith(b"GET /a?b HTTP/1.1\r\nHost: local"):
            writer.write(response)
        writer.close()

    async def ask() -> str:
        port = free_port()
        async with await asyncio.start_server(respond, "127.0.0.1", port, ssl=context):
            return await probe_http(f"http{'s' if context else ''}://localhost:{port}/a?b")

    return asyncio.run(ask())


@pytest.mark.parametrize(
    ("response", "failure"),
    [
        (b"HTTP/1.0 200 OK\r\n", ""),
        (b"HTTP/1.1 302 Found\r\n\r\n", "status 302 without a Location header"),
        (b"HTTP/1.1 400 secret\r\n\r\n", "status 400"),
        (b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\nHTTP/1.1 503 No\r\n\r\n", "status 503"),
        (b"", "the response is not HTTP"),
        (b"x" * 70_000, "the response is not HTTP"),
    ],
    ids=["ok", "redirect", "error", "interim", "empty", "endless line"],
)
def test_http_check_passes_only_for_a_successful_status(response: bytes, failure: str) -> None:
    assert ask_http(response) == failure


@pytest.mark.parametrize(
    ("location", "failure"),
    [
        ("/200", ""),
        ("200?a b", ""),
        ("/500", "status 500"),
        ("http://127.0.0.1:{port}/200", ""),
        ("http://shop.example.com/200", ""),
        ("http://shop.example.com:{port}/500", "status 500"),
        ("/301", "more than 5 redirects"),
        ("http://localhost:1/200", "redirected to another host, port or scheme"),
        ("//other.example.com:{port}/200", "redirected to another host, port or scheme"),
        ("https://shop.example.com/200", "redirected to another host, port or scheme"),
        ("http://[/", "the response is not HTTP"),
    ],
)
def test_http_check_follows_redirects_on_its_server_with_its_headers(
    location: str, failure: str
) -> None:
    port = free_port()

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        first, *headers = (await reader.readuntil(b"\r\n\r\n")).decode().splitlines()
        _, path, _ = first.split()
        ours = [line for line in headers if line.startswith(("Host", "X-"))]
        status = path[1:4] if ours == ["Host: shop.example.com", "X-Key: 1"] else 400
        writer.write(f"HTTP/1.1 {status} \r\nlocation: {location.format(port=port)}\r\n".encode())
        writer.close()

    async def ask() -> str:
        headers = [("host", "shop.example.com"), ("X-Key", "1")]
        async with await asyncio.start_server(respond, "127.0.0.1", port):
            return await probe_http(f"http://localhost:{port}/301", headers)

    assert asyncio.run(ask()).partition(". Hint")[0] == failure


@pytest.mark.needs("openssl")
def test_https_check_accepts_any_certificate(tmp_path: Path) -> None:
    pem = tmp_path / "both.pem"
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=other -keyout - -out -"
    pem.write_bytes(subprocess.run(command.split(), capture_output=True, check=True).stdout)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    assert ask_http(b"HTTP/1.1 204 No Content\r\n\r\n", context) == ""


def test_closed_port_fails_but_an_impossible_port_is_no_result() -> None:
    assert asyncio.run(probe_tcp(f"localhost:{free_port()}")) == "connection refused"
    with pytest.raises(AttemptError, match="80100 is not a port"):
        asyncio.run(probe_tcp("127.0.0.1:80100"))
