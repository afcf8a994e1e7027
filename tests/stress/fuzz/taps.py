"""Fuzzes the tap, through which the agent's user sends data to a supervisord that runs as root.

At worst the sender's connection is closed. The loop must not block or spin, other readers must
receive the next record, and a pending call may only get a valid XML-RPC result or a fault.
"""

from __future__ import annotations

import contextlib
import json
import random
from pathlib import Path
from typing import Any, Final

from supervisor.http import NOT_DONE_YET
from supervisor.xmlrpc import RPCError, xmlrpc_marshal

from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.tap.ring import TAP_VERSION
from supvisors.plugin.tap.server import CommandConnection
from tests.stress.fuzz.target import FuzzTarget, mutate
from tests.support.plugin.tapserver import BOOT, Tap, shape

OPENINGS: Final[tuple[dict[str, Any], ...]] = (
    {"open": "commands", "v": TAP_VERSION},
    {"open": "stream", "v": TAP_VERSION, "after": [BOOT, 3]},
)
LINES: Final[tuple[dict[str, Any], ...]] = (
    {"type": "beat"},
    {"type": "serves"},
    {"type": "refused", "text": "no"},
    {"type": "waits", "text": "not yet"},
    {"type": "disabled", "names": ["shop:web"]},
    {
        "do": "start",
        "id": 1,
        "namespec": "shop:web",
        "extra_args": "-v",
        "cause": ["operator", "x", "", ""],
    },
    {"type": "answer", "id": 1, "fault": "FAILED", "text": "no\u001b"},
    {"type": "answer", "id": 1, "result": {"a": [1, None, 1.5, 2**40, "x"]}},
)


class Taps(FuzzTarget):
    """Opens one connection and sends a few mutated lines per step."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._tap = Tap(directory)
        self._tap.received = self  # type: ignore[assignment]  # it receives each line
        self._reader = self._tap.stream()
        self._tap.read_all(self._reader)
        self._calls = PendingCalls(lambda: "nobody answers", lambda: self._tap.listener.commands)
        self._number = 0

    def append(self, received: tuple[CommandConnection, dict[str, Any]]) -> None:
        """Take a line as supervisord does."""
        if received[1].get("type") == "answer":
            self._calls.handle_response(received[1])

    def try_input(self) -> str:
        rng = self.rng
        tap = self._tap
        opening = json.dumps(rng.choice(OPENINGS)).encode()
        if rng.random() < 0.2:
            opening = mutate(opening, [opening], rng)
        peer = tap.connect()
        peer.send(opening + b"\n")
        tap.loop.until_idle()
        ask = self._call()
        lines = [json.dumps(self._line()).encode() for _ in range(rng.randint(1, 4))]
        lines = [mutate(line, lines, rng) if rng.random() < 0.7 else line for line in lines]
        self.last_input = (opening, lines)
        with contextlib.suppress(BrokenPipeError):  # its first line was enough
            peer.send(b"\n".join(lines) + b"\n")
        tap.loop.until_idle()
        word = _answer(ask) if ask is not None else "no call"
        tap.append()
        assert len(shape(tap.read_all(self._reader))) == 1
        is_cut = tap.is_ended(peer)
        peer.close()
        tap.loop.until(lambda: len(tap.loop.socket_map) == 2)
        return f"cut, {word}" if is_cut else word

    def _call(self) -> Any:
        if self._tap.listener.commands is None:
            return None
        self._number += 1
        return self._calls.forward("get_status", ())

    def _line(self) -> dict[str, Any]:
        line = dict(self.rng.choice(LINES))
        return {**line, "id": self._number} if "id" in line else line

    def close(self) -> None:
        self._tap.clean()


def _answer(ask: Any) -> str:
    """Return a label for the current outcome of a pending call."""
    try:
        value = ask()
    except RPCError:
        return "fault"
    if value is NOT_DONE_YET:
        return "waits"
    xmlrpc_marshal(value).encode()
    return "answered"
