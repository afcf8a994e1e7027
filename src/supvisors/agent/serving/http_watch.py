"""Warns if this host's HTTP server is RUNNING, but does not answer requests.

The agent regularly asks the server to send a request to its own port. A server that hangs does not
respond to the agent, and one whose requests fail responds with the reason.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from supvisors.agent.serving.command_runner import Reply
from supvisors.api.control_socket import PROBE_HTTP
from supvisors.domain.notice import HTTP_NOT_ANSWERING, Notice

PROBE_PERIOD_S: Final = 5.0
#: The warning needs this many failed probes in a row, because the server has a low priority, and
#: may be slow to start on a busy host.
FAILURES_MAX: Final = 3

_NO_RESPONSE: Final = "it does not respond to the agent"


class HttpWatch:
    """Counts the probes of the HTTP server that have not succeeded.

    Args:
        call: sends a command to the server.
        is_connected: returns whether a server is connected.
        is_running: returns whether Supervisor regards the server as RUNNING. Other states have
            their own warnings, or were caused by an operator.
    """

    def __init__(
        self,
        call: Callable[[str, Sequence[str], Reply], None],
        is_connected: Callable[[], bool],
        is_running: Callable[[], bool],
    ) -> None:
        self._call = call
        self._is_connected = is_connected
        self._is_running = is_running
        self._unconfirmed = 0
        self._is_awaiting_reply = False
        self._reason = _NO_RESPONSE

    def probe(self) -> None:
        """Begin the next probe. Call this every `PROBE_PERIOD_S`."""
        if not self._is_running():
            self._unconfirmed = 0
            return

        self._unconfirmed += 1
        if self._is_awaiting_reply or not self._is_connected():
            self._reason = _NO_RESPONSE
            return

        self._is_awaiting_reply = True
        self._call(PROBE_HTTP, (), self._on_reply)

    def _on_reply(self, *, result: object = None, fault: str = "", text: str = "") -> None:
        self._is_awaiting_reply = False

        # The result is why the request failed. A fault is no failure: the server has just exited.
        if result and not fault:
            self._reason = str(result)
        else:
            self._unconfirmed = 0

    def warnings(self) -> tuple[Notice, ...]:
        """Return the warning about a server that does not answer, if there is one."""
        # The latest probe may still be on its way.
        if self._unconfirmed <= FAILURES_MAX or not self._is_running():
            return ()

        title = f"the HTTP server does not answer requests: {self._reason}"
        hint = (
            "on that host, see 'supervisorctl tail supvisors_http', and then run 'supervisorctl "
            "restart supvisors_http'"
        )
        return (Notice(HTTP_NOT_ANSWERING, title, hint),)
