"""Drives Debian's Firefox through WebDriver BiDi, as Playwright sends commands that it lacks."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

from websockets.sync.client import ClientConnection, connect

from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.ports import free_port
from tests.support.ui.browser import VIOLATIONS
from tests.support.web.harness import running


class FirefoxTab:
    """A tab of Firefox. `faults` collects its script errors and CSP violations."""

    def __init__(self, connection: ClientConnection) -> None:
        self.faults: list[str] = []
        self._connection = connection
        self._ids = count()
        self._call("session.new", capabilities={})
        self._call("session.subscribe", events=["log.entryAdded"])
        self._call("script.addPreloadScript", functionDeclaration=f"() => {{ {VIOLATIONS} }}")
        self._context = self._call("browsingContext.create", type="tab")["context"]

    def _call(self, method: str, **params: object) -> Any:
        number = next(self._ids)
        self._connection.send(json.dumps({"id": number, "method": method, "params": params}))
        while (message := json.loads(self._connection.recv(TIMEOUT_S))).get("id") != number:
            if message["params"]["type"] == "javascript":
                self.faults.append(message["params"]["text"])
        assert message["type"] == "success", message
        return message["result"]

    def open(self, url: str, viewport: Mapping[str, object]) -> None:
        self._call("browsingContext.setViewport", context=self._context, viewport=viewport)
        self._call("browsingContext.navigate", context=self._context, url=url, wait="complete")

    def evaluate(self, expression: str) -> Any:
        """Return the value of a JavaScript expression, which must be representable as JSON."""
        response = self._call(
            "script.evaluate",
            expression=f"JSON.stringify(({expression}) ?? null)",
            target={"context": self._context},
            awaitPromise=False,
        )
        assert response["type"] == "success", response
        return json.loads(response["result"]["value"])

    def click(self, x: int, y: int) -> None:
        """Move the mouse to a point of the viewport, and click."""
        steps = [
            {"type": "pointerMove", "x": x, "y": y},
            {"type": "pointerDown", "button": 0},
            {"type": "pointerUp", "button": 0},
        ]
        mouse = {"type": "pointer", "id": "mouse", "actions": steps}
        self._call("input.performActions", context=self._context, actions=[mouse])

    def type(self, text: str) -> None:
        steps = [{"type": kind, "value": key} for key in text for kind in ("keyDown", "keyUp")]
        keyboard = {"type": "key", "id": "keyboard", "actions": steps}
        self._call("input.performActions", context=self._context, actions=[keyboard])


@contextmanager
def firefox(directory: Path) -> Iterator[FirefoxTab]:
    """Launch Firefox with its profile in `directory`. A script error fails the test."""
    directory.mkdir()
    port = free_port()
    options = ["--headless", "--no-remote", f"--remote-debugging-port={port}"]
    command = ["firefox-esr", *options, "--profile", str(directory)]
    errors = directory / "output.err"
    with running(command, directory / "output.log", HOME=str(directory)):
        wait_for(lambda: "BiDi listening" in errors.read_text(), errors.read_text, 3 * TIMEOUT_S)
        with connect(f"ws://127.0.0.1:{port}/session", proxy=None) as connection:
            yield (tab := FirefoxTab(connection))
            tab.evaluate("0")  # its last errors arrive
            assert not tab.faults, tab.faults
