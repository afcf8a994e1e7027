"""Forwards calls of `supvisors.*` to the agent, and returns its responses.

Nothing here blocks. Every call gets a response, at the latest a fault at its deadline. Only
Supervisor's own fault codes are used, because supervisorctl crashes on an unknown code.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

from supervisor.http import NOT_DONE_YET, deferring_http_channel
from supervisor.xmlrpc import Faults

from supvisors.plugin.rpc.callers import caller_name
from supvisors.plugin.rpc.responses import fault
from supvisors.supervision.dispatcher import SocketMap
from supvisors.text.plain_text import in_xml

#: The timeout for an ordinary call.
CALL_TIMEOUT_S = 10.0
#: The timeout for a call that waits for processes. It is longer than the agent's own timeout.
WAIT_TIMEOUT_S = 610.0
#: The limit on pending calls, so that a hung agent cannot exhaust supervisord's memory.
CALLS_MAX = 1000
#: The interval at which Supervisor polls a deferred response.
DEFERRED_DELAY_S = 1.0

XMLRPC_INT_MAX = 2**31 - 1


class AgentConnection(Protocol):
    """The interface through which the plugin sends XML-RPC calls to the agent."""

    closed: bool

    def send(self, line: dict[str, Any]) -> bool: ...


@dataclass(slots=True)
class PendingCall:
    """A forwarded call, with its deadline on `time.monotonic` and, later, its response."""

    deadline_s: float
    response: dict[str, Any] | None = None


class PendingCalls:
    """The calls that are waiting for a response from the agent.

    Args:
        why_absent: returns the error message for an agent that does not respond.
        connection: returns the connection to the agent, or None if there is none.
        socket_map: returns supervisord's socket map, which has the callers' HTTP channels.
        timeout_s: the timeout for an ordinary call.
    """

    def __init__(
        self,
        why_absent: Callable[[], str],
        connection: Callable[[], AgentConnection | None],
        socket_map: Callable[[], SocketMap] = dict,
        timeout_s: float = CALL_TIMEOUT_S,
    ) -> None:
        self._connection = connection
        self._socket_map = socket_map
        self._why_absent = why_absent
        self._timeout_s = timeout_s
        self._last_id = 0
        self._calls: dict[int, PendingCall] = {}

    def forward(
        self,
        method: str,
        params: tuple[object, ...],
        wait: bool = False,
        role: str = "watch",
        *,
        is_from_supervisorctl: bool = False,
    ) -> Callable[[], object]:
        """Send a call to the agent; return a callback that Supervisor polls for the response.

        Args:
            wait: whether the call waits for processes, and so needs `WAIT_TIMEOUT_S`.
            role: the caller's role. The agent omits from the result what this role may not see.
            is_from_supervisorctl: the call stands for Supervisor's own start command.

        Raises:
            RPCError: the agent is disconnected or overloaded, or a parameter is not a string,
                number or boolean.
        """
        # No command accepts these types, and the agent could not parse a deeply nested value.
        if any(isinstance(param, list | tuple | dict) for param in params):
            raise fault(
                Faults.INCORRECT_PARAMETERS,
                f"{method} does not accept arrays or structs as parameters",
            )
        self._forget_abandoned()
        if len(self._calls) >= CALLS_MAX:
            raise fault(
                Faults.FAILED,
                f"too many pending calls (the limit is {CALLS_MAX}). Hint: try again later",
            )
        self._last_id += 1
        number = self._last_id
        content = {"type": "call", "id": number, "method": method, "params": params, "role": role}
        if by := caller_name():
            content["by"] = by
        if is_from_supervisorctl:
            content["is_from_supervisorctl"] = True
        connection = self._send(content)
        call = PendingCall(time.monotonic() + (WAIT_TIMEOUT_S if wait else self._timeout_s))
        self._calls[number] = call

        def response() -> object:
            line = call.response
            if line is None:
                if not connection.closed and time.monotonic() < call.deadline_s:
                    return NOT_DONE_YET
                line = {"fault": "FAILED", "text": self._why_absent()}
            self._calls.pop(number, None)
            if "fault" in line:
                code = getattr(Faults, str(line["fault"]), Faults.FAILED)
                raise fault(code, line.get("text"))
            return marshallable(line.get("result"))

        response.delay = DEFERRED_DELAY_S  # type: ignore[attr-defined]
        return response

    def _send(self, content: dict[str, Any]) -> AgentConnection:
        connection = self._connection()
        try:
            sent = connection is not None and connection.send(content)
        except (TypeError, ValueError) as error:  # a date, bytes or NaN
            raise fault(Faults.INCORRECT_PARAMETERS, str(error)) from error
        if connection is None or not sent:
            raise fault(Faults.FAILED, self._why_absent())
        return connection

    def _forget_abandoned(self) -> None:
        """Drop expired calls. These remain only if the caller has disconnected and never polls."""
        cutoff_s = time.monotonic() - 2 * DEFERRED_DELAY_S
        abandoned = [n for n, call in self._calls.items() if call.deadline_s <= cutoff_s]
        for number in abandoned:
            del self._calls[number]

    def handle_response(self, line: dict[str, Any]) -> None:
        """Store a response from the agent, and wake the waiting HTTP channels."""
        call = self._calls.get(line.get("id", 0))
        if call is not None:  # otherwise the call has already timed out
            call.response = line
            self.wake_channels()

    def wake_channels(self) -> None:
        """Make every waiting HTTP channel poll for its response in the next loop iteration."""
        for channel in self._socket_map().values():
            if isinstance(channel, deferring_http_channel) and channel.delay:
                channel.last_writable_check = 0


def marshallable(value: object) -> object:
    """Convert `value` to the types of XML-RPC, which has 32-bit integers and no null.

    Larger integers, such as timestamps in ms, become doubles, and None becomes ''.
    """
    if isinstance(value, str):
        return in_xml(value)
    if isinstance(value, dict):
        return {in_xml(key): marshallable(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [marshallable(item) for item in value]
    if isinstance(value, int) and abs(value) > XMLRPC_INT_MAX:
        return float(value)
    return "" if value is None else value
