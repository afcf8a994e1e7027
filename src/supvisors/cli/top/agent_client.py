"""Questions and orders to the agent of this host, through its supervisord.

Invariants: an order goes out only after the agent has said that it publishes the stream shown.
"""

from __future__ import annotations

import math
import queue
import threading
from concurrent.futures import Future
from typing import Any, Final

from supvisors.api.results import HistoryEntryBody, SummaryBody
from supvisors.cli.errors import CommandError
from supvisors.cli.remote.names import is_process
from supvisors.cli.remote.server import WAIT_TIMEOUT_S, Server, ask
from supvisors.cli.top.poller import Poller
from supvisors.cli.top.port_reader import STALE_S, PortReader, now_s

#: The pause between two questions grows with their cost, within these bounds.
PAUSE_MIN_S: Final = 1.0
PAUSE_MAX_S: Final = 5.0
TIME_SHARE: Final = 0.05
HISTORY_S: Final = 8 * 3600
#: Two questions for the history overlap by more than a call can take.
OVERLAP_S: Final = 30
OTHER_AGENT: Final = (
    "-c and --port refer to different agents. Hint: use the values of the same host"
)
_ON_HOST: Final = {
    "start": "start_on_host",
    "stop": "stop_on_host",
    "restart": "restart_on_host",
    "move": "move_process",
    "keep": "keep_copy",
}
_NOT_YET: Final = "the agent has not responded yet"
_NO_BOARD: Final = SummaryBody(
    address="", stream="", rules="", master="", quorum=False,
    plans=[], intents=[], conflicts=[], fenced=[], absent=[], warnings=[],
)  # fmt: skip


def pause_after(began_s: float) -> float:
    """Return how long to wait after a question that began then, in s."""
    return min(PAUSE_MAX_S, max(PAUSE_MIN_S, (now_s() - began_s) / TIME_SHARE))


class AgentClient:
    """Keeps the board and the history up to date, and gives orders.

    Args:
        server: the supervisord, or why there is none.

    Attributes:
        board: the last one; its `address` is '' before the first.
        history: batches of entries, which may overlap.
    """

    def __init__(self, server: Server | str, reader: PortReader, *, is_read_only: bool) -> None:
        self._server = server
        self._reader = reader
        self._is_read_only = is_read_only
        self.board = _NO_BOARD
        self.history: queue.SimpleQueue[list[HistoryEntryBody]] = queue.SimpleQueue()
        self._problem = server if isinstance(server, str) else ""
        self._due_s = math.inf
        self._history_s = now_s() - HISTORY_S
        self._poller = Poller(self._poll)

    @property
    def problem(self) -> str:
        """Why the board is not up to date, '' when it is."""
        is_current = self.board["stream"] and self.board["stream"] == self._reader.stream
        return self._problem or ("" if is_current and now_s() < self._due_s else _NOT_YET)

    @property
    def refusal(self) -> str:
        """Why no order is taken, '' when one is."""
        if self._is_read_only:
            return "--watch is read-only"
        if isinstance(self._server, str):
            return self._server
        return "disconnected from the agent" if self._reader.is_cut else ""

    def ask(self, method: str, *params: object) -> Any:
        """Return the answer of the agent that is shown. It blocks.

        Raises:
            CommandError: there is none.
        """
        if isinstance(self._server, str) or self.board["stream"] != self._reader.stream:
            raise CommandError(self.problem or _NOT_YET)
        return ask(self._server, method, *params)

    def order(self, verb: str, name: str, host: str = "") -> Future[str]:
        """Send a command, for one host if named. The result is what went wrong, '' for nothing."""
        outcome: Future[str] = Future()
        if refusal := self.refusal:
            outcome.set_result(f"not sent: {refusal}")
            return outcome
        stream = self._reader.stream
        threading.Thread(
            target=lambda: outcome.set_result(self._carry_out(verb, name, host, stream)),
            daemon=True,
        ).start()
        return outcome

    def close(self) -> None:
        self._poller.close()

    def _carry_out(self, verb: str, name: str, host: str, stream: str) -> str:
        assert isinstance(self._server, Server)
        try:
            _board_of(self._server, stream)
        except CommandError as error:
            return f"not sent: {error}"
        kind, arguments = ("process", [""]) if is_process(name) else ("application", [])
        params = [name] if verb == "stop" else ["", name, *arguments]
        method = f"{verb}_{kind}"
        if host:
            method = _ON_HOST[verb]
            params = [name, host, ""] if verb in ("start", "restart") else [name, host]
        warnings: list[str] = []
        try:
            ask(self._server, method, *params, True, timeout_s=WAIT_TIMEOUT_S, warn=warnings.append)
        except CommandError as error:
            return str(error)
        return " ".join(warnings)

    def _poll(self) -> float:
        began_s = now_s()
        stream = self._reader.stream
        if isinstance(self._server, str) or not stream:
            return PAUSE_MIN_S / 5
        try:
            self.board = _board_of(self._server, stream)
            seconds = math.ceil(began_s - self._history_s) + OVERLAP_S
            self.history.put(ask(self._server, "get_history", seconds))
        except CommandError as error:
            self._problem = str(error)
            return PAUSE_MIN_S
        pause_s = pause_after(began_s)
        self._problem = ""
        self._history_s = began_s
        self._due_s = now_s() + pause_s + STALE_S
        return pause_s


def _board_of(server: Server, stream: str) -> SummaryBody:
    board: SummaryBody = ask(server, "get_board")
    if board["stream"] != stream:
        raise CommandError(OTHER_AGENT)
    return board
