"""Sends the queries and commands of `top` to the local agent, through its supervisord.

Events come from a separate connection, which could lead to a different agent. A command is
therefore sent only after the agent has confirmed that it publishes the displayed event stream.
"""

from __future__ import annotations

import math
import queue
from concurrent.futures import Future
from functools import partial
from typing import Final

from supvisors.api.results import HistoryEntryBody, SummaryBody
from supvisors.cli.remote.invoke import in_thread
from supvisors.cli.top.poller import Poller
from supvisors.cli.top.port_reader import STALE_S, PortReader, now_s
from supvisors.cli.top.usage import UsageReader
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient, Server

#: The pause between two polls is the duration of a poll divided by `TIME_SHARE`, within these
#: bounds. This limits the share of the agent's time that `top` uses.
PAUSE_MIN_S: Final = 1.0
PAUSE_MAX_S: Final = 5.0
TIME_SHARE: Final = 0.05
#: How much history the first poll requests.
HISTORY_S: Final = 8 * 3600
#: Consecutive history requests overlap by more than the duration of a call, so no entry is missed.
OVERLAP_S: Final = 30
_WRONG_AGENT: Final = (
    "-c and --port refer to different agents. Hint: use the values of the same host"
)
_NO_RESPONSE_YET: Final = "the agent has not responded yet"
_EMPTY_SUMMARY: Final = SummaryBody(
    address="", stream="", rules="", master="", quorum=False,
    plans=[], intents=[], conflicts=[], fenced=[], absent=[], warnings=[], warning_details=[],
    cluster_health="Down", application_health={}, problems=[], managed=[], copies={},
    application_copies={}, jobs=[], floating_addresses={},
)  # fmt: skip


def pause_after(began_s: float) -> float:
    """Return the seconds to wait before the next poll; a slower poll gives a longer pause."""
    return min(PAUSE_MAX_S, max(PAUSE_MIN_S, (now_s() - began_s) / TIME_SHARE))


class AgentConnection:
    """Polls the cluster summary and the history in a thread, and sends commands.

    Args:
        server: the supervisord, or a message that explains why it is unavailable.

    Attributes:
        summary: the latest cluster summary. Its `address` is '' until the first one arrives.
        history: batches of history entries, which may overlap.
        usage: the CPU and memory use of hosts and processes.
    """

    def __init__(self, server: Server | str, reader: PortReader, *, is_read_only: bool) -> None:
        self._server = server
        self._reader = reader
        self._is_read_only = is_read_only
        self.summary = _EMPTY_SUMMARY
        self.history: queue.SimpleQueue[list[HistoryEntryBody]] = queue.SimpleQueue()
        self._problem = server if isinstance(server, str) else ""
        self._stale_at_s = math.inf
        self._history_polled_s = now_s() - HISTORY_S
        self._poller = Poller(self._poll)
        self.usage = UsageReader(self.client)

    @property
    def problem(self) -> str:
        """Why the polled cluster summary is out of date, or '' if it is current."""
        is_current = self.summary["stream"] and self.summary["stream"] == self._reader.stream
        return self._problem or (
            "" if is_current and now_s() < self._stale_at_s else _NO_RESPONSE_YET
        )

    @property
    def unavailable_reason(self) -> str:
        """The reason why commands cannot be sent, or '' if they can."""
        if self._is_read_only:
            return "--watch is read-only"
        if isinstance(self._server, str):
            return self._server
        return "disconnected from the agent" if self._reader.is_disconnected else ""

    def client(self) -> AgentClient:
        """Return a client for queries to the displayed agent.

        Raises:
            CommandError: the agent is unavailable or is a different one.
        """
        if isinstance(self._server, str) or self.summary["stream"] != self._reader.stream:
            raise CommandError(self.problem or _NO_RESPONSE_YET)
        return _query_client(self._server)

    def send_command(self, action: str, name: str, host: str = "") -> Future[str]:
        """Send a command in a thread, restricted to `host` if one is given.

        The future resolves to the message of a success, or raises `CommandError`.
        """
        outcome: Future[str] = Future()
        if unavailable_reason := self.unavailable_reason:
            outcome.set_exception(CommandError(f"not sent: {unavailable_reason}"))
            return outcome
        return in_thread(partial(self._execute, action, name, host, self._reader.stream))

    def close(self) -> None:
        self._poller.close()
        self.usage.close()

    def _execute(self, action: str, name: str, host: str, stream: str) -> str:
        assert isinstance(self._server, Server)
        try:
            _fetch_summary(self._server, stream)
        except CommandError as error:
            raise CommandError(f"not sent: {error}") from error
        notes: list[str] = []
        agent = AgentClient(self._server, notes.append)
        if action in ("move", "keep"):
            (agent.move_process if action == "move" else agent.keep_copy)(name, host)
            return ". ".join([f"{name} is running on {host}", *notes])
        if action in ("pause", "resume"):
            (agent.pause if action == "pause" else agent.resume)(applications=name)
            return f"{name} is {action}d"
        if action == "start":
            outcome = agent.start_programs(name, address=host)
        elif action == "stop":
            outcome = agent.stop_programs(name, address=host)
        else:
            outcome = agent.restart_programs(name, address=host)
        return ". ".join([outcome["message"], *outcome["notes"]])

    def _poll(self) -> float:
        began_s = now_s()
        stream = self._reader.stream
        if isinstance(self._server, str) or not stream:
            return PAUSE_MIN_S / 5
        try:
            self.summary = _fetch_summary(self._server, stream)
            seconds = math.ceil(began_s - self._history_polled_s) + OVERLAP_S
            self.history.put(_query_client(self._server).get_history(seconds=seconds))
        except CommandError as error:
            self._problem = str(error)
            return PAUSE_MIN_S
        pause_s = pause_after(began_s)
        self._problem = ""
        self._history_polled_s = began_s
        self._stale_at_s = now_s() + pause_s + STALE_S
        return pause_s


def _query_client(server: Server) -> AgentClient:
    return AgentClient(server, warn=lambda _text: None)  # only commands have warnings


def _fetch_summary(server: Server, stream: str) -> SummaryBody:
    summary = _query_client(server).get_summary()
    if summary["stream"] != stream:
        raise CommandError(_WRONG_AGENT)
    return summary
