"""Forwards the commands of HTTP and WebSocket clients to the agent.

An action continues if its client disconnects, and is logged once. An action that repeats an
`Idempotency-Key` gets the original outcome.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

import msgspec

from supvisors.api.control_socket import NOT_SAVED, UNAVAILABLE, ControlResponse
from supvisors.api.results import OutcomeBody
from supvisors.api.table import CommandSpec
from supvisors.daemon.log import Log
from supvisors.storage.tokens import digest_of
from supvisors.web import limits
from supvisors.web.agent_link import CALL_TIMEOUT_S, WAIT_TIMEOUT_S, AgentLink
from supvisors.web.http.access import AccessControl, ExpiringDict, HttpCaller
from supvisors.web.http.bodies import parameter_error
from supvisors.web.problems import HttpError


class CommandGateway:
    """Runs commands for callers. The methods expect `values` in order, and raise `HttpError`."""

    def __init__(self, agent: AgentLink, access: AccessControl, log: Log) -> None:
        self._agent = agent
        self._access = access
        self._log = log
        self._pending_actions: set[asyncio.Task[ControlResponse]] = set()
        self._by_key = ExpiringDict[tuple[str, asyncio.Task[ControlResponse]]](
            limits.IDEMPOTENCY_TTL_S, limits.IDEMPOTENCY_KEYS_MAX
        )

    async def run_query(
        self, caller: HttpCaller, spec: CommandSpec, values: Mapping[str, Any]
    ) -> Any:
        """Run a read-only command, and return its result as raw JSON."""
        by = f"{caller.name} by http"
        return await self._agent.query(
            spec.name, *values.values(), result_type=msgspec.Raw, role=caller.role, by=by
        )

    async def run_action(
        self, caller: HttpCaller, spec: CommandSpec, values: Mapping[str, Any], key: str = ""
    ) -> OutcomeBody:
        """Run an action and return its outcome, which lacks `done` if it is still in progress."""
        await self._access.confirm(caller)  # the token may have expired while the body was read
        own_key = digest_of(f"{caller.name} {key}")
        content = digest_of(repr((spec.name, values)))
        first_content, task = self._by_key.get(own_key) or (content, None)
        if first_content != content:
            raise parameter_error(
                "this Idempotency-Key was already used for a different request. Hint: use a new key"
            )
        if task is None or (task.done() and task.result().fault == UNAVAILABLE):
            task = asyncio.create_task(self._send(caller, spec, values))
            self._pending_actions.add(task)
            task.add_done_callback(self._pending_actions.discard)
            if key:
                self._by_key.put(own_key, (content, task))
        response = await asyncio.shield(task)
        if response.fault == "ABNORMAL_TERMINATION":
            return OutcomeBody(
                request=response.request, done=False, fault=response.fault, detail=response.text
            )
        if response.fault not in ("", NOT_SAVED):
            raise HttpError(response.fault, response.text)
        outcome = OutcomeBody(request=response.request)
        if values.get("wait", not spec.is_asynchronous):
            outcome["done"] = True
        if response.fault == NOT_SAVED:
            outcome["saved"] = False
            outcome["detail"] = response.text
        elif spec.result is str:
            outcome["detail"] = msgspec.json.decode(response.result)
        elif spec.result is not None:
            outcome["result"] = msgspec.json.decode(response.result)
        return outcome

    async def _send(
        self, caller: HttpCaller, spec: CommandSpec, values: Mapping[str, Any]
    ) -> ControlResponse:
        timeout_s = WAIT_TIMEOUT_S if values.get("wait", True) else CALL_TIMEOUT_S
        response = await self._agent.call(
            spec.name, list(values.values()), f"{caller.name} by http", timeout_s, caller.role
        )
        facts = {
            "by": caller.name,
            "role": caller.role,
            "from": caller.address,
            "command": spec.name,
            **{name: value for name, value in values.items() if name != "args"},
            "outcome": response.fault or "OK",
            "request": response.request,
        }
        self._log.write("info", "API command", facts.items())
        return response
