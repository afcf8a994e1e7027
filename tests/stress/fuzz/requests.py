"""Fuzzes a real HTTP server and agent with mutated requests and WebSocket messages.

There must be no status 500 and no traceback, and both processes must keep running.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final
from urllib.parse import quote, urlencode

from supvisors.api.table import ROUTED
from supvisors.web.routes.table import OTHER_ROUTES
from tests.stress.fuzz.target import WORDS, FuzzTarget, mutate
from tests.support.live.harness import alive
from tests.support.web.harness import hosted

VALUES: Final = (
    *(
        "",
        "radio",
        "radio:*",
        "alpha",
        "stdout",
        "event",
        "FATAL",
        "1h",
        "0001-01-01",
        "a-1~b-2",
        "no",
    ),
    *("9" * 15, "9" * 30, "1@alpha", "'", "\0", "é\n", "\ud800", "%", "²", "ndjson", "CONFIG"),
    *(0, 1, -1, 4, 2**53 - 1, 1 - 2**53, 2**64, 1.5, True, False, None, ("event",)),
)
LINES: Final = (
    b"Expect: 100-continue|Transfer-Encoding: chunked|Origin: \xff|Upgrade: h2c|"
    b"Accept-Encoding: gzip|"
    b"Last-Event-ID: 0-0~0-0|Idempotency-Key: 1|Accept: application/json|Content-Length: 9"
).split(b"|")
UPGRADE: Final = (
    b"GET /api/v1/live HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: supvisors.v1\r\n"
    b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)
#: Half a request gets no answer.
PATIENCE_S: Final = 0.05


class Requests(FuzzTarget):
    """Sends one request or WebSocket session per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._stack = ExitStack()
        self._host = host = self._stack.enter_context(hosted(directory))
        host.write()
        host.start()
        self._pids = [host.pid(), host.pid("supvisors")]

    def try_input(self) -> str:
        parts = self._frames() if self.rng.random() < 0.3 else [self._request()]
        self.last_input = parts = [self._mutated(part) for part in parts]
        answer = b""
        with self._host.anonymous.connect() as sock:
            sock.settimeout(PATIENCE_S)
            for part in parts:
                with suppress(OSError):
                    sock.sendall(part)
                    answer += sock.recv(65536)
        assert not answer.startswith(b"HTTP/1.1 500"), self._host.log()[-5000:]
        assert all(map(alive, self._pids))
        return answer[9:12].decode() or "no answer"

    def close(self) -> None:
        self._stack.close()

    def _mutated(self, data: bytes) -> bytes:
        words = [*WORDS, *(b"\r\n" + line for line in LINES), b"\r\n\r\n", b"%", b"/"]
        return mutate(data, [data, UPGRADE], self.rng, words) if self.rng.random() < 0.25 else data

    def _values(self, keys: Iterable[str]) -> dict[str, object]:
        return {key: self.rng.choice(VALUES) for key in keys if self.rng.random() < 0.3}

    def _request(self) -> bytes:
        command = self.rng.choice(list(ROUTED.values()))
        other = self.rng.choice(OTHER_ROUTES)
        spec = command if self.rng.random() < 0.6 else other
        keys = [p.name for p in command.parameters if not command.is_in_path(p)]
        values = self._values(
            keys if spec is command else [*other.keys, *(p.name for p in other.body)]
        )
        usual = {"name": "alpha", "namespec": "radio", "address": "alpha"}
        names = usual | self._values(usual)
        path = spec.path.format(
            **{k: quote(str(v), errors="surrogatepass") for k, v in names.items()}
        )
        body = self._mutated(json.dumps(values).encode()) if spec.method == "POST" else b""
        query = "" if body else urlencode(values, errors="surrogatepass")
        head = (
            f"{spec.method} {path}?{query} HTTP/1.1\r\nHost: localhost\r\n"
            f"Authorization: Bearer {self._host.alice.token}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}"
        )
        extra = self.rng.sample(LINES, self.rng.choice((0, 0, 1)))
        return b"\r\n".join([head.encode(), *extra, b"", body])

    def _frames(self) -> list[bytes]:
        spec = self.rng.choice(list(ROUTED.values()))
        requests: list[dict[str, object]] = [
            {"do": spec.name, "params": self._values(each.name for each in spec.parameters)},
            {"watch": self._values(["header", "since", "after", "conflate", "process"])},
            {"tail": {"namespec": "camera", **self._values(["offset", "file", "length"])}},
            self._values(["end", "id", "do", "watch"]),
        ]
        chosen = [{"id": self.rng.randrange(2), **r} for r in self.rng.sample(requests, 2)]
        texts = [
            json.dumps(each).ljust(126) for each in ({"auth": self._host.alice.token}, *chosen)
        ]
        return [
            UPGRADE,
            *(b"\x81\xfe%b\0\0\0\0%b" % (len(t).to_bytes(2), t.encode()) for t in texts),
        ]
