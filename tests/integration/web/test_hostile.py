"""The HTTP server's handling of malformed, slow and abusive clients."""

from __future__ import annotations

import asyncio
import re
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from starlette.requests import Request

from supvisors.agent.serving.forked import WAITING_MAX
from supvisors.web import limits
from supvisors.web.privileges import Privileges
from supvisors.web.problems import HttpError
from supvisors.web.routes.service import asset_routes
from tests.support.live.harness import descriptors, wait_for
from tests.support.web.connections import is_closed
from tests.support.web.harness import Host, until

GET = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n"
POST = b"POST /api/v1/session HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
CHUNKED = b"Transfer-Encoding: chunked\r\n\r\n"
REFUSED = {
    "two lengths": (400, POST + b"Content-Length: 5\r\n" + CHUNKED + b"0\r\n\r\n"),
    "bare LF": (400, b"GET /healthz HTTP/1.1\r\nHost: localhost\n\r\n"),
    "folded": (400, GET + b"A: b\r\n c\r\n\r\n"),
    "space before colon": (400, GET + b"A : b\r\n\r\n"),
    "two hosts": (400, GET + b"Host: localhost\r\n\r\n"),
    "HTTP/0.9": (400, b"GET /healthz\r\n"),
    "TLS": (400, b"\x16\x03\x01\x02\x00"),
    "bad chunk": (400, POST + CHUNKED + b"zz\r\n"),
    "long header": (431, GET + b"A: " + b"b" * 17_000 + b"\r\n\r\n"),
    "endless header": (431, GET + b"A: " + b"b" * 40_000),
    "long URL": (414, b"GET /" + b"a" * 5000 + b" HTTP/1.1\r\nHost: localhost\r\n\r\n"),
}


def exchange(host: Host, data: bytes) -> bytes:
    """Send raw bytes and return everything received until the server closes the connection."""
    with host.anonymous.connect() as sock, sock.makefile("rb") as answer:
        sock.sendall(data)
        return answer.read()


@pytest.mark.parametrize("before", [b"", GET + b"\r\n"], ids=["first", "pipelined"])
@pytest.mark.parametrize("case", REFUSED)
def test_malformed_http_is_rejected_and_the_connection_closed(
    host: Host, case: str, before: bytes
) -> None:
    status, data = REFUSED[case]
    answer = exchange(host, before + data)
    assert re.findall(rb"HTTP/1.1 (\d+) ", answer) == [
        *([b"200"] if before else []),
        b"%d" % status,
    ]
    assert b"application/problem+json" in answer
    rejection = answer[answer.rindex(b"HTTP/1.1 ") :].partition(b"\r\n\r\n")[0]
    assert all(re.match(rb"[\w-]+: ", line) for line in rejection.split(b"\r\n")[1:])


@pytest.mark.parametrize(
    "path",
    r"/assets/../server.py /assets/%2e%2e/server.py /assets/page.js%00 /assets\page.js "
    "/../etc/passwd http://localhost/healthz //healthz /assets/ /assets/index.html".split(),
)
def test_only_listed_files_are_served(host: Host, path: str) -> None:
    request = f"GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n"
    assert exchange(host, request.encode()).startswith(b"HTTP/1.1 404")


def test_an_asset_that_is_a_link_is_not_followed(tmp_path: Path) -> None:
    (tmp_path / "index.html").symlink_to(__file__)

    async def get() -> None:
        await asset_routes(Privileges(), str(tmp_path))[0].handle(
            Request({"type": "http", "headers": []})
        )

    with pytest.raises(HttpError, match="refusing to follow a symbolic link") as refused:
        asyncio.run(get())
    assert refused.value.status == 404


@pytest.mark.parametrize(
    ("body", "word"),
    [
        (b'{"colour":1}', "'colour'"),
        (b'{"namespec":"camera"}', "'namespec'"),
        (b'{"wait":true,"wait":false}', "'wait'"),
        (b'{"wait":1}', "'wait'"),
        (b'{"wait":NaN}', "'wait'"),
        (b'{"args":null}', "'args'"),
        (rb'{"args":"\ud800"}', "'args'"),
        (rb'{"args":"\u0000"}', "'args'"),
        (b'{"args":"\xff"}', "'args'"),
        (rb'{"\ud800":1}', r"\ud800"),
        (b"[1]", "must be a JSON object"),
        pytest.param(b"[" * 60_000, "not valid JSON", id="deep"),
    ],
)
def test_an_invalid_body_is_rejected_with_the_offending_key(
    host: Host, body: bytes, word: str
) -> None:
    host.alice.post("processes/radio/start", body).assert_error(422, word)
    assert host.supervisord.info("radio")["start"] == 0


def test_wrong_methods_media_types_and_sizes_are_rejected(host: Host) -> None:
    path = "processes/radio/start"
    wrong = host.alice.get(path)
    wrong.assert_error(405)
    assert wrong.headers["allow"] == "POST"
    host.alice.call("POST", path).assert_error(415)
    host.alice.call("POST", path, b"{}", Content_Type="text/plain").assert_error(415)
    host.alice.post(path, b" " * 65_537).assert_error(413)
    host.alice.post(f"{path}?wait=false").assert_error(422, "'wait'")
    host.alice.get("cluster/history?seconds=1&seconds=2").assert_error(422, "'seconds'")
    with host.anonymous.connect() as sock:
        sock.sendall(POST + CHUNKED + b"10001\r\n" + b" " * 0x10001)
        assert sock.recv(12) == b"HTTP/1.1 413"


def test_slow_callers_are_closed_and_others_served(host: Host) -> None:
    with ExitStack() as stack:
        began_s = time.monotonic()
        silent, half, drip, body = (stack.enter_context(host.anonymous.connect()) for _ in range(4))
        half.sendall(GET)
        drip.sendall(GET + b"\r\n" + GET + b"A: ")
        body.sendall(POST + b"Content-Length: 60000\r\n\r\n")

        def are_closed(*socks: socket.socket) -> bool:
            assert host.anonymous.get("/healthz").status == 200
            for sock in (drip, body):
                with suppress(OSError):
                    sock.send(b" ")
            return all(map(is_closed, socks))

        wait_for(lambda: are_closed(silent, half, drip), every_s=0.5)
        assert time.monotonic() - began_s >= limits.HEADER_TIMEOUT_S
        wait_for(lambda: are_closed(body), every_s=0.5)


def test_idle_connections_are_evicted_but_streams_stay_open(host: Host) -> None:
    with host.alice.stream() as messages, ExitStack() as stack:
        for _ in range(500):
            stack.enter_context(host.anonymous.connect())
        assert host.alice.post("processes/camera/restart").json["done"]
        assert len(descriptors(host.pid())) < limits.CONNECTIONS_MAX + 50
        until(messages, "event", name="camera")


def test_anonymous_callers_cannot_use_up_all_connections(host: Host) -> None:
    with ExitStack() as stack:
        for _ in range(limits.ANONYMOUS_MAX):
            stack.enter_context(host.anonymous.stream("events?header=event"))
        host.anonymous.get("me").assert_error(429, "use a token")
        assert host.alice.get("me").status == 200
    wait_for(lambda: host.alice.metric("readers", kind="ndjson") == 0)
    wait_for(lambda: host.anonymous.get("me").status == 200)


def test_anonymous_dry_runs_do_not_block_a_caller_with_a_token(host: Host) -> None:
    path = "addresses/alpha/loss"
    statuses = set[int]()
    is_over = threading.Event()

    def flood() -> None:
        while not is_over.is_set():
            statuses.add(host.anonymous.get(path).status)

    with ThreadPoolExecutor(3 * WAITING_MAX) as pool:
        for _ in range(3 * WAITING_MAX):
            pool.submit(flood)
        try:
            wait_for(lambda: 503 in statuses, "the anonymous queue is full")
            assert [host.alice.get(path).status for _ in range(5)] == [200] * 5
        finally:
            is_over.set()


def test_anonymous_clients_that_never_read_are_evicted(host: Host) -> None:
    with ExitStack() as stack:
        for _ in range(limits.CONNECTIONS_MAX):
            sock = stack.enter_context(host.anonymous.connect())
            sock.sendall(b"GET /api/v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n" * 30)
            assert sock.recv(1)
        assert host.alice.status_of("me") == 200
